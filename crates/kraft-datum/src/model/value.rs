//! A decoded datum: its fields with their names, values and bytes, and its JSON.

use std::fmt::{self, Display};
use std::io::Cursor;

use data_encoding::HEXLOWER;
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::Value as Json;
use smallvec::SmallVec;

use super::logical::LogicalValue;
use super::tape::{DatumContent, DatumEvent, DatumSlot, bytes_in};
use super::types::{DatumFormat, DatumType, DatumTypeId, TypeTable};
use kraft_protocol::bytes::ByteRange;
use kraft_protocol::summary::records::JsonStart;

/// A key or value that matches its schema.
#[derive(Clone, Copy, Debug)]
pub struct Datum<'a> {
    /// The format of the bytes.
    pub format: DatumFormat,
    /// The bytes without their framing, and decompressed.
    pub bytes: &'a [u8],
    pub(crate) table: &'a TypeTable,
    /// The type of the first value, or that of the records in an Avro container.
    pub(crate) type_id: DatumTypeId,
    /// The values, of which the first is the datum itself.
    pub(crate) tape: &'a [DatumEvent],
}

/// One value in a datum.
#[derive(Clone, Copy, Debug)]
pub struct DatumField<'a> {
    /// The name of the value in its parent.
    pub name: DatumName<'a>,
    /// The number of records, arrays and maps around the value.
    pub depth: usize,
    /// The bytes of the value, with its key in a map and its index in a union. Offsets are in [`Datum::bytes`].
    /// A Protobuf field that was not sent has its default value, and no bytes.
    pub range: ByteRange,
    /// The value. That of a union is the value of its branch.
    pub value: DatumValue<'a>,
}

