//! What must hold for each key or value that is decoded, whatever its bytes and its schemas are.

use kraft_datum::{Content, Datum, DatumDecoder, DatumField, DatumFormat, DatumPath, MAX_PATH_LEN, max_values};

use crate::payloads::Sample;

/// Decodes a key or value, and formats the result. Returns whether it matches a schema.
///
/// # Panics
/// If a limit is exceeded, a field is in a wrong place, or the result depends on an earlier call.
pub fn check(decoder: &mut DatumDecoder, sample: &Sample) -> bool {
    let bytes = sample.key.as_ref().unwrap_or(&sample.value);
    let decoded = sample.decode(decoder);
    if let Some(problem) = &decoded.problem {
        assert!(!problem.to_string().contains(char::is_control), "{problem:?}");
    }
    let content = match decoded.content {
        Some(Content::Datum(datum) | Content::FieldNumbers(datum)) => {
            check_fields(datum);
            datum.bytes
        }
        Some(Content::Json(text)) => text,
        None => &[],
    };
    if let Some(offset) = decoded.offset {
        assert!(bytes[offset as usize..].starts_with(content));
    }
    let has_schema = matches!(decoded.content, Some(Content::Datum(_)));
    let has_problem = decoded.problem.is_some();
    let again = sample.json(decoder);
    assert_eq!(has_problem, again.is_err(), "the first call has another result");
    assert_eq!(again, sample.json(decoder), "the result depends on the previous call");
    has_schema
}

/// Checks that each field is inside the datum and inside a container, and that its path is bounded. In Avro, the ranges also
/// nest, and are in order.
fn check_fields(datum: Datum) {
    let end_of = |field: &DatumField| field.range.at + field.range.len;
    let mut open: Vec<DatumField> = Vec::new();
    let mut path = DatumPath::default();
    let mut text = String::new();
    for field in datum.fields() {
        assert!(end_of(&field) as usize <= datum.bytes.len(), "{field:?}");
        let previous = open.get(field.depth).copied();
        open.truncate(field.depth);
        assert_eq!(open.len(), field.depth, "{field:?} has no parent");
        assert!(
            open.last().is_none_or(|parent| parent.value.is_container()),
            "{field:?}"
        );
        if datum.format == DatumFormat::Avro {
            assert!(
                previous.is_none_or(|previous| end_of(&previous) <= field.range.at),
                "{field:?} overlaps"
            );
            match open.last() {
                Some(parent) => assert!(parent.range.at <= field.range.at && end_of(&field) <= end_of(parent)),
                None => assert_eq!((field.range.at, field.range.len as usize), (0, datum.bytes.len())),
            }
        }
        open.push(field);

        text.clear();
        path.write_next(&field, &mut text);
        assert!(text.len() <= MAX_PATH_LEN + "...=".len() + field.value.to_string().len());
    }
    assert!(datum.value_count() <= max_values(datum.bytes.len()));
    assert!(!datum.json_start().is_empty());
}
