//! A change of the cluster as the timeline lists it, whether an admin request or the metadata log shows it.

use kraft_protocol::bytes::{FieldValue, FoundValue};
use kraft_protocol::schema::values::{CONFIG_OPERATIONS, CONFIG_RESOURCES, PATTERN_TYPES, RESOURCE_TYPES, enum_name};
use kraft_protocol::util::{Name, NameKind, NameTable};
use kraft_protocol::views::{AclEntry, Body};

use super::errors::TopicPartition;
use super::quotas::{self, QuotaChange, QuotaEntity};
use super::replicas::BrokerIds;

/// A part of the cluster's state that can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ChangeSubject {
    /// The existence of a topic.
    Topic(Name),
    /// The number of partitions of a topic.
    PartitionCount(Name),
    /// The value of a config.
    Config(ConfigKey),
    /// The existence of an ACL.
    Acl(Acl),
    /// The existence of the ACL with this id, by which the metadata log removes it.
    AclId([u8; 16]),
    /// The value of the quota with this name, such as `producer_byte_rate`.
    Quota(QuotaEntity, Name),
    /// The existence of a group.
    Group(Name),
    /// The committed offset of a group in a partition.
    CommittedOffset(Name, TopicPartition),
    /// The first offset of a partition.
    LogStart(TopicPartition),
    /// The replicas to which a partition is being moved.
    Reassignment(TopicPartition),
    /// The replicas of a partition.
    Replicas(TopicPartition),
    /// The leader of a partition.
    Leader(TopicPartition),
    /// The in-sync replicas of a partition.
    Isr(TopicPartition),
    /// The membership of a node in the voters.
    Voter(i32),
    /// The ids of all voters.
    Voters,
}

/// A config of one resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ConfigKey {
    /// The type of the resource, one of [`CONFIG_RESOURCES`].
    pub resource_type: i8,
    /// The name of the resource; `None` for the default of all brokers.
    pub resource: Option<Name>,
    /// The name of the config, such as `retention.ms`.
    pub name: Name,
}

/// An entry of an access control list. The codes are those on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Acl {
    /// The type of the resource, one of [`RESOURCE_TYPES`].
    pub resource_type: i8,
    /// The name of the resource, or its prefix.
    pub resource: Name,
    /// Whether the ACL is for all names with that prefix.
    pub is_prefixed: bool,
    /// The principal: `User:alice`.
    pub principal: Name,
    /// The host of the principal; `None` for any host.
    pub host: Option<Name>,
    /// The code of Kafka's `AclOperation`.
    pub operation: i8,
    /// Whether the operation is allowed or denied.
    pub permission: i8,
}

/// The new state of a [`ChangeSubject`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ChangeValue {
    /// The subject exists. For a topic, the number of its partitions may be known.
    Created(Option<i64>),
    /// The subject no longer exists, or no longer has a value.
    Deleted,
    /// An integer.
    Number(i64),
    /// A text that is no number.
    Text(Name),
    /// A value that is secret.
    Secret,
    /// A list to which elements were appended, or from which some were subtracted.
    Edited,
    /// The ids of brokers.
    Brokers(BrokerIds),
}

/// A change of the cluster, from an admin request or a record of the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterChange {
    /// The part that changes.
    pub subject: ChangeSubject,
    /// The new state of that part.
    pub value: ChangeValue,
}

impl ChangeSubject {
    /// The topic or the partition to which the subject belongs, if there is one.
    pub fn target(self) -> Option<TopicPartition> {
        use ChangeSubject::*;
        match self {
            Topic(topic) | PartitionCount(topic) => Some(TopicPartition::topic(topic)),
            CommittedOffset(_, target)
            | LogStart(target)
            | Reassignment(target)
            | Replicas(target)
            | Leader(target)
            | Isr(target) => Some(target),
            _ => self.resource(NameKind::Topic).map(TopicPartition::topic),
        }
    }

    /// The subject under the name that its topic id has got, or else unchanged.
    pub(crate) fn named(mut self, names: &NameTable) -> ChangeSubject {
        use ChangeSubject::*;
        match &mut self {
            Topic(topic) | PartitionCount(topic) => *topic = names.resolve_placeholder(*topic),
            CommittedOffset(_, target)
            | LogStart(target)
            | Reassignment(target)
            | Replicas(target)
            | Leader(target)
            | Isr(target) => *target = target.named(names),
            _ => {}
        }
        self
    }

    /// The group to which the subject belongs, if there is one.
    pub fn group(self) -> Option<Name> {
        match self {
            ChangeSubject::Group(group) | ChangeSubject::CommittedOffset(group, _) => Some(group),
            _ => self.resource(NameKind::Group),
        }
    }

    /// Whether the controller changes the subject by itself, too.
    pub const fn is_automatic(self) -> bool {
        matches!(self, ChangeSubject::Leader(_) | ChangeSubject::Isr(_))
    }

