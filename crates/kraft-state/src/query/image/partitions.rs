//! The last known state of each partition.

use foldhash::HashMap;
use kraft_protocol::util::{Name, OrderBy};

use super::cluster::ClusterImage;
use crate::facts::NO_LEADER;
use crate::facts::image::Placement;
use crate::model::image::partitions::{PlacedPartition, PlacedTopic};

/// How well a partition is replicated, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PartitionHealth {
    /// It has no leader.
    Offline,
    /// Its ISR is too small for writes with `acks=all`.
    BelowMinimum,
    /// A replica is not in sync.
    UnderReplicated,
    /// Only replicas that a reassignment adds are not in sync.
    Reassigning,
    /// Too little is known.
    Unknown,
    /// It has a leader, and all replicas are in sync.
    InSync,
}

impl PartitionHealth {
    /// The word in tables; `None` if it is unknown.
    pub const fn name(self) -> Option<&'static str> {
        Some(match self {
            PartitionHealth::Offline => "offline",
            PartitionHealth::BelowMinimum => "below minimum",
            PartitionHealth::UnderReplicated => "under-replicated",
            PartitionHealth::Reassigning => "reassigning",
            PartitionHealth::InSync => "in sync",
            PartitionHealth::Unknown => return None,
        })
    }

    fn of(placement: &Placement, min_isr: Option<i32>) -> PartitionHealth {
        if placement.leader == Some(NO_LEADER) {
            return PartitionHealth::Offline;
        }
        let (Some(isr), Some(replicas)) = (&placement.isr, &placement.replicas) else {
            return PartitionHealth::Unknown;
        };
        let adding = placement.adding.as_deref().unwrap_or_default();
        // Kafka lowers the minimum to the number of replicas (`Partition.effectiveMinIsr`).
        if isr.len() < replicas.len() && min_isr.is_some_and(|minimum| (isr.len() as i32) < minimum) {
            PartitionHealth::BelowMinimum
        } else if isr.len() >= replicas.len() {
            PartitionHealth::InSync
        } else if isr.len() + adding.iter().filter(|id| !isr.contains(id)).count() >= replicas.len() {
            PartitionHealth::Reassigning
        } else {
            PartitionHealth::UnderReplicated
        }
    }
}

/// A partition.
#[derive(Clone, Debug)]
pub struct PartitionSummary<'a> {
    /// The name of the topic, or the placeholder of its id.
    pub topic: Name,
    /// The id of the topic.
    pub topic_id: Option<[u8; 16]>,
    /// The partition index.
    pub index: i32,
    /// The `min.insync.replicas` of the topic.
    pub min_isr: Option<i32>,
    /// How well it is replicated.
    pub health: PartitionHealth,
    /// Its state. This is only boxed if two sources had to be merged, so that a million partitions stay small.
    state: MaybeMerged<'a>,
}

#[derive(Clone, Debug)]
enum MaybeMerged<'a> {
    Single(&'a PlacedPartition),
    Merged(Box<PlacedPartition>),
}

impl PartitionSummary<'_> {
    /// Its leader, its replicas and their directories.
    pub fn placement(&self) -> &Placement {
        &self.placed().placement
    }

    /// The frame that has first shown its last change; 0 if it is from a file.
    pub fn frame(&self) -> u32 {
        self.placed().frame
    }

    pub(super) fn placed(&self) -> &PlacedPartition {
        match &self.state {
            MaybeMerged::Single(partition) => partition,
            MaybeMerged::Merged(partition) => partition,
        }
    }
}

/// The two descriptions of a topic.
#[derive(Default)]
struct TopicSources<'a> {
    logged: Option<&'a PlacedTopic>,
    observed: Option<&'a PlacedTopic>,
}

