//! Tests that the messages of a large healthy cluster are decoded completely: 100,000 partitions change their leader, as
//! after a broker failure, and a client requests the metadata of all of them.

use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{BrokerId, FetchRequest, MetadataRequest, MetadataResponse, TopicName};
use kafka_protocol::protocol::{Encodable, StrBytes};
use kraft_testing::batches::{METADATA_TOPIC, batch, feature_level, fetch_response, metadata_record, record};
use kraft_testing::capture_writer::{CaptureWriter, End};

use crate::harness::tshark::tshark;

const PARTITIONS: i32 = 100_000;
const PARTITIONS_PER_BATCH: i32 = 1_000;
const VERSION: i16 = 12;

#[test]
fn changes_of_all_partitions_are_read_to_their_end() {
    let changes = (0..PARTITIONS / PARTITIONS_PER_BATCH).flat_map(|number| {
        let records: Vec<Vec<u8>> = (0..PARTITIONS_PER_BATCH)
            .map(|partition| record(partition, &partition_change(partition)))
            .collect();
        batch((number * PARTITIONS_PER_BATCH).into(), 0, &records)
    });
    // The last record must be processed, too.
    let records = changes.chain(batch(
        PARTITIONS.into(),
        0,
        &[record(0, &feature_level("metadata.version", 25))],
    ));
    let mut commit = fetch_response(METADATA_TOPIC, Vec::new());
    commit.responses[0].partitions[0].high_watermark = i64::from(PARTITIONS) + 1;
    let responses = [fetch_response(METADATA_TOPIC, records.collect()), commit];
    let (report, tree) = report_and_tree(1, &FetchRequest::default(), &responses);
    assert!(
        report.contains("metadata.version was finalized at level 25"),
        "{report}"
    );
    let last = "Record Batch: offsets 99000 to 99999, 1000 records (1000 PartitionChange)";
    assert!(tree.contains(last), "the tree does not have the last partitions");
}

#[test]
fn metadata_of_all_partitions_are_read_to_their_end() {
    let nodes = || (1..=3).map(BrokerId).collect::<Vec<_>>();
    let partition = |index| {
        let partition = MetadataResponsePartition::default()
            .with_partition_index(index)
            .with_leader_id(BrokerId(1));
        partition.with_replica_nodes(nodes()).with_isr_nodes(nodes())
    };
    let topic = |number| {
        let name = TopicName(StrBytes::from_string(format!("topic-{number}")));
        MetadataResponseTopic::default()
            .with_name(Some(name))
            .with_partitions((0..PARTITIONS_PER_BATCH).map(partition).collect())
    };
    let topics = (0..PARTITIONS / PARTITIONS_PER_BATCH).map(topic).collect();
    let (_, tree) = report_and_tree(
        3,
        &MetadataRequest::default(),
        &[MetadataResponse::default()
            .with_brokers(vec![
                MetadataResponseBroker::default()
                    .with_node_id(BrokerId(1))
                    .with_host("kafka-1".into())
                    .with_port(9092),
            ])
            .with_topics(topics)],
    );
    assert!(
        tree.contains("Topic: topic-99"),
        "the tree does not have the last topic"
    );
}

/// Returns the report and the protocol tree of an exchange for each response. Asserts that it has no findings above severity Chat.
fn report_and_tree(key: u8, request: &impl Encodable, responses: &[impl Encodable]) -> (String, String) {
    let with_size_prefix = |head: &[u8], body: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = head.to_vec();
        body(&mut bytes);
        [&(bytes.len() as u32).to_be_bytes()[..], &bytes].concat()
    };
    let head = [0, key, 0, VERSION as u8, 0, 0, 0, 1, 0, 1, b'k', 0];
    let request = with_size_prefix(&head, &|out| {
        request.encode(out, VERSION).expect("the message should encode");
    });
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9093);
    for response in responses {
        let response = with_size_prefix(&[0, 0, 0, 1, 0], &|out| {
            response.encode(out, VERSION).expect("the message should encode");
        });
        writer.send(&mut connection, End::Client, &request);
        for part in response.chunks(60_000) {
            writer.send(&mut connection, End::Server, part);
        }
    }
    let file = tshark().write(&format!("large-{key}.pcap"), &writer.finish());
    let (report, stderr) = tshark().output(&[
        "-n",
        "-q",
        "-r",
        &file,
        "-z",
        "kraft,report,verbose",
        "-z",
        "expert,note,kraft",
    ]);
    assert!(!report.contains("KRaft  "), "{report}");
    let tree = tshark().run(&["-n", "-O", "kraft", "-r", &file]);
    assert!(!tree.contains("Dissector bug") && stderr.is_empty(), "{stderr}");
    (report, tree)
}

/// Encodes a PartitionChangeRecord with a new leader and a new ISR.
fn partition_change(partition: i32) -> Vec<u8> {
    let isr = [&[0, 9, 3][..], &1i32.to_be_bytes(), &2i32.to_be_bytes()].concat();
    metadata_record(
        5,
        0,
        &[&partition.to_be_bytes(), &[7; 16], &[2], &isr, &[1, 4, 0, 0, 0, 2]],
    )
}
