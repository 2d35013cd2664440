//! The rules for refused requests of administrators: who wanted to change what, and why the server did not do it.
//!
//! They are for all requests that change something in the cluster and that neither producers nor consumers send. A broker forwards most
//! of them to the controller, inside an Envelope: there, the same text is found.

use crate::bytes::expert::Group::Response;
use crate::bytes::expert::Severity::{Note, Warn};
use crate::bytes::name::NameKind;
use crate::facts::errors::{Refusal, Target};
use crate::findings::check::{Case, Check};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::{Sentence, Value, say};
use crate::rules::words::{said, user_or_client};
use crate::schema::APIS;
use crate::schema::messages::*;
use crate::schema::values::code;

/// Finds refused changes.
pub(crate) const REFUSED: Check =
    Check::new(Rule::new("change_refused", Warn, Response, "Request of an administrator was refused"), change_refused);
/// Finds changes that were made before.
pub(crate) const UNNEEDED: Check = Check::new(
    Rule::new("change_not_needed", Note, Response, "Request of an administrator asks for what exists").tier(Tier::Note),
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
pub(crate) const RESPONSES: [u16; CHANGES.len()] = {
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

/// The maximum length of what the server says. Wireshark cuts off longer texts.
const MAX_SAID: usize = 140;
/// Up to this length of its words, a text also has room for Kafka's name of the error.
const SHORT_SAID: usize = 95;

fn change_refused(case: &Case, report: &mut Reporter) {
    find(case, report, |code| code != EXISTS);
}

fn change_not_needed(case: &Case, report: &mut Reporter) {
    find(case, report, |code| code == EXISTS);
}

fn find(case: &Case, report: &mut Reporter, is_meant: fn(i64) -> bool) {
    let Some(&(_, does, kind)) = CHANGES.iter().find(|(key, ..)| *key == case.kind.key) else { return };
    let refusals = case.refusals.errors.iter().filter(|refusal| !OTHERS.contains(&refusal.code));
    for refusal in refusals.filter(|refusal| is_meant(refusal.code)) {
        let words = error_message(case.kind.key, refusal);
        // The broker that forwards the request gets the same answer as the administrator.
        if !report.about(refusal.topic.map(Target::topic)).is_new((
            case.server,
            case.kind.key,
            refusal.code,
            refusal.name,
            words,
        )) {
            continue;
        }
        let (who, what, error) = (user_or_client(case), object(case, refusal, kind), Value::Error(refusal.code));
        let why = words.map_or(error.clone(), |words| said(case, words, MAX_SAID).into());
        // The server's words matter more than the name.
        let remedy = if words.is_some_and(|words| words.len() <= SHORT_SAID) {
            say!("Kafka calls this {error}", error)
        } else {
            say!("")
        };
        report.say(refusal.place, None, say!("{who} cannot {does}{what}: {why}", who, does, what, why), remedy);
    }
}

/// ` topic orders`, ` a topic` if its name is unknown, or nothing.
fn object(case: &Case, refusal: &Refusal, kind: &'static str) -> Option<Sentence> {
    let (kind, of_name) = match refusal.resource.unwrap_or(kind) {
        "" => return None,
        "topic" | "TOPIC" => ("topic", NameKind::Topic),
        "group" | "GROUP" => ("group", NameKind::Group),
        "user" => ("user", NameKind::User),
        "feature" => ("feature", NameKind::Term),
        "BROKER" => ("broker", NameKind::Id),
        "BROKER_LOGGER" => ("broker logger", NameKind::Id),
        "CLIENT_METRICS" => ("client metrics", NameKind::Id),
        _ => ("resource", NameKind::Id),
    };
    let name = refusal.name.filter(|name| !name.is_empty()).map(|name| case.name(of_name, name)).or(refusal.topic);
    Some(match name.filter(|name| !case.state.names.is(*name, b"")) {
        Some(name) => say!(" {kind} {name}", kind, name),
        // The default config of all brokers has an empty name.
        None if refusal.resource.is_some() && refusal.name.is_some() => say!(" all {kind}s", kind),
        None => say!(" a {kind}", kind),
    })
}

/// What the server says about the error.
///
/// Of a config that it does not accept, it repeats the value. That may be a password, so only the end is shown:
/// `segment.bytes: Not a number of type INT`.
fn error_message<'a>(key: i16, refusal: &Refusal<'a>) -> Option<&'a [u8]> {
    const CHANGE_CONFIGS: [i16; 2] = [ALTER_CONFIGS_REQUEST.key, INCREMENTAL_ALTER_CONFIGS_REQUEST.key];
    const BEHIND_VALUE: &str = " for configuration ";
    let said = std::str::from_utf8(refusal.message?).ok()?;
    let said = match CHANGE_CONFIGS.contains(&key) || refusal.code == code("INVALID_CONFIG") {
        true => said.rsplit_once(BEHIND_VALUE)?.1,
        false => said,
    };
    Some(said.trim_end_matches('.').as_bytes()).filter(|said| !said.is_empty())
}
