//! Tests the preference for ports with TLS, and what only shows with secrets.

use std::path::Path;

use kraft::{NotReadReason, Report, Verdict};

use crate::support::capture_writer::CaptureWriter;
use crate::support::encrypted::failed_authentication;
use crate::support::tshark::tshark;
use crate::support::tshark_output::json_of;

fn report(json: &str) -> Report {
    Report::from_json(json.as_bytes()).expect("it is a report")
}

#[test]
fn one_preference_names_any_other_port() {
    for port in [443, 7001] {
        let mut writer = CaptureWriter::new();
        failed_authentication(&mut writer, port, None, 50);
        let file = tshark().write(&format!("refused-at-{port}.pcap"), &writer.finish());
        let with =
            |options: &[&str]| report(&tshark().run(&[&["-q", "-z", "kraft,json", "-r", &file], options].concat()));
        assert_eq!(with(&[]).verdict, Verdict::NoKafka);
        let of_command = report(&tshark().run_command(&["--json", "--port", &port.to_string(), &file]));
        assert!(of_command.problems[0].rule == "tls_sasl_failed", "{of_command}");
        assert_eq!(with(&["-o", &format!("kraft.tls.port:{port}")]), of_command);
    }
}

#[test]
fn decryption_that_stops_at_a_gap_is_not_read() {
    let stopped = |capture: &str| {
        let report = report(json_of(Path::new(capture)));
        assert!(report.problems.is_empty(), "{report}");
        report
            .not_read
            .iter()
            .find(|it| it.reason == NotReadReason::DecryptionStopped)
            .map(|it| it.count)
    };
    assert_eq!(stopped("captures/cases/tls-keys-packet-missing.pcapng"), Some(1));
    assert_eq!(stopped("captures/ok/tls13-kafka-4.4.pcapng"), None);
}

#[test]
fn a_repeated_nonce_is_blamed_instead_of_the_password_and_is_not_shown() {
    let json = json_of(Path::new("captures/cases/tls-keys-old-librdkafka.pcapng"));
    let trouble = &report(json).problems[0];
    assert!(
        trouble.text.contains("librdkafka repeats the SCRAM nonce") && trouble.remedy.contains("2.6.1"),
        "{trouble}"
    );
    assert!(!json.contains("11KQFF") && !json.contains("QNNo2RrOZsF8"));
}
