//! An outage that has begun before the capture has no message of its own, but is in the state that the metadata log leads to.

use kraft_state::thresholds::STALE;
use kraft_state::{LoggedOutage, OutageKind, State};

use super::heartbeat::LOG_DIR_OFFLINE;
use super::replicas::{PARTITION_OFFLINE, no_leader};
use crate::{Argument, Component, Detail, Failure, FailureSink, Finalizer, Persistence, node_id, say};

/// The number of partitions that get an episode. A report folds them into one entry.
const MAX_PARTITIONS: usize = 1000;

/// Adds the partitions without a leader and the missing directories that no other check has seen.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    let mut partitions = 0;
    for LoggedOutage {
        cluster,
        kind,
        first,
        last,
    } in state.logged_outages()
    {
        if last.time - first.time < STALE {
            continue;
        }
        match kind {
            OutageKind::NoLeader(target, topic_id) => {
                let partition = Component::Partition(target);
                let known = out.find(partition, Detail::TopicId(topic_id), |failure| {
                    *failure.symptom == PARTITION_OFFLINE
                });
                if partitions < MAX_PARTITIONS && !known.iter().any(|episode| episode.is_open()) {
                    partitions += 1;
                    out.failure(partition, no_leader(target, topic_id, cluster, first.into()));
                }
            }
            OutageKind::MissingDirectory(broker, id) => {
                // The disk need not have failed: it may be unmounted, or missing from `log.dirs`.
                let text = say!(
                    "Broker {broker} runs without log directory {directory}, to which some of its replicas are assigned",
                    broker = node_id(broker.id),
                    directory = Argument::Uuid(id)
                );
                let remedy =
                    "Check the broker's log, the disk and log.dirs. To see what was on it: --table directories";
                let failure = Failure::new(&LOG_DIR_OFFLINE, last).since(first).saying(text, remedy);
                out.failure(
                    Component::Broker(broker),
                    failure.separate_for(id).lasting(Persistence::Held),
                );
            }
        }
    }
}
