//! Fuzzes Avro schemas and data. An input consists of schemas, a zero byte, and a datum. The schemas are separated by
//! [`SEPARATOR`] and have the ids 1, 2 and so on. The datum uses the last one, which may refer to the others.

use kraft_datum::max_values;

use super::datum::check;
use crate::avro::{decoder_with, prefixed};
use crate::payloads::Sample;

/// The byte between two schemas. JSON cannot contain it.
pub const SEPARATOR: u8 = 1;

/// The input for a datum and its schemas.
pub fn input(schemas: &[&[u8]], datum: &[u8]) -> Vec<u8> {
    [&schemas.join(&SEPARATOR)[..], &[0], datum].concat()
}

/// Decodes the datum, and formats the result. Returns whether it matches its schema.
///
/// # Panics
/// See [`check`].
pub fn run(input: &[u8]) -> bool {
    let Some(end) = input.iter().position(|byte| *byte == 0) else {
        return false;
    };
    let files = String::from_utf8_lossy(&input[..end]);
    let schemas = Vec::from_iter(files.split(char::from(SEPARATOR)));
    let data = &input[end + 1..];
    let mut decoder = decoder_with(&schemas);
    let is_match = check(&mut decoder, &Sample::of(prefixed(schemas.len() as u32, data)));
    // A schema may be read 17 times. Without one, the bytes may be tried as Protobuf.
    assert!(decoder.values_read() <= 18 * max_values(data.len()) + 1);
    is_match
}
