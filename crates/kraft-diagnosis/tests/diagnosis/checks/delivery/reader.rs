//! Tests `kraft_diagnosis::checks::delivery::reader`.

use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use kraft_testing::batches::control_batch;
use kraft_testing::consumer::Consumer;
use kraft_testing::recordings::report_of_recording;
use kraft_testing::reports::{first_cell, verbose};
use kraft_testing::scenario::{HOST_2, Scenario};
use kraft_testing::scenes::progress::{NOTHING, TOPIC_ID, of_producer, records, reported_rules, rules_after};

#[test]
fn a_consumer_that_goes_back_is_only_reported_if_most_records_come_again() {
    let rules = |step: i64| {
        rules_after(|consumer| {
            consumer.repeat(20, 2, |consumer, round| {
                let offset = round * step;
                consumer.fetch(offset, records(offset..offset + 10), offset + 10)
            })
        })
    };
    assert_eq!(rules(1), ["[records_refetched]"]);
    assert_eq!(rules(9), NOTHING);
}

/// A consumer gets the offsets 0 to 4, and goes on at `next`.
pub(super) fn fetch_five_then(next: i64) -> Scenario {
    let mut scenario = Scenario::new();
    Consumer::join(&mut scenario, 1)
        .fetch(0, records(0..5), 12)
        .fetch(next, records(next..12), 12);
    scenario
}

#[test]
fn the_offsets_that_a_consumer_jumps_over_are_counted() {
    let skipped = |next: i64| {
        let scenario = fetch_five_then(next);
        (first_cell(&scenario, "consumers", "Skipped"), reported_rules(&scenario))
    };
    assert_eq!(skipped(9), ("4".to_owned(), vec!["[offsets_skipped]".to_owned()]));
    assert_eq!(skipped(5), ("0".to_owned(), Vec::new()));
}

#[test]
fn only_aborted_records_that_are_read_uncommitted_are_reported() {
    const ABORT: i16 = 0;
    const COMMIT: i16 = 1;
    let rules = |marker, is_read_committed| {
        let batches = [records(0..3), control_batch(3, marker, &[0; 6])].map(|batch| of_producer(batch, 7));
        rules_after(|consumer| {
            consumer.is_read_committed = is_read_committed;
            consumer.fetch(0, batches.concat(), 4)
        })
    };
    assert_eq!(rules(ABORT, false), ["[reads_uncommitted]"]);
    assert_eq!(rules(ABORT, true), NOTHING);
    assert_eq!(rules(COMMIT, false), NOTHING);
}

#[test]
fn a_reader_that_gets_no_whole_batch_is_not_seen_working() {
    let text = verbose(&report_of_recording("fetch-no-whole-batch"));
    assert!(
        text.contains("No producer, consumer, broker or quorum was last seen working"),
        "{text}"
    );
}

#[test]
fn a_session_that_may_wait_for_a_transaction_is_not_stalled() {
    let is_stalled = |high_watermark| {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_2);
        for epoch in 5..15 {
            let request = FetchRequest::default().with_isolation_level(1).with_session_id(7);
            scenario.request(connection, 13, &request.with_session_epoch(epoch));
            let partition = PartitionData::default()
                .with_last_stable_offset(64)
                .with_high_watermark(high_watermark);
            let topic = FetchableTopicResponse::default()
                .with_topic_id(TOPIC_ID)
                .with_partitions(vec![partition]);
            scenario.respond(
                connection,
                &FetchResponse::default().with_session_id(7).with_responses(vec![topic]),
            );
            scenario.pause(5000);
        }
        reported_rules(&scenario)
            .iter()
            .any(|rule| rule.contains("fetch_stalled"))
    };
    assert_eq!([64, 94].map(is_stalled), [true, false]);
}
