//! Checks the values of requests that can be parsed: Kafka's `KafkaApis`, `IsolationLevel` and `ApiVersionsRequest`.

use kraft_protocol::bytes::{FoundValue, StructView};
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::util::NameKind;
use kraft_protocol::views::{ApiVersionsRequest, Body, MetadataRequest, ProduceRequest, metadata_request};
use kraft_state::facts::NO_TOPIC_ID;

use super::context::CheckedPdu;
use crate::PeerReaction::RespondsWith;
use crate::{Argument, Finding, Sentence, rules, say};

rules! {
    /// Fires when a request has an invalid `acks` value or isolation level, an all-zero topic id in Produce or a
    /// consumer's Fetch, a transactional batch without a transactional id, a topic id or null name in Metadata v10 or
    /// v11, or an invalid client software name or version in ApiVersions.
    problem INVALID_VALUE = "invalid_value", Error, Protocol,
        "Request has a value that Kafka rejects",
        violation(RespondsWith(&[INVALID_REQUEST, INVALID_ACKS, SERVER_ERROR, UNKNOWN_TOPIC_ID, NO_TRANSACTIONAL_ID]));
}

const INVALID_REQUEST: i64 = code("INVALID_REQUEST");
const INVALID_ACKS: i64 = code("INVALID_REQUIRED_ACKS");
/// The error for an exception that Kafka does not expect.
pub(super) const SERVER_ERROR: i64 = code("UNKNOWN_SERVER_ERROR");
const UNKNOWN_TOPIC_ID: i64 = code("UNKNOWN_TOPIC_ID");
/// The error for a partition without a batch, and for most invalid batches.
pub(super) const INVALID_RECORD: i64 = code("INVALID_RECORD");
/// The error for a transactional batch in a request without a transactional id.
pub(super) const NO_TRANSACTIONAL_ID: i64 = code("TRANSACTIONAL_ID_AUTHORIZATION_FAILED");

/// Returns the first invalid value of a request.
pub fn check(request: &CheckedPdu, view: StructView) -> Option<Finding> {
    match Body::new(view) {
        Body::ProduceRequest(view) => check_acks(request, view),
        Body::FetchRequest(view) => check_isolation_level(request, view.isolation_level_field()?),
        Body::ListOffsetsRequest(view) => check_isolation_level(request, view.isolation_level_field()?),
        Body::MetadataRequest(view) => check_topics_by_id(request, view),
        Body::ApiVersionsRequest(view) => check_software(request, view),
        _ => None,
    }
}

/// Describes an invalid value. `mistake` follows the words "with", and `error` is the code of Kafka's response.
#[cold]
pub(super) fn invalid(request: &CheckedPdu, value: FoundValue, mistake: Sentence, error: i64) -> Finding {
    let cause = say!("{sent} with {mistake}", sent = request.sent(), mistake);
    let remedy = if request.connection.usage.is_one_way {
        say!("With acks=0, Kafka drops the records and closes the connection")
    } else {
        say!(
            "Kafka responds with {error}, and no retry can succeed",
            error = Argument::Error(error)
        )
    };
    INVALID_VALUE.at(value.range(), cause, remedy)
}

fn check_acks(request: &CheckedPdu, view: ProduceRequest) -> Option<Finding> {
    let acks = view.acks()?;
    if (-1..=1).contains(&acks) {
        return None;
    }
    let mistake = say!("acks={acks}, but only -1, 0 and 1 are valid", acks);
    Some(invalid(request, view.acks_field()?, mistake, INVALID_ACKS))
}

fn check_isolation_level(request: &CheckedPdu, field: FoundValue) -> Option<Finding> {
    let level = field.int()?;
    if (0..=1).contains(&level) {
        return None;
    }
    let mistake = say!("isolation level {level}, but only 0 and 1 are valid", level);
    Some(invalid(request, field, mistake, SERVER_ERROR))
}

/// Checks the field that names a topic in Produce or Fetch.
pub(super) fn check_topic_id(request: &CheckedPdu, topic: FoundValue) -> Option<Finding> {
    if topic.uuid()? != NO_TOPIC_ID {
        return None;
    }
    Some(invalid(
        request,
        topic,
        say!("a topic id of all zeros, which no topic has"),
        UNKNOWN_TOPIC_ID,
    ))
}

/// Metadata has had topic ids since v10, but Kafka only looks them up from v12 on (KIP-516).
fn check_topics_by_id(request: &CheckedPdu, view: MetadataRequest) -> Option<Finding> {
    if !(10..12).contains(&request.version()) {
        return None;
    }
    let is_by_id = |topic: &metadata_request::Topic| topic.name().is_none() || topic.topic_id() != Some(NO_TOPIC_ID);
    let topic = view.topics().find(is_by_id)?;
    let mistake = say!("a topic id or a null name, which Kafka accepts only from v12 on");
    Some(invalid(request, topic.topic_id_field()?, mistake, INVALID_REQUEST))
}

fn check_software(request: &CheckedPdu, view: ApiVersionsRequest) -> Option<Finding> {
    let fields = [
        (view.client_software_name_field(), "name"),
        (view.client_software_version_field(), "version"),
    ];
    for (field, part) in fields {
        let field = field?;
        let text = field.text()?;
        if !is_valid_software_text(text) {
            let mistake = say!(
                "the software {part} \"{text}\", which must be letters and digits, with only dots and hyphens between them",
                part,
                text = request.state.names.intern(NameKind::Keyword, text)
            );
            return Some(invalid(request, field, mistake, INVALID_REQUEST));
        }
    }
    None
}

/// Whether a software name or version has the form that KIP-511 demands.
fn is_valid_software_text(text: &[u8]) -> bool {
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b".-".contains(byte);
    let has_valid_ends = [text.first(), text.last()]
        .iter()
        .all(|end| end.is_some_and(u8::is_ascii_alphanumeric));
    has_valid_ends && text.iter().all(is_allowed)
}
