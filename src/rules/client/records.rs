//! The rules for records that a broker refuses.

use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::Error;
use crate::facts::errors::ResponseError;
use crate::facts::library::Library;
use crate::findings::check::{Check, RuleContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::{Argument, Sentence, say};
use crate::rules::words::{said, topic};
use crate::schema::error_codes::{ErrorCode, code};
use crate::schema::messages::PRODUCE_RESPONSE;
use crate::thresholds::MAX_TIMESTAMP_LEAD;

/// Finds records that are lost, even if the broker accepts later ones.
pub(crate) const REFUSED: Check = Check::new(
    Rule::new("records_rejected", Error, Response, "Broker rejects records").until(Until::Never),
    records_refused,
);
/// Finds records that the producer sends again until enough brokers are back.
pub(crate) const FEW_REPLICAS: Check = Check::new(
    Rule::new(
        "not_enough_replicas",
        Error,
        Response,
        "Partition has too few in-sync replicas (ISR)",
    ),
    few_replicas,
);

const TOO_LARGE: i64 = code("MESSAGE_TOO_LARGE");
const TOO_MANY: i64 = code("RECORD_LIST_TOO_LARGE");
const INVALID: i64 = code("INVALID_RECORD");
const INVALID_TIMESTAMP: i64 = code("INVALID_TIMESTAMP");

/// The errors after which the records are lost.
const CODES: [i64; 8] = [
    TOO_LARGE,
    TOO_MANY,
    INVALID,
    code("CORRUPT_MESSAGE"),
    INVALID_TIMESTAMP,
    code("INVALID_REQUIRED_ACKS"),
    code("UNSUPPORTED_COMPRESSION_TYPE"),
    code("POLICY_VIOLATION"),
];
const TOO_FEW: [i64; 2] = [code("NOT_ENOUGH_REPLICAS"), code("NOT_ENOUGH_REPLICAS_AFTER_APPEND")];

/// The number of values in a response among which the words about a single record are searched.
const SEARCHED: usize = 1000;

fn records_refused(context: &RuleContext, report: &mut Reporter) {
    if context.kind.id != PRODUCE_RESPONSE.id {
        return;
    }
    // Kafka's own producer splits a batch of several records that is too large, and sends the parts.
    let has_several = context
        .request_info
        .produce()
        .and_then(|sending| sending.largest_batch)
        .is_some_and(|batch| batch.records > 1);
    let is_split = has_several && context.state.library_of(context.client) == Library::Java;
    for rejection in context
        .errors
        .with_code(&CODES)
        .filter(|rejection| !(is_split && rejection.code == TOO_LARGE))
    {
        if report.is_new((rejection.code, rejection.topic)) {
            let (cause, remedy) = cause_and_remedy(context, rejection);
            report.say(rejection.range, context.request, cause, remedy);
        }
    }
}

fn few_replicas(context: &RuleContext, report: &mut Reporter) {
    if context.kind.id != PRODUCE_RESPONSE.id {
        return;
    }
    for rejection in context.errors.with_code(&TOO_FEW) {
        let Some(target) = rejection.target() else { continue };
        if report.about(Some(target)).is_new(()) {
            let cause = say!(
                "{client} cannot produce to {target}: it has too few in-sync replicas (ISR)",
                client = context.client,
                target
            );
            let remedy = "Start the brokers that are down. If none is, min.insync.replicas may exceed the replication factor. Lowering it risks data loss";
            report.say(rejection.range, context.request, cause, remedy);
        }
    }
}

/// The cause, and what to do.
fn cause_and_remedy(context: &RuleContext, rejection: &ResponseError) -> (Sentence, Sentence) {
    let topic = topic(rejection.topic);
    let client = context.client;
    let (cause, remedy) = match rejection.code {
        TOO_LARGE | TOO_MANY => {
            let batch = context.request_info.produce().and_then(|sending| sending.largest_batch);
            let size = batch.map_or(say!("A batch"), |batch| {
                say!(
                    "A batch of {bytes} bytes",
                    bytes = Argument::Measure(batch.bytes.into())
                )
            });
            (
                say!("{size} from {client} is too large for {topic}", size, client, topic),
                "Raise max.message.bytes of the topic, or send smaller batches (`batch.size`, `compression.type`)",
            )
        }

        INVALID_TIMESTAMP if is_in_future(context) => (
            say!(
                "Records of {client} for {topic} have timestamps more than an hour in the future",
                client,
                topic
            ),
            "Kafka rejects them with INVALID_TIMESTAMP (32). Check the unit (milliseconds), the clock of the producer, and message.timestamp.after.max.ms",
        ),
        code => (
            say!(
                "Records of {client} for {topic} are rejected: {error}",
                client,
                topic,
                error = Argument::Error(code)
            )
            .symptom(),
            ErrorCode::from_code(code).map_or("", |known| known.remedy),
        ),
    };
    // The words about an invalid record say more than any guess.
    let remedy = match error_message(context, rejection) {
        Some(said) if rejection.code == INVALID => said,
        Some(said) => say!("{remedy}. {said}", remedy, said),
        None => remedy.into(),
    };
    (cause, remedy)
}

/// Whether the first record of the request is further ahead of the capture than Kafka 4 allows by default. That alone is
/// no violation: older releases and some topics accept any timestamp.
fn is_in_future(context: &RuleContext) -> bool {
    let first = context
        .request_info
        .produce()
        .and_then(|request| request.first_timestamp);
    first.is_some_and(|timestamp| timestamp - context.now > MAX_TIMESTAMP_LEAD)
}

/// The server's message for the first invalid record, or else for the error. Often there is none.
fn error_message(context: &RuleContext, rejection: &ResponseError) -> Option<Sentence> {
    const TOPICS: u16 = PRODUCE_RESPONSE.ord("Responses");
    const ERROR: u16 = PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.ErrorCode");
    const OF_RECORD: u16 = PRODUCE_RESPONSE
        .ord("Responses.Response.PartitionResponses.PartitionResponse.RecordErrors.RecordError.BatchIndexErrorMessage");
    let behind = context
        .message
        .all_values(TOPICS)
        .take(SEARCHED)
        .skip_while(|(_, value)| value.at <= rejection.range.at);
    let of_record = behind
        .take_while(|(ord, _)| *ord != ERROR)
        .find(|(ord, _)| *ord == OF_RECORD);
    let words = of_record.and_then(|(_, words)| words.text()).or(rejection.message)?;
    Some(say!("The broker says: {words}", words = said(context, words)))
}
