//! Test cases for the rules about record batches and the metadata log.

use kafka_protocol::messages::fetch_snapshot_response::{PartitionSnapshot, TopicSnapshot};
use kafka_protocol::messages::{BrokerHeartbeatRequest, FetchRequest, FetchSnapshotRequest, FetchSnapshotResponse};
use kafka_protocol::protocol::StrBytes;

use super::messages::{heartbeat, incarnation, registration};
use super::pair::Pair;
use super::quorum::{log_fetch_request, log_fetch_response};
use super::scenes::register_broker;
use crate::support::batches::{
    METADATA_TOPIC, batch, batch_at_time, batch_with_payload, feature_level, fence, fetch_response, keyed_record,
    metadata_record, record, register, unregister,
};
use crate::support::scenario::{ConnectionHandle, HOST_1, Scenario};

/// The test cases of this file, grouped by subject.
pub const PAIRS: &[&[Pair]] = &[BATCHES, LOG];

/// A version of Fetch that has topic names instead of ids.
const FETCH_VERSION: i16 = 12;

/// A follower fetches `records` from `topic` on a new connection.
fn fetch_records(scenario: &mut Scenario, topic: &'static str, records: Vec<u8>) {
    let connection = scenario.connect(HOST_1);
    fetch_records_on(scenario, connection, topic, records);
}

fn fetch_records_on(scenario: &mut Scenario, connection: ConnectionHandle, topic: &'static str, records: Vec<u8>) {
    scenario.request(connection, FETCH_VERSION, &FetchRequest::default());
    scenario.respond(connection, &fetch_response(topic, records));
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

const BATCHES: &[Pair] = &[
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
                batch_with_payload(5, 1, 1, &gzip(&record(0, &vec![0; 20 << 20]))),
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
        text: "only the first 10666176 decompressed bytes are shown",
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

const LOG: &[Pair] = &[
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| {
            let connection = register_broker(scenario, &registration(1), 7);
            scenario.request(connection, 1, &heartbeat(1, 7));
            scenario.pause(9_000);
            // The replica reads it later.
            let fenced = batch_at_time(scenario.time_ms(), 40, 0, 1, &record(0, &fence(1, 7)));
            scenario.pause(500);
            fetch_records(scenario, METADATA_TOPIC, fenced);
        },
        does_not_trigger: |scenario| {
            register_broker(scenario, &registration(1), 7);
            fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))]));
        },
        field: "",
        evidence_frame: Some(3),
        text: "Broker 1 was fenced",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))])),
        does_not_trigger: |scenario| {
            fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))]));
        },
        field: "",
        evidence_frame: None,
        text: "Broker 1 was fenced",
    },
    Pair {
        // The broker's heartbeats name no cluster, and began before the capture.
        rule: "broker_fenced",
        triggers: |scenario| {
            let [broker, replica] = [HOST_1; 2].map(|host| scenario.connect(host));
            scenario.request(broker, 1, &heartbeat(1, 7));
            scenario.pause(9_500);
            scenario.request(replica, FETCH_VERSION, &log_fetch_request(2, 40));
            scenario.respond(
                replica,
                &fetch_response(METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))])),
            );
        },
        does_not_trigger: |scenario| {
            fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))]));
        },
        field: "",
        evidence_frame: Some(1),
        text: "Broker 1 was fenced",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| fetch_after_election(scenario, &[heartbeat(1, 7)], fence(1, 7)),
        does_not_trigger: |scenario| fetch_after_election(scenario, &[heartbeat(1, 7)], unregister(1, 7)),
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3000 fenced broker 1",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| fetch_after_election(scenario, &[], fence(1, 7)),
        does_not_trigger: |scenario| fetch_after_election(scenario, &[], unregister(1, 7)),
        field: "",
        evidence_frame: None,
        text: "Controller 3000 fenced broker 1",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| {
            let connection = register_broker(scenario, &registration(1), 7);
            scenario.request(connection, 1, &shutdown_heartbeat());
            fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))]));
        },
        does_not_trigger: |scenario| {
            let connection = register_broker(scenario, &registration(1), 7);
            scenario.request(connection, 1, &shutdown_heartbeat());
            fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))]));
        },
        field: "",
        evidence_frame: Some(3),
        text: "Broker 1 was fenced at its own request (fencing or controlled shutdown)",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| fetch_after_election(scenario, &[shutdown_heartbeat()], fence(1, 7)),
        does_not_trigger: |scenario| fetch_after_election(scenario, &[shutdown_heartbeat()], unregister(1, 7)),
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3000 fenced broker 1 at its own request (fencing or controlled shutdown)",
    },
    Pair {
        rule: "broker_unregistered",
        triggers: |scenario| fetch_after_election(scenario, &[], unregister(1, 7)),
        does_not_trigger: |scenario| fetch_after_election(scenario, &[], fence(1, 7)),
        field: "",
        evidence_frame: None,
        text: "Controller 3000 unregistered broker 1",
    },
    Pair {
        rule: "broker_unregistered",
        triggers: |scenario| fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))])),
        does_not_trigger: |scenario| fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))])),
        field: "",
        evidence_frame: None,
        text: "Broker 1 was unregistered",
    },
    Pair {
        rule: "level_finalized",
        triggers: |scenario| {
            fetch_records(
                scenario,
                METADATA_TOPIC,
                batch(40, 0, &[record(0, &feature_level("metadata.version", 25))]),
            );
        },
        does_not_trigger: |scenario| fetch_records(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))])),
        field: "",
        evidence_frame: None,
        text: "metadata.version was finalized at level 25",
    },
    Pair {
        rule: "registered_elsewhere",
        triggers: |scenario| register_then_log(scenario, 2),
        does_not_trigger: |scenario| register_then_log(scenario, 1),
        field: "",
        evidence_frame: Some(1),
        text: "In the metadata log, broker 1 is another process than the one that registered",
    },
];

