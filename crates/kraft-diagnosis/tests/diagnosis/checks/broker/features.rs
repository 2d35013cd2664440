//! Tests `kraft_diagnosis::checks::broker::features`.

use kraft_testing::edit::bytes_before;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::broker::{REGISTRATION_VERSION, send_registration};
use kraft_testing::scenes::messages::{feature, registration};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "feature_range_inverted",
        triggers: |scenario| register_feature(scenario, ("kraft.version", 1, 0)),
        does_not_trigger: |scenario| register_feature(scenario, ("kraft.version", 1, 1)),
        field: "Features[1]",
        evidence_frame: None,
        text: "kraft.version 1-0 has its minimum above its maximum, so no level is supported. Controllers reject \
            this with UNSUPPORTED_VERSION (35)",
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
        text: "metadata.version is missing: the controller assumes 1-1 (Kafka 3.x) or rejects the registration (4.x). \
               Is this broker on Kafka 3.2 or older?",
    },
    Pair {
        // The rest of the list is not captured.
        rule: "no_metadata_version",
        triggers: |scenario| send_registration(scenario, &registration(1).with_features(vec![])),
        does_not_trigger: |scenario| send_truncated_registration(scenario, "Features[0].Name"),
        field: "Features",
        evidence_frame: None,
        text: "metadata.version is missing: the controller assumes 1-1 (Kafka 3.x) or rejects the registration (4.x). \
               Is this broker on Kafka 3.2 or older?",
    },
];

/// Registers a broker that supports metadata.version 1-25 and one other feature.
fn register_feature(scenario: &mut Scenario, (name, min, max): (&'static str, i16, i16)) {
    let features = vec![feature("metadata.version", 1, 25), feature(name, min, max)];
    send_registration(scenario, &registration(1).with_features(features));
}

/// Sends a registration that is only captured up to the field at `path`.
fn send_truncated_registration(scenario: &mut Scenario, path: &str) {
    let connection = scenario.connect(HOST_1);
    scenario.truncated_request(connection, REGISTRATION_VERSION, &registration(1), |bytes| {
        bytes_before(bytes, path)
    });
}
