//! Reads the messages between a group coordinator and the members. No other module knows their fields.

use std::hash::BuildHasher;
use std::rc::Rc;

use foldhash::HashSet;
use foldhash::quality::FixedState;
use kraft_protocol::bytes::{ByteRange, StructView};
use kraft_protocol::schema::messages::*;
use kraft_protocol::schema::values::streams_status;
use kraft_protocol::schema::{self, MessageSpec, error_codes};
use kraft_protocol::util::{Name, NameKind, NameTable, TimeDelta, Timestamp};
use smallvec::SmallVec;

use super::client::intern_client_id;
use super::errors::TopicPartition;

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

/// The maximum number of members that are read per message.
const MAX_MEMBERS: usize = 10_000;

/// The ordinal of the topics in the assignment of a consumer.
const ASSIGNED_TOPICS: u16 = CONSUMER_PROTOCOL_ASSIGNMENT.ord("AssignedPartitions");
/// The ordinal of the partitions of such a topic.
const ASSIGNED_PARTITIONS: u16 = CONSUMER_PROTOCOL_ASSIGNMENT.ord("AssignedPartitions.AssignedPartition.Partitions");

/// Whether an API key belongs to one of the [`REQUESTS`] of group members.
pub fn is_member_api(key: i16) -> bool {
    schema::api(key).is_some_and(|api| REQUESTS.contains(&api.request.id))
}

/// The name of the group protocol with JoinGroup and SyncGroup, as in `group.protocol`.
pub const CLASSIC_PROTOCOL: &str = "classic";

