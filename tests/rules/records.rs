//! Test cases for the rules about record batches and the metadata log.

use kafka_protocol::messages::fetch_snapshot_response::{PartitionSnapshot, TopicSnapshot};
use kafka_protocol::messages::{BrokerHeartbeatRequest, FetchRequest, FetchSnapshotRequest, FetchSnapshotResponse};
use kafka_protocol::protocol::StrBytes;

use super::messages::{heartbeat, incarnation, registration};
use super::pair::Pair;
use super::quorum::{fetch, fetched as led};
use super::scenes::joins;
use crate::support::batches::{
    METADATA, batch, counted, fence, fetched, level, metadata, record, register, unregister, written,
};
use crate::support::talk::{HOST_1, Line, Talk};

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[BATCHES, LOG];

/// A version of Fetch with names of topics.
const VERSION: i16 = 12;

/// A follower gets these bytes of a topic.
fn fetches(talk: &mut Talk, topic: &'static str, records: Vec<u8>) {
    let line = talk.connect(HOST_1);
    fetches_on(talk, line, topic, records);
}

fn fetches_on(talk: &mut Talk, line: Line, topic: &'static str, records: Vec<u8>) {
    talk.ask(line, VERSION, &FetchRequest::default());
    talk.answer(line, &fetched(topic, records));
}

/// A replica gets these bytes of a snapshot that is as long as a batch.
fn fetches_chunk(talk: &mut Talk, position: i64, bytes: &[u8]) {
    let partition = PartitionSnapshot::default()
        .with_size(plain().len() as i64)
        .with_position(position)
        .with_unaligned_records(bytes.to_vec().into());
    let topic = TopicSnapshot::default()
        .with_name(StrBytes::from_static_str(METADATA).into())
        .with_partitions(vec![partition]);
    let line = talk.connect(HOST_1);
    talk.ask(line, 0, &FetchSnapshotRequest::default());
    talk.answer(line, &FetchSnapshotResponse::default().with_topics(vec![topic]));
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
        said: |talk| fetches(talk, "orders", [plain(), plain()[..70].to_vec()].concat()),
        unsaid: |talk| fetches(talk, "orders", [plain(), plain()].concat()),
        at: "Responses[0].Partitions[0].Records.RecordBatch",
        by: None,
        says: "cut by the broker, which is normal at the end of a response",
    },
    Pair {
        rule: "wrong_crc",
        said: |talk| fetches(talk, "orders", changed(17, &[1, 2, 3, 4])),
        unsaid: |talk| fetches(talk, "orders", plain()),
        at: "Responses[0].Partitions[0].Records.RecordBatch.Crc",
        by: None,
        says: "the correct checksum is 0x5543e71a: the batch is damaged, or was not written by Kafka",
    },
    Pair {
        rule: "batch_length",
        said: |talk| fetches(talk, "orders", [plain(), changed(8, &48i32.to_be_bytes())].concat()),
        unsaid: |talk| fetches(talk, "orders", plain()),
        at: "ByteRange { at: 146, len: 4 }",
        by: None,
        says: "a length of 48 bytes is not possible",
    },
    Pair {
        rule: "unknown_magic",
        said: |talk| fetches(talk, "orders", [plain(), changed(16, &[3])].concat()),
        unsaid: |talk| fetches(talk, "orders", plain()),
        at: "Responses[0].Partitions[0].Records.RecordBatch.Magic",
        by: None,
        says: "format 3 is unknown; Kafka uses 0 to 2",
    },
    Pair {
        rule: "not_decompressed",
        said: |talk| fetches(talk, "orders", counted(5, 1, 1, b"no gzip")),
        unsaid: |talk| fetches(talk, "orders", counted(5, 1, 1, &zipped(&record(0, b"value")))),
        at: "Responses[0].Partitions[0].Records.RecordBatch.Records[0]",
        by: None,
        says: "the compressed data is damaged or uses an unknown codec",
    },
    Pair {
        rule: "decompression_bound",
        said: |talk| {
            fetches(
                talk,
                "orders",
                counted(5, 1, 1, &zipped(&record(0, &vec![0; 20 << 20]))),
            )
        },
        unsaid: |talk| fetches(talk, "orders", counted(5, 1, 1, &zipped(&record(0, &vec![0; 1 << 19])))),
        at: "Responses[0].Partitions[0].Records.RecordBatch.Records[1]",
        by: None,
        says: "only the first 16777216 decompressed bytes are shown",
    },
    Pair {
        rule: "unknown_record",
        said: |talk| fetches(talk, METADATA, batch(5, 0, &[record(0, &metadata(99, 0, &[&[0]]))])),
        unsaid: |talk| fetches(talk, METADATA, batch(5, 0, &[record(0, &fence(1, 7))])),
        at: "Responses[0].Partitions[0].Records.RecordBatch.Records[0].Value.MetadataRecord.Rest",
        by: None,
        says: "type 99 in version 0 is unknown: the record is not decoded",
    },
    Pair {
        rule: "unknown_record",
        said: |talk| fetches(talk, METADATA, batch(5, 0, &[record(0, b"\x02\x0c\x00")])),
        unsaid: |talk| fetches(talk, METADATA, batch(5, 0, &[record(0, &fence(1, 7))])),
        at: "Responses[0].Partitions[0].Records.RecordBatch.Records[0].Value",
        by: None,
        says: "does not begin with 1 like a metadata record: the record is not decoded",
    },
    Pair {
        rule: "part_of_batch",
        said: |talk| fetches_chunk(talk, 0, &plain()[..40]),
        unsaid: |talk| fetches_chunk(talk, 0, &plain()),
        at: "Topics[0].Partitions[0].UnalignedRecords.Rest",
        by: None,
        says: "the beginning of a batch that a later response completes",
    },
];

