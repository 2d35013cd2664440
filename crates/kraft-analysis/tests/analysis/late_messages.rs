//! Tests the messages that come after their receiver has closed the connection.

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse};
use kraft_net::{Side, seen};
use kraft_testing::batches::{batch_at_time, record};
use kraft_testing::consumer::{Consumer, orders};
use kraft_testing::reports::{first_cell, report};
use kraft_testing::scenario::{CONTROLLER_2, HOST_2, Scenario};
use kraft_testing::scenes::progress::{NOTHING, append, records, reported_rules};

const CLIENT: Side = Side::A;
const SERVER: Side = Side::B;

fn produce_request() -> ProduceRequest {
    let batch = batch_at_time(1_700_000_000_000, 0, 0, 1, &record(0, b"text"));
    let partition = PartitionProduceData::default().with_records(Some(batch.into()));
    let topic = TopicProduceData::default()
        .with_name(orders())
        .with_partition_data(vec![partition]);
    ProduceRequest::default().with_acks(-1).with_topic_data(vec![topic])
}

fn has_rule(scenario: &Scenario, rule: &str) -> bool {
    reported_rules(scenario).concat().contains(rule)
}

#[test]
fn a_request_after_the_close_of_the_server_causes_no_duplicate() {
    let may_duplicate = |attempts: &[bool]| {
        let mut scenario = Scenario::new();
        for &is_late in attempts {
            let connection = scenario.connect(HOST_2);
            if is_late {
                scenario.close(connection, SERVER);
            }
            scenario.request(connection, 9, &produce_request());
            scenario.pause(1000);
            scenario.close(connection, SERVER);
        }
        has_rule(&scenario, "retry_without_idempotence")
    };
    assert!(!may_duplicate(&[true, false]));
    assert!(!may_duplicate(&[false, true]));
    assert!(may_duplicate(&[false, true, false]));
}

#[test]
fn a_request_that_only_gets_a_reset_causes_no_duplicate() {
    let may_duplicate = |unacknowledged| {
        let mut scenario = Scenario::new();
        let first = scenario.connect(HOST_2);
        scenario.request(first, 9, &produce_request());
        scenario.tcp_frame(first, seen::DATA | seen::RST, SERVER, unacknowledged);
        scenario.pause(1000);
        let retry = scenario.connect(HOST_2);
        scenario.request(retry, 9, &produce_request());
        has_rule(&scenario, "retry_without_idempotence")
    };
    assert!(!may_duplicate(100));
    assert!(may_duplicate(0));
}

#[test]
fn a_late_produce_response_proves_an_append_but_no_log_end() {
    let scene = |closer, is_sent_first: bool| {
        let mut scenario = Scenario::new();
        scenario.client_id = "shop";
        if !is_sent_first {
            append(&mut scenario, 50);
        }
        let connection = scenario.connect_to(HOST_2, CONTROLLER_2);
        scenario.request(connection, 9, &produce_request());
        scenario.close(connection, closer);
        if is_sent_first {
            append(&mut scenario, 50);
        }
        scenario.pause(10_000);
        let partition = PartitionProduceResponse::default().with_base_offset(20);
        let topic = TopicProduceResponse::default()
            .with_name(orders())
            .with_partition_responses(vec![partition]);
        scenario.respond(connection, &ProduceResponse::default().with_responses(vec![topic]));
        let retry = scenario.connect(HOST_2);
        scenario.request(retry, 9, &produce_request());
        scenario
    };
    assert!(has_rule(&scene(SERVER, false), "log_truncated"));
    // The request with the lower offset was sent first, so it may have been appended first.
    assert!(!has_rule(&scene(SERVER, true), "log_truncated"));
    let late = scene(CLIENT, true);
    assert!(!has_rule(&late, "log_truncated"));
    assert!(has_rule(&late, "retry_without_idempotence"));
    assert_eq!(first_cell(&late, "producers", "Acked"), "1");
}

#[test]
fn a_late_fetch_response_delivers_nothing_and_shows_no_log_end() {
    let scene = |closer| {
        let mut scenario = Scenario::new();
        Consumer::join(&mut scenario, 1)
            .fetch(20, records(20..30), 30)
            .close(closer)
            .fetch(5, records(5..7), 7);
        scenario
    };
    assert_eq!(reported_rules(&scene(CLIENT)), NOTHING);
    assert_eq!(report(&scene(CLIENT)).capture.records_consumed, 10);
    assert_eq!(reported_rules(&scene(SERVER)), ["log_truncated"]);
    assert_eq!(report(&scene(SERVER)).capture.records_consumed, 12);
}
