//! Tests snapshots in chunks, cut at every possible byte. Each batch must be shown once, in the response that completes it. The
//! plugin must learn the same from them as from the log.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use data_encoding::BASE64URL_NOPAD;
use kafka_protocol::messages::fetch_snapshot_response::{PartitionSnapshot, SnapshotId, TopicSnapshot};
use kafka_protocol::messages::{FetchSnapshotRequest, FetchSnapshotResponse};
use kafka_protocol::protocol::StrBytes;
use kraft::internals::analysis::{Analysis, Pass};
use kraft::internals::bytes::fault::{BatchPart, Fault};
use kraft::internals::bytes::pdu::{ConnectionId, PduId};
use kraft::internals::bytes::tape::{self, Tape, TapeEvent};
use kraft::internals::decode::crc;
use kraft::internals::decode::records::RECORD_BATCH;
use kraft::internals::schema;
use kraft::internals::schema::messages::FETCH_SNAPSHOT_RESPONSE;
use serde_json::Value;

use crate::support::batches::{METADATA_TOPIC, feature_level, fetch_response, record, register, unregister};
use crate::support::dissection::{analysis_with_connections_of, dissect_pdu, pdus_of};
use crate::support::scenario::{ConnectionHandle, HOST_1, HOST_2, Scenario};

/// A NoOpRecord: frame version, type, version, no tagged fields.
const NO_OP: &[u8] = &[1, 20, 0, 0];

/// A batch with so many records of the metadata log.
fn batch(base_offset: i64, count: u8) -> Vec<u8> {
    let mut covered = Vec::new();
    covered.extend(0_i16.to_be_bytes());
    covered.extend((i32::from(count) - 1).to_be_bytes());
    covered.extend([[0; 8], [0; 8], [0xff; 8]].concat());
    covered.extend([0xff; 6]);
    covered.extend(i32::from(count).to_be_bytes());
    for delta in 0..count {
        let mut record = vec![0, 0, delta * 2, 1, NO_OP.len() as u8 * 2];
        record.extend(NO_OP);
        record.push(0);
        covered.push(record.len() as u8 * 2);
        covered.extend(record);
    }
    let mut batch = base_offset.to_be_bytes().to_vec();
    batch.extend((covered.len() as i32 + 9).to_be_bytes());
    batch.extend(1_i32.to_be_bytes());
    batch.push(2);
    batch.extend(crc::castagnoli(&covered).to_be_bytes());
    batch.extend(covered);
    batch
}

/// Three batches, at the offsets 0, 2 and 7.
fn snapshot() -> Vec<u8> {
    [batch(0, 2), batch(2, 5), batch(7, 1)].concat()
}

/// A replica asks for a chunk, and gets it.
fn fetch(scenario: &mut Scenario, line: ConnectionHandle, epoch: i32, position: usize, bytes: &[u8], size: usize) {
    fetch_of(scenario, line, (8, epoch), position, bytes, size);
}

/// The same, of a snapshot with this end.
fn fetch_of(
    scenario: &mut Scenario,
    line: ConnectionHandle,
    (end, epoch): (i64, i32),
    position: usize,
    bytes: &[u8],
    size: usize,
) {
    let id = SnapshotId::default().with_end_offset(end).with_epoch(epoch);
    let partition = PartitionSnapshot::default()
        .with_snapshot_id(id)
        .with_size(size as i64)
        .with_position(position as i64)
        .with_unaligned_records(Bytes::copy_from_slice(bytes));
    let topic = TopicSnapshot::default()
        .with_name(StrBytes::from_static_str("__cluster_metadata").into())
        .with_partitions(vec![partition]);
    scenario.request(line, 0, &FetchSnapshotRequest::default());
    scenario.respond(line, &FetchSnapshotResponse::default().with_topics(vec![topic]));
}

/// The base offsets of the batches that are read as a whole on a tape, each with its count of records of the metadata log.
fn batches(tape: &Tape) -> Vec<(i64, usize)> {
    let name = |field| schema::field(field).map_or("", |field| field.name);
    let mut found: Vec<(i64, usize)> = Vec::new();
    for event in tape.events() {
        match *event {
            TapeEvent::Leaf {
                field,
                value: tape::FieldValue::Int(base),
                ..
            } if name(field) == "BaseOffset" => found.push((base, 0)),
            TapeEvent::Open { field, .. } if name(field) == "MetadataRecord" => {
                found.last_mut().expect("a batch").1 += 1
            }
            TapeEvent::Fault {
                fault: Fault::WrongCrc { .. } | Fault::CutBatch,
                ..
            } => panic!("{event:?}"),
            _ => {}
        }
    }
    found
}

