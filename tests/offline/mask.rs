//! Tests that a masked report has no name of the capture, and still says the same.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use kraft::{ReadStep, Reader, Report, Style};

use crate::support::corpus::{all_captures, in_parallel, regression_captures};
use crate::support::uniform_names;

/// The report as text, as each table, as JSON and as a page.
fn all_output(report: &Report) -> String {
    let mut out = report.to_string().into_bytes();
    Report::table_names()
        .try_for_each(|name| report.write_table(name, Style::PLAIN, &mut out))
        .expect("it has them");
    report
        .write_json(&mut out)
        .and_then(|()| report.write_html(&mut out))
        .expect("a vector takes all");
    String::from_utf8(out).expect("it is text")
}

fn masked(path: impl AsRef<Path>) -> Report {
    Reader::new().file(path).mask().report().expect("it is bundled")
}

#[test]
fn a_marker_in_each_text_of_each_api_is_gone_whatever_the_error() {
    let mut rules = BTreeSet::new();
    for error in [0, -1, 3, 23, 29, 30, 31, 35, 40, 42, 53, 58, 82, 90, 101, 104, 127] {
        let capture = uniform_names::capture("MARKER", error);
        let [plain, masked] = [Reader::new(), Reader::new().mask()].map(|reader| {
            let report = reader
                .stream("MARKER.pcap", &capture[..capture.len() - 1])
                .report()
                .expect("it is a capture");
            rules.extend(report.problems.iter().map(|it| it.rule.clone()));
            all_output(&report)
        });
        assert!(plain.contains("MARKER.pcap") && plain.contains("BwcHBw"));
        let leak = masked
            .lines()
            .find(|line| ["MARKER", "BwcHBw", "07070707"].iter().any(|name| line.contains(name)));
        assert_eq!(leak, None, "error {error}");
    }
    assert!(rules.len() > 10, "{rules:?}");
}

/// The words of a text. An address and a name with dots are one word; a number is none.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text
        .split(|c: char| !(c.is_alphanumeric() || "._".contains(c)))
        .map(|word| word.trim_matches('.'));
    words.filter(|word| word.len() > 2 && (word.contains(char::is_alphabetic) || word.matches('.').count() == 3))
}

/// The code in a folder, without its comments and tests.
fn code_in(path: &Path) -> String {
    if path.is_dir() {
        return path
            .read_dir()
            .expect("it is there")
            .map(|entry| code_in(&entry.expect("it can be read").path()))
            .collect();
    }
    let text = fs::read_to_string(path).expect("it is text");
    let lines = text
        .lines()
        .take_while(|line| *line != "mod tests {")
        .filter(|line| !line.trim_start().starts_with("//"));
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn no_word_and_no_address_of_a_recording_is_left() {
    let code = code_in(Path::new("src"));
    let own: BTreeSet<&str> = words(&code).filter(|word| word.contains(char::is_alphabetic)).collect();
    let checked = in_parallel(&[all_captures(), regression_captures()].concat(), |path| {
        let mut names = BTreeSet::new();
        for message in kraft::messages(path).expect("it is bundled") {
            names.extend([message.source(), message.destination()].map(|end| end.ip().to_string()));
            let texts = message
                .fields()
                .filter(|(_, value)| matches!(value, kraft::Value::Text(_) | kraft::Value::Uuid(_)));
            texts.for_each(|(_, value)| names.extend(words(&value.to_string()).map(str::to_owned)));
        }
        let (report, plain) = (masked(path), kraft::report(path).expect("it is bundled"));
        let rules = |report: &Report| {
            report
                .problems
                .iter()
                .map(|it| (it.rule.clone(), it.count))
                .collect::<Vec<_>>()
        };
        assert_eq!((report.verdict, rules(&report)), (plain.verdict, rules(&plain)));
        let output = all_output(&report);
        let left = words(&output).filter(|word| names.contains(*word) && !own.contains(word));
        (
            names.len(),
            left.map(|word| format!("{}: {word}", path.display()))
                .collect::<BTreeSet<_>>(),
        )
    });
    assert!(checked.iter().map(|(names, _)| names).sum::<usize>() > 2000);
    assert_eq!(checked.iter().flat_map(|(_, left)| left).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn a_name_has_the_same_number_everywhere_and_filters_name_only_frames() {
    let report = masked("captures/cases/report-poison-pill.pcap");
    let trouble = &report.problems[0];
    let group = &report.tables["groups"][0];
    assert!(
        trouble
            .text
            .starts_with("Group group-1 is stuck at offset 3 of topic-1-0"),
        "{trouble}"
    );
    assert!(
        trouble.who == ["client-1 (host-1)"] && trouble.proof[0].client == "client-1 (host-1)",
        "{trouble:?}"
    );
    assert!(
        group["group"] == "group-1" && group["clients"] == "client-1" && group["filter"] == kraft::Cell::Unknown,
        "{group:?}"
    );
    assert!(report.timeline.lags[0].group == "group-1" && report.tables["topics"][0]["topic"] == "topic-1");
    assert_eq!(
        masked("captures/ok/problem-duplicate-id.pcap").problems[0].filter,
        "frame.number in {123, 213}"
    );
    assert_eq!(
        all_output(&report).matches("The capture itself is not").count(),
        2,
        "in the story, and on the page"
    );
}

#[test]
fn news_have_the_same_numbers_as_the_report_behind_them() {
    let mut reading = Reader::new()
        .file("captures/ok/problem-duplicate-id.pcap")
        .mask()
        .start()
        .expect("it is bundled");
    while reading.step() != ReadStep::End {}
    let news = reading.problem_updates();
    assert_eq!(
        news[0].problem.text,
        "Two brokers have node.id 1, change one: host-1:19092 and host-1:19094"
    );
    assert_eq!(news[0].problem.text, reading.report().problems[0].text);
}
