//! Tests the rules about connections of clients: each with one in which it applies, and nearly the same one in which it does not.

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

/// The rules that apply to connections, and what they say.
fn said(conversation: impl FnOnce(&mut Scenario)) -> Vec<(&'static str, String)> {
    let mut scenario = Scenario::new();
    scenario.client_id = "orders-app";
    conversation(&mut scenario);
    connection_expert_items(&scenario.analysis)
        .into_iter()
        .map(|(_, told)| (told.rule.name, told.text))
        .collect()
}

fn rules(conversation: impl FnOnce(&mut Scenario)) -> Vec<&'static str> {
    said(conversation).into_iter().map(|(rule, _)| rule).collect()
}

/// A client that has asked a broker of Kafka 4 for its versions.
pub fn greets(scenario: &mut Scenario) -> ConnectionHandle {
    let line = scenario.connect(HOST_1);
    scenario.tcp_frame(line, OPEN, CLIENT, 0);
    scenario.request(line, 3, &ApiVersionsRequest::default());
    let fetch = ApiVersion::default()
        .with_api_key(1)
        .with_min_version(4)
        .with_max_version(18);
    scenario.respond(line, &ApiVersionsResponse::default().with_api_keys(vec![fetch]));
    line
}

/// After a pause, a client asks, and a side ends the connection.
fn ends_after(scenario: &mut Scenario, seconds: i64, request: &impl Request, version: i16, (last, by): (u8, Side)) {
    let line = greets(scenario);
    scenario.pause(seconds * 1000);
    scenario.request(line, version, request);
    scenario.pause(10);
    scenario.tcp_frame(line, OPEN | last, by, 0);
}

#[test]
fn an_idle_connection_that_is_reset_was_dropped_in_between() {
    let idle =
        |seconds, last| rules(|scenario| ends_after(scenario, seconds, &MetadataRequest::default(), 9, (last, SERVER)));
    assert_eq!(idle(5, seen::RST), ["idle_connection_dropped"]);
    assert_eq!(idle(1, seen::RST), ["closed_after_api_versions"], "it was not idle");
    assert_eq!(
        idle(5, seen::FIN),
        ["closed_after_api_versions"],
        "the broker has closed it"
    );
    let twice = said(|scenario| {
        for _ in 0..3 {
            ends_after(scenario, 5, &MetadataRequest::default(), 9, (seen::RST, SERVER));
        }
    });
    assert_eq!((twice.len(), twice[1].0), (2, "idle_connection_dropped_again"));
    assert!(
        twice[1]
            .1
            .starts_with("Idle connections to [::]:9093 are dropped by something in between. "),
        "{twice:?}"
    );
}

#[test]
fn a_listener_that_closes_connections_without_a_login_requires_sasl() {
    let closes = |times, logs_in: bool| {
        said(|scenario| {
            for _ in 0..times {
                let line = greets(scenario);
                if logs_in {
                    scenario.request(line, 1, &SaslHandshakeRequest::default());
                }
                scenario.request(line, 9, &MetadataRequest::default());
                scenario.tcp_frame(line, OPEN | seen::FIN, SERVER, 0);
            }
        })
    };
    let all = closes(5, false);
    assert_eq!(
        (all.len(), all[0].0, all[1].0),
        (2, "closed_after_api_versions", "sasl_required")
    );
    assert!(
        all[1]
            .1
            .starts_with("[::]:9093 likely requires SASL, but its clients do not authenticate. "),
        "{all:?}"
    );
    assert!(
        closes(5, true)
            .iter()
            .all(|(rule, _)| !["closed_after_api_versions", "sasl_required"].contains(rule))
    );
}

#[test]
fn a_client_that_uses_a_dropped_version_is_too_old() {
    let asks = |version: i16| {
        said(|scenario| {
            let line = greets(scenario);
            scenario.request_with(line, 1, &ListOffsetsRequest::default(), |mut bytes| {
                bytes[6..8].copy_from_slice(&version.to_be_bytes());
                bytes
            });
            scenario.tcp_frame(line, OPEN | seen::FIN, SERVER, 0);
        })
    };
    let old = asks(0);
    assert_eq!((old.len(), old[0].0), (1, "client_too_old"));
    let text = "Client orders-app is too old for [::]:9093: it sends ListOffsets v0. Upgrade its Kafka library: ";
    assert!(old[0].1.starts_with(text), "{old:?}");
    assert_eq!(asks(1)[0].0, "closed_after_api_versions");
}

