//! Tests that each number has one definition: in the first line of the report, in the tables, and in the records.

use std::path::Path;

use kraft_capture::Reader;
use kraft_export::{Record, RecordDirection, RecordStatus};
use kraft_report::{Cell, Report};
use kraft_testing::corpus::{self, in_parallel};

/// The sum of a column; `None` if a cell is unknown.
fn total(report: &Report, table: &str, key: &str) -> Option<u64> {
    let rows = report.tables.get(table).into_iter().flatten();
    rows.map(|row| match row[key] {
        Cell::Number(number) => u64::try_from(number).ok(),
        _ => None,
    })
    .sum()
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
    let produced = Some(report.capture.records_produced);
    let consumed = Some(report.capture.records_consumed);
    assert_eq!(total(report, "topics", "records_produced"), produced);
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
    assert_eq!(report.capture.records_produced, sent.len() as u64 - failed);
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
