//! Tests the clients that do not get past ApiVersions or SASL.

use kraft_report::Verdict;
use kraft_testing::frames::frames_in;
use kraft_testing::recordings::{cause_of, only_alarm, recording, report_of_frames, report_of_recording};

#[test]
fn a_client_that_never_retries_api_versions_is_a_problem() {
    let report = report_of_recording("api-versions-refused");
    let entry = only_alarm(&report);
    assert_eq!(
        (report.verdict, &*entry.symptom, entry.count),
        (Verdict::Problems, "api_versions_abandoned", Some(12))
    );
    assert!(cause_of(entry).contains("encodes it as v4"), "{entry}");
    assert_eq!(report_of_recording("api-versions-refused-once").verdict, Verdict::Ok);
}

#[test]
fn two_attempts_at_api_versions_are_a_warning() {
    let frames = frames_in(&recording("api-versions-refused"));
    assert_eq!(report_of_frames(&frames[..22]).verdict, Verdict::Warnings);
}

#[test]
fn a_token_after_a_plain_login_is_a_problem_once_the_client_has_failed_repeatedly() {
    let frames = frames_in(&recording("sasl-token-not-empty"));
    let report = report_of_frames(&frames);
    let entry = only_alarm(&report);
    assert_eq!(
        (report.verdict, &*entry.rule, entry.first_frame),
        (Verdict::Problems, "sasl_token_not_empty", 9)
    );
    assert_eq!(report_of_frames(&frames[..14]).verdict, Verdict::Warnings);
}
