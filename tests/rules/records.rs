//! Test cases for the rules about record batches and the metadata log.

use kafka_protocol::messages::fetch_snapshot_response::{PartitionSnapshot, TopicSnapshot};
use kafka_protocol::messages::{BrokerHeartbeatRequest, FetchRequest, FetchSnapshotRequest, FetchSnapshotResponse};
use kafka_protocol::protocol::StrBytes;

use super::messages::{heartbeat, incarnation, registration};
use super::pair::Pair;
use super::quorum::{fetch, fetched as led};
use super::scenes::joins;
use crate::support::batches::{
    METADATA_TOPIC, batch, batch_at_time, batch_with_payload, feature_level, fence, fetch_response, metadata_record,
    record, register, unregister,
};
use crate::support::scenario::{ConnectionHandle, HOST_1, Scenario};

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[BATCHES, LOG];

/// A version of Fetch with names of topics.
const VERSION: i16 = 12;

/// A follower gets these bytes of a topic.
fn fetches(scenario: &mut Scenario, topic: &'static str, records: Vec<u8>) {
    let line = scenario.connect(HOST_1);
    fetches_on(scenario, line, topic, records);
}

fn fetches_on(scenario: &mut Scenario, line: ConnectionHandle, topic: &'static str, records: Vec<u8>) {
    scenario.request(line, VERSION, &FetchRequest::default());
    scenario.respond(line, &fetch_response(topic, records));
}

/// A replica gets these bytes of a snapshot that is as long as a batch.
fn fetches_chunk(scenario: &mut Scenario, position: i64, bytes: &[u8]) {
    let partition = PartitionSnapshot::default()
        .with_size(plain().len() as i64)
        .with_position(position)
        .with_unaligned_records(bytes.to_vec().into());
    let topic = TopicSnapshot::default()
        .with_name(StrBytes::from_static_str(METADATA_TOPIC).into())
        .with_partitions(vec![partition]);
    let line = scenario.connect(HOST_1);
    scenario.request(line, 0, &FetchSnapshotRequest::default());
    scenario.respond(line, &FetchSnapshotResponse::default().with_topics(vec![topic]));
}

/// A batch of one record of an ordinary topic.
fn plain() -> Vec<u8> {
    batch(5, 0, &[record(0, b"value")])
}

fn changed(at: usize, to: &[u8]) -> Vec<u8> {
    let mut bytes = plain();
    bytes[at..at + to.len()].copy_from_slice(to);
    bytes
}

/// A batch whose payload gzip gives.
fn zipped(payload: &[u8]) -> Vec<u8> {
    use std::io::Write;
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(payload).expect("memory takes it");
    encoder.finish().expect("memory takes it")
}

