//! Phrases that many summaries share.

use crate::bytes::tape::StructView;
use crate::bytes::text::{self, write_text};

/// The name of the metadata log's topic.
pub(crate) const METADATA_TOPIC: &str = "__cluster_metadata";
/// The reserved id of the metadata log's topic (Kafka's `Uuid.METADATA_TOPIC_ID`).
pub(crate) const METADATA_TOPIC_ID: [u8; 16] = 1u128.to_be_bytes();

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

/// Writes a labeled number: `, broker 3`. Writes nothing if it is missing or negative, which means "none" in Kafka.
pub(crate) fn write_number(label: &str, number: Option<i64>, out: &mut String) {
    if let Some(number @ 0..) = number {
        out.extend([", ", label, " "]);
        text::write_number(number, out);
    }
}

/// Writes `, leader 1 in epoch 7` or `, no leader in epoch 7`. Writes nothing if `leader` is `None`.
pub(crate) fn write_leader(leader: Option<i64>, epoch: Option<i64>, out: &mut String) {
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

/// Like [`write_and_more`], but the nouns are field titles, which are converted to lower case.
pub(crate) fn write_and_more_titles(total: u64, singular: &str, plural: &str, out: &mut String) {
    let start = out.len();
    write_and_more(total, singular, plural, out);
    out[start..].make_ascii_lowercase();
}

/// Writes up to ten numbers of the array with this ordinal: `1, 2, 3`.
pub(crate) fn write_numbers(view: &StructView, array: u16, out: &mut String) {
    write_list(view.values(array).filter_map(|value| value.int()), out);
}

/// Writes up to ten numbers: `1, 2, 3`. Three dots stand for the rest.
pub(crate) fn write_list(numbers: impl Iterator<Item = i64>, out: &mut String) {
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

/// Writes a label such as `, validate only` if the boolean field with this ordinal is true.
pub(crate) fn write_flag(view: &StructView, ord: u16, label: &str, out: &mut String) {
    if view.boolean(ord) == Some(true) {
        out.extend([", ", label]);
    }
}

/// The number of elements in an array field. Returns 0 if it is null or missing.
pub(crate) fn array_length(view: &StructView, ord: u16) -> u64 {
    view.count(ord).map_or(0, |(count, _)| count.into())
}

/// The length of a bytes field without its length prefix. Returns 0 if it is null or missing.
pub(crate) fn bytes_length(view: &StructView, ord: u16) -> u64 {
    view.content_length(ord).into()
}

#[cfg(test)]
mod tests {
    use super::*;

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
