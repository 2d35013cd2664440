//! Writes Avro schemas and data.

use kraft_datum::DatumDecoder;
use serde_json::{Value as Json, json};

/// An `int` or `long`.
pub fn long(value: i64) -> Vec<u8> {
    let mut zigzag = ((value << 1) ^ (value >> 63)) as u64;
    let mut bytes = Vec::new();
    while zigzag >= 0x80 {
        bytes.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    bytes.push(zigzag as u8);
    bytes
}

/// A `bytes` or `string`.
pub fn bytes(content: impl AsRef<[u8]>) -> Vec<u8> {
    let content = content.as_ref();
    [&long(content.len() as i64)[..], content].concat()
}

/// A datum behind the prefix of a Schema Registry.
pub fn prefixed(schema_id: u32, datum: &[u8]) -> Vec<u8> {
    [&[0][..], &schema_id.to_be_bytes(), datum].concat()
}

/// The schema of a record with these fields.
pub fn record(name: &str, fields: &[(&str, Json)]) -> Json {
    let fields: Vec<Json> = fields
        .iter()
        .map(|(name, schema)| json!({"name": name, "type": schema}))
        .collect();
    json!({"type": "record", "name": name, "fields": fields})
}

/// A decoder whose schemas have the ids 1, 2 and so on.
pub fn decoder_with(schemas: &[impl ToString]) -> DatumDecoder {
    let files = (1..)
        .zip(schemas)
        .map(|(id, schema)| (format!("{id}.avsc"), schema.to_string()));
    DatumDecoder::with_files(Vec::from_iter(files).iter().map(|(name, text)| (&**name, &**text)))
}
