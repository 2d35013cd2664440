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
use std::fs;
use std::iter;
use std::path::{Path, PathBuf};

use kraft::internals::schema::messages::{FETCH_RESPONSE, FETCH_SNAPSHOT_RESPONSE, PRODUCE_REQUEST};
use kraft::internals::schema::{MessageSpec, metadata_record};
use serde_json::Value;

use crate::support::dissection::{DissectedPdu, pdus_of};
use crate::support::kafka_json;
use crate::support::rows::{Row, RowValue, rows};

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

/// Codecs by their numbers, as dumps call them.
const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];

/// What old clients sent and fetched is not what is stored.
fn is_converted(name: &str) -> bool {
    name.contains("-0.")
}

#[test]
fn all_dumps_are_compared() {
    let folder = fs::read_dir(file("")).expect("captures");
    let names = folder.map(|entry| entry.expect("a file").file_name().into_string().expect("a plain name"));
    let dumps: BTreeSet<_> = names
        .filter_map(|name| Some(name.strip_suffix(".dump.txt")?.to_owned()))
        .collect();
    assert_eq!(dumps, DUMPS.iter().map(|(name, ..)| (*name).to_owned()).collect());
}

#[test]
fn every_batch_of_a_dump_is_shown_as_kafka_tells_it() {
    for (name, batches, records) in DUMPS.iter().filter(|(name, ..)| !is_converted(name)) {
        let told = dumped(name);
        let shown = shown(name);
        let mut differences = Vec::new();
        let mut values = 0;
        for batch in &told {
            let same: Vec<&Shown> = shown
                .iter()
                .filter(|shown| shown.crc() == batch.fields["crc"])
                .collect();
            if !same.iter().any(|shown| shown.is_of_log) {
                differences.push(format!("not fetched: {batch:?}"));
            }
            for shown in same {
                let compared = batch.pairs(shown);
                values += compared.len();
                differences.extend(wrong(compared, batch));
            }
        }
        let compared = (told.len(), told.iter().map(|batch| batch.records.len()).sum::<usize>());
        println!("{name}: {compared:?} batches and records, {values} values");
        assert!(
            differences.is_empty(),
            "{name}: {} differences:\n{}",
            differences.len(),
            differences.join("\n")
        );
        let unknown = shown
            .iter()
            .filter(|shown| shown.is_of_log && !told.iter().any(|told| told.fields["crc"] == shown.crc()));
        assert!(
            name.starts_with("snapshot-") || unknown.count() == 0,
            "{name}: more is shown than the log holds"
        );
        assert_eq!(compared, (*batches, *records), "{name}");
    }
}

#[test]
fn every_record_of_a_dump_is_in_the_messages_that_old_clients_fetched() {
    for (name, batches, records) in DUMPS.iter().filter(|(name, ..)| is_converted(name)) {
        let told = dumped(name);
        let shown = messages(name);
        let each = told
            .iter()
            .flat_map(|batch| batch.records.iter().map(|record| record.as_message(batch)));
        let records_told: BTreeSet<Told> = each.collect();
        let differences: Vec<_> = records_told.symmetric_difference(&shown).collect();
        assert!(differences.is_empty(), "{name}: {differences:?}");
        assert_eq!((told.len(), shown.len()), (*batches, *records), "{name}");
    }
}

/// What is told otherwise than it is shown.
fn wrong(pairs: Vec<Pair>, batch: &Batch) -> Vec<String> {
    let differ = pairs.into_iter().filter(|pair| pair.told != pair.shown);
    differ
        .map(|pair| {
            let topic = &batch.topic;
            let offset = &batch.fields["baseOffset"];
            format!(
                "{topic}, batch at {offset}: {} is told as {} and shown as {}",
                pair.what, pair.told, pair.shown
            )
        })
        .collect()
}

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("captures/ok").join(name)
}

// What Kafka says.

/// A batch of a dump.
#[derive(Debug)]
struct Batch {
    topic: String,
    /// What stands in its line, by name.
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
    /// What stands in a control record: what it is, and what it says.
    control: Option<(String, String)>,
}

/// The batches of a dump, in order.
fn dumped(name: &str) -> Vec<Batch> {
    let text = fs::read(file(&format!("{name}.dump.txt"))).unwrap_or_else(|error| panic!("{name}: {error}"));
    let text = String::from_utf8(text).expect("a dump is UTF-8");
    let mut items: Vec<String> = Vec::new();
    for line in text.trim_end_matches('\n').split('\n') {
        let begins = [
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
            Some(last) if !begins.iter().any(|beginning| line.starts_with(beginning)) => last.extend(["\n", line]),
            _ => items.push(line.to_owned()),
        }
    }
    let (mut batches, mut topic): (Vec<Batch>, _) = (Vec::new(), String::new());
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
            batches
                .last_mut()
                .expect("a record is of a batch")
                .records
                .push(Record::of_line(record));
        }
    }
    batches
}

