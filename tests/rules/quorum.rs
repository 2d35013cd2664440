//! Test cases for the rules about elections, slow nodes, and voter changes.

use kafka_protocol::messages::begin_quorum_epoch_request::{self, BeginQuorumEpochRequest};
use kafka_protocol::messages::end_quorum_epoch_request::{self, EndQuorumEpochRequest};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, LeaderIdAndEpoch, PartitionData};
use kafka_protocol::messages::fetch_snapshot_request::{self, SnapshotId};
use kafka_protocol::messages::fetch_snapshot_response::{PartitionSnapshot, TopicSnapshot};
use kafka_protocol::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, BrokerId, ControllerRegistrationRequest, ControllerRegistrationResponse,
    DescribeQuorumRequest, DescribeQuorumResponse, FetchRequest, FetchResponse, FetchSnapshotRequest,
    FetchSnapshotResponse, RemoveRaftVoterRequest, RemoveRaftVoterResponse, TopicName, UpdateRaftVoterRequest,
    UpdateRaftVoterResponse, VoteRequest, VoteResponse, describe_quorum_response, vote_request, vote_response,
};
use kafka_protocol::protocol::StrBytes;

use super::messages::CLUSTER;
use super::pair::Pair;
use crate::report::tables::timeline;
use crate::support::batches::{METADATA_TOPIC, leader_change_batch};
use crate::support::scenario::{Address, ConnectionHandle, HOST_1, HOST_2, Scenario};

/// The test cases of this file, grouped by subject.
pub const PAIRS: &[&[Pair]] = &[VOTES, RESIGNATIONS, LEADERS, NO_LEADER, LAG, VOTERS];

fn topic() -> TopicName {
    TopicName(StrBytes::from_static_str(METADATA_TOPIC))
}

fn cluster() -> Option<StrBytes> {
    Some(StrBytes::from_static_str(CLUSTER))
}

/// The leader's node id (-1 for none) and its epoch.
type LeaderAndEpoch = (i32, i32);

/// The request with which a candidate whose log ends at offset 40 asks voter 3 for its vote.
pub fn vote_request(candidate: i32, epoch: i32, pre_vote: bool) -> VoteRequest {
    let partition = vote_request::PartitionData::default()
        .with_replica_id(BrokerId(candidate))
        .with_replica_epoch(epoch)
        .with_last_offset(40)
        .with_last_offset_epoch(7)
        .with_pre_vote(pre_vote);
    let topic = vote_request::TopicData::default()
        .with_topic_name(topic())
        .with_partitions(vec![partition]);
    VoteRequest::default()
        .with_cluster_id(cluster())
        .with_voter_id(BrokerId(3))
        .with_topics(vec![topic])
}

/// The response to a [`vote_request()`].
pub fn vote_response(granted: bool, (leader, epoch): LeaderAndEpoch) -> VoteResponse {
    let partition = vote_response::PartitionData::default()
        .with_leader_id(BrokerId(leader))
        .with_leader_epoch(epoch)
        .with_vote_granted(granted);
    let topic = vote_response::TopicData::default()
        .with_topic_name(topic())
        .with_partitions(vec![partition]);
    VoteResponse::default().with_topics(vec![topic])
}

/// Exchanges a vote request and its response on a new connection (two frames).
fn exchange_vote(scenario: &mut Scenario, request: &VoteRequest, response: &VoteResponse) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 2, request);
    scenario.respond(connection, response);
}

/// The request with which a leader announces its epoch to voter 3.
pub fn begin_epoch_request((leader, epoch): LeaderAndEpoch) -> BeginQuorumEpochRequest {
    let partition = begin_quorum_epoch_request::PartitionData::default()
        .with_leader_id(BrokerId(leader))
        .with_leader_epoch(epoch);
    let topic = begin_quorum_epoch_request::TopicData::default()
        .with_topic_name(topic())
        .with_partitions(vec![partition]);
    BeginQuorumEpochRequest::default()
        .with_cluster_id(cluster())
        .with_voter_id(BrokerId(3))
        .with_topics(vec![topic])
}

/// Sends a BeginQuorumEpoch request on a new connection (one frame).
pub(super) fn begin_epoch(scenario: &mut Scenario, leader: LeaderAndEpoch) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 1, &begin_epoch_request(leader));
}

