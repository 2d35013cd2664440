//! Tests the TLS port preference, and findings that need decryption.

use std::path::Path;

use kraft::{NotReadReason, Report, Verdict};
use kraft_testing::capture_writer::CaptureWriter;
use kraft_testing::encrypted::failed_authentication;

use crate::harness::tshark::tshark;
use crate::harness::tshark_output::json_of;

fn report(json: &str) -> Report {
    Report::from_json(json.as_bytes()).expect("the output should be a JSON report")
}

#[test]
fn one_preference_names_any_other_port() {
    for port in [443, 7001] {
        let mut writer = CaptureWriter::new();
        failed_authentication(&mut writer, port, None, 50);
        let file = tshark().write(&format!("refused-at-{port}.pcap"), &writer.finish());
        let report_with =
            |options: &[&str]| report(&tshark().run(&[&["-q", "-z", "kraft,json", "-r", &file], options].concat()));
        assert_eq!(report_with(&[]).verdict, Verdict::NoKafka);
        let command_report = report(&tshark().run_command(&["--json", "--port", &port.to_string(), &file]));
        assert!(command_report.problems[0].rule == "sasl_failed", "{command_report}");
        assert_eq!(report_with(&["-o", &format!("kraft.tls.port:{port}")]), command_report);
    }
}

#[test]
fn decryption_that_stops_at_a_gap_is_not_read() {
    let stopped_count = |capture: &str| {
        let report = report(json_of(Path::new(capture)));
        assert!(report.problems.is_empty(), "{report}");
        report
            .not_read
            .iter()
            .find(|entry| entry.reason == NotReadReason::DecryptionStopped)
            .map(|entry| entry.count)
    };
    assert_eq!(
        stopped_count("captures/incomplete/tls-keys-packet-missing.pcapng"),
        Some(1)
    );
    assert_eq!(stopped_count("captures/healthy/tls13-kafka-4.4.pcapng"), None);
}

#[test]
fn a_repeated_nonce_is_blamed_instead_of_the_password_and_is_not_shown() {
    let json = json_of(Path::new("captures/faults/tls-keys-old-librdkafka.pcapng"));
    let problem = &report(json).problems[0];
    assert!(
        problem.headline().contains("librdkafka repeats the SCRAM nonce") && problem.remedy.contains("2.6.1"),
        "{problem}"
    );
    assert!(!json.contains("11KQFF") && !json.contains("QNNo2RrOZsF8"));
}
