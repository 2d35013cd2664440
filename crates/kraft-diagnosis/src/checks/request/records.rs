//! The causes for records that a broker rejects.

use kraft_protocol::bytes::FieldId;
use kraft_protocol::schema::error_codes::{ErrorCode, code};
use kraft_protocol::schema::messages::PRODUCE_RESPONSE;
use kraft_state::facts::{Library, ResponseError};
use kraft_state::thresholds::MAX_TIMESTAMP_LEAD;

use crate::checks::context::Context;
use crate::checks::words::{said, topic};
use crate::{Argument, Finding, Sentence, measured, rules, say};

rules! {
    /// Fires when a Produce response has MESSAGE_TOO_LARGE, RECORD_LIST_TOO_LARGE, INVALID_RECORD, CORRUPT_MESSAGE,
    /// INVALID_TIMESTAMP, INVALID_REQUIRED_ACKS, UNSUPPORTED_COMPRESSION_TYPE or POLICY_VIOLATION. MESSAGE_TOO_LARGE
    /// does not count for a large batch of several records from the Java producer, which splits it and retries.
    cause RECORDS_REJECTED = "records_rejected", Error, Response, "Broker rejects records";
    /// Fires when a Produce response has NOT_ENOUGH_REPLICAS or NOT_ENOUGH_REPLICAS_AFTER_APPEND for a partition,
    /// unless the error message says that the broker could not verify a transaction.
    cause NOT_ENOUGH_REPLICAS = "not_enough_replicas", Error, Response, "Partition has too few in-sync replicas (ISR)";
}

const TOO_LARGE: i64 = code("MESSAGE_TOO_LARGE");

const INVALID: i64 = code("INVALID_RECORD");
const INVALID_TIMESTAMP: i64 = code("INVALID_TIMESTAMP");

/// The errors that are about the batch itself.
const CODES: [i64; 8] = [
    TOO_LARGE,
    code("RECORD_LIST_TOO_LARGE"),
    INVALID,
    code("CORRUPT_MESSAGE"),
    INVALID_TIMESTAMP,
    code("INVALID_REQUIRED_ACKS"),
    code("UNSUPPORTED_COMPRESSION_TYPE"),
    code("POLICY_VIOLATION"),
];
const TOO_FEW: [i64; 2] = [code("NOT_ENOUGH_REPLICAS"), code("NOT_ENOUGH_REPLICAS_AFTER_APPEND")];

/// The number of values in a response that are searched for the error message about a single record.
const SEARCHED: usize = 1000;

/// The cause of an error in a Produce response.
pub(super) fn rejected(context: &Context, error: &ResponseError) -> Option<Finding> {
    let facts = context.facts;
    let request = facts.request_info.produce()?;
    if TOO_FEW.contains(&error.code) && !is_unverified_transaction(error) {
        let target = error.target()?;
        let cause = say!(
            "{client} cannot produce to {target}: it has too few in-sync replicas (ISR)",
            client = facts.client,
            target
        );
        let remedy = "Start the brokers that are down. If none is, min.insync.replicas may exceed the replication factor. Lowering it risks data loss";
        return Some(
            NOT_ENOUGH_REPLICAS
                .at(error.range, cause, remedy)
                .citing(facts.request)
                .about(target)
                .once(),
        );
    }

    // Kafka's own producer splits a batch of several records that is too large, and sends the parts.
    let has_several = request.largest_batch.is_some_and(|batch| batch.records > 1);
    let is_split = error.code == TOO_LARGE && has_several && context.state.library_of(facts.client) == Library::Java;
    if is_split || !CODES.contains(&error.code) {
        return None;
    }
    let (cause, remedy) = cause_and_remedy(context, error);
    Some(
        RECORDS_REJECTED
            .at(error.range, cause, remedy)
            .citing(facts.request)
            .once_per((error.code, error.topic)),
    )
}

/// Whether the leader could not ask the coordinator about a transaction. It then responds with NOT_ENOUGH_REPLICAS, because
/// all producers retry that, and only its message tells (KIP-890, Kafka's `ReplicaManager`).
pub(super) fn is_unverified_transaction(error: &ResponseError) -> bool {
    error
        .message
        .is_some_and(|message| message.starts_with(b"Unable to verify"))
}

/// The cause, and what to do.
fn cause_and_remedy(context: &Context, rejection: &ResponseError) -> (Sentence, Sentence) {
    let topic = topic(rejection.topic);
    let client = context.facts.client;
    let (cause, remedy) = match rejection.code {
        TOO_LARGE => {
            // Of several batches, the rejected one need not be the largest: each topic has its own limit.
            let request = context.facts.request_info.produce();
            let batch = request.and_then(|request| request.largest_batch.filter(|it| it.records == request.records));
            let size = batch.map_or(say!("A batch"), |batch| {
                say!("A batch of {bytes} bytes", bytes = measured(batch.bytes))
            });
            (
                say!("{size} from {client} is too large for {topic}", size, client, topic),
                "Raise max.message.bytes on the topic, or send smaller batches (`batch.size`, `compression.type`)",
            )
        }

        INVALID_TIMESTAMP if is_in_future(context) => (
            say!(
                "Records from {client} for {topic} have timestamps more than an hour in the future",
                client,
                topic
            ),
            "Kafka rejects them with INVALID_TIMESTAMP (32). Check the unit (milliseconds), the producer's clock, and message.timestamp.after.max.ms",
        ),
        code => (
            say!(
                "Records from {client} for {topic} are rejected: {error}",
                client,
                topic,
                error = Argument::Error(code)
            )
            .symptom(),
            ErrorCode::from_code(code).map_or("", |known| known.remedy),
        ),
    };
    // The broker's message about an invalid record says more than any guess.
    let remedy = match error_message(context, rejection) {
        Some(said) if rejection.code == INVALID => said,
        Some(said) => say!("{remedy}. {said}", remedy, said),
        None => remedy.into(),
    };
    (cause, remedy)
}

/// Whether the first record of the request is further ahead of the capture than Kafka 4 allows by default. That alone is
/// no violation: older releases and some topics accept any timestamp.
fn is_in_future(context: &Context) -> bool {
    let first = context
        .facts
        .request_info
        .produce()
        .and_then(|request| request.first_timestamp);
    first.is_some_and(|timestamp| timestamp - context.facts.now > MAX_TIMESTAMP_LEAD)
}

/// The server's message for the first invalid record, or else for the error. Often there is none.
fn error_message(context: &Context, rejection: &ResponseError) -> Option<Sentence> {
    const ERROR: FieldId = PRODUCE_RESPONSE.id_of("Responses.Response.PartitionResponses.PartitionResponse.ErrorCode");
    const OF_RECORD: FieldId = PRODUCE_RESPONSE.id_of(
        "Responses.Response.PartitionResponses.PartitionResponse.RecordErrors.RecordError.BatchIndexErrorMessage",
    );
    let behind = context
        .facts
        .message
        .all_values()
        .take(SEARCHED)
        .skip_while(|(_, value)| value.at <= rejection.range.at);
    let of_record = behind
        .take_while(|(field, _)| *field != ERROR)
        .find(|(field, _)| *field == OF_RECORD);
    let words = of_record.and_then(|(_, words)| words.text()).or(rejection.message)?;
    Some(say!("The broker says: {words}", words = said(context, words)))
}
