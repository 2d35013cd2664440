//! A client is not authorized (ACL). The finding names the client, the operation and the resource.

use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::*;
use kraft_protocol::util::{Name, NameKind};
use kraft_state::ClientRole;
use kraft_state::facts::{ResponseError, TopicPartition};

use crate::checks::context::Context;
use crate::checks::words::{sender_with_user, topic};
use crate::{Finding, Sentence, api_name, rules, say};

rules! {
    /// Fires when a response to a client, broker or controller has TOPIC_AUTHORIZATION_FAILED,
    /// GROUP_AUTHORIZATION_FAILED, CLUSTER_AUTHORIZATION_FAILED or TRANSACTIONAL_ID_AUTHORIZATION_FAILED. This may be
    /// harmless for a tool that probes resources it does not need.
    cause ACCESS_DENIED = "access_denied", Error, Response, "Sender is not authorized (ACL)";
}

const CODES: &[i64] = &[TOPIC, GROUP, CLUSTER, TRANSACTION];
const TOPIC: i64 = code("TOPIC_AUTHORIZATION_FAILED");
const GROUP: i64 = code("GROUP_AUTHORIZATION_FAILED");
const CLUSTER: i64 = code("CLUSTER_AUTHORIZATION_FAILED");
const TRANSACTION: i64 = code("TRANSACTIONAL_ID_AUTHORIZATION_FAILED");

/// ACL operations, each with the keys of the APIs that need it (Kafka's `KafkaApis`).
type Rights = &'static [(&'static str, &'static [i16])];

const TOPIC_RIGHTS: Rights = &[
    ("WRITE", &[PRODUCE_REQUEST.key, ADD_PARTITIONS_TO_TXN_REQUEST.key]),
    (
        "READ",
        &[
            FETCH_REQUEST.key,
            SHARE_FETCH_REQUEST.key,
            SHARE_ACKNOWLEDGE_REQUEST.key,
            OFFSET_COMMIT_REQUEST.key,
            TXN_OFFSET_COMMIT_REQUEST.key,
            OFFSET_DELETE_REQUEST.key,
            ALTER_SHARE_GROUP_OFFSETS_REQUEST.key,
            DELETE_SHARE_GROUP_OFFSETS_REQUEST.key,
            DESCRIBE_PRODUCERS_REQUEST.key,
        ],
    ),
    (
        "DESCRIBE",
        &[
            METADATA_REQUEST.key,
            DESCRIBE_TOPIC_PARTITIONS_REQUEST.key,
            LIST_OFFSETS_REQUEST.key,
            OFFSET_FETCH_REQUEST.key,
        ],
    ),
    ("CREATE", &[CREATE_TOPICS_REQUEST.key]),
    ("ALTER", &[CREATE_PARTITIONS_REQUEST.key]),
    ("DELETE", &[DELETE_TOPICS_REQUEST.key, DELETE_RECORDS_REQUEST.key]),
    ("DESCRIBE_CONFIGS", &[DESCRIBE_CONFIGS_REQUEST.key]),
    (
        "ALTER_CONFIGS",
        &[ALTER_CONFIGS_REQUEST.key, INCREMENTAL_ALTER_CONFIGS_REQUEST.key],
    ),
];

/// DESCRIBE would do for FindCoordinator and OffsetFetch, but READ implies it, and a consumer needs READ next.
const GROUP_RIGHTS: Rights = &[
    (
        "READ",
        &[
            FIND_COORDINATOR_REQUEST.key,
            OFFSET_FETCH_REQUEST.key,
            OFFSET_COMMIT_REQUEST.key,
            JOIN_GROUP_REQUEST.key,
            SYNC_GROUP_REQUEST.key,
            HEARTBEAT_REQUEST.key,
            LEAVE_GROUP_REQUEST.key,
            CONSUMER_GROUP_HEARTBEAT_REQUEST.key,
            SHARE_GROUP_HEARTBEAT_REQUEST.key,
            STREAMS_GROUP_HEARTBEAT_REQUEST.key,
            SHARE_FETCH_REQUEST.key,
            SHARE_ACKNOWLEDGE_REQUEST.key,
            ADD_OFFSETS_TO_TXN_REQUEST.key,
            TXN_OFFSET_COMMIT_REQUEST.key,
        ],
    ),
    (
        "DESCRIBE",
        &[
            DESCRIBE_GROUPS_REQUEST.key,
            CONSUMER_GROUP_DESCRIBE_REQUEST.key,
            SHARE_GROUP_DESCRIBE_REQUEST.key,
            STREAMS_GROUP_DESCRIBE_REQUEST.key,
            DESCRIBE_SHARE_GROUP_OFFSETS_REQUEST.key,
        ],
    ),
    (
        "DELETE",
        &[
            DELETE_GROUPS_REQUEST.key,
            OFFSET_DELETE_REQUEST.key,
            DELETE_SHARE_GROUP_OFFSETS_REQUEST.key,
        ],
    ),
    ("DESCRIBE_CONFIGS", &[DESCRIBE_CONFIGS_REQUEST.key]),
    (
        "ALTER_CONFIGS",
        &[ALTER_CONFIGS_REQUEST.key, INCREMENTAL_ALTER_CONFIGS_REQUEST.key],
    ),
];

