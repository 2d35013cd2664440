//! Tests that departed clients, empty groups and closed connections make room, and that no report gets wrong by it.

use std::ops::Range;
use std::time::Duration;

use kraft_capture::{ReadStep, Reader};
use kraft_diagnosis::{ComponentKind, Status};
use kraft_protocol::util::{FrameRef, TimeDelta};
use kraft_report::{Report, UnfilteredTap, Verdict};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{in_parallel, name, recordings};
use kraft_testing::crowds::{exchange, fetch, heartbeat, offset_fetch, produce, run_job};
use kraft_testing::recordings::{alarms, only_alarm, read_capture, report_of_written};

/// Adds jobs with their own client ids, one each second.
fn add_jobs(capture: &mut CaptureWriter, numbers: Range<u16>) {
    for number in numbers {
        run_job(capture, number, &format!("job-{number}-x"), &[produce("events", 1, 0)]);
    }
}

/// The number of rows that a table has or omits.
fn all_rows(report: &Report, table: &str) -> u64 {
    report.tables[table].len() as u64 + report.rows_omitted.get(table).unwrap_or(&0)
}

fn has_row(report: &Report, table: &str, column: &str, name: &str) -> bool {
    report.tables[table].iter().any(|row| row[column] == name)
}

#[test]
fn nothing_is_evicted_below_the_limit_and_the_tallies_of_one_host_make_room() {
    let mut capture = CaptureWriter::new();
    add_jobs(&mut capture, 0..2_000);
    let report = report_of_written(capture);
    assert_eq!(report.verdict, Verdict::Ok, "{report}");
    assert!(report.rows_omitted.is_empty(), "{:?}", report.rows_omitted);
}

#[test]
fn tallies_expire() {
    let mut capture = CaptureWriter::new();
    add_jobs(&mut capture, 0..200);
    let capture = capture.finish();
    let reader = Reader::new().stream("", &capture[..]);
    let mut run = reader.observe(UnfilteredTap::default()).expect("it is a capture");
    while run.step() != ReadStep::End {}
    let open = run.processor.sink.analysis.engine().open_count();
    assert!((50..=65).contains(&open), "{open}");
}

#[test]
fn departed_clients_go_first_and_the_totals_stay_right() {
    const DENIED: i16 = 29;
    let mut capture = CaptureWriter::new();
    let mut connection = capture.open(19_000, 9092);
    exchange(&mut capture, &mut connection, "idle", &produce("events", 1, 0));
    run_job(&mut capture, 0, "denied", &[produce("events", 1, DENIED)]);
    add_jobs(&mut capture, 1..2_999);
    // One that comes back counts once, and has no row with a part of its requests.
    run_job(&mut capture, 2_999, "job-1-x", &[produce("events", 1, 0)]);

    let report = report_of_written(capture);
    assert_eq!(only_alarm(&report).rule, "access_denied");
    assert!(report.not_read.is_empty(), "{report}");
    assert_eq!(report.capture.clients, 3_000);
    assert_eq!(report.components[&ComponentKind::Producer][&Status::Ok], 2_999);
    for table in ["clients", "producers", "produced", "latency"] {
        assert_eq!(all_rows(&report, table), 3_000, "{table}");
        let listed =
            ["idle", "denied", "job-2998-x", "job-1-x", "job-2-x"].map(|id| has_row(&report, table, "client", id));
        assert_eq!(listed, [true, true, true, false, false], "{table}");
    }
}

#[test]
fn empty_groups_go_first_and_one_that_comes_back_has_its_row() {
    let mut capture = CaptureWriter::new();
    for number in 0..=3_000 {
        let group = format!("group-{}", number % 3_000);
        run_job(&mut capture, number, "tool", &[offset_fetch(&group, "events", 2)]);
    }
    let report = report_of_written(capture);
    assert_eq!(
        (report.verdict, report.capture.groups),
        (Verdict::Ok, 3_000),
        "{report}"
    );
    assert_eq!(all_rows(&report, "offsets"), 6_000);
    let listed = ["group-0", "group-1", "group-2999"].map(|id| has_row(&report, "groups", "group", id));
    assert_eq!(listed, [true, false, true]);
}

/// Only the state shows this problem: the group, the closed connection of its member, and the last append.
#[test]
fn an_abandoned_group_outlasts_thousands_of_jobs() {
    let mut capture = CaptureWriter::new();
    let mut connection = capture.open_between([7, 2], 19_000, 9092);
    for step in [
        heartbeat("billing"),
        offset_fetch("billing", "events", 1),
        fetch("events", 1),
        heartbeat("billing"),
    ] {
        exchange(&mut capture, &mut connection, "bill", &step);
        capture.pause(Duration::from_secs(20));
    }
    capture.close(&connection, End::Client);
    add_jobs(&mut capture, 0..6_000);
    assert_eq!(only_alarm(&report_of_written(capture)).rule, "group_abandoned");
}

#[test]
#[ignore = "slow"]
fn the_eviction_of_all_departed_clients_changes_no_alarm_and_no_total() {
    let evictions = in_parallel(&recordings(), |path| {
        let capture = read_capture(path);
        let reader = Reader::new().stream("", &capture[..]);
        let mut run = reader.observe(UnfilteredTap::default()).expect("it is a capture");
        while run.step() != ReadStep::End {}
        let sink = &mut run.processor.sink;
        let extent = sink.observer.report(&sink.analysis).capture;
        let (start, end) = extent.start.zip(extent.end).expect("it has frames");
        for second in 1..=400 {
            let frame = extent.frames + second;
            let time = end + TimeDelta::from_secs(second.into());
            sink.analysis.on_frame(FrameRef { frame, time }, start);
        }

        let before = sink.observer.report(&sink.analysis);
        sink.analysis.evict_departed(0);
        let after = sink.observer.report(&sink.analysis);
        let words = |report| Vec::from_iter(alarms(report).map(|entry| (&entry.text, entry.headline(), entry.count)));
        assert_eq!(words(&before), words(&after), "{}", name(path));
        assert_eq!(
            (before.verdict, before.capture),
            (after.verdict, after.capture),
            "{}",
            name(path)
        );
        after.rows_omitted.contains_key("clients")
    });
    assert!(evictions.iter().filter(|has_evicted| **has_evicted).count() > 10);
}
