//! Test cases for the faults in the bytes of a message or a record batch.

use kafka_protocol::messages::fetch_snapshot_response::{PartitionSnapshot, TopicSnapshot};
use kafka_protocol::messages::{FetchSnapshotRequest, FetchSnapshotResponse};
use kafka_protocol::protocol::StrBytes;
use kraft_testing::batches::{METADATA_TOPIC, batch, batch_with_payload, fence, keyed_record, metadata_record, record};
use kraft_testing::edit::{drop_last_bytes, replace_field, replace_length_prefix};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::broker::{REGISTRATION_VERSION, send_registration, start_registration};
use kraft_testing::scenes::messages::{heartbeat, listener, registration};
use kraft_testing::scenes::metadata_log::fetch_records;

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    // Encodings that Kafka's decoder rejects.
    Pair {
        rule: "truncated",
        triggers: |scenario| send_edited(scenario, |bytes| drop_last_bytes(bytes, 5)),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| drop_last_bytes(bytes, 0)),
        field: "Undecoded",
        evidence_frame: None,
        text: "needs 8 bytes, but only 4 are left in the message",
    },
    Pair {
        rule: "count_too_large",
        triggers: |scenario| send_edited(scenario, |bytes| replace_length_prefix(bytes, "LogDirs", &[27])),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| replace_length_prefix(bytes, "LogDirs", &[26])),
        field: "Undecoded",
        evidence_frame: None,
        text: "declares 26 elements, but only 25 bytes are left in the message",
    },
    Pair {
        rule: "varint_too_long",
        triggers: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "Rack", &[0x80, 0x80, 0x80, 0x80, 0x80, 0x00])
            });
        },
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "Rack", &[0x80, 0x80, 0x80, 0x80, 0x00])
            });
        },
        field: "Undecoded",
        evidence_frame: None,
        text: "has a varint that continues after its fifth byte",
    },
    Pair {
        rule: "null_not_allowed",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "ClusterId", &[0])),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "Rack", &[0])),
        field: "ClusterId",
        evidence_frame: None,
        text: "is null, which Kafka does not allow here",
    },
    Pair {
        rule: "string_too_long",
        triggers: |scenario| send_host_of_length(scenario, 32_768),
        does_not_trigger: |scenario| send_host_of_length(scenario, 32_767),
        field: "Listeners[0].Host length",
        evidence_frame: None,
        text: "is 32768 bytes long, but Kafka allows at most 32767",
    },
    Pair {
        rule: "frame_length",
        triggers: |scenario| send_edited(scenario, |bytes| [&[0xff; 4], &bytes[4..]].concat()),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| bytes),
        field: "Size",
        evidence_frame: None,
        text: "size -1 is not plausible: framing is lost here",
    },
    // Unusual encodings that Kafka's decoder accepts silently.
    Pair {
        rule: "negative_length",
        triggers: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "RequestHeader.ClientId", &[0xff, 0xfe])
            });
        },
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "RequestHeader.ClientId", &[0xff, 0xff])
            });
        },
        field: "RequestHeader.ClientId",
        evidence_frame: None,
        text: "length -2 is read as null",
    },
    Pair {
        rule: "odd_bool",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "IsMigratingZkBroker", &[2])),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "IsMigratingZkBroker", &[1])),
        field: "IsMigratingZkBroker",
        evidence_frame: None,
        text: "byte 0x02 is read as true",
    },
    Pair {
        rule: "invalid_utf8",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "Rack", &[3, 0xc3, 0x28])),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "Rack", &[3, 0xc3, 0xa9])),
        field: "Rack text",
        evidence_frame: None,
        text: "is not valid UTF-8; Kafka replaces invalid bytes with U+FFFD",
    },
    Pair {
        rule: "padded_varint",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "Rack", &[0x80, 0x00])),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "Rack", &[0x00])),
        field: "Rack",
        evidence_frame: None,
        text: "varint is longer than necessary",
    },
    Pair {
        rule: "varint_overflow",
        triggers: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "Rack", &[0x80, 0x80, 0x80, 0x80, 0x10])
            });
        },
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "Rack", &[0x80, 0x80, 0x80, 0x80, 0x00])
            });
        },
        field: "Rack",
        evidence_frame: None,
        text: "varint exceeds 32 bits; Kafka drops the excess",
    },
    Pair {
        rule: "tag_order",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "TaggedFields", &[2, 9, 0, 8, 0])),
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| replace_field(bytes, "TaggedFields", &[2, 8, 0, 9, 0]));
        },
        field: "TaggedFields[1].Tag",
        evidence_frame: None,
        text: "tag 8 follows tag 9",
    },
    Pair {
        rule: "tag_order",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "TaggedFields", &[2, 9, 0, 9, 0])),
        does_not_trigger: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "TaggedFields", &[1, 9, 0])),
        field: "TaggedFields[1].Tag",
        evidence_frame: None,
        text: "tag 9 is repeated",
    },
    Pair {
        rule: "trailing_bytes",
        triggers: |scenario| send_edited(scenario, |bytes| replace_field(bytes, "TaggedFields", &[0, 1, 2, 3])),
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| replace_field(bytes, "TaggedFields", &[1, 1, 2, 3, 4]));
        },
        field: "Undecoded",
        evidence_frame: None,
        text: "3 bytes follow the end of the message",
    },
    Pair {
        rule: "tag_size",
        triggers: |scenario| send_heartbeat_with_tags(scenario, &[1, 0, 3, 1, 0xaa, 0xbb]),
        does_not_trigger: |scenario| send_heartbeat_with_tags(scenario, &[1, 0, 1, 1]),
        field: "OfflineLogDirs",
        evidence_frame: None,
        text: "has the size 1, but its tagged field declares 3; Kafka ignores that size",
    },
    Pair {
        rule: "tag_not_in_version",
        triggers: |scenario| send_old_heartbeat_with_tags(scenario, &[1, 0, 1, 1]),
        does_not_trigger: |scenario| send_old_heartbeat_with_tags(scenario, &[1, 9, 1, 1]),
        field: "TaggedFields[0].Tag",
        evidence_frame: None,
        text: "0 is not valid in this version; it was added in v1",
    },
    // Bytes that the plugin cannot decode.
    Pair {
        rule: "unknown_version",
        triggers: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "RequestHeader.RequestApiVersion", &[0, 8])
            });
        },
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "RequestHeader.RequestApiVersion", &[0, 7])
            });
        },
        field: "RequestHeader.RequestApiVersion",
        evidence_frame: None,
        text: "v8 is unknown; this plugin decodes v0 to v4",
    },
    Pair {
        rule: "older_layout",
        triggers: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "RequestHeader.RequestApiVersion", &[0, 5])
            });
        },
        does_not_trigger: |scenario| {
            send_edited(scenario, |bytes| {
                replace_field(bytes, "RequestHeader.RequestApiVersion", &[0, 4])
            });
        },
        field: "RequestHeader.RequestApiVersion",
        evidence_frame: None,
        text: "v5 is unknown; decoded with the layout of v4, whose fields may have changed",
    },
    Pair {
        rule: "unframed",
        triggers: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.stray_client_bytes(connection, vec![1, 2, 3, 4, 5]);
        },
        does_not_trigger: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.client_bytes(connection, vec![0, 0, 0, 1, 5]);
        },
        field: "Undecoded",
        evidence_frame: None,
        text: "belongs to no known message: framing was lost, or the capture starts mid-stream. Decoding resumes at the next \
               message that is recognized",
    },
    Pair {
        rule: "other_protocol",
        triggers: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.stray_server_bytes(connection, vec![21, 3, 3, 0, 2, 2, 40]);
        },
        does_not_trigger: |scenario| {
            let connection = start_registration(scenario, &registration(1));
            scenario.stray_server_bytes(connection, vec![21, 2, 3, 0, 2, 2, 40]);
        },
        field: "Undecoded",
        evidence_frame: None,
        text: "is not Kafka's protocol",
    },
    Pair {
        rule: "too_many_values",
        triggers: |scenario| send_empty_tags(scenario, 80_000),
        does_not_trigger: |scenario| send_empty_tags(scenario, 60_000),
        field: "Undecoded",
        evidence_frame: None,
        text: "has more than 400000 values; the rest is not shown",
    },
    // Record batches.
    Pair {
        rule: "cut_batch",
        triggers: |scenario| {
            fetch_records(
                scenario,
                "orders",
                [plain_batch(), plain_batch()[..70].to_vec()].concat(),
            );
        },
        does_not_trigger: |scenario| fetch_records(scenario, "orders", [plain_batch(), plain_batch()].concat()),
        field: "Responses[0].Partitions[0].Records.RecordBatch",
        evidence_frame: None,
        text: "truncated by the broker, which is normal at the end of a response",
    },
    Pair {
        rule: "wrong_crc",
        triggers: |scenario| fetch_records(scenario, "orders", patched_batch(17, &[1, 2, 3, 4])),
        does_not_trigger: |scenario| fetch_records(scenario, "orders", plain_batch()),
        field: "Responses[0].Partitions[0].Records.RecordBatch.Crc",
        evidence_frame: None,
        text: "the correct checksum is 0x5543e71a: the batch is damaged, or was not written by Kafka",
    },
    Pair {
        rule: "invalid_batch",
        triggers: |scenario| fetch_records(scenario, "orders", [plain_batch(), plain_batch()].concat()),
        does_not_trigger: |scenario| {
            fetch_records(
                scenario,
                "orders",
                [plain_batch(), batch(6, 0, &[record(0, b"value")])].concat(),
            );
        },
        field: "Responses[0].Partitions[0].Records.RecordBatch.BaseOffset",
        evidence_frame: None,
        text: "the base offset lies before the end of the previous batch",
    },
    Pair {
        rule: "unused_bytes",
        triggers: |scenario| {
            let records = [record(0, b"value"), record(1, b"value")].concat();
            fetch_records(scenario, "orders", batch_with_payload(5, 0, 1, &records));
        },
        does_not_trigger: |scenario| fetch_records(scenario, "orders", plain_batch()),
        field: "Responses[0].Partitions[0].Records.RecordBatch.Rest",
        evidence_frame: None,
        text: "12 bytes are left after as many records as the batch counts",
    },
    Pair {
        rule: "batch_length",
        triggers: |scenario| {
            fetch_records(
                scenario,
                "orders",
                [plain_batch(), patched_batch(8, &48i32.to_be_bytes())].concat(),
            );
        },
        does_not_trigger: |scenario| fetch_records(scenario, "orders", plain_batch()),
        field: "ByteRange { at: 146, len: 4 }",
        evidence_frame: None,
        text: "a length of 48 bytes is not possible",
    },
    Pair {
        rule: "unknown_magic",
        triggers: |scenario| fetch_records(scenario, "orders", [plain_batch(), patched_batch(16, &[3])].concat()),
        does_not_trigger: |scenario| fetch_records(scenario, "orders", plain_batch()),
        field: "Responses[0].Partitions[0].Records.RecordBatch.Magic",
        evidence_frame: None,
        text: "format 3 is unknown; Kafka uses 0 to 2",
    },
    Pair {
        rule: "not_decompressed",
        triggers: |scenario| fetch_records(scenario, "orders", batch_with_payload(5, 1, 1, b"no gzip")),
        does_not_trigger: |scenario| {
            fetch_records(
                scenario,
                "orders",
                batch_with_payload(5, 1, 1, &gzip(&record(0, b"value"))),
            );
        },
        field: "Responses[0].Partitions[0].Records.RecordBatch.Records[0]",
        evidence_frame: None,
        text: "the records cannot be decompressed as gzip",
    },
    Pair {
        rule: "decompression_bound",
        triggers: |scenario| {
            fetch_records(
                scenario,
                "orders",
                batch_with_payload(5, 1, 1, &gzip(&record(0, &vec![0; 257 << 20]))),
            );
        },
        does_not_trigger: |scenario| {
            fetch_records(
                scenario,
                "orders",
                batch_with_payload(5, 1, 1, &gzip(&record(0, &vec![0; 1 << 19]))),
            );
        },
        field: "Responses[0].Partitions[0].Records.RecordBatch.Records[1]",
        evidence_frame: None,
        text: "only the first 268434965 decompressed bytes are shown",
    },
    Pair {
        rule: "unknown_record",
        triggers: |scenario| {
            fetch_records(
                scenario,
                METADATA_TOPIC,
                batch(5, 0, &[record(0, &metadata_record(99, 0, &[&[0]]))]),
            );
        },
        does_not_trigger: |scenario| fetch_records(scenario, METADATA_TOPIC, batch(5, 0, &[record(0, &fence(1, 7))])),
        field: "Responses[0].Partitions[0].Records.RecordBatch.Records[0].Value.MetadataRecord.Rest",
        evidence_frame: None,
        text: "type 99 in version 0 is unknown: the record is not decoded",
    },
    Pair {
        rule: "unknown_record",
        triggers: |scenario| fetch_records(scenario, METADATA_TOPIC, batch(5, 0, &[record(0, b"\x02\x0c\x00")])),
        does_not_trigger: |scenario| fetch_records(scenario, METADATA_TOPIC, batch(5, 0, &[record(0, &fence(1, 7))])),
        field: "Responses[0].Partitions[0].Records.RecordBatch.Records[0].Value",
        evidence_frame: None,
        text: "does not begin with 1 like a metadata record: the record is not decoded",
    },
    Pair {
        rule: "undecoded_internal_record",
        triggers: |scenario| {
            let records = batch(5, 0, &[keyed_record(b"\0\x63\0\x01g", b"value")]);
            fetch_records(scenario, "__consumer_offsets", records);
        },
        does_not_trigger: |scenario| {
            let records = batch(5, 0, &[keyed_record(b"\0\x63\0\x01g", b"value")]);
            fetch_records(scenario, "orders", records);
        },
        field: "Responses[0].Partitions[0].Records.RecordBatch.Records[0].Key",
        evidence_frame: None,
        text: "record type 99 is unknown: not decoded",
    },
    Pair {
        rule: "part_of_batch",
        triggers: |scenario| fetch_snapshot_chunk(scenario, 0, &plain_batch()[..40]),
        does_not_trigger: |scenario| fetch_snapshot_chunk(scenario, 0, &plain_batch()),
        field: "Topics[0].Partitions[0].UnalignedRecords.Rest",
        evidence_frame: None,
        text: "the beginning of a batch that a later response completes",
    },
];

