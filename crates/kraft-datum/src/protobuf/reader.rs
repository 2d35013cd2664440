//! Reads a Protobuf message onto a tape.
//!
//! A field may occur anywhere in its message, and more than once. So each message is first split into its fields, which are
//! then sorted by their numbers. As in Google's libraries, the last scalar counts, and messages are merged. Unlike there, a
//! wrong wire type is an error, because it is the best sign of a wrong schema, and a oneof keeps each member that was sent.

use std::ops::Range;

use kraft_protocol::bytes::{ByteRange, ByteReader};
use kraft_protocol::util::text::as_printable_text;
use smallvec::SmallVec;

use super::guess::looks_like_message;
use super::types::{FieldKind, FileId, MessageId, MessageRole, ProtobufField, ProtobufMessage, ProtobufTypes};
use super::wire::{WireField, WireType, read_tagged, read_value};
use crate::model::tape::{DatumContent, DatumEvent, DatumSlot, MAX_DEPTH, MAX_EFFORT, bytes_in, max_values};
use crate::model::types::DatumTypeId;
use crate::problem::{DatumCause, DatumDefect};

/// Adjacent elements of [`ProtobufReader::fields`].
type Run = Range<usize>;

/// The numbers of fields that were sent, but that a message does not have. Less means a better fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UnknownFields {
    at_top_level: usize,
    nested: usize,
}

impl UnknownFields {
    pub(crate) const NONE: UnknownFields = UnknownFields {
        at_top_level: 0,
        nested: 0,
    };
    pub(super) const MAX: UnknownFields = UnknownFields {
        at_top_level: usize::MAX,
        nested: usize::MAX,
    };
}

/// Reads some bytes as one message, or as several in turn.
pub(crate) struct ProtobufReader<'a> {
    pub(super) types: &'a ProtobufTypes,
    /// The file of the message; `None` if there is no schema.
    file: Option<FileId>,
    bytes: &'a [u8],
    /// A stack with the fields of each message that is being read.
    fields: &'a mut Vec<WireField>,
    tape: &'a mut Vec<DatumEvent>,
    /// The number of fields that were looked at for this message. Not all of them reach the tape.
    steps: usize,
    /// The [values](Self::values_read) of the messages that were tried before.
    earlier_values: usize,
    max_values: usize,
    pub(crate) unknown: UnknownFields,
    /// Whether an `Any` has named a message that is not known.
    pub(crate) has_unknown_any: bool,
}

impl<'a> ProtobufReader<'a> {
    /// Creates a reader that replaces the contents of `fields` and `tape`.
    pub(crate) fn new(
        types: &'a ProtobufTypes,
        file: Option<FileId>,
        bytes: &'a [u8],
        max_values: usize,
        fields: &'a mut Vec<WireField>,
        tape: &'a mut Vec<DatumEvent>,
    ) -> Self {
        tape.clear();
        ProtobufReader {
            types,
            file,
            bytes,
            fields,
            tape,
            steps: 0,
            earlier_values: 0,
            max_values,
            unknown: UnknownFields::NONE,
            has_unknown_any: false,
        }
    }

    /// Reads all bytes as a message of this type.
    pub(crate) fn read(&mut self, message: MessageId) -> Result<UnknownFields, DatumCause> {
        self.restart()?;
        let types = self.types;
        self.add_message(&types[message], 0..1, DatumSlot::Root, 0)?;
        Ok(self.unknown)
    }

    /// Counts the fields at the top level that each message lacks, and sorts the messages by that. This takes far less time
    /// than reading each.
    pub(super) fn rank(&mut self, messages: &[MessageId]) -> Result<Vec<(UnknownFields, MessageId)>, DatumCause> {
        /// This many searches for a number take as long as reading a value.
        const SEARCHES_PER_VALUE: usize = 8;

        self.restart()?;
        let own = self.split(0..1)?;
        let mut numbers = SmallVec::<u32, 32>::from_iter(self.fields[own].iter().map(|field| field.number));
        numbers.dedup();
        self.earlier_values += messages.len() * numbers.len() / SEARCHES_PER_VALUE;
        self.check_effort()?;
        let mut ranked = Vec::new();
        for &message in messages {
            let unknown = numbers
                .iter()
                .filter(|number| self.types[message].position_of(**number).is_none());
            let at_top_level = unknown.count();
            ranked.push((
                UnknownFields {
                    at_top_level,
                    nested: 0,
                },
                message,
            ));
        }
        ranked.sort_by_key(|(unknown, _)| *unknown);
        Ok(ranked)
    }

