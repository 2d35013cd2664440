//! Tests `kraft_diagnosis::checks::request::records`.

use kafka_protocol::messages::TopicName;
use kraft_report::Verdict;
use kraft_testing::batches::{batch, record};
use kraft_testing::recordings::report_of_file;
use kraft_testing::reports::{problem_rules, report};
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::clients::{connect_client, produce, produce_request, produce_response};
use kraft_testing::scenes::progress::{NOTHING, Produce, produce_records, reported_rules};
use kraft_testing::sections::ReportSection::{Problems, Resolved};
use kraft_testing::sections::listed_rules;

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "records_rejected",
        triggers: |scenario| produce_beside_larger_batch(scenario, 10),
        does_not_trigger: |scenario| produce_beside_larger_batch(scenario, 7),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(3),
        text: "A batch from shop is too large for topic orders. Raise max.message.bytes on the topic, or send smaller \
               batches (batch.size, compression.type)",
    },
    Pair {
        rule: "records_rejected",
        triggers: |scenario| produce(scenario, 10, None),
        does_not_trigger: |scenario| produce(scenario, 7, None),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(3),
        text: "A batch of 20000 bytes from shop is too large for topic orders. Raise max.message.bytes on the topic, \
               or send smaller batches (batch.size, compression.type)",
    },
    Pair {
        rule: "records_rejected",
        triggers: |scenario| produce(scenario, 87, Some("Compacted topic cannot accept message without key")),
        does_not_trigger: |scenario| produce(scenario, 0, None),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(3),
        text: "Records from shop for topic orders are rejected: INVALID_RECORD (87). The broker says: Compacted topic \
               cannot accept message without key",
    },
    Pair {
        rule: "not_enough_replicas",
        triggers: |scenario| produce(scenario, 19, None),
        does_not_trigger: |scenario| produce(scenario, 5, None),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(3),
        text: "shop cannot produce to orders-0: it has too few in-sync replicas (ISR). Start the brokers that are down. If none is, min.insync.replicas may exceed the replication factor. Lowering it risks data loss",
    },
];

#[test]
fn a_batch_that_is_accepted_in_the_end_leaves_no_problem() {
    let mut scenario = Scenario::new();
    for error in [10, 19, 19, 19] {
        produce(&mut scenario, error, None);
        scenario.pause(10_000);
    }
    assert_eq!(problem_rules(&scenario), ["records_rejected", "not_enough_replicas"]);
    produce(&mut scenario, 0, None);
    assert_eq!(problem_rules(&scenario), [""; 0]);
}

#[test]
fn a_rejection_is_only_resolved_if_the_same_record_is_accepted() {
    const MESSAGE_TOO_LARGE: i16 = 10;
    const NOT_ENOUGH_REPLICAS: i16 = 19;
    // A record with the same timestamp is a retry.
    let accepted_after = |error, later_value| {
        let mut scenario = Scenario::new();
        let now = scenario.time_ms();
        for (error, timestamp_ms, value) in [(error, now, "a"), (0, now + 1, later_value)] {
            produce_records(
                &mut scenario,
                Produce {
                    timestamp_ms,
                    value: Some(value),
                    error,
                    ..Produce::default()
                },
            );
            scenario.pause(1000);
        }
        scenario
    };
    for (later_value, section) in [("a", Resolved), ("b", Problems)] {
        let report = report(&accepted_after(MESSAGE_TOO_LARGE, later_value));
        assert_eq!(listed_rules(&report), [(section, "records_rejected")]);
    }
    assert_eq!(
        reported_rules(&accepted_after(NOT_ENOUGH_REPLICAS, "b")),
        NOTHING,
        "the producer may still retry"
    );
}

#[test]
fn a_batch_that_the_producer_splits_and_sends_again_is_not_lost() {
    let report = report_of_file("healthy-batches-split.pcap");
    assert_eq!(
        (report.verdict, &*report.resolved[0].rule),
        (Verdict::Ok, "request_failed")
    );
}

/// Produces a small batch to `orders`, which gets `error`, in the same request as a large batch for another topic.
fn produce_beside_larger_batch(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "shop");
    let mut request = produce_request();
    let mut small = request.topic_data[0].clone();
    small.partition_data[0].records = Some(batch(0, 0, &[record(0, b"text")]).into());
    request.topic_data[0].name = TopicName("images".into());
    request.topic_data.push(small);
    scenario.request(connection, 9, &request);
    scenario.respond(connection, &produce_response(error, None));
}
