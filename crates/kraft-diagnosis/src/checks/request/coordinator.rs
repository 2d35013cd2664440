//! The causes for clients that a coordinator cannot or will not serve.

use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::{
    CONSUMER_GROUP_HEARTBEAT_REQUEST, FIND_COORDINATOR_RESPONSE, JOIN_GROUP_REQUEST, SHARE_GROUP_HEARTBEAT_REQUEST,
    STREAMS_GROUP_HEARTBEAT_REQUEST,
};
use kraft_protocol::util::NameKind;
use kraft_state::Occurrences;
use kraft_state::facts::group::DUPLICATE_INSTANCE_ERRORS;
use kraft_state::facts::{RequestInfo, ResponseError};

use crate::checks::context::{Context, has_lasted};
use crate::checks::words::{consumer, the_client};
use crate::{Argument, Citation, Finding, LIKELY, rules, say};

rules! {
    /// Fires when FindCoordinator keeps failing with COORDINATOR_NOT_AVAILABLE for a sustained period, no client has
    /// found such a coordinator, and Metadata shows fewer brokers than the internal topic's default replication factor.
    /// It also fires when creating a coordinator's internal topic fails with INVALID_REPLICATION_FACTOR.
    cause TOO_FEW_BROKERS = "too_few_brokers", Error, Response,
        "Cluster likely has too few brokers for a coordinator's internal topic";
    /// Fires when an offset commit without a member id fails with UNKNOWN_MEMBER_ID, and the client has not been seen
    /// joining a group. The client may also be a member that lost its id before the capture began.
    cause COMMIT_BY_NON_MEMBER = "commit_by_non_member", Error, Response,
        "Client commits offsets for a group without being a member";
    /// Fires when a group request of a static member fails with FENCED_INSTANCE_ID or UNRELEASED_INSTANCE_ID. This can
    /// happen briefly during a deployment, if the new instance starts before the old one has stopped.
    cause DUPLICATE_INSTANCE_ID = "duplicate_instance_id", Error, Response,
        "Two consumers have the same group.instance.id";
    /// Fires when a JoinGroup request, or a group heartbeat that names a server-side assignor, fails with
    /// INCONSISTENT_GROUP_PROTOCOL. The same error occurs if the group id is in use by another type of group, such as
    /// Kafka Connect workers.
    cause NO_COMMON_ASSIGNOR = "no_common_assignor", Error, Response,
        "Consumer's assignors or protocol type do not match its group";
}

/// Kafka's default replication factor of `__consumer_offsets` and `__transaction_state`.
const REPLICAS: usize = 3;
/// The topics of the coordinators of groups, transactions and share groups, and their settings.
const TOPICS: [(&str, &str); 3] = [
    ("__consumer_offsets", "offsets.topic.replication.factor"),
    (
        "__transaction_state",
        "transaction.state.log.replication.factor and transaction.state.log.min.isr",
    ),
    (
        "__share_group_state",
        "share.coordinator.state.topic.replication.factor and share.coordinator.state.topic.min.isr",
    ),
];

/// The advice for a full group, by the key of the API with which members join it. Each type of group has its own limit.
#[rustfmt::skip]
const GROUP_LIMITS: [(i16, &str); 4] = [
    (JOIN_GROUP_REQUEST.key, "Start fewer members, or raise group.max.size on the brokers"),
    (CONSUMER_GROUP_HEARTBEAT_REQUEST.key, "Start fewer consumers, or raise group.consumer.max.size on the brokers"),
    (SHARE_GROUP_HEARTBEAT_REQUEST.key, "Start fewer consumers, or raise group.share.max.size on the brokers"),
    (STREAMS_GROUP_HEARTBEAT_REQUEST.key, "Start fewer stream threads, or raise group.streams.max.size on the brokers"),
];

/// The advice for `GROUP_MAX_SIZE_REACHED` in the response of an API. Returns `None` if no member joins with that API.
pub(super) fn group_limit_advice(api: i16) -> Option<&'static str> {
    let (_, advice) = GROUP_LIMITS.iter().find(|(key, _)| *key == api)?;
    Some(advice)
}

/// The cause for a client that finds no coordinator because there are too few brokers for the internal topic. The error
/// must have lasted: it is normal while the topic is being created on first use.
pub(super) fn no_topic(context: &Context, error: &ResponseError, streak: Occurrences) -> Option<Finding> {
    if context.facts.kind.id != FIND_COORDINATOR_RESPONSE.id
        || error.code != const { code("COORDINATOR_NOT_AVAILABLE") }
    {
        return None;
    }
    let name = context.group_or_transaction()?;
    let count @ 1..REPLICAS = context.known_client()?.brokers.as_ref()?.count else {
        return None;
    };
    let is_group = name.kind() == NameKind::Group;
    // If anybody has found a coordinator, the topic exists.
    let cluster = context.state.endpoints.cluster_view(context.facts.server);
    let has_coordinator = if is_group {
        cluster.has_group_coordinator
    } else {
        cluster.has_transaction_coordinator
    };
    // A Metadata response only lists the brokers that are running and have the client's listener. If there are others, the
    // topic may just as well exist, and one of them be the coordinator.
    let has_other_brokers = cluster.max_replicas > count || cluster.has_unlisted_broker;
    if has_coordinator || has_other_brokers || !has_lasted(&streak) {
        return None;
    }
    let (topic, settings) = TOPICS[usize::from(!is_group)];
    let who = the_client(context.facts.client);
    let brokers = if count == 1 { "broker" } else { "brokers" };
    let cause = say!(
        "{who} finds no coordinator: {topic} {LIKELY}cannot be created on {count} {brokers}",
        LIKELY,
        who,
        topic,
        count,
        brokers
    );
    let remedy = say!(
        "Start the missing brokers. If the cluster is meant to be this small, lower {settings} to {count} on the \
         brokers. The topic then keeps that few replicas, which risks data loss",
        settings,
        count
    );
    let reason = say!("The cluster lists only {count} {brokers}", count, brokers);
    let metadata = Citation::of_all(context.known_client()?.brokers_seen_in, reason);
    let finding = TOO_FEW_BROKERS.at(error.range, cause.likely(), remedy);
    Some(finding.shown_by(metadata).once())
}

