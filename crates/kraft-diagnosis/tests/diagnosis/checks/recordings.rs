//! Tests the checks of all subjects together: faults in recordings are found, and healthy recordings have no alarm.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use kraft_capture::{Reader, report_from};
use kraft_diagnosis::{Certainty, ComponentKind};
use kraft_report::{Entry, Verdict};
use kraft_testing::accidents::addresses;
use kraft_testing::corpus::bundled;
use kraft_testing::frames::{ETHERNET_HEADER_LEN, Frame, frames, frames_in, pcap};
use kraft_testing::random::Random;
use kraft_testing::recordings::{
    alarms, recording, relocated, report_of_case, report_of_file, report_of_frames, report_of_recording, rules,
    with_snap_length,
};
use kraft_testing::reports::verbose;
use kraft_testing::sections::ReportSection::{Notes, Problems, Resolved, Warnings};
use kraft_testing::sections::{ReportSection, listed_entries, listed_rules};

/// The faults that were planted in the crowd: a rule, and a name in its text.
const PLANTED: [(&str, &str); 3] = [
    ("backlog_growing", "payments-audit"),
    ("records_rejected", "shipping-changes-api"),
    ("offset_standstill", "payments-alerts"),
];

const HEALTHY: [&str; 11] = [
    "healthy-batch-job",
    "healthy-close-dropped",
    "healthy-lag-exporter",
    "healthy-lag-of-two",
    "healthy-one-to-three",
    "healthy-restart-and-election",
    "healthy-retry-topics",
    "healthy-scaling",
    "healthy-ui-replay",
    "healthy-voter-added",
    "healthy-voter-removed",
];

/// Real recordings of faults that no rule knows: the capture, the section, the kind of the component, the symptom, and a
/// number that the applications' own logs confirm.
const FAULTS: [(&str, ReportSection, ComponentKind, &str, &str); 8] = [
    (
        "added-partitions",
        Problems,
        ComponentKind::Group,
        "partition_unassigned",
        "tasks-2",
    ),
    (
        "empty-assignment",
        Warnings,
        ComponentKind::Group,
        "member_without_partition",
        "group workers",
    ),
    (
        "hang-in-the-middle",
        Problems,
        ComponentKind::Group,
        "commits_stopped",
        "offset 56 of letters-0",
    ),
    (
        "partition-left-paused",
        Warnings,
        ComponentKind::Group,
        "partition_not_fetched",
        "shipments-1",
    ),
    (
        "restart-waits",
        Warnings,
        ComponentKind::Group,
        "rebalance_stuck",
        "for 26 s",
    ),
    (
        "sarama-rejoin-loop",
        Warnings,
        ComponentKind::Group,
        "unprompted_rejoin",
        "4 times",
    ),
    (
        "share-released",
        Warnings,
        ComponentKind::Reader,
        "redelivered",
        "5 offsets",
    ),
    (
        "spring-skips",
        Warnings,
        ComponentKind::Reader,
        "redelivered",
        "3 offsets",
    ),
];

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
    (
        "localhost-ipv6",
        Problems,
        "no_broker_found",
        "replace localhost with 127.0.0.1",
    ),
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
        "offset 3 of pill-0, with at least 64 records waiting",
    ),
    (
        "unknown-magic-byte",
        Problems,
        "stuck_at_unknown_magic_byte",
        "Likely cause: The consumer fails because the record at offset 5, produced by legacy-import, lacks the Schema Registry prefix",
    ),
    (
        "extra-consumer",
        Notes,
        "member_without_partition",
        "in group workers2 had no partition",
    ),
    (
        "starts-at-latest",
        Warnings,
        "waits_at_end",
        "skipped up to 20 records in 1 partition",
    ),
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
        "the group leader's log",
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
fn a_busy_broker_has_only_the_planted_faults_also_with_dropped_packets() {
    let frames = frames_in(&recording("crowd"));
    let mut random = Random::new();
    // The last fault is the absence of fetches, which drops may hide.
    for (drops_per_1000, found) in [(0, 3), (1, 2), (20, 2)] {
        let mut kept = frames.clone();
        kept.retain(|_| random.below(1000) >= drops_per_1000);
        let mut faults = faults_in_crowd(&pcap(&kept));
        faults.sort_by_key(|fault| PLANTED.iter().position(|(rule, _)| rule == fault));
        assert_eq!(
            faults,
            PLANTED.map(|(rule, _)| rule)[..found],
            "{drops_per_1000} of 1000 dropped"
        );
    }
}

