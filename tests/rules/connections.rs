//! Tests the rules about client connections. Each rule has a scenario in which it applies, and similar ones in which it
//! does not.

use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerId, FetchRequest, JoinGroupRequest, ListOffsetsRequest,
    MetadataRequest, MetadataResponse, ProduceRequest, ProduceResponse, SaslHandshakeRequest,
};
use kafka_protocol::protocol::Request;
use kraft::internals::net::recognize::Side;
use kraft::internals::net::tcp::seen;

use crate::support::expert_items::connection_expert_items;
use crate::support::scenario::{CONTROLLER_2, ConnectionHandle, HOST_1, Scenario};

const CLIENT: Side = Side::A;
const SERVER: Side = Side::B;
const OPEN: u8 = seen::SYN | seen::SYN_ACK | seen::DATA;

/// A finding about a connection.
#[derive(Debug)]
struct ConnectionFinding {
    rule: &'static str,
    text: String,
}

/// Runs a scenario and returns the findings about its connections.
fn findings(steps: impl FnOnce(&mut Scenario)) -> Vec<ConnectionFinding> {
    let mut scenario = Scenario::new();
    scenario.client_id = "orders-app";
    steps(&mut scenario);
    connection_expert_items(&scenario.analysis)
        .into_iter()
        .map(|(_, item)| ConnectionFinding {
            rule: item.rule.name,
            text: item.text,
        })
        .collect()
}

fn rules(steps: impl FnOnce(&mut Scenario)) -> Vec<&'static str> {
    findings(steps).into_iter().map(|finding| finding.rule).collect()
}

/// Connects a client to a Kafka 4 broker and exchanges ApiVersions.
pub fn connect_to_kafka_4(scenario: &mut Scenario) -> ConnectionHandle {
    let connection = scenario.connect(HOST_1);
    scenario.tcp_frame(connection, OPEN, CLIENT, 0);
    scenario.request(connection, 3, &ApiVersionsRequest::default());
    let fetch = ApiVersion::default()
        .with_api_key(1)
        .with_min_version(4)
        .with_max_version(18);
    scenario.respond(connection, &ApiVersionsResponse::default().with_api_keys(vec![fetch]));
    connection
}

/// After being idle for `seconds`, a client sends a request. Then `closed_by` ends the connection with the TCP flag
/// `close_flag`.
fn request_then_close(
    scenario: &mut Scenario,
    seconds: i64,
    request: &impl Request,
    version: i16,
    close_flag: u8,
    closed_by: Side,
) {
    let connection = connect_to_kafka_4(scenario);
    scenario.pause(seconds * 1000);
    scenario.request(connection, version, request);
    scenario.pause(10);
    scenario.tcp_frame(connection, OPEN | close_flag, closed_by, 0);
}

#[test]
fn a_reset_of_an_idle_connection_is_attributed_to_a_middlebox() {
    let idle = |seconds, close_flag| {
        rules(|scenario| request_then_close(scenario, seconds, &MetadataRequest::default(), 9, close_flag, SERVER))
    };
    assert_eq!(idle(5, seen::RST), ["idle_connection_dropped"]);
    assert_eq!(idle(1, seen::RST), ["closed_after_api_versions"], "it was not idle");
    assert_eq!(
        idle(5, seen::FIN),
        ["closed_after_api_versions"],
        "the broker has closed it"
    );
    let repeated = findings(|scenario| {
        for _ in 0..3 {
            request_then_close(scenario, 5, &MetadataRequest::default(), 9, seen::RST, SERVER);
        }
    });
    assert_eq!((repeated.len(), repeated[0].rule), (1, "idle_connection_dropped"));
    assert!(
        repeated[0]
            .text
            .starts_with("Idle connections to [::]:9093 are likely dropped by a middlebox. "),
        "{repeated:?}"
    );
}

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
        (2, "closed_after_api_versions", "sasl_required")
    );
    assert!(
        unauthenticated[1]
            .text
            .starts_with("[::]:9093 likely requires SASL, but orders-app does not authenticate. "),
        "{unauthenticated:?}"
    );
    assert!(
        closes(5, true)
            .iter()
            .all(|finding| !["closed_after_api_versions", "sasl_required"].contains(&finding.rule))
    );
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
    assert_eq!(findings_for_version(1)[0].rule, "closed_after_api_versions");
}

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
            .starts_with("[::]:9093 receives Metadata requests but does not respond to them. "),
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
fn losing_only_large_packets_is_an_mtu_black_hole() {
    let gives_up = |times, lost| {
        findings(|scenario| {
            for _ in 0..times {
                let connection = connect_to_kafka_4(scenario);
                scenario.request(connection, 9, &MetadataRequest::default());
                scenario.pause(2000);
                scenario.tcp_frame_with_loss(connection, OPEN | seen::FIN, CLIENT, 0, [0, lost]);
            }
        })
    };
    let large = gives_up(3, 1448);
    assert_eq!((large.len(), large[0].rule), (1, "mtu_black_hole"));
    assert!(
        large[0]
            .text
            .starts_with("Large packets between ::1 and [::]:9093 get lost, but small ones arrive. "),
        "{large:?}"
    );
    assert!(gives_up(1, 1448).is_empty(), "the server may be gone");
    assert!(gives_up(3, 600).is_empty(), "small ones get lost, too");
}

