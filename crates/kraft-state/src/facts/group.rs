//! Reads the messages between a group coordinator and the members. No other module knows their fields.

use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::HashSet;
use foldhash::quality::FixedState;
use kraft_protocol::bytes::{ByteRange, FoundValue, StructView};
use kraft_protocol::schema::messages::*;
use kraft_protocol::schema::values::streams_status;
use kraft_protocol::schema::{self, MessageSpec, error_codes};
use kraft_protocol::util::{Name, NameKind, NameTable, PduRef, TimeDelta, Timestamp, limits};
use kraft_protocol::views::{
    AnyMessage, Body, ConsumerGroupHeartbeatRequest, ConsumerProtocolAssignment, ConsumerProtocolSubscription,
    GroupDescriptions, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, OffsetCommitRequest,
    OffsetCommitResponse, PartitionAssignment, StreamsGroupHeartbeatResponse, SyncGroupRequest, View,
    consumer_group_describe_response, group_descriptions,
};
use smallvec::SmallVec;

use super::client::intern_client_id;
use super::errors::TopicPartition;
use super::metadata::resolve_topic;

/// The ids of the requests that group members send.
pub const REQUESTS: &[u16] = &[
    JOIN_GROUP_REQUEST.id,
    SYNC_GROUP_REQUEST.id,
    HEARTBEAT_REQUEST.id,
    LEAVE_GROUP_REQUEST.id,
    OFFSET_COMMIT_REQUEST.id,
    CONSUMER_GROUP_HEARTBEAT_REQUEST.id,
    STREAMS_GROUP_HEARTBEAT_REQUEST.id,
    SHARE_GROUP_HEARTBEAT_REQUEST.id,
];
/// The ids of the responses to [`REQUESTS`].
pub const RESPONSES: &[u16] = &[
    JOIN_GROUP_RESPONSE.id,
    SYNC_GROUP_RESPONSE.id,
    HEARTBEAT_RESPONSE.id,
    LEAVE_GROUP_RESPONSE.id,
    OFFSET_COMMIT_RESPONSE.id,
    CONSUMER_GROUP_HEARTBEAT_RESPONSE.id,
    STREAMS_GROUP_HEARTBEAT_RESPONSE.id,
    SHARE_GROUP_HEARTBEAT_RESPONSE.id,
];

/// The error that tells a member to rejoin because the group is rebalancing.
pub const REBALANCE_IN_PROGRESS: i64 = error_codes::code("REBALANCE_IN_PROGRESS");
/// The error that gives a new member its id, with which it joins again (KIP-394).
pub(crate) const MEMBER_ID_REQUIRED: i64 = error_codes::code("MEMBER_ID_REQUIRED");
/// The errors for a member that the group does not know, or no longer knows.
pub const UNKNOWN_MEMBER_ERRORS: [i64; 2] = [
    error_codes::code("UNKNOWN_MEMBER_ID"),
    error_codes::code("FENCED_MEMBER_EPOCH"),
];
/// The errors for a member whose `group.instance.id` another member is using.
pub const DUPLICATE_INSTANCE_ERRORS: [i64; 2] = [
    error_codes::code("FENCED_INSTANCE_ID"),
    error_codes::code("UNRELEASED_INSTANCE_ID"),
];

/// Whether an API key belongs to one of the [`REQUESTS`] of group members.
pub fn is_member_api(key: i16) -> bool {
    schema::api(key).is_some_and(|api| REQUESTS.contains(&api.request.id))
}

/// The protocol with which the members of a group talk to their coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum GroupProtocol {
    /// JoinGroup, SyncGroup and Heartbeat.
    Classic,
    /// ConsumerGroupHeartbeat (KIP-848).
    Consumer,
    /// ShareGroupHeartbeat (KIP-932).
    Share,
    /// StreamsGroupHeartbeat (KIP-1071).
    Streams,
}

