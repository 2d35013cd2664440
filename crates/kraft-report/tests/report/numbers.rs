//! Tests that each number has one definition: in the first line of the report, in the tables, and in the records.

use std::path::Path;

use kraft_capture::Reader;
use kraft_export::{Record, RecordDirection, RecordStatus};
use kraft_report::{Cell, Report};
use kraft_testing::corpus::{self, in_parallel};

/// The sum of a column; `None` if a cell is unknown.
fn total(report: &Report, table: &str, key: &str) -> Option<u64> {
    let rows = report.tables.get(table).into_iter().flatten();
    rows.map(|row| number(&row[key])).sum()
}

fn number(cell: &Cell) -> Option<u64> {
    match *cell {
        Cell::Number(number) => u64::try_from(number).ok(),
        _ => None,
    }
}

fn row_count(report: &Report, table: &str) -> usize {
    report.tables.get(table).map_or(0, Vec::len)
}

fn compare_participants(report: &Report) {
    let rows = |table| report.tables.get(table).into_iter().flatten();
    let applications = rows("clients").filter(|client| client["role"] != "cluster");
    assert_eq!(report.capture.clients, applications.count());
    assert_eq!(report.capture.groups, row_count(report, "groups"));
}

fn compare_totals(report: &Report) {
    let consumed = Some(report.capture.records_consumed);
    // The number of a topic is only unknown if none of its records counts.
    let topics = report.tables.get("topics").into_iter().flatten();
    let produced: u64 = topics.filter_map(|row| number(&row["records_produced"])).sum();
    assert_eq!(produced, report.capture.records_produced.unwrap_or(0));
    assert_eq!(total(report, "topics", "records_consumed"), consumed);
    assert_eq!(total(report, "consumers", "received"), consumed);
}

fn compare_with_records(report: &Report, records: &[Record]) {
    let (sent, consumed): (Vec<_>, Vec<_>) = records
        .iter()
        .partition(|record| record.direction == RecordDirection::Produce);
    let count = |has_status: fn(RecordStatus) -> bool| {
        let matching = sent.iter().filter(|record| has_status(record.status));
        matching.count() as u64
    };
    let acknowledged = count(|status| matches!(status, RecordStatus::Ok | RecordStatus::Corrupt));
    let failed = count(|status| matches!(status, RecordStatus::Error(_)));

    assert_eq!(report.capture.records_consumed, consumed.len() as u64);
    // The status of a record does not tell `acks=0` from a missing response.
    let producers = report.tables.get("producers").into_iter().flatten();
    let without_acks = producers.filter(|row| row["acks"] == "0");
    let produced = acknowledged + without_acks.filter_map(|row| number(&row["sent"])).sum::<u64>();
    let is_known = produced > 0 || failed == sent.len() as u64;
    assert_eq!(report.capture.records_produced, is_known.then_some(produced));
    assert_eq!(total(report, "producers", "sent"), Some(sent.len() as u64));
    for (key, expected) in [("acknowledged", acknowledged), ("failed", failed)] {
        // The table does not know the outcomes of a producer with `acks=0`.
        if let Some(in_table) = total(report, "producers", key) {
            assert_eq!(in_table, expected, "{key}");
        }
    }
}

/// Returns the number of records that were compared.
fn compare(path: &Path) -> usize {
    let report = kraft_capture::report(path).expect("the capture should be readable");
    compare_participants(&report);
    compare_totals(&report);

    // The report counts by the headers of the batches, so it includes records that cannot be decoded.
    let Ok(mut reader) = Reader::new().file(path).allow_incomplete().records() else {
        return 0;
    };
    let records: Vec<Record> = reader.by_ref().collect();
    if !reader.not_read().is_empty() {
        return 0;
    }
    compare_with_records(&report, &records);
    records.len()
}

#[test]
fn the_first_line_the_tables_and_the_records_agree() {
    let captures = [corpus::captures(), corpus::regression_captures()].concat();
    let compared: usize = in_parallel(&captures, compare).into_iter().sum();
    assert!(compared > 10_000, "{compared}");
}
