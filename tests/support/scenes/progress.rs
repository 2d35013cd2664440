//! Producers, consumers and followers that advance in a partition, and the rules that are reported for them.

use std::ops::Range;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{
    BrokerId, FetchRequest, FetchResponse, MetadataRequest, MetadataResponse, ProduceRequest, ProduceResponse,
    TransactionalId,
};
use uuid::Uuid;

use crate::batches::{batch, batch_at_time, record};
use crate::consumer::{Consumer, orders};
use crate::reports::report;
use crate::scenario::{Address, CONTROLLER, CONTROLLER_2, HOST_2, Scenario};

/// An empty list of rules, whose type is known.
pub const NOTHING: [&str; 0] = [];

/// The id of the topic in these scenes.
pub const TOPIC_ID: Uuid = Uuid::from_u128(1 << 100);

/// The rules of the report's problems, warnings and notes: `group_stuck`, `[member_idle]`, `(offset_rewind)`.
pub fn reported_rules(scenario: &Scenario) -> Vec<String> {
    let report = report(scenario);
    let problems = report.problems.iter().map(|problem| problem.rule.to_string());
    let warnings = report.warnings.iter().map(|warning| format!("[{}]", warning.rule));
    let notes = report.notes.iter().map(|note| format!("({})", note.rule));
    problems.chain(warnings).chain(notes).collect()
}

/// The [`reported_rules`] after a consumer with one partition has run `steps`.
pub fn rules_after(steps: impl for<'c, 't> FnOnce(&'c mut Consumer<'t>) -> &'c mut Consumer<'t>) -> Vec<String> {
    reported_rules(steps(&mut Consumer::join(&mut Scenario::new(), 1)).scenario)
}

/// A batch with one record for each offset.
pub fn records(offsets: Range<i64>) -> Vec<u8> {
    batch(
        offsets.start,
        0,
        &(0..offsets.count() as i32)
            .map(|delta| record(delta, b"text"))
            .collect::<Vec<_>>(),
    )
}

/// A record that the producer `shop` sends, and the broker's response to it.
#[derive(Default)]
pub struct Produce {
    /// The producer's `transactional.id`.
    pub transactional_id: Option<&'static str>,
    /// The timestamp of the record, in milliseconds since the epoch.
    pub timestamp_ms: i64,
    /// The value of the record, if it is not `text`.
    pub value: Option<&'static str>,
    /// The index of the partition.
    pub partition: i32,
    /// The offset that the broker assigns to the record.
    pub offset: i64,
    /// The error code in the response.
    pub error: i16,
}

/// Like [`produce_to`], with [`CONTROLLER`] as the leader.
pub fn produce_records(scenario: &mut Scenario, produce: Produce) {
    produce_to(scenario, CONTROLLER, produce);
}

/// The client `shop` produces one record to `leader` on a new connection.
pub fn produce_to(scenario: &mut Scenario, leader: Address, produce: Produce) {
    scenario.client_id = "shop";
    let connection = scenario.connect_to(HOST_2, leader);

    let value = produce.value.unwrap_or("text");
    let batch = batch_at_time(produce.timestamp_ms, 0, 0, 1, &record(0, value.as_bytes()));
    let partition = PartitionProduceData::default()
        .with_index(produce.partition)
        .with_records(Some(batch.into()));
    let topic = TopicProduceData::default()
        .with_name(orders())
        .with_partition_data(vec![partition]);
    let request = ProduceRequest::default()
        .with_acks(-1)
        .with_transactional_id(produce.transactional_id.map(|id| TransactionalId(id.into())))
        .with_topic_data(vec![topic]);
    scenario.request(connection, 9, &request);

    let partition = PartitionProduceResponse::default()
        .with_index(produce.partition)
        .with_error_code(produce.error)
        .with_base_offset(produce.offset)
        .with_log_start_offset(0);
    let topic = TopicProduceResponse::default()
        .with_name(orders())
        .with_partition_responses(vec![partition]);
    scenario.respond(connection, &ProduceResponse::default().with_responses(vec![topic]));
}

