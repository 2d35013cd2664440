//! A message with everything that was read of it: the input of rules, and of updates of the state.

use super::client::ClientKey;
use super::errors::ResponseErrors;
use super::fetch::FetchedPartition;
use super::group::{GroupRequest, GroupResponse, PendingGroupRequest};
use super::log::LogEntry;
use super::offsets::OffsetCommit;
use super::produce::ProduceInfo;
use super::quorum::{PendingQuorumRequest, QuorumMessage};
use super::registration::{HeartbeatRequest, HeartbeatResponse, Registration};
use super::sasl::SaslStep;
use super::versions::ApiVersions;
use crate::bytes::name::{Endpoint, Name};
use crate::bytes::pdu::{ConnectionId, PduId, PduRef};
use crate::bytes::tape::{ByteRange, StructView};
use crate::bytes::time::Timestamp;
use crate::schema::{Direction, MessageSpec};

/// What a message says, if both rules and the state need it.
#[derive(Clone, Debug)]
pub(crate) enum MessageContent<'a> {
    /// Nothing of that kind.
    Other,
    /// A broker wants to be registered.
    Registration(Registration),
    /// A broker sends a heartbeat.
    Heartbeat(HeartbeatRequest),
    /// A controller answers a heartbeat.
    HeartbeatResponse(HeartbeatResponse),
    /// A server says which APIs it supports.
    ApiVersions(ApiVersions),
    /// A step of a SASL login.
    Sasl(SaslStep),
    /// A request of a member to its group.
    GroupRequest(GroupRequest<'a>),
    /// The answer of the group.
    GroupResponse(GroupResponse<'a>),
    /// What a Fetch response brings to a consumer.
    Fetched(Vec<FetchedPartition<'a>>),
}

/// What a request asks for, as far as its response does not repeat it.
#[derive(Clone, Debug, Default)]
pub(crate) enum RequestInfo {
    /// Nothing that is needed later.
    #[default]
    Other,
    /// A registration.
    Registration(Box<Registration>),
    /// A heartbeat of a broker.
    Heartbeat(HeartbeatRequest),
    /// A request to the quorum.
    Quorum(PendingQuorumRequest),
    /// A request of a member to its group.
    Group(PendingGroupRequest),
    /// Offsets are committed, maybe by a member.
    Commit(Box<(OffsetCommit, Option<PendingGroupRequest>)>),
    /// The coordinator or the offsets of this group, or the coordinator of this transactional id.
    Lookup(Name),
    /// Records are written.
    Produce(ProduceInfo),
}

impl RequestInfo {
    /// Whether a node of the cluster asks a controller.
    pub(crate) const fn is_controller_request(&self) -> bool {
        matches!(
            self,
            RequestInfo::Registration(_) | RequestInfo::Heartbeat(_) | RequestInfo::Quorum(_)
        )
    }

    /// The request of a member, if it is one.
    pub(crate) fn group_request(&self) -> Option<&PendingGroupRequest> {
        match self {
            RequestInfo::Group(member) => Some(member),
            RequestInfo::Commit(commit) => commit.1.as_ref(),
            _ => None,
        }
    }

    /// The request to the quorum, if it is one.
    pub(crate) const fn quorum_request(&self) -> Option<&PendingQuorumRequest> {
        if let RequestInfo::Quorum(question) = self {
            Some(question)
        } else {
            None
        }
    }

    /// How records are sent, if it is a Produce request.
    pub(crate) const fn produce(&self) -> Option<&ProduceInfo> {
        if let RequestInfo::Produce(sending) = self {
            Some(sending)
        } else {
            None
        }
    }
}

/// A message and its position.
#[derive(Debug)]
pub(crate) struct Facts<'a> {
    /// The type of the message.
    pub(crate) kind: &'static MessageSpec,
    /// Its fields.
    pub(crate) message: StructView<'a>,
    /// Whether it is a request or a response.
    pub(crate) direction: Direction,
    /// Its version.
    pub(crate) version: i16,
    /// The PDU.
    pub(crate) id: PduId,
    /// The time at which it was complete.
    pub(crate) now: Timestamp,
    /// Its frame.
    pub(crate) frame: u32,
    /// Its connection.
    pub(crate) connection: ConnectionId,
    /// Who sends the request. Inside an Envelope, the id is that of the client for which a broker forwards it.
    pub(crate) client: ClientKey,
    /// The SASL user of that client, if it is known.
    pub(crate) user: Option<Name>,
    /// The server.
    pub(crate) server: Endpoint,
    /// Whether client and server are on the same machine.
    pub(crate) is_local: bool,
    /// Whether the message was decoded completely. If not, a missing field means nothing.
    pub(crate) is_complete: bool,
    /// The request of a response.
    pub(crate) request: Option<PduId>,
    /// What that has asked for.
    pub(crate) request_info: &'a RequestInfo,
    /// The error code of a response and its place. 0 means that there was no error.
    pub(crate) error: Option<(i64, ByteRange)>,
    /// What a response refuses to a client of brokers.
    pub(crate) errors: &'a ResponseErrors<'a>,
    /// The correlation id of a request.
    pub(crate) correlation_id: Option<i32>,
    /// What it says.
    pub(crate) content: &'a MessageContent<'a>,
    /// The metadata records in it.
    pub(crate) log: &'a [LogEntry],
    /// What it says about the quorum, and the cluster of the quorum.
    pub(crate) quorum_message: Option<(&'a QuorumMessage<'a>, Name)>,
}

impl Facts<'_> {
    /// The message as evidence.
    pub(crate) const fn pdu_ref(&self) -> PduRef {
        PduRef {
            pdu: self.id,
            frame: self.frame,
            time: self.now,
        }
    }

    /// The error code of a response.
    pub(crate) fn error_code(&self) -> Option<i64> {
        self.error.map(|(code, _)| code)
    }

    /// The place of the error code.
    pub(crate) fn error_place(&self) -> ByteRange {
        self.error.map_or(ByteRange::WHOLE_PDU, |(_, place)| place)
    }

    /// The cluster and the id of the broker that registers or sends a heartbeat.
    pub(crate) fn broker(&self) -> Option<(Name, i32)> {
        match (self.content, self.request_info) {
            (MessageContent::Registration(asked), _) => Some((asked.cluster, asked.broker)),
            (_, RequestInfo::Registration(asked)) => Some((asked.cluster, asked.broker)),
            (MessageContent::Heartbeat(beat), _) | (_, RequestInfo::Heartbeat(beat)) => {
                Some((beat.cluster, beat.broker))
            }
            _ => None,
        }
    }
}
