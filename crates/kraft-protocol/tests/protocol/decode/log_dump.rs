//! Compares the output of Kafka's own `kafka-dump-log` with the decoded messages: every batch with all header fields, every
//! record with its key and value, and the fields of metadata records.
//!
//! The dumps differ from the messages, or are incomplete, in these points:
//! - The sequence numbers of records and the last one of a batch are computed from the first one; -1 if there is none.
//! - `CreateTime` of a batch is its largest timestamp. The first timestamp, lengths, deltas and header values are missing.
//! - Keys and values are text. Invalid UTF-8 is replaced by U+FFFD on both sides of the comparison.
//! - Dumps of Kafka 3.x do not contain the new leader in a LeaderChange record.
//! - The broker converted the messages of old clients (magic 0 and 1) to batches and back, so only their records are compared.
//! - `position` is the position in the file. Segments without a batch start with an error message.
//! - The dumps of snapshot-* are from broker 2, which started later. Broker 1 fetched what is missing there.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::{fs, iter};

use kraft_protocol::object_tree::Value as ObjectValue;
use kraft_protocol::schema::messages::{FETCH_RESPONSE, FETCH_SNAPSHOT_RESPONSE, PRODUCE_REQUEST};
use kraft_protocol::schema::metadata_record;
use kraft_testing::corpus::{bundled, files, name};
use kraft_testing::dissection::{DissectedPdu, pdus_of};
use kraft_testing::kafka_json;
use kraft_testing::rows::{Row, RowValue, rows};
use serde_json::Value;

/// The dumps: batches and records in each, all of which are compared.
const DUMPS: [(&str, usize, usize); 15] = [
    ("codecs-kafka-0.10", 8, 40),
    ("codecs-kafka-0.9", 8, 40),
    ("codecs-kafka-4.4", 21, 93),
    ("controllers-kafka-3.9", 9, 14),
    ("controllers-kafka-4.4", 10, 20),
    ("failover-kafka-3.3", 6, 6),
    ("failover-kafka-3.9", 10, 13),
    ("failover-kafka-4.4", 11, 19),
    ("log-kafka-3.3", 44, 74),
    ("log-kafka-3.9", 50, 96),
    ("log-kafka-4.4", 71, 124),
    ("snapshot-kafka-3.9", 7, 70),
    ("snapshot-kafka-4.4", 10, 82),
    ("upgrade-kafka-3.9", 11, 15),
    ("upgrade-kafka-4.4", 13, 24),
];

/// The names of the codecs in dumps, indexed by codec id.
const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];

/// Whether the broker converted between the message format of the clients and that of the log.
fn is_converted(name: &str) -> bool {
    name.contains("-0.")
}

#[test]
fn all_dumps_are_compared() {
    let dumps: BTreeSet<_> = files()
        .iter()
        .filter_map(|file| Some(name(file).strip_suffix(".dump.txt")?.to_owned()))
        .collect();
    assert_eq!(dumps, DUMPS.iter().map(|(name, ..)| (*name).to_owned()).collect());
}

#[test]
fn every_batch_of_a_dump_is_decoded_as_kafka_prints_it() {
    for (name, batches, records) in DUMPS.iter().filter(|(name, ..)| !is_converted(name)) {
        let expected = dumped(name);
        let decoded = decoded_batches(name);
        let mut differences = Vec::new();
        let mut values = 0;
        for batch in &expected {
            let same: Vec<&DecodedBatch> = decoded
                .iter()
                .filter(|decoded| decoded.crc() == batch.fields["crc"])
                .collect();
            if !same.iter().any(|decoded| decoded.is_fetched) {
                differences.push(format!("not fetched: {batch:?}"));
            }
            for decoded in same {
                let compared = batch.pairs(decoded);
                values += compared.len();
                differences.extend(describe_differences(compared, batch));
            }
        }
        let compared = (
            expected.len(),
            expected.iter().map(|batch| batch.records.len()).sum::<usize>(),
        );
        println!("{name}: {compared:?} batches and records, {values} values");
        assert!(
            differences.is_empty(),
            "{name}: {} differences:\n{}",
            differences.len(),
            differences.join("\n")
        );
        let unknown = decoded.iter().filter(|decoded| {
            decoded.is_fetched && !expected.iter().any(|expected| expected.fields["crc"] == decoded.crc())
        });
        assert!(
            name.starts_with("snapshot-") || unknown.count() == 0,
            "{name}: decoded batches that are not in the dump"
        );
        assert_eq!(compared, (*batches, *records), "{name}");
    }
}

