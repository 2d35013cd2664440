//! Test cases for the rules about BrokerRegistration responses: each error with each known cause.

use kafka_protocol::messages::BrokerRegistrationRequest;
use uuid::Uuid;

use super::edit::up_to;
use super::messages::{
    CLUSTER, OTHER_CLUSTER, accepted, alive, directory, feature, finalized, heartbeat, incarnation, listener, refused,
    registration,
};
use super::pair::Pair;
use super::quorum::{fetch, fetched, knows_leader, read_in_turn};
use super::registration_request::elsewhere;
use super::scenes::{NEWEST, asking, beats, gets, joins, learns};
use crate::support::batches::{batch, record, register_at, unfence};
use crate::support::scenario::{Address, CONTROLLER, CONTROLLER_2, ConnectionHandle, HOST_1, Scenario};

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[
    PLAIN,
    UNSUPPORTED,
    DUPLICATE,
    MIGRATION,
    WRONG_CLUSTER,
    INVALID,
    ACCEPTED,
];

const PLAIN: &[Pair] = &[
    Pair {
        rule: "timed_out",
        triggers: |scenario| gets(scenario, &registration(1), &refused(7)),
        does_not_trigger: |scenario| gets(scenario, &registration(1), &accepted(7)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 did not process the registration in time: is it overloaded or shutting down? The \
               broker will retry",
    },
    Pair {
        rule: "not_authorized",
        triggers: |scenario| gets(scenario, &registration(1), &refused(31)),
        does_not_trigger: |scenario| gets(scenario, &registration(1), &accepted(31)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The broker is not authorized for ClusterAction on the cluster. Check the controller's ACLs and super.users, and the \
               broker's SASL or TLS identity",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| gets(scenario, &registration(1), &refused(41)),
        does_not_trigger: |scenario| gets(scenario, &registration(1), &accepted(41)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the active controller. The broker will try another one",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| asks_around(scenario, &[(CONTROLLER, 41), (CONTROLLER_2, 41), (CONTROLLER, 41)]),
        does_not_trigger: |scenario| asks_around(scenario, &[(CONTROLLER, 7), (CONTROLLER_2, 7), (CONTROLLER, 7)]),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "There is likely no active controller: all 2 controllers in the capture responded with NOT_CONTROLLER. Check the quorum",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| {
            knows_leader(scenario, (3000, 7));
            gets(scenario, &registration(1), &refused(41));
        },
        does_not_trigger: |scenario| {
            knows_leader(scenario, (3000, 7));
            gets(scenario, &registration(1), &refused(7));
        },
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "[::]:9093 is not the active controller. The last leader seen here was node 3000",
    },
    Pair {
        rule: "controller_failed",
        triggers: |scenario| speaks(scenario, 4, -1),
        does_not_trigger: |scenario| speaks(scenario, 4, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Security protocol 4 does not exist: the controller responds with UNKNOWN_SERVER_ERROR (-1) and resigns",
    },
    Pair {
        rule: "controller_failed",
        triggers: |scenario| speaks(scenario, 3, -1),
        does_not_trigger: |scenario| speaks(scenario, 3, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 failed while processing the registration. See its log for the exception",
    },
    Pair {
        rule: "registration_rejected",
        triggers: |scenario| gets(scenario, &registration(1), &refused(44)),
        does_not_trigger: |scenario| gets(scenario, &registration(1), &refused(41)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The registration was rejected with POLICY_VIOLATION (44). Apache Kafka's controllers never respond to a registration with that error",
    },
];

/// A broker asks these controllers in turn and gets these codes.
fn asks_around(scenario: &mut Scenario, answers: &[(Address, i16)]) {
    for &(controller, code) in answers {
        let line = scenario.connect_to(HOST_1, controller);
        scenario.request(line, NEWEST, &registration(1));
        scenario.respond(line, &refused(code));
    }
}

fn speaks(scenario: &mut Scenario, protocol: i16, code: i16) {
    let listener = listener("PLAINTEXT", "broker-1").with_security_protocol(protocol);
    gets(
        scenario,
        &registration(1).with_listeners(vec![listener]),
        &refused(code),
    );
}

const UNSUPPORTED: &[Pair] = &[
    Pair {
        rule: "unsupported_feature",
        triggers: |scenario| offers(scenario, Some(("kraft.version", 2)), 35),
        does_not_trigger: |scenario| offers(scenario, Some(("kraft.version", 2)), 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "The broker supports kraft.version 0-1, but the finalized level is 2. Upgrade this broker",
    },
    Pair {
        rule: "unsupported_feature",
        triggers: |scenario| offers(scenario, Some(("metadata.version", 26)), 35),
        does_not_trigger: |scenario| offers(scenario, Some(("metadata.version", 26)), 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "The broker supports metadata.version 1-25, but the finalized level is 26 (4.1-IV0). Upgrade this broker",
    },
    Pair {
        rule: "unsupported_feature",
        triggers: |scenario| gets(scenario, &inverted(), &refused(35)),
        does_not_trigger: |scenario| gets(scenario, &inverted(), &accepted(7)),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "kraft.version 1-0 has its minimum above its maximum, so no level is supported",
    },
    Pair {
        rule: "unsupported_feature",
        triggers: |scenario| offers(scenario, None, 35),
        does_not_trigger: |scenario| offers(scenario, None, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "A finalized feature level is likely outside the broker's range. Run kafka-features.sh describe: no \
               ApiVersions response that names the level was captured on this connection",
    },
    Pair {
        rule: "unsupported_feature",
        triggers: |scenario| offers(scenario, Some(("metadata.version", 25)), 35),
        does_not_trigger: |scenario| offers(scenario, Some(("metadata.version", 25)), 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "A feature level was likely finalized after the broker had connected. Run kafka-features.sh describe: the \
               broker supports all levels in the ApiVersions response",
    },
];

/// A broker knows what is finalized, or does not, and gets this code.
fn offers(scenario: &mut Scenario, level: Option<(&'static str, i16)>, code: i16) {
    let line = match level {
        Some(level) => learns(scenario, &finalized(&[level])),
        None => scenario.connect(HOST_1),
    };
    scenario.request(line, NEWEST, &registration(1));
    scenario.respond(line, &refused(code));
}

fn inverted() -> BrokerRegistrationRequest {
    registration(1).with_features(vec![feature("metadata.version", 1, 25), feature("kraft.version", 1, 0)])
}

const DUPLICATE: &[Pair] = &[
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| second_process(scenario, Some(7), None, 101),
        does_not_trigger: |scenario| second_process(scenario, Some(7), None, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Broker 1 has likely restarted: wait until its old session times out (default 9 s). If it is still rejected \
               then, look for a second broker with this node.id",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| second_process(scenario, None, None, 101),
        does_not_trigger: |scenario| second_process(scenario, None, None, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Broker 1 has likely restarted: wait until its old session times out (default 9 s). If it is still rejected \
               then, look for a second broker with this node.id",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| gets(scenario, &registration(1), &refused(101)),
        does_not_trigger: |scenario| gets(scenario, &registration(1), &accepted(101)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "node.id 1 is taken. Change it if another broker has it; after a restart, wait until the old session times \
               out (default 9 s)",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| second_process(scenario, Some(7), Some(7), 101),
        does_not_trigger: |scenario| second_process(scenario, Some(7), Some(7), 0),
        field: "ErrorCode",
        evidence_frame: Some(4),
        text: "Two brokers have node.id 1: change one of them",
    },
    Pair {
        // A heartbeat with another epoch is not the holder's.
        rule: "duplicate_registration",
        triggers: |scenario| second_process(scenario, Some(7), Some(6), 101),
        does_not_trigger: |scenario| second_process(scenario, Some(7), Some(6), 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Broker 1 has likely restarted: wait until its old session times out (default 9 s). If it is still rejected \
               then, look for a second broker with this node.id",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| registers_as_one_of_two(scenario, 101),
        does_not_trigger: |scenario| registers_as_one_of_two(scenario, 0),
        field: "ErrorCode",
        evidence_frame: Some(19),
        text: "Two brokers have node.id 1: change one of them",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| registers_elsewhere(scenario, Some(7), 101),
        does_not_trigger: |scenario| registers_elsewhere(scenario, Some(7), 0),
        field: "ErrorCode",
        evidence_frame: Some(4),
        text: "Two brokers have node.id 1, change one: broker-1:9092 and broker-2:9092",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| registers_elsewhere(scenario, None, 101),
        does_not_trigger: |scenario| registers_elsewhere(scenario, None, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Two brokers likely have node.id 1, change one: broker-1:9092 and broker-2:9092. If one broker has moved, it is accepted when its old \
               session times out (default 9 s)",
    },
    Pair {
        // Only the refused broker's machine is in the capture. It has read in the metadata log who has its id.
        rule: "duplicate_registration",
        triggers: |scenario| reads_who_is_registered(scenario, 2, 101),
        does_not_trigger: |scenario| reads_who_is_registered(scenario, 2, 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Two brokers likely have node.id 1, change one: broker-9:9092 and broker-1:9092. If one broker has moved, it is accepted when \
               its old session times out (default 9 s)",
    },
    Pair {
        // The log names the process itself.
        rule: "duplicate_registration",
        triggers: |scenario| reads_who_is_registered(scenario, 1, 101),
        does_not_trigger: |scenario| reads_who_is_registered(scenario, 1, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "node.id 1 is taken. Change it if another broker has it; after a restart, wait until the old session times out \
               (default 9 s)",
    },
    Pair {
        rule: "session_not_expired",
        triggers: |scenario| comes_back_soon(scenario, true),
        does_not_trigger: |scenario| comes_back_soon(scenario, false),
        field: "ErrorCode",
        evidence_frame: Some(4),
        text: "Broker 1 must wait until its old session times out (default 9 s). It has shut down and restarted, and tries \
               again",
    },
    Pair {
        // The request is captured up to its incarnation id only.
        rule: "duplicate_registration",
        triggers: |scenario| cut_request_gets(scenario, 101, "IncarnationId"),
        does_not_trigger: |scenario| cut_request_gets(scenario, 0, "IncarnationId"),
        field: "ErrorCode",
        evidence_frame: None,
        text: "This node.id is taken. Change it if another broker has it; after a restart, wait until the old session times \
               out (default 9 s)",
    },
];

/// Process 1 is registered with an epoch, or only tries (frame 1). Process 2 tries. Then a heartbeat with some epoch comes,
/// and process 2 gets its answer.
fn second_process(scenario: &mut Scenario, given: Option<i64>, heartbeat_epoch: Option<i64>, code: i16) {
    let first = match given {
        Some(epoch) => joins(scenario, &registration(1), epoch),
        None => asking(scenario, &registration(1)),
    };
    comes_second(
        scenario,
        first,
        &registration(1).with_incarnation_id(incarnation(2)),
        heartbeat_epoch,
        code,
    );
}

/// The same, and process 2 has another listener.
fn registers_elsewhere(scenario: &mut Scenario, heartbeat_epoch: Option<i64>, code: i16) {
    let first = joins(scenario, &registration(1), 7);
    comes_second(scenario, first, &elsewhere("broker-2"), heartbeat_epoch, code);
}

fn comes_second(
    scenario: &mut Scenario,
    first: ConnectionHandle,
    request: &BrokerRegistrationRequest,
    heartbeat_epoch: Option<i64>,
    code: i16,
) {
    let second = asking(scenario, request);
    scenario.pause(1000);
    if let Some(epoch) = heartbeat_epoch {
        scenario.request(first, 1, &heartbeat(1, epoch));
    }
    scenario.respond(second, &refused(code));
}

/// A process reads in the metadata log that this one is registered as broker 1, and unfenced. Then it tries to register itself.
fn reads_who_is_registered(scenario: &mut Scenario, process: u8, code: i16) {
    let records = [
        register_at("broker-9", 1, incarnation(process).into_bytes(), 7),
        unfence(1, 7),
    ];
    let records = batch(7, 0, &[record(0, &records[0]), record(1, &records[1])]);
    let line = scenario.connect(HOST_1);
    scenario.request(line, 12, &fetch(1, 7));
    scenario.respond(line, &fetched(0, (3000, 1), 9, records));
    gets(scenario, &registration(1), &refused(code));
}

/// Two processes read the metadata log as broker 1. One of them asks to be registered, and gets an answer.
fn registers_as_one_of_two(scenario: &mut Scenario, code: i16) {
    read_in_turn(scenario, 1, 2);
    gets(scenario, &registration(1), &refused(code));
}

/// A broker comes back after its last heartbeat, by which it may have been let go, and is refused.
fn comes_back_soon(scenario: &mut Scenario, was_let_go: bool) {
    let line = joins(scenario, &registration(1), 7);
    beats(
        scenario,
        line,
        &heartbeat(1, 7),
        &alive().with_should_shut_down(was_let_go),
    );
    gets(
        scenario,
        &registration(1).with_incarnation_id(incarnation(2)),
        &refused(101),
    );
}

/// Of the request nothing is captured from a field on.
fn cut_request_gets(scenario: &mut Scenario, code: i16, path: &str) {
    let line = scenario.connect(HOST_1);
    scenario.truncated_request(line, NEWEST, &registration(1), |bytes| up_to(bytes, path));
    scenario.respond(line, &refused(code));
}

const MIGRATION: &[Pair] = &[
    Pair {
        rule: "id_not_registered",
        triggers: |scenario| {
            gets(
                scenario,
                &registration(1).with_is_migrating_zk_broker(true),
                &refused(102),
            )
        },
        does_not_trigger: |scenario| {
            gets(
                scenario,
                &registration(1).with_is_migrating_zk_broker(true),
                &accepted(102),
            )
        },
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "The broker is migrating from ZooKeeper, but the controller is not in migration",
    },
    Pair {
        rule: "id_not_registered",
        triggers: |scenario| gets(scenario, &registration(1), &refused(102)),
        does_not_trigger: |scenario| gets(scenario, &registration(1), &accepted(102)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The controller likely accepts only ZooKeeper brokers now, as before and during a migration (Kafka 3.4 to \
               3.9)",
    },
    Pair {
        rule: "id_not_registered",
        triggers: |scenario| cut_request_gets(scenario, 102, "IncarnationId"),
        does_not_trigger: |scenario| cut_request_gets(scenario, 0, "IncarnationId"),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The controller likely accepts only ZooKeeper brokers now, as before and during a migration (Kafka 3.4 to \
               3.9)",
    },
];

const WRONG_CLUSTER: &[Pair] = &[
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| beside_broker_of(scenario, OTHER_CLUSTER, 104),
        does_not_trigger: |scenario| beside_broker_of(scenario, OTHER_CLUSTER, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Controller [::]:9093 belongs to another cluster, likely AAAAAAAAQACAAAAAAAAAAQ. Compare cluster.id in \
               meta.properties on both",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| beside_broker_of(scenario, CLUSTER, 104),
        does_not_trigger: |scenario| beside_broker_of(scenario, CLUSTER, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Controller [::]:9093 does not belong to cluster 3iGUV1m1HTdSD1vw6s_3qA. Was its storage reformatted? Broker \
               1 was accepted with that id",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| gets(scenario, &registration(2), &refused(104)),
        does_not_trigger: |scenario| gets(scenario, &registration(2), &accepted(104)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 does not belong to cluster 3iGUV1m1HTdSD1vw6s_3qA. Compare cluster.id in \
               meta.properties on both",
    },
    Pair {
        rule: "wrong_cluster",
        triggers: |scenario| cut_request_gets(scenario, 104, "ClusterId"),
        does_not_trigger: |scenario| cut_request_gets(scenario, 0, "ClusterId"),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 belongs to another cluster than the broker. Compare cluster.id in meta.properties on \
               both",
    },
];

/// Broker 1 is accepted with this cluster id, then broker 2 gets its answer.
fn beside_broker_of(scenario: &mut Scenario, cluster: &'static str, code: i16) {
    joins(scenario, &registration(1).with_cluster_id(cluster.into()), 7);
    gets(scenario, &registration(2), &refused(code));
}

const INVALID: &[Pair] = &[
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| names(scenario, &[], 119),
        does_not_trigger: |scenario| names(scenario, &[], 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "The broker has no log directories. Is it older than 3.7, or have all its directories failed? \
               metadata.version 3.7-IV2 and later requires them",
    },
    Pair {
        // Up to v1 a registration has no place for log directories.
        rule: "invalid_registration",
        triggers: |scenario| old_broker_gets(scenario, 119),
        does_not_trigger: |scenario| old_broker_gets(scenario, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "The broker has no log directories. Is it older than 3.7, or have all its directories failed? \
               metadata.version 3.7-IV2 and later requires them",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| names(scenario, &[directory(1), Uuid::from_u128(2)], 119),
        does_not_trigger: |scenario| names(scenario, &[directory(1), Uuid::from_u128(2)], 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Directory id AAAAAAAAAAAAAAAAAAAAAg is reserved: check directory.id in meta.properties",
    },
    Pair {
        // The controller looks for reserved ids first.
        rule: "invalid_registration",
        triggers: |scenario| names(scenario, &[directory(1), directory(1), Uuid::from_u128(2)], 119),
        does_not_trigger: |scenario| names(scenario, &[directory(1), directory(1), Uuid::from_u128(2)], 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Directory id AAAAAAAAAAAAAAAAAAAAAg is reserved: check directory.id in meta.properties",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| names(scenario, &[directory(1), directory(1)], 119),
        does_not_trigger: |scenario| names(scenario, &[directory(1), directory(1)], 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ is listed twice. Was it copied with its meta.properties?",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| copied_directory(scenario, 119),
        does_not_trigger: |scenario| copied_directory(scenario, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ belongs to broker 1. Was it copied with its meta.properties?",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| names(scenario, &[directory(1)], 119),
        does_not_trigger: |scenario| names(scenario, &[directory(1)], 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "A log directory is likely registered by another broker, since before the capture. The controller's log \
               names it",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| cut_request_gets(scenario, 119, "IncarnationId"),
        does_not_trigger: |scenario| cut_request_gets(scenario, 0, "IncarnationId"),
        field: "ErrorCode",
        evidence_frame: None,
        text: "A log directory is missing, reserved, listed twice or registered by another broker. The request was not \
               captured in full",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| gets(scenario, &registration(1).with_features(vec![]), &refused(119)),
        does_not_trigger: |scenario| gets(scenario, &registration(1).with_features(vec![]), &accepted(7)),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "metadata.version is missing in the request, which Kafka 4.x rejects. Is this a broker of 3.2 or older?",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| {
            gets(
                scenario,
                &registration(1).with_is_migrating_zk_broker(true),
                &refused(119),
            )
        },
        does_not_trigger: |scenario| {
            gets(
                scenario,
                &registration(1).with_is_migrating_zk_broker(true),
                &accepted(7),
            )
        },
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "The migrating broker likely lacks a listener with the controller's inter.broker.listener.name (Kafka 3.4 to \
               3.9)",
    },
];

fn names(scenario: &mut Scenario, directories: &[Uuid], code: i16) {
    gets(
        scenario,
        &registration(1).with_log_dirs(directories.to_vec()),
        &refused(code),
    );
}

fn old_broker_gets(scenario: &mut Scenario, code: i16) {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 1, &registration(1));
    scenario.respond(line, &refused(code));
}

/// Broker 2 comes with the directory of broker 1.
fn copied_directory(scenario: &mut Scenario, code: i16) {
    joins(scenario, &registration(1), 7);
    gets(
        scenario,
        &registration(2).with_log_dirs(vec![directory(2), directory(1)]),
        &refused(code),
    );
}

const ACCEPTED: &[Pair] = &[
    Pair {
        rule: "epoch_changed",
        triggers: |scenario| amends(scenario, 1, 9),
        does_not_trigger: |scenario| amends(scenario, 1, 7),
        field: "BrokerEpoch",
        evidence_frame: Some(2),
        text: "Broker 1 has a new epoch without a restart: heartbeats with the old one will be rejected with \
               STALE_BROKER_EPOCH (77), see KAFKA-16952",
    },
    Pair {
        rule: "epoch_changed",
        triggers: |scenario| amends(scenario, 1, 9),
        does_not_trigger: |scenario| amends(scenario, 2, 9),
        field: "BrokerEpoch",
        evidence_frame: Some(2),
        text: "Broker 1 has a new epoch without a restart: heartbeats with the old one will be rejected with \
               STALE_BROKER_EPOCH (77), see KAFKA-16952",
    },
    Pair {
        rule: "throttled",
        triggers: |scenario| gets(scenario, &registration(1), &accepted(7).with_throttle_time_ms(1)),
        does_not_trigger: |scenario| gets(scenario, &registration(1), &accepted(7).with_throttle_time_ms(0)),
        field: "ThrottleTimeMs",
        evidence_frame: None,
        text: "A quota throttled the request. The response says for how long",
    },
];

/// Process 1 is registered with epoch 7, and after a heartbeat this process with this epoch.
fn amends(scenario: &mut Scenario, process: u8, epoch: i64) {
    let line = joins(scenario, &registration(1), 7);
    beats(scenario, line, &heartbeat(1, 7), &alive());
    scenario.request(line, NEWEST, &registration(1).with_incarnation_id(incarnation(process)));
    scenario.respond(line, &accepted(epoch));
}