    /// A measure of the time that reading has taken.
    pub(crate) fn values_read(&self) -> usize {
        self.earlier_values + self.steps.max(self.tape.len())
    }

    fn check_effort(&self) -> Result<(), DatumCause> {
        if self.earlier_values > MAX_EFFORT * self.max_values {
            return Err(DatumCause::TooManyMessages);
        }
        Ok(())
    }

    /// Forgets the last message, and puts all bytes on the stack as one field.
    fn restart(&mut self) -> Result<(), DatumCause> {
        self.earlier_values = self.values_read();
        self.steps = 0;
        self.unknown = UnknownFields::NONE;
        self.tape.clear();
        self.fields.clear();
        let range = ByteRange {
            at: 0,
            len: self.bytes.len() as u32,
        };
        self.fields.push(WireField {
            range,
            payload: range,
            ..WireField::default()
        });
        self.check_effort()
    }

    /// Appends a message that consists of `parts`, and all values inside it.
    fn add_message(
        &mut self,
        message: &ProtobufMessage,
        parts: Run,
        slot: DatumSlot,
        depth: u8,
    ) -> Result<(), DatumCause> {
        let range = self.span(&parts);
        let own = self.split(parts)?;
        if let Some(nanos) = self.as_timestamp(message, &own) {
            self.push(
                slot,
                depth,
                range,
                (self.types.common.timestamp, DatumContent::Number(nanos)),
            )?;
        } else {
            self.push(slot, depth, range, (message.record, DatumContent::Nothing))?;
            self.add_fields(message, &own, depth + 1)?;
        }
        self.fields.truncate(own.start);
        Ok(())
    }

    /// Appends the fields that were sent, and then the defaults of the others.
    fn add_fields(&mut self, message: &ProtobufMessage, own: &Run, depth: u8) -> Result<(), DatumCause> {
        let slot_of = |index: usize| DatumSlot::Field {
            record: message.record,
            index: index as u32,
        };
        let mut next = own.start;
        while next < own.end {
            let number = self.fields[next].number;
            let run = self.occurrences(own, number);
            next = run.end;
            if let Some(index) = message.position_of(number) {
                let field = &message.fields[index];
                if message.role == MessageRole::Any && self.add_packed_message(own, &run, slot_of(index), depth)? {
                    continue;
                }
                let result = self.add_field(Some(field), run, slot_of(index), depth);
                result.map_err(|cause| cause.in_field(&field.name))?;
            } else {
                let slot = DatumSlot::Number {
                    type_id: self.types.common.integer,
                    number: number.into(),
                };
                self.add_field(None, run, slot, depth)?;
                match depth {
                    1 => self.unknown.at_top_level += 1,
                    _ => self.unknown.nested += 1,
                }
            }
        }

        // Defaults take no bytes. They may use half of the budget, so that the fields that were sent still fit.
        if self.values_read() + message.fields.len() <= max_values(self.bytes.len()) / 2 {
            self.steps += message.fields.len();
            for (index, field) in message.fields.iter().enumerate() {
                if field.has_default && self.occurrences(own, field.number).is_empty() {
                    self.add_field(Some(field), 0..0, slot_of(index), depth)?;
                }
            }
        }
        Ok(())
    }

