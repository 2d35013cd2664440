//! Tests `kraft_diagnosis::checks::broker::forwarding`.

use kafka_protocol::messages::{EnvelopeRequest, EnvelopeResponse};
use kraft_testing::scenario::{CONTROLLER_2, HOST_1, Scenario};
use kraft_testing::scenes::messages::heartbeat;

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[Pair {
    rule: "forwarding_stuck",
    triggers: |scenario| forward_to_non_leader(scenario, 10_000),
    does_not_trigger: |scenario| forward_to_non_leader(scenario, 9_999),
    field: "",
    evidence_frame: Some(1),
    text: "Broker 1 was not seen forwarding admin requests to the new leader. Its last attempt got NOT_CONTROLLER. \
        If admin requests to this broker keep timing out, restart it",
}];

/// A forwarded request fails with NOT_CONTROLLER. Later, the broker sends a heartbeat to another controller.
fn forward_to_non_leader(scenario: &mut Scenario, milliseconds: i64) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 0, &EnvelopeRequest::default());
    scenario.respond(connection, &EnvelopeResponse::default().with_error_code(41));
    scenario.pause(milliseconds);
    let connection = scenario.connect_to(HOST_1, CONTROLLER_2);
    scenario.request(connection, 1, &heartbeat(1, 7));
}
