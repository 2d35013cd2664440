//! Test cases for the rules about elections, slow nodes, and changes of the voters.

use kafka_protocol::messages::begin_quorum_epoch_request::{self, BeginQuorumEpochRequest};
use kafka_protocol::messages::end_quorum_epoch_request::{self, EndQuorumEpochRequest};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, LeaderIdAndEpoch, PartitionData};
use kafka_protocol::messages::fetch_snapshot_request::{self, SnapshotId};
use kafka_protocol::messages::fetch_snapshot_response::{PartitionSnapshot, TopicSnapshot};
use kafka_protocol::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, BrokerId, ControllerRegistrationRequest, ControllerRegistrationResponse,
    FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, RemoveRaftVoterRequest,
    RemoveRaftVoterResponse, TopicName, UpdateRaftVoterRequest, UpdateRaftVoterResponse, VoteRequest, VoteResponse,
    vote_request, vote_response,
};
use kafka_protocol::protocol::StrBytes;

use super::messages::CLUSTER;
use super::pair::Pair;
use crate::support::batches::{METADATA_TOPIC, leader_change_batch};
use crate::support::scenario::{Address, ConnectionHandle, HOST_1, HOST_2, Scenario};

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[VOTES, RESIGNATIONS, LEADERS, NOBODY, LAG, VOTERS];

fn topic() -> TopicName {
    TopicName(StrBytes::from_static_str(METADATA_TOPIC))
}

fn cluster() -> Option<StrBytes> {
    Some(StrBytes::from_static_str(CLUSTER))
}

/// Who leads, as a message has it: the node, or -1, and the epoch.
type Led = (i32, i32);

/// A candidate with a log up to offset 40 asks voter 3 for its vote.
pub fn vote(candidate: i32, epoch: i32, pre_vote: bool) -> VoteRequest {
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

/// The answer to that.
pub fn voted(granted: bool, (leader, epoch): Led) -> VoteResponse {
    let partition = vote_response::PartitionData::default()
        .with_leader_id(BrokerId(leader))
        .with_leader_epoch(epoch)
        .with_vote_granted(granted);
    let topic = vote_response::TopicData::default()
        .with_topic_name(topic())
        .with_partitions(vec![partition]);
    VoteResponse::default().with_topics(vec![topic])
}

/// A vote and its answer on a connection of its own: two frames.
fn votes(scenario: &mut Scenario, request: &VoteRequest, response: &VoteResponse) {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 2, request);
    scenario.respond(line, response);
}

/// A leader tells voter 3 that it leads.
pub fn begins((leader, epoch): Led) -> BeginQuorumEpochRequest {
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

/// The same, as a frame.
fn leads(scenario: &mut Scenario, led: Led) {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 1, &begins(led));
}

/// A leader resigns: a frame.
fn resigns(scenario: &mut Scenario, (leader, epoch): Led, successors: &[i32]) {
    let partition = end_quorum_epoch_request::PartitionData::default()
        .with_leader_id(BrokerId(leader))
        .with_leader_epoch(epoch)
        .with_preferred_successors(successors.to_vec());
    let topic = end_quorum_epoch_request::TopicData::default()
        .with_topic_name(topic())
        .with_partitions(vec![partition]);
    let line = scenario.connect(HOST_1);
    scenario.request(
        line,
        0,
        &EndQuorumEpochRequest::default()
            .with_cluster_id(cluster())
            .with_topics(vec![topic]),
    );
}

/// A replica asks for the log.
pub fn fetch(replica: i32, offset: i64) -> FetchRequest {
    let partition = FetchPartition::default().with_fetch_offset(offset);
    let topic = FetchTopic::default()
        .with_topic(topic())
        .with_partitions(vec![partition]);
    FetchRequest::default()
        .with_cluster_id(cluster())
        .with_replica_id(BrokerId(replica))
        .with_topics(vec![topic])
}

