//! Tests the commonest faults with each of six client libraries, on the recordings in `captures/grid`.

use std::time::Duration;

use kraft_report::Verdict;
use kraft_testing::frames::Frame;
use kraft_testing::recordings::{alarms, grid_frames, report_of_frames};
use kraft_testing::sections::ReportSection::{self, Notes, Problems, Warnings};
use kraft_testing::sections::{listed_entries, listed_rules};

const CLIENTS: [&str; 6] = [
    "java3.7.0",
    "java4.2.0",
    "librdkafka",
    "kafka-python",
    "kafkajs",
    "sarama",
];

const ALL_PROBLEMS: [ReportSection; 6] = [Problems; 6];

/// For each fault: the symptom or the rule of the first entry, words in that entry, and its section for each of the [`CLIENTS`].
#[rustfmt::skip]
const FAULTS: [(&str, &str, &str, [ReportSection; 6]); 22] = [
    // Nothing ties this name to Kafka.
    ("bootstrap-name", "name_unresolved", "failed to resolve kafka", [Notes; 6]),
    // Two of the captures end within a second, when the broker may still be starting.
    ("no-broker", "cannot_connect", ":9092", [Problems, Problems, Problems, Notes, Problems, Warnings]),
    ("plaintext-to-tls", "foreign_response", "speaks TLS, but the client speaks plaintext", ALL_PROBLEMS),
    ("tls-to-plaintext", "closed_early", "before any response to the TLS ClientHello", ALL_PROBLEMS),
    ("no-server-key", "handshake_failed", "before sending a certificate", ALL_PROBLEMS),
    ("unknown-ca", "handshake_failed", "truststore", ALL_PROBLEMS),
    ("name-mismatch", "handshake_failed", "certificate", ALL_PROBLEMS),
    ("no-client-certificate", "handshake_failed", "sends no certificate", ALL_PROBLEMS),
    ("needs-sasl", "closed_early", ":9092 requires SASL, but", ALL_PROBLEMS),
    ("wrong-mechanism", "requests_rejected", "only SCRAM-SHA-512", ALL_PROBLEMS),
    ("wrong-password", "sasl_failed", "password", ALL_PROBLEMS),
    ("advertised-name", "unknown_host", "advertises kafka1.shop.example:9092, which DNS cannot resolve", ALL_PROBLEMS),
    ("advertised-silent", "cannot_connect", "does not respond to clients, but broker 1 advertises", ALL_PROBLEMS),
    ("advertised-localhost", "cannot_connect", "localhost:9092 refuses connections from clients, but broker 1", ALL_PROBLEMS),
    // The attempts are not in the capture, and only two clients show that they keep trying.
    ("advertised-localhost-on-host", "never_connects", "localhost:9092, which broker 1 advertises",
        [Warnings, Problems, Problems, Warnings, Warnings, Warnings]),
    ("unknown-topic", "requests_retried", "ordres", ALL_PROBLEMS),
    ("topic-denied", "access_denied", "payroll", ALL_PROBLEMS),
    ("record-too-large", "records_rejected", "MESSAGE_TOO_LARGE", ALL_PROBLEMS),
    ("not-enough-replicas", "not_enough_replicas", "too few in-sync replicas", ALL_PROBLEMS),
    ("group-unknown-topic", "requests_retried", "ordres", ALL_PROBLEMS),
    ("group-denied", "access_denied", "GROUP_AUTHORIZATION_FAILED", ALL_PROBLEMS),
    ("group-no-coordinator", "requests_retried", "COORDINATOR_NOT_AVAILABLE", ALL_PROBLEMS),
];

const HEALTHY: [&str; 5] = [
    "works",
    "works-group",
    "works-sasl",
    "works-tls",
    "works-dead-bootstrap",
];

