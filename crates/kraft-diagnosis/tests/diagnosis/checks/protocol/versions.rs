//! Tests `kraft_diagnosis::checks::protocol::versions`.

use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::broker::REGISTRATION_VERSION;
use kraft_testing::scenes::messages::registration;
use kraft_testing::scenes::quorum_errors::{BROKER_APIS, CONTROLLER_APIS, exchange_api_versions};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "api_not_offered",
        triggers: |scenario| register_at_listener(scenario, &BROKER_APIS),
        does_not_trigger: |scenario| register_at_listener(scenario, &CONTROLLER_APIS),
        field: "RequestHeader.RequestApiKey",
        evidence_frame: Some(2),
        text: "Client broker sent BrokerRegistration v4, which [::]:9093 does not offer: it is a broker, not a controller. \
               Kafka closes the connection. Check the API key, and the listener that the client uses",
    },
    Pair {
        rule: "api_not_offered",
        triggers: |scenario| register_at_listener(scenario, &[1, 18, 52]),
        does_not_trigger: |scenario| register_without_api_versions(scenario),
        field: "RequestHeader.RequestApiKey",
        evidence_frame: Some(2),
        text: "Client broker sent BrokerRegistration v4, which [::]:9093 does not offer. Kafka closes the connection. Check \
               the API key, and the listener that the client uses",
    },
];

fn register_at_listener(scenario: &mut Scenario, keys: &[i16]) {
    let connection = exchange_api_versions(scenario, keys);
    scenario.request(connection, REGISTRATION_VERSION, &registration(1));
}

/// Sends a registration to a listener whose APIs are unknown.
fn register_without_api_versions(scenario: &mut Scenario) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, REGISTRATION_VERSION, &registration(1));
}
