//! Reads changes of the cluster from the requests of admin clients, and from the records of the metadata log.

use foldhash::HashSet;
use kraft_protocol::bytes::{FieldValue, FoundValue, StructView};
use kraft_protocol::schema::messages::*;
use kraft_protocol::schema::values::{CONFIG_OPERATIONS, CONFIG_RESOURCES, PATTERN_TYPES, RESOURCE_TYPES, enum_name};
use kraft_protocol::schema::{self, MessageSpec};
use kraft_protocol::util::{Direction, Name, NameKind, NameTable};
use kraft_protocol::views::{
    AclEntry, AlterClientQuotasRequest, AlterClientQuotasResponse, AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse, AnyMessage, Body, ConfigChangeRequest, ConfigChangeResponse,
    CreateAclsRequest, CreateAclsResponse, CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest,
    CreateTopicsResponse, DeleteAclsResponse, DeleteGroupsResponse, DeleteRecordsResponse, DeleteTopicsResponse,
    PartitionRecord,
};

use super::errors::TopicPartition;
use super::image::MetadataChange;
use super::metadata::{named_partitions, resolve_topic};
use super::quotas::{self, QuotaChange, QuotaEntity};
use super::replicas::{BrokerIds, read_broker_ids};
use super::subjects::{Subject, Subjects, hidden_names};

/// The ids of the requests that are read as an [`AdminRequest`].
const REQUESTS: [u16; 19] = [
    ALTER_USER_SCRAM_CREDENTIALS_REQUEST.id,
    UPDATE_FEATURES_REQUEST.id,
    DESCRIBE_TRANSACTIONS_REQUEST.id,
    UNREGISTER_BROKER_REQUEST.id,
    UNREGISTER_CONTROLLER_REQUEST.id,
    CREATE_DELEGATION_TOKEN_REQUEST.id,
    RENEW_DELEGATION_TOKEN_REQUEST.id,
    EXPIRE_DELEGATION_TOKEN_REQUEST.id,
    ALTER_CLIENT_QUOTAS_REQUEST.id,
    CREATE_TOPICS_REQUEST.id,
    DELETE_TOPICS_REQUEST.id,
    CREATE_PARTITIONS_REQUEST.id,
    ALTER_CONFIGS_REQUEST.id,
    INCREMENTAL_ALTER_CONFIGS_REQUEST.id,
    CREATE_ACLS_REQUEST.id,
    DELETE_ACLS_REQUEST.id,
    ALTER_PARTITION_REASSIGNMENTS_REQUEST.id,
    DELETE_RECORDS_REQUEST.id,
    DELETE_GROUPS_REQUEST.id,
];

/// The ids of the metadata records that [`add_logged`] reads.
pub(crate) const RECORDS: [u16; 7] = [
    CLIENT_QUOTA_RECORD.id,
    TOPIC_RECORD.id,
    REMOVE_TOPIC_RECORD.id,
    PARTITION_RECORD.id,
    CONFIG_RECORD.id,
    ACCESS_CONTROL_ENTRY_RECORD.id,
    REMOVE_ACCESS_CONTROL_ENTRY_RECORD.id,
];

/// The maximum number of changes that are kept of one request until its response arrives.
pub const MAX_REQUESTED: usize = 500;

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

/// What is kept of an admin request until its response arrives.
#[derive(Clone, Debug)]
pub struct AdminRequest {
    /// The changes that it asks for, as far as the state follows them.
    pub(crate) changes: Vec<ClusterChange>,
    /// The feature levels or the removal of a node that it asks for.
    pub(crate) image_changes: Vec<MetadataChange>,
    /// What it is about, if its response does not tell.
    pub subjects: Subjects,
    /// Stands for the names in it that are hidden, as in a newer version of an API with configs.
    pub hidden_names: Option<Subject>,
    /// Whether the server only checks it, and changes nothing.
    pub is_validation: bool,
}

impl AdminRequest {
    /// Whether a message is read as one. Any request with hidden names is, because its response cannot tell them either.
    #[inline]
    pub(crate) fn covers(kind: &MessageSpec, direction: Direction, message: StructView) -> bool {
        let may_hide_names =
            || direction == Direction::Request && schema::api(kind.key).is_some_and(|api| api.carries_secrets());
        REQUESTS.contains(&kind.id) || (may_hide_names() && hidden_names(message).is_some())
    }

