//! Reads changes of the cluster from the requests of admin clients, and from the records of the metadata log.

use foldhash::HashSet;
use kraft_protocol::bytes::{FieldValue, StructView};
use kraft_protocol::schema::messages::*;
use kraft_protocol::schema::values::{CONFIG_OPERATIONS, CONFIG_RESOURCES, PATTERN_TYPES, RESOURCE_TYPES, ValueNames};
use kraft_protocol::schema::{self, AclFields, MessageSpec};
use kraft_protocol::util::{Name, NameKind, NameTable};

use super::errors::TopicPartition;
use super::metadata::resolve_topic;
use super::replicas::{BrokerIds, read_broker_ids};

/// The ids of the requests that change the cluster.
pub(crate) const REQUESTS: [u16; 10] = [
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
pub(crate) const RECORDS: [u16; 6] = [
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

/// The ordinals of a struct that names a config resource.
#[derive(Clone, Copy)]
struct ResourceFields {
    resource_type: u16,
    name: u16,
}

/// Builds the [`ResourceFields`] of a message from the common prefix of their paths.
macro_rules! resource_fields {
    ($message:ident, $prefix:literal) => {
        ResourceFields {
            resource_type: $message.ord(concat!($prefix, "ResourceType")),
            name: $message.ord(concat!($prefix, "ResourceName")),
        }
    };
}

/// The ordinals of a config and of its resource.
#[derive(Clone, Copy)]
struct ConfigFields {
    resource: ResourceFields,
    name: u16,
    value: u16,
    /// Only IncrementalAlterConfigs has an operation.
    operation: Option<u16>,
}

/// The ordinals of the request and the response of AlterConfigs or IncrementalAlterConfigs.
struct AlterConfigsFields {
    resources: u16,
    configs: u16,
    config: ConfigFields,
    results: u16,
    result_error: u16,
    result_resource: ResourceFields,
}

impl AlterConfigsFields {
    const fn of(request: &MessageSpec, response: &MessageSpec, operation: Option<u16>) -> AlterConfigsFields {
        AlterConfigsFields {
            resources: request.ord("Resources"),
            configs: request.ord("Resources.Resource.Configs"),
            config: ConfigFields {
                resource: resource_fields!(request, "Resources.Resource."),
                name: request.ord("Resources.Resource.Configs.Config.Name"),
                value: request.ord("Resources.Resource.Configs.Config.Value"),
                operation,
            },
            results: response.ord("Responses"),
            result_error: response.ord("Responses.Response.ErrorCode"),
            result_resource: resource_fields!(response, "Responses.Response."),
        }
    }
}

const ALTER_CONFIGS: AlterConfigsFields = AlterConfigsFields::of(&ALTER_CONFIGS_REQUEST, &ALTER_CONFIGS_RESPONSE, None);
const INCREMENTAL: AlterConfigsFields = AlterConfigsFields::of(
    &INCREMENTAL_ALTER_CONFIGS_REQUEST,
    &INCREMENTAL_ALTER_CONFIGS_RESPONSE,
    Some(INCREMENTAL_ALTER_CONFIGS_REQUEST.ord("Resources.Resource.Configs.Config.ConfigOperation")),
);

/// The ordinals of an array of topics, each with an array of partitions.
#[derive(Clone, Copy)]
struct TopicArrayFields {
    topics: u16,
    topic_name: u16,
    partitions: u16,
    partition_index: u16,
}

/// Builds the [`TopicArrayFields`] of a message from the names of the array and of its element.
macro_rules! topic_array_fields {
    ($message:ident, $topics:literal, $topic:literal) => {
        TopicArrayFields {
            topics: $message.ord($topics),
            topic_name: $message.ord(concat!($topics, ".", $topic, ".Name")),
            partitions: $message.ord(concat!($topics, ".", $topic, ".Partitions")),
            partition_index: $message.ord(concat!($topics, ".", $topic, ".Partitions.Partition.PartitionIndex")),
        }
    };
}

/// The changes that one of the [`REQUESTS`] asks for. A deletion needs nothing but its response, so it has none.
pub(crate) fn requested(message: &MessageSpec, request: &StructView, names: &NameTable) -> Vec<ClusterChange> {
    if schema::validate_only_ord(message).and_then(|ord| request.boolean(ord)) == Some(true) {
        return Vec::new();
    }
    match message.id {
        id if id == CREATE_TOPICS_REQUEST.id => requested_topics(request, names),
        id if id == CREATE_PARTITIONS_REQUEST.id => requested_partition_counts(request, names),
        id if id == CREATE_ACLS_REQUEST.id => requested_acls(request, names),
        id if id == ALTER_PARTITION_REASSIGNMENTS_REQUEST.id => requested_reassignments(request, names),
        id if id == ALTER_CONFIGS_REQUEST.id => requested_configs(request, &ALTER_CONFIGS, names),
        id if id == INCREMENTAL_ALTER_CONFIGS_REQUEST.id => requested_configs(request, &INCREMENTAL, names),
        _ => Vec::new(),
    }
}

fn requested_topics(request: &StructView, names: &NameTable) -> Vec<ClusterChange> {
    const TOPICS: u16 = CREATE_TOPICS_REQUEST.ord("Topics");
    const NAME: u16 = CREATE_TOPICS_REQUEST.ord("Topics.Topic.Name");
    const PARTITIONS: u16 = CREATE_TOPICS_REQUEST.ord("Topics.Topic.NumPartitions");

    let changes = request.structs(TOPICS).filter_map(|topic| {
        let subject = ChangeSubject::Topic(read_topic(&topic, &[NAME], names)?);
        let partitions = topic.int(PARTITIONS).filter(|count| *count > 0);
        Some(subject.becomes(ChangeValue::Created(partitions)))
    });
    changes.take(MAX_REQUESTED).collect()
}

fn requested_partition_counts(request: &StructView, names: &NameTable) -> Vec<ClusterChange> {
    const TOPICS: u16 = CREATE_PARTITIONS_REQUEST.ord("Topics");
    const NAME: u16 = CREATE_PARTITIONS_REQUEST.ord("Topics.Topic.Name");
    const COUNT: u16 = CREATE_PARTITIONS_REQUEST.ord("Topics.Topic.Count");

    let changes = request.structs(TOPICS).filter_map(|topic| {
        let subject = ChangeSubject::PartitionCount(read_topic(&topic, &[NAME], names)?);
        Some(subject.becomes(ChangeValue::Number(topic.int(COUNT)?)))
    });
    changes.take(MAX_REQUESTED).collect()
}

fn requested_acls(request: &StructView, names: &NameTable) -> Vec<ClusterChange> {
    const CREATIONS: u16 = CREATE_ACLS_REQUEST.ord("Creations");

    // The results are matched by position, so no ACL may be skipped.
    let acls = request
        .structs(CREATIONS)
        .map_while(|acl| read_acl(&acl, AclFields::OF_CREATION, names));
    let changes = acls.map(|acl| acl.becomes(ChangeValue::Created(None)));
    changes.take(MAX_REQUESTED).collect()
}

fn requested_reassignments(request: &StructView, names: &NameTable) -> Vec<ClusterChange> {
    const TOPICS: TopicArrayFields = topic_array_fields!(ALTER_PARTITION_REASSIGNMENTS_REQUEST, "Topics", "Topic");
    const REPLICAS: u16 = ALTER_PARTITION_REASSIGNMENTS_REQUEST.ord("Topics.Topic.Partitions.Partition.Replicas");

    let changes = partitions(request, TOPICS, names).map(|(target, partition)| {
        let replicas = read_broker_ids(&partition, REPLICAS);
        ChangeSubject::Reassignment(target).becomes(replicas.map_or(ChangeValue::Deleted, ChangeValue::Brokers))
    });
    changes.take(MAX_REQUESTED).collect()
}

fn requested_configs(request: &StructView, fields: &AlterConfigsFields, names: &NameTable) -> Vec<ClusterChange> {
    let changes = request.structs(fields.resources).flat_map(|resource| {
        let configs = resource.structs(fields.configs);
        configs.filter_map(move |config| read_config(&resource, &config, fields.config, names))
    });
    changes.take(MAX_REQUESTED).collect()
}

/// The changes that the response to one of the [`REQUESTS`] confirms. `requested` are those of its request.
pub(crate) fn confirmed(
    message: &MessageSpec,
    response: &StructView,
    requested: &[ClusterChange],
    names: &NameTable,
) -> Vec<ClusterChange> {
    match message.id {
        id if id == CREATE_TOPICS_RESPONSE.id => changes_of(created_topics(response, names), requested),
        id if id == CREATE_PARTITIONS_RESPONSE.id => changes_of(expanded_topics(response, names), requested),
        id if id == ALTER_PARTITION_REASSIGNMENTS_RESPONSE.id => {
            changes_of(reassigned_partitions(response, names), requested)
        }
        id if id == ALTER_CONFIGS_RESPONSE.id => altered_configs(response, &ALTER_CONFIGS, requested, names),
        id if id == INCREMENTAL_ALTER_CONFIGS_RESPONSE.id => altered_configs(response, &INCREMENTAL, requested, names),
        id if id == CREATE_ACLS_RESPONSE.id => created_acls(response, requested),
        id if id == DELETE_TOPICS_RESPONSE.id => deleted_topics(response, names),
        id if id == DELETE_GROUPS_RESPONSE.id => deleted_groups(response, names),
        id if id == DELETE_ACLS_RESPONSE.id => deleted_acls(response, names),
        id if id == DELETE_RECORDS_RESPONSE.id => deleted_records(response, names),
        _ => Vec::new(),
    }
}

/// The `requested` changes whose topic or partition is one of the `targets`.
fn changes_of(targets: HashSet<TopicPartition>, requested: &[ClusterChange]) -> Vec<ClusterChange> {
    let is_accepted = |change: &&ClusterChange| change.subject.target().is_some_and(|it| targets.contains(&it));
    requested.iter().filter(is_accepted).cloned().collect()
}

fn created_topics(response: &StructView, names: &NameTable) -> HashSet<TopicPartition> {
    const RESULTS: u16 = CREATE_TOPICS_RESPONSE.ord("Topics");
    const NAME: u16 = CREATE_TOPICS_RESPONSE.ord("Topics.Topic.Name");
    const ID: u16 = CREATE_TOPICS_RESPONSE.ord("Topics.Topic.TopicId");
    const ERROR: u16 = CREATE_TOPICS_RESPONSE.ord("Topics.Topic.ErrorCode");

    let topics = successes(response, RESULTS, ERROR).filter_map(|result| read_topic(&result, &[NAME, ID], names));
    topics.map(TopicPartition::topic).collect()
}

fn expanded_topics(response: &StructView, names: &NameTable) -> HashSet<TopicPartition> {
    const RESULTS: u16 = CREATE_PARTITIONS_RESPONSE.ord("Results");
    const NAME: u16 = CREATE_PARTITIONS_RESPONSE.ord("Results.Result.Name");
    const ERROR: u16 = CREATE_PARTITIONS_RESPONSE.ord("Results.Result.ErrorCode");

    let topics = successes(response, RESULTS, ERROR).filter_map(|result| read_topic(&result, &[NAME], names));
    topics.map(TopicPartition::topic).collect()
}

fn reassigned_partitions(response: &StructView, names: &NameTable) -> HashSet<TopicPartition> {
    const TOPICS: TopicArrayFields =
        topic_array_fields!(ALTER_PARTITION_REASSIGNMENTS_RESPONSE, "Responses", "Response");
    const ERROR: u16 = ALTER_PARTITION_REASSIGNMENTS_RESPONSE.ord("Responses.Response.Partitions.Partition.ErrorCode");

    let accepted = partitions(response, TOPICS, names).filter(|(_, result)| result.int(ERROR) == Some(0));
    accepted.map(|(target, _)| target).collect()
}

fn altered_configs(
    response: &StructView,
    fields: &AlterConfigsFields,
    requested: &[ClusterChange],
    names: &NameTable,
) -> Vec<ClusterChange> {
    let resources: HashSet<_> = successes(response, fields.results, fields.result_error)
        .filter_map(|result| read_resource(&result, fields.result_resource, names))
        .collect();
    let is_accepted = |change: &&ClusterChange| match change.subject {
        ChangeSubject::Config(key) => resources.contains(&(key.resource_type, key.resource)),
        _ => false,
    };
    requested.iter().filter(is_accepted).cloned().collect()
}

fn created_acls(response: &StructView, requested: &[ClusterChange]) -> Vec<ClusterChange> {
    const RESULTS: u16 = CREATE_ACLS_RESPONSE.ord("Results");
    const ERROR: u16 = CREATE_ACLS_RESPONSE.ord("Results.Result.ErrorCode");

    // These results name no ACL, but are in the order of the request.
    let results = requested.iter().zip(response.structs(RESULTS));
    let accepted = results.filter(|(_, result)| result.int(ERROR) == Some(0));
    accepted.map(|(change, _)| change.clone()).collect()
}

fn deleted_topics(response: &StructView, names: &NameTable) -> Vec<ClusterChange> {
    const RESULTS: u16 = DELETE_TOPICS_RESPONSE.ord("Responses");
    const NAME: u16 = DELETE_TOPICS_RESPONSE.ord("Responses.Response.Name");
    const ID: u16 = DELETE_TOPICS_RESPONSE.ord("Responses.Response.TopicId");
    const ERROR: u16 = DELETE_TOPICS_RESPONSE.ord("Responses.Response.ErrorCode");

    successes(response, RESULTS, ERROR)
        .filter_map(|result| read_topic(&result, &[NAME, ID], names))
        .map(|topic| ChangeSubject::Topic(topic).becomes(ChangeValue::Deleted))
        .collect()
}

fn deleted_groups(response: &StructView, names: &NameTable) -> Vec<ClusterChange> {
    const RESULTS: u16 = DELETE_GROUPS_RESPONSE.ord("Results");
    const GROUP: u16 = DELETE_GROUPS_RESPONSE.ord("Results.Result.GroupId");
    const ERROR: u16 = DELETE_GROUPS_RESPONSE.ord("Results.Result.ErrorCode");

    successes(response, RESULTS, ERROR)
        .filter_map(|result| Some(names.intern(NameKind::Group, result.text(GROUP)?)))
        .map(|group| ChangeSubject::Group(group).becomes(ChangeValue::Deleted))
        .collect()
}

fn deleted_acls(response: &StructView, names: &NameTable) -> Vec<ClusterChange> {
    const FILTERS: u16 = DELETE_ACLS_RESPONSE.ord("FilterResults");
    const FILTER_ERROR: u16 = DELETE_ACLS_RESPONSE.ord("FilterResults.FilterResult.ErrorCode");
    const ACLS: u16 = DELETE_ACLS_RESPONSE.ord("FilterResults.FilterResult.MatchingAcls");
    const ACL_ERROR: u16 = DELETE_ACLS_RESPONSE.ord("FilterResults.FilterResult.MatchingAcls.MatchingAcl.ErrorCode");

    successes(response, FILTERS, FILTER_ERROR)
        .flat_map(|filter| successes(&filter, ACLS, ACL_ERROR))
        .filter_map(|acl| read_acl(&acl, AclFields::OF_DELETION, names))
        .map(|acl| acl.becomes(ChangeValue::Deleted))
        .collect()
}

fn deleted_records(response: &StructView, names: &NameTable) -> Vec<ClusterChange> {
    const TOPICS: TopicArrayFields = topic_array_fields!(DELETE_RECORDS_RESPONSE, "Topics", "Topic");
    const LOW_WATERMARK: u16 = DELETE_RECORDS_RESPONSE.ord("Topics.Topic.Partitions.Partition.LowWatermark");
    const ERROR: u16 = DELETE_RECORDS_RESPONSE.ord("Topics.Topic.Partitions.Partition.ErrorCode");

    let changes = partitions(response, TOPICS, names).filter_map(|(target, result)| {
        if result.int(ERROR) != Some(0) || is_repartition_topic(&names.bytes(target.topic)) {
            return None;
        }
        Some(ChangeSubject::LogStart(target).becomes(ChangeValue::Number(result.int(LOW_WATERMARK)?)))
    });
    changes.collect()
}

/// Whether a topic is one whose processed records Kafka Streams deletes all the time.
fn is_repartition_topic(name: &[u8]) -> bool {
    name.ends_with(b"-repartition")
}

/// Adds the change in one of the [`RECORDS`] to those of the records before it.
pub(crate) fn add_logged(
    message: &MessageSpec,
    record: &StructView,
    names: &NameTable,
    changes: &mut Vec<ClusterChange>,
) {
    const NEW_TOPIC: [u16; 2] = [TOPIC_RECORD.ord("Name"), TOPIC_RECORD.ord("TopicId")];
    const REMOVED_TOPIC: u16 = REMOVE_TOPIC_RECORD.ord("TopicId");
    const REMOVED_ACL: u16 = REMOVE_ACCESS_CONTROL_ENTRY_RECORD.ord("Id");
    const CONFIG: ConfigFields = ConfigFields {
        resource: resource_fields!(CONFIG_RECORD, ""),
        name: CONFIG_RECORD.ord("Name"),
        value: CONFIG_RECORD.ord("Value"),
        operation: None,
    };

    let change =
        match message.id {
            id if id == TOPIC_RECORD.id => read_topic(record, &NEW_TOPIC, names)
                .map(|it| ChangeSubject::Topic(it).becomes(ChangeValue::Created(None))),
            id if id == REMOVE_TOPIC_RECORD.id => read_topic(record, &[REMOVED_TOPIC], names)
                .map(|it| ChangeSubject::Topic(it).becomes(ChangeValue::Deleted)),
            id if id == PARTITION_RECORD.id => add_partition(record, names, changes),
            id if id == CONFIG_RECORD.id => read_config(record, record, CONFIG, names),
            id if id == ACCESS_CONTROL_ENTRY_RECORD.id => {
                read_acl(record, AclFields::OF_ENTRY_RECORD, names).map(|acl| acl.becomes(ChangeValue::Created(None)))
            }
            id if id == REMOVE_ACCESS_CONTROL_ENTRY_RECORD.id => record
                .uuid(REMOVED_ACL)
                .map(|acl| ChangeSubject::AclId(acl).becomes(ChangeValue::Deleted)),
            _ => None,
        };
    changes.extend(change);
}

/// Counts a new partition for the change that has created or expanded its topic. Returns a new change if there is none.
fn add_partition(record: &StructView, names: &NameTable, changes: &mut [ClusterChange]) -> Option<ClusterChange> {
    const TOPIC_ID: u16 = PARTITION_RECORD.ord("TopicId");
    const PARTITION: u16 = PARTITION_RECORD.ord("PartitionId");

    let topic = read_topic(record, &[TOPIC_ID], names)?;
    let count = record.int(PARTITION)?.saturating_add(1);
    // The configs of a new topic lie between it and its partitions.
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

/// The elements of the array `results` in which the field `error` is 0.
fn successes<'a>(view: &StructView<'a>, results: u16, error: u16) -> impl Iterator<Item = StructView<'a>> + use<'a> {
    view.structs(results).filter(move |result| result.int(error) == Some(0))
}

/// The partitions of all topics in an array, each with its fields.
fn partitions<'a>(
    view: &StructView<'a>,
    fields: TopicArrayFields,
    names: &NameTable,
) -> impl Iterator<Item = (TopicPartition, StructView<'a>)> {
    view.structs(fields.topics).flat_map(move |topic| {
        let name = read_topic(&topic, &[fields.topic_name], names);
        topic.structs(fields.partitions).filter_map(move |partition| {
            let target = TopicPartition {
                topic: name?,
                partition: Some(partition.int(fields.partition_index)?.try_into().ok()?),
            };
            Some((target, partition))
        })
    })
}

/// Reads a topic from the first of these fields that has a name or a topic id.
fn read_topic(view: &StructView, ords: &[u16], names: &NameTable) -> Option<Name> {
    ords.iter().find_map(|ord| resolve_topic(&view.find(*ord)?, names))
}

fn read_code(view: &StructView, ord: u16) -> Option<i8> {
    view.int(ord)?.try_into().ok()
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

/// Reads the type and the name of a config resource. The default of all brokers has no name.
fn read_resource(view: &StructView, fields: ResourceFields, names: &NameTable) -> Option<(i8, Option<Name>)> {
    let resource_type = read_code(view, fields.resource_type)?;
    let kind = kind_of_resource(ValueNames::Enumeration(CONFIG_RESOURCES).name_of(resource_type.into()));
    let name = view.text(fields.name).filter(|name| !name.is_empty());
    Some((resource_type, name.map(|name| names.intern(kind, name))))
}

fn read_config(
    resource: &StructView,
    config: &StructView,
    fields: ConfigFields,
    names: &NameTable,
) -> Option<ClusterChange> {
    let (resource_type, resource) = read_resource(resource, fields.resource, names)?;
    let name = names.intern(NameKind::Keyword, config.text(fields.name)?);
    let operation = fields.operation.and_then(|ord| config.int(ord));
    let operation = operation.and_then(|code| ValueNames::Enumeration(CONFIG_OPERATIONS).name_of(code));

    let found = config.find(fields.value)?;
    let value = match (operation, found.value, found.text()) {
        (Some("DELETE"), ..) | (_, FieldValue::Null, _) => ChangeValue::Deleted,
        (Some("APPEND" | "SUBTRACT"), ..) => ChangeValue::Edited,
        // The decoder has hidden the value.
        (_, _, None) => ChangeValue::Secret,
        (_, _, Some(text)) => config_value(text, names),
    };
    let key = ConfigKey {
        resource_type,
        resource,
        name,
    };
    Some(ChangeSubject::Config(key).becomes(value))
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

fn read_acl(view: &StructView, fields: AclFields, names: &NameTable) -> Option<ChangeSubject> {
    const ANY: &[u8] = b"*";

    let resource_type = read_code(view, fields.resource_type)?;
    let pattern = view.int(fields.pattern_type);
    let is_prefixed = pattern.and_then(|code| ValueNames::Enumeration(PATTERN_TYPES).name_of(code)) == Some("PREFIXED");
    let resource = view.text(fields.resource_name)?;
    let kind = if is_prefixed || resource == ANY {
        NameKind::Keyword
    } else {
        kind_of_resource(ValueNames::Enumeration(RESOURCE_TYPES).name_of(resource_type.into()))
    };
    let host = view.text(fields.host).filter(|host| *host != ANY);
    Some(ChangeSubject::Acl(Acl {
        resource_type,
        resource: names.intern(kind, resource),
        is_prefixed,
        principal: names.intern(NameKind::User, view.text(fields.principal)?),
        host: host.map(|host| names.intern(NameKind::Host, host)),
        operation: read_code(view, fields.operation)?,
        permission: read_code(view, fields.permission)?,
    }))
}
