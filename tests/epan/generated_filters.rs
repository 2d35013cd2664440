//! Tests that Wireshark accepts the filters of a report, and finds the right packets with them.

use std::path::Path;

use kraft::{Report, report_from};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::produce;
use kraft_testing::random::Random;
use kraft_testing::uniform_names;
use serde_json::json;

use crate::harness::tshark::{FileRequests, tshark};

/// What has a meaning in a filter or in a table, or cannot be seen.
const PIECES: [&str; 28] = [
    "${HOSTNAME}",
    "${a:b}",
    "$a(b)",
    "$",
    "{",
    "}",
    "\"",
    "'",
    "\\",
    "\\x41",
    "|",
    "#",
    "%s",
    " ",
    " or ",
    "(",
    "a",
    "7",
    "\t",
    "\r",
    "\n",
    "\x1b",
    "\x7f",
    "é",
    "注",
    "🙂",
    "\u{202e}",
    "\u{85}",
];

/// Each piece alone, and random combinations.
fn names() -> Vec<String> {
    let mut random = Random::new();
    let mut names = Vec::from_iter(PIECES.map(str::to_owned));
    for _ in 0..120 {
        let length = 2 + random.below(6);
        names.push((0..length).map(|_| PIECES[random.below(PIECES.len())]).collect());
    }
    names.sort();
    names.dedup();
    names
}

/// The frames that each filter finds. Panics if one is invalid.
fn frames_of(file: String, filters: &[String]) -> Vec<Vec<u64>> {
    let request = |filter| ("frames", json!({"filter": filter, "column0": "0"}));
    let requests = filters.iter().map(request).collect();
    let results = tshark().sharkd_on_files(&[FileRequests { file, requests }]).remove(0);
    let numbers = results.iter().map(|frames| {
        let frames = frames.as_array().expect("it is a list").iter();
        frames
            .map(|frame| frame["num"].as_u64().expect("it is a number"))
            .collect()
    });
    numbers.collect()
}

fn filters_in(report: &Report, table: &str) -> Vec<String> {
    Vec::from_iter(report.tables[table].iter().map(|row| row["filter"].to_string()))
}

#[test]
#[ignore = "slow"]
fn the_filter_for_any_client_id_finds_exactly_its_messages() {
    let mut writer = CaptureWriter::new();
    let mut expected = Vec::new();
    for (port, name) in (40_000..).zip(names()) {
        let mut connection = writer.open(port, 9092);
        let request = writer.send(&mut connection, End::Client, &produce::request(9, 1, name.leak(), 10));
        let response = writer.send(&mut connection, End::Server, &produce::result(9, 1, 0, port.into()));
        expected.push(vec![u64::from(request), u64::from(response)]);
    }
    let capture = writer.finish();
    let filters = filters_in(&report_from(&capture[..]).expect("it is a capture"), "clients");
    let mut found = frames_of(tshark().write("any-client.pcap", &capture), &filters);
    found.sort();
    assert_eq!(found, expected);
}

#[test]
#[ignore = "slow"]
fn all_filters_of_a_report_find_packets_whatever_the_names_are() {
    let capture = uniform_names::capture(&PIECES.concat(), 29);
    let report = report_from(&capture[..]).expect("it is a capture");
    let entries = report.problems.iter().chain(&report.warnings).chain(&report.notes);
    let mut filters = Vec::from_iter(entries.map(|entry| entry.filter.clone()));
    let rows = report.tables.values().flatten();
    filters.extend(rows.filter_map(|row| row.get("filter")).map(ToString::to_string));
    filters.retain(|filter| filter.contains('"'));
    filters.sort();
    filters.dedup();
    for field in ["kraft.client_id ", "kraft.group ", "kraft.topic "] {
        assert!(filters.iter().any(|filter| filter.starts_with(field)), "{field}");
    }
    let found = frames_of(tshark().write("any-name.pcap", &capture), &filters);
    for (filter, frames) in filters.iter().zip(found) {
        assert!(!frames.is_empty(), "{filter}");
    }
}

#[test]
#[ignore = "slow"]
fn the_filters_tell_the_clients_behind_a_load_balancer_apart() {
    let file = tshark().readable_copy(Path::new("tests/captures/load-balancer.pcap.gz"));
    let json = tshark().run(&["-q", "-r", &file, "-z", "kraft,json"]);
    let report = Report::from_json(json.as_bytes()).expect("it is a report");
    assert_eq!(report.tables["producers"].len(), 2);

    let filters = filters_in(&report, "clients").into_iter();
    let filters = Vec::from_iter(filters.map(|filter| format!("{filter} and kraft.request")));
    let found = frames_of(file.clone(), &filters);
    assert!(found[0].iter().all(|frame| !found[1].contains(frame)));
    let all = frames_of(file, &["kraft.request".to_owned()]);
    assert!(!found[0].is_empty() && !found[1].is_empty());
    assert_eq!(found[0].len() + found[1].len(), all[0].len());
}
