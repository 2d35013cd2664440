//! The error codes in a message, at any depth, and what clients do about them.

use super::error_codes::{ClientReaction, ErrorCode, code};
use super::messages::*;
use super::model::MessageSpec;
use super::values::ValueNames;
use crate::bytes::tape::{FieldValue, StructView, TapeEvent};

/// An error code in a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ErrorCodeField {
    /// Its field.
    pub(crate) ord: u16,
    /// The code. 0 means success.
    pub(crate) code: i64,
}

/// The error codes in a message, also those that mean success. If all of them do, there are none here, and nothing is searched.
pub(crate) fn error_codes<'a>(
    message: &'static MessageSpec,
    view: &StructView<'a>,
) -> impl Iterator<Item = ErrorCodeField> + use<'a> {
    let fields = message.fields();
    let events = if view.has_error_or_throttle() {
        view.events()
    } else {
        &[]
    };
    events.iter().filter_map(move |event| match *event {
        TapeEvent::Leaf {
            field,
            value: FieldValue::Int(code),
            ..
        } if field.message == message.id => {
            let is_code = fields.get(usize::from(field.ord))?.names == ValueNames::ErrorCodes;
            is_code.then_some(ErrorCodeField { ord: field.ord, code })
        }
        _ => None,
    })
}

/// The errors about which clients do something else than usual, with the APIs for which that is so.
const REACTION_OVERRIDES: [(i64, ClientReaction, &[i16]); 15] = [
    // The first JoinGroup gets its member id like this, and a heartbeat the call to join again.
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
    // Clients then ask in an older way.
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
    // Tools ask for all that a cluster may have, and remove what may be gone already.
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
    // A follower learns like this where the log begins.
    (
        code("OFFSET_OUT_OF_RANGE"),
        ClientReaction::Retriable,
        &[FETCH_REQUEST.key],
    ),
    // A leader that was a moment too late asks again with what it has learned since.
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

/// What clients do about an error in a response of this API.
pub fn client_reaction(key: i16, code: i64) -> ClientReaction {
    let exception = REACTION_OVERRIDES
        .iter()
        .find(|(of, _, keys)| *of == code && keys.contains(&key));
    exception.map_or_else(
        || ErrorCode::from_code(code).unwrap_or(&ErrorCode::UNKNOWN).reaction,
        |(_, reaction, _)| *reaction,
    )
}

/// Whether a code in a response of this API belongs to the normal course.
pub fn is_routine(key: i16, code: i64) -> bool {
    client_reaction(key, code) == ClientReaction::Routine
}