/// A scenario in which the brokers `CONTROLLER` and `CONTROLLER_2` have shown these cluster ids.
pub fn with_clusters(ids: [&'static str; 2]) -> Scenario {
    let mut scenario = Scenario::new();
    for (client, broker, id) in [("ann", CONTROLLER, ids[0]), ("bob", CONTROLLER_2, ids[1])] {
        scenario.client_id = client;
        let connection = scenario.connect_to(HOST_2, broker);
        scenario.request(connection, 9, &MetadataRequest::default());
        scenario.respond(
            connection,
            &MetadataResponse::default().with_cluster_id(Some(id.into())),
        );
    }
    scenario
}

/// Converts node ids to the encoder's type.
pub fn ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

/// After `seconds`, a Metadata response lists `in_sync` as the ISR of three replicas. All brokers are running.
pub fn report_isr(scenario: &mut Scenario, seconds: i64, in_sync: &[i32]) {
    report_isr_of(scenario, TOPIC_ID, seconds, in_sync);
}

/// Like [`report_isr`], for the topic with any id.
pub fn report_isr_of(scenario: &mut Scenario, id: uuid::Uuid, seconds: i64, in_sync: &[i32]) {
    scenario.pause(seconds * 1000);
    let connection = scenario.connect(HOST_2);
    let partition = MetadataResponsePartition::default()
        .with_leader_id(BrokerId(1))
        .with_replica_nodes(ids(&[1, 2, 3]))
        .with_isr_nodes(ids(in_sync));
    let topic = MetadataResponseTopic::default()
        .with_name(Some(orders()))
        .with_topic_id(id)
        .with_partitions(vec![partition]);
    let broker = |id: BrokerId| MetadataResponseBroker::default().with_node_id(id).with_port(id.0);
    scenario.request(connection, 12, &MetadataRequest::default());
    scenario.respond(
        connection,
        &MetadataResponse::default()
            .with_topics(vec![topic])
            .with_brokers(ids(&[1, 2, 3]).into_iter().map(broker).collect()),
    );
}

/// Appends one record at `offset` of orders-0.
pub fn append(scenario: &mut Scenario, offset: i64) {
    let append = Produce {
        offset,
        ..Produce::default()
    };
    produce_records(scenario, append);
}

/// Broker 2 fetches partition 0 of the topic in `response`, from `offset`.
pub fn fetch_as_follower(scenario: &mut Scenario, leader: Address, offset: i64, response: &FetchResponse) {
    let connection = scenario.connect_to(HOST_2, leader);
    let topic = FetchTopic::default()
        .with_topic(response.responses[0].topic.clone())
        .with_partitions(vec![FetchPartition::default().with_fetch_offset(offset)]);
    let request = FetchRequest::default()
        .with_replica_id(BrokerId(2))
        .with_topics(vec![topic]);
    scenario.request(connection, 12, &request);
    scenario.respond(connection, response);
}

/// Fetches 4 times 3 records, and commits the offset of the last one. The first commit is `first_commit` instead.
pub fn commit_last_records<'c, 't>(consumer: &'c mut Consumer<'t>, first_commit: i64) -> &'c mut Consumer<'t> {
    consumer.repeat(4, 1, |consumer, round| {
        let end = round * 3 + 3;
        let offset = if round == 0 { first_commit } else { end - 1 };
        consumer.fetch(end - 3, records(end - 3..end), end).commit(offset)
    })
}

/// A batch of a transaction of the producer with this id, or its marker.
pub fn of_producer(mut batch: Vec<u8>, producer_id: i64) -> Vec<u8> {
    const TRANSACTIONAL: u8 = 0x10;
    batch[22] |= TRANSACTIONAL;
    batch[43..51].copy_from_slice(&producer_id.to_be_bytes());
    let checksum = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&checksum.to_be_bytes());
    batch
}
