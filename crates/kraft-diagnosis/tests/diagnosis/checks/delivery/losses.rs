//! Tests `kraft_diagnosis::checks::delivery::losses`, and when the ledger counts a record as lost or as unknown.

use kraft_capture::report_from;
use kraft_report::Verdict;
use kraft_testing::batches::{batch_at_time, legacy_message, record};
use kraft_testing::consumer::Consumer;
use kraft_testing::recordings::{only_alarm, read_capture, report_of_recording};
use kraft_testing::reports::report;
use kraft_testing::scenario::{CONTROLLER, CONTROLLER_2};
use kraft_testing::scenes::ledger::{NOT_LEADER, Shop, TIMED_OUT, TOO_FEW_REPLICAS};
use kraft_testing::wire::with_size_prefix;

/// A record gets no response. The next one gets this offset, where 10 would have been its own.
pub(super) fn unanswered_before(offset: i64) -> Shop {
    let mut shop = Shop::running();
    shop.send(1, &["a"]).time_out().go_on(offset);
    shop
}

#[test]
fn the_next_offset_decides_an_unanswered_record() {
    let lost = unanswered_before(10);
    assert_eq!(lost.alarms(), ["records_lost"]);
    assert_eq!(lost.counts(), "7 sent, 1 lost");
    assert_eq!(
        only_alarm(&report(&lost.scenario)).text.text,
        "Client shop has lost 1 record for topic orders: there was no response, later offsets show no append, and \
         the capture shows no retry. The loss is in orders-0"
    );
}

#[test]
fn a_record_may_only_be_lost_if_other_producers_may_have_the_offsets() {
    let shop = unanswered_before(20);
    assert_eq!(shop.alarms(), ["[records_unconfirmed]"]);
    assert_eq!(shop.counts(), "7 sent, 1 unknown");
}

#[test]
fn a_timeout_in_the_broker_says_that_the_producer_was_told() {
    let mut shop = Shop::running();
    shop.send(1, &["a"]).reject(TIMED_OUT).go_on(20);
    let report = report(&shop.scenario);
    let entry = only_alarm(&report);
    assert_eq!(
        (report.verdict, &*entry.rule),
        (Verdict::Warnings, "records_unconfirmed")
    );
    assert!(
        entry.text.text.ends_with("the application may have handled it"),
        "{entry}"
    );
}

#[test]
fn a_fetch_shows_that_a_record_is_written_although_its_bytes_differ() {
    const LOG_APPEND_TIME: i16 = 1 << 3;
    const ZSTD: i16 = 4;

    let plain = record(0, b"a");
    let compressed = zstd::encode_all(&plain[..], 0).expect("compression should work in memory");
    let sent_at = Shop::default().scenario.time_ms() + 1;
    let restamped = batch_at_time(sent_at + 500, 10, LOG_APPEND_TIME, 1, &plain);
    let recompressed = batch_at_time(sent_at, 10, ZSTD, 1, &compressed);
    for fetched in [restamped, recompressed] {
        let mut shop = Shop::running();
        shop.send(1, &["a"]).reject(TIMED_OUT);
        Consumer::join(&mut shop.scenario, 1).fetch(10, fetched, 11).commit(11);
        shop.go_on(20).assert_healthy("7 sent");
    }
}

#[test]
fn a_fetch_in_the_current_format_shows_that_a_message_of_an_old_one_is_written() {
    const CREATED_AT: i64 = 1_600_000_000_000;

    let without_key = |magic: u8| {
        let timestamp = CREATED_AT.to_be_bytes();
        let timestamp = &timestamp[..8 * usize::from(magic)];
        let checked = [&[magic, 0], timestamp, &[0xff; 4], &with_size_prefix(b"a")].concat();
        let message = [&crc32fast::hash(&checked).to_be_bytes()[..], &checked].concat();
        [vec![0; 8], with_size_prefix(message)].concat()
    };
    for (magic, timestamp) in [(0, -1), (1, CREATED_AT)] {
        let counts_after = |value: &[u8]| {
            let mut shop = Shop::running();
            shop.send_bytes(without_key(magic)).reject(TIMED_OUT);
            let converted = batch_at_time(timestamp, 10, 0, 1, &record(0, value));
            Consumer::join(&mut shop.scenario, 1)
                .fetch(10, converted, 11)
                .commit(11);
            shop.go_on(20).counts()
        };
        assert_eq!(counts_after(b"a"), "7 sent", "format {magic}");
        assert_eq!(counts_after(b"b"), "7 sent, 1 unknown", "format {magic}");
    }
}

