//! Tests the causes for brokers and their connections with recordings.

use std::time::Duration;

use kraft::{Entry, Report, Verdict, report_from};

use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::frames::{frames, frames_in, pcap};
use crate::support::produce_v3::{request, response};

fn report_of_case(name: &str) -> Report {
    kraft::report(format!("captures/cases/{name}.pcap")).expect("the bundled capture should be readable")
}

fn report_of(writer: CaptureWriter) -> Report {
    report_from(&writer.finish()[..]).expect("the capture should be valid")
}

#[test]
fn the_cause_of_a_broker_fault_comes_first() {
    let cases = [
        ("broker-has-controller-id", "node_has_leader_id", "10.72.1.13"),
        ("broker-proxy-header", "proxy_header_rejected", "10.72.0.60 sends"),
        (
            "symptom-heartbeat-too-rare",
            "heartbeat_interval_too_long",
            "every 15 s",
        ),
        (
            "symptom-crash-loop",
            "broker_restart_loop",
            "3 times, and each time it was last seen requesting a shutdown",
        ),
    ];
    for (name, rule, fact) in cases {
        let report = report_of_case(name);
        let first = report.problems.iter().chain(&report.warnings).next();
        assert!(
            first.is_some_and(|entry| entry.rule == rule && entry.headline().contains(fact)),
            "{name}: {report}"
        );
    }
}

#[test]
fn a_broker_that_stops_right_after_its_start_has_not_recovered() {
    assert_eq!(report_of_case("symptom-crash-loop").verdict, Verdict::Problems);

    let last_start = pcap(&frames("captures/cases/symptom-crash-loop.pcap")[976..]);
    let report = report_from(&last_start[..]).expect("the capture should be valid");
    assert!(report.resolved.is_empty(), "{report}");
    assert_eq!(report.warnings[0].rule, "broker_stops_after_start");
}

#[test]
fn the_end_of_a_session_is_not_a_fencing_on_request() {
    let report = report_of_case("symptom-crash-loop");
    let is_on_request = |frame| {
        let mut events = report.events.iter().filter(|event| event.frame == frame);
        events.any(|event| event.text.contains("at its own request"))
    };
    assert_eq!([324, 481].map(is_on_request), [true, false]);
}

#[test]
fn the_errors_of_a_controller_are_not_blamed_on_others() {
    let report = report_of_case("broker-authorizer-not-ready");
    assert!(!report.to_string().contains("Broker 3001"), "{report}");
    let entries = report.problems.iter().flat_map(Entry::with_related);
    let of_controllers: Vec<&Entry> = entries.filter(|entry| entry.rule == "authorizer_not_ready").collect();
    assert_eq!(of_controllers.len(), 3, "{report}");
    for entry in of_controllers {
        let server = entry.values["server"].to_string();
        assert!(entry.text.contains(&server), "{report}");
    }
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
        report_of(writer).to_string().contains("PROXY protocol header")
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
        let report = report_of(writer);
        let mut entries = report.warnings.iter().chain(&report.notes);
        entries.any(|entry| entry.rule.starts_with("idle_connection"))
    };
    assert!(blames_middlebox(false, false));
    assert!(!blames_middlebox(true, false));
    assert!(!blames_middlebox(false, true));
}

#[test]
fn clients_that_are_refused_are_not_called_a_node() {
    let mut writer = CaptureWriter::new();
    for port in 40_000..40_020 {
        writer.refuse(port, 9999);
        writer.pause(Duration::from_millis(500));
    }
    let text = report_of(writer).to_string();
    assert!(
        text.contains("advertised.listeners") && !text.contains("Kafka node"),
        "{text}"
    );
}

#[test]
fn a_client_that_no_retry_can_help_is_a_problem_at_once() {
    for (name, rule) in [
        ("clients-old-version", "client_too_old"),
        ("client-without-sasl", "sasl_required"),
    ] {
        let report = kraft::report(format!("captures/ok/{name}.pcap")).expect("the bundled capture should be readable");
        assert!(report.problems.iter().any(|entry| entry.rule == rule), "{report}");
    }
}

#[test]
fn an_address_that_leads_to_another_broker_comes_before_its_victims() {
    let report = report_of_case("broker-ports-crossed");
    assert_eq!(report.problems[0].rule, "address_of_other_broker", "{report}");
}

#[test]
fn later_connections_over_ipv4_do_not_hide_a_client_that_only_tries_ipv6() {
    const LOCALHOST_TWICE: [u8; 8] = [127, 0, 0, 1, 127, 0, 0, 1];
    const IPV4_ADDRESSES: std::ops::Range<usize> = 26..34;
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    writer.send(&mut connection, End::Client, &request(1));
    writer.send(&mut connection, End::Server, &response(1, 0));

    let mut all = frames("captures/cases/report-localhost-ipv6.pcap");
    let mut time = all[all.len() - 1].0;
    for (_, mut bytes) in frames_in(&writer.finish()) {
        time += Duration::from_millis(100);
        bytes[IPV4_ADDRESSES].copy_from_slice(&LOCALHOST_TWICE);
        all.push((time, bytes));
    }
    let report = report_from(&pcap(&all)[..]).expect("the capture should be valid");
    assert!(
        report.problems.iter().any(|entry| entry.text.contains("[::1]:9092")),
        "{report}"
    );
}
