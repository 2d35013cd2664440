//! Test cases for the rules about BrokerRegistration requests.

use kafka_protocol::messages::BrokerRegistrationRequest;
use kraft::internals::net::recognize::Side;
use uuid::Uuid;

use super::edit::bytes_before;
use super::messages::{
    accepted, directory, feature, finalized, heartbeat, incarnation, listener, registration, rejected, unfenced,
};
use super::pair::Pair;
use super::scenes::{
    REGISTRATION_VERSION, exchange_api_versions, exchange_heartbeat, exchange_registration, register_broker,
    send_registration, send_registration_after_api_versions, start_registration,
};
use crate::support::scenario::{CONTROLLER, ConnectionHandle, HOST_1, HOST_2, Scenario};

/// The test cases of this file, grouped by subject.
pub const PAIRS: &[&[Pair]] = &[LOG_DIRS, FEATURES, NAMES, SEQUENCE];

const LOG_DIRS: &[Pair] = &[
    Pair {
        rule: "no_log_dirs",
        triggers: |scenario| send_registration(scenario, &registration(1).with_log_dirs(vec![])),
        does_not_trigger: |scenario| send_registration(scenario, &registration(1)),
        field: "LogDirs",
        evidence_frame: None,
        text: "No log directories: check the broker's log for failed directories. Rejected with INVALID_REGISTRATION (119) \
               from metadata.version 3.7-IV2 on",
    },
    Pair {
        rule: "no_log_dirs",
        triggers: |scenario| register_in_version(scenario, 1, 17),
        does_not_trigger: |scenario| register_in_version(scenario, 1, 16),
        field: "",
        evidence_frame: Some(2),
        text: "The broker is too old, upgrade it: metadata.version 17 (3.7-IV2) requires log directories, which \
               registration v1 cannot name. Likely rejected with INVALID_REGISTRATION (119)",
    },
    Pair {
        rule: "no_log_dirs",
        triggers: |scenario| register_in_version(scenario, 0, 17),
        does_not_trigger: |scenario| register_in_version(scenario, 2, 17),
        field: "",
        evidence_frame: Some(2),
        text: "The broker is too old, upgrade it: metadata.version 17 (3.7-IV2) requires log directories, which \
               registration v0 cannot name. Likely rejected with INVALID_REGISTRATION (119)",
    },
    Pair {
        rule: "reserved_log_dir",
        triggers: |scenario| {
            send_registration(
                scenario,
                &registration(1).with_log_dirs(vec![directory(1), Uuid::from_u128(99)]),
            );
        },
        does_not_trigger: |scenario| {
            send_registration(
                scenario,
                &registration(1).with_log_dirs(vec![directory(1), Uuid::from_u128(100)]),
            );
        },
        field: "LogDirs[1]",
        evidence_frame: None,
        text: "Directory id AAAAAAAAAAAAAAAAAAAAYw is reserved: check directory.id in meta.properties. Rejected with \
               INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on",
    },
    Pair {
        // The lower half is negative as Kafka reads it.
        rule: "reserved_log_dir",
        triggers: |scenario| {
            send_registration(scenario, &registration(1).with_log_dirs(vec![Uuid::from_u128(1 << 63)]));
        },
        does_not_trigger: |scenario| {
            send_registration(scenario, &registration(1).with_log_dirs(vec![Uuid::from_u128(1 << 64)]));
        },
        field: "LogDirs[0]",
        evidence_frame: None,
        text: "Directory id AAAAAAAAAACAAAAAAAAAAA is reserved: check directory.id in meta.properties. Rejected with \
               INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on",
    },
    Pair {
        rule: "duplicate_log_dir",
        triggers: |scenario| {
            send_registration(
                scenario,
                &registration(1).with_log_dirs([1, 2, 1].map(directory).to_vec()),
            );
        },
        does_not_trigger: |scenario| {
            send_registration(
                scenario,
                &registration(1).with_log_dirs([1, 2, 3].map(directory).to_vec()),
            );
        },
        field: "LogDirs[2]",
        evidence_frame: None,
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ is listed twice. Was it copied with its meta.properties? Rejected with \
               INVALID_REGISTRATION (119) from metadata.version 3.7-IV2 on",
    },
    Pair {
        rule: "foreign_log_dir",
        triggers: |scenario| register_copied_directory(scenario, 2, 0),
        does_not_trigger: |scenario| register_copied_directory(scenario, 2, 104),
        field: "LogDirs[1]",
        evidence_frame: Some(1),
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ belongs to broker 1. Was it copied with its meta.properties? Likely \
               rejected with INVALID_REGISTRATION (119)",
    },
    Pair {
        rule: "foreign_log_dir",
        triggers: |scenario| register_copied_directory(scenario, 2, 0),
        does_not_trigger: |scenario| register_copied_directory(scenario, 1, 0),
        field: "LogDirs[1]",
        evidence_frame: Some(1),
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ belongs to broker 1. Was it copied with its meta.properties? Likely \
               rejected with INVALID_REGISTRATION (119)",
    },
    Pair {
        rule: "many_log_dirs",
        triggers: |scenario| register_two_directories(scenario, 16),
        does_not_trigger: |scenario| register_two_directories(scenario, 17),
        field: "LogDirs",
        evidence_frame: Some(2),
        text: "Several log directories need metadata.version 3.7-IV2 (17), but the finalized level is 16 (3.7-IV1)",
    },
];