    /// The resource of a config or an ACL, if it has a name of this kind.
    fn resource(self, kind: NameKind) -> Option<Name> {
        let resource = match self {
            ChangeSubject::Config(key) => key.resource?,
            ChangeSubject::Acl(acl) => acl.resource,
            _ => return None,
        };
        if resource.kind() == kind { Some(resource) } else { None }
    }

    /// The change that gives the subject this value.
    pub(crate) const fn becomes(self, value: ChangeValue) -> ClusterChange {
        ClusterChange { subject: self, value }
    }
}

/// Reads a metadata record about a config, a quota or an ACL. Returns `None` for any other.
pub(super) fn logged_setting(record: Body, names: &NameTable) -> Option<ClusterChange> {
    Some(match record {
        Body::ConfigRecord(record) => {
            let subject = config_subject(record.resource_type()?, record.resource_name(), record.name(), names)?;
            subject.becomes(config_change(None, record.value_field()?, names))
        }
        Body::ClientQuotaRecord(record) => quota_change(&quotas::logged(record, names)?, names),
        Body::AccessControlEntryRecord(record) => read_acl(record.into(), names)?.becomes(ChangeValue::Created(None)),
        Body::RemoveAccessControlEntryRecord(record) => {
            ChangeSubject::AclId(record.id()?).becomes(ChangeValue::Deleted)
        }
        _ => return None,
    })
}

/// The kind of the name of a resource, by the name of its type.
fn kind_of_resource(type_name: Option<&str>) -> NameKind {
    match type_name {
        Some("TOPIC") => NameKind::Topic,
        Some("GROUP") => NameKind::Group,
        Some("USER") => NameKind::User,
        _ => NameKind::Id,
    }
}

/// Interns the name of a config resource. The default of all brokers has no name.
pub(super) fn intern_resource(resource_type: i8, name: Option<&[u8]>, names: &NameTable) -> Option<Name> {
    let kind = kind_of_resource(enum_name(CONFIG_RESOURCES, resource_type));
    let name = name.filter(|name| !name.is_empty())?;
    Some(names.intern(kind, name))
}

pub(super) fn config_subject(
    resource_type: i8,
    resource: Option<&[u8]>,
    name: Option<&[u8]>,
    names: &NameTable,
) -> Option<ChangeSubject> {
    Some(ChangeSubject::Config(ConfigKey {
        resource_type,
        resource: intern_resource(resource_type, resource, names),
        name: names.intern(NameKind::Keyword, name?),
    }))
}

/// The new state of a config. Only IncrementalAlterConfigs has an `operation`.
pub(super) fn config_change(operation: Option<i8>, found: FoundValue, names: &NameTable) -> ChangeValue {
    let operation = operation.and_then(|code| enum_name(CONFIG_OPERATIONS, code));
    match (operation, found.value, found.text()) {
        (Some("DELETE"), ..) | (_, FieldValue::Null, _) => ChangeValue::Deleted,
        (Some("APPEND" | "SUBTRACT"), ..) => ChangeValue::Edited,
        // The decoder has hidden the value.
        (_, _, None) => ChangeValue::Secret,
        (_, _, Some(text)) => config_value(text, names),
    }
}

fn config_value(text: &[u8], names: &NameTable) -> ChangeValue {
    let decoded = String::from_utf8_lossy(text);
    let is_url_with_user = decoded.split_once("://").is_some_and(|(_, rest)| rest.contains('@'));
    match decoded.parse::<i64>() {
        Ok(number) if number.to_string() == decoded => ChangeValue::Number(number),
        _ if is_url_with_user => ChangeValue::Secret,
        _ => ChangeValue::Text(names.intern(NameKind::Keyword, text)),
    }
}

pub(super) fn read_acl(acl: AclEntry, names: &NameTable) -> Option<ChangeSubject> {
    const ANY: &[u8] = b"*";

    let resource_type = acl.resource_type()?;
    let pattern = acl.pattern_type().map(i64::from);
    let is_prefixed = pattern.and_then(|code| enum_name(PATTERN_TYPES, code)) == Some("PREFIXED");
    let resource = acl.resource_name()?;
    let kind = if resource == ANY {
        NameKind::Keyword
    } else if is_prefixed {
        // A prefix is no topic or group, but it is as private as their names.
        NameKind::Id
    } else {
        kind_of_resource(enum_name(RESOURCE_TYPES, resource_type))
    };
    let host = acl.host().filter(|host| *host != ANY);
    Some(ChangeSubject::Acl(Acl {
        resource_type,
        resource: names.intern(kind, resource),
        is_prefixed,
        principal: names.intern(NameKind::User, acl.principal()?),
        host: host.map(|host| names.intern(NameKind::Host, host)),
        operation: acl.operation()?,
        permission: acl.permission_type()?,
    }))
}

pub(super) fn quota_change(change: &QuotaChange, names: &NameTable) -> ClusterChange {
    ChangeSubject::Quota(change.entity, change.name).becomes(match change.value {
        None => ChangeValue::Deleted,
        Some(number) if number as i64 as f64 == number => ChangeValue::Number(number as i64),
        Some(number) => ChangeValue::Text(names.intern(NameKind::Keyword, number.to_string().as_bytes())),
    })
}
