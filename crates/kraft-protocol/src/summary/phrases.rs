//! Phrases that many summaries share.

use crate::bytes::FoundValue;
use crate::decode::METADATA_TOPIC_ID;
use crate::util::NameTable;
use crate::util::text::{self, kafka_uuid, write_text};
use crate::views::Array;

/// The name of the metadata log's topic.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

/// The maximum length of a string in a summary, in bytes.
const MAX_TEXT_LENGTH: usize = 80;

/// The maximum number of items in a list of numbers.
const MAX_LIST_LENGTH: usize = 10;

/// Writes a string from the wire. If it is too long, its end is replaced by three dots.
pub(crate) fn write_short(text: &[u8], out: &mut String) {
    if text.len() <= MAX_TEXT_LENGTH {
        write_text(text, out);
        return;
    }
    // Do not cut in the middle of a UTF-8 character.
    let starts_character = |index: &usize| text[*index] & 0xc0 != 0x80;
    let end = (MAX_TEXT_LENGTH - 3..=MAX_TEXT_LENGTH).rev().find(starts_character);
    write_text(&text[..end.unwrap_or(MAX_TEXT_LENGTH)], out);
    out.push_str("...");
}

/// Writes a labeled string: `, group billing`. Writes nothing if it is missing or empty.
pub(crate) fn write_named(label: &str, name: Option<&[u8]>, out: &mut String) {
    if let Some(name) = name.filter(|name| !name.is_empty()) {
        out.extend([", ", label, " "]);
        write_short(name, out);
    }
}

/// Writes the sender's own words after a colon, unless they are missing or empty.
pub(crate) fn write_reason(reason: Option<&[u8]>, out: &mut String) {
    if let Some(reason) = reason.filter(|reason| !reason.is_empty()) {
        out.push_str(": ");
        write_short(reason, out);
    }
}

/// Writes `, member ann-b718adec...`. Writes nothing if the id is missing or empty.
pub(crate) fn write_member(id: Option<&[u8]>, out: &mut String) {
    if let Some(id) = id.filter(|id| !id.is_empty()) {
        out.push_str(", member ");
        write_member_id(id, out);
    }
}

/// Writes a member id with only the start of its random part, which is enough to tell members apart and to search a log.
///
/// In the classic protocol, an id consists of the client id and a UUID. In the newer ones, it is a UUID in base64.
pub(crate) fn write_member_id(id: &[u8], out: &mut String) {
    const HEX_UUID_LENGTH: usize = 36;
    const BASE64_UUID_LENGTH: usize = 22;
    const KEPT_LENGTH: usize = 8;

    let is_hex_uuid = |text: &[u8; HEX_UUID_LENGTH]| text.iter().all(|byte| byte.is_ascii_hexdigit() || *byte == b'-');
    let (prefix, random) = match id.split_last_chunk() {
        Some((prefix, uuid)) if is_hex_uuid(uuid) => (prefix, &uuid[..]),
        _ if id.len() == BASE64_UUID_LENGTH && id.is_ascii() => (&[][..], id),
        _ => {
            write_short(id, out);
            return;
        }
    };
    write_short(prefix, out);
    write_text(&random[..KEPT_LENGTH], out);
    out.push_str("...");
}

/// Writes the topic that a string or an id names. An id is only written if the capture does not reveal its name.
pub(crate) fn write_topic(topic: &FoundValue, names: &NameTable, out: &mut String) {
    let Some(id) = topic.uuid() else {
        write_short(topic.text().unwrap_or_default(), out);
        return;
    };
    match names.topic_text(id) {
        Some(name) => write_short(&name, out),
        None => write_topic_id(id, out),
    }
}

/// Writes a topic id in Kafka's text form. For the reserved id of the metadata topic, writes the name of that topic.
fn write_topic_id(id: [u8; 16], out: &mut String) {
    if id == METADATA_TOPIC_ID {
        out.push_str(METADATA_TOPIC);
    } else {
        out.push_str(&kafka_uuid(id));
    }
}

/// Writes `, subscribes to orders, payments and 3 more topics` for an array of names, unless it is empty.
pub(crate) fn write_subscribed_topics(topics: Array<&[u8]>, out: &mut String) {
    const MAX_TOPICS: u64 = 3;

    let mut separator = ", subscribes to ";
    for topic in topics.clone().fields().take(MAX_TOPICS as usize) {
        out.push_str(separator);
        write_short(topic.text().unwrap_or_default(), out);
        separator = ", ";
    }
    write_other_names(topics, MAX_TOPICS, out);
}

/// Writes the offset after a partition: ` at 17`. Writes nothing if it is missing.
pub(crate) fn write_at(offset: Option<i64>, out: &mut String) {
    if let Some(offset) = offset {
        out.push_str(" at ");
        text::write_number(offset, out);
    }
}

/// Writes `, 1234 bytes`.
pub(crate) fn write_bytes(bytes: u64, out: &mut String) {
    out.push_str(", ");
    write_count(bytes, "byte", "bytes", out);
}

