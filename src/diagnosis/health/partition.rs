//! A partition works if it has a leader that comes from its ISR, its ISR is steady, and its end never goes back.

use foldhash::HashSet;

use super::{MarksAtEnd, SeenMessage};
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;

use crate::facts::replicas::NO_LEADER;
use crate::state::State;
use crate::state::replicas::PartitionChange;
use crate::thresholds::BRIEF;
use crate::util::name::{Endpoint, Name};
use crate::util::pdu::PduRef;

/// Processes a change of the leader or the ISR of a partition.
pub(super) fn on_change(change: &PartitionChange, at: PduRef, marks: &mut Marks, state: &State) {
    let partition = Component::Partition(change.target);
    let clock = &state.clock;
    let update = &change.update;
    match update.leader {
        // A partition with one replica is offline while its broker restarts.
        Some(NO_LEADER) if change.is_during_shutdown => {}
        Some(NO_LEADER) => {
            let failure = Failure::new(Symptom::PartitionOffline { topic_id: update.topic }, at);
            marks.failure(partition, failure.lasting(Persistence::Held).normal_for(BRIEF), clock);
        }
        Some(_) => {
            marks.success(partition);
            marks.recovery(partition, at, clock, |_| true);
            if let Some(former) = change.target.before_it_was_named(&state.names) {
                marks.recovery(Component::Partition(former), at, clock, |_| true);
            }
        }
        None => {}
    }
    if update.is_unclean {
        let symptom = Symptom::UncleanElection { leader: update.leader };
        marks.failure(partition, Failure::new(symptom, at).lasting(Persistence::Damage), clock);
    }
    // The first change does not say who has left, but each return shows it.
    for &broker in &change.returned {
        let failure = Failure::new(Symptom::IsrFlaps { broker }, at);
        marks.episode(partition, failure.setback(), clock);
    }
}

/// Records the followers that are told to drop the end of their log (KIP-595). That is normal after a clean change
/// of the leader, where it only affects records that were never committed.
pub(super) fn on_fetch_response(response: &SeenMessage, marks: &mut Marks, state: &State) {
    if state.replicas.elections.is_empty() {
        return;
    }
    let connection = state.connection(response.connection);
    let Some(follower) = connection.fetch_config.replica_id else {
        return;
    };
    for partition in response.partitions {
        let (Some(to), Some(target)) = (partition.diverging_offset(), partition.target(&state.names)) else {
            continue;
        };
        let Some(election) = state
            .replicas
            .unclean_election_before(target, response.at.frame, &state.names)
        else {
            continue;
        };
        let may_have_been_in_sync = election.previous_isr.is_empty() || election.previous_isr.contains(&follower);
        let Some(&from) = connection.fetch_offsets.get(&partition.key()) else {
            continue;
        };
        if may_have_been_in_sync && from > to {
            let failure = Failure::new(Symptom::LogTruncated { from, to }, response.at);
            marks.failure(
                Component::Partition(target),
                failure.lasting(Persistence::Damage),
                &state.clock,
            );
        }
    }
}

/// Adds the partitions that have lost their end, and drops those of deleted topics.
pub(super) fn at_end(end: &mut MarksAtEnd) {
    let state = end.state;
    for symptoms in end.symptoms.values_mut() {
        for history in &mut symptoms.0 {
            history.current.take_if(|episode| {
                    matches!(episode.symptom, Symptom::PartitionOffline { topic_id } if state.replicas.deleted.get(&topic_id).is_some())
                });
        }
    }

    let clusters: HashSet<Name> = state
        .servers
        .all
        .values()
        .filter_map(|server| server.metadata_cluster)
        .collect();
    for (target, truncation) in state.truncations.iter() {
        // Partitions in two clusters have offsets of their own.
        let client = state.clients.get(truncation.client);
        if truncation.has_two_logs || client.is_some_and(|client| client.other_cluster.is_some()) {
            continue;
        }
        let is_one_log = truncation
            .servers
            .is_none_or(|servers| are_in_one_cluster(servers, clusters.len(), state))
            || state
                .replicas
                .unclean_election_before(target, truncation.response.frame, &state.names)
                .is_some();
        let symptom = Symptom::LogTruncated {
            from: truncation.from,
            to: truncation.to,
        };
        let failure = Failure::new(symptom, truncation.response)
            .of_client(truncation.client)
            .lasting(Persistence::Damage);
        end.failure(Component::Partition(target), failure.uncertain(!is_one_log));
    }
}

/// Whether Metadata responses show that two servers are brokers of one cluster. They have `cluster_count` cluster ids.
fn are_in_one_cluster(servers: [Endpoint; 2], cluster_count: usize, state: &State) -> bool {
    if let [Some(one), Some(other)] = servers.map(|server| state.servers.get(server).metadata_cluster) {
        return one == other;
    }
    let is_advertised = |server: &Endpoint| state.advertised.find(*server, &state.names).is_some();
    cluster_count <= 1 && servers.iter().all(is_advertised)
}