/// Broker 1 registers and gets the error `code`. Then `broker` registers with a directory of broker 1.
fn register_copied_directory(scenario: &mut Scenario, broker: i32, code: i16) {
    let response = if code == 0 { accepted(7) } else { rejected(code) };
    exchange_registration(scenario, &registration(1), &response);
    send_registration(
        scenario,
        &registration(broker).with_log_dirs([2, 1].map(directory).to_vec()),
    );
}

/// Sends a registration in `version` to a cluster whose metadata.version is finalized at `level`.
fn register_in_version(scenario: &mut Scenario, version: i16, level: i16) {
    send_registration_after_api_versions(
        scenario,
        &finalized(&[("metadata.version", level)]),
        version,
        &registration(1),
    );
}

fn register_two_directories(scenario: &mut Scenario, level: i16) {
    let request = registration(1).with_log_dirs([1, 2].map(directory).to_vec());
    send_registration_after_api_versions(
        scenario,
        &finalized(&[("metadata.version", level)]),
        REGISTRATION_VERSION,
        &request,
    );
}

const FEATURES: &[Pair] = &[
    Pair {
        rule: "feature_range_inverted",
        triggers: |scenario| register_feature(scenario, ("kraft.version", 1, 0)),
        does_not_trigger: |scenario| register_feature(scenario, ("kraft.version", 1, 1)),
        field: "Features[1]",
        evidence_frame: None,
        text: "kraft.version 1-0 has its minimum above its maximum, so no level is supported. Rejected with \
               UNSUPPORTED_VERSION (35)",
    },
    Pair {
        rule: "duplicate_feature",
        triggers: |scenario| register_feature(scenario, ("metadata.version", 1, 25)),
        does_not_trigger: |scenario| register_feature(scenario, ("metadata.versions", 1, 25)),
        field: "Features[1]",
        evidence_frame: None,
        text: "Feature metadata.version is listed twice; Kafka's own brokers list each feature once",
    },
    Pair {
        rule: "no_metadata_version",
        triggers: |scenario| {
            send_registration(
                scenario,
                &registration(1).with_features(vec![feature("kraft.version", 0, 1)]),
            );
        },
        does_not_trigger: |scenario| send_registration(scenario, &registration(1)),
        field: "Features",
        evidence_frame: None,
        text: "metadata.version is missing: the controller assumes 1-1 (Kafka 3.x) or rejects the registration (4.x). Is \
               this a broker of 3.2 or older?",
    },
    Pair {
        // The rest of the list is not captured.
        rule: "no_metadata_version",
        triggers: |scenario| send_registration(scenario, &registration(1).with_features(vec![])),
        does_not_trigger: |scenario| send_truncated_registration(scenario, "Features[0].Name"),
        field: "Features",
        evidence_frame: None,
        text: "metadata.version is missing: the controller assumes 1-1 (Kafka 3.x) or rejects the registration (4.x). Is \
               this a broker of 3.2 or older?",
    },
    Pair {
        rule: "level_not_supported",
        triggers: |scenario| register_feature_with_finalized(scenario, ("kraft.version", 0, 1), ("kraft.version", 2)),
        does_not_trigger: |scenario| {
            register_feature_with_finalized(scenario, ("kraft.version", 0, 1), ("kraft.version", 1));
        },
        field: "Features[1]",
        evidence_frame: Some(2),
        text: "The broker supports kraft.version 0-1, but the finalized level is 2. Upgrade this broker: likely rejected \
               with UNSUPPORTED_VERSION (35)",
    },
    Pair {
        rule: "level_not_supported",
        triggers: |scenario| {
            register_feature_with_finalized(scenario, ("kraft.version", 0, 1), ("metadata.version", 26));
        },
        does_not_trigger: |scenario| {
            register_feature_with_finalized(scenario, ("kraft.version", 0, 1), ("metadata.version", 25));
        },
        field: "Features[0]",
        evidence_frame: Some(2),
        text: "The broker supports metadata.version 1-25, but the finalized level is 26 (4.1-IV0). Upgrade this broker: \
               likely rejected with UNSUPPORTED_VERSION (35)",
    },
    Pair {
        rule: "level_not_supported",
        triggers: |scenario| register_feature_with_finalized(scenario, ("kraft.version", 0, 1), ("group.version", 1)),
        does_not_trigger: |scenario| {
            register_feature_with_finalized(scenario, ("kraft.version", 0, 1), ("group.version", 0));
        },
        field: "Features",
        evidence_frame: Some(2),
        text: "The broker does not support group.version, but level 1 is finalized. Upgrade this broker: likely rejected \
               with UNSUPPORTED_VERSION (35)",
    },
    Pair {
        // All features that a broker lacks are one finding.
        rule: "level_not_supported",
        triggers: |scenario| {
            let levels = [("group.version", 1), ("share.version", 0), ("transaction.version", 2)];
            send_registration_after_api_versions(scenario, &finalized(&levels), REGISTRATION_VERSION, &registration(1));
        },
        does_not_trigger: |scenario| {
            send_registration_after_api_versions(
                scenario,
                &finalized(&[("group.version", 0), ("transaction.version", 0)]),
                REGISTRATION_VERSION,
                &registration(1),
            );
        },
        field: "Features",
        evidence_frame: Some(2),
        text: "The broker does not support group.version, but level 1 is finalized. It lacks 2 finalized features in all. \
               Upgrade this broker: likely rejected with UNSUPPORTED_VERSION (35)",
    },
    Pair {
        rule: "level_not_supported",
        triggers: |scenario| register_feature_with_finalized(scenario, ("group.version", 2, 3), ("group.version", 1)),
        does_not_trigger: |scenario| {
            register_feature_with_finalized(scenario, ("group.version", 2, 3), ("group.version", 2));
        },
        field: "Features[1]",
        evidence_frame: Some(2),
        text: "The broker supports group.version 2-3, but the finalized level is 1. Raise the level (kafka-features.sh \
               upgrade), or downgrade this broker: likely rejected with UNSUPPORTED_VERSION (35)",
    },
    Pair {
        // Without log directories, the controller rejects the request with another error first.
        rule: "level_not_supported",
        triggers: |scenario| register_in_version(scenario, 1, 26),
        does_not_trigger: |scenario| register_in_version(scenario, 1, 25),
        field: "Features[0]",
        evidence_frame: Some(2),
        text: "The broker supports metadata.version 1-25, but the finalized level is 26 (4.1-IV0). Upgrade this broker",
    },
    Pair {
        // Features of minimum 0 are left out up to v3, and counted as 0-0 all the same (ClusterControlManager).
        rule: "level_not_supported",
        triggers: |scenario| {
            send_registration_after_api_versions(scenario, &finalized(&[("group.version", 1)]), 3, &registration(1));
        },
        does_not_trigger: |scenario| {
            send_registration_after_api_versions(scenario, &finalized(&[("group.version", 0)]), 3, &registration(1));
        },
        field: "Features",
        evidence_frame: Some(2),
        text: "The broker does not support group.version, but level 1 is finalized. Upgrade this broker: likely rejected \
               with UNSUPPORTED_VERSION (35)",
    },
];

