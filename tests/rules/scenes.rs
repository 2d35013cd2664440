//! Steps that many scenarios share: broker registration, ApiVersions and heartbeats.

use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse,
    BrokerRegistrationRequest, BrokerRegistrationResponse,
};

use super::messages::accepted;
use crate::support::scenario::{ConnectionHandle, HOST_1, Scenario};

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
