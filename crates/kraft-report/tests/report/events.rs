//! Tests `kraft_report::events`.

use kraft_report::Importance;
use kraft_testing::batches::{fence, unfence};
use kraft_testing::recordings::report_of_recording;
use kraft_testing::reports::{report, timeline};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::broker::{exchange_heartbeat, fetch_records, register_broker};
use kraft_testing::scenes::clients::produce;
use kraft_testing::scenes::messages::{heartbeat, registration, unfenced};
use kraft_testing::scenes::progress::NOTHING;

#[test]
fn the_records_of_one_frame_are_listed_in_their_order() {
    let mut scenario = Scenario::new();
    let broker = register_broker(&mut scenario, &registration(1), 7);
    exchange_heartbeat(&mut scenario, broker, &heartbeat(1, 7), &unfenced());
    let reader = scenario.connect(HOST_1);
    let records = [fence(1, 7), fence(1, 7), unfence(1, 7), fence(1, 7), unfence(1, 7)];
    fetch_records(&mut scenario, reader, 1000, &records);

    let events = report(&scenario).events;
    let frame_with_records = scenario.messages.len() as u32 - 2;
    let unfencings: Vec<bool> = events
        .iter()
        .filter(|event| event.frame == frame_with_records && event.text.contains("fenced"))
        .map(|event| event.text.starts_with("Broker 1 was unfenced"))
        .collect();
    assert_eq!(unfencings, [false, false, true, false, true]);
}

#[test]
fn the_timeline_shows_how_long_a_moved_partition_was_unavailable_unless_that_was_brief() {
    let events_with_pause = |millis| {
        let mut scenario = Scenario::new();
        for error in [6, 6, 6, 0, 0] {
            produce(&mut scenario, error, None);
            scenario.pause(millis);
        }
        timeline(&scenario)
    };
    assert_eq!(events_with_pause(60), NOTHING);
    assert_eq!(
        events_with_pause(3000)[1..],
        ["shop can use partition orders-0, 9 s after the first error"]
    );
}

#[test]
fn replayed_metadata_is_not_in_the_timeline() {
    let report = report_of_recording("healthy-voter-added");
    let events: Vec<_> = report.events.iter().map(|event| event.text.to_string()).collect();
    assert_eq!(
        events,
        [
            "Node 2 started fetching the metadata log at offset 0",
            "Node 1 is the quorum leader in epoch 1",
            "The voter set changed to 1, 2"
        ]
    );
}

#[test]
fn the_timeline_counts_responses_and_not_their_partitions() {
    let report = report_of_recording("acl-stops-replication");
    let denied = report
        .events
        .iter()
        .filter(|event| event.text.to_string().contains("ClusterAction"));
    assert_eq!(denied.map(|event| event.count).collect::<Vec<_>>(), [58, 58]);
}

#[test]
fn a_second_fencing_is_routine() {
    let mut scenario = Scenario::new();
    let broker = register_broker(&mut scenario, &registration(1), 7);
    exchange_heartbeat(&mut scenario, broker, &heartbeat(1, 7), &unfenced());
    let reader = scenario.connect(HOST_1);
    fetch_records(
        &mut scenario,
        reader,
        1000,
        &[fence(1, 7), fence(1, 7), unfence(1, 7), fence(1, 7)],
    );

    let events = report(&scenario).events;
    let fencings = events.iter().filter(|event| event.text.contains(" fenced"));
    let ranks: Vec<_> = fencings.map(|event| event.importance).collect();
    assert_eq!(ranks, [Importance::Fencing, Importance::Routine, Importance::Fencing]);
}
