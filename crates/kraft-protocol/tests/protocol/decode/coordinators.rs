//! Tests the records of `__consumer_offsets`, `__transaction_state` and `__share_group_state`, against what
//! `kafka-dump-log` prints for them: in recordings, and for random records from Kafka's own classes.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use data_encoding::HEXLOWER;
use kraft_analysis::{Analysis, Pass, Pdu};
use kraft_export::{CoordinatorJson, coordinator_json};
use kraft_net::Side;
use kraft_protocol::bytes::{Fault, FieldId, RecordMismatch, Severity, StructView, Tape, TapeEvent, node_events};
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::schema::messages::{BATCHES, TRANSACTION_LOG_VALUE};
use kraft_protocol::schema::{self, COORDINATOR_RECORDS};
use kraft_protocol::summary::records::write_item;
use kraft_testing::batches::{batch, batch_with_payload, control_batch, keyed_record, varint};
use kraft_testing::bombs::gzip;
use kraft_testing::captured::as_pdu;
use kraft_testing::corpus::name;
use kraft_testing::dissection::{analysis_with_connections_of, pdus_of};
use kraft_testing::files::in_repository;
use kraft_testing::fuzz::batches::{self, COORDINATOR_TOPICS, Message, fetch_response, fetch_response_by_id};
use kraft_testing::staging::state_mut;
use kraft_testing::standalone::pdu;
use serde_json::{Value, json};

const RECORD: FieldId = BATCHES.id_of("RecordBatch.Records.Record");
const OFFSETS: &[u8] = b"__consumer_offsets";
/// The key of an OffsetCommit record: group `g`, partition 7 of topic `t`.
const COMMIT_KEY: &[u8] = b"\0\x01\0\x01g\0\x01t\0\0\0\x07";
/// The value of an OffsetCommit record in version 3: offset 9, leader epoch 2, no metadata, time 1.
const COMMIT_VALUE: &[u8] = b"\0\x03\0\0\0\0\0\0\0\x09\0\0\0\x02\0\0\0\0\0\0\0\0\0\x01";

/// A line of a file `NAME.internal.jsonl`.
struct DumpedRecord {
    topic: String,
    key: Vec<u8>,
    value: Option<Vec<u8>>,
    line: Value,
}

/// The lines of all files `NAME.internal.jsonl`.
fn dumped_records() -> Vec<DumpedRecord> {
    let entries = fs::read_dir(in_repository("captures/records")).expect("the folder should exist");
    let mut records = Vec::new();
    for path in entries.map(|entry| entry.expect("a folder can be listed").path()) {
        if name(&path).ends_with(".internal.jsonl") {
            records.extend(records_in(&path));
        }
    }
    assert!(records.len() > 300, "only {} records", records.len());
    records
}

fn records_in(path: &Path) -> Vec<DumpedRecord> {
    let parse = |text: &str| {
        let mut line: Value = serde_json::from_str(text).expect("a line should be JSON");
        if let Some(status) = line.pointer_mut("/value/data/transactionStatus") {
            *status = status_number(status);
        }
        hide_unknown_configs(&mut line);
        let bytes = |name: &str| HEXLOWER.decode(line[name].as_str()?.as_bytes()).ok();
        DumpedRecord {
            topic: line["topic"].as_str().expect("a record has a topic").to_owned(),
            key: bytes("key_hex").expect("a record has a key"),
            value: bytes("value_hex"),
            line,
        }
    };
    let text = fs::read_to_string(path).expect("the file should be readable");
    text.lines().map(parse).collect()
}

/// The generated records have topic configs with random names, whose text is hidden.
fn hide_unknown_configs(json: &mut Value) {
    if let Some(Value::Array(configs)) = json.get_mut("topicConfigs") {
        let is_generated = |config: &&mut Value| config["key"].as_str().is_some_and(|key| !key.contains('.'));
        for config in configs
            .iter_mut()
            .filter(is_generated)
            .filter(|config| config["value"] != "")
        {
            config["value"] = Value::Null;
        }
    }
    let children = match json {
        Value::Object(members) => Vec::from_iter(members.values_mut()),
        Value::Array(elements) => Vec::from_iter(elements),
        _ => return,
    };
    for child in children {
        hide_unknown_configs(child);
    }
}

