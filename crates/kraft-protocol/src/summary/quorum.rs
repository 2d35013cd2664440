//! Summaries of messages about the controller quorum: elections, state and voters.

use std::fmt::Write;

use super::context::SummaryContext;
use super::errors::write_errors;
use super::partitions::PartitionFields;
use super::phrases::write_id;
use super::{endpoint, feature, phrases};
use crate::bytes::StructView;
use crate::schema::messages::*;
use crate::util::text::write_number;

const VOTE_REQUEST_PARTITIONS: PartitionFields = PartitionFields {
    topics: VOTE_REQUEST.ord("Topics"),
    names: &[VOTE_REQUEST.ord("Topics.Topic.TopicName")],
    partitions: VOTE_REQUEST.ord("Topics.Topic.Partitions"),
    index: VOTE_REQUEST.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
};

/// Summarizes a Vote request: `, candidate 3, epoch 7, log end 120 (epoch 6), pre-vote`.
pub(crate) fn vote_request(request: &StructView, out: &mut String) {
    const EPOCH: u16 = VOTE_REQUEST.ord("Topics.Topic.Partitions.Partition.ReplicaEpoch");
    const CANDIDATE: u16 = VOTE_REQUEST.ord("Topics.Topic.Partitions.Partition.ReplicaId");
    const LAST_EPOCH: u16 = VOTE_REQUEST.ord("Topics.Topic.Partitions.Partition.LastOffsetEpoch");
    const LAST_OFFSET: u16 = VOTE_REQUEST.ord("Topics.Topic.Partitions.Partition.LastOffset");
    const PRE_VOTE: u16 = VOTE_REQUEST.ord("Topics.Topic.Partitions.Partition.PreVote");

    let Some(partition) = VOTE_REQUEST_PARTITIONS.first(request).map(|first| first.view) else {
        return;
    };
    phrases::write_number("candidate", partition.int(CANDIDATE), out);
    phrases::write_number("epoch", partition.int(EPOCH), out);
    if let (Some(offset), Some(epoch)) = (partition.int(LAST_OFFSET), partition.int(LAST_EPOCH)) {
        let _ = write!(out, ", log end {offset} (epoch {epoch})");
    }
    if partition.boolean(PRE_VOTE) == Some(true) {
        out.push_str(", pre-vote");
    }
    VOTE_REQUEST_PARTITIONS.write_more(request, out);
}

const VOTE_RESPONSE_PARTITIONS: PartitionFields = PartitionFields {
    topics: VOTE_RESPONSE.ord("Topics"),
    names: &[VOTE_RESPONSE.ord("Topics.Topic.TopicName")],
    partitions: VOTE_RESPONSE.ord("Topics.Topic.Partitions"),
    index: VOTE_RESPONSE.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
};

/// Summarizes a Vote response: `, granted`; `, rejected, leader 1 in epoch 7`.
pub(crate) fn vote_response(response: &StructView, out: &mut String) {
    const LEADER: u16 = VOTE_RESPONSE.ord("Topics.Topic.Partitions.Partition.LeaderId");
    const EPOCH: u16 = VOTE_RESPONSE.ord("Topics.Topic.Partitions.Partition.LeaderEpoch");
    const GRANTED: u16 = VOTE_RESPONSE.ord("Topics.Topic.Partitions.Partition.VoteGranted");

    let failed = write_errors(&VOTE_RESPONSE, response, out);
    let Some(partition) = VOTE_RESPONSE_PARTITIONS.first(response).map(|first| first.view) else {
        return;
    };
    if partition.boolean(GRANTED) == Some(true) {
        out.push_str(", granted");
        return;
    }
    if !failed {
        out.push_str(", rejected");
    }
    phrases::write_leader(partition.int(LEADER), partition.int(EPOCH), out);
}

const BEGIN_REQUEST_PARTITIONS: PartitionFields = PartitionFields {
    topics: BEGIN_QUORUM_EPOCH_REQUEST.ord("Topics"),
    names: &[BEGIN_QUORUM_EPOCH_REQUEST.ord("Topics.Topic.TopicName")],
    partitions: BEGIN_QUORUM_EPOCH_REQUEST.ord("Topics.Topic.Partitions"),
    index: BEGIN_QUORUM_EPOCH_REQUEST.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
};

