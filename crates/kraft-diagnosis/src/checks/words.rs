//! Parts of sentences that several subjects use.

use kraft_protocol::schema::METADATA_VERSION;
use kraft_protocol::schema::values::{ACL_OPERATIONS, CONFIG_RESOURCES, PERMISSION_TYPES, RESOURCE_TYPES, enum_name};
use kraft_protocol::util::{Name, NameKind, NameTable};
use kraft_state::facts::{
    Acl, BrokerList, ChangeSubject, ClientKey, ConfigKey, QuotaEntity, QuotaTarget, ResponseError,
};
use kraft_state::{ClientRole, State};

use super::context::Context;
use crate::{Argument, Sentence, measured, node_id, say};

/// The sender of a request, with its SASL user if that is known: `Client shop (user alice)`.
pub(crate) fn sender_with_user(context: &Context) -> Sentence {
    say!(
        "{sender}{user}",
        sender = sender(context.facts.client, context.state),
        user = Argument::User(context.facts.user)
    )
}

/// A clause with the advice to make the sender of a request a super user, with its principal as far as the capture shows it.
pub(super) fn super_user(context: &Context) -> Sentence {
    match context.facts.user {
        Some(user) => say!(
            "add User:{user} to super.users on all controllers, but only if no application uses it: a super user \
             bypasses all ACLs",
            user
        ),
        None => say!(
            "add the sender's principal to super.users on all controllers. With mutual TLS, that is by default the whole \
             subject of its certificate, such as User:CN=kafka-1,O=Example. A super user bypasses all ACLs, so adding \
             User:ANONYMOUS gives full access to anybody who can connect without authentication"
        ),
    }
}

/// `a`, `a and b`, or `a, b and c`.
pub(super) fn listed(items: &[Sentence]) -> Sentence {
    const MAX_LISTED: usize = 5;

    let mut list = items.first().map_or(say!(""), Sentence::clone);
    for (index, item) in items.iter().enumerate().take(MAX_LISTED).skip(1) {
        let separator = if index + 1 == items.len() { " and " } else { ", " };
        list = say!("{list}{separator}{item}", list, separator, item = item.clone());
    }
    if items.len() > MAX_LISTED {
        return say!("{list} and {more} more", list, more = items.len() - MAX_LISTED);
    }
    list
}

/// A sender by its role: `Client shop`, `Follower broker-2-fetcher-0`, `Controller 2`.
pub(crate) fn sender(client: ClientKey, state: &State) -> Sentence {
    match state.role_of(client) {
        ClientRole::Application => the_client(client),
        ClientRole::Follower => say!("Follower {client}", client),
        ClientRole::Node if client.id.is_none() => say!("A node on {client}", client),
        ClientRole::Node => say!("Node {client}", client),
        ClientRole::Controller => say!("Controller {client}", client),
    }
}

/// `Client shop`.
pub(crate) fn the_client(client: ClientKey) -> Sentence {
    if client.id.is_some() {
        say!("Client {client}", client)
    } else {
        say!("A client on {client}", client)
    }
}

/// `topic orders`, or `its topic` if the name is unknown.
pub(crate) fn topic(topic: Option<Name>) -> Sentence {
    topic.map_or(say!("its topic"), |topic| say!("topic {topic}", topic))
}

/// The server's message for an error, without its full stop. The decoder has hidden it if it repeats a secret from the
/// request, as it does when Kafka rejects a password.
pub(crate) fn error_message<'a>(rejection: &ResponseError<'a>) -> Option<&'a [u8]> {
    let said = std::str::from_utf8(rejection.message?).ok()?;
    Some(said.trim_end_matches('.').as_bytes()).filter(|said| !said.is_empty())
}

/// Interns a server's error message.
pub(crate) fn said(context: &Context, words: &[u8]) -> Name {
    context.name(NameKind::ServerMessage, words)
}

/// `Consumer worker-2`.
pub(crate) fn consumer(client: ClientKey) -> Sentence {
    if client.id.is_some() {
        say!("Consumer {client}", client)
    } else {
        say!("A consumer on {client}", client)
    }
}

/// `Consumer billing-2`, or `Worker connect-1` in a group that has no consumers.
pub(crate) fn member_of(group: Name, client: ClientKey, state: &State) -> Sentence {
    if state.groups.all.get(&group).is_some_and(|group| group.has_workers) {
        say!("Worker {client}", client)
    } else {
        consumer(client)
    }
}

/// `client shop`, for the middle of a sentence.
pub(crate) fn a_client(client: ClientKey) -> Sentence {
    if client.id.is_some() {
        say!("client {client}", client)
    } else {
        say!("a client on {client}", client)
    }
}