/// The group protocol of one of the [`REQUESTS`] or [`RESPONSES`]. Returns `None` for a commit, which several protocols use.
pub fn protocol_of(message: &MessageSpec) -> Option<&'static str> {
    match message.key {
        key if key == OFFSET_COMMIT_REQUEST.key => None,
        key if key == CONSUMER_GROUP_HEARTBEAT_REQUEST.key => Some("consumer"),
        key if key == SHARE_GROUP_HEARTBEAT_REQUEST.key => Some("share"),
        key if key == STREAMS_GROUP_HEARTBEAT_REQUEST.key => Some("streams"),
        _ => Some(CLASSIC_PROTOCOL),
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
    fn read(message: &MessageSpec, view: &StructView) -> MemberAction {
        // In the protocol of KIP-848, the member epoch of a heartbeat determines the action.
        match schema::member_epoch_ord(message).and_then(|ord| view.int(ord)) {
            Some(0) => MemberAction::Join,
            Some(..0) => MemberAction::Leave,
            Some(_) => MemberAction::Stay,
            None if message.id == JOIN_GROUP_REQUEST.id => MemberAction::Join,
            None if message.id == LEAVE_GROUP_REQUEST.id => MemberAction::Leave,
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
    /// The id of the message type.
    message: u16,
    view: StructView<'a>,
}

impl<'a> GroupRequest<'a> {
    /// Reads a request. Returns `None` if it has no group id, as with a consumer that uses no group.
    pub fn read(message: &MessageSpec, view: &StructView<'a>) -> Option<GroupRequest<'a>> {
        let text = |ord: Option<u16>| view.text(ord?).filter(|text| !text.is_empty());
        let timeout = |ord: Option<u16>| {
            let millis = view.int(ord?).filter(|millis| *millis >= 0)?;
            Some(TimeDelta::from_millis(millis))
        };
        Some(GroupRequest {
            generation: schema::generation_ord(message).and_then(|ord| view.int(ord)?.try_into().ok()),
            group: text(schema::group_id_ord(message))?,
            member_id: text(schema::member_id_ord(message)).unwrap_or_default(),
            instance_id: text(schema::instance_id_ord(message)),
            action: MemberAction::read(message, view),
            timeouts: MemberTimeouts {
                session: timeout(schema::session_timeout_ord(message)),
                max_poll_interval: timeout(schema::rebalance_timeout_ord(message)),
            },
            message: message.id,
            view: *view,
        })
    }

    /// The fields of the request, or `None` if its type is not `message`.
    fn view_as(&self, message: u16) -> Option<StructView<'a>> {
        if self.message == message { Some(self.view) } else { None }
    }

    /// The members that leave the group with this request. An admin client may remove several at once.
    pub fn leaving_members(&self) -> SmallVec<[LeavingMember<'a>; 1]> {
        const MEMBERS: u16 = LEAVE_GROUP_REQUEST.ord("Members");
        const ID: u16 = LEAVE_GROUP_REQUEST.ord("Members.Member.MemberId");
        const INSTANCE_ID: u16 = LEAVE_GROUP_REQUEST.ord("Members.Member.GroupInstanceId");
        const REASON: u16 = LEAVE_GROUP_REQUEST.ord("Members.Member.Reason");

        let mut leaving = SmallVec::new();
        if self.action == MemberAction::Leave && !self.member_id.is_empty() {
            leaving.push(LeavingMember {
                member_id: self.member_id,
                instance_id: self.instance_id,
                reason: None,
            });
        }
        if let Some(view) = self.view_as(LEAVE_GROUP_REQUEST.id) {
            for member in view.structs(MEMBERS).take(MAX_MEMBERS) {
                let member_id = member.text(ID).unwrap_or_default();
                let reason = member
                    .find(REASON)
                    .and_then(|reason| Some((reason.text()?, reason.range())));
                leaving.push(LeavingMember {
                    member_id,
                    instance_id: member.text(INSTANCE_ID),
                    reason,
                });
            }
        }
        leaving
    }

    /// The topics that a consumer subscribes to. Returns `None` unless this is the JoinGroup request of a consumer.
    pub fn subscription(&self) -> Option<impl Iterator<Item = &'a [u8]>> {
        const TOPICS: u16 = CONSUMER_PROTOCOL_SUBSCRIPTION.ord("Topics");
        let view = self.view_as(JOIN_GROUP_REQUEST.id)?;
        let subscription = StructView::nested(view.events(), view.pdu(), CONSUMER_PROTOCOL_SUBSCRIPTION.id)?;
        Some(subscription.values(TOPICS).filter_map(|topic| topic.text()))
    }

    /// The subscription in a JoinGroup request or in a heartbeat, sorted.
    ///
    /// Returns `None` if the request has none, or if the coordinator resolves a regular expression for the member.
    pub fn subscribed_topics(&self, names: &NameTable) -> Option<Rc<[Name]>> {
        const CONSUMER_TOPICS: u16 = CONSUMER_GROUP_HEARTBEAT_REQUEST.ord("SubscribedTopicNames");
        const SHARE_TOPICS: u16 = SHARE_GROUP_HEARTBEAT_REQUEST.ord("SubscribedTopicNames");

        let intern = |topic| names.intern(NameKind::Topic, topic);
        let listed = |ord| self.view.values(ord).filter_map(|topic| topic.text()).map(intern);
        let mut topics: Vec<Name> = match self.message {
            id if id == CONSUMER_GROUP_HEARTBEAT_REQUEST.id => listed(CONSUMER_TOPICS).collect(),
            id if id == SHARE_GROUP_HEARTBEAT_REQUEST.id => listed(SHARE_TOPICS).collect(),
            _ => self.subscription()?.map(intern).collect(),
        };
        if topics.is_empty() && self.message != JOIN_GROUP_REQUEST.id {
            return None;
        }
        topics.sort_unstable();
        topics.dedup();
        Some(topics.into())
    }

    /// Whether this is the JoinGroup request of a consumer that keeps partitions during the rebalance (KIP-429).
    pub(crate) fn owns_partitions(&self) -> bool {
        const OWNED: u16 = CONSUMER_PROTOCOL_SUBSCRIPTION.ord("OwnedPartitions");
        let subscription = StructView::nested(self.view.events(), self.view.pdu(), CONSUMER_PROTOCOL_SUBSCRIPTION.id);
        subscription.is_some_and(|subscription| subscription.structs(OWNED).next().is_some())
    }

    /// Whether a static member leaves with the member epoch -2, which keeps its partitions for its return (KIP-848).
    pub fn is_temporary_leave(&self) -> bool {
        self.generation == Some(-2)
    }

    /// The assignment of each member. Empty unless this is the SyncGroup request of the group leader.
    pub(crate) fn proposed_assignments(&self, names: &NameTable) -> Vec<MemberAssignment<'a>> {
        const MEMBERS: u16 = SYNC_GROUP_REQUEST.ord("Assignments");
        const ID: u16 = SYNC_GROUP_REQUEST.ord("Assignments.Assignment.MemberId");
        const BYTES: u16 = SYNC_GROUP_REQUEST.ord("Assignments.Assignment.Assignment");

        let Some(view) = self.view_as(SYNC_GROUP_REQUEST.id) else {
            return Vec::new();
        };
        let read = |member: StructView<'a>| MemberAssignment {
            member_id: member.text(ID).unwrap_or_default(),
            partitions: classic_assignment(&member, BYTES, names),
        };
        view.structs(MEMBERS).map(read).collect()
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
        const ASSIGNOR: u16 = CONSUMER_GROUP_HEARTBEAT_REQUEST.ord("ServerAssignor");
        self.view_as(CONSUMER_GROUP_HEARTBEAT_REQUEST.id)?.text(ASSIGNOR)
    }

    /// The first assignors in a JoinGroup request, such as `range, cooperative-sticky`. Empty for other requests.
    pub(crate) fn assignors(&self) -> Vec<u8> {
        const PROTOCOLS: u16 = JOIN_GROUP_REQUEST.ord("Protocols");
        const NAME: u16 = JOIN_GROUP_REQUEST.ord("Protocols.Protocol.Name");
        const MAX_ASSIGNORS: usize = 3;

        let Some(view) = self.view_as(JOIN_GROUP_REQUEST.id) else {
            return Vec::new();
        };
        let protocols = view.structs(PROTOCOLS).take(MAX_ASSIGNORS);
        let names: Vec<&[u8]> = protocols.filter_map(|protocol| protocol.text(NAME)).collect();
        names.join(&b", "[..])
    }
}

