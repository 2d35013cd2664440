//! Test cases for the rules about clients of brokers.

use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::BatchIndexAndErrorMessage;
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::share_acknowledge_response::{PartitionData, ShareAcknowledgeTopicResponse};
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerId, CreateTopicsRequest, CreateTopicsResponse,
    FindCoordinatorRequest, FindCoordinatorResponse, InitProducerIdRequest, InitProducerIdResponse, MetadataRequest,
    MetadataResponse, ProduceRequest, ProduceResponse, SaslHandshakeRequest, SaslHandshakeResponse, TopicName,
    TransactionalId,
};
use kafka_protocol::messages::{
    DeleteGroupsRequest, DeleteGroupsResponse, FetchRequest, HeartbeatRequest, ListOffsetsRequest,
    ShareAcknowledgeRequest, ShareAcknowledgeResponse,
};

use super::connections::connect_to_kafka_4;
use super::pair::Pair;
use crate::report::tables::{problem_rules, timeline};
use crate::support::batches::fetch_response;
use crate::support::batches::{batch, record};
use crate::support::consumer::billing;
use crate::support::scenario::{ConnectionHandle, HOST_1, Scenario};

/// The test cases of this file, grouped by subject.
pub const PAIRS: &[&[Pair]] = &[AUTHORIZATION, TOPICS, DISCOVERY, RECORDS, PRODUCERS, CONSUMERS];

const AUTHORIZATION: &[Pair] = &[
    Pair {
        rule: "access_denied",
        triggers: |scenario| look_up_topic(scenario, 29),
        does_not_trigger: |scenario| look_up_topic(scenario, 5),
        field: "Topics[0].ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized for DESCRIBE on topic orders. Check the ACLs of this resource (kafka-acls.sh --list): one must allow this, and none deny it",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| produce(scenario, 29, None),
        does_not_trigger: |scenario| produce(scenario, 0, None),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized for WRITE on topic orders. Check the ACLs of this resource (kafka-acls.sh --list): one must allow this, and none deny it",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| find_coordinator(scenario, 30),
        does_not_trigger: |scenario| find_coordinator(scenario, 15),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized for READ on group billing. Check the ACLs of this resource (kafka-acls.sh --list): one must allow this, and none deny it",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| init_producer_id(scenario, "shop", None, 31),
        does_not_trigger: |scenario| init_producer_id(scenario, "shop", None, 14),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized for WRITE on its topic. Add an ACL (kafka-acls.sh --add). Kafka says CLUSTER_AUTHORIZATION_FAILED, but \
               no cluster ACL is needed",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| init_producer_id(scenario, "shop", Some("pay-1"), 53),
        does_not_trigger: |scenario| init_producer_id(scenario, "shop", Some("pay-1"), 51),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized for WRITE on transactional.id pay-1. Check the ACLs of this resource (kafka-acls.sh --list): one must allow this, and none deny it",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| delete_group(scenario, 30),
        does_not_trigger: |scenario| delete_group(scenario, 68),
        field: "Results[0].ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized for DELETE on group billing. Check the ACLs of this resource (kafka-acls.sh --list): one must allow this, and none deny it",
    },
    Pair {
        rule: "sasl_not_used",
        triggers: |scenario| sasl_handshake(scenario, 34),
        does_not_trigger: |scenario| sasl_handshake(scenario, 33),
        field: "ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 does not use SASL, but a client tries to authenticate. Check security.protocol of the client: this listener needs \
               PLAINTEXT or SSL",
    },
    Pair {
        rule: "access_denied",
        triggers: |scenario| create_topic(scenario, 31),
        does_not_trigger: |scenario| create_topic(scenario, 36),
        field: "Topics[0].ErrorCode",
        evidence_frame: None,
        text: "Client shop is not authorized to send CreateTopics requests. Add an ACL on the cluster resource",
    },
];

