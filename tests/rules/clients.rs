//! Test cases for the rules about clients of brokers.

use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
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
    FetchRequest, HeartbeatRequest, ListOffsetsRequest, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
};

use super::connections::greets;
use super::pair::Pair;
use crate::report::tables::{story, troubles};
use crate::support::batches::fetched;
use crate::support::talk::{HOST_1, Line, Talk};

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[RIGHTS, TOPICS, FINDING, RECORDS, PRODUCERS, CONSUMERS];

const RIGHTS: &[Pair] = &[
    Pair {
        rule: "access_denied",
        said: |talk| finds(talk, 29),
        unsaid: |talk| finds(talk, 5),
        at: "Topics[0].ErrorCode",
        by: None,
        says: "Client shop is not authorized for DESCRIBE on topic orders. Add an ACL (kafka-acls.sh --add): READ to consume, WRITE to produce",
    },
    Pair {
        rule: "access_denied",
        said: |talk| produces(talk, 29, None),
        unsaid: |talk| produces(talk, 0, None),
        at: "Responses[0].PartitionResponses[0].ErrorCode",
        by: None,
        says: "Client shop is not authorized for WRITE on topic orders. Add an ACL (kafka-acls.sh --add): READ to consume, WRITE to produce",
    },
    Pair {
        rule: "access_denied",
        said: |talk| joins(talk, 30),
        unsaid: |talk| joins(talk, 15),
        at: "ErrorCode",
        by: None,
        says: "Client shop is not authorized for READ on group billing. Add an ACL (kafka-acls.sh --add): READ to consume, WRITE to produce",
    },
    Pair {
        rule: "access_denied",
        said: |talk| begins(talk, "shop", None, 31),
        unsaid: |talk| begins(talk, "shop", None, 14),
        at: "ErrorCode",
        by: None,
        says: "Client shop is not authorized for WRITE on its topic. Add an ACL (kafka-acls.sh --add). Kafka says CLUSTER_AUTHORIZATION_FAILED, but \
               no cluster ACL is needed",
    },
    Pair {
        rule: "access_denied",
        said: |talk| begins(talk, "shop", Some("pay-1"), 53),
        unsaid: |talk| begins(talk, "shop", Some("pay-1"), 51),
        at: "ErrorCode",
        by: None,
        says: "Client shop is not authorized for WRITE on transactional.id pay-1. Add an ACL (kafka-acls.sh --add): READ to consume, WRITE to produce",
    },
    Pair {
        rule: "sasl_not_used",
        said: |talk| logs_in(talk, 34),
        unsaid: |talk| logs_in(talk, 33),
        at: "ErrorCode",
        by: None,
        says: "[::]:9093 does not use SASL, but a client tries to authenticate. Check security.protocol of the client: this listener needs \
               PLAINTEXT or SSL",
    },
    Pair {
        rule: "access_denied",
        said: |talk| creates(talk, 31),
        unsaid: |talk| creates(talk, 36),
        at: "Topics[0].ErrorCode",
        by: None,
        says: "Client shop is not authorized to send CreateTopics requests. Add an ACL on the cluster resource",
    },
];

const TOPICS: &[Pair] = &[
    Pair {
        rule: "topic_missing",
        said: |talk| misses(talk, 20),
        unsaid: |talk| misses(talk, 19),
        at: "Topics[0].ErrorCode",
        by: Some(4),
        says: "Topic orders does not exist, but shop keeps requesting it. Check the name, or create the topic",
    },
    Pair {
        rule: "no_partition_leader",
        said: |talk| lacks_leader(talk, 5),
        unsaid: |talk| lacks_leader(talk, 4),
        at: "Topics[0].ErrorCode",
        by: Some(4),
        says: "Topic orders has partitions without a leader: clients cannot produce to or consume from them. The brokers with their data are likely \
               down: start them again",
    },
    Pair {
        rule: "retriable_error",
        said: |talk| produces(talk, 6, None),
        unsaid: |talk| produces(talk, 19, None),
        at: "Responses[0].PartitionResponses[0].ErrorCode",
        by: None,
        says: "Client shop cannot produce to partition orders-0: the broker is not its leader. The error is \
               NOT_LEADER_OR_FOLLOWER (retriable). Does each address lead to its broker?",
    },
    Pair {
        rule: "advertised_name",
        said: |talk| searches(talk, false),
        unsaid: |talk| searches(talk, true),
        at: "",
        by: None,
        says: "shop does not connect to kafka-1.internal:9092, which broker 1 advertises. Can it resolve this name? Otherwise check \
               advertised.listeners of the brokers",
    },
    Pair {
        rule: "advertised_name",
        said: |talk| is_not_found(talk, false),
        unsaid: |talk| is_not_found(talk, true),
        at: "",
        by: None,
        says: "shop does not connect to kafka-1.internal:9092, which broker 1 advertises. DNS cannot resolve this name: \
               check advertised.listeners of the brokers",
    },
];

