//! The rule for clients that lack a right: who, which right, and on what.

use crate::bytes::rule::Group::Response;
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::Error;
use crate::facts::errors::Refusal;
use crate::findings::case::{Case, Check, Report};
use crate::rules::client::client;
use crate::schema;
use crate::schema::messages::*;
use crate::schema::values::code;
use crate::state::text::Text;
use crate::state::topics::Target;

/// Finds requests that lack an ACL.
pub const DENIED: Check =
    Check::new(Rule::new("access_denied", Error, Response, "Client lacks a right"), access_denied);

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
    "Add an ACL (kafka-acls.sh --add). Kafka says CLUSTER_AUTHORIZATION_FAILED, but no right on the cluster is needed";

fn access_denied(case: &Case, report: &mut Report) {
    for refusal in case.refusals.with_code(&[TOPIC, GROUP, CLUSTER, TRANSACTION]) {
        let (missing, remedy) = missing(case, refusal);
        let cause = format!("{} {missing}", user_or_client(case));
        report.about(refusal.topic.map(Target::topic)).find_once(&cause, refusal.place, None, &cause, remedy);
    }
}

/// The right that is missing, and what to do.
fn missing(case: &Case, refusal: &Refusal) -> (String, &'static str) {
    let key = case.kind.key;
    let named = |kind: &str, name: Option<Text>| match name {
        Some(name) => format!("{kind} {}", case.name(name)),
        None => format!("its {kind}"),
    };
    match refusal.code {
        TOPIC => {
            let right = RIGHTS.iter().find(|(of, _)| *of == key).map_or("DESCRIBE", |(_, right)| right);
            (format!("lacks {right} on {}", named("topic", refusal.topic.or(refusal.resource.and(refusal.name)))), ADD)
        }
        GROUP => {
            let group = refusal.group.or_else(|| client(case)?.group);
            (format!("lacks READ on {}", named("group", group)), ADD)
        }
        TRANSACTION => {
            let transaction = client(case).and_then(|client| client.transaction);
            (format!("lacks WRITE on {}", named("transactional.id", transaction)), ADD)
        }
        _ if key == INIT_PRODUCER_ID_REQUEST.key => {
            let topic = client(case).and_then(|client| client.topic);
            (format!("lacks WRITE on {}", named("topic", topic)), IDEMPOTENT)
        }
        _ => {
            let api = schema::api(key).map_or("these", |api| api.name);
            (format!("is not allowed to send {api} requests"), "It needs a right on the cluster: add an ACL")
        }
    }
}

/// The SASL user, or else the client id.
pub fn user_or_client(case: &Case) -> String {
    match (case.user(case.state), case.client_id(case.state)) {
        (Some(user), _) => format!("User {}", case.name(user)),
        (None, Some(client)) => format!("Client {}", case.name(client)),
        (None, None) => "A client".to_owned(),
    }
}
