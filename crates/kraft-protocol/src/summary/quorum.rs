//! Summaries of messages about the controller quorum: elections, state and voters.

use std::fmt::Write;

use super::context::SummaryContext;
use super::errors::write_errors;
use super::{endpoint, feature, partitions, phrases};
use crate::util::text::{kafka_uuid, write_number};
use crate::views::{
    AddRaftVoterRequest, BeginQuorumEpochRequest, DescribeQuorumRequest, DescribeQuorumResponse, EndQuorumEpochRequest,
    LogResponse, QuorumNode, RemoveRaftVoterRequest, ReplicaProgress, UpdateRaftVoterRequest, UpdateRaftVoterResponse,
    View, VoteRequest, VoteResponse,
};

/// Summarizes a Vote request: `, candidate 3, epoch 7, log end 120 (epoch 6), pre-vote`.
pub(crate) fn vote_request(request: VoteRequest, out: &mut String) {
    let Some(partition) = request.topics().partitions().next() else {
        return;
    };
    phrases::write_number("candidate", partition.replica_id(), out);
    phrases::write_number("epoch", partition.replica_epoch(), out);
    if let (Some(offset), Some(epoch)) = (partition.last_offset(), partition.last_offset_epoch()) {
        let _ = write!(out, ", log end {offset} (epoch {epoch})");
    }
    phrases::write_flag(partition.pre_vote(), "pre-vote", out);
    partitions::write_more(request.topics(), out);
}

/// Summarizes a Vote response: `, granted`; `, rejected, leader 1 in epoch 7`.
pub(crate) fn vote_response(response: VoteResponse, out: &mut String) {
    let failed = write_errors(response.untyped(), out);
    let Some(partition) = response.topics().partitions().next() else {
        return;
    };
    if partition.vote_granted() == Some(true) {
        out.push_str(", granted");
        return;
    }
    if !failed {
        out.push_str(", rejected");
    }
    phrases::write_leader(partition.leader_id(), partition.leader_epoch(), out);
}

/// Summarizes a BeginQuorumEpoch request: `, leader 1 in epoch 7, to voter 2`.
pub(crate) fn begin_epoch_request(request: BeginQuorumEpochRequest, out: &mut String) {
    if let Some(partition) = request.topics().partitions().next() {
        phrases::write_leader(partition.leader_id(), partition.leader_epoch(), out);
    }
    phrases::write_number("to voter", request.voter_id(), out);
}

/// Summarizes a BeginQuorumEpoch or EndQuorumEpoch response: `, leader 1 in epoch 7`, after any error.
pub(crate) fn epoch_response(response: LogResponse, out: &mut String) {
    write_errors(response.untyped(), out);
    if let Some(partition) = response.topics().partitions().next() {
        phrases::write_leader(partition.leader_id(), partition.leader_epoch(), out);
    }
}

/// Summarizes an EndQuorumEpoch request: `, leader 1 in epoch 7 resigns, successors 2, 3`.
pub(crate) fn end_epoch_request(request: EndQuorumEpochRequest, out: &mut String) {
    let Some(partition) = request.topics().partitions().next() else {
        return;
    };
    phrases::write_leader(partition.leader_id(), partition.leader_epoch(), out);
    out.push_str(" resigns");
    let candidates = partition
        .preferred_candidates()
        .filter_map(|candidate| candidate.candidate_id());
    let mut successors = partition.preferred_successors().chain(candidates).peekable();
    if successors.peek().is_some() {
        out.push_str(", successors ");
        phrases::write_list(successors, out);
    }
}

/// Summarizes a DescribeQuorum request: `, __cluster_metadata-0`.
pub(crate) fn describe_request(request: DescribeQuorumRequest, context: &SummaryContext, out: &mut String) {
    if partitions::write_first(request.topics(), context.names, out).is_some() {
        partitions::write_more(request.topics(), out);
    }
}