/// The heartbeat of a broker that wants to shut down.
fn shutdown_heartbeat() -> BrokerHeartbeatRequest {
    heartbeat(1, 7).with_want_shut_down(true)
}

/// A replica learns the leader of an epoch, and then fetches a record that was written in that epoch.
fn fetch_after_election(scenario: &mut Scenario, heartbeats: &[BrokerHeartbeatRequest], value: Vec<u8>) {
    let [broker, replica] = [HOST_1; 2].map(|host| scenario.connect(host));
    for request in heartbeats {
        scenario.request(broker, 1, request);
    }
    scenario.request(replica, FETCH_VERSION, &log_fetch_request(2, 40));
    scenario.respond(replica, &log_fetch_response(0, (3000, 7), 40, Vec::new()));
    scenario.request(replica, FETCH_VERSION, &log_fetch_request(2, 40));
    scenario.respond(
        replica,
        &log_fetch_response(0, (3000, 7), 41, batch(40, 0, &[record(0, &value)])),
    );
}

/// Process 1 registers as broker 1, and the metadata log then shows a registration by `process`.
fn register_then_log(scenario: &mut Scenario, process: u8) {
    register_broker(scenario, &registration(1), 7);
    let logged = register(1, incarnation(process).into_bytes(), 7);
    fetch_records(scenario, METADATA_TOPIC, batch(7, 0, &[record(0, &logged)]));
}

#[test]
fn a_record_that_is_fetched_again_is_not_reported_again() {
    let mut scenario = Scenario::new();
    for _ in 0..2 {
        fetch_records(
            &mut scenario,
            METADATA_TOPIC,
            batch(40, 0, &[record(0, &fence(1, 7)), record(1, &unregister(1, 7))]),
        );
    }
    let count_findings = |message| {
        scenario
            .expert_items(message)
            .iter()
            .filter(|item| item.rule.name.starts_with("broker_"))
            .count()
    };
    assert_eq!(
        [
            count_findings(&scenario.messages[1]),
            count_findings(&scenario.messages[3])
        ],
        [2, 0]
    );
}