    /// Appends the field `run` of an `Any` as the message that its URL names. Returns false, and appends nothing, if it is not
    /// the content, or if there is no such message that fits.
    #[cold]
    fn add_packed_message(&mut self, any: &Run, run: &Run, slot: DatumSlot, depth: u8) -> Result<bool, DatumCause> {
        let content = self.last(run.clone());
        let (Some(file), 2, Some(WireType::LengthDelimited)) = (self.file, content.number, content.wire_type) else {
            return Ok(false);
        };
        let url = bytes_in(self.bytes, self.last(self.occurrences(any, 1)).payload);
        let name = std::str::from_utf8(url).unwrap_or_default().rsplit('/').next();
        let types = self.types;
        let Some(message) = name.and_then(|name| types.packed_message(name, file)) else {
            self.has_unknown_any = true;
            return Ok(false);
        };

        let tape_len = self.tape.len();
        let stack_len = self.fields.len();
        let unknown = self.unknown;
        let result = self.add_message(&types[message], run.end - 1..run.end, slot, depth);
        // The content does not tell whether the message around it is the right one.
        self.unknown = unknown;
        match result {
            Err(DatumCause::Mismatch { .. }) => {
                self.tape.truncate(tape_len);
                self.fields.truncate(stack_len);
                Ok(false)
            }
            other => other.map(|()| true),
        }
    }

    /// Appends all occurrences of a field. `field` is `None` if the schema does not have it.
    fn add_field(
        &mut self,
        field: Option<&ProtobufField>,
        run: Run,
        slot: DatumSlot,
        depth: u8,
    ) -> Result<(), DatumCause> {
        if !field.map_or(run.len() > 1, |field| field.is_repeated) {
            return self.add_value(field, run, slot, depth);
        }
        let types = self.types;
        let message = field.and_then(|field| field.kind.message()).map(|id| &types[id]);
        let entry = message.filter(|message| message.role == MessageRole::MapEntry);
        let container = entry.map_or(types.common.array, |_| types.common.map);
        let position = self.push(slot, depth, self.span(&run), (container, DatumContent::Nothing))?;

        let mut index = 0;
        for at in run {
            let occurrence = self.fields[at];
            if let Some(field) = field.filter(|field| is_packed(field, occurrence)) {
                index = self.add_packed(field, occurrence.payload, index, depth + 1)?;
                continue;
            }
            match entry {
                Some(entry) => self.add_entry(entry, at, depth + 1)?,
                None => self.add_value(field, at..at + 1, DatumSlot::Element { index }, depth + 1)?,
            }
            index += 1;
        }
        self.tape[position].content = DatumContent::Number(index.into());
        Ok(())
    }

    /// Appends the elements in the payload of a packed field. They are numbered from `index`; returns the next number.
    fn add_packed(
        &mut self,
        field: &ProtobufField,
        payload: ByteRange,
        mut index: u32,
        depth: u8,
    ) -> Result<u32, DatumCause> {
        let mut input = self.reader_of(payload);
        while input.remaining() > 0 {
            let element = read_value(&mut input, field.kind.wire_type())?;
            self.push(
                DatumSlot::Element { index },
                depth,
                element.range,
                self.scalar(field, element)?,
            )?;
            index += 1;
        }
        Ok(index)
    }

    /// Appends an entry of a map. On the wire, it is a message with a key and a value, each of which may be missing.
    fn add_entry(&mut self, entry: &ProtobufMessage, at: usize, depth: u8) -> Result<(), DatumCause> {
        let [key, value] = [&entry.fields[0], &entry.fields[1]];
        check_wire_type(WireType::LengthDelimited, self.fields[at])?;
        let own = self.split(at..at + 1)?;
        let slot = match self.scalar(key, self.last(self.occurrences(&own, key.number)))? {
            (type_id, DatumContent::Number(number)) => DatumSlot::Number { type_id, number },
            (_, DatumContent::Bytes(key)) => DatumSlot::Entry { key },
            (_, DatumContent::Nothing) => unreachable!("each scalar has a content"),
        };
        let position = self.tape.len();
        self.add_value(Some(value), self.occurrences(&own, value.number), slot, depth)?;
        self.tape[position].range = self.fields[at].range;
        self.fields.truncate(own.start);
        Ok(())
    }