#[test]
fn a_damaged_capture_of_a_busy_broker_has_no_false_alarm() {
    let frames = frames_in(&recording("crowd"));
    let third = frames.len() / 3;
    faults_in_crowd(&pcap(&frames[..third]));
    faults_in_crowd(&pcap(&frames[2 * third..]));
    faults_in_crowd(&pcap(&[&frames[..third], &frames[2 * third..]].concat()));
    for snap_length in [256, 1500] {
        faults_in_crowd(&with_snap_length(&frames, snap_length));
    }
}

#[test]
fn healthy_scenes_have_no_alarm() {
    for name in HEALTHY {
        let report = report_of_recording(name);
        assert_eq!(report.verdict, Verdict::Ok, "{name}: {:?}", listed_rules(&report));
    }
}

#[test]
fn healthy_scenes_have_no_problem_if_a_file_of_a_ring_buffer_is_missing() {
    for name in HEALTHY {
        let frames = frames_in(&recording(name));
        for missing in 1..4 {
            let mut files: Vec<_> = frames.chunks(frames.len().div_ceil(5)).map(pcap).collect();
            files.remove(missing);
            let mut reader = Reader::new();
            for file in &files {
                reader = reader.stream(name, &file[..]);
            }
            let report = reader.report().expect("the files should be valid");
            assert!(report.problems.is_empty(), "{name} without file {missing}: {report}");
        }
    }
}

#[test]
fn activity_without_progress_is_reported() {
    for (name, section, text) in [
        (
            "consume-once",
            Problems,
            "Consumer sarama was told to rejoin group sender, but has not joined for 54 s, although its connection is open",
        ),
        (
            "stops-after-api-versions",
            Warnings,
            "Client java-writer stayed connected to 127.0.0.1:35365 for 44 s after the ApiVersions response, but sent no \
             further request",
        ),
        (
            "pause-refetch",
            Warnings,
            "Consumer resizer keeps rewinding in thumbnails-0, 63 times in 38 s (every 619 ms), so 9324 of 9504 \
             records were fetched again",
        ),
        (
            "tight-polling",
            Notes,
            "Consumer app gets 250 empty Fetch responses per second from broker 1 on 10.0.0.1:9092, 1500 in total",
        ),
    ] {
        let report = report_of_recording(name);
        let entries = listed_entries(&report).map(|(section, entry)| (section, entry.text.to_string()));
        assert_eq!(entries.collect::<Vec<_>>(), [(section, text.to_owned())]);
    }
}

#[test]
fn faults_without_a_known_cause_are_flagged_by_their_symptoms() {
    for (name, section, kind, rule, fact) in FAULTS {
        let report = report_of_case(&format!("symptom-{name}"));
        let (first_section, first) = listed_entries(&report)
            .next()
            .unwrap_or_else(|| panic!("{name}: {report}"));
        assert_eq!(
            (first_section, first.component.kind, first.rule.as_str(), &first.cause),
            (section, kind, rule, &None),
            "{name}"
        );
        assert!(first.text.contains(fact), "{name}: {report}");
    }
}

#[test]
fn merging_two_recordings_loses_no_problem_of_either() {
    const NAMES: [&str; 6] = [
        "report-poison-pill",
        "report-oauth-audience",
        "report-connection-limit",
        "symptom-spring-skips",
        "symptom-retry-duplicates",
        "slow-packet-loss",
    ];
    let variants: [fn(Vec<Frame>) -> Vec<Frame>; 2] = [std::convert::identity, from_one_host];
    for (index, one) in NAMES.into_iter().enumerate() {
        for (other, variant) in NAMES[..index]
            .iter()
            .flat_map(|other| variants.map(|variant| (other, variant)))
        {
            let parts = [variant(relocated(one, 0)), variant(relocated(other, 1))];
            let alone = parts.each_ref().map(|frames| report_of_frames(frames));
            let [first, second] = parts;
            let together = report_of_frames(&merged(first, second));
            for report in &alone {
                assert!(!rules(report).is_empty(), "{one} or {other}");
                assert!(
                    rules(&together).is_superset(&rules(report)),
                    "{one} and {other}: {together}"
                );
            }
        }
    }
}

#[test]
fn two_healthy_recordings_of_different_clusters_stay_healthy() {
    const NAMES: [&str; 4] = [
        "healthy-cli-loop",
        "healthy-first-use",
        "healthy-streams-restore",
        "healthy-topic-retired",
    ];
    for (index, one) in NAMES.into_iter().enumerate() {
        for other in &NAMES[..index] {
            let report = report_of_frames(&merged(
                from_one_host(relocated(one, 0)),
                from_one_host(relocated(other, 1)),
            ));
            assert_eq!(rules(&report), BTreeSet::new(), "{one} and {other}: {report}");
        }
    }
}

