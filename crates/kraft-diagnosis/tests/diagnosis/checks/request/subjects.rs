//! Tests that a rejected request is only resolved by the success of the same thing, and that each mistake has its own entry.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use kraft_testing::files::in_repository;
use kraft_testing::recordings::{alarms, only_alarm};
use kraft_testing::reports::report;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::changes::{TOPIC, exchange};

const INVALID_CONFIG: i16 = 40;
const INVALID_REQUEST: i16 = 42;
const INVALID_UPDATE_VERSION: i16 = 95;

/// Whether a rejection has ended after the steps, which take a second each.
fn is_resolved<T>(steps: impl IntoIterator<Item = T>, take_step: impl Fn(&mut Scenario, T)) -> bool {
    let mut scenario = Scenario::new();
    for step in steps {
        take_step(&mut scenario, step);
        scenario.pause(1000);
    }
    let report = report(&scenario);
    let is_open = !report.problems.is_empty();
    assert_eq!(
        is_open,
        report.warnings.is_empty() && report.resolved.is_empty(),
        "{report}"
    );
    !is_open
}

fn alter(scenario: &mut Scenario, (config, is_validation, error): (&'static str, bool, i16)) {
    let config = AlterableConfig::default().with_name(config.into());
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name("orders".into())
        .with_configs(vec![config.with_value(Some("1".into()))]);
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![resource])
        .with_validate_only(is_validation);
    let result = AlterConfigsResourceResponse::default()
        .with_resource_type(TOPIC)
        .with_resource_name("orders".into())
        .with_error_code(error);
    let response = IncrementalAlterConfigsResponse::default().with_responses(vec![result]);
    exchange(scenario, 1, &request, &response);
}

#[test]
fn a_rejected_config_is_only_resolved_when_that_config_is_changed() {
    let rejected = ("retention.ms", false, INVALID_CONFIG);
    assert!(is_resolved([rejected, ("retention.ms", false, 0)], alter));
    assert!(!is_resolved([rejected, ("segment.ms", false, 0)], alter));
    assert!(!is_resolved([rejected, ("retention.ms", true, 0)], alter));
    assert!(is_resolved(
        [("retention.ms", true, INVALID_CONFIG), ("retention.ms", false, 0)],
        alter
    ));

    let recorded =
        kraft_capture::report(in_repository("tests/captures/rejected-config.pcap.gz")).expect("it is a capture");
    assert!(only_alarm(&recorded).text.contains("retention.ms"), "{recorded}");
}

#[test]
fn a_rejected_acl_is_only_resolved_by_the_same_acl() {
    let create = |scenario: &mut Scenario, (topic, error): (&'static str, i16)| {
        let acl = AclCreation::default()
            .with_resource_type(TOPIC)
            .with_resource_name(topic.into())
            .with_principal("User:ann".into());
        let request = CreateAclsRequest::default().with_creations(vec![acl]);
        let response =
            CreateAclsResponse::default().with_results(vec![AclCreationResult::default().with_error_code(error)]);
        exchange(scenario, 2, &request, &response);
    };
    assert!(is_resolved([("orders", INVALID_REQUEST), ("orders", 0)], create));
    assert!(!is_resolved([("orders", INVALID_REQUEST), ("payments", 0)], create));
}

#[test]
fn a_rejected_feature_level_is_resolved_when_any_client_sets_that_level() {
    let update = |scenario: &mut Scenario, (client, level, error): (&'static str, i16, i16)| {
        let feature = FeatureUpdateKey::default()
            .with_feature("metadata.version".into())
            .with_max_version_level(level);
        scenario.client_id = client;
        let connection = scenario.connect(HOST_1);
        scenario.request(
            connection,
            2,
            &UpdateFeaturesRequest::default().with_feature_updates(vec![feature]),
        );
        scenario.respond(connection, &UpdateFeaturesResponse::default().with_error_code(error));
    };
    let rejected = ("tool-1", 27, INVALID_UPDATE_VERSION);
    assert!(is_resolved([rejected, ("tool-1", 27, 0)], update));
    assert!(is_resolved([rejected, ("tool-2", 27, 0)], update));
    assert!(!is_resolved([rejected, ("tool-1", 26, 0)], update));
}

#[test]
fn the_different_mistakes_of_two_clients_are_two_entries() {
    let report = kraft_capture::report(in_repository("tests/captures/two-reasons.pcap.gz")).expect("it is a capture");
    for config in ["segment.bytes", "retention.hours"] {
        assert_eq!(
            alarms(&report).filter(|entry| entry.text.contains(config)).count(),
            1,
            "{report}"
        );
    }
}
