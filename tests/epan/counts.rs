//! Tests that the count of an entry, the number in its text and the frames that its filter finds all agree.

use std::path::Path;

use kraft::{Entry, Report};
use kraft_testing::corpus::{every_capture, in_parallel, name, sample};
use kraft_testing::recordings::filtered_frames;

use crate::harness::tshark::tshark;

/// All entries of a report, including those that are folded under others.
fn all_entries(report: &Report) -> Vec<&Entry> {
    let sections = [&report.problems, &report.warnings, &report.resolved, &report.notes];
    sections.into_iter().flatten().flat_map(Entry::with_related).collect()
}

fn report_of(capture: &Path) -> Report {
    kraft::report(capture).expect("the bundled capture should be readable")
}

/// The number of frames that each filter finds in one pass. Each gets its own protocol hierarchy, so one run is enough.
fn frames_found(capture: &Path, filters: &[&str]) -> Vec<u64> {
    let file = tshark().readable_copy(capture);
    let options: Vec<String> = filters.iter().map(|filter| format!("-zio,phs,{filter}")).collect();
    let mut arguments = vec!["-q", "-r", &file];
    arguments.extend(options.iter().map(String::as_str));
    let printed = tshark().run(&arguments);

    let count = |filter: &&str| {
        let (_, rest) = printed
            .split_once(&format!("Filter: {filter}\n"))
            .expect("tshark should repeat each filter");
        let hierarchy = rest.lines().take_while(|line| !line.starts_with('='));
        let link_layers = hierarchy.filter(|line| !line.starts_with(' '));
        let counts =
            link_layers.filter_map(|line| line.split_once("frames:")?.1.split(' ').next()?.parse::<u64>().ok());
        counts.sum()
    };
    filters.iter().map(count).collect()
}

/// The numbers with which a text says how often something has happened: `once`, `4 times in 7 s`.
fn stated_counts(text: &str) -> Vec<u64> {
    let text = text.replace("at least once", "").replace("at once", "");
    let words: Vec<&str> = text.split([' ', ',', '.', '(', ')']).collect();
    let mut counts = Vec::new();
    for index in 0..words.len() {
        match words[index..] {
            ["once", ..] => counts.push(1),
            [_, "times", "per" | "or", ..] => {}
            [number, "times", ..] => counts.extend(number.parse::<u64>()),
            _ => {}
        }
    }
    counts
}

/// A wait, or a cause in a request, begins before the first occurrence, and related entries extend an incident. Other
/// entries begin and end exactly with their frames.
fn assert_spans_its_frames(entry: &Entry, context: &str) {
    const INSTANT: [&str; 8] = [
        "cannot_connect",
        "closed_early",
        "disconnected",
        "foreign_response",
        "handshake_failed",
        "irreversible_error",
        "requests_retried",
        "throttled",
    ];

    let frames = filtered_frames(entry);
    let ends = [frames[0], frames[frames.len() - 1]];
    let is_instant = INSTANT.iter().any(|symptom| entry.symptom == *symptom);
    if is_instant && entry.related.is_empty() && !stated_counts(&entry.text.to_string()).is_empty() {
        assert_eq!([entry.first_frame, entry.last_frame], ends, "{context}");
    }
    assert!(entry.first_frame <= ends[0] && ends[1] <= entry.last_frame, "{context}");
}

fn assert_counts_agree(capture: &Path) -> usize {
    let report = report_of(capture);
    let entries = all_entries(&report);
    if entries.is_empty() {
        return 0;
    }
    let filters: Vec<&str> = entries.iter().map(|entry| entry.filter.as_str()).collect();
    for (entry, found) in entries.iter().zip(frames_found(capture, &filters)) {
        let context = format!("{}: {entry} ({})", name(capture), entry.filter);
        assert!(found > 0, "the filter finds nothing in {context}");
        let Some(count) = entry.count else { continue };
        assert_eq!(found, count, "{context}");
        assert_spans_its_frames(entry, &context);
        for stated in stated_counts(&format!("{} {}", entry.text, entry.headline())) {
            assert_eq!(stated, count, "{context}");
        }
    }
    entries.len()
}

#[test]
#[ignore = "slow"]
fn each_count_is_what_its_filter_finds_and_what_its_text_says() {
    let checked = in_parallel(&sample(every_capture(), 0), assert_counts_agree);
    assert!(checked.iter().sum::<usize>() > 10);
}

#[test]
#[ignore = "slow"]
fn a_cause_that_is_only_proven_at_the_second_attempt_counts_the_first_one_too() {
    let capture = Path::new("captures/faults/problem-duplicate-id.pcap");
    let entry = &report_of(capture).problems[0];
    assert!(entry.count == Some(5) && entry.values["times"] == 5, "{entry:?}");
    assert_counts_agree(capture);
}

#[test]
#[ignore = "slow"]
fn a_state_has_no_count_and_its_filter_shows_the_component() {
    let capture = Path::new("captures/faults/report-poison-pill.pcap");
    let entry = &report_of(capture).problems[0];
    assert!(
        entry.count.is_none() && entry.filter.starts_with("kraft.group == "),
        "{entry:?}"
    );
    assert_counts_agree(capture);
}
