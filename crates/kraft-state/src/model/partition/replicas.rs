//! The in-sync replicas (ISR) of each partition, since when the other replicas have been out of sync, and unclean elections.

use std::ops::Range;

use kraft_protocol::util::{
    BoundedMap, Cache, Endpoint, Health, Name, NameTable, Overflow, PduRef, StableMap, TimeDelta, Timestamp, limits,
};

use crate::facts::{BrokerIds, IsrUpdate, NO_LEADER, TopicPartition};
use crate::model::ids::{ClusterKey, NodeId};
use crate::model::occurrences::Occurrences;
use crate::thresholds::METADATA_AGE;

/// The maximum number of replicated partitions that are stored, and of deleted topics.
const MAX_PARTITIONS: usize = limits::PARTITIONS;
/// The maximum number of shrunk ISRs that are stored.
const MAX_SHRUNK: usize = 2_000;
/// The maximum number of out-of-sync replicas that are tracked per partition.
const MAX_OUT_OF_SYNC: usize = 4;

/// The kind of message that reports an ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IsrSource {
    /// A Metadata response to a client, which may not ask again for minutes.
    Metadata,
    /// The metadata log, which has every change.
    Log,
    /// An AlterPartition response, in which the controller confirms a change that the partition leader has requested.
    /// A leader only removes a follower that has not caught up for `replica.lag.time.max.ms`.
    AlterPartition,
}

/// A message that reports ISRs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IsrReport {
    pub(crate) source: IsrSource,
    pub(crate) at: PduRef,
    pub(crate) server: Endpoint,
    pub(crate) cluster: ClusterKey,
    /// Whether this is a Metadata or AlterPartition response, or such a response has listed several replicas before.
    /// The metadata log's changes alone do not say which replicas a partition should have.
    pub(crate) knows_replicas: bool,
}

/// A replica that is not in the ISR.
#[derive(Clone, Copy, Debug)]
pub struct OutOfSyncReplica {
    /// The id of the broker that hosts the replica.
    pub broker: i32,
    /// The messages that report the replica as out of sync.
    pub occurrences: Occurrences<PduRef>,
    /// The kind of those messages. `AlterPartition` means that the leader has removed the replica.
    pub source: IsrSource,
    /// Whether the replica was in sync before, or its broker is down. Otherwise, it may be a new replica that is still
    /// catching up.
    pub is_lost: bool,
}

impl OutOfSyncReplica {
    /// Returns `previous` after another message has reported the replica as out of sync.
    fn after(
        previous: Option<&OutOfSyncReplica>,
        broker: i32,
        is_lost: bool,
        source: IsrSource,
        pdu: PduRef,
    ) -> OutOfSyncReplica {
        /// The metadata log may have a change this much earlier than the AlterPartition response.
        const MAX_LOG_LEAD: TimeDelta = TimeDelta::from_secs(2);
        let is_recent = previous.is_none_or(|previous| pdu.time - previous.occurrences.first.time < MAX_LOG_LEAD);
        let has_just_dropped_out = is_recent && is_lost;

        let source = if previous.is_some_and(|previous| previous.source == IsrSource::AlterPartition) {
            IsrSource::AlterPartition
        } else if source == IsrSource::AlterPartition && !has_just_dropped_out {
            // The leader has changed the ISR, but not by removing this replica.
            IsrSource::Log
        } else {
            source
        };
        let occurrences = Occurrences::after(previous.map(|previous| previous.occurrences), pdu);
        OutOfSyncReplica {
            broker,
            occurrences,
            source,
            is_lost,
        }
    }
}

