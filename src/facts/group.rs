//! Reads the messages between a group and its members. Only this file knows their fields.

use std::hash::BuildHasher;

use foldhash::HashSet;
use foldhash::quality::FixedState;

use super::errors::TopicPartition;
use crate::bytes::name::{Name, NameKind, NameTable};
use crate::bytes::tape::{ByteRange, StructView};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::schema::error_codes;
use crate::schema::messages::*;
use crate::schema::values::streams_status;
use crate::schema::{self, MessageSpec};

/// The requests of members.
pub(crate) const REQUESTS: &[u16] = &[
    JOIN_GROUP_REQUEST.id,
    SYNC_GROUP_REQUEST.id,
    HEARTBEAT_REQUEST.id,
    LEAVE_GROUP_REQUEST.id,
    OFFSET_COMMIT_REQUEST.id,
    CONSUMER_GROUP_HEARTBEAT_REQUEST.id,
    STREAMS_GROUP_HEARTBEAT_REQUEST.id,
    SHARE_GROUP_HEARTBEAT_REQUEST.id,
];
/// The responses to them.
pub(crate) const RESPONSES: &[u16] = &[
    JOIN_GROUP_RESPONSE.id,
    SYNC_GROUP_RESPONSE.id,
    HEARTBEAT_RESPONSE.id,
    LEAVE_GROUP_RESPONSE.id,
    OFFSET_COMMIT_RESPONSE.id,
    CONSUMER_GROUP_HEARTBEAT_RESPONSE.id,
    STREAMS_GROUP_HEARTBEAT_RESPONSE.id,
    SHARE_GROUP_HEARTBEAT_RESPONSE.id,
];

/// Whether the requests of an API are those of members.
pub(crate) fn is_member_api(key: i16) -> bool {
    schema::api(key).is_some_and(|api| REQUESTS.contains(&api.request.id))
}

/// The maximum number of members that are read per message.
const MOST_MEMBERS: usize = 10_000;

/// Where the assignment of a consumer has its topics, and the partitions of each.
const ASSIGNED: [u16; 2] = [
    CONSUMER_PROTOCOL_ASSIGNMENT.ord("AssignedPartitions"),
    CONSUMER_PROTOCOL_ASSIGNMENT.ord("AssignedPartitions.AssignedPartition.Partitions"),
];

/// What a member wants of its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberAction {
    /// To join it, or to join it again because partitions are distributed anew.
    Join,
    /// To stay.
    Stay,
    /// To leave.
    Leave,
}

/// A request of a member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupRequest<'a> {
    /// The name of the group.
    pub(crate) group: &'a [u8],
    /// The id of the member; empty if it has none yet.
    pub(crate) member_id: &'a [u8],
    /// Its `group.instance.id`.
    pub(crate) instance_id: Option<&'a [u8]>,
    /// What it wants.
    pub(crate) action: MemberAction,
    /// Its limits, if it joins.
    pub(crate) timeouts: MemberTimeouts,
    message: u16,
    view: StructView<'a>,
}

/// A member that leaves.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeavingMember<'a> {
    /// Its id.
    pub(crate) member_id: &'a [u8],
    /// Why it leaves, and the place of this text.
    pub(crate) reason: Option<(&'a [u8], ByteRange)>,
}

impl<'a> GroupRequest<'a> {
    /// Reads a request. A consumer without a group has none.
    pub(crate) fn read(message: &MessageSpec, view: &StructView<'a>) -> Option<GroupRequest<'a>> {
        let text = |name| view.text(message.top_level(name)?).filter(|text| !text.is_empty());
        let limit = |name| {
            view.int(message.top_level(name)?)
                .filter(|ms| *ms >= 0)
                .map(TimeDelta::from_millis)
        };
        // In the new protocol (KIP-848), the epoch says it.
        let epoch = message.top_level("MemberEpoch").and_then(|epoch| view.int(epoch));
        let wish = match epoch {
            Some(0) => MemberAction::Join,
            Some(..0) => MemberAction::Leave,
            Some(_) => MemberAction::Stay,
            None if message.id == JOIN_GROUP_REQUEST.id => MemberAction::Join,
            None if message.id == LEAVE_GROUP_REQUEST.id => MemberAction::Leave,
            None => MemberAction::Stay,
        };
        Some(GroupRequest {
            group: text("GroupId")?,
            member_id: text("MemberId").unwrap_or_default(),
            instance_id: text("GroupInstanceId").or_else(|| text("InstanceId")),
            action: wish,
            timeouts: MemberTimeouts {
                session: limit("SessionTimeoutMs"),
                max_poll_interval: limit("RebalanceTimeoutMs"),
            },
            message: message.id,
            view: *view,
        })
    }

    /// The message, if it is of this type.
    fn as_a(&self, message: u16) -> impl Iterator<Item = StructView<'a>> {
        (self.message == message).then_some(self.view).into_iter()
    }

