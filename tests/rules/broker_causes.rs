//! Tests the causes for brokers, and the faults that only look like them.

use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::produce_response::{LeaderIdAndEpoch, PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{
    BrokerId, FindCoordinatorRequest, FindCoordinatorResponse, JoinGroupRequest, JoinGroupResponse, MetadataRequest,
    MetadataResponse, ProduceRequest, ProduceResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use super::messages::{CLUSTER, heartbeat, incarnation, registration, unfenced};
use super::pair::Pair;
use super::quorum::{log_fetch_request, log_fetch_response};
use super::scenes::{exchange_heartbeat, register_broker};
use crate::report::tables::{problem_rules, report};
use crate::support::batches::{batch, fence, record, unfence};
use crate::support::scenario::{ConnectionHandle, HOST_1, Scenario};

const FENCED_LEADER_EPOCH: i16 = 74;
const UNKNOWN_LEADER_EPOCH: i16 = 75;

/// The test cases of this file.
pub const PAIRS: &[&[Pair]] = &[&[
    Pair {
        rule: "node_has_leader_id",
        triggers: |scenario| name_fetcher_as_leader(scenario, 0),
        does_not_trigger: |scenario| name_fetcher_as_leader(scenario, 3000),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: Some(1),
        text: "The node at ::1 likely has the same node.id as the active controller, 1. Give it an id that no controller has. If it \
               is that controller, it has lost its storage",
    },
    Pair {
        rule: "controllers_lost_log",
        triggers: |scenario| register_with_long_log(scenario, 122),
        does_not_trigger: |scenario| register_with_long_log(scenario, 600),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The controllers have lost the metadata log of node 1, or never had it: it is in epoch 2, their leader in 1. Keep the node's copy, and check when the controllers were formatted",
    },
    Pair {
        rule: "controllers_lost_log",
        triggers: |scenario| fetch_from_older_epoch_for(scenario, 30_000),
        does_not_trigger: |scenario| fetch_from_older_epoch_for(scenario, 10_000),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: None,
        text: "The controllers have likely lost the metadata log of node 1, or never had it: it is in epoch 2, their leader in 1. \
               Keep the node's copy, and check when the controllers were formatted",
    },
    Pair {
        rule: "address_of_other_broker",
        triggers: |scenario| redirect_to(scenario, 1),
        // The client knows this address as that of broker 1, so it only has stale metadata.
        does_not_trigger: |scenario| redirect_to(scenario, 2),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: None,
        text: "The address [::]:9093 likely leads to another broker than 1: it keeps redirecting to broker 1. Check DNS, port \
               mappings and advertised.listeners",
    },
]];

fn orders() -> TopicName {
    TopicName(StrBytes::from_static_str("orders"))
}

/// Node 1 fetches in epoch 0, and is told after `delay_ms` that it leads epoch 1.
fn name_fetcher_as_leader(scenario: &mut Scenario, delay_ms: i64) {
    let connection = scenario.connect(HOST_1);
    let mut request = log_fetch_request(1, 0);
    request.topics[0].partitions[0].current_leader_epoch = 0;
    scenario.request(connection, 12, &request);
    scenario.pause(delay_ms);
    scenario.respond(
        connection,
        &log_fetch_response(FENCED_LEADER_EPOCH, (1, 1), -1, Vec::new()),
    );
}

/// Node 1 fetches at offset 545 in epoch 2, from a leader of epoch 1.
fn fetch_from_older_epoch(scenario: &mut Scenario, connection: ConnectionHandle) {
    let mut request = log_fetch_request(1, 545).with_cluster_id(Some(CLUSTER.into()));
    request.topics[0].partitions[0].current_leader_epoch = 2;
    scenario.request(connection, 12, &request);
    scenario.respond(
        connection,
        &log_fetch_response(UNKNOWN_LEADER_EPOCH, (3000, 1), -1, Vec::new()),
    );
}

fn fetch_from_older_epoch_for(scenario: &mut Scenario, duration_ms: i64) {
    let connection = scenario.connect(HOST_1);
    for _ in 0..3 {
        fetch_from_older_epoch(scenario, connection);
        scenario.pause(duration_ms / 2);
    }
}

fn register_with_long_log(scenario: &mut Scenario, broker_epoch: i64) {
    let connection = scenario.connect(HOST_1);
    fetch_from_older_epoch(scenario, connection);
    register_broker(scenario, &registration(1), broker_epoch);
    fetch_from_older_epoch(scenario, connection);
}

/// A client learns that broker 1 is the only one, at the address of this connection.
fn discover_broker(scenario: &mut Scenario, topics: Vec<MetadataResponseTopic>) -> ConnectionHandle {
    scenario.client_id = "shop";
    let connection = scenario.connect(HOST_1);
    let broker = MetadataResponseBroker::default()
        .with_node_id(BrokerId(1))
        .with_host("::".into())
        .with_port(9093);
    scenario.request(connection, 9, &MetadataRequest::default());
    let response = MetadataResponse::default()
        .with_brokers(vec![broker])
        .with_topics(topics);
    scenario.respond(connection, &response);
    connection
}

/// The address of broker 1 responds every 5 s with NOT_LEADER_OR_FOLLOWER, and names this leader.
fn redirect_to(scenario: &mut Scenario, leader: i32) {
    let connection = discover_broker(scenario, Vec::new());
    for _ in 0..3 {
        let leader = LeaderIdAndEpoch::default()
            .with_leader_id(BrokerId(leader))
            .with_leader_epoch(4);
        let partition = PartitionProduceResponse::default()
            .with_error_code(6)
            .with_current_leader(leader);
        let topic = TopicProduceResponse::default()
            .with_name(orders())
            .with_partition_responses(vec![partition]);
        scenario.request(connection, 10, &ProduceRequest::default().with_acks(1));
        scenario.respond(connection, &ProduceResponse::default().with_responses(vec![topic]));
        scenario.pause(5000);
    }
}

/// The report for a broker whose processes each send heartbeats that ask to stay fenced, and have or have not caught up.
fn report_of_starts(have_caught_up: &[bool]) -> String {
    let mut scenario = Scenario::new();
    for (number, is_caught_up) in (1..).zip(have_caught_up) {
        let epoch = i64::from(number) * 10;
        let request = registration(1).with_incarnation_id(incarnation(number));
        scenario.pause(10_000);
        let connection = register_broker(&mut scenario, &request, epoch);
        let response = unfenced().with_is_fenced(true).with_is_caught_up(*is_caught_up);
        for _ in 0..8 {
            scenario.pause(2000);
            exchange_heartbeat(
                &mut scenario,
                connection,
                &heartbeat(1, epoch).with_want_fence(true),
                &response,
            );
        }
    }
    report(&scenario).to_string()
}

#[test]
fn a_restart_loop_has_the_stage_of_each_start() {
    let same = report_of_starts(&[true, true]);
    assert!(
        same.contains("2 times, and each time it was last seen in log recovery"),
        "{same}"
    );
    let different = report_of_starts(&[false, true]);
    assert!(
        different.contains("catching up with the metadata log; then in log recovery"),
        "{different}"
    );
    assert!(!report_of_starts(&[true]).contains("has started"));
}

/// Node 2 fetches these records of the metadata log.
fn fetch_records(scenario: &mut Scenario, connection: ConnectionHandle, offset: i64, values: &[Vec<u8>]) {
    let records: Vec<_> = (0..).zip(values).map(|(delta, value)| record(delta, value)).collect();
    let request = log_fetch_request(2, offset).with_cluster_id(Some(CLUSTER.into()));
    scenario.request(connection, 12, &request);
    let response = log_fetch_response(0, (3000, 7), offset, batch(offset, 0, &records));
    scenario.respond(connection, &response);
}

#[test]
fn only_even_gaps_between_heartbeats_are_blamed_on_the_interval() {
    let is_blamed = |gaps_ms: [i64; 3]| {
        let mut scenario = Scenario::new();
        let broker = register_broker(&mut scenario, &registration(1), 7);
        let reader = scenario.connect(HOST_1);
        exchange_heartbeat(&mut scenario, broker, &heartbeat(1, 7), &unfenced());
        for (offset, gap_ms) in (1000..).zip(gaps_ms) {
            scenario.pause(9000);
            fetch_records(&mut scenario, reader, offset, &[fence(1, 7)]);
            scenario.pause(gap_ms - 9000);
            exchange_heartbeat(&mut scenario, broker, &heartbeat(1, 7), &unfenced());
        }
        report(&scenario).to_string().contains("broker.heartbeat.interval.ms")
    };
    assert!(is_blamed([15_000, 15_040, 15_020]));
    assert!(!is_blamed([15_000, 12_000, 19_000]));
}

#[test]
fn the_records_of_one_frame_are_listed_in_their_order() {
    let mut scenario = Scenario::new();
    let broker = register_broker(&mut scenario, &registration(1), 7);
    exchange_heartbeat(&mut scenario, broker, &heartbeat(1, 7), &unfenced());
    let reader = scenario.connect(HOST_1);
    let records = [fence(1, 7), fence(1, 7), unfence(1, 7), fence(1, 7), unfence(1, 7)];
    fetch_records(&mut scenario, reader, 1000, &records);

    let events = report(&scenario).events;
    let last_frame = scenario.messages.len() as u32;
    let unfencings: Vec<bool> = events
        .iter()
        .filter(|event| event.frame == last_frame && event.text.contains("fenced"))
        .map(|event| event.text.contains("unfenced"))
        .collect();
    assert_eq!(unfencings, [false, false, true, false, true]);
}

#[test]
fn a_broker_that_is_not_listed_may_be_the_coordinator() {
    let is_too_small = |replica: i32, error: i16| {
        let mut scenario = Scenario::new();
        let partition = MetadataResponsePartition::default()
            .with_error_code(error)
            .with_replica_nodes(vec![BrokerId(replica)])
            .with_isr_nodes(vec![BrokerId(replica)]);
        let topic = MetadataResponseTopic::default()
            .with_name(Some(orders()))
            .with_partitions(vec![partition]);
        let connection = discover_broker(&mut scenario, vec![topic]);
        for _ in 0..3 {
            scenario.pause(15_000);
            scenario.request(
                connection,
                3,
                &FindCoordinatorRequest::default().with_key("billing".into()),
            );
            scenario.respond(connection, &FindCoordinatorResponse::default().with_error_code(15));
        }
        problem_rules(&scenario).iter().any(|rule| rule == "too_few_brokers")
    };
    const LISTENER_NOT_FOUND: i16 = 72;
    assert!(is_too_small(1, 0));
    assert!(!is_too_small(2, LISTENER_NOT_FOUND));
}

#[test]
fn a_consumer_whose_joins_are_rejected_does_not_wait_for_a_rebalance() {
    const NOT_COORDINATOR: i16 = 16;
    let mut scenario = Scenario::new();
    let connection = discover_broker(&mut scenario, Vec::new());
    for _ in 0..20 {
        scenario.pause(2000);
        let request = JoinGroupRequest::default().with_group_id(StrBytes::from_static_str("billing").into());
        scenario.request(connection, 5, &request);
        scenario.respond(
            connection,
            &JoinGroupResponse::default().with_error_code(NOT_COORDINATOR),
        );
    }
    let text = report(&scenario).to_string();
    assert!(
        text.contains("NOT_COORDINATOR") && !text.contains("assigns the partitions"),
        "{text}"
    );
}
