//! Tests `kraft_diagnosis::checks::endpoint::unanswered`.

use std::time::Duration;

use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{
    FetchRequest, JoinGroupRequest, MetadataRequest, MetadataResponse, RequestHeader, ResponseHeader,
};
use kafka_protocol::protocol::Request;
use kraft_net::seen;
use kraft_report::Verdict;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::crowds;
use kraft_testing::encrypted::client_hello;
use kraft_testing::frames::frames_in;
use kraft_testing::produce::framed;
use kraft_testing::produce_v3::{request, response};
use kraft_testing::recordings::{only_alarm, read_capture, report_of_file, report_of_frames, report_of_recording};
use kraft_testing::reports::report;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::clients::{connect_client, exchange_produce, produce_request, produce_response};
use kraft_testing::scenes::connections::{
    CLIENT, ConnectionFinding, OPEN, close_during_fetch, connect_to_kafka_4, findings, rules,
};
use kraft_testing::sections::ReportSection::{Notes, Problems, Warnings};
use kraft_testing::sections::{listed_entries, listed_rules};

#[test]
fn a_broker_that_receives_requests_and_is_silent_hangs() {
    fn gives_up(seconds: i64, request: &impl Request, unacknowledged: u32) -> Vec<ConnectionFinding> {
        findings(|scenario| {
            let connection = connect_to_kafka_4(scenario);
            scenario.pause(60_000);
            scenario.request(connection, 5, request);
            scenario.pause(seconds * 1000);
            scenario.tcp_frame(connection, OPEN | seen::FIN, CLIENT, unacknowledged);
        })
    }
    let metadata = MetadataRequest::default();
    let hangs = gives_up(30, &metadata, 1);
    assert_eq!((hangs.len(), hangs[0].rule), (1, "broker_hangs"));
    assert!(
        hangs[0]
            .text
            .starts_with("[::]:9093 did not respond to one Metadata request in time, although TCP acknowledged it. "),
        "{hangs:?}"
    );
    assert!(gives_up(3, &metadata, 1).is_empty(), "the client just exits");
    assert!(
        gives_up(30, &JoinGroupRequest::default(), 1).is_empty(),
        "it waits for other members"
    );
    assert!(
        gives_up(30, &FetchRequest::default().with_max_wait_ms(30_000), 1).is_empty(),
        "it waits for records"
    );
    assert_eq!(
        gives_up(30, &metadata, 50)[0].rule,
        "idle_connection_dropped",
        "the request is never acknowledged"
    );
}

#[test]
fn a_broker_also_hangs_on_a_connection_that_is_older_than_the_capture() {
    let hangs = rules(|scenario| {
        let connection = scenario.connect(HOST_1);
        scenario.request(connection, 9, &MetadataRequest::default());
        scenario.respond(connection, &MetadataResponse::default());
        scenario.request(connection, 9, &MetadataRequest::default());
        scenario.pause(30_000);
        scenario.tcp_frame(connection, seen::DATA | seen::FIN, CLIENT, 0);
    });
    assert_eq!(hangs, ["broker_hangs"]);
}

#[test]
fn a_duplicate_of_a_completed_request_is_not_pending() {
    let triggered = rules(|scenario| {
        let connection = connect_to_kafka_4(scenario);
        scenario.request(connection, 9, &MetadataRequest::default());
        scenario.client_bytes(connection, scenario.last().bytes.clone());
        scenario.respond(connection, &MetadataResponse::default());
        scenario.pause(30_000);
        scenario.tcp_frame(connection, OPEN | seen::FIN, CLIENT, 0);
    });
    assert!(triggered.is_empty(), "{triggered:?}");
}

#[test]
fn a_request_timeout_below_the_long_poll_is_reported() {
    let findings_for = |times, waits_ms| findings(|scenario| close_during_fetch(scenario, times, waits_ms, CLIENT));
    let [
        ConnectionFinding {
            rule: "request_timeout_too_short",
            text,
        },
    ] = &findings_for(3, 5000)[..]
    else {
        panic!("{:?}", findings_for(3, 5000))
    };
    assert!(
        text.ends_with("wait 6 s: lower fetch.max.wait.ms, or raise request.timeout.ms"),
        "{text}"
    );
    assert!(findings_for(2, 5000).is_empty() && findings_for(30, 400).is_empty());
    assert_eq!(findings_for(1, 8000)[0].rule, "request_abandoned");
}

#[test]
fn a_response_after_the_close_is_no_success() {
    let report = report_of_recording("wait-over-read-timeout");
    assert_eq!(listed_rules(&report), [(Problems, "request_timeout_too_short")]);
    assert_eq!(report.problems[0].count, Some(5));
}

#[test]
fn a_failure_that_recurs_until_the_end_is_not_resolved() {
    let report = report_of_recording("slow-fsync");
    assert_eq!(listed_rules(&report), [(Warnings, "request_timeout")]);
    assert_eq!(report.warnings[0].count, Some(7));
}

