//! Recognizes the prefix that Schema Registry serializers put before keys and values: the byte 0, and a schema id of
//! four bytes.
//!
//! Nothing proves such a prefix, and other data starts with 0, too. So there are two levels of confidence: whether
//! bytes [can have one](split_prefix), and whether nothing else is [as likely](schema_id). Source: Confluent's
//! documentation, "Wire format".

use crate::bytes::{ByteReader, zigzag_decode};
use crate::schema::CoordinatorTopic;

/// The length of the prefix in bytes.
pub const PREFIX_LEN: u32 = 5;

/// A registry counts its ids from 1, Confluent Cloud from 100,001. Text in UTF-16, and data after a version or length
/// of two bytes, would have larger ones.
const PLAUSIBLE_IDS: std::ops::Range<u32> = 1..1 << 24;

/// Splits bytes into a schema id and the data after it. `None` proves that there is no prefix; `Some` only means that
/// there may be one.
pub fn split_prefix(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let ([0, id @ ..], data) = bytes.split_first_chunk::<{ PREFIX_LEN as usize }>()? else {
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
/// meaningful for [internal topics](is_internal_topic).
pub fn schema_id(bytes: &[u8]) -> Option<u32> {
    let (id, _) = split_prefix(bytes)?;
    if may_be_numbers(bytes) || after_length(bytes).is_some() {
        return None;
    }
    Some(id)
}

/// Whether bytes that can have a prefix are more likely numbers, text after its length, or JSON after the prefix, than
/// Avro or Protobuf.
pub(crate) fn is_unlike_datum(bytes: &[u8]) -> bool {
    let is_text = after_length(bytes).is_some_and(|text| std::str::from_utf8(text).is_ok());
    let is_json = matches!(json_payload(bytes), [b'{', .., b'}'] | [b'[', .., b']']);
    may_be_numbers(bytes) || is_text || is_json
}

fn may_be_numbers(bytes: &[u8]) -> bool {
    // A time in milliseconds has the same first bytes as an id of Confluent Cloud.
    let is_long = bytes.len() == size_of::<i64>();
    // For example, Kafka Streams puts the time of a window after an integer key.
    let are_several = bytes.len() % size_of::<i32>() == 0 && matches!(bytes, [_, _, _, _, 0, 0, ..]);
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

/// Whether a topic is one of Kafka's own. Their keys and values start with a version, which is often 0.
pub fn is_internal_topic(topic: &[u8]) -> bool {
    CoordinatorTopic::from_name(topic).is_some() || topic == b"__remote_log_metadata"
}

/// Returns the JSON after a prefix, or else all bytes. Only objects and arrays count, because Avro contains its strings
/// verbatim and so often looks like other text.
pub fn json_payload(bytes: &[u8]) -> &[u8] {
    match split_prefix(bytes) {
        Some((_, data @ [b'{' | b'[', ..])) => data,
        _ => bytes,
    }
}

/// The Protobuf message after a prefix and its message indexes, or else all bytes. No message starts with 0.
pub fn protobuf_payload(bytes: &[u8]) -> &[u8] {
    split_prefix(bytes)
        .and_then(|(_, data)| skip_message_indexes(data))
        .unwrap_or(bytes)
}

/// Skips the path to a message type in its schema: a count, and that many indexes.
fn skip_message_indexes(data: &[u8]) -> Option<&[u8]> {
    let mut reader = ByteReader::from_slice(data);
    let count = read_index(&mut reader)?;
    for _ in 0..count {
        read_index(&mut reader)?;
    }
    Some(reader.rest())
}

/// Reads a zigzag varint. Returns `None` if it is incomplete or negative.
pub(crate) fn read_index(reader: &mut ByteReader) -> Option<u32> {
    let varint = reader.varint().ok()?;
    u32::try_from(zigzag_decode(varint.value)).ok()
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
    fn json_starts_after_the_prefix() {
        assert_eq!(json_payload(b"\0\0\0\0\x03[1]"), b"[1]");
        for whole in [&b"[1]"[..], b"\0\0\0\0\x01 sixteen letters!", b"\0[\x001\0]"] {
            assert_eq!(json_payload(whole), whole);
        }
    }

    #[test]
    fn protobuf_starts_after_the_message_indexes() {
        let after = |indexes: &[u8]| [b"\0\0\0\0\x02", indexes, b"\x08\x01"].concat();
        for indexes in [&[0][..], &[2, 2], &[4, 0x80, 0x01, 0]] {
            assert_eq!(protobuf_payload(&after(indexes)), b"\x08\x01", "{indexes:?}");
        }
        // No prefix, a negative count, and one that is too large.
        for whole in [
            b"\x08\x01".to_vec(),
            after(&[1]),
            after(&[0xfe, 0xff, 0xff, 0xff, 0x0f]),
        ] {
            assert_eq!(protobuf_payload(&whole), whole);
        }
    }

    #[test]
    fn eight_bytes_may_have_a_prefix_but_json_has_none() {
        assert_eq!(split_prefix(b"\0\0\0\0\x02\0\x08\x01"), Some((2, &b"\0\x08\x01"[..])));
        assert_eq!(split_prefix(br#"{"id": 4716}"#), None);
    }
}
