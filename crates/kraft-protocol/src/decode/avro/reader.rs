//! Reads the binary encoding of one datum onto a tape: a flat list of its values, in depth-first order.

use std::sync::Arc;

use super::problem::{AvroCause, DatumDefect};
use super::types::{AvroRecordField, AvroType, AvroTypeId, TypeTable};
use crate::bytes::{ByteRange, ByteReader, Fault, StopReason};

/// The maximum number of records, arrays and maps around a value. Many parsers of JSON accept 128 levels.
pub(super) const MAX_DEPTH: u8 = 100;
/// The maximum number of names in one datum that have several definitions.
const MAX_CHOICES: usize = 32;

/// The maximum number of values in a datum of `len` bytes. Nulls and records take no bytes, so the length alone is no
/// bound.
pub fn max_values(len: usize) -> usize {
    len.saturating_mul(8).saturating_add(256).min(250_000)
}

/// The position of a value in its parent.
#[derive(Clone, Copy, Debug)]
pub(super) enum AvroSlot {
    Root,
    Field { record: AvroTypeId, index: u32 },
    Element { index: u32 },
    Entry { key: ByteRange },
}

/// The data of a value, which its type gives a meaning.
#[derive(Clone, Copy, Debug)]
pub(super) enum AvroContent {
    Nothing,
    /// A boolean, an integer, the index of a symbol, or the number of elements.
    Number(i64),
    /// Bytes without their length prefix.
    Bytes(ByteRange),
}

/// One value on a tape.
#[derive(Clone, Copy, Debug)]
pub(super) struct AvroEvent {
    pub(super) slot: AvroSlot,
    /// The type, which is neither a union nor a reference.
    pub(super) type_id: AvroTypeId,
    pub(super) depth: u8,
    /// All bytes of the value, including its key in a map and its index in a union.
    pub(super) range: ByteRange,
    pub(super) content: AvroContent,
}

/// The definition that is assumed for a name that has several.
#[derive(Clone, Copy, Debug)]
pub(super) struct VersionChoice {
    /// An index into [`TypeTable::references`].
    pub(super) reference: usize,
    /// An index into the [candidates](TypeTable::candidates). The newest is tried first, and 0 last.
    pub(super) candidate: usize,
}

/// Reads all of `bytes` as a value of type `root`, and replaces `tape` with the result. Names with several definitions
/// are resolved by `choices`, to which the names that are missing there are appended.
pub(super) fn read_datum(
    table: &TypeTable,
    root: AvroTypeId,
    bytes: &[u8],
    choices: &mut Vec<VersionChoice>,
    tape: &mut Vec<AvroEvent>,
) -> Result<(), AvroCause> {
    tape.clear();
    let mut reader = DatumReader {
        table,
        input: ByteReader::from_slice(bytes),
        max_values: max_values(bytes.len()),
        choices,
        tape,
    };
    reader.read_value(root, AvroSlot::Root, 0, 0)?;
    if reader.input.remaining() > 0 {
        return Err(DatumDefect::TrailingBytes.into());
    }
    Ok(())
}

struct DatumReader<'a> {
    table: &'a TypeTable,
    input: ByteReader<'a>,
    max_values: usize,
    choices: &'a mut Vec<VersionChoice>,
    tape: &'a mut Vec<AvroEvent>,
}

