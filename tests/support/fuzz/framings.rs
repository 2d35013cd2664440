//! Fuzzes the ways in which a key or value names its schema, including Avro containers and their schemas. An input has a count of
//! headers, an index into [`HEADERS`] and a value with its length for each, and then the key or value.

use std::cell::RefCell;

use kraft_datum::DatumDecoder;
use kraft_protocol::bytes::ByteReader;

use super::datum::check;
use crate::avro::bytes;
use crate::payloads::{SCHEMA_FILES, Sample};

/// The names of the headers that an input can have.
pub const HEADERS: [&str; 7] = [
    "__value_schema_id",
    "__key_schema_id",
    "apicurio.value.globalId",
    "apicurio.key.globalId",
    "apicurio.value.contentId",
    "apicurio.protobuf.type",
    "apicurio.protobuf.type.key",
];

thread_local! {
    /// Parsing the schemas takes far longer than a run.
    static DECODERS: RefCell<[DatumDecoder; 2]> = RefCell::new([DatumDecoder::with_files(SCHEMA_FILES), DatumDecoder::default()]);
}

/// The input for a value with its headers.
pub fn input(sample: &Sample) -> Vec<u8> {
    let mut input = vec![sample.headers.len() as u8];
    for (name, value) in &sample.headers {
        input.extend(HEADERS.iter().position(|known| known == name).map(|index| index as u8));
        input.extend(bytes(value));
    }
    [input, sample.value.clone()].concat()
}

/// Decodes the input as a value and as a key, with and without schemas. Returns whether the value matches a schema.
///
/// # Panics
/// See [`check`].
pub fn run(input: &[u8]) -> bool {
    let Some(value) = parse(input) else { return false };
    let key = Sample {
        key: Some(value.value.clone()),
        ..value.clone()
    };
    DECODERS.with_borrow_mut(|[with_schemas, without]| {
        check(with_schemas, &key);
        check(without, &value);
        check(with_schemas, &value)
    })
}

fn parse(input: &[u8]) -> Option<Sample> {
    let mut reader = ByteReader::from_slice(input);
    let mut sample = Sample::default();
    let [count] = reader.array().ok()?;
    for _ in 0..count % 4 {
        let [index] = reader.array().ok()?;
        let length = reader.varlong().ok()?.unsigned_abs();
        sample = sample.header(HEADERS[usize::from(index) % HEADERS.len()], reader.bytes(length).ok()?);
    }
    sample.value = reader.rest().to_vec();
    Some(sample)
}