/// Sends an EndQuorumEpoch request on a new connection (one frame).
fn resign(scenario: &mut Scenario, (leader, epoch): LeaderAndEpoch, successors: &[i32]) {
    let partition = end_quorum_epoch_request::PartitionData::default()
        .with_leader_id(BrokerId(leader))
        .with_leader_epoch(epoch)
        .with_preferred_successors(successors.to_vec());
    let topic = end_quorum_epoch_request::TopicData::default()
        .with_topic_name(topic())
        .with_partitions(vec![partition]);
    let connection = scenario.connect(HOST_1);
    scenario.request(
        connection,
        0,
        &EndQuorumEpochRequest::default()
            .with_cluster_id(cluster())
            .with_topics(vec![topic]),
    );
}

/// A replica's Fetch request for the metadata log.
pub fn log_fetch_request(replica: i32, offset: i64) -> FetchRequest {
    let partition = FetchPartition::default().with_fetch_offset(offset);
    let topic = FetchTopic::default()
        .with_topic(topic())
        .with_partitions(vec![partition]);
    FetchRequest::default()
        .with_cluster_id(cluster())
        .with_replica_id(BrokerId(replica))
        .with_topics(vec![topic])
}

/// A Fetch response for the metadata log, with the high watermark `end`.
pub fn log_fetch_response(error: i16, (leader, epoch): LeaderAndEpoch, end: i64, records: Vec<u8>) -> FetchResponse {
    let leader = LeaderIdAndEpoch::default()
        .with_leader_id(BrokerId(leader))
        .with_leader_epoch(epoch);
    let partition = PartitionData::default()
        .with_error_code(error)
        .with_current_leader(leader)
        .with_high_watermark(end)
        .with_records(Some(records.into()));
    let topic = FetchableTopicResponse::default()
        .with_topic(topic())
        .with_partitions(vec![partition]);
    FetchResponse::default().with_responses(vec![topic])
}

/// A replica fetches the log, and node 1, the leader of epoch 7, responds with the high watermark `end` (two frames).
fn fetch_log(scenario: &mut Scenario, connection: ConnectionHandle, replica: i32, offset: i64, end: i64) {
    scenario.request(connection, 12, &log_fetch_request(replica, offset));
    scenario.respond(connection, &log_fetch_response(0, (1, 7), end, Vec::new()));
}

/// A replica fetches the log, and the response names the leader (two frames).
pub fn reveal_leader(scenario: &mut Scenario, leader: LeaderAndEpoch) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 12, &log_fetch_request(9, 40));
    scenario.respond(connection, &log_fetch_response(0, leader, 40, Vec::new()));
}

/// A broker reads in the log that `voters` elected node 1 for epoch 7 (two frames).
fn log_election(scenario: &mut Scenario, voters: &[i32]) -> ConnectionHandle {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 12, &log_fetch_request(9, 40));
    scenario.respond(
        connection,
        &log_fetch_response(0, (1, 7), 41, leader_change_batch(40, 1, voters, voters)),
    );
    connection
}

/// A replica's Fetch fails with NOT_LEADER_OR_FOLLOWER (two frames).
fn fetch_from_non_leader(scenario: &mut Scenario, connection: ConnectionHandle, leader: LeaderAndEpoch) {
    scenario.request(connection, 12, &log_fetch_request(9, 41));
    scenario.respond(connection, &log_fetch_response(6, leader, -1, Vec::new()));
}