const TOPICS: &[Pair] = &[
    Pair {
        rule: "topic_missing",
        triggers: |scenario| look_up_missing_topic(scenario, 20),
        does_not_trigger: |scenario| look_up_missing_topic(scenario, 19),
        field: "Topics[0].ErrorCode",
        evidence_frame: Some(4),
        text: "Topic orders does not exist, but shop keeps requesting it. Check the name, or create the topic",
    },
    Pair {
        rule: "no_partition_leader",
        triggers: |scenario| look_up_leaderless_topic(scenario, 5),
        does_not_trigger: |scenario| look_up_leaderless_topic(scenario, 4),
        field: "Topics[0].ErrorCode",
        evidence_frame: Some(4),
        text: "Topic orders has partitions without a leader: clients cannot produce to or consume from them. The brokers with their data are likely \
               down: start them again",
    },
    Pair {
        rule: "retriable_error",
        triggers: |scenario| produce(scenario, 6, None),
        does_not_trigger: |scenario| produce(scenario, 19, None),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: None,
        text: "Client shop cannot produce to partition orders-0: the broker is not its leader. The error is \
               NOT_LEADER_OR_FOLLOWER (retriable). Compare with the leader in its Metadata responses",
    },
    Pair {
        rule: "advertised_name",
        triggers: |scenario| bootstrap_producer(scenario, false),
        does_not_trigger: |scenario| bootstrap_producer(scenario, true),
        field: "",
        evidence_frame: None,
        text: "shop does not connect to kafka-1.internal:9092, which broker 1 advertises. Check that it can resolve this name, and advertised.listeners of the brokers",
    },
    Pair {
        rule: "advertised_name",
        triggers: |scenario| bootstrap_with_nxdomain(scenario, false),
        does_not_trigger: |scenario| bootstrap_with_nxdomain(scenario, true),
        field: "",
        evidence_frame: None,
        text: "shop does not connect to kafka-1.internal:9092, which broker 1 advertises. DNS cannot resolve this name: \
               check advertised.listeners of the brokers",
    },
];

const DISCOVERY: &[Pair] = &[
    Pair {
        rule: "advertised_name",
        triggers: |scenario| poll_metadata(scenario, 1000),
        does_not_trigger: |scenario| poll_metadata(scenario, 5000),
        field: "",
        evidence_frame: None,
        text: "shop does not connect to kafka-1.internal:9092, which broker 1 advertises. Check that it can resolve this name, and advertised.listeners of the brokers",
    },
    Pair {
        rule: "brokers_share_address",
        triggers: |scenario| _ = discover_brokers(scenario, &[9092, 9092]),
        does_not_trigger: |scenario| _ = discover_brokers(scenario, &[9092, 9094]),
        field: "",
        evidence_frame: None,
        text: "Brokers 1, 2 advertise the same address, localhost:9092. Each needs its own in advertised.listeners, unless a proxy there knows \
               the leaders",
    },
    Pair {
        rule: "wrong_broker",
        triggers: |scenario| produce_to_non_leader(scenario, &[9092, 9092], 100),
        does_not_trigger: |scenario| produce_to_non_leader(scenario, &[9092, 9094], 100),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: None,
        text: "Brokers 1, 2 advertise the same address, localhost:9092. So requests reach the wrong one, and get NOT_LEADER_OR_FOLLOWER (6). \
               Give each broker its own in advertised.listeners",
    },
    Pair {
        rule: "too_few_brokers",
        triggers: |scenario| find_unavailable_coordinator(scenario, &[9092]),
        does_not_trigger: |scenario| find_unavailable_coordinator(scenario, &[9092, 9094, 9096]),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Client shop finds no coordinator: __consumer_offsets likely cannot be created on 1 broker. Set offsets.topic.replication.factor \
               to 1 on the brokers, or start those that are missing",
    },
];

const RECORDS: &[Pair] = &[
    Pair {
        rule: "records_rejected",
        triggers: |scenario| produce_beside_larger_batch(scenario, 10),
        does_not_trigger: |scenario| produce_beside_larger_batch(scenario, 7),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(3),
        text: "A batch from shop is too large for topic orders. Raise max.message.bytes of the topic, or send smaller \
               batches (batch.size, compression.type)",
    },
    Pair {
        rule: "records_rejected",
        triggers: |scenario| produce(scenario, 10, None),
        does_not_trigger: |scenario| produce(scenario, 7, None),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(3),
        text: "A batch of 20000 bytes from shop is too large for topic orders. Raise max.message.bytes of the topic, or send smaller \
               batches (batch.size, compression.type)",
    },
    Pair {
        rule: "records_rejected",
        triggers: |scenario| produce(scenario, 87, Some("Compacted topic cannot accept message without key")),
        does_not_trigger: |scenario| produce(scenario, 0, None),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(3),
        text: "Records of shop for topic orders are rejected: INVALID_RECORD (87). The broker says: Compacted topic cannot accept \
               message without key",
    },
    Pair {
        rule: "not_enough_replicas",
        triggers: |scenario| produce(scenario, 19, None),
        does_not_trigger: |scenario| produce(scenario, 5, None),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(3),
        text: "shop cannot produce to orders-0: it has too few in-sync replicas (ISR). Start the brokers that are down. If none is, min.insync.replicas may exceed the replication factor. Lowering it risks data loss",
    },
    Pair {
        rule: "request_failed",
        triggers: |scenario| produce(scenario, 45, None),
        does_not_trigger: |scenario| produce(scenario, 46, None),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: None,
        text: "Client shop cannot produce to partition orders-0: earlier batches of this producer are missing. The error is \
               OUT_OF_ORDER_SEQUENCE_NUMBER (45). See the producer log for earlier batches that have failed",
    },
];