const LOG: &[Pair] = &[
    Pair {
        rule: "broker_fenced",
        said: |talk| {
            let line = joins(talk, &registration(1), 7);
            talk.ask(line, 1, &heartbeat(1, 7));
            talk.pause(9_000);
            // The replica reads it later.
            let fenced = written(talk.time_ms(), 40, 0, 1, &record(0, &fence(1, 7)));
            talk.pause(500);
            fetches(talk, METADATA, fenced);
        },
        unsaid: |talk| {
            joins(talk, &registration(1), 7);
            fetches(talk, METADATA, batch(40, 0, &[record(0, &unregister(1, 7))]));
        },
        at: "",
        by: Some(3),
        says: "Broker 1 was fenced",
    },
    Pair {
        rule: "broker_fenced",
        said: |talk| fetches(talk, METADATA, batch(40, 0, &[record(0, &fence(1, 7))])),
        unsaid: |talk| fetches(talk, METADATA, batch(40, 0, &[record(0, &unregister(1, 7))])),
        at: "",
        by: None,
        says: "Broker 1 was fenced",
    },
    Pair {
        // Its heartbeats name no cluster, and began before the capture.
        rule: "broker_fenced",
        said: |talk| {
            let [of_broker, of_reader] = [HOST_1; 2].map(|host| talk.connect(host));
            talk.ask(of_broker, 1, &heartbeat(1, 7));
            talk.pause(9_500);
            talk.ask(of_reader, VERSION, &fetch(2, 40));
            talk.answer(of_reader, &fetched(METADATA, batch(40, 0, &[record(0, &fence(1, 7))])));
        },
        unsaid: |talk| fetches(talk, METADATA, batch(40, 0, &[record(0, &unregister(1, 7))])),
        at: "",
        by: Some(1),
        says: "Broker 1 was fenced",
    },
    Pair {
        rule: "broker_fenced",
        said: |talk| fetches_after_election(talk, &[heartbeat(1, 7)], fence(1, 7)),
        unsaid: |talk| fetches_after_election(talk, &[heartbeat(1, 7)], unregister(1, 7)),
        at: "",
        by: Some(1),
        says: "Controller 3000 fenced broker 1",
    },
    Pair {
        rule: "broker_fenced",
        said: |talk| fetches_after_election(talk, &[], fence(1, 7)),
        unsaid: |talk| fetches_after_election(talk, &[], unregister(1, 7)),
        at: "",
        by: None,
        says: "Controller 3000 fenced broker 1",
    },
    Pair {
        rule: "broker_fenced",
        said: |talk| {
            let line = joins(talk, &registration(1), 7);
            talk.ask(line, 1, &leaving());
            fetches(talk, METADATA, batch(40, 0, &[record(0, &fence(1, 7))]));
        },
        unsaid: |talk| {
            let line = joins(talk, &registration(1), 7);
            talk.ask(line, 1, &leaving());
            fetches(talk, METADATA, batch(40, 0, &[record(0, &unregister(1, 7))]));
        },
        at: "",
        by: Some(3),
        says: "Broker 1 was fenced, after it had asked to be fenced or to shut down",
    },
    Pair {
        rule: "broker_fenced",
        said: |talk| fetches_after_election(talk, &[leaving()], fence(1, 7)),
        unsaid: |talk| fetches_after_election(talk, &[leaving()], unregister(1, 7)),
        at: "",
        by: Some(1),
        says: "Controller 3000 fenced broker 1, which had asked to be fenced or to shut down",
    },
    Pair {
        rule: "broker_unregistered",
        said: |talk| fetches_after_election(talk, &[], unregister(1, 7)),
        unsaid: |talk| fetches_after_election(talk, &[], fence(1, 7)),
        at: "",
        by: None,
        says: "Controller 3000 unregistered broker 1",
    },
    Pair {
        rule: "broker_unregistered",
        said: |talk| fetches(talk, METADATA, batch(40, 0, &[record(0, &unregister(1, 7))])),
        unsaid: |talk| fetches(talk, METADATA, batch(40, 0, &[record(0, &fence(1, 7))])),
        at: "",
        by: None,
        says: "Broker 1 was unregistered",
    },
    Pair {
        rule: "level_finalized",
        said: |talk| {
            fetches(
                talk,
                METADATA,
                batch(40, 0, &[record(0, &level("metadata.version", 25))]),
            )
        },
        unsaid: |talk| fetches(talk, METADATA, batch(40, 0, &[record(0, &fence(1, 7))])),
        at: "",
        by: None,
        says: "metadata.version was finalized at level 25",
    },
    Pair {
        rule: "registered_elsewhere",
        said: |talk| registers_then_logs(talk, 2),
        unsaid: |talk| registers_then_logs(talk, 1),
        at: "",
        by: Some(1),
        says: "In the metadata log, broker 1 is another process than the one that registered",
    },
];