    /// The members that leave. An administrator may remove several at once.
    pub(crate) fn leaving_members(&self) -> impl Iterator<Item = LeavingMember<'a>> {
        const MEMBERS: u16 = LEAVE_GROUP_REQUEST.ord("Members");
        const ID: u16 = LEAVE_GROUP_REQUEST.ord("Members.Member.MemberId");
        const REASON: u16 = LEAVE_GROUP_REQUEST.ord("Members.Member.Reason");
        let itself = (self.action == MemberAction::Leave && !self.member_id.is_empty()).then_some(self.member_id);
        let itself = itself.map(|member| LeavingMember {
            member_id: member,
            reason: None,
        });
        let listed = self
            .as_a(LEAVE_GROUP_REQUEST.id)
            .flat_map(|view| view.structs(MEMBERS))
            .take(MOST_MEMBERS);
        itself.into_iter().chain(listed.map(|member| {
            let reason = member
                .find(REASON)
                .and_then(|reason| Some((reason.text()?, reason.range())));
            LeavingMember {
                member_id: member.text(ID).unwrap_or_default(),
                reason,
            }
        }))
    }

    /// The topics that a consumer subscribes to, if it joins.
    pub(crate) fn subscription(&self) -> impl Iterator<Item = &'a [u8]> {
        let inside =
            |view: StructView<'a>| StructView::nested(view.events(), view.pdu(), CONSUMER_PROTOCOL_SUBSCRIPTION.id);
        let topics = self
            .as_a(JOIN_GROUP_REQUEST.id)
            .filter_map(inside)
            .flat_map(|view| view.values(const { CONSUMER_PROTOCOL_SUBSCRIPTION.ord("Topics") }));
        topics.filter_map(|topic| topic.text())
    }

    /// The partitions that the leader of a group of consumers gives to all members. `None` if one assignment cannot be read.
    pub(crate) fn assigned_partitions(&self, names: &NameTable) -> Option<HashSet<TopicPartition>> {
        const BYTES: u16 = SYNC_GROUP_REQUEST.ord("Assignments.Assignment.Assignment");
        const TOPIC: u16 = CONSUMER_PROTOCOL_ASSIGNMENT.ord("AssignedPartitions.AssignedPartition.Topic");
        let view = self.as_a(SYNC_GROUP_REQUEST.id).next()?;
        let members = view.structs(const { SYNC_GROUP_REQUEST.ord("Assignments") });
        let mut all = HashSet::default();
        members.clone().next()?;
        for member in members.filter(|member| member.find(BYTES).is_none_or(|bytes| bytes.size() > 0)) {
            for of in
                StructView::nested(member.events(), member.pdu(), CONSUMER_PROTOCOL_ASSIGNMENT.id)?.structs(ASSIGNED[0])
            {
                let topic = names.intern(NameKind::Topic, of.text(TOPIC)?);
                all.extend(of.values(ASSIGNED[1]).map(|number| TopicPartition {
                    topic,
                    partition: number.int().map(|number| number as i32),
                }));
            }
        }
        Some(all)
    }

    /// The assignors that the member supports, if it joins: `range, cooperative-sticky`.
    pub(crate) fn assignors(&self) -> Vec<u8> {
        const PROTOCOLS: u16 = JOIN_GROUP_REQUEST.ord("Protocols");
        const NAME: u16 = JOIN_GROUP_REQUEST.ord("Protocols.Protocol.Name");
        const MOST: usize = 3;
        let protocols = self
            .as_a(JOIN_GROUP_REQUEST.id)
            .flat_map(|view| view.structs(PROTOCOLS));
        let names = protocols.take(MOST).filter_map(|protocol| protocol.text(NAME));
        names.collect::<Vec<_>>().join(&b", "[..])
    }
}

