//! Tests that the parts of a report agree with each other, for all bundled captures.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use kraft_report::{Entry, Report};
use kraft_state::thresholds::QUIET;
use kraft_testing::corpus::{PerCapture, in_parallel, name, whole_corpus};
use kraft_testing::frames::frames_in;
use kraft_testing::recordings::{alarms, read_capture, report_of_frames};
use kraft_testing::sections::listed_entries;
use pcap_file::DataLink;
use pcap_file::pcap::PcapReader;

/// Applies `check` to the report of each bundled capture, and returns its results with the names of the captures.
fn for_all_reports<R: Send>(check: impl Fn(&Report) -> R + Sync) -> Vec<(String, R)> {
    static REPORTS: PerCapture<Option<Report>> = PerCapture::new();
    let results = in_parallel(&whole_corpus(), |path: &Path| {
        let report = REPORTS.get_or_init(path, || kraft_capture::report_from(&read_capture(path)[..]).ok());
        Some((name(path).to_owned(), check(report.as_ref()?)))
    });
    results.into_iter().flatten().collect()
}

/// Asserts that each ongoing entry reaches the end of the capture, and returns their number.
fn check_ongoing(report: &Report) -> usize {
    let entries = listed_entries(report).flat_map(|(_, entry)| entry.with_related());
    let ongoing: Vec<&Entry> = entries.filter(|entry| entry.ongoing).collect();
    for entry in &ongoing {
        let end = report.capture.end.expect("a capture with an entry should have an end");
        assert!(end - entry.last_time <= QUIET, "{entry}: {report}");
    }
    ongoing.len()
}

#[test]
#[ignore = "slow"]
fn an_ongoing_entry_reaches_the_end_of_the_capture() {
    let checked: usize = for_all_reports(check_ongoing).iter().map(|(_, count)| count).sum();
    assert!(checked >= 500, "only {checked} entries were ongoing");
}

/// Whether a capture is a pcap file without a short snap length, with Ethernet frames or Linux's cooked headers.
fn has_whole_frames(capture: &[u8]) -> bool {
    let Ok(file) = PcapReader::new(capture) else {
        return false;
    };
    let links = [DataLink::ETHERNET, DataLink::LINUX_SLL, DataLink::LINUX_SLL2];
    links.contains(&file.header().datalink) && file.header().snaplen >= 0xffff
}

#[test]
#[ignore = "slow"]
fn an_ongoing_entry_reaches_the_end_of_any_part_of_a_capture() {
    const MAX_WINDOWS: u32 = 8;

    let counts = in_parallel(&whole_corpus(), |path: &Path| {
        let bytes = read_capture(path);
        if !has_whole_frames(&bytes) {
            return 0;
        }
        let frames = frames_in(&bytes);
        let (Some(&(start, _)), Some(&(end, _))) = (frames.first(), frames.last()) else {
            return 0;
        };
        let length = end.saturating_sub(start);
        if length < Duration::from_secs(45) {
            return 0;
        }
        let step = Duration::from_secs(20).max(length / MAX_WINDOWS);
        let size = Duration::from_secs(60).min(length / 2);
        let ends = (1..=MAX_WINDOWS).map(|index| start + step * index);
        let mut checked = 0;
        for until in ends.take_while(|until| *until < end) {
            let window = frames
                .iter()
                .filter(|(time, _)| *time <= until && until <= *time + size);
            checked += check_ongoing(&report_of_frames(&Vec::from_iter(window.cloned())));
        }
        checked
    });
    let checked: usize = counts.iter().sum();
    assert!(checked >= 100, "only {checked} entries were ongoing");
}

#[test]
#[ignore = "slow"]
fn the_only_affected_client_is_the_one_that_the_text_names() {
    let counts = for_all_reports(|report| {
        let mut checked = 0;
        for entry in alarms(report) {
            let (Some(client), [who]) = (entry.values.get("client"), &entry.who[..]) else {
                continue;
            };
            let client = client.to_string();
            if let (Some((id, _)), true) = (who.split_once(" ("), entry.text.contains(&client)) {
                assert!(client.contains(id), "{who}: {entry}");
                checked += 1;
            }
        }
        checked
    });
    let checked: usize = counts.iter().map(|(_, count)| count).sum();
    assert!(checked >= 200, "only {checked} entries name their client");
}

#[test]
#[ignore = "slow"]
fn a_broker_only_has_two_rows_if_two_processes_claim_its_id() {
    let has_twins = for_all_reports(|report| {
        let mut known = BTreeSet::new();
        report.tables["brokers"].iter().any(|row| {
            let address = row["address"].to_string();
            let host = address.rsplit_once(':').map_or(&*address, |(host, _)| host).to_owned();
            !host.is_empty() && !known.insert([row["broker"].to_string(), row["cluster"].to_string(), host])
        })
    });
    let with_twins = has_twins.iter().filter(|(_, has_twins)| *has_twins);
    let names = BTreeSet::from_iter(with_twins.map(|(name, _)| name.as_str()));
    // In each of these, a second process tries to register while the first one still holds the id.
    let expected = [
        "malformed-bool.pcap",
        "malformed-truncated-response.pcap",
        "malformed-utf8.pcap",
        "problem-duplicate-id.pcap",
        "tags-all-levels.pcap",
    ];
    assert_eq!(names, BTreeSet::from(expected));
}
