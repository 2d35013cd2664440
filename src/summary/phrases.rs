//! Common phrases of the summaries.

use crate::bytes::tape::StructView;
use crate::bytes::text::{write_number, write_text};

/// The topic of the metadata log.
pub(crate) const METADATA_TOPIC: &str = "__cluster_metadata";
/// Its reserved id (Kafka's `Uuid.METADATA_TOPIC_ID`).
pub(crate) const METADATA_TOPIC_ID: [u8; 16] = 1u128.to_be_bytes();

/// The maximum length of a text in a summary, in bytes.
const SHORT: usize = 80;

/// Writes a text. If it is too long, the end is replaced by three dots.
pub(crate) fn write_short(text: &[u8], out: &mut String) {
    if text.len() <= SHORT {
        return write_text(text, out);
    }
    // Do not cut in the middle of a character.
    let end = (SHORT - 3..=SHORT)
        .rev()
        .find(|end| text[*end] & 0xc0 != 0x80)
        .unwrap_or(SHORT);
    write_text(&text[..end], out);
    out.push_str("...");
}

/// `, broker 3`. Writes nothing for a missing or negative number, which means "none" in Kafka.
pub(crate) fn number(word: &str, number: Option<i64>, out: &mut String) {
    if let Some(number) = number.filter(|number| *number >= 0) {
        out.extend([", ", word, " "]);
        write_number(number, out);
    }
}

/// `, leader 1 in epoch 7`, `, no leader in epoch 7`.
pub(crate) fn leader(leader: Option<i64>, epoch: Option<i64>, out: &mut String) {
    match leader {
        Some(leader) if leader >= 0 => number("leader", Some(leader), out),
        Some(_) => out.push_str(", no leader"),
        None => return,
    }
    if let Some(epoch) = epoch.filter(|epoch| *epoch >= 0) {
        out.push_str(" in epoch ");
        write_number(epoch, out);
    }
}

/// `3 voters`, `1 voter`.
pub(crate) fn count(count: u64, one: &str, many: &str, out: &mut String) {
    write_number(count, out);
    out.extend([" ", if count == 1 { one } else { many }]);
}

/// ` and 4 more topics`, where `all` includes the first one.
pub(crate) fn and_more(all: u64, one: &str, many: &str, out: &mut String) {
    if let Some(rest @ 1..) = all.checked_sub(1) {
        out.push_str(" and ");
        write_number(rest, out);
        out.push_str(" more");
        let what = if rest == 1 { one } else { many };
        if !what.is_empty() {
            out.extend([" ", what]);
        }
    }
}

/// The same for titles in plural form: ` and 4 more topics`.
pub(crate) fn and_more_titles(all: u64, one: &str, many: &str, out: &mut String) {
    let start = out.len();
    and_more(all, one, many, out);
    out[start..].make_ascii_lowercase();
}

/// `1, 2, 3`: the numbers in an array, up to ten.
pub(crate) fn numbers(view: &StructView, array: u16, out: &mut String) {
    list(view.values(array).filter_map(|found| found.int()), out);
}

/// `1, 2, 3`, up to ten numbers.
pub(crate) fn list(numbers: impl Iterator<Item = i64>, out: &mut String) {
    for (i, number) in numbers.take(11).enumerate() {
        if i > 0 {
            out.push_str(", ");
        }
        if i == 10 {
            return out.push_str("...");
        }
        write_number(number, out);
    }
}

/// `, validate only`, if the field is true.
pub(crate) fn flag(view: &StructView, ord: u16, word: &str, out: &mut String) {
    if view.boolean(ord) == Some(true) {
        out.extend([", ", word]);
    }
}

/// The length of a bytes field without its length prefix; 0 for null.
pub(crate) fn length(view: &StructView, ord: u16) -> u64 {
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