fn parts(tape: &Tape) -> Vec<BatchPart> {
    let part = |event: &TapeEvent| match *event {
        TapeEvent::Fault {
            fault: Fault::PartOfBatch { part },
            ..
        } => Some(part),
        _ => None,
    };
    tape.events().iter().filter_map(part).collect()
}

/// The batches of all responses, on the first look.
fn shown(scenario: &Scenario) -> Vec<(i64, usize)> {
    scenario.messages.iter().flat_map(|said| batches(&said.tape)).collect()
}

const ALL: [(i64, usize); 3] = [(0, 2), (2, 5), (7, 1)];

#[test]
fn every_batch_is_shown_once_wherever_chunks_are_cut() {
    let whole = snapshot();
    for cut in 1..whole.len() {
        let mut scenario = Scenario::new();
        let line = scenario.connect(HOST_1);
        fetch(&mut scenario, line, 1, 0, &whole[..cut], whole.len());
        fetch(&mut scenario, line, 1, cut, &whole[cut..], whole.len());
        assert_eq!(shown(&scenario), ALL, "cut at {cut}");
    }
}

#[test]
fn a_batch_may_go_over_many_chunks() {
    let whole = snapshot();
    for size in 1..whole.len() {
        let mut scenario = Scenario::new();
        let line = scenario.connect(HOST_1);
        for (i, chunk) in whole.chunks(size).enumerate() {
            fetch(&mut scenario, line, 1, i * size, chunk, whole.len());
        }
        assert_eq!(shown(&scenario), ALL, "chunks of {size}");
    }
}

#[test]
fn later_looks_in_any_order_show_the_same() {
    let whole = snapshot();
    let mut scenario = Scenario::new();
    let line = scenario.connect(HOST_1);
    for (i, chunk) in whole.chunks(50).enumerate() {
        fetch(&mut scenario, line, 1, i * 50, chunk, whole.len());
    }
    let first: Vec<Vec<TapeEvent>> = scenario
        .messages
        .iter()
        .map(|said| said.tape.events().to_vec())
        .collect();
    for index in (0..scenario.messages.len()).rev() {
        assert_eq!(scenario.redissect(index).events(), first[index], "message {index}");
    }
}

#[test]
fn a_chunk_without_its_beginning_is_shown_as_bytes() {
    let whole = snapshot();
    let mut scenario = Scenario::new();
    let line = scenario.connect(HOST_1);
    fetch(&mut scenario, line, 1, 30, &whole[30..], whole.len());
    assert_eq!(
        (shown(&scenario), parts(&scenario.last().tape)),
        (vec![], vec![BatchPart::Unknown])
    );
    // One is missing in the midst.
    fetch(&mut scenario, line, 1, 0, &whole[..30], whole.len());
    assert_eq!(parts(&scenario.last().tape), [BatchPart::Start]);
    fetch(&mut scenario, line, 1, 40, &whole[40..], whole.len());
    assert_eq!(
        (shown(&scenario), parts(&scenario.last().tape)),
        (vec![], vec![BatchPart::Unknown])
    );
}

#[test]
fn a_chunk_that_begins_with_a_batch_is_read() {
    let whole = snapshot();
    let first = batch(0, 2).len();
    let mut scenario = Scenario::new();
    let line = scenario.connect(HOST_1);
    fetch(&mut scenario, line, 1, first, &whole[first..], whole.len());
    assert_eq!(shown(&scenario), ALL[1..]);
}

#[test]
fn snapshots_of_two_replicas_do_not_mix() {
    let whole = snapshot();
    let mut scenario = Scenario::new();
    let lines = [scenario.connect(HOST_1), scenario.connect(HOST_2)];
    for (i, chunk) in whole.chunks(70).enumerate() {
        for line in lines {
            for epoch in [1, 2] {
                fetch(&mut scenario, line, epoch, i * 70, chunk, whole.len());
            }
        }
    }
    let mut found = shown(&scenario);
    found.sort_unstable();
    assert_eq!(found, ALL.iter().flat_map(|batch| [*batch; 4]).collect::<Vec<_>>());
    // The last chunk once more, and then the whole from the start.
    let start = whole.len() / 70 * 70;
    fetch(&mut scenario, lines[0], 1, start, &whole[start..], whole.len());
    assert_eq!(batches(&scenario.last().tape), ALL[2..]);
    // One that came before that.
    fetch(&mut scenario, lines[0], 1, 70, &whole[70..140], whole.len());
    assert_eq!(parts(&scenario.last().tape), [BatchPart::Unknown]);
    fetch(&mut scenario, lines[0], 1, 0, &whole, whole.len());
    assert_eq!(batches(&scenario.last().tape), ALL);
}

