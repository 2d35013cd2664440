//! Reads the requests of the quorum.

use kraft_protocol::bytes::{ByteRange, StructView};
use kraft_protocol::schema::MessageSpec;
use kraft_protocol::schema::messages::{
    ADD_RAFT_VOTER_REQUEST, BEGIN_QUORUM_EPOCH_REQUEST as BEGIN_EPOCH, CONTROLLER_REGISTRATION_REQUEST,
    END_QUORUM_EPOCH_REQUEST as END_EPOCH, FETCH_REQUEST as FETCH, FETCH_SNAPSHOT_REQUEST as FETCH_SNAPSHOT,
    REMOVE_RAFT_VOTER_REQUEST, UPDATE_RAFT_VOTER_REQUEST, VOTE_REQUEST as VOTE,
};

use super::{
    LeaderFields, LogPartitionFields, QuorumContent, QuorumMessage, QuorumRequestDetails, Vote, VoterChange, read_i32,
    read_node_id,
};

const END_EPOCH_PARTITION: LogPartitionFields = LogPartitionFields::by_name(&END_EPOCH, "Topics.Topic.TopicName");

/// Reads a quorum request. Returns `None` for any other message, or if too little of it was captured.
pub(super) fn read<'a>(message: u16, view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    match message {
        id if id == FETCH.id => read_fetch(view),
        id if id == VOTE.id => read_vote(view),
        id if id == BEGIN_EPOCH.id => read_begin_epoch(view),
        id if id == END_EPOCH.id => read_end_epoch(view),
        id if id == FETCH_SNAPSHOT.id => read_fetch_snapshot(view),
        id if id == ADD_RAFT_VOTER_REQUEST.id => read_voter_change(view, &ADD_RAFT_VOTER_REQUEST, VoterChange::Add),
        id if id == REMOVE_RAFT_VOTER_REQUEST.id => {
            read_voter_change(view, &REMOVE_RAFT_VOTER_REQUEST, VoterChange::Remove)
        }
        id if id == UPDATE_RAFT_VOTER_REQUEST.id => {
            read_voter_change(view, &UPDATE_RAFT_VOTER_REQUEST, VoterChange::Update)
        }
        id if id == CONTROLLER_REGISTRATION_REQUEST.id => {
            const CONTROLLER_ID: u16 = CONTROLLER_REGISTRATION_REQUEST.ord("ControllerId");
            let controller = read_i32(view, CONTROLLER_ID)?;
            Some(new_request(QuorumContent::RegistrationRequest { controller }, None))
        }
        _ => None,
    }
}

/// Creates a request without a leader and without details.
fn new_request(content: QuorumContent, cluster: Option<&[u8]>) -> QuorumMessage<'_> {
    QuorumMessage {
        content,
        cluster: cluster.filter(|cluster| !cluster.is_empty()),
        leader: None,
        error: 0,
        range: ByteRange::WHOLE_PDU,
        details: QuorumRequestDetails::default(),
    }
}

fn read_fetch<'a>(view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    const PARTITION: LogPartitionFields = LogPartitionFields {
        topic_id: Some(FETCH.ord("Topics.Topic.TopicId")),
        ..LogPartitionFields::by_name(&FETCH, "Topics.Topic.Topic")
    };
    const CLUSTER_ID: u16 = FETCH.ord("ClusterId");
    const REPLICA_ID: u16 = FETCH.ord("ReplicaId");
    const STATE: u16 = FETCH.ord("ReplicaState");
    const STATE_REPLICA_ID: u16 = FETCH.ord("ReplicaState.ReplicaId");
    const OFFSET: u16 = FETCH.ord("Topics.Topic.Partitions.Partition.FetchOffset");
    const EPOCH: u16 = FETCH.ord("Topics.Topic.Partitions.Partition.CurrentLeaderEpoch");

    let partition = PARTITION.find(view)?;
    let content = QuorumContent::FetchRequest {
        replica: read_node_id(view, REPLICA_ID).or_else(|| read_node_id(&view.nested_struct(STATE)?, STATE_REPLICA_ID)),
        offset: partition.int(OFFSET)?,
        epoch: read_i32(&partition, EPOCH).unwrap_or(-1),
    };
    let mut request = new_request(content, view.text(CLUSTER_ID));
    request.details.epoch = partition.int(EPOCH);
    Some(request)
}

fn read_vote<'a>(view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    const PARTITION: LogPartitionFields = LogPartitionFields::by_name(&VOTE, "Topics.Topic.TopicName");
    const CLUSTER_ID: u16 = VOTE.ord("ClusterId");
    const VOTER_ID: u16 = VOTE.ord("VoterId");
    const EPOCH: u16 = VOTE.ord("Topics.Topic.Partitions.Partition.ReplicaEpoch");
    const CANDIDATE: u16 = VOTE.ord("Topics.Topic.Partitions.Partition.ReplicaId");
    const LAST_OFFSET: u16 = VOTE.ord("Topics.Topic.Partitions.Partition.LastOffset");
    const PRE_VOTE: u16 = VOTE.ord("Topics.Topic.Partitions.Partition.PreVote");
    const DIRECTORY: u16 = VOTE.ord("Topics.Topic.Partitions.Partition.VoterDirectoryId");

    let partition = PARTITION.find(view)?;
    let vote = Vote {
        candidate: read_node_id(&partition, CANDIDATE)?,
        epoch: read_i32(&partition, EPOCH)?,
        voter: read_node_id(view, VOTER_ID),
        last_offset: partition.int(LAST_OFFSET)?,
        pre_vote: partition.boolean(PRE_VOTE) == Some(true),
    };
    let mut request = new_request(QuorumContent::VoteRequest(vote), view.text(CLUSTER_ID));
    request.details.epoch = Some(vote.epoch.into());
    request.details.directory = partition.uuid(DIRECTORY);
    Some(request)
}

