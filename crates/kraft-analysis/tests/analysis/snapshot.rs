//! Tests snapshots in chunks, split at every possible byte. Each batch must be shown once, in the response that
//! completes it. The plugin must derive the same state from a snapshot as from the log.

use std::collections::BTreeMap;

use bytes::Bytes;
use data_encoding::BASE64URL_NOPAD;
use kafka_protocol::messages::fetch_snapshot_response::{PartitionSnapshot, SnapshotId, TopicSnapshot};
use kafka_protocol::messages::{FetchSnapshotRequest, FetchSnapshotResponse};
use kafka_protocol::protocol::StrBytes;
use kraft_analysis::{Analysis, Pass};
use kraft_protocol::bytes::{BatchPart, Fault, FieldValue, Tape, TapeEvent};
use kraft_protocol::decode::crc;
use kraft_protocol::decode::records::RECORD_BATCH;
use kraft_protocol::schema;
use kraft_protocol::schema::messages::FETCH_SNAPSHOT_RESPONSE;
use kraft_protocol::util::{ConnectionId, PduId};
use kraft_testing::batches::{feature_level, record, register, unregister};
use kraft_testing::corpus::bundled;
use kraft_testing::dissection::{analysis_with_connections_of, dissect_pdu, pdus_of};
use kraft_testing::scenario::{ConnectionHandle, HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::metadata_log::committed_response;
use serde_json::Value;

/// A NoOpRecord: frame version, type, version, no tagged fields.
const NO_OP: &[u8] = &[1, 20, 0, 0];

/// A batch of `count` metadata records.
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

/// Adds a FetchSnapshot request and a response with one chunk.
fn fetch(
    scenario: &mut Scenario,
    connection: ConnectionHandle,
    epoch: i32,
    position: usize,
    bytes: &[u8],
    size: usize,
) {
    fetch_with_id(scenario, connection, (8, epoch), position, bytes, size);
}

/// Like [`fetch`], for the snapshot with the given end offset and epoch.
fn fetch_with_id(
    scenario: &mut Scenario,
    connection: ConnectionHandle,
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
    scenario.request(connection, 0, &FetchSnapshotRequest::default());
    scenario.respond(connection, &FetchSnapshotResponse::default().with_topics(vec![topic]));
}

/// The base offset and the number of metadata records of each complete batch on a tape.
fn batches(tape: &Tape) -> Vec<(i64, usize)> {
    let name = |field| schema::field(field).map_or("", |field| field.name);
    let mut found: Vec<(i64, usize)> = Vec::new();
    for event in tape.events() {
        match *event {
            TapeEvent::Leaf {
                field,
                value: FieldValue::Int(base),
                ..
            } if name(field) == "BaseOffset" => found.push((base, 0)),
            TapeEvent::Open { field, .. } if name(field) == "MetadataRecord" => {
                found.last_mut().expect("a record should be in a batch").1 += 1;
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

/// The batches of all responses in the first pass.
fn decoded_batches(scenario: &Scenario) -> Vec<(i64, usize)> {
    scenario
        .messages
        .iter()
        .flat_map(|message| batches(&message.tape))
        .collect()
}

const ALL_BATCHES: [(i64, usize); 3] = [(0, 2), (2, 5), (7, 1)];

#[test]
fn every_batch_is_shown_once_wherever_chunks_are_cut() {
    let whole = snapshot();
    for cut in 1..whole.len() {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        fetch(&mut scenario, connection, 1, 0, &whole[..cut], whole.len());
        fetch(&mut scenario, connection, 1, cut, &whole[cut..], whole.len());
        assert_eq!(decoded_batches(&scenario), ALL_BATCHES, "cut at {cut}");
    }
}

#[test]
fn a_batch_may_span_many_chunks() {
    let whole = snapshot();
    for size in 1..whole.len() {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        for (i, chunk) in whole.chunks(size).enumerate() {
            fetch(&mut scenario, connection, 1, i * size, chunk, whole.len());
        }
        assert_eq!(decoded_batches(&scenario), ALL_BATCHES, "chunks of {size}");
    }
}

#[test]
fn later_passes_in_any_order_decode_the_same() {
    let whole = snapshot();
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    for (i, chunk) in whole.chunks(50).enumerate() {
        fetch(&mut scenario, connection, 1, i * 50, chunk, whole.len());
    }
    let first: Vec<Vec<TapeEvent>> = scenario
        .messages
        .iter()
        .map(|message| message.tape.events().to_vec())
        .collect();
    for index in (0..scenario.messages.len()).rev() {
        assert_eq!(scenario.redissect(index).events(), first[index], "message {index}");
    }
}

#[test]
fn a_chunk_without_its_beginning_is_shown_as_bytes() {
    let whole = snapshot();
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    fetch(&mut scenario, connection, 1, 30, &whole[30..], whole.len());
    assert_eq!(
        (decoded_batches(&scenario), parts(&scenario.last().tape)),
        (vec![], vec![BatchPart::Unknown])
    );
    // A chunk in the middle is missing.
    fetch(&mut scenario, connection, 1, 0, &whole[..30], whole.len());
    assert_eq!(parts(&scenario.last().tape), [BatchPart::Start]);
    fetch(&mut scenario, connection, 1, 40, &whole[40..], whole.len());
    assert_eq!(
        (decoded_batches(&scenario), parts(&scenario.last().tape)),
        (vec![], vec![BatchPart::Unknown])
    );
}

#[test]
fn a_chunk_that_begins_with_a_batch_is_read() {
    let whole = snapshot();
    let first = batch(0, 2).len();
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    fetch(&mut scenario, connection, 1, first, &whole[first..], whole.len());
    assert_eq!(decoded_batches(&scenario), ALL_BATCHES[1..]);
}

#[test]
fn snapshots_of_two_replicas_do_not_mix() {
    let whole = snapshot();
    let mut scenario = Scenario::new();
    let connections = [scenario.connect(HOST_1), scenario.connect(HOST_2)];
    for (i, chunk) in whole.chunks(70).enumerate() {
        for connection in connections {
            for epoch in [1, 2] {
                fetch(&mut scenario, connection, epoch, i * 70, chunk, whole.len());
            }
        }
    }
    let mut found = decoded_batches(&scenario);
    found.sort_unstable();
    assert_eq!(
        found,
        ALL_BATCHES.iter().flat_map(|batch| [*batch; 4]).collect::<Vec<_>>()
    );
    // Fetch the last chunk again. Further below, fetch the whole snapshot from the start.
    let start = whole.len() / 70 * 70;
    fetch(&mut scenario, connections[0], 1, start, &whole[start..], whole.len());
    assert_eq!(batches(&scenario.last().tape), ALL_BATCHES[2..]);
    // Fetch an earlier chunk.
    fetch(&mut scenario, connections[0], 1, 70, &whole[70..140], whole.len());
    assert_eq!(parts(&scenario.last().tape), [BatchPart::Unknown]);
    fetch(&mut scenario, connections[0], 1, 0, &whole, whole.len());
    assert_eq!(batches(&scenario.last().tape), ALL_BATCHES);
}

#[test]
fn reassembled_snapshots_have_their_own_buffer() {
    let whole = snapshot();
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    fetch(&mut scenario, connection, 1, 0, &whole[..10], whole.len());
    fetch(&mut scenario, connection, 1, 10, &whole[10..], whole.len());
    let events = scenario.last().tape.events();
    let at = events
        .iter()
        .position(|event| matches!(event, TapeEvent::Open { field, .. } if *field == RECORD_BATCH));
    let at = at.expect("the tape should have a batch");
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

// The state that is derived from snapshots.

/// The state of a metadata log. Each value comes with the PDU that set it.
#[derive(Debug, Default, PartialEq)]
struct LogState {
    feature_levels: BTreeMap<String, (i16, PduId)>,
    broker_epochs: BTreeMap<i32, (i64, PduId)>,
}

/// The state of the log that is fetched on a connection.
fn log_state(analysis: &Analysis, connection: ConnectionId) -> LogState {
    let state = analysis.state();
    let mut log_state = LogState::default();
    let Some(log) = state.log(state.cluster_of_log(connection)) else {
        return log_state;
    };
    for (feature, level) in log.feature_levels.iter() {
        let name = String::from_utf8(state.names.bytes(feature).to_vec()).expect("a feature name should be UTF-8");
        log_state.feature_levels.insert(name, (level.level, level.pdu));
    }
    for (node, broker) in state.cluster.brokers.all.iter() {
        if let Some(logged) = broker.logged {
            log_state.broker_epochs.insert(node.id, (logged.epoch, logged.pdu));
        }
    }
    log_state
}

fn log_state_of(scenario: &Scenario) -> LogState {
    log_state(&scenario.analysis, ConnectionId(0))
}

fn one_batch(offset: i64, value: Vec<u8>) -> Vec<u8> {
    kraft_testing::batches::batch(offset, 0, &[record(0, &value)])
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
    let connection = scenario.connect(HOST_1);
    for (i, chunk) in whole.chunks(60).enumerate() {
        fetch_with_id(&mut scenario, connection, (30, 1), i * 60, chunk, whole.len());
    }
    let LogState {
        feature_levels: levels,
        broker_epochs: brokers,
    } = log_state_of(&scenario);
    // Each value is attributed to the response that completes its batch.
    assert_eq!(levels["metadata.version"], (25, PduId(3)));
    assert_eq!(levels["kraft.version"], (1, PduId(scenario.messages.len() as u32 - 1)));
    assert_eq!(brokers.keys().collect::<Vec<_>>(), [&1]);
}

#[test]
fn an_older_snapshot_does_not_undo_newer_records() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    let late_connection = scenario.connect(HOST_2);
    scenario.request(connection, 12, &kafka_protocol::messages::FetchRequest::default());
    let log = [
        one_batch(40, feature_level("metadata.version", 26)),
        one_batch(41, register(1, [8; 16], 9)),
    ]
    .concat();
    scenario.respond(connection, &committed_response(42, log));
    let before = log_state_of(&scenario);
    let whole = [
        one_batch(0, feature_level("metadata.version", 25)),
        one_batch(1, register(1, [7; 16], 5)),
    ]
    .concat();
    for end in [30, 41, 42] {
        fetch_with_id(&mut scenario, late_connection, (end, 1), 0, &whole, whole.len());
        assert_eq!(log_state_of(&scenario), before, "a snapshot up to {end}");
    }
    fetch_with_id(&mut scenario, late_connection, (43, 1), 0, &whole, whole.len());
    let last_pdu = PduId(scenario.messages.len() as u32 - 1);
    assert_eq!(
        log_state_of(&scenario).feature_levels["metadata.version"],
        (25, last_pdu)
    );
    assert_eq!(log_state_of(&scenario).broker_epochs[&1], (5, last_pdu));
}

#[test]
fn two_replicas_can_fetch_the_same_snapshot() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    let late_connection = scenario.connect(HOST_2);
    let whole = [
        one_batch(0, feature_level("metadata.version", 25)),
        one_batch(1, register(1, [7; 16], 5)),
    ]
    .concat();
    fetch_with_id(&mut scenario, connection, (30, 1), 0, &whole, whole.len());
    let before = log_state_of(&scenario);
    fetch_with_id(&mut scenario, late_connection, (30, 1), 0, &whole, whole.len());
    assert_eq!(log_state_of(&scenario), before);
    scenario.request(connection, 12, &kafka_protocol::messages::FetchRequest::default());
    scenario.respond(
        connection,
        &committed_response(30, one_batch(29, feature_level("metadata.version", 24))),
    );
    assert_eq!(log_state_of(&scenario), before, "an offset that is in the snapshot");
    scenario.request(connection, 12, &kafka_protocol::messages::FetchRequest::default());
    scenario.respond(connection, &committed_response(31, one_batch(30, unregister(1, 5))));
    assert_eq!(
        log_state_of(&scenario).broker_epochs,
        BTreeMap::new(),
        "the first offset after the snapshot"
    );
}

/// The records in the dump of a snapshot, as JSON.
fn records_of(name: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(bundled(&format!("{name}.dump.txt"))).expect("the dump should exist");
    // The dump of the log follows that of the snapshot.
    let dumps: Vec<&str> = text.split("Dumping ").collect();
    assert!(dumps[1].contains(".checkpoint"), "the snapshot should come first");
    let payloads = dumps[1].lines().filter_map(|line| line.split_once(" payload: "));
    payloads
        .map(|(_, json)| serde_json::from_str(json).expect("a payload should be JSON"))
        .collect()
}

/// Broker 2 starts late, so the connection on which it fetches the snapshot only learns about the past from that
/// snapshot.
#[test]
fn a_real_snapshot_is_read_as_kafka_reads_it() {
    let is_snapshot =
        |body: Option<&schema::MessageSpec>| body.is_some_and(|body| body.id == FETCH_SNAPSHOT_RESPONSE.id);
    for (name, brokers, topics) in [("snapshot-kafka-3.9", 1, 12), ("snapshot-kafka-4.4", 1, 12)] {
        let pdus = pdus_of(&bundled(&format!("{name}.pcap")));
        let last = pdus
            .iter()
            .rfind(|message| is_snapshot(message.dissection.body))
            .expect("the capture should have a snapshot");
        let connection = last.captured.connection;
        let up_to_snapshot = pdus.iter().filter(|message| {
            message.captured.connection == connection && message.captured.frame <= last.captured.frame
        });
        let mut analysis = analysis_with_connections_of(pdus.iter().map(|message| &message.captured));
        for message in up_to_snapshot {
            dissect_pdu(&message.captured, Pass::First, &mut analysis, &mut Tape::new());
        }

        let mut expected_levels = BTreeMap::new();
        let mut expected_epochs = BTreeMap::new();
        let mut topic_count = 0;
        for record in records_of(name) {
            let data = &record["data"];
            let text = |key: &str| data[key].as_str().unwrap_or_default();
            let number = |key: &str| data[key].as_i64();
            match record["type"].as_str().expect("a record should have a type") {
                "FEATURE_LEVEL_RECORD" => {
                    expected_levels.insert(text("name").to_owned(), number("featureLevel"));
                }
                "REGISTER_BROKER_RECORD" => {
                    expected_epochs.insert(number("brokerId"), number("brokerEpoch"));
                }
                "TOPIC_RECORD" => {
                    let id = BASE64URL_NOPAD
                        .decode(text("topicId").as_bytes())
                        .expect("an id should be base64");
                    let id = id.try_into().expect("an id should have 16 bytes");
                    let names = &analysis.state().names;
                    let topic = names.topic_name(id).expect("the topic should be known");
                    assert_eq!(&*names.bytes(topic.0), text("name").as_bytes());
                    topic_count += 1;
                }
                _ => {}
            }
        }

        let LogState {
            feature_levels,
            broker_epochs,
        } = log_state(&analysis, connection);
        let mut levels = BTreeMap::new();
        for (feature, (level, _)) in feature_levels {
            levels.insert(feature, Some(i64::from(level)));
        }
        let mut epochs = BTreeMap::new();
        for (broker, (epoch, _)) in broker_epochs {
            epochs.insert(Some(i64::from(broker)), Some(epoch));
        }
        assert_eq!(levels, expected_levels, "{name}");
        assert_eq!(epochs, expected_epochs, "{name}");
        assert_eq!((expected_epochs.len(), topic_count), (brokers, topics), "{name}");
    }
}
