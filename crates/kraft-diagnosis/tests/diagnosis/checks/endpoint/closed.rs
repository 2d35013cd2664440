//! Tests `kraft_diagnosis::checks::endpoint::closed`.

use std::time::Duration;

use kafka_protocol::messages::{ApiVersionsRequest, ListOffsetsRequest, MetadataRequest, SaslHandshakeRequest};
use kraft_net::{BySide, seen};
use kraft_state::SaslTurn;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::bundled;
use kraft_testing::produce_v3::{request, response};
use kraft_testing::recordings::{clients, report_of_frames_in, report_of_written};
use kraft_testing::scenario::HOST_1;
use kraft_testing::scenes::connections::{
    CLIENT, OPEN, SERVER, connect_to_kafka_4, findings, request_then_close, rules, rules_for_producer,
};
use kraft_testing::scenes::controller_connections::{CLOSED, FIRST, GIVEN_UP, OneClient, Outcome, SECOND};

#[test]
fn a_listener_that_closes_unauthenticated_connections_requires_sasl() {
    let closes = |times, authenticates: bool| {
        findings(|scenario| {
            for _ in 0..times {
                let connection = connect_to_kafka_4(scenario);
                if authenticates {
                    scenario.request(connection, 1, &SaslHandshakeRequest::default());
                }
                scenario.request(connection, 9, &MetadataRequest::default());
                scenario.tcp_frame(connection, OPEN | seen::FIN, SERVER, 0);
            }
        })
    };
    let unauthenticated = closes(5, false);
    assert_eq!(
        (unauthenticated.len(), unauthenticated[0].rule, unauthenticated[1].rule),
        (2, "closed_without_response", "sasl_required")
    );
    assert!(
        unauthenticated[1]
            .text
            .starts_with("[::]:9093 likely requires SASL, but orders-app does not authenticate. "),
        "{unauthenticated:?}"
    );
    let authenticated: Vec<_> = closes(5, true).iter().map(|finding| finding.rule).collect();
    assert_eq!(authenticated, ["closed_without_response"]);
}

#[test]
fn a_client_that_uses_a_dropped_version_is_too_old() {
    let findings_for_version = |version: i16| {
        findings(|scenario| {
            let connection = connect_to_kafka_4(scenario);
            scenario.request_with(connection, 1, &ListOffsetsRequest::default(), |mut bytes| {
                bytes[6..8].copy_from_slice(&version.to_be_bytes());
                bytes
            });
            scenario.tcp_frame(connection, OPEN | seen::FIN, SERVER, 0);
        })
    };
    let old = findings_for_version(0);
    assert_eq!((old.len(), old[0].rule), (1, "client_too_old"));
    let text = "Client orders-app is too old for [::]:9093: it sends ListOffsets v0. Upgrade its Kafka library: ";
    assert!(old[0].text.starts_with(text), "{old:?}");
    assert_eq!(findings_for_version(1)[0].rule, "closed_without_response");
}

#[test]
fn a_broker_closes_connections_at_requests_that_are_too_large() {
    assert_eq!(rules_for_producer(3, 1, 20_000, SERVER), ["request_too_large"]);
    assert!(
        rules_for_producer(3, 2, 20_000, SERVER).is_empty(),
        "it has accepted the same request before"
    );
}

#[test]
fn closes_at_the_greeting_are_no_evidence_that_sasl_is_required() {
    let found = rules(|scenario| {
        for _ in 0..2 {
            let connection = scenario.connect(HOST_1);
            scenario.tcp_frame(connection, OPEN, CLIENT, 0);
            scenario.request(connection, 3, &ApiVersionsRequest::default());
            scenario.tcp_frame(connection, OPEN | seen::FIN, SERVER, 0);
        }
        request_then_close(scenario, 0, &MetadataRequest::default(), 9, seen::FIN, SERVER);
    });
    assert_eq!(found.last(), Some(&"closed_without_response"), "{found:?}");
}

#[test]
fn the_side_that_closes_an_unanswered_connection_matters() {
    assert_eq!(
        OneClient::knowing(FIRST).connect(FIRST, 9, 5, CLOSED).rules(),
        ["closed_without_response"]
    );
    assert_eq!(
        OneClient::knowing(FIRST).connect(FIRST, 9, 20, GIVEN_UP).rules(),
        ["controller_unresponsive"]
    );
    // The server has responded, or the client has sent no request. A FIN counts as one byte.
    for sent in [[30, 50], [1, 0]] {
        let mut client = OneClient {
            sent: Some(BySide(sent)),
            ..OneClient::knowing(FIRST)
        };
        assert!(client.connect(FIRST, 9, 5, CLOSED).rules().is_empty(), "{sent:?}");
    }
}