/// Summarizes a BeginQuorumEpoch request: `, leader 1 in epoch 7, to voter 2`.
pub(crate) fn begin_epoch_request(request: &StructView, out: &mut String) {
    const VOTER: u16 = BEGIN_QUORUM_EPOCH_REQUEST.ord("VoterId");
    const LEADER: u16 = BEGIN_QUORUM_EPOCH_REQUEST.ord("Topics.Topic.Partitions.Partition.LeaderId");
    const EPOCH: u16 = BEGIN_QUORUM_EPOCH_REQUEST.ord("Topics.Topic.Partitions.Partition.LeaderEpoch");

    if let Some(partition) = BEGIN_REQUEST_PARTITIONS.first(request).map(|first| first.view) {
        phrases::write_leader(partition.int(LEADER), partition.int(EPOCH), out);
    }
    phrases::write_number("to voter", request.int(VOTER), out);
}

const BEGIN_RESPONSE_PARTITIONS: PartitionFields = PartitionFields {
    topics: BEGIN_QUORUM_EPOCH_RESPONSE.ord("Topics"),
    names: &[BEGIN_QUORUM_EPOCH_RESPONSE.ord("Topics.Topic.TopicName")],
    partitions: BEGIN_QUORUM_EPOCH_RESPONSE.ord("Topics.Topic.Partitions"),
    index: BEGIN_QUORUM_EPOCH_RESPONSE.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
};

/// Summarizes a BeginQuorumEpoch response: `, leader 1 in epoch 7`, after the error if there is one.
pub(crate) fn begin_epoch_response(response: &StructView, out: &mut String) {
    const LEADER: u16 = BEGIN_QUORUM_EPOCH_RESPONSE.ord("Topics.Topic.Partitions.Partition.LeaderId");
    const EPOCH: u16 = BEGIN_QUORUM_EPOCH_RESPONSE.ord("Topics.Topic.Partitions.Partition.LeaderEpoch");

    write_errors(&BEGIN_QUORUM_EPOCH_RESPONSE, response, out);
    if let Some(partition) = BEGIN_RESPONSE_PARTITIONS.first(response).map(|first| first.view) {
        phrases::write_leader(partition.int(LEADER), partition.int(EPOCH), out);
    }
}

const END_REQUEST_PARTITIONS: PartitionFields = PartitionFields {
    topics: END_QUORUM_EPOCH_REQUEST.ord("Topics"),
    names: &[END_QUORUM_EPOCH_REQUEST.ord("Topics.Topic.TopicName")],
    partitions: END_QUORUM_EPOCH_REQUEST.ord("Topics.Topic.Partitions"),
    index: END_QUORUM_EPOCH_REQUEST.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
};

/// Summarizes an EndQuorumEpoch request: `, leader 1 in epoch 7 resigns, successors 2, 3`.
pub(crate) fn end_epoch_request(request: &StructView, out: &mut String) {
    const LEADER: u16 = END_QUORUM_EPOCH_REQUEST.ord("Topics.Topic.Partitions.Partition.LeaderId");
    const EPOCH: u16 = END_QUORUM_EPOCH_REQUEST.ord("Topics.Topic.Partitions.Partition.LeaderEpoch");
    const SUCCESSORS: u16 = END_QUORUM_EPOCH_REQUEST.ord("Topics.Topic.Partitions.Partition.PreferredSuccessors");
    const CANDIDATES: u16 = END_QUORUM_EPOCH_REQUEST.ord("Topics.Topic.Partitions.Partition.PreferredCandidates");
    const CANDIDATE: u16 = END_QUORUM_EPOCH_REQUEST
        .ord("Topics.Topic.Partitions.Partition.PreferredCandidates.PreferredCandidate.CandidateId");

    let Some(partition) = END_REQUEST_PARTITIONS.first(request).map(|first| first.view) else {
        return;
    };
    phrases::write_leader(partition.int(LEADER), partition.int(EPOCH), out);
    out.push_str(" resigns");
    let candidates = partition
        .structs(CANDIDATES)
        .filter_map(|candidate| candidate.int(CANDIDATE));
    let mut successors = partition
        .values(SUCCESSORS)
        .filter_map(|found| found.int())
        .chain(candidates)
        .peekable();
    if successors.peek().is_some() {
        out.push_str(", successors ");
        phrases::write_list(successors, out);
    }
}