/// The answer to that: an error, who leads, the high watermark, records.
pub fn fetched(error: i16, (leader, epoch): Led, end: i64, records: Vec<u8>) -> FetchResponse {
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

/// A replica asks for the log, and the leader of epoch 7, node 1, answers up to an end: two frames.
fn fetches(scenario: &mut Scenario, line: ConnectionHandle, replica: i32, offset: i64, end: i64) {
    scenario.request(line, 12, &fetch(replica, offset));
    scenario.respond(line, &fetched(0, (1, 7), end, Vec::new()));
}

/// A replica reads the log and shows who leads: two frames.
pub fn knows_leader(scenario: &mut Scenario, led: Led) {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 12, &fetch(9, 40));
    scenario.respond(line, &fetched(0, led, 40, Vec::new()));
}

/// A broker reads in the log that node 1 was elected for epoch 7, by these voters: two frames.
fn elects(scenario: &mut Scenario, voters: &[i32]) -> ConnectionHandle {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 12, &fetch(9, 40));
    scenario.respond(
        line,
        &fetched(0, (1, 7), 41, leader_change_batch(40, 1, voters, voters)),
    );
    line
}

/// A replica is told that it has asked a node that does not lead: two frames.
fn turns_away(scenario: &mut Scenario, line: ConnectionHandle, led: Led) {
    scenario.request(line, 12, &fetch(9, 41));
    scenario.respond(line, &fetched(6, led, -1, Vec::new()));
}