/// Sends a registration whose encoded bytes are modified by `change`.
fn send_edited(scenario: &mut Scenario, change: fn(Vec<u8>) -> Vec<u8>) {
    let connection = scenario.connect(HOST_1);
    scenario.request_with(connection, REGISTRATION_VERSION, &registration(1), change);
}

fn send_host_of_length(scenario: &mut Scenario, bytes: usize) {
    let listener = listener("PLAINTEXT", "").with_host("h".repeat(bytes).into());
    send_registration(scenario, &registration(1).with_listeners(vec![listener]));
}

fn send_heartbeat_with_tags(scenario: &mut Scenario, tags: &[u8]) {
    let connection = scenario.connect(HOST_1);
    scenario.request_with(connection, 1, &heartbeat(1, 7), |bytes| {
        replace_field(bytes, "TaggedFields", tags)
    });
}

/// Sends a heartbeat in v0, which has no tagged fields of its own, with these bytes as its tagged field section.
fn send_old_heartbeat_with_tags(scenario: &mut Scenario, tags: &[u8]) {
    let connection = scenario.connect(HOST_1);
    scenario.request_with(connection, 0, &heartbeat(1, 7), |bytes| {
        replace_field(bytes, "TaggedFields", tags)
    });
}

/// Sends a registration with `count` empty tagged fields, all with tag 0.
fn send_empty_tags(scenario: &mut Scenario, count: usize) {
    let count_bytes = [count as u8 | 0x80, (count >> 7) as u8 | 0x80, (count >> 14) as u8];
    let tags = [&count_bytes[..], &vec![0; 2 * count]].concat();
    let connection = scenario.connect(HOST_1);
    scenario.request_with(connection, REGISTRATION_VERSION, &registration(1), |bytes| {
        replace_field(bytes, "TaggedFields", &tags)
    });
}

