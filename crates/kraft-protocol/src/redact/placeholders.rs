//! Makes up the smallest possible records, for a compressed batch whose clean records do not fit into its old length.

use super::copy::FILLER;
use crate::decode::records::take_record;
use crate::decode::{crc, schema_registry};

/// The length of a null key or value, as a varint.
const NULL: u8 = 1;

/// A made-up Schema Registry prefix if a key or value has one, because the diagnosis looks for those without one. Nothing
/// proves that the original bytes are an id.
pub(super) fn schema_prefix(content: &[u8]) -> &'static [u8] {
    if schema_registry::schema_id(content).is_some() {
        &[0, 0, 0, 0, 1]
    } else if schema_registry::split_prefix(content).is_some() {
        // These bytes are just as ambiguous.
        &[0, 0, 0, 1, 0, 0]
    } else {
        &[]
    }
}

/// Makes up `count` records of magic 2. Each has a key, a value, their prefixes and a header if its original has. Where
/// `originals` ends early, its last record is the model. The first key or value is `padding` bytes longer.
pub(super) fn records(mut originals: &[u8], count: usize, mut padding: usize) -> Vec<u8> {
    const NO_ATTRIBUTES_OR_TIME: [u8; 2] = [0, 0];
    const NO_HEADERS: &[u8] = &[0];
    const ONE_HEADER: &[u8] = &[2, 2, FILLER, 0];

    let mut contents = [None, Some(&[FILLER][..])];
    let mut headers = NO_HEADERS;
    let mut records = Vec::new();
    let mut record = Vec::new();
    for index in 0..count {
        if let Some((_, fields)) = take_record(&mut originals) {
            contents = [fields.key, fields.value];
            headers = if fields.header_count() > Some(0) {
                ONE_HEADER
            } else {
                NO_HEADERS
            };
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
        record.extend(headers);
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