impl DatumReader<'_> {
    /// Appends a value and all values inside it. Its range begins at the offset `start`.
    fn read_value(&mut self, declared: AvroTypeId, slot: AvroSlot, start: u32, depth: u8) -> Result<(), AvroCause> {
        if depth > MAX_DEPTH {
            return Err(AvroCause::TooDeep);
        }
        if self.tape.len() >= self.max_values {
            return Err(AvroCause::TooManyValues);
        }
        let type_id = self.read_actual_type(declared)?;
        let position = self.tape.len();
        self.tape.push(AvroEvent {
            slot,
            type_id,
            depth,
            range: ByteRange { at: start, len: 0 },
            content: AvroContent::Nothing,
        });

        let content = self.read_content(type_id, depth)?;
        let event = &mut self.tape[position];
        event.content = content;
        event.range.len = self.input.pos() - start;
        Ok(())
    }

    /// Selects the branch of a union, and resolves a name.
    fn read_actual_type(&mut self, declared: AvroTypeId) -> Result<AvroTypeId, AvroCause> {
        let table = self.table;
        let mut type_id = declared;
        if let AvroType::Union(branches) = &table[type_id] {
            type_id = branches[self.read_index(branches.len(), DatumDefect::UnknownBranch)?];
        }
        match table[type_id] {
            AvroType::Reference(index) => self.resolve(index),
            _ => Ok(type_id),
        }
    }

    fn resolve(&mut self, index: usize) -> Result<AvroTypeId, AvroCause> {
        let reference = &self.table.references[index];
        if let Some(type_id) = reference.local {
            return Ok(type_id);
        }
        let candidates = self.table.candidates(reference);
        match candidates {
            [] => return Err(AvroCause::UndefinedName(Arc::clone(&reference.full_name))),
            [only] => return Ok(only.type_id),
            _ => {}
        }

        if let Some(choice) = self.choices.iter().find(|choice| choice.reference == index) {
            return Ok(candidates[choice.candidate].type_id);
        }
        if self.choices.len() == MAX_CHOICES {
            return Err(AvroCause::AmbiguousName(Arc::clone(&reference.full_name)));
        }
        let newest = candidates.len() - 1;
        self.choices.push(VersionChoice {
            reference: index,
            candidate: newest,
        });
        Ok(candidates[newest].type_id)
    }

    fn read_content(&mut self, type_id: AvroTypeId, depth: u8) -> Result<AvroContent, AvroCause> {
        let table = self.table;
        let content = match &table[type_id] {
            AvroType::Null => AvroContent::Nothing,
            AvroType::Boolean => AvroContent::Number(self.read_boolean()?),
            AvroType::Int(_) => AvroContent::Number(self.read_int()?),
            AvroType::Long(_) => AvroContent::Number(self.read_long()?),
            AvroType::Float => AvroContent::Bytes(self.read_fixed(4)?),
            AvroType::Double => AvroContent::Bytes(self.read_fixed(8)?),
            AvroType::Bytes(_) => AvroContent::Bytes(self.read_bytes()?),
            AvroType::String => AvroContent::Bytes(self.read_string()?),
            AvroType::Fixed { size, .. } => AvroContent::Bytes(self.read_fixed(u64::from(*size))?),
            AvroType::Enum { symbols, .. } => {
                AvroContent::Number(self.read_index(symbols.len(), DatumDefect::UnknownSymbol)? as i64)
            }
            AvroType::Record { fields, .. } => {
                self.read_fields(type_id, fields, depth + 1)?;
                AvroContent::Nothing
            }
            AvroType::Array(items) => AvroContent::Number(self.read_blocks(*items, false, depth + 1)?),
            AvroType::Map(values) => AvroContent::Number(self.read_blocks(*values, true, depth + 1)?),
            AvroType::Union(_) | AvroType::Reference(_) => unreachable!("neither a branch nor a named type is a union"),
        };
        Ok(content)
    }

    fn read_fields(&mut self, record: AvroTypeId, fields: &[AvroRecordField], depth: u8) -> Result<(), AvroCause> {
        for (index, field) in (0..).zip(fields) {
            let slot = AvroSlot::Field { record, index };
            match self.read_value(field.type_id, slot, self.input.pos(), depth) {
                Ok(()) => {}
                Err(AvroCause::Mismatch { defect, field: None }) => {
                    let field = Some(Arc::clone(&field.name));
                    return Err(AvroCause::Mismatch { defect, field });
                }
                Err(cause) => return Err(cause),
            }
        }
        Ok(())
    }

    /// Reads the elements of an array or the entries of a map, and returns their number.
    fn read_blocks(&mut self, element: AvroTypeId, has_keys: bool, depth: u8) -> Result<i64, AvroCause> {
        let mut index = 0;
        loop {
            let count = self.read_long()?;
            if count == 0 {
                return Ok(i64::from(index));
            }
            // A negative count is followed by the size of the block in bytes.
            let declared_size = if count < 0 { Some(self.read_long()?) } else { None };
            let block_start = self.input.pos();

            for _ in 0..count.unsigned_abs() {
                let start = self.input.pos();
                let slot = if has_keys {
                    AvroSlot::Entry {
                        key: self.read_string()?,
                    }
                } else {
                    AvroSlot::Element { index }
                };
                self.read_value(element, slot, start, depth)?;
                index += 1;
            }
            if declared_size.is_some_and(|size| size != i64::from(self.input.pos() - block_start)) {
                return Err(DatumDefect::WrongBlockSize.into());
            }
        }
    }

    fn read_boolean(&mut self) -> Result<i64, DatumDefect> {
        match self.input.array() {
            Ok([byte @ (0 | 1)]) => Ok(i64::from(byte)),
            Ok(_) => Err(DatumDefect::InvalidBoolean),
            Err(_) => Err(DatumDefect::Truncated),
        }
    }

    fn read_long(&mut self) -> Result<i64, DatumDefect> {
        self.input.varlong().map_err(|reason| match reason {
            StopReason::Fault(Fault::VarlongTooLong) => DatumDefect::NumberTooLarge,
            _ => DatumDefect::Truncated,
        })
    }

    fn read_int(&mut self) -> Result<i64, DatumDefect> {
        let number = self.read_long()?;
        if i32::try_from(number).is_err() {
            return Err(DatumDefect::NumberTooLarge);
        }
        Ok(number)
    }

    /// Reads an index into a list of `len` items. `defect` is the error if there is no such item.
    fn read_index(&mut self, len: usize, defect: DatumDefect) -> Result<usize, DatumDefect> {
        match usize::try_from(self.read_long()?) {
            Ok(index) if index < len => Ok(index),
            _ => Err(defect),
        }
    }

    fn read_fixed(&mut self, len: u64) -> Result<ByteRange, DatumDefect> {
        let at = self.input.pos();
        self.input.bytes(len).map_err(|_| DatumDefect::Truncated)?;
        Ok(ByteRange { at, len: len as u32 })
    }

    fn read_bytes(&mut self) -> Result<ByteRange, DatumDefect> {
        let len = u64::try_from(self.read_long()?).map_err(|_| DatumDefect::NegativeLength)?;
        self.read_fixed(len)
    }

    fn read_string(&mut self) -> Result<ByteRange, DatumDefect> {
        let range = self.read_bytes()?;
        if std::str::from_utf8(bytes_in(self.input.captured(), range)).is_err() {
            return Err(DatumDefect::InvalidUtf8);
        }
        Ok(range)
    }
}

/// The bytes of a range on the tape of `datum`.
pub(super) fn bytes_in(datum: &[u8], range: ByteRange) -> &[u8] {
    &datum[range.at as usize..][..range.len as usize]
}
