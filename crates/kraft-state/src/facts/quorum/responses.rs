//! Reads the responses of the quorum.

use kraft_protocol::bytes::{ByteRange, FoundValue, StructView};
use kraft_protocol::schema::messages::{
    ADD_RAFT_VOTER_RESPONSE, BEGIN_QUORUM_EPOCH_RESPONSE, CONTROLLER_REGISTRATION_RESPONSE,
    DESCRIBE_QUORUM_RESPONSE as DESCRIBE, END_QUORUM_EPOCH_RESPONSE, FETCH_RESPONSE as FETCH,
    FETCH_SNAPSHOT_RESPONSE as FETCH_SNAPSHOT, REMOVE_RAFT_VOTER_RESPONSE, UPDATE_RAFT_VOTER_RESPONSE,
    VOTE_RESPONSE as VOTE,
};
use kraft_protocol::schema::{MessageSpec, error_codes};
use smallvec::SmallVec;

use super::{
    LeaderAndEpoch, LeaderFields, LogPartitionFields, QuorumContent, QuorumMessage, QuorumRequestDetails, VoterChange,
    read_node_id,
};

/// The top-level errors of a Fetch response that only the quorum returns.
const QUORUM_FETCH_ERRORS: [i64; 2] = [
    error_codes::code("INCONSISTENT_CLUSTER_ID"),
    error_codes::code("CLUSTER_AUTHORIZATION_FAILED"),
];

/// Reads a quorum response. Returns `None` for any other message, or if too little of it was captured.
pub(super) fn read<'a>(message: u16, view: &StructView<'a>, has_quorum_request: bool) -> Option<QuorumMessage<'a>> {
    let fields = match message {
        id if id == FETCH.id => &FETCH_FIELDS,
        id if id == VOTE.id => &VOTE_FIELDS,
        id if id == BEGIN_QUORUM_EPOCH_RESPONSE.id => &BEGIN_EPOCH_FIELDS,
        id if id == END_QUORUM_EPOCH_RESPONSE.id => &END_EPOCH_FIELDS,
        id if id == FETCH_SNAPSHOT.id => &FETCH_SNAPSHOT_FIELDS,
        id if id == DESCRIBE.id => &DESCRIBE_FIELDS,
        _ => return read_without_partition(message, view),
    };
    fields.read(view, has_quorum_request)
}

/// Reads a response to a change of the voters, or to the registration of a controller.
fn read_without_partition<'a>(message: u16, view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    use QuorumContent::{RegistrationResponse, VoterChangeResponse};
    let (spec, content) = match message {
        id if id == ADD_RAFT_VOTER_RESPONSE.id => (&ADD_RAFT_VOTER_RESPONSE, VoterChangeResponse(VoterChange::Add)),
        id if id == REMOVE_RAFT_VOTER_RESPONSE.id => {
            (&REMOVE_RAFT_VOTER_RESPONSE, VoterChangeResponse(VoterChange::Remove))
        }
        id if id == UPDATE_RAFT_VOTER_RESPONSE.id => {
            (&UPDATE_RAFT_VOTER_RESPONSE, VoterChangeResponse(VoterChange::Update))
        }
        id if id == CONTROLLER_REGISTRATION_RESPONSE.id => (&CONTROLLER_REGISTRATION_RESPONSE, RegistrationResponse),
        _ => return None,
    };
    let leader = if message == UPDATE_RAFT_VOTER_RESPONSE.id {
        read_update_voter_leader(view)
    } else {
        None
    };
    Some(new_response(content, leader, view.find(spec.ord("ErrorCode"))))
}

fn read_update_voter_leader(view: &StructView) -> Option<LeaderAndEpoch> {
    const CURRENT_LEADER: u16 = UPDATE_RAFT_VOTER_RESPONSE.ord("CurrentLeader");
    const LEADER: LeaderFields = LeaderFields {
        id: UPDATE_RAFT_VOTER_RESPONSE.ord("CurrentLeader.LeaderId"),
        epoch: UPDATE_RAFT_VOTER_RESPONSE.ord("CurrentLeader.LeaderEpoch"),
    };
    LEADER.read(&view.nested_struct(CURRENT_LEADER)?)
}

/// Creates a response. An error code that was not captured counts as 0.
fn new_response<'a>(
    content: QuorumContent,
    leader: Option<LeaderAndEpoch>,
    error: Option<FoundValue>,
) -> QuorumMessage<'a> {
    let code_and_range = error.and_then(|error| Some((error.int()?, error.range())));
    let (error, range) = code_and_range.unwrap_or((0, ByteRange::WHOLE_PDU));
    QuorumMessage {
        content,
        cluster: None,
        leader,
        error,
        range,
        details: QuorumRequestDetails::default(),
    }
}

