//! The causes of records that are lost, written twice, or delivered although they should not be. Each is one function in
//! a file of its own, and only explains a symptom.

mod never_commits;
mod no_idempotence;
mod one_short;
mod read_uncommitted;
mod unclean_election;

use super::causes::RecordCause;
use super::component::Component;
use super::marks::Failure;
use crate::findings::rule::Rule;
use crate::state::State;

/// The names and summaries of these causes.
pub static DATA_CAUSES: [&Rule; 5] = [
    &unclean_election::RULE,
    &no_idempotence::RULE,
    &read_uncommitted::RULE,
    &never_commits::RULE,
    &one_short::RULE,
];

/// Finds the cause of a symptom. Returns `None` if it is none of these.
pub(super) fn explain(component: Component, failure: &Failure, state: &State) -> Option<RecordCause> {
    unclean_election::explain(component, failure, state)
        .or_else(|| no_idempotence::explain(component, failure))
        .or_else(|| read_uncommitted::explain(component, failure))
        .or_else(|| never_commits::explain(component, failure, state))
        .or_else(|| one_short::explain(component, failure, state))
}