fn read_begin_epoch<'a>(view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    const PARTITION: LogPartitionFields = LogPartitionFields::by_name(&BEGIN_EPOCH, "Topics.Topic.TopicName");
    const CLUSTER_ID: u16 = BEGIN_EPOCH.ord("ClusterId");
    const VOTER_ID: u16 = BEGIN_EPOCH.ord("VoterId");
    const DIRECTORY: u16 = BEGIN_EPOCH.ord("Topics.Topic.Partitions.Partition.VoterDirectoryId");
    const LEADER: LeaderFields = LeaderFields {
        id: BEGIN_EPOCH.ord("Topics.Topic.Partitions.Partition.LeaderId"),
        epoch: BEGIN_EPOCH.ord("Topics.Topic.Partitions.Partition.LeaderEpoch"),
    };

    let partition = PARTITION.find(view)?;
    let content = QuorumContent::BeginEpoch {
        voter: read_node_id(view, VOTER_ID),
    };
    let mut request = new_request(content, view.text(CLUSTER_ID));
    request.leader = LEADER.read(&partition);
    request.details.epoch = request.leader.map(|leader| leader.epoch.into());
    request.details.directory = partition.uuid(DIRECTORY);
    Some(request)
}

fn read_end_epoch<'a>(view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    const CLUSTER_ID: u16 = END_EPOCH.ord("ClusterId");
    const LEADER: LeaderFields = LeaderFields {
        id: END_EPOCH.ord("Topics.Topic.Partitions.Partition.LeaderId"),
        epoch: END_EPOCH.ord("Topics.Topic.Partitions.Partition.LeaderEpoch"),
    };

    let partition = END_EPOCH_PARTITION.find(view)?;
    let mut request = new_request(QuorumContent::EndEpoch, view.text(CLUSTER_ID));
    request.leader = LEADER.read(&partition);
    request.details.epoch = request.leader.map(|leader| leader.epoch.into());
    Some(request)
}

/// The ids of the preferred successors in an EndQuorumEpoch request, best first.
pub fn preferred_successors(view: &StructView) -> Vec<i64> {
    // Older versions list plain ids, and newer ones list structs.
    const SUCCESSORS: u16 = END_EPOCH.ord("Topics.Topic.Partitions.Partition.PreferredSuccessors");
    const CANDIDATES: u16 = END_EPOCH.ord("Topics.Topic.Partitions.Partition.PreferredCandidates");
    const CANDIDATE_ID: u16 =
        END_EPOCH.ord("Topics.Topic.Partitions.Partition.PreferredCandidates.PreferredCandidate.CandidateId");

    let Some(partition) = END_EPOCH_PARTITION.find(view) else {
        return Vec::new();
    };
    let successors = partition.values(SUCCESSORS).filter_map(|id| id.int());
    let candidates = partition
        .structs(CANDIDATES)
        .filter_map(|candidate| candidate.int(CANDIDATE_ID));
    successors.chain(candidates).collect()
}

fn read_fetch_snapshot<'a>(view: &StructView<'a>) -> Option<QuorumMessage<'a>> {
    const PARTITION: LogPartitionFields = LogPartitionFields::by_name(&FETCH_SNAPSHOT, "Topics.Topic.Name");
    const CLUSTER_ID: u16 = FETCH_SNAPSHOT.ord("ClusterId");
    const REPLICA_ID: u16 = FETCH_SNAPSHOT.ord("ReplicaId");
    const SNAPSHOT_ID: u16 = FETCH_SNAPSHOT.ord("Topics.Topic.Partitions.Partition.SnapshotId");
    const END_OFFSET: u16 = FETCH_SNAPSHOT.ord("Topics.Topic.Partitions.Partition.SnapshotId.EndOffset");
    const EPOCH: u16 = FETCH_SNAPSHOT.ord("Topics.Topic.Partitions.Partition.CurrentLeaderEpoch");
    const POSITION: u16 = FETCH_SNAPSHOT.ord("Topics.Topic.Partitions.Partition.Position");

    let partition = PARTITION.find(view)?;
    let content = QuorumContent::SnapshotRequest {
        replica: read_node_id(view, REPLICA_ID),
        end: partition.nested_struct(SNAPSHOT_ID)?.int(END_OFFSET)?,
        position: partition.int(POSITION)?,
    };
    let mut request = new_request(content, view.text(CLUSTER_ID));
    request.details.epoch = partition.int(EPOCH);
    Some(request)
}

/// Reads an AddRaftVoter, RemoveRaftVoter or UpdateRaftVoter request. All three name their common fields alike.
fn read_voter_change<'a>(
    view: &StructView<'a>,
    message: &'static MessageSpec,
    change: VoterChange,
) -> Option<QuorumMessage<'a>> {
    const UPDATE_EPOCH: u16 = UPDATE_RAFT_VOTER_REQUEST.ord("CurrentLeaderEpoch");

    let voter = read_i32(view, message.ord("VoterId"))?;
    let cluster = view.text(message.ord("ClusterId"));
    let mut request = new_request(QuorumContent::VoterChangeRequest(change, voter), cluster);
    request.details.directory = view.uuid(message.ord("VoterDirectoryId"));
    if change == VoterChange::Update {
        request.details.epoch = view.int(UPDATE_EPOCH);
    }
    Some(request)
}
