//! Tests that what a large healthy cluster sends is read to its end: 100,000 partitions change their leader, as after the failure of a
//! broker, and a client asks for all of them.

use crate::support::batches::{METADATA_TOPIC, batch, feature_level, fetch_response, metadata_record, record};
use crate::support::capture_writer::{CaptureWriter, End};
use crate::support::tshark::tshark;
use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, MetadataRequest, MetadataResponse, TopicName};
use kafka_protocol::protocol::{Encodable, StrBytes};

const PARTITIONS: i32 = 100_000;
const OF_BATCH: i32 = 1_000;
const VERSION: i16 = 12;

#[test]
fn changes_of_all_partitions_are_read_to_their_end() {
    let changes = (0..PARTITIONS / OF_BATCH).flat_map(|number| {
        let records: Vec<Vec<u8>> = (0..OF_BATCH)
            .map(|partition| record(partition, &change(partition)))
            .collect();
        batch((number * OF_BATCH).into(), 0, &records)
    });
    // What comes last must be learnt, too.
    let records = changes.chain(batch(
        PARTITIONS.into(),
        0,
        &[record(0, &feature_level("metadata.version", 25))],
    ));
    let (story, tree) = shown(
        1,
        &FetchRequest::default(),
        &fetch_response(METADATA_TOPIC, records.collect()),
    );
    assert!(story.contains("metadata.version was finalized at level 25"), "{story}");
    let last = "Record Batch: offsets 99000-99999, 1000 records (1000 PartitionChange)";
    assert!(tree.contains(last), "the tree does not have the last partitions");
}

#[test]
fn metadata_of_all_partitions_are_read_to_their_end() {
    let nodes = || (1..=3).map(BrokerId).collect::<Vec<_>>();
    let partition = |index| {
        let partition = MetadataResponsePartition::default().with_partition_index(index);
        partition.with_replica_nodes(nodes()).with_isr_nodes(nodes())
    };
    let topic = |number| {
        let name = TopicName(StrBytes::from_string(format!("topic-{number}")));
        MetadataResponseTopic::default()
            .with_name(Some(name))
            .with_partitions((0..OF_BATCH).map(partition).collect())
    };
    let topics = (0..PARTITIONS / OF_BATCH).map(topic).collect();
    let (_, tree) = shown(
        3,
        &MetadataRequest::default(),
        &MetadataResponse::default().with_topics(topics),
    );
    assert!(
        tree.contains("Topic: topic-99"),
        "the tree does not have the last topic"
    );
}

/// The story and the tree of a request and its response. Nothing in it is a finding, other than of severity Chat.
fn shown(key: u8, request: &impl Encodable, response: &impl Encodable) -> (String, String) {
    let sized = |head: &[u8], body: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = head.to_vec();
        body(&mut bytes);
        [&(bytes.len() as u32).to_be_bytes()[..], &bytes].concat()
    };
    let head = [0, key, 0, VERSION as u8, 0, 0, 0, 1, 0, 1, b'k', 0];
    let request = sized(&head, &|out| request.encode(out, VERSION).expect("a message"));
    let response = sized(&[0, 0, 0, 1, 0], &|out| {
        response.encode(out, VERSION).expect("a message")
    });
    let mut writer = CaptureWriter::new();
    let mut line = writer.open(40_000, 9093);
    writer.send(&mut line, End::Client, &request);
    for part in response.chunks(60_000) {
        writer.send(&mut line, End::Server, part);
    }
    let file = tshark().write(&format!("large-{key}.pcap"), &writer.finish());
    let (story, said) = tshark().output(&["-n", "-q", "-r", &file, "-z", "kraft,report", "-z", "expert,note,kraft"]);
    assert!(!story.contains("KRaft  "), "{story}");
    let tree = tshark().run(&["-n", "-O", "kraft", "-r", &file]);
    assert!(!tree.contains("Dissector bug") && said.is_empty(), "{said}");
    (story, tree)
}

/// A PartitionChangeRecord with a new leader and a new ISR.
fn change(partition: i32) -> Vec<u8> {
    let isr = [&[0, 9, 3][..], &1i32.to_be_bytes(), &2i32.to_be_bytes()].concat();
    metadata_record(
        5,
        0,
        &[&partition.to_be_bytes(), &[7; 16], &[2], &isr, &[1, 4, 0, 0, 0, 2]],
    )
}
