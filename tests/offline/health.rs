//! Tests that health is judged from what each component was seen to do, and that one problem never hides another.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use kraft::{Certainty, ComponentKind, Entry, Report, Status, Verdict, report_from};

use super::updates::follow;
use crate::support::accidents::addresses;
use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::frames::{ETHERNET_HEADER_LEN, Frame, frames, frames_in, pcap};
use crate::support::produce_v3::{request, response};
use crate::support::sections::ReportSection::{self, Notes, Problems, Warnings};
use crate::support::sections::{listed_entries, listed_rules};

const NOT_LEADER: u8 = 6;

fn report_of_case(name: &str) -> Report {
    kraft::report(format!("captures/cases/{name}.pcap")).expect("the bundled capture should be readable")
}

fn report_of(frames: &[Frame]) -> Report {
    report_from(&pcap(frames)[..]).expect("the capture should be valid")
}

/// The problems and warnings, including those that are folded under others.
fn entries(report: &Report) -> impl Iterator<Item = &Entry> {
    report
        .problems
        .iter()
        .chain(&report.warnings)
        .flat_map(Entry::with_related)
}

fn rules(report: &Report) -> BTreeSet<&str> {
    entries(report).map(|entry| entry.rule.as_str()).collect()
}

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
fn an_offset_fetch_without_an_error_does_not_show_that_a_topic_exists() {
    let report = report_of_case("symptom-empty-assignment").to_string();
    assert!(report.contains("cannot use topic jobs"), "{report}");
    assert!(!report.contains("can use topic jobs"), "{report}");
}

#[test]
fn an_unclean_election_stays_a_problem_when_everything_works_again() {
    let report = kraft::report("captures/ok/log-kafka-4.4.pcap").expect("the bundled capture should be readable");
    assert_eq!(report.problems[0].rule, "unclean_election", "{report}");
    assert_eq!(report.components[&ComponentKind::Partition][&Status::Failing], 1);
}

/// A recording that starts at the time 0, with `offset` added to the third byte of each address.
fn relocated(name: &str, offset: u8) -> Vec<Frame> {
    let mut frames = frames(format!("captures/cases/{name}.pcap"));
    frames.retain(|frame| addresses(frame).is_some());
    let start = frames[0].0;
    for (time, bytes) in &mut frames {
        *time = time.saturating_sub(start) + Duration::from_secs(1_800_000_000);
        for address_at in [ETHERNET_HEADER_LEN + 12, ETHERNET_HEADER_LEN + 16] {
            bytes[address_at + 2] += offset;
        }
    }
    frames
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
            let alone = parts.each_ref().map(|frames| report_of(frames));
            let [first, second] = parts;
            let together = report_of(&merged(first, second));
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
            let report = report_of(&merged(
                from_one_host(relocated(one, 0)),
                from_one_host(relocated(other, 1)),
            ));
            assert_eq!(rules(&report), BTreeSet::new(), "{one} and {other}: {report}");
        }
    }
}

#[test]
fn a_response_that_is_throttled_for_a_millisecond_hides_no_problem() {
    let report = report_of_case("stuck-and-throttled");
    assert_eq!(rules(&report), rules(&report_of_case("report-poison-pill")));
    assert!(
        report.notes.iter().any(|entry| entry.rule == "quota_exceeded"),
        "{report}"
    );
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

#[test]
fn a_hang_is_reported_although_another_connection_lacks_a_packet() {
    // Right after the request, the capture may also have dropped its response and the end of its connection.
    for (dropped_at, section) in [(2, Notes), (60, Problems)] {
        let mut writer = CaptureWriter::new();
        let mut hung = writer.open(40_000, 9092);
        let mut other = writer.open(40_001, 9092);
        writer.send(&mut hung, End::Client, &request(0));
        writer.send(&mut hung, End::Server, &response(0, 0));
        for second in 0..90 {
            writer.send(&mut other, End::Client, &request(second));
            if second == dropped_at {
                other.lose(End::Server, response(second, 0).len());
            } else {
                writer.send(&mut other, End::Server, &response(second, 0));
            }
            writer.send(&mut other, End::Client, &[]);
            if second == 0 {
                writer.send(&mut hung, End::Client, &request(1));
                writer.send(&mut hung, End::Server, &[]);
            }
            writer.pause(Duration::from_secs(1));
        }
        let report = report_of(&frames_in(&writer.finish()));
        assert_eq!(listed_rules(&report), [(section, "no_response")], "{report}");
    }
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
        let report = report_of(&producer(
            60,
            |second| if second >= 59 - seconds { NOT_LEADER } else { 0 },
        ));
        assert_eq!(listed_rules(&report), [(section, "retriable_error")], "{seconds} s");
        assert_eq!(report.verdict, verdict, "{seconds} s");
    }
}

