//! Tests `kraft_diagnosis::checks::broker::request`.

use kraft_net::Side;
use kraft_testing::edit::bytes_before;
use kraft_testing::findings::finding_texts;
use kraft_testing::scenario::{ConnectionHandle, HOST_1, Scenario};
use kraft_testing::scenes::broker::{
    REGISTRATION_VERSION, exchange_api_versions, exchange_registration, register_broker, register_twice,
    send_registration, send_registration_after_api_versions,
};
use kraft_testing::scenes::messages::{accepted, directory, feature, finalized, incarnation, registration, rejected};
use uuid::Uuid;

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "no_log_dirs",
        triggers: |scenario| send_registration(scenario, &registration(1).with_log_dirs(vec![])),
        does_not_trigger: |scenario| send_registration(scenario, &registration(1)),
        field: "LogDirs",
        evidence_frame: None,
        text: "No log directories. Check the broker's log for failed directories. From metadata.version 3.7-IV2 on, \
            controllers reject this with INVALID_REGISTRATION (119)",
    },
    Pair {
        rule: "no_log_dirs",
        triggers: |scenario| register_in_version(scenario, 1, 17),
        does_not_trigger: |scenario| register_in_version(scenario, 1, 16),
        field: "",
        evidence_frame: Some(2),
        text: "The broker is too old: metadata.version 17 (3.7-IV2) requires log directories, which registration v1 \
            cannot list. Upgrade it. The controller will likely reject the registration with INVALID_REGISTRATION \
            (119)",
    },
    Pair {
        rule: "no_log_dirs",
        triggers: |scenario| register_in_version(scenario, 0, 17),
        does_not_trigger: |scenario| register_in_version(scenario, 2, 17),
        field: "",
        evidence_frame: Some(2),
        text: "The broker is too old: metadata.version 17 (3.7-IV2) requires log directories, which registration v0 \
            cannot list. Upgrade it. The controller will likely reject the registration with INVALID_REGISTRATION \
            (119)",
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
        text: "Directory id AAAAAAAAAAAAAAAAAAAAYw is reserved. Check directory.id in meta.properties. From \
            metadata.version 3.7-IV2 on, controllers reject this with INVALID_REGISTRATION (119)",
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
        text: "Directory id AAAAAAAAAACAAAAAAAAAAA is reserved. Check directory.id in meta.properties. From \
            metadata.version 3.7-IV2 on, controllers reject this with INVALID_REGISTRATION (119)",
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
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ is listed twice. Was it copied with its meta.properties? From \
            metadata.version 3.7-IV2 on, controllers reject this with INVALID_REGISTRATION (119)",
    },
    Pair {
        rule: "foreign_log_dir",
        triggers: |scenario| register_copied_directory(scenario, 2, 0),
        does_not_trigger: |scenario| register_copied_directory(scenario, 2, 104),
        field: "LogDirs[1]",
        evidence_frame: Some(1),
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ belongs to broker 1. Was it copied with its meta.properties? The \
            controller will likely reject the registration with INVALID_REGISTRATION (119)",
    },
    Pair {
        rule: "foreign_log_dir",
        triggers: |scenario| register_copied_directory(scenario, 2, 0),
        does_not_trigger: |scenario| register_copied_directory(scenario, 1, 0),
        field: "LogDirs[1]",
        evidence_frame: Some(1),
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ belongs to broker 1. Was it copied with its meta.properties? The \
            controller will likely reject the registration with INVALID_REGISTRATION (119)",
    },
    Pair {
        rule: "many_log_dirs",
        triggers: |scenario| register_two_directories(scenario, 16),
        does_not_trigger: |scenario| register_two_directories(scenario, 17),
        field: "LogDirs",
        evidence_frame: Some(2),
        text: "Several log directories need metadata.version 3.7-IV2 (17), but the finalized level is 16 (3.7-IV1)",
    },
    Pair {
        rule: "level_not_supported",
        triggers: |scenario| register_feature_with_finalized(scenario, ("kraft.version", 0, 1), ("kraft.version", 2)),
        does_not_trigger: |scenario| {
            register_feature_with_finalized(scenario, ("kraft.version", 0, 1), ("kraft.version", 1));
        },
        field: "Features[1]",
        evidence_frame: Some(2),
        text: "The broker supports kraft.version 0-1, but the finalized level is 2. Upgrade this broker. The \
            controller will likely reject the registration with UNSUPPORTED_VERSION (35)",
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
        text: "The broker supports metadata.version 1-25, but the finalized level is 26 (4.1-IV0). Upgrade this \
            broker. The controller will likely reject the registration with UNSUPPORTED_VERSION (35)",
    },
    Pair {
        rule: "level_not_supported",
        triggers: |scenario| register_feature_with_finalized(scenario, ("kraft.version", 0, 1), ("group.version", 1)),
        does_not_trigger: |scenario| {
            register_feature_with_finalized(scenario, ("kraft.version", 0, 1), ("group.version", 0));
        },
        field: "Features",
        evidence_frame: Some(2),
        text: "The broker does not support group.version, but level 1 is finalized. Upgrade this broker. The \
            controller will likely reject the registration with UNSUPPORTED_VERSION (35)",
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
        text: "The broker does not support group.version, but level 1 is finalized. It lacks 2 finalized features in \
               total. Upgrade this broker. The controller will likely reject the registration with UNSUPPORTED_VERSION (35)",
    },
    Pair {
        rule: "level_not_supported",
        triggers: |scenario| register_feature_with_finalized(scenario, ("group.version", 2, 3), ("group.version", 1)),
        does_not_trigger: |scenario| {
            register_feature_with_finalized(scenario, ("group.version", 2, 3), ("group.version", 2));
        },
        field: "Features[1]",
        evidence_frame: Some(2),
        text: "The broker supports group.version 2-3, but the finalized level is 1. Go back to an older Kafka \
               release on this broker. Alternatively, raise the level with kafka-features.sh upgrade, which usually \
               cannot be undone. The controller will likely reject the registration with UNSUPPORTED_VERSION (35)",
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
        text: "The broker does not support group.version, but level 1 is finalized. Upgrade this broker. The \
            controller will likely reject the registration with UNSUPPORTED_VERSION (35)",
    },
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
        text: "Cluster id is not 22 characters of URL-safe base64, as Kafka's tools generate it. It must match the controller's exactly",
    },
    Pair {
        rule: "nonstandard_cluster_id",
        triggers: |scenario| send_registration(scenario, &registration(1).with_cluster_id("".into())),
        does_not_trigger: |scenario| send_registration(scenario, &registration(1)),
        field: "ClusterId",
        evidence_frame: None,
        text: "Cluster id is empty. It must match the controller's exactly",
    },
    Pair {
        rule: "zk_migration",
        triggers: |scenario| send_registration(scenario, &registration(1).with_is_migrating_zk_broker(true)),
        does_not_trigger: |scenario| send_registration(scenario, &registration(1).with_is_migrating_zk_broker(false)),
        field: "IsMigratingZkBroker",
        evidence_frame: None,
        text: "The broker is migrating from ZooKeeper: only a controller in migration accepts it. Other controllers respond with BROKER_ID_NOT_REGISTERED (102); Kafka 4.0 and later never accepts it",
    },
    Pair {
        rule: "rack_missing",
        triggers: |scenario| register_second_rack(scenario, None),
        does_not_trigger: |scenario| register_second_rack(scenario, Some("b")),
        field: "Rack",
        evidence_frame: Some(1),
        text: "No rack, but broker 1 has one. Check broker.rack",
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
        text: "No rack, but broker 1 has one. Check broker.rack",
    },
    Pair {
        rule: "retry",
        triggers: |scenario| register_twice(scenario, [1, 1], Some(101)),
        does_not_trigger: |scenario| register_twice(scenario, [1, 1], Some(0)),
        field: "",
        evidence_frame: Some(1),
        text: "Broker 1 retries its registration after DUPLICATE_BROKER_REGISTRATION (101)",
    },
    Pair {
        rule: "retry",
        triggers: |scenario| register_twice(scenario, [1, 1], Some(7)),
        does_not_trigger: |scenario| register_twice(scenario, [1, 2], Some(7)),
        field: "",
        evidence_frame: Some(1),
        text: "Broker 1 retries its registration after REQUEST_TIMED_OUT (7)",
    },
    Pair {
        rule: "retry",
        triggers: |scenario| register_twice(scenario, [1, 1], None),
        does_not_trigger: |scenario| register_twice(scenario, [1, 2], None),
        field: "",
        evidence_frame: Some(1),
        text: "Broker 1 retries its registration: nothing from the controller was captured on the last connection",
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
        text: "Broker 1 got no response: the server closed the last connection. Compare its security protocol with the controller listener's, and see the controller's log",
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
        text: "Broker 1 got no response and closed the last connection. See the controller log",
    },
    Pair {
        rule: "retry",
        triggers: |scenario| retry_on_new_connection(scenario, 1, |_, _| ()),
        does_not_trigger: |scenario| retry_on_new_connection(scenario, 2, |_, _| ()),
        field: "",
        evidence_frame: Some(3),
        text: "Broker 1 retries its registration: its last attempt has had no response yet",
    },
    Pair {
        rule: "amended",
        triggers: |scenario| register_twice(scenario, [1, 1], Some(0)),
        does_not_trigger: |scenario| register_twice(scenario, [1, 2], Some(0)),
        field: "IncarnationId",
        evidence_frame: Some(1),
        text: "Broker 1 updates its registration, without a restart",
    },
];

