//! Tests `kraft_diagnosis::eviction`.

use std::time::Duration;

use kraft_report::Verdict;
use kraft_testing::capture_writer::CaptureWriter;
use kraft_testing::crowds::{exchange, produce, run_job};
use kraft_testing::recordings::{alarms, report_of_written};
use kraft_testing::reports::verbose;

const DENIED: i16 = 29;

/// A capture with an outage of 30 s that has ended, and then errors for more topics than the engine has room for.
fn errors_after_an_outage(errors: &[i16]) -> CaptureWriter {
    let mut capture = CaptureWriter::new();
    run_job(&mut capture, 0, "shop", &[produce("orders", 1, 0)]);
    for port in 30_000..30_030 {
        capture.refuse_between([1, 2], port, 9092);
        capture.pause(Duration::from_secs(1));
    }
    run_job(&mut capture, 1, "shop", &[produce("orders", 1, 0)]);
    capture.pause(Duration::from_secs(100));

    let mut connection = capture.open_between([3, 2], 19_000, 9092);
    for number in 0..10_500 {
        // No client fails so often that this would be a warning by itself.
        let client = format!("app-{}-x", number / 500);
        for &error in errors {
            exchange(
                &mut capture,
                &mut connection,
                &client,
                &produce(&format!("t{number}"), 1, error),
            );
        }
    }
    capture
}

#[test]
fn a_warning_that_has_ended_outlasts_resolved_problems_whose_loss_leaves_the_report_complete() {
    let report = report_of_written(errors_after_an_outage(&[DENIED, 0]));
    assert_eq!(
        (report.verdict, alarms(&report).count()),
        (Verdict::Warnings, 1),
        "{report}"
    );
    assert!(report.warnings[0].text.contains("refuses"), "{report}");
    assert!(report.not_read.is_empty(), "{report}");
    // An eighth is evicted, which includes one tally.
    assert_eq!(report.rows_omitted["episodes"], 1_299);
    assert_eq!(report.rows_omitted["notes"], 10_500 - 1_299 - 999);
    assert!(verbose(&report).contains("lacks at least 8202"), "{report}");
}

#[test]
fn a_flood_of_problems_does_not_evict_the_past_outage_of_another_component() {
    let report = report_of_written(errors_after_an_outage(&[DENIED]));
    assert!(report.tables["servers"][0]["status"] == "warning", "{report}");
}
