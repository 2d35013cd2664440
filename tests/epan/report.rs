//! Tests the report that tshark prints with `-z kraft,json`: it matches `docs/reference/output.md`, its filters work, and the tables
//! agree with it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, TopicName};
use kafka_protocol::protocol::{Encodable, StrBytes};
use kraft_report::Report;
use kraft_testing::batches::batch_with_payload;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{PerCapture, all_captures, in_parallel, sample, sample_if_quick};
use kraft_testing::scenes::producers::three_producers;
use kraft_testing::wire::with_size_prefix;
use serde_json::{Value, json};

use crate::harness::tshark::tshark;
use crate::harness::tshark_output::json_of;

const PAGE: &str = include_str!("../../docs/reference/output.md");

/// The JSON key of each list of entries.
const LISTS: [&str; 4] = ["problems", "warnings", "resolved", "notes"];

#[test]
fn the_report_has_the_keys_that_its_page_lists() {
    in_parallel(&sample_if_quick(all_captures()), |capture| {
        let report = report(capture);
        assert_eq!(keys(report), documented_keys("Keys"));
        assert_eq!(
            (&report["format"], &report["version"]),
            (&json!(4), &json!(env!("CARGO_PKG_VERSION")))
        );
        assert_eq!(keys(&report["capture"]), documented_keys("capture"));
        for entry in entries(report) {
            assert_eq!(keys(entry), documented_keys("Problems, warnings and notes"));
            for proof in list(&entry["proof"]) {
                assert_eq!(keys(proof), documented_keys("proof"));
            }
        }
        assert_eq!(keys(&report["timeline"]), documented_keys("timeline"));
        for part in ["lanes", "intervals", "lags"] {
            for item in list(&report["timeline"][part]) {
                assert_eq!(keys(item), documented_keys(part));
            }
        }
        let mut phases = list(&report["timeline"]["lanes"])
            .iter()
            .flat_map(|lane| list(&lane["phases"]));
        assert!(phases.all(|phase| documented_keys("States").contains(text(&phase["state"]))));
        for part in ["not_read", "events"] {
            for item in list(&report[part]) {
                assert_eq!(keys(item), documented_keys(part));
            }
        }
        assert_eq!(keys(&report["tables"]), documented_keys("tables"));
        for (table, columns) in rows_under("tables") {
            let rows = list(&report["tables"][table.trim_matches('`')]);
            for row in rows {
                assert_eq!(keys(row), words(columns).collect());
            }
        }
    });
}

#[test]
fn the_verdict_follows_from_the_lists() {
    let verdicts = in_parallel(&sample_if_quick(all_captures()), |capture| {
        let report = report(capture);
        let expected = match ["problems", "warnings", "not_read"].map(|part| list(&report[part]).is_empty()) {
            [false, ..] => "problems",
            [true, false, _] => "warnings",
            [true, true, false] => "incomplete",
            [true, true, true] if report["capture"]["messages"] == 0 => "no_kafka",
            [true, true, true] => "ok",
        };
        assert_eq!(report["verdict"], expected);
        for item in list(&report["not_read"]) {
            assert!(
                documented_keys("Reasons").contains(text(&item["reason"])) && number(&item["count"]) > 0,
                "{item}"
            );
        }
        expected
    });
    assert!(
        ["problems", "warnings", "ok"]
            .iter()
            .all(|verdict| verdicts.contains(verdict))
    );
    assert_eq!(
        report(Path::new("captures/transport/http-on-9093.pcap"))["verdict"],
        "no_kafka"
    );
}

