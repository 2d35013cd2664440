//! Reads the responses of the quorum.

use kraft_protocol::bytes::{FoundValue, StructView};
use kraft_protocol::schema::error_codes;
use kraft_protocol::views::{
    AnyMessage, Body, DescribeQuorumResponse, FetchResponse, LogResponse, ReplicaProgress, UpdateRaftVoterResponse,
    View, describe_quorum_response, fetch_response, fetch_snapshot_response, log_response, vote_response,
};
use smallvec::SmallVec;

use super::message::{LeaderAndEpoch, QuorumContent, QuorumMessage, VoterChange, log_partition, node_id};

/// The top-level errors of a Fetch response that only the quorum returns.
const QUORUM_FETCH_ERRORS: [i64; 2] = [
    error_codes::code("INCONSISTENT_CLUSTER_ID"),
    error_codes::code("CLUSTER_AUTHORIZATION_FAILED"),
];

/// Reads a quorum response. Returns `None` for any other message, or if too little of it was captured.
pub(super) fn read(message: StructView<'_>, has_quorum_request: bool) -> Option<QuorumMessage<'_>> {
    use QuorumContent::{RegistrationResponse, VoterChangeResponse};
    let (content, leader) = match Body::new(message) {
        Body::AddRaftVoterResponse(_) => (VoterChangeResponse(VoterChange::Add), None),
        Body::RemoveRaftVoterResponse(_) => (VoterChangeResponse(VoterChange::Remove), None),
        Body::UpdateRaftVoterResponse(response) => (
            VoterChangeResponse(VoterChange::Update),
            read_update_voter_leader(response),
        ),
        Body::ControllerRegistrationResponse(_) => (RegistrationResponse, None),
        _ => return read_log_response(message.cast()?, has_quorum_request),
    };
    let error = AnyMessage::from(message).error_code_field()?;
    new_response(content, leader, error)
}

fn read_update_voter_leader(response: UpdateRaftVoterResponse) -> Option<LeaderAndEpoch> {
    let leader = response.current_leader()?;
    LeaderAndEpoch::new(leader.leader_id(), leader.leader_epoch())
}

fn new_response<'a>(
    content: QuorumContent,
    leader: Option<LeaderAndEpoch>,
    error: FoundValue,
) -> Option<QuorumMessage<'a>> {
    Some(QuorumMessage {
        content,
        cluster: None,
        leader,
        error: error.int()?,
        range: error.range(),
        epoch: None,
        directory: None,
    })
}

/// Reads a response that has the partition of the metadata log, unless it is a rejection.
fn read_log_response(response: LogResponse<'_>, has_quorum_request: bool) -> Option<QuorumMessage<'_>> {
    let Some(partition) = log_partition(response.topics()) else {
        let error = find_rejection(response, has_quorum_request)?;
        return new_response(QuorumContent::Rejected, None, error);
    };

    let content = read_content(partition)?;
    let top_level_error = response.error_code_field().filter(is_error);
    let error = top_level_error.or(partition.error_code_field())?;
    // Other errors name the leader. This one leaves all fields at 0 (`DescribeQuorumResponse.singletonErrorResponse`).
    if is_error(&error) && matches!(content, QuorumContent::DescribeResponse { .. }) {
        return new_response(QuorumContent::Rejected, None, error);
    }
    let leader = match partition.current_leader() {
        Some(leader) => LeaderAndEpoch::new(leader.leader_id(), leader.leader_epoch()),
        None => LeaderAndEpoch::new(partition.leader_id(), partition.leader_epoch()),
    };
    new_response(content, leader, error)
}

/// The error of a response that lacks the partition of the metadata log, if it is an error of the quorum.
fn find_rejection(response: LogResponse<'_>, has_quorum_request: bool) -> Option<FoundValue<'_>> {
    let top_level_error = response.error_code_field().filter(is_error);

    // Only Fetch is also used for other topics.
    if response.cast::<FetchResponse>().is_some() {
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
    let partition = response.topics().next()?.partitions().next()?;
    partition.error_code_field().filter(is_error)
}

fn is_error(code: &FoundValue) -> bool {
    code.int() != Some(0)
}

/// Reads the fields of the partition that are specific to the type of its response.
fn read_content(partition: log_response::Partition) -> Option<QuorumContent> {
    let content = match partition.untyped().id() {
        fetch_response::Partition::ID => QuorumContent::FetchResponse {
            end: partition.high_watermark().unwrap_or(-1),
        },
        vote_response::Partition::ID => QuorumContent::VoteResponse {
            granted: partition.vote_granted()?,
        },
        fetch_snapshot_response::Partition::ID => {
            let chunk = partition.unaligned_records().unwrap_or_default();
            QuorumContent::SnapshotResponse {
                read: partition.position()?.saturating_add(chunk.length.into()),
                size: partition.size()?,
            }
        }
        describe_quorum_response::Partition::ID => QuorumContent::DescribeResponse {
            end: partition.high_watermark()?,
        },
        _ => QuorumContent::EpochResponse,
    };
    Some(content)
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

/// The voters in a DescribeQuorum response, followed by the observers.
pub(crate) fn replicas(response: DescribeQuorumResponse) -> SmallVec<DescribedReplica, 8> {
    let Some(partition) = log_partition(response.topics()) else {
        return SmallVec::new();
    };
    let read = |replica: ReplicaProgress, is_voter| {
        Some(DescribedReplica {
            id: node_id(replica.replica_id())?,
            log_end_offset: replica.log_end_offset()?,
            is_voter,
        })
    };
    let voters = partition.current_voters().filter_map(|voter| read(voter.into(), true));
    let observers = partition
        .observers()
        .filter_map(|observer| read(observer.into(), false));
    voters.chain(observers).collect()
}
