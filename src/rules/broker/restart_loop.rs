//! The cause for a broker that starts again and again, with the stage that each start has reached.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Error;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::rule::Rule;
use crate::findings::sentence::{Argument, Sentence, say};
use crate::findings::subject::Who;
use crate::state::State;
use crate::state::starts::{StartSeries, StartStage};
use crate::thresholds::REPEATED;

/// Finds brokers in a restart loop.
pub(crate) static RESTART_LOOP: EndCheck = EndCheck {
    rule: Rule::new("broker_restart_loop", Error, Sequence, "Broker is in a restart loop"),
    look: restart_loops,
};

fn restart_loops(state: &State, _: &Journal) -> Vec<Conclusion> {
    let mut conclusions = Vec::new();
    for ((cluster, id), broker) in state.brokers.iter() {
        let Some(starts) = broker.starts.as_deref() else {
            continue;
        };
        if starts.has_ended(state.now) || !is_loop(starts) {
            continue;
        }
        let cause = say!(
            "Broker {id} has started {times} times, and {stages}",
            id,
            times = Argument::Measure(starts.registrations.count.into()),
            stages = describe_stages(starts)
        );
        // The last start may still be under way.
        let last_finished = starts.stages[starts.stages.len() - 2];
        let who = Who::Broker(cluster, id);
        conclusions.push(Conclusion::new(who, starts.registrations, cause, remedy(last_finished)));
    }
    conclusions
}

/// Whether the starts are more than one crash and its restart.
fn is_loop(starts: &StartSeries) -> bool {
    // The heartbeats may go to a controller whose traffic is not captured.
    let finished = &starts.stages[..starts.stages.len() - 1];
    if finished.iter().all(|stage| *stage == StartStage::Registered) {
        return false;
    }
    starts.registrations.count >= REPEATED || !starts.stages.contains(&StartStage::Running)
}

/// `each time it was last seen catching up with the metadata log`, or the stages one by one if they differ.
fn describe_stages(starts: &StartSeries) -> Sentence {
    let first = starts.stages[0];
    let are_all_stored = starts.registrations.count as usize == starts.stages.len();
    if starts.stages.iter().all(|stage| *stage == first) {
        let when = if are_all_stored { "each time" } else { "lately" };
        return say!("{when} it was last seen {stage}", when, stage = words(first));
    }

    let mut list = say!("{stage}", stage = words(first));
    for stage in &starts.stages[1..] {
        list = say!("{list}; then {next}", list, next = words(*stage));
    }
    let which = if are_all_stored { "these" } else { "its latest" };
    say!("in {which} starts it was last seen {list}", which, list)
}

const fn words(stage: StartStage) -> &'static str {
    match stage {
        StartStage::Registered => "registering",
        StartStage::CatchingUp => "catching up with the metadata log",
        StartStage::Recovering => "in log recovery, sending heartbeats that ask to stay fenced",
        StartStage::Running => "running",
        StartStage::StoppedAtOnce => "requesting a shutdown right after it was unfenced",
        StartStage::Stopped => "shutting down",
    }
}

const fn remedy(stage: StartStage) -> &'static str {
    match stage {
        StartStage::Recovering => {
            "See the end of its log before each start. If a startup or liveness probe kills it, give it more time; otherwise check its memory and its disks"
        }
        StartStage::StoppedAtOnce => {
            "A broker opens its listeners at this point. See the end of its log before each start: is a port in use?"
        }
        StartStage::Registered | StartStage::CatchingUp | StartStage::Running | StartStage::Stopped => {
            "See the end of its log before each start, and check for OOM kills and liveness probes"
        }
    }
}
