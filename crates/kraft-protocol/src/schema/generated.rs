//! The names of the filters that are not in any message definition. Wireshark shows them as generated fields.

use super::model::{FieldSpec, FieldStyle, FieldType};
use crate::bytes::FieldValue;

/// Replaces a value that is null.
pub const NULL: &str = "kraft.null";
/// Replaces a string that is never shown.
pub const SECRET: &str = "kraft.secret";
/// Kafka's text form of a UUID.
pub const UUID: &str = "kraft.uuid";
/// Marks each request.
pub const REQUEST: &str = "kraft.request";
/// Marks each response. Some structs on the wire have this name, too.
pub const RESPONSE: &str = "kraft.response";
/// Marks a message with a fault outside its records for which Kafka rejects it.
pub const MALFORMED: &str = "kraft.malformed";
/// An alias for the topics of any message. Some fields on the wire have this name, too.
pub const TOPIC_ALIAS: &str = "kraft.topic_name";
/// The frame of the response.
pub const RESPONSE_IN: &str = "kraft.response_in";
/// The frame of the request.
pub const RESPONSE_TO: &str = "kraft.response_to";
/// Marks a message that does not count, because the capture has it twice.
pub const COPY: &str = "kraft.copy";
/// The frame of the previous attempt to register.
pub const RETRY_OF: &str = "kraft.retry_of";
/// The frame of the last accepted registration with the same broker id.
pub const PREVIOUS_REGISTRATION: &str = "kraft.previous_registration";
/// The frame that proves a finding, or that has the name of a topic id.
pub const EVIDENCE: &str = "kraft.evidence";
/// How often a finding occurred.
pub const OCCURRENCES: &str = "kraft.occurrences";
/// The last frame in which a finding occurred.
pub const LAST_OCCURRENCE: &str = "kraft.last_occurrence";
/// The time from request to response.
pub const TIME: &str = "kraft.time";
/// The time from request to response, in milliseconds.
pub const TIME_MS: &str = "kraft.time_ms";
/// The part of the response time in which the request waited behind earlier ones on its connection.
pub const QUEUE_TIME: &str = "kraft.queue_time";
/// The time from the end of queueing to the first byte of the response, without the network round trip.
pub const SERVICE_TIME: &str = "kraft.service_time";
/// An error code other than 0, in whatever field it is.
pub const ERROR: &str = "kraft.error";
/// How far a consumer or follower is behind the high watermark of a partition.
pub const LAG: &str = "kraft.lag";
/// A key or value that was decoded as Avro.
pub const AVRO: &str = "kraft.avro";
/// The path and the value of a field in such a key or value.
pub const AVRO_FIELD: &str = "kraft.avro.field";
/// The number of a problem in the report, on its evidence.
pub const PROBLEM: &str = "kraft.problem";
/// The number of a warning in the report, on its evidence.
pub const WARNING: &str = "kraft.warning";
/// A sentence of such a problem or warning.
pub const DIAGNOSIS: &str = "kraft.diagnosis";
/// The fields that show the report on its evidence, and therefore need the whole capture.
pub const MARK_FIELDS: [&str; 5] = [
    PROBLEM,
    WARNING,
    DIAGNOSIS,
    "kraft.expert.problem",
    "kraft.expert.warning",
];
/// The prefix of the filter names of all findings and faults.
pub const EXPERT: &str = "kraft.expert.";

/// Whether a value is shown as [`SECRET`] instead of under the name of its field. An empty string in its own field
/// would look like a real value to filters and exports.
#[inline]
pub fn is_secret_text(field: &FieldSpec, value: FieldValue) -> bool {
    matches!(value, FieldValue::Hidden { .. })
        && matches!(field.kind, FieldType::String)
        && field.style != FieldStyle::Secret
}
