//! Tests `kraft_diagnosis::checks::endpoint::connect`.

use std::time::Duration;

use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest, MetadataRequest, MetadataResponse};
use kraft_capture::report_from;
use kraft_net::seen;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::expert_items::connection_expert_items;
use kraft_testing::files::in_repository;
use kraft_testing::findings::MAX_TEXT_LEN;
use kraft_testing::frames::{frames, frames_in, pcap};
use kraft_testing::produce_v3::{request, response};
use kraft_testing::recordings::report_of_written;
use kraft_testing::reports::verbose;
use kraft_testing::scenario::{CONTROLLER_2, HOST_1};
use kraft_testing::scenes::connections::{CLIENT, ConnectionFinding, SERVER, connect_to_kafka_4, findings};
use kraft_testing::scenes::controller_connections::{
    CLIENT_SIDE, CLOSED, CONTROLLER_SIDE, FIRST, GIVEN_UP, OneClient, Outcome, SECOND,
};

const REFUSED: Outcome = (seen::SYN | seen::RST, CONTROLLER_SIDE);

const SYN_ONLY: Outcome = (seen::SYN, CLIENT_SIDE);

const ACCEPTED: Outcome = (seen::SYN | seen::SYN_ACK, CONTROLLER_SIDE);

#[test]
fn a_broker_that_advertises_a_wrong_address_is_named() {
    let wrong = findings_for_refused_broker("kafka-1", 9093, 5, false);
    assert_eq!((wrong.len(), wrong[0].rule), (1, "advertised_address"));
    let text = "Likely: kafka-1:9093 refuses connections from clients, but broker 1 advertises this address. Check advertised.listeners";
    assert!(wrong[0].text.starts_with(text), "{wrong:?}");
    assert!(
        findings_for_refused_broker("localhost", 9093, 5, false).is_empty(),
        "that is another host"
    );
    assert!(
        findings_for_refused_broker("kafka-1", 9094, 5, false).is_empty(),
        "that is another server"
    );
    assert!(
        findings_for_refused_broker("kafka-1", 9093, 1, false).is_empty(),
        "it may be starting"
    );
}

#[test]
fn a_broker_may_be_down_if_other_brokers_work() {
    assert!(
        findings_for_refused_broker("kafka-1", 9093, 8, true).is_empty(),
        "a restart takes some seconds"
    );
    let down = findings_for_refused_broker("kafka-1", 9093, 15, true);
    assert_eq!((down.len(), down[0].rule), (1, "broker_unreachable"));
    assert!(
        down[0]
            .text
            .starts_with("kafka-1:9093 refuses connections from clients, so they cannot reach broker 1. "),
        "{down:?}"
    );
}

#[test]
fn lasting_problems_are_warnings() {
    let mut client = OneClient::knowing(FIRST);
    assert_eq!(client.connect(FIRST, 20, 3, REFUSED).rules(), ["connection_refused"]);
    assert_eq!(
        client.connect(FIRST, 20, 3, REFUSED).rules()[1..],
        ["controller_unreachable"]
    );
    assert_eq!(
        client.connect(FIRST, 200, 3, REFUSED).rules().len(),
        2,
        "it is reported once"
    );
    let item = &client.expert_items()[1];
    assert!(
        item.text
            .starts_with("Controller 10.0.0.1:9093 refuses all connections. Check whether it is down"),
        "{item}"
    );
    assert_eq!(
        (item.evidence.map(|(_, frame)| frame), item.occurrences),
        (Some(3), Some(240))
    );
}

#[test]
fn refused_connections_are_one_problem_until_the_server_accepts() {
    let mut client = OneClient::knowing(FIRST);
    client
        .connect(FIRST, 2, 5, REFUSED)
        .connect(FIRST, 1, 5, ACCEPTED)
        .connect(FIRST, 1, 5, REFUSED);
    let items = connection_expert_items(&client.analysis);
    let counts: Vec<_> = items.iter().map(|(_, item)| item.occurrences).collect();
    assert_eq!(counts, [Some(2), None]);
    assert_eq!(client.analysis.engine().open_count(), 1);
}

#[test]
fn only_a_repeated_attempt_is_unanswered() {
    let mut client = OneClient::knowing(FIRST);
    assert_eq!(client.connect(FIRST, 1, 10, SYN_ONLY).analysis.engine().open_count(), 0);
    assert_eq!(client.connect(FIRST, 1, 10, SYN_ONLY).analysis.engine().open_count(), 1);
}

