//! Tests what the default text leaves out.

use expect_test::expect;
use kraft_report::{Report, Style};
use kraft_testing::corpus::{all_captures, in_parallel, name, regression_captures};
use kraft_testing::files::in_repository;
use kraft_testing::recordings::read_capture;
use kraft_testing::reports::verbose;

fn count_lines(report: &Report) -> usize {
    let terminal = Style {
        width: Some(120),
        height: Some(24),
        color: false,
    };
    let mut text = Vec::new();
    report
        .write_text(terminal, &mut text)
        .expect("writing to a Vec cannot fail");
    String::from_utf8_lossy(&text).lines().count()
}

fn headings(text: &str) -> Vec<&str> {
    let is_heading = |line: &&str| line.starts_with(char::is_uppercase) && !line.contains(['.', ':']);
    // The first line of an entry begins with its name.
    let starts = text.lines().map(|line| match line.split_once(", ") {
        Some((name, _)) if name.starts_with("Problem ") || name.starts_with("Note ") => name,
        _ => line,
    });
    starts.filter(is_heading).collect()
}

#[test]
fn a_report_with_a_few_entries_has_at_most_60_lines() {
    let mut captures = [all_captures(), regression_captures()].concat();
    captures.push(in_repository("captures/faults/crowd.pcap.zst"));
    in_parallel(&captures, |capture| {
        let report = kraft_capture::report_from(&read_capture(capture)[..]).expect("a capture");
        let entries = report.problems.len() + report.warnings.len() + report.resolved.len() + report.notes.len();
        assert!(entries > 5 || count_lines(&report) <= 60, "{}: {report}", name(capture));
    });
}

#[test]
fn beside_a_problem_the_notes_and_the_overview_need_verbose_or_a_name() {
    let file = in_repository("captures/faults/clients-wrong-address.pcap");
    let report = kraft_capture::report(file).expect("a capture");
    let brief = report.to_string();
    assert_eq!(headings(&brief), ["Problem 1"]);
    assert!(brief.starts_with("1 problem.\n"), "{brief}");
    assert_eq!(
        brief.lines().last(),
        Some("For all details, 1 note and the overview, add -v (tshark: -z kraft,report,verbose).")
    );
    assert_eq!(
        headings(&verbose(&report)),
        [
            "Problem 1",
            "Note 1",
            "Clients",
            "Requests by API",
            "Errors",
            "Servers",
            "Failed connections",
            "Timeline"
        ]
    );

    let mut narrowed = report;
    narrowed.narrowed_to = Some("client orders-app".to_owned().into());
    assert_eq!(narrowed.to_string(), verbose(&narrowed));
}

#[test]
fn a_related_entry_that_repeats_the_headline_is_only_in_json() {
    let report = kraft_capture::report(in_repository("captures/faults/problem-duplicate-id.pcap")).expect("a capture");
    let related = &report.problems[0].related[0];
    assert_eq!((related.rule.as_str(), related.redundant), ("duplicate_node_id", true));
    assert!(!verbose(&report).contains("Related"));
}

fn related_lines(text: &str) -> Vec<&str> {
    let related = text.lines().filter_map(|line| line.strip_prefix("  Related"));
    related.map(str::trim).collect()
}

#[test]
fn related_entries_are_only_counted_without_verbose() {
    let report = kraft_capture::report(in_repository("captures/faults/report-poison-pill.pcap")).expect("a capture");
    assert_eq!(related_lines(&report.to_string()), ["1 not shown."]);
    let text = &report.problems[0].related[0].text;
    assert_eq!(
        related_lines(&verbose(&report)),
        [format!("12:05:03 to 12:05:54, ongoing: {text}.")]
    );
}

#[test]
fn related_damage_is_shown_without_verbose() {
    let capture = read_capture("captures/verdicts/retry-during-outage.pcap.zst");
    let report = kraft_capture::report_from(&capture[..]).expect("a capture");
    expect![[r#"
        15:29:05 to 15:29:35, last seen: Client search-created-api-40 retries without idempotence: its batches for topic search.created have no producer id, so the broker cannot detect duplicates. Client search-created-api-40 sent 6 records to search.created-3 (among offsets 212 to 217) again although the first attempt may have been appended, so they may be written twice. Enable idempotence (enable.idempotence), and find out why the first attempt was not acknowledged in time. Client settings have their Java names here.
        1 not shown."#]].assert_eq(&related_lines(&report.to_string()).join("\n"));
}