const VOTES: &[Pair] = &[
    Pair {
        rule: "vote_granted",
        triggers: |scenario| {
            log_election(scenario, &[1, 2, 3]);
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8)));
        },
        does_not_trigger: |scenario| {
            log_election(scenario, &[1, 2, 3]);
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(false, (-1, 8)));
        },
        field: "",
        evidence_frame: None,
        text: "Candidate 2 has 2 of 3 votes, including its own",
    },
    Pair {
        rule: "vote_granted",
        triggers: |scenario| {
            for _ in 0..2 {
                exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8)));
            }
        },
        does_not_trigger: |scenario| {
            exchange_vote(
                scenario,
                &vote_request(2, 8, false),
                &vote_response(true, (-1, 8)).with_error_code(104),
            );
        },
        field: "",
        evidence_frame: None,
        text: "Candidate 2 has 3 votes, including its own",
    },
    Pair {
        rule: "vote_granted",
        triggers: |scenario| {
            log_election(scenario, &[1, 2, 3]);
            exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(true, (-1, 7)));
        },
        does_not_trigger: |scenario| {
            log_election(scenario, &[1, 2, 3]);
            exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(false, (1, 7)));
        },
        field: "",
        evidence_frame: None,
        text: "Candidate 2 has 2 of 3 pre-votes, including its own",
    },
    Pair {
        rule: "vote_granted",
        triggers: |scenario| exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(true, (-1, 7))),
        does_not_trigger: |scenario| exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(false, (-1, 7))),
        field: "",
        evidence_frame: None,
        text: "Candidate 2 has 2 pre-votes, including its own",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(false, (-1, 9))),
        does_not_trigger: |scenario| exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8))),
        field: "",
        evidence_frame: None,
        text: "Candidate 2 was rejected: this voter is already in a later epoch",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| {
            begin_epoch(scenario, (1, 7));
            exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(false, (1, 7)));
        },
        does_not_trigger: |scenario| {
            begin_epoch(scenario, (1, 7));
            exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(true, (1, 7)));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Candidate 2 was rejected: this voter follows node 1, the leader",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 2, &vote_request(3, 8, false).with_voter_id(BrokerId(2)));
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(false, (-1, 8)));
        },
        does_not_trigger: |scenario| exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8))),
        field: "",
        evidence_frame: Some(1),
        text: "Candidate 2 was rejected: this voter is itself a candidate",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            fetch_log(scenario, connection, 3, 50, 50);
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(false, (-1, 8)));
        },
        does_not_trigger: |scenario| {
            let connection = scenario.connect(HOST_1);
            fetch_log(scenario, connection, 3, 50, 50);
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8)));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Candidate 2 was rejected: its log is shorter than this voter's",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| {
            log_election(scenario, &[1, 3]);
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(false, (-1, 8)));
        },
        does_not_trigger: |scenario| {
            log_election(scenario, &[1, 2, 3]);
            exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8)));
        },
        field: "",
        evidence_frame: Some(2),
        text: "Candidate 2 was rejected: it is not a voter. The voters are 1, 3",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(false, (-1, 8))),
        does_not_trigger: |scenario| exchange_vote(scenario, &vote_request(2, 8, false), &vote_response(true, (-1, 8))),
        field: "",
        evidence_frame: None,
        text: "Candidate 2 was rejected: this voter likely voted for another candidate, or its log is longer",
    },
    Pair {
        rule: "candidate_isolated",
        triggers: |scenario| repeat_pre_vote(scenario, 5, 1),
        does_not_trigger: |scenario| {
            repeat_pre_vote(scenario, 4, 1);
            let connection = scenario.connect(HOST_1);
            fetch_log(scenario, connection, 2, 40, 40);
            repeat_pre_vote(scenario, 4, 1);
        },
        field: "",
        evidence_frame: Some(1),
        text: "Node 2 is likely cut off from leader 1: check the network between them. The voters reject its vote requests, \
               because they follow that leader",
    },
];

/// A candidate requests a pre-vote every two seconds, while voter 3 follows `leader`.
fn repeat_pre_vote(scenario: &mut Scenario, times: usize, leader: i32) {
    for _ in 0..times {
        exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(false, (leader, 7)));
        scenario.pause(2000);
    }
}

