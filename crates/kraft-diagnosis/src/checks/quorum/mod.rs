//! A quorum works if it has a leader, and the nodes get the metadata log from it.

mod context;
mod election;
mod endpoints;
pub(crate) mod fetch;
pub(super) mod lag;
pub(super) mod leaderless;
mod listener;
mod rejections;
mod releases;
pub(super) mod stuck;
mod voter_errors;
mod voters;

use kraft_protocol::schema::messages::FETCH_RESPONSE;
use kraft_state::{State, Transition};

use self::context::QuorumContext;
use crate::checks::context::Context;
use crate::checks::controller;
use crate::{Finalizer, Recorder, Rule};

/// The rules of each file.
pub(super) static RULES: &[&[&Rule]] = &[
    election::RULES,
    endpoints::RULES,
    fetch::RULES,
    lag::RULES,
    leaderless::RULES,
    listener::RULES,
    rejections::RULES,
    releases::RULES,
    stuck::RULES,
    voter_errors::RULES,
    voters::RULES,
];

/// Checks a message of the quorum.
pub(super) fn on_message(context: &Context, out: &mut Recorder) {
    listener::raft_at_broker(context, out);
    let Some(context) = &QuorumContext::of(context) else {
        return;
    };
    let is_explained = context.facts.kind.id == FETCH_RESPONSE.id && fetch::on_response(context, out);
    if controller::is_response(context.facts) && !is_explained {
        controller::on_response(
            context.common,
            |context| rejections::cause(context).or_else(|| voter_errors::cause(context)),
            out,
        );
    }
    election::on_message(context, out);
    leaderless::on_message(context, out);
    lag::on_message(context, out);
    voters::on_message(context, out);
    endpoints::on_response(context, out);
    stuck::on_message(context, out);
    releases::on_message(context, out);
}

/// Checks the attempts of a node, after a message has changed them.
pub(super) fn on_transition(context: &Context, transition: &Transition, out: &mut Recorder) {
    if let Transition::Attempts(node) = transition {
        stuck::on_attempts(*node, context, out);
    }
}

/// Ends the episodes that the state shows to be over.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    stuck::at_end(state, out);
    leaderless::at_end(state, out);
    leaderless::blame_unreachable_controllers(&stuck::NODE_STUCK, state, out);
    releases::at_end(out);
    rejections::at_end(state, out);
    voter_errors::at_end(state, out);
    lag::at_end(state, out);
    listener::at_end(out);
}