const END_RESPONSE_PARTITIONS: PartitionFields = PartitionFields {
    topics: END_QUORUM_EPOCH_RESPONSE.ord("Topics"),
    names: &[END_QUORUM_EPOCH_RESPONSE.ord("Topics.Topic.TopicName")],
    partitions: END_QUORUM_EPOCH_RESPONSE.ord("Topics.Topic.Partitions"),
    index: END_QUORUM_EPOCH_RESPONSE.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
};

/// Summarizes an EndQuorumEpoch response: `, leader 1 in epoch 7`, after the error if there is one.
pub(crate) fn end_epoch_response(response: &StructView, out: &mut String) {
    const LEADER: u16 = END_QUORUM_EPOCH_RESPONSE.ord("Topics.Topic.Partitions.Partition.LeaderId");
    const EPOCH: u16 = END_QUORUM_EPOCH_RESPONSE.ord("Topics.Topic.Partitions.Partition.LeaderEpoch");

    write_errors(&END_QUORUM_EPOCH_RESPONSE, response, out);
    if let Some(partition) = END_RESPONSE_PARTITIONS.first(response).map(|first| first.view) {
        phrases::write_leader(partition.int(LEADER), partition.int(EPOCH), out);
    }
}

const DESCRIBE_REQUEST_PARTITIONS: PartitionFields = PartitionFields {
    topics: DESCRIBE_QUORUM_REQUEST.ord("Topics"),
    names: &[DESCRIBE_QUORUM_REQUEST.ord("Topics.Topic.TopicName")],
    partitions: DESCRIBE_QUORUM_REQUEST.ord("Topics.Topic.Partitions"),
    index: DESCRIBE_QUORUM_REQUEST.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
};

/// Summarizes a DescribeQuorum request: `, __cluster_metadata-0`.
pub(crate) fn describe_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    if DESCRIBE_REQUEST_PARTITIONS
        .write_first(request, context.names, out)
        .is_some()
    {
        DESCRIBE_REQUEST_PARTITIONS.write_more(request, out);
    }
}

const DESCRIBE_RESPONSE_PARTITIONS: PartitionFields = PartitionFields {
    topics: DESCRIBE_QUORUM_RESPONSE.ord("Topics"),
    names: &[DESCRIBE_QUORUM_RESPONSE.ord("Topics.Topic.TopicName")],
    partitions: DESCRIBE_QUORUM_RESPONSE.ord("Topics.Topic.Partitions"),
    index: DESCRIBE_QUORUM_RESPONSE.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
};

/// Summarizes a DescribeQuorum response: `, leader 1 in epoch 4, high watermark 123, 3 voters, 2 observers`.
pub(crate) fn describe_response(response: &StructView, out: &mut String) {
    const LEADER: u16 = DESCRIBE_QUORUM_RESPONSE.ord("Topics.Topic.Partitions.Partition.LeaderId");
    const EPOCH: u16 = DESCRIBE_QUORUM_RESPONSE.ord("Topics.Topic.Partitions.Partition.LeaderEpoch");
    const HIGH_WATERMARK: u16 = DESCRIBE_QUORUM_RESPONSE.ord("Topics.Topic.Partitions.Partition.HighWatermark");
    const VOTERS: u16 = DESCRIBE_QUORUM_RESPONSE.ord("Topics.Topic.Partitions.Partition.CurrentVoters");
    const OBSERVERS: u16 = DESCRIBE_QUORUM_RESPONSE.ord("Topics.Topic.Partitions.Partition.Observers");

    if write_errors(&DESCRIBE_QUORUM_RESPONSE, response, out) {
        return;
    }
    let Some(partition) = DESCRIBE_RESPONSE_PARTITIONS.first(response).map(|first| first.view) else {
        return;
    };
    phrases::write_leader(partition.int(LEADER), partition.int(EPOCH), out);
    phrases::write_number("high watermark", partition.int(HIGH_WATERMARK), out);
    for (array, one, many) in [(VOTERS, "voter", "voters"), (OBSERVERS, "observer", "observers")] {
        if let Some((count, _)) = partition.count(array) {
            out.push_str(", ");
            phrases::write_count(count.into(), one, many, out);
        }
    }
}

