//! Tests `kraft_diagnosis::checks::request::unexplained`.

use kafka_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::update_features_response::UpdatableFeatureResult;
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, CreateTopicsRequest, EnvelopeRequest, EnvelopeResponse, MetadataRequest,
    MetadataResponse, ResponseHeader, SyncGroupRequest, SyncGroupResponse, TopicName, UnregisterBrokerRequest,
    UnregisterBrokerResponse, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use kraft_testing::consumer::offset_commit;
use kraft_testing::envelopes::{create_topics, encoded, principal};
use kraft_testing::findings::last_finding_text;
use kraft_testing::recordings::report_of_recording;
use kraft_testing::reports::{report, verbose};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::administration::{connect_admin, create_topics_response};
use kraft_testing::scenes::clients::{connect_client, produce};
use kraft_testing::scenes::group::{billing_id, join_group};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "retriable_error",
        triggers: |scenario| produce(scenario, 6, None),
        does_not_trigger: |scenario| produce(scenario, 19, None),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: None,
        text: "Client shop got NOT_LEADER_OR_FOLLOWER (retriable) when it tried to produce to partition orders-0: \
               the broker is not its leader. Compare with the leader in its Metadata responses",
    },
    Pair {
        rule: "request_failed",
        triggers: |scenario| produce(scenario, 45, None),
        does_not_trigger: |scenario| produce(scenario, 46, None),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: None,
        text: "Client shop got OUT_OF_ORDER_SEQUENCE_NUMBER (45) when it tried to produce to partition orders-0: \
               the batch does not have the sequence number that the broker expects. The producer sends it again if \
               it is retrying an earlier batch. Otherwise, see its log",
    },
    Pair {
        rule: "request_failed",
        triggers: |scenario| update_features(scenario, 95),
        does_not_trigger: |scenario| update_features(scenario, 41),
        field: "Results[0].ErrorCode",
        evidence_frame: None,
        text: "Client admin got INVALID_UPDATE_VERSION (95) when it tried to change feature metadata.version: \
               Broker 2 only supports versions 1-19. See the active controller log",
    },
    Pair {
        rule: "request_failed",
        triggers: |scenario| unregister_broker(scenario, 102),
        does_not_trigger: |scenario| unregister_broker(scenario, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Client admin got BROKER_ID_NOT_REGISTERED (102) when it tried to unregister a broker: no broker with \
               this id is registered. Check the id (kafka-cluster.sh list-endpoints)",
    },
    Pair {
        rule: "request_failed",
        triggers: |scenario| {
            alter_topic_config(
                scenario,
                "orders",
                "Invalid value plenty for configuration segment.bytes: Not a number of type INT",
            );
        },
        does_not_trigger: |scenario| alter_topic_config(scenario, "orders", ""),
        field: "Responses[0].ErrorCode",
        evidence_frame: None,
        text: "Client admin got INVALID_CONFIG (40) when it tried to change the configuration of topic orders: \
               Invalid value plenty for configuration segment.bytes: Not a number of type INT. Check its name, \
               its value, and where it may be set",
    },
    Pair {
        rule: "request_failed",
        triggers: |scenario| forward_create_topics(scenario, 38),
        does_not_trigger: |scenario| forward_create_topics(scenario, 29),
        field: "ResponseData..Topics[0].ErrorCode",
        evidence_frame: None,
        text: "Client admin (user alice) got INVALID_REPLICATION_FACTOR (38) when it tried to create topic orders: \
               Replication factor: 3 larger than available brokers: 1. Check that all brokers are running: the \
               factor must be between 1 and their number",
    },
    Pair {
        rule: "expected_error",
        triggers: |scenario| create_topic(scenario, 36),
        does_not_trigger: |scenario| create_topic(scenario, 38),
        field: "Topics[0].ErrorCode",
        evidence_frame: None,
        text: "Client admin got TOPIC_ALREADY_EXISTS (36) when it tried to create topic orders: the topic already \
               exists",
    },
];

#[test]
fn only_a_commit_that_times_out_points_to_the_offsets_topic() {
    let mut scenario = Scenario::new();
    let connection = join_group(&mut scenario, "a", 0);
    let (request, response) = offset_commit("a", 5, 7);
    scenario.request(connection, 8, &request);
    scenario.respond(connection, &response);
    let text = last_finding_text(&scenario, "retriable_error");
    assert!(text.contains("cannot write to __consumer_offsets in time"), "{text}");

    produce(&mut scenario, 7, None);
    let text = last_finding_text(&scenario, "retriable_error");
    assert!(text.ends_with("with acks=all, their followers"), "{text}");
}

#[test]
fn a_failed_sync_is_not_blamed_on_the_members() {
    let mut scenario = Scenario::new();
    let connection = join_group(&mut scenario, "a", 0);
    scenario.request(connection, 3, &SyncGroupRequest::default().with_group_id(billing_id()));
    scenario.respond(connection, &SyncGroupResponse::default().with_error_code(27));
    let text = last_finding_text(&scenario, "retriable_error");
    assert!(text.ends_with("can write to __consumer_offsets"), "{text}");
}

#[test]
fn nobody_is_told_to_create_an_internal_topic() {
    let remedy_for = |name: &'static str| {
        let mut scenario = Scenario::new();
        let connection = connect_client(&mut scenario, "shop");
        let topic = MetadataResponseTopic::default()
            .with_name(Some(TopicName(name.into())))
            .with_error_code(3);
        for _ in 0..6 {
            scenario.pause(5000);
            scenario.request(connection, 9, &MetadataRequest::default());
            scenario.respond(
                connection,
                &MetadataResponse::default().with_topics(vec![topic.clone()]),
            );
        }
        report(&scenario).problems[0].remedy.to_string()
    };
    assert_eq!(remedy_for("__orders"), "Check the name, or create the topic");
    assert_eq!(
        remedy_for("__consumer_offsets"),
        "Brokers create this topic on first use, if there are \
         enough brokers for its replication factor"
    );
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

fn create_topic(scenario: &mut Scenario, error: i16) {
    let connection = connect_admin(scenario);
    scenario.request(connection, 7, &CreateTopicsRequest::default());
    scenario.respond(connection, &create_topics_response(error, None));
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

#[test]
fn a_forwarded_request_may_succeed_through_another_broker() {
    let report = report_of_recording("topic-created-on-retry");
    assert!(report.problems.is_empty(), "{report}");
    assert_eq!(report.resolved[0].rule, "request_failed", "{report}");
    assert!(verbose(&report).contains("-changelog while broker 2 "), "{report}");
}

#[test]
fn a_commit_that_fails_at_its_coordinator_has_a_coordinator() {
    let mut scenario = Scenario::new();
    let connection = join_group(&mut scenario, "a", 0);
    let (request, response) = offset_commit("a", 5, 15);
    scenario.request(connection, 8, &request);
    scenario.pause(5000);
    scenario.respond(connection, &response);
    let text = last_finding_text(&scenario, "retriable_error");
    assert!(text.contains("a request failed at [::]:9093 after 5.0 s"), "{text}");
}
