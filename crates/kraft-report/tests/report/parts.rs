//! Tests the report of single captures, and the API for its parts.

use std::fs;
use std::time::Duration;

use kraft_capture::report_from;
use kraft_report::{Report, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, with_ports_mapped};
use kraft_testing::corpus::bundled;
use kraft_testing::files::in_repository;
use serde_json::Value;

fn report(name: &str) -> Report {
    kraft_capture::report(bundled(name)).expect("the bundled capture should be readable")
}

#[test]
fn only_a_whole_report_of_this_format_is_read_back() {
    let json = serde_json::to_string_pretty(&report("problem-duplicate-id.pcap")).expect("a report should serialize");
    let error = |json: &str| {
        Report::from_json(json.as_bytes())
            .expect_err("the JSON should be rejected")
            .to_string()
    };
    assert!(error(&json.replace("\"format\": 4", "\"format\": 1")).contains("has format 1"));
    assert!(error(&json.replace("\"verdict\"", "\"answer\"")).contains("verdict"));
    assert!(error(&json[..json.len() / 2]).contains("EOF"));
    assert!(Report::from_json(json.replacen('{', "{\"new_key\": 1,", 1).as_bytes()).is_ok());
}

#[test]
fn a_report_is_read_back_as_powershell_saves_it() {
    let report = report("problem-duplicate-id.pcap");
    let json = serde_json::to_string_pretty(&report).expect("a report should serialize");
    let expected = Report::from_json(json.as_bytes()).expect("it is a report");
    let marked = format!("\u{feff}{}", json.replace('\n', "\r\n"));
    let utf16 = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
    for saved in [marked.as_bytes(), &utf16] {
        assert!(Report::from_json(saved).expect("it is a report") == expected);
    }
}

#[test]
fn the_parts_of_a_report_compare_with_plain_values() {
    let report = report("problem-duplicate-id.pcap");
    let problem = &report.problems[0];
    let broker = &report.tables["brokers"][1];
    assert!(
        problem.rule == "duplicate_registration" && problem.headline().contains("node.id 1"),
        "{report}"
    );
    assert!(
        problem.who == ["broker 1"] && problem.values["id"] == 1 && problem.values["id"] != "1",
        "{problem}"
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
fn a_late_poll_is_not_a_failed_connection() {
    for report in ["clients-late-poll.pcap", "clients-late-poll-librdkafka.pcap"].map(report) {
        let mut entries = report.problems.iter().chain(&report.resolved).chain(&report.notes);
        assert!(entries.any(|entry| entry.headline().contains("poll()")), "{report}");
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
    let report = report_from(&writer.finish()[..]).expect("the capture should be valid");
    let [problem] = &report.problems[..] else {
        panic!("{report}")
    };
    assert_eq!((problem.count, problem.last_frame), (Some(80), 160));
    assert_eq!(report.tables["failed_connections"][0]["state"], "refused");
}

#[test]
fn the_report_names_a_bootstrap_server_that_refuses_connections() {
    let capture = fs::read(in_repository("captures/faults/problem-no-controller.pcap"))
        .expect("the bundled capture should be readable");
    let [kafka_port, other_port] = [9092, 8080].map(|port| {
        let moved = with_ports_mapped(&capture, |old| if old == 39093 { port } else { old });
        report_from(&moved[..]).expect("the capture should be valid")
    });
    assert!(
        kafka_port
            .to_string()
            .contains("does not accept connections, and no broker was reached"),
        "{kafka_port}"
    );
    assert!(
        other_port.verdict == Verdict::NoKafka && other_port.to_string().contains("this may not concern Kafka"),
        "{other_port}"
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
    let with_problem = rows.iter().filter(|row| !row["problem"].is_null());
    assert!(
        with_problem.map(|row| &row["client"]).eq(["orders-app", "rdk-plain"]),
        "{rows:?}"
    );
}

#[test]
fn an_entry_names_both_its_cause_and_its_symptom() {
    let report = report("client-without-sasl.pcap");
    assert_eq!(report.problems[0].rule, "sasl_required");
    assert_eq!(report.problems[0].symptom, "closed_early");
}

#[test]
fn each_endpoint_whose_connections_fail_has_a_row_even_without_a_cause() {
    const SYMPTOMS: [&str; 6] = [
        "cannot_connect",
        "handshake_incomplete",
        "handshake_failed",
        "closed_early",
        "no_first_response",
        "unknown_host",
    ];
    let mut captures = kraft_testing::corpus::all_captures();
    captures.push(kraft_testing::corpus::bundled("registration-never-answered.pcap"));
    let without_cause = kraft_testing::corpus::in_parallel(&captures, |capture| {
        let report = kraft_capture::report(capture).expect("the capture should be readable");
        let entries = report.problems.iter().chain(&report.warnings);
        let mut without_cause = 0;
        for entry in entries.filter(|entry| SYMPTOMS.iter().any(|symptom| entry.symptom == *symptom)) {
            let (_, server) = entry.component.name.split_once(" to ").expect("it is an endpoint");
            let has_row = report.tables["failed_connections"]
                .iter()
                .any(|row| row["address"] == server);
            assert!(has_row, "{server}: {report}");
            without_cause += usize::from(entry.rule == entry.symptom);
        }
        without_cause
    });
    assert!(without_cause.iter().sum::<usize>() > 0);
}

#[test]
fn the_filter_of_a_local_connection_names_its_host_once() {
    let json = serde_json::json!(report("https-and-search-list.pcap")).to_string();
    assert!(json.contains(r#""ip.addr == 127.0.0.1 and tcp.port == 443""#), "{json}");
}