/// Writes `, voter 4 (directory kqCUtTXAR5Gh7VKPM7LZLQ)`.
fn write_voter(id: Option<i64>, directory: Option<[u8; 16]>, out: &mut String) {
    phrases::write_number("voter", id, out);
    if let Some(directory) = directory.filter(|id| *id != [0; 16]) {
        out.push_str(" (directory ");
        write_id(directory, out);
        out.push(')');
    }
}

/// Writes a listener, given the ordinals of its fields: `, CONTROLLER://host:9093`.
fn write_listener(view: Option<StructView>, [name, host, port]: [u16; 3], out: &mut String) {
    let Some(view) = view else { return };
    if let (Some(name), Some(host), Some(port)) = (view.text(name), view.text(host), view.int(port)) {
        out.push_str(", ");
        endpoint::write(name, host, port, None, out);
    }
}

/// Summarizes an AddRaftVoter request: `, voter 4 (directory kqCUtTXAR5Gh7VKPM7LZLQ), CONTROLLER://host:9093`.
pub(crate) fn add_voter_request(request: &StructView, out: &mut String) {
    const VOTER: u16 = ADD_RAFT_VOTER_REQUEST.ord("VoterId");
    const DIRECTORY: u16 = ADD_RAFT_VOTER_REQUEST.ord("VoterDirectoryId");
    const LISTENERS: u16 = ADD_RAFT_VOTER_REQUEST.ord("Listeners");
    const LISTENER: [u16; 3] = [
        ADD_RAFT_VOTER_REQUEST.ord("Listeners.Listener.Name"),
        ADD_RAFT_VOTER_REQUEST.ord("Listeners.Listener.Host"),
        ADD_RAFT_VOTER_REQUEST.ord("Listeners.Listener.Port"),
    ];
    write_voter(request.int(VOTER), request.uuid(DIRECTORY), out);
    write_listener(request.structs(LISTENERS).next(), LISTENER, out);
}

/// Summarizes a RemoveRaftVoter request: `, voter 4 (directory kqCUtTXAR5Gh7VKPM7LZLQ)`.
pub(crate) fn remove_voter_request(request: &StructView, out: &mut String) {
    const VOTER: u16 = REMOVE_RAFT_VOTER_REQUEST.ord("VoterId");
    const DIRECTORY: u16 = REMOVE_RAFT_VOTER_REQUEST.ord("VoterDirectoryId");

    write_voter(request.int(VOTER), request.uuid(DIRECTORY), out);
}

/// Summarizes an UpdateRaftVoter request: `, voter 4 (directory kqCUtTXAR5Gh7VKPM7LZLQ), CONTROLLER://host:9093,
/// kraft.version 0-1`.
pub(crate) fn update_voter_request(request: &StructView, out: &mut String) {
    const VOTER: u16 = UPDATE_RAFT_VOTER_REQUEST.ord("VoterId");
    const DIRECTORY: u16 = UPDATE_RAFT_VOTER_REQUEST.ord("VoterDirectoryId");
    const LISTENERS: u16 = UPDATE_RAFT_VOTER_REQUEST.ord("Listeners");
    const FEATURE: u16 = UPDATE_RAFT_VOTER_REQUEST.ord("KRaftVersionFeature");
    const MIN: u16 = UPDATE_RAFT_VOTER_REQUEST.ord("KRaftVersionFeature.MinSupportedVersion");
    const MAX: u16 = UPDATE_RAFT_VOTER_REQUEST.ord("KRaftVersionFeature.MaxSupportedVersion");
    const LISTENER: [u16; 3] = [
        UPDATE_RAFT_VOTER_REQUEST.ord("Listeners.Listener.Name"),
        UPDATE_RAFT_VOTER_REQUEST.ord("Listeners.Listener.Host"),
        UPDATE_RAFT_VOTER_REQUEST.ord("Listeners.Listener.Port"),
    ];
    write_voter(request.int(VOTER), request.uuid(DIRECTORY), out);
    write_listener(request.structs(LISTENERS).next(), LISTENER, out);
    if let Some(range) = request.nested_struct(FEATURE) {
        out.push_str(", ");
        feature::write_range(Some(b"kraft.version"), range.int(MIN), range.int(MAX), out);
    }
}