#[test]
fn each_fault_is_found_with_each_client() {
    let mut failures = Vec::new();
    for (fault, name, words, sections) in FAULTS {
        for (client, expected_section) in CLIENTS.into_iter().zip(sections) {
            let report = report_of_frames(&grid_frames(fault, client));
            let is_found = listed_entries(&report).next().is_some_and(|(section, entry)| {
                let has_name = entry.symptom == name || entry.rule == name;
                section == expected_section && has_name && entry.to_string().contains(words)
            });
            if !is_found {
                failures.push(format!("{fault} with {client}: {report}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn a_cause_says_likely_either_in_its_words_or_in_its_label() {
    for client in CLIENTS {
        let report = report_of_frames(&grid_frames("needs-sasl", client));
        let entry = &report.problems[0];
        let (server, rest) = entry
            .headline()
            .split_once(" likely ")
            .expect("the cause is not proven");
        assert!(
            entry.to_string().contains(&format!("Likely cause: {server} {rest}.")),
            "{entry}"
        );
    }
}

#[test]
fn a_healthy_client_has_no_problem_at_any_frame() {
    for scene in HEALTHY {
        for client in CLIENTS {
            let frames = grid_frames(scene, client);
            assert_eq!(alarms(&report_of_frames(&frames)).count(), 0, "{scene} with {client}");
            for end in 1..frames.len() {
                let report = report_of_frames(&frames[..end]);
                assert!(
                    report.problems.is_empty(),
                    "{scene} with {client}, {end} frames: {report}"
                );
            }
        }
    }
}

#[test]
fn a_broker_that_starts_late_is_resolved() {
    for client in CLIENTS {
        let report = report_of_frames(&grid_frames("works-late-broker", client));
        assert_eq!((report.verdict, report.resolved.len()), (Verdict::Ok, 1), "{report}");
    }
}

#[test]
fn the_failures_of_other_programs_are_only_notes() {
    let alone = report_of_frames(&grid_frames("noise-alone", "none"));
    assert_eq!((alone.verdict, alone.notes.len()), (Verdict::NoKafka, 5), "{alone}");
    let healthy = report_of_frames(&grid_frames("noise-works", "java3.7.0"));
    assert_eq!(listed_rules(&healthy), []);
    let failing = report_of_frames(&grid_frames("noise-advertised-name", "java3.7.0"));
    assert_eq!(listed_rules(&failing), [(Problems, "advertised_name")]);
}

#[test]
fn a_client_that_probes_a_tls_listener_with_old_requests_is_not_too_old() {
    let report = report_of_frames(&grid_frames("plaintext-to-tls", "kafka-python"));
    assert_eq!(listed_rules(&report), [(Problems, "plaintext_to_tls_listener")]);
    assert_eq!(report.problems[0].related, []);
}

#[test]
fn a_client_has_only_given_up_once_it_has_closed_its_connections() {
    /// A FIN of each side, and the last ACK.
    const CLOSING_FRAMES: usize = 3;
    for (fault, client) in [
        ("group-unknown-topic", "kafkajs"),
        ("not-enough-replicas", "kafka-python"),
        ("advertised-name", "sarama"),
    ] {
        let frames = grid_frames(fault, client);
        let report = report_of_frames(&frames[..frames.len() - CLOSING_FRAMES]);
        assert!(report.problems.is_empty(), "{fault}: {report}");
    }
}

#[test]
fn a_client_that_predates_the_capture_may_have_succeeded() {
    /// The lookups, and the TCP handshake.
    const OPENING_FRAMES: usize = 7;
    let report = report_of_frames(&grid_frames("group-unknown-topic", "kafkajs")[OPENING_FRAMES..]);
    assert_eq!(listed_rules(&report), [(Notes, "retriable_error")]);
}

#[test]
fn a_refused_host_has_given_up_if_the_capture_goes_on_without_it() {
    let verdict_after = |seconds| {
        let mut frames: Vec<Frame> = grid_frames("no-broker", "kafka-python");
        let (end, _) = frames[frames.len() - 1];
        let (_, unrelated_query) = grid_frames("bootstrap-name", "sarama").remove(0);
        frames.push((end + Duration::from_secs(seconds), unrelated_query));
        report_of_frames(&frames).verdict
    };
    assert_eq!([4, 6].map(verdict_after), [Verdict::NoKafka, Verdict::Problems]);
}