#[test]
fn a_hang_is_reported_although_another_connection_lacks_a_packet() {
    // Right after the request, the capture may also have dropped its response and the end of its connection.
    for (dropped_at, section) in [(2, Notes), (60, Problems)] {
        let mut writer = CaptureWriter::new();
        let mut hung = writer.open(40_000, 9092);
        let mut other = writer.open(40_001, 9092);
        writer.send(&mut hung, End::Client, &request(0));
        writer.send(&mut hung, End::Server, &response(0, 0));
        for second in 0..90 {
            writer.send(&mut other, End::Client, &request(second));
            if second == dropped_at {
                other.lose(End::Server, response(second, 0).len());
            } else {
                writer.send(&mut other, End::Server, &response(second, 0));
            }
            writer.send(&mut other, End::Client, &[]);
            if second == 0 {
                writer.send(&mut hung, End::Client, &request(1));
                writer.send(&mut hung, End::Server, &[]);
            }
            writer.pause(Duration::from_secs(1));
        }
        let report = report_of_frames(&frames_in(&writer.finish()));
        assert_eq!(listed_rules(&report), [(section, "no_response")], "{report}");
    }
}

#[test]
fn an_abandoned_request_that_later_succeeds_is_a_resolved_problem() {
    let report = report_of_file("report-short-hang.pcap");
    assert_eq!(
        (report.verdict, &*report.resolved[0].rule),
        (Verdict::Ok, "request_abandoned")
    );
}

#[test]
fn a_broker_does_not_hang_if_the_request_only_arrives_at_the_end() {
    let report = report_of_recording("request-lost-on-the-way");
    assert_eq!(listed_rules(&report), [(Warnings, "request_lost")], "{report}");
}

#[test]
fn a_server_is_not_late_while_it_throttles_the_connection() {
    let rules_after = |throttle_ms, wait_ms, responds| {
        let mut scenario = Scenario::new();
        let connection = connect_client(&mut scenario, "shop");
        scenario.tcp_frame(connection, OPEN, CLIENT, 0);
        exchange_produce(&mut scenario, connection, 0, None, throttle_ms);
        scenario.request(connection, 9, &produce_request());
        scenario.pause(wait_ms);
        if responds {
            scenario.respond(connection, &produce_response(0, None));
        } else {
            scenario.tcp_frame(connection, OPEN | seen::FIN, CLIENT, 1);
        }
        let report = report(&scenario);
        let entries = listed_entries(&report).flat_map(|(_, entry)| entry.with_related());
        let mut rules = Vec::from_iter(entries.map(|entry| entry.rule.to_string()));
        rules.sort();
        rules
    };
    assert_eq!(rules_after(30_000, 30_500, true), ["quota_exceeded"]);
    assert_eq!(rules_after(30_000, 60_000, true), ["quota_exceeded", "slow_responses"]);
    assert_eq!(rules_after(30_000, 30_500, false), ["quota_exceeded"]);
    assert_eq!(rules_after(30_000, 60_000, false), ["broker_hangs", "quota_exceeded"]);
}

#[test]
fn the_open_requests_at_one_server_are_one_entry() {
    let mut scenario = Scenario::new();
    let producer = connect_client(&mut scenario, "shop");
    exchange_produce(&mut scenario, producer, 0, None, 0);
    scenario.request(producer, 9, &produce_request());
    scenario.pause(10_000);
    let admin = connect_client(&mut scenario, "admin");
    exchange_produce(&mut scenario, admin, 0, None, 0);
    scenario.request(admin, 9, &MetadataRequest::default());
    let other = connect_client(&mut scenario, "other");
    for _ in 0..40 {
        scenario.pause(1000);
        exchange_produce(&mut scenario, other, 0, None, 0);
    }
    let report = report(&scenario);
    let hang = only_alarm(&report);
    assert!(
        hang.text
            .ends_with("has not responded to requests on 2 connections, for up to 50 s"),
        "{report}"
    );
    assert_eq!(hang.related, []);
}

#[test]
fn a_node_that_hangs_on_two_listeners_has_one_entry() {
    let mut writer = CaptureWriter::new();
    let mut connections = [(40_000, 9092), (40_001, 9094)].map(|(client, server)| writer.open(client, server));
    for (connection, port) in connections.iter_mut().zip([9092, 9094]) {
        let broker = MetadataResponseBroker::default()
            .with_node_id(1.into())
            .with_host("10.20.0.2".into())
            .with_port(port);
        let metadata = MetadataResponse::default().with_brokers(vec![broker]);
        let header = RequestHeader::default()
            .with_request_api_key(MetadataRequest::KEY)
            .with_request_api_version(4);
        writer.send(
            connection,
            End::Client,
            &framed(&header, &MetadataRequest::default(), 4),
        );
        writer.send(
            connection,
            End::Server,
            &framed(&ResponseHeader::default(), &metadata, 4),
        );
        writer.send(connection, End::Client, &request(1));
        writer.send(connection, End::Server, &response(1, 0));
        writer.send(connection, End::Client, &request(2));
    }
    for _ in 0..50 {
        writer.pause(Duration::from_secs(1));
        for connection in &mut connections {
            writer.send(connection, End::Server, &[]);
        }
    }
    let report = report_of_frames(&frames_in(&writer.finish()));
    assert_eq!(
        &*only_alarm(&report).text,
        "Broker 1 does not respond to requests in time, neither on 10.20.0.2:9092 nor on 10.20.0.2:9094"
    );
}