#[test]
fn features_that_were_not_captured_are_not_called_missing() {
    let mut scenario = Scenario::new();
    let connection = exchange_api_versions(&mut scenario, &finalized(&[("kraft.version", 1)]));
    scenario.truncated_request(connection, REGISTRATION_VERSION, &registration(1), |bytes| {
        bytes_before(bytes, "Features[1].Name")
    });
    assert_eq!(finding_texts(&scenario, "level_not_supported"), [""; 0]);
}

#[test]
fn a_directory_that_its_broker_no_longer_registers_is_free() {
    let mut scenario = Scenario::new();
    register_broker(
        &mut scenario,
        &registration(1).with_log_dirs([1, 2].map(directory).to_vec()),
        7,
    );
    register_broker(
        &mut scenario,
        &registration(1)
            .with_incarnation_id(incarnation(2))
            .with_log_dirs(vec![directory(1)]),
        8,
    );
    send_registration(&mut scenario, &registration(2).with_log_dirs(vec![directory(2)]));
    assert_eq!(finding_texts(&scenario, "foreign_log_dir"), [""; 0]);
}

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

fn register_second_rack(scenario: &mut Scenario, rack: Option<&'static str>) {
    register_broker(scenario, &registration(1).with_rack(Some("a".into())), 7);
    send_registration(scenario, &registration(2).with_rack(rack.map(Into::into)));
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
