//! Opens stored reports, baselines and extracts.

use kraft::{Report, Style};
use kraft_testing::samples::{REQUEST, RESPONSE};
use serde_json::Value;

use super::read;
use crate::harness::command::run;

const REPORTS: [&str; 4] = [
    "0.6.0/report.json",
    "0.7.0/report.json",
    "0.8.0/report.json",
    "0.9.0/report.json",
];
const RELEASES_WITH_EXTRACT: [&str; 3] = ["0.7.0", "0.8.0", "0.9.0"];

/// Asserts that `current` has each key and value of `stored`, at any depth. It may have further keys.
fn assert_has_all_of(stored: &Value, current: &Value, path: &str) {
    match (stored, current) {
        (Value::Object(stored), Value::Object(current)) => {
            for (key, value) in stored {
                let path = format!("{path}.{key}");
                let current = current.get(key).unwrap_or_else(|| panic!("{path} is lost"));
                assert_has_all_of(value, current, &path);
            }
        }
        (Value::Array(stored), Value::Array(current)) => {
            assert_eq!(stored.len(), current.len(), "the length of {path}");
            for (index, (stored, current)) in stored.iter().zip(current).enumerate() {
                assert_has_all_of(stored, current, &format!("{path}[{index}]"));
            }
        }
        _ => assert_eq!(stored, current, "{path}"),
    }
}

fn open(path: &str) -> Report {
    Report::from_json(read(path).as_bytes()).unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn extract_of(release: &str) -> String {
    format!("tests/stored/{release}/extract.pcapng")
}

fn parse(json: &str) -> Value {
    serde_json::from_str(json).expect("the text should be JSON")
}

fn written_by(write: impl FnOnce(&mut Vec<u8>) -> std::io::Result<()>) -> String {
    let mut out = Vec::new();
    write(&mut out).expect("a vector takes all output");
    String::from_utf8(out).expect("the output should be UTF-8")
}

/// The output of a command that must succeed without a message.
fn stdout_of(arguments: &[&str]) -> String {
    let outcome = run(arguments);
    assert_eq!((outcome.status, &*outcome.stderr), (0, ""), "{arguments:?}");
    outcome.stdout
}

#[test]
fn a_report_keeps_each_key_and_value() {
    for path in REPORTS {
        let written = written_by(|out| open(path).write_json(out));
        assert_has_all_of(&parse(&read(path)), &parse(&written), path);
    }
}

#[test]
fn a_report_is_shown_as_text_as_tables_and_as_a_page() {
    let table_names = Vec::from_iter(Report::table_names());
    for path in REPORTS {
        let report = open(path);
        let problem = &report.problems[0];
        let text = written_by(|out| report.write_verbose_text(Style::PLAIN, out));
        let page = written_by(|out| report.write_html(out));
        for output in [text, page] {
            assert!(output.contains(&*problem.text), "{path}: {output}");
            assert!(output.contains(problem.rule.as_str()), "{path}: {output}");
        }

        let tables = written_by(|out| report.write_verbose_tables(&table_names, Style::PLAIN, out));
        let client = report.tables["clients"][0]["client"].to_string();
        assert!(!client.is_empty() && tables.contains(&client), "{path}: {tables}");
    }
}

#[test]
fn a_report_keeps_a_rule_that_no_longer_exists() {
    assert!("records_dropped".parse::<kraft::RuleName>().is_err());
    assert_eq!(open("0.6.0/report.json").problems[0].symptom, "records_dropped");
}

#[test]
fn the_same_capture_gives_the_same_baseline() {
    for name in ["billing-1", "orders", "wordcount"] {
        let current = stdout_of(&["baseline", &format!("captures/runs/{name}.pcap")]);
        assert_eq!(current, read(&format!("0.7.0/{name}.baseline")), "{name}");
    }
    let current = stdout_of(&["baseline", "captures/cluster/crash-and-disk.pcap.zst"]);
    assert_eq!(current, read("0.9.0/crash-and-disk.baseline"));
}

#[test]
fn the_same_bytes_are_decoded_to_the_same_json() {
    let current = stdout_of(&["decode", "--json", REQUEST, RESPONSE]);
    assert_has_all_of(&parse(&read("0.8.0/decode.json")), &parse(&current), "decode.json");
}

/// The extracts are encrypted, with their made-up secrets in the file.
#[test]
fn an_extract_has_the_same_messages_and_records() {
    for release in RELEASES_WITH_EXTRACT {
        for (command, count) in [("messages", 28), ("records", 5)] {
            let name = format!("{release}/extract.{command}.jsonl");
            let mut stored = Vec::from_iter(read(&name).lines().map(parse));
            assert_eq!(stored.len(), count);
            for line in &mut stored {
                // This text is not in the extract, and may change in any release.
                line.as_object_mut().expect("a line is an object").remove("info");
            }
            let current = stdout_of(&[command, &extract_of(release)]).lines().map(parse).collect();
            assert_has_all_of(&Value::Array(stored), &current, &name);
        }
    }
}

#[test]
fn json_for_encode_gives_the_same_bytes() {
    assert_eq!(
        stdout_of(&["encode", "tests/stored/0.9.0/encode.jsonl"]),
        read("0.9.0/encode.hex")
    );
}

#[test]
fn the_report_of_an_extract_covers_all_of_it() {
    for release in RELEASES_WITH_EXTRACT {
        let report = kraft::report(extract_of(release)).expect("the extract should open");
        assert_eq!(report.not_read, []);
        assert_eq!(report.verdict, kraft::Verdict::Ok, "{report}");
        assert_eq!(
            (report.capture.messages, report.capture.records_produced),
            (28, Some(5))
        );
    }
}
