//! Makes the reports of captures, and selects their entries.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use kraft_capture::{ReadStep, Reader, report_from};
use kraft_report::{Entry, ProblemUpdate, Report};
use pcap_file::pcap::{PcapHeader, PcapPacket, PcapWriter};

use super::accidents::addresses;
use super::capture_writer::CaptureWriter;
use super::corpus::bundled;
use super::files::in_repository;
use super::frames::{ETHERNET_HEADER_LEN, Frame, frames, frames_in, pcap};
use super::sections::{ReportSection, listed_entries, listed_rules};

/// Finishes a synthetic capture, and makes its report.
pub fn report_of_written(writer: CaptureWriter) -> Report {
    report_from(&writer.finish()[..]).expect("the capture should be valid")
}

/// The bytes of a capture file [in the repository](in_repository). One whose name ends in `.zst` is decompressed.
pub fn read_capture(path: impl AsRef<Path>) -> Vec<u8> {
    let path = &in_repository(path);
    let bytes = fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    if path.extension().is_some_and(|extension| extension == "zst") {
        return zstd::decode_all(&bytes[..]).expect("the capture should be compressed with zstd");
    }
    bytes
}

/// The decompressed bytes of the bundled capture `NAME.pcap.zst`.
pub fn recording(name: &str) -> Vec<u8> {
    read_capture(bundled(&format!("{name}.pcap.zst")))
}

/// The frames of a scene in `captures/grid` with one client library.
pub fn grid_frames(scene: &str, client: &str) -> Vec<Frame> {
    frames_in(&read_capture(format!("captures/grid/{scene}.{client}.pcap.zst")))
}

/// The report of the bundled capture `NAME.pcap.zst`.
pub fn report_of_recording(name: &str) -> Report {
    report_from(&recording(name)[..]).expect("the recording should be valid")
}

/// The problems and the warnings, without the entries that are folded under them.
pub fn alarms(report: &Report) -> impl Iterator<Item = &Entry> {
    report.problems.iter().chain(&report.warnings)
}

/// The one problem or warning of a report.
pub fn only_alarm(report: &Report) -> &Entry {
    let alarms: Vec<_> = alarms(report).collect();
    assert_eq!(alarms.len(), 1, "{:?}", listed_rules(report));
    alarms[0]
}

/// The text of the cause, which the entry must have.
pub fn cause_of(entry: &Entry) -> String {
    let cause = entry.cause.as_ref().expect("the entry should have a cause");
    cause.text.to_string()
}

/// A capture as `tcpdump -s` writes it.
pub fn with_snap_length(frames: &[Frame], snap_length: usize) -> Vec<u8> {
    let header = PcapHeader {
        snaplen: 1 << 18,
        ..PcapHeader::default()
    };
    let mut file = PcapWriter::with_header(Vec::new(), header).expect("writing to a Vec should not fail");
    for (time, bytes) in frames {
        let packet = PcapPacket::new(*time, bytes.len() as u32, &bytes[..bytes.len().min(snap_length)])
            .expect("the packet should be valid");
        file.write_packet(&packet).expect("writing to a Vec should not fail");
    }
    file.into_inner()
}

/// The report of the bundled capture `NAME.pcap`.
pub fn report_of_case(name: &str) -> Report {
    report_of_file(&format!("{name}.pcap"))
}

/// The report of a capture with these frames.
pub fn report_of_frames(frames: &[Frame]) -> Report {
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

/// The rules of the problems and warnings, including those that are folded under others.
pub fn rules(report: &Report) -> BTreeSet<&str> {
    entries(report).map(|entry| entry.rule.as_str()).collect()
}

/// A recording that starts at the time 0, with `offset` added to the third byte of each address.
pub fn relocated(name: &str, offset: u8) -> Vec<Frame> {
    let mut frames = frames(bundled(&format!("{name}.pcap")));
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

/// The report of a pcap file below `captures`, after its frames were converted to Ethernet.
pub fn report_of_frames_in(path: &str) -> Report {
    report_from(&pcap(&frames(format!("captures/{path}")))[..]).expect("it is a capture")
}

/// The client ids in the entries of a rule, sorted.
pub fn clients(entries: &[Entry], rule: &str) -> Vec<String> {
    let mut ids = Vec::new();
    for entry in entries
        .iter()
        .flat_map(Entry::with_related)
        .filter(|entry| entry.rule == rule)
    {
        ids.extend(
            entry
                .who
                .iter()
                .filter_map(|who| who.split(' ').next().map(str::to_owned)),
        );
    }
    ids.sort();
    ids.dedup();
    ids
}

/// The frame numbers in the filter of an entry; of a range, both ends. For a state, they may be missing.
pub fn filtered_frames(entry: &Entry) -> Vec<u32> {
    let (_, set) = entry.filter.split_once("frame.number in").unwrap_or_default();
    let words = set.split(|c: char| !c.is_ascii_digit());
    words.filter_map(|word| word.parse().ok()).collect()
}

/// The frames of a recording whose problem is resolved at the end, and the number of frames up to the last one that
/// shows the problem.
pub fn frames_until_recovery(name: &str, rule: &str) -> (Vec<Frame>, usize) {
    let report = report_of_file(name);
    assert_eq!(ongoing_in(&report, rule), [], "{name}: {report}");
    let resolved = report
        .resolved
        .iter()
        .find(|entry| entry.rule == rule)
        .unwrap_or_else(|| panic!("{rule} should be over in {name}: {report}"));
    let last = filtered_frames(resolved).pop().unwrap_or(resolved.last_frame);
    (frames(bundled(name)), last as usize)
}

/// The report of these frames, in the order of their times.
pub fn report_of_sorted(mut packets: Vec<Frame>) -> Report {
    packets.sort_by_key(|(time, _)| *time);
    report_from(&pcap(&packets)[..]).expect("the capture should be valid")
}

/// The report of a bundled capture. `name` has the extension, but no folder.
pub fn report_of_file(name: &str) -> Report {
    kraft_capture::report(bundled(name)).expect("the bundled capture should be readable")
}

/// The entries of a rule that last until the end.
pub fn ongoing_entries<'a>(report: &'a Report, rule: &str) -> impl Iterator<Item = (ReportSection, &'a Entry)> {
    listed_entries(report).filter(move |(_, entry)| entry.rule == rule && entry.ongoing)
}

/// The section of each of the [`ongoing_entries`].
pub fn ongoing_in(report: &Report, rule: &str) -> Vec<ReportSection> {
    ongoing_entries(report, rule).map(|(section, _)| section).collect()
}

/// The rules of the unresolved problems.
pub fn problem_rules(report: &Report) -> Vec<&str> {
    report.problems.iter().map(|entry| &*entry.rule).collect()
}

/// The update about the two brokers with one id.
pub fn duplicate_id_update() -> ProblemUpdate {
    let reader = Reader::new().file(bundled("problem-duplicate-id.pcap"));
    let mut reading = reader.start().expect("the bundled capture should be readable");
    while reading.step() != ReadStep::End {}
    reading.problem_updates().remove(0)
}