impl GroupProtocol {
    /// Kafka's name of the protocol, as in `group.protocol`.
    pub const fn name(self) -> &'static str {
        match self {
            GroupProtocol::Classic => "classic",
            GroupProtocol::Consumer => "consumer",
            GroupProtocol::Share => "share",
            GroupProtocol::Streams => "streams",
        }
    }
}

/// The group protocol of one of the [`REQUESTS`] or [`RESPONSES`]. Returns `None` for a commit, which several protocols use.
pub fn protocol_of(message: &MessageSpec) -> Option<GroupProtocol> {
    match message.key {
        key if key == OFFSET_COMMIT_REQUEST.key => None,
        key if key == CONSUMER_GROUP_HEARTBEAT_REQUEST.key => Some(GroupProtocol::Consumer),
        key if key == SHARE_GROUP_HEARTBEAT_REQUEST.key => Some(GroupProtocol::Share),
        key if key == STREAMS_GROUP_HEARTBEAT_REQUEST.key => Some(GroupProtocol::Streams),
        _ => Some(GroupProtocol::Classic),
    }
}

/// A hash of a member id. The ids are long and random, and are never shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId(u64);

impl MemberId {
    /// Hashes a member id. Returns `None` for the empty id of a client that has not joined yet.
    pub fn of(member_id: &[u8]) -> Option<MemberId> {
        if member_id.is_empty() {
            return None;
        }
        Some(MemberId(FixedState::default().hash_one(member_id)))
    }

    /// The client id or instance id in a member id of the classic protocol, to which the coordinator has appended a dash
    /// and a UUID. Returns `None` if the id has another form.
    pub(crate) fn prefix(member_id: &[u8], names: &NameTable) -> Option<Name> {
        const UUID_LENGTH: usize = 36;
        let before_uuid = &member_id[..member_id.len().checked_sub(UUID_LENGTH)?];
        let prefix = before_uuid.strip_suffix(b"-")?;
        intern_client_id(prefix, names)
    }
}

/// The timeouts of a member, as far as its requests contain them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberTimeouts {
    /// The longest time without a heartbeat (`session.timeout.ms`).
    pub session: Option<TimeDelta>,
    /// The longest time between two calls of `poll()`. Requests carry it as the rebalance timeout.
    pub max_poll_interval: Option<TimeDelta>,
}

impl MemberTimeouts {
    /// The session timeout, or else Kafka's default of `session.timeout.ms` and `group.consumer.session.timeout.ms`.
    pub fn session(&self) -> TimeDelta {
        self.session.unwrap_or(TimeDelta::from_secs(45))
    }

    /// The maximum poll interval, or else Kafka's default of `max.poll.interval.ms`.
    pub(crate) fn max_poll_interval(&self) -> TimeDelta {
        self.max_poll_interval.unwrap_or(TimeDelta::from_secs(300))
    }
}

/// The effect that a request is meant to have on the sender's membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberAction {
    /// Join the group, or rejoin it in a rebalance.
    Join,
    /// Stay in the group.
    Stay,
    /// Leave the group.
    Leave,
}

impl MemberAction {
    fn read(request: StructView) -> MemberAction {
        // In the protocol of KIP-848, the member epoch of a heartbeat determines the action.
        match AnyMessage::from(request).member_epoch() {
            Some(0) => MemberAction::Join,
            Some(..0) => MemberAction::Leave,
            Some(_) => MemberAction::Stay,
            None if request.message() == JOIN_GROUP_REQUEST.id => MemberAction::Join,
            None if request.message() == LEAVE_GROUP_REQUEST.id => MemberAction::Leave,
            None => MemberAction::Stay,
        }
    }
}

/// A request of a group member.
#[derive(Clone, Copy, Debug)]
pub struct GroupRequest<'a> {
    /// The group id.
    pub group: &'a [u8],
    /// The member id; empty if the client has none yet.
    pub member_id: &'a [u8],
    /// The `group.instance.id` of a static member.
    pub(crate) instance_id: Option<&'a [u8]>,
    /// The effect on the membership.
    pub action: MemberAction,
    /// The timeouts, which only a joining member sends.
    pub timeouts: MemberTimeouts,
    /// The generation or the member epoch, if the request has one.
    pub(crate) generation: Option<i32>,
    view: StructView<'a>,
}

