//! Tests the changes of the cluster in the timeline: from each admin request, and from the metadata log.

use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId, CreateAclsRequest,
    CreateAclsResponse, CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    DeleteAclsRequest, DeleteAclsResponse, DeleteGroupsRequest, DeleteGroupsResponse, GroupId, LeaveGroupRequest,
    LeaveGroupResponse, TopicName,
};
use kafka_protocol::protocol::{Encodable, HeaderVersion, Request};
use kraft_report::{EVENTS_TAP, Importance, Narrowing, Scope};
use kraft_testing::batches::{METADATA_TOPIC, batch, fetch_response, metadata_record, record};
use kraft_testing::consumer::{Consumer, billing, offset_commit, orders};
use kraft_testing::recordings::report_of_recording;
use kraft_testing::reports::{report, run_tap, timeline, verbose};
use kraft_testing::scenario::{CONTROLLER_2, HOST_1, Scenario};
use kraft_testing::scenes::changes::{BROKER, DELETE, SET, TOPIC, alter_config, exchange};
use kraft_testing::scenes::metadata_log::committed_response;
use kraft_testing::scenes::progress::{NOTHING, fetch_as_follower};

const APPEND: i8 = 2;

const TOPIC_ID: [u8; 16] = [7; 16];

#[test]
fn only_the_topics_that_were_created_are_listed() {
    let (request, response) = create_topics(&[("old".into(), 36), ("new".into(), 0)]);
    assert_eq!(
        changes_of(7, &request, &response),
        ["Topic new was created with 3 partitions by admin"]
    );
    assert_eq!(changes_of(7, &request.with_validate_only(true), &response), NOTHING);
}

#[test]
fn added_partitions_reassignments_and_deleted_groups_are_listed() {
    let topic = CreatePartitionsTopic::default().with_name(orders()).with_count(6);
    let result = CreatePartitionsTopicResult::default().with_name(orders());
    let request = CreatePartitionsRequest::default().with_topics(vec![topic]);
    assert_eq!(
        changes_of(
            3,
            &request,
            &CreatePartitionsResponse::default().with_results(vec![result])
        ),
        ["The partition count of topic orders was set to 6 by admin"]
    );

    let mut topic = ReassignableTopic::default().with_name(orders());
    let mut results = ReassignableTopicResponse::default().with_name(orders());
    let target = Some(vec![BrokerId(2), BrokerId(3)]);
    for (index, replicas, error) in [(0, target.clone(), 0), (1, None, 0), (2, target, 39)] {
        let partition = ReassignablePartition::default().with_partition_index(index);
        topic.partitions.push(partition.with_replicas(replicas));
        let result = ReassignablePartitionResponse::default().with_partition_index(index);
        results.partitions.push(result.with_error_code(error));
    }
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
    let response = AlterPartitionReassignmentsResponse::default().with_responses(vec![results]);
    assert_eq!(
        changes_of(0, &request, &response),
        [
            "A reassignment of orders-0 to replicas 2, 3 was started by admin",
            "A reassignment of orders-1 was canceled by admin"
        ]
    );

    let result = DeletableGroupResult::default().with_group_id(billing());
    let response = DeleteGroupsResponse::default().with_results(vec![result]);
    assert_eq!(
        changes_of(2, &DeleteGroupsRequest::default(), &response),
        ["Group billing was deleted by admin"]
    );
}

