//! Connections of clients to a broker, and the findings about them.

use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, FetchRequest, MetadataRequest, MetadataResponse, ProduceRequest,
    ProduceResponse,
};
use kafka_protocol::protocol::Request;
use kraft_net::{Side, seen};

use crate::expert_items::connection_expert_items;
use crate::scenario::{ConnectionHandle, HOST_1, Scenario};

/// The side of the client.
pub const CLIENT: Side = Side::A;

/// The side of the broker.
pub const SERVER: Side = Side::B;

/// The flags of a connection after its handshake and its first data.
pub const OPEN: u8 = seen::SYN | seen::SYN_ACK | seen::DATA;

/// A finding about a connection.
#[derive(Debug)]
pub struct ConnectionFinding {
    /// The name of the rule.
    pub rule: &'static str,
    /// The text of the finding.
    pub text: String,
}

/// Runs a scenario and returns the findings about its connections.
pub fn findings(steps: impl FnOnce(&mut Scenario)) -> Vec<ConnectionFinding> {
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

/// The rule of each of the [`findings`].
pub fn rules(steps: impl FnOnce(&mut Scenario)) -> Vec<&'static str> {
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
pub fn request_then_close(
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

/// The rules that apply to a producer that sends `requests` requests of `bytes` bytes on each of its connections. The
/// last request gets no response before `closed_by` closes the connection.
pub fn rules_for_producer(connections: u32, requests: u32, bytes: usize, closed_by: Side) -> Vec<&'static str> {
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

/// Repeats `times` times: a client connects, gets metadata and sends a Fetch request. After `waits_ms`, `closed_by`
/// closes the connection.
pub fn close_during_fetch(scenario: &mut Scenario, times: usize, waits_ms: i64, closed_by: Side) {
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