#[test]
fn entries_have_a_subject_a_count_and_a_certainty() {
    in_parallel(&sample_if_quick(all_captures()), |capture| {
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
            assert!(frames.map(number).is_sorted() && entry["count"] != 0, "{entry}");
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

/// Without the entry that it follows from, a related entry once stood alone, and called a slow consumer stuck.
#[test]
#[ignore = "slow"]
fn a_display_filter_only_selects_entries_of_the_whole_report() {
    let has_related = |capture: &PathBuf| {
        tshark_report(capture)
            .problems
            .iter()
            .any(|entry| !entry.related.is_empty())
    };
    let captures: Vec<PathBuf> = all_captures().into_iter().filter(has_related).collect();
    assert!(captures.len() > 10);
    in_parallel(&sample(captures, 0), |capture| {
        let whole = tshark_report(capture);
        let file = tshark().readable_copy(capture);
        let entry = whole.problems.iter().find(|entry| !entry.related.is_empty());
        let entry = entry.expect("the capture has one");
        let related = &entry.related[0];
        let option = format!(
            "kraft,json,frame.number in {{{}, {}}}",
            related.first_frame, related.last_frame
        );
        let filtered = read(&["-r", &file, "-z", &option]);
        assert!(filtered.problems.contains(entry), "{filtered}");
        assert!(
            filtered.problems.iter().all(|entry| whole.problems.contains(entry)),
            "{filtered}"
        );
        assert_eq!(filtered.problems.len() + filtered.hidden.problems, whole.problems.len());
    });
}

#[test]
fn tshark_narrows_a_report_like_the_command() {
    let file = tshark().write("three-producers.pcap", &three_producers());
    let printed = tshark().run(&["-qr", &file, "-z", "kraft,report,client=shop@10.20.0.11,topic=orders"]);
    assert_eq!(
        printed,
        tshark().run_command(&["--client", "shop@10.20.0.11", "--topic", "orders", &file])
    );
    assert!(
        printed.starts_with("1 problem.\nNarrowed to client shop@10.20.0.11, topic orders, which hides 1 problem.")
    );

    let filtered = tshark().run(&["-qr", &file, "-z", "kraft,report,ip.addr==10.20.0.12"]);
    assert!(
        filtered
            .starts_with("No problems detected. The capture covers only 19 s.\nThe display filter hides 2 problems.\n"),
        "{filtered}"
    );

    let (stdout, stderr) = tshark().output(&["-qr", &file, "-z", "kraft,report,client=a%2Cb%252C"]);
    assert!(
        stdout.is_empty() && stderr.contains("-z kraft,report: The capture has no client a,b%2C."),
        "{stderr}"
    );
}

#[test]
fn a_report_that_is_read_back_gives_the_same_json() {
    in_parallel(&sample_if_quick(all_captures()), |capture| {
        let mut again = Vec::new();
        tshark_report(capture)
            .write_json(&mut again)
            .expect("writing to a Vec cannot fail");
        assert_eq!(String::from_utf8_lossy(&again), json_of(capture));
    });
}

#[test]
fn a_filter_restricts_the_report() {
    let file = tshark().readable_copy(Path::new("captures/faults/problem-old-broker.pcap"));
    let verdicts = [
        "kraft.broker_id == 2",
        "kraft.broker_id == 1 and kraft.api_key == 63",
        "udp",
    ]
    .map(|filter| parsed(&["-r", &file, "-z", &format!("kraft,json,{filter}")])["verdict"].clone());
    assert_eq!(verdicts, ["problems", "ok", "no_kafka"]);
}

#[test]
fn repeated_handshake_failures_are_one_event() {
    let events = list(&report(Path::new("captures/faults/tls-expired-certificate.pcap"))["events"]);
    let expired = events
        .iter()
        .filter(|event| text(&event["text"]).contains("expired on"));
    assert!(expired.map(|event| number(&event["frame"])).eq([20]));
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

/// The record count comes from the batch header.
#[test]
fn records_are_counted_beyond_32_bits() {
    let mut writer = CaptureWriter::new();
    for port in 40_000..40_003 {
        let mut line = writer.open(port, 9092);
        writer.send(&mut line, End::Client, &produce(i32::MAX));
        writer.send(&mut line, End::Server, &kraft_testing::produce::response(7, 1, 1));
    }
    let file = tshark().write("many-records.pcap", &writer.finish());
    assert_total(&["-r", &file], ("topics", "records_produced"), 3 * i32::MAX as u64);
}

/// Asserts that the first row of a table has `total`, both in JSON and as text.
fn assert_total(arguments: &[&str], (table, key): (&str, &str), total: u64) {
    assert_eq!(
        parsed(&[arguments, &["-z", "kraft,json"]].concat())["tables"][table][0][key],
        total
    );
    let printed = tshark().run(&[arguments, &["-q", "-z", &format!("kraft,{table}")]].concat());
    assert!(
        printed.split_whitespace().any(|cell| cell == total.to_string()),
        "{printed}"
    );
}

/// Encodes a Produce request with an empty batch whose header claims `records` records.
fn produce(records: i32) -> Vec<u8> {
    const VERSION: u8 = 7;
    let partition = PartitionProduceData::default().with_records(Some(batch_with_payload(0, 0, records, &[]).into()));
    let topic = TopicProduceData::default().with_name(TopicName(StrBytes::from_static_str("orders")));
    let request = ProduceRequest::default()
        .with_acks(1)
        .with_topic_data(vec![topic.with_partition_data(vec![partition])]);
    let mut bytes = vec![0, 0, 0, VERSION, 0, 0, 0, 1, 0, 1, b'k'];
    request
        .encode(&mut bytes, VERSION.into())
        .expect("the message should encode");
    with_size_prefix(bytes)
}

fn report(capture: &Path) -> &'static Value {
    static REPORTS: PerCapture<Value> = PerCapture::new();
    REPORTS.get_or_init(capture, || {
        serde_json::from_str(json_of(capture)).expect("the output should be JSON")
    })
}

/// Returns the report of a bundled capture, parsed from tshark's JSON.
pub(crate) fn tshark_report(capture: &Path) -> Report {
    Report::from_json(json_of(capture).as_bytes()).expect("the output should be a JSON report")
}

/// Runs tshark with the arguments and parses its output as a report.
pub(crate) fn read(arguments: &[&str]) -> Report {
    Report::from_json(tshark().run(&[&["-q"], arguments].concat()).as_bytes())
        .expect("the output should be a JSON report")
}

/// Runs tshark with the arguments and parses its output as untyped JSON.
pub(crate) fn parsed(arguments: &[&str]) -> Value {
    let printed = tshark().run(&[&["-q"], arguments].concat());
    serde_json::from_str(&printed).unwrap_or_else(|error| panic!("{error}: {printed}"))
}

fn entries(report: &Value) -> impl Iterator<Item = &Value> {
    LISTS.iter().flat_map(|part| list(&report[part])).flat_map(with_related)
}

/// An entry, followed by those that are folded under it.
fn with_related(entry: &Value) -> impl Iterator<Item = &Value> {
    std::iter::once(entry).chain(list(&entry["related"]))
}

/// Returns the rows of the table under a heading of `docs/reference/output.md`.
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

/// Returns the keys in the first column of the table under a heading.
fn documented_keys(heading: &str) -> BTreeSet<&'static str> {
    rows_under(heading).flat_map(|(keys, _)| words(keys)).collect()
}

/// Returns the parts of a cell that are in backticks.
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

/// Returns a JSON array. Panics on any other type.
pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap_or_else(|| panic!("{value} is no list"))
}

/// Returns a JSON string. Panics on any other type.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

/// Returns an unsigned JSON integer. Panics on any other type.
pub(crate) fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_else(|| panic!("{value} is no number"))
}

/// The report of a capture, which must be the same offline, and in one and in two passes of tshark.
pub(crate) fn of_both_hosts(name: &str, capture: &[u8]) -> Report {
    let file = tshark().write(&format!("both-{name}.pcap"), capture);
    let offline = kraft::report_from(capture).expect("the capture should be valid");
    let mut json = Vec::new();
    offline.write_json(&mut json).expect("writing to a Vec should not fail");
    let expected = Report::from_json(&json[..]).expect("the report should be valid JSON");
    for passes in ["-n", "-2"] {
        let plugin = read(&[passes, "-r", &file, "-z", "kraft,json"]);
        assert!(plugin == expected, "{name} {passes}:\n{plugin}\n{offline}");
    }
    offline
}