impl<'a> GroupRequest<'a> {
    /// Reads a request. Returns `None` if it has no group id, as with a consumer that uses no group.
    pub fn read(view: StructView<'a>) -> Option<GroupRequest<'a>> {
        let request = AnyMessage::from(view);
        let timeout = |millis: Option<i32>| {
            let millis = millis.filter(|millis| *millis >= 0)?;
            Some(TimeDelta::from_millis(millis.into()))
        };
        Some(GroupRequest {
            group: request.group_id().filter(|id| !id.is_empty())?,
            generation: request.generation_id(),
            member_id: request.member_id().unwrap_or_default(),
            instance_id: request.instance_id().filter(|id| !id.is_empty()),
            action: MemberAction::read(view),
            timeouts: MemberTimeouts {
                session: timeout(request.session_timeout_ms()),
                max_poll_interval: timeout(request.rebalance_timeout_ms()),
            },
            view,
        })
    }

    /// The members that leave the group with this request. An admin client may remove several at once.
    pub fn leaving_members(&self) -> SmallVec<LeavingMember<'a>, 1> {
        let mut leaving = SmallVec::new();
        if self.action == MemberAction::Leave && !self.member_id.is_empty() {
            leaving.push(LeavingMember {
                member_id: self.member_id,
                instance_id: self.instance_id,
                reason: None,
            });
        }
        if let Some(request) = self.view.cast::<LeaveGroupRequest>() {
            for member in request.members().take(limits::GROUP_MEMBERS) {
                let member_id = member.member_id().unwrap_or_default();
                let reason = member
                    .reason_field()
                    .and_then(|reason| Some((reason.text()?, reason.range())));
                leaving.push(LeavingMember {
                    member_id,
                    instance_id: member.group_instance_id(),
                    reason,
                });
            }
        }
        leaving
    }

