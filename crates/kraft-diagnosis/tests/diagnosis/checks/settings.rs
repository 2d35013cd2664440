//! Tests that remedies name the settings that exist in the client's library, and only those that can be at fault.

use std::time::Duration;

use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use kraft_report::{Entry, Report};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::files::in_repository;
use kraft_testing::recordings::{only_alarm, report_of_written};
use kraft_testing::reports::report;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::protocol::{request, response};

fn recorded(name: &str) -> Report {
    kraft_capture::report(in_repository(format!("captures/verdicts/{name}.pcap"))).expect("the capture is bundled")
}

fn entries(report: &Report) -> impl Iterator<Item = &Entry> {
    report.lists().into_iter().flat_map(|list| list.entries)
}

fn remedy_of(report: &Report, rule: &str) -> String {
    let entry = entries(report).find(|entry| entry.rule == rule);
    entry
        .unwrap_or_else(|| panic!("no {rule} in {report}"))
        .remedy
        .to_string()
}

#[test]
fn kafka_3_accepts_a_repeated_nonce_so_the_password_is_wrong() {
    let remedy = remedy_of(&recorded("wrong-password-kafka-3.9"), "sasl_failed");
    assert!(
        remedy.starts_with("Check user and password (sasl.username, sasl.password)"),
        "{remedy}"
    );
}

#[test]
fn a_share_group_has_a_limit_of_its_own() {
    let remedy = remedy_of(&recorded("share-group-full"), "request_failed");
    assert_eq!(
        remedy,
        "Start fewer consumers, or raise group.share.max.size on the brokers"
    );
}

#[test]
fn aiokafka_has_other_settings_than_kafka_python() {
    let remedy = remedy_of(&recorded("aiokafka-batch-size"), "records_rejected");
    assert!(remedy.contains("(max_batch_size, compression_type)"), "{remedy}");
}

/// The remedy for a client that fails to re-authenticate on a connection from before the capture, and then opens another
/// one on which it names this software.
fn remedy_for_late_start(software: Option<&'static str>) -> String {
    const SASL_AUTHENTICATION_FAILED: i16 = 58;

    let mut scenario = Scenario::new();
    scenario.client_id = "shop";
    let old = scenario.connect(HOST_1);
    scenario.request(old, 1, &SaslAuthenticateRequest::default());
    scenario.respond(
        old,
        &SaslAuthenticateResponse::default().with_error_code(SASL_AUTHENTICATION_FAILED),
    );
    if let Some(software) = software {
        let new = scenario.connect(HOST_1);
        let request = ApiVersionsRequest::default()
            .with_client_software_name(software.into())
            .with_client_software_version("1.0".into());
        scenario.request(new, 3, &request);
        scenario.respond(new, &ApiVersionsResponse::default());
    }
    remedy_of(&report(&scenario), "sasl_failed")
}

#[test]
fn a_later_connection_shows_the_library() {
    for (software, setting) in [("kgo", "the option SASL"), ("apache-kafka-java", "sasl.jaas.config")] {
        let expected = format!("Check user and password ({setting}) on both sides. See the server log");
        assert_eq!(remedy_for_late_start(Some(software)), expected);
    }
}

#[test]
fn without_a_known_library_the_remedy_says_that_it_has_the_names_of_java() {
    for software in [None, Some("something-new")] {
        let remedy = remedy_for_late_start(software);
        assert!(
            remedy.contains("(sasl.jaas.config)") && remedy.ends_with("Java names here"),
            "{remedy}"
        );
    }
}

/// The report of a client that cannot connect to its coordinator at port 9094, which Metadata lists, too, if `is_listed`.
fn unreachable_coordinator(is_listed: bool) -> Report {
    let broker = |port: i32| [&b"\0\0\0\x01\0\x0910.20.0.2"[..], &port.to_be_bytes()].concat();
    let listed = broker(if is_listed { 9094 } else { 9092 });
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for (sender, message) in [
        (End::Client, request(3, 0, 1, &[0; 4])),
        (
            End::Server,
            response(1, &[&[0, 0, 0, 1][..], &listed, &[0; 4]].concat()),
        ),
        (End::Client, request(10, 0, 2, b"\0\x01g")),
        (End::Server, response(2, &[&[0, 0][..], &broker(9094)].concat())),
    ] {
        writer.send(&mut connection, sender, &message);
    }
    for port in 40_001..40_040 {
        writer.refuse(port, 9094);
        writer.pause(Duration::from_secs(1));
    }
    report_of_written(writer)
}

#[test]
fn an_address_that_only_find_coordinator_returns_is_not_blamed_on_advertised_listeners() {
    let listed = unreachable_coordinator(true);
    assert!(only_alarm(&listed).remedy.contains("advertised.listeners"), "{listed}");

    let unlisted = unreachable_coordinator(false).to_string();
    assert!(unlisted.contains("FindCoordinator returns this address"), "{unlisted}");
    assert!(!unlisted.contains("advertised.listeners"), "{unlisted}");
}

#[test]
fn its_port_does_not_make_a_server_a_controller() {
    for has_accepted in [false, true] {
        let mut writer = CaptureWriter::new();
        if has_accepted {
            let connection = writer.open(40_000, 9093);
            writer.close(&connection, End::Client);
        }
        for port in 40_001..40_200 {
            writer.refuse(port, 9093);
            writer.pause(Duration::from_millis(300));
        }
        let report = report_of_written(writer);
        assert!(entries(&report).next().is_some(), "{report}");
        let text = report.to_string();
        for claim in ["Controller ", "the controller", "this controller"] {
            assert!(!text.contains(claim), "{text}");
        }
    }
}