/// The cause for a broker that asks the controller for a coordinator's topic in vain.
pub(super) fn not_created(error: &ResponseError) -> Option<Finding> {
    if error.code != const { code("INVALID_REPLICATION_FACTOR") } {
        return None;
    }
    let &(topic, settings) = TOPICS.iter().find(|(topic, _)| error.name == Some(topic.as_bytes()))?;
    let cause = say!(
        "Clients get no coordinator: the cluster has too few brokers to create {topic}",
        topic
    );
    let remedy = say!(
        "Start the missing brokers. If the cluster is meant to be this small, lower {settings} on the brokers. The \
         topic then keeps that few replicas, which risks data loss",
        settings
    );
    Some(
        TOO_FEW_BROKERS
            .at(error.range, cause, remedy)
            .about(error.target())
            .once(),
    )
}

/// The cause for a commit from outside of a group that has members.
pub(super) fn no_member(context: &Context, error: &ResponseError) -> Option<Finding> {
    let RequestInfo::Commit(commit) = context.facts.request_info else {
        return None;
    };
    let request = commit.member.as_ref()?;
    // A member that has lost its id also commits without a member id.
    let was_member = context
        .known_client()
        .and_then(|client| client.membership)
        .is_some_and(|it| it.join_count > 0);
    if error.code != const { code("UNKNOWN_MEMBER_ID") } || request.member.is_some() || was_member {
        return None;
    }
    let cause = say!(
        "{who} cannot commit offsets for group {group}: it is not a member, and the group has active members",
        who = the_client(context.facts.client),
        group = request.group
    );
    let remedy = "Stop the members first. A consumer with manually assigned partitions needs its own group id";
    Some(
        COMMIT_BY_NON_MEMBER
            .at(error.range, cause, remedy)
            .citing(context.facts.request)
            .once(),
    )
}

/// The cause for a static member that another one has replaced.
pub(super) fn instance_id_twice(context: &Context, error: &ResponseError) -> Option<Finding> {
    if !DUPLICATE_INSTANCE_ERRORS.contains(&error.code) {
        return None;
    }
    let asked = context.facts.request_info.group_request()?;
    let instance = asked.instance_id?;
    // The other one has just joined.
    let group = context.state.groups.all.get(&asked.group);
    let other = group.and_then(|group| group.members.static_member(instance, asked.member));
    let other = other.map(|(_, other)| other);
    let both = match (context.facts.client.id, other.and_then(|other| other.client.id)) {
        (Some(one), Some(other)) if one != other => {
            say!(
                "{one} and {other}",
                one = Argument::Party(one),
                other = Argument::Party(other)
            )
        }
        _ => say!("Two consumers"),
    };
    let group = asked.group;
    let id = instance;
    let cause = say!(
        "{both} have the same group.instance.id in group {group}: {id}",
        both,
        group,
        id
    );
    // After a crash, the same consumer gets this error until its old session expires (KIP-848).
    let may_be_restart = error.code == const { code("UNRELEASED_INSTANCE_ID") };
    let cause = if may_be_restart { cause.likely() } else { cause };
    let remedy = "Give each consumer its own group.instance.id. If one has replaced the other, wait until the old \
        one has stopped or timed out";
    Some(
        DUPLICATE_INSTANCE_ID
            .at(error.range, cause, remedy)
            .citing(other.map(|other| other.first_request))
            .once_per(instance),
    )
}

/// The cause for a member whose assignors the others lack.
pub(super) fn no_common_assignor(context: &Context, error: &ResponseError) -> Option<Finding> {
    if error.code != const { code("INCONSISTENT_GROUP_PROTOCOL") } {
        return None;
    }
    let asked = context.facts.request_info.group_request()?;
    let own = asked.assignors?;
    let who = consumer(context.facts.client);
    let group = asked.group;

    let cause = say!(
        "{who} cannot join group {group}: the other members have a different protocol type, or do not support its \
         assignors ({own})",
        who,
        group,
        own
    );
    let remedy = "Check that only this application uses the group id, and set the same \
        `partition.assignment.strategy` on all members";
    Some(NO_COMMON_ASSIGNOR.at(error.range, cause, remedy).once_per(asked.group))
}