const RESIGNATIONS: &[Pair] = &[
    Pair {
        rule: "leader_resigned",
        triggers: |scenario| {
            begin_epoch(scenario, (1, 7));
            resign(scenario, (1, 7), &[3, 2]);
        },
        does_not_trigger: |scenario| {
            begin_epoch(scenario, (2, 8));
            resign(scenario, (1, 7), &[3, 2]);
        },
        field: "",
        evidence_frame: None,
        text: "Node 1 resigns as leader, as in a shutdown. Its preferred successors are 3, 2",
    },
    Pair {
        rule: "leader_resigned",
        triggers: |scenario| resign(scenario, (1, 7), &[]),
        does_not_trigger: |scenario| {
            begin_epoch(scenario, (2, 8));
            resign(scenario, (1, 7), &[]);
        },
        field: "",
        evidence_frame: None,
        text: "Node 1 resigns as leader, as in a shutdown, and names no successor",
    },
    Pair {
        rule: "late_resignation",
        triggers: |scenario| {
            begin_epoch(scenario, (2, 8));
            resign(scenario, (1, 7), &[]);
        },
        does_not_trigger: |scenario| {
            begin_epoch(scenario, (1, 7));
            resign(scenario, (1, 7), &[]);
        },
        field: "",
        evidence_frame: Some(1),
        text: "Node 1 resigns, but node 2 already leads a later epoch. Node 1 was likely paused or cut off",
    },
];

/// Each of `nodes` leads one epoch, for one second.
fn lead_in_turn(scenario: &mut Scenario, nodes: &[i32]) {
    for (epoch, node) in (1..).zip(nodes) {
        begin_epoch(scenario, (*node, epoch));
        scenario.pause(1000);
    }
}

const LEADERS: &[Pair] = &[
    Pair {
        rule: "leader_changed",
        triggers: |scenario| lead_in_turn(scenario, &[1, 2, 1, 2]),
        does_not_trigger: |scenario| {
            begin_epoch(scenario, (1, 7));
            begin_epoch(scenario, (1, 7));
        },
        field: "",
        evidence_frame: Some(3),
        text: "Node 2 is the new leader, after node 1",
    },
    Pair {
        rule: "leader_changed",
        triggers: |scenario| lead_in_turn(scenario, &[1, 1]),
        does_not_trigger: |scenario| begin_epoch(scenario, (1, 7)),
        field: "",
        evidence_frame: Some(1),
        text: "Node 1 is leader again, in a new epoch",
    },
    Pair {
        rule: "leader_stepped_down",
        triggers: |scenario| {
            let connection = log_election(scenario, &[1, 2, 3]);
            fetch_from_non_leader(scenario, connection, (1, 7));
        },
        does_not_trigger: |scenario| {
            // A node other than the leader may just have stale information.
            log_election(scenario, &[1, 2, 3]);
            let connection = scenario.connect(HOST_1);
            fetch_from_non_leader(scenario, connection, (1, 7));
        },
        field: "",
        evidence_frame: Some(2),
        text: "Node 1 has resigned as leader. It is shutting down, or most voters have stopped fetching from it",
    },
    Pair {
        rule: "two_leaders",
        triggers: |scenario| {
            begin_epoch(scenario, (1, 7));
            begin_epoch(scenario, (2, 7));
        },
        does_not_trigger: |scenario| {
            begin_epoch(scenario, (1, 7));
            begin_epoch(scenario, (2, 8));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Nodes 1 and 2 lead the same epoch. Compare the metadata logs and controller.quorum.voters of both",
    },
];

/// All voters fetch, then the leader resigns, and the other voters are silent for `milliseconds`.
fn resign_without_voters(scenario: &mut Scenario, milliseconds: i64) {
    let connection = log_election(scenario, &[1, 2, 3]);
    for voter in [2, 3] {
        let connection = scenario.connect(HOST_1);
        fetch_log(scenario, connection, voter, 41, 41);
    }
    scenario.pause(1000);
    fetch_from_non_leader(scenario, connection, (1, 7));
    scenario.pause(milliseconds);
    fetch_from_non_leader(scenario, connection, (-1, 7));
}

/// Requests a vote in each of `epochs`, two seconds apart, without getting a response.
fn request_votes_without_response(scenario: &mut Scenario, epochs: impl Iterator<Item = i32>) {
    let connection = scenario.connect(HOST_1);
    for epoch in epochs {
        scenario.request(connection, 2, &vote_request(2, epoch, false));
        scenario.pause(2000);
    }
}

const NO_LEADER: &[Pair] = &[
    Pair {
        rule: "no_leader",
        triggers: |scenario| resign_without_voters(scenario, 4000),
        does_not_trigger: |scenario| resign_without_voters(scenario, 3999),
        field: "",
        evidence_frame: Some(8),
        text: "No leader, because voters 2, 3 are silent. Check that these controllers are running, and that the others reach them",
    },
    Pair {
        rule: "no_leader",
        triggers: |scenario| request_votes_without_response(scenario, 8..14),
        does_not_trigger: |scenario| {
            request_votes_without_response(scenario, 8..11);
            begin_epoch(scenario, (2, 10));
            request_votes_without_response(scenario, 11..14);
        },
        field: "",
        evidence_frame: Some(1),
        text: "No leader, because nobody wins the elections. See the logs of the controllers",
    },
    Pair {
        rule: "no_leader",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            fetch_from_non_leader(scenario, connection, (-1, 7));
            scenario.pause(10_000);
            fetch_from_non_leader(scenario, connection, (-1, 7));
        },
        does_not_trigger: |scenario| {
            // There is a leader after all: another replica fetches the log.
            let connections = [scenario.connect(HOST_1), scenario.connect(HOST_1)];
            fetch_from_non_leader(scenario, connections[0], (-1, 7));
            scenario.pause(5000);
            fetch_log(scenario, connections[1], 8, 41, 41);
            scenario.pause(5000);
            fetch_from_non_leader(scenario, connections[0], (-1, 7));
        },
        field: "",
        evidence_frame: Some(2),
        text: "No leader. See the logs of the controllers",
    },
];