#[test]
fn every_record_of_a_dump_is_in_the_messages_that_old_clients_fetched() {
    for (name, batches, records) in DUMPS.iter().filter(|(name, ..)| is_converted(name)) {
        let expected = dumped(name);
        let decoded = messages(name);
        let each = expected
            .iter()
            .flat_map(|batch| batch.records.iter().map(|record| record.as_message(batch)));
        let expected_records: BTreeSet<LegacyMessage> = each.collect();
        let differences: Vec<_> = expected_records.symmetric_difference(&decoded).collect();
        assert!(differences.is_empty(), "{name}: {differences:?}");
        assert_eq!((expected.len(), decoded.len()), (*batches, *records), "{name}");
    }
}

#[test]
fn the_export_has_every_record_of_a_dump_that_a_client_fetched() {
    for (name, ..) in DUMPS
        .iter()
        .filter(|(name, ..)| name.starts_with("codecs-") || is_converted(name))
    {
        let mut expected = BTreeSet::new();
        for batch in dumped(name)
            .iter()
            .filter(|batch| batch.fields.get("isControl").is_none_or(|flag| flag == "false"))
        {
            for record in &batch.records {
                expected.insert((
                    batch.topic.clone(),
                    record.field("offset").clone(),
                    record.key.clone(),
                    record.value.clone(),
                ));
            }
        }
        let text = |value: &ObjectValue| Some(String::from_utf8_lossy(value.as_bytes()?).into_owned());
        let mut exported = BTreeSet::new();
        let reader = kraft_capture::Reader::new().file(bundled(&format!("{name}.pcap")));
        for record in reader
            .direction(kraft_export::RecordDirection::Fetch)
            .records()
            .expect("readable")
        {
            let offset = record.offset.expect("a fetched record has an offset").to_string();
            exported.insert((
                record.topic.expect("it is named"),
                offset,
                text(&record.key),
                text(&record.payload),
            ));
        }
        let differences: Vec<_> = expected.symmetric_difference(&exported).collect();
        assert!(
            differences.is_empty() && !exported.is_empty(),
            "{name}: {differences:?}"
        );
    }
}

/// Describes the values of a batch that differ between the dump and the decoder.
fn describe_differences(pairs: Vec<ValuePair>, batch: &Batch) -> Vec<String> {
    let topic = &batch.topic;
    let offset = &batch.fields["baseOffset"];
    let mut differences = Vec::new();
    for ValuePair {
        name,
        expected,
        decoded,
    } in pairs
    {
        if expected != decoded {
            differences.push(format!(
                "{topic}, batch at {offset}: {name} is {expected} in the dump, but decoded as {decoded}"
            ));
        }
    }
    differences
}

// The dumps.

/// A batch of a dump.
#[derive(Debug)]
struct Batch {
    topic: String,
    /// The fields in the line of the batch, by name.
    fields: BTreeMap<String, String>,
    records: Vec<Record>,
}

/// A record of a dump.
#[derive(Debug)]
struct Record {
    fields: BTreeMap<String, String>,
    headers: Vec<String>,
    key: Option<String>,
    value: Option<String>,
    control: Option<ControlRecord>,
}

/// The content of a control record in a dump.
#[derive(Debug)]
struct ControlRecord {
    label: String,
    content: String,
}

/// The batches of a dump, in order.
fn dumped(name: &str) -> Vec<Batch> {
    let text = fs::read(bundled(&format!("{name}.dump.txt"))).unwrap_or_else(|error| panic!("{name}: {error}"));
    let text = String::from_utf8(text).expect("a dump should be UTF-8");
    let mut items: Vec<String> = Vec::new();
    for line in text.trim_end_matches('\n').split('\n') {
        let item_prefixes = [
            "| offset: ",
            "baseOffset: ",
            "Dumping ",
            "Log starting ",
            "Snapshot end ",
            "Non-consecutive ",
            "  -1 is ",
        ];
        match items.last_mut() {
            // A value with a newline in it.
            Some(last) if !item_prefixes.iter().any(|prefix| line.starts_with(prefix)) => last.extend(["\n", line]),
            _ => items.push(line.to_owned()),
        }
    }

    let mut batches: Vec<Batch> = Vec::new();
    let mut topic = String::new();
    for item in items {
        if let Some(path) = item.strip_prefix("Dumping ") {
            topic = topic_of(path);
        } else if item.starts_with("baseOffset: ") {
            batches.push(Batch {
                topic: topic.clone(),
                fields: fields(&item),
                records: Vec::new(),
            });
        } else if let Some(record) = item.strip_prefix("| ") {
            let batch = batches.last_mut().expect("a record should follow a batch");
            batch.records.push(Record::parse(record));
        }
    }
    batches
}