/// The partitions of one member, as the leader of its group assigns them or the coordinator describes them.
#[derive(Clone, Debug)]
pub(crate) struct MemberAssignment<'a> {
    pub(crate) member_id: &'a [u8],
    /// The partitions, sorted; `None` if the assignment is not that of a consumer.
    pub(crate) partitions: Option<Rc<[TopicPartition]>>,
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
    pub(crate) subscription: Option<Rc<[Name]>>,
    /// The generation or the member epoch; `None` unless it is positive.
    pub(crate) generation: Option<i32>,
    /// Whether the request joins the group.
    pub(crate) is_join: bool,
    /// Whether the member had been silent for its session timeout before this request.
    pub had_session_expired: bool,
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
    pub fn read(message: &MessageSpec, view: &StructView<'a>, is_complete: bool) -> Option<GroupResponse<'a>> {
        const TOPICS: u16 = OFFSET_COMMIT_RESPONSE.ord("Topics");
        const PARTITIONS: u16 = OFFSET_COMMIT_RESPONSE.ord("Topics.Topic.Partitions");
        const PARTITION_ERROR: u16 = OFFSET_COMMIT_RESPONSE.ord("Topics.Topic.Partitions.Partition.ErrorCode");

        let error = match schema::error_code_ord(message) {
            Some(ord) => view.find(ord)?,
            None => {
                // If the coordinator rejects a commit, every partition has the same error.
                let topic = view.structs(TOPICS).next()?;
                topic.structs(PARTITIONS).next()?.find(PARTITION_ERROR)?
            }
        };
        let member_id = schema::member_id_ord(message).and_then(|ord| view.text(ord));
        let generation = schema::generation_ord(message).and_then(|ord| view.int(ord));

        Some(GroupResponse {
            is_complete,
            error: (error.int()?, error.range()),
            member_id: member_id.unwrap_or_default(),
            generation: generation.filter(|generation| *generation > 0),
            view: *view,
        })
    }

    /// The ids of all members. Empty unless this is the JoinGroup response to the group leader.
    pub fn listed_members(&self, message: &MessageSpec) -> HashSet<MemberId> {
        const MEMBERS: u16 = JOIN_GROUP_RESPONSE.ord("Members");
        const ID: u16 = JOIN_GROUP_RESPONSE.ord("Members.Member.MemberId");
        // A part of the list must not pass for all of it.
        if message.id != JOIN_GROUP_RESPONSE.id || !self.is_complete {
            return HashSet::default();
        }
        let members = self.view.structs(MEMBERS).take(MAX_MEMBERS);
        members.filter_map(|member| MemberId::of(member.text(ID)?)).collect()
    }

    /// The partitions that are assigned to the member, sorted. Returns `None` if the response has no such assignment.
    pub fn assigned_partitions(&self, message: &MessageSpec, names: &NameTable) -> Option<Rc<[TopicPartition]>> {
        const CLASSIC_ASSIGNMENT: u16 = SYNC_GROUP_RESPONSE.ord("Assignment");
        match message.id {
            id if id == SYNC_GROUP_RESPONSE.id => classic_assignment(&self.view, CLASSIC_ASSIGNMENT, names),
            id if id == CONSUMER_GROUP_HEARTBEAT_RESPONSE.id => CONSUMER_ASSIGNMENT.read(&self.view, names),
            id if id == SHARE_GROUP_HEARTBEAT_RESPONSE.id => SHARE_ASSIGNMENT.read(&self.view, names),
            _ => None,
        }
    }

    /// The assignor that the coordinator has chosen. Returns `None` unless this is a JoinGroup response.
    pub(crate) fn assignor(&self, message: &MessageSpec) -> Option<&'a [u8]> {
        const NAME: u16 = JOIN_GROUP_RESPONSE.ord("ProtocolName");
        if message.id != JOIN_GROUP_RESPONSE.id {
            return None;
        }
        self.view.text(NAME).filter(|name| !name.is_empty())
    }

    /// The coordinator's message about missing source topics of a streams application, and its bytes in the PDU.
    ///
    /// Returns `None` if the response has no such status.
    pub fn missing_topics(&self, message: &MessageSpec) -> Option<(&'a [u8], ByteRange)> {
        const STATUS: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("Status");
        const CODE: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("Status.GroupStatus.StatusCode");
        const DETAIL: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("Status.GroupStatus.StatusDetail");
        const MISSING: i64 = streams_status("MISSING_SOURCE_TOPICS");
        if message.id != STREAMS_GROUP_HEARTBEAT_RESPONSE.id {
            return None;
        }
        let status = self
            .view
            .structs(STATUS)
            .find(|status| status.int(CODE) == Some(MISSING))?;
        let detail = status.find(DETAIL)?;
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

/// Reads the groups without an error in a DescribeGroups response.
pub(crate) fn classic_descriptions<'a>(view: &StructView<'a>, names: &NameTable) -> Vec<DescribedGroup<'a>> {
    const FIELDS: DescriptionFields = DescriptionFields::of(&DESCRIBE_GROUPS_RESPONSE);
    const BYTES: u16 = DESCRIBE_GROUPS_RESPONSE.ord("Groups.Group.Members.Member.MemberAssignment");
    FIELDS.read(view, names, |member| classic_assignment(member, BYTES, names))
}