#[test]
fn acls_are_listed_with_their_own_results() {
    let acl = |principal: &'static str| {
        AclCreation::default()
            .with_resource_type(TOPIC)
            .with_resource_name("ord".into())
            .with_resource_pattern_type(4)
            .with_principal(principal.into())
            .with_host("*".into())
            .with_operation(3)
            .with_permission_type(2)
    };
    let request = CreateAclsRequest::default().with_creations(vec![acl("alice"), acl("User:bob")]);
    let results = [42, 0].map(|error| AclCreationResult::default().with_error_code(error));
    assert_eq!(
        changes_of(3, &request, &CreateAclsResponse::default().with_results(results.into())),
        ["The ACL DENY READ for User:bob on TOPIC prefix ord was created by admin"]
    );

    let matching = DeleteAclsMatchingAcl::default()
        .with_resource_type(3)
        .with_resource_name("billing".into())
        .with_pattern_type(3)
        .with_principal("User:bob".into())
        .with_host("10.0.0.7".into())
        .with_operation(3)
        .with_permission_type(3);
    let result = DeleteAclsFilterResult::default().with_matching_acls(vec![matching]);
    let response = DeleteAclsResponse::default().with_filter_results(vec![result]);
    assert_eq!(
        changes_of(3, &DeleteAclsRequest::default(), &response),
        ["The ACL ALLOW READ for User:bob from 10.0.0.7 on GROUP billing was deleted by admin"]
    );
}

#[test]
fn configs_are_listed_without_secret_values() {
    let mut scenario = Scenario::new();
    alter_config(&mut scenario, TOPIC, "compression.type", SET, "zstd");
    alter_config(&mut scenario, TOPIC, "retention.ms", DELETE, "");
    alter_config(&mut scenario, TOPIC, "cleanup.policy", APPEND, "compact");
    alter_config(&mut scenario, BROKER, "ssl.key.password", SET, "hunter2");
    alter_config(&mut scenario, TOPIC, "registry", SET, "https://bob:hunter2@registry/");
    fetch_log(&mut scenario, 10, &[config_record("my.plugin.setting", "hunter2")]);
    assert_eq!(
        changes(&scenario),
        [
            r#"Config compression.type of topic orders was set to "zstd" by admin"#,
            "Config retention.ms of topic orders was deleted by admin",
            "Config cleanup.policy of topic orders was edited by admin",
            "Config ssl.key.password of all brokers was set to a secret value by admin",
            "Config registry of topic orders was set to a secret value by admin",
            "Config my.plugin.setting of all brokers was set to a secret value",
        ]
    );
}

#[test]
fn a_change_in_the_log_and_in_a_response_is_one_event_with_its_author() {
    let mut scenario = Scenario::new();
    let created = [
        topic_record(),
        partition_record(0),
        partition_record(1),
        partition_record(2),
    ];
    fetch_log(&mut scenario, 10, &created);
    let (request, response) = create_topics(&[("orders".into(), 0)]);
    exchange(&mut scenario, 7, &request, &response);
    fetch_log(&mut scenario, 10, &created);
    fetch_log(&mut scenario, 14, &[partition_record(3), partition_record(4)]);
    assert_eq!(
        changes(&scenario),
        [
            "Topic orders was created with 3 partitions by admin",
            "The partition count of topic orders was set to 5"
        ]
    );
}

#[test]
fn records_from_before_the_capture_are_no_changes() {
    let mut scenario = Scenario::new();
    fetch_log(
        &mut scenario,
        0,
        &[topic_record(), config_record("num.io.threads", "4")],
    );
    assert_eq!(changes(&scenario), NOTHING);
}

#[test]
fn the_leader_changes_of_a_restart_are_counted() {
    let mut scenario = Scenario::new();
    fetch_log(&mut scenario, 0, &[topic_record()]);
    let leaders: Vec<_> = (0..50).map(|index| leader_record(index, 2)).collect();
    fetch_log(&mut scenario, 10, &leaders);
    assert_eq!(
        changes(&scenario),
        [
            "Broker 2 became the leader of orders-0",
            "Broker 2 became the leader of orders-1",
            "Broker 2 became the leader of orders-2, plus 47 other leader changes"
        ]
    );
}

