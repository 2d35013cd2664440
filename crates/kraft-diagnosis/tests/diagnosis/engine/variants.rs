//! Tests that the verdict does not depend on how a capture was made: started late, stopped early, with packet loss,
//! truncated, duplicated, or in one direction only.

use std::collections::BTreeSet;

use expect_test::expect;
use kraft_capture::report_from;
use kraft_report::{Cell, NotReadReason, Report, Verdict};
use kraft_testing::accidents::with_first_bytes_apart;
use kraft_testing::capture_writer::{CaptureWriter, End, with_ports_mapped};
use kraft_testing::corpus::{in_parallel, list_folder, name, recordings};
use kraft_testing::files::in_repository;
use kraft_testing::frames::{ETHERNET_HEADER_LEN, Frame, frames, frames_in, pcap_files};
use kraft_testing::newer::VersionedCapture;
use kraft_testing::random::Random;
use kraft_testing::recordings::{alarms, read_capture, report_of_frames, rules};
use pcap_file::pcap::{PcapHeader, PcapPacket, PcapWriter};

/// The report of `frames` if at most `snap_length` bytes of each are captured.
fn report_of(frames: impl IntoIterator<Item = Frame>, snap_length: usize) -> Report {
    let header = PcapHeader {
        snaplen: 1 << 18,
        ..PcapHeader::default()
    };
    let mut file = PcapWriter::with_header(Vec::new(), header).expect("writing to a Vec should not fail");
    for (time, bytes) in frames {
        let packet = PcapPacket::new(time, bytes.len() as u32, &bytes[..bytes.len().min(snap_length)])
            .expect("the packet should be valid");
        file.write_packet(&packet).expect("writing to a Vec should not fail");
    }
    report_from(&file.into_inner()[..]).expect("the capture should be valid")
}

/// Whether a TCP frame is sent to the lower of its two ports.
fn goes_to_server((_, bytes): &Frame) -> bool {
    let tcp = ETHERNET_HEADER_LEN + if bytes[ETHERNET_HEADER_LEN] >> 4 == 4 { 20 } else { 40 };
    bytes.get(tcp + 2..tcp + 4) < bytes.get(tcp..tcp + 2)
}

/// The reports of damaged variants that span the same time as `whole`, each with the reason that it must give for
/// being incomplete.
fn damaged_variants(whole: &[Frame]) -> [(Option<NotReadReason>, Report); 4] {
    let mut random = Random::new();
    let mut lossy = Vec::new();
    for frame in whole {
        if random.below(50) > 0 {
            lossy.push(frame.clone());
        }
    }
    let one_direction = whole.iter().filter(|frame| goes_to_server(frame)).cloned();
    let duplicated = whole.iter().flat_map(|frame| [frame.clone(), frame.clone()]);
    [
        (Some(NotReadReason::PacketsMissing), report_of(lossy, usize::MAX)),
        (Some(NotReadReason::PacketsCut), report_of(whole.iter().cloned(), 128)),
        (Some(NotReadReason::OneDirection), report_of(one_direction, usize::MAX)),
        (None, report_of(duplicated, usize::MAX)),
    ]
}

