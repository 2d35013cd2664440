//! The commits that each coordinator has accepted while its cluster was unknown.
//!
//! If a group or a topic turns out to exist in several clusters, its state starts anew in each cluster. Most of it
//! comes back with the next messages, but the commits of a consumer that is stuck by then do not. The group's own state
//! cannot preserve these commits, because the commits in both clusters overwrite each other there until the clusters
//! are told apart.

use kraft_protocol::util::{Cache, Endpoint, Name, TimeDelta, Timestamp};

use super::progress::CommittedOffset;
use crate::facts::TopicPartition;

/// The maximum number of [`CommitSeries`] that are stored.
const MAX_SERIES: usize = 2_000;

/// The commits of a group in one partition at one coordinator.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommitSeries {
    pub(crate) last: CommittedOffset,
    /// The number of commits that have advanced the offset, including the first one.
    pub(crate) advance_count: u32,
    pub(crate) advanced_at: Timestamp,
    /// The longest time between two advances.
    pub(crate) longest_interval: TimeDelta,
}

/// The recent commits, by coordinator, group and partition.
#[derive(Debug, Default)]
pub(crate) struct CoordinatorCommits(pub(crate) Cache<(Endpoint, Name, TopicPartition), CommitSeries, MAX_SERIES>);

impl CoordinatorCommits {
    /// Records a commit that a coordinator has accepted.
    pub(crate) fn record(
        &mut self,
        coordinator: Endpoint,
        group: Name,
        target: TopicPartition,
        commit: CommittedOffset,
    ) {
        let now = commit.response.time;
        let series = self
            .0
            .get_or_insert_with((coordinator, group, target), || CommitSeries {
                last: commit,
                advance_count: 1,
                advanced_at: now,
                longest_interval: TimeDelta::ZERO,
            });
        if commit.offset > series.last.offset {
            series.advance_count = series.advance_count.saturating_add(1);
            series.longest_interval = series.longest_interval.max(now - series.advanced_at);
            series.advanced_at = now;
        }
        series.last = commit;
    }
}