/// The replicas of one partition.
#[derive(Clone, Debug, Default)]
pub struct PartitionReplicas {
    /// The name of the topic, if a Metadata response has listed the partition.
    pub topic: Option<Name>,
    /// The server that has last reported the ISR, which tells the cluster.
    pub server: Option<Endpoint>,
    replicas: BrokerIds,
    isr: BrokerIds,
    /// Whether the capture has the ISR changes themselves. A Metadata response may then be older than this state.
    has_change_feed: bool,
    /// Whether a change during the capture has listed the ISR. An earlier ISR may be out of date.
    has_isr_changed: bool,
    /// The replicas that are not in the ISR.
    pub out_of_sync: Vec<OutOfSyncReplica>,
}

impl Health for PartitionReplicas {
    fn is_healthy(&self) -> bool {
        self.out_of_sync.is_empty()
    }
}

/// An ISR that has shrunk during the capture. A change lists neither the replicas nor the previous ISR, so the capture
/// may not show which brokers are missing.
#[derive(Clone, Debug)]
pub struct ShrunkIsr {
    /// The partition.
    pub target: TopicPartition,
    /// The server that has reported the change, which tells the cluster.
    pub server: Endpoint,
    /// The number of replicas that remain.
    pub size: usize,
    /// The first message with the change.
    pub at: PduRef,
    /// Whether the leader has requested it, so that the missing replicas had been lagging for long.
    pub is_requested: bool,
}

impl PartitionReplicas {
    fn apply(&mut self, update: &IsrUpdate, source: IsrSource, pdu: PduRef, is_down: impl Fn(i32) -> bool) {
        self.has_change_feed = source != IsrSource::Metadata;
        let replaced_isr = match &update.isr {
            Some(isr) => std::mem::replace(&mut self.isr, isr.clone()),
            None => BrokerIds::new(),
        };
        if let Some(replicas) = &update.replicas {
            self.replicas.clone_from(replicas);
        } else if self.replicas.is_empty() {
            self.replicas.clone_from(&self.isr);
        }

        let were_out_of_sync = std::mem::take(&mut self.out_of_sync);
        if self.isr.is_empty() {
            return;
        }
        let missing = self.replicas.iter().filter(|broker| !self.isr.contains(broker));
        for &broker in missing.take(MAX_OUT_OF_SYNC) {
            let previous = were_out_of_sync.iter().find(|replica| replica.broker == broker);
            let is_lost =
                replaced_isr.contains(&broker) || previous.is_some_and(|previous| previous.is_lost) || is_down(broker);
            self.out_of_sync
                .push(OutOfSyncReplica::after(previous, broker, is_lost, source, pdu));
        }
    }
}

/// The election of a leader from outside the ISR.
#[derive(Clone, Debug)]
pub struct UncleanElection {
    /// The id of the elected broker.
    pub leader: i32,
    /// The message that shows the election.
    pub at: PduRef,
    /// The ISR before the election. Empty if the capture does not show it.
    pub previous_isr: BrokerIds,
    /// The frames from the election until another broker became the leader.
    frames: Range<u32>,
}

/// A change of a partition during the capture.
#[derive(Debug)]
pub struct PartitionChange {
    /// The partition.
    pub target: TopicPartition,
    /// The new leader and ISR.
    pub update: IsrUpdate,
    /// The response that has the change.
    pub at: PduRef,
    /// Whether a broker is in controlled shutdown, or has not returned from it.
    pub is_during_shutdown: bool,
    /// The brokers by which the ISR has grown.
    pub returned: BrokerIds,
    /// The replicas that were known to be out of sync until this change.
    pub caught_up: Vec<OutOfSyncReplica>,
    /// The short ISR that this change has expanded, if its missing replicas were unknown.
    pub expanded: Option<ShrunkIsr>,
}