#[test]
fn a_controller_that_stays_down_is_a_problem_even_if_another_one_leads() {
    let mut client = OneClient::knowing(FIRST);
    client.record_response(SECOND);
    for _ in 0..20 {
        client.connect(FIRST, 4, 5, REFUSED).record_response(SECOND);
    }
    assert_eq!(client.rules(), ["connection_refused", "controller_unreachable"]);
}

#[test]
fn one_controller_may_be_down_for_a_restart() {
    let mut client = OneClient::knowing(FIRST);
    client.record_response(SECOND);
    for _ in 0..12 {
        client.connect(FIRST, 4, 5, REFUSED).record_response(SECOND);
    }
    assert_eq!(client.rules(), ["connection_refused"]);
    assert_eq!(
        client.connect(FIRST, 50, 5, REFUSED).rules()[1..],
        ["controller_unreachable"],
        "that one is down, too"
    );
    assert_eq!(
        client.connect(FIRST, 12, 10, SYN_ONLY).rules()[2..],
        ["controller_unreachable"]
    );
}

#[test]
fn an_unreachable_controller_is_named_among_others() {
    assert_eq!(
        OneClient::knowing(SECOND).connect(FIRST, 20, 5, REFUSED).rules(),
        ["connection_refused", "controller_unreachable"]
    );
}

#[test]
fn a_port_next_to_a_controller_port_is_likely_wrong() {
    let mut client = OneClient::knowing(FIRST);
    let wrong = ["connection_refused", "controller_unreachable"];
    assert_eq!(client.connect("10.0.0.1:9099", 20, 5, REFUSED).rules(), wrong);
    assert_eq!(
        client.connect("10.0.0.1:9098", 12, 10, SYN_ONLY).rules()[2..],
        ["controller_unreachable"]
    );
    assert_eq!(
        client.connect("10.0.0.1:29093", 20, 5, REFUSED).rules()[3..],
        wrong,
        "a customary controller port"
    );
    assert_eq!(
        client.connect("10.0.0.1:8080", 40, 5, REFUSED).rules().len(),
        5,
        "that is another program"
    );
    assert_eq!(
        client.connect("10.0.0.1:9092", 40, 5, REFUSED).rules()[5..],
        ["no_broker_found"]
    );
}

#[test]
fn late_controllers_are_waited_for() {
    let mut client = OneClient::default().awaiting_voter();
    client.connect("10.0.0.1:9094", 50, 5, REFUSED).record_response(FIRST);
    assert_eq!(
        client.connect("10.0.0.1:9094", 50, 5, REFUSED).rules(),
        ["connection_refused"]
    );
    assert_eq!(
        client.connect("10.0.0.1:9094", 20, 5, REFUSED).rules()[1..],
        ["controller_unreachable"]
    );
}

#[test]
fn controllers_that_start_late_are_not_a_problem() {
    let mut client = OneClient::knowing(FIRST).awaiting_voter();
    assert_eq!(
        client.connect("10.0.0.1:9094", 50, 5, REFUSED).rules(),
        ["connection_refused"]
    );
    assert_eq!(
        client.connect(SECOND, 50, 5, REFUSED).rules()[1..],
        ["connection_refused"]
    );
    assert_eq!(
        client.connect(SECOND, 50, 5, REFUSED).rules()[2..],
        ["controller_unreachable"],
        "the controller never starts"
    );
    // Two short restarts, one after the other.
    let mut client = OneClient::knowing(FIRST);
    client.connect(FIRST, 15, 5, REFUSED).tenths += 100;
    assert_eq!(client.connect(FIRST, 15, 5, REFUSED).rules(), ["connection_refused"; 2]);
}

#[test]
fn customary_controller_ports_are_recognized_by_the_retry_interval() {
    let rules = |port: u16, interval| {
        OneClient::default()
            .connect(&format!("10.0.0.1:{port}"), 200, interval, REFUSED)
            .rules()
    };
    assert_eq!(rules(19093, 5), ["connection_refused"]);
    assert!(rules(19093, 10).is_empty(), "clients of a broker take a second");
    assert!([8080, 443].iter().all(|port| rules(*port, 5).is_empty()));
    assert_eq!([9092, 19092].map(|port| rules(port, 5)), [["no_broker_found"]; 2]);
}