/// The topic of a log, by its path.
fn topic_of(path: &str) -> String {
    let folder = path.rsplit('/').nth(1).expect("a log is in a folder");
    folder
        .rsplit_once('-')
        .expect("a folder has topic and partition")
        .0
        .to_owned()
}

/// `name: value name: value ...`
fn fields(line: &str) -> BTreeMap<String, String> {
    let words: Vec<&str> = line.split(' ').collect();
    words
        .chunks_exact(2)
        .map(|pair| (pair[0].trim_end_matches(':').to_owned(), pair[1].to_owned()))
        .collect()
}

impl Record {
    fn of_line(line: &str) -> Record {
        let (before, after) = line.split_once(" headerKeys: [").expect("headers are told");
        let (headers, said) = after.split_once(']').expect("headers end");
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
        if record.of("keySize") == "4" && !said.starts_with(" key: ") {
            let (what, says) = said
                .trim_start()
                .split_once(' ')
                .expect("a control record says something");
            record.control = Some((what.trim_end_matches(':').to_owned(), says.to_owned()));
            return record;
        }
        let (key, value) = match said.split_once(" payload: ") {
            Some((key, value)) => (key, Some(value.to_owned())),
            None => (said, None),
        };
        record.key = key.strip_prefix(" key: ").map(str::to_owned);
        record.value = value;
        record
    }

    fn of(&self, name: &str) -> &String {
        &self.fields[name]
    }

    /// What remains of it where it is a message of magic 0 or 1.
    fn as_message(&self, batch: &Batch) -> Told {
        let codec = &batch.fields["compresscodec"];
        let where_and_when = [&batch.topic, codec, self.of("offset"), self.of("CreateTime")].map(String::clone);
        (where_and_when, self.key.clone(), self.value.clone())
    }
}

// What is shown.

/// A batch as it is shown.
struct Shown {
    /// Whether it was fetched: it has the offsets of the log.
    is_of_log: bool,
    header: Part,
    records: Vec<Part>,
}

/// The rows of a batch or of a record, by their names in it.
#[derive(Default)]
struct Part(Vec<Row>);

impl Part {
    fn row(&self, name: &str) -> Option<&Row> {
        self.0.iter().find(|row| row.path == name)
    }

    fn int(&self, name: &str) -> i64 {
        match self.row(name).map(|row| &row.value) {
            Some(RowValue::Int(value)) => *value,
            other => panic!("{name} is no number: {other:?}"),
        }
    }

    fn flag(&self, name: &str) -> bool {
        matches!(
            self.row(name),
            Some(Row {
                value: RowValue::Bool(1),
                ..
            })
        )
    }

    /// What a dump makes of a key or a value.
    fn text(&self, name: &str) -> Option<String> {
        match self.row(name).map(|row| &row.value) {
            Some(RowValue::Bytes(bytes)) => Some(String::from_utf8_lossy(bytes).into_owned()),
            Some(RowValue::Null) => None,
            other => panic!("{name} is no text: {other:?}"),
        }
    }

    /// Bytes of a key or a value, as a dump has them.
    fn size(&self, name: &str) -> i64 {
        match self.row(name).expect("it is shown") {
            Row {
                value: RowValue::Null, ..
            } => -1,
            Row { len, prefix, .. } => i64::from(*len) - i64::from(*prefix),
        }
    }

    /// What stands in something, by the names there.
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

/// The messages of a capture that hold records, each with whether they are of a log.
fn with_records(name: &str) -> Vec<(bool, &'static DissectedPdu)> {
    let holds = |said: &'static DissectedPdu| {
        let body = said.summary.body?.id;
        let is = |message: &MessageSpec| message.id == body;
        let is_of_log = is(&FETCH_RESPONSE) || is(&FETCH_SNAPSHOT_RESPONSE);
        (is_of_log || is(&PRODUCE_REQUEST)).then_some((is_of_log, said))
    };
    pdus_of(&file(&format!("{name}.pcap")))
        .iter()
        .filter_map(holds)
        .collect()
}

/// All batches of a capture that are whole.
fn shown(name: &str) -> Vec<Shown> {
    let mut shown = Vec::new();
    for (is_of_log, said) in with_records(name) {
        let rows = rows(&said.tape, &said.captured.bytes);
        for (at, batch) in rows
            .iter()
            .enumerate()
            .filter(|(_, row)| row.path.ends_with(".RecordBatch"))
        {
            let of_batch = format!("{}.", batch.path);
            let Part(inside) = within(&of_batch, &rows[at + 1..]);
            let (header, records) = inside.split_at(
                inside
                    .iter()
                    .position(|row| row.path == "Records")
                    .map_or(inside.len(), |at| at + 1),
            );
            let each = records.chunk_by(|one, next| element(&one.path) == element(&next.path));
            let records = each
                .map(|rows| Part(rows.iter().map(within_element).collect()))
                .collect();
            shown.push(Shown {
                is_of_log,
                header: Part(header.to_vec()),
                records,
            });
        }
    }
    shown.retain(|shown| is_right(&shown.header));
    shown
}

