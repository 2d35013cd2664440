//! Tests `kraft_diagnosis::checks::protocol::encoding`.

use std::time::Duration;

use kraft_protocol::bytes::Severity;
use kraft_report::{NotReadReason, Verdict};
use kraft_testing::batches::{record, varint};
use kraft_testing::capture_writer::{CaptureWriter, Connection};
use kraft_testing::reports::verbose;
use kraft_testing::scenes::protocol::{
    Conversation, PASSWORD, USERS, assert_no_violation, assert_only_problem, bare_token_capture, batch_of, diagnostics,
    not_read, produce_request, produce_response, report_of, request, response, to_json, valid_batch, with_end,
};
use kraft_testing::wire::from_hex;

/// The mock cluster of librdkafka writes a layout in which the range of versions reads as a pause of 20 minutes.
#[test]
fn only_the_error_code_of_a_rejected_api_versions_request_counts() {
    for body in ["0023 01 0012 0000 0002 00000000", "0023 01 00120000 00"] {
        let mut conversation = Conversation::new();
        conversation.request(&request(18, 3, 1, b"\0\x04app\x021\0"));
        conversation.respond(&response(1, &from_hex(body)));
        conversation.request(&request(18, 0, 2, &[]));
        conversation.respond(&response(2, &from_hex("0000 00000002 0000 0000 0007 0012 0000 0002")));
        conversation.produce(3, valid_batch(3), 0);

        let report = conversation.report();
        assert_eq!(report.verdict, Verdict::Ok, "{report}");
        assert!(!verbose(&report).contains("quota"), "{report}");
        assert_eq!(report.tables["clients"][0]["throttled"].to_string(), "");
    }
}

#[test]
fn a_throttle_time_before_trailing_bytes_only_counts_if_the_client_pauses() {
    const THROTTLE: Duration = Duration::from_secs(2);

    let is_throttled = |trailing: &[u8], pause: Duration| {
        let end = [&(THROTTLE.as_millis() as i32).to_be_bytes(), trailing].concat();
        let mut conversation = Conversation::new();
        for id in 0..8 {
            conversation.request(&produce_request(id, -1, valid_batch(id)));
            conversation.respond(&with_end(&produce_response(id, 0), 4, &end));
            conversation.capture.pause(pause);
        }
        let report = conversation.report();
        assert_no_violation(&report, "throttled");

        let is_in_entry = verbose(&report).contains("quota");
        let is_in_table = !report.tables["clients"][0]["throttled"].to_string().is_empty();
        assert_eq!(is_in_entry, is_in_table, "{report}");
        is_in_table
    };
    assert!(is_throttled(&[], THROTTLE / 2));
    assert!(is_throttled(&[0, 0], THROTTLE));
    assert!(!is_throttled(&[0, 0], THROTTLE / 2));
}

#[test]
fn after_a_late_start_a_malformed_message_only_counts_once_an_exchange_was_read() {
    let report_after = |valid_exchanges: i32| {
        let mut conversation = Conversation {
            capture: CaptureWriter::new(),
            connection: Connection::midstream(40_000, 9092),
        };
        for id in 0..valid_exchanges {
            conversation.produce(id, valid_batch(id), 0);
        }
        conversation.request(&produce_request(9, -1, valid_batch(9)));
        conversation.respond(&with_end(&produce_response(9, 0), 2, &[]));
        conversation.report()
    };

    let doubtful = report_after(0);
    assert_no_violation(&doubtful, "late start");
    assert_eq!(not_read(&doubtful), [NotReadReason::Undecoded]);
    assert_only_problem(&report_after(1), "malformed_response", "Produce v7");
}

#[test]
fn a_version_that_is_newer_than_the_schema_is_not_read() {
    let mut conversation = Conversation::new();
    conversation.request(&request(18, 0, 1, &[]));
    conversation.respond(&response(1, &from_hex("0000 00000001 0003 0000 0020")));
    conversation.request(&request(3, 0x20, 2, &from_hex("00 ffffffffff")));
    conversation.respond(&response(2, &from_hex("00 ffffffffff")));

    let report = conversation.report();
    assert_no_violation(&report, "newer version");
    assert_eq!(report.verdict, Verdict::Incomplete, "{report}");
    assert_eq!(not_read(&report), [NotReadReason::Undecoded]);
}

#[test]
fn bytes_left_in_a_record_are_an_error_but_those_after_the_body_are_a_note() {
    let fields = &record(0, b"one")[1..];
    let padded = [&varint(fields.len() as i32 + 2), fields, &[0, 0]].concat();
    let in_record = produce_request(1, -1, batch_of(0, &[padded]));
    assert_eq!(diagnostics(&in_record), [(Severity::Error, "unused_bytes".to_owned())]);
    let after_body = with_end(&produce_request(1, -1, valid_batch(1)), 0, &[0, 0]);
    assert_eq!(
        diagnostics(&after_body),
        [(Severity::Note, "trailing_bytes".to_owned())]
    );
}

#[test]
fn a_known_tag_in_too_early_a_version_is_an_error() {
    assert_eq!(diagnostics(&heartbeat_with_tag(1, 1)), []);
    let too_early = diagnostics(&heartbeat_with_tag(0, 1));
    assert_eq!(too_early, [(Severity::Error, "tag_not_in_version".to_owned())]);
}

#[test]
fn a_wrong_size_of_a_known_tag_is_only_a_note() {
    for size in [0, 40] {
        assert_eq!(
            diagnostics(&heartbeat_with_tag(1, size)),
            [(Severity::Note, "tag_size".to_owned())]
        );
    }
}

#[test]
fn a_bare_token_is_recognized_and_never_shown() {
    for user in USERS {
        let report = report_of(&bare_token_capture(user));
        assert_only_problem(&report, "wrong_sasl_framing", "Client app");
        assert!(!to_json(&report).contains(PASSWORD), "{report}");
    }
}

/// BrokerHeartbeat with tag 0, which v1 has added. Its value is an empty array, of one byte.
fn heartbeat_with_tag(version: i16, declared_size: u8) -> Vec<u8> {
    let fields = from_hex("00 00000001 0000000000000005 0000000000000009 00 00");
    request(63, version, 1, &[&fields[..], &[1, 0, declared_size, 1]].concat())
}

/// A capture whose only request lacks its size prefix.
pub(super) fn request_without_size() -> Vec<u8> {
    let mut conversation = Conversation::new();
    conversation.request(&request(18, 3, 1, b"\0\x04app\x021\0")[4..]);
    conversation.finish()
}

/// A capture whose only response lacks its size prefix.
pub(super) fn response_without_size() -> Vec<u8> {
    let mut conversation = Conversation::new();
    conversation.request(&produce_request(1, -1, valid_batch(1)));
    conversation.respond(&produce_response(1, 0)[4..]);
    conversation.finish()
}

#[test]
fn a_message_without_a_size_prefix_is_a_problem_of_its_sender() {
    let of_request = report_of(&request_without_size());
    assert_only_problem(&of_request, "request_without_size", "sent a request");
    let of_response = report_of(&response_without_size());
    assert_only_problem(&of_response, "response_without_size", ":9092 sent");
}
