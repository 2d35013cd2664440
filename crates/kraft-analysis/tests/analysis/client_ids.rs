//! Tests that an empty, null or unusual client id changes nothing but the label of the client.

use std::time::Duration;

use kraft_capture::report_from;
use kraft_report::Report;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::files::in_repository;
use kraft_testing::wire::with_size_prefix;

/// A client id with its length: a usual one, an empty one, and null.
const CLIENT_IDS: [&[u8]; 3] = [b"\0\x03app", b"\0\0", b"\xff\xff"];

/// Metadata v0 for topic t.
fn metadata_request(client_id: &[u8]) -> Vec<u8> {
    with_size_prefix([b"\0\x03\0\0\0\0\0\x02", client_id, b"\0\0\0\x01\0\x01t"].concat())
}

/// The response to [`metadata_request`], with TOPIC_AUTHORIZATION_FAILED.
fn access_denied() -> Vec<u8> {
    with_size_prefix(b"\0\0\0\x02\0\0\0\0\0\0\0\x01\0\x1d\0\x01t\0\0\0\0")
}

/// The report of five connections to `port`, on each of which the client and the server send `segments` in turn.
fn report_of(port: u16, segments: &[Vec<u8>]) -> Report {
    let mut writer = CaptureWriter::new();
    for client_port in 40_000..40_005 {
        writer.pause(Duration::from_secs(2));
        let mut connection = writer.open(client_port, port);
        for (segment, sender) in segments.iter().zip([End::Client, End::Server].iter().cycle()) {
            writer.send(&mut connection, *sender, segment);
        }
        writer.close(&connection, End::Client);
    }
    report_from(&writer.finish()[..]).expect("the capture should be valid")
}

fn problems(report: &Report) -> Vec<&str> {
    report.problems.iter().map(|entry| entry.rule.as_str()).collect()
}

#[test]
fn plaintext_on_a_tls_port_is_found_with_any_client_id() {
    const ALERT: &[u8] = b"\x15\x03\x03\0\x02\x02\x50";
    for client_id in CLIENT_IDS {
        let report = report_of(9093, &[metadata_request(client_id), ALERT.to_vec()]);
        assert_eq!(problems(&report), ["plaintext_to_tls_listener"], "{report}");
    }
}

#[test]
fn a_request_with_any_client_id_ends_the_raw_sasl_tokens() {
    for client_id in CLIENT_IDS {
        let segments = [
            with_size_prefix([b"\0\x11\0\0\0\0\0\x01", client_id, b"\0\x05PLAIN"].concat()),
            with_size_prefix(b"\0\0\0\x01\0\0\0\0\0\x01\0\x05PLAIN"),
            with_size_prefix(b"\0alice\0secret"),
            with_size_prefix(Vec::new()),
            metadata_request(client_id),
            access_denied(),
        ];
        assert_eq!(problems(&report_of(9092, &segments)), ["access_denied"]);
    }
}

#[test]
fn only_a_valid_metadata_request_is_recognized_on_another_port() {
    for client_id in CLIENT_IDS {
        let request = metadata_request(client_id);
        let too_long = with_size_prefix([&request[4..], b"more"].concat());
        assert_eq!(report_of(32_771, &[request]).capture.messages, 5);
        assert_eq!(report_of(32_771, &[too_long]).capture.messages, 0);
    }
}

#[test]
fn controllers_that_authenticate_with_a_null_id_are_not_taken_for_clients() {
    let report = kraft_capture::report(in_repository("captures/faults/cluster-scram-restart.pcap"))
        .expect("the capture should be readable");
    assert!(
        report.notes.iter().all(|note| note.rule != "client_at_controller"),
        "{report}"
    );
}

#[test]
fn a_client_without_an_id_is_named_by_its_host() {
    for client_id in &CLIENT_IDS[1..] {
        let report = report_of(9092, &[metadata_request(client_id), access_denied()]);
        assert_eq!(
            report.problems[0].headline().text,
            "A client on 10.20.0.1 is not authorized for DESCRIBE on topic t, or for CREATE if it does not exist"
        );
    }
}

#[test]
fn a_name_with_a_control_character_stays_and_shows_it() {
    let report = kraft_capture::report(in_repository("captures/verdicts/carriage-return.pcap"))
        .expect("the capture should be readable");
    let text = report.to_string();
    assert_eq!(report.capture.clients, 2, "{text}");
    assert!(text.contains("billing\u{240d}") && !text.contains('\r'), "{text}");

    for (client_id, shown) in [(b"\0\x05shop\n", "shop\u{240a}"), (b"\0\x05shop\0", "shop\u{2400}")] {
        for port in [9092, 32_771] {
            let report = report_of(port, &[metadata_request(client_id), access_denied()]);
            let text = &report.problems[0].headline().text;
            assert!(
                text.starts_with(&format!("Client {shown} is not authorized")),
                "{report}"
            );
        }
    }
}

#[test]
fn a_client_id_that_extends_into_the_body_is_no_name() {
    // SaslAuthenticate v0, whose client id has a length of 19 instead of 3.
    let request = with_size_prefix(b"\0\x24\0\0\0\0\0\x01\0\x13app\0\0\0\x0d\0alice\0secret");
    let report = report_of(9092, &[request]);
    assert!(!report.to_string().contains("secre"), "{report}");
}