/// Kafka 4.4 prints the name of a transaction's status, where 4.2 prints its number.
fn status_number(status: &Value) -> Value {
    let Some(name) = status.as_str() else {
        return status.clone();
    };
    let field = schema::field(TRANSACTION_LOG_VALUE.id_of("TransactionStatus")).expect("the field should exist");
    json!((0..8).find(|&number| field.names.name_of(number) == Some(name)))
}

impl DumpedRecord {
    fn json(&self) -> CoordinatorJson {
        let topic = Some(self.topic.as_bytes());
        coordinator_json(topic, &self.key, self.value.as_deref())
            .unwrap_or_else(|| panic!("not decoded: {}", self.line))
    }

    fn batch(&self) -> Vec<u8> {
        let record = match &self.value {
            Some(value) => keyed_record(&self.key, value),
            None => tombstone(&self.key),
        };
        batch(0, 0, &[record])
    }
}

fn tombstone(key: &[u8]) -> Vec<u8> {
    let body = [&[0, 0, 0][..], &varint(key.len() as i32), key, &[1, 0]].concat();
    [varint(body.len() as i32), body].concat()
}

/// What the tree shows of the records in a message.
#[derive(Default)]
struct ShownRecords {
    labels: Vec<String>,
    faults: Vec<Fault>,
    event_count: usize,
}

impl ShownRecords {
    fn add(&mut self, pdu: &[u8], tape: &Tape, analysis: &Analysis) {
        self.event_count += tape.len();
        let mut bytes = pdu;
        for (position, event) in tape.events().iter().enumerate() {
            match *event {
                TapeEvent::Open { field: RECORD, .. } => {
                    let view = StructView::new(node_events(&tape.events()[position..]), bytes, RECORD.message);
                    let mut label = String::new();
                    write_item(RECORD, &view, false, &analysis.state().names, &mut label);
                    let (_, after_offset) = label.split_once(", ").expect("a label has several parts");
                    self.labels.push(after_offset.to_owned());
                }
                TapeEvent::Buffer { number, .. } => bytes = tape.buffer(number),
                TapeEvent::Fault { fault, .. } => self.faults.push(fault),
                _ => {}
            }
        }
    }
}

/// Dissects a Fetch response after its request.
fn show(response: &Message) -> ShownRecords {
    let [key, version] = response.response_to.expect("the message should be a response");
    let request = [0, 0, 0, 10, 0, key, 0, version, 0, 0, 0, 1, 0xff, 0xff];
    let mut analysis = Analysis::default();
    let mut tape = Tape::new();
    let connection = state_mut(&mut analysis).add_connection(None);
    analysis.dissect(&pdu(&request, connection, Side::A, 1), Pass::First, &mut tape);
    analysis.dissect(&pdu(&response.bytes, connection, Side::B, 2), Pass::First, &mut tape);
    let mut shown = ShownRecords::default();
    shown.add(&response.bytes, &tape, &analysis);
    shown
}

/// Dissects a Fetch response with one record of `__consumer_offsets`.
fn show_record(key: &[u8], value: &[u8]) -> ShownRecords {
    show(&fetch_response(OFFSETS, &batch(0, 0, &[keyed_record(key, value)])))
}

#[test]
fn the_json_is_that_of_kafka_dump_log() {
    for record in dumped_records() {
        let CoordinatorJson { key, value } = record.json();
        let line = &record.line;
        let Some(text) = line["value"].as_str() else {
            assert_eq!(key, line["key"]);
            assert_eq!(value.as_ref(), Some(&line["value"]));
            continue;
        };

        // Kafka 3.9 prints transactions as text.
        let id = key["data"]["transactionalId"].as_str().expect("the key has an id");
        assert_eq!(line["key"], format!("transaction_metadata::transactionalId={id}"));
        let data = &value.expect("the value should be decoded")["data"];
        let start = format!(
            "producerId:{},producerEpoch:{},",
            data["producerId"], data["producerEpoch"]
        );
        let updated = &data["transactionLastUpdateTimestampMs"];
        let end = format!(
            "txnLastUpdateTimestamp={updated},txnTimeoutMs={}",
            data["transactionTimeoutMs"]
        );
        assert!(text.starts_with(&start) && text.ends_with(&end), "{text}: {data}");
    }
}

