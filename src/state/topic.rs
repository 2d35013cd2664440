//! The topics that consumers have fetched, and those that clients cannot use.

use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::Name;
use crate::bytes::pdu::PduId;
use crate::bytes::time::Timestamp;
use crate::schema::error_codes::code;

/// The maximum number of topics that are stored.
const MAX_TOPICS: usize = 100_000;

/// The error for a topic that does not exist.
pub(crate) const UNKNOWN_TOPIC: i64 = code("UNKNOWN_TOPIC_OR_PARTITION");
/// The error for a partition that has no leader.
pub(crate) const LEADER_NOT_AVAILABLE: i64 = code("LEADER_NOT_AVAILABLE");
/// The errors that a client gets when its topic is deleted.
pub(crate) const DELETED_TOPIC_ERRORS: &[i64] =
    &[UNKNOWN_TOPIC, code("UNKNOWN_TOPIC_ID"), code("INCONSISTENT_TOPIC_ID")];
/// The errors in Metadata responses that describe a lasting state of a topic.
pub(crate) const PERSISTENT_ERRORS: &[i64] = &[UNKNOWN_TOPIC, LEADER_NOT_AVAILABLE];

/// The topics that any consumer has fetched.
pub(crate) type ConsumedTopics = BoundedMap<Name, (), MAX_TOPICS>;

/// For each topic and each of its [`PERSISTENT_ERRORS`]: the time and the PDU of the first response with that error.
pub(crate) type FailingTopics = BoundedMap<(Name, i64), (Timestamp, PduId), MAX_TOPICS>;
