//! Reads changes of the cluster from the requests of admin clients and from their responses.

use foldhash::HashSet;
use kraft_protocol::bytes::{FoundValue, StructView};
use kraft_protocol::schema::messages::*;
use kraft_protocol::schema::{self, MessageSpec};
use kraft_protocol::util::{Direction, Name, NameKind, NameTable};
use kraft_protocol::views::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse, AnyMessage, Body, ConfigChangeRequest, ConfigChangeResponse,
    CreateAclsRequest, CreateAclsResponse, CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest,
    CreateTopicsResponse, DeleteAclsResponse, DeleteGroupsResponse, DeleteRecordsResponse, DeleteTopicsResponse,
};

use super::cluster_change::{
    ChangeSubject, ChangeValue, ClusterChange, config_change, config_subject, intern_resource, quota_change, read_acl,
};
use super::errors::TopicPartition;
use super::image::MetadataChange;
use super::metadata::{named_partitions, resolve_topic};
use super::quotas;
use super::replicas::read_broker_ids;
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

/// The maximum number of changes that are kept of one request until its response arrives.
pub const MAX_REQUESTED: usize = 500;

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

/// Reads a topic from a field with its name or its id.
fn read_topic(field: Option<FoundValue>, names: &NameTable) -> Option<Name> {
    resolve_topic(&field?, names)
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
