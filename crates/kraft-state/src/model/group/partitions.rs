//! The partitions of a group, and their count across all groups.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use kraft_protocol::util::{BoundedMap, NameTable, limits};

use super::progress::GroupProgress;
use crate::facts::TopicPartition;

/// The maximum number of partitions that are stored per group.
pub(super) const MAX_PARTITIONS: usize = limits::PARTITIONS;

/// The progress of a group in each partition that it consumes.
#[derive(Debug, Default)]
pub struct GroupPartitions {
    by_partition: BoundedMap<TopicPartition, GroupProgress, MAX_PARTITIONS>,
    /// The number of partitions of this group and all others.
    pub(super) count_in_all_groups: Arc<AtomicUsize>,
}

impl Drop for GroupPartitions {
    fn drop(&mut self) {
        self.replace_count(self.by_partition.len(), 0);
    }
}

impl GroupPartitions {
    /// All partitions, from the least to the most recently active.
    pub fn all(&self) -> &BoundedMap<TopicPartition, GroupProgress, MAX_PARTITIONS> {
        &self.by_partition
    }

    /// Changes the progress in a partition, which is added if it is new. Returns the result of `change`.
    pub(crate) fn update<T>(&mut self, target: TopicPartition, change: impl FnOnce(&mut GroupProgress) -> T) -> T {
        let old_count = self.by_partition.len();
        let result = change(self.by_partition.entry(target));
        self.replace_count(old_count, self.by_partition.len());
        result
    }

    pub(super) fn name_topics(&mut self, names: &NameTable) {
        let before = self.by_partition.len();
        self.by_partition
            .merge_keys(|target| target.named(names), GroupProgress::merge);
        self.replace_count(before, self.by_partition.len());
    }

    /// Drops the partitions for which `stays` is false.
    pub(crate) fn retain(&mut self, stays: impl Fn(TopicPartition) -> bool) {
        let before = self.by_partition.len();
        self.by_partition.retain(|target, _| stays(target));
        self.replace_count(before, self.by_partition.len());
    }

    fn replace_count(&self, old: usize, new: usize) {
        // Only one thread has the state at a time. The counter is atomic so that the state can move to another one.
        let count = self.count_in_all_groups.load(Relaxed);
        self.count_in_all_groups.store(count + new - old, Relaxed);
    }
}
