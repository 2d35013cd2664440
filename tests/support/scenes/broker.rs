//! Steps that many scenarios share: broker registration, ApiVersions and heartbeats.

use kafka_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerId,
    BrokerRegistrationRequest, BrokerRegistrationResponse, MetadataRequest, MetadataResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use super::messages::{CLUSTER, accepted, heartbeat, incarnation, listener, registration, rejected, unfenced};
use super::quorum::{log_fetch_request, log_fetch_response};
use crate::batches::{batch, record};
use crate::edit::bytes_before;
use crate::scenario::{ConnectionHandle, HOST_1, Scenario};

/// The version of BrokerRegistration for tests that do not depend on the version.
pub const REGISTRATION_VERSION: i16 = 4;

/// Sends a registration request on a new connection.
pub fn send_registration(scenario: &mut Scenario, request: &BrokerRegistrationRequest) {
    start_registration(scenario, request);
}

/// Sends a registration request on a new connection, and returns that connection.
pub fn start_registration(scenario: &mut Scenario, request: &BrokerRegistrationRequest) -> ConnectionHandle {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, REGISTRATION_VERSION, request);
    connection
}

/// Sends a registration request on a new connection, and responds with `response`.
pub fn exchange_registration(
    scenario: &mut Scenario,
    request: &BrokerRegistrationRequest,
    response: &BrokerRegistrationResponse,
) {
    let connection = start_registration(scenario, request);
    scenario.respond(connection, response);
}

/// Registers a broker on a new connection. The controller accepts it with `epoch`.
pub fn register_broker(scenario: &mut Scenario, request: &BrokerRegistrationRequest, epoch: i64) -> ConnectionHandle {
    let connection = start_registration(scenario, request);
    scenario.respond(connection, &accepted(epoch));
    connection
}

/// Opens a connection and exchanges ApiVersions on it (two frames).
pub fn exchange_api_versions(scenario: &mut Scenario, api_versions: &ApiVersionsResponse) -> ConnectionHandle {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 3, &ApiVersionsRequest::default());
    scenario.respond(connection, api_versions);
    connection
}

/// Exchanges ApiVersions, then sends a registration request in `version` on the same connection.
pub fn send_registration_after_api_versions(
    scenario: &mut Scenario,
    api_versions: &ApiVersionsResponse,
    version: i16,
    request: &BrokerRegistrationRequest,
) {
    let connection = exchange_api_versions(scenario, api_versions);
    scenario.request(connection, version, request);
}

/// Sends a broker heartbeat, and responds with `response`.
pub fn exchange_heartbeat(
    scenario: &mut Scenario,
    connection: ConnectionHandle,
    heartbeat: &BrokerHeartbeatRequest,
    response: &BrokerHeartbeatResponse,
) {
    scenario.request(connection, 1, heartbeat);
    scenario.respond(connection, response);
}

/// Each of `processes` sends a registration. The first gets the error code `response`, or no response for `None`.
pub fn register_twice(scenario: &mut Scenario, processes: [u8; 2], response: Option<i16>) {
    let [first, second] = processes.map(|process| registration(1).with_incarnation_id(incarnation(process)));
    let connection = start_registration(scenario, &first);
    match response {
        Some(0) => scenario.respond(connection, &accepted(7)),
        Some(code) => scenario.respond(connection, &rejected(code)),
        None => {}
    }
    scenario.pause(2000);
    scenario.request(connection, REGISTRATION_VERSION, &second);
}

/// The registration of a second process with the same broker id and a listener at `host`.
pub fn second_process_at(host: &'static str) -> BrokerRegistrationRequest {
    registration(1)
        .with_incarnation_id(incarnation(2))
        .with_listeners(vec![listener("PLAINTEXT", host)])
}

/// A registration that is only captured up to the field at `path` gets the error `code`.
pub fn register_truncated(scenario: &mut Scenario, code: i16, path: &str) {
    let connection = scenario.connect(HOST_1);
    scenario.truncated_request(connection, REGISTRATION_VERSION, &registration(1), |bytes| {
        bytes_before(bytes, path)
    });
    scenario.respond(connection, &rejected(code));
}

/// A broker that registered with epoch 7 sends a heartbeat with `epoch` and gets the error `code`.
pub fn heartbeat_with_error(scenario: &mut Scenario, epoch: i64, code: i16) {
    let connection = register_broker(scenario, &registration(1), 7);
    exchange_heartbeat(
        scenario,
        connection,
        &heartbeat(1, epoch),
        &unfenced().with_error_code(code),
    );
}

/// A registered broker sends two heartbeats, `milliseconds` apart, and gets the same response to both.
pub fn heartbeat_twice(
    scenario: &mut Scenario,
    [before, after]: [BrokerHeartbeatRequest; 2],
    response: &BrokerHeartbeatResponse,
    milliseconds: i64,
) {
    let connection = register_broker(scenario, &registration(1), 7);
    exchange_heartbeat(scenario, connection, &before, response);
    scenario.pause(milliseconds);
    exchange_heartbeat(scenario, connection, &after, response);
}

/// The name of the topic `orders`.
pub fn orders() -> TopicName {
    TopicName(StrBytes::from_static_str("orders"))
}

/// A client learns that broker 1 is the only one, at the address of this connection.
pub fn discover_broker(scenario: &mut Scenario, topics: Vec<MetadataResponseTopic>) -> ConnectionHandle {
    scenario.client_id = "shop";
    let connection = scenario.connect(HOST_1);
    let broker = MetadataResponseBroker::default()
        .with_node_id(BrokerId(1))
        .with_host("::".into())
        .with_port(9093);
    scenario.request(connection, 9, &MetadataRequest::default());
    let response = MetadataResponse::default()
        .with_brokers(vec![broker])
        .with_topics(topics);
    scenario.respond(connection, &response);
    connection
}

/// Node 2 fetches these records of the metadata log, and then learns of their commit (four frames).
pub fn fetch_records(scenario: &mut Scenario, connection: ConnectionHandle, offset: i64, values: &[Vec<u8>]) {
    let records: Vec<_> = (0..).zip(values).map(|(delta, value)| record(delta, value)).collect();
    for (end, batches) in [
        (offset, batch(offset, 0, &records)),
        (offset + values.len() as i64, Vec::new()),
    ] {
        let request = log_fetch_request(2, end).with_cluster_id(Some(CLUSTER.into()));
        scenario.request(connection, 12, &request);
        scenario.respond(connection, &log_fetch_response(0, (3000, 7), end, batches));
    }
}
