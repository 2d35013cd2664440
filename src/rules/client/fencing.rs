//! The rule for producers that another one has replaced, because both use the same transactional id.

use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::Error;
use crate::facts::client::ClientKey;
use crate::facts::errors::ResponseError;
use crate::findings::check::{Check, RuleContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::{Argument, say};
use crate::schema::error_codes::code;
use crate::schema::messages::END_TXN_RESPONSE;
use crate::state::client::TransactionalProducer;

/// Finds producers that may not write any more.
pub(crate) const FENCED: Check = Check::new(
    Rule::new(
        "producer_fenced",
        Error,
        Response,
        "Producer was replaced by another one",
    )
    .until(Until::Never),
    producer_fenced,
);

const CODES: [i64; 2] = [code("INVALID_PRODUCER_EPOCH"), code("PRODUCER_FENCED")];
/// Kafka 4 answers like this if it has aborted the transaction that a producer wants to commit (KIP-890).
const ABORTED: i64 = code("INVALID_TXN_STATE");

fn producer_fenced(context: &RuleContext, report: &mut Reporter) {
    let ends_transaction = context.kind.id == END_TXN_RESPONSE.id;
    let is_fencing =
        |error: &&ResponseError| CODES.contains(&error.code) || (ends_transaction && error.code == ABORTED);
    let Some(rejection) = context.errors.errors.iter().find(is_fencing) else {
        return;
    };
    let Some(id) = context.known_client().and_then(|client| client.transactional_id) else {
        return;
    };
    let client = context.client;
    let producer = context.state.clients.producers.get(&id);
    let own = "Give each instance of the application a transactional.id of its own";
    // An application that initializes a new producer after a failure does so before that producer connects.
    let opened = context.state.connection(context.connection).first_regular_response;
    let is_newer = |producer: &TransactionalProducer| producer.is_repeated && Some(producer.response) > opened;
    let other = producer.and_then(|producer| match producer.client {
        other if other == client && is_newer(producer) => Some(Argument::Term("another instance")),
        other if other == client => None,
        ClientKey { id: Some(other), .. } if Some(other) != client.id => Some(Argument::Party(other)),
        _ => Some(Argument::Term("another instance on another machine")),
    });
    let (cause, remedy) = match other {
        Some(other) => (
            say!(
                "Producer {client} was fenced: {other} uses transactional.id {id}, too",
                client,
                other,
                id
            ),
            own,
        ),
        None => (
            say!(
                "Producer {client} was fenced: its transaction {id} likely took too long",
                client,
                id
            )
            .likely(),
            "Commit sooner, or raise `transaction.timeout.ms`. Or does another instance use the same transactional.id?",
        ),
    };
    report.find_once(
        (id, remedy),
        rejection.range,
        producer.map(|producer| producer.response),
        cause,
        remedy,
    );
}
