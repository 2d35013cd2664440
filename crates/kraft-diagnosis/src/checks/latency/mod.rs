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

use kraft_state::{State, Transition};

use crate::checks::context::Context;
use crate::{FailureSink, Finalizer, Recorder, Rule};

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

/// Adds the clients that are slow. The first bottleneck that is found between a client and a server counts.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    link::at_end(state, out);
    produce::at_end(state, out);
    fetch::at_end(state, out);
    patterns::at_end(state, out);
    backlog::at_end(state, out);
}
