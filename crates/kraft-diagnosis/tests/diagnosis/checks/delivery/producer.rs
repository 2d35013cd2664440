//! Tests `kraft_diagnosis::checks::delivery::producer`.

use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kraft_net::Side;
use kraft_testing::batches::{batch_at_time, record};
use kraft_testing::consumer::{Consumer, orders};
use kraft_testing::reports::{first_cell, report, verbose};
use kraft_testing::scenario::{CONTROLLER, CONTROLLER_2, HOST_2, Scenario};
use kraft_testing::scenes::progress::{
    NOTHING, Produce, of_producer, produce_records, produce_to, reported_rules, with_clusters,
};

#[test]
fn the_log_start_in_another_cluster_shows_no_deletion() {
    let rules = |clusters| {
        let mut scenario = with_clusters(clusters);
        let record = Produce {
            timestamp_ms: scenario.time_ms(),
            ..Produce::default()
        };
        produce_to(&mut scenario, CONTROLLER_2, record);
        Consumer::join(&mut scenario, 1)
            .fetch_committed_offset(None)
            .fetch_with_log_start(1, 1, Vec::new(), 1);
        reported_rules(&scenario)
    };
    assert_eq!(rules(["east", "east"]), ["(records_missed)"]);
    assert_eq!(rules(["east", "west"]), NOTHING);
}

/// A record is produced, and then a new consumer finds that the log begins at `start`. `time_ms` turns the current time into
/// the record's timestamp.
pub(super) fn produce_then_start_at(time_ms: fn(i64) -> i64, start: i64) -> Scenario {
    let mut scenario = Scenario::new();
    let time_ms = time_ms(scenario.time_ms());
    produce_records(
        &mut scenario,
        Produce {
            timestamp_ms: time_ms,
            ..Produce::default()
        },
    );
    Consumer::join(&mut scenario, 1)
        .fetch_committed_offset(None)
        .fetch_with_log_start(start, start, Vec::new(), 1);
    scenario
}

#[test]
fn records_with_old_timestamps_are_deleted_unread() {
    let scene = |time_ms: fn(i64) -> i64, start| reported_rules(&produce_then_start_at(time_ms, start));
    assert_eq!(scene(|now| now / 1000, 1), ["old_timestamps"]);
    assert_eq!(scene(|now| now / 1000, 0), ["(old_timestamps)"]);
    assert_eq!(scene(|now| now, 1), ["(records_missed)"]);
    assert_eq!(scene(|now| now / 2, 0), NOTHING);
}

#[test]
fn rejected_records_do_not_count_as_produced() {
    let mut scenario = Scenario::new();
    for error in [0, 6, 6, 0] {
        produce_records(
            &mut scenario,
            Produce {
                error,
                ..Produce::default()
            },
        );
    }
    let report = report(&scenario);
    assert_eq!(
        (
            report.capture.records_produced,
            &*first_cell(&scenario, "topics", "Records produced")
        ),
        (Some(2), "2")
    );
}

#[test]
fn a_timeout_names_each_server_on_which_it_happens() {
    const TIMED_OUT: i16 = 7;
    let mut scenario = Scenario::new();
    for leader in [CONTROLLER, CONTROLLER_2].repeat(15) {
        let produce = Produce {
            error: TIMED_OUT,
            ..Produce::default()
        };
        produce_to(&mut scenario, leader, produce);
        scenario.pause(1000);
    }
    let report = report(&scenario);
    let text = verbose(&report);
    assert_eq!(report.tables["servers"].len(), 2);
    for server in &report.tables["servers"] {
        assert!(
            text.contains(&format!("the request timed out on {}", server["address"])),
            "{text}"
        );
    }
}

#[test]
fn a_retry_is_only_a_duplicate_without_a_producer_id() {
    let rules = |batch: Vec<u8>| {
        let partition = PartitionProduceData::default().with_records(Some(batch.into()));
        let topic = TopicProduceData::default()
            .with_name(orders())
            .with_partition_data(vec![partition]);
        let request = ProduceRequest::default().with_acks(-1).with_topic_data(vec![topic]);
        let mut scenario = Scenario::new();
        for _ in 0..2 {
            let connection = scenario.connect(HOST_2);
            scenario.request(connection, 9, &request);
            scenario.pause(1000);
            scenario.close(connection, Side::B);
        }
        reported_rules(&scenario).concat()
    };
    let batch = batch_at_time(1_700_000_000_000, 0, 0, 1, &record(0, b"text"));
    assert!(rules(batch.clone()).contains("retry_without_idempotence"));
    assert!(!rules(of_producer(batch, 7)).contains("retry_without_idempotence"));
}
