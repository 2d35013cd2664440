//! Test cases for the rules about requests of administrators.

use kafka_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::update_features_response::UpdatableFeatureResult;
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, CreateTopicsRequest, CreateTopicsResponse, EnvelopeRequest,
    EnvelopeResponse, ResponseHeader, UnregisterBrokerRequest, UnregisterBrokerResponse, UpdateFeaturesRequest,
    UpdateFeaturesResponse,
};

use super::pair::Pair;
use crate::decoder::nested::{create_topics, encoded, principal};
use crate::support::scenario::{ConnectionHandle, HOST_1, Scenario};

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[CHANGES];

const CHANGES: &[Pair] = &[
    Pair {
        rule: "too_few_brokers",
        triggers: |scenario| lacks_brokers(scenario, "__consumer_offsets"),
        does_not_trigger: |scenario| lacks_brokers(scenario, "orders"),
        field: "Topics[0].ErrorCode",
        evidence_frame: None,
        text: "Clients get no coordinator: the cluster has too few brokers to create __consumer_offsets. Lower \
               offsets.topic.replication.factor on the brokers, or start those that are missing",
    },
    Pair {
        rule: "request_failed",
        triggers: |scenario| upgrades(scenario, 95),
        does_not_trigger: |scenario| upgrades(scenario, 41),
        field: "Results[0].ErrorCode",
        evidence_frame: None,
        text: "Client admin cannot change feature metadata.version: Broker 2 only supports versions 1-19. The error is \
               INVALID_UPDATE_VERSION (95). Upgrade or unregister the nodes that lack it",
    },
    Pair {
        rule: "request_failed",
        triggers: |scenario| unregisters(scenario, 102),
        does_not_trigger: |scenario| unregisters(scenario, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Client admin cannot unregister a broker: no broker with this id is registered. The error is \
               BROKER_ID_NOT_REGISTERED (102). Check the id (kafka-cluster.sh list-endpoints)",
    },
    Pair {
        // The value is not shown, because it may be a password.
        rule: "request_failed",
        triggers: |scenario| {
            configures(
                scenario,
                "orders",
                "Invalid value hunter2 for configuration segment.bytes: Not a number of type INT",
            )
        },
        does_not_trigger: |scenario| configures(scenario, "orders", ""),
        field: "Responses[0].ErrorCode",
        evidence_frame: None,
        text: "Client admin cannot change the configuration of topic orders: segment.bytes: Not a number of type INT. The error is INVALID_CONFIG (40). Check its name and its value",
    },
    Pair {
        rule: "request_failed",
        triggers: |scenario| forwards(scenario, 38),
        does_not_trigger: |scenario| forwards(scenario, 29),
        field: "ResponseData..Topics[0].ErrorCode",
        evidence_frame: None,
        text: "User alice cannot create topic orders: Replication factor: 3 larger than available brokers: 1. The error is \
               INVALID_REPLICATION_FACTOR (38). Use from 1 to the number of running brokers",
    },
    Pair {
        rule: "expected_error",
        triggers: |scenario| creates(scenario, 36),
        does_not_trigger: |scenario| creates(scenario, 38),
        field: "Topics[0].ErrorCode",
        evidence_frame: None,
        text: "Client admin cannot create topic orders: the topic exists already. The error is TOPIC_ALREADY_EXISTS (36)",
    },
];

fn connects(scenario: &mut Scenario) -> ConnectionHandle {
    scenario.client_id = "admin";
    scenario.connect(HOST_1)
}

fn upgrades(scenario: &mut Scenario, error: i16) {
    let line = connects(scenario);
    scenario.request(line, 1, &UpdateFeaturesRequest::default());
    let result = UpdatableFeatureResult::default()
        .with_feature("metadata.version".into())
        .with_error_code(error);
    let result = result.with_error_message(Some("Broker 2 only supports versions 1-19.".into()));
    scenario.respond(line, &UpdateFeaturesResponse::default().with_results(vec![result]));
}

fn unregisters(scenario: &mut Scenario, error: i16) {
    let line = connects(scenario);
    scenario.request(line, 0, &UnregisterBrokerRequest::default());
    scenario.respond(line, &UnregisterBrokerResponse::default().with_error_code(error));
}

/// Without a message, the change succeeds.
fn configures(scenario: &mut Scenario, topic: &'static str, message: &'static str) {
    let line = connects(scenario);
    scenario.request(line, 1, &AlterConfigsRequest::default());
    let resource = AlterConfigsResourceResponse::default()
        .with_resource_type(2)
        .with_resource_name(topic.into());
    let resource = resource.with_error_code(if message.is_empty() { 0 } else { 40 });
    let resource = resource.with_error_message(Some(message.into()));
    scenario.respond(line, &AlterConfigsResponse::default().with_responses(vec![resource]));
}

fn created(error: i16, message: Option<&'static str>) -> CreateTopicsResponse {
    let topic = CreatableTopicResult::default().with_name(kafka_protocol::messages::TopicName("orders".into()));
    let topic = topic.with_error_code(error).with_error_message(message.map(Into::into));
    CreateTopicsResponse::default().with_topics(vec![topic])
}

fn creates(scenario: &mut Scenario, error: i16) {
    let line = connects(scenario);
    scenario.request(line, 7, &CreateTopicsRequest::default());
    scenario.respond(line, &created(error, None));
}

fn lacks_brokers(scenario: &mut Scenario, topic: &'static str) {
    let line = connects(scenario);
    let mut response = created(38, None);
    response.topics[0].name.0 = topic.into();
    scenario.request(line, 7, &CreateTopicsRequest::default());
    scenario.respond(line, &response);
}

/// A broker forwards what alice wants.
fn forwards(scenario: &mut Scenario, error: i16) {
    let line = scenario.connect(HOST_1);
    let request = EnvelopeRequest::default().with_request_data(create_topics().into());
    scenario.request(line, 0, &request.with_request_principal(Some(principal("alice"))));
    let response = created(error, Some("Replication factor: 3 larger than available brokers: 1."));
    let inner = [
        encoded(&ResponseHeader::default().with_correlation_id(9), 1),
        encoded(&response, 7),
    ]
    .concat();
    scenario.respond(
        line,
        &EnvelopeResponse::default().with_response_data(Some(inner.into())),
    );
}