/// What a broker sends that wants to shut down.
fn leaving() -> BrokerHeartbeatRequest {
    heartbeat(1, 7).with_want_shut_down(true)
}

/// A replica knows the leader of the epoch in which this record was written.
fn fetches_after_election(talk: &mut Talk, heartbeats: &[BrokerHeartbeatRequest], told: Vec<u8>) {
    let [of_broker, of_reader] = [HOST_1; 2].map(|host| talk.connect(host));
    heartbeats.iter().for_each(|beat| talk.ask(of_broker, 1, beat));
    talk.ask(of_reader, VERSION, &fetch(2, 40));
    talk.answer(of_reader, &led(0, (3000, 7), 40, Vec::new()));
    talk.ask(of_reader, VERSION, &fetch(2, 40));
    talk.answer(of_reader, &led(0, (3000, 7), 41, batch(40, 0, &[record(0, &told)])));
}

/// A broker registers, and the log says that this process did.
fn registers_then_logs(talk: &mut Talk, process: u8) {
    joins(talk, &registration(1), 7);
    let logged = register(1, incarnation(process).into_bytes(), 7);
    fetches(talk, METADATA, batch(7, 0, &[record(0, &logged)]));
}

#[test]
fn a_record_that_is_fetched_again_is_not_reported_again() {
    let mut talk = Talk::new();
    for _ in 0..2 {
        fetches(
            &mut talk,
            METADATA,
            batch(40, 0, &[record(0, &fence(1, 7)), record(1, &unregister(1, 7))]),
        );
    }
    let told = |said| {
        talk.told(said)
            .iter()
            .filter(|told| told.rule.name.starts_with("broker_"))
            .count()
    };
    assert_eq!([told(&talk.said[1]), told(&talk.said[3])], [2, 0]);
}