impl LeavingMember<'_> {
    /// Whether it leaves because `poll()` was not called in time. These are the words of Kafka's own consumer.
    pub(crate) fn poll_timeout_reason(&self) -> Option<ByteRange> {
        const WORDS: &[u8] = b"poll timeout";
        let (reason, place) = self.reason?;
        reason.windows(WORDS.len()).any(|words| words == WORDS).then_some(place)
    }
}

/// The response to a member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupResponse<'a> {
    /// The error code and its place.
    pub(crate) error: (i64, ByteRange),
    /// The id of the member, if the response says it.
    pub(crate) member_id: &'a [u8],
    /// The generation of the group, or the epoch of the member.
    pub(crate) generation: Option<i64>,
    view: StructView<'a>,
}

impl<'a> GroupResponse<'a> {
    /// Reads a response; `None` if it has no error code.
    pub(crate) fn read(message: &MessageSpec, view: &StructView<'a>) -> Option<GroupResponse<'a>> {
        const TOPICS: u16 = OFFSET_COMMIT_RESPONSE.ord("Topics");
        const PARTITIONS: u16 = OFFSET_COMMIT_RESPONSE.ord("Topics.Topic.Partitions");
        const ERROR: u16 = OFFSET_COMMIT_RESPONSE.ord("Topics.Topic.Partitions.Partition.ErrorCode");
        let error = match message.top_level("ErrorCode") {
            Some(error) => view.find(error),
            // If the group refuses a commit, each partition has the same error.
            None => view
                .structs(TOPICS)
                .next()
                .and_then(|topic| topic.structs(PARTITIONS).next()?.find(ERROR)),
        };
        let generation = message
            .top_level("GenerationId")
            .or_else(|| message.top_level("MemberEpoch"));
        Some(GroupResponse {
            error: error.and_then(|error| Some((error.int()?, error.range())))?,
            member_id: message
                .top_level("MemberId")
                .and_then(|member| view.text(member))
                .unwrap_or_default(),
            generation: generation
                .and_then(|generation| view.int(generation))
                .filter(|generation| *generation > 0),
            view: *view,
        })
    }

    /// The ids of all members. Only the leader of a group gets this list.
    pub(crate) fn listed_members(&self, message: &MessageSpec) -> HashSet<MemberId> {
        const MEMBERS: u16 = JOIN_GROUP_RESPONSE.ord("Members");
        const ID: u16 = JOIN_GROUP_RESPONSE.ord("Members.Member.MemberId");
        let view = Some(self.view).filter(|_| message.id == JOIN_GROUP_RESPONSE.id);
        let members = view
            .into_iter()
            .flat_map(|view| view.structs(MEMBERS))
            .take(MOST_MEMBERS);
        members.filter_map(|member| MemberId::of(member.text(ID)?)).collect()
    }

    /// The number of partitions that the member gets, if the response says so. Only those of consumers are known.
    pub(crate) fn assigned_partition_count(&self, message: &MessageSpec) -> Option<u32> {
        const NEW: [u16; 2] = [
            CONSUMER_GROUP_HEARTBEAT_RESPONSE.ord("Assignment.TopicPartitions"),
            CONSUMER_GROUP_HEARTBEAT_RESPONSE.ord("Assignment.TopicPartitions.TopicPartition.Partitions"),
        ];
        const BYTES: u16 = SYNC_GROUP_RESPONSE.ord("Assignment");
        let view = self.view;
        let (assignment, [topics, partitions]) = match message.id {
            id if id == SYNC_GROUP_RESPONSE.id && view.find(BYTES).is_some_and(|bytes| bytes.size() == 0) => {
                return Some(0);
            }
            id if id == SYNC_GROUP_RESPONSE.id => (
                StructView::nested(view.events(), view.pdu(), CONSUMER_PROTOCOL_ASSIGNMENT.id)?,
                ASSIGNED,
            ),
            id if id == CONSUMER_GROUP_HEARTBEAT_RESPONSE.id => (
                view.nested_struct(const { CONSUMER_GROUP_HEARTBEAT_RESPONSE.ord("Assignment") })?,
                NEW,
            ),
            _ => return None,
        };
        Some(
            assignment
                .structs(topics)
                .filter_map(|topic| topic.count(partitions))
                .fold(0, |all, (count, _)| all.saturating_add(count)),
        )
    }

    /// The server's words about source topics that a streams application lacks, and their place.
    pub(crate) fn missing_topics(&self, message: &MessageSpec) -> Option<(&'a [u8], ByteRange)> {
        const STATUS: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("Status");
        const CODE: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("Status.GroupStatus.StatusCode");
        const DETAIL: u16 = STREAMS_GROUP_HEARTBEAT_RESPONSE.ord("Status.GroupStatus.StatusDetail");
        const MISSING: i64 = streams_status("MISSING_SOURCE_TOPICS");
        let view = Some(self.view).filter(|_| message.id == STREAMS_GROUP_HEARTBEAT_RESPONSE.id)?;
        let status = view.structs(STATUS).find(|status| status.int(CODE) == Some(MISSING))?;
        let detail = status.find(DETAIL)?;
        Some((detail.text()?, detail.range()))
    }
}

/// The group distributes its partitions anew, and the member has to join again.
pub(crate) const REBALANCE_IN_PROGRESS: i64 = error_codes::code("REBALANCE_IN_PROGRESS");
/// The group does not know the member, or no longer.
pub(crate) const UNKNOWN_MEMBER_ERRORS: [i64; 2] = [
    error_codes::code("UNKNOWN_MEMBER_ID"),
    error_codes::code("FENCED_MEMBER_EPOCH"),
];
/// Another member has the same `group.instance.id`.
pub(crate) const DUPLICATE_INSTANCE_ERRORS: [i64; 2] = [
    error_codes::code("FENCED_INSTANCE_ID"),
    error_codes::code("UNRELEASED_INSTANCE_ID"),
];

/// The id of a member, as a hash: ids are long and random, and nobody needs to read them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MemberId(u64);

/// How long a member may be silent, as far as its messages say so.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemberTimeouts {
    /// Without heartbeats.
    pub(crate) session: Option<TimeDelta>,
    /// Between two calls of `poll()`.
    pub(crate) max_poll_interval: Option<TimeDelta>,
}