/// The layout of a response that has the partition of the metadata log.
struct LogResponseFields {
    /// The top-level error code.
    error: u16,
    partition: LogPartitionFields,
    partition_error: u16,
    /// The struct that names the leader; `None` if the partition itself does.
    leader_struct: Option<u16>,
    leader: LeaderFields,
    /// Reads the fields of the partition that are specific to this type of response.
    read_content: fn(&StructView) -> Option<QuorumContent>,
}

static VOTE_FIELDS: LogResponseFields = LogResponseFields::with_inline_leader(&VOTE, read_vote);
static BEGIN_EPOCH_FIELDS: LogResponseFields =
    LogResponseFields::with_inline_leader(&BEGIN_QUORUM_EPOCH_RESPONSE, read_epoch);
static END_EPOCH_FIELDS: LogResponseFields =
    LogResponseFields::with_inline_leader(&END_QUORUM_EPOCH_RESPONSE, read_epoch);
static DESCRIBE_FIELDS: LogResponseFields = LogResponseFields::with_inline_leader(&DESCRIBE, read_description);
static FETCH_FIELDS: LogResponseFields = LogResponseFields {
    error: FETCH.ord("ErrorCode"),
    partition: LogPartitionFields {
        topics: FETCH.ord("Responses"),
        topic_name: FETCH.ord("Responses.Response.Topic"),
        topic_id: Some(FETCH.ord("Responses.Response.TopicId")),
        partitions: FETCH.ord("Responses.Response.Partitions"),
    },
    partition_error: FETCH.ord("Responses.Response.Partitions.Partition.ErrorCode"),
    leader_struct: Some(FETCH.ord("Responses.Response.Partitions.Partition.CurrentLeader")),
    leader: LeaderFields {
        id: FETCH.ord("Responses.Response.Partitions.Partition.CurrentLeader.LeaderId"),
        epoch: FETCH.ord("Responses.Response.Partitions.Partition.CurrentLeader.LeaderEpoch"),
    },
    read_content: read_fetch,
};
static FETCH_SNAPSHOT_FIELDS: LogResponseFields = LogResponseFields {
    error: FETCH_SNAPSHOT.ord("ErrorCode"),
    partition: LogPartitionFields::by_name(&FETCH_SNAPSHOT, "Topics.Topic.Name"),
    partition_error: FETCH_SNAPSHOT.ord("Topics.Topic.Partitions.Partition.ErrorCode"),
    leader_struct: Some(FETCH_SNAPSHOT.ord("Topics.Topic.Partitions.Partition.CurrentLeader")),
    leader: LeaderFields {
        id: FETCH_SNAPSHOT.ord("Topics.Topic.Partitions.Partition.CurrentLeader.LeaderId"),
        epoch: FETCH_SNAPSHOT.ord("Topics.Topic.Partitions.Partition.CurrentLeader.LeaderEpoch"),
    },
    read_content: read_snapshot_chunk,
};

impl LogResponseFields {
    /// The layout of a response whose partitions name the leader directly.
    const fn with_inline_leader(
        message: &'static MessageSpec,
        read_content: fn(&StructView) -> Option<QuorumContent>,
    ) -> LogResponseFields {
        LogResponseFields {
            error: message.ord("ErrorCode"),
            partition: LogPartitionFields::by_name(message, "Topics.Topic.TopicName"),
            partition_error: message.ord("Topics.Topic.Partitions.Partition.ErrorCode"),
            leader_struct: None,
            leader: LeaderFields {
                id: message.ord("Topics.Topic.Partitions.Partition.LeaderId"),
                epoch: message.ord("Topics.Topic.Partitions.Partition.LeaderEpoch"),
            },
            read_content,
        }
    }

    fn read<'a>(&self, view: &StructView<'a>, has_quorum_request: bool) -> Option<QuorumMessage<'a>> {
        let Some(partition) = self.partition.find(view) else {
            let error = self.find_rejection(view, has_quorum_request)?;
            return Some(new_response(QuorumContent::Rejected, None, Some(error)));
        };

        let content = (self.read_content)(&partition)?;
        let error = find_error(view, self.error).or_else(|| find_error(&partition, self.partition_error));
        // Other errors name the leader. This one leaves all fields at 0 (`DescribeQuorumResponse.singletonErrorResponse`).
        if error.is_some() && matches!(content, QuorumContent::DescribeResponse { .. }) {
            return Some(new_response(QuorumContent::Rejected, None, error));
        }
        let leader = match self.leader_struct {
            Some(ord) => partition
                .nested_struct(ord)
                .and_then(|leader| self.leader.read(&leader)),
            None => self.leader.read(&partition),
        };
        let error_or_success = error.or_else(|| partition.find(self.partition_error));
        Some(new_response(content, leader, error_or_success))
    }

    /// The error of a response that lacks the partition of the metadata log, if it is an error of the quorum.
    fn find_rejection<'a>(&self, view: &StructView<'a>, has_quorum_request: bool) -> Option<FoundValue<'a>> {
        let top_level_error = find_error(view, self.error);

        // Only Fetch, the one API here with topic ids, is also used for other topics.
        if self.partition.topic_id.is_some() {
            let error = top_level_error?;
            let is_quorum_error = error.int().is_some_and(|code| QUORUM_FETCH_ERRORS.contains(&code));
            return if is_quorum_error || has_quorum_request {
                Some(error)
            } else {
                None
            };
        }

        if top_level_error.is_some() {
            return top_level_error;
        }
        let topic = view.structs(self.partition.topics).next()?;
        let partition = topic.structs(self.partition.partitions).next()?;
        find_error(&partition, self.partition_error)
    }
}

