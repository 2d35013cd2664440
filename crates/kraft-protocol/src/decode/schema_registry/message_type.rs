//! Reads how a key or value in Protobuf names its message among those of its schema.

use smallvec::SmallVec;

use super::framing::{Framed, Framing};
use crate::bytes::{ByteReader, zigzag_decode};

/// The maximum number of message indexes. `protoc` accepts fewer levels of nested messages.
const MAX_INDEXES: u32 = 100;

/// The type of a Protobuf message, as its serializer has named it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageType<'a> {
    /// Confluent: the position in the file, then that inside this message, and so on. There is at least one.
    Indexes(SmallVec<u32, 4>),
    /// Apicurio: the name, usually without its package.
    Name(&'a str),
    /// AWS Glue: the position among all messages of the file, sorted by their full names.
    Position(u32),
    /// Nothing names the type.
    Unnamed,
}

/// How a serializer counts the nested messages in its [indexes](MessageType::Indexes). Nothing in a record says that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageNumbering {
    /// Only the messages that are written in the schema, like Confluent's serializer for Java.
    Written,
    /// Also the entries of maps, like those for Python, Go and .NET.
    WithMapEntries,
}

/// Splits the uncompressed `data` of a key or value into its type and the message itself. Returns `None` if the type is not
/// written as the framing requires, so that it cannot be Protobuf.
pub fn split_message_type<'a>(framed: &Framed<'a>, data: &'a [u8]) -> Option<(MessageType<'a>, &'a [u8])> {
    let header = framed.message_header;
    match framed.framing {
        Framing::Prefix | Framing::LongPrefix => split_name(data).or_else(|| split_indexes(data)),
        Framing::ConfluentHeader if header.is_empty() => Some((MessageType::Unnamed, data)),
        Framing::ApicurioHeader if header.is_empty() => split_name(data).or(Some((MessageType::Unnamed, data))),
        Framing::ConfluentHeader => Some((split_indexes(header)?.0, data)),
        Framing::ApicurioHeader => {
            let name = as_name(header)?;
            // From version 3 on, the name is also written before the message, without its package.
            let message = match split_name(data) {
                Some((MessageType::Name(short), message)) if name.ends_with(short) => message,
                _ => data,
            };
            Some((MessageType::Name(name), message))
        }
        Framing::Glue => {
            let mut reader = ByteReader::from_slice(data);
            let position = reader.varint().ok()?.value;
            Some((MessageType::Position(position), reader.rest()))
        }
        Framing::SingleObject | Framing::Container => None,
    }
}

/// Reads a count, and that many indexes. The count 0 is short for the first message.
fn split_indexes(data: &[u8]) -> Option<(MessageType<'_>, &[u8])> {
    let mut reader = ByteReader::from_slice(data);
    let mut next = || u32::try_from(zigzag_decode(reader.varint().ok()?.value)).ok();
    let indexes = match next()? {
        0 => SmallVec::from([0]),
        count @ 1..=MAX_INDEXES => (0..count).map(|_| next()).collect::<Option<_>>()?,
        _ => return None,
    };
    Some((MessageType::Indexes(indexes), reader.rest()))
}

/// Reads a length, and a message of that length whose only field is the name.
fn split_name(data: &[u8]) -> Option<(MessageType<'_>, &[u8])> {
    const TAG_OF_NAME: u8 = 0x0a;

    let mut outer = ByteReader::from_slice(data);
    let length = outer.varint().ok()?.value;
    let mut inner = ByteReader::from_slice(outer.bytes(length.into()).ok()?.strip_prefix(&[TAG_OF_NAME])?);
    if inner.varint().ok()?.value != inner.remaining() {
        return None;
    }
    Some((MessageType::Name(as_name(inner.rest())?), outer.rest()))
}

fn as_name(bytes: &[u8]) -> Option<&str> {
    let is_in_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"_.".contains(byte);
    if bytes.is_empty() || !bytes.iter().all(is_in_name) {
        return None;
    }
    std::str::from_utf8(bytes).ok()
}