#[test]
fn no_variant_of_a_recording_invents_or_hides_a_problem() {
    let mut failures = Vec::new();
    for path in recordings() {
        let frames = frames(&path);
        let whole = kraft_capture::report(&path).expect("the bundled capture should be readable");
        let is_quiet = whole.problems.is_empty() && whole.resolved.is_empty();
        let third = frames.len() / 3;
        for (reason, report) in damaged_variants(&frames) {
            let is_invented = is_quiet && !report.problems.is_empty();
            let is_missed = !whole.problems.is_empty() && report.verdict == Verdict::Ok;
            if is_invented || is_missed {
                failures.push(format!("{} with {reason:?}: {report}", name(&path)));
            }
        }

        if !is_quiet {
            continue;
        }
        for part in [&frames[third..], &frames[..2 * third]] {
            // A node that is down at the cut is a problem, and so is a missing topic if nothing shows that it was
            // deleted.
            let report = report_of(part.to_vec(), usize::MAX);
            let is_invented = report
                .problems
                .iter()
                .any(|entry| !["heartbeats_stopped", "topic_missing"].contains(&&*entry.rule));
            if is_invented {
                failures.push(format!("a part of {}: {report}", name(&path)));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn the_report_says_what_a_busy_capture_lacks_and_nothing_else() {
    for (reason, report) in damaged_variants(&frames("captures/healthy/busy-client.pcap")) {
        let reasons: Vec<NotReadReason> = report.not_read.iter().map(|entry| entry.reason).collect();
        assert_eq!(
            (reasons, &report.problems),
            (Vec::from_iter(reason), &Vec::new()),
            "{report}"
        );
    }
}

#[test]
fn a_last_response_that_is_only_acknowledged_is_missing() {
    for is_reset in [false, true] {
        let mut writer = CaptureWriter::new();
        let mut connection = writer.open(40_000, 9092);
        // ApiVersions v0.
        writer.send(
            &mut connection,
            End::Client,
            &[0, 0, 0, 11, 0, 18, 0, 0, 0, 0, 0, 1, 0, 1, b'a'],
        );
        connection.lose(End::Server, 100);
        writer.send(&mut connection, End::Client, &[]);
        if is_reset {
            writer.reset(&connection, End::Server);
        }
        let report = report_from(&writer.finish()[..]).expect("the capture should be valid");
        let unread: Vec<_> = report
            .not_read
            .iter()
            .map(|entry| (entry.reason, entry.count))
            .collect();
        assert_eq!(
            (report.verdict, unread),
            (Verdict::Incomplete, vec![(NotReadReason::PacketsMissing, 1)]),
            "{report}"
        );
    }
}

#[test]
fn topics_that_are_only_known_by_their_ids_count() {
    let report = kraft_capture::report(in_repository("captures/healthy/busy-client.pcap"))
        .expect("the bundled capture should be readable");
    let sum = |key: &str| -> i64 {
        report.tables["topics"]
            .iter()
            .map(|row| row[key].to_string().parse::<i64>().unwrap_or(0))
            .sum()
    };
    // An independent reader of the whole recording counts 940 and 867 in this time, with the requests that its ends cut.
    let counted = [sum("records_produced"), sum("records_consumed")];
    assert!(
        (900..=940).contains(&counted[0]) && (850..=885).contains(&counted[1]),
        "{counted:?}"
    );
    assert_eq!(
        counted,
        [
            report.capture.records_produced.expect("records are acknowledged"),
            report.capture.records_consumed
        ]
        .map(|count| count as i64)
    );
}

#[test]
fn without_responses_the_outcome_of_records_is_unknown_and_not_zero() {
    let requests = frames("captures/faults/clients-late-poll.pcap")
        .into_iter()
        .filter(goes_to_server);
    let report = report_of(requests, usize::MAX);
    let producer = &report.tables["producers"][0];
    assert_eq!(producer["sent"], 60);
    assert_eq!([&producer["acknowledged"], &producer["failed"]], [&Cell::Unknown; 2]);
}

#[test]
fn a_size_prefix_in_its_own_segment_loses_no_message() {
    let compared = in_parallel(&recordings(), |path| {
        let unlisted = |port| {
            if (9092..=9098).contains(&port) {
                port - 2000
            } else {
                port
            }
        };
        let frames = frames_in(&with_ports_mapped(&read_capture(path), unlisted));
        let whole = report_of_frames(&frames);
        for length in [1, 4, 13] {
            let split = report_of_frames(&with_first_bytes_apart(&frames, length));
            assert_eq!(
                split.capture.messages,
                whole.capture.messages,
                "{} after {length}",
                name(path)
            );
            // An MTU black hole would have let the new, small segments through.
            if name(path) != "report-mtu-black-hole.pcap" {
                assert_eq!(rules(&split), rules(&whole), "{} after {length}", name(path));
            }
        }
    });
    assert!(compared.len() > 70);
}

#[test]
#[ignore = "slow"]
fn a_newer_version_of_any_api_raises_no_alarm_in_a_healthy_capture() {
    let mut paths = recordings();
    for folder in ["captures/healthy", "captures/frameworks"] {
        paths.extend(list_folder(&in_repository(folder)));
    }
    paths.retain(|path| name(path).ends_with(".pcap") || name(path).ends_with(".pcap.zst"));
    // Despite its name, this file is in the pcapng format, which cannot be rewritten here.
    paths.retain(|path| name(path) != "admin.pcap.zst");
    paths.sort();
    paths.dedup();

    let variants = in_parallel(&paths, |path| {
        let frames = frames_in(&read_capture(path));
        if alarms(&report_of_frames(&frames)).next().is_some() {
            return 0;
        }
        let capture = VersionedCapture::new(frames);
        for key in capture.keys() {
            // A body in an older version may or may not fit the next one. No layout is tried for a distant version.
            for (ahead, verdicts) in [
                (1, &[Verdict::Ok, Verdict::Incomplete][..]),
                (4, &[Verdict::Incomplete]),
            ] {
                let report = report_from(&capture.raised(key, ahead)[..]).expect("the capture should be valid");
                let is_mentioned = !report.not_read.is_empty() || !report.newer_versions.is_empty();
                assert!(
                    verdicts.contains(&report.verdict) && is_mentioned,
                    "{}, API {key}, {ahead} ahead: {report}",
                    name(path)
                );
            }
        }
        capture.keys().len()
    });
    assert!(variants.iter().sum::<usize>() > 300);
}

#[test]
#[ignore = "slow"]
fn a_fault_keeps_its_verdict_and_its_rules_in_the_next_release() {
    let outcome = |report: &Report| {
        let rules = alarms(report).map(|entry| entry.rule.to_string());
        (report.verdict, BTreeSet::from_iter(rules))
    };
    let paths = pcap_files("faults");
    let results = in_parallel(&paths, |path| {
        let frames = frames_in(&read_capture(path));
        let original = report_of_frames(&frames);
        let next =
            report_from(&VersionedCapture::new(frames).of_next_release()[..]).expect("the capture should be valid");
        let difference = format!("{}: {:?}\n", name(path), outcome(&next));
        let difference = (outcome(&next) != outcome(&original)).then_some(difference);
        (!next.newer_versions.is_empty(), difference)
    });
    assert!(results.iter().filter(|(is_newer, _)| *is_newer).count() > 50);
    // The rules `too_few_brokers` and `change_reverted` need names that are hidden in these versions.
    expect![[r#"
        all-apis-denied.pcap.zst: (Problems, {"access_denied", "request_failed", "requests_retried"})
        config-reverted.pcap.zst: (Incomplete, {})
    "#]]
    .assert_eq(&String::from_iter(
        results.into_iter().filter_map(|(_, difference)| difference),
    ));
}
