//! Delivery works if each record is acknowledged, written once, and read once, and if the committed offsets follow.

mod duplicates;
mod groups;
mod losses;
mod metadata_loop;
mod position;
mod producer;
pub(crate) mod reader;
pub(super) mod standstill;
pub(crate) mod stuck;
pub(super) mod transactions;
pub(super) mod truncation;
mod visibility;

use kraft_protocol::schema::messages::{FETCH_REQUEST, FETCH_RESPONSE, PRODUCE_RESPONSE};
use kraft_state::{State, Transition};

use crate::checks::context::Context;
use crate::checks::remainders::TopicRemainder;
use crate::{FailureSink, Finalizer, Recorder, Rule};

/// The rules of each file.
pub(super) static RULES: &[&[&Rule]] = &[
    metadata_loop::RULES,
    duplicates::RULES,
    groups::RULES,
    losses::RULES,
    position::RULES,
    producer::RULES,
    reader::RULES,
    standstill::RULES,
    stuck::RULES,
    transactions::RULES,
    truncation::RULES,
    visibility::RULES,
];

/// Checks what a message shows about the progress of a producer or a consumer.
pub(super) fn on_message(context: &Context, out: &mut Recorder) {
    let facts = context.facts;
    if out.engine().depth.prepares_report() {
        metadata_loop::on_message(context, out);
    }
    if facts.kind.id == FETCH_RESPONSE.id && facts.quorum_message.is_none() {
        position::on_response(context, out);
        transactions::on_fetch_response(context, out);
    } else if facts.kind.id == FETCH_REQUEST.id && out.engine().depth.prepares_report() {
        stuck::on_fetch_request(context, out);
    } else if facts.kind.id == PRODUCE_RESPONSE.id && out.engine().depth.prepares_report() {
        producer::on_response(context, out);
    }
}

/// Checks something that a message has changed in the account of a reader, or in the progress of a group.
pub(super) fn on_transition(context: &Context, transition: &Transition, out: &mut Recorder) {
    match transition {
        Transition::Reader(key, change) => reader::on_change(context, *key, *change, out),
        Transition::GroupWaits(group, target) if out.engine().depth.prepares_report() => {
            stuck::on_wait(*group, *target, context.state, out);
        }
        Transition::GroupResumed(group, target) => stuck::on_resumed(*group, *target, out),
        _ => {}
    }
}

/// Adds the readers that do not advance, and the records that do not add up.
pub(super) fn at_end(state: &State, remainders: &[TopicRemainder], out: &mut Finalizer) {
    metadata_loop::at_end(state, out);
    transactions::at_end(state, out);
    producer::at_end(state, out);
    position::at_end(state, out);
    stuck::at_end(state, out);
    truncation::at_end(state, remainders, out);
    losses::at_end(remainders, out);
    duplicates::at_end(remainders, out);
    visibility::at_end(state, out);
    groups::at_end(state, out);
}
