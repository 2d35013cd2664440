//! The common form of the requests and responses of the quorum.

use kraft_protocol::bytes::{ByteRange, StructView};
use kraft_protocol::decode::{METADATA_TOPIC, METADATA_TOPIC_ID};
use kraft_protocol::schema::error_codes;
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable};
use kraft_protocol::views::{Array, TopicView, View};

use crate::facts::registration::first_listener;

/// The error codes after which a node carries on: the leader is changing, or the node has to fetch something else.
const RETRIABLE_ERRORS: [i64; 9] = [
    error_codes::code("NONE"),
    error_codes::code("NOT_LEADER_OR_FOLLOWER"),
    error_codes::code("REQUEST_TIMED_OUT"),
    error_codes::code("BROKER_NOT_AVAILABLE"),
    error_codes::code("FENCED_LEADER_EPOCH"),
    error_codes::code("UNKNOWN_LEADER_EPOCH"),
    error_codes::code("SNAPSHOT_NOT_FOUND"),
    error_codes::code("OFFSET_OUT_OF_RANGE"),
    error_codes::code("POSITION_OUT_OF_RANGE"),
];

/// A request or response of the quorum.
#[derive(Clone, Copy, Debug)]
pub struct QuorumMessage<'a> {
    /// The type of the message, with the fields that are specific to it.
    pub content: QuorumContent,
    /// The cluster id in a request, unless it is empty.
    pub(crate) cluster: Option<&'a [u8]>,
    /// The leader and epoch according to the message.
    pub leader: Option<LeaderAndEpoch>,
    /// The top-level error code of a response if it is not 0, or else that of its partition. 0 for a request.
    pub error: i64,
    /// The bytes of that error code in the PDU.
    pub range: ByteRange,
    /// The leader epoch that the sender of a request knows. `None` in a response.
    pub(super) epoch: Option<i32>,
    /// The directory id of the voter that a request is addressed to or changes. `None` in a response.
    pub(super) directory: Option<[u8; 16]>,
}

impl QuorumMessage<'_> {
    /// The `node.id` of the leader that the message names, or `None` if it names none.
    pub fn leader_id(&self) -> Option<i32> {
        self.leader?.node
    }

    /// Whether the error of a response rejects the requesting node, and not just this request.
    pub(crate) fn rejects_node(&self) -> bool {
        !RETRIABLE_ERRORS.contains(&self.error)
    }

    /// The data to keep of a request until its response arrives.
    pub(crate) fn to_pending(self, request: StructView, names: &NameTable) -> PendingQuorumRequest {
        let voter = self.content.voter().filter(|id| *id >= 0);
        PendingQuorumRequest {
            content: Some(self.content),
            node: self.content.sender(self.leader).filter(|id| *id >= 0),
            cluster: self.cluster.map(|id| names.intern(NameKind::Cluster, id)),
            epoch: self.epoch.map(i64::from),
            voter: voter.map(|id| (id, self.directory)),
            listener: request.cast().and_then(|request| first_listener(request, names)),
        }
    }
}

/// The leader of the quorum, according to the sender of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderAndEpoch {
    /// The `node.id` of the leader; `None` if the sender knows no leader.
    pub node: Option<i32>,
    /// The leader epoch.
    pub epoch: i32,
}

impl LeaderAndEpoch {
    /// Returns `None` if the epoch is missing or negative.
    pub(super) fn new(id: Option<i32>, epoch: Option<i32>) -> Option<LeaderAndEpoch> {
        Some(LeaderAndEpoch {
            node: node_id(id),
            epoch: epoch.filter(|epoch| *epoch >= 0)?,
        })
    }
}

