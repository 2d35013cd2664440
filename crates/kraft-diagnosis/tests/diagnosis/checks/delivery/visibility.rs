//! Tests `kraft_diagnosis::checks::delivery::visibility`.

use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use kraft_testing::consumer::Consumer;
use kraft_testing::recordings::{only_alarm, report_of_recording};
use kraft_testing::scenario::{CONTROLLER, CONTROLLER_2, HOST_1};
use kraft_testing::scenes::clients::connect_client;
use kraft_testing::scenes::ledger::Shop;
use kraft_testing::scenes::progress::NOTHING;

/// The alarms if a record is acknowledged at offset 10, and `server` still has the high watermark 10 after some seconds.
fn alarms_after(seconds: i64, server: u64) -> Vec<String> {
    let mut shop = Shop::running();
    shop.acks = 1;
    shop.send(1, &["a"]).acknowledge(10).pause(seconds * 1000);
    let mut consumer = Consumer::join(&mut shop.scenario, 1);
    consumer.connection = consumer.scenario.connect_to(HOST_1, server);
    consumer.fetch(10, Vec::new(), 10);
    shop.alarms()
}

#[test]
fn an_acknowledged_record_passes_the_high_watermark_within_20_seconds() {
    assert_eq!(alarms_after(19, CONTROLLER), NOTHING);
    assert_eq!(alarms_after(21, CONTROLLER), ["records_not_visible"]);
}

#[test]
fn the_high_watermark_of_a_follower_may_lag() {
    assert_eq!(alarms_after(21, CONTROLLER_2), NOTHING);
}

#[test]
fn a_capture_at_the_producer_shows_no_delivery() {
    let mut shop = Shop::running();
    shop.acks = 1;
    shop.go_on(10).go_on(15).assert_healthy("11 sent");
}

#[test]
fn the_entry_has_the_count_the_partition_and_the_offsets() {
    assert_eq!(
        only_alarm(&report_of_recording("below-min-isr")).text.text,
        "Consumers could not see 132 acknowledged records in readings-1 for up to 87 s: the leader had acknowledged offsets \
         23 to 154 to client meter, but the high watermark stayed at 23"
    );
}

#[test]
fn a_milder_fault_that_keeps_records_invisible_is_in_their_entry() {
    let mut shop = Shop::running();
    shop.acks = 1;
    shop.send(1, &["a"]).acknowledge(10);
    let waiting = connect_client(&mut shop.scenario, "other");
    shop.scenario.request(waiting, 9, &MetadataRequest::default());
    shop.pause(25_000);
    Consumer::join(&mut shop.scenario, 1).fetch(10, Vec::new(), 10);
    shop.scenario.client_id = "other";
    shop.scenario.respond(waiting, &MetadataResponse::default());
    for _ in 0..30 {
        shop.pause(1000)
            .scenario
            .request(waiting, 9, &MetadataRequest::default());
        shop.scenario.respond(waiting, &MetadataResponse::default());
    }

    let report = shop.report();
    let entry = only_alarm(&report);
    assert_eq!(&*entry.rule, "records_not_visible", "{report}");
    let related = Vec::from_iter(entry.related.iter().map(|it| (&*it.rule, it.culprit)));
    assert_eq!(related, [("slow_responses", true)]);
    assert!(report.to_string().contains("are slow"), "{report}");
}