    /// Appends one value, which is made from all of `run`.
    fn add_value(
        &mut self,
        field: Option<&ProtobufField>,
        run: Run,
        slot: DatumSlot,
        depth: u8,
    ) -> Result<(), DatumCause> {
        let last = self.last(run.clone());
        let types = self.types;
        let value = match field {
            Some(field) => match field.kind.message() {
                Some(message) => {
                    for part in &self.fields[run.clone()] {
                        check_wire_type(field.kind.wire_type(), *part)?;
                    }
                    return self.add_message(&types[message], run, slot, depth);
                }
                None => self.scalar(field, last)?,
            },
            None if self.file.is_none() && self.is_likely_message(last) => {
                return self.add_message(&types[MessageId::UNKNOWN], run, slot, depth);
            }
            None => self.unknown(last),
        };
        self.push(slot, depth, last.range, value)?;
        Ok(())
    }

    /// Whether a field without a schema is more likely a message than text or bytes.
    fn is_likely_message(&self, value: WireField) -> bool {
        let payload = bytes_in(self.bytes, value.payload);
        value.wire_type == Some(WireType::LengthDelimited)
            && looks_like_message(payload)
            && as_printable_text(payload).is_none()
    }

    /// The type and the content of a value that is not a message.
    fn scalar(&self, field: &ProtobufField, value: WireField) -> Result<(DatumTypeId, DatumContent), DatumDefect> {
        check_wire_type(field.kind.wire_type(), value)?;
        let zigzag = |bits: u64| (bits >> 1) as i64 ^ -((bits & 1) as i64);
        let number = match field.kind {
            FieldKind::String if std::str::from_utf8(bytes_in(self.bytes, value.payload)).is_err() => {
                return Err(DatumDefect::InvalidUtf8);
            }
            FieldKind::String | FieldKind::Bytes | FieldKind::Float | FieldKind::Double => {
                return Ok((field.type_id, DatumContent::Bytes(value.payload)));
            }
            FieldKind::Enum => match field.symbols.binary_search(&(value.bits as i32)) {
                Ok(index) => index as i64,
                // A newer version of the schema may have it.
                Err(_) => {
                    return Ok((
                        self.types.common.integer,
                        DatumContent::Number((value.bits as i32).into()),
                    ));
                }
            },
            FieldKind::Int32 | FieldKind::Sfixed32 => (value.bits as i32).into(),
            FieldKind::Uint32 => (value.bits as u32).into(),
            FieldKind::Sint32 => zigzag((value.bits as u32).into()),
            FieldKind::Sint64 => zigzag(value.bits),
            _ => value.bits as i64,
        };
        Ok((field.type_id, DatumContent::Number(number)))
    }

    /// The type and the content of a field that the schema does not have: a number, text, or else bytes.
    fn unknown(&self, value: WireField) -> (DatumTypeId, DatumContent) {
        let types = &self.types.common;
        if !matches!(value.wire_type, Some(WireType::LengthDelimited | WireType::StartGroup)) {
            return (types.unsigned, DatumContent::Number(value.bits as i64));
        }
        let text = as_printable_text(bytes_in(self.bytes, value.payload));
        (
            text.map_or(types.bytes, |_| types.string),
            DatumContent::Bytes(value.payload),
        )
    }

    /// The nanoseconds since the Unix epoch, if a message is a valid Timestamp of the years 1678 to 2261.
    fn as_timestamp(&self, message: &ProtobufMessage, own: &Run) -> Option<i64> {
        const NANOS_PER_SECOND: i64 = 1_000_000_000;
        let is_regular = |field: &WireField| field.number <= 2 && field.wire_type == Some(WireType::Varint);
        if message.role != MessageRole::Timestamp || !self.fields[own.clone()].iter().all(is_regular) {
            return None;
        }
        let [seconds, nanos] = [1, 2].map(|number| self.last(self.occurrences(own, number)).bits as i64);
        let total = seconds.checked_mul(NANOS_PER_SECOND)?.checked_add(nanos)?;
        (0..NANOS_PER_SECOND).contains(&nanos).then_some(total)
    }

