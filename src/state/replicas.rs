//! Which replicas of partitions are in sync, and since when the others are not.

use super::occurrences::Occurrences;
use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::Name;
use crate::bytes::pdu::PduRef;
use crate::bytes::time::TimeDelta;
use crate::facts::replicas::{BrokerIds, IsrUpdate};

/// The maximum number of partitions with several replicas, and of deleted topics.
const MAX_PARTITIONS: usize = 200_000;

/// The number of replicas of a partition that are followed while they are not in sync.
const MOST_ABSENT: usize = 4;

/// Who tells of the replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IsrSource {
    /// A broker tells a client, who may not ask again for minutes.
    Metadata,
    /// The metadata log, which has each change.
    Log,
    /// The controller confirms a change of the leader. That removes a follower only if it has not caught up for
    /// `replica.lag.time.max.ms`.
    AlterPartition,
}

/// A replica that is not in sync.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutOfSyncReplica {
    /// Its broker.
    pub(crate) broker: i32,
    /// The messages that say so.
    pub(crate) occurrences: Occurrences<PduRef>,
    /// Who has told it.
    pub(crate) source: IsrSource,
    /// Whether it was in sync before, or its broker is down. Otherwise, it may be a new one that is being filled.
    pub(crate) is_lost: bool,
}

/// The replicas of a partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct PartitionReplicas {
    /// The name of the topic, if Metadata has told it.
    pub(crate) topic: Option<Name>,
    all: BrokerIds,
    in_sync: BrokerIds,
    /// Whether the capture has its changes. Metadata may then be older than what is known.
    is_followed: bool,
    /// Those that are not in sync.
    pub(crate) out_of_sync: Vec<OutOfSyncReplica>,
}

/// All partitions with several replicas.
#[derive(Debug, Default)]
pub(crate) struct ReplicaSets {
    /// By topic id and number.
    all: BoundedMap<([u8; 16], i32), PartitionReplicas, MAX_PARTITIONS>,
    /// The ids of the topics that were deleted.
    pub(crate) deleted: BoundedMap<[u8; 16], (), MAX_PARTITIONS>,
}

impl ReplicaSets {
    /// Learns of a partition. `is_down` tells whether a broker is known to be down.
    pub(crate) fn apply(
        &mut self,
        news: &IsrUpdate,
        source: IsrSource,
        seen: PduRef,
        is_down: impl Fn(i32) -> bool,
    ) -> Option<&mut PartitionReplicas> {
        /// The log may have a change a moment before the leader gets its answer.
        const MOMENT: TimeDelta = TimeDelta::from_secs(2);
        let key = (news.topic, news.partition);
        if news.replicas.as_ref().is_some_and(|all| all.len() < 2) {
            self.all.remove(&key);
            return None;
        }
        let known = Some(self.all.entry(key)).filter(|known| source != IsrSource::Metadata || !known.is_followed)?;
        known.is_followed = source != IsrSource::Metadata;
        let before = news
            .isr
            .clone()
            .map(|now| std::mem::replace(&mut known.in_sync, now))
            .unwrap_or_default();
        match &news.replicas {
            Some(all) => known.all.clone_from(all),
            None if known.all.is_empty() => known.all.clone_from(&known.in_sync),
            None => {}
        }
        let earlier = std::mem::take(&mut known.out_of_sync);
        let missing = known
            .all
            .iter()
            .filter(|id| !known.in_sync.is_empty() && !known.in_sync.contains(id));
        known.out_of_sync.extend(missing.take(MOST_ABSENT).map(|&broker| {
            let earlier = earlier.iter().find(|it| it.broker == broker);
            let is_lost = before.contains(&broker) || earlier.is_some_and(|it| it.is_lost) || is_down(broker);
            let is_new = earlier.is_none_or(|it| seen.time - it.occurrences.first.time < MOMENT);
            let source = match (earlier.map(|it| it.source), source) {
                (Some(IsrSource::AlterPartition), _) => IsrSource::AlterPartition,
                (_, IsrSource::AlterPartition) if !(is_new && is_lost) => IsrSource::Log,
                _ => source,
            };
            OutOfSyncReplica {
                broker,
                occurrences: Occurrences::after(earlier.map(|it| it.occurrences), seen),
                source,
                is_lost,
            }
        }));
        Some(known)
    }

    /// The partitions in which a replica is not in sync, each with the id of its topic and its number.
    pub(crate) fn under_replicated(&self) -> impl Iterator<Item = (([u8; 16], i32), &PartitionReplicas)> {
        self.all
            .iter()
            .filter(|((topic, _), known)| !known.out_of_sync.is_empty() && self.deleted.get(topic).is_none())
    }

    /// Whether no partition is known.
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// The number of partitions that had to make room.
    pub(crate) fn evicted(&self) -> u64 {
        self.all.evictions()
    }
}