/// Writes a labeled number: `, broker 3`. Writes nothing if it is missing or negative, which means "none" in Kafka.
pub(crate) fn write_number(label: &str, number: Option<impl Into<i64>>, out: &mut String) {
    if let Some(number @ 0..) = number.map(Into::<i64>::into) {
        out.extend([", ", label, " "]);
        text::write_number(number, out);
    }
}

/// Writes `, leader 1 in epoch 7` or `, no leader in epoch 7`. Writes nothing if `leader` is `None`.
pub(crate) fn write_leader(leader: Option<i32>, epoch: Option<i32>, out: &mut String) {
    match leader {
        Some(0..) => write_number("leader", leader, out),
        Some(_) => out.push_str(", no leader"),
        None => return,
    }
    if let Some(epoch @ 0..) = epoch {
        out.push_str(" in epoch ");
        text::write_number(epoch, out);
    }
}

/// Writes a count with its noun: `1 voter`, `3 voters`.
pub(crate) fn write_count(count: u64, singular: &str, plural: &str, out: &mut String) {
    text::write_number(count, out);
    out.extend([" ", if count == 1 { singular } else { plural }]);
}

/// Writes ` and 4 more topics`, unless there is only one. `total` includes the first one. The nouns may be empty.
pub(crate) fn write_and_more(total: u64, singular: &str, plural: &str, out: &mut String) {
    if total <= 1 {
        return;
    }
    let others = total - 1;
    out.push_str(" and ");
    text::write_number(others, out);
    out.push_str(" more");

    let noun = if others == 1 { singular } else { plural };
    if !noun.is_empty() {
        out.extend([" ", noun]);
    }
}

/// Like [`write_and_more`], but names the only other one if that is no longer: ` and payments`. `write_other` may write nothing.
pub(crate) fn write_and_others(
    total: u64,
    [singular, plural]: [&str; 2],
    out: &mut String,
    write_other: impl FnOnce(&mut String),
) {
    let start = out.len();
    if total == 2 {
        out.push_str(" and ");
        let name_start = out.len();
        write_other(out);
        if (1..="1 more ".len() + singular.len()).contains(&(out.len() - name_start)) {
            return;
        }
        out.truncate(start);
    }
    write_and_more(total, singular, plural, out);
    // The nouns may be titles of fields.
    out[start..].make_ascii_lowercase();
}

/// The nouns for [`write_and_others`].
pub(crate) const TOPICS: [&str; 2] = ["topic", "topics"];

/// Writes the names after the first `shown` ones of an array of topics.
pub(crate) fn write_other_names(topics: Array<&[u8]>, shown: u64, out: &mut String) {
    let with_last_shown = (array_length(topics.clone()) + 1).saturating_sub(shown);
    write_and_others(with_last_shown, TOPICS, out, |out| {
        if let Some(name) = topics.fields().nth(shown as usize).and_then(|found| found.text()) {
            write_short(name, out);
        }
    });
}

/// Writes up to ten numbers: `1, 2, 3`. Three dots stand for the rest.
pub(crate) fn write_list(numbers: impl Iterator<Item = i32>, out: &mut String) {
    for (index, number) in numbers.enumerate() {
        if index > 0 {
            out.push_str(", ");
        }
        if index == MAX_LIST_LENGTH {
            out.push_str("...");
            return;
        }
        text::write_number(number, out);
    }
}

/// Writes a label such as `, validate only` if the flag is true.
pub(crate) fn write_flag(flag: Option<bool>, label: &str, out: &mut String) {
    if flag == Some(true) {
        out.extend([", ", label]);
    }
}

/// The declared number of elements in an array. Returns 0 if it is null or missing.
pub(crate) fn array_length<T>(array: Array<T>) -> u64 {
    array.declared_len().map_or(0, u64::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_the_metadata_topic_reads_as_its_name() {
        let mut id = [0; 16];
        id[15] = 1;
        let mut out = String::new();
        write_topic_id(id, &mut out);
        assert_eq!(out, "__cluster_metadata");
        id[15] = 2;
        write_topic_id(id, &mut out);
        assert_eq!(out, "__cluster_metadataAAAAAAAAAAAAAAAAAAAAAg");
    }

    #[test]
    fn a_member_id_keeps_the_client_id_and_the_start_of_its_random_part() {
        let written = |id: &str| {
            let mut out = String::new();
            write_member_id(id.as_bytes(), &mut out);
            out
        };
        assert_eq!(written("ann-b718adec-7e6b-4187-bc34-7afa0bc922a7"), "ann-b718adec...");
        assert_eq!(written("X7+tHqubQF+KsmJZot0Sag"), "X7+tHqub...");
        assert_eq!(written("worker-2"), "worker-2");
    }

    #[test]
    fn long_texts_are_cut_between_characters() {
        let mut out = String::new();
        write_short("é".repeat(60).as_bytes(), &mut out);
        assert_eq!(out, "é".repeat(40) + "...");
        out.clear();
        write_short(&[0x80; 100], &mut out);
        assert!(out.ends_with("..."));
    }
}
