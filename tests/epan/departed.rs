//! Tests that the plugin keeps the departed clients that `kraftshark` would evict.

use kraft::{Report, Verdict};
use kraft_testing::capture_writer::CaptureWriter;
use kraft_testing::crowds::{produce, run_job};

use crate::harness::tshark::tshark;

#[test]
fn the_second_pass_has_a_row_for_each_departed_client() {
    let mut capture = CaptureWriter::new();
    for number in 0..3_000 {
        run_job(
            &mut capture,
            number,
            &format!("job-{number}-x"),
            &[produce("events", 1, 0)],
        );
    }
    let file = tshark().write("departed.pcap", &capture.finish());
    let json = tshark().run(&["-2", "-q", "-r", &file, "-z", "kraft,json"]);
    let report: Report = serde_json::from_str(&json).expect("it is a report");
    assert_eq!(report.verdict, Verdict::Ok, "{report}");
    assert_eq!(report.tables["clients"].len(), 3_000);
    assert!(report.rows_omitted.is_empty(), "{:?}", report.rows_omitted);
}
