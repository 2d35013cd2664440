//! A message with everything that was read from it: the input of the checks and of the state updates.

use kraft_protocol::bytes::{ByteRange, StructView};
use kraft_protocol::schema::MessageSpec;
use kraft_protocol::util::{ConnectionId, Direction, Endpoint, Name, PduId, PduRef, Timestamp};

use super::admin::AdminRequest;
use super::client::ClientKey;
use super::errors::{ResponseErrors, TopicPartition};
use super::fetch::FetchedPartition;
use super::group::{GroupRequest, GroupResponse, PendingGroupRequest};
use super::log::LogUpdates;
use super::offsets::OffsetCommit;
use super::partitions::PartitionEntry;
use super::produce::ProduceInfo;
use super::quorum::{PendingQuorumRequest, QuorumMessage};
use super::registration::{HeartbeatRequest, HeartbeatResponse, Registration};
use super::sasl::SaslStep;
use super::versions::ApiVersions;
use crate::facts::ClusterName;

/// The content of a message that both the checks and the state need, read once for both.
#[derive(Clone, Debug)]
pub enum MessageContent<'a> {
    /// A message of any other type, or one of which too little was captured.
    Other,
    /// A BrokerRegistration request.
    Registration(Registration),
    /// A BrokerHeartbeat request.
    Heartbeat(HeartbeatRequest),
    /// A BrokerHeartbeat response.
    HeartbeatResponse(HeartbeatResponse),
    /// An ApiVersions response.
    ApiVersions(ApiVersions),
    /// A step of a SASL authentication.
    Sasl(SaslStep),
    /// A request of a group member to its coordinator.
    GroupRequest(GroupRequest<'a>),
    /// A response of a coordinator to a group member.
    GroupResponse(GroupResponse<'a>),
    /// The partitions in a Fetch response to a consumer.
    Fetched(Vec<FetchedPartition<'a>>),
}

/// The data that is kept of an OffsetCommit or TxnOffsetCommit request until its response arrives.
#[derive(Clone, Debug)]
pub struct PendingCommit {
    /// The offsets.
    pub(crate) commit: OffsetCommit,
    /// The membership data of an OffsetCommit request.
    pub member: Option<PendingGroupRequest>,
}

/// The content of a request that its response does not repeat.
#[derive(Clone, Debug, Default)]
pub enum RequestInfo {
    /// A request of which nothing is needed later.
    #[default]
    Other,
    /// A BrokerRegistration request.
    Registration(Registration),
    /// A BrokerHeartbeat request.
    Heartbeat(HeartbeatRequest),
    /// A request to the quorum.
    Quorum(PendingQuorumRequest),
    /// A request of a group member to its coordinator.
    Group(PendingGroupRequest),
    /// An offset commit.
    Commit(Box<PendingCommit>),
    /// A FindCoordinator or OffsetFetch request for this group or transactional id.
    Lookup(Name),
    /// A Produce request.
    Produce(ProduceInfo),
    /// A ListOffsets request for the high watermarks of these partitions, which are sorted.
    HighWatermarks(Box<[TopicPartition]>),
    /// A request of an admin client.
    Admin(Box<AdminRequest>),
    /// A DescribeLogDirs request for all partitions.
    AllLogDirs,
}

impl RequestInfo {
    /// Whether this is a request from a node of the cluster to a controller.
    pub const fn is_controller_request(&self) -> bool {
        matches!(
            self,
            RequestInfo::Registration(_) | RequestInfo::Heartbeat(_) | RequestInfo::Quorum(_)
        )
    }

    /// The request of a group member, including a commit; `None` for any other request.
    pub fn group_request(&self) -> Option<&PendingGroupRequest> {
        match self {
            RequestInfo::Group(request) => Some(request),
            RequestInfo::Commit(pending) => pending.member.as_ref(),
            _ => None,
        }
    }

    /// The request to the quorum; `None` for any other request.
    pub const fn quorum_request(&self) -> Option<&PendingQuorumRequest> {
        match self {
            RequestInfo::Quorum(request) => Some(request),
            _ => None,
        }
    }

    /// The request of an admin client; `None` for any other request.
    pub fn admin(&self) -> Option<&AdminRequest> {
        match self {
            RequestInfo::Admin(request) => Some(request),
            _ => None,
        }
    }

    /// The Produce request; `None` for any other request.
    pub const fn produce(&self) -> Option<&ProduceInfo> {
        match self {
            RequestInfo::Produce(request) => Some(request),
            _ => None,
        }
    }
}

/// A decoded message, its position in the capture, and its parties.
#[derive(Debug)]
pub struct Facts<'a> {
    /// The type of the message.
    pub kind: &'static MessageSpec,
    /// The fields of the message.
    pub message: StructView<'a>,
    /// The partitions in a Produce or Fetch message, or in a ShareFetch response.
    pub partitions: &'a [PartitionEntry<'a>],
    /// Whether the message is a request or a response.
    pub direction: Direction,
    /// The API version. If that is newer than the schema, this is the version whose layout was read.
    pub version: i16,
    /// The PDU that contains the message.
    pub id: PduId,
    /// The time of the frame that completes the PDU.
    pub now: Timestamp,
    /// The number of the frame that completes the PDU.
    pub frame: u32,
    /// The connection that carries the message.
    pub connection: ConnectionId,
    /// The sender of the request. Inside an Envelope, this is the original sender.
    pub client: ClientKey,
    /// The SASL user of the client, if it is known.
    pub user: Option<Name>,
    /// The address of the server.
    pub server: Endpoint,
    /// Whether client and server are on the same host.
    pub is_local: bool,
    /// Whether the message was decoded completely. If not, a missing field means nothing.
    pub is_complete: bool,
    /// Whether the message comes after its receiver has closed the connection, so that nobody reads it.
    pub is_too_late: bool,
    /// For a response: its request, if that was captured.
    pub request: Option<PduId>,
    /// For a response: the data that was kept of its request.
    pub request_info: &'a RequestInfo,
    /// Whether the message is inside an Envelope.
    pub is_forwarded: bool,
    /// The length of the PDU on the wire, in bytes.
    pub length: u32,
    /// For a response: the top-level error code, which is 0 for success, and its bytes in the PDU.
    pub error: Option<(i64, ByteRange)>,
    /// For a response to a client of brokers: its errors at any depth, and its throttle time.
    pub errors: &'a ResponseErrors<'a>,
    /// The correlation id in the header, if it is known.
    pub correlation_id: Option<i32>,
    /// The content that was read for the checks and the state.
    pub content: &'a MessageContent<'a>,
    /// For a response with the metadata log or a snapshot: what it adds.
    pub log: Option<&'a LogUpdates>,
    /// For a quorum message: its content, and the cluster of the quorum.
    pub quorum_message: Option<(&'a QuorumMessage<'a>, ClusterName)>,
}