const FINDING: &[Pair] = &[
    Pair {
        rule: "advertised_name",
        said: |talk| polls(talk, 1000),
        unsaid: |talk| polls(talk, 5000),
        at: "",
        by: None,
        says: "shop does not connect to kafka-1.internal:9092, which broker 1 advertises. Can it resolve this name? Otherwise check \
               advertised.listeners of the brokers",
    },
    Pair {
        rule: "brokers_share_address",
        said: |talk| _ = is_told_of(talk, &[9092, 9092]),
        unsaid: |talk| _ = is_told_of(talk, &[9092, 9094]),
        at: "",
        by: None,
        says: "Brokers 1, 2 advertise the same address, localhost:9092. Each needs its own in advertised.listeners, unless a proxy there knows \
               the leaders",
    },
    Pair {
        rule: "wrong_broker",
        said: |talk| misses_leader(talk, &[9092, 9092], 100),
        unsaid: |talk| misses_leader(talk, &[9092, 9094], 100),
        at: "Responses[0].PartitionResponses[0].ErrorCode",
        by: None,
        says: "Brokers 1, 2 advertise the same address, localhost:9092. So requests reach the wrong one, and get NOT_LEADER_OR_FOLLOWER (6). \
               Give each broker its own in advertised.listeners",
    },
    Pair {
        rule: "request_keeps_failing",
        said: |talk| misses_leader(talk, &[9092], 15_000),
        unsaid: |talk| misses_leader(talk, &[9092], 14_999),
        at: "Responses[0].PartitionResponses[0].ErrorCode",
        by: None,
        says: "Client shop has tried for 30 s to produce to partition orders-0: the broker is not its leader. The error is NOT_LEADER_OR_FOLLOWER (6). Does each address lead to its broker?",
    },
    Pair {
        rule: "request_often_fails",
        said: |talk| times_out(talk, 0),
        unsaid: |talk| times_out(talk, 7),
        at: "Responses[0].PartitionResponses[0].ErrorCode",
        by: None,
        says: "Client shop often fails to produce to partition orders-0: the request timed out on the server. The error is REQUEST_TIMED_OUT (7). \
               Check the load of the brokers and, with acks=all, their followers",
    },
    Pair {
        rule: "too_few_brokers",
        said: |talk| lacks_coordinator(talk, &[9092]),
        unsaid: |talk| lacks_coordinator(talk, &[9092, 9094, 9096]),
        at: "ErrorCode",
        by: None,
        says: "Client shop finds no coordinator: __consumer_offsets likely cannot be created on 1 broker. Set offsets.topic.replication.factor \
               to 1 on the brokers, or start those that are missing",
    },
];

const RECORDS: &[Pair] = &[
    Pair {
        rule: "records_rejected",
        said: |talk| produces(talk, 10, None),
        unsaid: |talk| produces(talk, 7, None),
        at: "Responses[0].PartitionResponses[0].ErrorCode",
        by: Some(3),
        says: "A batch of 20000 bytes from shop is too large for topic orders. Raise max.message.bytes of the topic, or send smaller \
               batches (batch.size, compression.type)",
    },
    Pair {
        rule: "records_rejected",
        said: |talk| produces(talk, 87, Some("Compacted topic cannot accept message without key")),
        unsaid: |talk| produces(talk, 0, None),
        at: "Responses[0].PartitionResponses[0].ErrorCode",
        by: Some(3),
        says: "Records of shop for topic orders are rejected: INVALID_RECORD (87). The broker says: Compacted topic cannot accept \
               message without key",
    },
    Pair {
        rule: "not_enough_replicas",
        said: |talk| produces(talk, 19, None),
        unsaid: |talk| produces(talk, 5, None),
        at: "Responses[0].PartitionResponses[0].ErrorCode",
        by: Some(3),
        says: "shop cannot produce to topic orders: it has too few in-sync replicas (ISR). Start the brokers that are down. If none is, min.insync.replicas may be above the replication factor. \
               A lower one risks losing records",
    },
    Pair {
        rule: "request_failed",
        said: |talk| produces(talk, 45, None),
        unsaid: |talk| produces(talk, 46, None),
        at: "Responses[0].PartitionResponses[0].ErrorCode",
        by: None,
        says: "Client shop cannot produce to partition orders-0: earlier batches of this producer are missing. The error is \
               OUT_OF_ORDER_SEQUENCE_NUMBER (45). Did it drop some after a timeout? See its log",
    },
];