const PRODUCERS: &[Pair] = &[
    Pair {
        rule: "quota_exceeded",
        triggers: |scenario| produce_throttled(scenario, 800),
        does_not_trigger: |scenario| produce_throttled(scenario, 0),
        field: "ThrottleTimeMs",
        evidence_frame: None,
        text: "shop exceeds its quota (producer_byte_rate or request_percentage) and is throttled. Raise the quota (kafka-configs.sh), or reduce the load. The first throttle time was 800 ms",
    },
    Pair {
        rule: "producer_fenced",
        triggers: |scenario| produce_after_init_by(scenario, &["shop", "shop-b"], 47),
        does_not_trigger: |scenario| produce_after_init_by(scenario, &["shop", "shop-b"], 51),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(8),
        text: "Producer shop was fenced: shop-b uses transactional.id pay-1, too. Give each instance of the application a \
               transactional.id of its own",
    },
    Pair {
        rule: "producer_fenced",
        triggers: |scenario| produce_after_init_by(scenario, &["shop", "shop"], 90),
        does_not_trigger: |scenario| produce_after_init_by(scenario, &["shop", "shop"], 0),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(8),
        text: "Producer shop was fenced: its transaction pay-1 likely took too long. Commit sooner, or raise transaction.timeout.ms",
    },
    Pair {
        rule: "producer_fenced",
        triggers: |scenario| produce_around_second_init(scenario, 90),
        does_not_trigger: |scenario| produce_around_second_init(scenario, 0),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(12),
        text: "Producer shop was fenced: another instance uses transactional.id pay-1, too. Give each instance of the application \
               a transactional.id of its own",
    },
    Pair {
        rule: "producer_fenced",
        triggers: |scenario| produce_after_init_by(scenario, &["shop"], 47),
        does_not_trigger: |scenario| produce_after_init_by(scenario, &[], 47),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(4),
        text: "Producer shop was fenced: its transaction pay-1 likely took too long. Commit sooner, or raise transaction.timeout.ms",
    },
    Pair {
        // The fenced producer was initialized before the capture.
        rule: "producer_fenced",
        triggers: |scenario| produce_after_init_by(scenario, &["shop-b"], 47),
        does_not_trigger: |scenario| produce_after_init_by(scenario, &["shop-b"], 0),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(4),
        text: "Producer shop was fenced: shop-b uses transactional.id pay-1, too. Give each instance of the application a \
               transactional.id of its own",
    },
    Pair {
        rule: "producer_fenced",
        triggers: |scenario| fence_after_init_of(scenario, &[Some("pay-1"), None, Some("mail-1")]),
        does_not_trigger: |scenario| fence_after_init_of(scenario, &[Some("mail-1")]),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(8),
        text: "Producer shop was fenced: its transaction pay-1 likely took too long. Commit sooner, or raise transaction.timeout.ms",
    },
];