/// Registers a broker that supports metadata.version 1-25 and one other feature.
fn register_feature(scenario: &mut Scenario, (name, min, max): (&'static str, i16, i16)) {
    let features = vec![feature("metadata.version", 1, 25), feature(name, min, max)];
    send_registration(scenario, &registration(1).with_features(features));
}

/// Like [`register_feature`], in a cluster that has finalized `level`.
fn register_feature_with_finalized(
    scenario: &mut Scenario,
    (name, min, max): (&'static str, i16, i16),
    level: (&'static str, i16),
) {
    let features = vec![feature("metadata.version", 1, 25), feature(name, min, max)];
    send_registration_after_api_versions(
        scenario,
        &finalized(&[level]),
        REGISTRATION_VERSION,
        &registration(1).with_features(features),
    );
}

/// Sends a registration that is only captured up to the field at `path`.
fn send_truncated_registration(scenario: &mut Scenario, path: &str) {
    let connection = scenario.connect(HOST_1);
    scenario.truncated_request(connection, REGISTRATION_VERSION, &registration(1), |bytes| {
        bytes_before(bytes, path)
    });
}

const NAMES: &[Pair] = &[
    Pair {
        rule: "nonstandard_cluster_id",
        triggers: |scenario| {
            send_registration(
                scenario,
                &registration(1).with_cluster_id("3iGUV1m1HTdSD1vw6s_3qB".into()),
            );
        },
        does_not_trigger: |scenario| {
            send_registration(
                scenario,
                &registration(1).with_cluster_id("3iGUV1m1HTdSD1vw6s_3qA".into()),
            );
        },
        field: "ClusterId",
        evidence_frame: None,
        text: "Cluster id was likely mistyped or cut off: no 22-character UUID ends like that. It must match the \
               controller's exactly",
    },
    Pair {
        rule: "nonstandard_cluster_id",
        triggers: |scenario| {
            send_registration(
                scenario,
                &registration(1).with_cluster_id("3iGUV1m1HTdSD1vw6s+3qA".into()),
            );
        },
        does_not_trigger: |scenario| {
            send_registration(
                scenario,
                &registration(1).with_cluster_id("3iGUV1m1HTdSD1vw6s-3qA".into()),
            );
        },
        field: "ClusterId",
        evidence_frame: None,
        text: "Cluster id is not 22 characters of URL-safe base64, as Kafka's tools generate it; it must match the \
               controller's exactly",
    },
    Pair {
        rule: "nonstandard_cluster_id",
        triggers: |scenario| send_registration(scenario, &registration(1).with_cluster_id("".into())),
        does_not_trigger: |scenario| send_registration(scenario, &registration(1)),
        field: "ClusterId",
        evidence_frame: None,
        text: "Cluster id is empty",
    },
    Pair {
        rule: "unusable_host",
        triggers: |scenario| register_host(scenario, HOST_1, "localhost"),
        does_not_trigger: |scenario| register_host(scenario, CONTROLLER, "localhost"),
        field: "Listeners[0].Host",
        evidence_frame: None,
        text: "Clients on other machines cannot reach localhost: check advertised.listeners",
    },
    Pair {
        rule: "unusable_host",
        triggers: |scenario| register_host(scenario, HOST_1, ""),
        does_not_trigger: |scenario| register_host(scenario, HOST_1, "b"),
        field: "Listeners[0].Host",
        evidence_frame: None,
        text: "Listener has no host: check advertised.listeners",
    },
    Pair {
        rule: "unusable_host",
        triggers: |scenario| register_host(scenario, CONTROLLER, "0.0.0.0"),
        does_not_trigger: |scenario| register_host(scenario, CONTROLLER, "10.0.0.0"),
        field: "Listeners[0].Host",
        evidence_frame: None,
        text: "0.0.0.0 is a wildcard, which clients cannot connect to: check advertised.listeners",
    },
    Pair {
        rule: "local_listener",
        triggers: |scenario| register_hosts(scenario, ["10.0.0.1", "localhost"]),
        does_not_trigger: |scenario| register_hosts(scenario, ["127.0.0.1", "localhost"]),
        field: "Listeners[1].Host",
        evidence_frame: None,
        text: "Only clients on the broker's own machine can use the listener at localhost; others have another listener",
    },
    Pair {
        rule: "port_zero",
        triggers: |scenario| register_port(scenario, 0),
        does_not_trigger: |scenario| register_port(scenario, 1),
        field: "Listeners[0].Port",
        evidence_frame: None,
        text: "Clients cannot connect to port 0: check advertised.listeners",
    },
    Pair {
        rule: "duplicate_listener",
        triggers: |scenario| register_listener_names(scenario, ["PLAINTEXT", "PLAINTEXT"]),
        does_not_trigger: |scenario| register_listener_names(scenario, ["PLAINTEXT", "EXTERNAL"]),
        field: "Listeners[1]",
        evidence_frame: None,
        text: "Listener name PLAINTEXT is used twice",
    },
    Pair {
        rule: "unknown_security_protocol",
        triggers: |scenario| register_security_protocol(scenario, 4),
        does_not_trigger: |scenario| register_security_protocol(scenario, 3),
        field: "Listeners[0].SecurityProtocol",
        evidence_frame: None,
        text: "Security protocol 4 does not exist: the controller responds with UNKNOWN_SERVER_ERROR (-1) and resigns",
    },
    Pair {
        rule: "zk_migration",
        triggers: |scenario| send_registration(scenario, &registration(1).with_is_migrating_zk_broker(true)),
        does_not_trigger: |scenario| send_registration(scenario, &registration(1).with_is_migrating_zk_broker(false)),
        field: "IsMigratingZkBroker",
        evidence_frame: None,
        text: "The broker is migrating from ZooKeeper: only a controller in migration accepts it. Others respond with BROKER_ID_NOT_REGISTERED (102); Kafka 4.0 and later never accepts it",
    },
    Pair {
        rule: "rack_missing",
        triggers: |scenario| register_second_rack(scenario, None),
        does_not_trigger: |scenario| register_second_rack(scenario, Some("b")),
        field: "Rack",
        evidence_frame: Some(1),
        text: "No rack, but broker 1 has one: check broker.rack",
    },
    Pair {
        // The rack is not captured.
        rule: "rack_missing",
        triggers: |scenario| register_second_rack(scenario, Some("")),
        does_not_trigger: |scenario| {
            register_broker(scenario, &registration(1).with_rack(Some("a".into())), 7);
            let connection = scenario.connect(HOST_1);
            scenario.truncated_request(connection, REGISTRATION_VERSION, &registration(2), |bytes| {
                bytes_before(bytes, "Rack")
            });
        },
        field: "Rack",
        evidence_frame: Some(1),
        text: "No rack, but broker 1 has one: check broker.rack",
    },
];

fn register_host(scenario: &mut Scenario, client: u64, host: &'static str) {
    let connection = scenario.connect(client);
    scenario.request(
        connection,
        REGISTRATION_VERSION,
        &registration(1).with_listeners(vec![listener("PLAINTEXT", host)]),
    );
}

fn register_hosts(scenario: &mut Scenario, hosts: [&'static str; 2]) {
    send_registration(
        scenario,
        &registration(1).with_listeners(hosts.map(|host| listener(host, host)).to_vec()),
    );
}

fn register_port(scenario: &mut Scenario, port: u16) {
    send_registration(
        scenario,
        &registration(1).with_listeners(vec![listener("PLAINTEXT", "broker-1").with_port(port)]),
    );
}

fn register_listener_names(scenario: &mut Scenario, names: [&'static str; 2]) {
    send_registration(
        scenario,
        &registration(1).with_listeners(names.map(|name| listener(name, "broker-1")).to_vec()),
    );
}

fn register_security_protocol(scenario: &mut Scenario, protocol: i16) {
    let listener = listener("PLAINTEXT", "broker-1").with_security_protocol(protocol);
    send_registration(scenario, &registration(1).with_listeners(vec![listener]));
}

fn register_second_rack(scenario: &mut Scenario, rack: Option<&'static str>) {
    register_broker(scenario, &registration(1).with_rack(Some("a".into())), 7);
    send_registration(scenario, &registration(2).with_rack(rack.map(Into::into)));
}

const SEQUENCE: &[Pair] = &[
    Pair {
        rule: "retry",
        triggers: |scenario| register_twice(scenario, [1, 1], Some(101)),
        does_not_trigger: |scenario| register_twice(scenario, [1, 1], Some(0)),
        field: "",
        evidence_frame: Some(1),
        text: "Broker 1 tries to register again after DUPLICATE_BROKER_REGISTRATION (101)",
    },
    Pair {
        rule: "retry",
        triggers: |scenario| register_twice(scenario, [1, 1], Some(7)),
        does_not_trigger: |scenario| register_twice(scenario, [1, 2], Some(7)),
        field: "",
        evidence_frame: Some(1),
        text: "Broker 1 tries to register again after REQUEST_TIMED_OUT (7)",
    },
    Pair {
        rule: "retry",
        triggers: |scenario| register_twice(scenario, [1, 1], None),
        does_not_trigger: |scenario| register_twice(scenario, [1, 2], None),
        field: "",
        evidence_frame: Some(1),
        text: "Broker 1 tries to register again: nothing from the controller was captured on the last connection",
    },
    Pair {
        rule: "retry",
        triggers: |scenario| {
            retry_on_new_connection(scenario, 1, |scenario, connection| scenario.close(connection, Side::B));
        },
        does_not_trigger: |scenario| {
            retry_on_new_connection(scenario, 2, |scenario, connection| scenario.close(connection, Side::B));
        },
        field: "",
        evidence_frame: Some(3),
        text: "Broker 1 got no response: the server closed the last connection. Compare its security protocol with that of the controller's listener, and see the controller's log",
    },
    Pair {
        rule: "retry",
        triggers: |scenario| {
            retry_on_new_connection(scenario, 1, |scenario, connection| scenario.close(connection, Side::A));
        },
        does_not_trigger: |scenario| {
            retry_on_new_connection(scenario, 2, |scenario, connection| scenario.close(connection, Side::A));
        },
        field: "",
        evidence_frame: Some(3),
        text: "Broker 1 got no response and closed the last connection. See the log of the controller",
    },
    Pair {
        rule: "retry",
        triggers: |scenario| retry_on_new_connection(scenario, 1, |_, _| ()),
        does_not_trigger: |scenario| retry_on_new_connection(scenario, 2, |_, _| ()),
        field: "",
        evidence_frame: Some(3),
        text: "Broker 1 tries to register again: its last attempt has had no response yet",
    },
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
        text: "Two brokers have node.id 1: change one of them",
    },
    Pair {
        rule: "second_process",
        triggers: |scenario| register_around_heartbeat(scenario, &second_process_at("broker-2")),
        does_not_trigger: |scenario| register_second_process(scenario, "broker-2"),
        field: "IncarnationId",
        evidence_frame: Some(1),
        text: "Two brokers have node.id 1, change one: broker-1:9092 and broker-2:9092",
    },
    Pair {
        rule: "amended",
        triggers: |scenario| register_twice(scenario, [1, 1], Some(0)),
        does_not_trigger: |scenario| register_twice(scenario, [1, 2], Some(0)),
        field: "IncarnationId",
        evidence_frame: Some(1),
        text: "Broker 1 updates its registration, without a restart",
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
        text: "Two brokers have node.id 1: change one of them",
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
        text: "Two brokers have node.id 1, change one: broker-1:9092 and broker-2:9092",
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

/// Each of `processes` sends a registration. The first gets the error code `response`, or no response for `None`.
fn register_twice(scenario: &mut Scenario, processes: [u8; 2], response: Option<i16>) {
    let [first, second] = processes.map(|process| registration(1).with_incarnation_id(incarnation(process)));
    let connection = start_registration(scenario, &first);
    match response {
        Some(0) => scenario.respond(connection, &accepted(7)),
        Some(code) => scenario.respond(connection, &rejected(code)),
        None => {}
    }
    scenario.pause(2000);
    scenario.request(connection, REGISTRATION_VERSION, &second);
}

/// Process 1 sends a registration after an ApiVersions exchange. Then `between` acts on that connection, and `process`
/// sends a registration on a new one.
fn retry_on_new_connection(scenario: &mut Scenario, process: u8, between: fn(&mut Scenario, ConnectionHandle)) {
    let connection = exchange_api_versions(scenario, &finalized(&[]));
    scenario.request(connection, REGISTRATION_VERSION, &registration(1));
    scenario.pause(2000);
    between(scenario, connection);
    send_registration(scenario, &registration(1).with_incarnation_id(incarnation(process)));
}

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

/// The registration of a second process with the same broker id and a listener at `host`.
pub fn second_process_at(host: &'static str) -> BrokerRegistrationRequest {
    registration(1)
        .with_incarnation_id(incarnation(2))
        .with_listeners(vec![listener("PLAINTEXT", host)])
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

#[test]
fn after_a_hundred_findings_of_a_message_each_rule_only_gets_its_first() {
    let mut scenario = Scenario::new();
    send_registration(&mut scenario, &registration(1).with_log_dirs(vec![Uuid::nil(); 200]));
    let rules: Vec<&str> = scenario
        .expert_items(scenario.last())
        .iter()
        .map(|item| item.rule.name)
        .collect();
    assert_eq!(rules, [&["reserved_log_dir"; 100][..], &["duplicate_log_dir"]].concat());
}
