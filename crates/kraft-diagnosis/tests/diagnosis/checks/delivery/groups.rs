//! Tests `kraft_diagnosis::checks::delivery::groups`.

use kraft_testing::batches::{batch, control_batch, record};
use kraft_testing::consumer::Consumer;
use kraft_testing::recordings::{only_alarm, report_of_recording};
use kraft_testing::reports::{cells, rows};
use kraft_testing::scenario::{CONTROLLER, CONTROLLER_2, HOST_1, Scenario};
use kraft_testing::scenes::progress::{NOTHING, records, report_isr, report_isr_of, reported_rules};

/// The rules of the problems and warnings after a consumer has run `steps`, and its row of the ledger.
fn outcome(steps: impl FnOnce(&mut Consumer)) -> (Vec<String>, String) {
    let mut scenario = Scenario::new();
    steps(&mut Consumer::join(&mut scenario, 1));
    let mut rules = reported_rules(&scenario);
    rules.retain(|rule| !rule.starts_with('('));
    let row = cells(&rows(&scenario, "ledger", |_| true), &["Delivered", "Again", "Skipped"]);
    (rules, row.concat())
}

#[track_caller]
fn assert_healthy(row: &str, steps: impl FnOnce(&mut Consumer)) {
    assert_eq!(outcome(steps), (Vec::new(), row.to_owned()));
}

#[test]
fn an_established_group_that_starts_at_the_end_skips_records() {
    let (rules, row) = outcome(|consumer| {
        consumer
            .fetch_committed_offset(Some(0))
            .consume(0..3)
            .reconnect()
            .rejoin(1);
        consumer
            .fetch_committed_offset(None)
            .seek_to_end()
            .fetch(8, Vec::new(), 8);
    });
    assert_eq!(
        (&rules[..], &*row),
        (&["[offsets_skipped]".to_owned()][..], "3 | 0 | 5")
    );

    assert_eq!(
        only_alarm(&report_of_recording("skips-on-restart")).text.text,
        "Group signups-mail skipped 10 offsets of signups-2: mailer started at the end of the partition, after offsets 0 to 9, \
         because the group had no committed offset there"
    );
}

#[test]
fn a_new_group_may_start_at_the_end() {
    assert_healthy("2 | 0 | 0", |consumer| {
        consumer
            .fetch_committed_offset(None)
            .seek_to_end()
            .fetch(8, Vec::new(), 8)
            .consume(8..10);
    });
    assert_eq!(
        only_alarm(&report_of_recording("sarama-starts-at-end")).rule,
        "waits_at_end"
    );
}

#[test]
fn a_member_outside_the_capture_may_have_read_the_partition() {
    assert_healthy("5 | 0 | 0", |consumer| {
        consumer
            .fetch_committed_offset(Some(0))
            .consume(0..3)
            .rejoin(0)
            .heartbeat_after(3)
            .rejoin(1);
        consumer
            .fetch_committed_offset(Some(8))
            .seek_to_end()
            .fetch(8, Vec::new(), 8)
            .consume(8..10);
    });
}

#[test]
fn a_consumer_may_have_read_the_partition_from_another_broker() {
    assert_healthy("3 | 0 | 0", |consumer| {
        consumer
            .discover_brokers(3)
            .fetch_committed_offset(Some(0))
            .consume(0..3)
            .rejoin(1);
        consumer.fetch_committed_offset(Some(3)).heartbeat_after(10).reconnect();
        consumer.seek_to_end().fetch(8, Vec::new(), 8);
    });
}

#[test]
fn compaction_markers_and_retention_skip_no_record() {
    assert_healthy("3 | 0 | 0", |consumer| {
        let compacted = batch(5, 0, &[record(0, b"kept")]);
        consumer
            .fetch_committed_offset(Some(0))
            .fetch(0, [records(0..1), compacted].concat(), 7);
        consumer
            .fetch(6, control_batch(6, 1, &[0; 6]), 7)
            .fetch_record(7)
            .commit(8);
    });
    assert_healthy("1 | 0 | 0", |consumer| {
        consumer
            .fetch_committed_offset(Some(0))
            .fetch_record(0)
            .commit(1)
            .reconnect()
            .rejoin(1);
        consumer
            .fetch_committed_offset(None)
            .seek_to_end()
            .fetch_with_log_start(8, 8, Vec::new(), 8);
    });
}

#[test]
fn records_may_be_read_again_after_a_rebalance_a_restart_or_a_seek() {
    assert_healthy("6 | 9 | 0", |consumer| {
        consumer
            .fetch_committed_offset(Some(0))
            .fetch(0, records(0..3), 3)
            .rejoin(1);
        consumer
            .fetch_committed_offset(Some(0))
            .fetch(0, records(0..3), 3)
            .reconnect()
            .rejoin(1);
        consumer.fetch_committed_offset(Some(0)).fetch(0, records(0..6), 6);
        consumer.fetch(3, records(3..6), 6).commit(6);
    });
}

/// The alarms if two connections take turns in fetching and committing the same records, the second one at `server`.
fn alarms_of_two_readers(rounds: i64, server: u64) -> Vec<String> {
    let (rules, _) = outcome(|consumer| {
        let connections = [consumer.connection, consumer.scenario.connect_to(HOST_1, server)];
        for offset in 0..rounds {
            for connection in connections {
                consumer.connection = connection;
                consumer.heartbeat_after(1).fetch_record(offset).commit(offset + 1);
            }
        }
    });
    rules
}

#[test]
fn two_consumers_of_a_group_must_not_keep_reading_the_same_offsets() {
    assert_eq!(alarms_of_two_readers(12, CONTROLLER), ["[read_twice]"]);
    assert_eq!(
        alarms_of_two_readers(3, CONTROLLER),
        NOTHING,
        "a former owner may go on briefly"
    );
    assert_eq!(
        alarms_of_two_readers(12, CONTROLLER_2),
        NOTHING,
        "these are the two sides of a proxy"
    );

    let report = report_of_recording("both-assign");
    assert!(only_alarm(&report).text.text.contains("(worker-a and worker-b)"));
}

#[test]
fn the_counts_include_an_earlier_topic_with_the_same_name() {
    assert_healthy("5 | 0 | 0", |consumer| {
        report_isr(consumer.scenario, 0, &[1, 2, 3]);
        consumer.fetch(0, records(0..3), 3).commit(3);
        report_isr_of(consumer.scenario, uuid::Uuid::from_u128(0xabcd), 1, &[1, 2, 3]);
        consumer.fetch(0, records(0..2), 2).commit(2);
    });
}
