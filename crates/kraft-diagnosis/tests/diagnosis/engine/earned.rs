//! Tests that a clean verdict agrees with the tables and the records, and that no weaker finding hides a fault.

use std::collections::BTreeMap;
use std::path::Path;

use kraft_capture::Reader;
use kraft_export::{Record, RecordDirection, RecordStatus};
use kraft_protocol::schema::error_codes::{ClientReaction, code};
use kraft_protocol::schema::errors::client_reaction;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_report::{Report, Verdict};
use kraft_state::thresholds::MANY_DELIVERIES;
use kraft_testing::corpus::{in_parallel, name, sample_if_quick, whole_corpus};
use kraft_testing::frames::frames_in;
use kraft_testing::recordings::{only_alarm, recording, report_of_frames, report_of_recording};
use serde_json::Value;

const HANDSHAKE_APIS: [&str; 3] = ["ApiVersions", "SaslHandshake", "SaslAuthenticate"];

fn rows(report: &Report, table: &str) -> Vec<Value> {
    let rows = report.tables.get(table).into_iter().flatten();
    rows.map(|row| serde_json::to_value(row).expect("a row should be JSON"))
        .collect()
}

/// The records that got an error which clients do not retry, and were not sent again without one. Unlike the diagnosis, this
/// compares their content.
fn records_rejected_for_good(path: &Path, report: &Report) -> Vec<String> {
    if rows(report, "producers").iter().all(|row| row["failed"] == 0) {
        return Vec::new();
    }
    let all = Reader::new().file(path).allow_incomplete().records();
    let all = all.expect("the capture should be readable");
    let produced = Vec::from_iter(all.filter(|record| record.direction == RecordDirection::Produce));
    let content = |record: &Record| format!("{:?}", (&record.topic, &record.key, &record.payload));
    let is_final = |record: &&Record| match record.status {
        // Producers retry this one, although Kafka does not list it as retriable.
        RecordStatus::Error(error) if i64::from(error) == code("OUT_OF_ORDER_SEQUENCE_NUMBER") => false,
        RecordStatus::Error(error) => client_reaction(PRODUCE_REQUEST.key, error.into()) == ClientReaction::Fatal,
        _ => false,
    };
    let (rejected, others): (Vec<_>, Vec<_>) = produced.iter().partition(is_final);
    let mut last_attempts = BTreeMap::new();
    for record in others {
        let frame = last_attempts.entry(content(record)).or_default();
        *frame = record.frame.max(*frame);
    }
    let lost = rejected
        .into_iter()
        .filter(|record| last_attempts.get(&content(record)) < Some(&record.frame));
    lost.map(|record| format!("a record in frame {} is lost", record.frame))
        .collect()
}

/// The clients that have connected repeatedly, and have sent nothing but ApiVersions and SASL requests.
fn clients_stuck_in_handshake(report: &Report) -> Vec<String> {
    let is_stuck = |row: &&Value| {
        let apis = row["requests_by_api"].as_array().expect("it is a list");
        // Java authenticates without its client id.
        row["client"].is_string()
            && row["connections"].as_u64() > Some(1)
            && apis
                .iter()
                .all(|api| HANDSHAKE_APIS.iter().any(|name| api["api"] == *name))
    };
    let clients = rows(report, "clients");
    let stuck = clients.iter().filter(is_stuck);
    stuck
        .map(|row| format!("{} never gets past its handshake", row["client"]))
        .collect()
}

/// The consumers that have had each record of a partition many times, on average. A tool that reads the same records on
/// each new connection is in no loop.
fn consumers_in_a_loop(report: &Report) -> Vec<String> {
    let clients = rows(report, "clients");
    let connections_of = |row: &Value| {
        let is_same = |client: &&Value| client["client"] == row["client"] && client["address"] == row["client_address"];
        clients
            .iter()
            .find(is_same)
            .and_then(|client| client["connections"].as_u64())
            .unwrap_or(0)
    };
    let loops = |row: &&Value| {
        let (Some(delivered), Some(again @ 1..)) = (row["delivered"].as_u64(), row["delivered_again"].as_u64()) else {
            return false;
        };
        delivered >= (delivered - again) * (connections_of(row) + 1).max(MANY_DELIVERIES.into())
    };
    let consumed = rows(report, "consumed");
    let looping = consumed.iter().filter(loops);
    looping
        .map(|row| format!("{} keeps getting {}", row["client"], row["partition"]))
        .collect()
}

#[test]
fn no_table_shows_a_fault_if_the_verdict_is_ok() {
    let results = in_parallel(&sample_if_quick(whole_corpus()), |path| {
        let report = kraft_capture::report(path).ok()?;
        if report.verdict != Verdict::Ok {
            return None;
        }
        let faults = [
            records_rejected_for_good(path, &report),
            clients_stuck_in_handshake(&report),
            consumers_in_a_loop(&report),
        ];
        Some(Vec::from_iter(
            faults.concat().iter().map(|fault| format!("{}: {fault}", name(path))),
        ))
    });
    let clean = Vec::from_iter(results.into_iter().flatten());
    assert!(clean.len() > 20, "only {} captures have a clean verdict", clean.len());
    assert_eq!(clean.concat(), [""; 0]);
}

#[test]
fn each_property_finds_its_fault_in_the_tables() {
    let path = kraft_testing::corpus::bundled("limit-lowered.pcap.zst");
    assert_eq!(
        records_rejected_for_good(&path, &report_of_recording("limit-lowered")).len(),
        32
    );
    assert_eq!(
        clients_stuck_in_handshake(&report_of_recording("api-versions-refused")).len(),
        1
    );
    assert_eq!(consumers_in_a_loop(&report_of_recording("session-replays")).len(), 1);
}

#[test]
fn a_refetch_loop_is_found_without_the_start_of_its_fetch_session() {
    let report = report_of_recording("session-replays");
    let entry = only_alarm(&report);
    assert_eq!(entry.rule, "refetch_loop");
    assert!(
        entry
            .text
            .starts_with("Consumer archive is stuck at offset 220 of journal-0")
    );
    assert!(entry.remedy.contains("fetch session"), "{}", entry.remedy);
    assert!(
        report
            .notes
            .iter()
            .all(|note| note.rule != "busy_polling" && note.rule != "consumer_slow")
    );

    let first_seconds = report_of_frames(&frames_in(&recording("session-replays"))[..200]);
    assert_eq!(only_alarm(&first_seconds).rule, "redelivered");
    assert_eq!(report_of_recording("session-midstream").verdict, Verdict::Ok);
}

#[test]
fn a_stall_outranks_the_pauses_of_its_consumer() {
    let report = report_of_recording("fetch-size-below-batch");
    let entry = only_alarm(&report);
    assert_eq!(entry.rule, "fetch_stalled");
    assert!(entry.remedy.starts_with("Before Fetch v3"), "{}", entry.remedy);
    let mut others = entry.related.iter().chain(&report.notes);
    assert!(others.all(|other| other.rule != "consumer_slow"));
}