const PRODUCERS: &[Pair] = &[
    Pair {
        rule: "quota_exceeded",
        said: |talk| waits(talk, 800),
        unsaid: |talk| waits(talk, 0),
        at: "ThrottleTimeMs",
        by: None,
        says: "shop exceeds its quota producer_byte_rate and is throttled. Raise the quota (kafka-configs.sh), or reduce the load. The first throttle time was 800 ms",
    },
    Pair {
        rule: "producer_fenced",
        said: |talk| is_fenced(talk, &["shop", "shop-b"], 47),
        unsaid: |talk| is_fenced(talk, &["shop", "shop-b"], 51),
        at: "Responses[0].PartitionResponses[0].ErrorCode",
        by: Some(8),
        says: "Producer shop was fenced: shop-b uses transactional.id pay-1, too. Give each instance of the application a \
               transactional.id of its own",
    },
    Pair {
        rule: "producer_fenced",
        said: |talk| is_fenced(talk, &["shop", "shop"], 90),
        unsaid: |talk| is_fenced(talk, &["shop", "shop"], 0),
        at: "Responses[0].PartitionResponses[0].ErrorCode",
        by: Some(8),
        says: "Producer shop was fenced: another instance uses transactional.id pay-1, too. Give each instance of the application \
               a transactional.id of its own",
    },
    Pair {
        rule: "producer_fenced",
        said: |talk| is_fenced(talk, &["shop"], 47),
        unsaid: |talk| is_fenced(talk, &["shop-b"], 47),
        at: "Responses[0].PartitionResponses[0].ErrorCode",
        by: Some(4),
        says: "Producer shop was fenced: its transaction pay-1 likely took too long. Commit sooner, or raise transaction.timeout.ms. \
               Or does another instance use the same transactional.id?",
    },
];

const CONSUMERS: &[Pair] = &[
    Pair {
        rule: "offset_out_of_range",
        said: |talk| is_out_of_range(talk, "worker-1"),
        unsaid: |talk| is_out_of_range(talk, "broker-1-fetcher-0"),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: Some(3),
        says: "Records of topic orders were likely deleted before worker-1 consumed them: its offset is out of range. Raise retention.ms of \
               the topic, or consume sooner. auto.offset.reset decides where the consumer resumes",
    },
    Pair {
        rule: "lock_expired",
        said: |talk| acknowledges(talk, 121),
        unsaid: |talk| acknowledges(talk, 6),
        at: "Responses[0].Partitions[0].ErrorCode",
        by: Some(3),
        says: "worker-1 acknowledges records of its topic too late: their lock has likely expired. Process records faster, or raise \
               share.record.lock.duration.ms of the group. The records are delivered again",
    },
    Pair {
        rule: "no_common_version",
        said: |talk| stays_in_group(talk, false),
        unsaid: |talk| stays_in_group(talk, true),
        at: "",
        by: Some(2),
        says: "worker-1 is likely too old for [::]:9093: it never fetches records. Upgrade its Kafka library: it sends requests of \
               Kafka 0.10, and Kafka 4 accepts Fetch v4 and higher",
    },
];

#[test]
fn a_topic_is_missing_until_that_topic_is_found() {
    let mut talk = Talk::new();
    misses(&mut talk, 20);
    let line = opens(&mut talk, "shop");
    talk.ask(line, 9, &MetadataRequest::default());
    talk.answer(line, &MetadataResponse::default());
    assert_eq!(troubles(&talk), ["topic_missing"]);
    let line = opens(&mut talk, "admin");
    asks_for_orders(&mut talk, line, 0);
    assert!(troubles(&talk).is_empty());
}

#[test]
fn missing_replicas_come_back_but_refused_records_stay_lost() {
    let mut talk = Talk::new();
    [10, 19].into_iter().for_each(|error| produces(&mut talk, error, None));
    assert_eq!(troubles(&talk), ["records_rejected", "not_enough_replicas"]);
    produces(&mut talk, 0, None);
    assert_eq!(troubles(&talk), ["records_rejected"]);
}

#[test]
fn the_story_says_how_long_a_moved_partition_was_not_available() {
    let mut talk = Talk::new();
    for error in [6, 6, 0, 0] {
        produces(&mut talk, error, None);
        talk.pause(60);
    }
    assert_eq!(
        story(&talk)[1..],
        ["shop can use partition orders-0, 0.12 s after the first error"]
    );
}