/// A replica fetches `bytes` at `position` of a snapshot that is as long as one [`plain_batch`].
fn fetch_snapshot_chunk(scenario: &mut Scenario, position: i64, bytes: &[u8]) {
    let partition = PartitionSnapshot::default()
        .with_size(plain_batch().len() as i64)
        .with_position(position)
        .with_unaligned_records(bytes.to_vec().into());
    let topic = TopicSnapshot::default()
        .with_name(StrBytes::from_static_str(METADATA_TOPIC).into())
        .with_partitions(vec![partition]);
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 0, &FetchSnapshotRequest::default());
    scenario.respond(connection, &FetchSnapshotResponse::default().with_topics(vec![topic]));
}

/// A batch of one record of an ordinary topic.
fn plain_batch() -> Vec<u8> {
    batch(5, 0, &[record(0, b"value")])
}

/// A [`plain_batch`] with the bytes at offset `at` overwritten.
fn patched_batch(at: usize, to: &[u8]) -> Vec<u8> {
    let mut bytes = plain_batch();
    bytes[at..at + to.len()].copy_from_slice(to);
    bytes
}

/// Compresses `payload` with gzip.
fn gzip(payload: &[u8]) -> Vec<u8> {
    use std::io::Write;
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(payload).expect("writing to a Vec should not fail");
    encoder.finish().expect("writing to a Vec should not fail")
}
