//! Fuzzes Protobuf data with the schemas of `captures/records/protobuf.schemas`, which have all types, maps, groups and
//! recursion. An input is a key or value: with the prefix of schema 2, or else for the topic `readings`.

use std::cell::RefCell;

use kraft_datum::{DatumDecoder, max_values};
use kraft_protocol::object_tree::Value;

use super::datum::check;
use crate::files::in_repository;
use crate::payloads::Sample;

/// Returns a decoder for the schemas of the recording, in which the topic `t` stands for `readings`.
fn decoder() -> DatumDecoder {
    let read = |name| std::fs::read_to_string(in_repository("captures/records/protobuf.schemas").join(name));
    let texts =
        ["2.proto", "common/address.proto", "readings-value.proto"].map(|name| read(name).expect("the schema exists"));
    let names = ["2.proto", "common/address.proto", "t-value.proto"];
    DatumDecoder::with_files(names.into_iter().zip(texts.iter().map(String::as_str)))
}

/// The values in the recording, apart from its tombstone.
pub fn recorded_values() -> Vec<Vec<u8>> {
    let reader = kraft_capture::Reader::new().file(in_repository("captures/records/protobuf.pcap"));
    let mut values = Vec::new();
    for record in reader.records().expect("the capture can be read") {
        if let Value::Bytes(bytes) = record.payload {
            values.push(bytes.to_vec());
        }
    }
    values
}

thread_local! {
    /// Parsing the schemas takes far longer than a run.
    static DECODER: RefCell<DatumDecoder> = RefCell::new(decoder());
}

/// Decodes the input, and formats the result. Returns whether it matches a schema.
///
/// # Panics
/// See [`check`].
pub fn run(input: &[u8]) -> bool {
    DECODER.with_borrow_mut(|decoder| {
        let is_match = check(decoder, &Sample::of(input));
        // Several messages of both schemas may be tried, but these files have few.
        assert!(decoder.values_read() <= 8 * (max_values(input.len()) + 1));
        is_match
    })
}
