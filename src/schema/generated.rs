//! The filter names that no definition of a message has. Wireshark shows them as generated fields.

use super::model::{Field, Kind, Style};
use crate::bytes::tape::Value;

/// In the place of a value that is null.
pub const NULL: &str = "kraft.null";
/// In the place of a text that is never shown.
pub const SECRET: &str = "kraft.secret";
/// Kafka's text form of a UUID.
pub const UUID: &str = "kraft.uuid";
/// The frame of the response.
pub const RESPONSE_IN: &str = "kraft.response_in";
/// The frame of the request.
pub const RESPONSE_TO: &str = "kraft.response_to";
/// The frame of the previous attempt to register.
pub const RETRY_OF: &str = "kraft.retry_of";
/// The frame of the last accepted registration with the same broker id.
pub const PREVIOUS_REGISTRATION: &str = "kraft.previous_registration";
/// The frame that proves a finding, or that has the name of a topic id.
pub const EVIDENCE: &str = "kraft.evidence";
/// How often the same was found.
pub const OCCURRENCES: &str = "kraft.occurrences";
/// The last frame in which the same was found.
pub const LAST_OCCURRENCE: &str = "kraft.last_occurrence";
/// The time from request to response.
pub const TIME: &str = "kraft.time";
/// The same in milliseconds.
pub const TIME_MS: &str = "kraft.time_ms";
/// An error code other than 0, in whatever field it is.
pub const ERROR: &str = "kraft.error";
/// How far a reader is behind in a partition.
pub const LAG: &str = "kraft.lag";
/// The start of the name of each finding and fault.
pub const EXPERT: &str = "kraft.expert.";

/// Whether a value is shown as [`SECRET`], not under the name of its field. For filters and exports, an empty text would be a value.
#[inline]
pub fn is_secret_text(field: &Field, value: Value) -> bool {
    matches!(value, Value::Hidden { .. }) && matches!(field.kind, Kind::String) && field.style != Style::Secret
}
