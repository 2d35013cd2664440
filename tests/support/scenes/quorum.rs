//! Elections, and fetches of the metadata log.

use kafka_protocol::messages::begin_quorum_epoch_request::BeginQuorumEpochRequest;
use kafka_protocol::messages::end_quorum_epoch_request::EndQuorumEpochRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, LeaderIdAndEpoch, PartitionData};
use kafka_protocol::messages::{
    BrokerId, FetchRequest, FetchResponse, TopicName, VoteRequest, VoteResponse, begin_quorum_epoch_request,
    end_quorum_epoch_request, vote_request, vote_response,
};
use kafka_protocol::protocol::StrBytes;
use kraft_state::Quorums;
use kraft_state::facts::ClusterName;

use super::messages::CLUSTER;
use crate::batches::{METADATA_TOPIC, leader_change_batch};
use crate::scenario::{Address, ConnectionHandle, HOST_1, Scenario};

/// The leader's node id (-1 for none) and its epoch.
type LeaderAndEpoch = (i32, i32);

/// The name of the metadata topic.
pub fn topic() -> TopicName {
    TopicName(StrBytes::from_static_str(METADATA_TOPIC))
}

fn cluster() -> Option<StrBytes> {
    Some(StrBytes::from_static_str(CLUSTER))
}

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
pub fn exchange_vote(scenario: &mut Scenario, request: &VoteRequest, response: &VoteResponse) {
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
pub fn begin_epoch(scenario: &mut Scenario, leader: LeaderAndEpoch) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 1, &begin_epoch_request(leader));
}

/// Sends an EndQuorumEpoch request on a new connection (one frame).
pub fn resign(scenario: &mut Scenario, (leader, epoch): LeaderAndEpoch, successors: &[i32]) {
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
pub fn fetch_log(scenario: &mut Scenario, connection: ConnectionHandle, replica: i32, offset: i64, end: i64) {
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
pub fn log_election(scenario: &mut Scenario, voters: &[i32]) -> ConnectionHandle {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 12, &log_fetch_request(9, 40));
    scenario.respond(
        connection,
        &log_fetch_response(0, (1, 7), 41, leader_change_batch(40, 1, voters, voters)),
    );
    connection
}

/// A replica's Fetch fails with NOT_LEADER_OR_FOLLOWER (two frames).
pub fn fetch_from_non_leader(scenario: &mut Scenario, connection: ConnectionHandle, leader: LeaderAndEpoch) {
    scenario.request(connection, 12, &log_fetch_request(9, 41));
    scenario.respond(connection, &log_fetch_response(6, leader, -1, Vec::new()));
}

/// A candidate requests a pre-vote every two seconds, while voter 3 follows `leader`.
pub fn repeat_pre_vote(scenario: &mut Scenario, times: usize, leader: i32) {
    for _ in 0..times {
        exchange_vote(scenario, &vote_request(2, 7, true), &vote_response(false, (leader, 7)));
        scenario.pause(2000);
    }
}

/// A replica keeps fetching offset 30 for nine seconds.
pub fn repeat_same_fetch(scenario: &mut Scenario, end: i64) {
    let connection = scenario.connect(HOST_1);
    for _ in 0..=9 {
        fetch_log(scenario, connection, 9, 30, end);
        scenario.pause(1000);
    }
    // The rule only looks at requests.
    scenario.request(connection, 12, &log_fetch_request(9, 30));
}

/// One process has fetched the log as `node` for a while when a second one starts to. Each counts its own correlation
/// ids.
pub fn fetch_as_two_processes(scenario: &mut Scenario, node: i32, times: usize) {
    fetch_as_two_processes_from(scenario, [HOST_1; 2], node, times);
}

/// Like [`fetch_as_two_processes`], with the processes on `hosts`.
pub fn fetch_as_two_processes_from(scenario: &mut Scenario, hosts: [Address; 2], node: i32, times: usize) {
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

/// Two voters fetch the log and then stop, while a broker continues.
pub fn stop_two_voters(scenario: &mut Scenario, milliseconds: i64, voters: &[i32]) {
    let connection = log_election(scenario, voters);
    for voter in [2, 3] {
        let connection = scenario.connect(HOST_1);
        fetch_log(scenario, connection, voter, 41, 41);
    }
    scenario.pause(milliseconds);
    fetch_log(scenario, connection, 9, 41, 41);
}

/// The number of findings of `rule` in a scenario.
pub fn count_findings(scenario: &Scenario, rule: &str) -> usize {
    scenario
        .messages
        .iter()
        .flat_map(|message| scenario.expert_items(message))
        .filter(|item| item.rule.name == rule)
        .count()
}

/// Runs the steps in a new scenario.
pub fn run_scenario(steps: impl Fn(&mut Scenario)) -> Scenario {
    let mut scenario = Scenario::new();
    steps(&mut scenario);
    scenario
}

/// The cluster of the only quorum.
pub fn only_cluster(quorums: &Quorums) -> ClusterName {
    let clusters: Vec<_> = quorums.clusters().map(|(cluster, _)| cluster).collect();
    assert_eq!(clusters.len(), 1, "there should be exactly one cluster");
    clusters[0]
}
