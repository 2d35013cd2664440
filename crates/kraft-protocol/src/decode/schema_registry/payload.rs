//! Strips the framing from a key or value, for readers that have no schema.

use super::framing::{Framed, Framing, in_first_bytes};
use super::message_type::split_message_type;
use crate::schema::CoordinatorTopic;

/// Whether a topic is one of Kafka's own. Their keys and values start with a version, which is often 0.
pub fn is_internal_topic(topic: &[u8]) -> bool {
    CoordinatorTopic::from_name(topic).is_some() || topic == b"__remote_log_metadata"
}

/// Returns the JSON after a prefix, or else all bytes. Only objects and arrays count, because Avro contains its strings
/// verbatim and so often looks like other text.
pub fn json_payload(bytes: &[u8]) -> &[u8] {
    match in_first_bytes(bytes) {
        Some(Framed {
            framing: Framing::Prefix | Framing::LongPrefix | Framing::Glue,
            data: data @ [b'{' | b'[', ..],
            ..
        }) => data,
        _ => bytes,
    }
}

/// The Protobuf message after a prefix and its type, or else all bytes. No message starts like a prefix.
pub fn protobuf_payload(bytes: &[u8]) -> &[u8] {
    let framed = in_first_bytes(bytes).filter(|framed| !framed.is_compressed);
    let split = framed.and_then(|framed| split_message_type(&framed, framed.data));
    split.map_or(bytes, |(_, message)| message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_starts_after_the_prefix() {
        assert_eq!(json_payload(b"\0\0\0\0\x03[1]"), b"[1]");
        assert_eq!(json_payload(b"\x03\0sixteen letters![1]"), b"[1]");
        for whole in [&b"[1]"[..], b"\0\0\0\0\x01 sixteen letters!", b"\0[\x001\0]"] {
            assert_eq!(json_payload(whole), whole);
        }
    }

    #[test]
    fn protobuf_starts_after_the_message_indexes_or_the_name() {
        let after = |message_type: &[u8]| [b"\0\0\0\0\x02", message_type, b"\x08\x01"].concat();
        for message_type in [&[0][..], &[2, 2], &[4, 0x80, 0x01, 0], b"\x06\x0a\x04Sale"] {
            assert_eq!(protobuf_payload(&after(message_type)), b"\x08\x01", "{message_type:?}");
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
}