    /// Reads a request that it [covers](Self::covers).
    pub(crate) fn read(request: StructView, names: &NameTable) -> AdminRequest {
        let is_validation = AnyMessage::from(request).validate_only() == Some(true);
        let (changes, image_changes) = if is_validation {
            (Vec::new(), Vec::new())
        } else {
            (requested(request, names), MetadataChange::requested(request, names))
        };
        AdminRequest {
            changes,
            image_changes,
            subjects: Subjects::of(request, names),
            hidden_names: hidden_names(request),
            is_validation,
        }
    }
}

/// The changes that a request asks for. The result is empty for a delete request, because its response names everything
/// that was deleted.
fn requested(request: StructView, names: &NameTable) -> Vec<ClusterChange> {
    match Body::new(request) {
        Body::CreateTopicsRequest(request) => requested_topics(request, names),
        Body::CreatePartitionsRequest(request) => requested_partition_counts(request, names),
        Body::AlterClientQuotasRequest(request) => requested_quotas(request, names),
        Body::CreateAclsRequest(request) => requested_acls(request, names),
        Body::AlterPartitionReassignmentsRequest(request) => requested_reassignments(request, names),
        Body::AlterConfigsRequest(request) => requested_configs(request.into(), names),
        Body::IncrementalAlterConfigsRequest(request) => requested_configs(request.into(), names),
        _ => Vec::new(),
    }
}

fn requested_topics(request: CreateTopicsRequest, names: &NameTable) -> Vec<ClusterChange> {
    let changes = request.topics().filter_map(|topic| {
        let subject = ChangeSubject::Topic(read_topic(topic.name_field(), names)?);
        let partitions = topic.num_partitions().filter(|count| *count > 0);
        Some(subject.becomes(ChangeValue::Created(partitions.map(i64::from))))
    });
    changes.take(MAX_REQUESTED).collect()
}

fn requested_partition_counts(request: CreatePartitionsRequest, names: &NameTable) -> Vec<ClusterChange> {
    let changes = request.topics().filter_map(|topic| {
        let subject = ChangeSubject::PartitionCount(read_topic(topic.name_field(), names)?);
        Some(subject.becomes(ChangeValue::Number(topic.count()?.into())))
    });
    changes.take(MAX_REQUESTED).collect()
}

fn requested_acls(request: CreateAclsRequest, names: &NameTable) -> Vec<ClusterChange> {
    // The results are matched by position, so no ACL may be skipped.
    let acls = request.creations().map_while(|acl| read_acl(acl.into(), names));
    let changes = acls.map(|acl| acl.becomes(ChangeValue::Created(None)));
    changes.take(MAX_REQUESTED).collect()
}

fn requested_reassignments(request: AlterPartitionReassignmentsRequest, names: &NameTable) -> Vec<ClusterChange> {
    let changes = named_partitions(request.topics(), names).map(|(target, partition)| {
        let replicas = read_broker_ids(partition.replicas());
        ChangeSubject::Reassignment(target).becomes(replicas.map_or(ChangeValue::Deleted, ChangeValue::Brokers))
    });
    changes.take(MAX_REQUESTED).collect()
}

fn requested_configs(request: ConfigChangeRequest, names: &NameTable) -> Vec<ClusterChange> {
    let changes = request.resources().flat_map(|resource| {
        resource.configs().filter_map(move |config| {
            let subject = config_subject(
                resource.resource_type()?,
                resource.resource_name(),
                config.name(),
                names,
            )?;
            Some(subject.becomes(config_change(config.config_operation(), config.value_field()?, names)))
        })
    });
    changes.take(MAX_REQUESTED).collect()
}

/// The changes that the response to one of the [`REQUESTS`] confirms. `requested` are those of its request.
pub(crate) fn confirmed(response: StructView, requested: &[ClusterChange], names: &NameTable) -> Vec<ClusterChange> {
    match Body::new(response) {
        Body::CreateTopicsResponse(response) => changes_of(created_topics(response, names), requested),
        Body::CreatePartitionsResponse(response) => changes_of(expanded_topics(response, names), requested),
        Body::AlterPartitionReassignmentsResponse(response) => {
            changes_of(reassigned_partitions(response, names), requested)
        }
        Body::AlterConfigsResponse(response) => altered_configs(response.into(), requested, names),
        Body::IncrementalAlterConfigsResponse(response) => altered_configs(response.into(), requested, names),
        Body::AlterClientQuotasResponse(response) => confirmed_quotas(response, requested, names),
        Body::CreateAclsResponse(response) => created_acls(response, requested),
        Body::DeleteTopicsResponse(response) => deleted_topics(response, names),
        Body::DeleteGroupsResponse(response) => deleted_groups(response, names),
        Body::DeleteAclsResponse(response) => deleted_acls(response, names),
        Body::DeleteRecordsResponse(response) => deleted_records(response, names),
        _ => Vec::new(),
    }
}