fn is_out_of_range(talk: &mut Talk, client: &'static str) {
    let line = opens(talk, client);
    let mut response = fetched("orders", Vec::new());
    response.responses[0].partitions[0].error_code = 1;
    talk.ask(line, 12, &FetchRequest::default());
    talk.answer(line, &response);
}

fn acknowledges(talk: &mut Talk, error: i16) {
    let line = opens(talk, "worker-1");
    let topic =
        ShareAcknowledgeTopicResponse::default().with_partitions(vec![PartitionData::default().with_error_code(error)]);
    talk.ask(line, 1, &ShareAcknowledgeRequest::default());
    talk.answer(line, &ShareAcknowledgeResponse::default().with_responses(vec![topic]));
}

/// A consumer of Kafka 0.10 asks for its offsets, may fetch on another connection, and sends a heartbeat.
fn stays_in_group(talk: &mut Talk, fetches: bool) {
    talk.client = "worker-1";
    let [coordinator, leader, other] = [(); 3].map(|()| greets(talk));
    talk.ask(leader, 1, &ListOffsetsRequest::default());
    if fetches {
        talk.ask(other, 4, &FetchRequest::default());
    }
    talk.pause(5000);
    talk.ask(coordinator, 0, &HeartbeatRequest::default());
}

#[test]
fn a_consumer_may_have_fetched_in_what_was_not_read() {
    let mut talk = Talk::new();
    talk.client = "worker-1";
    let [coordinator, leader] = [(); 2].map(|()| greets(&mut talk));
    talk.ask(leader, 1, &ListOffsetsRequest::default());
    talk.lose_request(leader);
    talk.pause(5000);
    talk.ask(coordinator, 0, &HeartbeatRequest::default());
    assert!(!troubles(&talk).iter().any(|rule| *rule == "no_common_version"));
}

/// A client connects: two frames.
fn opens(talk: &mut Talk, client: &'static str) -> Line {
    talk.client = client;
    let line = talk.connect(HOST_1);
    talk.ask(line, 3, &ApiVersionsRequest::default());
    talk.answer(line, &ApiVersionsResponse::default());
    line
}

fn orders() -> TopicName {
    TopicName("orders".into())
}

/// A client asks for the topic `orders`, and gets this error: two frames.
fn asks_for_orders(talk: &mut Talk, line: Line, error: i16) {
    let topic = MetadataRequestTopic::default().with_name(Some(orders()));
    talk.ask(line, 9, &MetadataRequest::default().with_topics(Some(vec![topic])));
    let topic = MetadataResponseTopic::default()
        .with_name(Some(orders()))
        .with_error_code(error);
    let broker = MetadataResponseBroker::default()
        .with_node_id(BrokerId(1))
        .with_port(9092);
    let broker = broker.with_host("kafka-1.internal".into());
    talk.answer(
        line,
        &MetadataResponse::default()
            .with_topics(vec![topic])
            .with_brokers(vec![broker]),
    );
}

fn finds(talk: &mut Talk, error: i16) {
    let line = opens(talk, "shop");
    asks_for_orders(talk, line, error);
}

/// The topic is missing, and some seconds later it still is.
fn misses(talk: &mut Talk, seconds: i64) {
    let line = opens(talk, "shop");
    asks_for_orders(talk, line, 3);
    talk.pause(seconds * 1000);
    asks_for_orders(talk, line, 3);
}

/// The same. The name server answers that the name of the broker does not exist.
fn is_not_found(talk: &mut Talk, connects: bool) {
    finds(talk, 0);
    talk.analysis.state.advertised.record_nxdomain(b"kafka-1.internal");
    searches(talk, connects);
}

/// The topic has no leader, and some seconds later it still has none.
fn lacks_leader(talk: &mut Talk, seconds: i64) {
    let line = opens(talk, "shop");
    asks_for_orders(talk, line, 5);
    talk.pause(seconds * 1000);
    asks_for_orders(talk, line, 5);
}

/// A producer asks where the brokers are, and may connect to one of them.
fn searches(talk: &mut Talk, connects: bool) {
    let line = opens(talk, "shop");
    if connects {
        let other = opens(talk, "shop");
        talk.ask(other, 9, &ProduceRequest::default().with_acks(1));
    }
    talk.ask(line, 4, &InitProducerIdRequest::default());
    talk.answer(line, &InitProducerIdResponse::default());
    for _ in 0..3 {
        asks_for_orders(talk, line, 0);
        talk.pause(2000);
    }
}

/// A client that does nothing else asks for a topic seven times.
fn polls(talk: &mut Talk, pause_ms: i64) {
    let line = opens(talk, "shop");
    for _ in 0..7 {
        asks_for_orders(talk, line, 0);
        talk.pause(pause_ms);
    }
}

