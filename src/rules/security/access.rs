//! The rule for clients that lack a right: who, which right, and on what.

use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::Error;
use crate::facts::errors::{ResponseError, TopicPartition};
use crate::findings::check::{Check, RuleContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::{Sentence, say};
use crate::rules::words::user_or_client;
use crate::schema;
use crate::schema::error_codes::code;
use crate::schema::messages::*;
use crate::util::name::{Name, NameKind};

/// The rule for a missing ACL, whether a client or a node lacks it.
pub(crate) const ACCESS_DENIED: Rule = Rule::new("access_denied", Error, Response, "Sender is not authorized (ACL)");
/// Finds requests of clients that lack an ACL.
pub(crate) const DENIED: Check = Check::new(ACCESS_DENIED, access_denied);

const CODES: &[i64] = &[TOPIC, GROUP, CLUSTER, TRANSACTION];
const TOPIC: i64 = code("TOPIC_AUTHORIZATION_FAILED");
const GROUP: i64 = code("GROUP_AUTHORIZATION_FAILED");
const CLUSTER: i64 = code("CLUSTER_AUTHORIZATION_FAILED");
const TRANSACTION: i64 = code("TRANSACTIONAL_ID_AUTHORIZATION_FAILED");

/// The right on a topic that a request needs, if it is not DESCRIBE.
const RIGHTS: [(i16, &str); 14] = [
    (PRODUCE_REQUEST.key, "WRITE"),
    (ADD_PARTITIONS_TO_TXN_REQUEST.key, "WRITE"),
    (FETCH_REQUEST.key, "READ"),
    (SHARE_FETCH_REQUEST.key, "READ"),
    (OFFSET_COMMIT_REQUEST.key, "READ"),
    (TXN_OFFSET_COMMIT_REQUEST.key, "READ"),
    (CREATE_TOPICS_REQUEST.key, "CREATE"),
    (CREATE_PARTITIONS_REQUEST.key, "ALTER"),
    (DELETE_TOPICS_REQUEST.key, "DELETE"),
    (DELETE_RECORDS_REQUEST.key, "DELETE"),
    (SHARE_ACKNOWLEDGE_REQUEST.key, "READ"),
    (DESCRIBE_CONFIGS_REQUEST.key, "DESCRIBE_CONFIGS"),
    (ALTER_CONFIGS_REQUEST.key, "ALTER_CONFIGS"),
    (INCREMENTAL_ALTER_CONFIGS_REQUEST.key, "ALTER_CONFIGS"),
];

const ADD: &str = "Add an ACL (kafka-acls.sh --add): READ to consume, WRITE to produce";
const IDEMPOTENT: &str =
    "Add an ACL (kafka-acls.sh --add). Kafka says CLUSTER_AUTHORIZATION_FAILED, but no cluster ACL is needed";

fn access_denied(context: &RuleContext, report: &mut Reporter) {
    // A change of the voters already has its finding.
    if report.codes_with_finding().contains(&CLUSTER) {
        return;
    }
    for rejection in context.errors.with_code(CODES) {
        let key = (
            rejection.code,
            context.kind.key,
            rejection.group,
            rejection.resource.and(rejection.name),
            implied(context, rejection),
        );
        if report
            .of_user(context.user)
            .about(rejection.topic.map(TopicPartition::topic))
            .is_new(key)
        {
            let (missing, remedy) = missing(context, rejection);
            report.say(
                rejection.range,
                None,
                say!("{who} {missing}", who = user_or_client(context), missing),
                remedy,
            );
        }
    }
}

/// The resource of an error that does not name one: the last one that the client has requested.
fn implied(context: &RuleContext, rejection: &ResponseError) -> Option<Name> {
    let client = context.known_client();
    match rejection.code {
        GROUP if rejection.group.is_none() => context.group_or_transaction().or_else(|| client?.coordinator_group),
        TRANSACTION => client?.transactional_id,
        CLUSTER if context.kind.key == INIT_PRODUCER_ID_REQUEST.key => client?.topic,
        _ => None,
    }
}

/// The right that is missing, and what to do.
fn missing(context: &RuleContext, rejection: &ResponseError) -> (Sentence, &'static str) {
    let key = context.kind.key;
    let implied = implied(context, rejection);
    let lacks = |right: &'static str, kind: &'static str, name: Option<Name>| match name {
        Some(name) => say!("is not authorized for {right} on {kind} {name}", right, kind, name),
        None => say!("is not authorized for {right} on its {kind}", right, kind),
    };
    match rejection.code {
        TOPIC => {
            let right = RIGHTS
                .iter()
                .find(|(of, _)| *of == key)
                .map_or("DESCRIBE", |(_, right)| right);
            let resource = || Some(context.name(NameKind::Topic, rejection.resource.and(rejection.name)?));
            (lacks(right, "topic", rejection.topic.or_else(resource)), ADD)
        }
        GROUP => {
            let group = rejection.group.map(|group| context.name(NameKind::Group, group));
            (lacks("READ", "group", group.or(implied)), ADD)
        }
        TRANSACTION => (lacks("WRITE", "transactional.id", implied), ADD),
        _ if key == INIT_PRODUCER_ID_REQUEST.key => (lacks("WRITE", "topic", implied), IDEMPOTENT),
        _ => {
            let api = schema::api(key).map_or("these", |api| api.name);
            (
                say!("is not authorized to send {api} requests", api),
                "Add an ACL on the cluster resource",
            )
        }
    }
}