/// A replica keeps fetching offset 30 for nine seconds.
fn repeat_same_fetch(scenario: &mut Scenario, end: i64) {
    let connection = scenario.connect(HOST_1);
    for _ in 0..=9 {
        fetch_log(scenario, connection, 9, 30, end);
        scenario.pause(1000);
    }
    // The rule only looks at requests.
    scenario.request(connection, 12, &log_fetch_request(9, 30));
}

/// A replica does not fetch for `milliseconds`, while another one continues.
fn pause_fetching(scenario: &mut Scenario, milliseconds: i64) {
    let connections = [scenario.connect(HOST_1), scenario.connect(HOST_1)];
    for _ in 0..2 {
        fetch_log(scenario, connections[0], 9, 30, 30);
    }
    scenario.pause(milliseconds);
    fetch_log(scenario, connections[1], 8, 30, 35);
    scenario.request(connections[0], 12, &log_fetch_request(9, 30));
}

/// One process has fetched the log as `node` for a while when a second one starts to. Each counts its own correlation
/// ids.
pub fn fetch_as_two_processes(scenario: &mut Scenario, node: i32, times: usize) {
    fetch_as_two_processes_from(scenario, [HOST_1; 2], node, times);
}

/// Like [`fetch_as_two_processes`], with the processes on `hosts`.
fn fetch_as_two_processes_from(scenario: &mut Scenario, hosts: [Address; 2], node: i32, times: usize) {
    let connections = hosts.map(|host| scenario.connect(host));
    for _ in 0..5 {
        fetch_log(scenario, connections[0], node, 30, 30);
    }
    for _ in 0..times {
        for connection in [connections[1], connections[0]] {
            fetch_log(scenario, connection, node, 30, 30);
        }
    }
    scenario.request(connections[1], 12, &log_fetch_request(node, 30));
}

/// A node is removed from the voters, and fetches the log `milliseconds` later.
fn fetch_after_removal(scenario: &mut Scenario, milliseconds: i64) {
    let connections = [scenario.connect(HOST_1), scenario.connect(HOST_1)];
    fetch_log(scenario, connections[0], 4, 30, 30);
    scenario.request(connections[1], 0, &RemoveRaftVoterRequest::default().with_voter_id(4));
    scenario.respond(connections[1], &RemoveRaftVoterResponse::default());
    scenario.pause(milliseconds);
    scenario.request(connections[0], 12, &log_fetch_request(4, 31));
}

/// Two voters fetch the log and then stop, while a broker continues.
fn stop_two_voters(scenario: &mut Scenario, milliseconds: i64, voters: &[i32]) {
    let connection = log_election(scenario, voters);
    for voter in [2, 3] {
        let connection = scenario.connect(HOST_1);
        fetch_log(scenario, connection, voter, 41, 41);
    }
    scenario.pause(milliseconds);
    fetch_log(scenario, connection, 9, 41, 41);
}