/// A client learns of brokers with these ports on localhost.
fn is_told_of(talk: &mut Talk, ports: &[i32]) -> Line {
    let line = opens(talk, "shop");
    let broker = |(id, port): (i32, &i32)| {
        MetadataResponseBroker::default()
            .with_node_id(BrokerId(id))
            .with_host("localhost".into())
            .with_port(*port)
    };
    talk.ask(line, 9, &MetadataRequest::default());
    talk.answer(
        line,
        &MetadataResponse::default().with_brokers((1..).zip(ports).map(broker).collect()),
    );
    line
}

fn misses_leader(talk: &mut Talk, ports: &[i32], pause_ms: i64) {
    let line = is_told_of(talk, ports);
    for _ in 0..3 {
        sends(talk, line, 6, None, 0);
        talk.pause(pause_ms);
    }
}

/// Nine writes time out. Those in between get this error.
fn times_out(talk: &mut Talk, between: i16) {
    let line = opens(talk, "shop");
    for error in [[between, 7]; 9].concat() {
        sends(talk, line, error, None, 0);
        talk.pause(2000);
    }
}

fn lacks_coordinator(talk: &mut Talk, ports: &[i32]) {
    let line = is_told_of(talk, ports);
    for _ in 0..3 {
        talk.ask(line, 3, &FindCoordinatorRequest::default().with_key("billing".into()));
        talk.answer(line, &FindCoordinatorResponse::default().with_error_code(15));
        talk.pause(15_000);
    }
}

fn joins(talk: &mut Talk, error: i16) {
    let line = opens(talk, "shop");
    talk.ask(line, 3, &FindCoordinatorRequest::default().with_key("billing".into()));
    talk.answer(line, &FindCoordinatorResponse::default().with_error_code(error));
}

fn logs_in(talk: &mut Talk, error: i16) {
    let line = opens(talk, "shop");
    talk.ask(line, 1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()));
    talk.answer(line, &SaslHandshakeResponse::default().with_error_code(error));
}

fn creates(talk: &mut Talk, error: i16) {
    let line = opens(talk, "shop");
    talk.ask(line, 5, &CreateTopicsRequest::default());
    let topic = CreatableTopicResult::default()
        .with_name(orders())
        .with_error_code(error);
    talk.answer(line, &CreateTopicsResponse::default().with_topics(vec![topic]));
}

fn begins(talk: &mut Talk, client: &'static str, transaction: Option<&'static str>, error: i16) {
    let line = opens(talk, client);
    let transaction = transaction.map(|id| TransactionalId(id.into()));
    talk.ask(
        line,
        4,
        &InitProducerIdRequest::default().with_transactional_id(transaction),
    );
    talk.answer(line, &InitProducerIdResponse::default().with_error_code(error));
}

/// A client sends a batch of 20,000 bytes to the partition `orders-0`, and gets this error.
fn sends(talk: &mut Talk, line: Line, error: i16, message: Option<&'static str>, throttle_ms: i32) {
    let batch = PartitionProduceData::default().with_records(Some(vec![0; 20_000].into()));
    let topic = TopicProduceData::default()
        .with_name(orders())
        .with_partition_data(vec![batch]);
    talk.ask(
        line,
        9,
        &ProduceRequest::default().with_acks(1).with_topic_data(vec![topic]),
    );
    let partition = PartitionProduceResponse::default().with_error_code(error);
    let of_record =
        message.map(|words| BatchIndexAndErrorMessage::default().with_batch_index_error_message(Some(words.into())));
    let partition = partition.with_error_message(message.map(|_| "One or more records have been rejected".into()));
    let partition = partition.with_record_errors(of_record.into_iter().collect());
    let topic = TopicProduceResponse::default()
        .with_name(orders())
        .with_partition_responses(vec![partition]);
    talk.answer(
        line,
        &ProduceResponse::default()
            .with_responses(vec![topic])
            .with_throttle_time_ms(throttle_ms),
    );
}

fn produces(talk: &mut Talk, error: i16, message: Option<&'static str>) {
    let line = opens(talk, "shop");
    sends(talk, line, error, message, 0);
}

fn waits(talk: &mut Talk, throttle_ms: i32) {
    let line = opens(talk, "shop");
    sends(talk, line, 0, None, throttle_ms);
}

/// Some clients get the same transactional id one after the other. Then `shop` sends records, and gets this error.
fn is_fenced(talk: &mut Talk, clients: &[&'static str], error: i16) {
    for client in clients {
        begins(talk, client, Some("pay-1"), 0);
    }
    let line = opens(talk, "shop");
    sends(talk, line, error, None, 0);
}