/// Describes the brokers that advertise the same address. Returns `None` if there are none.
pub(super) fn describe_shared_address(brokers: &BrokerList) -> Option<Sentence> {
    let (address, ids) = brokers.shared_address.as_ref()?;
    Some(say!(
        "Brokers {ids} advertise the same address, {address}",
        ids = Argument::nodes(ids.iter().copied()),
        address = *address
    ))
}

/// A part of the cluster as the subject of a sentence: `The ISR of orders-0`.
pub fn change_subject(subject: ChangeSubject) -> Sentence {
    match subject {
        ChangeSubject::Topic(topic) => say!("Topic {topic}", topic),
        ChangeSubject::PartitionCount(topic) => say!("The partition count of topic {topic}", topic),
        ChangeSubject::Config(key) => config(key),
        ChangeSubject::Acl(entry) => acl(entry),
        ChangeSubject::AclId(id) => say!("The ACL with id {id}", id = Argument::Uuid(id)),
        ChangeSubject::Quota(entity, name) => quota(entity, name),
        ChangeSubject::Group(group) => say!("Group {group}", group),
        ChangeSubject::CommittedOffset(group, target) => say!("The offset of group {group} in {target}", group, target),
        ChangeSubject::LogStart(target) => say!("The log start offset of {target}", target),
        ChangeSubject::Reassignment(target) => say!("A reassignment of {target}", target),
        ChangeSubject::Replicas(target) => say!("The replica list of {target}", target),
        ChangeSubject::Leader(target) => say!("The leader of {target}", target),
        ChangeSubject::Isr(target) => say!("The ISR of {target}", target),
        ChangeSubject::Voter(node) => say!("Voter {node}", node = node_id(node)),
        ChangeSubject::Voters => say!("The voter set"),
    }
}

/// `Config retention.ms of topic orders`.
fn config(key: ConfigKey) -> Sentence {
    let kind = match enum_name(CONFIG_RESOURCES, key.resource_type) {
        Some("TOPIC") => "topic",
        Some("BROKER" | "BROKER_LOGGER") => "broker",
        Some("GROUP") => "group",
        _ => "resource",
    };
    let name = key.name;
    match key.resource {
        Some(resource) => say!("Config {name} of {kind} {resource}", name, kind, resource),
        None => say!("Config {name} of all {kind}s", name, kind),
    }
}

/// `Quota producer_byte_rate for user alice for all client ids`.
fn quota(entity: QuotaEntity, name: Name) -> Sentence {
    let describe = |target: Option<QuotaTarget>, one: &'static str, all: &'static str| match target? {
        QuotaTarget::Named(name) => Some(say!(" for {one} {name}", one, name)),
        QuotaTarget::Default => Some(say!(" for {all}", all)),
    };
    say!(
        "Quota {name}{user}{client}{host}",
        name,
        user = describe(entity.user, "user", "all users"),
        client = describe(entity.client_id, "client", "all client ids"),
        host = describe(entity.host, "address", "all addresses")
    )
}

/// `The ACL ALLOW READ for User:alice on TOPIC orders`.
fn acl(acl: Acl) -> Sentence {
    let name_of = |values, code: i8| enum_name(values, code).unwrap_or("UNKNOWN");
    say!(
        "The ACL {permission} {operation} for {principal}{host} on {kind}{prefix} {resource}",
        permission = name_of(PERMISSION_TYPES, acl.permission),
        operation = name_of(ACL_OPERATIONS, acl.operation),
        principal = acl.principal,
        host = acl.host.map(|host| say!(" from {host}", host)),
        kind = name_of(RESOURCE_TYPES, acl.resource_type),
        prefix = if acl.is_prefixed { " prefix" } else { "" },
        resource = acl.resource
    )
}

/// A number with its noun: `1 record`, `2 records`.
pub fn counted(count: u64, noun: &'static str) -> Sentence {
    let s = if count == 1 { "" } else { "s" };
    say!("{count} {noun}{s}", count = measured(count), noun, s)
}

/// The remedy if the source of a delay is unknown.
pub(super) const SEE_BREAKDOWN: &str = "The latency breakdown (--table latency) shows where the time goes";

/// The remedy if the time is spent in a broker.
pub(super) const SEE_BROKER: &str = "Check that broker's log and request metrics";

/// Says that the metadata log has given a feature a level.
pub fn finalized(feature: Name, level: i16, names: &NameTable) -> Sentence {
    let level = feature_level(&names.bytes(feature), level);
    say!("{feature} was finalized at level {level}", feature, level)
}

/// A level of a feature. That of `metadata.version` comes with its release.
pub(super) fn feature_level(feature: &[u8], level: impl Into<i64>) -> Argument {
    if feature == METADATA_VERSION {
        Argument::Level(level.into())
    } else {
        Argument::Number(level.into())
    }
}
