//! Tests the verdict on recordings and on variants of them: stopped too early, with the problem twice, or with a
//! healthy copy on other hosts.

use std::time::Duration;

use kraft::{Certainty, Entry, Report, Verdict, report_from};

use crate::support::frames::{Frame, frames, pcap};
use crate::support::sections::ReportSection::{self, Notes, Problems, Resolved, Warnings};
use crate::support::sections::{listed_entries, listed_rules};

/// Recordings in which a problem is resolved: the file, the section just before the recovery, and the rule. The
/// controllers are down for less than 20 s, which is only a warning.
const RECOVERING: [(&str, ReportSection, &str); 5] = [
    (
        "problem-controller-down.pcap",
        Warnings,
        "controller_refuses_connections",
    ),
    ("problem-silent-controller.pcap", Warnings, "controller_unresponsive"),
    (
        "problem-controller-down-3.3.pcap",
        Warnings,
        "controller_refuses_connections",
    ),
    ("problem-fast-restart.pcap", Problems, "duplicate_registration"),
    ("problem-no-commit-3.3.pcap", Problems, "majority_not_fetching"),
];
/// The recordings of [`RECOVERING`] that are about the network path between two machines.
const CONNECTIVITY: &[(&str, ReportSection, &str)] = RECOVERING.split_at(3).0;

#[test]
fn a_problem_is_not_resolved_before_the_recovery() {
    for (name, section, rule) in RECOVERING {
        let (whole, until) = frames_until_recovery(name, rule);
        let report = report_of(whole[..until].to_vec());
        assert_eq!(ongoing_in(&report, rule), [section], "{name}: {report}");
    }
}

#[test]
fn a_problem_that_returns_is_not_resolved() {
    for &(name, section, rule) in CONNECTIVITY {
        let (whole, until) = frames_until_recovery(name, rule);
        let delay = whole[whole.len() - 1].0 - whole[0].0 + Duration::from_secs(1);
        let again = whole[..until].iter().map(|packet| shifted_copy(packet, delay, 0));
        let report = report_of(whole.iter().cloned().chain(again).collect());
        assert_eq!(ongoing_in(&report, rule), [section], "{name}: {report}");
    }
}

#[test]
fn a_recovery_on_other_hosts_resolves_no_problem() {
    for &(name, section, rule) in CONNECTIVITY {
        let (whole, until) = frames_until_recovery(name, rule);
        let other_hosts = whole.iter().map(|packet| shifted_copy(packet, Duration::ZERO, 1));
        let report = report_of(whole[..until].iter().cloned().chain(other_hosts).collect());
        assert_eq!(ongoing_in(&report, rule), [section], "{name}: {report}");
        let servers: Vec<String> = ongoing_entries(&report, rule)
            .map(|(_, entry)| entry.values["server"].to_string())
            .collect();
        assert_eq!(servers, ["127.0.0.1:9093"], "{name}: {report}");
    }
}

#[test]
fn a_broker_that_hangs_until_the_end_is_a_problem() {
    let fenced = frames("captures/ok/problem-stopped-process.pcap")[..329].to_vec();
    let report = report_of(fenced);
    assert_eq!(problem_rules(&report), ["heartbeats_stopped"]);
    assert_eq!(report.problems[0].certainty, Certainty::Symptom);
}

/// Unlike in [`RECOVERING`], the last frame of this problem is also its recovery, and only that frame shows the cause.
#[test]
fn a_broker_that_hangs_is_not_resolved_before_its_next_heartbeat() {
    let (whole, until) = frames_until_recovery("problem-stopped-process.pcap", "heartbeat_gap");
    assert_eq!(
        listed_rules(&report_of(whole[..until - 1].to_vec())),
        [(Problems, "heartbeats_stopped"), (Notes, "rack_missing")]
    );
    assert_eq!(
        listed_rules(&report_of(whole[..until].to_vec())),
        [(Resolved, "heartbeat_gap"), (Notes, "rack_missing")]
    );
}

