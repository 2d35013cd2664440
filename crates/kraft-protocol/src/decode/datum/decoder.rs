//! Decodes a key or value with the schema that its prefix names, or else with that of its topic.

use std::path::Path;
use std::sync::Arc;

use super::avro_reader::{VersionChoice, read_datum};
use super::catalog::{SchemaCatalog, TopicSchema, ValidSchema};
use super::problem::{DatumCause, DatumProblem};
use super::protobuf_reader::{ProtobufReader, WireField};
use super::tape::{DatumEvent, max_values};
use super::types::{DatumFormat, DatumTypeId};
use super::value::Datum;
use crate::decode::schema_registry;

/// The maximum number of combinations of versions with which one datum is read.
const MAX_READINGS: usize = 256;
/// All attempts to read one datum may together read this many times `max_values`.
const MAX_EFFORT: usize = 16;

/// Decodes keys and values with the schemas of one folder. It reuses its memory.
#[derive(Debug, Default)]
pub struct DatumDecoder {
    catalog: SchemaCatalog,
    /// The values of the last datum.
    tape: Vec<DatumEvent>,
    /// The values of the last datum with other versions of its types.
    other_tape: Vec<DatumEvent>,
    choices: Vec<VersionChoice>,
    wire_fields: Vec<WireField>,
    values_read: usize,
}

impl DatumDecoder {
    /// A decoder for the schemas in a folder. If the folder cannot be read, each key or value with a schema id
    /// has that problem.
    pub fn new(folder: &Path) -> DatumDecoder {
        DatumDecoder {
            catalog: SchemaCatalog::open(folder),
            ..DatumDecoder::default()
        }
    }

    /// A decoder for the texts of Avro schemas, each with its id.
    pub fn with_schemas<'s>(schemas: impl IntoIterator<Item = (u32, &'s [u8])>) -> DatumDecoder {
        let mut decoder = DatumDecoder::default();
        for (id, text) in schemas {
            decoder.catalog.insert(id, text);
        }
        decoder
    }

    /// The folder with the schemas.
    pub fn folder(&self) -> &Path {
        &self.catalog.folder
    }

    /// The file `TOPIC-key` or `TOPIC-value` of a topic, if the folder has one.
    pub fn topic_schema(&self, topic: &[u8], is_key: bool) -> Option<TopicSchema> {
        self.catalog.topics[usize::from(is_key)].get(topic).copied()
    }

    /// Decodes a key or value, including its prefix. Returns `None` if it has no schema, as far as one can tell. Do not
    /// call this for [internal topics](schema_registry::is_internal_topic).
    ///
    /// # Errors
    /// [`DatumProblem`] if the bytes have a schema id or a schema `of_topic`, but cannot be decoded with either.
    pub fn decode<'a>(
        &'a mut self,
        bytes: &'a [u8],
        of_topic: Option<TopicSchema>,
    ) -> Result<Option<Datum<'a>>, DatumProblem> {
        self.values_read = 0;
        let mut problem = None;
        // Avro without a prefix may start like one, so both schemas get their turn.
        let by_prefix = schema_registry::split_prefix(bytes);
        let by_topic = of_topic.map(|TopicSchema(id)| (id, bytes));
        for (id, data) in by_prefix.into_iter().chain(by_topic) {
            let has_prefix = data.len() < bytes.len();
            match self.read(id, data, has_prefix) {
                Ok((format, bytes)) => {
                    let table = &self.catalog.table;
                    let tape = &self.tape;
                    return Ok(Some(Datum {
                        format,
                        bytes,
                        table,
                        tape,
                    }));
                }
                Err(_) if has_prefix && schema_registry::is_unlike_datum(bytes) => {}
                Err(cause) => problem = problem.or_else(|| Some(self.catalog.problem(id, cause))),
            }
        }
        problem.map_or(Ok(None), Err)
    }

    /// The number of values that the last call of [`decode`](Self::decode) has read, as a measure of its time. Values
    /// that were discarded count, too.
    pub fn values_read(&self) -> usize {
        self.values_read
    }

    /// Reads a datum onto the tape. Returns its format, and its bytes without message indexes.
    fn read<'b>(&mut self, id: u32, data: &'b [u8], has_prefix: bool) -> Result<(DatumFormat, &'b [u8]), DatumCause> {
        self.catalog.prepare(id);
        match self.catalog.get(id)? {
            ValidSchema::Avro(schema) => {
                self.read_avro(schema.root, data)?;
                Ok((DatumFormat::Avro, data))
            }
            ValidSchema::Protobuf(schema) => {
                let (message, data) = schema.select_message(data, has_prefix)?;
                let mut reader = ProtobufReader::new(schema, data, &mut self.wire_fields, &mut self.tape);
                let result = reader.read(message);
                self.values_read += reader.values_read();
                result.map(|()| (DatumFormat::Protobuf, data))
            }
        }
    }

    /// Reads an Avro datum onto the tape.
    ///
    /// The text of a schema does not say which version of a type in another file it means. So the datum is read with
    /// each combination of versions, and all that match the bytes must agree.
    fn read_avro(&mut self, root: DatumTypeId, data: &[u8]) -> Result<(), DatumCause> {
        let table = &self.catalog.table;
        self.choices.clear();
        let mut result = read_datum(table, root, data, &mut self.choices, &mut self.tape);
        self.values_read += self.tape.len();

        // Only a mismatch rules a combination out.
        let is_decided = |result: &Result<(), DatumCause>| matches!(result, Ok(()) | Err(DatumCause::Mismatch { .. }));
        if !is_decided(&result) {
            return result;
        }

        let mut readings = 1;
        while let Some(changed) = next_combination(&mut self.choices) {
            let ambiguous = || DatumCause::AmbiguousName(Arc::clone(&table.references[changed].full_name));
            if readings == MAX_READINGS || self.values_read > MAX_EFFORT * max_values(data.len()) {
                return Err(ambiguous());
            }
            let other = read_datum(table, root, data, &mut self.choices, &mut self.other_tape);
            self.values_read += self.other_tape.len();
            readings += 1;

            match other {
                Err(_) if !is_decided(&other) => return other,
                Err(_) => {}
                Ok(()) if result.is_ok() => {
                    let [datum, other] = [&self.tape, &self.other_tape].map(|tape| Datum {
                        format: DatumFormat::Avro,
                        bytes: data,
                        table,
                        tape,
                    });
                    if !datum.has_same_values(other) {
                        return Err(ambiguous());
                    }
                }
                Ok(()) => {
                    std::mem::swap(&mut self.tape, &mut self.other_tape);
                    result = Ok(());
                }
            }
        }
        result
    }
}

/// Changes the last choice that has another candidate, and drops those after it, because other names may follow now.
/// Returns the reference of that choice, or `None` if all combinations have been tried.
fn next_combination(choices: &mut Vec<VersionChoice>) -> Option<usize> {
    let position = choices.iter().rposition(|choice| choice.candidate > 0)?;
    choices.truncate(position + 1);
    choices[position].candidate -= 1;
    Some(choices[position].reference)
}
