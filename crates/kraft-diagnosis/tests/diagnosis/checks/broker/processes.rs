//! Tests `kraft_diagnosis::checks::broker::processes`.

use kafka_protocol::messages::BrokerRegistrationRequest;
use kraft_testing::scenario::{HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::broker::{
    REGISTRATION_VERSION, exchange_heartbeat, exchange_registration, register_broker, register_twice,
    second_process_at, send_registration,
};
use kraft_testing::scenes::messages::{heartbeat, incarnation, registration, rejected, unfenced};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "restart",
        triggers: |scenario| register_twice(scenario, [1, 2], Some(0)),
        does_not_trigger: |scenario| register_twice(scenario, [1, 2], Some(101)),
        field: "IncarnationId",
        evidence_frame: Some(1),
        text: "Broker 1 has restarted",
    },
    Pair {
        rule: "another_process",
        triggers: |scenario| restart_after(scenario, false, 8999),
        does_not_trigger: |scenario| restart_after(scenario, false, 9000),
        field: "IncarnationId",
        evidence_frame: Some(1),
        text: "Broker 1 is still registered: is this a restart after a crash, or a second broker?",
    },
    Pair {
        rule: "another_process",
        triggers: |scenario| register_second_process(scenario, "broker-2"),
        does_not_trigger: |scenario| {
            // The session is over.
            let connection = register_broker(scenario, &registration(1), 7);
            exchange_heartbeat(scenario, connection, &heartbeat(1, 7), &unfenced());
            scenario.pause(9000);
            send_registration(scenario, &second_process_at("broker-2"));
        },
        field: "IncarnationId",
        evidence_frame: Some(1),
        text: "Broker 1 is still registered at broker-1:9092: is this a second broker, or a restart after a crash?",
    },
    Pair {
        // A process that was allowed to shut down is gone.
        rule: "restart",
        triggers: |scenario| restart_after(scenario, true, 1000),
        does_not_trigger: |scenario| restart_after(scenario, false, 1000),
        field: "IncarnationId",
        evidence_frame: Some(1),
        text: "Broker 1 has restarted",
    },
    Pair {
        rule: "second_process",
        triggers: |scenario| register_process_around_heartbeat(scenario, 2),
        does_not_trigger: |scenario| register_process_around_heartbeat(scenario, 1),
        field: "IncarnationId",
        evidence_frame: Some(1),
        text: "Two brokers have node.id 1. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own \
            node.id and new directories; keep its old ones, which may have records",
    },
    Pair {
        rule: "second_process",
        triggers: |scenario| register_around_heartbeat(scenario, &second_process_at("broker-2")),
        does_not_trigger: |scenario| register_second_process(scenario, "broker-2"),
        field: "IncarnationId",
        evidence_frame: Some(1),
        text: "Two brokers have node.id 1: broker-1:9092 and broker-2:9092. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own node.id and new directories; keep its old ones, which may have \
            records",
    },
    Pair {
        rule: "unclean_shutdown",
        triggers: |scenario| restart_with_previous_epoch(scenario, REGISTRATION_VERSION, -1),
        does_not_trigger: |scenario| restart_with_previous_epoch(scenario, REGISTRATION_VERSION, 7),
        field: "PreviousBrokerEpoch",
        evidence_frame: Some(1),
        text: "Broker 1 was not shut down cleanly: its PreviousBrokerEpoch does not match its last broker epoch",
    },
    Pair {
        // Up to v2 a registration has no place for the epoch.
        rule: "unclean_shutdown",
        triggers: |scenario| restart_with_previous_epoch(scenario, 3, 5),
        does_not_trigger: |scenario| restart_with_previous_epoch(scenario, 2, 5),
        field: "PreviousBrokerEpoch",
        evidence_frame: Some(1),
        text: "Broker 1 was not shut down cleanly: its PreviousBrokerEpoch does not match its last broker epoch",
    },
    Pair {
        rule: "unclean_shutdown",
        triggers: |scenario| restart_with_previous_epoch(scenario, REGISTRATION_VERSION, -1),
        // Two processes are alive: nobody was shut down.
        does_not_trigger: retry_second_process,
        field: "PreviousBrokerEpoch",
        evidence_frame: Some(1),
        text: "Broker 1 was not shut down cleanly: its PreviousBrokerEpoch does not match its last broker epoch",
    },
    Pair {
        rule: "two_processes",
        triggers: |scenario| register_in_turn(scenario, [1, 2, 1]),
        does_not_trigger: |scenario| register_in_turn(scenario, [1, 2, 2]),
        field: "IncarnationId",
        evidence_frame: Some(2),
        text: "Two brokers have node.id 1. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own \
            node.id and new directories; keep its old ones, which may have records",
    },
    Pair {
        rule: "two_processes",
        triggers: |scenario| {
            for request in &[registration(1), second_process_at("broker-2"), registration(1)] {
                send_registration(scenario, request);
            }
        },
        does_not_trigger: |scenario| {
            for request in &[registration(1), second_process_at("broker-2")] {
                send_registration(scenario, request);
            }
        },
        field: "IncarnationId",
        evidence_frame: Some(2),
        text: "Two brokers have node.id 1: broker-1:9092 and broker-2:9092. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own node.id and new directories; keep its old ones, which may have \
            records",
    },
    Pair {
        rule: "two_addresses",
        triggers: |scenario| restart_on_host(scenario, HOST_2, 8999),
        does_not_trigger: |scenario| restart_on_host(scenario, HOST_2, 9000),
        field: "BrokerId",
        evidence_frame: Some(1),
        text: "Broker 1 registered from ::1 and ::2: do two brokers have this node.id, or has it moved?",
    },
    Pair {
        rule: "two_addresses",
        triggers: |scenario| restart_on_host(scenario, HOST_2, 1000),
        does_not_trigger: |scenario| restart_on_host(scenario, HOST_1, 1000),
        field: "BrokerId",
        evidence_frame: Some(1),
        text: "Broker 1 registered from ::1 and ::2: do two brokers have this node.id, or has it moved?",
    },
];

