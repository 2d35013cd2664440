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
use crate::support::batches::{METADATA, elected};
use crate::support::talk::{Address, HOST_1, HOST_2, Line, Talk};

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[VOTES, RESIGNATIONS, LEADERS, NOBODY, LAG, VOTERS];

fn topic() -> TopicName {
    TopicName(StrBytes::from_static_str(METADATA))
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
fn votes(talk: &mut Talk, request: &VoteRequest, response: &VoteResponse) {
    let line = talk.connect(HOST_1);
    talk.ask(line, 2, request);
    talk.answer(line, response);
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
fn leads(talk: &mut Talk, led: Led) {
    let line = talk.connect(HOST_1);
    talk.ask(line, 1, &begins(led));
}

/// A leader resigns: a frame.
fn resigns(talk: &mut Talk, (leader, epoch): Led, successors: &[i32]) {
    let partition = end_quorum_epoch_request::PartitionData::default()
        .with_leader_id(BrokerId(leader))
        .with_leader_epoch(epoch)
        .with_preferred_successors(successors.to_vec());
    let topic = end_quorum_epoch_request::TopicData::default()
        .with_topic_name(topic())
        .with_partitions(vec![partition]);
    let line = talk.connect(HOST_1);
    talk.ask(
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
fn fetches(talk: &mut Talk, line: Line, replica: i32, offset: i64, end: i64) {
    talk.ask(line, 12, &fetch(replica, offset));
    talk.answer(line, &fetched(0, (1, 7), end, Vec::new()));
}

/// A replica reads the log and shows who leads: two frames.
pub fn knows_leader(talk: &mut Talk, led: Led) {
    let line = talk.connect(HOST_1);
    talk.ask(line, 12, &fetch(9, 40));
    talk.answer(line, &fetched(0, led, 40, Vec::new()));
}

/// A broker reads in the log that node 1 was elected for epoch 7, by these voters: two frames.
fn elects(talk: &mut Talk, voters: &[i32]) -> Line {
    let line = talk.connect(HOST_1);
    talk.ask(line, 12, &fetch(9, 40));
    talk.answer(line, &fetched(0, (1, 7), 41, elected(40, 1, voters, voters)));
    line
}

/// A replica is told that it has asked a node that does not lead: two frames.
fn turns_away(talk: &mut Talk, line: Line, led: Led) {
    talk.ask(line, 12, &fetch(9, 41));
    talk.answer(line, &fetched(6, led, -1, Vec::new()));
}

const VOTES: &[Pair] = &[
    Pair {
        rule: "vote_granted",
        said: |talk| {
            elects(talk, &[1, 2, 3]);
            votes(talk, &vote(2, 8, false), &voted(true, (-1, 8)));
        },
        unsaid: |talk| {
            elects(talk, &[1, 2, 3]);
            votes(talk, &vote(2, 8, false), &voted(false, (-1, 8)));
        },
        at: "",
        by: None,
        says: "Candidate 2 has 2 of 3 votes, including its own",
    },
    Pair {
        rule: "vote_granted",
        said: |talk| (0..2).for_each(|_| votes(talk, &vote(2, 8, false), &voted(true, (-1, 8)))),
        unsaid: |talk| votes(talk, &vote(2, 8, false), &voted(true, (-1, 8)).with_error_code(104)),
        at: "",
        by: None,
        says: "Candidate 2 has 3 votes, including its own",
    },
    Pair {
        rule: "vote_granted",
        said: |talk| {
            elects(talk, &[1, 2, 3]);
            votes(talk, &vote(2, 7, true), &voted(true, (-1, 7)));
        },
        unsaid: |talk| {
            elects(talk, &[1, 2, 3]);
            votes(talk, &vote(2, 7, true), &voted(false, (1, 7)));
        },
        at: "",
        by: None,
        says: "Candidate 2 has 2 of 3 pre-votes, including its own",
    },
    Pair {
        rule: "vote_granted",
        said: |talk| votes(talk, &vote(2, 7, true), &voted(true, (-1, 7))),
        unsaid: |talk| votes(talk, &vote(2, 7, true), &voted(false, (-1, 7))),
        at: "",
        by: None,
        says: "Candidate 2 has 2 pre-votes, including its own",
    },
    Pair {
        rule: "vote_rejected",
        said: |talk| votes(talk, &vote(2, 8, false), &voted(false, (-1, 9))),
        unsaid: |talk| votes(talk, &vote(2, 8, false), &voted(true, (-1, 8))),
        at: "",
        by: None,
        says: "Candidate 2 was rejected: this voter is already in a later epoch",
    },
    Pair {
        rule: "vote_rejected",
        said: |talk| {
            leads(talk, (1, 7));
            votes(talk, &vote(2, 7, true), &voted(false, (1, 7)));
        },
        unsaid: |talk| {
            leads(talk, (1, 7));
            votes(talk, &vote(2, 7, true), &voted(true, (1, 7)));
        },
        at: "",
        by: Some(1),
        says: "Candidate 2 was rejected: this voter follows node 1, the leader",
    },
    Pair {
        rule: "vote_rejected",
        said: |talk| {
            let line = talk.connect(HOST_1);
            talk.ask(line, 2, &vote(3, 8, false).with_voter_id(BrokerId(2)));
            votes(talk, &vote(2, 8, false), &voted(false, (-1, 8)));
        },
        unsaid: |talk| votes(talk, &vote(2, 8, false), &voted(true, (-1, 8))),
        at: "",
        by: Some(1),
        says: "Candidate 2 was rejected: this voter is itself a candidate",
    },
    Pair {
        rule: "vote_rejected",
        said: |talk| {
            let line = talk.connect(HOST_1);
            fetches(talk, line, 3, 50, 50);
            votes(talk, &vote(2, 8, false), &voted(false, (-1, 8)));
        },
        unsaid: |talk| {
            let line = talk.connect(HOST_1);
            fetches(talk, line, 3, 50, 50);
            votes(talk, &vote(2, 8, false), &voted(true, (-1, 8)));
        },
        at: "",
        by: Some(1),
        says: "Candidate 2 was rejected: its log is shorter than this voter's",
    },
    Pair {
        rule: "vote_rejected",
        said: |talk| {
            elects(talk, &[1, 3]);
            votes(talk, &vote(2, 8, false), &voted(false, (-1, 8)));
        },
        unsaid: |talk| {
            elects(talk, &[1, 2, 3]);
            votes(talk, &vote(2, 8, false), &voted(true, (-1, 8)));
        },
        at: "",
        by: Some(2),
        says: "Candidate 2 was rejected: it is not a voter. The voters are 1, 3",
    },
    Pair {
        rule: "vote_rejected",
        said: |talk| votes(talk, &vote(2, 8, false), &voted(false, (-1, 8))),
        unsaid: |talk| votes(talk, &vote(2, 8, false), &voted(true, (-1, 8))),
        at: "",
        by: None,
        says: "Candidate 2 was rejected: this voter likely voted for another candidate, or its log is longer",
    },
    Pair {
        rule: "candidate_isolated",
        said: |talk| asks_on(talk, 5, 1),
        unsaid: |talk| {
            asks_on(talk, 4, 1);
            let line = talk.connect(HOST_1);
            fetches(talk, line, 2, 40, 40);
            asks_on(talk, 4, 1);
        },
        at: "",
        by: Some(1),
        says: "Node 2 is likely cut off from leader 1: check the network between them. The voters reject its vote requests, \
               because they follow that leader",
    },
];

/// A candidate asks for a pre-vote again and again, two seconds after the other, while voter 3 follows leader 1.
fn asks_on(talk: &mut Talk, times: usize, leader: i32) {
    for _ in 0..times {
        votes(talk, &vote(2, 7, true), &voted(false, (leader, 7)));
        talk.pause(2000);
    }
}

const RESIGNATIONS: &[Pair] = &[
    Pair {
        rule: "leader_resigned",
        said: |talk| {
            leads(talk, (1, 7));
            resigns(talk, (1, 7), &[3, 2]);
        },
        unsaid: |talk| {
            leads(talk, (2, 8));
            resigns(talk, (1, 7), &[3, 2]);
        },
        at: "",
        by: None,
        says: "Node 1 resigns as leader, as in a shutdown. Its preferred successors are 3, 2",
    },
    Pair {
        rule: "leader_resigned",
        said: |talk| resigns(talk, (1, 7), &[]),
        unsaid: |talk| {
            leads(talk, (2, 8));
            resigns(talk, (1, 7), &[]);
        },
        at: "",
        by: None,
        says: "Node 1 resigns as leader, as in a shutdown, and names no successor",
    },
    Pair {
        rule: "late_resignation",
        said: |talk| {
            leads(talk, (2, 8));
            resigns(talk, (1, 7), &[]);
        },
        unsaid: |talk| {
            leads(talk, (1, 7));
            resigns(talk, (1, 7), &[]);
        },
        at: "",
        by: Some(1),
        says: "Node 1 resigns, but node 2 already leads a later epoch. Node 1 was likely paused or cut off",
    },
];

/// The nodes that lead one epoch after the other, a second each.
fn follow_each_other(talk: &mut Talk, nodes: &[i32]) {
    for (epoch, node) in (1..).zip(nodes) {
        leads(talk, (*node, epoch));
        talk.pause(1000);
    }
}

const LEADERS: &[Pair] = &[
    Pair {
        rule: "leader_changed",
        said: |talk| follow_each_other(talk, &[1, 2, 1, 2]),
        unsaid: |talk| {
            leads(talk, (1, 7));
            leads(talk, (1, 7));
        },
        at: "",
        by: Some(3),
        says: "Node 2 is the new leader, after node 1",
    },
    Pair {
        rule: "leader_changed",
        said: |talk| follow_each_other(talk, &[1, 1]),
        unsaid: |talk| leads(talk, (1, 7)),
        at: "",
        by: Some(1),
        says: "Node 1 is leader again, in a new epoch",
    },
    Pair {
        rule: "leader_flapping",
        said: |talk| follow_each_other(talk, &[1, 2, 3, 1, 1, 2, 3]),
        unsaid: |talk| follow_each_other(talk, &[1, 2, 3, 1, 1, 2]),
        at: "",
        by: Some(2),
        says: "The leader changes often. Check the controllers for long pauses, and the network between them for packet \
               loss",
    },
    Pair {
        rule: "leader_stepped_down",
        said: |talk| {
            let line = elects(talk, &[1, 2, 3]);
            turns_away(talk, line, (1, 7));
        },
        unsaid: |talk| {
            // Another node knows no better.
            elects(talk, &[1, 2, 3]);
            let line = talk.connect(HOST_1);
            turns_away(talk, line, (1, 7));
        },
        at: "",
        by: Some(2),
        says: "Node 1 has resigned as leader. It is shutting down, or most voters have stopped fetching from it",
    },
    Pair {
        rule: "two_leaders",
        said: |talk| {
            leads(talk, (1, 7));
            leads(talk, (2, 7));
        },
        unsaid: |talk| {
            leads(talk, (1, 7));
            leads(talk, (2, 8));
        },
        at: "",
        by: Some(1),
        says: "Nodes 1 and 2 lead the same epoch. Has a controller lost its metadata log, or do two clusters have the same \
               id?",
    },
];

/// All voters are heard, then the leader resigns, and of the others nothing is heard for a time.
fn resigns_for_lack_of_voters(talk: &mut Talk, milliseconds: i64) {
    let line = elects(talk, &[1, 2, 3]);
    for voter in [2, 3] {
        let line = talk.connect(HOST_1);
        fetches(talk, line, voter, 41, 41);
    }
    talk.pause(1000);
    turns_away(talk, line, (1, 7));
    talk.pause(milliseconds);
    turns_away(talk, line, (-1, 7));
}

/// Votes are asked for in one epoch after the other, two seconds each, and nobody answers.
fn asks_in_vain(talk: &mut Talk, epochs: impl Iterator<Item = i32>) {
    let line = talk.connect(HOST_1);
    for epoch in epochs {
        talk.ask(line, 2, &vote(2, epoch, false));
        talk.pause(2000);
    }
}

const NOBODY: &[Pair] = &[
    Pair {
        rule: "no_leader",
        said: |talk| resigns_for_lack_of_voters(talk, 4000),
        unsaid: |talk| resigns_for_lack_of_voters(talk, 3999),
        at: "",
        by: Some(8),
        says: "No leader, because voters 2, 3 are silent: are these controllers running, and can they be reached?",
    },
    Pair {
        rule: "no_leader",
        said: |talk| asks_in_vain(talk, 8..14),
        unsaid: |talk| {
            asks_in_vain(talk, 8..11);
            leads(talk, (2, 10));
            asks_in_vain(talk, 11..14);
        },
        at: "",
        by: Some(1),
        says: "No leader, because nobody wins the elections. Check that most controllers are running and can be reached",
    },
    Pair {
        rule: "no_leader",
        said: |talk| {
            let line = talk.connect(HOST_1);
            turns_away(talk, line, (-1, 7));
            talk.pause(10_000);
            turns_away(talk, line, (-1, 7));
        },
        unsaid: |talk| {
            // Somebody leads all the same: another replica reads the log.
            let lines = [talk.connect(HOST_1), talk.connect(HOST_1)];
            turns_away(talk, lines[0], (-1, 7));
            talk.pause(5000);
            fetches(talk, lines[1], 8, 41, 41);
            talk.pause(5000);
            turns_away(talk, lines[0], (-1, 7));
        },
        at: "",
        by: Some(2),
        says: "No leader. Check that most controllers are running and can be reached",
    },
];

/// A replica asks for offset 30 again and again, for nine seconds.
fn asks_again(talk: &mut Talk, end: i64) {
    let line = talk.connect(HOST_1);
    for _ in 0..=9 {
        fetches(talk, line, 9, 30, end);
        talk.pause(1000);
    }
    // Only what it asks counts.
    talk.ask(line, 12, &fetch(9, 30));
}

/// A replica says nothing for a time, while another one reads on.
fn is_silent(talk: &mut Talk, milliseconds: i64) {
    let lines = [talk.connect(HOST_1), talk.connect(HOST_1)];
    (0..2).for_each(|_| fetches(talk, lines[0], 9, 30, 30));
    talk.pause(milliseconds);
    fetches(talk, lines[1], 8, 30, 35);
    talk.ask(lines[0], 12, &fetch(9, 30));
}

/// One process has read the log as a node for a while, when another one begins to. Each counts its own requests.
pub fn read_in_turn(talk: &mut Talk, node: i32, times: usize) {
    read_in_turn_from(talk, [HOST_1; 2], node, times);
}

/// The same from these machines.
fn read_in_turn_from(talk: &mut Talk, hosts: [Address; 2], node: i32, times: usize) {
    let lines = hosts.map(|host| talk.connect(host));
    (0..5).for_each(|_| fetches(talk, lines[0], node, 30, 30));
    for _ in 0..times {
        [lines[1], lines[0]]
            .into_iter()
            .for_each(|line| fetches(talk, line, node, 30, 30));
    }
    talk.ask(lines[1], 12, &fetch(node, 30));
}

/// A node is removed from the voters and asks for the log some time later.
fn is_removed(talk: &mut Talk, milliseconds: i64) {
    let lines = [talk.connect(HOST_1), talk.connect(HOST_1)];
    fetches(talk, lines[0], 4, 30, 30);
    talk.ask(lines[1], 0, &RemoveRaftVoterRequest::default().with_voter_id(4));
    talk.answer(lines[1], &RemoveRaftVoterResponse::default());
    talk.pause(milliseconds);
    talk.ask(lines[0], 12, &fetch(4, 31));
}

/// Two voters read the log and stop, while a broker reads on.
fn stop(talk: &mut Talk, milliseconds: i64, voters: &[i32]) {
    let line = elects(talk, voters);
    for voter in [2, 3] {
        let line = talk.connect(HOST_1);
        fetches(talk, line, voter, 41, 41);
    }
    talk.pause(milliseconds);
    fetches(talk, line, 9, 41, 41);
}

/// A replica reads a snapshot of which the second half comes late.
fn loads(talk: &mut Talk, milliseconds: i64) {
    let id = SnapshotId::default().with_end_offset(40).with_epoch(7);
    let asked = fetch_snapshot_request::PartitionSnapshot::default().with_snapshot_id(id);
    let asked = fetch_snapshot_request::TopicSnapshot::default()
        .with_name(topic())
        .with_partitions(vec![asked]);
    let ask = FetchSnapshotRequest::default()
        .with_replica_id(BrokerId(9))
        .with_topics(vec![asked]);
    let line = talk.connect(HOST_1);
    for position in [0, 10] {
        let part = PartitionSnapshot::default()
            .with_size(1000)
            .with_position(position)
            .with_unaligned_records(vec![0; 10].into());
        let part = TopicSnapshot::default().with_name(topic()).with_partitions(vec![part]);
        talk.ask(line, 0, &ask);
        talk.answer(line, &FetchSnapshotResponse::default().with_topics(vec![part]));
        if position == 0 {
            talk.pause(milliseconds);
        }
    }
}

const LAG: &[Pair] = &[
    Pair {
        rule: "replica_stalled",
        said: |talk| {
            let line = talk.connect(HOST_1);
            (0..3).for_each(|_| fetches(talk, line, 9, 30, 35));
            talk.pause(8000);
            talk.ask(line, 12, &fetch(9, 30));
        },
        unsaid: |talk| asks_again(talk, 30),
        at: "",
        by: Some(3),
        says: "Node 9 is stuck in the metadata log. Check the node's log and its metadata directory",
    },
    Pair {
        rule: "fetch_gap",
        said: |talk| is_silent(talk, 8000),
        unsaid: |talk| is_silent(talk, 7999),
        at: "",
        by: Some(3),
        says: "Node 9 did not fetch while the metadata log grew. Was its process paused (garbage collection, SIGSTOP, a \
               frozen machine)?",
    },
    Pair {
        rule: "duplicate_node_id",
        said: |talk| read_in_turn(talk, 9, 2),
        unsaid: |talk| read_in_turn(talk, 9, 1),
        at: "",
        by: Some(17),
        says: "Two processes have node.id 9: change one of them. Both read the metadata log",
    },
    Pair {
        rule: "duplicate_node_id",
        said: |talk| read_in_turn_from(talk, [HOST_1, HOST_2], 9, 2),
        unsaid: |talk| read_in_turn_from(talk, [HOST_1, HOST_2], 9, 1),
        at: "",
        by: Some(17),
        says: "Two processes have node.id 9, change one: ::1 and ::2. Both read the metadata log",
    },
    Pair {
        rule: "removed_voter_running",
        said: |talk| is_removed(talk, 5000),
        unsaid: |talk| is_removed(talk, 4999),
        at: "",
        by: Some(3),
        says: "Node 4 was removed from the voters but is still running, as an observer. Stop it, or add it again",
    },
    Pair {
        rule: "majority_not_fetching",
        said: |talk| stop(talk, 8000, &[1, 2, 3]),
        unsaid: |talk| stop(talk, 8000, &[1, 2, 3, 4, 5]),
        at: "",
        by: Some(5),
        says: "No majority, because voters 2, 3 have stopped fetching. Check these controllers: nothing can be committed",
    },
    Pair {
        rule: "snapshot_slow",
        said: |talk| loads(talk, 30_000),
        unsaid: |talk| loads(talk, 29_999),
        at: "",
        by: Some(1),
        says: "Node 9 fetches the metadata snapshot slowly. Until it has all of it, its metadata is out of date",
    },
];

/// A controller asks to be registered as often as there are answers, and once more.
fn registers(talk: &mut Talk, answers: &[Option<i16>]) {
    let line = talk.connect(HOST_1);
    for answer in answers {
        talk.ask(
            line,
            0,
            &ControllerRegistrationRequest::default().with_controller_id(3001),
        );
        if let Some(code) = answer {
            talk.answer(line, &ControllerRegistrationResponse::default().with_error_code(*code));
        }
    }
    talk.ask(
        line,
        0,
        &ControllerRegistrationRequest::default().with_controller_id(3001),
    );
}

const VOTERS: &[Pair] = &[
    Pair {
        rule: "voter_added",
        said: |talk| {
            let line = talk.connect(HOST_1);
            talk.ask(line, 0, &AddRaftVoterRequest::default().with_voter_id(3001));
            talk.answer(line, &AddRaftVoterResponse::default());
        },
        unsaid: |talk| {
            let line = talk.connect(HOST_1);
            talk.ask(line, 0, &AddRaftVoterRequest::default().with_voter_id(3001));
            talk.answer(line, &AddRaftVoterResponse::default().with_error_code(126));
        },
        at: "",
        by: Some(1),
        says: "Controller 3001 was added to the voters",
    },
    Pair {
        rule: "voter_removed",
        said: |talk| {
            let line = talk.connect(HOST_1);
            talk.ask(line, 0, &RemoveRaftVoterRequest::default().with_voter_id(3001));
            talk.answer(line, &RemoveRaftVoterResponse::default());
        },
        unsaid: |talk| {
            let line = talk.connect(HOST_1);
            talk.ask(line, 0, &RemoveRaftVoterRequest::default().with_voter_id(3001));
            talk.answer(line, &RemoveRaftVoterResponse::default().with_error_code(127));
        },
        at: "",
        by: Some(1),
        says: "Controller 3001 was removed from the voters. Stop it, unless it should stay as an observer",
    },
    Pair {
        rule: "voter_updated",
        said: |talk| {
            let line = talk.connect(HOST_1);
            talk.ask(line, 0, &UpdateRaftVoterRequest::default().with_voter_id(3001));
            talk.answer(line, &UpdateRaftVoterResponse::default());
        },
        unsaid: |talk| {
            let line = talk.connect(HOST_1);
            talk.ask(line, 0, &UpdateRaftVoterRequest::default().with_voter_id(3001));
            talk.answer(line, &UpdateRaftVoterResponse::default().with_error_code(6));
        },
        at: "",
        by: Some(1),
        says: "The leader updated the listeners and versions of voter 3001",
    },
    Pair {
        rule: "controller_unregistered",
        said: |talk| registers(talk, &[None, Some(41), Some(41)]),
        unsaid: |talk| registers(talk, &[Some(41), Some(41), Some(0), Some(41)]),
        at: "",
        by: Some(1),
        says: "Controller 3001 cannot register. The last response was NOT_CONTROLLER (41)",
    },
    Pair {
        rule: "controller_unregistered",
        said: |talk| registers(talk, &[None, None, None]),
        unsaid: |talk| registers(talk, &[None, None]),
        at: "",
        by: Some(1),
        says: "Controller 3001 cannot register, because it gets no response. Does the quorum have a leader?",
    },
];

/// How often a rule speaks in a conversation.
fn spoken(talk: &Talk, rule: &str) -> usize {
    talk.said
        .iter()
        .flat_map(|said| talk.told(said))
        .filter(|told| told.rule.name == rule)
        .count()
}

fn held(conversation: impl Fn(&mut Talk)) -> Talk {
    let mut talk = Talk::new();
    conversation(&mut talk);
    talk
}

/// A conversation in which something lasts.
type Lasting<'a> = &'a dyn Fn(&mut Talk);

#[test]
fn a_lasting_quorum_problem_is_reported_once() {
    let lasting: [(&str, Lasting); 8] = [
        ("candidate_isolated", &|talk| asks_on(talk, 50, 1)),
        ("vote_rejected", &|talk| asks_on(talk, 50, 1)),
        ("no_leader", &|talk| asks_in_vain(talk, 8..60)),
        ("leader_resigned", &|talk| {
            (0..9).for_each(|_| resigns(talk, (1, 7), &[2]))
        }),
        ("two_leaders", &|talk| {
            (0..9).for_each(|_| [(1, 7), (2, 7)].into_iter().for_each(|led| leads(talk, led)))
        }),
        ("replica_stalled", &|talk| asks_again(talk, 35)),
        ("leader_stepped_down", &|talk| {
            let line = elects(talk, &[1, 2, 3]);
            (0..9).for_each(|_| turns_away(talk, line, (1, 7)));
        }),
        ("majority_not_fetching", &|talk| {
            stop(talk, 8000, &[1, 2, 3]);
            let line = talk.connect(HOST_1);
            (0..9).for_each(|_| fetches(talk, line, 9, 41, 41));
        }),
    ];
    for (rule, conversation) in lasting {
        assert_eq!(spoken(&held(conversation), rule), 1, "{rule}");
    }
}

#[test]
fn a_quorum_problem_that_returns_is_reported_again() {
    let talk = held(|talk| {
        asks_in_vain(talk, 8..14);
        leads(talk, (2, 14));
        asks_in_vain(talk, 15..21);
    });
    assert_eq!(spoken(&talk, "no_leader"), 2);
    let talk = held(|talk| {
        stop(talk, 8000, &[1, 2, 3]);
        let line = talk.connect(HOST_1);
        (0..2).for_each(|_| fetches(talk, line, 2, 41, 41));
        talk.pause(9000);
        fetches(talk, line, 9, 41, 41);
    });
    assert_eq!(spoken(&talk, "majority_not_fetching"), 2);
}

#[test]
fn voters_may_have_a_leader_that_was_not_captured() {
    let talk = held(|talk| {
        stop(talk, 1000, &[1, 2, 3]);
        // On the machine of node 1, which follows now.
        let line = talk.connect(HOST_1);
        for _ in 0..9 {
            talk.ask(line, 12, &fetch(1, 41));
            talk.answer(line, &fetched(0, (2, 8), 41, Vec::new()));
            talk.pause(2000);
        }
    });
    assert_eq!(
        [spoken(&talk, "majority_not_fetching"), spoken(&talk, "leader_changed")],
        [0, 1]
    );
}

#[test]
fn clusters_do_not_mix() {
    // Two clusters have the same nodes, and the same epochs of other leaders.
    let talk = held(|talk| {
        let other = || Some(StrBytes::from_static_str("another-cluster-000000"));
        leads(talk, (1, 7));
        let line = talk.connect(HOST_1);
        talk.ask(line, 1, &begins((2, 7)).with_cluster_id(other()));
        talk.ask(line, 1, &begins((2, 8)).with_cluster_id(other()));
        leads(talk, (1, 7));
    });
    assert_eq!([spoken(&talk, "two_leaders"), spoken(&talk, "leader_changed")], [0, 1]);
}

#[test]
fn old_leaders_are_not_new_leaders() {
    // Whoever starts reads the log from its beginning.
    let talk = held(|talk| {
        leads(talk, (2, 9));
        elects(talk, &[1, 2, 3]);
    });
    assert_eq!(spoken(&talk, "leader_changed"), 0);
    let quorums = &talk.analysis.state.quorums;
    let quorum = quorums
        .get(quorums.only_cluster().expect("one cluster"))
        .expect("it is known");
    let leaders: Vec<(i32, i32)> = quorum.leaders().map(|leader| (leader.epoch, leader.node)).collect();
    assert_eq!((leaders, quorum.voters().0), (vec![(7, 1), (9, 2)], &[1, 2, 3][..]));
}
