//! Common starts of conversations.

use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse,
    BrokerRegistrationRequest, BrokerRegistrationResponse,
};

use super::messages::accepted;
use crate::support::scenario::{ConnectionHandle, HOST_1, Scenario};

/// The version of registrations where nothing depends on it.
pub const NEWEST: i16 = 4;

/// A broker asks to be registered, on a connection of its own.
pub fn asks(scenario: &mut Scenario, request: &BrokerRegistrationRequest) {
    asking(scenario, request);
}

/// The same, with the connection.
pub fn asking(scenario: &mut Scenario, request: &BrokerRegistrationRequest) -> ConnectionHandle {
    let line = scenario.connect(HOST_1);
    scenario.request(line, NEWEST, request);
    line
}

/// A broker asks to be registered, and gets this answer.
pub fn gets(scenario: &mut Scenario, request: &BrokerRegistrationRequest, answer: &BrokerRegistrationResponse) {
    let line = asking(scenario, request);
    scenario.respond(line, answer);
}

/// A broker is registered with this epoch.
pub fn joins(scenario: &mut Scenario, request: &BrokerRegistrationRequest, epoch: i64) -> ConnectionHandle {
    let line = asking(scenario, request);
    scenario.respond(line, &accepted(epoch));
    line
}

/// A broker learns first what the controller offers: two frames.
pub fn learns(scenario: &mut Scenario, offered: &ApiVersionsResponse) -> ConnectionHandle {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 3, &ApiVersionsRequest::default());
    scenario.respond(line, offered);
    line
}

/// A broker that has learned what is finalized asks to be registered in some version.
pub fn asks_knowing(
    scenario: &mut Scenario,
    offered: &ApiVersionsResponse,
    version: i16,
    request: &BrokerRegistrationRequest,
) {
    let line = learns(scenario, offered);
    scenario.request(line, version, request);
}

/// A heartbeat on a line, and its answer.
pub fn beats(
    scenario: &mut Scenario,
    line: ConnectionHandle,
    heartbeat: &BrokerHeartbeatRequest,
    answer: &BrokerHeartbeatResponse,
) {
    scenario.request(line, 1, heartbeat);
    scenario.respond(line, answer);
}