/// Whether a response confirms a new topic or a change of configs. Unlike [`confirmed`], this needs no names.
pub(crate) fn confirms_topic_or_config(response: StructView) -> bool {
    let of_configs = |response: ConfigChangeResponse| response.responses().any(|result| result.error_code() == Some(0));
    match Body::new(response) {
        Body::CreateTopicsResponse(response) => response.topics().any(|result| result.error_code() == Some(0)),
        Body::AlterConfigsResponse(response) => of_configs(response.into()),
        Body::IncrementalAlterConfigsResponse(response) => of_configs(response.into()),
        _ => false,
    }
}

/// The `requested` changes whose topic or partition is one of the `targets`.
fn changes_of(targets: HashSet<TopicPartition>, requested: &[ClusterChange]) -> Vec<ClusterChange> {
    let is_accepted = |change: &&ClusterChange| change.subject.target().is_some_and(|it| targets.contains(&it));
    requested.iter().filter(is_accepted).cloned().collect()
}

fn created_topics(response: CreateTopicsResponse, names: &NameTable) -> HashSet<TopicPartition> {
    response
        .topics()
        .filter(|result| result.error_code() == Some(0))
        .filter_map(|result| {
            read_topic(result.name_field(), names).or_else(|| read_topic(result.topic_id_field(), names))
        })
        .map(TopicPartition::topic)
        .collect()
}

fn expanded_topics(response: CreatePartitionsResponse, names: &NameTable) -> HashSet<TopicPartition> {
    let accepted = response.results().filter(|result| result.error_code() == Some(0));
    let topics = accepted.filter_map(|result| read_topic(result.name_field(), names));
    topics.map(TopicPartition::topic).collect()
}

fn reassigned_partitions(response: AlterPartitionReassignmentsResponse, names: &NameTable) -> HashSet<TopicPartition> {
    let accepted = named_partitions(response.responses(), names).filter(|(_, result)| result.error_code() == Some(0));
    accepted.map(|(target, _)| target).collect()
}

fn altered_configs(
    response: ConfigChangeResponse,
    requested: &[ClusterChange],
    names: &NameTable,
) -> Vec<ClusterChange> {
    let resources: HashSet<_> = response
        .responses()
        .filter(|result| result.error_code() == Some(0))
        .filter_map(|result| {
            let resource_type = result.resource_type()?;
            Some((
                resource_type,
                intern_resource(resource_type, result.resource_name(), names),
            ))
        })
        .collect();
    let is_accepted = |change: &&ClusterChange| match change.subject {
        ChangeSubject::Config(key) => resources.contains(&(key.resource_type, key.resource)),
        _ => false,
    };
    requested.iter().filter(is_accepted).cloned().collect()
}

fn created_acls(response: CreateAclsResponse, requested: &[ClusterChange]) -> Vec<ClusterChange> {
    // These results name no ACL, but are in the order of the request.
    let results = requested.iter().zip(response.results());
    let accepted = results.filter(|(_, result)| result.error_code() == Some(0));
    accepted.map(|(change, _)| change.clone()).collect()
}

fn deleted_topics(response: DeleteTopicsResponse, names: &NameTable) -> Vec<ClusterChange> {
    response
        .responses()
        .filter(|result| result.error_code() == Some(0))
        .filter_map(|result| {
            read_topic(result.name_field(), names).or_else(|| read_topic(result.topic_id_field(), names))
        })
        .map(|topic| ChangeSubject::Topic(topic).becomes(ChangeValue::Deleted))
        .collect()
}

fn deleted_groups(response: DeleteGroupsResponse, names: &NameTable) -> Vec<ClusterChange> {
    response
        .results()
        .filter(|result| result.error_code() == Some(0))
        .filter_map(|result| Some(names.intern(NameKind::Group, result.group_id()?)))
        .map(|group| ChangeSubject::Group(group).becomes(ChangeValue::Deleted))
        .collect()
}

fn deleted_acls(response: DeleteAclsResponse, names: &NameTable) -> Vec<ClusterChange> {
    response
        .filter_results()
        .filter(|result| result.error_code() == Some(0))
        .flat_map(|result| result.matching_acls())
        .filter(|acl| acl.error_code() == Some(0))
        .filter_map(|acl| read_acl(acl.into(), names))
        .map(|acl| acl.becomes(ChangeValue::Deleted))
        .collect()
}

