//! Fuzzes Protobuf data with the schemas of `captures/records/protobuf.schemas`, which have all types, maps, groups and
//! recursion. An input is a key or value: with the prefix of schema 2, or else for the topic `readings`.

use std::cell::RefCell;

use kraft_protocol::decode::datum::{Datum, DatumDecoder, DatumPath, MAX_PATH_LEN, max_values};
use kraft_protocol::object_tree::Value;

use crate::files::in_repository;

/// Returns a decoder for the schemas of the recording.
pub fn decoder() -> DatumDecoder {
    DatumDecoder::new(&in_repository("captures/records/protobuf.schemas"))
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
/// If a limit is exceeded, a field is outside the input, or the result depends on an earlier call.
pub fn run(input: &[u8]) -> bool {
    DECODER.with_borrow_mut(|decoder| {
        let of_topic = decoder.topic_schema(b"readings", false);
        assert!(of_topic.is_some(), "the schemas were not found");
        let result = decoder.decode(input, of_topic);
        match &result {
            Ok(Some(datum)) => check_fields(*datum),
            Ok(None) => unreachable!("the topic has a schema"),
            Err(problem) => assert!(!problem.to_string().contains(char::is_control), "{problem:?}"),
        }
        let json = result.map(|datum| datum.map(Datum::to_json));
        // Both schemas may be tried, and each stops one step after its limit.
        assert!(decoder.values_read() <= 2 * (max_values(input.len()) + 1));
        let again = decoder.decode(input, of_topic).map(|datum| datum.map(Datum::to_json));
        assert_eq!(json, again, "the result depends on the previous call");
        json.is_ok()
    })
}

/// Checks that each field is inside the datum and inside a container, and that its path is bounded.
fn check_fields(datum: Datum) {
    let mut open = Vec::new();
    let mut path = DatumPath::default();
    let mut text = String::new();
    for field in datum.fields() {
        assert!(
            (field.range.at + field.range.len) as usize <= datum.bytes.len(),
            "{field:?}"
        );
        open.truncate(field.depth);
        assert_eq!(open.len(), field.depth, "{field:?} has no parent");
        if field.value.is_container() {
            open.push(field);
        }

        text.clear();
        path.write_next(&field, &mut text);
        assert!(text.len() <= MAX_PATH_LEN + "...=".len() + field.value.to_string().len());
    }
    assert!(datum.fields().count() <= max_values(datum.bytes.len()));
    assert!(!datum.json_start().is_empty());
}
