//! Test cases for the rules about admin requests.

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

/// The test cases of this file, grouped by subject.
pub const PAIRS: &[&[Pair]] = &[CHANGES];

const CHANGES: &[Pair] = &[
    Pair {
        rule: "too_few_brokers",
        triggers: |scenario| create_topic_with_too_few_brokers(scenario, "__consumer_offsets"),
        does_not_trigger: |scenario| create_topic_with_too_few_brokers(scenario, "orders"),
        field: "Topics[0].ErrorCode",
        evidence_frame: None,
        text: "Clients get no coordinator: the cluster has too few brokers to create __consumer_offsets. Lower \
               offsets.topic.replication.factor on the brokers, or start those that are missing",
    },
    Pair {
        rule: "request_failed",
        triggers: |scenario| update_features(scenario, 95),
        does_not_trigger: |scenario| update_features(scenario, 41),
        field: "Results[0].ErrorCode",
        evidence_frame: None,
        text: "Client admin cannot change feature metadata.version: Broker 2 only supports versions 1-19. The error is \
               INVALID_UPDATE_VERSION (95). Upgrade or unregister the nodes that lack it",
    },
    Pair {
        rule: "request_failed",
        triggers: |scenario| unregister_broker(scenario, 102),
        does_not_trigger: |scenario| unregister_broker(scenario, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Client admin cannot unregister a broker: no broker with this id is registered. The error is \
               BROKER_ID_NOT_REGISTERED (102). Check the id (kafka-cluster.sh list-endpoints)",
    },
    Pair {
        // The value is not shown, because it may be a password.
        rule: "request_failed",
        triggers: |scenario| {
            alter_topic_config(
                scenario,
                "orders",
                "Invalid value hunter2 for configuration segment.bytes: Not a number of type INT",
            );
        },
        does_not_trigger: |scenario| alter_topic_config(scenario, "orders", ""),
        field: "Responses[0].ErrorCode",
        evidence_frame: None,
        text: "Client admin cannot change the configuration of topic orders: segment.bytes: Not a number of type INT. The error is INVALID_CONFIG (40). Check its name and its value",
    },
    Pair {
        rule: "request_failed",
        triggers: |scenario| forward_create_topics(scenario, 38),
        does_not_trigger: |scenario| forward_create_topics(scenario, 29),
        field: "ResponseData..Topics[0].ErrorCode",
        evidence_frame: None,
        text: "User alice cannot create topic orders: Replication factor: 3 larger than available brokers: 1. The error is \
               INVALID_REPLICATION_FACTOR (38). Use from 1 to the number of running brokers",
    },
    Pair {
        rule: "expected_error",
        triggers: |scenario| create_topic(scenario, 36),
        does_not_trigger: |scenario| create_topic(scenario, 38),
        field: "Topics[0].ErrorCode",
        evidence_frame: None,
        text: "Client admin cannot create topic orders: the topic exists already. The error is TOPIC_ALREADY_EXISTS (36)",
    },
];

fn connect_admin(scenario: &mut Scenario) -> ConnectionHandle {
    scenario.client_id = "admin";
    scenario.connect(HOST_1)
}

fn update_features(scenario: &mut Scenario, error: i16) {
    let connection = connect_admin(scenario);
    scenario.request(connection, 1, &UpdateFeaturesRequest::default());
    let result = UpdatableFeatureResult::default()
        .with_feature("metadata.version".into())
        .with_error_code(error);
    let result = result.with_error_message(Some("Broker 2 only supports versions 1-19.".into()));
    scenario.respond(
        connection,
        &UpdateFeaturesResponse::default().with_results(vec![result]),
    );
}

fn unregister_broker(scenario: &mut Scenario, error: i16) {
    let connection = connect_admin(scenario);
    scenario.request(connection, 0, &UnregisterBrokerRequest::default());
    scenario.respond(connection, &UnregisterBrokerResponse::default().with_error_code(error));
}

/// Alters the configuration of `topic`. The change succeeds if the error `message` is empty.
fn alter_topic_config(scenario: &mut Scenario, topic: &'static str, message: &'static str) {
    let connection = connect_admin(scenario);
    scenario.request(connection, 1, &AlterConfigsRequest::default());
    let resource = AlterConfigsResourceResponse::default()
        .with_resource_type(2)
        .with_resource_name(topic.into());
    let resource = resource.with_error_code(if message.is_empty() { 0 } else { 40 });
    let resource = resource.with_error_message(Some(message.into()));
    scenario.respond(
        connection,
        &AlterConfigsResponse::default().with_responses(vec![resource]),
    );
}

fn create_topics_response(error: i16, message: Option<&'static str>) -> CreateTopicsResponse {
    let topic = CreatableTopicResult::default().with_name(kafka_protocol::messages::TopicName("orders".into()));
    let topic = topic.with_error_code(error).with_error_message(message.map(Into::into));
    CreateTopicsResponse::default().with_topics(vec![topic])
}

fn create_topic(scenario: &mut Scenario, error: i16) {
    let connection = connect_admin(scenario);
    scenario.request(connection, 7, &CreateTopicsRequest::default());
    scenario.respond(connection, &create_topics_response(error, None));
}

fn create_topic_with_too_few_brokers(scenario: &mut Scenario, topic: &'static str) {
    let connection = connect_admin(scenario);
    let mut response = create_topics_response(38, None);
    response.topics[0].name.0 = topic.into();
    scenario.request(connection, 7, &CreateTopicsRequest::default());
    scenario.respond(connection, &response);
}

/// A broker forwards a CreateTopics request of user alice to the controller.
fn forward_create_topics(scenario: &mut Scenario, error: i16) {
    let connection = scenario.connect(HOST_1);
    let request = EnvelopeRequest::default().with_request_data(create_topics().into());
    scenario.request(connection, 0, &request.with_request_principal(Some(principal("alice"))));
    let response = create_topics_response(error, Some("Replication factor: 3 larger than available brokers: 1."));
    let inner = [
        encoded(&ResponseHeader::default().with_correlation_id(9), 1),
        encoded(&response, 7),
    ]
    .concat();
    scenario.respond(
        connection,
        &EnvelopeResponse::default().with_response_data(Some(inner.into())),
    );
}