const CONSUMERS: &[Pair] = &[
    Pair {
        rule: "offset_out_of_range",
        triggers: |scenario| fetch_out_of_range(scenario, "worker-1"),
        does_not_trigger: |scenario| fetch_out_of_range(scenario, "broker-1-fetcher-0"),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: Some(3),
        text: "Records of topic orders were likely deleted before worker-1 consumed them: its offset is out of range. Raise retention.ms of \
               the topic, or consume sooner. auto.offset.reset decides where the consumer resumes",
    },
    Pair {
        rule: "lock_expired",
        triggers: |scenario| share_acknowledge(scenario, 121),
        does_not_trigger: |scenario| share_acknowledge(scenario, 6),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: Some(3),
        text: "worker-1 acknowledges records of its topic too late: their lock has likely expired. Process records faster, or raise \
               share.record.lock.duration.ms of the group. The records are delivered again",
    },
    Pair {
        rule: "no_common_version",
        triggers: |scenario| run_old_consumer(scenario, false),
        does_not_trigger: |scenario| run_old_consumer(scenario, true),
        field: "",
        evidence_frame: Some(2),
        text: "worker-1 is likely too old for [::]:9093: it never fetches records. Upgrade its Kafka library: it sends Kafka 0.10 requests, and Kafka 4 accepts Fetch v4 and higher",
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
fn a_batch_that_is_accepted_in_the_end_leaves_no_problem() {
    let mut scenario = Scenario::new();
    for error in [10, 19, 19, 19] {
        produce(&mut scenario, error, None);
        scenario.pause(10_000);
    }
    assert_eq!(problem_rules(&scenario), ["records_rejected", "not_enough_replicas"]);
    produce(&mut scenario, 0, None);
    assert_eq!(problem_rules(&scenario), [""; 0]);
}

#[test]
fn the_timeline_shows_how_long_a_moved_partition_was_unavailable() {
    let mut scenario = Scenario::new();
    for error in [6, 6, 0, 0] {
        produce(&mut scenario, error, None);
        scenario.pause(60);
    }
    assert_eq!(
        timeline(&scenario)[1..],
        ["shop can use partition orders-0, 120 ms after the first error"]
    );
}

fn fetch_out_of_range(scenario: &mut Scenario, client: &'static str) {
    let connection = connect_client(scenario, client);
    let mut response = fetch_response("orders", Vec::new());
    response.responses[0].partitions[0].error_code = 1;
    scenario.request(connection, 12, &FetchRequest::default());
    scenario.respond(connection, &response);
}

fn share_acknowledge(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "worker-1");
    let topic =
        ShareAcknowledgeTopicResponse::default().with_partitions(vec![PartitionData::default().with_error_code(error)]);
    scenario.request(connection, 1, &ShareAcknowledgeRequest::default());
    scenario.respond(
        connection,
        &ShareAcknowledgeResponse::default().with_responses(vec![topic]),
    );
}

/// A Kafka 0.10 consumer lists its offsets, optionally fetches on another connection, and sends a heartbeat.
fn run_old_consumer(scenario: &mut Scenario, fetches: bool) {
    scenario.client_id = "worker-1";
    let [coordinator, leader, other] = [(); 3].map(|()| connect_to_kafka_4(scenario));
    scenario.request(leader, 1, &ListOffsetsRequest::default());
    if fetches {
        scenario.request(other, 4, &FetchRequest::default());
    }
    scenario.pause(5000);
    scenario.request(coordinator, 0, &HeartbeatRequest::default());
}

#[test]
fn a_consumer_may_have_fetched_in_a_request_that_was_not_captured() {
    let mut scenario = Scenario::new();
    scenario.client_id = "worker-1";
    let [coordinator, leader] = [(); 2].map(|()| connect_to_kafka_4(&mut scenario));
    scenario.request(leader, 1, &ListOffsetsRequest::default());
    scenario.lose_request(leader);
    scenario.pause(5000);
    scenario.request(coordinator, 0, &HeartbeatRequest::default());
    assert!(!problem_rules(&scenario).iter().any(|rule| *rule == "no_common_version"));
}

/// Connects a client and exchanges ApiVersions (two frames).
fn connect_client(scenario: &mut Scenario, client: &'static str) -> ConnectionHandle {
    scenario.client_id = client;
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 2, &ApiVersionsRequest::default());
    scenario.respond(connection, &ApiVersionsResponse::default());
    connection
}

fn orders() -> TopicName {
    TopicName("orders".into())
}

/// Requests the metadata of topic `orders`, and responds with `error` for it (two frames).
fn exchange_metadata(scenario: &mut Scenario, connection: ConnectionHandle, error: i16) {
    let topic = MetadataRequestTopic::default().with_name(Some(orders()));
    scenario.request(
        connection,
        9,
        &MetadataRequest::default().with_topics(Some(vec![topic])),
    );
    let topic = MetadataResponseTopic::default()
        .with_name(Some(orders()))
        .with_error_code(error);
    let broker = MetadataResponseBroker::default()
        .with_node_id(BrokerId(1))
        .with_port(9092);
    let broker = broker.with_host("kafka-1.internal".into());
    scenario.respond(
        connection,
        &MetadataResponse::default()
            .with_topics(vec![topic])
            .with_brokers(vec![broker]),
    );
}

