//! The rules for records that a broker refuses.

use super::{shown, topic};
use crate::bytes::rule::Group::Response;
use crate::bytes::rule::Severity::Error;
use crate::bytes::rule::{Rule, Until};
use crate::bytes::text::{beginning, write_text};
use crate::facts::errors::Refusal;
use crate::findings::case::{Case, Check, Report};
use crate::findings::wording::KafkaError;
use crate::schema::messages::PRODUCE_RESPONSE;
use crate::schema::values::code;

/// Finds records that are lost, even if the broker accepts later ones.
pub const REFUSED: Check = Check::new(
    Rule::new("records_refused", Error, Response, "Broker refuses records").until(Until::Never),
    records_refused,
);
/// Finds records that the producer sends again until enough brokers are back.
pub const FEW_REPLICAS: Check =
    Check::new(Rule::new("too_few_replicas", Error, Response, "Partition has too few in-sync replicas"), few_replicas);

const TOO_LARGE: i64 = code("MESSAGE_TOO_LARGE");
const TOO_MANY: i64 = code("RECORD_LIST_TOO_LARGE");
const GAP: i64 = code("OUT_OF_ORDER_SEQUENCE_NUMBER");
const INVALID: i64 = code("INVALID_RECORD");

/// The errors for which repeating the request is useless, and those that last.
const CODES: [i64; 9] = [
    TOO_LARGE,
    TOO_MANY,
    GAP,
    INVALID,
    code("CORRUPT_MESSAGE"),
    code("INVALID_TIMESTAMP"),
    code("INVALID_REQUIRED_ACKS"),
    code("UNSUPPORTED_COMPRESSION_TYPE"),
    code("KAFKA_STORAGE_ERROR"),
];

/// The maximum length of what the server says.
const MAX_SAID: usize = 120;

fn records_refused(case: &Case, report: &mut Report) {
    if case.kind.id != PRODUCE_RESPONSE.id {
        return;
    }
    for refusal in case.refusals.with_code(&CODES) {
        let (cause, remedy) = cause_and_remedy(case, refusal);
        report.find_once((refusal.code, refusal.topic), refusal.place, case.request, cause, remedy);
    }
}

fn few_replicas(case: &Case, report: &mut Report) {
    const CODES: [i64; 2] = [code("NOT_ENOUGH_REPLICAS"), code("NOT_ENOUGH_REPLICAS_AFTER_APPEND")];
    for refusal in case.refusals.with_code(&CODES).filter(|_| case.kind.id == PRODUCE_RESPONSE.id) {
        let cause =
            format!("{} cannot write to {}: it has too few in-sync replicas", shown(case), topic(case, refusal));
        let remedy =
            "Start the brokers that are down. A lower min.insync.replicas helps, too, but risks losing records";
        report.about(refusal.target()).find_once(
            (&cause, refusal.partition),
            refusal.place,
            case.request,
            &cause,
            remedy,
        );
    }
}

/// The cause, and what to do.
fn cause_and_remedy(case: &Case, refusal: &Refusal) -> (String, String) {
    let topic = topic(case, refusal);
    let client = shown(case);
    let (cause, remedy) = match refusal.code {
        TOO_LARGE | TOO_MANY => {
            let batch = case.request.and_then(|request| case.conversations.batches.largest(case.connection, request));
            let size = batch.map_or("A batch".to_owned(), |bytes| format!("A batch of {bytes} bytes"));
            (
                format!("{size} from {client} is too large for {topic}"),
                "Raise max.message.bytes of the topic, or send smaller batches (batch.size, compression.type)",
            )
        }
        GAP => (
            format!("Batches of {client} for {topic} are missing, so the broker refuses the next ones"),
            "The producer has given some up: check delivery.timeout.ms and its log, and restart it",
        ),
        INVALID => (
            format!("Records of {client} for {topic} are refused: {}", KafkaError(INVALID)),
            "Do they lack a key? A compacted topic (cleanup.policy=compact) needs one. The log of the broker has the reason",
        ),
        code => (format!("Records of {client} for {topic} are refused: {}", KafkaError(code)), ""),
    };
    (cause, error_message(case, refusal).unwrap_or_else(|| remedy.to_owned()))
}

/// What the server says about the first invalid record, or else about the error. Often it says nothing.
fn error_message(case: &Case, refusal: &Refusal) -> Option<String> {
    const TOPICS: u16 = PRODUCE_RESPONSE.ord("Responses");
    const ERROR: u16 = PRODUCE_RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.ErrorCode");
    const OF_RECORD: u16 = PRODUCE_RESPONSE
        .ord("Responses.Response.PartitionResponses.PartitionResponse.RecordErrors.RecordError.BatchIndexErrorMessage");
    let behind = case.message.all_values(TOPICS).skip_while(|(_, value)| value.at <= refusal.place.at);
    let of_record = behind.take_while(|(ord, _)| *ord != ERROR).find(|(ord, _)| *ord == OF_RECORD);
    let words = of_record.and_then(|(_, words)| words.text()).or(refusal.message)?;
    let mut said = "The broker says: ".to_owned();
    write_text(beginning(words, MAX_SAID), &mut said);
    said.push_str(if words.len() > MAX_SAID { "..." } else { "" });
    Some(said)
}