#[test]
fn a_listener_that_responds_in_plaintext_has_no_tls() {
    let rules = |known| {
        OneClient {
            is_tls: true,
            ..OneClient::knowing(known)
        }
        .connect(FIRST, 9, 5, CLOSED)
        .rules()
    };
    assert_eq!(rules(FIRST), ["tls_to_plaintext_listener"]);
    assert_eq!(rules(SECOND), ["closed_without_response", "tls_to_plaintext_listener"]);
}

/// Nine connections end during SASL authentication.
pub(super) fn end_during_sasl(sasl_turn: SaslTurn, end: Outcome) -> OneClient {
    let mut client = OneClient {
        sasl_turn: Some(sasl_turn),
        ..OneClient::default()
    };
    client.connect("10.0.0.1:7777", 9, 5, end);
    client
}

#[test]
fn incomplete_sasl_authentication_is_reported_on_any_port() {
    let rules = |sasl_turn, end| end_during_sasl(sasl_turn, end).rules();
    assert_eq!(rules(SaslTurn::Server, GIVEN_UP), ["request_abandoned"]);
    assert_eq!(rules(SaslTurn::Server, CLOSED), ["closed_without_response"]);
    assert_eq!(rules(SaslTurn::Client, GIVEN_UP), ["sasl_incomplete"]);
    assert_eq!(rules(SaslTurn::Client, CLOSED), ["closed_without_response"]);
}

#[test]
fn a_server_that_has_accepted_a_proxy_header_is_not_said_to_reject_it() {
    const HEADER: &[u8] = b"PROXY TCP4 10.0.0.1 10.0.0.2 40000 9092\r\n";
    let is_blamed = |has_served| {
        let mut writer = CaptureWriter::new();
        for port in 40_000..40_005 {
            let mut connection = writer.open(port, 9092);
            writer.send(&mut connection, End::Client, HEADER);
            writer.send(&mut connection, End::Client, &request(1));
            if has_served && port == 40_000 {
                writer.send(&mut connection, End::Server, &response(1, 0));
            }
            writer.close(&connection, End::Server);
            writer.pause(Duration::from_secs(2));
        }
        report_of_written(writer).to_string().contains("PROXY protocol header")
    };
    assert_eq!([false, true].map(is_blamed), [true, false]);
}

#[test]
fn a_broker_that_exits_is_not_taken_for_a_middlebox() {
    let blames_middlebox = |resets_busy_connection, refuses| {
        let mut writer = CaptureWriter::new();
        let mut connections = [40_000, 40_001].map(|port| writer.open(port, 9092));
        for connection in &mut connections {
            writer.send(connection, End::Client, &request(1));
            writer.send(connection, End::Server, &response(1, 0));
            writer.pause(Duration::from_millis(1500));
        }
        let [idle, busy] = &mut connections;
        writer.send(idle, End::Client, &request(2));
        if resets_busy_connection {
            writer.send(busy, End::Client, &request(2));
            writer.reset(busy, End::Server);
        }
        writer.reset(idle, End::Server);
        if refuses {
            writer.refuse(40_002, 9092);
        }
        let report = report_of_written(writer);
        let mut entries = report.warnings.iter().chain(&report.notes);
        entries.any(|entry| entry.rule.starts_with("idle_connection"))
    };
    assert!(blames_middlebox(false, false));
    assert!(!blames_middlebox(true, false));
    assert!(!blames_middlebox(false, true));
}

#[test]
fn a_client_that_no_retry_can_help_is_a_problem_at_once() {
    for (name, rule) in [
        ("clients-old-version", "client_too_old"),
        ("client-without-sasl", "sasl_required"),
    ] {
        let report =
            kraft_capture::report(bundled(&format!("{name}.pcap"))).expect("the bundled capture should be readable");
        assert!(report.problems.iter().any(|entry| entry.rule == rule), "{report}");
    }
}

#[test]
fn one_request_in_a_version_that_the_server_has_removed_is_a_problem() {
    let report = report_of_frames_in("faults/clients-old-version.pcap");
    assert_eq!(clients(&report.problems, "client_too_old"), ["legacy-app"]);
}

#[test]
fn a_removed_version_is_not_blamed_on_a_proxy() {
    let report = report_of_frames_in("versions/old-clients-4.2.pcap").to_string();
    assert!(!report.contains("proxies"), "{report}");
}