#[test]
fn large_responses_that_never_complete_are_an_mtu_black_hole() {
    let rules_for_size = |size| {
        rules(|scenario| {
            for _ in 0..3 {
                let connection = connect_to_kafka_4(scenario);
                scenario.request(connection, 9, &MetadataRequest::default());
                scenario.begin_response(connection, size);
                scenario.pause(2000);
                scenario.tcp_frame(connection, OPEN | seen::FIN, CLIENT, 0);
            }
        })
    };
    assert_eq!(rules_for_size(5000), ["mtu_black_hole"]);
    assert!(
        rules_for_size(1000).is_empty(),
        "the rest would fit into a small packet"
    );
}

/// The rules that apply to a producer that sends `requests` requests of `bytes` bytes on each of its connections. The
/// last request gets no response before `closed_by` closes the connection.
fn rules_for_producer(connections: u32, requests: u32, bytes: usize, closed_by: Side) -> Vec<&'static str> {
    let batch = PartitionProduceData::default().with_records(Some(vec![0; bytes].into()));
    let topic = TopicProduceData::default().with_partition_data(vec![batch]);
    let request = ProduceRequest::default().with_acks(1).with_topic_data(vec![topic]);
    rules(|scenario| {
        for _ in 0..connections {
            let connection = connect_to_kafka_4(scenario);
            scenario.request(connection, 9, &request);
            for _ in 1..requests {
                scenario.respond(connection, &ProduceResponse::default());
                scenario.request(connection, 9, &request);
            }
            scenario.tcp_frame(connection, OPEN | seen::FIN, closed_by, 0);
        }
    })
}

#[test]
fn a_connection_per_message_is_reported() {
    assert_eq!(rules_for_producer(10, 1, 100, CLIENT), ["connection_per_message"]);
    assert!(rules_for_producer(9, 1, 100, CLIENT).is_empty(), "these may be tools");
    assert!(
        rules_for_producer(10, 2, 100, CLIENT).is_empty(),
        "it uses its connections again"
    );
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
fn a_retransmit_after_an_idle_period_is_attributed_to_a_middlebox() {
    let repeats = |pause_ms, gets_response: bool| {
        rules(|scenario| {
            let connection = connect_to_kafka_4(scenario);
            scenario.pause(pause_ms);
            scenario.request(connection, 9, &MetadataRequest::default());
            scenario.pause(3000);
            scenario.tcp_frame_with_loss(connection, OPEN, CLIENT, 50, [50, 0]);
            if gets_response {
                scenario.respond(connection, &MetadataResponse::default());
            }
            let new = scenario.connect(HOST_1);
            scenario.tcp_frame(new, seen::SYN | seen::SYN_ACK, SERVER, 0);
        })
    };
    assert_eq!(repeats(60_000, false), ["idle_connection_dropped"]);
    assert!(repeats(100, false).is_empty(), "it was not idle");
    assert!(repeats(60_000, true).is_empty(), "it has arrived in the end");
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
fn a_broker_that_advertises_a_wrong_address_is_named() {
    let wrong = findings_for_refused_broker("kafka-1", 9093, 5, false);
    assert_eq!((wrong.len(), wrong[0].rule), (1, "advertised_address"));
    let text = "kafka-1:9093 refuses connections from clients, but broker 1 advertises this address. Check advertised.listeners";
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

/// Repeats `times` times: a client connects, gets metadata and sends a Fetch request. After `waits_ms`, `closed_by`
/// closes the connection.
fn close_during_fetch(scenario: &mut Scenario, times: usize, waits_ms: i64, closed_by: Side) {
    for _ in 0..times {
        scenario.pause(100);
        let connection = connect_to_kafka_4(scenario);
        scenario.request(connection, 9, &MetadataRequest::default());
        scenario.respond(connection, &MetadataResponse::default());
        scenario.request(connection, 12, &FetchRequest::default().with_max_wait_ms(6000));
        scenario.pause(waits_ms);
        scenario.tcp_frame(connection, OPEN | seen::FIN, closed_by, 0);
    }
}

#[test]
fn working_connections_that_are_closed_repeatedly_are_reported() {
    assert_eq!(
        rules(|scenario| close_during_fetch(scenario, 3, 3000, SERVER)).last(),
        Some(&"connections_closed_repeatedly")
    );
    assert!(
        !rules(|scenario| close_during_fetch(scenario, 9, 100, SERVER)).contains(&"connections_closed_repeatedly"),
        "the server stops"
    );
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
    assert_eq!(found.last(), Some(&"closed_after_api_versions"), "{found:?}");
}