/// A replica fetches two chunks of a snapshot, `milliseconds` apart.
fn fetch_snapshot(scenario: &mut Scenario, milliseconds: i64) {
    let id = SnapshotId::default().with_end_offset(40).with_epoch(7);
    let requested = fetch_snapshot_request::PartitionSnapshot::default().with_snapshot_id(id);
    let requested = fetch_snapshot_request::TopicSnapshot::default()
        .with_name(topic())
        .with_partitions(vec![requested]);
    let request = FetchSnapshotRequest::default()
        .with_replica_id(BrokerId(9))
        .with_topics(vec![requested]);
    let connection = scenario.connect(HOST_1);
    for position in [0, 10] {
        let part = PartitionSnapshot::default()
            .with_size(1000)
            .with_position(position)
            .with_unaligned_records(vec![0; 10].into());
        let part = TopicSnapshot::default().with_name(topic()).with_partitions(vec![part]);
        scenario.request(connection, 0, &request);
        scenario.respond(connection, &FetchSnapshotResponse::default().with_topics(vec![part]));
        if position == 0 {
            scenario.pause(milliseconds);
        }
    }
}

const LAG: &[Pair] = &[
    Pair {
        rule: "replica_stalled",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            for _ in 0..3 {
                fetch_log(scenario, connection, 9, 30, 35);
            }
            scenario.pause(8000);
            scenario.request(connection, 12, &log_fetch_request(9, 30));
        },
        does_not_trigger: |scenario| repeat_same_fetch(scenario, 30),
        field: "",
        evidence_frame: Some(3),
        text: "Node 9 is stuck in the metadata log. Check the node's log and its metadata directory",
    },
    Pair {
        rule: "fetch_gap",
        triggers: |scenario| pause_fetching(scenario, 8000),
        does_not_trigger: |scenario| pause_fetching(scenario, 7999),
        field: "",
        evidence_frame: Some(3),
        text: "Node 9 did not fetch while the metadata log grew. See its log and its GC log for a pause at that time",
    },
    Pair {
        rule: "duplicate_node_id",
        triggers: |scenario| fetch_as_two_processes(scenario, 9, 2),
        does_not_trigger: |scenario| fetch_as_two_processes(scenario, 9, 1),
        field: "",
        evidence_frame: Some(17),
        text: "Two processes have node.id 9: change one of them. Both fetch the metadata log",
    },
    Pair {
        rule: "duplicate_node_id",
        triggers: |scenario| fetch_as_two_processes_from(scenario, [HOST_1, HOST_2], 9, 2),
        does_not_trigger: |scenario| fetch_as_two_processes_from(scenario, [HOST_1, HOST_2], 9, 1),
        field: "",
        evidence_frame: Some(17),
        text: "Two processes have node.id 9, change one: ::1 and ::2. Both fetch the metadata log",
    },
    Pair {
        rule: "removed_voter_running",
        triggers: |scenario| fetch_after_removal(scenario, 5000),
        does_not_trigger: |scenario| fetch_after_removal(scenario, 4999),
        field: "",
        evidence_frame: Some(3),
        text: "Node 4 was removed from the voters but is still running, as an observer. Stop it, or add it again",
    },
    Pair {
        rule: "majority_not_fetching",
        triggers: |scenario| stop_two_voters(scenario, 8000, &[1, 2, 3]),
        does_not_trigger: |scenario| stop_two_voters(scenario, 8000, &[1, 2, 3, 4, 5]),
        field: "",
        evidence_frame: Some(5),
        text: "No majority, because voters 2, 3 have stopped fetching. Check these controllers: nothing can be committed",
    },
    Pair {
        rule: "snapshot_slow",
        triggers: |scenario| fetch_snapshot(scenario, 30_000),
        does_not_trigger: |scenario| fetch_snapshot(scenario, 29_999),
        field: "",
        evidence_frame: Some(1),
        text: "Node 9 fetches the metadata snapshot slowly. Until it has all of it, its metadata is out of date",
    },
];

