//! Tests `kraft_protocol::summary::registration`.

use kraft_analysis::write_info_line;
use kraft_testing::scenario::{Scenario, SentMessage};
use kraft_testing::scenes::broker::{
    REGISTRATION_VERSION, exchange_api_versions, exchange_registration, register_broker,
};
use kraft_testing::scenes::messages::{finalized, incarnation, registration, rejected};

#[test]
fn the_info_column_of_a_rejected_registration_ends_with_the_reason() {
    let mut scenario = Scenario::new();
    let connection = exchange_api_versions(&mut scenario, &finalized(&[("metadata.version", 26)]));
    scenario.request(connection, REGISTRATION_VERSION, &registration(1));
    scenario.respond(connection, &rejected(35));
    let second = registration(1).with_incarnation_id(incarnation(2));
    exchange_registration(&mut scenario, &second, &rejected(44));
    exchange_registration(&mut scenario, &registration(2), &rejected(7));
    register_broker(&mut scenario, &registration(3), 7);
    let responses = scenario
        .messages
        .iter()
        .filter(|message| message.dissection.counterpart.is_some())
        .skip(1);
    let lines: Vec<String> = responses.map(|message| info_column(&scenario, message)).collect();
    assert_eq!(
        lines,
        [
            "BrokerRegistration v4 Response, UNSUPPORTED_VERSION (35): the broker supports metadata.version 1-25, but the \
             finalized level is 26 (4.1-IV0)",
            "BrokerRegistration v4 Response, POLICY_VIOLATION (44)",
            "BrokerRegistration v4 Response, REQUEST_TIMED_OUT (7)",
            "BrokerRegistration v4 Response, epoch 7",
        ]
    );
}

/// The text of the Info column for `message`.
fn info_column(scenario: &Scenario, message: &SentMessage) -> String {
    let mut info = String::new();
    write_info_line(
        &message.dissection,
        &message.bytes,
        &message.tape,
        &scenario.analysis,
        &mut info,
    );
    info
}
