//! A broker works if it is registered, unfenced, and sends heartbeats, or if it has shut down in order. It is one
//! component across all its processes, so restarts and fencings add up even if each one heals.

use std::collections::BTreeMap;

use super::{MarksAtEnd, pdu_ref};
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::facts::errors::TopicPartition;
use crate::findings::check::RuleContext;
use crate::rules::broker::heartbeat::late_heartbeat;
use crate::state::State;
use crate::state::broker::BrokerStatus;
use crate::state::heartbeat::SessionEnd;
use crate::state::life_cycle::{LifeCycle, LifeCycleSteps, MAX_LIFE_CYCLES, Unfencing};
use crate::state::replicas::{IsrSource, OutOfSyncReplica};
use crate::state::status::ProcessStatus;
use crate::thresholds::{FAILED_START, METADATA_AGE, PATIENCE};
use crate::util::name::Name;
use crate::util::pdu::PduRef;

/// The component of a broker in a cluster whose name may be a placeholder.
pub(crate) fn component(cluster: Option<Name>, id: i32, state: &State) -> Component {
    let cluster = cluster.and_then(|cluster| state.distinct_cluster(cluster));
    Component::Broker { cluster, id }
}

/// Records a heartbeat that comes after the end of its session.
pub(super) fn on_message(facts: &RuleContext, marks: &mut Marks, state: &State) {
    let Some((cluster, id)) = facts.broker() else { return };
    let Some((previous, end)) = late_heartbeat(facts) else {
        return;
    };
    let broker = component(Some(cluster), id, state);
    let at = facts.pdu_ref();
    let failure = Failure::new(heartbeats_stopped(end), at).since(pdu_ref(previous, state).unwrap_or(at));
    marks.episode(broker, failure.lasting(Persistence::Final), &state.clock);
}

/// Processes the steps that a broker has taken in its life cycle.
pub(super) fn on_steps(broker: Component, steps: &LifeCycleSteps, at: PduRef, marks: &mut Marks, state: &State) {
    let clock = &state.clock;
    if let Some(outage) = steps.completed_start.or(steps.resumed).and_then(outage_before) {
        marks.episode(broker, outage, clock);
    }
    if let Some(start) = steps.completed_start {
        marks.recovery(broker, start.at, clock, |symptom| symptom == Symptom::StopsAfterStart);
    }
    if let Some(start) = steps.aborted_start {
        // A broker that is told to stop while it starts completes its start first, so once may be intended. It is worth
        // a warning if this start should have ended an outage.
        let is_repeated = marks
            .current(broker)
            .any(|episode| episode.symptom == Symptom::StopsAfterStart);
        let failure = Failure::new(Symptom::StopsAfterStart, at)
            .lasting(Persistence::Final)
            .may_be_intended(!is_repeated)
            .uncertain(!is_repeated && start.down_since.is_none());
        marks.failure(broker, failure, clock);
    }
    if steps.has_registered {
        marks.episode(broker, Failure::new(Symptom::Restarted, at).setback(), clock);
    }
    if steps.is_running {
        marks.success(broker);
    }
}

/// Adds the brokers that are not running at the end, or not in sync.
pub(super) fn at_end(end: &mut MarksAtEnd) {
    let state = end.state;
    let silent: BTreeMap<Component, Failure> = silent_brokers(state).collect();
    for ((cluster, id), life) in state.life_cycles.iter() {
        let broker = Component::Broker { cluster, id };
        if let (false, Some(failure)) = (silent.contains_key(&broker), not_running(life)) {
            end.failure(broker, failure);
        }
        // Without the broker's heartbeats, nothing follows its unfencing.
        if let Some(start) = life.fresh_start {
            if let Some(outage) = outage_before(start) {
                end.episode(broker, outage);
            }
            if state.now - start.at.time >= FAILED_START {
                end.end_episodes(broker, |episode| episode.symptom == Symptom::StopsAfterStart);
            }
        }
    }
    for (broker, failure) in silent {
        end.failure(broker, failure);
    }
    for ((cluster, id), _) in state.brokers.iter().rev().take(MAX_LIFE_CYCLES) {
        if let Some(failure) = not_registered(cluster, id, state) {
            end.failure(component(Some(cluster), id, state), failure);
        }
    }
    for (id, failure) in out_of_sync_brokers(state) {
        end.failure(component(None, id, state), failure);
    }
}

/// The mark for a broker that has requested its registration, and has been neither accepted nor rejected.
fn not_registered(cluster: Name, id: i32, state: &State) -> Option<Failure> {
    if !state.processes.is_registering(cluster, id) {
        return None;
    }
    let broker = state.broker(cluster, id)?;
    let attempt = broker.last_attempt?;
    let symptom = Symptom::NotRegistered {
        code: broker.registration_error,
    };
    let failure = Failure {
        attempts: u32::from(attempt.retries) + 1,
        ..Failure::new(symptom, pdu_ref(attempt.request, state)?).since(pdu_ref(attempt.first, state)?)
    };
    let is_stuck = state.retrying_since(cluster, id).is_some();
    Some(failure.lasting(Persistence::Final).uncertain(!is_stuck))
}

/// The mark for a broker that stays fenced or shutting down. How long starting and stopping take depends on its partitions.
fn not_running(life: &LifeCycle) -> Option<Failure> {
    let failure = |symptom| Failure::new(symptom, life.confirmed).since(life.since);
    match life.status {
        BrokerStatus::Fenced if life.is_down => Some(failure(Symptom::Fenced).lasting(Persistence::Held).setback()),
        BrokerStatus::Fenced => Some(failure(Symptom::StaysFenced).normal_for(PATIENCE)),
        BrokerStatus::ShuttingDown => Some(failure(Symptom::ShutdownPending).normal_for(PATIENCE)),
        _ => None,
    }
}

/// The episode from the fencing of a running broker to its unfencing, or `None` if it was not running before.
fn outage_before(unfencing: Unfencing) -> Option<Failure> {
    Some(
        Failure::new(Symptom::Fenced, unfencing.at)
            .since(unfencing.down_since?)
            .setback(),
    )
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
        let topic = partition
            .topic
            .unwrap_or_else(|| state.names.topic_name_or_id(topic_id));
        let target = TopicPartition {
            topic: state.names.resolve_placeholder(topic),
            partition: Some(index),
        };
        for &replica in &partition.out_of_sync {
            if brokers.len() == MAX_LIFE_CYCLES && !brokers.contains_key(&replica.broker) {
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
