//! Converts a tape to flat rows with the path of each field: `Listeners[0].Port`, `RequestHeader.ClientId`,
//! `TaggedFields[1].Tag`.

use kraft_protocol::bytes::{FieldId, FieldValue, Tape, TapeEvent};
use kraft_protocol::schema::messages::FRAME;
use kraft_protocol::schema::{self, FieldSpec, FieldType, header};

/// One value, or the start of an array, struct or tagged field section.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The path of the field: names as in Kafka's message definitions, indexes in square brackets.
    pub path: String,
    /// The offset of the first byte.
    pub at: u32,
    /// The length in bytes, including nested values.
    pub len: u32,
    /// The size of the length or count prefix in bytes.
    pub prefix: u8,
    /// The decoded value.
    pub value: RowValue,
}

/// The value of a [`Row`].
#[derive(Clone, Debug, PartialEq)]
pub enum RowValue {
    /// An integer.
    Int(i64),
    /// A boolean, as the byte that was sent.
    Bool(u8),
    /// A UUID.
    Uuid([u8; 16]),
    /// A string without its length prefix. The bytes need not be UTF-8.
    Text(Vec<u8>),
    /// Bytes without their length prefix.
    Bytes(Vec<u8>),
    /// Null.
    Null,
    /// An array, with the number of its elements.
    Array(u32),
    /// A tagged field section, with the number of its fields.
    Tags(u32),
    /// A struct, or a tagged field.
    Struct,
}

/// A container that encloses the current event.
struct Level<'a> {
    path: String,
    /// The index of the next element, if this is an array or a tagged field section.
    next_index: Option<u32>,
    /// The bytes that offsets refer to: the PDU, or decompressed bytes.
    bytes: &'a [u8],
}

/// Converts a tape to rows. Messages and headers themselves have no row.
pub fn rows<'a>(tape: &'a Tape, pdu: &'a [u8]) -> Vec<Row> {
    let mut levels: Vec<Level> = Vec::new();
    let mut rows = Vec::new();

    for event in tape.events() {
        match *event {
            TapeEvent::Open {
                field: id,
                at,
                len,
                prefix,
                count,
                ..
            } => {
                let field = schema::field(id).expect("the field should be in the schema");
                let path = path(&mut levels, id, field);
                let value = container_value(field, count);
                let next_index = match value {
                    RowValue::Array(_) | RowValue::Tags(_) => Some(0),
                    _ => None,
                };
                let bytes = levels.last().map_or(pdu, |level| level.bytes);
                levels.push(Level {
                    path: path.clone(),
                    next_index,
                    bytes,
                });
                if id.ord > 0 {
                    rows.push(Row {
                        path,
                        at,
                        len,
                        prefix,
                        value,
                    });
                }
            }
            TapeEvent::Leaf {
                field: id,
                at,
                len,
                value,
            } => {
                let field = schema::field(id).expect("the field should be in the schema");
                let source = levels.last().map_or(pdu, |level| level.bytes);
                let bytes = &source[at as usize..(at + len) as usize];
                rows.push(Row {
                    path: path(&mut levels, id, field),
                    at,
                    len,
                    prefix: prefix(value, len),
                    value: leaf(field, value, bytes),
                });
            }
            TapeEvent::Close => drop(levels.pop()),
            TapeEvent::Buffer { number, .. } => {
                levels.last_mut().expect("a buffer should be inside a container").bytes = tape.buffer(number);
            }
            TapeEvent::Fault { .. } => {}
        }
    }
    rows
}

/// The path of the next field. Array elements are numbered. A header has a name in the path, but a message does not.
fn path(levels: &mut [Level], id: FieldId, field: &FieldSpec) -> String {
    let is_message = !header::is_framing(id.message) || id.message == FRAME.id;
    let name = if id.ord == 0 && is_message { "" } else { field.name };
    let Some(Level { path, next_index, .. }) = levels.last_mut() else {
        return name.to_owned();
    };
    let Some(index) = next_index else {
        return if path.is_empty() {
            name.to_owned()
        } else {
            format!("{path}.{name}")
        };
    };

    // A known tagged field has no node of its own: its tag, size and value are siblings.
    if matches!(id, header::TAG | header::TAG_SIZE) {
        let path = format!("{path}[{index}].{name}");
        if id == header::TAG_SIZE {
            *index += 1;
        }
        return path;
    }
    if path.ends_with("TaggedFields") && id != header::TAGGED_FIELD {
        return format!("{}{name}", path.trim_end_matches("TaggedFields"));
    }

    let path = format!("{path}[{index}]");
    *index += 1;
    path
}

fn container_value(field: &FieldSpec, count: u32) -> RowValue {
    match field.kind {
        FieldType::Array(_) => RowValue::Array(count),
        FieldType::Tags => RowValue::Tags(count),
        _ => RowValue::Struct,
    }
}

fn prefix(value: FieldValue, len: u32) -> u8 {
    match value {
        FieldValue::Null => len as u8,
        _ => value.prefix(),
    }
}

fn leaf(field: &FieldSpec, value: FieldValue, bytes: &[u8]) -> RowValue {
    let after = |prefix: u8| bytes[usize::from(prefix)..].to_vec();
    match value {
        FieldValue::Int(value) => RowValue::Int(value),
        FieldValue::Bool(byte) => RowValue::Bool(byte),
        FieldValue::Uuid => RowValue::Uuid(bytes.try_into().expect("a UUID has 16 bytes")),
        FieldValue::Hidden { prefix } if matches!(field.kind, FieldType::String) => RowValue::Text(after(prefix)),
        FieldValue::Text { prefix } => RowValue::Text(after(prefix)),
        FieldValue::Bytes { prefix } | FieldValue::Hidden { prefix } => RowValue::Bytes(after(prefix)),
        FieldValue::Null => RowValue::Null,
    }
}
