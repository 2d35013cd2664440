//! The commits that each coordinator has accepted while its cluster was unknown.
//!
//! If a group or a topic turns out to exist in several clusters, its state starts anew in each cluster. Most of it
//! comes back with the next messages, but the commits of a consumer that is stuck by then do not. The group's own state
//! cannot preserve these commits, because the commits in both clusters overwrite each other there until the clusters
//! are told apart.

use kraft_protocol::util::{Cache, Endpoint, Name, TimeDelta, Timestamp};

use super::CommittedOffset;
use crate::facts::TopicPartition;
use crate::state::State;

/// The maximum number of [`CommitSeries`] that are stored.
const MAX_SERIES: usize = 2_000;

/// The commits of a group in one partition at one coordinator.
#[derive(Clone, Copy, Debug)]
struct CommitSeries {
    last: CommittedOffset,
    /// The number of commits that have advanced the offset, including the first one.
    advance_count: u32,
    advanced_at: Timestamp,
    /// The longest time between two advances.
    longest_interval: TimeDelta,
}

/// The recent commits, by coordinator, group and partition.
#[derive(Debug, Default)]
pub(crate) struct CoordinatorCommits(Cache<(Endpoint, Name, TopicPartition), CommitSeries, MAX_SERIES>);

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

impl State {
    /// Restores the commits of groups and topics whose name has turned out to exist in several clusters. Each commit
    /// goes to the group in the cluster of its coordinator.
    pub(crate) fn restore_commits(&mut self) {
        let is_mixed = |name| self.names.namespaces().is_mixed(name);
        let newest_first = self.groups.coordinator_commits.0.iter().rev();
        let mixed = newest_first.filter(|((_, group, target), _)| is_mixed(*group) || is_mixed(target.topic));
        let mixed: Vec<_> = mixed.map(|(key, series)| (key, *series)).collect();

        for (key @ (coordinator, group, target), series) in mixed {
            let Some(cluster) = self.endpoints.cluster_of_server(coordinator) else {
                continue;
            };
            self.groups.coordinator_commits.0.remove(&key);
            let topic = self
                .names
                .name_in(cluster, self.names.resolve_placeholder(target.topic));
            let group = self.groups.entry(self.names.name_in(cluster, group));
            group.has_tried_commit = true;
            group.partitions.update(TopicPartition { topic, ..target }, |progress| {
                if progress.committed.is_none() {
                    progress.committed = Some(series.last);
                    progress.advance_count = series.advance_count;
                    progress.advanced_at = Some(series.advanced_at);
                    progress
                        .usual_commit_delay
                        .record(series.longest_interval, series.last.response.time);
                }
            });
        }
    }
}
