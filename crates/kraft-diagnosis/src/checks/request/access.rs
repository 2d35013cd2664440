//! A client is not authorized (ACL). The finding names the client, the operation and the resource.

use kraft_protocol::schema;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::*;
use kraft_protocol::util::{Name, NameKind};
use kraft_state::ClientRole;
use kraft_state::facts::{ResponseError, TopicPartition};

use crate::checks::context::Context;
use crate::checks::words::sender_with_user;
use crate::{Finding, Sentence, rules, say};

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

/// The ACL operation on a topic that a request needs, if it is not DESCRIBE.
const TOPIC_RIGHTS: &[(i16, &str)] = &[
    (PRODUCE_REQUEST.key, "WRITE"),
    (ADD_PARTITIONS_TO_TXN_REQUEST.key, "WRITE"),
    (FETCH_REQUEST.key, "READ"),
    (SHARE_FETCH_REQUEST.key, "READ"),
    (OFFSET_COMMIT_REQUEST.key, "READ"),
    (TXN_OFFSET_COMMIT_REQUEST.key, "READ"),
    (OFFSET_DELETE_REQUEST.key, "READ"),
    (CREATE_TOPICS_REQUEST.key, "CREATE"),
    (CREATE_PARTITIONS_REQUEST.key, "ALTER"),
    (DELETE_TOPICS_REQUEST.key, "DELETE"),
    (DELETE_RECORDS_REQUEST.key, "DELETE"),
    (SHARE_ACKNOWLEDGE_REQUEST.key, "READ"),
    (DESCRIBE_CONFIGS_REQUEST.key, "DESCRIBE_CONFIGS"),
    (ALTER_CONFIGS_REQUEST.key, "ALTER_CONFIGS"),
    (INCREMENTAL_ALTER_CONFIGS_REQUEST.key, "ALTER_CONFIGS"),
];

/// The ACL operation on a group that a request needs, if it is not READ (`KafkaApis`). DESCRIBE would do for
/// FindCoordinator and OffsetFetch, but READ implies it, and a consumer needs READ next.
const GROUP_RIGHTS: &[(i16, &str)] = &[
    (DESCRIBE_GROUPS_REQUEST.key, "DESCRIBE"),
    (CONSUMER_GROUP_DESCRIBE_REQUEST.key, "DESCRIBE"),
    (SHARE_GROUP_DESCRIBE_REQUEST.key, "DESCRIBE"),
    (STREAMS_GROUP_DESCRIBE_REQUEST.key, "DESCRIBE"),
    (DESCRIBE_SHARE_GROUP_OFFSETS_REQUEST.key, "DESCRIBE"),
    (DELETE_GROUPS_REQUEST.key, "DELETE"),
    (OFFSET_DELETE_REQUEST.key, "DELETE"),
    (DELETE_SHARE_GROUP_OFFSETS_REQUEST.key, "DELETE"),
    (DESCRIBE_CONFIGS_REQUEST.key, "DESCRIBE_CONFIGS"),
    (INCREMENTAL_ALTER_CONFIGS_REQUEST.key, "ALTER_CONFIGS"),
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

/// The resource of an error that does not name one: that of its request, or else the last one that the client has requested.
fn implied(context: &Context, rejection: &ResponseError) -> Option<Name> {
    let client = context.known_client();
    match rejection.code {
        GROUP => context.group_or_transaction().or_else(|| client?.coordinator_group),
        TRANSACTION => context.transactional_id(),
        CLUSTER if context.facts.kind.key == INIT_PRODUCER_ID_REQUEST.key => client?.topic,
        _ => None,
    }
}

/// The ACL operation that a table has for an API key.
fn right_for(key: i16, rights: &[(i16, &'static str)]) -> Option<&'static str> {
    let (_, right) = rights.iter().find(|(api, _)| *api == key)?;
    Some(right)
}

/// Describes the missing permission, and returns the remedy with it.
fn missing(context: &Context, rejection: &ResponseError) -> (Sentence, &'static str) {
    let key = context.facts.kind.key;
    let implied = implied(context, rejection);
    let lacks = |right: &'static str, kind: &'static str, name: Option<Name>| match name {
        Some(name) => say!("is not authorized for {right} on {kind} {name}", right, kind, name),
        None => say!("is not authorized for {right} on its {kind}", right, kind),
    };
    match rejection.code {
        // Kafka denies each partition to a follower that lacks ClusterAction on the cluster
        // (`KafkaApis.handleFetchRequest`).
        TOPIC if context.state.role_of(context.facts.client) == ClientRole::Follower => (
            say!("cannot replicate: it is not authorized for ClusterAction on the cluster"),
            "Grant ClusterAction on the cluster to the brokers' principal. You can instead add it to super.users, \
             but a super user bypasses all ACLs",
        ),
        TOPIC => {
            let right = right_for(key, TOPIC_RIGHTS).unwrap_or("DESCRIBE");
            let resource = || Some(context.name(NameKind::Topic, rejection.resource.and(rejection.name)?));
            (lacks(right, "topic", rejection.topic.or_else(resource)), ADD)
        }
        GROUP => {
            let group = rejection.group.map(|group| context.name(NameKind::Group, group));
            let right = right_for(key, GROUP_RIGHTS).unwrap_or("READ");
            (lacks(right, "group", group.or(implied)), ADD)
        }
        TRANSACTION if key == DESCRIBE_TRANSACTIONS_REQUEST.key => {
            (lacks("DESCRIBE", "transactional.id", implied), ADD)
        }
        TRANSACTION => (lacks("WRITE", "transactional.id", implied), ADD),
        _ if key == INIT_PRODUCER_ID_REQUEST.key => (lacks("WRITE", "topic", implied), IDEMPOTENT),
        _ => {
            let api = schema::api(key).map_or("these", |api| api.name);
            (
                say!("is not authorized to send {api} requests", api),
                "If it should have this access, add an ACL on the cluster resource",
            )
        }
    }
}