#[test]
fn a_request_with_more_changes_than_are_kept_has_a_lower_bound() {
    let topics: Vec<_> = (0..600).map(|index| (format!("t{index}"), 0)).collect();
    let (request, response) = create_topics(&topics);
    let changes = changes_of(7, &request, &response);
    assert_eq!(
        changes[19..],
        ["Topic t19 was created with 3 partitions by admin, plus at least 480 other topic changes"]
    );
}

#[test]
fn a_cut_timeline_keeps_a_change_before_later_routine_events() {
    let mut scenario = Scenario::new();
    alter_config(&mut scenario, TOPIC, "retention.ms", SET, "1");
    for _ in 0..20 {
        scenario.pause(100_000);
        Consumer::join(&mut scenario, 1);
        let group = GroupId(format!("group-{}", scenario.time_ms()).into());
        let request = LeaveGroupRequest::default()
            .with_group_id(group)
            .with_member_id("b".into());
        exchange(&mut scenario, 0, &request, &LeaveGroupResponse::default());
    }
    let text = verbose(&report(&scenario));
    assert!(text.contains("more events"), "{text}");
    assert!(
        text.contains("Config retention.ms of topic orders was set to 1"),
        "{text}"
    );
}

#[test]
fn a_deletion_is_listed_although_many_topics_are_created_at_the_same_time() {
    let mut scenario = Scenario::new();
    fetch_log(&mut scenario, 0, &[topic_record()]);
    let topics: Vec<_> = (0..30).map(|index| (format!("t{index}"), 0)).collect();
    let (request, response) = create_topics(&topics);
    exchange(&mut scenario, 7, &request, &response);
    fetch_log(&mut scenario, 10, &[metadata_record(9, 0, &[&TOPIC_ID, &[0]])]);
    assert_eq!(changes(&scenario)[20..], ["Topic orders was deleted"]);
}

#[test]
fn each_rotation_of_a_secret_is_listed() {
    let mut scenario = Scenario::new();
    fetch_log(&mut scenario, 10, &[config_record("ssl.key.password", "one")]);
    fetch_log(&mut scenario, 11, &[config_record("ssl.key.password", "two")]);
    assert_eq!(changes(&scenario).len(), 2);
}

#[test]
fn a_commit_without_a_member_is_a_change_unless_its_client_keeps_advancing() {
    let after = |offsets: &[i64]| {
        let mut scenario = Scenario::new();
        scenario.client_id = "admin";
        let connection = scenario.connect(HOST_1);
        for offset in offsets {
            let (request, response) = offset_commit("", *offset, 0);
            scenario.request(connection, 8, &request);
            scenario.respond(connection, &response);
        }
        changes(&scenario)
    };
    assert_eq!(
        after(&[7]),
        ["The offset of group billing in orders-0 was set to 7 by admin"]
    );
    assert_eq!(after(&[7, 9]), NOTHING);
}

#[test]
fn the_timeline_has_the_changes_of_an_admin_client() {
    let report = report_of_recording("admin");
    let events = report.events.iter();
    let changes = events.filter(|event| event.importance == Importance::Administrative);
    let expected = [
        "Topic invoices was created with 2 partitions",
        "Config retention.ms of topic tj was set to 1000",
        "The offset of group g-tj in tj-0 was set to 0",
        "The records of tbig-0 before offset 100 were deleted",
        "Topic tk was deleted",
    ];
    assert_eq!(
        changes.map(|event| event.text.to_string()).collect::<Vec<_>>(),
        expected.map(|change| format!("{change} by cleanup-job on 127.0.0.1"))
    );
    assert!(report.to_string().contains("Seen working: 1 producer."));
}

/// The events of a scenario that are no errors and not about the quorum, with `admin` in place of the client and its host.
fn changes(scenario: &Scenario) -> Vec<String> {
    let mut events = timeline(scenario);
    events.retain(|event| !event.contains(" when it tried to ") && !event.starts_with("Node"));
    let without_host = |event: String| match event.split_once(" by admin on ") {
        Some((change, rest)) => format!(
            "{change} by admin{}",
            rest.trim_start_matches(|it| !matches!(it, ' ' | ','))
        ),
        None => event,
    };
    events.into_iter().map(without_host).collect()
}

