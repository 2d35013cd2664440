//! Tests the overview, and that the numbers in the tables are true or absent.

use std::collections::BTreeSet;

use kraft_diagnosis::ComponentKind;
use kraft_report::{Cell, Cells, Entry, Report, Style};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{all_captures, in_parallel, name, regression_captures};
use kraft_testing::files::in_repository;
use kraft_testing::produce;
use kraft_testing::reports::{self, verbose, verdict_and_entries};
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::progress::{append, report_isr};

const LATE_POLL: &str = "faults/clients-late-poll.pcap";

fn report(capture: &str) -> Report {
    kraft_capture::report(in_repository(format!("captures/{capture}"))).expect("the bundled capture should be readable")
}

/// The first row of a table that has `value` under `key`.
fn row<'a>(report: &'a Report, table: &str, key: &str, value: &str) -> &'a Cells {
    let found = report.tables[table].iter().find(|row| row[key] == value);
    found.unwrap_or_else(|| panic!("{table} has no row for {value}:\n{report}"))
}

/// The cells of a row with these keys, joined with ` | `.
fn cells(row: &Cells, keys: &[&str]) -> String {
    let cells: Vec<String> = keys.iter().map(|key| row[*key].to_string()).collect();
    cells.join(" | ")
}

/// The lines of one section of the overview, without its title.
fn section<'a>(text: &'a str, title: &str) -> Vec<&'a str> {
    let lines = text.lines().skip_while(|line| *line != title);
    lines.skip(1).take_while(|line| !line.is_empty()).collect()
}

fn sum(report: &Report, table: &str, key: &str) -> u64 {
    let numbers = report.tables[table].iter().map(|row| match row[key] {
        Cell::Number(number) => number.unsigned_abs(),
        _ => 0,
    });
    numbers.sum()
}

#[test]
fn every_overview_fits_120_columns_and_agrees_with_its_report() {
    in_parallel(&[all_captures(), regression_captures()].concat(), |capture| {
        let report = kraft_capture::report(capture).expect("the bundled capture should be readable");
        let text = verbose(&report);
        let overview = text
            .strip_prefix(&verdict_and_entries(&report))
            .expect("the verdict comes first");
        // Names are never cut.
        let has_long_name = |line: &str| line.split(' ').any(|word| word.chars().count() > 60);
        let has_overview = overview.starts_with("\nOverview.");
        assert!(
            has_overview || report.capture.messages == 0,
            "{}: {text}",
            name(capture)
        );
        assert!(
            overview
                .lines()
                .all(|line| line.chars().count() <= 120 || has_long_name(line)),
            "{}: {overview}",
            name(capture)
        );

        let totals = ["records_produced", "records_consumed"].map(|key| sum(&report, "topics", key));
        assert_eq!(
            totals,
            [
                report.capture.records_produced.unwrap_or(0),
                report.capture.records_consumed
            ],
            "{}",
            name(capture)
        );
        let generations = report.tables["rebalances"].iter().map(|row| &row["generation"]);
        assert_eq!(
            sum(&report, "groups", "rebalances"),
            generations.filter(|cell| **cell != kraft_report::Cell::Unknown).count() as u64,
            "{}",
            name(capture)
        );
        assert_statuses_have_entries(&report, name(capture));
        assert_blamed_servers_have_rows(&report, name(capture));
    });
}

/// Asserts that the server of each entry about connections is among the servers or the failed connections.
fn assert_blamed_servers_have_rows(report: &Report, capture: &str) {
    let entries = report.problems.iter().chain(&report.warnings).chain(&report.notes);
    for entry in entries.filter(|entry| entry.component.kind == ComponentKind::Endpoint) {
        let (_, server) = entry.component.name.split_once(" to ").expect("the name has both ends");
        let mut rows = report.tables["servers"]
            .iter()
            .chain(&report.tables["failed_connections"]);
        assert!(
            rows.any(|row| row["address"] == server),
            "{capture}: {server}\n{report}"
        );
    }
}

/// Asserts that no row refers to a section that the report does not have.
fn assert_statuses_have_entries(report: &Report, capture: &str) {
    let rows = report.tables.values().flatten();
    let statuses: BTreeSet<String> = rows.filter_map(|row| Some(row.get("status")?.to_string())).collect();
    let lists: [(&str, &[Entry]); 4] = [
        ("problem", &report.problems),
        ("warning", &report.warnings),
        ("note", &report.notes),
        ("resolved", &report.resolved),
    ];
    for (status, _) in lists.iter().filter(|(_, entries)| entries.is_empty()) {
        assert!(!statuses.contains(*status), "{capture}: a row is a {status}\n{report}");
    }
}

