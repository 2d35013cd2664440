//! Tests the final outcome of a produced record.

use std::io::ErrorKind;

use kraft_capture::Reader;
use kraft_export::{Record, RecordDirection, RecordOutcome};
use kraft_testing::corpus::bundled;
use kraft_testing::recordings::{recording, report_of_recording};

fn reader(name: &str) -> Reader<'static> {
    Reader::new().file(bundled(&format!("{name}.pcap.zst")))
}

fn read(reader: Reader) -> Vec<Record> {
    reader.records().expect("the capture should be readable").collect()
}

#[test]
fn the_records_of_an_outcome_are_those_that_the_ledger_counts() {
    let names = [
        "retries-used-up",
        "written-again",
        "one-sequence-number",
        "offsets-reused",
        "split-for-segment",
    ];
    for name in names {
        let total = report_of_recording(name)
            .capture
            .ledger
            .expect("the report has no filter");
        let count = |outcomes: &[RecordOutcome]| {
            read(outcomes.iter().copied().fold(reader(name), Reader::outcome)).len() as u64
        };
        assert_eq!(count(&[RecordOutcome::Lost]), total.lost, "{name}");
        assert_eq!(count(&[RecordOutcome::Unknown]), total.unknown, "{name}");
        assert_eq!(count(&[RecordOutcome::Duplicated]), total.duplicated, "{name}");
        let in_log = [
            RecordOutcome::Written,
            RecordOutcome::Duplicated,
            RecordOutcome::MaybeDuplicated,
        ];
        assert_eq!(count(&in_log), total.acknowledged, "{name}");
    }
}

#[test]
fn each_attempt_has_its_own_status_and_the_outcome_of_all() {
    let attempts = read(reader("retries-used-up").direction(RecordDirection::Produce));
    let lost = attempts
        .iter()
        .filter(|record| record.outcome == Some(RecordOutcome::Lost));
    assert!(lost.clone().all(|record| record.status == "NOT_ENOUGH_REPLICAS"));
    assert!(lost.count() > 7, "7 records were sent several times each");

    let split = read(reader("split-for-segment").direction(RecordDirection::Produce));
    assert!(split.iter().any(|record| record.status == "RECORD_LIST_TOO_LARGE"));
    assert!(
        split
            .iter()
            .all(|record| record.outcome == Some(RecordOutcome::Written))
    );
}

#[test]
fn a_fetched_record_has_no_outcome() {
    let fetched = read(reader("skips-on-restart").direction(RecordDirection::Fetch));
    assert_eq!(fetched.len(), 86);
    assert!(fetched.iter().all(|record| record.outcome.is_none()));
}

#[test]
fn a_stream_has_no_outcomes_and_cannot_be_selected_by_them() {
    let capture = recording("retries-used-up");
    let stream = || Reader::new().stream("The pipe", &capture[..]);
    let records = read(stream());
    assert!(!records.is_empty() && records.iter().all(|record| record.outcome.is_none()));

    let error = stream().outcome(RecordOutcome::Lost).records().err();
    assert_eq!(error.map(|error| error.kind()), Some(ErrorKind::InvalidInput));
}