    /// The topics that a consumer subscribes to. Returns `None` unless this is the JoinGroup request of a consumer.
    pub fn subscription(&self) -> Option<impl Iterator<Item = &'a [u8]>> {
        let request: JoinGroupRequest = self.view.cast()?;
        let subscription: ConsumerProtocolSubscription = request.find_nested()?;
        Some(subscription.topics())
    }

    /// The subscription in a JoinGroup request or in a heartbeat, sorted.
    ///
    /// Returns `None` if the request has none, or if the coordinator resolves a regular expression for the member.
    pub fn subscribed_topics(&self, names: &NameTable) -> Option<Arc<[Name]>> {
        let intern = |topic| names.intern(NameKind::Topic, topic);
        let mut topics: Vec<Name> = match Body::new(self.view) {
            Body::ConsumerGroupHeartbeatRequest(request) => request.subscribed_topic_names().map(intern).collect(),
            Body::ShareGroupHeartbeatRequest(request) => request.subscribed_topic_names().map(intern).collect(),
            _ => self.subscription()?.map(intern).collect(),
        };
        if topics.is_empty() && self.view.message() != JOIN_GROUP_REQUEST.id {
            return None;
        }
        topics.sort_unstable();
        topics.dedup();
        Some(topics.into())
    }

    /// The regular expression that the coordinator resolves for the member (KIP-848), if the request has one.
    pub(crate) fn subscribed_pattern(&self, names: &NameTable) -> Option<Name> {
        let request: ConsumerGroupHeartbeatRequest = self.view.cast()?;
        let pattern = request.subscribed_topic_regex().filter(|pattern| !pattern.is_empty())?;
        Some(names.intern(NameKind::ServerMessage, pattern))
    }

    /// Whether this is a JoinGroup request with another protocol type than that of consumers, such as `connect`.
    pub(crate) fn is_of_worker(&self) -> bool {
        let protocol_type = self
            .view
            .cast::<JoinGroupRequest>()
            .and_then(|request| request.protocol_type());
        protocol_type.is_some_and(|name| !name.is_empty() && name != b"consumer")
    }

    /// Whether this is the JoinGroup request of a consumer that keeps partitions during the rebalance (KIP-429).
    pub(crate) fn owns_partitions(&self) -> bool {
        let subscription = self.view.find_nested::<ConsumerProtocolSubscription>();
        subscription.is_some_and(|subscription| subscription.owned_partitions().next().is_some())
    }

    /// Whether this is the commit of a consumer that uses `assign()`, and so is no member. It has the epoch -1, but with the
    /// consumer protocol, librdkafka sends a member id all the same.
    pub(crate) fn is_standalone_commit(&self) -> bool {
        let commit = self.view.cast::<OffsetCommitRequest>();
        commit.and_then(|commit| commit.generation_id_or_member_epoch()) == Some(-1)
    }

    /// Whether a static member leaves with the member epoch -2, which keeps its partitions for its return (KIP-848).
    pub fn is_temporary_leave(&self) -> bool {
        self.generation == Some(-2)
    }

    /// The assignment of each member. Empty unless this is the SyncGroup request of the group leader.
    pub(crate) fn proposed_assignments(&self, names: &NameTable) -> Vec<MemberAssignment<'a>> {
        let Some(request) = self.view.cast::<SyncGroupRequest>() else {
            return Vec::new();
        };
        let assignments = request.assignments().map(|member| MemberAssignment {
            member_id: member.member_id().unwrap_or_default(),
            partitions: classic_assignment(member.untyped(), member.assignment(), names),
        });
        assignments.collect()
    }

    /// The partitions that the leader of a consumer group assigns to all members together.
    ///
    /// Returns `None` unless this is the leader's SyncGroup request and every assignment in it can be read.
    pub(crate) fn assigned_partitions(&self, names: &NameTable) -> Option<HashSet<TopicPartition>> {
        let assignments = self.proposed_assignments(names);
        if assignments.is_empty() {
            return None;
        }
        let mut partitions = HashSet::default();
        for assignment in assignments {
            partitions.extend(assignment.partitions?.iter());
        }
        Some(partitions)
    }

    /// The assignor that a member asks the coordinator to use (`group.remote.assignor`), if the request names one.
    pub(crate) fn server_assignor(&self) -> Option<&'a [u8]> {
        self.view.cast::<ConsumerGroupHeartbeatRequest>()?.server_assignor()
    }

    /// The first assignors in a JoinGroup request, such as `range, cooperative-sticky`. Empty for other requests.
    pub(crate) fn assignors(&self) -> Vec<u8> {
        const MAX_ASSIGNORS: usize = 3;

        let Some(request) = self.view.cast::<JoinGroupRequest>() else {
            return Vec::new();
        };
        let protocols = request.protocols().take(MAX_ASSIGNORS);
        let names: Vec<&[u8]> = protocols.filter_map(|protocol| protocol.name()).collect();
        names.join(&b", "[..])
    }
}

/// The partitions of one member, as the leader of its group assigns them or the coordinator describes them.
#[derive(Clone, Debug)]
pub(crate) struct MemberAssignment<'a> {
    pub(crate) member_id: &'a [u8],
    /// The partitions, sorted; `None` if the assignment is not that of a consumer.
    pub(crate) partitions: Option<Arc<[TopicPartition]>>,
}

/// A member that leaves its group.
#[derive(Clone, Copy, Debug)]
pub struct LeavingMember<'a> {
    /// The member id in the request.
    pub member_id: &'a [u8],
    /// The `group.instance.id` of a static member.
    pub(crate) instance_id: Option<&'a [u8]>,
    /// The reason that the member gives (KIP-800), and its bytes in the PDU.
    pub(crate) reason: Option<(&'a [u8], ByteRange)>,
}

