//! Reads a Protobuf message onto a tape.
//!
//! A field may occur anywhere in its message, and more than once. So each message is first split into its fields, which are
//! then sorted by their numbers. As in Google's libraries, the last scalar counts, and messages are merged. Unlike there, a
//! wrong wire type is an error, because it is the best sign of a wrong schema, and a oneof keeps each member that was sent.

use std::ops::Range;

use protobuf::descriptor::field_descriptor_proto::Type;
use protobuf::rt::WireType;

use super::problem::{DatumCause, DatumDefect};
use super::protobuf_parser::{ProtobufField, ProtobufMessage, ProtobufSchema};
use super::tape::{DatumContent, DatumEvent, DatumSlot, MAX_DEPTH, bytes_in, max_values};
use super::types::DatumTypeId;
use crate::bytes::{ByteRange, ByteReader};
use crate::util::text::as_printable_text;

/// One occurrence of a field.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WireField {
    number: u32,
    /// `None` for a field that was not sent.
    wire_type: Option<WireType>,
    /// All bytes, including the tag.
    range: ByteRange,
    /// The bytes without the tag, the length, and the end of a group.
    payload: ByteRange,
    /// The bits of a varint or of a fixed-size value.
    bits: u64,
}

/// Adjacent elements of [`ProtobufReader::fields`].
type Run = Range<usize>;

pub(super) struct ProtobufReader<'a> {
    schema: &'a ProtobufSchema,
    bytes: &'a [u8],
    /// A stack with the fields of each message that is being read.
    fields: &'a mut Vec<WireField>,
    tape: &'a mut Vec<DatumEvent>,
    /// The number of fields that were looked at. Not all of them reach the tape.
    steps: usize,
    max_values: usize,
}

impl<'a> ProtobufReader<'a> {
    /// Creates a reader that replaces the contents of `fields` and `tape`.
    pub(super) fn new(
        schema: &'a ProtobufSchema,
        bytes: &'a [u8],
        fields: &'a mut Vec<WireField>,
        tape: &'a mut Vec<DatumEvent>,
    ) -> Self {
        fields.clear();
        tape.clear();
        ProtobufReader {
            schema,
            bytes,
            fields,
            tape,
            steps: 0,
            max_values: max_values(bytes.len()),
        }
    }

    /// Reads all bytes as a message of this type.
    pub(super) fn read(&mut self, message: &ProtobufMessage) -> Result<(), DatumCause> {
        let range = ByteRange {
            at: 0,
            len: self.bytes.len() as u32,
        };
        self.fields.push(WireField {
            range,
            payload: range,
            ..WireField::default()
        });
        self.add_message(message, 0..1, DatumSlot::Root, 0)
    }

    /// A measure of the time that reading has taken.
    pub(super) fn values_read(&self) -> usize {
        self.steps.max(self.tape.len())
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
                (self.schema.types.timestamp, DatumContent::Number(nanos)),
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
            if let Ok(index) = message.fields.binary_search_by_key(&number, |field| field.number) {
                let field = &message.fields[index];
                let result = self.add_field(Some(field), run, slot_of(index), depth);
                result.map_err(|cause| cause.in_field(&field.name))?;
            } else {
                let slot = DatumSlot::Number {
                    type_id: self.schema.types.integer,
                    number: number.into(),
                };
                self.add_field(None, run, slot, depth)?;
            }
        }

