//! What the error in a Produce response says about the records, and what producers then do with them.

use kraft_protocol::schema::error_codes::{ClientReaction, code};
use kraft_protocol::schema::errors::client_reaction;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;

use super::redirects::{NOT_LEADER, OUT_OF_ORDER};

/// Whether producers send a batch again after its error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetryKind {
    /// They pass the error on to the application.
    Never,
    /// Some send it again at once, whole or in parts (KIP-126).
    Prompt,
    /// They send it again after a backoff, unless their retries or their time are used up.
    Usual,
}

/// What producers do after an error for a batch of `count` records.
pub(crate) fn retry_kind(error: i16, count: u32) -> RetryKind {
    const TOO_LARGE: [i64; 2] = [code("MESSAGE_TOO_LARGE"), code("RECORD_LIST_TOO_LARGE")];
    /// An idempotent producer gets a new epoch or id, and tries again (KIP-360).
    const OF_SEQUENCE: [i64; 5] = [
        OUT_OF_ORDER,
        code("UNKNOWN_PRODUCER_ID"),
        code("INVALID_PRODUCER_EPOCH"),
        code("PRODUCER_FENCED"),
        code("INVALID_TXN_STATE"),
    ];

    let error = i64::from(error);
    if client_reaction(PRODUCE_REQUEST.key, error) != ClientReaction::Fatal || OF_SEQUENCE.contains(&error) {
        RetryKind::Usual
    } else if error == const { code("CORRUPT_MESSAGE") } || (count > 1 && TOO_LARGE.contains(&error)) {
        RetryKind::Prompt
    } else {
        RetryKind::Never
    }
}

/// Whether an error says that the server does not lead the partition, so that a retry may go to another broker.
pub(crate) fn is_from_non_leader(error: i16) -> bool {
    const ERRORS: [i64; 8] = [
        NOT_LEADER,
        code("FENCED_LEADER_EPOCH"),
        code("UNKNOWN_LEADER_EPOCH"),
        code("LEADER_NOT_AVAILABLE"),
        code("REPLICA_NOT_AVAILABLE"),
        code("KAFKA_STORAGE_ERROR"),
        code("UNKNOWN_TOPIC_OR_PARTITION"),
        code("UNKNOWN_TOPIC_ID"),
    ];
    ERRORS.contains(&error.into())
}

/// Whether an error comes from a leader that has appended the records, and has waited for its followers in vain
/// (`DelayedProduce`), or from a proxy that has lost its connection.
pub(crate) fn may_follow_append(error: i16) -> bool {
    const ERRORS: [i64; 3] = [
        code("REQUEST_TIMED_OUT"),
        code("NOT_ENOUGH_REPLICAS_AFTER_APPEND"),
        code("NETWORK_EXCEPTION"),
    ];
    ERRORS.contains(&error.into())
}

/// Whether an error says that the log has the records already. Producers take that for a success.
pub(crate) fn is_known_duplicate(error: i16) -> bool {
    i64::from(error) == const { code("DUPLICATE_SEQUENCE_NUMBER") }
}

/// Whether an error says that no topic has the id in the request.
pub(crate) fn is_unknown_topic_id(error: i16) -> bool {
    i64::from(error) == const { code("UNKNOWN_TOPIC_ID") }
}