#[test]
fn reassembled_snapshots_have_their_own_buffer() {
    let whole = snapshot();
    let mut scenario = Scenario::new();
    let line = scenario.connect(HOST_1);
    fetch(&mut scenario, line, 1, 0, &whole[..10], whole.len());
    fetch(&mut scenario, line, 1, 10, &whole[10..], whole.len());
    let events = scenario.last().tape.events();
    let at = events
        .iter()
        .position(|event| matches!(event, TapeEvent::Open { field, .. } if *field == RECORD_BATCH));
    let at = at.expect("a batch");
    let first = batch(0, 2).len() as u32;
    assert!(
        matches!(events[at], TapeEvent::Open { len, .. } if len == first - 10),
        "{:?}",
        events[at]
    );
    assert!(
        matches!(events[at + 1], TapeEvent::Buffer { len, .. } if len == first),
        "{:?}",
        events[at + 1]
    );
    assert_eq!(scenario.last().tape.buffer(0), batch(0, 2));
}

// What they teach.

/// What is known of the log of a cluster that nobody has named: levels, and brokers with their epochs, each with the message that
/// said so.
type Known = (BTreeMap<String, (i16, PduId)>, BTreeMap<i32, (i64, PduId)>);

fn known(analysis: &Analysis, connection: ConnectionId) -> Known {
    let register = &analysis.state;
    let cluster = register.cluster_of_log(connection);
    let Some(log) = register.log(cluster) else {
        return Known::default();
    };
    let name = |text| String::from_utf8(register.names.bytes(text).to_vec()).expect("a feature is text");
    let levels = log
        .feature_levels
        .iter()
        .map(|(feature, known)| (name(feature), *known));
    let brokers = log.brokers.iter().filter(|(_, logged)| !logged.unregistered);
    let brokers = brokers.map(|(broker, logged)| (broker, (logged.epoch, logged.pdu)));
    (levels.collect(), brokers.collect())
}

fn known_to(scenario: &Scenario) -> Known {
    known(&scenario.analysis, ConnectionId(0))
}

fn one_batch(offset: i64, value: Vec<u8>) -> Vec<u8> {
    crate::support::batches::batch(offset, 0, &[record(0, &value)])
}

#[test]
fn a_snapshot_in_chunks_is_read_as_one() {
    let parts = [
        one_batch(0, feature_level("metadata.version", 25)),
        one_batch(1, register(1, [7; 16], 5)),
        one_batch(2, feature_level("kraft.version", 1)),
    ];
    let whole = parts.concat();
    let mut scenario = Scenario::new();
    let line = scenario.connect(HOST_1);
    for (i, chunk) in whole.chunks(60).enumerate() {
        fetch_of(&mut scenario, line, (30, 1), i * 60, chunk, whole.len());
    }
    let (levels, brokers) = known_to(&scenario);
    // Each of them by the response where its batch is complete.
    assert_eq!(levels["metadata.version"], (25, PduId(3)));
    assert_eq!(levels["kraft.version"], (1, PduId(scenario.messages.len() as u32 - 1)));
    assert_eq!(brokers.keys().collect::<Vec<_>>(), [&1]);
}

#[test]
fn an_older_snapshot_does_not_undo_newer_records() {
    let mut scenario = Scenario::new();
    let line = scenario.connect(HOST_1);
    let late = scenario.connect(HOST_2);
    scenario.request(line, 12, &kafka_protocol::messages::FetchRequest::default());
    let log = [
        one_batch(40, feature_level("metadata.version", 26)),
        one_batch(41, register(1, [8; 16], 9)),
    ]
    .concat();
    scenario.respond(line, &fetch_response(METADATA_TOPIC, log));
    let before = known_to(&scenario);
    let whole = [
        one_batch(0, feature_level("metadata.version", 25)),
        one_batch(1, register(1, [7; 16], 5)),
    ]
    .concat();
    for end in [30, 41, 42] {
        fetch_of(&mut scenario, late, (end, 1), 0, &whole, whole.len());
        assert_eq!(known_to(&scenario), before, "a snapshot up to {end}");
    }
    fetch_of(&mut scenario, late, (43, 1), 0, &whole, whole.len());
    let seen = PduId(scenario.messages.len() as u32 - 1);
    assert_eq!(known_to(&scenario).0["metadata.version"], (25, seen));
    assert_eq!(known_to(&scenario).1[&1], (5, seen));
}

