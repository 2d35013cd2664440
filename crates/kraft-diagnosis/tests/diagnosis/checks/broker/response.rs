//! Tests `kraft_diagnosis::checks::broker::response`.

use kafka_protocol::messages::BrokerRegistrationRequest;
use kraft_testing::batches::{batch, record, register_at, unfence};
use kraft_testing::edit::bytes_before;
use kraft_testing::findings::last_finding_text;
use kraft_testing::reports::{first_cell, problem_rules, report};
use kraft_testing::scenario::{ConnectionHandle, HOST_1, Scenario};
use kraft_testing::scenes::broker::{
    REGISTRATION_VERSION, exchange_api_versions, exchange_heartbeat, exchange_registration, register_broker,
    register_truncated, second_process_at, start_registration,
};
use kraft_testing::scenes::messages::{
    accepted, directory, feature, finalized, heartbeat, incarnation, listener, registration, rejected, unfenced,
};
use kraft_testing::scenes::quorum::{fetch_as_two_processes, log_fetch_request, log_fetch_response};
use uuid::Uuid;

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "controller_failed",
        triggers: |scenario| register_security_protocol(scenario, 4, -1),
        does_not_trigger: |scenario| register_security_protocol(scenario, 4, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Security protocol 4 does not exist: the controller responds with UNKNOWN_SERVER_ERROR (-1) and resigns",
    },
    Pair {
        rule: "controller_failed",
        triggers: |scenario| register_security_protocol(scenario, 3, -1),
        does_not_trigger: |scenario| register_security_protocol(scenario, 3, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 failed while processing the registration. See its log for the exception",
    },
    Pair {
        rule: "unsupported_feature",
        triggers: |scenario| register_with_finalized(scenario, Some(("kraft.version", 2)), 35),
        does_not_trigger: |scenario| register_with_finalized(scenario, Some(("kraft.version", 2)), 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "The broker supports kraft.version 0-1, but the finalized level is 2. Upgrade this broker",
    },
    Pair {
        rule: "unsupported_feature",
        triggers: |scenario| register_with_finalized(scenario, Some(("metadata.version", 26)), 35),
        does_not_trigger: |scenario| register_with_finalized(scenario, Some(("metadata.version", 26)), 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "The broker supports metadata.version 1-25, but the finalized level is 26 (4.1-IV0). Upgrade this broker",
    },
    Pair {
        rule: "unsupported_feature",
        triggers: |scenario| exchange_registration(scenario, &inverted_feature_range(), &rejected(35)),
        does_not_trigger: |scenario| exchange_registration(scenario, &inverted_feature_range(), &accepted(7)),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "kraft.version 1-0 has its minimum above its maximum, so no level is supported",
    },
    Pair {
        rule: "unsupported_feature",
        triggers: |scenario| register_with_finalized(scenario, None, 35),
        does_not_trigger: |scenario| register_with_finalized(scenario, None, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "A finalized feature level is likely outside the broker's range. Run kafka-features.sh describe: no \
               ApiVersions response that names the level was captured on this connection",
    },
    Pair {
        rule: "unsupported_feature",
        triggers: |scenario| register_with_finalized(scenario, Some(("metadata.version", 25)), 35),
        does_not_trigger: |scenario| register_with_finalized(scenario, Some(("metadata.version", 25)), 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "A feature level was likely finalized after the broker had connected. Run kafka-features.sh describe: the \
               broker supports all levels in the ApiVersions response",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| register_two_processes(scenario, Some(7), None, 101),
        does_not_trigger: |scenario| register_two_processes(scenario, Some(7), None, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Broker 1 has likely restarted. After a restart or a move, wait until the old session times out \
            (default 9 s). If the broker is still rejected then, two are running. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own node.id and new directories; keep its old ones, which may have \
            records",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| register_two_processes(scenario, None, None, 101),
        does_not_trigger: |scenario| register_two_processes(scenario, None, None, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Broker 1 has likely restarted. After a restart or a move, wait until the old session times out \
            (default 9 s). If the broker is still rejected then, two are running. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own node.id and new directories; keep its old ones, which may have \
            records",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| exchange_registration(scenario, &registration(1), &rejected(101)),
        does_not_trigger: |scenario| exchange_registration(scenario, &registration(1), &accepted(101)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "node.id 1 is taken. After a restart or a move, wait until the old session times out (default 9 s). If \
            the broker is still rejected then, two are running. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own node.id and new directories; keep its old ones, which may have records",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| register_two_processes(scenario, Some(7), Some(7), 101),
        does_not_trigger: |scenario| register_two_processes(scenario, Some(7), Some(7), 0),
        field: "ErrorCode",
        evidence_frame: Some(4),
        text: "Two brokers have node.id 1. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own \
            node.id and new directories; keep its old ones, which may have records",
    },
    Pair {
        // A heartbeat with another epoch is not from the registered process.
        rule: "duplicate_registration",
        triggers: |scenario| register_two_processes(scenario, Some(7), Some(6), 101),
        does_not_trigger: |scenario| register_two_processes(scenario, Some(7), Some(6), 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Broker 1 has likely restarted. After a restart or a move, wait until the old session times out \
            (default 9 s). If the broker is still rejected then, two are running. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own node.id and new directories; keep its old ones, which may have \
            records",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| register_as_one_of_two(scenario, 101),
        does_not_trigger: |scenario| register_as_one_of_two(scenario, 0),
        field: "ErrorCode",
        evidence_frame: Some(19),
        text: "Two brokers have node.id 1. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own \
            node.id and new directories; keep its old ones, which may have records",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| register_two_hosts(scenario, Some(7), 101),
        does_not_trigger: |scenario| register_two_hosts(scenario, Some(7), 0),
        field: "ErrorCode",
        evidence_frame: Some(4),
        text: "Two brokers have node.id 1: broker-1:9092 and broker-2:9092. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own node.id and new directories; keep its old ones, which may have \
            records",
    },
    Pair {
        rule: "duplicate_registration",
        triggers: |scenario| register_two_hosts(scenario, None, 101),
        does_not_trigger: |scenario| register_two_hosts(scenario, None, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Two brokers likely have node.id 1: broker-1:9092 and broker-2:9092. After a restart or a move, wait \
            until the old session times out (default 9 s). If the broker is still rejected then, two are running. \
            Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own node.id and new directories; keep \
            its old ones, which may have records",
    },
    Pair {
        // Only the rejected broker's machine is in the capture. The metadata log that it fetched shows who has its id.
        rule: "duplicate_registration",
        triggers: |scenario| register_after_reading_log(scenario, 2, 101),
        does_not_trigger: |scenario| register_after_reading_log(scenario, 2, 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Two brokers likely have node.id 1: broker-9:9092 and broker-1:9092. After a restart or a move, wait \
            until the old session times out (default 9 s). If the broker is still rejected then, two are running. \
            Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own node.id and new directories; keep \
            its old ones, which may have records",
    },
    Pair {
        // The log names the process itself.
        rule: "duplicate_registration",
        triggers: |scenario| register_after_reading_log(scenario, 1, 101),
        does_not_trigger: |scenario| register_after_reading_log(scenario, 1, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "node.id 1 is taken. After a restart or a move, wait until the old session times out (default 9 s). If \
            the broker is still rejected then, two are running. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own node.id and new directories; keep its old ones, which may have records",
    },
    Pair {
        rule: "session_not_expired",
        triggers: |scenario| restart_within_session(scenario, true),
        does_not_trigger: |scenario| restart_within_session(scenario, false),
        field: "ErrorCode",
        evidence_frame: Some(4),
        text: "Broker 1 must wait until its old session times out (default 9 s). It has restarted after a shutdown, \
               and will retry",
    },
    Pair {
        // The request is captured up to its incarnation id only.
        rule: "duplicate_registration",
        triggers: |scenario| register_truncated(scenario, 101, "IncarnationId"),
        does_not_trigger: |scenario| register_truncated(scenario, 0, "IncarnationId"),
        field: "ErrorCode",
        evidence_frame: None,
        text: "This node.id is taken. After a restart or a move, wait until the old session times out (default 9 s). \
            If the broker is still rejected then, two are running. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own node.id and new directories; keep its old ones, which may have records",
    },
    Pair {
        rule: "id_not_registered",
        triggers: |scenario| {
            exchange_registration(
                scenario,
                &registration(1).with_is_migrating_zk_broker(true),
                &rejected(102),
            );
        },
        does_not_trigger: |scenario| {
            exchange_registration(
                scenario,
                &registration(1).with_is_migrating_zk_broker(true),
                &accepted(102),
            );
        },
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "The broker is migrating from ZooKeeper, but the controller is not in migration. Check \
            zookeeper.metadata.migration.enable=true and zookeeper.connect on the controllers (Kafka 3.4 to 3.9). \
            They need both from their very first start. If they have run without them, set up a new quorum for the \
            migration, and keep the directories of this one",
    },
    Pair {
        rule: "id_not_registered",
        triggers: |scenario| exchange_registration(scenario, &registration(1), &rejected(102)),
        does_not_trigger: |scenario| exchange_registration(scenario, &registration(1), &accepted(102)),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The controller likely accepts only ZooKeeper brokers now, as before and during a migration (Kafka 3.4 \
               to 3.9). Check zookeeper.metadata.migration.enable on the controller. During a migration, start KRaft brokers only after the controller has copied the metadata from ZooKeeper",
    },
    Pair {
        rule: "id_not_registered",
        triggers: |scenario| register_truncated(scenario, 102, "IncarnationId"),
        does_not_trigger: |scenario| register_truncated(scenario, 0, "IncarnationId"),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The controller likely accepts only ZooKeeper brokers now, as before and during a migration (Kafka 3.4 \
               to 3.9). Check zookeeper.metadata.migration.enable on the controller. During a migration, start KRaft brokers only after the controller has copied the metadata from ZooKeeper",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| register_directories(scenario, &[], 119),
        does_not_trigger: |scenario| register_directories(scenario, &[], 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "The registration lists no log directories. Check the broker's log for failed directories",
    },
    Pair {
        // Up to v1 a registration has no place for log directories.
        rule: "invalid_registration",
        triggers: |scenario| register_in_v1(scenario, 119),
        does_not_trigger: |scenario| register_in_v1(scenario, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "The broker is likely too old: metadata.version 3.7-IV2 and later requires log directories, which \
               registration v1 cannot list. Upgrade this broker",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| register_directories(scenario, &[directory(1), Uuid::from_u128(2)], 119),
        does_not_trigger: |scenario| register_directories(scenario, &[directory(1), Uuid::from_u128(2)], 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Directory id AAAAAAAAAAAAAAAAAAAAAg is reserved. Check directory.id in meta.properties",
    },
    Pair {
        // The controller looks for reserved ids first.
        rule: "invalid_registration",
        triggers: |scenario| register_directories(scenario, &[directory(1), directory(1), Uuid::from_u128(2)], 119),
        does_not_trigger: |scenario| {
            register_directories(scenario, &[directory(1), directory(1), Uuid::from_u128(2)], 0);
        },
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Directory id AAAAAAAAAAAAAAAAAAAAAg is reserved. Check directory.id in meta.properties",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| register_directories(scenario, &[directory(1), directory(1)], 119),
        does_not_trigger: |scenario| register_directories(scenario, &[directory(1), directory(1)], 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ is listed twice. Was it copied with its meta.properties?",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| register_copied_directory(scenario, 119),
        does_not_trigger: |scenario| register_copied_directory(scenario, 0),
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ belongs to broker 1. Was it copied with its meta.properties?",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| register_directories(scenario, &[directory(1)], 119),
        does_not_trigger: |scenario| register_directories(scenario, &[directory(1)], 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Another broker likely registered one of its log directories before the capture. The controller's log \
               names it",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| register_truncated(scenario, 119, "IncarnationId"),
        does_not_trigger: |scenario| register_truncated(scenario, 0, "IncarnationId"),
        field: "ErrorCode",
        evidence_frame: None,
        text: "A log directory is missing, reserved, listed twice or registered by another broker. The request was not \
               read in full",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| exchange_registration(scenario, &registration(1).with_features(vec![]), &rejected(119)),
        does_not_trigger: |scenario| {
            exchange_registration(scenario, &registration(1).with_features(vec![]), &accepted(7));
        },
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "metadata.version is missing from the request, which Kafka 4.x rejects. Is this broker on Kafka 3.2 or older?",
    },
    Pair {
        rule: "invalid_registration",
        triggers: |scenario| {
            exchange_registration(
                scenario,
                &registration(1).with_is_migrating_zk_broker(true),
                &rejected(119),
            );
        },
        does_not_trigger: |scenario| {
            exchange_registration(
                scenario,
                &registration(1).with_is_migrating_zk_broker(true),
                &accepted(7),
            );
        },
        field: "ErrorCode",
        evidence_frame: Some(1),
        text: "The migrating broker likely lacks a listener with the controller's inter.broker.listener.name (Kafka 3.4 to \
               3.9)",
    },
    Pair {
        rule: "epoch_changed",
        triggers: |scenario| register_again(scenario, 1, 9),
        does_not_trigger: |scenario| register_again(scenario, 1, 7),
        field: "BrokerEpoch",
        evidence_frame: Some(2),
        text: "Broker 1 has a new epoch without a restart: heartbeats with the old one will be rejected with STALE_BROKER_EPOCH (77). See KAFKA-16952",
    },
    Pair {
        rule: "epoch_changed",
        triggers: |scenario| register_again(scenario, 1, 9),
        does_not_trigger: |scenario| register_again(scenario, 2, 9),
        field: "BrokerEpoch",
        evidence_frame: Some(2),
        text: "Broker 1 has a new epoch without a restart: heartbeats with the old one will be rejected with STALE_BROKER_EPOCH (77). See KAFKA-16952",
    },
    Pair {
        rule: "registration_throttled",
        triggers: |scenario| exchange_registration(scenario, &registration(1), &accepted(7).with_throttle_time_ms(1)),
        does_not_trigger: |scenario| {
            exchange_registration(scenario, &registration(1), &accepted(7).with_throttle_time_ms(0));
        },
        field: "ThrottleTimeMs",
        evidence_frame: None,
        text: "A quota throttled the request. The response has the throttle time",
    },
];

// A field that is missing from the capture may still have been sent.

#[test]
fn log_directories_that_were_not_captured_are_not_called_missing() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    scenario.truncated_request(connection, REGISTRATION_VERSION, &registration(1), |bytes| {
        bytes_before(bytes, "LogDirs")
    });
    scenario.respond(connection, &rejected(119));
    let text = last_finding_text(&scenario, "invalid_registration");
    assert!(text.contains("was not read in full"), "{text}");
}

// A rejected registration is only attributed to causes that Kafka's ClusterControlManager has.

#[test]
fn a_missing_metadata_version_is_not_blamed_on_a_directory() {
    // Kafka 4.x: "Request features do not contain 'metadata.version'".
    let mut scenario = Scenario::new();
    exchange_registration(
        &mut scenario,
        &registration(1).with_features(vec![feature("kraft.version", 0, 1)]),
        &rejected(119),
    );
    let text = last_finding_text(&scenario, "invalid_registration");
    assert!(text.contains("metadata.version is missing"), "{text}");
}

#[test]
fn a_migrating_broker_is_not_blamed_for_a_foreign_directory() {
    // Kafka 3.4 to 3.9: "Broker does not have the current inter.broker.listener".
    let mut scenario = Scenario::new();
    exchange_registration(
        &mut scenario,
        &registration(1).with_is_migrating_zk_broker(true),
        &rejected(119),
    );
    let text = last_finding_text(&scenario, "invalid_registration");
    assert!(text.contains("inter.broker.listener"), "{text}");
}

#[test]
fn a_captured_api_versions_response_is_not_called_missing() {
    // The finalized levels may have changed since the ApiVersions response.
    let mut scenario = Scenario::new();
    let connection = exchange_api_versions(&mut scenario, &finalized(&[("metadata.version", 21)]));
    scenario.request(
        connection,
        REGISTRATION_VERSION,
        &registration(1).with_features(vec![feature("metadata.version", 1, 21)]),
    );
    scenario.respond(connection, &rejected(35));
    let text = last_finding_text(&scenario, "unsupported_feature");
    assert!(!text.contains("no ApiVersions response"), "{text}");
}

#[test]
fn a_broker_that_fetches_the_log_but_does_not_retry_its_registration_is_a_problem() {
    let mut scenario = after_not_controller();
    keep_fetching(&mut scenario, 19);
    assert!(problem_rules(&scenario).is_empty());
    keep_fetching(&mut scenario, 2);
    assert_eq!(
        report(&scenario).problems[0].text,
        "Broker 1 is not registered: its request got NOT_CONTROLLER (41), and it then fetched the metadata log for 20 s \
         without sending the leader another one"
    );
}

#[test]
fn a_broker_may_have_registered_with_a_leader_that_is_not_captured() {
    let mut scenario = after_not_controller();
    keep_fetching(&mut scenario, 2);
    scenario.pause(60_000);
    // The captured controller has become the leader, and the next heartbeat is not due yet.
    keep_fetching(&mut scenario, 1);
    assert!(problem_rules(&scenario).is_empty());

    let connection = scenario.connect(HOST_1);
    exchange_heartbeat(&mut scenario, connection, &heartbeat(1, 7), &unfenced());
    keep_fetching(&mut scenario, 30);
    assert!(!problem_rules(&scenario).contains(&"cannot_register".to_owned()));
}

#[test]
fn a_new_epoch_is_only_a_problem_while_heartbeats_are_rejected() {
    let mut scenario = Scenario::new();
    register_again(&mut scenario, 1, 9);
    assert_eq!(report(&scenario).verdict, kraft_report::Verdict::Ok);

    let connection = scenario.connect(HOST_1);
    exchange_heartbeat(
        &mut scenario,
        connection,
        &heartbeat(1, 7),
        &unfenced().with_error_code(77),
    );
    assert_eq!(problem_rules(&scenario), ["stale_broker_epoch", "epoch_changed"]);

    exchange_heartbeat(&mut scenario, connection, &heartbeat(1, 9), &unfenced());
    assert_eq!(report(&scenario).verdict, kraft_report::Verdict::Ok);
}

#[test]
fn the_longest_dns_name_is_registered_whole() {
    let host: &str = format!("{}local", "cluster.".repeat(31)).leak();
    let mut scenario = Scenario::new();
    register_broker(&mut scenario, &second_process_at(host), 7);
    assert_eq!(first_cell(&scenario, "brokers", "Address"), format!("{host}:9092"));
}

fn after_not_controller() -> Scenario {
    let mut scenario = Scenario::new();
    exchange_registration(&mut scenario, &registration(1), &rejected(41));
    scenario
}

/// Broker 1 fetches the metadata log from the leader once per second.
fn keep_fetching(scenario: &mut Scenario, seconds: u32) {
    let connection = scenario.connect(HOST_1);
    for _ in 0..seconds {
        scenario.pause(1000);
        scenario.request(connection, 12, &log_fetch_request(1, 40));
        scenario.respond(connection, &log_fetch_response(0, (3000, 7), 40, Vec::new()));
    }
}

fn register_security_protocol(scenario: &mut Scenario, protocol: i16, code: i16) {
    let listener = listener("PLAINTEXT", "broker-1").with_security_protocol(protocol);
    exchange_registration(
        scenario,
        &registration(1).with_listeners(vec![listener]),
        &rejected(code),
    );
}

/// A broker registers and gets the error `code`. With `level`, an ApiVersions response first shows that finalized
/// level.
fn register_with_finalized(scenario: &mut Scenario, level: Option<(&'static str, i16)>, code: i16) {
    let connection = match level {
        Some(level) => exchange_api_versions(scenario, &finalized(&[level])),
        None => scenario.connect(HOST_1),
    };
    scenario.request(connection, REGISTRATION_VERSION, &registration(1));
    scenario.respond(connection, &rejected(code));
}

fn inverted_feature_range() -> BrokerRegistrationRequest {
    registration(1).with_features(vec![feature("metadata.version", 1, 25), feature("kraft.version", 1, 0)])
}

/// Process 1 registers with `first_epoch`, or gets no response for `None` (frame 1). Process 2 sends its registration.
/// Process 1 then sends a heartbeat with `heartbeat_epoch`, if any, before process 2 gets the error `code`.
fn register_two_processes(scenario: &mut Scenario, first_epoch: Option<i64>, heartbeat_epoch: Option<i64>, code: i16) {
    let first = match first_epoch {
        Some(epoch) => register_broker(scenario, &registration(1), epoch),
        None => start_registration(scenario, &registration(1)),
    };
    register_second_process(
        scenario,
        first,
        &registration(1).with_incarnation_id(incarnation(2)),
        heartbeat_epoch,
        code,
    );
}

/// Like [`register_two_processes`], but process 2 has another listener.
fn register_two_hosts(scenario: &mut Scenario, heartbeat_epoch: Option<i64>, code: i16) {
    let first = register_broker(scenario, &registration(1), 7);
    register_second_process(scenario, first, &second_process_at("broker-2"), heartbeat_epoch, code);
}

fn register_second_process(
    scenario: &mut Scenario,
    first: ConnectionHandle,
    request: &BrokerRegistrationRequest,
    heartbeat_epoch: Option<i64>,
    code: i16,
) {
    let second = start_registration(scenario, request);
    scenario.pause(1000);
    if let Some(epoch) = heartbeat_epoch {
        scenario.request(first, 1, &heartbeat(1, epoch));
    }
    scenario.respond(second, &rejected(code));
}

/// A process reads in the metadata log that `process` is registered as broker 1 and unfenced. Then it tries to register
/// itself.
fn register_after_reading_log(scenario: &mut Scenario, process: u8, code: i16) {
    let records = [
        register_at("broker-9", 1, incarnation(process).into_bytes(), 7),
        unfence(1, 7),
    ];
    let records = batch(7, 0, &[record(0, &records[0]), record(1, &records[1])]);
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 12, &log_fetch_request(1, 7));
    scenario.respond(connection, &log_fetch_response(0, (3000, 1), 9, records));
    exchange_registration(scenario, &registration(1), &rejected(code));
}

/// Two processes fetch the metadata log as broker 1. One of them registers and gets the error `code`.
fn register_as_one_of_two(scenario: &mut Scenario, code: i16) {
    fetch_as_two_processes(scenario, 1, 2);
    exchange_registration(scenario, &registration(1), &rejected(code));
}

/// A broker restarts right after its last heartbeat, which may have allowed it to shut down, and is rejected.
fn restart_within_session(scenario: &mut Scenario, may_shut_down: bool) {
    let connection = register_broker(scenario, &registration(1), 7);
    exchange_heartbeat(
        scenario,
        connection,
        &heartbeat(1, 7),
        &unfenced().with_should_shut_down(may_shut_down),
    );
    exchange_registration(
        scenario,
        &registration(1).with_incarnation_id(incarnation(2)),
        &rejected(101),
    );
}

fn register_directories(scenario: &mut Scenario, directories: &[Uuid], code: i16) {
    exchange_registration(
        scenario,
        &registration(1).with_log_dirs(directories.to_vec()),
        &rejected(code),
    );
}

fn register_in_v1(scenario: &mut Scenario, code: i16) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 1, &registration(1));
    scenario.respond(connection, &rejected(code));
}

/// Broker 2 registers with the directory of broker 1.
fn register_copied_directory(scenario: &mut Scenario, code: i16) {
    register_broker(scenario, &registration(1), 7);
    exchange_registration(
        scenario,
        &registration(2).with_log_dirs(vec![directory(2), directory(1)]),
        &rejected(code),
    );
}

/// Process 1 registers with epoch 7 and sends a heartbeat. Then `process` registers and gets `epoch`.
fn register_again(scenario: &mut Scenario, process: u8, epoch: i64) {
    let connection = register_broker(scenario, &registration(1), 7);
    exchange_heartbeat(scenario, connection, &heartbeat(1, 7), &unfenced());
    scenario.request(
        connection,
        REGISTRATION_VERSION,
        &registration(1).with_incarnation_id(incarnation(process)),
    );
    scenario.respond(connection, &accepted(epoch));
}