    /// Appends a value to the tape, and returns its position.
    fn push(
        &mut self,
        slot: DatumSlot,
        depth: u8,
        range: ByteRange,
        (type_id, content): (DatumTypeId, DatumContent),
    ) -> Result<usize, DatumCause> {
        if depth > MAX_DEPTH {
            return Err(DatumCause::TooDeep);
        }
        if self.tape.len() >= self.max_values {
            return Err(DatumCause::TooManyValues);
        }
        self.tape.push(DatumEvent {
            slot,
            type_id,
            depth,
            range,
            content,
        });
        Ok(self.tape.len() - 1)
    }

    /// Pushes the fields in the payloads of `parts` onto the stack, sorted by their numbers.
    fn split(&mut self, parts: Run) -> Result<Run, DatumCause> {
        let start = self.fields.len();
        for part in parts {
            let mut input = self.reader_of(self.fields[part].payload);
            while input.remaining() > 0 {
                let field = self.read_field(&mut input, 0)?;
                if field.wire_type == Some(WireType::EndGroup) {
                    return Err(DatumDefect::InvalidTag.into());
                }
                self.fields.push(field);
            }
        }
        self.fields[start..].sort_unstable_by_key(|field| (field.number, field.range.at));
        Ok(start..self.fields.len())
    }

    /// Reads a tag and its value. `depth` is the number of groups around it that are being skipped.
    fn read_field(&mut self, input: &mut ByteReader, depth: u8) -> Result<WireField, DatumCause> {
        self.steps += 1;
        if self.steps > self.max_values {
            return Err(DatumCause::TooManyValues);
        }
        if depth > MAX_DEPTH {
            return Err(DatumCause::TooDeep);
        }
        let mut field = read_tagged(input)?;
        if field.wire_type == Some(WireType::StartGroup) {
            field.payload.len = self.skip_group(input, field.number, depth + 1)? - field.payload.at;
            field.range.len = input.pos() - field.range.at;
        }
        Ok(field)
    }

    /// Reads past the end of a group, which has no length. Returns the offset of its end tag.
    fn skip_group(&mut self, input: &mut ByteReader, number: u32, depth: u8) -> Result<u32, DatumCause> {
        loop {
            let inner = self.read_field(input, depth)?;
            match inner.wire_type {
                Some(WireType::EndGroup) if inner.number == number => return Ok(inner.range.at),
                Some(WireType::EndGroup) => return Err(DatumDefect::InvalidTag.into()),
                _ => {}
            }
        }
    }

    /// A reader for a range, whose positions count from the start of the datum.
    fn reader_of(&self, range: ByteRange) -> ByteReader<'a> {
        let mut input = ByteReader::from_slice(&self.bytes[..(range.at + range.len) as usize]);
        input.bytes(range.at.into()).expect("the range is inside the datum");
        input
    }

    /// The occurrences of one field among the sorted fields of a message.
    fn occurrences(&self, own: &Run, number: u32) -> Run {
        let fields = &self.fields[own.clone()];
        let start = fields.partition_point(|field| field.number < number);
        let end = fields.partition_point(|field| field.number <= number);
        own.start + start..own.start + end
    }

    /// The last occurrence, or else a field with the default value.
    fn last(&self, run: Run) -> WireField {
        self.fields[run].last().copied().unwrap_or_default()
    }

    /// The bytes from the first occurrence to the last.
    fn span(&self, run: &Run) -> ByteRange {
        let last = self.last(run.clone()).range;
        let at = self.fields[run.clone()].first().map_or(0, |first| first.range.at);
        ByteRange {
            at,
            len: last.at + last.len - at,
        }
    }
}

/// Whether an occurrence of a repeated field contains several numbers.
fn is_packed(field: &ProtobufField, occurrence: WireField) -> bool {
    let is_number = matches!(
        field.kind.wire_type(),
        WireType::Varint | WireType::Fixed32 | WireType::Fixed64
    );
    is_number && occurrence.wire_type == Some(WireType::LengthDelimited)
}

fn check_wire_type(expected: WireType, value: WireField) -> Result<(), DatumDefect> {
    if value.wire_type.is_some_and(|wire_type| wire_type != expected) {
        return Err(DatumDefect::WrongWireType);
    }
    Ok(())
}