fn changes_of<R: Request>(version: i16, request: &R, response: &(impl Encodable + HeaderVersion)) -> Vec<String> {
    let mut scenario = Scenario::new();
    exchange(&mut scenario, version, request, response);
    changes(&scenario)
}

/// A request to create topics with 3 partitions, and a response with the error code of each.
fn create_topics(topics: &[(String, i16)]) -> (CreateTopicsRequest, CreateTopicsResponse) {
    let mut request = CreateTopicsRequest::default();
    let mut response = CreateTopicsResponse::default();
    for (name, error) in topics {
        let name = TopicName(name.clone().into());
        let topic = CreatableTopic::default().with_name(name.clone()).with_num_partitions(3);
        request.topics.push(topic);
        let result = CreatableTopicResult::default().with_name(name).with_error_code(*error);
        response.topics.push(result);
    }
    (request, response)
}

/// Lets a node fetch one batch of the metadata log, and then its commit. The capture begins at offset 10.
fn fetch_log(scenario: &mut Scenario, offset: i64, values: &[Vec<u8>]) {
    let records: Vec<_> = (0..).zip(values).map(|(delta, value)| record(delta, value)).collect();
    let mut response = fetch_response(METADATA_TOPIC, batch(offset, 0, &records));
    response.responses[0].partitions[0].high_watermark = offset.max(10);
    fetch_as_follower(scenario, CONTROLLER_2, offset, &response);
    let end = offset + values.len() as i64;
    fetch_as_follower(
        scenario,
        CONTROLLER_2,
        end,
        &committed_response(end.max(10), Vec::new()),
    );
}

fn compact(text: &str) -> Vec<u8> {
    [&[text.len() as u8 + 1], text.as_bytes()].concat()
}

/// The TopicRecord v0 of `orders`.
fn topic_record() -> Vec<u8> {
    metadata_record(2, 0, &[&compact("orders"), &TOPIC_ID, &[0]])
}

/// A PartitionRecord v0 of `orders`, with empty lists of brokers.
fn partition_record(index: i32) -> Vec<u8> {
    metadata_record(3, 0, &[&index.to_be_bytes(), &TOPIC_ID, &[1; 4], &[0; 12], &[0]])
}

/// A ConfigRecord v0 for all brokers.
fn config_record(name: &str, value: &str) -> Vec<u8> {
    metadata_record(
        4,
        0,
        &[&[BROKER as u8], &compact(""), &compact(name), &compact(value), &[0]],
    )
}

/// A PartitionChangeRecord v0 of `orders` with a new leader.
fn leader_record(index: i32, leader: u8) -> Vec<u8> {
    metadata_record(5, 0, &[&index.to_be_bytes(), &TOPIC_ID, &[1, 1, 4, 0, 0, 0, leader]])
}

#[test]
fn a_narrowed_timeline_has_the_folded_changes_of_its_topic_and_no_others() {
    let topics: Vec<_> = (0..30).map(|index| (format!("t{index}"), 0)).collect();
    let (request, response) = create_topics(&topics);
    let mut scenario = Scenario::new();
    exchange(&mut scenario, 7, &request, &response);
    for topic in ["t0", "t19", "t25"] {
        let narrowing = Narrowing {
            topics: vec![topic.into()],
            ..Narrowing::default()
        };
        let scope = Scope::new(&narrowing, scenario.analysis.state()).expect("the topic exists");
        let report = run_tap(&scenario, EVENTS_TAP, |_| true).report_on(&scope, &scenario.analysis, None);
        let [event] = &report.events[..] else {
            panic!("{:?}", report.events)
        };
        assert!(
            event.text.starts_with(&format!("Topic {topic} was created")) && !event.text.contains("plus"),
            "{event:?}"
        );
    }
}