/// The replicas of all partitions that have more than one.
#[derive(Debug, Default)]
pub struct ReplicaSets {
    /// The partitions, by topic id and partition index.
    all: StableMap<([u8; 16], i32), PartitionReplicas, MAX_PARTITIONS>,
    /// The last unclean election of each partition.
    pub elections: BoundedMap<TopicPartition, UncleanElection, { limits::UNCLEAN_ELECTIONS }>,
    /// The ISRs whose last change has shrunk them, by topic id and partition index.
    shrunk: Cache<([u8; 16], i32), ShrunkIsr, MAX_SHRUNK>,
    /// The ids of the topics that were deleted.
    pub deleted: BoundedMap<[u8; 16], (), MAX_PARTITIONS>,
    /// The time at which each broker was last seen to have returned to an ISR.
    returned_at: Cache<NodeId, Timestamp, MAX_SHRUNK>,
}

impl ReplicaSets {
    /// Applies an update of one partition. `is_down` tells whether a broker is known to be down.
    ///
    /// Returns the partition, or `None` if it has a single replica or if the update may be stale.
    pub(crate) fn apply(
        &mut self,
        update: &IsrUpdate,
        report: IsrReport,
        is_down: impl Fn(i32) -> bool,
    ) -> Option<&mut PartitionReplicas> {
        let key = (update.topic, update.partition);
        if update.replicas.as_ref().is_some_and(|replicas| replicas.len() < 2) {
            self.all.remove(&key);
            return None;
        }

        let partition = self.all.entry(key);
        if report.source == IsrSource::Metadata && partition.has_change_feed {
            return None;
        }
        for replica in &mut partition.out_of_sync {
            let node = report.cluster.node(replica.broker);
            let last_seen = replica.occurrences.last.time;
            let is_outdated = replica.source == IsrSource::Metadata && report.at.time - last_seen > METADATA_AGE;
            if update.isr.as_ref().is_some_and(|isr| isr.contains(&replica.broker)) {
                self.returned_at.insert(node, report.at.time);
            } else if is_outdated && self.returned_at.get(&node) > Some(&last_seen) {
                // The broker has been back in other partitions, so this may be another outage.
                replica.occurrences = Occurrences::empty_at(report.at);
            }
        }
        if report.knows_replicas {
            partition.server = Some(report.server);
            partition.apply(update, report.source, report.at, is_down);
        } else if let Some(isr) = &update.isr {
            partition.isr.clone_from(isr);
        }
        Some(partition)
    }

    /// The preferred leader of a partition, and its sorted replicas and ISR. `None` unless it is known to have several replicas.
    pub fn placement_of(&self, topic: [u8; 16], index: i32) -> Option<(i32, [Vec<i32>; 2])> {
        let partition = self.all.get(&(topic, index))?;
        let mut sets = [partition.replicas.to_vec(), partition.isr.to_vec()];
        for set in &mut sets {
            set.sort_unstable();
        }
        Some((*partition.replicas.first()?, sets))
    }

    /// Applies an update that the controller has made during the capture, and returns what it changes.
    pub(crate) fn apply_change(&mut self, update: IsrUpdate, report: IsrReport, names: &NameTable) -> PartitionChange {
        let partition = self.all.entry((update.topic, update.partition));
        let target = TopicPartition {
            topic: partition.topic.unwrap_or_else(|| names.topic_name_or_id(update.topic)),
            partition: Some(update.partition),
        };
        let previous_isr = if partition.has_isr_changed {
            partition.isr.clone()
        } else {
            BrokerIds::new()
        };
        partition.has_isr_changed |= update.isr.is_some();
        let isr = update.isr.as_deref().unwrap_or_default();
        let mut caught_up = partition.out_of_sync.clone();
        caught_up.retain(|replica| isr.contains(&replica.broker));
        self.apply(&update, report, |_| false);

        let shrunk = self.shrunk.get(&(update.topic, update.partition));
        let expanded = shrunk
            .filter(|shrunk| shrunk.size < isr.len() && caught_up.is_empty())
            .cloned();
        self.update_shrunk(&update, &previous_isr, target, report);

        let mut returned = BrokerIds::new();
        if !previous_isr.is_empty() && isr.len() > previous_isr.len() {
            returned.extend(isr.iter().copied().filter(|broker| !previous_isr.contains(broker)));
        }

        if let Some(leader) = update.leader.filter(|leader| *leader != NO_LEADER) {
            if update.is_unclean {
                let frames = report.at.frame..u32::MAX;
                self.elections.insert(
                    target,
                    UncleanElection {
                        leader,
                        at: report.at,
                        previous_isr,
                        frames,
                    },
                );
            } else if let Some(election) = self
                .elections
                .get_mut(&target)
                .filter(|election| election.leader != leader)
            {
                election.frames.end = election.frames.end.min(report.at.frame);
            }
        }
        PartitionChange {
            at: report.at,
            target,
            update,
            is_during_shutdown: false,
            returned,
            caught_up,
            expanded,
        }
    }

