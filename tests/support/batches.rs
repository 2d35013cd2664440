//! Creates record batches like Kafka's `MemoryRecordsBuilder`, and records of the metadata log.

use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{FetchResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use kraft_protocol::encode::{NewBatch, NewMessage, NewRecord, write_varint};
use kraft_protocol::schema::MessageSpec;
use kraft_protocol::schema::messages::{
    FEATURE_LEVEL_RECORD, FENCE_BROKER_RECORD, LEADER_CHANGE_MESSAGE, REGISTER_BROKER_RECORD, UNFENCE_BROKER_RECORD,
    UNREGISTER_BROKER_RECORD,
};
use serde_json::{Value as Json, json};
use uuid::Uuid;

use super::encoder::encode_json;

/// The topic of the KRaft metadata log.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

/// An uncompressed batch of already encoded records.
pub fn batch(base_offset: i64, attributes: i16, records: &[Vec<u8>]) -> Vec<u8> {
    batch_with_payload(base_offset, attributes, records.len() as i32, &records.concat())
}

/// A batch with the given payload, which may be compressed. Its timestamp is long before the start of any scenario.
pub fn batch_with_payload(base_offset: i64, attributes: i16, count: i32, payload: &[u8]) -> Vec<u8> {
    batch_at_time(1_600_000_000_000, base_offset, attributes, count, payload)
}

/// A batch with the given timestamp, in milliseconds since the epoch.
pub fn batch_at_time(time_ms: i64, base_offset: i64, attributes: i16, count: i32, payload: &[u8]) -> Vec<u8> {
    let batch = NewBatch {
        base_offset,
        leader_epoch: 7,
        attributes,
        last_offset_delta: count - 1,
        base_timestamp: time_ms,
        max_timestamp: time_ms,
        count,
        ..NewBatch::EMPTY
    };
    written(|out| batch.write(payload, out))
}

fn written(write: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(&mut bytes);
    bytes
}

/// Makes a batch part of a transaction of this producer.
pub fn in_transaction(mut batch: Vec<u8>, producer_id: i64, epoch: i16) -> Vec<u8> {
    batch[22] |= 1 << 4;
    batch[43..51].copy_from_slice(&producer_id.to_be_bytes());
    batch[51..53].copy_from_slice(&epoch.to_be_bytes());
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    batch
}

/// A record without key and headers.
pub fn record(offset_delta: i32, value: &[u8]) -> Vec<u8> {
    let record = NewRecord {
        offset_delta,
        value: Some(value),
        ..NewRecord::default()
    };
    written(|out| record.write(out))
}

/// The first record of a batch, with a key.
pub fn keyed_record(key: &[u8], value: &[u8]) -> Vec<u8> {
    let record = NewRecord {
        key: Some(key),
        value: Some(value),
        ..NewRecord::default()
    };
    written(|out| record.write(out))
}

/// A record with a key, and with one header whose name is "header" and whose value is `header`.
pub fn record_with_header(offset_delta: i32, key: &[u8], value: &[u8], header: &[u8]) -> Vec<u8> {
    let record = NewRecord {
        offset_delta,
        key: Some(key),
        value: Some(value),
        headers: &[(b"header", Some(header))],
        ..NewRecord::default()
    };
    written(|out| record.write(out))
}

/// A message of magic 1 with the offset 0. With a `codec`, its value has to be compressed messages.
pub fn legacy_message(codec: u8, key: &[u8], value: &[u8]) -> Vec<u8> {
    let message = NewMessage {
        offset: 0,
        attributes: codec as i8,
        timestamp: Some(1_600_000_000_000),
        key: Some(key),
        value: Some(value),
    };
    written(|out| message.write(out))
}

/// A signed (zigzag) varint.
pub fn varint(value: i32) -> Vec<u8> {
    written(|out| write_varint(value.into(), out))
}

/// A record of the metadata log: frame version 1, its type, its version, its fields.
pub fn metadata_record(kind: u8, version: u8, fields: &[&[u8]]) -> Vec<u8> {
    [&[1, kind, version][..], &fields.concat()].concat()
}

/// A record of the metadata log in version 0.
fn oldest_record(record: &'static MessageSpec, fields: &Json) -> Vec<u8> {
    metadata_record(record.key as u8, 0, &[&encode_json(record, 0, fields)])
}

/// FenceBrokerRecord v0.
pub fn fence(broker: i32, epoch: i64) -> Vec<u8> {
    oldest_record(&FENCE_BROKER_RECORD, &json!({"Id": broker, "Epoch": epoch}))
}

/// UnfenceBrokerRecord v0.
pub fn unfence(broker: i32, epoch: i64) -> Vec<u8> {
    oldest_record(&UNFENCE_BROKER_RECORD, &json!({"Id": broker, "Epoch": epoch}))
}

/// UnregisterBrokerRecord v0.
pub fn unregister(broker: i32, epoch: i64) -> Vec<u8> {
    oldest_record(
        &UNREGISTER_BROKER_RECORD,
        &json!({"BrokerId": broker, "BrokerEpoch": epoch}),
    )
}

/// FeatureLevelRecord v0.
pub fn feature_level(feature: &str, level: i16) -> Vec<u8> {
    oldest_record(&FEATURE_LEVEL_RECORD, &json!({"Name": feature, "FeatureLevel": level}))
}

/// RegisterBrokerRecord v0, without listeners and features.
pub fn register(broker: i32, incarnation: [u8; 16], epoch: i64) -> Vec<u8> {
    register_with(&json!([]), broker, incarnation, epoch)
}

/// RegisterBrokerRecord v0 with one listener, on port 9092 of `host`.
pub fn register_at(host: &str, broker: i32, incarnation: [u8; 16], epoch: i64) -> Vec<u8> {
    register_with(&json!([{"Host": host, "Port": 9092}]), broker, incarnation, epoch)
}

fn register_with(listeners: &Json, broker: i32, incarnation: [u8; 16], epoch: i64) -> Vec<u8> {
    let id = Uuid::from_bytes(incarnation).to_string();
    let fields =
        json!({"BrokerId": broker, "IncarnationId": id, "BrokerEpoch": epoch, "EndPoints": listeners, "Rack": null});
    oldest_record(&REGISTER_BROKER_RECORD, &fields)
}

/// A Fetch response that returns `records` for partition 0 of `topic`.
pub fn fetch_response(topic: &'static str, records: Vec<u8>) -> FetchResponse {
    let partition = PartitionData::default().with_records(Some(records.into()));
    let topic = FetchableTopicResponse::default()
        .with_topic(TopicName(StrBytes::from_static_str(topic)))
        .with_partitions(vec![partition]);
    FetchResponse::default().with_responses(vec![topic])
}

/// A batch of one control record of this type.
pub fn control_batch(base_offset: i64, kind: i16, value: &[u8]) -> Vec<u8> {
    let key = [&[0, 0][..], &kind.to_be_bytes()].concat();
    batch(base_offset, 1 << 5, &[keyed_record(&key, value)])
}

/// A control batch with a LeaderChangeMessage v0 for epoch 7. `granting` are the voters that voted for `leader`.
pub fn leader_change_batch(base_offset: i64, leader: i32, voters: &[i32], granting: &[i32]) -> Vec<u8> {
    let list = |nodes: &[i32]| Json::from_iter(nodes.iter().map(|node| json!({"VoterId": node})));
    let fields = json!({"LeaderId": leader, "Voters": list(voters), "GrantingVoters": list(granting)});
    control_batch(base_offset, 2, &encode_json(&LEADER_CHANGE_MESSAGE, 0, &fields))
}
