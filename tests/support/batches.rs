//! Creates record batches like Kafka's `MemoryRecordsBuilder`, and records of the metadata log.

use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{FetchResponse, TopicName};
use kafka_protocol::protocol::StrBytes;

use super::wire::with_size_prefix;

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
    let after_crc = [
        &attributes.to_be_bytes()[..],
        &(count - 1).to_be_bytes(),
        &time_ms.to_be_bytes(),
        &time_ms.to_be_bytes(),
        &(-1i64).to_be_bytes(),
        &(-1i16).to_be_bytes(),
        &(-1i32).to_be_bytes(),
        &count.to_be_bytes(),
        payload,
    ]
    .concat();
    let length = (after_crc.len() + 9) as i32;
    let epoch = 7i32.to_be_bytes();
    let magic = [2u8];
    let crc = crc32c::crc32c(&after_crc).to_be_bytes();
    [
        &base_offset.to_be_bytes()[..],
        &length.to_be_bytes(),
        &epoch,
        &magic,
        &crc,
        &after_crc,
    ]
    .concat()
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
    let body = [
        &[0, 0][..],
        &varint(offset_delta),
        &[1],
        &varint(value.len() as i32),
        value,
        &[0],
    ]
    .concat();
    [&varint(body.len() as i32)[..], &body].concat()
}

/// The first record of a batch, with a key.
pub fn keyed_record(key: &[u8], value: &[u8]) -> Vec<u8> {
    let body = [
        &[0, 0, 0][..],
        &varint(key.len() as i32),
        key,
        &varint(value.len() as i32),
        value,
        &[0],
    ]
    .concat();
    [&varint(body.len() as i32)[..], &body].concat()
}

/// A record with a key, and with one header whose name is "header" and whose value is `header`.
pub fn record_with_header(offset_delta: i32, key: &[u8], value: &[u8], header: &[u8]) -> Vec<u8> {
    let sized = |bytes: &[u8]| [&varint(bytes.len() as i32), bytes].concat();
    let start = [vec![0, 0], varint(offset_delta)].concat();
    sized(
        &[
            start,
            sized(key),
            sized(value),
            varint(1),
            sized(b"header"),
            sized(header),
        ]
        .concat(),
    )
}

/// A message of magic 1 with the offset 0. With a `codec`, its value has to be compressed messages.
pub fn legacy_message(codec: u8, key: &[u8], value: &[u8]) -> Vec<u8> {
    let timestamp = 1_600_000_000_000_i64.to_be_bytes();
    let checked = [
        &[1, codec][..],
        &timestamp,
        &with_size_prefix(key),
        &with_size_prefix(value),
    ]
    .concat();
    let message = [&crc32fast::hash(&checked).to_be_bytes()[..], &checked].concat();
    [vec![0; 8], with_size_prefix(message)].concat()
}

/// A signed (zigzag) varint.
pub fn varint(value: i32) -> Vec<u8> {
    let mut zigzag = (value << 1 ^ value >> 31) as u32;
    let mut out = Vec::new();
    while zigzag > 0x7f {
        out.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag as u8);
    out
}

/// A record of the metadata log: frame version 1, its type, its version, its fields.
pub fn metadata_record(kind: u8, version: u8, fields: &[&[u8]]) -> Vec<u8> {
    [&[1, kind, version][..], &fields.concat()].concat()
}

/// FenceBrokerRecord v0.
pub fn fence(broker: i32, epoch: i64) -> Vec<u8> {
    metadata_record(7, 0, &[&broker.to_be_bytes(), &epoch.to_be_bytes(), &[0]])
}

/// UnfenceBrokerRecord v0.
pub fn unfence(broker: i32, epoch: i64) -> Vec<u8> {
    metadata_record(8, 0, &[&broker.to_be_bytes(), &epoch.to_be_bytes(), &[0]])
}

/// UnregisterBrokerRecord v0.
pub fn unregister(broker: i32, epoch: i64) -> Vec<u8> {
    metadata_record(1, 0, &[&broker.to_be_bytes(), &epoch.to_be_bytes(), &[0]])
}

/// FeatureLevelRecord v0.
pub fn feature_level(feature: &str, level: i16) -> Vec<u8> {
    metadata_record(
        12,
        0,
        &[
            &[feature.len() as u8 + 1],
            feature.as_bytes(),
            &level.to_be_bytes(),
            &[0],
        ],
    )
}

/// RegisterBrokerRecord v0, without listeners and features.
pub fn register(broker: i32, incarnation: [u8; 16], epoch: i64) -> Vec<u8> {
    metadata_record(
        0,
        0,
        &[
            &broker.to_be_bytes(),
            &incarnation,
            &epoch.to_be_bytes(),
            &[1, 1, 0, 1, 0],
        ],
    )
}

/// RegisterBrokerRecord v0 with one listener, on port 9092 of `host`.
pub fn register_at(host: &str, broker: i32, incarnation: [u8; 16], epoch: i64) -> Vec<u8> {
    let listener = [
        &[1, host.len() as u8 + 1][..],
        host.as_bytes(),
        &9092_u16.to_be_bytes(),
        &[0, 0, 0],
    ]
    .concat();
    metadata_record(
        0,
        0,
        &[
            &broker.to_be_bytes(),
            &incarnation,
            &epoch.to_be_bytes(),
            &[2],
            &listener,
            &[1, 0, 1, 0],
        ],
    )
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
    let body = [
        &[0, 0, 0][..],
        &varint(4),
        &key,
        &varint(value.len() as i32),
        value,
        &[0],
    ]
    .concat();
    batch(base_offset, 1 << 5, &[[&varint(body.len() as i32)[..], &body].concat()])
}

/// A control batch with a LeaderChangeMessage v0 for epoch 7. `granting` are the voters that voted for `leader`.
pub fn leader_change_batch(base_offset: i64, leader: i32, voters: &[i32], granting: &[i32]) -> Vec<u8> {
    let list = |nodes: &[i32]| {
        let mut array = vec![nodes.len() as u8 + 1];
        for node in nodes {
            array.extend(node.to_be_bytes());
            array.push(0); // No tagged fields.
        }
        array
    };
    let value = [&[0, 0][..], &leader.to_be_bytes(), &list(voters), &list(granting), &[0]].concat();
    control_batch(base_offset, 2, &value)
}