        // Defaults take no bytes. They may use half of the budget, so that the fields that were sent still fit.
        if self.values_read() + message.fields.len() <= self.max_values / 2 {
            self.steps += message.fields.len();
            for (index, field) in message.fields.iter().enumerate() {
                if field.has_default && self.occurrences(own, field.number).is_empty() {
                    self.add_field(Some(field), 0..0, slot_of(index), depth)?;
                }
            }
        }
        Ok(())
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
        let schema = self.schema;
        let message = field
            .and_then(|field| field.message)
            .map(|position| &schema.messages[position]);
        let entry = message.filter(|message| message.is_map_entry);
        let container = entry.map_or(schema.types.array, |_| schema.types.map);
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
            let element = read_value(&mut input, wire_type_of(field.kind))?;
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
        check_wire_type(Type::TYPE_MESSAGE, self.fields[at])?;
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
        let value = match field {
            Some(ProtobufField {
                kind,
                message: Some(position),
                ..
            }) => {
                for part in &self.fields[run.clone()] {
                    check_wire_type(*kind, *part)?;
                }
                return self.add_message(&self.schema.messages[*position], run, slot, depth);
            }
            Some(field) => self.scalar(field, last)?,
            None => self.unknown(last),
        };
        self.push(slot, depth, last.range, value)?;
        Ok(())
    }

    /// The type and the content of a value that is not a message.
    fn scalar(&self, field: &ProtobufField, value: WireField) -> Result<(DatumTypeId, DatumContent), DatumDefect> {
        check_wire_type(field.kind, value)?;
        let zigzag = |bits: u64| (bits >> 1) as i64 ^ -((bits & 1) as i64);
        let number = match field.kind {
            Type::TYPE_STRING if std::str::from_utf8(bytes_in(self.bytes, value.payload)).is_err() => {
                return Err(DatumDefect::InvalidUtf8);
            }
            Type::TYPE_STRING | Type::TYPE_BYTES | Type::TYPE_FLOAT | Type::TYPE_DOUBLE => {
                return Ok((field.type_id, DatumContent::Bytes(value.payload)));
            }
            Type::TYPE_ENUM => match field.symbols.binary_search(&(value.bits as i32)) {
                Ok(index) => index as i64,
                // A newer version of the schema may have it.
                Err(_) => {
                    return Ok((
                        self.schema.types.integer,
                        DatumContent::Number((value.bits as i32).into()),
                    ));
                }
            },
            Type::TYPE_INT32 | Type::TYPE_SFIXED32 => (value.bits as i32).into(),
            Type::TYPE_UINT32 => (value.bits as u32).into(),
            Type::TYPE_SINT32 => zigzag((value.bits as u32).into()),
            Type::TYPE_SINT64 => zigzag(value.bits),
            _ => value.bits as i64,
        };
        Ok((field.type_id, DatumContent::Number(number)))
    }

    /// The type and the content of a field that the schema does not have: a number, text, or else bytes.
    fn unknown(&self, value: WireField) -> (DatumTypeId, DatumContent) {
        let types = &self.schema.types;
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
        if !message.is_timestamp || !self.fields[own.clone()].iter().all(is_regular) {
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
        let at = input.pos();
        let tag = u32::try_from(read_varint(input)?).map_err(|_| DatumDefect::InvalidTag)?;
        let number = tag >> 3;
        if number == 0 {
            return Err(DatumDefect::InvalidTag.into());
        }
        let wire_type = WireType::new(tag & 7).ok_or(DatumDefect::InvalidTag)?;
        let mut field = read_value(input, wire_type)?;

        if wire_type == WireType::StartGroup {
            field.payload.len = self.skip_group(input, number, depth + 1)? - field.payload.at;
        }
        let range = ByteRange {
            at,
            len: input.pos() - at,
        };
        Ok(WireField { number, range, ..field })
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
        wire_type_of(field.kind),
        WireType::Varint | WireType::Fixed32 | WireType::Fixed64
    );
    is_number && occurrence.wire_type == Some(WireType::LengthDelimited)
}

fn wire_type_of(kind: Type) -> WireType {
    match kind {
        // The library has the wire type of a message for it.
        Type::TYPE_GROUP => WireType::StartGroup,
        _ => WireType::for_type(kind),
    }
}

fn check_wire_type(kind: Type, value: WireField) -> Result<(), DatumDefect> {
    if value.wire_type.is_some_and(|wire_type| wire_type != wire_type_of(kind)) {
        return Err(DatumDefect::WrongWireType);
    }
    Ok(())
}

/// Reads a value without a tag. The start and the end of a group have no bytes.
fn read_value(input: &mut ByteReader, wire_type: WireType) -> Result<WireField, DatumDefect> {
    let start = input.pos();
    let (mut bits, len) = match wire_type {
        WireType::Varint => (read_varint(input)?, 0),
        WireType::Fixed32 => (0, 4),
        WireType::Fixed64 => (0, 8),
        WireType::LengthDelimited => (0, read_varint(input)?),
        WireType::StartGroup | WireType::EndGroup => (0, 0),
    };
    let at = input.pos();
    let bytes = input.bytes(len).map_err(|_| DatumDefect::Truncated)?;
    if matches!(wire_type, WireType::Fixed32 | WireType::Fixed64) {
        bits = bytes.iter().rfold(0, |bits, byte| bits << 8 | u64::from(*byte));
    }
    Ok(WireField {
        number: 0,
        wire_type: Some(wire_type),
        range: ByteRange {
            at: start,
            len: input.pos() - start,
        },
        payload: ByteRange { at, len: len as u32 },
        bits,
    })
}

/// Reads the 64 bits of a varint. Kafka's varlong is the same, but in zigzag encoding.
fn read_varint(input: &mut ByteReader) -> Result<u64, DatumDefect> {
    let number = input.varlong().map_err(DatumDefect::of_varlong)?;
    Ok((number << 1 ^ number >> 63) as u64)
}
