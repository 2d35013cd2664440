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
use crate::support::talk::{Address, CONTROLLER, CONTROLLER_2, HOST_1, Line, Talk};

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
        said: |talk| gets(talk, &registration(1), &refused(7)),
        unsaid: |talk| gets(talk, &registration(1), &accepted(7)),
        at: "ErrorCode",
        by: None,
        says: "Controller [::]:9093 did not process the registration in time: is it overloaded or shutting down? The \
               broker will retry",
    },
    Pair {
        rule: "not_authorized",
        said: |talk| gets(talk, &registration(1), &refused(31)),
        unsaid: |talk| gets(talk, &registration(1), &accepted(31)),
        at: "ErrorCode",
        by: None,
        says: "The broker is not authorized for ClusterAction on the cluster. Check the controller's ACLs and super.users, and the \
               broker's SASL or TLS identity",
    },
    Pair {
        rule: "not_controller",
        said: |talk| gets(talk, &registration(1), &refused(41)),
        unsaid: |talk| gets(talk, &registration(1), &accepted(41)),
        at: "ErrorCode",
        by: None,
        says: "[::]:9093 is not the active controller. The broker will try another one",
    },
    Pair {
        rule: "not_controller",
        said: |talk| asks_around(talk, &[(CONTROLLER, 41), (CONTROLLER_2, 41), (CONTROLLER, 41)]),
        unsaid: |talk| asks_around(talk, &[(CONTROLLER, 7), (CONTROLLER_2, 7), (CONTROLLER, 7)]),
        at: "ErrorCode",
        by: Some(2),
        says: "There is likely no active controller: all 2 controllers in the capture responded with NOT_CONTROLLER. Check the quorum",
    },
    Pair {
        rule: "not_controller",
        said: |talk| {
            knows_leader(talk, (3000, 7));
            gets(talk, &registration(1), &refused(41));
        },
        unsaid: |talk| {
            knows_leader(talk, (3000, 7));
            gets(talk, &registration(1), &refused(7));
        },
        at: "ErrorCode",
        by: Some(2),
        says: "[::]:9093 is not the active controller. The last leader seen here was node 3000",
    },
    Pair {
        rule: "controller_failed",
        said: |talk| speaks(talk, 4, -1),
        unsaid: |talk| speaks(talk, 4, 0),
        at: "ErrorCode",
        by: Some(1),
        says: "Security protocol 4 does not exist: the controller responds with UNKNOWN_SERVER_ERROR (-1) and resigns",
    },
    Pair {
        rule: "controller_failed",
        said: |talk| speaks(talk, 3, -1),
        unsaid: |talk| speaks(talk, 3, 0),
        at: "ErrorCode",
        by: None,
        says: "Controller [::]:9093 failed while processing the registration. See its log for the exception",
    },
    Pair {
        rule: "registration_rejected",
        said: |talk| gets(talk, &registration(1), &refused(44)),
        unsaid: |talk| gets(talk, &registration(1), &refused(41)),
        at: "ErrorCode",
        by: None,
        says: "The registration was rejected with POLICY_VIOLATION (44). Apache Kafka's controllers never respond to a registration with that error",
    },
];

/// A broker asks these controllers in turn and gets these codes.
fn asks_around(talk: &mut Talk, answers: &[(Address, i16)]) {
    for &(controller, code) in answers {
        let line = talk.connect_to(HOST_1, controller);
        talk.ask(line, NEWEST, &registration(1));
        talk.answer(line, &refused(code));
    }
}

fn speaks(talk: &mut Talk, protocol: i16, code: i16) {
    let listener = listener("PLAINTEXT", "broker-1").with_security_protocol(protocol);
    gets(talk, &registration(1).with_listeners(vec![listener]), &refused(code));
}

