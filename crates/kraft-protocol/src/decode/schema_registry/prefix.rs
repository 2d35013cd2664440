//! Recognizes the prefix that Schema Registry serializers put before keys and values: the byte 0, and a schema id of
//! four bytes.
//!
//! Nothing proves such a prefix, and other data starts with 0, too. So there are two levels of confidence: whether
//! bytes [can have one](split_prefix), and whether nothing else is [as likely](schema_id). Source: Confluent's
//! documentation, "Wire format".

/// The length of the prefix in bytes.
const PREFIX_LEN: usize = 5;

/// A registry counts its ids from 1, Confluent Cloud from 100,001. Text in UTF-16, and data after a version or length
/// of two bytes, would have larger ones.
pub(super) const PLAUSIBLE_IDS: std::ops::Range<u32> = 1..1 << 24;

/// Splits bytes into a schema id and the data after it. `None` proves that there is no prefix; `Some` only means that
/// there may be one.
pub fn split_prefix(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let ([0, id @ ..], data) = bytes.split_first_chunk::<PREFIX_LEN>()? else {
        return None;
    };
    let id = u32::from_be_bytes(*id);
    if PLAUSIBLE_IDS.contains(&id) {
        Some((id, data))
    } else {
        None
    }
}

/// The schema id of a key or value; `None` if it has no prefix, or if its bytes may as well be big-endian numbers. Not
/// meaningful for [internal topics](super::is_internal_topic).
pub fn schema_id(bytes: &[u8]) -> Option<u32> {
    let (id, _) = split_prefix(bytes)?;
    if may_be_numbers(bytes) || after_length(bytes).is_some() {
        return None;
    }
    Some(id)
}

/// Whether bytes that can have a prefix are more likely numbers, or text after its length.
pub(super) fn is_unlike_datum(bytes: &[u8]) -> bool {
    may_be_numbers(bytes) || after_length(bytes).is_some_and(|text| std::str::from_utf8(text).is_ok())
}

fn may_be_numbers(bytes: &[u8]) -> bool {
    // A time in milliseconds has the same first bytes as an id of Confluent Cloud.
    let is_long = bytes.len() == size_of::<i64>();
    // For example, Kafka Streams puts the time of a window after an integer key.
    let are_several = bytes.len().is_multiple_of(size_of::<i32>()) && matches!(bytes, [_, _, _, _, 0, 0, ..]);
    is_long || are_several
}

/// The bytes after the first four, if those are their length.
fn after_length(bytes: &[u8]) -> Option<&[u8]> {
    let (length, rest) = bytes.split_first_chunk()?;
    if u32::from_be_bytes(*length) as usize == rest.len() {
        Some(rest)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_id_before_avro_protobuf_and_json() {
        assert_eq!(schema_id(b"\0\0\0\0\x01\xce\x49\x12green tea"), Some(1));
        assert_eq!(schema_id(b"\0\0\0\x01\0\0\x08\xe7\x24"), Some(256));
        assert_eq!(schema_id(b"\0\0\x01\x86\xa1{}"), Some(100_001));
        assert_eq!(
            schema_id(b"\0\0\0\0\x07"),
            Some(7),
            "Avro needs no byte for a record without fields"
        );
    }

    #[test]
    fn other_bytes_that_start_with_0_have_no_schema_id() {
        let time = 1_798_248_806_000_i64.to_be_bytes();
        let others: [(&str, &[u8]); 8] = [
            ("an integer", &4711_i32.to_be_bytes()),
            ("a small long", &4711_i64.to_be_bytes()),
            ("a time", &time),
            ("an integer and a time", &[&7_i32.to_be_bytes()[..], &time].concat()),
            ("text after its length", b"\0\0\0\x07shop-tx"),
            ("text in UTF-16", b"\0t\0e\0a"),
            ("the key of a group", b"\0\x02\0\x07billing"),
            ("zeros", &[0; 9]),
        ];
        for (what, bytes) in others {
            assert_eq!(schema_id(bytes), None, "{what}");
        }
    }

    #[test]
    fn eight_bytes_may_have_a_prefix_but_json_has_none() {
        assert_eq!(split_prefix(b"\0\0\0\0\x02\0\x08\x01"), Some((2, &b"\0\x08\x01"[..])));
        assert_eq!(split_prefix(br#"{"id": 4716}"#), None);
    }
}
