//! Finds the error codes in a message, at any depth, and says how clients react to them.

use super::error_codes::{ClientReaction, ErrorCode, code};
use super::messages::*;
use super::model::MessageSpec;
use super::values::ValueNames;
use crate::bytes::{FieldValue, StructView, TapeEvent};

/// A set of error codes, as a bitmap. All codes below -1 or above 253 share the last bit.
#[derive(Debug, Default)]
pub struct ErrorCodeSet([u64; 4]);

impl ErrorCodeSet {
    /// Adds a code. Returns whether it is an error (not 0) that was not yet in the set.
    #[inline]
    pub fn insert(&mut self, code: i64) -> bool {
        // Codes start at -1.
        let bit = usize::try_from(code + 1).unwrap_or(usize::MAX).min(255);
        let word = &mut self.0[bit / 64];
        let mask = 1 << (bit % 64);
        let is_new = *word & mask == 0;
        *word |= mask;
        is_new && code != 0
    }
}

/// An error code in a message.
#[derive(Clone, Copy, Debug)]
pub struct ErrorCodeField {
    /// The ordinal of the field.
    pub(crate) ord: u16,
    /// The code. 0 means success.
    pub code: i64,
}

/// Iterates over the error codes in a message, including those that mean success. A message with neither an error nor a
/// throttle time is not searched, and yields nothing.
pub fn error_codes<'a>(
    message: &'static MessageSpec,
    view: &StructView<'a>,
) -> impl Iterator<Item = ErrorCodeField> + use<'a> {
    let fields = message.fields();
    let events = if view.has_error_or_throttle() {
        view.events()
    } else {
        &[]
    };
    events.iter().filter_map(move |event| {
        let TapeEvent::Leaf {
            field,
            value: FieldValue::Int(code),
            ..
        } = *event
        else {
            return None;
        };
        if field.message != message.id || fields.get(usize::from(field.ord))?.names != ValueNames::ErrorCodes {
            return None;
        }
        Some(ErrorCodeField { ord: field.ord, code })
    })
}

/// Errors to which clients react differently in some APIs: the error code, the reaction, and the API keys.
const REACTION_OVERRIDES: [(i64, ClientReaction, &[i16]); 16] = [
    // This is how the first JoinGroup gets its member id, and how a heartbeat announces a rebalance.
    (
        code("MEMBER_ID_REQUIRED"),
        ClientReaction::Routine,
        &[JOIN_GROUP_REQUEST.key],
    ),
    (
        code("REBALANCE_IN_PROGRESS"),
        ClientReaction::Routine,
        &[HEARTBEAT_REQUEST.key],
    ),
    // Clients then fall back to an older version or API.
    (
        code("UNSUPPORTED_VERSION"),
        ClientReaction::Routine,
        &[API_VERSIONS_REQUEST.key, CONSUMER_GROUP_DESCRIBE_REQUEST.key],
    ),
    (
        code("GROUP_ID_NOT_FOUND"),
        ClientReaction::Routine,
        &[CONSUMER_GROUP_DESCRIBE_REQUEST.key],
    ),
    // Tools query everything that a cluster may have, and delete what may be gone already.
    (
        code("GROUP_ID_NOT_FOUND"),
        ClientReaction::Expected,
        &[
            DESCRIBE_GROUPS_REQUEST.key,
            SHARE_GROUP_DESCRIBE_REQUEST.key,
            STREAMS_GROUP_DESCRIBE_REQUEST.key,
            OFFSET_FETCH_REQUEST.key,
            LEAVE_GROUP_REQUEST.key,
            DELETE_GROUPS_REQUEST.key,
        ],
    ),
    (
        code("THROTTLING_QUOTA_EXCEEDED"),
        ClientReaction::Routine,
        &[GET_TELEMETRY_SUBSCRIPTIONS_REQUEST.key, PUSH_TELEMETRY_REQUEST.key],
    ),
    (
        code("SECURITY_DISABLED"),
        ClientReaction::Expected,
        &[DESCRIBE_ACLS_REQUEST.key],
    ),
    (
        code("DELEGATION_TOKEN_AUTH_DISABLED"),
        ClientReaction::Expected,
        &[DESCRIBE_DELEGATION_TOKEN_REQUEST.key],
    ),
    (
        code("UNKNOWN_MEMBER_ID"),
        ClientReaction::Expected,
        &[LEAVE_GROUP_REQUEST.key],
    ),
    (
        code("UNKNOWN_TOPIC_OR_PARTITION"),
        ClientReaction::Expected,
        &[DELETE_TOPICS_REQUEST.key],
    ),
    // Only producers and consumers wait for a topic to appear.
    (
        code("UNKNOWN_TOPIC_OR_PARTITION"),
        ClientReaction::Fatal,
        &[
            CREATE_PARTITIONS_REQUEST.key,
            ALTER_CONFIGS_REQUEST.key,
            INCREMENTAL_ALTER_CONFIGS_REQUEST.key,
            ALTER_PARTITION_REASSIGNMENTS_REQUEST.key,
            ELECT_LEADERS_REQUEST.key,
            OFFSET_DELETE_REQUEST.key,
        ],
    ),
    // This describes a directory that has failed, which stays so until its broker restarts.
    (
        code("KAFKA_STORAGE_ERROR"),
        ClientReaction::Fatal,
        &[DESCRIBE_LOG_DIRS_REQUEST.key],
    ),
    // This is how a follower learns the log start offset.
    (
        code("OFFSET_OUT_OF_RANGE"),
        ClientReaction::Retriable,
        &[FETCH_REQUEST.key],
    ),
    // A leader with a stale partition epoch retries with the state that it has learned since.
    (
        code("INVALID_UPDATE_VERSION"),
        ClientReaction::Retriable,
        &[ALTER_PARTITION_REQUEST.key],
    ),
    (
        code("INVALID_PRODUCER_EPOCH"),
        ClientReaction::Expected,
        &[WRITE_TXN_MARKERS_REQUEST.key],
    ),
    (
        code("REPLICA_NOT_AVAILABLE"),
        ClientReaction::Routine,
        &[METADATA_REQUEST.key],
    ),
];

/// How clients react to an error code in a response of the API `key`. Unknown codes count as fatal.
pub fn client_reaction(key: i16, code: i64) -> ClientReaction {
    for (error, reaction, keys) in &REACTION_OVERRIDES {
        if *error == code && keys.contains(&key) {
            return *reaction;
        }
    }
    ErrorCode::from_code(code).unwrap_or(&ErrorCode::UNKNOWN).reaction
}

/// Whether an error code in a response of the API `key` is a normal step of the protocol.
pub fn is_routine(key: i16, code: i64) -> bool {
    client_reaction(key, code) == ClientReaction::Routine
}
