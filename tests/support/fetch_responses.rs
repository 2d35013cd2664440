//! Fetch responses for benchmarks, from an independent encoder.

use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{FetchResponse, TopicName};
use kafka_protocol::protocol::Encodable;

use super::batches;
use super::work::FETCH_VERSION;

const RECORDS_PER_BATCH: i32 = 1000;
/// The number of batches in a response.
const BATCHES: i64 = 10;
/// The number of records in a response.
pub const RECORDS: u64 = BATCHES as u64 * RECORDS_PER_BATCH as u64;

/// A response for 10 topics with 10 partitions each, without new records.
pub fn partitions() -> Vec<u8> {
    let partitions = |_| {
        (0..10)
            .map(|index| PartitionData::default().with_partition_index(index))
            .collect()
    };
    let topic = |number| TopicName(format!("orders-{number}").into());
    let topics = (0..10).map(|number| {
        FetchableTopicResponse::default()
            .with_topic(topic(number))
            .with_partitions(partitions(number))
    });
    framed(&FetchResponse::default().with_responses(topics.collect()))
}

/// A response for one topic with 1 MB of records.
pub fn records() -> Vec<u8> {
    batches_of("orders", |number| batches::record(number, &[b'v'; 98]))
}

/// A response with partition changes from the metadata log. Each one has a new leader and an ISR of three.
pub fn metadata_log() -> Vec<u8> {
    let isr = [&[4][..], &1i32.to_be_bytes(), &2i32.to_be_bytes(), &3i32.to_be_bytes()].concat();
    batches_of(batches::METADATA_TOPIC, |number| {
        let fields: [&[u8]; 5] = [&number.to_be_bytes(), &[7; 16], &[2, 0, 13], &isr, &[1, 4, 0, 0, 0, 2]];
        batches::record(number, &batches::metadata_record(5, 0, &fields))
    })
}

fn batches_of(topic: &'static str, record: impl Fn(i32) -> Vec<u8>) -> Vec<u8> {
    let records: Vec<Vec<u8>> = (0..RECORDS_PER_BATCH).map(record).collect();
    let batches = (0..BATCHES).map(|number| batches::batch(number * i64::from(RECORDS_PER_BATCH), 0, &records));
    framed(&batches::fetch_response(topic, batches.collect::<Vec<_>>().concat()))
}

/// The message with its size prefix and its header: a correlation id of 0, and no tagged fields.
fn framed(response: &FetchResponse) -> Vec<u8> {
    let mut body = Vec::new();
    response
        .encode(&mut body, FETCH_VERSION)
        .expect("kafka-protocol supports this version");
    [&(body.len() as u32 + 5).to_be_bytes()[..], &[0; 5], &body].concat()
}