impl LeavingMember<'_> {
    /// The bytes of the reason, if it says that `poll()` was not called in time.
    pub fn poll_timeout_reason(&self) -> Option<ByteRange> {
        /// The wording of Apache Kafka's Java consumer.
        const PHRASE: &[u8] = b"poll timeout";
        let (reason, range) = self.reason?;
        if reason.windows(PHRASE.len()).any(|window| window == PHRASE) {
            Some(range)
        } else {
            None
        }
    }
}

/// The data that is kept of a member's request until its response arrives.
#[derive(Clone, Debug)]
pub struct PendingGroupRequest {
    /// The group id.
    pub group: Name,
    /// The member id; `None` if the client has none yet.
    pub member: Option<MemberId>,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<Name>,
    /// The assignors in a JoinGroup request, or the one that a heartbeat asks for.
    pub assignors: Option<Name>,
    /// The timeouts, which only a joining member sends.
    pub timeouts: MemberTimeouts,
    /// The topics that the member subscribes to, sorted, if the request lists them.
    pub(crate) subscription: Option<Arc<[Name]>>,
    /// The regular expression that the member subscribes to, if the request has one.
    pub(crate) pattern: Option<Name>,
    /// The generation or the member epoch; `None` unless it is positive.
    pub(crate) generation: Option<i32>,
    /// Whether the request joins the group.
    pub(crate) is_join: bool,
    /// The member's previous request, if it had been silent for its session timeout since.
    pub expired_after: Option<PduRef>,
    pub(crate) time: Timestamp,
}

/// A response of the coordinator to a member.
#[derive(Clone, Copy, Debug)]
pub struct GroupResponse<'a> {
    /// The error code, and its bytes in the PDU.
    pub error: (i64, ByteRange),
    /// The member id; empty if the response has none.
    pub(crate) member_id: &'a [u8],
    /// The generation of the group, or the member epoch; `None` unless it is positive.
    pub(crate) generation: Option<i64>,
    view: StructView<'a>,
    is_complete: bool,
}

impl<'a> GroupResponse<'a> {
    /// Reads a response. `is_complete` says whether it was decoded to its end. Returns `None` if it has no error code.
    pub fn read(view: StructView<'a>, is_complete: bool) -> Option<GroupResponse<'a>> {
        let response = AnyMessage::from(view);
        let error = match view.cast::<OffsetCommitResponse>() {
            // If the coordinator rejects a commit, every partition has the same error.
            Some(commit) => commit.topics().next()?.partitions().next()?.error_code_field()?,
            None => response.error_code_field()?,
        };
        let generation = response.generation_id().filter(|generation| *generation > 0);

        Some(GroupResponse {
            is_complete,
            error: (error.int()?, error.range()),
            member_id: response.member_id().unwrap_or_default(),
            generation: generation.map(i64::from),
            view,
        })
    }

    /// The ids of all members. Empty unless this is the JoinGroup response to the group leader.
    pub fn listed_members(&self) -> HashSet<MemberId> {
        // An incomplete response may list only some of the members.
        if !self.is_complete {
            return HashSet::default();
        }
        let Some(response) = self.view.cast::<JoinGroupResponse>() else {
            return HashSet::default();
        };
        let members = response.members().take(limits::GROUP_MEMBERS);
        members.filter_map(|member| MemberId::of(member.member_id()?)).collect()
    }

    /// Whether the response is incomplete, and of a type that can assign partitions.
    pub(crate) fn may_hide_assignment(&self) -> bool {
        let can_assign = matches!(
            Body::new(self.view),
            Body::SyncGroupResponse(_) | Body::ConsumerGroupHeartbeatResponse(_) | Body::ShareGroupHeartbeatResponse(_)
        );
        can_assign && !self.is_complete
    }

    /// The partitions that are assigned to the member, sorted. Returns `None` if the response has no such assignment, or
    /// is incomplete.
    pub fn assigned_partitions(&self, names: &NameTable) -> Option<Arc<[TopicPartition]>> {
        if !self.is_complete {
            return None;
        }
        match Body::new(self.view) {
            Body::SyncGroupResponse(response) => classic_assignment(self.view, response.assignment(), names),
            Body::ConsumerGroupHeartbeatResponse(response) => sorted_partitions(response.assignment()?.into(), names),
            Body::ShareGroupHeartbeatResponse(response) => sorted_partitions(response.assignment()?.into(), names),
            _ => None,
        }
    }

    /// The assignor that the coordinator has chosen. Returns `None` unless this is a JoinGroup response.
    pub(crate) fn assignor(&self) -> Option<&'a [u8]> {
        let response: JoinGroupResponse = self.view.cast()?;
        response.protocol_name().filter(|name| !name.is_empty())
    }