/// The topic of a log, by its path.
fn topic_of(path: &str) -> String {
    let folder = path.rsplit('/').nth(1).expect("a log should be in a folder");
    let (topic, _partition) = folder
        .rsplit_once('-')
        .expect("the folder should be named topic-partition");
    topic.to_owned()
}

/// Parses `name: value name: value ...`.
fn fields(line: &str) -> BTreeMap<String, String> {
    let words: Vec<&str> = line.split(' ').collect();
    words
        .as_chunks::<2>()
        .0
        .iter()
        .map(|pair| (pair[0].trim_end_matches(':').to_owned(), pair[1].to_owned()))
        .collect()
}

impl Record {
    fn parse(line: &str) -> Record {
        let (before, after) = line
            .split_once(" headerKeys: [")
            .expect("a record should list its header keys");
        let (headers, rest) = after.split_once(']').expect("the header keys should end");
        let headers = headers
            .split(',')
            .filter(|key| !key.is_empty())
            .map(str::to_owned)
            .collect();
        let mut record = Record {
            fields: fields(before),
            headers,
            key: None,
            value: None,
            control: None,
        };
        if record.field("keySize") == "4" && !rest.starts_with(" key: ") {
            let (label, content) = rest
                .trim_start()
                .split_once(' ')
                .expect("a control record should have content");
            record.control = Some(ControlRecord {
                label: label.trim_end_matches(':').to_owned(),
                content: content.to_owned(),
            });
            return record;
        }
        let (key, value) = match rest.split_once(" payload: ") {
            Some((key, value)) => (key, Some(value.to_owned())),
            None => (rest, None),
        };
        record.key = key.strip_prefix(" key: ").map(str::to_owned);
        record.value = value;
        record
    }

    fn field(&self, name: &str) -> &String {
        &self.fields[name]
    }

    /// The parts of the record that remain after conversion to magic 0 or 1.
    fn as_message(&self, batch: &Batch) -> LegacyMessage {
        LegacyMessage {
            topic: batch.topic.clone(),
            codec: batch.fields["compresscodec"].clone(),
            offset: self.field("offset").clone(),
            timestamp: self.field("CreateTime").clone(),
            key: self.key.clone(),
            value: self.value.clone(),
        }
    }
}

// The decoded messages.

/// A batch as the decoder shows it.
struct DecodedBatch {
    /// Whether the batch was fetched, and thus has the offsets of the log.
    is_fetched: bool,
    header: Part,
    records: Vec<Part>,
}

/// The rows of a batch or record, with paths relative to it.
#[derive(Default)]
struct Part(Vec<Row>);

impl Part {
    fn row(&self, name: &str) -> Option<&Row> {
        self.0.iter().find(|row| row.path == name)
    }

    fn int(&self, name: &str) -> i64 {
        match self.row(name).map(|row| &row.value) {
            Some(RowValue::Int(value)) => *value,
            other => panic!("{name} is not a number: {other:?}"),
        }
    }

    fn flag(&self, name: &str) -> bool {
        self.row(name).is_some_and(|row| row.value == RowValue::Bool(1))
    }

    /// A key or value as a dump prints it.
    fn text(&self, name: &str) -> Option<String> {
        match self.row(name).map(|row| &row.value) {
            Some(RowValue::Bytes(bytes)) => Some(String::from_utf8_lossy(bytes).into_owned()),
            Some(RowValue::Null) => None,
            other => panic!("{name} is neither bytes nor null: {other:?}"),
        }
    }

    /// The size of a key or value as a dump prints it: -1 for null.
    fn size(&self, name: &str) -> i64 {
        match self.row(name).expect("the field should be decoded") {
            Row {
                value: RowValue::Null, ..
            } => -1,
            Row { len, prefix, .. } => i64::from(*len) - i64::from(*prefix),
        }
    }

    /// The rows whose path starts with `name`, with that prefix removed.
    fn inside(&self, name: &str) -> Vec<Row> {
        let within = |row: &Row| {
            Some(Row {
                path: row.path.strip_prefix(name)?.to_owned(),
                ..row.clone()
            })
        };
        self.0.iter().filter_map(within).collect()
    }
}

