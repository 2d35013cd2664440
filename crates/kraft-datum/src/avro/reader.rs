//! Reads the binary encoding of one Avro datum onto a tape.

use std::sync::Arc;

use crate::model::tape::{DatumContent, DatumEvent, DatumSlot, MAX_DEPTH, bytes_in};
use crate::model::types::{DatumType, DatumTypeId, RecordMember, TypeTable};
use crate::problem::{DatumCause, DatumDefect};
use kraft_protocol::bytes::{ByteRange, ByteReader};

/// The maximum number of names in one datum that have several definitions.
const MAX_CHOICES: usize = 32;

/// The definition that is assumed for a name that has several.
#[derive(Clone, Copy, Debug)]
pub(super) struct VersionChoice {
    /// An index into [`TypeTable::references`].
    pub(super) reference: usize,
    /// An index into the [candidates](TypeTable::candidates). The newest is tried first, and 0 last.
    pub(super) candidate: usize,
}

/// What the bytes of a datum consist of.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AvroRoot {
    /// One value of this type.
    Value(DatumTypeId),
    /// The content of a value of this type, which is `bytes`, without its length.
    RawBytes(DatumTypeId),
    /// The records of a container file, which are read as the elements of the type `array`.
    Records {
        array: DatumTypeId,
        item: DatumTypeId,
        count: u32,
    },
}

/// Reads all of `bytes`, and replaces `tape` with the result. Names with several definitions are resolved by `choices`, to
/// which the names that are missing there are appended.
pub(super) fn read_datum(
    table: &TypeTable,
    root: AvroRoot,
    bytes: &[u8],
    max_values: usize,
    choices: &mut Vec<VersionChoice>,
    tape: &mut Vec<DatumEvent>,
) -> Result<(), DatumCause> {
    tape.clear();
    let mut reader = AvroReader {
        table,
        input: ByteReader::from_slice(bytes),
        max_values,
        choices,
        tape,
    };
    reader.read_root(root)?;
    if reader.input.remaining() > 0 {
        return Err(DatumDefect::TrailingBytes.into());
    }
    Ok(())
}

struct AvroReader<'a> {
    table: &'a TypeTable,
    input: ByteReader<'a>,
    max_values: usize,
    choices: &'a mut Vec<VersionChoice>,
    tape: &'a mut Vec<DatumEvent>,
}