#[test]
fn other_programs_on_the_controller_port_are_ignored() {
    let mut client = OneClient::default();
    assert!(
        client.connect(FIRST, 50, 150, REFUSED).rules().is_empty(),
        "Kafka does not wait for 15 s"
    );
    assert!(
        client
            .connect(FIRST, 5, 30, SYN_ONLY)
            .connect(FIRST, 9, 10, CLOSED)
            .connect(FIRST, 9, 10, GIVEN_UP)
            .rules()
            .is_empty()
    );
    let mut client = OneClient::default();
    assert_eq!(
        client.connect(FIRST, 30, 5, REFUSED).rules(),
        ["connection_refused"],
        "it retries as fast as Kafka"
    );
    assert_eq!(
        client.connect(FIRST, 40, 5, REFUSED).rules()[1..],
        ["controller_unreachable"]
    );
}

#[test]
fn no_text_about_a_connection_is_longer_than_wireshark_shows() {
    let mut client = OneClient::knowing("[2001:db8:1234:5678:9abc:def:0:1]:65535");
    client.connect("[2001:db8:1234:5678:9abc:def:0:1]:65534", 20, 5, REFUSED);
    client.connect("[2001:db8:1234:5678:9abc:def:0:1]:65533", 20, 10, SYN_ONLY);
    assert_eq!(
        client.rules(),
        ["connection_refused", "controller_unreachable", "controller_unreachable"]
    );
    for item in client.expert_items() {
        assert!(item.label.len() <= MAX_TEXT_LEN, "{item}");
    }
}

#[test]
fn clients_that_are_refused_are_not_called_a_node() {
    let mut writer = CaptureWriter::new();
    for port in 40_000..40_020 {
        writer.refuse(port, 9999);
        writer.pause(Duration::from_millis(500));
    }
    let text = verbose(&report_of_written(writer));
    assert!(
        text.contains("advertised.listeners") && !text.contains("Kafka node"),
        "{text}"
    );
}

#[test]
fn later_connections_over_ipv4_do_not_hide_a_client_that_only_tries_ipv6() {
    const LOCALHOST_TWICE: [u8; 8] = [127, 0, 0, 1, 127, 0, 0, 1];
    const IPV4_ADDRESSES: std::ops::Range<usize> = 26..34;
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    writer.send(&mut connection, End::Client, &request(1));
    writer.send(&mut connection, End::Server, &response(1, 0));

    let mut all = frames("captures/faults/report-localhost-ipv6.pcap");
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

#[test]
fn port_9093_gets_no_patience_if_a_broker_advertises_it() {
    let report =
        kraft_capture::report(in_repository("captures/faults/advertised-9093.pcap")).expect("the capture is bundled");
    assert!(
        report.problems.iter().any(|entry| entry.rule == "advertised_address"),
        "{report}"
    );
}

/// A client learns the address of broker 1, and its connections there are refused for `seconds`. If `works`, it also
/// uses its first connection for other requests.
fn findings_for_refused_broker(host: &'static str, port: i32, seconds: i64, works: bool) -> Vec<ConnectionFinding> {
    findings(|scenario| {
        let connection = connect_to_kafka_4(scenario);
        scenario.request(connection, 9, &MetadataRequest::default());
        let broker = MetadataResponseBroker::default()
            .with_node_id(BrokerId(1))
            .with_host(host.into())
            .with_port(port);
        scenario.respond(connection, &MetadataResponse::default().with_brokers(vec![broker]));
        if works {
            scenario.request(connection, 1, &ListOffsetsRequest::default());
        }
        for _ in 0..=seconds {
            let connection = scenario.connect_to(HOST_1, CONTROLLER_2);
            scenario.tcp_frame(connection, seen::SYN, CLIENT, 0);
            scenario.tcp_frame(connection, seen::SYN | seen::RST, SERVER, 0);
            scenario.pause(1000);
        }
    })
}

#[test]
fn a_server_that_has_only_responded_to_api_versions_is_not_called_a_broker() {
    let found = findings(|scenario| {
        connect_to_kafka_4(scenario);
        let broker = scenario.connect_to(HOST_1, CONTROLLER_2);
        scenario.request(broker, 1, &ListOffsetsRequest::default());
        for _ in 0..20 {
            let connection = scenario.connect(HOST_1);
            scenario.tcp_frame(connection, seen::SYN, CLIENT, 0);
            scenario.tcp_frame(connection, seen::SYN | seen::RST, SERVER, 0);
            scenario.pause(1000);
        }
    });
    assert!(found.iter().all(|it| it.rule != "broker_unreachable"), "{found:?}");
}
