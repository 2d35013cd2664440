//! Produce requests and their responses, from an independent encoder.

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse, RequestHeader, ResponseHeader, TopicName};
use kafka_protocol::protocol::{Encodable, HeaderVersion};

use super::batches::{batch, record};

/// A request in a version up to 12, with one record whose value has `bytes` bytes.
pub fn request(version: i16, id: i32, client: &'static str, bytes: usize) -> Vec<u8> {
    request_with_batches(version, id, client, batch(0, 0, &[record(0, &vec![b'x'; bytes])]))
}

/// Like [`request`], with any bytes as its record batches.
pub fn request_with_batches(version: i16, id: i32, client: &'static str, records: Vec<u8>) -> Vec<u8> {
    let header = RequestHeader::default()
        .with_request_api_version(version)
        .with_correlation_id(id)
        .with_client_id(Some(client.into()));
    let topic = TopicProduceData::default()
        .with_name(TopicName("orders".into()))
        .with_partition_data(vec![PartitionProduceData::default().with_records(Some(records.into()))]);
    let body = ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(30_000)
        .with_topic_data(vec![topic]);
    framed(&header, &body, version)
}

/// The response to [`request`], with `partitions` partitions.
pub fn response(version: i16, id: i32, partitions: i32) -> Vec<u8> {
    let partitions = (0..partitions).map(|index| PartitionProduceResponse::default().with_index(index));
    let topic = TopicProduceResponse::default()
        .with_name(TopicName("orders".into()))
        .with_partition_responses(partitions.collect());
    let body = ProduceResponse::default().with_responses(vec![topic]);
    framed(&ResponseHeader::default().with_correlation_id(id), &body, version)
}

/// The response to [`request`] for partition 0, with an error code and the offset of the first record.
pub fn result(version: i16, id: i32, error: i16, base_offset: i64) -> Vec<u8> {
    let partition = PartitionProduceResponse::default()
        .with_error_code(error)
        .with_base_offset(base_offset);
    let topic = TopicProduceResponse::default()
        .with_name(TopicName("orders".into()))
        .with_partition_responses(vec![partition]);
    let body = ProduceResponse::default().with_responses(vec![topic]);
    framed(&ResponseHeader::default().with_correlation_id(id), &body, version)
}

/// A header and a body of any API, after their size prefix.
pub fn framed<B: Encodable + HeaderVersion>(header: &impl Encodable, body: &B, version: i16) -> Vec<u8> {
    let mut message = Vec::new();
    header
        .encode(&mut message, B::header_version(version))
        .expect("kafka-protocol should support this version");
    body.encode(&mut message, version)
        .expect("kafka-protocol should support this version");
    [&(message.len() as u32).to_be_bytes()[..], &message].concat()
}