/// A controller sends one registration for each of `responses` (an error code, or `None` for no response), and then one
/// more.
fn register_controller(scenario: &mut Scenario, responses: &[Option<i16>]) {
    let connection = scenario.connect(HOST_1);
    for response in responses {
        scenario.request(
            connection,
            0,
            &ControllerRegistrationRequest::default().with_controller_id(3001),
        );
        if let Some(code) = response {
            scenario.respond(
                connection,
                &ControllerRegistrationResponse::default().with_error_code(*code),
            );
        }
    }
    scenario.request(
        connection,
        0,
        &ControllerRegistrationRequest::default().with_controller_id(3001),
    );
}

const VOTERS: &[Pair] = &[
    Pair {
        rule: "voter_added",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 0, &AddRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(connection, &AddRaftVoterResponse::default());
        },
        does_not_trigger: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 0, &AddRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(connection, &AddRaftVoterResponse::default().with_error_code(126));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3001 was added to the voters",
    },
    Pair {
        rule: "voter_removed",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 0, &RemoveRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(connection, &RemoveRaftVoterResponse::default());
        },
        does_not_trigger: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 0, &RemoveRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(connection, &RemoveRaftVoterResponse::default().with_error_code(127));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3001 was removed from the voters. Stop it, unless it should stay as an observer",
    },
    Pair {
        rule: "voter_updated",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 0, &UpdateRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(connection, &UpdateRaftVoterResponse::default());
        },
        does_not_trigger: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 0, &UpdateRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(connection, &UpdateRaftVoterResponse::default().with_error_code(6));
        },
        field: "",
        evidence_frame: Some(1),
        text: "The leader updated the listeners and versions of voter 3001",
    },
    Pair {
        rule: "controller_unregistered",
        triggers: |scenario| register_controller(scenario, &[None, Some(41), Some(41)]),
        does_not_trigger: |scenario| register_controller(scenario, &[Some(41), Some(41), Some(0), Some(41)]),
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3001 cannot register. The last response was NOT_CONTROLLER (41)",
    },
    Pair {
        rule: "controller_unregistered",
        triggers: |scenario| register_controller(scenario, &[None, None, None]),
        does_not_trigger: |scenario| register_controller(scenario, &[None, None]),
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3001 cannot register, because it gets no response. Check the quorum (kafka-metadata-quorum.sh describe --status)",
    },
];

/// The number of findings of `rule` in a scenario.
fn count_findings(scenario: &Scenario, rule: &str) -> usize {
    scenario
        .messages
        .iter()
        .flat_map(|message| scenario.expert_items(message))
        .filter(|item| item.rule.name == rule)
        .count()
}

fn run_scenario(steps: impl Fn(&mut Scenario)) -> Scenario {
    let mut scenario = Scenario::new();
    steps(&mut scenario);
    scenario
}

/// The steps of a scenario.
type Steps<'a> = &'a dyn Fn(&mut Scenario);

#[test]
fn a_lasting_quorum_problem_is_reported_once() {
    let lasting: [(&str, Steps); 8] = [
        ("candidate_isolated", &|scenario| repeat_pre_vote(scenario, 50, 1)),
        ("vote_rejected", &|scenario| repeat_pre_vote(scenario, 50, 1)),
        ("no_leader", &|scenario| request_votes_without_response(scenario, 8..60)),
        ("leader_resigned", &|scenario| {
            for _ in 0..9 {
                resign(scenario, (1, 7), &[2]);
            }
        }),
        ("two_leaders", &|scenario| {
            for _ in 0..9 {
                for leader in [(1, 7), (2, 7)] {
                    begin_epoch(scenario, leader);
                }
            }
        }),
        ("replica_stalled", &|scenario| repeat_same_fetch(scenario, 35)),
        ("leader_stepped_down", &|scenario| {
            let connection = log_election(scenario, &[1, 2, 3]);
            for _ in 0..9 {
                fetch_from_non_leader(scenario, connection, (1, 7));
            }
        }),
        ("majority_not_fetching", &|scenario| {
            stop_two_voters(scenario, 8000, &[1, 2, 3]);
            let connection = scenario.connect(HOST_1);
            for _ in 0..9 {
                fetch_log(scenario, connection, 9, 41, 41);
            }
        }),
    ];
    for (rule, steps) in lasting {
        assert_eq!(count_findings(&run_scenario(steps), rule), 1, "{rule}");
    }
}