/// Process 1 registers, and sends a heartbeat between two registrations of `process`.
fn register_process_around_heartbeat(scenario: &mut Scenario, process: u8) {
    register_around_heartbeat(scenario, &registration(1).with_incarnation_id(incarnation(process)));
}

/// Process 1 registers, and sends a heartbeat between two copies of `request`.
fn register_around_heartbeat(scenario: &mut Scenario, request: &BrokerRegistrationRequest) {
    let connection = register_broker(scenario, &registration(1), 7);
    send_registration(scenario, request);
    scenario.pause(1000);
    exchange_heartbeat(scenario, connection, &heartbeat(1, 7), &unfenced());
    scenario.pause(1000);
    send_registration(scenario, request);
}

/// Process 1 is running when a second process with a listener at `host` registers.
fn register_second_process(scenario: &mut Scenario, host: &'static str) {
    let connection = register_broker(scenario, &registration(1), 7);
    exchange_heartbeat(scenario, connection, &heartbeat(1, 7), &unfenced());
    send_registration(scenario, &second_process_at(host));
}

/// The registered process gets a last heartbeat response, which may allow it to shut down. After `milliseconds`,
/// another process registers.
fn restart_after(scenario: &mut Scenario, shuts_down: bool, milliseconds: i64) {
    let connection = register_broker(scenario, &registration(1), 7);
    exchange_heartbeat(
        scenario,
        connection,
        &heartbeat(1, 7),
        &unfenced().with_should_shut_down(shuts_down),
    );
    scenario.pause(milliseconds);
    send_registration(scenario, &registration(1).with_incarnation_id(incarnation(2)));
}

fn restart_with_previous_epoch(scenario: &mut Scenario, version: i16, previous_epoch: i64) {
    let connection = register_broker(scenario, &registration(1), 7);
    let second = registration(1)
        .with_incarnation_id(incarnation(2))
        .with_previous_broker_epoch(previous_epoch);
    scenario.request(connection, version, &second);
}

/// A second process registers twice. Its first attempt looks like a restart, because nothing shows yet that the
/// registered process is alive, so that attempt names the previous epoch.
fn retry_second_process(scenario: &mut Scenario) {
    let connection = register_broker(scenario, &registration(1), 7);
    let second = registration(1).with_incarnation_id(incarnation(2));
    exchange_registration(scenario, &second.clone().with_previous_broker_epoch(7), &rejected(101));
    scenario.pause(1000);
    exchange_heartbeat(scenario, connection, &heartbeat(1, 7), &unfenced());
    scenario.pause(1000);
    send_registration(scenario, &second);
}

fn register_in_turn(scenario: &mut Scenario, processes: [u8; 3]) {
    for process in processes {
        send_registration(scenario, &registration(1).with_incarnation_id(incarnation(process)));
    }
}

/// A broker registers, is silent for `silence_ms` after its heartbeat, and returns as another process on the host
/// `client`.
fn restart_on_host(scenario: &mut Scenario, client: u64, silence_ms: i64) {
    let connection = register_broker(scenario, &registration(1), 7);
    exchange_heartbeat(scenario, connection, &heartbeat(1, 7), &unfenced());
    scenario.pause(silence_ms);
    let connection = scenario.connect(client);
    scenario.request(
        connection,
        REGISTRATION_VERSION,
        &registration(1)
            .with_incarnation_id(incarnation(2))
            .with_previous_broker_epoch(7),
    );
}