#[test]
fn a_fault_that_only_looks_like_a_known_one_is_not_blamed_on_its_cause() {
    for (name, false_cause, expected) in [
        ("frozen-function", "each record lingers", &[][..]),
        (
            "gives-up-before-join",
            "without a LeaveGroup",
            &[(Problems, "rebalance_stuck")],
        ),
        (
            "offsets-partition-offline",
            "cannot be created",
            &[(Problems, "replica_out_of_sync")],
        ),
    ] {
        let report = report_of_case(&format!("lookalike-{name}"));
        assert_eq!(listed_rules(&report), expected, "{name}: {report}");
        for (_, entry) in listed_entries(&report) {
            assert_eq!((entry.certainty, &entry.cause), (Certainty::Symptom, &None), "{name}");
        }
        assert!(!verbose(&report).contains(false_cause), "{name}: {report}");
    }
}

#[test]
fn the_groups_that_lack_a_coordinator_for_one_reason_are_one_entry() {
    let report = report_of_case("lookalike-offsets-partition-offline");
    let related = report.problems[0].related.iter();
    let related: Vec<_> = related.map(|entry| (entry.rule.as_str(), entry.redundant)).collect();
    assert_eq!(related, [("retriable_error", false), ("retriable_error", true)]);
}

#[test]
fn problems_from_public_bug_reports_are_named_and_nothing_else() {
    for (name, section, rule, expected_text) in REPORTED {
        let report = report_of_file(&format!("report-{name}.pcap"));
        let (first_section, first) = listed_entries(&report)
            .next()
            .unwrap_or_else(|| panic!("{name}: {report}"));
        assert_eq!((first_section, &*first.rule), (section, rule), "{name}: {report}");
        let words = format!("{first} {}", first.generic_remedy);
        assert!(words.contains(expected_text), "{name}: {report}");
        // The upgrade of a second feature is rejected, too.
        let expected: &[&str] = if name == "old-broker-blocks-upgrade" {
            &["request_failed"]
        } else {
            &[]
        };
        let others = listed_entries(&report)
            .skip(1)
            .filter(|(other, _)| !matches!(other, Resolved | Notes));
        assert_eq!(
            Vec::from_iter(others.map(|(_, entry)| entry.rule.as_str())),
            expected,
            "{name}: {report}"
        );
    }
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
        let file =
            std::fs::read(bundled(&format!("healthy-{name}.pcap"))).expect("the bundled capture should be readable");
        // A truncated file is read up to the cut.
        for end in (1000..=file.len()).rev().step_by(file.len() / 40) {
            let report = report_from(&file[..end]).expect("the capture should be valid");
            assert!(report.problems.is_empty(), "{name} up to byte {end}: {report}");
        }
    }
}

#[test]
fn what_a_snap_length_cuts_off_is_not_empty() {
    let report_of_cut =
        |path, length| report_from(&with_snap_length(&frames(path), length)[..]).expect("the capture should be valid");
    let report = report_of_cut("captures/healthy/rebalance-848.pcap", 128);
    assert_eq!(alarms(&report).count(), 0, "{report}");
    let report = report_of_cut("captures/healthy/healthy-batches-split.pcap", 256);
    assert!(
        report.to_string().contains("A batch from thumb-uploader is too large"),
        "{report}"
    );
}

/// The rules of the planted faults that a report of the crowd has.
///
/// # Panics
/// Panics if it has any other problem or warning.
fn faults_in_crowd(capture: &[u8]) -> Vec<&'static str> {
    let report = report_from(capture).expect("the capture should be valid");
    let planted = |entry: &Entry| {
        let text = entry.text.to_string();
        let fault = PLANTED
            .iter()
            .find(|(rule, name)| entry.rule == *rule && text.contains(name));
        fault.unwrap_or_else(|| panic!("false alarm: {text}")).0
    };
    alarms(&report).map(planted).collect()
}

/// Two recordings as one, so that they end at the same time.
fn merged(mut one: Vec<Frame>, mut other: Vec<Frame>) -> Vec<Frame> {
    let end_of = |frames: &[Frame]| frames[frames.len() - 1].0;
    let end = end_of(&one).max(end_of(&other));
    for frames in [&mut one, &mut other] {
        let delay = end - end_of(frames);
        for (time, _) in frames {
            *time += delay;
        }
    }
    one.extend(other);
    one.sort_by_key(|(time, _)| *time);
    one
}

/// The frames with one address for all clients, which are the ends with the higher port.
fn from_one_host(mut frames: Vec<Frame>) -> Vec<Frame> {
    for frame in &mut frames {
        let [source, destination] = addresses(frame).expect("only TCP should be left");
        let client_at = ETHERNET_HEADER_LEN + if source.port() > destination.port() { 12 } else { 16 };
        frame.1[client_at..client_at + 4].copy_from_slice(&Ipv4Addr::new(192, 0, 2, 7).octets());
    }
    frames
}