/// The messages of a capture that hold records, each with whether it is a Fetch or FetchSnapshot response.
fn with_records(name: &str) -> Vec<(bool, &'static DissectedPdu)> {
    let mut messages = Vec::new();
    for pdu in pdus_of(&bundled(&format!("{name}.pcap"))) {
        let Some(body) = pdu.dissection.body else { continue };
        let is_fetched = body.id == FETCH_RESPONSE.id || body.id == FETCH_SNAPSHOT_RESPONSE.id;
        if is_fetched || body.id == PRODUCE_REQUEST.id {
            messages.push((is_fetched, pdu));
        }
    }
    messages
}

/// All complete batches of a capture.
fn decoded_batches(name: &str) -> Vec<DecodedBatch> {
    let mut batches = Vec::new();
    for (is_fetched, pdu) in with_records(name) {
        let rows = rows(&pdu.tape, &pdu.captured.bytes);
        for (at, row) in rows.iter().enumerate() {
            if !row.path.ends_with(".RecordBatch") {
                continue;
            }
            let Part(mut batch_rows) = within(&format!("{}.", row.path), &rows[at + 1..]);
            batch_rows.retain(|row| row.path != "UncompressedSize");
            let header_len = match batch_rows.iter().position(|row| row.path == "Records") {
                Some(records_at) => records_at + 1,
                None => batch_rows.len(),
            };
            let (header, record_rows) = batch_rows.split_at(header_len);
            let records = record_rows
                .chunk_by(|one, next| element(&one.path) == element(&next.path))
                .map(|rows| Part(rows.iter().map(within_element).collect()))
                .collect();
            batches.push(DecodedBatch {
                is_fetched,
                header: Part(header.to_vec()),
                records,
            });
        }
    }
    batches.retain(|batch| has_valid_crc(&batch.header));
    batches
}

/// Whether a batch or message is complete and has the correct checksum.
fn has_valid_crc(part: &Part) -> bool {
    part.row("CrcStatus").is_some_and(|row| row.value == RowValue::Int(1))
}

/// Extracts `Records[3]` from `Records[3].Key`.
fn element(path: &str) -> &str {
    path.split_once('.').map_or(path, |(element, _)| element)
}

fn within_element(row: &Row) -> Row {
    Row {
        path: row.path.split_once('.').map_or("", |(_, name)| name).to_owned(),
        ..row.clone()
    }
}

/// A message of magic 0 or 1, with its values as a dump prints them.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct LegacyMessage {
    topic: String,
    codec: String,
    offset: String,
    timestamp: String,
    key: Option<String>,
    value: Option<String>,
}

/// All messages that were fetched, with the offsets of the log.
fn messages(name: &str) -> BTreeSet<LegacyMessage> {
    let mut messages = BTreeSet::new();
    for (_, pdu) in with_records(name).into_iter().filter(|(is_fetched, _)| *is_fetched) {
        let rows = rows(&pdu.tape, &pdu.captured.bytes);
        let is_topic_name = |row: &&Row| row.path.ends_with(".Topic") && matches!(row.value, RowValue::Text(_));
        for (at, set) in rows.iter().enumerate().filter(|(_, row)| is_outer(row)) {
            let prefix = format!("{}.", set.path);
            let part = within(&prefix, &rows[at + 1..]);
            let topic = rows[..at].iter().rfind(is_topic_name).map(|row| row.value.clone());
            let Some(RowValue::Text(topic)) = topic else {
                panic!("{name}: records without a topic")
            };
            // The last message may be truncated. A broker that converts messages ends with an empty one that is longer
            // than the remaining bytes (`LazyDownConversionRecordsSend`).
            if !has_valid_crc(&part) {
                continue;
            }
            messages.extend(legacy_messages_in(
                &String::from_utf8(topic).expect("a topic name should be UTF-8"),
                &part,
            ));
        }
    }
    messages
}

/// The leading rows of `rows` whose path starts with `prefix`, with that prefix removed.
fn within(prefix: &str, rows: &[Row]) -> Part {
    let mut nested = Vec::new();
    for row in rows {
        let Some(path) = row.path.strip_prefix(prefix) else {
            break;
        };
        nested.push(Row {
            path: path.to_owned(),
            ..row.clone()
        });
    }
    Part(nested)
}

