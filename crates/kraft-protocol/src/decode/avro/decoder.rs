//! Decodes a key or value with the schema that its prefix names.

use std::path::Path;
use std::sync::Arc;

use super::catalog::SchemaCatalog;
use super::datum::AvroDatum;
use super::problem::{AvroCause, AvroProblem};
use super::reader::{AvroEvent, VersionChoice, max_values, read_datum};
use super::types::AvroTypeId;
use crate::decode::schema_registry;

/// The maximum number of combinations of versions with which one datum is read.
const MAX_READINGS: usize = 256;
/// All attempts to read one datum may together read this many times `max_values`.
const MAX_EFFORT: usize = 16;

/// Decodes keys and values with the schemas of one folder. It reuses its memory.
#[derive(Debug, Default)]
pub struct AvroDecoder {
    catalog: SchemaCatalog,
    /// The values of the last datum.
    tape: Vec<AvroEvent>,
    /// The values of the last datum with other versions of its types.
    other_tape: Vec<AvroEvent>,
    choices: Vec<VersionChoice>,
    values_read: usize,
}

impl AvroDecoder {
    /// A decoder for the files `ID.avsc` in a folder. If the folder cannot be read, each key or value with a schema id
    /// has that problem.
    pub fn new(folder: &Path) -> AvroDecoder {
        AvroDecoder {
            catalog: SchemaCatalog::open(folder),
            ..AvroDecoder::default()
        }
    }

    /// A decoder for the texts of schemas, each with its id.
    pub fn with_schemas<'s>(schemas: impl IntoIterator<Item = (u32, &'s [u8])>) -> AvroDecoder {
        let mut decoder = AvroDecoder::default();
        for (id, text) in schemas {
            decoder.catalog.insert(id, text);
        }
        decoder
    }

    /// The folder with the schemas.
    pub fn folder(&self) -> &Path {
        &self.catalog.folder
    }

    /// Decodes a key or value, including its prefix. Returns `None` if it is not Avro, as far as one can tell. Do not
    /// call this for [internal topics](schema_registry::is_internal_topic).
    ///
    /// # Errors
    /// [`AvroProblem`] if the bytes have a schema id, but cannot be decoded with it.
    pub fn decode<'a>(&'a mut self, bytes: &'a [u8]) -> Result<Option<AvroDatum<'a>>, AvroProblem> {
        self.values_read = 0;
        let Some((id, data)) = schema_registry::split_prefix(bytes) else {
            return Ok(None);
        };
        let result = self.catalog.root(id).and_then(|root| self.read(root, data));
        let Err(cause) = result else {
            return Ok(Some(AvroDatum::new(&self.catalog.table, &self.tape, data)));
        };
        if schema_registry::is_unlike_avro(bytes) {
            return Ok(None);
        }
        Err(AvroProblem::new(id, cause))
    }

    /// The number of values that the last call of [`decode`](Self::decode) has read, as a measure of its time. Values
    /// that were discarded count, too.
    pub fn values_read(&self) -> usize {
        self.values_read
    }

    /// Reads a datum onto the tape.
    ///
    /// The text of a schema does not say which version of a type in another file it means. So the datum is read with
    /// each combination of versions, and all that match the bytes must agree.
    fn read(&mut self, root: AvroTypeId, data: &[u8]) -> Result<(), AvroCause> {
        let table = &self.catalog.table;
        self.choices.clear();
        let mut result = read_datum(table, root, data, &mut self.choices, &mut self.tape);
        self.values_read = self.tape.len();

        // Only a mismatch rules a combination out.
        let is_decided = |result: &Result<(), AvroCause>| matches!(result, Ok(()) | Err(AvroCause::Mismatch { .. }));
        if !is_decided(&result) {
            return result;
        }

        let mut readings = 1;
        while let Some(changed) = next_combination(&mut self.choices) {
            let ambiguous = || AvroCause::AmbiguousName(Arc::clone(&table.references[changed].full_name));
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
                    let datum = AvroDatum::new(table, &self.tape, data);
                    if !datum.has_same_values(AvroDatum::new(table, &self.other_tape, data)) {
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