/// Likewise, WRITE implies the DESCRIBE that FindCoordinator needs.
const TRANSACTION_RIGHTS: Rights = &[
    (
        "WRITE",
        &[
            FIND_COORDINATOR_REQUEST.key,
            INIT_PRODUCER_ID_REQUEST.key,
            PRODUCE_REQUEST.key,
            ADD_PARTITIONS_TO_TXN_REQUEST.key,
            ADD_OFFSETS_TO_TXN_REQUEST.key,
            TXN_OFFSET_COMMIT_REQUEST.key,
            END_TXN_REQUEST.key,
        ],
    ),
    ("DESCRIBE", &[DESCRIBE_TRANSACTIONS_REQUEST.key]),
];

const ADD: &str = "Check the ACLs on this resource (kafka-acls.sh --list): one must allow this, and none deny it";
const IDEMPOTENT: &str = "If it should have this access, add an ACL (kafka-acls.sh --add). Kafka says \
    CLUSTER_AUTHORIZATION_FAILED, but no cluster ACL is needed";

/// Whether an error says that an ACL is missing. ACLs apply to whole topics.
pub(super) fn is_denial(error: &ResponseError) -> bool {
    CODES.contains(&error.code)
}

/// The cause of such an error.
pub(super) fn denied(context: &Context, error: &ResponseError) -> Option<Finding> {
    if !is_denial(error) {
        return None;
    }
    let (missing, remedy) = missing(context, error);
    let cause = say!("{who} {missing}", who = sender_with_user(context), missing);
    let finding = ACCESS_DENIED.at(error.range, cause, remedy);
    // The name of a topic may be learned between two errors, so the text does not identify the finding.
    Some(match error.topic {
        Some(topic) => finding
            .about(TopicPartition::topic(topic))
            .once_per((context.facts.user, error.code)),
        None => finding.once(),
    })
}

/// Describes the missing permission, and returns the remedy with it.
fn missing(context: &Context, rejection: &ResponseError) -> (Sentence, &'static str) {
    let key = context.facts.kind.key;
    match rejection.code {
        // Kafka denies each partition to a follower that lacks ClusterAction on the cluster (`KafkaApis.handleFetchRequest`).
        TOPIC if context.state.role_of(context.facts.client) == ClientRole::Follower => (
            say!("cannot replicate: it is not authorized for ClusterAction on the cluster"),
            "If this is one of your brokers, grant its principal ClusterAction on the cluster, which lets it read \
             all topics. You can instead add it to super.users, but a super user bypasses all ACLs",
        ),
        TOPIC => {
            let resource = || Some(context.name(NameKind::Topic, rejection.resource.and(rejection.name)?));
            (
                lacks(key, TOPIC_RIGHTS, "topic", rejection.topic.or_else(resource)),
                ADD,
            )
        }
        GROUP => {
            let group = rejection.group.map(|group| context.name(NameKind::Group, group));
            (
                lacks(
                    key,
                    GROUP_RIGHTS,
                    "group",
                    group.or_else(|| context.requested_id(NameKind::Group)),
                ),
                ADD,
            )
        }
        TRANSACTION => (
            lacks(
                key,
                TRANSACTION_RIGHTS,
                "transactional.id",
                context.requested_id(NameKind::Id),
            ),
            ADD,
        ),
        // WRITE on any topic would do (KIP-679), so the client also lacks it on the last one that it has looked up.
        _ if key == INIT_PRODUCER_ID_REQUEST.key => {
            let topic = topic(context.known_client().and_then(|client| client.topic));
            (say!("is not authorized for WRITE on {topic}", topic), IDEMPOTENT)
        }
        _ => (
            say!("is not authorized to send {api} requests", api = api_name(key)),
            "If it should have this access, add an ACL on the cluster resource",
        ),
    }
}

/// Says what a request with this API key is denied. It only names an operation that is in `rights`.
fn lacks(key: i16, rights: Rights, kind: &'static str, name: Option<Name>) -> Sentence {
    let api = api_name(key);
    // A Metadata request can create the topic, and gets the same error if it may not.
    let or = if key == METADATA_REQUEST.key {
        ", or for CREATE if it does not exist"
    } else {
        ""
    };
    let right = rights.iter().find(|(_, keys)| keys.contains(&key));
    match (right, name) {
        (Some(&(right, _)), Some(name)) => say!(
            "is not authorized for {right} on {kind} {name}{or}",
            right,
            kind,
            name,
            or
        ),
        (Some(&(right, _)), None) => say!("is not authorized for {right} on its {kind}", right, kind),
        (None, Some(name)) => say!(
            "is not authorized to send {api} requests for {kind} {name}",
            api,
            kind,
            name
        ),
        (None, None) => say!("is not authorized to send {api} requests for its {kind}", api, kind),
    }
}
