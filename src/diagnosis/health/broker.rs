//! A broker works if it is registered, unfenced, and sends heartbeats, or if it has shut down in order. It is one
//! component across all its processes, so restarts and fencings add up even if each one heals.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::quorum::NewRecords;
use super::{MarksAtEnd, pdu_ref};
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::facts::errors::TopicPartition;
use crate::facts::log::LogRecord;
use crate::facts::message::{Facts, MessageContent, RequestInfo};
use crate::findings::check::RuleContext;
use crate::rules::broker::heartbeat::late_heartbeat;
use crate::state::State;
use crate::state::heartbeat::SessionEnd;
use crate::state::replicas::{IsrSource, OutOfSyncReplica};
use crate::state::status::ProcessStatus;
use crate::thresholds::{FAILED_START, METADATA_AGE, PATIENCE};
use crate::util::bounded::BoundedMap;
use crate::util::name::Name;
use crate::util::pdu::PduRef;

/// The maximum number of brokers that are followed. The largest clusters have some hundreds.
const MAX_BROKERS: usize = 2000;
/// The number of incarnations that are remembered for each broker. Its request and its record show the same start.
const MAX_INCARNATIONS: usize = 4;

/// The stage of a broker's life cycle.
#[derive(Clone, Copy, Debug, Default)]
enum Stage {
    #[default]
    Unknown,
    /// The broker is fenced since this PDU, and has not run since it started.
    Starting(PduRef),
    /// The broker has started and was unfenced, but has not yet shown that it goes on running.
    JustUnfenced {
        /// The PDU that shows the unfencing.
        at: PduRef,
        /// The fencing of the previous process, if it had not shut down.
        fenced_since: Option<PduRef>,
    },
    Running,
    /// The broker was running, and is fenced since this PDU.
    Fenced(PduRef),
    /// The broker has asked for a controlled shutdown in this PDU.
    Stopping(PduRef),
    Stopped,
}

#[derive(Debug, Default)]
struct LifeCycle {
    stage: Stage,
    /// The last PDU that shows the stage.
    confirmed: Option<PduRef>,
    incarnations: SmallVec<[[u8; 16]; 1]>,
    /// Whether the broker has registered and has not been unfenced since.
    is_starting: bool,
    /// The offset in the metadata log that the broker had reached at its last heartbeat.
    reached_offset: i64,
    /// The error in the last response to a registration.
    registration_error: Option<i64>,
}

/// The life cycle of each broker.
#[derive(Debug, Default)]
pub(super) struct BrokerWatcher(BoundedMap<Component, LifeCycle, MAX_BROKERS>);

/// The component of a broker in a cluster whose name may be a placeholder.
pub(crate) fn component(cluster: Option<Name>, id: i32, state: &State) -> Component {
    let cluster = cluster.and_then(|cluster| state.known_cluster_id(cluster));
    Component::Broker {
        cluster: if state.has_several_clusters() { cluster } else { None },
        id,
    }
}

impl BrokerWatcher {
    /// Processes a message of a registration or a heartbeat.
    pub(super) fn on_message(&mut self, facts: &RuleContext, marks: &mut Marks, state: &State) {
        let Some((cluster, id)) = facts.broker() else { return };
        let broker = component(Some(cluster), id, state);
        let at = facts.pdu_ref();
        if let Some((previous, end)) = late_heartbeat(facts) {
            let failure = Failure::new(heartbeats_stopped(end), at).since(pdu_ref(previous, state).unwrap_or(at));
            marks.episode(broker, failure.lasting(Persistence::Final), &state.clock);
        }
        // The record that fences the broker may come before the response.
        if let (MessageContent::Heartbeat(request), Some(life)) = (facts.content, self.0.get_mut(&broker)) {
            if request.wants_shutdown && life.is_just_unfenced(at) {
                life.on_stopping(broker, at, marks, state);
            }
        }
        let Some(error) = facts.error_code() else { return };
        let life = self.0.entry(broker);
        if matches!(facts.request_info, RequestInfo::Registration(_)) {
            life.registration_error = Some(error).filter(|error| *error != 0);
        }
        match (facts.request_info, facts.content) {
            _ if error != 0 => {}
            (RequestInfo::Registration(registration), _) => {
                life.on_start(broker, registration.incarnation, at, marks, state);
            }
            (RequestInfo::Heartbeat(request), MessageContent::HeartbeatResponse(response)) => {
                life.reached_offset = request.offset;
                match (response.should_shut_down, response.is_fenced) {
                    (Some((true, _)), _) => {
                        life.on_stopping(broker, at, marks, state);
                        life.stage = Stage::Stopped;
                    }
                    _ if request.wants_shutdown => life.on_stopping(broker, at, marks, state),
                    (_, Some((is_fenced, _))) => life.on_fencing(broker, is_fenced, at, marks, state),
                    (_, None) => {}
                }
            }
            _ => {}
        }
    }