#[test]
fn two_replicas_can_fetch_the_same_snapshot() {
    let mut scenario = Scenario::new();
    let line = scenario.connect(HOST_1);
    let late = scenario.connect(HOST_2);
    let whole = [
        one_batch(0, feature_level("metadata.version", 25)),
        one_batch(1, register(1, [7; 16], 5)),
    ]
    .concat();
    fetch_of(&mut scenario, line, (30, 1), 0, &whole, whole.len());
    let before = known_to(&scenario);
    fetch_of(&mut scenario, late, (30, 1), 0, &whole, whole.len());
    assert_eq!(known_to(&scenario), before);
    scenario.request(line, 12, &kafka_protocol::messages::FetchRequest::default());
    scenario.respond(
        line,
        &fetch_response(METADATA_TOPIC, one_batch(29, feature_level("metadata.version", 24))),
    );
    assert_eq!(known_to(&scenario), before, "an offset that is in the snapshot");
    scenario.request(line, 12, &kafka_protocol::messages::FetchRequest::default());
    scenario.respond(line, &fetch_response(METADATA_TOPIC, one_batch(30, unregister(1, 5))));
    assert_eq!(known_to(&scenario).1, BTreeMap::new(), "the first offset that is not");
}

/// What the dump of a snapshot says, in JSON.
fn records_of(name: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(captures().join(format!("{name}.dump.txt"))).expect("a dump");
    // Behind the snapshot comes the log.
    let dumps: Vec<&str> = text.split("Dumping ").collect();
    assert!(dumps[1].contains(".checkpoint"), "a snapshot comes first");
    let payloads = dumps[1].lines().filter_map(|line| line.split_once(" payload: "));
    payloads
        .map(|(_, json)| serde_json::from_str(json).expect("a record is told in JSON"))
        .collect()
}

fn captures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("captures/ok")
}

/// Broker 2 comes late: all that the connection over which it fetches the snapshot tells of the past is in that.
#[test]
fn a_real_snapshot_is_read_as_kafka_reads_it() {
    let is_snapshot = |body: Option<&schema::MessageSpec>| body.is_some_and(|of| of.id == FETCH_SNAPSHOT_RESPONSE.id);
    for (name, brokers, topics) in [("snapshot-kafka-3.9", 1, 12), ("snapshot-kafka-4.4", 1, 12)] {
        let all = pdus_of(&captures().join(format!("{name}.pcap")));
        let last = all
            .iter()
            .rfind(|said| is_snapshot(said.summary.body))
            .expect("a snapshot");
        let connection = last.captured.connection;
        let until = all
            .iter()
            .filter(|said| said.captured.connection == connection && said.captured.frame <= last.captured.frame);
        let mut analysis = analysis_with_connections_of(all.iter().map(|said| &said.captured));
        for said in until {
            dissect_pdu(&said.captured, Pass::First, &mut analysis, &mut Tape::new());
        }
        let mut told = (BTreeMap::new(), BTreeMap::new());
        let mut told_topics = 0;
        for record in records_of(name) {
            let kind = record["type"].as_str().expect("a type");
            let data = &record["data"];
            let text = |key: &str| data[key].as_str().unwrap_or_default();
            let number = |key: &str| data[key].as_i64();
            match kind {
                "FEATURE_LEVEL_RECORD" => drop(told.0.insert(text("name").to_owned(), number("featureLevel"))),
                "REGISTER_BROKER_RECORD" => drop(told.1.insert(number("brokerId"), number("brokerEpoch"))),
                "TOPIC_RECORD" => {
                    let id = BASE64URL_NOPAD.decode(text("topicId").as_bytes()).expect("an id");
                    let known = analysis
                        .state
                        .names
                        .topic_name(id.try_into().expect("16 bytes"))
                        .expect("a known topic");
                    assert_eq!(&*analysis.state.names.bytes(known.0), text("name").as_bytes());
                    told_topics += 1;
                }
                _ => {}
            }
        }
        let (levels, logged) = known(&analysis, connection);
        let levels = levels
            .into_iter()
            .map(|(feature, (level, _))| (feature, Some(i64::from(level))))
            .collect();
        let logged = logged
            .into_iter()
            .map(|(broker, (epoch, _))| (Some(i64::from(broker)), Some(epoch)))
            .collect();
        assert_eq!((levels, logged), told, "{name}");
        assert_eq!((told.1.len(), told_topics), (brokers, topics), "{name}");
    }
}