/// The type of a quorum message, with the fields that are specific to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumContent {
    /// A Vote request, with which a node asks for a vote.
    VoteRequest(Vote),
    /// The response to a Vote request.
    VoteResponse {
        /// Whether the vote is granted.
        granted: bool,
    },
    /// A BeginQuorumEpoch request, with which a new leader informs a voter.
    BeginEpoch {
        /// The voter that the request is addressed to (from v1 on).
        voter: Option<i32>,
    },
    /// An EndQuorumEpoch request, with which a leader resigns.
    EndEpoch,
    /// A BeginQuorumEpoch or EndQuorumEpoch response, which only names the leader.
    EpochResponse,
    /// A response that has an error, but not the partition of the metadata log.
    Rejected,
    /// A Fetch request for the metadata log.
    FetchRequest {
        /// The fetching node; `None` for an ordinary consumer.
        replica: Option<i32>,
        /// The fetch offset.
        offset: i64,
        /// The leader epoch that the node knows; -1 if it knows none.
        epoch: i32,
    },
    /// A Fetch response for the metadata log.
    FetchResponse {
        /// The high watermark; -1 if it is unknown.
        end: i64,
    },
    /// A FetchSnapshot request for one chunk of a snapshot.
    SnapshotRequest {
        /// The fetching node.
        replica: Option<i32>,
        /// The end offset of the snapshot.
        end: i64,
        /// The position of the chunk in the snapshot, in bytes.
        position: i64,
    },
    /// A FetchSnapshot response with one chunk.
    SnapshotResponse {
        /// The position of the end of the chunk, in bytes.
        read: i64,
        /// The size of the snapshot, in bytes.
        size: i64,
    },
    /// A DescribeQuorum response.
    DescribeResponse {
        /// The high watermark.
        end: i64,
    },
    /// An AddRaftVoter, RemoveRaftVoter or UpdateRaftVoter request, with the id of the voter.
    VoterChangeRequest(VoterChange, i32),
    /// An AddRaftVoter, RemoveRaftVoter or UpdateRaftVoter response.
    VoterChangeResponse(VoterChange),
    /// A ControllerRegistration request.
    RegistrationRequest {
        /// The `node.id` of the controller.
        controller: i32,
    },
    /// A ControllerRegistration response.
    RegistrationResponse,
}

impl QuorumContent {
    /// The node that has sent a request, or `None` if the message does not name it. `leader` is the leader in the
    /// message.
    pub fn sender(self, leader: Option<LeaderAndEpoch>) -> Option<i32> {
        match self {
            QuorumContent::VoteRequest(vote) => Some(vote.candidate),
            QuorumContent::BeginEpoch { .. } | QuorumContent::EndEpoch => leader?.node,
            QuorumContent::FetchRequest { replica, .. } | QuorumContent::SnapshotRequest { replica, .. } => replica,
            QuorumContent::RegistrationRequest { controller } => Some(controller),
            // An administrator adds and removes voters. Each voter updates its own entry.
            QuorumContent::VoterChangeRequest(VoterChange::Update, voter) => Some(voter),
            _ => None,
        }
    }

    /// The voter that a request is addressed to or that it changes, or `None` if the message names none.
    pub(crate) fn voter(self) -> Option<i32> {
        match self {
            QuorumContent::VoteRequest(vote) => vote.voter,
            QuorumContent::BeginEpoch { voter } => voter,
            QuorumContent::VoterChangeRequest(_, voter) => Some(voter),
            _ => None,
        }
    }

    /// Whether this is a Fetch or FetchSnapshot response. Only the leader sends one without an error.
    pub(crate) fn is_log_response(self) -> bool {
        matches!(
            self,
            QuorumContent::FetchResponse { .. } | QuorumContent::SnapshotResponse { .. }
        )
    }
}

/// The type of a change of the voters (KIP-853).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum VoterChange {
    /// A voter is added.
    Add,
    /// A voter is removed.
    Remove,
    /// The endpoints or versions of a voter change.
    Update,
}

/// The content of a Vote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    /// The `node.id` of the candidate.
    pub candidate: i32,
    /// The epoch. For a pre-vote this is the current epoch, otherwise the new one.
    pub epoch: i32,
    /// The voter that the request is addressed to (from v1 on).
    pub voter: Option<i32>,
    /// The log end offset of the candidate.
    pub last_offset: i64,
    /// Whether this is a pre-vote (KIP-996).
    pub pre_vote: bool,
}

/// The data that is kept of a quorum request until its response arrives.
#[derive(Clone, Copy, Debug, Default)]
pub struct PendingQuorumRequest {
    /// The type and content of the request.
    pub content: Option<QuorumContent>,
    /// The node that sent the request.
    pub node: Option<i32>,
    /// The cluster id in the request.
    pub cluster: Option<Name>,
    /// The leader epoch that the sender knows.
    pub epoch: Option<i64>,
    /// The id and the directory id of the voter that the request is addressed to or that it changes.
    pub voter: Option<(i32, Option<[u8; 16]>)>,
    /// The first advertised address of a voter that is being added.
    pub listener: Option<Endpoint>,
}

/// The first partition of the first topic, or `None` if that topic is not the metadata log. A quorum message has no other
/// partition.
pub(in crate::facts) fn log_partition<'a, T: TopicView<'a>>(mut topics: Array<'a, T>) -> Option<T::Partition> {
    let topic = topics.next()?;
    let [name, id] = topic.name_and_id();
    let name_or_id = name.or(id)?;
    if name_or_id.text() != Some(METADATA_TOPIC) && name_or_id.uuid() != Some(METADATA_TOPIC_ID) {
        return None;
    }
    topic.partition_array().next()
}

/// Returns `None` for the node id -1, which means "no node".
pub(super) fn node_id(id: Option<i32>) -> Option<i32> {
    id.filter(|id| *id >= 0)
}