#[test]
fn a_broker_that_receives_requests_and_is_silent_hangs() {
    fn gives_up(seconds: i64, request: &impl Request, unacknowledged: u32) -> Vec<(&'static str, String)> {
        said(|scenario| {
            let line = greets(scenario);
            scenario.pause(60_000);
            scenario.request(line, 5, request);
            scenario.pause(seconds * 1000);
            scenario.tcp_frame(line, OPEN | seen::FIN, CLIENT, unacknowledged);
        })
    }
    let metadata = MetadataRequest::default();
    let hangs = gives_up(30, &metadata, 1);
    assert_eq!((hangs.len(), hangs[0].0), (1, "broker_hangs"));
    assert!(
        hangs[0]
            .1
            .starts_with("[::]:9093 receives Metadata requests but does not respond to them. "),
        "{hangs:?}"
    );
    assert!(gives_up(3, &metadata, 1).is_empty(), "the client ends");
    assert!(
        gives_up(30, &JoinGroupRequest::default(), 1).is_empty(),
        "it waits for other members"
    );
    assert!(
        gives_up(30, &FetchRequest::default().with_max_wait_ms(30_000), 1).is_empty(),
        "it waits for records"
    );
    assert_eq!(
        gives_up(30, &metadata, 50)[0].0,
        "idle_connection_dropped",
        "nobody receives it"
    );
}

#[test]
fn a_path_that_carries_only_small_packets_is_no_silent_broker() {
    let gives_up = |times, lost| {
        said(|scenario| {
            for _ in 0..times {
                let line = greets(scenario);
                scenario.request(line, 9, &MetadataRequest::default());
                scenario.pause(2000);
                scenario.tcp_frame_with_loss(line, OPEN | seen::FIN, CLIENT, 0, [0, lost]);
            }
        })
    };
    let large = gives_up(3, 1448);
    assert_eq!((large.len(), large[0].0), (1, "mtu_black_hole"));
    assert!(
        large[0]
            .1
            .starts_with("Large packets between ::1 and [::]:9093 get lost, but small ones arrive. "),
        "{large:?}"
    );
    assert!(gives_up(1, 1448).is_empty(), "the server may be gone");
    assert!(gives_up(3, 600).is_empty(), "small ones get lost, too");
}

#[test]
fn a_large_answer_that_only_begins_was_lost_on_its_way() {
    let gets = |size| {
        rules(|scenario| {
            for _ in 0..3 {
                let line = greets(scenario);
                scenario.request(line, 9, &MetadataRequest::default());
                scenario.begin_response(line, size);
                scenario.pause(2000);
                scenario.tcp_frame(line, OPEN | seen::FIN, CLIENT, 0);
            }
        })
    };
    assert_eq!(gets(5000), ["mtu_black_hole"]);
    assert!(gets(1000).is_empty(), "the rest would fit into a small packet");
}

/// A producer opens connections and sends requests of this size on each. All but the last one are answered, then a side closes it.
fn produces(connections: u32, requests: u32, bytes: usize, closed_by: Side) -> Vec<&'static str> {
    let batch = PartitionProduceData::default().with_records(Some(vec![0; bytes].into()));
    let topic = TopicProduceData::default().with_partition_data(vec![batch]);
    let request = ProduceRequest::default().with_acks(1).with_topic_data(vec![topic]);
    rules(|scenario| {
        for _ in 0..connections {
            let line = greets(scenario);
            scenario.request(line, 9, &request);
            for _ in 1..requests {
                scenario.respond(line, &ProduceResponse::default());
                scenario.request(line, 9, &request);
            }
            scenario.tcp_frame(line, OPEN | seen::FIN, closed_by, 0);
        }
    })
}

#[test]
fn a_producer_for_each_message_is_named() {
    assert_eq!(produces(10, 1, 100, CLIENT), ["connection_per_message"]);
    assert!(produces(9, 1, 100, CLIENT).is_empty(), "these may be tools");
    assert!(produces(10, 2, 100, CLIENT).is_empty(), "it uses its connections again");
}

#[test]
fn a_broker_closes_connections_at_requests_that_are_too_large() {
    assert_eq!(produces(3, 1, 20_000, SERVER), ["request_too_large"]);
    assert!(
        produces(3, 2, 20_000, SERVER).is_empty(),
        "it has accepted the same request before"
    );
}

#[test]
fn a_broker_also_hangs_on_a_connection_that_is_older_than_the_capture() {
    let hangs = rules(|scenario| {
        let line = scenario.connect(HOST_1);
        scenario.request(line, 9, &MetadataRequest::default());
        scenario.respond(line, &MetadataResponse::default());
        scenario.request(line, 9, &MetadataRequest::default());
        scenario.pause(30_000);
        scenario.tcp_frame(line, seen::DATA | seen::FIN, CLIENT, 0);
    });
    assert_eq!(hangs, ["broker_hangs"]);
}

#[test]
fn a_copy_of_an_answered_request_does_not_wait() {
    let said = rules(|scenario| {
        let line = greets(scenario);
        scenario.request(line, 9, &MetadataRequest::default());
        scenario.client_bytes(line, scenario.last().bytes.clone());
        scenario.respond(line, &MetadataResponse::default());
        scenario.pause(30_000);
        scenario.tcp_frame(line, OPEN | seen::FIN, CLIENT, 0);
    });
    assert!(said.is_empty(), "{said:?}");
}

