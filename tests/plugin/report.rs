//! Tests the report that a real tshark prints with `-z kraft,json`: it is as `docs/report.md` says, its filters work, and the tables say
//! the same.

use std::collections::BTreeSet;
use std::path::Path;

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, TopicName};
use kafka_protocol::protocol::{Encodable, StrBytes};
use kraft::internals::report::rows::{Cell, TableSection};
use kraft::internals::report::{Report, diagnosis_table};
use serde_json::{Value, json};

use crate::support::batches::batch_with_payload;
use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::corpus::{PerCapture, all_captures, in_parallel, name};
use crate::support::floods::with_size_prefix;
use crate::support::tshark::tshark;
use crate::support::tshark_output::json_of;

const PAGE: &str = include_str!("../../docs/report.md");

/// The lists of entries, each with its section in the story's window.
const LISTS: [(&str, &str); 3] = [
    ("problems", "1. Problems"),
    ("resolved", "2. Resolved"),
    ("notes", "4. Notes"),
];

#[test]
fn the_report_has_the_keys_that_its_page_lists() {
    in_parallel(&all_captures(), |capture| {
        let report = report(capture);
        assert_eq!(keys(report), listed("Keys"));
        assert_eq!(
            (&report["format"], &report["version"]),
            (&json!(2), &json!(env!("CARGO_PKG_VERSION")))
        );
        assert_eq!(keys(&report["capture"]), listed("capture"));
        entries(report).for_each(|entry| assert_eq!(keys(entry), listed("Entries")));
        entries(report)
            .flat_map(|entry| list(&entry["proof"]))
            .for_each(|it| assert_eq!(keys(it), listed("proof")));
        assert_eq!(keys(&report["timeline"]), listed("timeline"));
        for part in ["lanes", "intervals", "lags"] {
            list(&report["timeline"][part])
                .iter()
                .for_each(|it| assert_eq!(keys(it), listed(part)));
        }
        let mut phases = list(&report["timeline"]["lanes"])
            .iter()
            .flat_map(|lane| list(&lane["phases"]));
        assert!(phases.all(|phase| listed("States").contains(text(&phase["state"]))));
        for part in ["not_read", "events"] {
            list(&report[part])
                .iter()
                .for_each(|it| assert_eq!(keys(it), listed(part)));
        }
        assert_eq!(keys(&report["tables"]), listed("tables"));
        for (table, columns) in rows_under("tables") {
            let rows = list(&report["tables"][table.trim_matches('`')]);
            rows.iter()
                .for_each(|row| assert_eq!(keys(row), words(columns).collect()));
        }
    });
}

#[test]
fn the_verdict_follows_from_the_lists() {
    let verdicts = in_parallel(&all_captures(), |capture| {
        let report = report(capture);
        let expected = match ["problems", "not_read"].map(|part| list(&report[part]).is_empty()) {
            [false, _] => "problems",
            [true, false] => "incomplete",
            [true, true] if report["capture"]["messages"] == 0 => "no_kafka",
            [true, true] => "ok",
        };
        assert_eq!(report["verdict"], expected);
        for it in list(&report["not_read"]) {
            assert!(
                listed("Reasons").contains(text(&it["reason"])) && number(&it["count"]) > 0,
                "{it}"
            );
        }
        expected
    });
    assert!(["problems", "ok"].iter().all(|verdict| verdicts.contains(verdict)));
    assert_eq!(
        report(Path::new("captures/cases/http-on-9093.pcap"))["verdict"],
        "no_kafka"
    );
}

#[test]
fn entries_say_who_how_often_and_how_sure() {
    in_parallel(&all_captures(), |capture| {
        let report = report(capture);
        for entry in entries(report) {
            assert!(
                ["error", "warning", "note"].contains(&text(&entry["severity"])),
                "{entry}"
            );
            assert!(
                ["proven", "likely", "symptom"].contains(&text(&entry["certainty"])),
                "{entry}"
            );
            assert!(
                !text(&entry["text"]).is_empty() && entry["remedy"].is_string(),
                "{entry}"
            );
            assert!(
                !list(&entry["who"]).is_empty() && entry["values"].is_object(),
                "{entry}"
            );
            let frames = [
                &json!(1),
                &entry["first_frame"],
                &entry["last_frame"],
                &report["capture"]["frames"],
            ];
            assert!(frames.map(number).is_sorted() && number(&entry["count"]) > 0, "{entry}");
            let times = [&entry["first_time"], &entry["last_time"], &report["capture"]["start"]].map(text);
            assert!(
                times
                    .iter()
                    .all(|time| time.find('T') == Some(10) && time.ends_with('Z')),
                "{entry}"
            );
        }
    });
}