/// The error code with this ordinal, unless it is 0.
fn find_error<'a>(view: &StructView<'a>, ord: u16) -> Option<FoundValue<'a>> {
    view.find(ord).filter(|error| error.int() != Some(0))
}

fn read_fetch(partition: &StructView) -> Option<QuorumContent> {
    const HIGH_WATERMARK: u16 = FETCH.ord("Responses.Response.Partitions.Partition.HighWatermark");
    Some(QuorumContent::FetchResponse {
        end: partition.int(HIGH_WATERMARK).unwrap_or(-1),
    })
}

fn read_vote(partition: &StructView) -> Option<QuorumContent> {
    const GRANTED: u16 = VOTE.ord("Topics.Topic.Partitions.Partition.VoteGranted");
    Some(QuorumContent::VoteResponse {
        granted: partition.boolean(GRANTED)?,
    })
}

fn read_epoch(_partition: &StructView) -> Option<QuorumContent> {
    Some(QuorumContent::EpochResponse)
}

fn read_snapshot_chunk(partition: &StructView) -> Option<QuorumContent> {
    const SIZE: u16 = FETCH_SNAPSHOT.ord("Topics.Topic.Partitions.Partition.Size");
    const POSITION: u16 = FETCH_SNAPSHOT.ord("Topics.Topic.Partitions.Partition.Position");
    const RECORDS: u16 = FETCH_SNAPSHOT.ord("Topics.Topic.Partitions.Partition.UnalignedRecords");
    let chunk_length = i64::from(partition.bytes_field(RECORDS).unwrap_or_default().length);
    Some(QuorumContent::SnapshotResponse {
        read: partition.int(POSITION)?.saturating_add(chunk_length),
        size: partition.int(SIZE)?,
    })
}

fn read_description(partition: &StructView) -> Option<QuorumContent> {
    const HIGH_WATERMARK: u16 = DESCRIBE.ord("Topics.Topic.Partitions.Partition.HighWatermark");
    Some(QuorumContent::DescribeResponse {
        end: partition.int(HIGH_WATERMARK)?,
    })
}

/// A voter or observer in a DescribeQuorum response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DescribedReplica {
    /// The `node.id`.
    pub(crate) id: i32,
    /// The log end offset; negative if the leader does not know it.
    pub(crate) log_end_offset: i64,
    /// Whether the node is a voter.
    pub(crate) is_voter: bool,
}

/// The ordinals of the voters or of the observers in a DescribeQuorum response.
struct ReplicaFields {
    replicas: u16,
    id: u16,
    log_end_offset: u16,
    are_voters: bool,
}

/// The voters in a DescribeQuorum response, followed by the observers.
pub(crate) fn replicas(view: &StructView) -> SmallVec<[DescribedReplica; 8]> {
    const VOTERS: ReplicaFields = ReplicaFields {
        replicas: DESCRIBE.ord("Topics.Topic.Partitions.Partition.CurrentVoters"),
        id: DESCRIBE.ord("Topics.Topic.Partitions.Partition.CurrentVoters.CurrentVoter.ReplicaId"),
        log_end_offset: DESCRIBE.ord("Topics.Topic.Partitions.Partition.CurrentVoters.CurrentVoter.LogEndOffset"),
        are_voters: true,
    };
    const OBSERVERS: ReplicaFields = ReplicaFields {
        replicas: DESCRIBE.ord("Topics.Topic.Partitions.Partition.Observers"),
        id: DESCRIBE.ord("Topics.Topic.Partitions.Partition.Observers.Observer.ReplicaId"),
        log_end_offset: DESCRIBE.ord("Topics.Topic.Partitions.Partition.Observers.Observer.LogEndOffset"),
        are_voters: false,
    };

    let mut replicas = SmallVec::new();
    let Some(partition) = DESCRIBE_FIELDS.partition.find(view) else {
        return replicas;
    };
    for fields in [VOTERS, OBSERVERS] {
        for replica in partition.structs(fields.replicas) {
            let Some(id) = read_node_id(&replica, fields.id) else {
                continue;
            };
            let Some(log_end_offset) = replica.int(fields.log_end_offset) else {
                continue;
            };
            replicas.push(DescribedReplica {
                id,
                log_end_offset,
                is_voter: fields.are_voters,
            });
        }
    }
    replicas
}
