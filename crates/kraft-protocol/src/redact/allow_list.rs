//! Decides which decoded values are harmless.

use std::sync::LazyLock;

use foldhash::HashSet;

use crate::bytes::{FieldNode, FieldValue};
use crate::schema::{self, FieldStyle, FieldType, configs};

/// The string and bytes fields whose values may stay, each as the names of its message and of itself. `fields.txt` also
/// lists all others, so that a test can tell which fields are new.
static KEPT_FIELDS: LazyLock<HashSet<(&str, &str)>> = LazyLock::new(|| {
    let lines = include_str!("fields.txt").lines();
    lines
        .filter_map(|line| line.strip_prefix("keep ")?.split_once('.'))
        .collect()
});

/// Whether the value of a field may stay. For the value of a config, `previous_text` is the name of that config.
pub(super) fn is_harmless(field: &FieldNode, previous_text: &[u8]) -> bool {
    /// The only bytes that stay are an IPv4 or IPv6 address.
    const MAX_BYTES: usize = 16;

    let spec = field.spec();
    let is_listed =
        || schema::message(field.id.message).is_some_and(|message| KEPT_FIELDS.contains(&(message.name(), spec.name)));
    let content = field.payload();
    match field.value {
        // A checksum would confirm a guess of the bytes that it covers.
        Some(FieldValue::Int(_)) => !matches!(spec.kind, FieldType::Crc),
        Some(FieldValue::Bool(_) | FieldValue::Uuid | FieldValue::Null) => true,
        Some(FieldValue::Text { .. }) if spec.style == FieldStyle::Config => {
            is_number_or_boolean(content) || (configs::is_known_and_plain(previous_text) && is_text(content))
        }
        Some(FieldValue::Text { .. }) => is_listed() && is_text(content),
        Some(FieldValue::Bytes { .. }) => content.len() <= MAX_BYTES && is_listed(),
        Some(FieldValue::Hidden { .. }) | None => false,
    }
}

/// Whether bytes are UTF-8 without control characters, other than line breaks and tabs. A string with a wrong length
/// swallows the lengths of the next fields, which show as such characters.
fn is_text(bytes: &[u8]) -> bool {
    let is_binary = |character: char| character.is_control() && !character.is_whitespace();
    std::str::from_utf8(bytes).is_ok_and(|text| !text.contains(is_binary))
}

fn is_number_or_boolean(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes).to_lowercase();
    text.parse::<f64>().is_ok() || text == "true" || text == "false"
}
