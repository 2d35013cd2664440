//! Tests `kraft_report::headline`.

use std::fs;
use std::time::Duration;

use kraft_capture::report_from;
use kraft_protocol::util::TimeDelta;
use kraft_report::{Report, Verdict};
use kraft_testing::capture_writer::CaptureWriter;
use kraft_testing::corpus::bundled;
use kraft_testing::encrypted::{exchange, handshake};

fn report_of(capture: &[u8]) -> Report {
    report_from(capture).expect("the capture should be valid")
}

fn bundled_report(name: &str) -> Report {
    report_of(&fs::read(bundled(name)).expect("the capture is bundled"))
}

#[test]
fn without_messages_a_failure_comes_before_the_advice_on_ports() {
    let report = bundled_report("dns-blocked.pcap");
    assert_eq!(report.verdict, Verdict::NoKafka);
    let failure = &report.notes[0].text;
    let text = report.to_string();
    let beginning = format!("{failure}.\nNo Kafka message was read, so this may not concern Kafka.\nCapture, ");
    assert!(text.starts_with(&beginning), "{text}");
    assert!(text.find("name the port") > text.rfind("Filter"), "{text}");

    let mut page = Vec::new();
    report.write_html(&mut page).expect("a vector takes all bytes");
    assert!(String::from_utf8_lossy(&page).contains(&format!("<h1>{failure}</h1>")));
}

#[test]
fn without_messages_a_warning_is_the_headline() {
    let mut report = bundled_report("dns-blocked.pcap");
    report.warnings = std::mem::take(&mut report.notes);
    report.verdict = Verdict::Warnings;
    let beginning = format!("{}.\nNo Kafka message was read.\n", report.warnings[0].text);
    assert!(report.to_string().starts_with(&beginning), "{report}");

    report.capture.messages = 1;
    assert!(report.to_string().starts_with("No problems, but"), "{report}");
}

#[test]
fn working_tls_on_an_unknown_port_is_no_failure() {
    let mut writer = CaptureWriter::new();
    let mut connection = handshake(&mut writer, (42_000, 443), None);
    exchange(&mut writer, &mut connection, 50, Duration::ZERO);
    let report = report_of(&writer.finish());
    assert_eq!(report.notes[0].rule, "unknown_tls");
    assert!(
        report.to_string().starts_with("No Kafka messages found.\nWith TLS"),
        "{report}"
    );
}

#[test]
fn a_file_without_packets_gets_no_advice_on_ports() {
    let report = report_of(&CaptureWriter::new().finish());
    assert_eq!(report.verdict, Verdict::NoKafka);
    assert_eq!(
        report.to_string(),
        "The capture has no packets.\nCheck the interface and the capture filter.\n"
    );
}

#[test]
fn beside_unread_traffic_only_a_lasting_failure_is_the_headline() {
    let mut report = bundled_report("dns-blocked.pcap");
    report.verdict = Verdict::Incomplete;
    assert!(report.to_string().starts_with(&*report.notes[0].text), "{report}");

    report.notes[0].last_time = report.notes[0].first_time;
    assert!(report.to_string().starts_with("No problems in the traffic"), "{report}");
}

#[test]
fn a_clean_verdict_says_how_short_a_capture_of_less_than_a_minute_is() {
    let mut report = bundled_report("healthy-clients.pcap");
    let start = report.capture.start.expect("it has frames");
    for (millis, rest) in [
        (0, " The capture covers less than 1 ms."),
        (250, " The capture covers only 250 ms."),
        (59_900, " The capture covers only 59 s."),
        (60_000, ""),
    ] {
        report.capture.end = Some(start + TimeDelta::from_millis(millis));
        let beginning = format!("No problems detected.{rest}\nKafka, ");
        assert!(report.to_string().starts_with(&beginning), "{report}");
    }
}
