//! Tests `kraft_diagnosis::checks::request::coordinator`.

use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use kafka_protocol::messages::{
    BrokerId, CreateTopicsRequest, FindCoordinatorRequest, FindCoordinatorResponse, HeartbeatResponse,
    JoinGroupRequest, JoinGroupResponse,
};
use kafka_protocol::protocol::StrBytes;
use kraft_testing::reports::{problem_rules, report, verbose};
use kraft_testing::scenario::{HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::administration::{connect_admin, create_topics_response};
use kraft_testing::scenes::broker::{discover_broker, orders};
use kraft_testing::scenes::clients::discover_brokers;
use kraft_testing::scenes::group::{
    commit_as_unknown_member, heartbeat_request, join_group, join_request, join_response, text,
};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "too_few_brokers",
        triggers: |scenario| find_unavailable_coordinator(scenario, &[9092]),
        does_not_trigger: |scenario| find_unavailable_coordinator(scenario, &[9092, 9094, 9096]),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Client shop finds no coordinator: __consumer_offsets likely cannot be created on 1 broker. Start the \
            missing brokers. If the cluster is meant to be this small, lower offsets.topic.replication.factor to 1 \
            on the brokers. The topic then keeps that few replicas, which risks data loss",
    },
    Pair {
        rule: "too_few_brokers",
        triggers: |scenario| create_topic_with_too_few_brokers(scenario, "__consumer_offsets"),
        does_not_trigger: |scenario| create_topic_with_too_few_brokers(scenario, "orders"),
        field: "Topics[0].ErrorCode",
        evidence_frame: None,
        text: "Clients get no coordinator: the cluster has too few brokers to create __consumer_offsets. Start the \
            missing brokers. If the cluster is meant to be this small, lower offsets.topic.replication.factor on the \
            brokers. The topic then keeps that few replicas, which risks data loss",
    },
    Pair {
        rule: "commit_by_non_member",
        triggers: |scenario| {
            let connection = scenario.connect(HOST_1);
            commit_as_unknown_member(scenario, connection, "");
        },
        does_not_trigger: |scenario| {
            let connection = join_group(scenario, "a", 0);
            commit_as_unknown_member(scenario, connection, "");
        },
        field: "Topics[0].Partitions[0].ErrorCode",
        evidence_frame: Some(1),
        text: "Client broker cannot commit offsets for group billing: it is not a member, and the group has active \
               members. Stop the members first. A consumer with manually assigned partitions needs its own group id",
    },
    Pair {
        rule: "duplicate_instance_id",
        triggers: |scenario| share_instance_id(scenario, 82),
        does_not_trigger: |scenario| share_instance_id(scenario, 0),
        field: "ErrorCode",
        evidence_frame: Some(3),
        text: "pod-1 and pod-2 have the same group.instance.id in group billing: instance-1. Give each consumer its \
            own group.instance.id. If one has replaced the other, wait until the old one has stopped or timed out",
    },
    Pair {
        rule: "no_common_assignor",
        triggers: |scenario| _ = join_group(scenario, "a", 23),
        does_not_trigger: |scenario| _ = join_group(scenario, "a", 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Consumer worker-2 cannot join group billing: the other members have a different protocol type, or do \
            not support its assignors (range, sticky). Check that only this application uses the group id, and set \
            the same partition.assignment.strategy on all members",
    },
];

#[test]
fn a_broker_that_is_not_listed_may_be_the_coordinator() {
    let is_too_small = |replica: i32, error: i16| {
        let mut scenario = Scenario::new();
        let partition = MetadataResponsePartition::default()
            .with_error_code(error)
            .with_replica_nodes(vec![BrokerId(replica)])
            .with_isr_nodes(vec![BrokerId(replica)]);
        let topic = MetadataResponseTopic::default()
            .with_name(Some(orders()))
            .with_partitions(vec![partition]);
        let connection = discover_broker(&mut scenario, vec![topic]);
        for _ in 0..3 {
            scenario.pause(15_000);
            scenario.request(
                connection,
                3,
                &FindCoordinatorRequest::default().with_key("billing".into()),
            );
            scenario.respond(connection, &FindCoordinatorResponse::default().with_error_code(15));
        }
        problem_rules(&scenario).iter().any(|rule| rule == "too_few_brokers")
    };
    const LISTENER_NOT_FOUND: i16 = 72;
    assert!(is_too_small(1, 0));
    assert!(!is_too_small(2, LISTENER_NOT_FOUND));
}

#[test]
fn a_consumer_whose_joins_are_rejected_does_not_wait_for_a_rebalance() {
    const NOT_COORDINATOR: i16 = 16;
    let mut scenario = Scenario::new();
    let connection = discover_broker(&mut scenario, Vec::new());
    for _ in 0..20 {
        scenario.pause(2000);
        let request = JoinGroupRequest::default().with_group_id(StrBytes::from_static_str("billing").into());
        scenario.request(connection, 5, &request);
        scenario.respond(
            connection,
            &JoinGroupResponse::default().with_error_code(NOT_COORDINATOR),
        );
    }
    let text = verbose(&report(&scenario));
    assert!(
        text.contains("NOT_COORDINATOR") && !text.contains("assigns the partitions"),
        "{text}"
    );
}

fn find_unavailable_coordinator(scenario: &mut Scenario, ports: &[i32]) {
    let connection = discover_brokers(scenario, ports);
    for _ in 0..3 {
        scenario.request(
            connection,
            3,
            &FindCoordinatorRequest::default().with_key("billing".into()),
        );
        scenario.respond(connection, &FindCoordinatorResponse::default().with_error_code(15));
        scenario.pause(15_000);
    }
}

fn create_topic_with_too_few_brokers(scenario: &mut Scenario, topic: &'static str) {
    let connection = connect_admin(scenario);
    let mut response = create_topics_response(38, None);
    response.topics[0].name.0 = topic.into();
    scenario.request(connection, 7, &CreateTopicsRequest::default());
    scenario.respond(connection, &response);
}

/// Two members have the same `group.instance.id`. The older one sends a heartbeat.
fn share_instance_id(scenario: &mut Scenario, error: i16) {
    let instance = Some(text("instance-1"));
    let [old, _] = [(HOST_1, "pod-1", "a"), (HOST_2, "pod-2", "b")].map(|(host, client, member)| {
        scenario.client_id = client;
        let connection = scenario.connect(host);
        scenario.request(connection, 9, &join_request().with_group_instance_id(instance.clone()));
        scenario.respond(connection, &join_response(member, 0).with_members(Vec::new()));
        connection
    });
    scenario.client_id = "pod-1";
    scenario.request(old, 4, &heartbeat_request("a").with_group_instance_id(instance));
    scenario.respond(old, &HeartbeatResponse::default().with_error_code(error));
}