    /// The coordinator's message about missing source topics of a streams application, and its bytes in the PDU.
    ///
    /// Returns `None` if the response has no such status.
    pub fn missing_topics(&self) -> Option<(&'a [u8], ByteRange)> {
        const MISSING: i8 = streams_status("MISSING_SOURCE_TOPICS") as i8;
        let response: StreamsGroupHeartbeatResponse = self.view.cast()?;
        let status = response.status().find(|status| status.status_code() == Some(MISSING))?;
        let detail = status.status_detail_field()?;
        Some((detail.text()?, detail.range()))
    }
}

/// A group in a DescribeGroups or ConsumerGroupDescribe response.
#[derive(Clone, Debug)]
pub(crate) struct DescribedGroup<'a> {
    /// The group id.
    pub(crate) name: Name,
    /// The state, as Kafka's `GroupState` names it: `Stable`.
    pub(crate) state: &'a [u8],
    pub(crate) members: Vec<MemberAssignment<'a>>,
}

/// Reads the groups without an error in a DescribeGroups or ConsumerGroupDescribe response.
pub(crate) fn described_groups<'a>(response: GroupDescriptions<'a>, names: &NameTable) -> Vec<DescribedGroup<'a>> {
    let read_member = |member: group_descriptions::Member<'a>| MemberAssignment {
        member_id: member.member_id().unwrap_or_default(),
        partitions: described_assignment(member, names),
    };
    let read_group = |group: group_descriptions::Group<'a>| {
        Some(DescribedGroup {
            name: names.intern(NameKind::Group, group.group_id()?),
            state: group.group_state()?,
            members: group.members().map(read_member).collect(),
        })
    };
    let groups = response.groups().filter(|group| group.error_code() == Some(0));
    groups.filter_map(read_group).collect()
}

fn described_assignment(member: group_descriptions::Member, names: &NameTable) -> Option<Arc<[TopicPartition]>> {
    match member.cast::<consumer_group_describe_response::Member>() {
        Some(member) => sorted_partitions(member.assignment()?.into(), names),
        None => classic_assignment(member.untyped(), member.member_assignment(), names),
    }
}

/// Reads the consumer assignment in the field `bytes` of `parent`. Returns `None` if the field has other contents.
fn classic_assignment(
    parent: StructView,
    bytes: Option<FoundValue>,
    names: &NameTable,
) -> Option<Arc<[TopicPartition]>> {
    if bytes.is_some_and(|bytes| bytes.size() == 0) {
        return Some(Arc::default());
    }
    let assignment: ConsumerProtocolAssignment = parent.find_nested()?;
    sorted_partitions(assignment.into(), names)
}

/// Lists the partitions of all topics in an assignment.
fn sorted_partitions(assignment: PartitionAssignment, names: &NameTable) -> Option<Arc<[TopicPartition]>> {
    let mut all = Vec::new();
    for assigned in assignment.topic_partitions() {
        let id_or_name = assigned.topic_id_field().or(assigned.topic_field())?;
        let topic = resolve_topic(&id_or_name, names)?;
        for index in assigned.partitions() {
            all.push(TopicPartition {
                topic,
                partition: Some(index),
            });
        }
    }
    all.sort_unstable();
    all.dedup();
    Some(all.into())
}