fn deleted_records(response: DeleteRecordsResponse, names: &NameTable) -> Vec<ClusterChange> {
    let changes = named_partitions(response.topics(), names).filter_map(|(target, result)| {
        if result.error_code() != Some(0) || is_repartition_topic(&names.bytes(target.topic)) {
            return None;
        }
        Some(ChangeSubject::LogStart(target).becomes(ChangeValue::Number(result.low_watermark()?)))
    });
    changes.collect()
}

/// Whether a topic is one whose processed records Kafka Streams deletes all the time.
fn is_repartition_topic(name: &[u8]) -> bool {
    name.ends_with(b"-repartition")
}

/// Adds the change in one of the [`RECORDS`] to those of the records before it.
pub(crate) fn add_logged(record: StructView, names: &NameTable, changes: &mut Vec<ClusterChange>) {
    let change = match Body::new(record) {
        Body::PartitionRecord(record) => add_partition(record, names, changes),
        record => logged_change(record, names),
    };
    changes.extend(change);
}

fn logged_change(record: Body, names: &NameTable) -> Option<ClusterChange> {
    let change = match record {
        Body::TopicRecord(record) => {
            let topic =
                read_topic(record.name_field(), names).or_else(|| read_topic(record.topic_id_field(), names))?;
            ChangeSubject::Topic(topic).becomes(ChangeValue::Created(None))
        }
        Body::RemoveTopicRecord(record) => {
            ChangeSubject::Topic(names.topic_name_or_id(record.topic_id()?)).becomes(ChangeValue::Deleted)
        }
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
    };
    Some(change)
}

/// Counts a new partition for the change that has created or expanded its topic. Returns a new change if there is none.
fn add_partition(record: PartitionRecord, names: &NameTable, changes: &mut [ClusterChange]) -> Option<ClusterChange> {
    let topic = names.topic_name_or_id(record.topic_id()?);
    let count = i64::from(record.partition_id()?) + 1;
    // In the metadata log, the ConfigRecords of a new topic come between its TopicRecord and its PartitionRecords.
    let mut recent = changes.iter_mut().rev().take(MAX_REQUESTED);
    match recent.find(|change| !matches!(change.subject, ChangeSubject::Config(_))) {
        Some(change) if change.subject == ChangeSubject::Topic(topic) => {
            change.value = ChangeValue::Created(Some(count));
        }
        Some(change) if change.subject == ChangeSubject::PartitionCount(topic) => {
            change.value = ChangeValue::Number(count);
        }
        _ => return Some(ChangeSubject::PartitionCount(topic).becomes(ChangeValue::Number(count))),
    }
    None
}

/// Reads a topic from a field with its name or its id.
fn read_topic(field: Option<FoundValue>, names: &NameTable) -> Option<Name> {
    resolve_topic(&field?, names)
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
fn intern_resource(resource_type: i8, name: Option<&[u8]>, names: &NameTable) -> Option<Name> {
    let kind = kind_of_resource(enum_name(CONFIG_RESOURCES, resource_type));
    let name = name.filter(|name| !name.is_empty())?;
    Some(names.intern(kind, name))
}

fn config_subject(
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
fn config_change(operation: Option<i8>, found: FoundValue, names: &NameTable) -> ChangeValue {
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

fn read_acl(acl: AclEntry, names: &NameTable) -> Option<ChangeSubject> {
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

fn requested_quotas(request: AlterClientQuotasRequest, names: &NameTable) -> Vec<ClusterChange> {
    let changes = quotas::requested(request, names).take(MAX_REQUESTED);
    changes.map(|change| quota_change(&change, names)).collect()
}

fn confirmed_quotas(
    response: AlterClientQuotasResponse,
    requested: &[ClusterChange],
    names: &NameTable,
) -> Vec<ClusterChange> {
    let accepted = quotas::accepted(response, names);
    let is_accepted = |change: &&ClusterChange| match change.subject {
        ChangeSubject::Quota(entity, _) => accepted.contains(&entity),
        _ => false,
    };
    requested.iter().filter(is_accepted).cloned().collect()
}

fn quota_change(change: &QuotaChange, names: &NameTable) -> ClusterChange {
    ChangeSubject::Quota(change.entity, change.name).becomes(match change.value {
        None => ChangeValue::Deleted,
        Some(number) if number as i64 as f64 == number => ChangeValue::Number(number as i64),
        Some(number) => ChangeValue::Text(names.intern(NameKind::Keyword, number.to_string().as_bytes())),
    })
}
