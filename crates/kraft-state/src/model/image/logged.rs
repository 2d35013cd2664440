//! The state of a cluster according to its metadata log. The records apply as in Kafka's `MetadataDelta`.

use std::collections::BTreeMap;
use std::ops::Range;

use foldhash::{HashMap, HashSet};
use kraft_protocol::schema::values::directory_name;
use kraft_protocol::util::{Name, limits};

use super::node::{DirectoryFailure, RegisteredNodes};
use super::partitions::{PlacedPartition, PlacedTopics};
use crate::facts::NO_LEADER;
use crate::facts::image::{BrokerUpdate, MetadataChange, NodeRole, PartitionUpdate, Placement, VoterIds};
use crate::facts::versions::MAX_FEATURES;
use crate::model::cluster::broker::BrokerStatus;
use crate::model::cluster::log_transactions::{LogPart, LogTransactions, RecordFate};

/// The changes in one batch.
#[derive(Clone, Debug)]
pub struct LoggedBatch {
    /// The changes in their order, each with its offset.
    pub changes: Vec<(i64, MetadataChange)>,
    /// The first frame that has the batch; 0 in a file.
    pub frame: u32,
}

/// The finalized level of a feature.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoggedLevel {
    pub(crate) level: i16,
    /// The offset from which the level is known to apply.
    pub(crate) offset: i64,
}

/// The result of the records so far.
#[derive(Clone, Debug, Default)]
pub struct LoggedImage {
    next_offset: i64,
    /// The number of places at which records are missing, or could not be decoded.
    gaps: u32,
    pub(crate) nodes: RegisteredNodes,
    pub(crate) voters: VoterIds,
    pub(crate) levels: BTreeMap<Name, LoggedLevel>,
    pub(crate) topics: PlacedTopics<[u8; 16]>,
    /// The ids of the deleted topics. They are only kept if the log is incomplete.
    pub(crate) removed: HashSet<[u8; 16]>,
    /// The `min.insync.replicas` of topics, and under `None` that of the cluster, each with its frame. `None` if it was removed.
    pub(crate) min_isr: HashMap<Option<Name>, (Option<i32>, u32)>,
    /// The partitions that have eligible leaders, by their topic's name. Few do, and a record may clear them all.
    with_eligible: HashMap<Option<Name>, HashSet<([u8; 16], i32)>>,
    /// The changes of the open transaction, each with its frame.
    transactions: LogTransactions<(MetadataChange, u32)>,
    /// The number of records that could not wait for the end of their transaction.
    pub(crate) evicted_from_transaction: u64,
}

impl LoggedImage {
    /// The offset after the last record.
    pub const fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// Whether it has all records, so that what it lacks does not exist.
    pub const fn is_complete(&self) -> bool {
        self.gaps == 0 && self.next_offset > 0
    }

    /// Applies a batch of the log. A batch that a snapshot has covered changes nothing.
    pub fn apply_batch(&mut self, offsets: Range<i64>, batch: LoggedBatch) {
        if offsets.start > self.next_offset {
            self.gaps += 1;
        }
        let is_new = offsets.start >= self.next_offset;
        self.next_offset = self.next_offset.max(offsets.end);
        if is_new {
            self.apply_changes(offsets, batch);
        }
    }

    /// Applies a batch of a snapshot that covers the records before `end_offset`.
    pub fn apply_snapshot_batch(&mut self, end_offset: i64, batch: LoggedBatch) {
        self.next_offset = end_offset;
        let has_brokers = batch
            .changes
            .iter()
            .any(|(_, change)| matches!(change, MetadataChange::BrokerRegistered(..)));
        self.apply_changes(end_offset..end_offset, batch);
        if has_brokers {
            for node in self.nodes.0.values_mut() {
                node.is_starting = false;
            }
        }
    }

