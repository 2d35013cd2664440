//! Tests that no connection that carries requests and responses counts as closed.

use std::collections::HashSet;

use kraft_capture::{Reader, report, report_from};
use kraft_report::Verdict;
use kraft_testing::accidents::substance;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::captured::first_pass;
use kraft_testing::corpus::{in_parallel, name, whole_corpus};
use kraft_testing::files::in_repository;
use kraft_testing::frames::{frames_in, pcap, pcap_files};
use kraft_testing::openings::{Opening, with_opening};
use kraft_testing::produce;
use kraft_testing::recordings::{problem_rules, read_capture, report_of_frames, report_of_written};

/// The frames of the responses to requests that were sent after their connection counts as closed.
fn answered_after_close(capture: &[u8]) -> Vec<u32> {
    let (pdus, analysis) = first_pass(Reader::new().stream("", capture));
    let state = analysis.state();
    let mut after_close = HashSet::new();
    let mut frames = Vec::new();
    for (pdu, id) in pdus {
        let closing = state.connection(pdu.connection).transport.closing;
        let (Some(id), true) = (id, closing.is_some_and(|closing| closing.frame < pdu.frame)) else {
            continue;
        };
        let counterpart = state.capture.pdus.counterpart_id(id);
        if counterpart.is_some_and(|request| after_close.contains(&request)) {
            frames.push(pdu.frame);
        }
        after_close.insert(id);
    }
    frames
}

#[test]
#[ignore = "slow"]
fn no_bundled_capture_has_an_exchange_on_a_closed_connection() {
    in_parallel(&whole_corpus(), |path| {
        assert_eq!(answered_after_close(&read_capture(path)), [0; 0], "{}", name(path));
    });
}

#[test]
#[ignore = "slow"]
fn a_reset_before_the_handshake_hides_no_fault() {
    in_parallel(&pcap_files("faults"), |path| {
        let frames = frames_in(&read_capture(path));
        let expected = substance(&report_of_frames(&frames));
        for opening in Opening::harmless_for(path) {
            let capture = pcap(&with_opening(&frames, opening));
            let found = substance(&report_from(&capture[..]).expect("it is a capture"));
            assert_eq!(found, expected, "{}, {opening:?}", name(path));
            assert_eq!(answered_after_close(&capture), [0; 0], "{}, {opening:?}", name(path));
        }
    });
}

#[test]
fn linux_reuses_a_port_that_the_server_still_knows() {
    let report_of = |file| report(in_repository(file)).expect("the capture is bundled");
    let denied = report_of("captures/verdicts/reused-port-hides-denial.pcap");
    assert_eq!(problem_rules(&denied), ["access_denied"], "{denied}");

    let healthy = report_of("captures/verdicts/reused-port-in-time-wait.pcap");
    assert_eq!(healthy.verdict, Verdict::Ok, "{healthy}");
    assert_eq!(healthy.capture.records_produced, Some(14));
    assert!(healthy.notes.is_empty() && healthy.resolved.is_empty(), "{healthy}");
}

#[test]
fn a_connection_goes_on_after_a_reset_that_both_ends_ignore() {
    const TOPIC_AUTHORIZATION_FAILED: i16 = 29;

    for resetter in [End::Client, End::Server] {
        let mut writer = CaptureWriter::new();
        let mut connection = writer.open(40_000, 9092);
        for id in 0..10 {
            if id == 2 {
                writer.reset(&connection, resetter);
            }
            let error = if id < 5 { 0 } else { TOPIC_AUTHORIZATION_FAILED };
            writer.send(&mut connection, End::Client, &produce::request(9, id, "web", 10));
            writer.send(&mut connection, End::Server, &produce::result(9, id, error, id.into()));
        }
        let report = report_of_written(writer);
        assert_eq!(problem_rules(&report), ["access_denied"], "{report}");
        assert_eq!(report.capture.records_produced, Some(5), "{report}");
    }
}

#[test]
fn a_new_connection_between_the_same_ports_does_not_need_its_syn() {
    let mut frames = frames_in(&read_capture("captures/verdicts/reused-port-in-time-wait.pcap"));
    // The SYN, the stale ACK, the RST and the second SYN.
    frames.drain(26..30);
    assert_eq!(report_of_frames(&frames).capture.records_produced, Some(14));
}