/// Reads the groups without an error in a ConsumerGroupDescribe response.
pub(crate) fn consumer_descriptions<'a>(view: &StructView<'a>, names: &NameTable) -> Vec<DescribedGroup<'a>> {
    const MESSAGE: &MessageSpec = &CONSUMER_GROUP_DESCRIBE_RESPONSE;
    const FIELDS: DescriptionFields = DescriptionFields::of(MESSAGE);
    const ASSIGNMENT: AssignmentFields = AssignmentFields {
        assignment: MESSAGE.ord("Groups.Group.Members.Member.Assignment"),
        topics: MESSAGE.ord("Groups.Group.Members.Member.Assignment.TopicPartitions"),
        topic_id: MESSAGE.ord("Groups.Group.Members.Member.Assignment.TopicPartitions.TopicPartition.TopicId"),
        partitions: MESSAGE.ord("Groups.Group.Members.Member.Assignment.TopicPartitions.TopicPartition.Partitions"),
    };
    FIELDS.read(view, names, |member| ASSIGNMENT.read(member, names))
}

/// The ordinals of the fields of a [`DescribedGroup`].
struct DescriptionFields {
    groups: u16,
    error: u16,
    group_id: u16,
    state: u16,
    members: u16,
    member_id: u16,
}

impl DescriptionFields {
    const fn of(message: &MessageSpec) -> DescriptionFields {
        DescriptionFields {
            groups: message.ord("Groups"),
            error: message.ord("Groups.Group.ErrorCode"),
            group_id: message.ord("Groups.Group.GroupId"),
            state: message.ord("Groups.Group.GroupState"),
            members: message.ord("Groups.Group.Members"),
            member_id: message.ord("Groups.Group.Members.Member.MemberId"),
        }
    }

