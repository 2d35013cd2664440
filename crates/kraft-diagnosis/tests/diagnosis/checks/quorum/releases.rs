//! Tests `kraft_diagnosis::checks::quorum::releases`.

use kafka_protocol::messages::ApiVersionsRequest;
use kafka_protocol::protocol::StrBytes;
use kraft_testing::batches::{batch, feature_level, record};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::quorum::{log_fetch_request, log_fetch_response};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[Pair {
    rule: "old_node",
    triggers: |scenario| restart_with_version(scenario, "3.7.1"),
    does_not_trigger: |scenario| restart_with_version(scenario, "3.9.1"),
    field: "",
    evidence_frame: Some(3),
    text: "Node 9 runs Kafka 3.7, but metadata.version 21 (3.9-IV0) is finalized. If its log shows \
        that it cannot read this level, upgrade it",
}];

/// Node 9 reads a finalized feature level from the metadata log, and restarts twice with Kafka `version`.
fn restart_with_version(scenario: &mut Scenario, version: &'static str) {
    let kafka = StrBytes::from_static_str("apache-kafka-java");
    let api_versions = ApiVersionsRequest::default()
        .with_client_software_name(kafka)
        .with_client_software_version(StrBytes::from_static_str(version));
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 3, &api_versions);
    scenario.request(connection, 12, &log_fetch_request(9, 40));
    scenario.respond(
        connection,
        &log_fetch_response(
            0,
            (1, 7),
            41,
            batch(40, 0, &[record(0, &feature_level("metadata.version", 21))]),
        ),
    );
    for _ in 0..2 {
        let connection = scenario.connect(HOST_1);
        scenario.request(connection, 3, &api_versions);
        scenario.request(connection, 12, &log_fetch_request(9, 41));
    }
}