#[test]
fn unhealthy_rows_come_first_and_omitted_rows_are_counted() {
    let mut report = report(LATE_POLL);
    let healthy = row(&report, "clients", "client", "feeder").clone();
    let clients = report.tables.get_mut("clients").expect("there is a clients table");
    clients.splice(..0, vec![healthy; 100]);
    report.rows_omitted.insert("clients".to_owned(), 1000);
    // With problems, the healthy rows would be left out.
    report.problems.clear();

    let text = verbose(&report);
    let lines = section(&text, "Clients");
    assert!(lines[1].starts_with("  worker-1  Problem 1 "), "{text}");
    assert_eq!(
        lines.last(),
        Some(&"  1095 more rows: --table clients, or tshark -z kraft,clients")
    );
}

#[test]
fn a_group_that_never_commits_has_no_lag() {
    let report = report(LATE_POLL);
    assert_eq!(row(&report, "groups", "group", "billing")["lag"], Cell::Unknown);
    let partition = row(&report, "offsets", "partition", "slow-0");
    assert_eq!(
        cells(partition, &["committed", "position", "log_end", "lag"]),
        " | 72 | 72 | "
    );
}

#[test]
fn lag_needs_a_recent_log_end() {
    for (capture, partition, expected) in [
        ("faults/slow-lag.pcap", "busy-0", "problem | 66 | 399 | 333"),
        ("faults/report-poison-pill.pcap", "pill-0", "problem | 3 |  | "),
    ] {
        let report = report(capture);
        let partition = row(&report, "offsets", "partition", partition);
        assert_eq!(cells(partition, &["status", "committed", "log_end", "lag"]), expected);
    }
}

#[test]
fn records_behind_an_open_transaction_are_unfetched() {
    let report = report("faults/report-open-transaction.pcap");
    let consumer = row(&report, "consumers", "topic", "payments");
    assert_eq!(cells(consumer, &["isolation", "unfetched"]), "read_committed | 66");
}

#[test]
fn partitions_that_nobody_fetches_are_listed_and_are_missing_from_the_lag_of_the_group() {
    let report = report("faults/symptom-added-partitions.pcap");
    let unassigned = row(&report, "offsets", "partition", "tasks-2");
    assert_eq!(cells(unassigned, &["owner", "committed", "lag"]), " |  | ");
    let group = row(&report, "groups", "group", "runners");
    assert_eq!(cells(group, &["lag", "lag_partitions", "partitions"]), " | 2 | 4");
}

#[test]
fn a_consumer_that_processes_its_records_is_not_idle() {
    let report = report(LATE_POLL);
    let consumers: Vec<&Cells> = report.tables["latency"]
        .iter()
        .filter(|row| row["role"] == "consumer")
        .collect();
    assert!(!consumers.is_empty());
    for consumer in consumers {
        assert!(matches!(consumer["idle_percent"], Cell::Number(..50)), "{consumer:?}");
    }
}

#[test]
fn the_inventory_has_the_settings_of_a_producer() {
    let report = report("versions/codecs-kafka-4.4.pcap");
    for codec in ["gzip", "snappy", "lz4", "zstd"] {
        let client = row(&report, "clients", "client", &format!("producer-{codec}"));
        let settings = cells(client, &["role", "authentication", "acks", "idempotent", "codec"]);
        assert_eq!(settings, format!("producer | none | all | yes | {codec}"));
        let has_ratio = matches!(client["compression_ratio"], Cell::Float(0.9..1.2));
        assert!(has_ratio, "{client:?}");
        let produce = client["api_versions"]
            .items()
            .iter()
            .find(|api| api["api"] == "Produce");
        let versions = r#"{"api":"Produce","min_version":13,"max_version":13}"#;
        assert_eq!(produce.expect("it produces").to_string(), versions);
    }
}

#[test]
fn an_error_is_shown_even_if_it_is_no_problem() {
    let report = report("faults/symptom-empty-assignment.pcap");
    let error = row(&report, "errors", "error", "UNKNOWN_TOPIC_OR_PARTITION");
    assert_eq!(
        cells(error, &["api", "resource", "responses", "status"]),
        "Metadata | jobs | 1 | "
    );
    assert!(
        section(&verbose(&report), "Errors")[1].contains(" UNKNOWN_TOPIC_OR_PARTITION "),
        "{report}"
    );
}

