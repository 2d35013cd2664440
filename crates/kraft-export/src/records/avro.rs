//! Decodes the keys and values of exported records that are Avro, and counts those that cannot be decoded.

use std::io;
use std::path::Path;

use hashlink::LinkedHashMap;
use kraft_protocol::decode::avro::{AvroDatum, AvroDecoder, AvroProblem};
use kraft_protocol::decode::schema_registry::is_internal_topic;
use kraft_protocol::object_tree::Value;
use kraft_report::NotRead;
use kraft_report::not_read::describe_undecoded;
use kraft_state::count_with_example;
use serde::ser::{SerializeMap, Serializer};

use super::record::{KEY, PAYLOAD, Record, prefixed_json};
use crate::escape::write_json_line;

/// The maximum number of causes that are listed. Binary data of another format can have a new schema id in each record.
const MAX_CAUSES: usize = 20;

/// The part of an export that decodes Avro. Each count has the frame of its first key or value.
#[derive(Debug)]
pub(super) struct AvroExport {
    decoder: AvroDecoder,
    /// The keys and values that are not decoded, by their causes in the order of first occurrence.
    problems: LinkedHashMap<AvroProblem, Option<(u64, u32)>>,
    /// The keys and values whose causes are not listed.
    others: Option<(u64, u32)>,
}

impl AvroExport {
    /// Creates an export for the schemas in a folder.
    pub(super) fn new(folder: &Path) -> AvroExport {
        AvroExport {
            decoder: AvroDecoder::new(folder),
            problems: LinkedHashMap::new(),
            others: None,
        }
    }

    /// Fills in `key_decoded` and `payload_decoded`, as far as they are Avro.
    pub(super) fn add_decoded(&mut self, record: &mut Record) {
        if may_be_avro(record) {
            record.key_decoded = self.decode(&record.key, record.frame).map(AvroDatum::to_json);
            record.payload_decoded = self.decode(&record.payload, record.frame).map(AvroDatum::to_json);
        }
    }

    /// Writes the line that a record would have after [`add_decoded`](Self::add_decoded) and [`Record::decode_json`], without
    /// building the trees of Avro.
    pub(super) fn write_json(&mut self, record: &Record, mut out: &mut dyn io::Write) -> io::Result<()> {
        if !may_be_avro(record) {
            return record.write_json(&mut out);
        }
        write_json_line(out, |serializer| self.serialize(record, serializer))
    }

    fn serialize<S: Serializer>(&mut self, record: &Record, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        record.serialize_kcat_keys(&mut object)?;
        for (keys, value) in [(KEY, &record.key), (PAYLOAD, &record.payload)] {
            if let Some(datum) = self.decode(value, record.frame) {
                object.serialize_entry(keys.decoded, &datum)?;
            } else if let Some(json) = prefixed_json(value) {
                object.serialize_entry(keys.decoded, &json)?;
            }
        }
        record.serialize_origin(&mut object)?;
        object.end()
    }

    fn decode<'a>(&'a mut self, value: &'a Value, frame: u32) -> Option<AvroDatum<'a>> {
        // Null and secrets have no bytes.
        let Value::Bytes(bytes) = value else { return None };
        let problem = match self.decoder.decode(bytes) {
            Ok(datum) => return datum,
            Err(problem) => problem,
        };
        if self.problems.len() < MAX_CAUSES && !self.problems.contains_key(&problem) {
            self.problems.insert(problem.clone(), None);
        }
        count_with_example(self.problems.get_mut(&problem).unwrap_or(&mut self.others), frame);
        None
    }

    /// An entry for each cause for which keys or values are not decoded.
    pub(super) fn describe(&self) -> Vec<NotRead> {
        let nouns = ["A key or value", "keys or values"];
        let mut entries = Vec::new();
        for (problem, &count_and_frame) in &self.problems {
            entries.extend(describe_undecoded(
                count_and_frame,
                nouns,
                "could not be decoded",
                &problem.to_string(),
            ));
        }
        entries.extend(describe_undecoded(
            self.others,
            nouns,
            "could not be decoded as Avro for other reasons",
            "Solve the problems above, or select fewer topics",
        ));
        entries
    }
}

/// Whether a record may be Avro, which the records of internal topics are not. If only the topic id is known, a
/// coordinator's record is recognized by its key being decoded already.
fn may_be_avro(record: &Record) -> bool {
    let topic = record.topic.as_deref().unwrap_or_default();
    !is_internal_topic(topic.as_bytes()) && record.key_decoded.is_none()
}
