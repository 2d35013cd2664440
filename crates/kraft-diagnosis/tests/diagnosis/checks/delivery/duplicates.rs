//! Tests `kraft_diagnosis::checks::delivery::duplicates`, and when the ledger counts a record as duplicated.

use kraft_testing::recordings::{only_alarm, report_of_recording};
use kraft_testing::reports::report;
use kraft_testing::scenario::{CONTROLLER, CONTROLLER_2};
use kraft_testing::scenes::ledger::{NOT_LEADER, Shop, TIMED_OUT};

#[test]
fn a_retry_after_an_append_is_a_duplicate() {
    let mut shop = Shop::running();
    shop.send(1, &["a", "b"]).reject(TIMED_OUT);
    shop.pause(100).send(1, &["a", "b"]).acknowledge(12).go_on(14);
    let report = report(&shop.scenario);
    assert_eq!(shop.alarms(), ["[retry_without_idempotence]"]);
    assert!(only_alarm(&report).text.text.contains("sent 2 records to orders-0"));
}

#[test]
fn a_retry_that_gets_the_next_offset_is_the_only_copy() {
    let mut shop = Shop::running();
    shop.send(1, &["a"]).reject(TIMED_OUT);
    shop.pause(100).send(1, &["a"]).acknowledge(10);
    shop.go_on(11).assert_healthy("7 sent");
}

#[test]
fn an_acknowledged_record_with_its_timestamp_in_a_later_request_is_a_duplicate() {
    let mut shop = Shop::running();
    shop.send(1, &["a", "b"]).acknowledge(10);
    shop.pause(5000).send(1, &["a", "b"]).acknowledge(12);
    assert_eq!(shop.counts(), "3 sent, 2 duplicated");
    assert_eq!(
        only_alarm(&report(&shop.scenario)).text.text,
        "Client shop sent 2 records to orders-0 (among offsets 10 to 13) again after the acknowledgment, \
         so they are written twice"
    );
}

#[test]
fn a_buffer_that_is_sent_again_and_again_counts_each_record_once() {
    let report = report_of_recording("written-again");
    let mut entries = report.problems[0].with_related();
    let entry = entries
        .find(|entry| entry.rule == "records_duplicated")
        .expect("it is reported");
    assert!(entry.text.text.contains("10 records"), "{entry}");
    assert!(entry.text.text.ends_with("with 140 offsets too many"), "{entry}");
}

#[test]
fn an_idempotent_retry_gets_its_first_offset() {
    for is_first_answered in [false, true] {
        let mut shop = Shop::running();
        shop.sequence = Some(0);
        shop.send(1, &["a", "b"]);
        if is_first_answered {
            shop.acknowledge(10);
        }
        shop.time_out().send(1, &["a", "b"]).acknowledge(10);
        shop.go_on(12).assert_healthy("8 sent");
    }
}

#[test]
fn equal_records_in_one_millisecond_are_different_records() {
    let mut shop = Shop::running();
    shop.send(1, &["a", "a"])
        .acknowledge(10)
        .send(1, &["a"])
        .acknowledge(12);
    shop.assert_healthy("4 sent");

    let mut backlog = Shop::running();
    backlog.send(1, &["a", "b"]).acknowledge(10);
    backlog.pause(2000).send(1, &["c", "a", "d"]).acknowledge(12);
    backlog.assert_healthy("6 sent");
}

#[test]
fn equal_heartbeats_are_different_records_however_slow_the_broker() {
    for latency in [0, 700] {
        let mut shop = Shop::running();
        for beat in 1..=10 {
            shop.send(beat * 2000, &["alive"]).pause(latency).acknowledge(9 + beat);
            shop.pause(2000 - latency);
        }
        shop.assert_healthy("11 sent");
    }
}

#[test]
fn a_probe_may_send_the_same_bytes_each_time() {
    let mut shop = Shop::default();
    for offset in 0..10 {
        shop.send(0, &["ping"]).acknowledge(offset).pause(5000);
    }
    shop.assert_healthy("10 sent");
}

#[test]
fn equal_content_after_a_late_acknowledgment_proves_no_duplicate() {
    let mut shop = Shop::running();
    shop.send(1, &["a"]).pause(1500).acknowledge(10);
    shop.pause(300).send(1801, &["a"]).acknowledge(11);
    shop.assert_healthy("2 sent, 1 maybe duplicated");
}

#[test]
fn a_copy_by_another_client_or_into_another_cluster_is_no_duplicate() {
    let mut mirrored = Shop::running();
    mirrored.send(1, &["a"]).acknowledge(10).pause(3000);
    mirrored.client_id = "mirror";
    mirrored.connect_to(CONTROLLER).send(1, &["a"]).acknowledge(11);
    mirrored.assert_healthy("3 sent");

    let mut twice = Shop::running();
    twice.send(1, &["a"]).acknowledge(10).pause(3000);
    twice.connect_to(CONTROLLER_2).send(1, &["a"]).acknowledge(700);
    twice.assert_healthy("3 sent");
}

#[test]
fn a_transaction_is_sent_again_after_its_abort() {
    let mut shop = Shop::running();
    shop.transactional_id = Some("pay");
    shop.sequence = Some(0);
    shop.send(1, &["a"]).acknowledge(10).pause(3000);
    shop.sequence = Some(1);
    shop.send(1, &["a"]).acknowledge(12).assert_healthy("3 sent");
}

#[test]
fn the_same_data_may_be_written_to_a_topic_that_is_created_again() {
    let mut shop = Shop::default();
    for _ in 0..2 {
        shop.send(1, &["a", "b"]).acknowledge(0).send(2, &["c"]).acknowledge(2);
        shop.pause(400_000);
    }
    shop.assert_healthy("6 sent");
}

#[test]
fn copies_at_a_leader_that_is_then_replaced_may_be_gone() {
    let mut shop = Shop::running();
    shop.acks = 1;
    shop.discover(3).send(1, &["a"]).acknowledge(10);
    shop.pause(2000).send(1, &["a"]).acknowledge(11);
    shop.send(2001, &["b"]).reject(NOT_LEADER);
    assert_eq!(shop.counts(), "3 sent, 1 unknown, 1 maybe duplicated");
}