impl Facts<'_> {
    /// A reference to the message, for citing it as evidence.
    pub const fn pdu_ref(&self) -> PduRef {
        PduRef {
            pdu: self.id,
            frame: self.frame,
            time: self.now,
        }
    }

    /// The top-level error code of a response, or `None` if the message has none.
    pub fn error_code(&self) -> Option<i64> {
        self.error.map(|(code, _)| code)
    }

    /// The bytes of the top-level error code, or the whole PDU if there is none.
    pub fn error_range(&self) -> ByteRange {
        self.error.map_or(ByteRange::WHOLE_PDU, |(_, range)| range)
    }

    /// The error code that decides about a whole request, and its bytes. A response of the quorum may have it in its only
    /// partition, and any other at the top level.
    pub fn main_error(&self) -> Option<(i64, ByteRange)> {
        match self.quorum_message {
            Some((message, _)) if self.direction == Direction::Response => Some((message.error, message.range)),
            _ => self.error,
        }
    }

    /// The cluster and the id of the broker in a BrokerRegistration or BrokerHeartbeat exchange; `None` for other APIs.
    pub fn broker(&self) -> Option<(ClusterName, i32)> {
        match (self.content, self.request_info) {
            (MessageContent::Registration(request), _) => Some((request.cluster(), request.broker)),
            (_, RequestInfo::Registration(request)) => Some((request.cluster(), request.broker)),
            (MessageContent::Heartbeat(request), _) | (_, RequestInfo::Heartbeat(request)) => {
                Some((request.cluster, request.broker))
            }
            _ => None,
        }
    }
}
