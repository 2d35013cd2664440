//! Puts the purpose of a rejected request into words: `produce to partition orders-0`.

use kraft_protocol::schema::messages::*;
use kraft_protocol::util::NameKind;
use kraft_state::facts::ResponseError;

use crate::checks::context::Context;
use crate::{Sentence, api_name, say};

/// The verbs for the requests of producers and consumers that are about a topic or partition.
const USES: [(i16, &str); 10] = [
    (DESCRIBE_TOPIC_PARTITIONS_REQUEST.key, "find"),
    (PRODUCE_REQUEST.key, "produce to"),
    (FETCH_REQUEST.key, "consume"),
    (SHARE_FETCH_REQUEST.key, "consume"),
    (SHARE_ACKNOWLEDGE_REQUEST.key, "acknowledge records of"),
    (LIST_OFFSETS_REQUEST.key, "get the offsets of"),
    (METADATA_REQUEST.key, "use"),
    (OFFSET_COMMIT_REQUEST.key, "commit offsets for"),
    (TXN_OFFSET_COMMIT_REQUEST.key, "commit offsets for"),
    (ADD_PARTITIONS_TO_TXN_REQUEST.key, "extend its transaction to"),
];

/// The verbs for the requests that are about a group or a transactional id.
const AIMS: [(i16, &str); 11] = [
    (FIND_COORDINATOR_REQUEST.key, "find the coordinator of"),
    (JOIN_GROUP_REQUEST.key, "join"),
    (SYNC_GROUP_REQUEST.key, "get its assignment in"),
    (HEARTBEAT_REQUEST.key, "stay in"),
    (LEAVE_GROUP_REQUEST.key, "leave"),
    (CONSUMER_GROUP_HEARTBEAT_REQUEST.key, "be a member of"),
    (SHARE_GROUP_HEARTBEAT_REQUEST.key, "be a member of"),
    (STREAMS_GROUP_HEARTBEAT_REQUEST.key, "be a member of"),
    (OFFSET_COMMIT_REQUEST.key, "commit offsets for"),
    (OFFSET_FETCH_REQUEST.key, "get the offsets of"),
    (INIT_PRODUCER_ID_REQUEST.key, "begin transactions with"),
];

/// The verbs for other requests, mostly of admin clients, and the kind of resource. The response names the resource.
const OTHERS: [(i16, &str, &str); 27] = [
    (INIT_PRODUCER_ID_REQUEST.key, "get a producer id", ""),
    (END_TXN_REQUEST.key, "end its transaction", ""),
    (DESCRIBE_CONFIGS_REQUEST.key, "get the configuration of", "resource"),
    (DESCRIBE_GROUPS_REQUEST.key, "describe", "group"),
    (CREATE_TOPICS_REQUEST.key, "create", "topic"),
    (DELETE_TOPICS_REQUEST.key, "delete", "topic"),
    (CREATE_PARTITIONS_REQUEST.key, "add partitions to", "topic"),
    (DELETE_RECORDS_REQUEST.key, "delete records of", "topic"),
    (
        ALTER_PARTITION_REASSIGNMENTS_REQUEST.key,
        "reassign partitions of",
        "topic",
    ),
    (ALTER_REPLICA_LOG_DIRS_REQUEST.key, "move replicas of", "topic"),
    (ELECT_LEADERS_REQUEST.key, "elect leaders for", "topic"),
    (OFFSET_DELETE_REQUEST.key, "delete offsets of", "topic"),
    (ALTER_SHARE_GROUP_OFFSETS_REQUEST.key, "change offsets of", "topic"),
    (DELETE_SHARE_GROUP_OFFSETS_REQUEST.key, "delete offsets of", "topic"),
    (DELETE_GROUPS_REQUEST.key, "delete", "group"),
    (ALTER_CONFIGS_REQUEST.key, "change the configuration of", "resource"),
    (
        INCREMENTAL_ALTER_CONFIGS_REQUEST.key,
        "change the configuration of",
        "resource",
    ),
    (
        ALTER_USER_SCRAM_CREDENTIALS_REQUEST.key,
        "change the SCRAM password of",
        "user",
    ),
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

/// The purpose of the request. `rejection` has a topic only if the error is about that.
pub(super) fn purpose(context: &Context, rejection: &ResponseError) -> Sentence {
    let key = context.facts.kind.key;
    let verb = |all: &[(i16, &'static str)]| all.iter().find(|(of, _)| *of == key).map(|(_, does)| *does);
    let target = rejection.target().map(|target| match target.partition {
        Some(_) => say!("partition {target}", target),
        None => say!("topic {target}", target),
    });
    let group = || rejection.group.map(|group| context.name(NameKind::Group, group));
    let aim = context
        .group_or_transaction()
        .or_else(group)
        .map(|name| match name.kind() {
            NameKind::Group => say!("group {group}", group = name),
            _ => say!("transactional.id {id}", id = name),
        });
    if let Some((does, what)) = verb(&USES).zip(target.clone()).or_else(|| verb(&AIMS).zip(aim.clone())) {
        return say!("{does} {what}", does, what);
    }
    match OTHERS.iter().find(|(of, ..)| *of == key) {
        Some(&(_, does, kind)) => say!("{does}{what}", does, what = object(context, rejection, kind)),
        None => {
            let api = api_name(key);
            say!(
                "complete {api} requests{about}",
                api,
                about = target.or(aim).map(|what| say!(" for {what}", what))
            )
        }
    }
}

/// ` topic orders`, ` a topic` if its name is unknown, or nothing.
fn object(context: &Context, rejection: &ResponseError, kind: &'static str) -> Option<Sentence> {
    let (kind, of_name) = match rejection.resource.unwrap_or(kind) {
        "" => return None,
        "topic" | "TOPIC" => ("topic", NameKind::Topic),
        "group" | "GROUP" => ("group", NameKind::Group),
        "user" => ("user", NameKind::User),
        "feature" => ("feature", NameKind::Keyword),
        "BROKER" => ("broker", NameKind::Id),
        "BROKER_LOGGER" => ("broker logger", NameKind::Id),
        "CLIENT_METRICS" => ("client metrics", NameKind::Id),
        _ => ("resource", NameKind::Id),
    };
    let name = rejection
        .name
        .filter(|name| !name.is_empty())
        .map(|name| context.name(of_name, name))
        .or(rejection.topic);
    Some(match name.filter(|name| !context.state.names.equals(*name, b"")) {
        Some(name) => say!(" {kind} {name}", kind, name),
        // The default config of all brokers has an empty name.
        None if rejection.resource.is_some() && rejection.name.is_some() => say!(" all {kind}s", kind),
        None => say!(" a {kind}", kind),
    })
}
