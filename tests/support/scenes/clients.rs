//! A client looks up brokers and topics, and produces.

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, TopicProduceResponse,
};
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerId, InitProducerIdRequest, InitProducerIdResponse, MetadataRequest,
    MetadataResponse, ProduceRequest, ProduceResponse, TopicName, TransactionalId,
};

use crate::batches::{batch, record};
use crate::scenario::{ConnectionHandle, HOST_1, Scenario};

/// Connects a client and exchanges ApiVersions (two frames).
pub fn connect_client(scenario: &mut Scenario, client: &'static str) -> ConnectionHandle {
    scenario.client_id = client;
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 2, &ApiVersionsRequest::default());
    scenario.respond(connection, &ApiVersionsResponse::default());
    connection
}

/// The name of the topic `orders`.
pub fn orders() -> TopicName {
    TopicName("orders".into())
}

/// Requests the metadata of topic `orders`, and responds with `error` for it (two frames).
pub fn exchange_metadata(scenario: &mut Scenario, connection: ConnectionHandle, error: i16) {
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

/// The client `shop` asks for metadata on a new connection, and gets this error code.
pub fn look_up_topic(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "shop");
    exchange_metadata(scenario, connection, error);
}

/// A client gets metadata that lists brokers at these ports on localhost.
pub fn discover_brokers(scenario: &mut Scenario, ports: &[i32]) -> ConnectionHandle {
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

/// A client sends InitProducerId on a new connection, and gets this error code.
pub fn init_producer_id(scenario: &mut Scenario, client: &'static str, transaction: Option<&'static str>, error: i16) {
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
pub fn produce_request() -> ProduceRequest {
    let records = batch(0, 0, &[record(0, &[0; 19_928])]);
    let batch = PartitionProduceData::default().with_records(Some(records.into()));
    let topic = TopicProduceData::default()
        .with_name(orders())
        .with_partition_data(vec![batch]);
    ProduceRequest::default().with_acks(1).with_topic_data(vec![topic])
}

/// A response with `error` for partition `orders-0`, and `message` for its first record.
pub fn produce_response(error: i16, message: Option<&'static str>) -> ProduceResponse {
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

/// Sends [`produce_request`], and responds with this error and throttle time.
pub fn exchange_produce(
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

/// The client `shop` produces on a new connection, and gets this error.
pub fn produce(scenario: &mut Scenario, error: i16, message: Option<&'static str>) {
    let connection = connect_client(scenario, "shop");
    exchange_produce(scenario, connection, error, message, 0);
}

/// Produces to `partitions` of `topic`, and responds with the same error code for each.
pub fn produce_to(
    scenario: &mut Scenario,
    connection: ConnectionHandle,
    topic: &str,
    partitions: impl IntoIterator<Item = i32>,
    error: i16,
) {
    let partition = |index| {
        PartitionProduceResponse::default()
            .with_index(index)
            .with_error_code(error)
    };
    let topic = TopicProduceResponse::default()
        .with_name(TopicName(topic.to_owned().into()))
        .with_partition_responses(partitions.into_iter().map(partition).collect());
    scenario.request(connection, 9, &ProduceRequest::default().with_acks(-1));
    scenario.respond(connection, &ProduceResponse::default().with_responses(vec![topic]));
}
