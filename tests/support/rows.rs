//! Converts a tape to flat rows with the path of each field: `Listeners[0].Port`, `RequestHeader.ClientId`,
//! `TaggedFields[1].Tag`.

use kraft::internals::bytes::tape::{FieldId, FieldValue, Tape, TapeEvent};
use kraft::internals::schema::messages::FRAME;
use kraft::internals::schema::{self, FieldSpec, FieldType, header};

/// One value, or the beginning of something that holds values.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// Which: names as in Kafka's message definitions, indexes in square brackets.
    pub path: String,
    /// Offset of its first byte.
    pub at: u32,
    /// Bytes it takes, or what is inside it.
    pub len: u32,
    /// Bytes of its length or count.
    pub prefix: u8,
    /// What it is.
    pub value: RowValue,
}

/// What a [`Row`] is.
#[derive(Clone, Debug, PartialEq)]
pub enum RowValue {
    /// An integer.
    Int(i64),
    /// A boolean, as the byte that was sent.
    Bool(u8),
    /// A UUID.
    Uuid([u8; 16]),
    /// Text without its length, which need not be UTF-8.
    Text(Vec<u8>),
    /// Bytes without their length.
    Bytes(Vec<u8>),
    /// Null.
    Null,
    /// An array, by the number of its elements.
    Array(u32),
    /// A tagged field section, by the number of its fields.
    Tags(u32),
    /// A struct, or a tagged field.
    Struct,
}

/// What is open around an event: its path, and how many elements of it have passed if it numbers them.
struct Level<'a> {
    path: String,
    numbered: Option<u32>,
    /// What it stands in: the PDU, or decompressed bytes.
    bytes: &'a [u8],
}

/// The rows of a tape; messages and headers as a whole have none.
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
                let field = schema::field(id).expect("events are about fields");
                let path = path(&mut levels, id, field);
                let is = container_value(field, count);
                let numbered = matches!(is, RowValue::Array(_) | RowValue::Tags(_)).then_some(0);
                let bytes = levels.last().map_or(pdu, |level| level.bytes);
                levels.push(Level {
                    path: path.clone(),
                    numbered,
                    bytes,
                });
                if id.ord > 0 {
                    rows.push(Row {
                        path,
                        at,
                        len,
                        prefix,
                        value: is,
                    });
                }
            }
            TapeEvent::Leaf {
                field: id,
                at,
                len,
                value,
            } => {
                let field = schema::field(id).expect("events are about fields");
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
                levels.last_mut().expect("a buffer stands in something").bytes = tape.buffer(number);
            }
            TapeEvent::Fault { .. } => {}
        }
    }
    rows
}

/// The path of the field that comes next; the elements of an array are numbered, a message has no name but a header has.
fn path(levels: &mut [Level], id: FieldId, field: &FieldSpec) -> String {
    let is_message = !header::is_framing(id.message) || id.message == FRAME.id;
    let name = if id.ord == 0 && is_message { "" } else { field.name };
    match levels.last_mut() {
        // A tagged field that the schema knows has no node of its own: its tag, its size and its value follow each other.
        Some(Level {
            path,
            numbered: Some(index),
            ..
        }) if matches!(id, header::TAG | header::TAG_SIZE) => {
            let path = format!("{path}[{index}].{name}");
            *index += u32::from(id == header::TAG_SIZE);
            path
        }
        Some(Level {
            path,
            numbered: Some(_),
            ..
        }) if path.ends_with("TaggedFields") && id != header::TAGGED_FIELD => {
            format!("{}{name}", path.trim_end_matches("TaggedFields"))
        }
        Some(Level {
            path,
            numbered: Some(index),
            ..
        }) => {
            *index += 1;
            format!("{path}[{}]", *index - 1)
        }
        Some(Level { path, .. }) if !path.is_empty() => format!("{path}.{name}"),
        _ => name.to_owned(),
    }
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