    /// Processes the records about brokers that were written during the capture.
    pub(super) fn on_log_records(&mut self, facts: &Facts, news: NewRecords, marks: &mut Marks, state: &State) {
        let at = facts.pdu_ref();
        for entry in facts
            .log
            .iter()
            .filter(|entry| entry.offset >= news.from.max(news.live_from))
        {
            let (LogRecord::Registered { broker: id, .. }
            | LogRecord::Fenced { broker: id, .. }
            | LogRecord::ShuttingDown { broker: id }
            | LogRecord::Unregistered { broker: id }) = entry.record
            else {
                continue;
            };
            let broker = component(Some(news.cluster), id, state);
            let life = self.0.entry(broker);
            // A node may fetch a record late, when heartbeats have already shown a later stage.
            if entry.offset <= life.reached_offset {
                continue;
            }
            match (&entry.record, life.stage) {
                (LogRecord::Registered { incarnation, .. }, _) => life.on_start(broker, *incarnation, at, marks, state),
                (LogRecord::Unregistered { .. }, _) | (LogRecord::Fenced { fenced: true, .. }, Stage::Stopping(_)) => {
                    life.complete_start(broker, marks, state);
                    life.stage = Stage::Stopped;
                }
                (LogRecord::Fenced { fenced, .. }, stage) => {
                    // Only a running broker can be fenced by a record.
                    if *fenced && matches!(stage, Stage::Unknown) {
                        life.stage = Stage::Running;
                    }
                    life.on_fencing(broker, *fenced, at, marks, state);
                }
                _ => life.on_stopping(broker, at, marks, state),
            }
        }
    }

    /// Adds the brokers that are not running at the end, or not in sync.
    pub(super) fn at_end(&self, end: &mut MarksAtEnd) {
        let state = end.state;
        let silent: BTreeMap<Component, Failure> = silent_brokers(state).collect();
        for (broker, life) in self.0.iter() {
            if let (false, Some(failure)) = (silent.contains_key(&broker), life.failure()) {
                end.failure(broker, failure);
            }
            // Without the broker's heartbeats, nothing follows its unfencing.
            if let Stage::JustUnfenced { at, fenced_since } = life.stage {
                if let Some(since) = fenced_since {
                    end.episode(broker, fenced_between(since, at));
                }
                if state.now - at.time >= FAILED_START {
                    end.end_episodes(broker, |episode| episode.symptom == Symptom::StopsAfterStart);
                }
            }
        }
        for (broker, failure) in silent {
            end.failure(broker, failure);
        }
        for ((cluster, id), _) in state.brokers.iter().rev().take(MAX_BROKERS) {
            if let Some(failure) = self.not_registered(cluster, id, state) {
                end.failure(component(Some(cluster), id, state), failure);
            }
        }
        for (id, failure) in out_of_sync_brokers(state) {
            end.failure(component(None, id, state), failure);
        }
    }

    /// The mark for a broker that has requested its registration, and has been neither accepted nor rejected.
    fn not_registered(&self, cluster: Name, id: i32, state: &State) -> Option<Failure> {
        if !state.processes.is_registering(cluster, id) {
            return None;
        }
        let attempt = state.broker(cluster, id)?.last_attempt?;
        let life = self.0.get(&component(Some(cluster), id, state));
        let symptom = Symptom::NotRegistered {
            code: life.and_then(|life| life.registration_error),
        };
        let failure = Failure {
            attempts: u32::from(attempt.retries) + 1,
            ..Failure::new(symptom, pdu_ref(attempt.request, state)?).since(pdu_ref(attempt.first, state)?)
        };
        let is_stuck = state.retrying_since(cluster, id).is_some();
        Some(failure.lasting(Persistence::Final).uncertain(!is_stuck))
    }
}