fn look_up_topic(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "shop");
    exchange_metadata(scenario, connection, error);
}

/// Looks up a missing topic twice, `seconds` apart.
fn look_up_missing_topic(scenario: &mut Scenario, seconds: i64) {
    let connection = connect_client(scenario, "shop");
    exchange_metadata(scenario, connection, 3);
    scenario.pause(seconds * 1000);
    exchange_metadata(scenario, connection, 3);
}

/// Like [`bootstrap_producer`], after DNS has returned NXDOMAIN for the broker's name.
fn bootstrap_with_nxdomain(scenario: &mut Scenario, connects: bool) {
    look_up_topic(scenario, 0);
    scenario
        .analysis
        .state
        .endpoints
        .advertised
        .record_nxdomain(b"kafka-1.internal");
    bootstrap_producer(scenario, connects);
}

/// Looks up a topic without a leader twice, `seconds` apart.
fn look_up_leaderless_topic(scenario: &mut Scenario, seconds: i64) {
    let connection = connect_client(scenario, "shop");
    exchange_metadata(scenario, connection, 5);
    scenario.pause(seconds * 1000);
    exchange_metadata(scenario, connection, 5);
}

/// A producer requests metadata repeatedly. If `connects`, it also produces on a second connection.
fn bootstrap_producer(scenario: &mut Scenario, connects: bool) {
    let connection = connect_client(scenario, "shop");
    if connects {
        let other = connect_client(scenario, "shop");
        scenario.request(other, 9, &ProduceRequest::default().with_acks(1));
    }
    scenario.request(connection, 4, &InitProducerIdRequest::default());
    scenario.respond(connection, &InitProducerIdResponse::default());
    for _ in 0..3 {
        exchange_metadata(scenario, connection, 0);
        scenario.pause(2000);
    }
}

/// A client requests the metadata of a topic seven times, and does nothing else.
fn poll_metadata(scenario: &mut Scenario, pause_ms: i64) {
    let connection = connect_client(scenario, "shop");
    for _ in 0..7 {
        exchange_metadata(scenario, connection, 0);
        scenario.pause(pause_ms);
    }
}

/// A client gets metadata that lists brokers at these ports on localhost.
fn discover_brokers(scenario: &mut Scenario, ports: &[i32]) -> ConnectionHandle {
    let connection = connect_client(scenario, "shop");
    let broker = |(id, port): (i32, &i32)| {
        MetadataResponseBroker::default()
            .with_node_id(BrokerId(id))
            .with_host("localhost".into())
            .with_port(*port)
    };
    scenario.request(connection, 9, &MetadataRequest::default());
    scenario.respond(
        connection,
        &MetadataResponse::default().with_brokers((1..).zip(ports).map(broker).collect()),
    );
    connection
}

fn produce_to_non_leader(scenario: &mut Scenario, ports: &[i32], pause_ms: i64) {
    let connection = discover_brokers(scenario, ports);
    for _ in 0..3 {
        exchange_produce(scenario, connection, 6, None, 0);
        scenario.pause(pause_ms);
    }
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

fn find_coordinator(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "shop");
    scenario.request(
        connection,
        3,
        &FindCoordinatorRequest::default().with_key("billing".into()),
    );
    scenario.respond(connection, &FindCoordinatorResponse::default().with_error_code(error));
}

fn sasl_handshake(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "shop");
    scenario.request(
        connection,
        1,
        &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()),
    );
    scenario.respond(connection, &SaslHandshakeResponse::default().with_error_code(error));
}

fn create_topic(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "shop");
    scenario.request(connection, 5, &CreateTopicsRequest::default());
    let topic = CreatableTopicResult::default()
        .with_name(orders())
        .with_error_code(error);
    scenario.respond(connection, &CreateTopicsResponse::default().with_topics(vec![topic]));
}

fn delete_group(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "shop");
    let result = DeletableGroupResult::default()
        .with_group_id(billing())
        .with_error_code(error);
    scenario.request(
        connection,
        2,
        &DeleteGroupsRequest::default().with_groups_names(vec![billing()]),
    );
    scenario.respond(connection, &DeleteGroupsResponse::default().with_results(vec![result]));
}