impl AvroReader<'_> {
    fn read_root(&mut self, root: AvroRoot) -> Result<(), DatumCause> {
        let range = ByteRange {
            at: 0,
            len: self.input.remaining(),
        };
        let whole = |type_id, content| DatumEvent {
            slot: DatumSlot::Root,
            type_id,
            depth: 0,
            range,
            content,
        };
        match root {
            AvroRoot::Value(type_id) => self.read_value(type_id, DatumSlot::Root, 0, 0)?,
            AvroRoot::RawBytes(type_id) => {
                let content = DatumContent::Bytes(self.read_fixed(range.len.into())?);
                self.tape.push(whole(type_id, content));
            }
            AvroRoot::Records { array, item, count } => {
                self.tape.push(whole(array, DatumContent::Number(count.into())));
                for index in 0..count {
                    self.read_value(item, DatumSlot::Element { index }, self.input.pos(), 1)?;
                }
            }
        }
        Ok(())
    }

    /// Appends a value and all values inside it. Its range begins at the offset `start`.
    fn read_value(&mut self, declared: DatumTypeId, slot: DatumSlot, start: u32, depth: u8) -> Result<(), DatumCause> {
        if depth > MAX_DEPTH {
            return Err(DatumCause::TooDeep);
        }
        if self.tape.len() >= self.max_values {
            return Err(DatumCause::TooManyValues);
        }
        let type_id = self.read_actual_type(declared)?;
        let position = self.tape.len();
        self.tape.push(DatumEvent {
            slot,
            type_id,
            depth,
            range: ByteRange { at: start, len: 0 },
            content: DatumContent::Nothing,
        });

        let content = self.read_content(type_id, depth)?;
        let event = &mut self.tape[position];
        event.content = content;
        event.range.len = self.input.pos() - start;
        Ok(())
    }

    /// Selects the branch of a union, and resolves a name.
    fn read_actual_type(&mut self, declared: DatumTypeId) -> Result<DatumTypeId, DatumCause> {
        let table = self.table;
        let mut type_id = declared;
        if let DatumType::Union(branches) = &table[type_id] {
            type_id = branches[self.read_index(branches.len(), DatumDefect::UnknownBranch)?];
        }
        match table[type_id] {
            DatumType::Reference(index) => self.resolve(index),
            _ => Ok(type_id),
        }
    }

    fn resolve(&mut self, index: usize) -> Result<DatumTypeId, DatumCause> {
        let reference = &self.table.references[index];
        if let Some(type_id) = reference.resolved {
            return Ok(type_id);
        }
        let candidates = self.table.candidates(reference);
        match candidates {
            [] => return Err(DatumCause::UndefinedName(Arc::clone(&reference.full_name))),
            [only] => return Ok(only.type_id),
            _ => {}
        }

        if let Some(choice) = self.choices.iter().find(|choice| choice.reference == index) {
            return Ok(candidates[choice.candidate].type_id);
        }
        if self.choices.len() == MAX_CHOICES {
            return Err(DatumCause::AmbiguousName(Arc::clone(&reference.full_name)));
        }
        let newest = candidates.len() - 1;
        self.choices.push(VersionChoice {
            reference: index,
            candidate: newest,
        });
        Ok(candidates[newest].type_id)
    }

    fn read_content(&mut self, type_id: DatumTypeId, depth: u8) -> Result<DatumContent, DatumCause> {
        let table = self.table;
        let content = match &table[type_id] {
            DatumType::Null => DatumContent::Nothing,
            DatumType::Boolean => DatumContent::Number(self.read_boolean()?),
            DatumType::Int(_) => DatumContent::Number(self.read_int()?),
            DatumType::Long(_) | DatumType::Unsigned => DatumContent::Number(self.read_long()?),
            DatumType::Float => DatumContent::Bytes(self.read_fixed(4)?),
            DatumType::Double => DatumContent::Bytes(self.read_fixed(8)?),
            DatumType::Bytes(_) => DatumContent::Bytes(self.read_bytes()?),
            DatumType::String => DatumContent::Bytes(self.read_string()?),
            DatumType::Fixed { size, .. } => DatumContent::Bytes(self.read_fixed(u64::from(*size))?),
            DatumType::Enum { symbols, .. } => {
                DatumContent::Number(self.read_index(symbols.len(), DatumDefect::UnknownSymbol)? as i64)
            }
            DatumType::Record { fields, .. } => {
                self.read_fields(type_id, fields, depth + 1)?;
                DatumContent::Nothing
            }
            DatumType::Array(items) => DatumContent::Number(self.read_blocks(*items, false, depth + 1)?),
            DatumType::Map(values) => DatumContent::Number(self.read_blocks(*values, true, depth + 1)?),
            DatumType::Union(_) | DatumType::Reference(_) => {
                unreachable!("neither a branch nor a named type is a union")
            }
        };
        Ok(content)
    }

    fn read_fields(&mut self, record: DatumTypeId, fields: &[RecordMember], depth: u8) -> Result<(), DatumCause> {
        for (index, field) in (0..).zip(fields) {
            let slot = DatumSlot::Field { record, index };
            let result = self.read_value(field.type_id, slot, self.input.pos(), depth);
            result.map_err(|cause| cause.in_field(&field.name))?;
        }
        Ok(())
    }

    /// Reads the elements of an array or the entries of a map, and returns their number.
    fn read_blocks(&mut self, element: DatumTypeId, has_keys: bool, depth: u8) -> Result<i64, DatumCause> {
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
                    DatumSlot::Entry {
                        key: self.read_string()?,
                    }
                } else {
                    DatumSlot::Element { index }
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
        self.input.varlong().map_err(DatumDefect::of_varlong)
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