#[test]
fn a_message_of_format_1_is_recognized_when_it_is_sent_again() {
    let message = legacy_message(0, b"key", b"a");
    let mut shop = Shop::running();
    shop.send_bytes(message.clone()).reject(TOO_FEW_REPLICAS);
    shop.pause(100).send_bytes(message).acknowledge(10).go_on(11);
    assert_eq!(shop.counts(), "7 sent");
}

#[test]
fn all_attempts_are_one_record_whatever_their_partition_and_timestamp() {
    let mut shop = Shop::running();
    shop.send(1, &["a", "b"]).reject(TOO_FEW_REPLICAS);
    shop.pause(100).send(101, &["b"]).reject(TOO_FEW_REPLICAS);
    shop.partition = 1;
    shop.pause(100).send(201, &["b", "c", "a"]).acknowledge(0);
    shop.partition = 0;
    shop.go_on(10).assert_healthy("9 sent");
}

/// A producer that has had the same content acknowledged twice, up to offset 11.
fn ticking() -> Shop {
    let mut shop = Shop::running();
    shop.send(1000, &["tick"]).acknowledge(10).pause(1000);
    shop.send(2000, &["tick"]).acknowledge(11).pause(1000);
    shop
}

#[test]
fn content_that_a_producer_repeats_leaves_failed_records_unknown() {
    const NOT_AUTHORIZED: i16 = 29;

    for error in [TOO_FEW_REPLICAS, NOT_AUTHORIZED] {
        let mut shop = ticking();
        for created in [3000, 4000, 5000] {
            shop.send(created, &["tick"]).reject(error).pause(1000);
        }
        shop.send(6000, &["tick"]).acknowledge(12).go_on(13);
        shop.assert_healthy("12 sent, 3 unknown");
    }
}

#[test]
fn one_equal_record_cannot_be_the_retry_of_two() {
    let mut shop = ticking();
    shop.send(3000, &["tick", "tick"]).reject(TOO_FEW_REPLICAS).pause(1000);
    shop.send(4000, &["tick"]).acknowledge(12).go_on(13);
    assert_eq!(shop.counts(), "11 sent, 1 lost, 1 unknown");
}

#[test]
fn a_timestamp_or_a_sequence_number_shows_the_retry_of_repeated_content() {
    let mut shop = ticking();
    shop.send(3000, &["tick"]).reject(TOO_FEW_REPLICAS).pause(100);
    shop.partition = 1;
    shop.send(3100, &["tick"]).acknowledge(0).pause(100);
    shop.partition = 0;
    shop.send(3000, &["tick"]).acknowledge(12).go_on(13);
    shop.assert_healthy("10 sent");

    let mut idempotent = ticking();
    idempotent.sequence = Some(0);
    idempotent.send(3000, &["tick"]).reject(TOO_FEW_REPLICAS).pause(100);
    idempotent.send(3100, &["tick"]).acknowledge(12).go_on(13);
    idempotent.assert_healthy("9 sent");
}

#[test]
fn equal_content_from_another_client_is_no_retry() {
    let mut shop = Shop::running();
    shop.send(1, &["a"]).reject(TOO_FEW_REPLICAS);
    shop.client_id = "other";
    shop.connect_to(CONTROLLER).send(1, &["a"]).acknowledge(10);
    shop.client_id = "shop";
    shop.connect_to(CONTROLLER).go_on(11);
    assert_eq!(shop.counts(), "8 sent, 1 lost");
}

#[test]
fn a_retry_may_have_gone_to_a_broker_outside_the_capture() {
    let mut shop = Shop::running();
    shop.discover(3).send(1, &["a"]).reject(NOT_LEADER);
    shop.pause(40_000).go_on(50).assert_healthy("7 sent, 1 unknown");
}

#[test]
fn a_producer_that_goes_on_at_the_new_leader_has_lost_the_records() {
    let mut shop = Shop::running();
    shop.discover(2).send(1, &["a"]).reject(NOT_LEADER);
    shop.connect_to(CONTROLLER_2).go_on(10);
    assert_eq!(shop.alarms(), ["requests_retried"]);
    assert_eq!(shop.counts(), "7 sent, 1 lost");
}