#[test]
fn every_type_and_version_has_a_record_from_kafka() {
    let mut untested = BTreeSet::new();
    for record_type in &COORDINATOR_RECORDS {
        let versions = record_type.value.versions;
        untested.extend((versions.first..=versions.last).map(|version| (record_type.name.to_owned(), version)));
    }
    for record in dumped_records() {
        let shown = show(&fetch_response(record.topic.as_bytes(), &record.batch()));
        assert_eq!(shown.faults, [], "{}", record.line);
        if let Some([_, version, ..]) = record.value.as_deref() {
            let (type_name, _) = shown.labels[0].split_once(':').expect("the label should have a type");
            untested.remove(&(type_name.to_owned(), i16::from(*version)));
        }
    }
    // Only the early access of Kafka 4.0 has this type.
    assert_eq!(
        Vec::from_iter(untested),
        [("ShareGroupPartitionMetadata".to_owned(), 0)]
    );
}

#[test]
fn exported_records_have_the_json_of_kafka_dump_log() {
    let dumped = records_in(&in_repository("captures/records/coordinators.internal.jsonl"));
    let mut compared = 0;
    for record in kraft_capture::records(in_repository("captures/records/coordinators.pcap"))
        .expect("the capture should be readable")
    {
        let is_same = |line: &&Value| {
            line["topic"] == json!(record.topic)
                && line["partition"] == record.partition
                && line["offset"] == json!(record.offset)
        };
        let line = dumped.iter().map(|dumped| &dumped.line).find(is_same);
        assert_eq!(record.key_decoded.as_ref(), line.map(|line| &line["key"]));
        assert_eq!(record.payload_decoded.as_ref(), line.map(|line| &line["value"]));
        compared += usize::from(line.is_some());
    }
    assert_eq!(compared, dumped.len());
}

/// Kafka does not write such a field, but its converter decides by the value.
#[test]
fn the_json_omits_a_tagged_field_at_its_default_and_an_unknown_one() {
    let data_with = |tagged_field: &[u8]| {
        let value = [b"\0\0\0\0\0\x05\0\0\0\0\0\0\0\0\x01", tagged_field].concat();
        let streams_group_metadata = b"\0\x11\0\x01g";
        let record = coordinator_json(Some(OFFSETS), streams_group_metadata, Some(&value));
        record
            .and_then(|record| record.value)
            .expect("the value should be decoded")["data"]
            .take()
    };
    let without_tags = json!({"epoch": 5, "metadataHash": 0});
    assert_eq!(data_with(b"\0\x04\xff\xff\xff\xff"), without_tags);
    assert_eq!(data_with(b"\x01\x01\x01"), without_tags);
    assert_eq!(data_with(b"\x63\x01\x01"), without_tags);
    assert_eq!(data_with(b"\0\x04\0\0\0\0")["validatedTopologyEpoch"], 0);
}

#[test]
fn a_record_is_summarized_in_one_line() {
    let mut labels = Vec::new();
    let capture = &in_repository("captures/records/coordinators.pcap");
    let captured = || pdus_of(capture).iter().map(|pdu| &pdu.captured);
    let mut analysis = analysis_with_connections_of(captured());
    let mut tape = Tape::new();
    for captured in captured() {
        // This is what a display filter asks for.
        let pdu = Pdu {
            wanted_records: || RecordsWanted::Coordinators,
            ..as_pdu(captured)
        };
        analysis.dissect(&pdu, Pass::First, &mut tape);
        let mut shown = ShownRecords::default();
        shown.add(&captured.bytes, &tape, &analysis);
        labels.extend(shown.labels);
    }

    for expected in [
        "OffsetCommit: group post-classic, letters-0, committed offset 3",
        "OffsetCommit tombstone: group post-classic, letters-0",
        "GroupMetadata: group post-classic, generation 1, protocol range, 1 member",
        "ConsumerGroupRegularExpression: group post-consumer, regex (^letters$), topics letters",
        "ConsumerGroupCurrentMemberAssignment: group post-consumer, member X7+tHqubQF+KsmJZot0Sag, epoch 2, STABLE, \
         partitions letters [0-1]",
        "TransactionLog: transaction post-txn-rd, producer 1002, epoch 0, Ongoing, \
         partitions __consumer_offsets [1], letters-out [0]",
        "ShareUpdate: group post-share, letters-0, start offset 0, 1 state batch",
    ] {
        assert!(
            labels.iter().any(|label| label == expected),
            "{expected} is not in {labels:#?}"
        );
    }
    let is_undecoded = |label: &String| label.ends_with("bytes") || label.ends_with("not decoded");
    assert!(!labels.iter().any(is_undecoded), "{labels:#?}");
}