    fn apply_changes(&mut self, offsets: Range<i64>, LoggedBatch { changes, frame }: LoggedBatch) {
        let parts = changes
            .into_iter()
            .map(|(_, change)| LogPart::of(change, |change| (change, frame)));
        let mut failed_over = Vec::new();
        let mut transactions = std::mem::take(&mut self.transactions);
        transactions.add(offsets, parts, |(change, frame), fate| match fate {
            RecordFate::Applied => {
                if self.gaps > 0 {
                    self.follow_failover(&change, &mut failed_over, frame);
                }
                self.apply(change, frame);
            }
            RecordFate::Evicted => {
                self.evicted_from_transaction += 1;
                self.apply(MetadataChange::Unknown, frame);
            }
            RecordFate::Aborted | RecordFate::Undecided => {}
        });
        self.transactions = transactions;
    }

    /// Finds the partitions of a failed directory. The controller takes the broker out of each, and then lists the remaining
    /// directories in the same batch (`ReplicationControlManager.handleDirectoriesOffline`).
    fn follow_failover(&mut self, change: &MetadataChange, preceding: &mut Vec<PartitionUpdate>, frame: u32) {
        if let MetadataChange::PartitionChanged(update) = change {
            preceding.push((**update).clone());
            return;
        }
        let preceding = std::mem::take(preceding);
        let MetadataChange::BrokerChanged(
            update @ BrokerUpdate {
                online: Some(online), ..
            },
        ) = change
        else {
            return;
        };
        let Some(broker) = self.nodes.broker(update.broker, update.epoch, frame) else {
            return;
        };
        let loses_broker = |placement: &Placement| match &placement.isr {
            Some(isr) => !isr.contains(&update.broker) && placement.replicas.is_none(),
            None => placement.leader == Some(NO_LEADER),
        };
        let moved = preceding
            .iter()
            .rev()
            .take_while(|change| loses_broker(&change.placement));
        if broker.failures.len() < limits::REGISTRATION_ENTRIES {
            broker.failures.push(DirectoryFailure {
                remaining: online.clone(),
                partitions: moved.map(|change| (change.topic, change.index)).collect(),
            });
        }
    }

    fn apply(&mut self, change: MetadataChange, frame: u32) {
        match change {
            MetadataChange::BrokerRegistered(profile, update) => {
                if let Some(broker) = self.nodes.restart(NodeRole::Broker, update.broker, frame) {
                    broker.profile = Some(profile);
                    broker.epoch = update.epoch;
                    broker.is_starting = true;
                }
                self.update_broker(update, frame);
            }
            MetadataChange::BrokerChanged(update) => self.update_broker(update, frame),
            MetadataChange::ControllerRegistered(profile, id) => {
                if let Some(controller) = self.nodes.restart(NodeRole::Controller, id, frame) {
                    controller.profile = Some(profile);
                }
            }
            MetadataChange::Unregistered(role, id) => self.nodes.unregister(role, id, frame),
            MetadataChange::Elected(_, voters) | MetadataChange::Voters(voters) => self.voters = voters,
            MetadataChange::FeatureLevel(feature, level) => {
                if self.levels.len() < MAX_FEATURES || self.levels.contains_key(&feature) {
                    let offset = self.next_offset.saturating_sub(1);
                    self.levels.insert(feature, LoggedLevel { level, offset });
                }
            }
            MetadataChange::Topic(id, name) => self.add_topic(id, Some(name), frame),
            MetadataChange::TopicRemoved(id) => self.remove_topic(id),
            MetadataChange::Partition(update) => {
                let gaps = self.gaps;
                if let Some(partition) = self.partition(&update, frame) {
                    *partition = PlacedPartition {
                        placement: update.placement,
                        frame,
                        leader_frame: frame,
                        directories_frame: frame,
                        gaps,
                    };
                }
            }
            MetadataChange::PartitionChanged(update) => {
                let gaps = self.gaps;
                if let Some(partition) = self.partition(&update, frame) {
                    change_partition(partition, update.placement, gaps, frame);
                }
            }
            MetadataChange::MinIsr(topic, value) => drop(self.min_isr.insert(topic, (value, frame))),
            MetadataChange::EligibleCleared(topic) => self.clear_eligible(topic),
            MetadataChange::Transaction(_) | MetadataChange::Setting(_) | MetadataChange::Migration { .. } => {}
            MetadataChange::Unknown => self.gaps = self.gaps.saturating_add(1),
        }
    }