#[test]
fn steps_that_the_capture_cannot_show_change_no_verdict() {
    Shop::running().send(1, &["a", "b"]).assert_healthy("3 sent, 2 unknown");

    let mut shop = Shop::running();
    shop.acks = 0;
    for second in 0..30 {
        shop.pause(1000).send(second * 1000, &[&second.to_string()]);
    }
    shop.assert_healthy("31 sent, 30 unknown");
}

#[test]
fn the_records_of_a_failed_transaction_are_not_lost() {
    let mut shop = Shop::running();
    shop.transactional_id = Some("pay");
    shop.sequence = Some(0);
    shop.send(1, &["a"]).reject(TOO_FEW_REPLICAS);
    shop.go_on(11).assert_healthy("7 sent, 1 unknown");
}

#[test]
fn different_records_with_one_sequence_number_are_lost() {
    let report = report_of_recording("one-sequence-number");
    let entry = only_alarm(&report);
    assert_eq!((report.verdict, &*entry.rule), (Verdict::Problems, "records_lost"));
    assert!(entry.text.text.contains("acknowledged 33 records"), "{entry}");
}

#[test]
fn recorded_losses_have_their_true_counts() {
    let expected = [
        ("not-sent-again", 18),
        ("retries-used-up", 7),
        ("lost-in-one-second", 8),
        ("offsets-reused", 19),
    ];
    for (name, lost) in expected {
        let report = report_of_recording(name);
        assert_eq!(report.capture.ledger.map(|total| total.lost), Some(lost), "{name}");
        assert!(report.problems[0].to_string().contains(&lost.to_string()), "{name}");
    }
    assert_eq!(report_of_recording("split-for-segment").verdict, Verdict::Ok);
}

#[test]
fn an_outcome_stays_when_its_batch_leaves_the_window() {
    let mut shop = unanswered_before(10);
    shop.send(30_000, &["twice"]).acknowledge(15);
    shop.pause(2000).send(30_000, &["twice"]).acknowledge(16);
    let count = kraft_protocol::util::limits::REMEMBERED_RECORDS as i64 + 100_000;
    let values = vec!["v"; 50_000];
    for first in (0..count).step_by(values.len()) {
        shop.send(40_000 + first, &values).acknowledge(17 + first);
    }
    assert_eq!(shop.counts(), format!("{} sent, 1 lost, 1 duplicated", count + 8));
}

#[test]
fn filler_that_takes_the_offset_of_other_filler_proves_a_loss() {
    let mut shop = Shop::running();
    shop.send(1, &["***"]).acknowledge(10).pause(3000);
    shop.send(3001, &["***"]).acknowledge(10);
    assert_eq!(
        (shop.alarms(), &*shop.counts()),
        (vec!["log_truncated".to_owned()], "3 sent, 1 lost")
    );
}

#[test]
fn unanswered_filler_may_have_been_sent_again_by_the_application() {
    let counts_before = |value| {
        let mut shop = Shop::running();
        shop.send(1, &["*"])
            .reject(TOO_FEW_REPLICAS)
            .send(1, &["*"])
            .acknowledge(10);
        shop.send(2, &["***"]).time_out().send(3002, &[value]).acknowledge(11);
        shop.go_on(12).counts()
    };
    assert_eq!(counts_before("***"), "9 sent, 1 unknown");
    assert_eq!(counts_before("*****"), "9 sent, 1 lost");
}

#[test]
fn a_prompt_retry_at_another_broker_is_recognized_without_the_close() {
    let path = "tests/captures/retry-after-unseen-close.pcap.zst";
    let report = report_from(&read_capture(path)[..]).expect("the capture should be valid");
    let total = report.capture.ledger.expect("the report has no filter");
    assert!(total.sent > 10);
    assert_eq!(
        (report.verdict, total.acknowledged),
        (Verdict::Ok, total.sent),
        "{report}"
    );
}

#[test]
fn a_late_copy_of_an_acknowledged_batch_is_not_lost_however_common_its_content() {
    let mut shop = Shop::running();
    shop.send(1, &["same"]).acknowledge(10).pause(2000);
    shop.send(2001, &["same"]).acknowledge(11).pause(2000);
    shop.send(1, &["same"]).time_out().go_on(12).assert_healthy("8 sent");
}