#[test]
fn each_filter_of_an_entry_finds_its_packets() {
    let asked = in_parallel(&all_captures(), |capture| {
        let first = |entry: &Value| {
            format!(
                "({}) and frame.number == {}",
                text(&entry["filter"]),
                entry["first_frame"]
            )
        };
        let filters: Vec<String> = entries(report(capture)).map(first).collect();
        assert_each_finds_a_frame(capture, &filters);
        filters.len()
    });
    assert!(asked.iter().sum::<usize>() > 100);
}

/// Each filter gets its own statistics of protocols, so that one run is enough.
fn assert_each_finds_a_frame(capture: &Path, filters: &[String]) {
    if filters.is_empty() {
        return;
    }
    let file = tshark().readable_copy(capture);
    let options = filters.iter().map(|filter| format!("-zio,phs,{filter}"));
    let options: Vec<String> = options.collect();
    let arguments: Vec<&str> = ["-q", "-r", &file]
        .into_iter()
        .chain(options.iter().map(String::as_str))
        .collect();
    let printed = tshark().run(&arguments);
    for filter in filters {
        let (_, rest) = printed
            .split_once(&format!("Filter: {filter}\n"))
            .expect("tshark repeats each filter");
        let mut protocols = rest.lines().take_while(|line| !line.starts_with('='));
        assert!(
            protocols.any(|line| line.contains(" frames:1 ")),
            "{filter} finds nothing in {}",
            name(capture)
        );
    }
}

#[test]
fn the_window_of_the_story_says_what_the_report_says() {
    in_parallel(&all_captures(), |capture| {
        let report = report(capture);
        let story = diagnosis_table::sections(read_back(capture));
        for (part, title) in LISTS {
            // The line that says that there is no trouble has no filter.
            let rows: Vec<_> = section(&story, title).filter(|row| !row[5].is_empty()).collect();
            assert_eq!(rows.len(), list(&report[part]).len(), "{}: {title}", name(capture));
            for (row, entry) in rows.iter().zip(list(&report[part])) {
                assert_eq!(
                    row[1..4],
                    ["first_frame", "count", "last_frame"].map(|key| entry[key].to_string())
                );
                // After `Error, `, a text goes on in lower case.
                let says = |key| row[4].to_lowercase().contains(&text(&entry[key]).to_lowercase());
                assert!(
                    says("text") && says("remedy") && row[5] == entry["filter"],
                    "{row:?} {entry}"
                );
            }
        }
        let events = list(&report["events"]).iter().map(|event| text(&event["text"]));
        assert!(
            section(&story, "5. Timeline").map(|row| row[4].clone()).eq(events),
            "{}",
            name(capture)
        );
        assert_eq!(section(&story, "3. Not read").count(), list(&report["not_read"]).len());
        let is_healthy = section(&story, "1. Problems").any(|row| row[4].starts_with("No problems detected"));
        assert_eq!(is_healthy, report["verdict"] == "ok", "{}", name(capture));
    });
}

#[test]
fn a_report_that_is_read_back_gives_the_same_json() {
    in_parallel(&all_captures(), |capture| {
        let mut again = Vec::new();
        read_back(capture).write_json(&mut again).expect("a vector has room");
        assert_eq!(String::from_utf8_lossy(&again), json_of(capture));
    });
}

#[test]
fn a_filter_chooses_what_the_report_is_about() {
    let file = tshark().readable_copy(Path::new("captures/ok/problem-old-broker.pcap"));
    let verdicts = [
        "kraft.broker_id == 2",
        "kraft.broker_id == 1 and kraft.api_key == 63",
        "udp",
    ]
    .map(|filter| parsed(&["-r", &file, "-z", &format!("kraft,json,{filter}")])["verdict"].clone());
    assert_eq!(verdicts, ["problems", "ok", "no_kafka"]);
}

#[test]
fn a_note_and_a_warning_with_the_same_text_are_two_events() {
    let events = list(&report(Path::new("captures/ok/tls-expired-certificate.pcap"))["events"]);
    let expired = events
        .iter()
        .filter(|event| text(&event["text"]).contains("expired on"));
    assert!(expired.map(|event| number(&event["frame"])).eq([20, 44]));
}