impl LifeCycle {
    fn on_start(&mut self, broker: Component, incarnation: [u8; 16], at: PduRef, marks: &mut Marks, state: &State) {
        if self.incarnations.contains(&incarnation) {
            return;
        }
        if self.incarnations.len() == MAX_INCARNATIONS {
            self.incarnations.remove(0);
        }
        self.incarnations.push(incarnation);
        self.complete_start(broker, marks, state);
        self.is_starting = true;

        marks.episode(broker, Failure::new(Symptom::Restarted, at).setback(), &state.clock);
        self.confirmed = Some(at);
        if !matches!(self.stage, Stage::Starting(_) | Stage::Fenced(_)) {
            self.stage = Stage::Starting(at);
        }
    }

    fn on_fencing(&mut self, broker: Component, is_fenced: bool, at: PduRef, marks: &mut Marks, state: &State) {
        self.confirmed = Some(at);
        // Both a record and a heartbeat response show the same unfencing.
        if !is_fenced && self.is_just_unfenced(at) {
            return;
        }
        self.complete_start(broker, marks, state);
        if is_fenced {
            self.stage = match self.stage {
                Stage::Running => Stage::Fenced(at),
                Stage::Unknown => Stage::Starting(at),
                stage => stage,
            };
            return;
        }

        marks.success(broker);
        let fenced_since = match self.stage {
            Stage::Fenced(since) => Some(since),
            _ => None,
        };
        if std::mem::take(&mut self.is_starting) {
            self.stage = Stage::JustUnfenced { at, fenced_since };
            return;
        }
        if let Some(since) = fenced_since {
            marks.episode(broker, fenced_between(since, at), &state.clock);
        }
        self.stage = Stage::Running;
    }

    /// Whether the broker has started, and was unfenced a moment before `now`.
    fn is_just_unfenced(&self, now: PduRef) -> bool {
        matches!(self.stage, Stage::JustUnfenced { at, .. } if now.time - at.time < FAILED_START)
    }

    /// Records that a broker has worked since the unfencing that followed its start. Does nothing in other stages.
    fn complete_start(&mut self, broker: Component, marks: &mut Marks, state: &State) {
        let Stage::JustUnfenced { at, fenced_since } = self.stage else {
            return;
        };
        if let Some(since) = fenced_since {
            marks.episode(broker, fenced_between(since, at), &state.clock);
        }
        marks.recovery(broker, at, &state.clock, |symptom| symptom == Symptom::StopsAfterStart);
        self.stage = Stage::Running;
    }

    fn on_stopping(&mut self, broker: Component, at: PduRef, marks: &mut Marks, state: &State) {
        self.confirmed = Some(at);
        if self.is_just_unfenced(at) {
            // A broker that is told to stop while it starts completes its start first, so once may be intended. It is worth
            // a warning if this start should have ended an outage.
            let was_down = matches!(
                self.stage,
                Stage::JustUnfenced {
                    fenced_since: Some(_),
                    ..
                }
            );
            let is_repeated = marks
                .current(broker)
                .any(|episode| episode.symptom == Symptom::StopsAfterStart);
            let failure = Failure::new(Symptom::StopsAfterStart, at)
                .lasting(Persistence::Final)
                .may_be_intended(!is_repeated)
                .uncertain(!is_repeated && !was_down);
            marks.failure(broker, failure, &state.clock);
        } else {
            self.complete_start(broker, marks, state);
        }
        if !matches!(self.stage, Stage::Stopping(_) | Stage::Stopped) {
            self.stage = Stage::Stopping(at);
        }
    }