const VOTES: &[Pair] = &[
    Pair {
        rule: "vote_granted",
        triggers: |scenario| {
            elects(scenario, &[1, 2, 3]);
            votes(scenario, &vote(2, 8, false), &voted(true, (-1, 8)));
        },
        does_not_trigger: |scenario| {
            elects(scenario, &[1, 2, 3]);
            votes(scenario, &vote(2, 8, false), &voted(false, (-1, 8)));
        },
        field: "",
        evidence_frame: None,
        text: "Candidate 2 has 2 of 3 votes, including its own",
    },
    Pair {
        rule: "vote_granted",
        triggers: |scenario| (0..2).for_each(|_| votes(scenario, &vote(2, 8, false), &voted(true, (-1, 8)))),
        does_not_trigger: |scenario| votes(scenario, &vote(2, 8, false), &voted(true, (-1, 8)).with_error_code(104)),
        field: "",
        evidence_frame: None,
        text: "Candidate 2 has 3 votes, including its own",
    },
    Pair {
        rule: "vote_granted",
        triggers: |scenario| {
            elects(scenario, &[1, 2, 3]);
            votes(scenario, &vote(2, 7, true), &voted(true, (-1, 7)));
        },
        does_not_trigger: |scenario| {
            elects(scenario, &[1, 2, 3]);
            votes(scenario, &vote(2, 7, true), &voted(false, (1, 7)));
        },
        field: "",
        evidence_frame: None,
        text: "Candidate 2 has 2 of 3 pre-votes, including its own",
    },
    Pair {
        rule: "vote_granted",
        triggers: |scenario| votes(scenario, &vote(2, 7, true), &voted(true, (-1, 7))),
        does_not_trigger: |scenario| votes(scenario, &vote(2, 7, true), &voted(false, (-1, 7))),
        field: "",
        evidence_frame: None,
        text: "Candidate 2 has 2 pre-votes, including its own",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| votes(scenario, &vote(2, 8, false), &voted(false, (-1, 9))),
        does_not_trigger: |scenario| votes(scenario, &vote(2, 8, false), &voted(true, (-1, 8))),
        field: "",
        evidence_frame: None,
        text: "Candidate 2 was rejected: this voter is already in a later epoch",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| {
            leads(scenario, (1, 7));
            votes(scenario, &vote(2, 7, true), &voted(false, (1, 7)));
        },
        does_not_trigger: |scenario| {
            leads(scenario, (1, 7));
            votes(scenario, &vote(2, 7, true), &voted(true, (1, 7)));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Candidate 2 was rejected: this voter follows node 1, the leader",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| {
            let line = scenario.connect(HOST_1);
            scenario.request(line, 2, &vote(3, 8, false).with_voter_id(BrokerId(2)));
            votes(scenario, &vote(2, 8, false), &voted(false, (-1, 8)));
        },
        does_not_trigger: |scenario| votes(scenario, &vote(2, 8, false), &voted(true, (-1, 8))),
        field: "",
        evidence_frame: Some(1),
        text: "Candidate 2 was rejected: this voter is itself a candidate",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| {
            let line = scenario.connect(HOST_1);
            fetches(scenario, line, 3, 50, 50);
            votes(scenario, &vote(2, 8, false), &voted(false, (-1, 8)));
        },
        does_not_trigger: |scenario| {
            let line = scenario.connect(HOST_1);
            fetches(scenario, line, 3, 50, 50);
            votes(scenario, &vote(2, 8, false), &voted(true, (-1, 8)));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Candidate 2 was rejected: its log is shorter than this voter's",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| {
            elects(scenario, &[1, 3]);
            votes(scenario, &vote(2, 8, false), &voted(false, (-1, 8)));
        },
        does_not_trigger: |scenario| {
            elects(scenario, &[1, 2, 3]);
            votes(scenario, &vote(2, 8, false), &voted(true, (-1, 8)));
        },
        field: "",
        evidence_frame: Some(2),
        text: "Candidate 2 was rejected: it is not a voter. The voters are 1, 3",
    },
    Pair {
        rule: "vote_rejected",
        triggers: |scenario| votes(scenario, &vote(2, 8, false), &voted(false, (-1, 8))),
        does_not_trigger: |scenario| votes(scenario, &vote(2, 8, false), &voted(true, (-1, 8))),
        field: "",
        evidence_frame: None,
        text: "Candidate 2 was rejected: this voter likely voted for another candidate, or its log is longer",
    },
    Pair {
        rule: "candidate_isolated",
        triggers: |scenario| asks_on(scenario, 5, 1),
        does_not_trigger: |scenario| {
            asks_on(scenario, 4, 1);
            let line = scenario.connect(HOST_1);
            fetches(scenario, line, 2, 40, 40);
            asks_on(scenario, 4, 1);
        },
        field: "",
        evidence_frame: Some(1),
        text: "Node 2 is likely cut off from leader 1: check the network between them. The voters reject its vote requests, \
               because they follow that leader",
    },
];

/// A candidate asks for a pre-vote again and again, two seconds after the other, while voter 3 follows leader 1.
fn asks_on(scenario: &mut Scenario, times: usize, leader: i32) {
    for _ in 0..times {
        votes(scenario, &vote(2, 7, true), &voted(false, (leader, 7)));
        scenario.pause(2000);
    }
}

const RESIGNATIONS: &[Pair] = &[
    Pair {
        rule: "leader_resigned",
        triggers: |scenario| {
            leads(scenario, (1, 7));
            resigns(scenario, (1, 7), &[3, 2]);
        },
        does_not_trigger: |scenario| {
            leads(scenario, (2, 8));
            resigns(scenario, (1, 7), &[3, 2]);
        },
        field: "",
        evidence_frame: None,
        text: "Node 1 resigns as leader, as in a shutdown. Its preferred successors are 3, 2",
    },
    Pair {
        rule: "leader_resigned",
        triggers: |scenario| resigns(scenario, (1, 7), &[]),
        does_not_trigger: |scenario| {
            leads(scenario, (2, 8));
            resigns(scenario, (1, 7), &[]);
        },
        field: "",
        evidence_frame: None,
        text: "Node 1 resigns as leader, as in a shutdown, and names no successor",
    },
    Pair {
        rule: "late_resignation",
        triggers: |scenario| {
            leads(scenario, (2, 8));
            resigns(scenario, (1, 7), &[]);
        },
        does_not_trigger: |scenario| {
            leads(scenario, (1, 7));
            resigns(scenario, (1, 7), &[]);
        },
        field: "",
        evidence_frame: Some(1),
        text: "Node 1 resigns, but node 2 already leads a later epoch. Node 1 was likely paused or cut off",
    },
];