/// Only the start of each request is captured.
#[test]
fn bytes_are_counted_beyond_32_bits() {
    const SIZE: u32 = 100_000_000;
    let mut writer = CaptureWriter::new();
    for port in 40_000..40_050 {
        let mut line = writer.open(port, 9092);
        let mut request = produce(1);
        request[..4].copy_from_slice(&(SIZE - 4).to_be_bytes());
        writer.send(&mut line, End::Client, &request);
    }
    let arguments = [
        "-r",
        &tshark().write("many-bytes.pcap", &writer.finish()),
        "-o",
        "kraft.desegment:FALSE",
    ];
    assert_total(&arguments, ("clients", "bytes"), 50 * u64::from(SIZE));
}

/// The header of a batch says how many records it has.
#[test]
fn records_are_counted_beyond_32_bits() {
    let mut writer = CaptureWriter::new();
    for port in 40_000..40_003 {
        let mut line = writer.open(port, 9092);
        writer.send(&mut line, End::Client, &produce(i32::MAX));
    }
    let file = tshark().write("many-records.pcap", &writer.finish());
    assert_total(&["-r", &file], ("topics", "records_produced"), 3 * i32::MAX as u64);
}

/// The first row of a table has this number, in JSON and when it is printed.
fn assert_total(arguments: &[&str], (table, key): (&str, &str), total: u64) {
    assert_eq!(
        parsed(&[arguments, &["-z", "kraft,json"]].concat())["tables"][table][0][key],
        total
    );
    let printed = tshark().run(&[arguments, &["-q", "-z", &format!("kraft,{table}")]].concat());
    assert!(
        printed.split('|').any(|cell| cell.trim() == total.to_string()),
        "{printed}"
    );
}

/// A Produce request with a batch that says that it has so many records.
fn produce(records: i32) -> Vec<u8> {
    const VERSION: u8 = 7;
    let partition = PartitionProduceData::default().with_records(Some(batch_with_payload(0, 0, records, &[]).into()));
    let topic = TopicProduceData::default().with_name(TopicName(StrBytes::from_static_str("orders")));
    let request = ProduceRequest::default().with_topic_data(vec![topic.with_partition_data(vec![partition])]);
    let mut bytes = vec![0, 0, 0, VERSION, 0, 0, 0, 1, 0, 1, b'k'];
    request.encode(&mut bytes, VERSION.into()).expect("a message");
    with_size_prefix(bytes)
}

fn report(capture: &Path) -> &'static Value {
    static REPORTS: PerCapture<Value> = PerCapture::new();
    REPORTS.get_or_init(capture, || serde_json::from_str(json_of(capture)).expect("it is JSON"))
}

/// The report of a bundled capture, from tshark's JSON.
pub fn read_back(capture: &Path) -> Report {
    Report::from_json(json_of(capture).as_bytes()).expect("it is a report")
}

/// The report that tshark prints with these arguments, from its JSON.
pub fn read(arguments: &[&str]) -> Report {
    Report::from_json(tshark().run(&[&["-q"], arguments].concat()).as_bytes()).expect("it is a report")
}

/// The report that tshark prints with these arguments.
pub fn parsed(arguments: &[&str]) -> Value {
    let printed = tshark().run(&[&["-q"], arguments].concat());
    serde_json::from_str(&printed).unwrap_or_else(|error| panic!("{error}: {printed}"))
}

fn entries(report: &Value) -> impl Iterator<Item = &Value> {
    LISTS.iter().flat_map(|(part, _)| list(&report[part]))
}

/// The rows of a section of a window.
fn section(all: &[TableSection], title: &str) -> impl Iterator<Item = Vec<String>> {
    let section = all
        .iter()
        .find(|section| section.title == title)
        .expect("there is such a section");
    section.rows.iter().map(|row| row.iter().map(Cell::to_string).collect())
}

/// The rows of the table under a heading of the page.
fn rows_under(heading: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let (_, rest) = PAGE
        .split_once(&format!("# {heading}\n"))
        .expect("the page has the heading");
    let lines = rest
        .lines()
        .take_while(|line| !line.starts_with('#'))
        .filter(|line| line.starts_with("| `"));
    lines.filter_map(|line| line[2..].split_once(" | "))
}

/// The keys in its first column.
fn listed(heading: &str) -> BTreeSet<&'static str> {
    rows_under(heading).flat_map(|(keys, _)| words(keys)).collect()
}

/// What stands between backticks.
fn words(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

fn keys(value: &Value) -> BTreeSet<&str> {
    value
        .as_object()
        .unwrap_or_else(|| panic!("{value} is no object"))
        .keys()
        .map(String::as_str)
        .collect()
}

/// A value that must be a list.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap_or_else(|| panic!("{value} is no list"))
}

/// A value that must be a text.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

/// A value that must be a number.
pub fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_else(|| panic!("{value} is no number"))
}