/// Whether a batch or a message is whole, and has the right checksum.
fn is_right(part: &Part) -> bool {
    part.row("CrcStatus").is_some_and(|row| row.value == RowValue::Int(1))
}

/// `Records[3]` of `Records[3].Key`.
fn element(path: &str) -> &str {
    path.split_once('.').map_or(path, |(element, _)| element)
}

fn within_element(row: &Row) -> Row {
    Row {
        path: row.path.split_once('.').map_or("", |(_, name)| name).to_owned(),
        ..row.clone()
    }
}

/// What a message of magic 0 or 1 says: topic, codec, offset and time; key and value.
type Told = ([String; 4], Option<String>, Option<String>);

/// All messages that were fetched, with the offsets of the log.
fn messages(name: &str) -> BTreeSet<Told> {
    let mut all = BTreeSet::new();
    for (_, said) in with_records(name).into_iter().filter(|(is_of_log, _)| *is_of_log) {
        let rows = rows(&said.tape, &said.captured.bytes);
        let of_topic = |row: &&Row| row.path.ends_with(".Topic") && matches!(row.value, RowValue::Text(_));
        for (at, set) in rows.iter().enumerate().filter(|(_, row)| is_outer(row)) {
            let of_set = format!("{}.", set.path);
            let part = within(&of_set, &rows[at + 1..]);
            let topic = rows[..at].iter().rfind(of_topic).map(|row| row.value.clone());
            let Some(RowValue::Text(topic)) = topic else {
                panic!("{name}: records without a topic")
            };
            // The last one may be cut. A broker that converts ends with one that says nothing and is longer than what is left
            // (`LazyDownConversionRecordsSend`).
            if !is_right(&part) {
                continue;
            }
            all.extend(told_by(&String::from_utf8(topic).expect("a topic is text"), &part));
        }
    }
    all
}

/// The rows that come next and stand in something, by their names there.
fn within(path: &str, next: &[Row]) -> Part {
    Part(
        next.iter()
            .map_while(|row| {
                Some(Row {
                    path: row.path.strip_prefix(path)?.to_owned(),
                    ..row.clone()
                })
            })
            .collect(),
    )
}

fn is_outer(row: &Row) -> bool {
    row.path.ends_with(".RecordSet") && row.path.matches("RecordSet").count() == 1
}

/// What a message says, or those that it holds. Of magic 1 these have relative offsets, and it has that of the last one.
fn told_by(topic: &str, set: &Part) -> Vec<Told> {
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
    let told = messages.iter().map(|message| {
        // Magic 0 has no time.
        let time = message.row("Timestamp").map_or(-1, |_| message.int("Timestamp"));
        let offset = base + message.int("Offset");
        let where_and_when = [topic.to_owned(), codec.clone(), offset.to_string(), time.to_string()];
        (where_and_when, message.text("Key"), message.text("Value"))
    });
    told.collect()
}

// Both.

/// A value as the dump tells it, and as it is shown.
struct Pair {
    what: String,
    told: String,
    shown: String,
}

fn pair(what: &str, told: impl Display, shown: impl Display) -> Pair {
    Pair {
        what: what.to_owned(),
        told: told.to_string(),
        shown: shown.to_string(),
    }
}

/// What follows from the first sequence number of a batch.
fn sequence(first: i64, delta: i64) -> i64 {
    if first < 0 { -1 } else { first + delta }
}

impl Shown {
    fn crc(&self) -> String {
        self.header.int("Crc").to_string()
    }
}