impl MemberId {
    /// The id of a member; `None` if it has none yet.
    pub(crate) fn of(member: &[u8]) -> Option<MemberId> {
        (!member.is_empty()).then(|| MemberId(FixedState::default().hash_one(member)))
    }
}

/// What is kept of a request of a member until its response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingGroupRequest {
    /// The group.
    pub(crate) group: Name,
    /// The member, if it has an id already.
    pub(crate) member: Option<MemberId>,
    /// Its `group.instance.id`.
    pub(crate) instance_id: Option<Name>,
    /// The assignors that it supports, if it joins.
    pub(crate) assignors: Option<Name>,
    /// Its limits, if it joins.
    pub(crate) timeouts: MemberTimeouts,
    /// Whether it joins.
    pub(crate) is_join: bool,
    /// Whether it was silent for too long before.
    pub(crate) had_session_expired: bool,
    /// The time of the request.
    pub(crate) time: Timestamp,
}

impl MemberTimeouts {
    /// The time without heartbeats, or else Kafka's default of `session.timeout.ms` and `group.consumer.session.timeout.ms`.
    pub(crate) fn session(&self) -> TimeDelta {
        self.session.unwrap_or(TimeDelta::from_secs(45))
    }

    /// The time between two calls of `poll()`, or else Kafka's default of `max.poll.interval.ms`.
    pub(crate) fn max_poll_interval(&self) -> TimeDelta {
        self.max_poll_interval.unwrap_or(TimeDelta::from_secs(300))
    }
}