/// Captures in which a problem lasts although something else succeeds: file, section, rule, and part of the text.
const UNRESOLVED: [(&str, ReportSection, &str, &str); 14] = [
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
        "has not responded to a Produce request of client rdkafka for 119 s",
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
        "User alice is not authorized for WRITE on topic orders",
    ),
    (
        "seventeenth.pcap",
        Problems,
        "records_rejected",
        "is too large for topic orders",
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
        "receives Produce requests but does not respond",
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

#[test]
fn unrelated_successes_resolve_no_problem() {
    for (name, section, rule, expected_text) in UNRESOLVED {
        let report = report_of_file(&format!("cases/{name}"));
        assert_eq!(ongoing_in(&report, rule), [section], "{name}: {report}");
        assert!(
            ongoing_entries(&report, rule).all(|(_, entry)| entry.headline().contains(expected_text)),
            "{name}: {report}"
        );
    }
}

#[test]
fn a_lost_request_is_not_a_problem_if_it_succeeds_on_a_new_connection() {
    assert_eq!(report_of_file("cases/lost-then-written.pcap").verdict, Verdict::Ok);
}

#[test]
fn a_symptom_is_not_named_beside_its_cause() {
    let report = report_of_file("ok/clients-idle-for-ever.pcap");
    assert_eq!(problem_rules(&report), ["request_lost"]);
}

/// The frames of a recording whose problem is resolved at the end, and the number of frames up to the last one that
/// shows the problem.
fn frames_until_recovery(name: &str, rule: &str) -> (Vec<Frame>, usize) {
    let name = format!("ok/{name}");
    let report = report_of_file(&name);
    assert_eq!(ongoing_in(&report, rule), [], "{name}: {report}");
    let resolved = report
        .resolved
        .iter()
        .find(|entry| entry.rule == rule)
        .unwrap_or_else(|| panic!("{rule} should be over in {name}: {report}"));
    (frames(format!("captures/{name}")), resolved.last_frame as usize)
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

fn report_of(mut packets: Vec<Frame>) -> Report {
    packets.sort_by_key(|(time, _)| *time);
    report_from(&pcap(&packets)[..]).expect("the capture should be valid")
}

fn report_of_file(name: &str) -> Report {
    kraft::report(format!("captures/{name}")).expect("the bundled capture should be readable")
}

/// The entries of a rule that last until the end.
fn ongoing_entries<'a>(report: &'a Report, rule: &str) -> impl Iterator<Item = (ReportSection, &'a Entry)> {
    listed_entries(report).filter(move |(_, entry)| entry.rule == rule && entry.ongoing)
}

/// The section of each of the [`ongoing_entries`].
fn ongoing_in(report: &Report, rule: &str) -> Vec<ReportSection> {
    ongoing_entries(report, rule).map(|(section, _)| section).collect()
}

/// The rules of the unresolved problems.
fn problem_rules(report: &Report) -> Vec<&str> {
    report.problems.iter().map(|entry| &*entry.rule).collect()
}

/// Problems from public bug reports, recorded with real Kafka: the capture, the section and the rule of the first
/// entry, and part of its text.
const REPORTED: [(&str, ReportSection, &str, &str); 22] = [
    (
        "controller-port",
        Problems,
        "client_at_controller",
        "is a controller, not a broker",
    ),
    (
        "zookeeper-port",
        Problems,
        "closed_without_response",
        "likely ZooKeeper",
    ),
    ("localhost-ipv6", Problems, "no_broker_found", "use 127.0.0.1"),
    (
        "one-address",
        Problems,
        "wrong_broker",
        "Brokers 1, 2, 3 advertise the same address",
    ),
    (
        "two-clusters",
        Notes,
        "two_clusters",
        "produces to topic split in two clusters",
    ),
    (
        "connection-limit",
        Problems,
        "closed_without_response",
        "max.connections.per.ip",
    ),
    ("mtu-black-hole", Problems, "mtu_black_hole", "MTU"),
    ("oauth-audience", Problems, "sasl_failed", "audience"),
    (
        "offsets-topic-replicas",
        Problems,
        "too_few_brokers",
        "offsets.topic.replication.factor",
    ),
    (
        "old-broker-blocks-upgrade",
        Problems,
        "request_failed",
        "Broker 2 does not support this feature",
    ),
    (
        "transaction-timeout-too-large",
        Problems,
        "request_failed",
        "transaction.max.timeout.ms",
    ),
    (
        "open-transaction",
        Problems,
        "transaction_open",
        "payments-0 at offset 20",
    ),
    (
        "poison-pill",
        Problems,
        "group_stuck",
        "offset 3 of pill-0, while at least 64 records wait",
    ),
    (
        "unknown-magic-byte",
        Problems,
        "stuck_at_unknown_magic_byte",
        "which legacy-import produced, lacks the Schema Registry prefix",
    ),
    (
        "extra-consumer",
        Warnings,
        "member_without_partition",
        "had no partition in group workers2",
    ),
    ("starts-at-latest", Notes, "starts_at_latest", "skips 20 older records"),
    (
        "late-poll-new-protocol",
        Problems,
        "commit_after_leave",
        "max.poll.interval.ms",
    ),
    (
        "new-partitions-unread",
        Problems,
        "partition_unassigned",
        "Partition shipments-2 is not assigned",
    ),
    (
        "streams-changelog-partitions",
        Problems,
        "rebalance_stuck",
        "the log of the group's leader",
    ),
    ("timestamps-in-seconds", Problems, "old_timestamps", "passes seconds"),
    (
        "codec-unknown-to-consumer",
        Problems,
        "stuck_at_compressed_batch",
        "compressed with snappy",
    ),
    (
        "proxy-cuts-long-fetch",
        Problems,
        "connections_closed_repeatedly",
        "with the idle timeout",
    ),
];

#[test]
fn problems_from_public_bug_reports_are_named_and_nothing_else() {
    for (name, section, rule, expected_text) in REPORTED {
        let report = report_of_file(&format!("cases/report-{name}.pcap"));
        let (first_section, first) = listed_entries(&report)
            .next()
            .unwrap_or_else(|| panic!("{name}: {report}"));
        assert_eq!((first_section, &*first.rule), (section, rule), "{name}: {report}");
        assert!(first.to_string().contains(expected_text), "{name}: {report}");
        assert!(
            listed_entries(&report)
                .skip(1)
                .all(|(other, _)| matches!(other, Resolved | Notes)),
            "{name}: {report}"
        );
    }
}

#[test]
fn an_abandoned_request_that_later_succeeds_is_a_resolved_problem() {
    let report = report_of_file("cases/report-short-hang.pcap");
    assert_eq!(
        (report.verdict, &*report.resolved[0].rule),
        (Verdict::Ok, "request_abandoned")
    );
}

#[test]
fn healthy_captures_have_no_problem_wherever_they_are_cut() {
    for name in [
        "cli-loop",
        "first-use",
        "ipv6-fallback",
        "pause-replay-probes",
        "streams-restore",
        "topic-retired",
    ] {
        let file = std::fs::read(format!("captures/cases/healthy-{name}.pcap"))
            .expect("the bundled capture should be readable");
        // A truncated file is read up to the cut.
        for end in (1000..=file.len()).rev().step_by(file.len() / 40) {
            let report = report_from(&file[..end]).expect("the capture should be valid");
            assert!(report.problems.is_empty(), "{name} up to byte {end}: {report}");
        }
    }
}

#[test]
fn a_batch_that_the_producer_splits_and_sends_again_is_not_lost() {
    let report = report_of_file("cases/healthy-batches-split.pcap");
    assert_eq!(
        (report.verdict, &*report.resolved[0].rule),
        (Verdict::Ok, "request_failed")
    );
}

#[test]
fn a_request_whose_segments_are_all_retransmitted_is_lost_and_the_broker_does_not_hang() {
    assert_eq!(
        problem_rules(&report_of_file("cases/lost-in-two-segments.pcap")),
        ["request_lost"]
    );
}

#[test]
fn port_9093_gets_no_patience_if_a_broker_advertises_it() {
    let report = kraft::report("captures/cases/advertised-9093.pcap").expect("the capture is bundled");
    assert!(
        report.problems.iter().any(|entry| entry.rule == "advertised_address"),
        "{report}"
    );
}