/// The name of a value in its parent.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum DatumName<'a> {
    /// The datum itself has no name.
    Root,
    /// The name of a field in a record, or the key of an entry in a map.
    Key(&'a str),
    /// The key of an entry that is an integer or a boolean, or the number of a field that the schema does not have.
    Number(DatumValue<'a>),
    /// The position in an array, from 0.
    Index(u32),
}

/// A value. It displays as in a filter: strings without quotes, bytes in hex, and records, arrays and maps as a
/// summary.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum DatumValue<'a> {
    /// A `null`, which takes no bytes.
    Null,
    /// A `boolean`, from a byte that is 0 or 1.
    Boolean(bool),
    /// An `int` or `long`.
    Integer(i64),
    /// A `uint64` or `fixed64`, or the number in an unknown field.
    Unsigned(u64),
    /// A `float`, which may be infinite or NaN.
    Float(f32),
    /// A `double`, which may be infinite or NaN.
    Double(f64),
    /// A `string`, without its length prefix.
    String(&'a str),
    /// The symbol of an `enum`.
    Symbol(&'a str),
    /// A `bytes` or `fixed`.
    Bytes(&'a [u8]),
    /// A valid value of a logical type.
    Logical(LogicalValue<'a>),
    /// A `record`, with the full name of its type. Its fields follow.
    Record(&'a str),
    /// An `array`, with the number of elements that follow.
    Array(i64),
    /// A `map`, with the number of entries that follow.
    Map(i64),
}

impl<'a> Datum<'a> {
    /// The full name of the datum's type, or its kind if it has no name, such as `string`.
    pub fn type_name(self) -> &'a str {
        self.table[self.type_id].name()
    }

    /// Whether the type has a name of its own.
    pub fn has_named_type(self) -> bool {
        self.table[self.type_id].is_named()
    }

    /// The datum itself, and then all values in it, in the order of their bytes. The fields of a Protobuf message are in the
    /// order of their numbers, and those that were not sent come last.
    pub fn fields(self) -> impl Iterator<Item = DatumField<'a>> {
        self.tape.iter().map(move |event| DatumField {
            name: self.name_of(event.slot),
            depth: usize::from(event.depth),
            range: event.range,
            value: self.value_of(event),
        })
    }

    /// The number of [`fields`](Self::fields).
    pub const fn value_count(self) -> usize {
        self.tape.len()
    }

    /// The datum as a tree of JSON. That takes some hundred bytes for each value, so serialize a datum to print it.
    pub fn to_json(self) -> Json {
        serde_json::to_value(self).expect("all keys are strings")
    }

    /// The start of the JSON. It may end inside a character.
    pub fn json_start(self) -> JsonStart {
        let mut out = Cursor::new([0; 128]);
        // The serializer stops with an error when the buffer is full.
        let _ = serde_json::to_writer(&mut out, &self);
        let len = out.position() as usize;
        SmallVec::inline_with_length(out.into_inner(), len)
    }

    /// The values directly inside this one, each with the values inside it.
    fn children(self) -> impl Iterator<Item = Datum<'a>> {
        let depth = self.tape[0].depth + 1;
        let values = self.tape[1..].chunk_by(move |_, next| next.depth > depth);
        values.map(move |tape| Datum { tape, ..self })
    }

    /// Whether two readings of the same bytes have the same names and values.
    pub(crate) fn has_same_values(self, other: Datum) -> bool {
        let is_same = |(a, b): (DatumField, DatumField)| {
            let is_same_value = match (a.value, b.value) {
                // NaN is not equal to itself.
                (DatumValue::Float(a), DatumValue::Float(b)) => a.to_bits() == b.to_bits(),
                (DatumValue::Double(a), DatumValue::Double(b)) => a.to_bits() == b.to_bits(),
                (a, b) => a == b,
            };
            is_same_value && a.name == b.name && a.depth == b.depth
        };
        self.tape.len() == other.tape.len() && self.fields().zip(other.fields()).all(is_same)
    }

    #[inline]
    fn name_of(self, slot: DatumSlot) -> DatumName<'a> {
        match slot {
            DatumSlot::Root => DatumName::Root,
            DatumSlot::Element { index } => DatumName::Index(index),
            DatumSlot::Entry { key } => DatumName::Key(checked_text(bytes_in(self.bytes, key))),
            DatumSlot::Number { type_id, number } => DatumName::Number(number_value(&self.table[type_id], number)),
            DatumSlot::Field { record, index } => match &self.table[record] {
                DatumType::Record { fields, .. } => DatumName::Key(&fields[index as usize].name),
                _ => unreachable!("only a record has fields"),
            },
        }
    }

    #[inline]
    fn value_of(self, event: &DatumEvent) -> DatumValue<'a> {
        let datum_type = &self.table[event.type_id];
        match (event.content, datum_type) {
            (DatumContent::Number(number), _) => number_value(datum_type, number),
            (DatumContent::Bytes(range), _) => bytes_value(datum_type, bytes_in(self.bytes, range)),
            (DatumContent::Nothing, DatumType::Record { name, .. }) => DatumValue::Record(name),
            (DatumContent::Nothing, _) => DatumValue::Null,
        }
    }
}

#[inline]
fn number_value(datum_type: &DatumType, number: i64) -> DatumValue<'_> {
    match datum_type {
        DatumType::Boolean => DatumValue::Boolean(number != 0),
        DatumType::Unsigned => DatumValue::Unsigned(number as u64),
        DatumType::Enum { symbols, .. } => DatumValue::Symbol(&symbols[number as usize]),
        DatumType::Array(_) => DatumValue::Array(number),
        DatumType::Map(_) => DatumValue::Map(number),
        DatumType::Int(Some(logical)) | DatumType::Long(Some(logical)) => {
            let value = logical.value_of_number(number);
            value.map_or(DatumValue::Integer(number), DatumValue::Logical)
        }
        _ => DatumValue::Integer(number),
    }
}