#[test]
fn an_unanswered_client_hello_belongs_to_the_hang_of_its_host() {
    for gives_up in [true, false] {
        let mut writer = CaptureWriter::new();
        let mut plaintext = writer.open(40_000, 9092);
        writer.send(&mut plaintext, End::Client, &request(1));
        writer.send(&mut plaintext, End::Server, &response(1, 0));
        writer.send(&mut plaintext, End::Client, &request(2));
        let mut encrypted = writer.open(40_001, 9093);
        writer.send(&mut encrypted, End::Client, &client_hello(None));
        writer.send(&mut encrypted, End::Server, &[]);
        for second in 0..50 {
            writer.pause(Duration::from_secs(1));
            writer.send(&mut plaintext, End::Server, &[]);
            if gives_up && second == 40 {
                writer.close(&encrypted, End::Client);
            }
        }
        let report = report_of_frames(&frames_in(&writer.finish()));
        let hang = only_alarm(&report);
        assert_eq!(
            &*hang.text,
            "10.20.0.2 does not respond to requests in time, neither on 10.20.0.2:9092 nor on 10.20.0.2:9093"
        );
        assert!(hang.first_frame <= 6, "{report}");
    }
}

const FETCH_HANGS: &str = "captures/operations/fetch-hangs.pcap.zst";

#[test]
fn a_long_poll_that_is_20_s_overdue_is_a_problem() {
    let frames = frames_in(&read_capture(FETCH_HANGS));
    // The Fetch request has waited for 15 s, and for 24 s.
    for (count, section) in [(111, Notes), (123, Problems)] {
        let report = report_of_frames(&frames[..count]);
        assert_eq!(listed_rules(&report), [(section, "no_response")], "{report}");
    }
}

/// A consumer without a group on host 1 gets no response from host 2. For a minute, a producer works between `other_hosts`.
/// Without them, the capture only has a keep-alive of the consumer's connection.
fn report_of_lone_fetch(other_hosts: Option<[u8; 2]>) -> kraft_report::Report {
    let mut writer = CaptureWriter::new();
    let fetch = crowds::fetch("orders", 1);
    let mut consumer = writer.open_between([1, 2], 40_000, 9092);
    crowds::exchange(&mut writer, &mut consumer, "reader", &fetch);
    crowds::send_request(&mut writer, &mut consumer, "reader", &fetch);
    writer.send(&mut consumer, End::Server, &[]);
    if let Some(hosts) = other_hosts {
        let mut producer = writer.open_between(hosts, 40_001, 9092);
        for id in 0..60 {
            writer.pause(Duration::from_secs(1));
            writer.send(&mut producer, End::Client, &request(id));
            writer.send(&mut producer, End::Server, &response(id, 0));
            writer.send(&mut producer, End::Client, &[]);
        }
    } else {
        writer.pause(Duration::from_secs(60));
        writer.send(&mut consumer, End::Client, &[]);
        writer.send(&mut consumer, End::Server, &[]);
    }
    report_of_frames(&frames_in(&writer.finish()))
}

#[test]
fn the_long_poll_of_a_silent_client_is_a_problem_while_the_capture_shows_both_hosts() {
    for other_hosts in [None, Some([1, 2])] {
        let report = report_of_lone_fetch(other_hosts);
        assert_eq!(listed_rules(&report), [(Problems, "no_response")], "{report}");
    }
}

#[test]
fn a_long_poll_is_at_most_a_warning_if_the_file_may_have_been_merged_with_a_longer_capture() {
    let of_same_server = report_of_lone_fetch(Some([3, 2]));
    assert_eq!(
        listed_rules(&of_same_server),
        [(Warnings, "no_response")],
        "{of_same_server}"
    );
    assert!(
        of_same_server.to_string().contains("If this file was merged"),
        "{of_same_server}"
    );

    let of_other_hosts = report_of_lone_fetch(Some([3, 4]));
    assert_eq!(listed_rules(&of_other_hosts), [], "{of_other_hosts}");
}

#[test]
fn a_consumer_that_reconnects_after_a_hang_is_not_idle() {
    let report = report_of_frames(&frames_in(&read_capture(FETCH_HANGS)));
    assert_eq!(only_alarm(&report).rule, "broker_hangs");
    assert!(report.resolved.is_empty(), "{report}");
}
