//! Tests that the verdict survives the way in which a capture was made: begun late, ended early, with gaps, cut, twice, or in one direction.

use std::path::Path;

use kraft::{NotReadReason, Report, Verdict, report_from};
use pcap_file::pcap::{PcapHeader, PcapPacket, PcapWriter};

use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::corpus::{name, recordings};
use crate::support::frames::{ETHERNET_HEADER_LEN, Frame, frames};
use crate::support::random::Random;

/// The report of these frames, if no more than `most` bytes of each are captured.
fn report_of(frames: impl IntoIterator<Item = Frame>, most: usize) -> Report {
    let header = PcapHeader {
        snaplen: 1 << 18,
        ..PcapHeader::default()
    };
    let mut file = PcapWriter::with_header(Vec::new(), header).expect("a vector takes all");
    for (time, bytes) in frames {
        let packet = PcapPacket::new(time, bytes.len() as u32, &bytes[..bytes.len().min(most)]);
        file.write_packet(&packet).expect("a vector takes all");
    }
    report_from(&file.into_writer()[..]).expect("it is a capture")
}

/// Whether a frame of TCP goes to the lower port.
fn goes_to_server((_, bytes): &Frame) -> bool {
    let tcp = ETHERNET_HEADER_LEN + if bytes[ETHERNET_HEADER_LEN] >> 4 == 4 { 20 } else { 40 };
    bytes.get(tcp + 2..tcp + 4) < bytes.get(tcp..tcp + 2)
}

/// The variants that keep the time of a trouble, each with what the report has to say of it.
fn damaged(whole: &[Frame]) -> [(Option<NotReadReason>, Report); 4] {
    let all = || whole.iter().cloned();
    let mut random = Random::new();
    [
        (
            Some(NotReadReason::PacketsMissing),
            report_of(all().filter(|_| random.below(50) > 0), usize::MAX),
        ),
        (Some(NotReadReason::PacketsCut), report_of(all(), 128)),
        (
            Some(NotReadReason::OneDirection),
            report_of(all().filter(goes_to_server), usize::MAX),
        ),
        (
            None,
            report_of(all().flat_map(|frame| [frame.clone(), frame]), usize::MAX),
        ),
    ]
}

fn whole(path: &Path) -> (Vec<Frame>, Report) {
    (frames(path), kraft::report(path).expect("it is bundled"))
}

#[test]
fn no_variant_of_a_recording_invents_a_trouble_or_calls_one_fine() {
    let mut wrong = Vec::new();
    for path in recordings() {
        let (frames, whole) = whole(&path);
        let is_quiet = whole.problems.is_empty() && whole.resolved.is_empty();
        let third = frames.len() / 3;
        for (reason, report) in damaged(&frames) {
            let is_invented = is_quiet && !report.problems.is_empty();
            let is_missed = !whole.problems.is_empty() && report.verdict == Verdict::Ok;
            wrong.extend((is_invented || is_missed).then(|| format!("{} with {reason:?}: {report}", name(&path))));
        }
        for part in [&frames[third..], &frames[..2 * third]]
            .into_iter()
            .filter(|_| is_quiet)
        {
            // A node that is down at the cut is a trouble, and so is a topic that is missing if nothing shows that it was deleted.
            let report = report_of(part.to_vec(), usize::MAX);
            let is_invented = report
                .problems
                .iter()
                .any(|entry| !["heartbeats_stopped", "topic_missing"].contains(&&*entry.rule));
            wrong.extend(is_invented.then(|| format!("a part of {}: {report}", name(&path))));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_report_says_what_a_busy_capture_lacks_and_nothing_else() {
    for (reason, report) in damaged(&frames("captures/cases/busy-client.pcap")) {
        let reasons: Vec<NotReadReason> = report.not_read.iter().map(|entry| entry.reason).collect();
        assert_eq!(
            (reasons, &report.problems),
            (Vec::from_iter(reason), &Vec::new()),
            "{report}"
        );
    }
}

#[test]
fn a_last_answer_that_is_only_acknowledged_is_missing() {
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
        let report = report_from(&writer.finish()[..]).expect("it is a capture");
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
    let report = kraft::report("captures/cases/busy-client.pcap").expect("it is bundled");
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
        [report.capture.records_produced, report.capture.records_consumed].map(|count| count as i64)
    );
    assert!(
        report.notes.iter().any(|entry| entry.rule == "topic_name_unknown"),
        "{report}"
    );
}
