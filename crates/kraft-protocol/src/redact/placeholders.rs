//! Makes up the smallest possible records, for a compressed batch whose clean records do not fit into its old length.

use super::copy::FILLER;
use crate::decode::records::{RecordFields, take_record};
use crate::decode::schema_registry::{
    CONFLUENT_HEADER_LEN, CONFLUENT_HEADER_VERSION, CONFLUENT_VALUE_HEADER, Framing, SchemaHeaders, find_schema,
    schema_id,
};
use crate::encode::{NewMessage, NewRecord};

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

/// The header of a made-up record, if the original has any. It names a schema if the original does.
fn header_like(original: &RecordFields) -> Option<(&'static [u8], Option<&'static [u8]>)> {
    const SCHEMA_ID: [u8; CONFLUENT_HEADER_LEN] = {
        let mut value = [FILLER; CONFLUENT_HEADER_LEN];
        value[0] = CONFLUENT_HEADER_VERSION;
        value
    };

    if find_schema(&[], &original.schema_headers(false)).is_some() {
        Some((CONFLUENT_VALUE_HEADER, Some(&SCHEMA_ID)))
    } else if original.header_count() > Some(0) {
        Some((&[FILLER], Some(&[])))
    } else {
        None
    }
}

/// Makes up `count` records of magic 2. Each has a key, a value, their prefixes and a header if its original has. Where
/// `originals` ends early, its last record is the model. The first key or value is `padding` bytes longer.
pub(super) fn records(mut originals: &[u8], count: usize, mut padding: usize) -> Vec<u8> {
    let mut contents = [None, Some(&[FILLER][..])];
    let mut header = None;
    let mut records = Vec::new();
    let mut made_up = [Vec::new(), Vec::new()];
    for index in 0..count {
        if let Some((_, fields)) = take_record(&mut originals) {
            contents = [fields.key, fields.value];
            header = header_like(&fields);
        }
        for (content, bytes) in contents.into_iter().zip(&mut made_up) {
            let Some(content) = content else { continue };
            let prefix = schema_prefix(content);
            bytes.clear();
            bytes.extend(prefix);
            bytes.resize(
                content.len().min(prefix.len() + 1) + std::mem::take(&mut padding),
                FILLER,
            );
        }
        let record = NewRecord {
            offset_delta: index as i32,
            key: contents[0].and(Some(&made_up[0])),
            value: contents[1].and(Some(&made_up[1])),
            headers: header.as_slice(),
            ..NewRecord::default()
        };
        record.write(&mut records);
    }
    records
}

/// Makes up a message of magic 0 or 1 without a key, whose value has `padding` bytes.
pub(super) fn message(magic: u8, padding: usize) -> Vec<u8> {
    let message = NewMessage {
        timestamp: (magic > 0).then_some(0),
        value: Some(&vec![FILLER; padding]),
        ..NewMessage::default()
    };
    let mut bytes = Vec::new();
    message.write(&mut bytes);
    bytes
}
