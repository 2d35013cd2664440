//! Tests that the counts and tables of recordings say nothing false.

use kraft_capture::report_from;
use kraft_report::{Cell, Report, Verdict};
use kraft_testing::frames::frames_in;
use kraft_testing::recordings::{recording, report_of_case, report_of_recording, with_snap_length};

#[test]
fn records_below_the_fetch_offset_are_not_consumed() {
    assert_eq!(report_of_recording("compacted-tail").capture.records_consumed, 0);
}

#[test]
fn the_messages_in_a_compressed_set_are_counted() {
    let capture = report_of_recording("old-format-compressed").capture;
    assert_eq!((capture.records_produced, capture.records_consumed), (Some(50), 50));
}

#[test]
fn a_client_id_has_all_its_users() {
    let report = report_of_case("other-user-logs-in");
    assert_eq!(report.tables["clients"][0]["user"], "alice, bob");
}

#[test]
fn each_reset_of_an_idle_connection_counts_once() {
    let report = report_of_case("clients-idle-connections");
    let rows = &report.tables["failed_connections"];
    assert_eq!(rows.len(), 2);
    assert_eq!(rows[0]["attempts"], 2);
    assert_eq!(rows[1]["attempts"], 1);
}

#[test]
fn each_topic_has_its_own_fetches() {
    let report = report_of_recording("healthy-retry-topics");
    assert_eq!(column(&report, "consumers", "fetches"), ["87", "13", "9"]);
}

#[test]
fn the_round_trip_time_of_a_server_is_not_that_of_one_delayed_ack() {
    let report = report_of_recording("crowd");
    let busiest = &report.tables["servers"][0];
    assert!(
        matches!(busiest["rtt"], Cell::Float(seconds) if seconds < 0.0001),
        "{busiest:?}"
    );
}

#[test]
fn records_that_a_snap_length_hides_are_not_counted_as_zero() {
    let capture = with_snap_length(&frames_in(&recording("healthy-retry-topics")), 128);
    let text = report_from(&capture[..])
        .expect("the capture should be valid")
        .to_string();
    assert!(text.contains("an unknown number of records"), "{text}");
}

#[test]
fn a_consumer_that_fetches_the_same_offset_again_has_no_known_position() {
    let report = report_of_recording("compacted-tail");
    assert_eq!(report.tables["offsets"][0]["position"], Cell::Unknown);
    assert_eq!(report.tables["consumers"][0]["unfetched"], Cell::Unknown);
}

#[test]
fn a_fetch_without_a_response_is_the_last_fetch() {
    let report = report_of_recording("wait-over-read-timeout");
    let consumer = &report.tables["consumers"][0];
    assert!(
        matches!(consumer["last_fetch"], Cell::Float(seconds) if seconds.round() == 64.0),
        "{consumer:?}"
    );
}

#[test]
fn a_group_is_not_called_empty_while_a_join_is_pending() {
    let report = report_of_recording("join-read-timeout");
    let group = &report.tables["groups"][0];
    assert_eq!([&group["state"], &group["members"]], [&Cell::Unknown; 2]);
}

#[test]
fn the_logins_of_brokers_are_no_clients() {
    assert_eq!(report_of_recording("healthy-restart-and-election").capture.clients, 3);
}

#[test]
fn a_long_poll_is_no_latency_if_a_snap_length_hides_its_maximum_wait() {
    let capture = with_snap_length(&frames_in(&recording("healthy-retry-topics")), 128);
    let report = report_from(&capture[..]).expect("the capture should be valid");
    assert_eq!(report.verdict, Verdict::Incomplete, "{report}");
}

#[test]
fn an_inferred_topic_name_is_marked() {
    let report = report_of_case("symptom-hang-in-the-middle");
    assert!(
        report.problems[0]
            .remedy
            .contains("is inferred from the committed offsets"),
        "{report}"
    );
    assert_ne!(report.tables["groups"][0]["lag"].to_string(), "0");
}

fn column(report: &Report, table: &str, key: &str) -> Vec<String> {
    report.tables[table].iter().map(|row| row[key].to_string()).collect()
}
