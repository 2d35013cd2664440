//! A decoded datum: its fields with their names, values and bytes, and its JSON.

use std::fmt::{self, Display};

use data_encoding::HEXLOWER;
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::Value as Json;

use super::logical::LogicalValue;
use super::reader::{AvroContent, AvroEvent, AvroSlot, bytes_in};
use super::types::{AvroType, TypeTable};
use crate::bytes::ByteRange;

/// A key or value that matches its schema.
#[derive(Clone, Copy, Debug)]
pub struct AvroDatum<'a> {
    table: &'a TypeTable,
    /// The values, of which the first is the datum itself.
    tape: &'a [AvroEvent],
    bytes: &'a [u8],
}

/// One value in a datum.
#[derive(Clone, Copy, Debug)]
pub struct AvroField<'a> {
    /// The name of the value in its parent.
    pub name: AvroName<'a>,
    /// The number of records, arrays and maps around the value.
    pub depth: usize,
    /// The bytes of the value, with its key in a map and its index in a union. Offsets count from the end of the prefix.
    pub range: ByteRange,
    /// The value. That of a union is the value of its branch.
    pub value: AvroValue<'a>,
}

/// The name of a value in its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AvroName<'a> {
    /// The datum itself has no name.
    Root,
    /// The name of a field in a record, or the key of an entry in a map.
    Key(&'a str),
    /// The position in an array, from 0.
    Index(u32),
}

/// A value. It displays as in a filter: strings without quotes, bytes in hex, and records, arrays and maps as a
/// summary.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum AvroValue<'a> {
    /// A `null`, which takes no bytes.
    Null,
    /// A `boolean`, from a byte that is 0 or 1.
    Boolean(bool),
    /// An `int` or `long`.
    Integer(i64),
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

impl<'a> AvroDatum<'a> {
    pub(super) fn new(table: &'a TypeTable, tape: &'a [AvroEvent], bytes: &'a [u8]) -> AvroDatum<'a> {
        AvroDatum { table, tape, bytes }
    }

    /// The full name of the datum's type, or its kind if it has no name, such as `string`.
    pub fn type_name(self) -> &'a str {
        self.table[self.tape[0].type_id].name()
    }

    /// The datum itself, and then all values in it, in the order of their bytes.
    pub fn fields(self) -> impl Iterator<Item = AvroField<'a>> {
        self.tape.iter().map(move |event| AvroField {
            name: self.name_of(event.slot),
            depth: usize::from(event.depth),
            range: event.range,
            value: self.value_of(event),
        })
    }

    /// The datum as a tree of JSON. That takes some hundred bytes for each value, so serialize a datum to print it.
    pub fn to_json(self) -> Json {
        serde_json::to_value(self).expect("all keys are strings")
    }

    /// The values directly inside this one, each with the values inside it.
    fn children(self) -> impl Iterator<Item = AvroDatum<'a>> {
        let depth = self.tape[0].depth + 1;
        let values = self.tape[1..].chunk_by(move |_, next| next.depth > depth);
        values.map(move |tape| AvroDatum { tape, ..self })
    }

    /// Whether two readings of the same bytes have the same names and values.
    pub(super) fn has_same_values(self, other: AvroDatum) -> bool {
        let is_same = |(a, b): (AvroField, AvroField)| {
            let is_same_value = match (a.value, b.value) {
                // NaN is not equal to itself.
                (AvroValue::Float(a), AvroValue::Float(b)) => a.to_bits() == b.to_bits(),
                (AvroValue::Double(a), AvroValue::Double(b)) => a.to_bits() == b.to_bits(),
                (a, b) => a == b,
            };
            is_same_value && a.name == b.name && a.depth == b.depth
        };
        self.tape.len() == other.tape.len() && self.fields().zip(other.fields()).all(is_same)
    }

    fn name_of(self, slot: AvroSlot) -> AvroName<'a> {
        match slot {
            AvroSlot::Root => AvroName::Root,
            AvroSlot::Element { index } => AvroName::Index(index),
            AvroSlot::Entry { key } => AvroName::Key(checked_text(bytes_in(self.bytes, key))),
            AvroSlot::Field { record, index } => match &self.table[record] {
                AvroType::Record { fields, .. } => AvroName::Key(&fields[index as usize].name),
                _ => unreachable!("only a record has fields"),
            },
        }
    }

    fn value_of(self, event: &AvroEvent) -> AvroValue<'a> {
        let avro_type = &self.table[event.type_id];
        match (event.content, avro_type) {
            (AvroContent::Number(number), _) => number_value(avro_type, number),
            (AvroContent::Bytes(range), _) => bytes_value(avro_type, bytes_in(self.bytes, range)),
            (AvroContent::Nothing, AvroType::Record { name, .. }) => AvroValue::Record(name),
            (AvroContent::Nothing, _) => AvroValue::Null,
        }
    }
}

