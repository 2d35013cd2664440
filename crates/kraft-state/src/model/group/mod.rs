//! The state of all consumer groups, and the limits on their number and size.

pub(crate) mod consumer_group;
mod coordinator_commits;
pub(crate) mod group_state;
pub(crate) mod history;
pub(crate) mod members;
mod partitions;
pub(crate) mod progress;
pub(crate) mod rebalance;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use kraft_protocol::util::{Name, NameTable, Overflow, StableMap, limits};

use self::consumer_group::ConsumerGroup;
use self::coordinator_commits::CoordinatorCommits;
use self::rebalance::Rebalances;

/// The maximum number of groups that are stored.
const MAX_GROUPS: usize = limits::PARTICIPANTS;
/// Once all groups together have this many partitions, groups and partitions that only appear in responses to
/// monitoring tools are no longer added. Each group also counts as [`GROUP_WEIGHT`] partitions.
const MAX_MONITORED: usize = limits::PARTITIONS;
/// The number of partitions that take about as much memory as a group.
const GROUP_WEIGHT: usize = 5;

/// The state of all groups.
#[derive(Debug, Default)]
pub struct Groups {
    /// The groups, by group id. Only [`Groups::entry`] adds one.
    pub all: StableMap<Name, ConsumerGroup, MAX_GROUPS>,
    /// The number of partitions of all groups together. Each [`partitions::GroupPartitions`] keeps it up to date.
    partition_count: Arc<AtomicUsize>,
    /// The number of times that there was no room for a group or partition that only monitoring shows.
    rejected: u64,
    /// The recent commits at each coordinator whose cluster is not known yet.
    pub(crate) coordinator_commits: CoordinatorCommits,
    /// The rebalances of all groups.
    pub rebalances: Rebalances,
    /// Whether the states and lags over time are left out, because nobody can ask for a chart.
    pub skips_histories: bool,
}

impl Groups {
    /// The group with this id, which is added if it is new.
    pub(crate) fn entry(&mut self, name: Name) -> &mut ConsumerGroup {
        self.all.get_or_insert_with(name, || {
            let mut group = ConsumerGroup::default();
            group.partitions.count_in_all_groups = Arc::clone(&self.partition_count);
            group
        })
    }

    /// The number of partitions of all groups together.
    pub fn partition_count(&self) -> usize {
        self.partition_count.load(Relaxed)
    }

    /// Returns whether there is room for a group or partition that is first seen in a description or an OffsetFetch
    /// response. One response to a monitoring tool may have all those of a cluster.
    pub(crate) fn admit_monitored(&mut self) -> bool {
        let has_room = self.all.len() * GROUP_WEIGHT + self.partition_count() < MAX_MONITORED;
        self.rejected += u64::from(!has_room);
        has_room
    }

    /// Moves the progress and the assignments of topic ids to the names that they have got.
    pub(crate) fn name_topics(&mut self, names: &NameTable) {
        for group in self.all.peek_all_mut() {
            group.partitions.name_topics(names);
            group.members.name_topics(names);
        }
    }

    /// The number of groups, members and partitions that were evicted, or found no room.
    pub(crate) fn evicted(&self) -> Overflow {
        let mut count =
            self.all.overflow() + Overflow::new(self.rejected, limits::PARTITIONS) + self.rebalances.evicted_groups();
        for group in self.all.values() {
            count = count
                + group.members.all().overflow()
                + group.partitions.all().overflow()
                + group.subscribed.overflow();
        }
        count
    }

    /// The groups whose state is known, because they have not [moved](ConsumerGroup::has_moved).
    pub fn current(&self) -> impl Iterator<Item = (Name, &ConsumerGroup)> {
        self.all.iter().filter(|(_, group)| !group.has_moved())
    }
}
