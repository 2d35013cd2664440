//! Tests which records count as produced.

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{ApiVersionsRequest, ProduceRequest, ProduceResponse};
use kraft_report::Cell;
use kraft_testing::batches::{batch_at_time, record};
use kraft_testing::consumer::orders;
use kraft_testing::reports::report;
use kraft_testing::scenario::{ConnectionHandle, HOST_2, Scenario};

/// Sends the same record each time, on a new connection.
fn send(scenario: &mut Scenario, acks: i16) -> ConnectionHandle {
    let batch = batch_at_time(1_700_000_000_000, 0, 0, 1, &record(0, b"text"));
    let partition = PartitionProduceData::default().with_records(Some(batch.into()));
    let topic = TopicProduceData::default()
        .with_name(orders())
        .with_partition_data(vec![partition]);
    let request = ProduceRequest::default().with_acks(acks).with_topic_data(vec![topic]);
    let connection = scenario.connect(HOST_2);
    scenario.request(connection, 9, &request);
    connection
}

fn acknowledge(scenario: &mut Scenario, connection: ConnectionHandle) {
    let topic = TopicProduceResponse::default()
        .with_name(orders())
        .with_partition_responses(vec![PartitionProduceResponse::default()]);
    scenario.respond(connection, &ProduceResponse::default().with_responses(vec![topic]));
}

#[test]
fn without_any_result_the_number_is_unknown() {
    let mut scenario = Scenario::new();
    send(&mut scenario, 1);
    let report = report(&scenario);
    assert_eq!(report.capture.records_produced, None);
    assert_eq!(report.tables["topics"][0]["records_produced"], Cell::Unknown);
    assert!(report.to_string().contains("an unknown number of records"), "{report}");
}

#[test]
fn only_a_record_with_acks_0_counts_without_a_response() {
    let mut scenario = Scenario::new();
    send(&mut scenario, 0);
    send(&mut scenario, 1);
    assert_eq!(report(&scenario).capture.records_produced, Some(1));
}

#[test]
fn a_record_counts_once_if_its_first_response_comes_after_the_retry() {
    let mut scenario = Scenario::new();
    let first = send(&mut scenario, 1);
    scenario.pause(30_000);
    let retry = send(&mut scenario, 1);
    acknowledge(&mut scenario, retry);
    acknowledge(&mut scenario, first);
    let report = report(&scenario);
    assert_eq!(report.capture.records_produced, Some(1));
    assert_eq!(report.tables["producers"][0]["acknowledged"], 1);
}

#[test]
fn a_rate_covers_the_whole_capture() {
    let mut scenario = Scenario::new();
    send(&mut scenario, 0);
    scenario.pause(2000);
    let connection = send(&mut scenario, 0);
    scenario.pause(18_000);
    scenario.request(connection, 0, &ApiVersionsRequest::default());
    let Cell::Float(rate) = report(&scenario).tables["topics"][0]["produced_per_second"] else {
        panic!("the topic should have a rate");
    };
    assert_eq!(format!("{rate:.2}"), "0.10");
}
