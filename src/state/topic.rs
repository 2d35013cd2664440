//! Topics that clients cannot use.

use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::Name;
use crate::bytes::pdu::PduId;
use crate::bytes::time::Timestamp;
use crate::schema::error_codes::code;

/// The maximum number of topics.
const MAX_TOPICS: usize = 100_000;

/// The topic does not exist.
pub(crate) const UNKNOWN_TOPIC: i64 = code("UNKNOWN_TOPIC_OR_PARTITION");
/// A partition has no leader.
pub(crate) const LEADER_NOT_AVAILABLE: i64 = code("LEADER_NOT_AVAILABLE");
/// The errors that a client gets when its topic is deleted.
pub(crate) const DELETED_TOPIC_ERRORS: &[i64] =
    &[UNKNOWN_TOPIC, code("UNKNOWN_TOPIC_ID"), code("INCONSISTENT_TOPIC_ID")];
/// The errors in Metadata responses that last.
pub(crate) const PERSISTENT_ERRORS: &[i64] = &[UNKNOWN_TOPIC, LEADER_NOT_AVAILABLE];

/// The topics that consumers have read.
pub(crate) type ConsumedTopics = BoundedMap<Name, (), MAX_TOPICS>;

/// For each topic and error in [`PERSISTENT_ERRORS`]: since when it has had it, and the first response that says so.
pub(crate) type FailingTopics = BoundedMap<(Name, i64), (Timestamp, PduId), MAX_TOPICS>;