    fn read<'a>(
        &self,
        response: &StructView<'a>,
        names: &NameTable,
        partitions_of: impl Fn(&StructView) -> Option<Rc<[TopicPartition]>>,
    ) -> Vec<DescribedGroup<'a>> {
        let read_member = |member: StructView<'a>| MemberAssignment {
            member_id: member.text(self.member_id).unwrap_or_default(),
            partitions: partitions_of(&member),
        };
        let read_group = |group: StructView<'a>| {
            Some(DescribedGroup {
                name: names.intern(NameKind::Group, group.text(self.group_id)?),
                state: group.text(self.state)?,
                members: group.structs(self.members).map(read_member).collect(),
            })
        };
        let groups = response.structs(self.groups);
        groups
            .filter(|group| group.int(self.error) == Some(0))
            .filter_map(read_group)
            .collect()
    }
}

/// Reads the consumer assignment in the field `bytes` of `parent`. Returns `None` if the field has other contents.
fn classic_assignment(parent: &StructView, bytes: u16, names: &NameTable) -> Option<Rc<[TopicPartition]>> {
    const TOPIC_NAME: u16 = CONSUMER_PROTOCOL_ASSIGNMENT.ord("AssignedPartitions.AssignedPartition.Topic");
    if parent.find(bytes).is_some_and(|bytes| bytes.size() == 0) {
        return Some(Rc::default());
    }
    let assignment = StructView::nested(parent.events(), parent.pdu(), CONSUMER_PROTOCOL_ASSIGNMENT.id)?;
    sorted_partitions(&assignment, ASSIGNED_TOPICS, ASSIGNED_PARTITIONS, |topic| {
        Some(names.intern(NameKind::Topic, topic.text(TOPIC_NAME)?))
    })
}

/// The ordinals of an assignment by topic id.
struct AssignmentFields {
    assignment: u16,
    topics: u16,
    topic_id: u16,
    partitions: u16,
}

const CONSUMER_ASSIGNMENT: AssignmentFields = AssignmentFields::of(&CONSUMER_GROUP_HEARTBEAT_RESPONSE);
const SHARE_ASSIGNMENT: AssignmentFields = AssignmentFields::of(&SHARE_GROUP_HEARTBEAT_RESPONSE);

impl AssignmentFields {
    const fn of(message: &MessageSpec) -> AssignmentFields {
        AssignmentFields {
            assignment: message.ord("Assignment"),
            topics: message.ord("Assignment.TopicPartitions"),
            topic_id: message.ord("Assignment.TopicPartitions.TopicPartition.TopicId"),
            partitions: message.ord("Assignment.TopicPartitions.TopicPartition.Partitions"),
        }
    }

    fn read(&self, response: &StructView, names: &NameTable) -> Option<Rc<[TopicPartition]>> {
        let assignment = response.nested_struct(self.assignment)?;
        sorted_partitions(&assignment, self.topics, self.partitions, |topic| {
            Some(names.topic_name_or_id(topic.uuid(self.topic_id)?))
        })
    }
}

/// Lists the partitions of all topics in an assignment. `topics` and `partitions` are the ordinals of the two arrays.
fn sorted_partitions(
    assignment: &StructView,
    topics: u16,
    partitions: u16,
    name_of: impl Fn(&StructView) -> Option<Name>,
) -> Option<Rc<[TopicPartition]>> {
    let mut all = Vec::new();
    for assigned in assignment.structs(topics) {
        let topic = name_of(&assigned)?;
        for index in assigned.values(partitions) {
            let partition = index.int().map(|index| index as i32);
            all.push(TopicPartition { topic, partition });
        }
    }
    all.sort_unstable();
    all.dedup();
    Some(all.into())
}
