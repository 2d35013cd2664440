//! A partition works if it has a leader that comes from its ISR, its ISR is steady, and its end never goes back.

use std::ops::Range;

use foldhash::HashSet;

use super::quorum::NewRecords;
use super::{MarksAtEnd, SeenMessage, before_it_was_named};
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::facts::errors::TopicPartition;
use crate::facts::fetch;
use crate::facts::log::LogRecord;
use crate::facts::message::Facts;
use crate::facts::replicas::{BrokerIds, IsrUpdate, NO_LEADER};
use crate::state::State;
use crate::thresholds::BRIEF;
use crate::util::bounded::BoundedMap;
use crate::util::name::{Endpoint, Name};
use crate::util::pdu::PduRef;

/// The maximum number of partitions whose ISR is remembered.
const MAX_PARTITIONS: usize = 20_000;

/// The election of a leader from outside the ISR.
#[derive(Clone, Debug)]
pub(in crate::diagnosis) struct UncleanElection {
    /// The id of the elected broker.
    pub(in crate::diagnosis) leader: i32,
    /// The ISR before the election. Empty if the capture does not show it.
    pub(in crate::diagnosis) previous_isr: BrokerIds,
    /// The frames from the election until another broker became the leader.
    frames: Range<u32>,
}

/// The partitions that have changed during the capture.
#[derive(Debug, Default)]
pub(in crate::diagnosis) struct PartitionWatcher {
    /// By topic id and partition index: the last ISR, and the partition under the name that it had at its first change.
    partitions: BoundedMap<([u8; 16], i32), (BrokerIds, TopicPartition), MAX_PARTITIONS>,
    /// The last unclean election of each partition.
    elections: BoundedMap<TopicPartition, UncleanElection, MAX_PARTITIONS>,
    /// Whether the last broker that has changed its state has begun a controlled shutdown.
    is_shutting_down: bool,
}

impl PartitionWatcher {
    /// Processes the changes of partitions that were written during the capture.
    pub(super) fn on_log_records(&mut self, facts: &Facts, news: NewRecords, marks: &mut Marks, state: &State) {
        let from = news.from.max(news.live_from);
        for entry in facts.log.iter().filter(|entry| entry.offset >= from) {
            match entry.record {
                LogRecord::ShuttingDown { .. } => self.is_shutting_down = true,
                LogRecord::Fenced { fenced: false, .. } => self.is_shutting_down = false,
                _ => {}
            }
        }
        for partition in fetch::partitions(facts.kind.id, &facts.message) {
            IsrUpdate::for_each_in_log(partition.batches(), from, |update| {
                self.on_change(update, facts.pdu_ref(), marks, state);
            });
        }
    }

    fn on_change(&mut self, update: IsrUpdate, at: PduRef, marks: &mut Marks, state: &State) {
        self.follow_elections(&update, at, state);
        let key = (update.topic, update.partition);
        let (isr, target) = self
            .partitions
            .get_or_insert_with(key, || (BrokerIds::new(), named(key, state)));
        let partition = Component::Partition(*target);
        let clock = &state.clock;

        match update.leader {
            // A partition with one replica is offline while its broker restarts.
            Some(NO_LEADER) if self.is_shutting_down => {}
            Some(NO_LEADER) => {
                let failure = Failure::new(Symptom::PartitionOffline { topic_id: update.topic }, at);
                marks.failure(partition, failure.lasting(Persistence::Held).normal_for(BRIEF), clock);
            }
            Some(_) => {
                marks.success(partition);
                marks.recovery(partition, at, clock, |_| true);
            }
            None => {}
        }
        if update.is_unclean {
            let symptom = Symptom::UncleanElection { leader: update.leader };
            marks.failure(partition, Failure::new(symptom, at).lasting(Persistence::Damage), clock);
        }

        // The first change does not say who has left, but each return shows it.
        let Some(new_isr) = update.isr else { return };
        if !isr.is_empty() && new_isr.len() > isr.len() {
            for &broker in new_isr.iter().filter(|broker| !isr.contains(broker)) {
                marks.episode(
                    partition,
                    Failure::new(Symptom::IsrFlaps { broker }, at).setback(),
                    clock,
                );
            }
        }
        *isr = new_isr;
    }

    /// Follows the changes of the leader, as far as they are or end an unclean election.
    fn follow_elections(&mut self, update: &IsrUpdate, at: PduRef, state: &State) {
        let Some(leader) = update.leader.filter(|leader| *leader != NO_LEADER) else {
            return;
        };
        let key = (update.topic, update.partition);
        if update.is_unclean {
            let previous_isr = self.partitions.get(&key).map(|(isr, _)| isr.clone());
            let election = UncleanElection {
                leader,
                previous_isr: previous_isr.unwrap_or_default(),
                frames: at.frame..u32::MAX,
            };
            self.elections.insert(named(key, state), election);
        } else if let Some(election) = self.election_mut(named(key, state), state) {
            if election.leader != leader {
                election.frames.end = election.frames.end.min(at.frame);
            }
        }
    }

    fn election_mut(&mut self, target: TopicPartition, state: &State) -> Option<&mut UncleanElection> {
        let key = self.election_key(target, state)?;
        self.elections.get_mut(&key)
    }

    /// The key of a partition in `elections`. Its topic may have had no name at the time of the election.
    fn election_key(&self, target: TopicPartition, state: &State) -> Option<TopicPartition> {
        let keys = [Some(target), before_it_was_named(target, state)];
        keys.into_iter().flatten().find(|key| self.elections.get(key).is_some())
    }

    /// The unclean election whose winner was the leader of a partition in this frame.
    pub(in crate::diagnosis) fn unclean_election_before(
        &self,
        target: TopicPartition,
        frame: u32,
        state: &State,
    ) -> Option<&UncleanElection> {
        let election = self.elections.get(&self.election_key(target, state)?)?;
        if election.frames.contains(&frame) {
            Some(election)
        } else {
            None
        }
    }

    /// Records the followers that are told to drop the end of their log (KIP-595). That is normal after a clean change
    /// of the leader, where it only affects records that were never committed.
    pub(super) fn on_fetch_response(&self, response: &SeenMessage, marks: &mut Marks, state: &State) {
        if self.elections.is_empty() {
            return;
        }
        let connection = state.connection(response.connection);
        let Some(follower) = connection.fetch_config.replica_id else {
            return;
        };
        for partition in fetch::partitions(response.kind.id, response.view) {
            let (Some(to), Some(target)) = (partition.diverging_offset(), partition.target(&state.names)) else {
                continue;
            };
            let Some(election) = self.unclean_election_before(target, response.at.frame, state) else {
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
    pub(super) fn at_end(&self, end: &mut MarksAtEnd) {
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
                || self
                    .unclean_election_before(target, truncation.response.frame, state)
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
}

/// A partition by the name of its topic if that is known, and otherwise by the topic id.
fn named((topic_id, index): ([u8; 16], i32), state: &State) -> TopicPartition {
    TopicPartition {
        topic: state.names.topic_name_or_id(topic_id),
        partition: Some(index),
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
