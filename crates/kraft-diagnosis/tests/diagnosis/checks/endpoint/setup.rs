//! Tests `kraft_diagnosis::checks::endpoint::setup`, and the counts of its failures. `checks/grid.rs` has the common ones.

use std::time::Duration;

use kraft_report::{Report, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::encrypted::client_hello;
use kraft_testing::frames::frames_in;
use kraft_testing::recordings::{only_alarm, recording, report_of_frames, report_of_recording, report_of_written};
use kraft_testing::sections::ReportSection::{Notes, Problems, Warnings};
use kraft_testing::sections::listed_rules;

/// Checks the attempts in each row of the failed connections.
#[track_caller]
fn assert_attempts(report: &Report, expected: [i64; 2]) {
    let rows = &report.tables["failed_connections"];
    assert_eq!(rows.len(), expected.len(), "{report}");
    for (row, attempts) in rows.iter().zip(expected) {
        assert_eq!(row["attempts"], attempts, "{report}");
    }
}

#[test]
fn a_proxy_without_a_broker_has_all_its_closes_and_refusals() {
    let report = report_of_recording("proxy-without-broker");
    assert_eq!(
        listed_rules(&report),
        [(Problems, "closed_without_response"), (Warnings, "cannot_connect")]
    );
    assert_attempts(&report, [51, 51]);
}

#[test]
fn silent_voters_are_a_problem_and_retransmissions_are_no_attempts() {
    let report = report_of_recording("voters-unreachable");
    let unreachable = (Problems, "controller_unreachable");
    assert_eq!(
        listed_rules(&report),
        [unreachable, unreachable, (Notes, "port_assumed")]
    );
    assert_attempts(&report, [4, 4]);
}

#[test]
fn a_name_that_a_local_resolver_forwards_has_one_note() {
    let report = report_of_recording("voter-names-unknown");
    let names: Vec<_> = report
        .notes
        .iter()
        .map(|note| note.component.name.to_string())
        .collect();
    assert_eq!(names, ["10.81.35.10 to kafka-1", "10.81.35.10 to kafka-2"]);
}

#[test]
fn neither_a_mapped_port_nor_that_of_prometheus_is_taken_for_a_controller() {
    for (port, interval_ms) in [(32_898, 500), (9090, 5000)] {
        let mut writer = CaptureWriter::new();
        for client in 40_000..40_020 {
            writer.refuse(client, port);
            writer.pause(Duration::from_millis(interval_ms));
        }
        let report = report_of_written(writer);
        assert_eq!(listed_rules(&report), [(Notes, "cannot_connect")]);
        assert!(report.notes[0].text.contains("20 times"), "{report}");
    }
}

#[test]
fn one_close_is_only_a_problem_for_a_client_of_kafka_on_its_port() {
    let verdict = |port, first_bytes: &[u8]| {
        let mut writer = CaptureWriter::new();
        let mut connection = writer.open(40_000, port);
        writer.send(&mut connection, End::Client, first_bytes);
        writer.close(&connection, End::Server);
        report_of_written(writer).verdict
    };
    assert_eq!(verdict(9092, &client_hello(None)), Verdict::Problems);
    assert_eq!(verdict(19_092, &client_hello(None)), Verdict::NoKafka);
    assert_eq!(verdict(9092, &client_hello(Some("h2"))), Verdict::NoKafka);
    assert_eq!(verdict(9092, b"GET /metrics HTTP/1.1\r\n\r\n"), Verdict::NoKafka);
}

#[test]
fn a_client_hello_that_still_waits_at_the_end_is_reported() {
    let report_after = |seconds| {
        let mut writer = CaptureWriter::new();
        let mut connection = writer.open(40_000, 9096);
        writer.send(&mut connection, End::Client, &client_hello(None));
        writer.pause(Duration::from_secs(seconds));
        writer.open(40_001, 80);
        report_of_written(writer)
    };
    assert_eq!(listed_rules(&report_after(3)), []);
    assert_eq!(
        listed_rules(&report_after(15)),
        [(Problems, "no_first_response"), (Notes, "port_assumed")]
    );
}

#[test]
fn a_failure_on_the_way_to_a_working_broker_is_no_problem_at_any_frame() {
    for name in [
        "localhost-over-ipv6",
        "remote-over-ipv6",
        "other-name-unknown",
        "search-domain",
        "published-port-before-start",
    ] {
        let frames = frames_in(&recording(name));
        assert_eq!(report_of_frames(&frames).verdict, Verdict::Ok, "{name}");
        for end in 1..frames.len() {
            let report = report_of_frames(&frames[..end]);
            assert!(report.problems.is_empty(), "{name}, {end} frames: {report}");
        }
    }
}

#[test]
fn a_tool_may_exit_at_a_missing_topic_that_is_then_created() {
    assert_eq!(report_of_recording("topic-checked-then-created").verdict, Verdict::Ok);
}

#[test]
fn an_advertised_name_is_recognized_among_similar_ones() {
    for name in ["advertised-name-like-bootstrap", "advertised-name-with-search-domain"] {
        assert_eq!(
            listed_rules(&report_of_recording(name)),
            [(Problems, "advertised_name")],
            "{name}"
        );
    }
}

#[test]
fn a_client_that_waits_for_the_certificate_does_not_fail_the_handshake() {
    const CLIENT_HELLO: &[u8] = &[22, 3, 3, 0, 4, 1, 0, 0, 0];
    const SERVER_HELLO: &[u8] = &[22, 3, 3, 0, 4, 2, 0, 0, 0];
    for (waited, symptom) in [(0, "handshake_failed"), (10, "no_first_response")] {
        let mut writer = CaptureWriter::new();
        for port in 40_000..40_004 {
            writer.pause(Duration::from_secs(10 - waited));
            let mut connection = writer.open(port, 9092);
            writer.send(&mut connection, End::Client, CLIENT_HELLO);
            writer.send(&mut connection, End::Server, SERVER_HELLO);
            writer.pause(Duration::from_secs(waited));
            writer.close(&connection, End::Client);
        }
        let report = report_of_written(writer);
        assert_eq!(only_alarm(&report).symptom, symptom, "{report}");
    }
}