#[test]
fn what_does_not_match_the_schema_gets_a_note_and_stays_bytes() {
    let longer = |bytes: &[u8]| [bytes, &[0]].concat();
    let newer_value = [&[0, 99], &COMMIT_VALUE[2..]].concat();
    let undecoded_value = "OffsetCommit: group g, t-7, value not decoded";
    let cases: [(&[u8], &[u8], RecordMismatch, &str); 6] = [
        (
            b"\0\x63\0\x01g",
            COMMIT_VALUE,
            RecordMismatch::UnknownType(99),
            r"key of 5 bytes, 24 bytes: \x00\x03\x00\x00\x00\x00\x00\x00\x00\t\x00\x00\x00\x02\x00...",
        ),
        (
            &longer(COMMIT_KEY),
            COMMIT_VALUE,
            RecordMismatch::OtherFields,
            r"key of 13 bytes, 24 bytes: \x00\x03\x00\x00\x00\x00\x00\x00\x00\t\x00\x00\x00\x02\x00...",
        ),
        (
            COMMIT_KEY,
            &newer_value,
            RecordMismatch::UnknownVersion(99),
            undecoded_value,
        ),
        (
            COMMIT_KEY,
            &longer(COMMIT_VALUE),
            RecordMismatch::OtherFields,
            undecoded_value,
        ),
        (
            COMMIT_KEY,
            &COMMIT_VALUE[..20],
            RecordMismatch::OtherFields,
            undecoded_value,
        ),
        (COMMIT_KEY, b"", RecordMismatch::OtherFields, undecoded_value),
    ];
    for (key, value, mismatch, label) in cases {
        let shown = show_record(key, value);
        assert_eq!(shown.labels, [label]);
        assert_eq!(shown.faults, [Fault::CoordinatorRecord(mismatch)]);
        assert_eq!(shown.faults[0].expert_info().severity, Severity::Note);

        let json = coordinator_json(Some(OFFSETS), key, Some(value));
        assert_eq!(json.is_some(), key == COMMIT_KEY);
        assert_eq!(json.and_then(|json| json.value), None);
    }
}

#[test]
fn broken_values_do_not_use_up_the_limit_of_faults() {
    let broken = vec![keyed_record(COMMIT_KEY, &COMMIT_VALUE[..20]); 10_100];
    let mut damaged = batch(20_000, 0, &[keyed_record(COMMIT_KEY, COMMIT_VALUE)]);
    damaged[17] ^= 1;
    let shown = show(&fetch_response(OFFSETS, &[batch(0, 0, &broken), damaged].concat()));
    assert!(matches!(shown.faults.last(), Some(Fault::WrongCrc { .. })));
}

#[test]
fn a_value_with_more_fields_than_the_tape_takes_is_not_called_broken() {
    const TOPIC_COUNT: [u8; 3] = [0x81, 0x80, 0x40];
    let regular_expression = b"\0\x10\0\x01g\0\x01.";
    let empty_names = vec![1; 1 << 20];
    let value = [&[0, 0][..], &TOPIC_COUNT, &empty_names, &[0; 17]].concat();
    let compressed = gzip(&keyed_record(regular_expression, &value), flate2::Compression::fast());
    let shown = show(&fetch_response(OFFSETS, &batch_with_payload(0, 1, 1, &compressed)));
    assert_eq!(shown.faults, [Fault::CoordinatorRecord(RecordMismatch::TooManyValues)]);
}

