//! The names of the filters that are not in any message definition. Wireshark shows them as generated fields.

use super::model::{FieldSpec, FieldStyle, FieldType};
use crate::bytes::tape::FieldValue;

/// Replaces a value that is null.
pub(crate) const NULL: &str = "kraft.null";
/// Replaces a string that is never shown.
pub(crate) const SECRET: &str = "kraft.secret";
/// Kafka's text form of a UUID.
pub(crate) const UUID: &str = "kraft.uuid";
/// Marks each request.
pub(crate) const REQUEST: &str = "kraft.request";
/// Marks each response. Some structs on the wire have this name, too.
pub(crate) const RESPONSE: &str = "kraft.response";
/// Marks a message with a fault outside its records for which Kafka rejects it.
pub(crate) const MALFORMED: &str = "kraft.malformed";
/// An alias for the topics of any message. Some fields on the wire have this name, too.
pub(crate) const TOPIC_ALIAS: &str = "kraft.topic_name";
/// The frame of the response.
pub(crate) const RESPONSE_IN: &str = "kraft.response_in";
/// The frame of the request.
pub(crate) const RESPONSE_TO: &str = "kraft.response_to";
/// Marks a message that does not count, because the capture has it twice.
pub(crate) const COPY: &str = "kraft.copy";
/// The frame of the previous attempt to register.
pub(crate) const RETRY_OF: &str = "kraft.retry_of";
/// The frame of the last accepted registration with the same broker id.
pub(crate) const PREVIOUS_REGISTRATION: &str = "kraft.previous_registration";
/// The frame that proves a finding, or that has the name of a topic id.
pub(crate) const EVIDENCE: &str = "kraft.evidence";
/// How often a finding occurred.
pub(crate) const OCCURRENCES: &str = "kraft.occurrences";
/// The last frame in which a finding occurred.
pub(crate) const LAST_OCCURRENCE: &str = "kraft.last_occurrence";
/// The time from request to response.
pub(crate) const TIME: &str = "kraft.time";
/// The time from request to response, in milliseconds.
pub(crate) const TIME_MS: &str = "kraft.time_ms";
/// The part of the response time in which the request waited behind earlier ones on its connection.
pub(crate) const QUEUE_TIME: &str = "kraft.queue_time";
/// The time from the end of queueing to the first byte of the response, without the network round trip.
pub(crate) const SERVICE_TIME: &str = "kraft.service_time";
/// An error code other than 0, in whatever field it is.
pub(crate) const ERROR: &str = "kraft.error";
/// How far a consumer or follower is behind the high watermark of a partition.
pub(crate) const LAG: &str = "kraft.lag";
/// A key or value that was decoded as Avro.
pub(crate) const AVRO: &str = "kraft.avro";
/// The path and the value of a field in such a key or value.
pub(crate) const AVRO_FIELD: &str = "kraft.avro.field";
/// The number of a problem in the report, on its evidence.
pub(crate) const PROBLEM: &str = "kraft.problem";
/// The number of a warning in the report, on its evidence.
pub(crate) const WARNING: &str = "kraft.warning";
/// A sentence of such a problem or warning.
pub(crate) const DIAGNOSIS: &str = "kraft.diagnosis";
/// The fields that show the report on its evidence, and therefore need the whole capture.
pub(crate) const MARK_FIELDS: [&str; 5] = [
    PROBLEM,
    WARNING,
    DIAGNOSIS,
    "kraft.expert.problem",
    "kraft.expert.warning",
];
/// The prefix of the filter names of all findings and faults.
pub(crate) const EXPERT: &str = "kraft.expert.";

/// Whether a value is shown as [`SECRET`] instead of under the name of its field. An empty string in its own field
/// would look like a real value to filters and exports.
#[inline]
pub(crate) fn is_secret_text(field: &FieldSpec, value: FieldValue) -> bool {
    matches!(value, FieldValue::Hidden { .. })
        && matches!(field.kind, FieldType::String)
        && field.style != FieldStyle::Secret
}