impl Batch {
    /// All that is told of a batch and of its records, beside what is shown.
    fn pairs(&self, shown: &Shown) -> Vec<Pair> {
        let header = &shown.header;
        let time = ["CreateTime", "LogAppendTime"][header.int("TimestampType") as usize];
        let first = header.int("BaseSequence");
        let Some(RowValue::Array(count)) = header.row("Records").map(|row| row.value.clone()) else {
            panic!("no records")
        };
        let last = self.number("baseOffset") + header.int("LastOffsetDelta");
        let mut pairs: Vec<Pair> = [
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
            ("crc", shown.crc()),
            ("isvalid", is_right(header).to_string()),
        ]
        .map(|(what, shown)| pair(what, &self.fields[what], shown))
        .into();
        pairs.push(pair(
            "a horizon",
            self.fields["deleteHorizonMs"] != "OptionalLong.empty",
            header.flag("HasDeleteHorizon"),
        ));
        pairs.push(pair("records", self.records.len(), shown.records.len()));
        // A producer knows neither where in the log a batch will stand nor which leader takes it.
        let base = if shown.is_of_log {
            pairs.push(pair("baseOffset", &self.fields["baseOffset"], header.int("BaseOffset")));
            pairs.push(pair(
                "epoch",
                &self.fields["partitionLeaderEpoch"],
                header.int("PartitionLeaderEpoch"),
            ));
            0
        } else {
            self.number("baseOffset") - header.int("BaseOffset")
        };
        for (told, record) in iter::zip(&self.records, &shown.records) {
            told.pairs(record, time, (first, base), &mut pairs);
        }
        pairs
    }

    fn number(&self, name: &str) -> i64 {
        self.fields[name].parse().expect("a number")
    }
}

impl Record {
    fn pairs(&self, shown: &Part, time: &str, (first, base): (i64, i64), pairs: &mut Vec<Pair>) {
        let of_record = [
            ("offset", base + shown.int("Offset")),
            (time, shown.int("Timestamp")),
            ("keySize", shown.size("Key")),
            ("valueSize", shown.size("Value")),
            ("sequence", sequence(first, shown.int("OffsetDelta"))),
        ];
        pairs.extend(of_record.map(|(what, shown)| pair(what, self.of(what), shown)));
        let is_key = |row: &&Row| row.path.starts_with("Headers[") && row.path.ends_with("].Key");
        let keys: Vec<String> = shown.0.iter().filter(is_key).map(|row| text(&row.value)).collect();
        pairs.push(pair("headerKeys", self.headers.join(","), keys.join(",")));
        if let Some((what, says)) = &self.control {
            return pairs.extend(control(what, says, shown));
        }
        pairs.push(pair(
            "key",
            format!("{:?}", self.key),
            format!("{:?}", shown.text("Key")),
        ));
        match shown.row("Value.MetadataRecord") {
            Some(_) => pairs.extend(metadata(self.value.as_ref().expect("a record of the log"), shown)),
            None => pairs.push(pair(
                "payload",
                format!("{:?}", self.value),
                format!("{:?}", shown.text("Value")),
            )),
        }
    }
}

fn text(is: &RowValue) -> String {
    match is {
        RowValue::Text(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        other => panic!("{other:?} is no text"),
    }
}

/// A record of the metadata log.
fn metadata(told: &str, shown: &Part) -> Vec<Pair> {
    let told: Value = serde_json::from_str(told).expect("a record is told in JSON");
    let kind = shown.int("Value.MetadataRecord.Type");
    let name = metadata_record(kind as i16).expect("a known record").name();
    vec![
        pair("type", told["type"].as_str().expect("a type"), in_capitals(name)),
        pair("version", &told["version"], shown.int("Value.MetadataRecord.Version")),
        fields_of(&told["data"], shown.inside("Value.MetadataRecord..")),
    ]
}

/// `FEATURE_LEVEL_RECORD` of `FeatureLevelRecord`.
fn in_capitals(name: &str) -> String {
    let parts = name.split_inclusive(|_: char| true).enumerate();
    parts
        .map(|(at, c)| {
            if at > 0 && c.to_lowercase() != c {
                format!("_{c}")
            } else {
                c.to_uppercase()
            }
        })
        .collect()
}

/// A control record: in its key is what it is.
fn control(what: &str, says: &str, shown: &Part) -> Vec<Pair> {
    let kind = shown.int("Key.ControlRecord.Type");
    let name = [
        "ABORT",
        "COMMIT",
        "LEADER_CHANGE",
        "SnapshotHeader",
        "SnapshotFooter",
        "KRaftVersion",
        "KRaftVoters",
    ][kind as usize];
    match what {
        "endTxnMarker" => {
            let marker = format!("{name} coordinatorEpoch: {}", shown.int("Value..CoordinatorEpoch"));
            vec![pair(what, says, marker)]
        }
        "controlType" => vec![pair(what, says, format!("{name}({kind})"))],
        _ => {
            let told = serde_json::from_str(says).expect("a control record is told in JSON");
            let told_name = if what == "LeaderChange" { "LEADER_CHANGE" } else { what };
            vec![
                pair("controlType", told_name, name),
                fields_of(&told, shown.inside("Value..")),
            ]
        }
    }
}

/// All fields of a record, held against the JSON of it.
fn fields_of(told: &Value, shown: Vec<Row>) -> Pair {
    pair(
        "fields",
        told,
        kafka_json::compare_fields(told, shown)
            .err()
            .unwrap_or_else(|| told.to_string()),
    )
}
