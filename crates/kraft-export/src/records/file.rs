//! The value of a record as a file, with a name that is safe in any folder.

use std::fmt::Write;

use kraft_protocol::decode::JsonShape;
use kraft_protocol::object_tree::Value;
use kraft_protocol::util::text::as_printable_text;

use super::record::{Record, RecordDirection, RecordStatus};

/// The room for the topic and for the key in a name, in bytes each. File systems allow 255 in all.
const MAX_PART_LEN: usize = 70;

/// The value of a record, and what a list of files says about it.
#[derive(Debug)]
pub struct RecordFile<'a> {
    /// `orders-0_42_key_fetch.json`. A status other than `ok` follows the direction.
    pub name: String,
    /// The name or the id of the topic, escaped as in `name`.
    pub topic: String,
    /// The media type.
    pub content_type: &'static str,
    /// The value as the producer has serialized it.
    pub bytes: &'a [u8],
}

impl RecordFile<'_> {
    /// The file for a record; `None` if its value is null or secret. `number` tells records without an offset apart.
    pub fn of(record: &Record, number: usize) -> Option<RecordFile<'_>> {
        /// Kafka's limit for the name of a topic.
        const MAX_TOPIC_LEN: usize = 249;

        let Value::Bytes(bytes) = &record.payload else {
            return None;
        };
        let (content_type, extension) = if JsonShape::of(bytes).is_some() {
            ("application/json", "json")
        } else if as_printable_text(bytes).is_some() {
            ("text/plain", "txt")
        } else {
            ("application/octet-stream", "bin")
        };

        let topic = record.topic.as_ref().or(record.topic_id.as_ref())?.as_bytes();
        // Without a topic, the name would look like an option.
        let separator = if topic.is_empty() { '_' } else { '-' };
        let mut name = format!("{}{separator}{}", escape(topic, MAX_PART_LEN), record.partition);
        let _ = match record.offset {
            Some(offset) => write!(name, "_{offset}"),
            None => write!(name, "_no-offset-{number}"),
        };
        if let Value::Bytes(key) = &record.key {
            let _ = write!(name, "_{}", escape(key, MAX_PART_LEN));
        }
        name.push_str(match record.direction {
            RecordDirection::Produce => "_produce",
            RecordDirection::Fetch => "_fetch",
        });
        if record.status != RecordStatus::Ok {
            let _ = write!(name, "_{}", record.status);
        }
        Some(RecordFile {
            name: format!("{name}.{extension}"),
            topic: escape(topic, MAX_TOPIC_LEN),
            content_type,
            bytes,
        })
    }
}

/// Percent-encodes all bytes that a topic's name cannot have, and a first one that would hide a file or look like an
/// option. `~` stands for the rest after `max_len` bytes.
fn escape(bytes: &[u8], max_len: usize) -> String {
    let mut escaped = String::new();
    for &byte in bytes {
        if escaped.len() >= max_len {
            escaped.push('~');
            break;
        }
        let is_inner_punctuation = matches!(byte, b'.' | b'-') && !escaped.is_empty();
        if byte.is_ascii_alphanumeric() || byte == b'_' || is_inner_punctuation {
            escaped.push(byte.into());
        } else {
            let _ = write!(escaped, "%{byte:02x}");
        }
    }
    escaped
}