    fn update_broker(&mut self, update: BrokerUpdate, frame: u32) {
        let Some(broker) = self.nodes.broker(update.broker, update.epoch, frame) else {
            return;
        };
        broker.status = match (update.is_fenced, broker.status) {
            (Some(true), BrokerStatus::ShuttingDown | BrokerStatus::Gone) => BrokerStatus::Gone,
            // A snapshot has both flags for a broker that has shut down.
            (Some(true), _) if update.starts_shutdown => BrokerStatus::Gone,
            (Some(true), _) => BrokerStatus::Fenced,
            _ if update.starts_shutdown => BrokerStatus::ShuttingDown,
            (Some(false), _) => BrokerStatus::Running,
            (None, status) => status,
        };
        broker.changed_frame = frame;
        broker.is_starting &= broker.status == BrokerStatus::Fenced;
        broker.online = update.online.or(broker.online.take());
        broker.cordoned = update.cordoned.or(broker.cordoned.take());
    }

    fn add_topic(&mut self, id: [u8; 16], name: Option<Name>, frame: u32) {
        if let Some(topic) = self.topics.topic(id) {
            topic.id = Some(id);
            topic.name = name.or(topic.name);
            topic.frame = frame;
        }
    }

    fn remove_topic(&mut self, id: [u8; 16]) {
        if let Some(name @ Some(_)) = self.topics.remove(id).map(|topic| topic.name) {
            self.min_isr.remove(&name);
            self.with_eligible.remove(&name);
        }
        if self.gaps > 0 && self.removed.len() < limits::PARTITIONS {
            self.removed.insert(id);
        }
    }

    /// The partition that is about to get `update`. Returns `None` if it does not fit.
    fn partition(&mut self, update: &PartitionUpdate, frame: u32) -> Option<&mut PlacedPartition> {
        let (id, index) = (update.topic, update.index);
        self.add_topic(id, None, frame);
        if let Some(eligible) = &update.placement.eligible {
            let name = self.topics.get(id)?.name;
            if !eligible.is_empty() {
                self.topics.partition(id, index)?;
                self.with_eligible.entry(name).or_default().insert((id, index));
            } else if let Some(partitions) = self.with_eligible.get_mut(&name) {
                partitions.remove(&(id, index));
            }
        }
        self.topics.partition(id, index)
    }

    fn clear_eligible(&mut self, topic: Option<Name>) {
        let cleared = match topic {
            Some(_) => Vec::from_iter(self.with_eligible.remove(&topic)),
            None => std::mem::take(&mut self.with_eligible).into_values().collect(),
        };
        for (id, index) in cleared.into_iter().flatten() {
            if let Some(partition) = self.topics.partition(id, index) {
                partition.placement.eligible = Some(Box::default());
            }
        }
    }
}

/// Applies a PartitionChangeRecord, like Kafka's `PartitionRegistration.merge`.
fn change_partition(partition: &mut PlacedPartition, change: Placement, gaps: u32, frame: u32) {
    let state = &mut partition.placement;
    partition.frame = frame;
    if change.leader.is_some() {
        // The record has no epoch. A gap may have hidden other elections.
        let is_exact = partition.gaps == gaps;
        state.leader_epoch = state.leader_epoch.and_then(|epoch| epoch.checked_add(1));
        if !is_exact {
            state.leader_epoch = None;
        }
        state.leader = change.leader;
        partition.leader_frame = frame;
    }
    if let Some(directories) = change.directories {
        let stays = |id: &[u8; 16]| directory_name(*id).is_some() || directories.contains(id);
        if !state
            .directories
            .as_ref()
            .is_some_and(|before| before.iter().all(stays))
        {
            partition.directories_frame = frame;
        }
        state.directories = Some(directories);
    }
    state.replicas = change.replicas.or(state.replicas.take());
    state.isr = change.isr.or(state.isr.take());
    state.eligible = change.eligible.or(state.eligible.take());
    state.adding = change.adding.or(state.adding.take());
}