#[test]
fn errors_between_successes_are_a_warning_from_the_tenth_in_five_minutes() {
    let report_with = |errors: u32, period: u32| {
        let error_at = |second| if second % period == 1 { NOT_LEADER } else { 0 };
        report_of(&producer(errors * period, error_at))
    };
    assert_eq!(listed_rules(&report_with(9, 33)), []);
    assert_eq!(listed_rules(&report_with(10, 33)), [(Warnings, "retriable_error")]);
    assert_eq!(listed_rules(&report_with(10, 34)), [], "they are spread over 306 s");
}

#[test]
fn a_client_whose_attempts_all_fail_is_flagged_in_a_short_capture() {
    assert_eq!(report_of(&producer(3, |_| NOT_LEADER)).verdict, Verdict::Warnings);
}

#[test]
fn rare_errors_do_not_add_up_over_hours() {
    let verdict = |period: u32| {
        report_of(&producer(
            7200,
            |second| if second % period == 1 { NOT_LEADER } else { 0 },
        ))
        .verdict
    };
    assert_eq!([verdict(60), verdict(20)], [Verdict::Ok, Verdict::Warnings]);
}

#[test]
fn a_problem_is_followed_once_although_its_words_change() {
    for name in ["slow-request-queue", "report-poison-pill", "report-unknown-magic-byte"] {
        let (updates, _) = follow(Path::new(&format!("captures/cases/{name}.pcap")), 20);
        let ends: Vec<_> = updates
            .iter()
            .map(|update| (&update.problem.rule, update.resolved_at))
            .collect();
        assert!(
            !ends.is_empty() && ends.iter().all(|(_, end)| end.is_none()),
            "{name}: {ends:?}"
        );
    }
}

#[test]
fn deliveries_are_accounted_for() {
    let numbers = |name, table: &str, columns: [&str; 3]| {
        let report = report_of_case(name);
        columns.map(|column| report.tables[table][0][column].to_string())
    };
    // The responses to the 18 records came after the producer had closed its connection.
    assert_eq!(
        numbers(
            "symptom-retry-duplicates",
            "produced",
            ["sent", "acknowledged", "sent_again"]
        ),
        ["154", "136", "18"]
    );
    let [_, again, aborted] = numbers(
        "symptom-reads-aborted",
        "consumed",
        ["delivered", "delivered_again", "aborted"],
    );
    assert_eq!([again, aborted], ["0", "6"]);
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

#[test]
fn a_fault_that_only_looks_like_a_known_one_is_not_blamed_on_its_cause() {
    for (name, false_cause, expected) in [
        ("frozen-function", "lets each linger", &[(Warnings, "linger_delay")][..]),
        (
            "gives-up-before-join",
            "without a LeaveGroup",
            &[(Problems, "rebalance_stuck")],
        ),
        (
            "offsets-partition-offline",
            "cannot be created",
            &[
                (Problems, "replica_out_of_sync"),
                (Problems, "retriable_error"),
                (Warnings, "retriable_error"),
            ],
        ),
    ] {
        let report = report_of_case(&format!("lookalike-{name}"));
        assert_eq!(listed_rules(&report), expected, "{name}: {report}");
        for (_, entry) in listed_entries(&report) {
            assert_eq!((entry.certainty, &entry.cause), (Certainty::Symptom, &None), "{name}");
        }
        assert!(!report.to_string().contains(false_cause), "{name}: {report}");
    }
}

#[test]
fn a_share_group_has_one_account_for_all_its_consumers() {
    let report = report_of_case("healthy-share-workers");
    let [row] = &report.tables["consumed"][..] else {
        panic!("{:?}", report.tables["consumed"])
    };
    assert_eq!(
        ["delivered", "delivered_again"].map(|column| row[column].to_string()),
        ["84", "1"]
    );
}

#[test]
fn lag_goes_on_growing_when_the_name_of_its_topic_is_inferred() {
    let report = report_of(&frames("captures/cases/slow-lag.pcap")[16..]);
    assert!(report.problems[0].text.contains("from 147 to 326"), "{report}");
}

#[test]
fn a_wrong_setting_does_not_hide_that_a_broker_is_dead() {
    let report = report_of_case("dead-broker-and-duplicate-listener");
    let problems: BTreeSet<&str> = report.problems.iter().map(|entry| entry.rule.as_str()).collect();
    assert_eq!(
        problems,
        ["duplicate_listener", "heartbeats_stopped"].into(),
        "{report}"
    );
}

#[test]
fn a_stuck_group_has_not_recovered_when_its_members_fall_silent() {
    for name in ["symptom-hang-in-the-middle", "symptom-added-partitions"] {
        let stuck = relocated(name, 0);
        let expected = report_of(&stuck);
        let mut later = relocated("healthy-cli-loop", 1);
        for (time, _) in &mut later {
            *time += Duration::from_secs(200);
        }
        let report = report_of(&[stuck, later].concat());
        assert!(rules(&report).contains(&*expected.problems[0].rule), "{name}: {report}");
    }
}
