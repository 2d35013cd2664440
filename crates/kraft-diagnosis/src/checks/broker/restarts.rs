//! A broker starts again and again, or stops right after its start.

use kraft_protocol::bytes::Severity;
use kraft_protocol::util::PduRef;
use kraft_state::thresholds::{FAILED_START, REPEATED};
use kraft_state::{LifeCycleSteps, NodeId, Occurrences, Stage, State};

use super::fencing::{BROKER_NOT_UNFENCED, BROKER_WAS_FENCED};
use crate::checks::context::broker_of;
use crate::{
    Circumstance, Citation, Component, Detail, Extent, Failure, FailureSink, Finalizer, Persistence, Recorder,
    Sentence, any_of, measured, node_id, rules, say,
};

rules! {
    /// Fires when BrokerRegistration responses or the metadata log show one broker id being registered with a new
    /// incarnation id repeatedly within minutes. Several intended restarts in quick succession count, too.
    problem BROKER_RESTARTS = "broker_restarts", "Broker keeps restarting";
    /// Fires when a newly registered broker begins a controlled shutdown immediately after it is first unfenced, and
    /// none of its listeners was seen responding.
    /// A single occurrence may be intended: a broker that is told to stop during startup completes its startup first.
    problem BROKER_STOPS_AFTER_START = "broker_stops_after_start", "Broker shuts down right after startup";
    /// Fires when several successive processes of one broker register, and none of them is seen to run for long or to
    /// end in a regular controlled shutdown. A single restart counts only if neither process was last seen running.
    note BROKER_RESTART_LOOP = "broker_restart_loop", "Broker is in a restart loop", severity(Severity::Error);
}

/// Checks the steps that a broker has taken in its life cycle.
pub(super) fn on_steps(node: NodeId, steps: &LifeCycleSteps, out: &mut Recorder) {
    let id = node.id;
    let broker = Component::Broker(node);
    let at = out.origin.location;
    if steps.completed_start.is_some() {
        out.recovery(broker, Detail::Whole, any_of(&[&BROKER_STOPS_AFTER_START]));
    }
    if let Some(start) = steps.aborted_start {
        // A broker that is told to stop while it starts completes its start first, so once may be intended. It is worth
        // a warning if this start should have ended an outage.
        let is_repeated = out.engine().current(broker, &BROKER_STOPS_AFTER_START).is_some();
        let text = say!(
            "Broker {id} started and requested a shutdown right after it was unfenced ({often})",
            id = node_id(id),
            often = Extent::HowOften
        );
        let remedy =
            "Unless it was stopped on purpose, check the end of its log. A broker opens its listeners at this point";

        let failure = Failure::new(&BROKER_STOPS_AFTER_START, at)
            .saying(text, remedy)
            .lasting(Persistence::Final)
            .given_if(!is_repeated, Circumstance::MayBeIntended)
            .given_if(!is_repeated && start.down_since.is_none(), Circumstance::Inconclusive);
        out.failure(broker, failure);
    }
    if steps.has_registered {
        let text = say!(
            "Broker {id} started {often}",
            id = node_id(id),
            often = Extent::HowOften
        );
        let remedy = "Check the last log lines before each restart to find out what stops it";

        out.past_failure(
            broker,
            Failure::new(&BROKER_RESTARTS, at).saying(text, remedy).setback(),
        );
    }
}

/// Ends the episodes of failed starts if a successful start has followed, and explains the restart loops with the stage
/// of each start.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    out.resolve(&[&BROKER_STOPS_AFTER_START], |episode, state| {
        let start = broker_of(episode, state).and_then(|record| record.fresh_start);
        start.is_some_and(|start| state.now - start.at.time >= FAILED_START)
    });

    for (node, broker) in state.cluster.brokers.observed() {
        if let Some(starts) = broker.starts {
            explain_loop(node, starts, state, out);
        }
    }
}

/// Explains the failures of a broker with its series of `starts`, if that is a restart loop.
fn explain_loop(node: NodeId, starts: Occurrences<PduRef>, state: &State, out: &mut Finalizer) {
    /// The number of starts whose stages the text lists.
    const MAX_STAGES: u32 = 4;

    let count = starts.count.min(MAX_STAGES) as usize;
    let mut processes: Vec<_> = state.cluster.brokers.accepted(node).take(count).collect();
    processes.reverse();
    // The last start may still be under way.
    let [.., last_finished, last] = processes[..] else {
        return;
    };
    let stages: Vec<Stage> = processes.iter().map(|process| process.stage).collect();
    if last.has_done_its_work(state.end_of(node.cluster).time) || !is_loop(&stages, starts.count) {
        return;
    }

    let cause = say!(
        "Broker {id} has started {times} times, and {stages}",
        id = node_id(node.id),
        times = measured(starts.count),
        stages = describe_stages(&stages, starts.count)
    );
    let accepted = processes.iter().filter_map(|process| process.accepted);
    let registrations = Citation::of_all(
        accepted.map(|(response, _)| response),
        "A new process of the broker registers",
    );
    let finding = BROKER_RESTART_LOOP
        .says(cause, remedy(last_finished.stage))
        .shown_by(registrations);
    let broker = Component::Broker(node);
    let cause = out.conclude(broker, starts, finding);
    let symptoms = [
        &BROKER_RESTARTS,
        &BROKER_STOPS_AFTER_START,
        &BROKER_WAS_FENCED,
        &BROKER_NOT_UNFENCED,
    ];
    // An outage that was over before the first of these starts had another cause.
    out.explain(broker, cause, |episode| {
        symptoms.contains(&episode.failure.symptom) && episode.failure.last.at.frame >= starts.first.frame
    });
}

/// Whether the starts are more than one crash and its restart.
fn is_loop(stages: &[Stage], starts: u32) -> bool {
    // The heartbeats may go to a controller whose traffic is not captured.
    let finished = &stages[..stages.len() - 1];
    if finished.iter().all(|stage| *stage == Stage::Registered) {
        return false;
    }
    starts >= REPEATED || !stages.contains(&Stage::Running)
}

/// `each time it was last seen catching up with the metadata log`, or the stages one by one if they differ.
fn describe_stages(stages: &[Stage], starts: u32) -> Sentence {
    let first = stages[0];
    let are_all_stored = starts as usize == stages.len();
    if stages.iter().all(|stage| *stage == first) {
        let when = if are_all_stored { "each time" } else { "lately" };
        return say!("{when} it was last seen {stage}", when, stage = words(first));
    }

    let mut list = say!("{stage}", stage = words(first));
    for stage in &stages[1..] {
        list = say!("{list}; then {next}", list, next = words(*stage));
    }
    let which = if are_all_stored { "these" } else { "its latest" };
    say!("in {which} starts it was last seen {list}", which, list)
}

const fn words(stage: Stage) -> &'static str {
    match stage {
        Stage::NotCaptured | Stage::Registering | Stage::Rejected | Stage::Registered => "registering",
        Stage::CatchingUp => "catching up with the metadata log",
        Stage::Recovering => "in log recovery, sending heartbeats that ask to stay fenced",
        Stage::Running => "running",
        Stage::StoppedAtOnce => "requesting a shutdown right after it was unfenced",
        Stage::Stopped => "shutting down",
    }
}

const fn remedy(stage: Stage) -> &'static str {
    match stage {
        Stage::Recovering => {
            "Check the last log lines before each restart. If they show no error, find out what kills it, such as a startup probe"
        }
        Stage::StoppedAtOnce => {
            "A broker opens its listeners at this point. Check the last log lines before each restart"
        }
        _ => "Check the last log lines before each restart, and look for OOM kills and failed liveness probes",
    }
}
