//! Reads the requests of the quorum.

use kraft_protocol::bytes::{ByteRange, StructView};
use kraft_protocol::views::{
    BeginQuorumEpochRequest, Body, EndQuorumEpochRequest, FetchRequest, FetchSnapshotRequest, VoteRequest,
    VoterChangeRequest,
};

use super::message::{LeaderAndEpoch, QuorumContent, QuorumMessage, Vote, VoterChange, log_partition, node_id};
use crate::facts::fetch::read_replica_id;

/// Reads a quorum request. Returns `None` for any other message, or if too little of it was captured.
pub(super) fn read(message: StructView<'_>) -> Option<QuorumMessage<'_>> {
    match Body::new(message) {
        Body::FetchRequest(request) => read_fetch(request),
        Body::VoteRequest(request) => read_vote(request),
        Body::BeginQuorumEpochRequest(request) => read_begin_epoch(request),
        Body::EndQuorumEpochRequest(request) => read_end_epoch(request),
        Body::FetchSnapshotRequest(request) => read_fetch_snapshot(request),
        Body::AddRaftVoterRequest(request) => read_voter_change(request.into(), VoterChange::Add),
        Body::RemoveRaftVoterRequest(request) => read_voter_change(request.into(), VoterChange::Remove),
        Body::UpdateRaftVoterRequest(request) => read_voter_change(request.into(), VoterChange::Update),
        Body::ControllerRegistrationRequest(request) => {
            let controller = request.controller_id()?;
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
        epoch: None,
        directory: None,
    }
}

fn read_fetch(view: FetchRequest<'_>) -> Option<QuorumMessage<'_>> {
    let partition = log_partition(view.topics())?;
    let content = QuorumContent::FetchRequest {
        replica: read_replica_id(view),
        offset: partition.fetch_offset()?,
        epoch: partition.current_leader_epoch().unwrap_or(-1),
    };
    let mut request = new_request(content, view.cluster_id());
    request.epoch = partition.current_leader_epoch();
    Some(request)
}

fn read_vote(view: VoteRequest<'_>) -> Option<QuorumMessage<'_>> {
    let partition = log_partition(view.topics())?;
    let vote = Vote {
        candidate: node_id(partition.replica_id())?,
        epoch: partition.replica_epoch()?,
        voter: node_id(view.voter_id()),
        last_offset: partition.last_offset()?,
        pre_vote: partition.pre_vote() == Some(true),
    };
    let mut request = new_request(QuorumContent::VoteRequest(vote), view.cluster_id());
    request.epoch = Some(vote.epoch);
    request.directory = partition.voter_directory_id();
    Some(request)
}

fn read_begin_epoch(view: BeginQuorumEpochRequest<'_>) -> Option<QuorumMessage<'_>> {
    let partition = log_partition(view.topics())?;
    let content = QuorumContent::BeginEpoch {
        voter: node_id(view.voter_id()),
    };
    let mut request = new_request(content, view.cluster_id());
    request.leader = LeaderAndEpoch::new(partition.leader_id(), partition.leader_epoch());
    request.epoch = request.leader.map(|leader| leader.epoch);
    request.directory = partition.voter_directory_id();
    Some(request)
}

fn read_end_epoch(view: EndQuorumEpochRequest<'_>) -> Option<QuorumMessage<'_>> {
    let partition = log_partition(view.topics())?;
    let mut request = new_request(QuorumContent::EndEpoch, view.cluster_id());
    request.leader = LeaderAndEpoch::new(partition.leader_id(), partition.leader_epoch());
    request.epoch = request.leader.map(|leader| leader.epoch);
    Some(request)
}

/// The ids of the preferred successors in an EndQuorumEpoch request, best first.
pub fn preferred_successors(request: EndQuorumEpochRequest) -> Vec<i32> {
    let Some(partition) = log_partition(request.topics()) else {
        return Vec::new();
    };
    // Older versions list plain ids, and newer ones list structs.
    let candidates = partition
        .preferred_candidates()
        .filter_map(|candidate| candidate.candidate_id());
    partition.preferred_successors().chain(candidates).collect()
}

fn read_fetch_snapshot(view: FetchSnapshotRequest<'_>) -> Option<QuorumMessage<'_>> {
    let partition = log_partition(view.topics())?;
    let content = QuorumContent::SnapshotRequest {
        replica: node_id(view.replica_id()),
        end: partition.snapshot_id()?.end_offset()?,
        position: partition.position()?,
    };
    let mut request = new_request(content, view.cluster_id());
    request.epoch = partition.current_leader_epoch();
    Some(request)
}

fn read_voter_change(view: VoterChangeRequest<'_>, change: VoterChange) -> Option<QuorumMessage<'_>> {
    let content = QuorumContent::VoterChangeRequest(change, view.voter_id()?);
    let mut request = new_request(content, view.cluster_id());
    request.directory = view.voter_directory_id();
    request.epoch = view.current_leader_epoch();
    Some(request)
}
