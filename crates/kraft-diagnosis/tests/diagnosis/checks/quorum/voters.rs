//! Tests `kraft_diagnosis::checks::quorum::voters`.

use kafka_protocol::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, ControllerRegistrationRequest, ControllerRegistrationResponse,
    RemoveRaftVoterRequest, RemoveRaftVoterResponse, UpdateRaftVoterRequest, UpdateRaftVoterResponse,
};
use kraft_testing::scenario::{HOST_1, Scenario};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "voter_added",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 0, &AddRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(connection, &AddRaftVoterResponse::default());
        },
        does_not_trigger: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 0, &AddRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(connection, &AddRaftVoterResponse::default().with_error_code(126));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3001 was added to the voters",
    },
    Pair {
        rule: "voter_removed",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 0, &RemoveRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(connection, &RemoveRaftVoterResponse::default());
        },
        does_not_trigger: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 0, &RemoveRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(connection, &RemoveRaftVoterResponse::default().with_error_code(127));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3001 was removed from the voters. Stop it, unless it should stay as an observer",
    },
    Pair {
        rule: "voter_updated",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 0, &UpdateRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(connection, &UpdateRaftVoterResponse::default());
        },
        does_not_trigger: |scenario| {
            let connection = scenario.connect(HOST_1);
            scenario.request(connection, 0, &UpdateRaftVoterRequest::default().with_voter_id(3001));
            scenario.respond(connection, &UpdateRaftVoterResponse::default().with_error_code(6));
        },
        field: "",
        evidence_frame: Some(1),
        text: "The leader updated the listeners and versions of voter 3001",
    },
    Pair {
        rule: "controller_unregistered",
        triggers: |scenario| register_controller(scenario, &[None, Some(41), Some(41)]),
        does_not_trigger: |scenario| register_controller(scenario, &[Some(41), Some(41), Some(0), Some(41)]),
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3001 cannot register. The last response was NOT_CONTROLLER (41)",
    },
    Pair {
        rule: "controller_unregistered",
        triggers: |scenario| register_controller(scenario, &[None, None, None]),
        does_not_trigger: |scenario| register_controller(scenario, &[None, None]),
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3001 cannot register, because it gets no response. Check the quorum (kafka-metadata-quorum.sh describe --status)",
    },
];

/// A controller sends one registration for each of `responses` (an error code, or `None` for no response), and then one
/// more.
fn register_controller(scenario: &mut Scenario, responses: &[Option<i16>]) {
    let connection = scenario.connect(HOST_1);
    for response in responses {
        scenario.request(
            connection,
            0,
            &ControllerRegistrationRequest::default().with_controller_id(3001),
        );
        if let Some(code) = response {
            scenario.respond(
                connection,
                &ControllerRegistrationResponse::default().with_error_code(*code),
            );
        }
    }
    scenario.request(
        connection,
        0,
        &ControllerRegistrationRequest::default().with_controller_id(3001),
    );
}
