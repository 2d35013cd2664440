//! Reads Avro whose schema uses a type of which the user's files have several versions.
//!
//! Only a registry's response says which version a schema means. Without one, the datum is read with each combination of
//! versions, and all that match the bytes must agree.

use std::sync::Arc;

use super::reader::{AvroRoot, VersionChoice, read_datum};
use crate::model::tape::{DatumEvent, MAX_EFFORT};
use crate::model::types::{DatumFormat, TypeTable};
use crate::model::value::Datum;
use crate::problem::DatumCause;

/// The maximum number of combinations of versions with which one datum is read.
const MAX_READINGS: usize = 256;

/// The memory for trying combinations of versions.
#[derive(Debug, Default)]
pub(crate) struct VersionSearch {
    /// The values of the datum with other versions of its types.
    other_tape: Vec<DatumEvent>,
    choices: Vec<VersionChoice>,
    /// The values that the last call of [`read`](Self::read) has read.
    pub(crate) values_read: usize,
}

impl VersionSearch {
    /// Reads a datum onto `tape`.
    pub(crate) fn read(
        &mut self,
        table: &TypeTable,
        root: AvroRoot,
        data: &[u8],
        max_values: usize,
        tape: &mut Vec<DatumEvent>,
    ) -> Result<(), DatumCause> {
        self.choices.clear();
        let mut result = read_datum(table, root, data, max_values, &mut self.choices, tape);
        self.values_read = tape.len();

        // Only a mismatch rules a combination out.
        let is_decided = |result: &Result<(), DatumCause>| matches!(result, Ok(()) | Err(DatumCause::Mismatch { .. }));
        if !is_decided(&result) {
            return result;
        }

        let mut readings = 1;
        while let Some(changed) = next_combination(&mut self.choices) {
            let ambiguous = || DatumCause::AmbiguousName(Arc::clone(&table.references[changed].full_name));
            if readings == MAX_READINGS || self.values_read > MAX_EFFORT * max_values {
                return Err(ambiguous());
            }
            let other = read_datum(table, root, data, max_values, &mut self.choices, &mut self.other_tape);
            self.values_read += self.other_tape.len();
            readings += 1;

            match other {
                Err(_) if !is_decided(&other) => return other,
                Err(_) => {}
                Ok(()) if result.is_ok() => {
                    let [datum, other] = [&*tape, &self.other_tape].map(|tape| Datum {
                        format: DatumFormat::Avro,
                        bytes: data,
                        table,
                        type_id: tape[0].type_id,
                        tape,
                    });
                    if !datum.has_same_values(other) {
                        return Err(ambiguous());
                    }
                }
                Ok(()) => {
                    std::mem::swap(tape, &mut self.other_tape);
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