fn init_producer_id(scenario: &mut Scenario, client: &'static str, transaction: Option<&'static str>, error: i16) {
    let connection = connect_client(scenario, client);
    let transaction = transaction.map(|id| TransactionalId(id.into()));
    scenario.request(
        connection,
        4,
        &InitProducerIdRequest::default().with_transactional_id(transaction),
    );
    scenario.respond(connection, &InitProducerIdResponse::default().with_error_code(error));
}

/// A request with a batch of 20,000 bytes for partition `orders-0`.
fn produce_request() -> ProduceRequest {
    let records = batch(0, 0, &[record(0, &[0; 19_928])]);
    let batch = PartitionProduceData::default().with_records(Some(records.into()));
    let topic = TopicProduceData::default()
        .with_name(orders())
        .with_partition_data(vec![batch]);
    ProduceRequest::default().with_acks(1).with_topic_data(vec![topic])
}

/// A response with `error` for partition `orders-0`, and `message` for its first record.
fn produce_response(error: i16, message: Option<&'static str>) -> ProduceResponse {
    let partition = PartitionProduceResponse::default().with_error_code(error);
    let record_error =
        message.map(|text| BatchIndexAndErrorMessage::default().with_batch_index_error_message(Some(text.into())));
    let partition = partition.with_error_message(message.map(|_| "One or more records have been rejected".into()));
    let partition = partition.with_record_errors(record_error.into_iter().collect());
    let topic = TopicProduceResponse::default()
        .with_name(orders())
        .with_partition_responses(vec![partition]);
    ProduceResponse::default().with_responses(vec![topic])
}

fn exchange_produce(
    scenario: &mut Scenario,
    connection: ConnectionHandle,
    error: i16,
    message: Option<&'static str>,
    throttle_ms: i32,
) {
    let response = produce_response(error, message).with_throttle_time_ms(throttle_ms);
    scenario.request(connection, 9, &produce_request());
    scenario.respond(connection, &response);
}

/// Produces with the transactional id `pay-1`, and responds with `error`.
fn produce_in_transaction(scenario: &mut Scenario, connection: ConnectionHandle, error: i16) {
    let request = produce_request().with_transactional_id(Some(TransactionalId("pay-1".into())));
    scenario.request(connection, 9, &request);
    scenario.respond(connection, &produce_response(error, None));
}

/// Produces a small batch to `orders`, which gets `error`, in the same request as a large batch for another topic.
fn produce_beside_larger_batch(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "shop");
    let mut request = produce_request();
    let mut small = request.topic_data[0].clone();
    small.partition_data[0].records = Some(batch(0, 0, &[record(0, b"text")]).into());
    request.topic_data[0].name = TopicName("images".into());
    request.topic_data.push(small);
    scenario.request(connection, 9, &request);
    scenario.respond(connection, &produce_response(error, None));
}

fn produce(scenario: &mut Scenario, error: i16, message: Option<&'static str>) {
    let connection = connect_client(scenario, "shop");
    exchange_produce(scenario, connection, error, message, 0);
}

fn produce_throttled(scenario: &mut Scenario, throttle_ms: i32) {
    let connection = connect_client(scenario, "shop");
    exchange_produce(scenario, connection, 0, None, throttle_ms);
}

/// `shop` produces, a second instance initializes the same transactional id, and the first one then gets `error`.
fn produce_around_second_init(scenario: &mut Scenario, error: i16) {
    init_producer_id(scenario, "shop", Some("pay-1"), 0);
    let connection = connect_client(scenario, "shop");
    produce_in_transaction(scenario, connection, 0);
    init_producer_id(scenario, "shop", Some("pay-1"), 0);
    produce_in_transaction(scenario, connection, error);
}

/// Each of `clients` initializes the same transactional id in turn. Then `shop` produces and gets `error`.
fn produce_after_init_by(scenario: &mut Scenario, clients: &[&'static str], error: i16) {
    for client in clients {
        init_producer_id(scenario, client, Some("pay-1"), 0);
    }
    let connection = connect_client(scenario, "shop");
    produce_in_transaction(scenario, connection, error);
}

/// Producers with the client id `shop` initialize these transactional ids. Then that of `pay-1` is fenced.
fn fence_after_init_of(scenario: &mut Scenario, ids: &[Option<&'static str>]) {
    let connection = connect_client(scenario, "shop");
    produce_in_transaction(scenario, connection, 0);
    for id in ids {
        init_producer_id(scenario, "shop", *id, 0);
    }
    produce_in_transaction(scenario, connection, 47);
}
