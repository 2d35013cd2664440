//! Tests `kraft_diagnosis::checks::broker::shutdown`.

use kafka_protocol::messages::BrokerHeartbeatRequest;
use kraft_testing::batches::{batch, fence, metadata_record, record, register, unfence};
use kraft_testing::reports::first_cell;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::broker::heartbeat_twice;
use kraft_testing::scenes::messages::{heartbeat, unfenced};
use kraft_testing::scenes::quorum::{log_fetch_request, log_fetch_response};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "shutdown_takes_long",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [shutdown_heartbeat(), shutdown_heartbeat()],
                &unfenced(),
                30_000,
            );
        },
        does_not_trigger: |scenario| {
            heartbeat_twice(
                scenario,
                [shutdown_heartbeat(), shutdown_heartbeat()],
                &unfenced(),
                29_999,
            );
        },
        field: "ShouldShutDown",
        evidence_frame: Some(3),
        text: "Broker 1 is still waiting for permission to shut down. Check whether its partition leaders are still \
            being moved, or another broker is behind in the metadata log",
    },
    Pair {
        rule: "shutdown_takes_long",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [shutdown_heartbeat(), shutdown_heartbeat()],
                &unfenced(),
                31_000,
            );
        },
        does_not_trigger: |scenario| {
            heartbeat_twice(
                scenario,
                [shutdown_heartbeat(), shutdown_heartbeat()],
                &unfenced().with_should_shut_down(true),
                31_000,
            );
        },
        field: "ShouldShutDown",
        evidence_frame: Some(3),
        text: "Broker 1 is still waiting for permission to shut down. Check whether its partition leaders are still \
            being moved, or another broker is behind in the metadata log",
    },
];

#[test]
fn a_broker_in_the_metadata_log_is_gone_when_its_controlled_shutdown_ends() {
    // BrokerRegistrationChangeRecord v1 with the tagged field InControlledShutdown: its tag, its size and its value.
    let shut_down = metadata_record(17, 1, &[&2_i32.to_be_bytes(), &40_i64.to_be_bytes(), &[1], &[1, 1, 1]]);
    let steps = [
        (register(2, [7; 16], 40), "fenced"),
        (unfence(2, 40), "running"),
        (shut_down, "shutting down"),
        (fence(2, 40), "gone"),
    ];

    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    for (offset, (value, state)) in (40..).zip(steps) {
        let records = batch(offset, 0, &[record(0, &value)]);
        scenario.request(connection, 12, &log_fetch_request(9, offset));
        scenario.respond(connection, &log_fetch_response(0, (1, 7), offset, records));
        scenario.request(connection, 12, &log_fetch_request(9, offset + 1));
        scenario.respond(connection, &log_fetch_response(0, (1, 7), offset + 1, Vec::new()));
        assert_eq!(first_cell(&scenario, "brokers", "State"), state);
    }
}

/// The heartbeat of a broker that wants to shut down.
fn shutdown_heartbeat() -> BrokerHeartbeatRequest {
    heartbeat(1, 7).with_want_shut_down(true)
}