/// Summarizes a DescribeQuorum response: `, leader 1 in epoch 4, high watermark 123, 3 voters, 2 observers`.
pub(crate) fn describe_response(response: DescribeQuorumResponse, out: &mut String) {
    if write_errors(response.untyped(), out) {
        return;
    }
    let Some(partition) = response.topics().partitions().next() else {
        return;
    };
    phrases::write_leader(partition.leader_id(), partition.leader_epoch(), out);
    phrases::write_number("high watermark", partition.high_watermark(), out);
    out.push_str(", ");
    phrases::write_count(
        phrases::array_length(partition.current_voters()),
        "voter",
        "voters",
        out,
    );
    out.push_str(", ");
    phrases::write_count(
        phrases::array_length(partition.observers()),
        "observer",
        "observers",
        out,
    );
}

/// Writes `, voter 4 (directory kqCUtTXAR5Gh7VKPM7LZLQ)`.
fn write_voter(id: Option<i32>, directory: Option<[u8; 16]>, out: &mut String) {
    phrases::write_number("voter", id, out);
    if let Some(directory) = directory.filter(|id| *id != [0; 16]) {
        out.push_str(" (directory ");
        out.push_str(&kafka_uuid(directory));
        out.push(')');
    }
}

/// Summarizes an AddRaftVoter request: `, voter 4 (directory kqCUtTXAR5Gh7VKPM7LZLQ), CONTROLLER://host:9093`.
pub(crate) fn add_voter_request(request: AddRaftVoterRequest, out: &mut String) {
    write_voter(request.voter_id(), request.voter_directory_id(), out);
    if let Some(first) = request.listeners().next() {
        endpoint::write_controller_listener(first.into(), out);
    }
}

/// Summarizes a RemoveRaftVoter request: `, voter 4 (directory kqCUtTXAR5Gh7VKPM7LZLQ)`.
pub(crate) fn remove_voter_request(request: RemoveRaftVoterRequest, out: &mut String) {
    write_voter(request.voter_id(), request.voter_directory_id(), out);
}

/// Summarizes an UpdateRaftVoter request: `, voter 4 (directory kqCUtTXAR5Gh7VKPM7LZLQ), CONTROLLER://host:9093,
/// kraft.version 0-1`.
pub(crate) fn update_voter_request(request: UpdateRaftVoterRequest, out: &mut String) {
    write_voter(request.voter_id(), request.voter_directory_id(), out);
    if let Some(first) = request.listeners().next() {
        endpoint::write_controller_listener(first.into(), out);
    }
    if let Some(range) = request.kraft_version_feature() {
        out.push_str(", ");
        feature::write_range(
            Some(b"kraft.version"),
            range.min_supported_version(),
            range.max_supported_version(),
            out,
        );
    }
}

/// Summarizes an UpdateRaftVoter response: `, leader 1 in epoch 7`, after the error if there is one.
pub(crate) fn update_voter_response(response: UpdateRaftVoterResponse, out: &mut String) {
    write_errors(response.untyped(), out);
    if let Some(leader) = response.current_leader() {
        phrases::write_leader(leader.leader_id(), leader.leader_epoch(), out);
    }
}

/// Labels a node in a DescribeQuorum response or a KRAFT_VOTERS record with its first listener: `2 (host:9093)`.
pub(crate) fn node(node: QuorumNode, out: &mut String) {
    let listener = node.listeners().next();
    let address = listener.and_then(|listener| listener.host().zip(listener.port()));
    match (node.node_id(), address) {
        (id, Some((host, port))) => endpoint::write_node(id, host, port.into(), out),
        (Some(id), None) => write_number(id, out),
        (None, None) => {}
    }
}

/// Labels a voter or observer in a DescribeQuorum response: `2, log end 4012`.
pub(crate) fn replica(replica: ReplicaProgress, out: &mut String) {
    if let (Some(id), Some(end)) = (replica.replica_id(), replica.log_end_offset()) {
        let _ = write!(out, "{id}, log end {end}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reserved_directory_id_is_not_the_metadata_topic() {
        let mut out = String::new();
        write_voter(Some(4), Some(1u128.to_be_bytes()), &mut out);
        assert_eq!(out, ", voter 4 (directory AAAAAAAAAAAAAAAAAAAAAQ)");
    }
}
