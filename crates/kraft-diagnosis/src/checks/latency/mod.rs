//! Slowness counts as a failure, too. A client is slow if its lag grows, if its requests take seconds, or if it spends
//! much of its time waiting for one thing while it has more to do.
//!
//! These checks read the [latency breakdown](kraft_state::LatencyBreakdown).
//!
//! A large share of time in one phase is not a symptom by itself: a healthy producer far away spends most of its time
//! on the network. Unless a client is held up, the findings are notes.

mod backlog;
mod breakdowns;
mod fetch;
mod link;
mod patterns;
mod produce;
pub(super) mod requests;

use foldhash::HashSet;
use kraft_state::facts::ClientKey;
use kraft_state::thresholds::MIN_SLOW_PERIOD;
use kraft_state::{ClientSums, State, Transition};

use self::breakdowns::{Assessment, Measurements};
use crate::checks::context::Context;
use crate::{Component, Detail, Episode, FailureSink, Finalizer, Recorder, Rule};

/// The rules of each file.
pub(super) static RULES: &[&[&Rule]] = &[
    backlog::RULES,
    breakdowns::RULES,
    fetch::RULES,
    link::RULES,
    patterns::RULES,
    produce::RULES,
    requests::RULES,
];

/// Checks a lag that a response has shown to grow.
pub(super) fn on_transition(context: &Context, transition: &Transition, out: &mut Recorder) {
    if let (Transition::LagGrew(target), true) = (transition, out.engine().depth.prepares_report()) {
        backlog::on_growth(context.facts.client, *target, context.state, out);
    }
}

/// Whether a client was held up in a window.
pub fn is_held_up(window: &ClientSums, state: &State) -> bool {
    let found = assess(&Measurements::of_client(window), state);
    found.iter().any(|assessment| assessment.held_up.is_some())
}

/// Applies the checks. The first bottleneck that is found between a client and a server counts.
fn assess(measured: &Measurements, state: &State) -> Vec<Assessment> {
    let mut found = Vec::new();
    link::assess(measured, state, &mut found);
    let of_links = found.len();
    produce::assess(measured, state, &mut found);
    let slow_writes = found[of_links..].iter().filter(|it| it.held_up.is_some());
    let with_slow_broker: HashSet<ClientKey> = slow_writes.map(|it| it.client).collect();
    fetch::assess(measured, &mut found);
    patterns::assess(measured, &mut found);

    let mut known = HashSet::default();
    for Assessment { client, held_up, .. } in &mut found {
        let Some(failure) = held_up else { continue };
        let counts = if failure.detail == Detail::Whole {
            // Any client seems to wait for each record if its broker is slow enough.
            !with_slow_broker.contains(client)
        } else {
            known.insert((*client, failure.detail, failure.key.variant))
        };
        if !counts {
            *held_up = None;
        }
    }
    found
}

/// Adds the clients that are slow throughout the capture, or in a period of it.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    let totals = Measurements::of_capture(state);
    let (held_up, notes): (Vec<_>, Vec<_>) = assess(&totals, state)
        .into_iter()
        .partition(|found| found.held_up.is_some());
    for assessment in held_up {
        record(assessment, false, out);
    }

    let told = record_periods(state, out);
    for note in notes {
        // The totals would repeat the finding of a period, with diluted numbers.
        let is_told = note
            .finding
            .as_ref()
            .is_some_and(|finding| told.contains(&(note.client, finding.rule.info.name)));
        if !is_told || note.slow_server.is_some() {
            record(note, false, out);
        }
    }
    link::check_encrypted(state, out);
    backlog::at_end(&totals, state, out);
}

/// Adds the slow periods that the totals do not show. Returns their clients, each with the rule of its finding.
fn record_periods(state: &State, out: &mut Finalizer) -> HashSet<(ClientKey, &'static str)> {
    let mut told = HashSet::default();
    for period in state.latency.windows.slow_periods(|window| is_held_up(window, state)) {
        for mut found in assess(&Measurements::of_client(period.sums), state) {
            let Some(failure) = &mut found.held_up else { continue };
            let is_in_totals = out
                .engine()
                .open
                .get(Component::Client(found.client, None), failure)
                .is_some();
            if is_in_totals || failure.seen().duration() < MIN_SLOW_PERIOD {
                continue;
            }
            // The text has the numbers of this period, so it must not be merged with others.
            failure.key.variant = failure.key.variant.and(found.seen.first.pdu);
            told.extend(
                found
                    .finding
                    .as_ref()
                    .map(|finding| (found.client, finding.rule.info.name)),
            );
            record(found, period.has_ended, out);
        }
    }
    told
}

fn record(found: Assessment, has_ended: bool, out: &mut Finalizer) {
    let client = Component::Client(found.client, None);
    let cause = found.finding.map(|finding| out.conclude(client, found.seen, finding));
    if let (Some(server), Some(cause)) = (found.slow_server, cause) {
        out.explain(Component::Server(server), cause, Episode::is_open);
    }
    match found.held_up {
        Some(failure) if has_ended => out.past_failure(client, failure).explained_by(cause),
        Some(failure) => out.failure(client, failure).explained_by(cause),
        None => {}
    }
}