fn number_value(avro_type: &AvroType, number: i64) -> AvroValue<'_> {
    match avro_type {
        AvroType::Boolean => AvroValue::Boolean(number != 0),
        AvroType::Enum { symbols, .. } => AvroValue::Symbol(&symbols[number as usize]),
        AvroType::Array(_) => AvroValue::Array(number),
        AvroType::Map(_) => AvroValue::Map(number),
        AvroType::Int(Some(logical)) | AvroType::Long(Some(logical)) => {
            let value = logical.value_of_number(number);
            value.map_or(AvroValue::Integer(number), AvroValue::Logical)
        }
        _ => AvroValue::Integer(number),
    }
}

fn bytes_value<'a>(avro_type: &AvroType, bytes: &'a [u8]) -> AvroValue<'a> {
    match avro_type {
        AvroType::Float => AvroValue::Float(f32::from_le_bytes(bytes.try_into().unwrap_or_default())),
        AvroType::Double => AvroValue::Double(f64::from_le_bytes(bytes.try_into().unwrap_or_default())),
        AvroType::String => AvroValue::String(checked_text(bytes)),
        AvroType::Bytes(Some(logical))
        | AvroType::Fixed {
            logical: Some(logical), ..
        } => {
            let value = logical.value_of_bytes(bytes);
            value.map_or(AvroValue::Bytes(bytes), AvroValue::Logical)
        }
        _ => AvroValue::Bytes(bytes),
    }
}

/// The text of bytes that the reader has found to be UTF-8.
fn checked_text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap_or_default()
}

impl Serialize for AvroDatum<'_> {
    /// Plain JSON. A union is its value, without the name of its branch. Bytes, logical types, NaN and the infinities are
    /// strings, as an [`AvroValue`] displays them.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.value_of(&self.tape[0]) {
            AvroValue::Null => serializer.serialize_unit(),
            AvroValue::Boolean(boolean) => serializer.serialize_bool(boolean),
            AvroValue::Integer(integer) => serializer.serialize_i64(integer),
            AvroValue::Float(float) if float.is_finite() => serializer.serialize_f64(float.into()),
            AvroValue::Double(double) if double.is_finite() => serializer.serialize_f64(double),
            AvroValue::Array(_) => serializer.collect_seq(self.children()),
            AvroValue::Record(_) | AvroValue::Map(_) => {
                let mut object = serializer.serialize_map(None)?;
                for member in self.children() {
                    let name = self.name_of(member.tape[0].slot);
                    object.serialize_entry(&format_args!("{name}"), &member)?;
                }
                object.end()
            }
            other => serializer.collect_str(&other),
        }
    }
}

impl AvroValue<'_> {
    /// Whether this is a record, an array or a map.
    pub fn is_container(self) -> bool {
        matches!(self, AvroValue::Record(_) | AvroValue::Array(_) | AvroValue::Map(_))
    }
}

impl Display for AvroName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AvroName::Root => f.write_str("Value"),
            AvroName::Key(key) => f.write_str(key),
            AvroName::Index(index) => write!(f, "[{index}]"),
        }
    }
}

impl Display for AvroValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            AvroValue::Null => f.write_str("null"),
            AvroValue::Boolean(boolean) => write!(f, "{boolean}"),
            AvroValue::Integer(integer) => write!(f, "{integer}"),
            // `Debug` writes an exponent where `Display` would write 300 zeros.
            AvroValue::Float(float) if float.is_finite() => write!(f, "{float:?}"),
            AvroValue::Double(double) if double.is_finite() => write!(f, "{double:?}"),
            AvroValue::Float(float) => f.write_str(non_finite_name(float.into())),
            AvroValue::Double(double) => f.write_str(non_finite_name(double)),
            AvroValue::String(text) | AvroValue::Symbol(text) | AvroValue::Record(text) => f.write_str(text),
            AvroValue::Bytes(bytes) => HEXLOWER.encode_write(bytes, f),
            AvroValue::Logical(value) => write!(f, "{value}"),
            AvroValue::Array(1) => f.write_str("1 item"),
            AvroValue::Array(count) => write!(f, "{count} items"),
            AvroValue::Map(1) => f.write_str("1 entry"),
            AvroValue::Map(count) => write!(f, "{count} entries"),
        }
    }
}

/// The name that Java and JavaScript have for a number that is not finite.
fn non_finite_name(number: f64) -> &'static str {
    if number.is_nan() {
        "NaN"
    } else if number > 0.0 {
        "Infinity"
    } else {
        "-Infinity"
    }
}
