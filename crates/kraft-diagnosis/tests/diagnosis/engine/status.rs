//! Tests the status of an episode: when errors become a problem, and when a problem is resolved.

use std::time::Duration;

use kraft_diagnosis::EntryState;
use kraft_report::{Entry, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::frames::{Frame, frames_in};
use kraft_testing::produce_v3::{request, response};
use kraft_testing::recordings::{
    frames_until_recovery, ongoing_entries, ongoing_in, report_of_file, report_of_frames, report_of_sorted,
};
use kraft_testing::sections::ReportSection::{Notes, Problems, Warnings};
use kraft_testing::sections::{ReportSection, listed_entries, listed_rules};

const LEADER_NOT_AVAILABLE: i16 = 5;

/// Recordings in which a problem is resolved: the file, the section just before the recovery, and the rule. The
/// controllers are down for less than 20 s, which is only a warning.
const RECOVERING: [(&str, ReportSection, &str); 5] = [
    ("problem-controller-down.pcap", Warnings, "controller_unreachable"),
    ("problem-silent-controller.pcap", Warnings, "controller_unresponsive"),
    ("problem-controller-down-3.3.pcap", Warnings, "controller_unreachable"),
    ("problem-fast-restart.pcap", Problems, "duplicate_registration"),
    ("problem-no-commit-3.3.pcap", Problems, "majority_not_fetching"),
];

/// The recordings of [`RECOVERING`] that are about the network path between two machines.
const CONNECTIVITY: &[(&str, ReportSection, &str)] = RECOVERING.split_at(3).0;

/// Captures in which a problem lasts although something else succeeds: file, section, rule, and part of the text.
const UNRESOLVED: [(&str, ReportSection, &str, &str); 13] = [
    (
        "down-twice.pcap",
        Problems,
        "broker_unreachable",
        "cannot reach broker 1",
    ),
    (
        "never-answered.pcap",
        Problems,
        "no_response",
        "has not responded to the Produce request from client rdkafka for 119 s",
    ),
    (
        "one-cut-off.pcap",
        Problems,
        "controller_unreachable",
        "10.9.0.12:9093 does not respond",
    ),
    (
        "same-client-id.pcap",
        Problems,
        "access_denied",
        "Client rdkafka (user alice) is not authorized for WRITE on topic orders",
    ),
    (
        "tls-on-9092.pcap",
        Problems,
        "plaintext_to_tls_listener",
        "speaks TLS, but the client speaks plaintext",
    ),
    ("voters-swapped.pcap", Problems, "quorum_voter_key", "is not voter 3000"),
    (
        "two-topic-ids.pcap",
        Warnings,
        "not_enough_replicas",
        "cannot produce to AQIDBAUGBwgJCgsMDQ4PEA",
    ),
    ("twin-logs-in.pcap", Warnings, "sasl_required", "likely requires SASL"),
    (
        "hangs-on-produce.pcap",
        Problems,
        "broker_hangs",
        "does not respond to requests in time",
    ),
    (
        "other-user-logs-in.pcap",
        Problems,
        "sasl_failed",
        "SASL user alice failed to authenticate",
    ),
    (
        "other-group-joined.pcap",
        Problems,
        "access_denied",
        "is not authorized for READ on group g",
    ),
    (
        "other-transaction.pcap",
        Problems,
        "access_denied",
        "is not authorized for WRITE on transactional.id x",
    ),
    (
        "down-without-metadata.pcap",
        Problems,
        "broker_unreachable",
        "refuses connections from clients, so they cannot reach a broker",
    ),
];

const NOT_LEADER: u8 = 6;

#[test]
fn a_problem_is_not_resolved_before_the_recovery() {
    for (name, section, rule) in RECOVERING {
        let (whole, until) = frames_until_recovery(name, rule);
        let report = report_of_sorted(whole[..until].to_vec());
        assert_eq!(ongoing_in(&report, rule), [section], "{name}: {report}");
    }
}

#[test]
fn a_problem_that_returns_is_not_resolved() {
    for &(name, section, rule) in CONNECTIVITY {
        let (whole, until) = frames_until_recovery(name, rule);
        let delay = whole[whole.len() - 1].0 - whole[0].0 + Duration::from_secs(1);
        let again = whole[..until].iter().map(|packet| shifted_copy(packet, delay, 0));
        let report = report_of_sorted(whole.iter().cloned().chain(again).collect());
        assert_eq!(ongoing_in(&report, rule), [section], "{name}: {report}");
    }
}

#[test]
fn a_recovery_on_other_hosts_resolves_no_problem() {
    for &(name, section, rule) in CONNECTIVITY {
        let (whole, until) = frames_until_recovery(name, rule);
        let other_hosts = whole.iter().map(|packet| shifted_copy(packet, Duration::ZERO, 1));
        let report = report_of_sorted(whole[..until].iter().cloned().chain(other_hosts).collect());
        assert_eq!(ongoing_in(&report, rule), [section], "{name}: {report}");
        let servers: Vec<String> = ongoing_entries(&report, rule)
            .map(|(_, entry)| entry.values["server"].to_string())
            .collect();
        assert_eq!(servers, ["127.0.0.1:9093"], "{name}: {report}");
    }
}

#[test]
fn unrelated_successes_resolve_no_problem() {
    for (name, section, rule, expected_text) in UNRESOLVED {
        let report = report_of_file(name);
        let is_single_error = |entry: &Entry| entry.count == Some(1) && entry.state == EntryState::LastSeen;
        let unresolved = listed_entries(&report).filter(|(_, entry)| entry.ongoing || is_single_error(entry));
        let entries = Vec::from_iter(unresolved.filter(|(_, entry)| entry.rule == rule));
        let [(found_in, entry)] = entries[..] else {
            panic!("{name}: {report}")
        };
        assert_eq!(found_in, section, "{name}: {report}");
        assert!(entry.headline().contains(expected_text), "{name}: {report}");
    }
}

#[test]
fn a_redirect_only_has_an_entry_if_the_client_keeps_coming_back() {
    let redirected_for = |seconds: u32| {
        let error_at = |second| if second >= 59 - seconds { NOT_LEADER } else { 0 };
        report_of_frames(&producer(60, error_at))
    };
    assert_eq!(listed_rules(&redirected_for(0)), []);
    assert_eq!(listed_rules(&redirected_for(4)), []);
    assert_eq!(listed_rules(&redirected_for(5)), [(Warnings, "retriable_error")]);
    assert_eq!(listed_rules(&redirected_for(20)), [(Problems, "retriable_error")]);
}

#[test]
fn errors_at_the_end_are_a_note_then_a_warning_then_a_problem() {
    // The seconds are those from the first error to the last one.
    for (seconds, section, verdict) in [
        (0, Notes, Verdict::Ok),
        (4, Notes, Verdict::Ok),
        (5, Warnings, Verdict::Warnings),
        (19, Warnings, Verdict::Warnings),
        (20, Problems, Verdict::Problems),
    ] {
        let report = report_of_frames(&producer(60, |second| {
            if second >= 59 - seconds {
                LEADER_NOT_AVAILABLE as u8
            } else {
                0
            }
        }));
        assert_eq!(listed_rules(&report), [(section, "retriable_error")], "{seconds} s");
        assert_eq!(report.verdict, verdict, "{seconds} s");
    }
}

#[test]
fn errors_between_successes_are_a_warning_from_the_tenth_in_five_minutes() {
    let report_with = |errors: u32, period: u32| {
        let error_at = |second| if second % period == 1 { NOT_LEADER } else { 0 };
        report_of_frames(&producer(errors * period, error_at))
    };
    assert_eq!(listed_rules(&report_with(9, 33)), []);
    assert_eq!(listed_rules(&report_with(10, 33)), [(Warnings, "retriable_error")]);
    assert_eq!(listed_rules(&report_with(10, 34)), [], "they are spread over 306 s");
}

#[test]
fn a_client_whose_attempts_all_fail_is_flagged_in_a_short_capture() {
    assert_eq!(
        report_of_frames(&producer(3, |_| LEADER_NOT_AVAILABLE as u8)).verdict,
        Verdict::Warnings
    );
}

#[test]
fn rare_errors_do_not_add_up_over_hours() {
    let verdict = |period: u32| {
        report_of_frames(&producer(
            7200,
            |second| if second % period == 1 { NOT_LEADER } else { 0 },
        ))
        .verdict
    };
    assert_eq!([verdict(60), verdict(20)], [Verdict::Ok, Verdict::Warnings]);
}

/// A copy of a packet that is delayed by `delay`, has another client port, and has `host_offset` added to both
/// addresses.
fn shifted_copy((time, bytes): &Frame, delay: Duration, host_offset: u8) -> Frame {
    const IP: usize = 14;
    const TCP: usize = IP + 20;
    let mut bytes = bytes.clone();
    assert_eq!(bytes[IP], 0x45, "IPv4 without options");
    bytes[IP + 15] += host_offset;
    bytes[IP + 19] += host_offset;
    let client = if bytes[TCP] > bytes[TCP + 2] { TCP } else { TCP + 2 };
    bytes[client] ^= 0x10;
    (*time + delay, bytes)
}

/// A producer that sends one request each second. `error_at` gives the error code for each second.
fn producer(seconds: u32, error_at: impl Fn(u32) -> u8) -> Vec<Frame> {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for second in 0..seconds {
        writer.send(&mut connection, End::Client, &request(second));
        writer.send(&mut connection, End::Server, &response(second, error_at(second)));
        writer.send(&mut connection, End::Client, &[]);
        writer.pause(Duration::from_secs(1));
    }
    frames_in(&writer.finish())
}