    /// The mark for a broker that stays in its stage. How long starting and stopping take depends on its partitions.
    fn failure(&self) -> Option<Failure> {
        let confirmed = self.confirmed?;
        match self.stage {
            Stage::Starting(since) => Some(
                Failure::new(Symptom::StaysFenced, confirmed)
                    .since(since)
                    .normal_for(PATIENCE),
            ),
            Stage::Stopping(since) => Some(
                Failure::new(Symptom::ShutdownPending, confirmed)
                    .since(since)
                    .normal_for(PATIENCE),
            ),
            Stage::Fenced(since) => Some(
                Failure::new(Symptom::Fenced, confirmed)
                    .since(since)
                    .lasting(Persistence::Held)
                    .setback(),
            ),
            Stage::Unknown | Stage::JustUnfenced { .. } | Stage::Running | Stage::Stopped => None,
        }
    }
}

/// The episode from the fencing of a running broker to its unfencing.
fn fenced_between(fenced: PduRef, unfenced: PduRef) -> Failure {
    Failure::new(Symptom::Fenced, unfenced).since(fenced).setback()
}

/// The brokers whose session has ended although they have not asked to shut down.
fn silent_brokers(state: &State) -> impl Iterator<Item = (Component, Failure)> {
    state.processes.newest().filter_map(|(id, process)| {
        let cluster = state.stored_cluster(process.cluster, process.broker)?;
        let broker = state.broker(cluster, process.broker)?;
        let ProcessStatus::SessionEnded(heartbeat, end) = state.process_status(id) else {
            return None;
        };
        if broker.shutting_down.is_some() {
            return None;
        }
        let failure = Failure::new(heartbeats_stopped(end), pdu_ref(heartbeat, state)?).lasting(Persistence::Final);
        Some((component(Some(cluster), process.broker, state), failure))
    })
}

const fn heartbeats_stopped(end: SessionEnd) -> Symptom {
    Symptom::HeartbeatsStopped {
        is_fenced: matches!(end, SessionEnd::FencedInLog(_)),
    }
}

/// The partitions whose ISR lacks one broker.
struct Absences {
    /// The partition that shows it best.
    target: TopicPartition,
    replica: OutOfSyncReplica,
    count: usize,
}

/// For each broker that is outside of any ISR and has not shut down, one mark for all its partitions.
fn out_of_sync_brokers(state: &State) -> impl Iterator<Item = (i32, Failure)> {
    let rank = |replica: &OutOfSyncReplica| (!has_dropped_out(replica, state), replica.occurrences.first.pdu);
    let mut brokers: BTreeMap<i32, Absences> = BTreeMap::new();
    for ((topic_id, index), partition) in state.replicas.under_replicated() {
        let target = TopicPartition {
            topic: partition
                .topic
                .unwrap_or_else(|| state.names.topic_name_or_id(topic_id)),
            partition: Some(index),
        };
        for &replica in &partition.out_of_sync {
            if brokers.len() == MAX_BROKERS && !brokers.contains_key(&replica.broker) {
                continue;
            }
            let absences = brokers.entry(replica.broker).or_insert(Absences {
                target,
                replica,
                count: 0,
            });
            absences.count += 1;
            if rank(&replica) < rank(&absences.replica) {
                absences.target = target;
                absences.replica = replica;
            }
        }
    }

    brokers.retain(|id, _| !state.has_announced_shutdown(*id));
    brokers.into_iter().map(|(id, Absences { target, replica, count })| {
        let symptom = Symptom::OutOfSync {
            target,
            others: count - 1,
        };
        let failure = Failure::repeated(symptom, replica.occurrences).lasting(Persistence::Final);
        (id, failure.uncertain(!has_dropped_out(&replica, state)))
    })
}

/// Whether the capture shows that a replica has been behind for long, and still is.
fn has_dropped_out(replica: &OutOfSyncReplica, state: &State) -> bool {
    let seen = replica.occurrences;
    let is_lasting = match replica.source {
        // A leader only removes a follower that has not caught up for `replica.lag.time.max.ms`.
        IsrSource::AlterPartition => true,
        IsrSource::Log => state.silence_since(seen.first.time) >= PATIENCE,
        IsrSource::Metadata => seen.duration() >= PATIENCE && state.now - seen.last.time <= METADATA_AGE,
    };
    replica.is_lost && is_lasting
}