#[inline]
fn bytes_value<'a>(datum_type: &DatumType, bytes: &'a [u8]) -> DatumValue<'a> {
    match datum_type {
        DatumType::Float => DatumValue::Float(f32::from_le_bytes(bytes.try_into().unwrap_or_default())),
        DatumType::Double => DatumValue::Double(f64::from_le_bytes(bytes.try_into().unwrap_or_default())),
        DatumType::String => DatumValue::String(checked_text(bytes)),
        DatumType::Bytes(Some(logical))
        | DatumType::Fixed {
            logical: Some(logical), ..
        } => {
            let value = logical.value_of_bytes(bytes);
            value.map_or(DatumValue::Bytes(bytes), DatumValue::Logical)
        }
        _ => DatumValue::Bytes(bytes),
    }
}

/// The text of bytes that the reader has found to be UTF-8.
fn checked_text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap_or_default()
}

impl Serialize for Datum<'_> {
    /// Plain JSON. A union is its value, without the name of its branch. Bytes, logical types, NaN and the infinities are
    /// strings, as a [`DatumValue`] displays them.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.value_of(&self.tape[0]) {
            DatumValue::Null => serializer.serialize_unit(),
            DatumValue::Boolean(boolean) => serializer.serialize_bool(boolean),
            DatumValue::Integer(integer) => serializer.serialize_i64(integer),
            DatumValue::Unsigned(integer) => serializer.serialize_u64(integer),
            DatumValue::Float(float) if float.is_finite() => serializer.serialize_f64(float.into()),
            DatumValue::Double(double) if double.is_finite() => serializer.serialize_f64(double),
            DatumValue::String(text) | DatumValue::Symbol(text) => serializer.serialize_str(text),
            DatumValue::Array(_) => serializer.collect_seq(self.children()),
            DatumValue::Record(_) | DatumValue::Map(_) => {
                let mut object = serializer.serialize_map(None)?;
                for member in self.children() {
                    match self.name_of(member.tape[0].slot) {
                        DatumName::Key(name) => object.serialize_key(name)?,
                        name => object.serialize_key(&format_args!("{name}"))?,
                    }
                    object.serialize_value(&member)?;
                }
                object.end()
            }
            other => serializer.collect_str(&other),
        }
    }
}

impl DatumValue<'_> {
    /// Whether this is a record, an array or a map.
    pub fn is_container(self) -> bool {
        matches!(self, DatumValue::Record(_) | DatumValue::Array(_) | DatumValue::Map(_))
    }
}

impl Display for DatumName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DatumName::Root => f.write_str("Value"),
            DatumName::Key(key) => f.write_str(key),
            DatumName::Number(number) => write!(f, "{number}"),
            DatumName::Index(index) => write!(f, "[{index}]"),
        }
    }
}

impl Display for DatumValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            DatumValue::Null => f.write_str("null"),
            DatumValue::Boolean(boolean) => write!(f, "{boolean}"),
            DatumValue::Integer(integer) => write!(f, "{integer}"),
            DatumValue::Unsigned(integer) => write!(f, "{integer}"),
            // `Debug` writes an exponent where `Display` would write 300 zeros.
            DatumValue::Float(float) if float.is_finite() => write!(f, "{float:?}"),
            DatumValue::Double(double) if double.is_finite() => write!(f, "{double:?}"),
            DatumValue::Float(float) => f.write_str(non_finite_name(float.into())),
            DatumValue::Double(double) => f.write_str(non_finite_name(double)),
            DatumValue::String(text) | DatumValue::Symbol(text) | DatumValue::Record(text) => f.write_str(text),
            DatumValue::Bytes(bytes) => HEXLOWER.encode_write(bytes, f),
            DatumValue::Logical(value) => write!(f, "{value}"),
            DatumValue::Array(1) => f.write_str("1 item"),
            DatumValue::Array(count) => write!(f, "{count} items"),
            DatumValue::Map(1) => f.write_str("1 entry"),
            DatumValue::Map(count) => write!(f, "{count} entries"),
        }
    }
}

/// The name that Java and JavaScript have for a number that is not finite.
pub fn non_finite_name(number: f64) -> &'static str {
    if number.is_nan() {
        "NaN"
    } else if number > 0.0 {
        "Infinity"
    } else {
        "-Infinity"
    }
}