#[test]
fn a_quorum_problem_that_returns_is_reported_again() {
    let scenario = run_scenario(|scenario| {
        request_votes_without_response(scenario, 8..14);
        begin_epoch(scenario, (2, 14));
        request_votes_without_response(scenario, 15..21);
    });
    assert_eq!(count_findings(&scenario, "no_leader"), 2);
    let scenario = run_scenario(|scenario| {
        stop_two_voters(scenario, 8000, &[1, 2, 3]);
        let connection = scenario.connect(HOST_1);
        for _ in 0..2 {
            fetch_log(scenario, connection, 2, 41, 41);
        }
        scenario.pause(9000);
        fetch_log(scenario, connection, 9, 41, 41);
    });
    assert_eq!(count_findings(&scenario, "majority_not_fetching"), 2);
}

#[test]
fn voters_may_have_a_leader_that_was_not_captured() {
    let scenario = run_scenario(|scenario| {
        stop_two_voters(scenario, 1000, &[1, 2, 3]);
        // Captured on the machine of node 1, which is now a follower.
        let connection = scenario.connect(HOST_1);
        for _ in 0..9 {
            scenario.request(connection, 12, &log_fetch_request(1, 41));
            scenario.respond(connection, &log_fetch_response(0, (2, 8), 41, Vec::new()));
            scenario.pause(2000);
        }
    });
    assert_eq!(
        [
            count_findings(&scenario, "majority_not_fetching"),
            count_findings(&scenario, "leader_changed")
        ],
        [0, 1]
    );
}

#[test]
fn a_describe_quorum_error_names_no_leader() {
    const NOT_LEADER_OR_FOLLOWER: i16 = 6;
    let describe = |partition: describe_quorum_response::PartitionData| {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        let topic = describe_quorum_response::TopicData::default()
            .with_topic_name(topic())
            .with_partitions(vec![partition]);
        scenario.request(connection, 1, &DescribeQuorumRequest::default());
        scenario.respond(connection, &DescribeQuorumResponse::default().with_topics(vec![topic]));
        timeline(&scenario).join("\n")
    };
    let partition = describe_quorum_response::PartitionData::default();
    let success = describe(partition.clone().with_leader_epoch(3));
    assert!(success.contains("Node 0 is the quorum leader in epoch 3"), "{success}");
    let error = describe(partition.with_error_code(NOT_LEADER_OR_FOLLOWER));
    assert!(!error.contains("Node 0"), "{error}");
}

#[test]
fn clusters_do_not_mix() {
    // Two clusters have the same node ids and epochs, but different leaders.
    let scenario = run_scenario(|scenario| {
        let other = || Some(StrBytes::from_static_str("another-cluster-000000"));
        begin_epoch(scenario, (1, 7));
        let connection = scenario.connect(HOST_1);
        scenario.request(connection, 1, &begin_epoch_request((2, 7)).with_cluster_id(other()));
        scenario.request(connection, 1, &begin_epoch_request((2, 8)).with_cluster_id(other()));
        begin_epoch(scenario, (1, 7));
    });
    assert_eq!(
        [
            count_findings(&scenario, "two_leaders"),
            count_findings(&scenario, "leader_changed")
        ],
        [0, 1]
    );
}

#[test]
fn old_leaders_are_not_new_leaders() {
    // A node that starts reads the log from its beginning.
    let scenario = run_scenario(|scenario| {
        begin_epoch(scenario, (2, 9));
        log_election(scenario, &[1, 2, 3]);
    });
    assert_eq!(count_findings(&scenario, "leader_changed"), 0);
    let quorums = &scenario.analysis.state.cluster.quorums;
    let quorum = quorums
        .get(quorums.only_cluster().expect("there should be exactly one cluster"))
        .expect("the quorum should be known");
    let leaders: Vec<(i32, i32)> = quorum.leaders().map(|leader| (leader.epoch, leader.node)).collect();
    assert_eq!((leaders, quorum.voters().0), (vec![(7, 1), (9, 2)], &[1, 2, 3][..]));
}