const BATCHES: &[Pair] = &[
    Pair {
        rule: "cut_batch",
        triggers: |scenario| fetches(scenario, "orders", [plain(), plain()[..70].to_vec()].concat()),
        does_not_trigger: |scenario| fetches(scenario, "orders", [plain(), plain()].concat()),
        field: "Responses[0].Partitions[0].Records.RecordBatch",
        evidence_frame: None,
        text: "truncated by the broker, which is normal at the end of a response",
    },
    Pair {
        rule: "wrong_crc",
        triggers: |scenario| fetches(scenario, "orders", changed(17, &[1, 2, 3, 4])),
        does_not_trigger: |scenario| fetches(scenario, "orders", plain()),
        field: "Responses[0].Partitions[0].Records.RecordBatch.Crc",
        evidence_frame: None,
        text: "the correct checksum is 0x5543e71a: the batch is damaged, or was not written by Kafka",
    },
    Pair {
        rule: "batch_length",
        triggers: |scenario| fetches(scenario, "orders", [plain(), changed(8, &48i32.to_be_bytes())].concat()),
        does_not_trigger: |scenario| fetches(scenario, "orders", plain()),
        field: "ByteRange { at: 146, len: 4 }",
        evidence_frame: None,
        text: "a length of 48 bytes is not possible",
    },
    Pair {
        rule: "unknown_magic",
        triggers: |scenario| fetches(scenario, "orders", [plain(), changed(16, &[3])].concat()),
        does_not_trigger: |scenario| fetches(scenario, "orders", plain()),
        field: "Responses[0].Partitions[0].Records.RecordBatch.Magic",
        evidence_frame: None,
        text: "format 3 is unknown; Kafka uses 0 to 2",
    },
    Pair {
        rule: "not_decompressed",
        triggers: |scenario| fetches(scenario, "orders", batch_with_payload(5, 1, 1, b"no gzip")),
        does_not_trigger: |scenario| {
            fetches(
                scenario,
                "orders",
                batch_with_payload(5, 1, 1, &zipped(&record(0, b"value"))),
            )
        },
        field: "Responses[0].Partitions[0].Records.RecordBatch.Records[0]",
        evidence_frame: None,
        text: "the compressed data is damaged or uses an unknown codec",
    },
    Pair {
        rule: "decompression_bound",
        triggers: |scenario| {
            fetches(
                scenario,
                "orders",
                batch_with_payload(5, 1, 1, &zipped(&record(0, &vec![0; 20 << 20]))),
            )
        },
        does_not_trigger: |scenario| {
            fetches(
                scenario,
                "orders",
                batch_with_payload(5, 1, 1, &zipped(&record(0, &vec![0; 1 << 19]))),
            )
        },
        field: "Responses[0].Partitions[0].Records.RecordBatch.Records[1]",
        evidence_frame: None,
        text: "only the first 16777216 decompressed bytes are shown",
    },
    Pair {
        rule: "unknown_record",
        triggers: |scenario| {
            fetches(
                scenario,
                METADATA_TOPIC,
                batch(5, 0, &[record(0, &metadata_record(99, 0, &[&[0]]))]),
            )
        },
        does_not_trigger: |scenario| fetches(scenario, METADATA_TOPIC, batch(5, 0, &[record(0, &fence(1, 7))])),
        field: "Responses[0].Partitions[0].Records.RecordBatch.Records[0].Value.MetadataRecord.Rest",
        evidence_frame: None,
        text: "type 99 in version 0 is unknown: the record is not decoded",
    },
    Pair {
        rule: "unknown_record",
        triggers: |scenario| fetches(scenario, METADATA_TOPIC, batch(5, 0, &[record(0, b"\x02\x0c\x00")])),
        does_not_trigger: |scenario| fetches(scenario, METADATA_TOPIC, batch(5, 0, &[record(0, &fence(1, 7))])),
        field: "Responses[0].Partitions[0].Records.RecordBatch.Records[0].Value",
        evidence_frame: None,
        text: "does not begin with 1 like a metadata record: the record is not decoded",
    },
    Pair {
        rule: "part_of_batch",
        triggers: |scenario| fetches_chunk(scenario, 0, &plain()[..40]),
        does_not_trigger: |scenario| fetches_chunk(scenario, 0, &plain()),
        field: "Topics[0].Partitions[0].UnalignedRecords.Rest",
        evidence_frame: None,
        text: "the beginning of a batch that a later response completes",
    },
];