/// The nodes that lead one epoch after the other, a second each.
fn follow_each_other(scenario: &mut Scenario, nodes: &[i32]) {
    for (epoch, node) in (1..).zip(nodes) {
        leads(scenario, (*node, epoch));
        scenario.pause(1000);
    }
}

const LEADERS: &[Pair] = &[
    Pair {
        rule: "leader_changed",
        triggers: |scenario| follow_each_other(scenario, &[1, 2, 1, 2]),
        does_not_trigger: |scenario| {
            leads(scenario, (1, 7));
            leads(scenario, (1, 7));
        },
        field: "",
        evidence_frame: Some(3),
        text: "Node 2 is the new leader, after node 1",
    },
    Pair {
        rule: "leader_changed",
        triggers: |scenario| follow_each_other(scenario, &[1, 1]),
        does_not_trigger: |scenario| leads(scenario, (1, 7)),
        field: "",
        evidence_frame: Some(1),
        text: "Node 1 is leader again, in a new epoch",
    },
    Pair {
        rule: "leader_flapping",
        triggers: |scenario| follow_each_other(scenario, &[1, 2, 3, 1, 1, 2, 3]),
        does_not_trigger: |scenario| follow_each_other(scenario, &[1, 2, 3, 1, 1, 2]),
        field: "",
        evidence_frame: Some(2),
        text: "The leader changes often. Check the controllers for long pauses, and the network between them for packet \
               loss",
    },
    Pair {
        rule: "leader_stepped_down",
        triggers: |scenario| {
            let line = elects(scenario, &[1, 2, 3]);
            turns_away(scenario, line, (1, 7));
        },
        does_not_trigger: |scenario| {
            // Another node knows no better.
            elects(scenario, &[1, 2, 3]);
            let line = scenario.connect(HOST_1);
            turns_away(scenario, line, (1, 7));
        },
        field: "",
        evidence_frame: Some(2),
        text: "Node 1 has resigned as leader. It is shutting down, or most voters have stopped fetching from it",
    },
    Pair {
        rule: "two_leaders",
        triggers: |scenario| {
            leads(scenario, (1, 7));
            leads(scenario, (2, 7));
        },
        does_not_trigger: |scenario| {
            leads(scenario, (1, 7));
            leads(scenario, (2, 8));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Nodes 1 and 2 lead the same epoch. Has a controller lost its metadata log, or do two clusters have the same \
               id?",
    },
];

/// All voters are heard, then the leader resigns, and of the others nothing is heard for a time.
fn resigns_for_lack_of_voters(scenario: &mut Scenario, milliseconds: i64) {
    let line = elects(scenario, &[1, 2, 3]);
    for voter in [2, 3] {
        let line = scenario.connect(HOST_1);
        fetches(scenario, line, voter, 41, 41);
    }
    scenario.pause(1000);
    turns_away(scenario, line, (1, 7));
    scenario.pause(milliseconds);
    turns_away(scenario, line, (-1, 7));
}

/// Votes are asked for in one epoch after the other, two seconds each, and nobody answers.
fn asks_in_vain(scenario: &mut Scenario, epochs: impl Iterator<Item = i32>) {
    let line = scenario.connect(HOST_1);
    for epoch in epochs {
        scenario.request(line, 2, &vote(2, epoch, false));
        scenario.pause(2000);
    }
}

const NOBODY: &[Pair] = &[
    Pair {
        rule: "no_leader",
        triggers: |scenario| resigns_for_lack_of_voters(scenario, 4000),
        does_not_trigger: |scenario| resigns_for_lack_of_voters(scenario, 3999),
        field: "",
        evidence_frame: Some(8),
        text: "No leader, because voters 2, 3 are silent: are these controllers running, and can they be reached?",
    },
    Pair {
        rule: "no_leader",
        triggers: |scenario| asks_in_vain(scenario, 8..14),
        does_not_trigger: |scenario| {
            asks_in_vain(scenario, 8..11);
            leads(scenario, (2, 10));
            asks_in_vain(scenario, 11..14);
        },
        field: "",
        evidence_frame: Some(1),
        text: "No leader, because nobody wins the elections. Check that most controllers are running and can be reached",
    },
    Pair {
        rule: "no_leader",
        triggers: |scenario| {
            let line = scenario.connect(HOST_1);
            turns_away(scenario, line, (-1, 7));
            scenario.pause(10_000);
            turns_away(scenario, line, (-1, 7));
        },
        does_not_trigger: |scenario| {
            // Somebody leads all the same: another replica reads the log.
            let lines = [scenario.connect(HOST_1), scenario.connect(HOST_1)];
            turns_away(scenario, lines[0], (-1, 7));
            scenario.pause(5000);
            fetches(scenario, lines[1], 8, 41, 41);
            scenario.pause(5000);
            turns_away(scenario, lines[0], (-1, 7));
        },
        field: "",
        evidence_frame: Some(2),
        text: "No leader. Check that most controllers are running and can be reached",
    },
];

/// A replica asks for offset 30 again and again, for nine seconds.
fn asks_again(scenario: &mut Scenario, end: i64) {
    let line = scenario.connect(HOST_1);
    for _ in 0..=9 {
        fetches(scenario, line, 9, 30, end);
        scenario.pause(1000);
    }
    // Only what it asks counts.
    scenario.request(line, 12, &fetch(9, 30));
}

/// A replica says nothing for a time, while another one reads on.
fn is_silent(scenario: &mut Scenario, milliseconds: i64) {
    let lines = [scenario.connect(HOST_1), scenario.connect(HOST_1)];
    (0..2).for_each(|_| fetches(scenario, lines[0], 9, 30, 30));
    scenario.pause(milliseconds);
    fetches(scenario, lines[1], 8, 30, 35);
    scenario.request(lines[0], 12, &fetch(9, 30));
}

/// One process has read the log as a node for a while, when another one begins to. Each counts its own requests.
pub fn read_in_turn(scenario: &mut Scenario, node: i32, times: usize) {
    read_in_turn_from(scenario, [HOST_1; 2], node, times);
}

/// The same from these machines.
fn read_in_turn_from(scenario: &mut Scenario, hosts: [Address; 2], node: i32, times: usize) {
    let lines = hosts.map(|host| scenario.connect(host));
    (0..5).for_each(|_| fetches(scenario, lines[0], node, 30, 30));
    for _ in 0..times {
        [lines[1], lines[0]]
            .into_iter()
            .for_each(|line| fetches(scenario, line, node, 30, 30));
    }
    scenario.request(lines[1], 12, &fetch(node, 30));
}

/// A node is removed from the voters and asks for the log some time later.
fn is_removed(scenario: &mut Scenario, milliseconds: i64) {
    let lines = [scenario.connect(HOST_1), scenario.connect(HOST_1)];
    fetches(scenario, lines[0], 4, 30, 30);
    scenario.request(lines[1], 0, &RemoveRaftVoterRequest::default().with_voter_id(4));
    scenario.respond(lines[1], &RemoveRaftVoterResponse::default());
    scenario.pause(milliseconds);
    scenario.request(lines[0], 12, &fetch(4, 31));
}

/// Two voters read the log and stop, while a broker reads on.
fn stop(scenario: &mut Scenario, milliseconds: i64, voters: &[i32]) {
    let line = elects(scenario, voters);
    for voter in [2, 3] {
        let line = scenario.connect(HOST_1);
        fetches(scenario, line, voter, 41, 41);
    }
    scenario.pause(milliseconds);
    fetches(scenario, line, 9, 41, 41);
}

/// A replica reads a snapshot of which the second half comes late.
fn loads(scenario: &mut Scenario, milliseconds: i64) {
    let id = SnapshotId::default().with_end_offset(40).with_epoch(7);
    let asked = fetch_snapshot_request::PartitionSnapshot::default().with_snapshot_id(id);
    let asked = fetch_snapshot_request::TopicSnapshot::default()
        .with_name(topic())
        .with_partitions(vec![asked]);
    let ask = FetchSnapshotRequest::default()
        .with_replica_id(BrokerId(9))
        .with_topics(vec![asked]);
    let line = scenario.connect(HOST_1);
    for position in [0, 10] {
        let part = PartitionSnapshot::default()
            .with_size(1000)
            .with_position(position)
            .with_unaligned_records(vec![0; 10].into());
        let part = TopicSnapshot::default().with_name(topic()).with_partitions(vec![part]);
        scenario.request(line, 0, &ask);
        scenario.respond(line, &FetchSnapshotResponse::default().with_topics(vec![part]));
        if position == 0 {
            scenario.pause(milliseconds);
        }
    }
}

const LAG: &[Pair] = &[
    Pair {
        rule: "replica_stalled",
        triggers: |scenario| {
            let line = scenario.connect(HOST_1);
            (0..3).for_each(|_| fetches(scenario, line, 9, 30, 35));
            scenario.pause(8000);
            scenario.request(line, 12, &fetch(9, 30));
        },
        does_not_trigger: |scenario| asks_again(scenario, 30),
        field: "",
        evidence_frame: Some(3),
        text: "Node 9 is stuck in the metadata log. Check the node's log and its metadata directory",
    },
    Pair {
        rule: "fetch_gap",
        triggers: |scenario| is_silent(scenario, 8000),
        does_not_trigger: |scenario| is_silent(scenario, 7999),
        field: "",
        evidence_frame: Some(3),
        text: "Node 9 did not fetch while the metadata log grew. Was its process paused (garbage collection, SIGSTOP, a \
               frozen machine)?",
    },
    Pair {
        rule: "duplicate_node_id",
        triggers: |scenario| read_in_turn(scenario, 9, 2),
        does_not_trigger: |scenario| read_in_turn(scenario, 9, 1),
        field: "",
        evidence_frame: Some(17),
        text: "Two processes have node.id 9: change one of them. Both read the metadata log",
    },
    Pair {
        rule: "duplicate_node_id",
        triggers: |scenario| read_in_turn_from(scenario, [HOST_1, HOST_2], 9, 2),
        does_not_trigger: |scenario| read_in_turn_from(scenario, [HOST_1, HOST_2], 9, 1),
        field: "",
        evidence_frame: Some(17),
        text: "Two processes have node.id 9, change one: ::1 and ::2. Both read the metadata log",
    },
    Pair {
        rule: "removed_voter_running",
        triggers: |scenario| is_removed(scenario, 5000),
        does_not_trigger: |scenario| is_removed(scenario, 4999),
        field: "",
        evidence_frame: Some(3),
        text: "Node 4 was removed from the voters but is still running, as an observer. Stop it, or add it again",
    },
    Pair {
        rule: "majority_not_fetching",
        triggers: |scenario| stop(scenario, 8000, &[1, 2, 3]),
        does_not_trigger: |scenario| stop(scenario, 8000, &[1, 2, 3, 4, 5]),
        field: "",
        evidence_frame: Some(5),
        text: "No majority, because voters 2, 3 have stopped fetching. Check these controllers: nothing can be committed",
    },
    Pair {
        rule: "snapshot_slow",
        triggers: |scenario| loads(scenario, 30_000),
        does_not_trigger: |scenario| loads(scenario, 29_999),
        field: "",
        evidence_frame: Some(1),
        text: "Node 9 fetches the metadata snapshot slowly. Until it has all of it, its metadata is out of date",
    },
];

/// A controller asks to be registered as often as there are answers, and once more.
fn registers(scenario: &mut Scenario, answers: &[Option<i16>]) {
    let line = scenario.connect(HOST_1);
    for answer in answers {
        scenario.request(
            line,
            0,
            &ControllerRegistrationRequest::default().with_controller_id(3001),
        );
        if let Some(code) = answer {
            scenario.respond(line, &ControllerRegistrationResponse::default().with_error_code(*code));
        }
    }
    scenario.request(
        line,
        0,
        &ControllerRegistrationRequest::default().with_controller_id(3001),
    );
}

const VOTERS: &[Pair] = &[
    Pair {
        rule: "voter_added",
        triggers: |scenario| {
            let line = scenario.connect(HOST_1);
            scenario.request(line, 0, &AddRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(line, &AddRaftVoterResponse::default());
        },
        does_not_trigger: |scenario| {
            let line = scenario.connect(HOST_1);
            scenario.request(line, 0, &AddRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(line, &AddRaftVoterResponse::default().with_error_code(126));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3001 was added to the voters",
    },
    Pair {
        rule: "voter_removed",
        triggers: |scenario| {
            let line = scenario.connect(HOST_1);
            scenario.request(line, 0, &RemoveRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(line, &RemoveRaftVoterResponse::default());
        },
        does_not_trigger: |scenario| {
            let line = scenario.connect(HOST_1);
            scenario.request(line, 0, &RemoveRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(line, &RemoveRaftVoterResponse::default().with_error_code(127));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3001 was removed from the voters. Stop it, unless it should stay as an observer",
    },
    Pair {
        rule: "voter_updated",
        triggers: |scenario| {
            let line = scenario.connect(HOST_1);
            scenario.request(line, 0, &UpdateRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(line, &UpdateRaftVoterResponse::default());
        },
        does_not_trigger: |scenario| {
            let line = scenario.connect(HOST_1);
            scenario.request(line, 0, &UpdateRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(line, &UpdateRaftVoterResponse::default().with_error_code(6));
        },
        field: "",
        evidence_frame: Some(1),
        text: "The leader updated the listeners and versions of voter 3001",
    },
    Pair {
        rule: "controller_unregistered",
        triggers: |scenario| registers(scenario, &[None, Some(41), Some(41)]),
        does_not_trigger: |scenario| registers(scenario, &[Some(41), Some(41), Some(0), Some(41)]),
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3001 cannot register. The last response was NOT_CONTROLLER (41)",
    },
    Pair {
        rule: "controller_unregistered",
        triggers: |scenario| registers(scenario, &[None, None, None]),
        does_not_trigger: |scenario| registers(scenario, &[None, None]),
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3001 cannot register, because it gets no response. Does the quorum have a leader?",
    },
];

/// How often a rule speaks in a conversation.
fn spoken(scenario: &Scenario, rule: &str) -> usize {
    scenario
        .messages
        .iter()
        .flat_map(|said| scenario.expert_items(said))
        .filter(|told| told.rule.name == rule)
        .count()
}

fn held(conversation: impl Fn(&mut Scenario)) -> Scenario {
    let mut scenario = Scenario::new();
    conversation(&mut scenario);
    scenario
}

/// A conversation in which something lasts.
type Lasting<'a> = &'a dyn Fn(&mut Scenario);

#[test]
fn a_lasting_quorum_problem_is_reported_once() {
    let lasting: [(&str, Lasting); 8] = [
        ("candidate_isolated", &|scenario| asks_on(scenario, 50, 1)),
        ("vote_rejected", &|scenario| asks_on(scenario, 50, 1)),
        ("no_leader", &|scenario| asks_in_vain(scenario, 8..60)),
        ("leader_resigned", &|scenario| {
            (0..9).for_each(|_| resigns(scenario, (1, 7), &[2]))
        }),
        ("two_leaders", &|scenario| {
            (0..9).for_each(|_| [(1, 7), (2, 7)].into_iter().for_each(|led| leads(scenario, led)))
        }),
        ("replica_stalled", &|scenario| asks_again(scenario, 35)),
        ("leader_stepped_down", &|scenario| {
            let line = elects(scenario, &[1, 2, 3]);
            (0..9).for_each(|_| turns_away(scenario, line, (1, 7)));
        }),
        ("majority_not_fetching", &|scenario| {
            stop(scenario, 8000, &[1, 2, 3]);
            let line = scenario.connect(HOST_1);
            (0..9).for_each(|_| fetches(scenario, line, 9, 41, 41));
        }),
    ];
    for (rule, conversation) in lasting {
        assert_eq!(spoken(&held(conversation), rule), 1, "{rule}");
    }
}

#[test]
fn a_quorum_problem_that_returns_is_reported_again() {
    let scenario = held(|scenario| {
        asks_in_vain(scenario, 8..14);
        leads(scenario, (2, 14));
        asks_in_vain(scenario, 15..21);
    });
    assert_eq!(spoken(&scenario, "no_leader"), 2);
    let scenario = held(|scenario| {
        stop(scenario, 8000, &[1, 2, 3]);
        let line = scenario.connect(HOST_1);
        (0..2).for_each(|_| fetches(scenario, line, 2, 41, 41));
        scenario.pause(9000);
        fetches(scenario, line, 9, 41, 41);
    });
    assert_eq!(spoken(&scenario, "majority_not_fetching"), 2);
}

#[test]
fn voters_may_have_a_leader_that_was_not_captured() {
    let scenario = held(|scenario| {
        stop(scenario, 1000, &[1, 2, 3]);
        // On the machine of node 1, which follows now.
        let line = scenario.connect(HOST_1);
        for _ in 0..9 {
            scenario.request(line, 12, &fetch(1, 41));
            scenario.respond(line, &fetched(0, (2, 8), 41, Vec::new()));
            scenario.pause(2000);
        }
    });
    assert_eq!(
        [
            spoken(&scenario, "majority_not_fetching"),
            spoken(&scenario, "leader_changed")
        ],
        [0, 1]
    );
}

#[test]
fn clusters_do_not_mix() {
    // Two clusters have the same nodes, and the same epochs of other leaders.
    let scenario = held(|scenario| {
        let other = || Some(StrBytes::from_static_str("another-cluster-000000"));
        leads(scenario, (1, 7));
        let line = scenario.connect(HOST_1);
        scenario.request(line, 1, &begins((2, 7)).with_cluster_id(other()));
        scenario.request(line, 1, &begins((2, 8)).with_cluster_id(other()));
        leads(scenario, (1, 7));
    });
    assert_eq!(
        [spoken(&scenario, "two_leaders"), spoken(&scenario, "leader_changed")],
        [0, 1]
    );
}

#[test]
fn old_leaders_are_not_new_leaders() {
    // Whoever starts reads the log from its beginning.
    let scenario = held(|scenario| {
        leads(scenario, (2, 9));
        elects(scenario, &[1, 2, 3]);
    });
    assert_eq!(spoken(&scenario, "leader_changed"), 0);
    let quorums = &scenario.analysis.state.quorums;
    let quorum = quorums
        .get(quorums.only_cluster().expect("one cluster"))
        .expect("it is known");
    let leaders: Vec<(i32, i32)> = quorum.leaders().map(|leader| (leader.epoch, leader.node)).collect();
    assert_eq!((leaders, quorum.voters().0), (vec![(7, 1), (9, 2)], &[1, 2, 3][..]));
}
