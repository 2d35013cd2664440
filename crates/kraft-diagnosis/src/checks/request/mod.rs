//! A client is healthy if its requests succeed and are not throttled. Each API is judged separately.

pub(crate) mod access;
mod coordinator;
pub(super) mod errors;
mod features;
mod irreversible;
pub(super) mod lost;
mod misdirected;
mod operations;
mod quota;
pub(crate) mod records;
pub(crate) mod sasl;
mod subjects;
mod topics;
pub(super) mod unexplained;
mod versions;

use kraft_protocol::util::{Direction, FindingId};
use kraft_state::State;

use crate::checks::context::Context;
use crate::checks::giving_up::ClientSuccesses;
use crate::{Finalizer, Recorder, Rule};

/// The rules of each file.
pub(super) static RULES: &[&[&Rule]] = &[
    access::RULES,
    coordinator::RULES,
    errors::RULES,
    features::RULES,
    irreversible::RULES,
    misdirected::RULES,
    quota::RULES,
    records::RULES,
    sasl::RULES,
    topics::RULES,
    unexplained::RULES,
    versions::RULES,
];

/// Checks a message. `timeout` is the reason why a group does not know the member that gets a response.
pub(super) fn on_message(context: &Context, timeout: Option<FindingId>, out: &mut Recorder) {
    if context.facts.direction == Direction::Request {
        sasl::on_request(context, out);
    } else {
        errors::on_response(context, timeout, out);
        versions::on_response(context, out);
        quota::on_response(context, out);
    }
}

/// Judges the errors by what their clients have done since, and adds the notes about clients.
pub(super) fn at_end(state: &State, successes: &ClientSuccesses, out: &mut Finalizer) {
    sasl::at_end(state, out);
    topics::explain_errors(&errors::REQUESTS_RETRIED, out);
    topics::at_end(out);
    irreversible::at_end(state, out);
    errors::at_end(state, successes, out);
    misdirected::at_end(state, out);
    versions::at_end(state, out);
}