const UNSUPPORTED: &[Pair] = &[
    Pair {
        rule: "unsupported_feature",
        said: |talk| offers(talk, Some(("kraft.version", 2)), 35),
        unsaid: |talk| offers(talk, Some(("kraft.version", 2)), 0),
        at: "ErrorCode",
        by: Some(2),
        says: "The broker supports kraft.version 0-1, but the finalized level is 2. Upgrade this broker",
    },
    Pair {
        rule: "unsupported_feature",
        said: |talk| offers(talk, Some(("metadata.version", 26)), 35),
        unsaid: |talk| offers(talk, Some(("metadata.version", 26)), 0),
        at: "ErrorCode",
        by: Some(2),
        says: "The broker supports metadata.version 1-25, but the finalized level is 26 (4.1-IV0). Upgrade this broker",
    },
    Pair {
        rule: "unsupported_feature",
        said: |talk| gets(talk, &inverted(), &refused(35)),
        unsaid: |talk| gets(talk, &inverted(), &accepted(7)),
        at: "ErrorCode",
        by: Some(1),
        says: "kraft.version 1-0 has its minimum above its maximum, so no level is supported",
    },
    Pair {
        rule: "unsupported_feature",
        said: |talk| offers(talk, None, 35),
        unsaid: |talk| offers(talk, None, 0),
        at: "ErrorCode",
        by: None,
        says: "A finalized feature level is likely outside the broker's range. Run kafka-features.sh describe: no \
               ApiVersions response that names the level was captured on this connection",
    },
    Pair {
        rule: "unsupported_feature",
        said: |talk| offers(talk, Some(("metadata.version", 25)), 35),
        unsaid: |talk| offers(talk, Some(("metadata.version", 25)), 0),
        at: "ErrorCode",
        by: Some(2),
        says: "A feature level was likely finalized after the broker had connected. Run kafka-features.sh describe: the \
               broker supports all levels in the ApiVersions response",
    },
];