fn is_outer(row: &Row) -> bool {
    row.path.ends_with(".RecordSet") && row.path.matches("RecordSet").count() == 1
}

/// The messages in a compressed wrapper, or else the message itself. With magic 1, the inner messages have relative
/// offsets, and the wrapper has the offset of the last one.
fn legacy_messages_in(topic: &str, set: &Part) -> Vec<LegacyMessage> {
    let inside: Vec<Part> = (0..set.0.len())
        .filter(|at| set.0[*at].path == "Value.RecordSet")
        .map(|at| within("Value.RecordSet.", &set.0[at + 1..]))
        .collect();
    let codec = CODECS[set.int("Compression") as usize].to_owned();
    let last = inside.last().map_or(0, |last| last.int("Offset"));
    let base = if set.int("Magic") == 1 && !inside.is_empty() {
        set.int("Offset") - last
    } else {
        0
    };
    let messages = if inside.is_empty() {
        std::slice::from_ref(set)
    } else {
        &inside
    };
    let mut legacy_messages = Vec::new();
    for message in messages {
        // Magic 0 has no timestamp.
        let timestamp = if message.row("Timestamp").is_some() {
            message.int("Timestamp")
        } else {
            -1
        };
        legacy_messages.push(LegacyMessage {
            topic: topic.to_owned(),
            codec: codec.clone(),
            offset: (base + message.int("Offset")).to_string(),
            timestamp: timestamp.to_string(),
            key: message.text("Key"),
            value: message.text("Value"),
        });
    }
    legacy_messages
}

// The comparison.

/// A value in the dump, and the corresponding decoded value.
struct ValuePair {
    name: String,
    expected: String,
    decoded: String,
}

fn pair(name: &str, expected: impl Display, decoded: impl Display) -> ValuePair {
    ValuePair {
        name: name.to_owned(),
        expected: expected.to_string(),
        decoded: decoded.to_string(),
    }
}

/// The sequence number at `delta` from the first one of a batch; -1 if the batch has none.
fn sequence(first: i64, delta: i64) -> i64 {
    if first < 0 { -1 } else { first + delta }
}

impl DecodedBatch {
    fn crc(&self) -> String {
        self.header.int("Crc").to_string()
    }
}

impl Batch {
    /// Pairs all values of the batch and its records with the decoded ones.
    fn pairs(&self, decoded: &DecodedBatch) -> Vec<ValuePair> {
        let header = &decoded.header;
        let time = ["CreateTime", "LogAppendTime"][header.int("TimestampType") as usize];
        let first = header.int("BaseSequence");
        let Some(RowValue::Array(count)) = header.row("Records").map(|row| row.value.clone()) else {
            panic!("no records")
        };
        let last = self.number("baseOffset") + header.int("LastOffsetDelta");
        let mut pairs: Vec<ValuePair> = [
            ("lastOffset", last.to_string()),
            ("count", count.to_string()),
            ("baseSequence", first.to_string()),
            (
                "lastSequence",
                sequence(first, header.int("LastOffsetDelta")).to_string(),
            ),
            ("producerId", header.int("ProducerId").to_string()),
            ("producerEpoch", header.int("ProducerEpoch").to_string()),
            ("isTransactional", header.flag("IsTransactional").to_string()),
            ("isControl", header.flag("IsControlBatch").to_string()),
            (time, header.int("MaxTimestamp").to_string()),
            ("size", (header.int("BatchLength") + 12).to_string()),
            ("magic", header.int("Magic").to_string()),
            ("compresscodec", CODECS[header.int("Compression") as usize].to_owned()),
            ("crc", decoded.crc()),
            ("isvalid", has_valid_crc(header).to_string()),
        ]
        .map(|(name, decoded)| pair(name, &self.fields[name], decoded))
        .into();
        pairs.push(pair(
            "has a delete horizon",
            self.fields["deleteHorizonMs"] != "OptionalLong.empty",
            header.flag("HasDeleteHorizon"),
        ));
        pairs.push(pair("records", self.records.len(), decoded.records.len()));
        // A producer knows neither the base offset of a batch nor the epoch of the leader that will append it.
        if decoded.is_fetched {
            pairs.push(pair("baseOffset", &self.fields["baseOffset"], header.int("BaseOffset")));
            pairs.push(pair(
                "epoch",
                &self.fields["partitionLeaderEpoch"],
                header.int("PartitionLeaderEpoch"),
            ));
        }
        for (expected, record) in iter::zip(&self.records, &decoded.records) {
            expected.pairs(record, time, first, &mut pairs);
        }
        pairs
    }

