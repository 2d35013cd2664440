//! Fuzzes Avro schemas and data. An input consists of schemas, a zero byte, and a datum. The schemas are separated by
//! [`SEPARATOR`] and have the ids 1, 2 and so on. The datum uses the last one, which may refer to the others.

use kraft_protocol::decode::datum::{Datum, DatumDecoder, DatumField, DatumPath, MAX_PATH_LEN, max_values};

/// The byte between two schemas. JSON cannot contain it.
pub const SEPARATOR: u8 = 1;

/// The input for a datum and its schemas.
pub fn input(schemas: &[&[u8]], datum: &[u8]) -> Vec<u8> {
    [&schemas.join(&SEPARATOR)[..], &[0], datum].concat()
}

/// Decodes the datum, and formats the result. Returns whether it matches its schema.
///
/// # Panics
/// If a limit is exceeded, the ranges of the fields do not nest, or the result depends on an earlier call.
pub fn run(input: &[u8]) -> bool {
    let Some(end) = input.iter().position(|byte| *byte == 0) else {
        return false;
    };
    let schemas: Vec<&[u8]> = input[..end].split(|byte| *byte == SEPARATOR).collect();
    let data = &input[end + 1..];
    let payload = [&[0][..], &(schemas.len() as u32).to_be_bytes(), data].concat();
    let mut decoder = DatumDecoder::with_schemas((1..).zip(schemas));

    let result = decoder.decode(&payload, None);
    match &result {
        Ok(Some(datum)) => check_fields(*datum, data.len()),
        Ok(None) => {}
        Err(problem) => assert!(!problem.to_string().contains(char::is_control), "{problem:?}"),
    }
    let json = result.map(|datum| datum.map(Datum::to_json));
    assert!(decoder.values_read() <= 17 * max_values(data.len()));
    let again = decoder.decode(&payload, None).map(|datum| datum.map(Datum::to_json));
    assert_eq!(json, again, "the result depends on the previous call");
    matches!(json, Ok(Some(_)))
}

/// Checks that each field is inside its parent and after its predecessor, and that its path is bounded.
fn check_fields(datum: Datum, len: usize) {
    let end_of = |field: &DatumField| field.range.at + field.range.len;
    let mut open: Vec<DatumField> = Vec::new();
    let mut path = DatumPath::default();
    let mut text = String::new();
    for field in datum.fields() {
        if let Some(previous) = open.get(field.depth) {
            assert!(end_of(previous) <= field.range.at, "{field:?} overlaps {previous:?}");
        }
        open.truncate(field.depth);
        assert_eq!(open.len(), field.depth);
        match open.last() {
            Some(parent) => {
                let is_inside = parent.range.at <= field.range.at && end_of(&field) <= end_of(parent);
                assert!(
                    parent.value.is_container() && is_inside,
                    "{field:?} is not in {parent:?}"
                );
            }
            None => assert_eq!((field.range.at, field.range.len as usize), (0, len)),
        }
        open.push(field);

        text.clear();
        path.write_next(&field, &mut text);
        assert!(text.len() <= MAX_PATH_LEN + "...=".len() + field.value.to_string().len());
    }
    assert!(datum.fields().count() <= max_values(len));
}