    /// Records whether a change leaves the ISR shorter than it was. `previous_isr` is empty if it is unknown.
    fn update_shrunk(&mut self, update: &IsrUpdate, previous_isr: &[i32], target: TopicPartition, report: IsrReport) {
        let key = (update.topic, update.partition);
        let is_requested = report.source == IsrSource::AlterPartition;
        // A reassignment removes replicas on purpose, and an unclean election has its own symptom.
        if update.replicas.is_some() || update.is_unclean {
            self.shrunk.remove(&key);
            return;
        }
        let Some(isr) = &update.isr else { return };
        // Exclude changes that also set the leader: a partition with a single replica gets a leader and an ISR of size
        // one when its broker comes back.
        let has_lost_followers = isr.len() == 1 && update.leader.is_none();
        if isr[..] == *previous_isr {
            // The metadata log and the AlterPartition response have the same change.
            if let Some(shrunk) = self.shrunk.get_mut(&key) {
                shrunk.is_requested |= is_requested;
            }
        } else if has_lost_followers || isr.len() < previous_isr.len() {
            let shrunk = ShrunkIsr {
                target,
                server: report.server,
                size: isr.len(),
                at: report.at,
                is_requested,
            };
            self.shrunk.insert(key, shrunk);
        } else {
            self.shrunk.remove(&key);
        }
    }

    /// The shrunk ISRs of topics that still exist, unless their missing replicas are [known](Self::under_replicated).
    pub fn shrunk_isrs(&self) -> impl Iterator<Item = &ShrunkIsr> {
        let is_unexplained = |key: &([u8; 16], i32)| {
            let is_known = self.all.get(key).is_some_and(|it| !it.out_of_sync.is_empty());
            !is_known && self.deleted.get(&key.0).is_none()
        };
        let unexplained = self.shrunk.iter().filter(move |(key, _)| is_unexplained(key));
        unexplained.map(|(_, shrunk)| shrunk)
    }

    /// Moves the partitions of topic ids to the names that they have got.
    pub(crate) fn name_topics(&mut self, names: &NameTable) {
        self.elections.merge_keys(|target| target.named(names), |_, _| {});
        for shrunk in self.shrunk.peek_all_mut() {
            shrunk.target = shrunk.target.named(names);
        }
    }

    /// The unclean election whose winner was the leader of a partition in this frame.
    pub fn unclean_election_before(&self, target: TopicPartition, frame: u32) -> Option<&UncleanElection> {
        let election = self.elections.get(&target);
        election.filter(|election| election.frames.contains(&frame))
    }

    /// The under-replicated partitions of topics that still exist, each with its topic id and partition index.
    pub fn under_replicated(&self) -> impl Iterator<Item = (([u8; 16], i32), &PartitionReplicas)> {
        self.all
            .iter()
            .filter(|((topic, _), partition)| !partition.out_of_sync.is_empty() && self.deleted.get(topic).is_none())
    }

    /// The number of partitions that were evicted.
    pub(crate) fn evicted(&self) -> Overflow {
        self.all.overflow() + self.elections.overflow() + self.deleted.overflow()
    }
}
