//! The rules for refused requests of administrators: who wanted to change what, and why the server did not do it.
//!
//! They are for all requests that change something in the cluster and that neither producers nor consumers send. A broker forwards most
//! of them to the controller, inside an Envelope: there, the same text is found.

use crate::bytes::rule::Group::Response;
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::{Note, Warn};
use crate::bytes::text::{beginning, write_text};
use crate::facts::errors::Refusal;
use crate::findings::case::{Case, Check, Report};
use crate::findings::wording::KafkaError;
use crate::rules::security::access::user_or_client;
use crate::schema::APIS;
use crate::schema::messages::*;
use crate::schema::values::code;

/// Finds refused changes.
pub const REFUSED: Check =
    Check::new(Rule::new("change_refused", Warn, Response, "Request of an administrator was refused"), change_refused);
/// Finds changes that were made before.
pub const UNNEEDED: Check = Check::new(
    Rule::new("change_not_needed", Note, Response, "Request of an administrator asks for what exists"),
    change_not_needed,
);

/// What an administrator wants, by API: what to do, and with what kind of thing. The response names the thing.
const CHANGES: [(i16, &str, &str); 23] = [
    (CREATE_TOPICS_REQUEST.key, "create", "topic"),
    (DELETE_TOPICS_REQUEST.key, "delete", "topic"),
    (CREATE_PARTITIONS_REQUEST.key, "add partitions to", "topic"),
    (DELETE_RECORDS_REQUEST.key, "delete records of", "topic"),
    (ALTER_PARTITION_REASSIGNMENTS_REQUEST.key, "move partitions of", "topic"),
    (ALTER_REPLICA_LOG_DIRS_REQUEST.key, "move replicas of", "topic"),
    (ELECT_LEADERS_REQUEST.key, "elect leaders of", "topic"),
    (OFFSET_DELETE_REQUEST.key, "delete offsets of", "topic"),
    (ALTER_SHARE_GROUP_OFFSETS_REQUEST.key, "change offsets of", "topic"),
    (DELETE_SHARE_GROUP_OFFSETS_REQUEST.key, "delete offsets of", "topic"),
    (DELETE_GROUPS_REQUEST.key, "delete", "group"),
    (ALTER_CONFIGS_REQUEST.key, "change the configuration of", "resource"),
    (INCREMENTAL_ALTER_CONFIGS_REQUEST.key, "change the configuration of", "resource"),
    (ALTER_USER_SCRAM_CREDENTIALS_REQUEST.key, "change the SCRAM password of", "user"),
    (ALTER_CLIENT_QUOTAS_REQUEST.key, "change quotas", ""),
    (CREATE_ACLS_REQUEST.key, "add an ACL", ""),
    (DELETE_ACLS_REQUEST.key, "delete an ACL", ""),
    (CREATE_DELEGATION_TOKEN_REQUEST.key, "create a delegation token", ""),
    (RENEW_DELEGATION_TOKEN_REQUEST.key, "renew a delegation token", ""),
    (EXPIRE_DELEGATION_TOKEN_REQUEST.key, "expire a delegation token", ""),
    (UPDATE_FEATURES_REQUEST.key, "change", "feature"),
    (UNREGISTER_BROKER_REQUEST.key, "unregister a broker", ""),
    (UNREGISTER_CONTROLLER_REQUEST.key, "unregister a controller", ""),
];

/// The responses to `CHANGES`.
pub const RESPONSES: [u16; CHANGES.len()] = {
    let (mut all, mut i) = ([0; CHANGES.len()], 0);
    while i < all.len() {
        all[i] = APIS[CHANGES[i].0 as usize].response.id;
        i += 1;
    }
    all
};

