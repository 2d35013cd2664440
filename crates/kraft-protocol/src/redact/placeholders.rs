//! Makes up the smallest possible records, for a compressed batch whose clean records do not fit into its old length.

use super::copy::FILLER;
use crate::decode::crc;
use crate::decode::records::{RecordFields, take_record};
use crate::decode::schema_registry::{
    CONFLUENT_HEADER_LEN, CONFLUENT_HEADER_VERSION, CONFLUENT_VALUE_HEADER, Framing, SchemaHeaders, find_schema,
    schema_id,
};

/// The length of a null key or value, as a varint.
const NULL: u8 = 1;
/// The count of headers, if there are none.
const NO_HEADERS: u8 = 0;

/// A made-up prefix of the same kind, if a key or value has one, because the diagnosis looks for values without one. Nothing
/// proves that the original bytes are an id.
pub(super) fn schema_prefix(content: &[u8]) -> &'static [u8] {
    let Some(framed) = find_schema(content, &SchemaHeaders::none(false)) else {
        return &[];
    };
    match framed.framing {
        Framing::Prefix if schema_id(content).is_some() => &[0, 0, 0, 0, 1],
        // These bytes are just as ambiguous.
        Framing::Prefix => &[0, 0, 0, 1, 0, 0],
        Framing::LongPrefix => &[0, 0, 0, 0, 0, 0, 0, 0, 1],
        Framing::Glue => b"\x03\0****************",
        Framing::SingleObject => b"\xc3\x01********",
        Framing::Container => b"Obj\x01",
        Framing::ConfluentHeader | Framing::ApicurioHeader => &[],
    }
}

/// Appends the headers of a made-up record: one if the original has any, which names a schema if the original does.
fn push_headers(original: &RecordFields, out: &mut Vec<u8>) {
    let framed = find_schema(&[], &original.schema_headers(false));
    if framed.is_some() {
        let mut value = [FILLER; CONFLUENT_HEADER_LEN];
        value[0] = CONFLUENT_HEADER_VERSION;
        push_varint(1, out);
        for part in [CONFLUENT_VALUE_HEADER, &value] {
            push_varint(part.len(), out);
            out.extend(part);
        }
    } else if original.header_count() > Some(0) {
        out.extend([2, 2, FILLER, 0]);
    } else {
        out.push(NO_HEADERS);
    }
}

/// Makes up `count` records of magic 2. Each has a key, a value, their prefixes and a header if its original has. Where
/// `originals` ends early, its last record is the model. The first key or value is `padding` bytes longer.
pub(super) fn records(mut originals: &[u8], count: usize, mut padding: usize) -> Vec<u8> {
    const NO_ATTRIBUTES_OR_TIME: [u8; 2] = [0, 0];

    let mut contents = [None, Some(&[FILLER][..])];
    let mut headers = vec![NO_HEADERS];
    let mut records = Vec::new();
    let mut record = Vec::new();
    for index in 0..count {
        if let Some((_, fields)) = take_record(&mut originals) {
            contents = [fields.key, fields.value];
            headers.clear();
            push_headers(&fields, &mut headers);
        }
        record.clear();
        record.extend(NO_ATTRIBUTES_OR_TIME);
        push_varint(index, &mut record);
        for content in contents {
            let Some(content) = content else {
                record.push(NULL);
                continue;
            };
            let prefix = schema_prefix(content);
            let length = content.len().min(prefix.len() + 1) + std::mem::take(&mut padding);
            push_varint(length, &mut record);
            record.extend(prefix.iter().chain(std::iter::repeat(&FILLER)).take(length));
        }
        record.extend(&headers);
        push_varint(record.len(), &mut records);
        records.extend(&record);
    }
    records
}

/// Makes up a message of magic 0 or 1 without a key, whose value has `padding` bytes.
pub(super) fn message(magic: u8, padding: usize) -> Vec<u8> {
    const OFFSET: [u8; 8] = [0; 8];
    const NULL_KEY: [u8; 4] = (-1_i32).to_be_bytes();

    let timestamp: &[u8] = if magic == 0 { &[] } else { &[0; 8] };
    let length = (padding as u32).to_be_bytes();
    let body = [&[magic, 0], timestamp, &NULL_KEY, &length, &vec![FILLER; padding]].concat();
    let checksum = crc::ieee(&body).to_be_bytes();
    let size = ((checksum.len() + body.len()) as u32).to_be_bytes();
    [&OFFSET[..], &size, &checksum, &body].concat()
}

/// Encodes a zigzag varint (Kafka's `ByteUtils.writeVarint`).
fn push_varint(value: usize, out: &mut Vec<u8>) {
    let mut rest = 2 * value;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}