const LOG: &[Pair] = &[
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| {
            let line = joins(scenario, &registration(1), 7);
            scenario.request(line, 1, &heartbeat(1, 7));
            scenario.pause(9_000);
            // The replica reads it later.
            let fenced = batch_at_time(scenario.time_ms(), 40, 0, 1, &record(0, &fence(1, 7)));
            scenario.pause(500);
            fetches(scenario, METADATA_TOPIC, fenced);
        },
        does_not_trigger: |scenario| {
            joins(scenario, &registration(1), 7);
            fetches(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))]));
        },
        field: "",
        evidence_frame: Some(3),
        text: "Broker 1 was fenced",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| fetches(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))])),
        does_not_trigger: |scenario| fetches(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))])),
        field: "",
        evidence_frame: None,
        text: "Broker 1 was fenced",
    },
    Pair {
        // Its heartbeats name no cluster, and began before the capture.
        rule: "broker_fenced",
        triggers: |scenario| {
            let [of_broker, of_reader] = [HOST_1; 2].map(|host| scenario.connect(host));
            scenario.request(of_broker, 1, &heartbeat(1, 7));
            scenario.pause(9_500);
            scenario.request(of_reader, VERSION, &fetch(2, 40));
            scenario.respond(
                of_reader,
                &fetch_response(METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))])),
            );
        },
        does_not_trigger: |scenario| fetches(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))])),
        field: "",
        evidence_frame: Some(1),
        text: "Broker 1 was fenced",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| fetches_after_election(scenario, &[heartbeat(1, 7)], fence(1, 7)),
        does_not_trigger: |scenario| fetches_after_election(scenario, &[heartbeat(1, 7)], unregister(1, 7)),
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3000 fenced broker 1",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| fetches_after_election(scenario, &[], fence(1, 7)),
        does_not_trigger: |scenario| fetches_after_election(scenario, &[], unregister(1, 7)),
        field: "",
        evidence_frame: None,
        text: "Controller 3000 fenced broker 1",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| {
            let line = joins(scenario, &registration(1), 7);
            scenario.request(line, 1, &leaving());
            fetches(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))]));
        },
        does_not_trigger: |scenario| {
            let line = joins(scenario, &registration(1), 7);
            scenario.request(line, 1, &leaving());
            fetches(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))]));
        },
        field: "",
        evidence_frame: Some(3),
        text: "Broker 1 was fenced, after it had asked to be fenced or to shut down",
    },
    Pair {
        rule: "broker_fenced",
        triggers: |scenario| fetches_after_election(scenario, &[leaving()], fence(1, 7)),
        does_not_trigger: |scenario| fetches_after_election(scenario, &[leaving()], unregister(1, 7)),
        field: "",
        evidence_frame: Some(1),
        text: "Controller 3000 fenced broker 1, which had asked to be fenced or to shut down",
    },
    Pair {
        rule: "broker_unregistered",
        triggers: |scenario| fetches_after_election(scenario, &[], unregister(1, 7)),
        does_not_trigger: |scenario| fetches_after_election(scenario, &[], fence(1, 7)),
        field: "",
        evidence_frame: None,
        text: "Controller 3000 unregistered broker 1",
    },
    Pair {
        rule: "broker_unregistered",
        triggers: |scenario| fetches(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &unregister(1, 7))])),
        does_not_trigger: |scenario| fetches(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))])),
        field: "",
        evidence_frame: None,
        text: "Broker 1 was unregistered",
    },
    Pair {
        rule: "level_finalized",
        triggers: |scenario| {
            fetches(
                scenario,
                METADATA_TOPIC,
                batch(40, 0, &[record(0, &feature_level("metadata.version", 25))]),
            )
        },
        does_not_trigger: |scenario| fetches(scenario, METADATA_TOPIC, batch(40, 0, &[record(0, &fence(1, 7))])),
        field: "",
        evidence_frame: None,
        text: "metadata.version was finalized at level 25",
    },
    Pair {
        rule: "registered_elsewhere",
        triggers: |scenario| registers_then_logs(scenario, 2),
        does_not_trigger: |scenario| registers_then_logs(scenario, 1),
        field: "",
        evidence_frame: Some(1),
        text: "In the metadata log, broker 1 is another process than the one that registered",
    },
];

/// What a broker sends that wants to shut down.
fn leaving() -> BrokerHeartbeatRequest {
    heartbeat(1, 7).with_want_shut_down(true)
}

/// A replica knows the leader of the epoch in which this record was written.
fn fetches_after_election(scenario: &mut Scenario, heartbeats: &[BrokerHeartbeatRequest], told: Vec<u8>) {
    let [of_broker, of_reader] = [HOST_1; 2].map(|host| scenario.connect(host));
    heartbeats.iter().for_each(|beat| scenario.request(of_broker, 1, beat));
    scenario.request(of_reader, VERSION, &fetch(2, 40));
    scenario.respond(of_reader, &led(0, (3000, 7), 40, Vec::new()));
    scenario.request(of_reader, VERSION, &fetch(2, 40));
    scenario.respond(of_reader, &led(0, (3000, 7), 41, batch(40, 0, &[record(0, &told)])));
}

/// A broker registers, and the log says that this process did.
fn registers_then_logs(scenario: &mut Scenario, process: u8) {
    joins(scenario, &registration(1), 7);
    let logged = register(1, incarnation(process).into_bytes(), 7);
    fetches(scenario, METADATA_TOPIC, batch(7, 0, &[record(0, &logged)]));
}

#[test]
fn a_record_that_is_fetched_again_is_not_reported_again() {
    let mut scenario = Scenario::new();
    for _ in 0..2 {
        fetches(
            &mut scenario,
            METADATA_TOPIC,
            batch(40, 0, &[record(0, &fence(1, 7)), record(1, &unregister(1, 7))]),
        );
    }
    let told = |said| {
        scenario
            .expert_items(said)
            .iter()
            .filter(|told| told.rule.name.starts_with("broker_"))
            .count()
    };
    assert_eq!([told(&scenario.messages[1]), told(&scenario.messages[3])], [2, 0]);
}
