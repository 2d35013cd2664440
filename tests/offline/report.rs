//! Tests what the report says of single captures, and how its parts are used.

use std::fs;
use std::time::Duration;

use kraft::{Report, Verdict, report_from};
use serde_json::Value;

use crate::support::capture_writer::{CaptureWriter, with_ports_mapped};

fn report(name: &str) -> Report {
    kraft::report(format!("captures/ok/{name}")).expect("it is bundled")
}

#[test]
fn only_a_whole_report_of_this_format_is_read_back() {
    let json = serde_json::to_string_pretty(&report("problem-duplicate-id.pcap")).expect("it is plain data");
    let error = |json: &str| {
        Report::from_json(json.as_bytes())
            .expect_err("it is no report")
            .to_string()
    };
    assert!(error(&json.replace("\"format\": 2", "\"format\": 1")).contains("has format 1"));
    assert!(error(&json.replace("\"verdict\"", "\"answer\"")).contains("verdict"));
    assert!(error(&json[..json.len() / 2]).contains("EOF"));
    assert!(Report::from_json(json.replacen('{', "{\"new_key\": 1,", 1).as_bytes()).is_ok());
}

#[test]
fn the_parts_of_a_report_compare_with_plain_values() {
    let report = report("problem-duplicate-id.pcap");
    let trouble = &report.problems[0];
    let broker = &report.tables["brokers"][1];
    assert!(
        trouble.rule == "duplicate_registration" && trouble.text.contains("node.id 1"),
        "{report}"
    );
    assert!(
        trouble.who == ["broker 1"] && trouble.values["id"] == 1 && trouble.values["id"] != "1",
        "{trouble}"
    );
    assert!(
        broker["state"] == "rejected" && broker["attempts"] == 5 && broker["attempts"] != 4,
        "{broker:?}"
    );
    assert_eq!(broker.get("no_such_column"), None);
}

#[test]
fn two_brokers_with_one_id_have_a_row_each() {
    let report = report("problem-duplicate-id.pcap");
    let rows = report.tables["brokers"].iter().map(|row| {
        ["address", "state", "attempts"]
            .map(|key| row[key].to_string())
            .join(" ")
    });
    assert_eq!(
        rows.collect::<Vec<_>>(),
        ["127.0.0.1:19092 gone 1", "127.0.0.1:19094 rejected 5"]
    );
}

#[test]
fn a_late_poll_is_no_connection_that_failed() {
    for report in ["clients-late-poll.pcap", "clients-late-poll-librdkafka.pcap"].map(report) {
        let mut entries = report.problems.iter().chain(&report.resolved).chain(&report.notes);
        assert!(entries.any(|entry| entry.text.contains("poll()")), "{report}");
        assert_eq!(report.tables["failed_connections"], [], "{report}");
    }
}

#[test]
fn refused_connections_are_counted() {
    let mut writer = CaptureWriter::new();
    for attempt in 0..80 {
        writer.refuse(40_000 + attempt, 9093);
        writer.pause(Duration::from_millis(500));
    }
    let report = report_from(&writer.finish()[..]).expect("it is a capture");
    let [trouble] = &report.problems[..] else {
        panic!("{report}")
    };
    assert_eq!((trouble.count, trouble.last_frame), (80, 160));
    assert_eq!(report.tables["failed_connections"][0]["state"], "refused");
}

#[test]
fn the_story_names_a_first_broker_that_refuses_connections() {
    let capture = fs::read("captures/ok/problem-no-controller.pcap").expect("it is bundled");
    let [of_kafka, other] = [9092, 8080].map(|port| {
        let moved = with_ports_mapped(&capture, |old| if old == 39093 { port } else { old });
        report_from(&moved[..]).expect("it is a capture")
    });
    assert!(
        of_kafka
            .to_string()
            .contains("is the broker down, or bootstrap.servers wrong?"),
        "{of_kafka}"
    );
    assert!(
        other.verdict == Verdict::NoKafka && other.to_string().contains("No Kafka messages found"),
        "{other}"
    );
}

#[test]
fn all_clients_of_a_host_are_named_if_their_connections_fail() {
    let report = report("client-without-sasl.pcap");
    assert_eq!(
        report.problems[0].who,
        ["orders-app (127.0.0.1)", "rdk-plain (127.0.0.1)"]
    );
    let rows: Vec<Value> = report.tables["clients"]
        .iter()
        .map(|row| serde_json::json!(row))
        .collect();
    let in_trouble = rows.iter().filter(|row| !row["problem"].is_null());
    assert!(
        in_trouble.map(|row| &row["client"]).eq(["orders-app", "rdk-plain"]),
        "{rows:?}"
    );
}