/// A broker knows what is finalized, or does not, and gets this code.
fn offers(talk: &mut Talk, level: Option<(&'static str, i16)>, code: i16) {
    let line = match level {
        Some(level) => learns(talk, &finalized(&[level])),
        None => talk.connect(HOST_1),
    };
    talk.ask(line, NEWEST, &registration(1));
    talk.answer(line, &refused(code));
}

fn inverted() -> BrokerRegistrationRequest {
    registration(1).with_features(vec![feature("metadata.version", 1, 25), feature("kraft.version", 1, 0)])
}

const DUPLICATE: &[Pair] = &[
    Pair {
        rule: "duplicate_registration",
        said: |talk| second_process(talk, Some(7), None, 101),
        unsaid: |talk| second_process(talk, Some(7), None, 0),
        at: "ErrorCode",
        by: Some(1),
        says: "Broker 1 has likely restarted: wait until its old session times out (default 9 s). If it is still rejected \
               then, look for a second broker with this node.id",
    },
    Pair {
        rule: "duplicate_registration",
        said: |talk| second_process(talk, None, None, 101),
        unsaid: |talk| second_process(talk, None, None, 0),
        at: "ErrorCode",
        by: Some(1),
        says: "Broker 1 has likely restarted: wait until its old session times out (default 9 s). If it is still rejected \
               then, look for a second broker with this node.id",
    },
    Pair {
        rule: "duplicate_registration",
        said: |talk| gets(talk, &registration(1), &refused(101)),
        unsaid: |talk| gets(talk, &registration(1), &accepted(101)),
        at: "ErrorCode",
        by: None,
        says: "node.id 1 is taken. Change it if another broker has it; after a restart, wait until the old session times \
               out (default 9 s)",
    },
    Pair {
        rule: "duplicate_registration",
        said: |talk| second_process(talk, Some(7), Some(7), 101),
        unsaid: |talk| second_process(talk, Some(7), Some(7), 0),
        at: "ErrorCode",
        by: Some(4),
        says: "Two brokers have node.id 1: change one of them",
    },
    Pair {
        // A heartbeat with another epoch is not the holder's.
        rule: "duplicate_registration",
        said: |talk| second_process(talk, Some(7), Some(6), 101),
        unsaid: |talk| second_process(talk, Some(7), Some(6), 0),
        at: "ErrorCode",
        by: Some(1),
        says: "Broker 1 has likely restarted: wait until its old session times out (default 9 s). If it is still rejected \
               then, look for a second broker with this node.id",
    },
    Pair {
        rule: "duplicate_registration",
        said: |talk| registers_as_one_of_two(talk, 101),
        unsaid: |talk| registers_as_one_of_two(talk, 0),
        at: "ErrorCode",
        by: Some(19),
        says: "Two brokers have node.id 1: change one of them",
    },
    Pair {
        rule: "duplicate_registration",
        said: |talk| registers_elsewhere(talk, Some(7), 101),
        unsaid: |talk| registers_elsewhere(talk, Some(7), 0),
        at: "ErrorCode",
        by: Some(4),
        says: "Two brokers have node.id 1, change one: broker-1:9092 and broker-2:9092",
    },
    Pair {
        rule: "duplicate_registration",
        said: |talk| registers_elsewhere(talk, None, 101),
        unsaid: |talk| registers_elsewhere(talk, None, 0),
        at: "ErrorCode",
        by: Some(1),
        says: "Two brokers likely have node.id 1, change one: broker-1:9092 and broker-2:9092. If one broker has moved, it is accepted when its old \
               session times out (default 9 s)",
    },
    Pair {
        // Only the refused broker's machine is in the capture. It has read in the metadata log who has its id.
        rule: "duplicate_registration",
        said: |talk| reads_who_is_registered(talk, 2, 101),
        unsaid: |talk| reads_who_is_registered(talk, 2, 0),
        at: "ErrorCode",
        by: Some(2),
        says: "Two brokers likely have node.id 1, change one: broker-9:9092 and broker-1:9092. If one broker has moved, it is accepted when \
               its old session times out (default 9 s)",
    },
    Pair {
        // The log names the process itself.
        rule: "duplicate_registration",
        said: |talk| reads_who_is_registered(talk, 1, 101),
        unsaid: |talk| reads_who_is_registered(talk, 1, 0),
        at: "ErrorCode",
        by: None,
        says: "node.id 1 is taken. Change it if another broker has it; after a restart, wait until the old session times out \
               (default 9 s)",
    },
    Pair {
        rule: "session_not_expired",
        said: |talk| comes_back_soon(talk, true),
        unsaid: |talk| comes_back_soon(talk, false),
        at: "ErrorCode",
        by: Some(4),
        says: "Broker 1 must wait until its old session times out (default 9 s). It has shut down and restarted, and tries \
               again",
    },
    Pair {
        // The request is captured up to its incarnation id only.
        rule: "duplicate_registration",
        said: |talk| cut_request_gets(talk, 101, "IncarnationId"),
        unsaid: |talk| cut_request_gets(talk, 0, "IncarnationId"),
        at: "ErrorCode",
        by: None,
        says: "This node.id is taken. Change it if another broker has it; after a restart, wait until the old session times \
               out (default 9 s)",
    },
];

/// Process 1 is registered with an epoch, or only tries (frame 1). Process 2 tries. Then a heartbeat with some epoch comes,
/// and process 2 gets its answer.
fn second_process(talk: &mut Talk, given: Option<i64>, heartbeat_epoch: Option<i64>, code: i16) {
    let first = match given {
        Some(epoch) => joins(talk, &registration(1), epoch),
        None => asking(talk, &registration(1)),
    };
    comes_second(
        talk,
        first,
        &registration(1).with_incarnation_id(incarnation(2)),
        heartbeat_epoch,
        code,
    );
}

/// The same, and process 2 has another listener.
fn registers_elsewhere(talk: &mut Talk, heartbeat_epoch: Option<i64>, code: i16) {
    let first = joins(talk, &registration(1), 7);
    comes_second(talk, first, &elsewhere("broker-2"), heartbeat_epoch, code);
}

fn comes_second(
    talk: &mut Talk,
    first: Line,
    request: &BrokerRegistrationRequest,
    heartbeat_epoch: Option<i64>,
    code: i16,
) {
    let second = asking(talk, request);
    talk.pause(1000);
    if let Some(epoch) = heartbeat_epoch {
        talk.ask(first, 1, &heartbeat(1, epoch));
    }
    talk.answer(second, &refused(code));
}

/// A process reads in the metadata log that this one is registered as broker 1, and unfenced. Then it tries to register itself.
fn reads_who_is_registered(talk: &mut Talk, process: u8, code: i16) {
    let records = [
        register_at("broker-9", 1, incarnation(process).into_bytes(), 7),
        unfence(1, 7),
    ];
    let records = batch(7, 0, &[record(0, &records[0]), record(1, &records[1])]);
    let line = talk.connect(HOST_1);
    talk.ask(line, 12, &fetch(1, 7));
    talk.answer(line, &fetched(0, (3000, 1), 9, records));
    gets(talk, &registration(1), &refused(code));
}

/// Two processes read the metadata log as broker 1. One of them asks to be registered, and gets an answer.
fn registers_as_one_of_two(talk: &mut Talk, code: i16) {
    read_in_turn(talk, 1, 2);
    gets(talk, &registration(1), &refused(code));
}

/// A broker comes back after its last heartbeat, by which it may have been let go, and is refused.
fn comes_back_soon(talk: &mut Talk, was_let_go: bool) {
    let line = joins(talk, &registration(1), 7);
    beats(talk, line, &heartbeat(1, 7), &alive().with_should_shut_down(was_let_go));
    gets(
        talk,
        &registration(1).with_incarnation_id(incarnation(2)),
        &refused(101),
    );
}

/// Of the request nothing is captured from a field on.
fn cut_request_gets(talk: &mut Talk, code: i16, path: &str) {
    let line = talk.connect(HOST_1);
    talk.ask_cut(line, NEWEST, &registration(1), |bytes| up_to(bytes, path));
    talk.answer(line, &refused(code));
}

const MIGRATION: &[Pair] = &[
    Pair {
        rule: "id_not_registered",
        said: |talk| gets(talk, &registration(1).with_is_migrating_zk_broker(true), &refused(102)),
        unsaid: |talk| gets(talk, &registration(1).with_is_migrating_zk_broker(true), &accepted(102)),
        at: "ErrorCode",
        by: Some(1),
        says: "The broker is migrating from ZooKeeper, but the controller is not in migration",
    },
    Pair {
        rule: "id_not_registered",
        said: |talk| gets(talk, &registration(1), &refused(102)),
        unsaid: |talk| gets(talk, &registration(1), &accepted(102)),
        at: "ErrorCode",
        by: None,
        says: "The controller likely accepts only ZooKeeper brokers now, as before and during a migration (Kafka 3.4 to \
               3.9)",
    },
    Pair {
        rule: "id_not_registered",
        said: |talk| cut_request_gets(talk, 102, "IncarnationId"),
        unsaid: |talk| cut_request_gets(talk, 0, "IncarnationId"),
        at: "ErrorCode",
        by: None,
        says: "The controller likely accepts only ZooKeeper brokers now, as before and during a migration (Kafka 3.4 to \
               3.9)",
    },
];

const WRONG_CLUSTER: &[Pair] = &[
    Pair {
        rule: "wrong_cluster",
        said: |talk| beside_broker_of(talk, OTHER_CLUSTER, 104),
        unsaid: |talk| beside_broker_of(talk, OTHER_CLUSTER, 0),
        at: "ErrorCode",
        by: Some(1),
        says: "Controller [::]:9093 belongs to another cluster, likely AAAAAAAAQACAAAAAAAAAAQ. Compare cluster.id in \
               meta.properties on both",
    },
    Pair {
        rule: "wrong_cluster",
        said: |talk| beside_broker_of(talk, CLUSTER, 104),
        unsaid: |talk| beside_broker_of(talk, CLUSTER, 0),
        at: "ErrorCode",
        by: Some(1),
        says: "Controller [::]:9093 does not belong to cluster 3iGUV1m1HTdSD1vw6s_3qA. Was its storage reformatted? Broker \
               1 was accepted with that id",
    },
    Pair {
        rule: "wrong_cluster",
        said: |talk| gets(talk, &registration(2), &refused(104)),
        unsaid: |talk| gets(talk, &registration(2), &accepted(104)),
        at: "ErrorCode",
        by: None,
        says: "Controller [::]:9093 does not belong to cluster 3iGUV1m1HTdSD1vw6s_3qA. Compare cluster.id in \
               meta.properties on both",
    },
    Pair {
        rule: "wrong_cluster",
        said: |talk| cut_request_gets(talk, 104, "ClusterId"),
        unsaid: |talk| cut_request_gets(talk, 0, "ClusterId"),
        at: "ErrorCode",
        by: None,
        says: "Controller [::]:9093 belongs to another cluster than the broker. Compare cluster.id in meta.properties on \
               both",
    },
];

/// Broker 1 is accepted with this cluster id, then broker 2 gets its answer.
fn beside_broker_of(talk: &mut Talk, cluster: &'static str, code: i16) {
    joins(talk, &registration(1).with_cluster_id(cluster.into()), 7);
    gets(talk, &registration(2), &refused(code));
}

const INVALID: &[Pair] = &[
    Pair {
        rule: "invalid_registration",
        said: |talk| names(talk, &[], 119),
        unsaid: |talk| names(talk, &[], 0),
        at: "ErrorCode",
        by: Some(1),
        says: "The broker has no log directories. Is it older than 3.7, or have all its directories failed? \
               metadata.version 3.7-IV2 and later requires them",
    },
    Pair {
        // Up to v1 a registration has no place for log directories.
        rule: "invalid_registration",
        said: |talk| old_broker_gets(talk, 119),
        unsaid: |talk| old_broker_gets(talk, 0),
        at: "ErrorCode",
        by: Some(1),
        says: "The broker has no log directories. Is it older than 3.7, or have all its directories failed? \
               metadata.version 3.7-IV2 and later requires them",
    },
    Pair {
        rule: "invalid_registration",
        said: |talk| names(talk, &[directory(1), Uuid::from_u128(2)], 119),
        unsaid: |talk| names(talk, &[directory(1), Uuid::from_u128(2)], 0),
        at: "ErrorCode",
        by: Some(1),
        says: "Directory id AAAAAAAAAAAAAAAAAAAAAg is reserved: check directory.id in meta.properties",
    },
    Pair {
        // The controller looks for reserved ids first.
        rule: "invalid_registration",
        said: |talk| names(talk, &[directory(1), directory(1), Uuid::from_u128(2)], 119),
        unsaid: |talk| names(talk, &[directory(1), directory(1), Uuid::from_u128(2)], 0),
        at: "ErrorCode",
        by: Some(1),
        says: "Directory id AAAAAAAAAAAAAAAAAAAAAg is reserved: check directory.id in meta.properties",
    },
    Pair {
        rule: "invalid_registration",
        said: |talk| names(talk, &[directory(1), directory(1)], 119),
        unsaid: |talk| names(talk, &[directory(1), directory(1)], 0),
        at: "ErrorCode",
        by: Some(1),
        says: "Log directory AAAAAA0eAAAAAAAAAAAAAQ is listed twice. Was it copied with its meta.properties?",
    },
    Pair {
        rule: "invalid_registration",
        said: |talk| copied_directory(talk, 119),
        unsaid: |talk| copied_directory(talk, 0),
        at: "ErrorCode",
        by: Some(1),
        says: "Log directory AAAAAA0eAAAAAAAAAAAAAQ belongs to broker 1. Was it copied with its meta.properties?",
    },
    Pair {
        rule: "invalid_registration",
        said: |talk| names(talk, &[directory(1)], 119),
        unsaid: |talk| names(talk, &[directory(1)], 0),
        at: "ErrorCode",
        by: None,
        says: "A log directory is likely registered by another broker, since before the capture. The controller's log \
               names it",
    },
    Pair {
        rule: "invalid_registration",
        said: |talk| cut_request_gets(talk, 119, "IncarnationId"),
        unsaid: |talk| cut_request_gets(talk, 0, "IncarnationId"),
        at: "ErrorCode",
        by: None,
        says: "A log directory is missing, reserved, listed twice or registered by another broker. The request was not \
               captured in full",
    },
    Pair {
        rule: "invalid_registration",
        said: |talk| gets(talk, &registration(1).with_features(vec![]), &refused(119)),
        unsaid: |talk| gets(talk, &registration(1).with_features(vec![]), &accepted(7)),
        at: "ErrorCode",
        by: Some(1),
        says: "metadata.version is missing in the request, which Kafka 4.x rejects. Is this a broker of 3.2 or older?",
    },
    Pair {
        rule: "invalid_registration",
        said: |talk| gets(talk, &registration(1).with_is_migrating_zk_broker(true), &refused(119)),
        unsaid: |talk| gets(talk, &registration(1).with_is_migrating_zk_broker(true), &accepted(7)),
        at: "ErrorCode",
        by: Some(1),
        says: "The migrating broker likely lacks a listener with the controller's inter.broker.listener.name (Kafka 3.4 to \
               3.9)",
    },
];

fn names(talk: &mut Talk, directories: &[Uuid], code: i16) {
    gets(
        talk,
        &registration(1).with_log_dirs(directories.to_vec()),
        &refused(code),
    );
}

fn old_broker_gets(talk: &mut Talk, code: i16) {
    let line = talk.connect(HOST_1);
    talk.ask(line, 1, &registration(1));
    talk.answer(line, &refused(code));
}

/// Broker 2 comes with the directory of broker 1.
fn copied_directory(talk: &mut Talk, code: i16) {
    joins(talk, &registration(1), 7);
    gets(
        talk,
        &registration(2).with_log_dirs(vec![directory(2), directory(1)]),
        &refused(code),
    );
}

const ACCEPTED: &[Pair] = &[
    Pair {
        rule: "epoch_changed",
        said: |talk| amends(talk, 1, 9),
        unsaid: |talk| amends(talk, 1, 7),
        at: "BrokerEpoch",
        by: Some(2),
        says: "Broker 1 has a new epoch without a restart: heartbeats with the old one will be rejected with \
               STALE_BROKER_EPOCH (77), see KAFKA-16952",
    },
    Pair {
        rule: "epoch_changed",
        said: |talk| amends(talk, 1, 9),
        unsaid: |talk| amends(talk, 2, 9),
        at: "BrokerEpoch",
        by: Some(2),
        says: "Broker 1 has a new epoch without a restart: heartbeats with the old one will be rejected with \
               STALE_BROKER_EPOCH (77), see KAFKA-16952",
    },
    Pair {
        rule: "throttled",
        said: |talk| gets(talk, &registration(1), &accepted(7).with_throttle_time_ms(1)),
        unsaid: |talk| gets(talk, &registration(1), &accepted(7).with_throttle_time_ms(0)),
        at: "ThrottleTimeMs",
        by: None,
        says: "A quota throttled the request. The response says for how long",
    },
];

/// Process 1 is registered with epoch 7, and after a heartbeat this process with this epoch.
fn amends(talk: &mut Talk, process: u8, epoch: i64) {
    let line = joins(talk, &registration(1), 7);
    beats(talk, line, &heartbeat(1, 7), &alive());
    talk.ask(line, NEWEST, &registration(1).with_incarnation_id(incarnation(process)));
    talk.answer(line, &accepted(epoch));
}