/// Summarizes an UpdateRaftVoter response: `, leader 1 in epoch 7`, after the error if there is one.
pub(crate) fn update_voter_response(response: &StructView, out: &mut String) {
    const LEADER: u16 = UPDATE_RAFT_VOTER_RESPONSE.ord("CurrentLeader");
    const ID: u16 = UPDATE_RAFT_VOTER_RESPONSE.ord("CurrentLeader.LeaderId");
    const EPOCH: u16 = UPDATE_RAFT_VOTER_RESPONSE.ord("CurrentLeader.LeaderEpoch");

    write_errors(&UPDATE_RAFT_VOTER_RESPONSE, response, out);
    if let Some(leader) = response.nested_struct(LEADER) {
        phrases::write_leader(leader.int(ID), leader.int(EPOCH), out);
    }
}

/// Labels a node in a DescribeQuorum response with its first listener: `2 (host:9093)`.
pub(crate) fn node(node: &StructView, out: &mut String) {
    const ID: u16 = DESCRIBE_QUORUM_RESPONSE.ord("Nodes.Node.NodeId");
    const LISTENERS: u16 = DESCRIBE_QUORUM_RESPONSE.ord("Nodes.Node.Listeners");
    const HOST: u16 = DESCRIBE_QUORUM_RESPONSE.ord("Nodes.Node.Listeners.Listener.Host");
    const PORT: u16 = DESCRIBE_QUORUM_RESPONSE.ord("Nodes.Node.Listeners.Listener.Port");

    write_node_address(node.int(ID), node.structs(LISTENERS).next(), [HOST, PORT], out);
}

/// Labels a voter in a KRAFT_VOTERS record: `2 (host:9093)`.
pub(crate) fn voter_of_record(voter: &StructView, out: &mut String) {
    const ID: u16 = VOTERS_RECORD.ord("Voters.Voter.VoterId");
    const ENDPOINTS: u16 = VOTERS_RECORD.ord("Voters.Voter.Endpoints");
    const HOST: u16 = VOTERS_RECORD.ord("Voters.Voter.Endpoints.Endpoint.Host");
    const PORT: u16 = VOTERS_RECORD.ord("Voters.Voter.Endpoints.Endpoint.Port");

    write_node_address(voter.int(ID), voter.structs(ENDPOINTS).next(), [HOST, PORT], out);
}

fn write_node_address(node: Option<i64>, address: Option<StructView>, [host, port]: [u16; 2], out: &mut String) {
    let address = address.and_then(|address| Some((address.text(host)?, address.int(port)?)));
    match (node, address) {
        (node, Some((host, port))) => endpoint::write_node(node, host, port, out),
        (Some(node), None) => write_number(node, out),
        (None, None) => {}
    }
}

/// Writes a replica as the leader knows it, given the ordinals of its fields: `2, log end 4012`.
fn write_replica_state([id, end]: [u16; 2], replica: &StructView, out: &mut String) {
    let (Some(id), Some(end)) = (replica.int(id), replica.int(end)) else {
        return;
    };
    let _ = write!(out, "{id}, log end {end}");
}

/// Labels a voter in a DescribeQuorum response: `2, log end 4012`.
pub(crate) fn voter_state(voter: &StructView, out: &mut String) {
    const ID: u16 =
        DESCRIBE_QUORUM_RESPONSE.ord("Topics.Topic.Partitions.Partition.CurrentVoters.CurrentVoter.ReplicaId");
    const LOG_END_OFFSET: u16 =
        DESCRIBE_QUORUM_RESPONSE.ord("Topics.Topic.Partitions.Partition.CurrentVoters.CurrentVoter.LogEndOffset");

    write_replica_state([ID, LOG_END_OFFSET], voter, out);
}

/// Labels an observer in a DescribeQuorum response: `2, log end 4012`.
pub(crate) fn observer_state(observer: &StructView, out: &mut String) {
    const ID: u16 = DESCRIBE_QUORUM_RESPONSE.ord("Topics.Topic.Partitions.Partition.Observers.Observer.ReplicaId");
    const LOG_END_OFFSET: u16 =
        DESCRIBE_QUORUM_RESPONSE.ord("Topics.Topic.Partitions.Partition.Observers.Observer.LogEndOffset");

    write_replica_state([ID, LOG_END_OFFSET], observer, out);
}