#[test]
fn an_error_inside_an_envelope_belongs_to_the_forwarded_request() {
    let report = report("faults/report-old-broker-blocks-upgrade.pcap");
    let error = row(&report, "errors", "error", "INVALID_UPDATE_VERSION");
    assert_eq!(
        cells(error, &["client", "status", "api", "responses"]),
        "adminclient-1 | problem | UpdateFeatures | 2"
    );
    assert_eq!(
        error["filter"],
        "kraft.client_id == \"1\" and kraft.api_key == 58 and kraft.error == 95"
    );
}

#[test]
fn the_metadata_topic_has_its_name_in_an_error() {
    let report = report("faults/report-old-broker-blocks-upgrade.pcap");
    let error = row(&report, "errors", "error", "FENCED_LEADER_EPOCH");
    assert_eq!(error["resource"], "__cluster_metadata-0");
}

#[test]
fn the_filter_of_a_server_has_its_address() {
    let report = report("faults/report-old-broker-blocks-upgrade.pcap");
    let server = row(&report, "servers", "address", "10.9.0.11:9093");
    assert_eq!(server["filter"], "ip.addr == 10.9.0.11 and tcp.port == 9093");
}

#[test]
fn lag_includes_the_records_of_an_open_transaction() {
    let report = report("faults/report-open-transaction.pcap");
    let partition = row(&report, "offsets", "partition", "payments-0");
    assert_eq!(cells(partition, &["committed", "log_end", "lag"]), "20 | 86 | 66");
    assert_eq!(row(&report, "groups", "group", "billing")["lag"], 66);
}

#[test]
fn the_error_that_keeps_a_broker_out_is_a_problem() {
    let report = report("faults/problem-duplicate-id.pcap");
    assert_eq!(row(&report, "errors", "api", "BrokerRegistration")["status"], "problem");
    assert_eq!(row(&report, "errors", "api", "Fetch")["status"], Cell::Unknown);
}

#[test]
fn a_leader_is_seen_as_long_as_it_serves_the_log() {
    let report = report("faults/problem-duplicate-id.pcap");
    assert!(
        matches!(report.tables["leaders"][0]["last_seen"], Cell::Float(12.0..)),
        "{report}"
    );
}

#[test]
fn json_has_the_whole_list_that_the_page_abbreviates() {
    let mut writer = CaptureWriter::new();
    for number in 0..8 {
        let mut connection = writer.open(40_000 + number, 9092);
        writer.send(
            &mut connection,
            End::Client,
            &produce::request(9, 1, format!("shop-{number}").leak(), 10),
        );
    }
    let report = kraft_capture::report_from(&writer.finish()[..]).expect("it is a capture");
    let ids: Vec<String> = (0..8).map(|number| format!("shop-{number}")).collect();
    let json = serde_json::to_value(&report).expect("it is JSON");
    assert_eq!(json["tables"]["topics"][0]["producers"], serde_json::json!(ids));

    let mut text = Vec::new();
    report.write_html(&mut text).expect("a vector can be written");
    let text = String::from_utf8_lossy(&text);
    assert!(
        text.contains("shop-0, shop-1, shop-2, shop-3, shop-4 and 3 more"),
        "{text}"
    );
}

#[test]
fn a_table_that_lacks_rows_is_not_called_empty() {
    let mut report = report("faults/problem-duplicate-id.pcap");
    report.rows_omitted.insert("producers".to_owned(), 1);
    let mut text = Vec::new();
    report
        .write_tables(&["producers"], Style::PLAIN, &mut text)
        .expect("a vector can be written");
    assert!(text.starts_with(b"Producers: unknown\n1 more row exceeds"));
}

#[test]
fn old_metadata_does_not_tell_which_partitions_are_offline() {
    let offline_after = |seconds: i64| {
        let mut scenario = Scenario::new();
        report_isr(&mut scenario, 0, &[1, 2, 3]);
        scenario.pause(seconds * 1000);
        append(&mut scenario, 0);
        reports::report(&scenario).tables["topics"][0]["offline"].clone()
    };
    assert_eq!([10, 20].map(offline_after), [Cell::Number(0), Cell::Unknown]);
}

#[test]
fn mixed_batches_have_the_share_of_their_codec() {
    let report = report("verdicts/small-batches.pcap.zst");
    assert_eq!(report.tables["producers"][0]["compression"], "lz4 (2 %)");
    let client = serde_json::json!(row(&report, "clients", "codec", "lz4 (2 %)"));
    assert_eq!([&client["idempotent"], &client["transactional"]], [false, false]);
}