impl ClusterImage<'_> {
    /// All partitions, in the order of their topics' names and their indexes.
    pub fn partitions(&self) -> Vec<PartitionSummary<'_>> {
        let mut topics = Vec::from_iter(self.topics());
        topics.order_by(|(name, _)| self.state.names.bytes(*name));

        let mut partitions = Vec::new();
        for (topic, TopicSources { logged, observed }) in topics {
            let sources = || logged.into_iter().chain(observed);
            let mut indexes: Vec<i32> = sources().flat_map(|topic| topic.partitions.keys().copied()).collect();
            indexes.sort_unstable();
            indexes.dedup();
            let min_isr = self.min_isr(topic);
            for index in indexes {
                let state = match [logged, observed].map(|topic| topic?.partitions.get(&index)) {
                    [Some(logged), Some(observed)] => MaybeMerged::Merged(self.merge(logged, observed).into()),
                    [Some(only), None] | [None, Some(only)] => MaybeMerged::Single(only),
                    [None, None] => continue,
                };
                let mut partition = PartitionSummary {
                    topic,
                    topic_id: sources().find_map(|topic| topic.id),
                    index,
                    min_isr,
                    health: PartitionHealth::Unknown,
                    state,
                };
                partition.health = PartitionHealth::of(partition.placement(), min_isr);
                partitions.push(partition);
            }
        }
        partitions
    }

    /// The number of times that a topic or a partition has exceeded the limit.
    pub fn omitted_partitions(&self) -> u64 {
        let observed = self.observed.iter().map(|observed| observed.topics.overflows);
        self.log.topics.overflows + observed.sum::<u64>()
    }

    /// The topics that exist, by their names.
    fn topics(&self) -> HashMap<Name, TopicSources<'_>> {
        let mut topics: HashMap<Name, TopicSources> = HashMap::default();
        for topic in self.log.topics.all() {
            let Some(name) = topic
                .name
                .or_else(|| Some(self.state.names.topic_name_or_id(topic.id?)))
            else {
                continue;
            };
            let deletions = self.observed.iter().filter_map(|observed| observed.deleted.get(&name));
            let is_deleted = deletions
                .max()
                .is_some_and(|frame| *frame > topic.frame && !self.has_whole_log_at(*frame));
            let known = topics.get(&name).and_then(|sources| sources.logged);
            if !is_deleted && known.is_none_or(|known| known.frame < topic.frame) {
                topics.entry(name).or_default().logged = Some(topic);
            }
        }

        for topic in self.observed.iter().flat_map(|observed| observed.topics.all()) {
            let Some(name) = topic.name else { continue };
            let sources = topics.entry(name).or_default();
            let is_other = |logged: &PlacedTopic| topic.id.is_some() && topic.id != logged.id;
            let is_outdated = match sources.logged {
                Some(logged) if is_other(logged) => logged.frame > topic.frame || self.has_whole_log_at(topic.frame),
                Some(_) => false,
                None => self.has_whole_log_at(topic.frame) || topic.id.is_some_and(|id| self.log.removed.contains(&id)),
            };
            if !is_outdated && sources.observed.is_none_or(|known| known.frame < topic.frame) {
                sources.observed = Some(topic);
                sources.logged.take_if(|logged| is_other(logged));
            }
        }
        topics
    }

    /// Combines what the log and the responses to clients say about a partition.
    fn merge(&self, logged: &PlacedPartition, observed: &PlacedPartition) -> PlacedPartition {
        let is_log_newer = match logged.placement.leader_epoch.zip(observed.placement.leader_epoch) {
            Some((of_log, of_response)) if of_log != of_response => of_log > of_response,
            _ => logged.frame > observed.frame || self.has_whole_log_at(observed.frame),
        };
        let (newer, older) = if is_log_newer {
            (logged, observed)
        } else {
            (observed, logged)
        };
        let mut merged = PlacedPartition {
            frame: newer.frame,
            directories_frame: logged.directories_frame,
            placement: newer.placement.clone(),
            ..PlacedPartition::default()
        };
        merged.placement.complete_from(&older.placement);
        let has_later_election = is_log_newer && logged.leader_frame > observed.frame;
        if !has_later_election && merged.placement.leader == older.placement.leader {
            merged.placement.leader_epoch = newer.placement.leader_epoch.or(older.placement.leader_epoch);
        }
        merged
    }

    /// The `min.insync.replicas` of a topic. The static config of a broker only shows in a response.
    fn min_isr(&self, topic: Name) -> Option<i32> {
        let described = self.observed.iter().filter_map(|observed| observed.min_isr.get(&topic));
        let described = described.max_by_key(|(_, frame)| *frame).copied();
        let own = self.log.min_isr.get(&Some(topic)).copied();
        let logged = match (own, self.log.min_isr.get(&None).copied()) {
            (Some((Some(_), _)), _) | (Some(_), None) => own,
            (Some((None, removed)), Some((value, frame))) => Some((value, frame.max(removed))),
            // An incomplete log may lack the topic's own value.
            (None, default) if self.log.is_complete() => default,
            (None, _) => None,
        };
        match (logged, described) {
            (Some((value @ Some(_), _)), Some((_, frame))) if self.has_whole_log_at(frame) => value,
            _ => logged.into_iter().chain(described).max_by_key(|(_, frame)| *frame)?.0,
        }
    }
}