/// Errors after which the tools of administrators try again, and those that other rules explain.
const OTHERS: [i64; 10] = [
    code("NOT_CONTROLLER"),
    code("NOT_COORDINATOR"),
    code("COORDINATOR_NOT_AVAILABLE"),
    code("COORDINATOR_LOAD_IN_PROGRESS"),
    code("NOT_LEADER_OR_FOLLOWER"),
    code("THROTTLING_QUOTA_EXCEEDED"),
    code("TOPIC_AUTHORIZATION_FAILED"),
    code("GROUP_AUTHORIZATION_FAILED"),
    code("CLUSTER_AUTHORIZATION_FAILED"),
    code("TRANSACTIONAL_ID_AUTHORIZATION_FAILED"),
];

/// Many applications create their topics at each start.
const EXISTS: i64 = code("TOPIC_ALREADY_EXISTS");

/// The maximum length of what the server says, and of a text with Kafka's name of the error. Wireshark cuts off longer ones.
const MAX_SAID: usize = 140;
const MAX_TEXT: usize = 200;

fn change_refused(case: &Case, report: &mut Report) {
    find(case, report, |code| code != EXISTS);
}

fn change_not_needed(case: &Case, report: &mut Report) {
    find(case, report, |code| code == EXISTS);
}

fn find(case: &Case, report: &mut Report, is_meant: fn(i64) -> bool) {
    let Some((_, does, kind)) = CHANGES.iter().find(|(key, ..)| *key == case.kind.key) else { return };
    let refusals = case.refusals.errors.iter().filter(|refusal| !OTHERS.contains(&refusal.code));
    for refusal in refusals.filter(|refusal| is_meant(refusal.code)) {
        let (who, what, error) = (user_or_client(case), object(case, refusal, kind), KafkaError(refusal.code));
        let (cause, remedy) = match error_message(case.kind.key, refusal) {
            Some(said) => (format!("{who} cannot {does}{what}: {said}"), format!("Kafka calls this {error}")),
            None => (format!("{who} cannot {does}{what}: {error}"), String::new()),
        };
        // The server's words matter more than the name.
        let remedy = if cause.len() + remedy.len() > MAX_TEXT { "" } else { &remedy };
        // The broker that forwards the request gets the same answer as the administrator.
        report.find_once((case.server, &cause), refusal.place, None, &cause, remedy);
    }
}

/// ` topic orders`, ` a topic` if its name is unknown, or nothing.
fn object(case: &Case, refusal: &Refusal, kind: &str) -> String {
    let kind = refusal.resource.map_or_else(|| kind.to_owned(), |kind| kind.to_lowercase().replace('_', " "));
    let name = refusal.name.or(refusal.topic).map(|name| case.name(name).to_string());
    match name.as_deref() {
        _ if kind.is_empty() => String::new(),
        // The default config of all brokers has an empty name.
        Some("") if refusal.resource.is_some() => format!(" all {kind}s"),
        Some("") | None => format!(" a {kind}"),
        Some(name) => format!(" {kind} {name}"),
    }
}

/// What the server says about the error.
///
/// Of a config that it does not accept, it repeats the value. That may be a password, so only the end is shown:
/// `segment.bytes: Not a number of type INT`.
fn error_message(key: i16, refusal: &Refusal) -> Option<String> {
    const CHANGE_CONFIGS: [i16; 2] = [ALTER_CONFIGS_REQUEST.key, INCREMENTAL_ALTER_CONFIGS_REQUEST.key];
    const BEHIND_VALUE: &str = " for configuration ";
    let said = std::str::from_utf8(refusal.message?).ok()?;
    let said = match CHANGE_CONFIGS.contains(&key) || refusal.code == code("INVALID_CONFIG") {
        true => said.rsplit_once(BEHIND_VALUE)?.1,
        false => said,
    };
    let (said, mut out) = (said.trim_end_matches('.').as_bytes(), String::new());
    write_text(beginning(said, MAX_SAID), &mut out);
    out.push_str(if said.len() > MAX_SAID { "..." } else { "" });
    (!out.is_empty()).then_some(out)
}
