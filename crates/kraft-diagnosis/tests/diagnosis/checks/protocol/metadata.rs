//! Tests `kraft_diagnosis::checks::protocol::metadata`.

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse, TopicName};
use kraft_testing::consumer::Consumer;
use kraft_testing::reports::report;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::progress::{NOTHING, TOPIC_ID, report_isr, reported_rules};

fn by_name(name: &'static str) -> MetadataRequestTopic {
    MetadataRequestTopic::default().with_name(Some(TopicName(name.into())))
}

fn listing(names: &[&'static str]) -> MetadataResponse {
    let topic = |name: &&'static str| MetadataResponseTopic::default().with_name(Some(TopicName((*name).into())));
    MetadataResponse::default().with_topics(names.iter().map(topic).collect())
}

fn exchange(topics: Vec<MetadataRequestTopic>, response: &MetadataResponse) -> Scenario {
    let mut scenario = Scenario::new();
    scenario.client_id = "worker";
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 13, &MetadataRequest::default().with_topics(Some(topics)));
    scenario.respond(connection, response);
    scenario
}

#[test]
fn a_response_must_have_each_requested_topic() {
    let requested = || vec![by_name("events"), by_name("orders"), by_name("events")];
    let lacking = exchange(requested(), &listing(&["events", "other"]));
    assert_eq!(reported_rules(&lacking), ["inconsistent_metadata"]);
    let report = report(&lacking);
    let text = &report.problems[0].text;
    assert!(text.contains("lacks the requested topic orders"), "{report}");

    let complete = exchange(requested(), &listing(&["orders", "other", "events"]));
    assert_eq!(reported_rules(&complete), NOTHING);
}

#[test]
fn kafka_ignores_the_names_in_a_request_with_topic_ids() {
    let by_id = MetadataRequestTopic::default().with_name(None).with_topic_id(TOPIC_ID);
    let rules = |names| {
        let requested = vec![by_id.clone(), by_name("events"), by_id.clone()];
        reported_rules(&exchange(requested, &listing(names)))
    };
    assert_eq!(rules(&["orders"]), NOTHING);
    assert_eq!(rules(&[]), ["inconsistent_metadata"]);
}

#[test]
fn a_response_that_fails_as_a_whole_needs_no_topics() {
    const REBOOTSTRAP_REQUIRED: i16 = 129;
    let response = listing(&[]).with_error_code(REBOOTSTRAP_REQUIRED);
    let rules = reported_rules(&exchange(vec![by_name("orders")], &response));
    assert!(!rules.concat().contains("inconsistent_metadata"), "{rules:?}");
}

#[test]
fn a_missing_topic_is_over_once_the_client_uses_it() {
    let mut scenario = exchange(vec![by_name("orders")], &listing(&[]));
    report_isr(&mut scenario, 1, &[1, 2, 3]);
    assert_eq!(reported_rules(&scenario), ["inconsistent_metadata"]);
    Consumer::join(&mut scenario, 1).consume(0..3);
    let report = report(&scenario);
    assert!(report.problems.is_empty(), "{report}");
}
