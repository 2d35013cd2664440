//! Tests `kraft_diagnosis::checks::request::topics`.

use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::{
    CreateTopicsRequest, CreateTopicsResponse, MetadataRequest, MetadataResponse, TopicName,
};
use kraft_testing::recordings::{only_alarm, report_of_case, report_of_recording};
use kraft_testing::reports::problem_rules;
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::clients::{connect_client, exchange_metadata};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "topic_missing",
        triggers: |scenario| look_up_missing_topic(scenario, 20),
        does_not_trigger: |scenario| look_up_missing_topic(scenario, 19),
        field: "Topics[0].ErrorCode",
        evidence_frame: Some(4),
        text: "Topic orders does not exist, but shop requests it. Check the name, or create the topic",
    },
    Pair {
        rule: "no_partition_leader",
        triggers: |scenario| look_up_leaderless_topic(scenario, 5),
        does_not_trigger: |scenario| look_up_leaderless_topic(scenario, 4),
        field: "Topics[0].ErrorCode",
        evidence_frame: Some(4),
        text: "Topic orders has partitions without a leader: clients cannot produce to or consume from them. Check \
            whether the brokers with their replicas are down (kafka-topics.sh --describe), and start those",
    },
];

#[test]
fn a_topic_is_missing_until_that_topic_is_found() {
    let mut scenario = Scenario::new();
    look_up_missing_topic(&mut scenario, 20);
    let connection = connect_client(&mut scenario, "shop");
    scenario.request(connection, 9, &MetadataRequest::default());
    scenario.respond(connection, &MetadataResponse::default());
    assert_eq!(problem_rules(&scenario), ["topic_missing"]);
    let connection = connect_client(&mut scenario, "admin");
    exchange_metadata(&mut scenario, connection, 0);
    assert_eq!(
        problem_rules(&scenario),
        ["retriable_error"],
        "the topic exists, but shop has not got it yet"
    );
    let connection = connect_client(&mut scenario, "shop");
    exchange_metadata(&mut scenario, connection, 0);
    assert!(problem_rules(&scenario).is_empty());
}

#[test]
fn a_rejected_creation_is_not_hidden_under_the_missing_topic() {
    const INVALID_REPLICATION_FACTOR: i16 = 38;
    for creator in ["admin", "shop"] {
        let mut scenario = Scenario::new();
        let connection = connect_client(&mut scenario, creator);
        let topic = CreatableTopicResult::default()
            .with_name(TopicName("orders".into()))
            .with_error_code(INVALID_REPLICATION_FACTOR);
        scenario.request(connection, 7, &CreateTopicsRequest::default());
        scenario.respond(connection, &CreateTopicsResponse::default().with_topics(vec![topic]));
        look_up_missing_topic(&mut scenario, 20);
        assert_eq!(
            problem_rules(&scenario),
            ["topic_missing", "request_failed"],
            "{creator}"
        );
    }
}

#[test]
fn a_topic_name_with_a_trailing_space_is_quoted() {
    let text = only_alarm(&report_of_recording("invalid-topic")).text.to_string();
    assert!(text.contains(r#"topic "events-ios ":"#), "{text}");
}

#[test]
fn an_offset_fetch_without_an_error_does_not_show_that_a_topic_exists() {
    let events = report_of_case("symptom-empty-assignment").events;
    let has_event = |words| events.iter().any(|event| event.text.contains(words));
    assert!(has_event("when it tried to use topic jobs"), "{events:?}");
    assert!(!has_event("can use topic jobs"), "{events:?}");
}

/// Looks up a missing topic twice, `seconds` apart.
fn look_up_missing_topic(scenario: &mut Scenario, seconds: i64) {
    let connection = connect_client(scenario, "shop");
    exchange_metadata(scenario, connection, 3);
    scenario.pause(seconds * 1000);
    exchange_metadata(scenario, connection, 3);
}

/// Looks up a topic without a leader twice, `seconds` apart.
fn look_up_leaderless_topic(scenario: &mut Scenario, seconds: i64) {
    let connection = connect_client(scenario, "shop");
    exchange_metadata(scenario, connection, 5);
    scenario.pause(seconds * 1000);
    exchange_metadata(scenario, connection, 5);
}
