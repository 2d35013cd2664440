//! Follows a group to its next coordinator, and restores its commits once the cluster of a coordinator is known.

use kraft_protocol::util::Name;

use crate::facts::TopicPartition;
use crate::model::group::consumer_group::Coordinator;
use crate::state::State;

impl State {
    /// Records the broker that a FindCoordinator response names. Members may go there without getting NOT_COORDINATOR first.
    pub(super) fn record_named_coordinator(&mut self, group: Name, broker: i32) {
        let Some(Coordinator::At(server)) = self.groups.all.get(&group).map(|group| group.coordinator) else {
            return;
        };
        if self.node_at(server).is_some_and(|node| node != broker) {
            self.groups.entry(group).record_former_coordinator(server, self.now);
        }
    }

    /// Restores the commits of groups and topics whose name has turned out to exist in several clusters. Each commit
    /// goes to the group in the cluster of its coordinator.
    pub(super) fn restore_commits(&mut self) {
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