    fn number(&self, name: &str) -> i64 {
        self.fields[name].parse().expect("the field should be a number")
    }
}

impl Record {
    /// Adds the pairs of this record. `time` is the name of the timestamp in the dump, and `base` is added to the decoded offset.
    fn pairs(&self, decoded: &Part, time: &str, base_sequence: i64, pairs: &mut Vec<ValuePair>) {
        let of_record = [
            ("offset", decoded.int("Offset")),
            (time, decoded.int("Timestamp")),
            ("keySize", decoded.size("Key")),
            ("valueSize", decoded.size("Value")),
            ("sequence", sequence(base_sequence, decoded.int("OffsetDelta"))),
        ];
        pairs.extend(of_record.map(|(name, decoded)| pair(name, self.field(name), decoded)));
        let is_key = |row: &&Row| row.path.starts_with("Headers[") && row.path.ends_with("].Key");
        let keys: Vec<String> = decoded.0.iter().filter(is_key).map(|row| text(&row.value)).collect();
        pairs.push(pair("headerKeys", self.headers.join(","), keys.join(",")));
        if let Some(ControlRecord { label, content }) = &self.control {
            pairs.extend(control(label, content, decoded));
            return;
        }
        pairs.push(pair(
            "key",
            format!("{:?}", self.key),
            format!("{:?}", decoded.text("Key")),
        ));
        match decoded.row("Value.MetadataRecord") {
            Some(_) => pairs.extend(metadata(
                self.value.as_ref().expect("a metadata record should have a value"),
                decoded,
            )),
            None => pairs.push(pair(
                "payload",
                format!("{:?}", self.value),
                format!("{:?}", decoded.text("Value")),
            )),
        }
    }
}

fn text(value: &RowValue) -> String {
    match value {
        RowValue::Text(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        other => panic!("{other:?} is not a string"),
    }
}

/// The pairs of a metadata record.
fn metadata(expected: &str, decoded: &Part) -> Vec<ValuePair> {
    let expected: Value = serde_json::from_str(expected).expect("the payload should be JSON");
    let kind = decoded.int("Value.MetadataRecord.Type");
    let name = metadata_record(kind as i16)
        .expect("the record type should be known")
        .name();
    vec![
        pair(
            "type",
            expected["type"].as_str().expect("a record should have a type"),
            upper_snake_case(name),
        ),
        pair(
            "version",
            &expected["version"],
            decoded.int("Value.MetadataRecord.Version"),
        ),
        fields_of(&expected["data"], decoded.inside("Value.MetadataRecord..")),
    ]
}

/// Converts `FeatureLevelRecord` to `FEATURE_LEVEL_RECORD`.
fn upper_snake_case(name: &str) -> String {
    let mut converted = String::new();
    for (at, character) in name.char_indices() {
        if at > 0 && character.is_ascii_uppercase() {
            converted.push('_');
        }
        converted.push(character.to_ascii_uppercase());
    }
    converted
}

/// The pairs of a control record, whose type is in its key.
fn control(label: &str, content: &str, decoded: &Part) -> Vec<ValuePair> {
    let kind = decoded.int("Key.ControlRecord.Type");
    let name = [
        "ABORT",
        "COMMIT",
        "LEADER_CHANGE",
        "SnapshotHeader",
        "SnapshotFooter",
        "KRaftVersion",
        "KRaftVoters",
    ][kind as usize];
    match label {
        "endTxnMarker" => {
            let marker = format!("{name} coordinatorEpoch: {}", decoded.int("Value..CoordinatorEpoch"));
            vec![pair(label, content, marker)]
        }
        "controlType" => vec![pair(label, content, format!("{name}({kind})"))],
        _ => {
            let expected = serde_json::from_str(content).expect("the control record should be JSON");
            let expected_name = if label == "LeaderChange" {
                "LEADER_CHANGE"
            } else {
                label
            };
            vec![
                pair("controlType", expected_name, name),
                fields_of(&expected, decoded.inside("Value..")),
            ]
        }
    }
}

/// Compares all fields of a record with its JSON. The decoded side of the pair is the first difference, if there is
/// one.
fn fields_of(expected: &Value, decoded: Vec<Row>) -> ValuePair {
    match kafka_json::compare_fields(expected, decoded) {
        Ok(()) => pair("fields", expected, expected),
        Err(difference) => pair("fields", expected, difference),
    }
}