#[test]
fn a_request_that_is_repeated_after_a_pause_was_dropped_in_between() {
    let repeats = |pause_ms, is_answered: bool| {
        rules(|scenario| {
            let line = greets(scenario);
            scenario.pause(pause_ms);
            scenario.request(line, 9, &MetadataRequest::default());
            scenario.pause(3000);
            scenario.tcp_frame_with_loss(line, OPEN, CLIENT, 50, [50, 0]);
            if is_answered {
                scenario.respond(line, &MetadataResponse::default());
            }
            let new = scenario.connect(HOST_1);
            scenario.tcp_frame(new, seen::SYN | seen::SYN_ACK, SERVER, 0);
        })
    };
    assert_eq!(repeats(60_000, false), ["idle_connection_dropped_again"]);
    assert!(repeats(100, false).is_empty(), "it was not idle");
    assert!(repeats(60_000, true).is_empty(), "it has arrived in the end");
}

/// A client learns where broker 1 is, and tries to connect there.
fn tries(host: &'static str, port: i32, seconds: i64, works: bool) -> Vec<(&'static str, String)> {
    said(|scenario| {
        let line = greets(scenario);
        scenario.request(line, 9, &MetadataRequest::default());
        let broker = MetadataResponseBroker::default()
            .with_node_id(BrokerId(1))
            .with_host(host.into())
            .with_port(port);
        scenario.respond(line, &MetadataResponse::default().with_brokers(vec![broker]));
        if works {
            scenario.request(line, 1, &ListOffsetsRequest::default());
        }
        for _ in 0..=seconds {
            let line = scenario.connect_to(HOST_1, CONTROLLER_2);
            scenario.tcp_frame(line, seen::SYN, CLIENT, 0);
            scenario.tcp_frame(line, seen::SYN | seen::RST, SERVER, 0);
            scenario.pause(1000);
        }
    })
}

#[test]
fn a_broker_that_advertises_a_wrong_address_is_named() {
    let wrong = tries("kafka-1", 9093, 5, false);
    assert_eq!((wrong.len(), wrong[0].0), (1, "advertised_address"));
    let text = "kafka-1:9093 refuses connections from clients, but broker 1 advertises this address. Check advertised.listeners";
    assert!(wrong[0].1.starts_with(text), "{wrong:?}");
    assert!(tries("localhost", 9093, 5, false).is_empty(), "that is another host");
    assert!(tries("kafka-1", 9094, 5, false).is_empty(), "that is another server");
    assert!(tries("kafka-1", 9093, 1, false).is_empty(), "it may be starting");
}

#[test]
fn a_broker_may_be_down_if_others_are_at_work() {
    assert!(
        tries("kafka-1", 9093, 8, true).is_empty(),
        "a restart takes some seconds"
    );
    let down = tries("kafka-1", 9093, 15, true);
    assert_eq!((down.len(), down[0].0), (1, "broker_unreachable"));
    assert!(
        down[0]
            .1
            .starts_with("kafka-1:9093 refuses connections from clients: is broker 1 down? "),
        "{down:?}"
    );
}

/// So many times after a pause, a client connects, is served, and asks for records. A side closes the connection after some time.
fn is_cut(scenario: &mut Scenario, times: usize, (pause_ms, waits_ms): (i64, i64), by: Side) {
    for _ in 0..times {
        scenario.pause(pause_ms);
        let line = greets(scenario);
        scenario.request(line, 9, &MetadataRequest::default());
        scenario.respond(line, &MetadataResponse::default());
        scenario.request(line, 12, &FetchRequest::default().with_max_wait_ms(6000));
        scenario.pause(waits_ms);
        scenario.tcp_frame(line, OPEN | seen::FIN, by, 0);
    }
}

#[test]
fn connections_that_work_and_are_closed_again_and_again_do_not_last() {
    assert_eq!(
        rules(|scenario| is_cut(scenario, 3, (100, 3000), SERVER)).last(),
        Some(&"connections_closed_repeatedly")
    );
    assert!(
        !rules(|scenario| is_cut(scenario, 9, (100, 100), SERVER)).contains(&"connections_closed_repeatedly"),
        "the server stops"
    );
}

#[test]
fn a_client_that_never_waits_for_its_answer_is_told_why() {
    let said_of = |times, waits_ms| said(|scenario| is_cut(scenario, times, (100, waits_ms), CLIENT));
    let [("request_timeout_too_short", text)] = &said_of(3, 5000)[..] else {
        panic!("{:?}", said_of(3, 5000))
    };
    assert!(
        text.ends_with("wait 6 s: lower fetch.max.wait.ms, or raise request.timeout.ms"),
        "{text}"
    );
    assert!(said_of(2, 5000).is_empty() && said_of(30, 400).is_empty());
    assert_eq!(said_of(1, 8000)[0].0, "request_abandoned");
}
