//! Tests `kraft_diagnosis::checks::broker::metadata_log`.

use kafka_protocol::messages::BrokerHeartbeatRequest;
use kraft_testing::batches::{
    METADATA_TOPIC, batch, batch_at_time, feature_level, fence, fetch_response, record, register, unregister,
};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::broker::register_broker;
use kraft_testing::scenes::messages::{heartbeat, incarnation, registration};
use kraft_testing::scenes::metadata_log::{FETCH_VERSION, fetch_records};
use kraft_testing::scenes::quorum::{log_fetch_request, log_fetch_response};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| {
            let connection = register_broker(scenario, &registration(1), 7);
            scenario.request(connection, 1, &heartbeat(1, 7));
            scenario.pause(9_000);
            // The replica reads it later.
            let fenced = batch_at_time(scenario.time_ms(), 40, 0, 1, &record(0, &fence(1, 7)));
            scenario.pause(500);
            fetch_records(scenario, METADATA_TOPIC, fenced);
        },
        does_not_trigger: |scenario| {
            register_broker(scenario, &registration(1), 7);
            fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))]));
        },
        field: "",
        evidence_frame: Some(3),
        text: "Broker 1 was fenced",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))])),
        does_not_trigger: |scenario| {
            fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))]));
        },
        field: "",
        evidence_frame: None,
        text: "Broker 1 was fenced",
    },
    Pair {
        // The broker's heartbeats name no cluster, and began before the capture.
        rule: "broker_fenced",
        triggers: |scenario| {
            let [broker, replica] = [HOST_1; 2].map(|host| scenario.connect(host));
            scenario.request(broker, 1, &heartbeat(1, 7));
            scenario.pause(9_500);
            scenario.request(replica, FETCH_VERSION, &log_fetch_request(2, 40));
            scenario.respond(
                replica,
                &fetch_response(METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))])),
            );
        },
        does_not_trigger: |scenario| {
            fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))]));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Broker 1 was fenced",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| fetch_after_election(scenario, &[heartbeat(1, 7)], fence(1, 7)),
        does_not_trigger: |scenario| fetch_after_election(scenario, &[heartbeat(1, 7)], unregister(1, 7)),
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3000 fenced broker 1",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| fetch_after_election(scenario, &[], fence(1, 7)),
        does_not_trigger: |scenario| fetch_after_election(scenario, &[], unregister(1, 7)),
        field: "",
        evidence_frame: None,
        text: "Controller 3000 fenced broker 1",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| {
            let connection = register_broker(scenario, &registration(1), 7);
            scenario.request(connection, 1, &shutdown_heartbeat());
            fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))]));
        },
        does_not_trigger: |scenario| {
            let connection = register_broker(scenario, &registration(1), 7);
            scenario.request(connection, 1, &shutdown_heartbeat());
            fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))]));
        },
        field: "",
        evidence_frame: Some(3),
        text: "Broker 1 was fenced at its own request (fencing or controlled shutdown)",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| fetch_after_election(scenario, &[shutdown_heartbeat()], fence(1, 7)),
        does_not_trigger: |scenario| fetch_after_election(scenario, &[shutdown_heartbeat()], unregister(1, 7)),
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3000 fenced broker 1 at its own request (fencing or controlled shutdown)",
    },
    Pair {
        rule: "broker_unregistered",
        triggers: |scenario| fetch_after_election(scenario, &[], unregister(1, 7)),
        does_not_trigger: |scenario| fetch_after_election(scenario, &[], fence(1, 7)),
        field: "",
        evidence_frame: None,
        text: "Controller 3000 unregistered broker 1",
    },
    Pair {
        rule: "broker_unregistered",
        triggers: |scenario| fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))])),
        does_not_trigger: |scenario| fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))])),
        field: "",
        evidence_frame: None,
        text: "Broker 1 was unregistered",
    },
    Pair {
        rule: "level_finalized",
        triggers: |scenario| {
            fetch_records(
                scenario,
                METADATA_TOPIC,
                batch(40, 0, &[record(0, &feature_level("metadata.version", 25))]),
            );
        },
        does_not_trigger: |scenario| fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))])),
        field: "",
        evidence_frame: None,
        text: "metadata.version was finalized at level 25 (4.0-IV3)",
    },
    Pair {
        rule: "registered_elsewhere",
        triggers: |scenario| register_then_log(scenario, 2),
        does_not_trigger: |scenario| register_then_log(scenario, 1),
        field: "",
        evidence_frame: Some(1),
        text: "In the metadata log, broker 1 is not the same process as the one that registered",
    },
];

#[test]
fn a_record_that_is_fetched_again_is_not_reported_again() {
    let mut scenario = Scenario::new();
    for _ in 0..2 {
        fetch_records(
            &mut scenario,
            METADATA_TOPIC,
            batch(40, 0, &[record(0, &fence(1, 7)), record(1, &unregister(1, 7))]),
        );
    }
    let count_findings = |message| {
        scenario
            .expert_items(message)
            .iter()
            .filter(|item| item.rule.name.starts_with("broker_"))
            .count()
    };
    assert_eq!(
        [
            count_findings(&scenario.messages[1]),
            count_findings(&scenario.messages[3])
        ],
        [2, 0]
    );
}

/// The heartbeat of a broker that wants to shut down.
fn shutdown_heartbeat() -> BrokerHeartbeatRequest {
    heartbeat(1, 7).with_want_shut_down(true)
}

/// A replica learns the leader of an epoch, and then fetches a record that was written in that epoch.
fn fetch_after_election(scenario: &mut Scenario, heartbeats: &[BrokerHeartbeatRequest], value: Vec<u8>) {
    let [broker, replica] = [HOST_1; 2].map(|host| scenario.connect(host));
    for request in heartbeats {
        scenario.request(broker, 1, request);
    }
    scenario.request(replica, FETCH_VERSION, &log_fetch_request(2, 40));
    scenario.respond(replica, &log_fetch_response(0, (3000, 7), 40, Vec::new()));
    scenario.request(replica, FETCH_VERSION, &log_fetch_request(2, 40));
    scenario.respond(
        replica,
        &log_fetch_response(0, (3000, 7), 41, batch(40, 0, &[record(0, &value)])),
    );
}

/// Process 1 registers as broker 1, and the metadata log then shows a registration by `process`.
fn register_then_log(scenario: &mut Scenario, process: u8) {
    register_broker(scenario, &registration(1), 7);
    let logged = register(1, incarnation(process).into_bytes(), 7);
    fetch_records(scenario, METADATA_TOPIC, batch(7, 0, &[record(0, &logged)]));
}
