//! Tests that a masked report contains no names from the capture, and otherwise says the same.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use kraft_capture::{ReadStep, Reader};
use kraft_protocol::object_tree::Value;
use kraft_report::{Report, Style};
use kraft_testing::corpus::{all_captures, in_parallel, list_folder, regression_captures};
use kraft_testing::files::in_repository;
use kraft_testing::reports::verbose;
use kraft_testing::uniform_names;

/// The report as text, as each table, as JSON and as a page.
fn all_output(report: &Report) -> String {
    let mut out = verbose(report).into_bytes();
    for name in Report::table_names() {
        report
            .write_tables(&[name], Style::PLAIN, &mut out)
            .expect("the table should exist");
    }
    report.write_json(&mut out).expect("writing to a Vec should not fail");
    report.write_html(&mut out).expect("writing to a Vec should not fail");
    String::from_utf8(out).expect("the text should be UTF-8")
}

fn masked(path: impl AsRef<Path>) -> Report {
    Reader::new()
        .file(path)
        .mask()
        .report()
        .expect("the bundled capture should be readable")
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
                .expect("the capture should be valid");
            rules.extend(report.problems.iter().map(|entry| entry.rule.clone()));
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

/// Splits a text into words. An IP address or a dotted name is one word, and a number is not a word.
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
            .expect("the directory should exist")
            .map(|entry| code_in(&entry.expect("the directory should be readable").path()))
            .collect();
    }
    let text = fs::read_to_string(path).expect("the text should be UTF-8");
    let lines = text
        .lines()
        .take_while(|line| *line != "mod tests {")
        .filter(|line| !line.trim_start().starts_with("//"));
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
#[ignore = "slow"]
fn no_word_and_no_address_of_a_recording_is_left() {
    let mut code = code_in(&in_repository("src"));
    for folder in list_folder(&in_repository("crates")) {
        code += &code_in(&folder.join("src"));
    }
    let own_words: BTreeSet<&str> = words(&code).filter(|word| word.contains(char::is_alphabetic)).collect();
    let checked = in_parallel(&[all_captures(), regression_captures()].concat(), |path| {
        let mut names = BTreeSet::new();
        let messages = kraft_capture::Reader::new().file(path).allow_incomplete().messages();
        for message in messages.expect("the bundled capture should be readable") {
            names.extend([message.source(), message.destination()].map(|end| end.ip().to_string()));
            let texts = message
                .fields()
                .filter(|(_, value)| matches!(value, Value::Text(_) | Value::Uuid(_)));
            for (_, value) in texts {
                names.extend(words(&value.to_string()).map(str::to_owned));
            }
        }

        let report = masked(path);
        let plain = kraft_capture::report(path).expect("the bundled capture should be readable");
        let rules = |report: &Report| {
            report
                .problems
                .iter()
                .map(|entry| (entry.rule.clone(), entry.count))
                .collect::<Vec<_>>()
        };
        assert_eq!((report.verdict, rules(&report)), (plain.verdict, rules(&plain)));
        let output = all_output(&report);
        let leaked = words(&output).filter(|word| names.contains(*word) && !own_words.contains(word));
        let leaks: BTreeSet<String> = leaked.map(|word| format!("{}: {word}", path.display())).collect();
        (names.len(), leaks)
    });
    assert!(checked.iter().map(|(names, _)| names).sum::<usize>() > 2000);
    assert_eq!(
        checked.iter().flat_map(|(_, leaked)| leaked).collect::<Vec<_>>(),
        [""; 0]
    );
}

#[test]
fn a_name_has_the_same_number_everywhere_and_filters_name_only_frames() {
    let report = masked(in_repository("captures/faults/report-poison-pill.pcap"));
    let problem = &report.problems[0];
    let group = &report.tables["groups"][0];
    assert!(
        problem
            .text
            .starts_with("Group group-1 is stuck at offset 3 of topic-1-0"),
        "{problem}"
    );
    assert!(
        problem.who == ["client-1 (host-1)"] && problem.proof[0].client.as_deref() == Some("client-1 (host-1)"),
        "{problem:?}"
    );
    assert!(
        group["group"] == "group-1"
            && group["clients"].items() == ["client-1"]
            && group["filter"] == kraft_report::Cell::Unknown,
        "{group:?}"
    );
    assert!(report.timeline.lags[0].group == "group-1" && report.tables["topics"][0]["topic"] == "topic-1");
    assert_eq!(problem.filter, "frame.number in {62, 67, 68, 165, 167}");
    assert_eq!(
        all_output(&report).matches("The capture itself is not").count(),
        2,
        "in the text report, and on the page"
    );
}

#[test]
fn problem_updates_use_the_same_masked_names_as_the_final_report() {
    let mut reading = Reader::new()
        .file(in_repository("captures/faults/problem-duplicate-id.pcap"))
        .mask()
        .start()
        .expect("the bundled capture should be readable");
    while reading.step() != ReadStep::End {}
    let updates = reading.problem_updates();
    let text = updates[0].problem.headline();
    assert_eq!(*text, "Two brokers have node.id 1: host-1:19092 and host-1:19094");
    assert_eq!(*text, *reading.report().problems[0].headline());
}