#[test]
fn a_compressed_subscription_does_not_raise_the_limit_of_the_tape() {
    const TOPICS: u32 = 450_000;
    let subscription = [&[0, 0][..], &TOPICS.to_be_bytes(), &vec![0; 2 * TOPICS as usize + 4]].concat();
    let group = b"\0\0\0\x08consumer\0\0\0\x01\xff\xff\xff\xff\0\0\0\x01";
    let size = (subscription.len() as u32).to_be_bytes();
    let value = [&group[..], &[0; 10], &size, &subscription, &[0; 4]].concat();
    let compressed = gzip(&keyed_record(b"\0\x02\0\x01g", &value), flate2::Compression::fast());

    let shown = show(&fetch_response(OFFSETS, &batch_with_payload(0, 1, 1, &compressed)));
    assert_eq!(shown.labels, ["GroupMetadata: group g, value not decoded"]);
    assert_eq!(shown.faults, [Fault::CoordinatorRecord(RecordMismatch::TooManyValues)]);
    assert!(shown.event_count < 100, "{} events", shown.event_count);
}

#[test]
fn without_the_name_of_the_topic_an_exact_match_is_decoded() {
    for record in dumped_records().iter().filter(|record| record.value.is_some()) {
        // An empty id is too weak a sign.
        let has_id = record.key[3] > 0;
        let by_name = show(&fetch_response(record.topic.as_bytes(), &record.batch()));
        let by_id = show(&fetch_response_by_id(&record.batch()));
        assert_eq!(by_id.labels == by_name.labels, has_id, "{}", record.line);
        let json = coordinator_json(None, &record.key, record.value.as_deref());
        assert_eq!(json == Some(record.json()), has_id, "{}", record.line);
    }

    let records = [tombstone(COMMIT_KEY), keyed_record(COMMIT_KEY, COMMIT_VALUE)];
    let batches = [control_batch(0, 1, &[0; 6]), batch(1, 0, &records)].concat();
    let shown = show(&fetch_response_by_id(&batches));
    assert_eq!(shown.labels[1], "OffsetCommit tombstone: group g, t-7");
}

#[test]
fn records_of_other_topics_are_not_decoded() {
    let commit = batch(0, 0, &[keyed_record(COMMIT_KEY, COMMIT_VALUE)]);
    let near_miss = batch(0, 0, &[keyed_record(COMMIT_KEY, &COMMIT_VALUE[..23])]);
    let zeros = batch(0, 0, &[keyed_record(&[0; 4], &[0; 37])]);
    let responses = [
        fetch_response(b"orders", &commit),
        fetch_response_by_id(&near_miss),
        fetch_response_by_id(&zeros),
    ];
    for response in responses {
        let shown = show(&response);
        assert!(shown.labels[0].starts_with("key of"), "{:?}", shown.labels);
        assert_eq!(shown.faults, []);
    }
    assert_eq!(coordinator_json(Some(b"orders"), COMMIT_KEY, Some(COMMIT_VALUE)), None);
}

/// Runs the fuzz target on one record of each type, with each byte of its value changed in turn.
#[test]
fn a_damaged_value_is_never_a_violation() {
    let mut seen_types = BTreeSet::new();
    for record in records_in(&in_repository("captures/records/kafka-classes-4.4.internal.jsonl")) {
        let value = record.value.expect("these records have values");
        if value.len() > 200 || !seen_types.insert((record.topic.clone(), record.key[1])) {
            continue;
        }
        let topic = record.topic.as_bytes();
        let topic_index = COORDINATOR_TOPICS.iter().position(|name| *name == Some(topic));
        let selector = [batches::COORDINATOR, topic_index.expect("a coordinator's topic") as u8];

        let mut records = Vec::new();
        for (index, byte) in (0..value.len()).flat_map(|index| [(index, 0), (index, 0xff)]) {
            let mut damaged = value.clone();
            damaged[index] = byte;
            records.push(keyed_record(&record.key, &damaged));
        }
        let records = batch(0, 0, &records);
        batches::run(&[&selector, &records[..]].concat(), false);
        let faults = show(&fetch_response(topic, &records)).faults;
        let is_harmless = |fault: &Fault| fault.expert_info().severity <= Severity::Note;
        assert!(faults.iter().all(is_harmless), "{faults:?}");
    }
}
