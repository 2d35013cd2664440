//! Splits one line of a hex dump into a prefix, an offset, groups of digits and a text column.
//!
//! The text column can look like hex, and pasting changes the widths of gaps. So the groups end where the rest of the line
//! spells their bytes. Gaps only decide if there is no such place.

use super::digits::{decode_pairs, is_pairs, is_title, strip_0x};

/// The most groups in a row: that is the limit of `xxd -c`. With [`MAX_OFFSET_CANDIDATES`], it bounds the work for a line.
const MAX_GROUPS: usize = 256;
/// The number of words in a line that are tried as its offset. Those before the real one are numbers in a log prefix.
const MAX_OFFSET_CANDIDATES: usize = 6;
/// The number of digits in the offsets of `od`, which are octal, and of `hexdump` without `-C`, which are hex.
pub(super) const OD_OFFSET_WIDTH: usize = 7;
/// The marks that tools put before and after the text column.
const TEXT_DELIMITERS: [(&str, &str); 6] = [("", ""), ("|", "|"), (">", "<"), ("[", "]"), ("|", ""), (";", "")];

/// A line of a dump.
pub(super) struct DumpRow<'a> {
    /// The text before the offset, such as indentation or the prefix of a log.
    pub prefix: &'a str,
    /// The digits of the offset, whose radix only the other rows can tell.
    pub offset: &'a str,
    pub has_colon: bool,
    /// Whether more than one space follows the offset.
    pub has_wide_gap: bool,
    /// The groups and the text column.
    content: &'a str,
    /// The number of groups before the text column.
    pub group_count: usize,
    /// The number of digits in the first group.
    pub group_width: usize,
    pub text: TextColumn,
}

/// What follows the groups of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TextColumn {
    Absent,
    /// The last groups spell the others, and have no wider gap before them. `group_count` includes them, and this number
    /// does not.
    LikeHex(usize),
    /// Text that spells the bytes.
    Matching,
    /// Text that only spells the bytes if each group is reversed.
    Swapped,
    /// Text that does not spell the bytes, but is short enough to be their column.
    Different,
    /// More text than the column of the bytes could have.
    TooLong,
}

/// A group of digits in the content of a row.
struct DigitGroup<'a> {
    digits: &'a str,
    /// Everything after the group.
    rest: &'a str,
}

impl<'a> DumpRow<'a> {
    /// Finds the row in a line. Returns `None` if no word can be an offset with bytes after it.
    pub(super) fn parse(line: &'a str) -> Option<DumpRow<'a>> {
        let mut fallback = None;
        let mut candidates = 0;
        let mut rest = line;
        while !rest.is_empty() && candidates < MAX_OFFSET_CANDIDATES {
            let start = rest.trim_start_matches(is_boundary);
            let (word, after) = start.split_at(start.find(is_boundary).unwrap_or(start.len()));
            rest = after;
            let Some(row) = DumpRow::at(&line[..line.len() - start.len()], word, after) else {
                continue;
            };
            if !matches!(row.text, TextColumn::Different | TextColumn::TooLong) {
                return Some(row);
            }
            // A sentence may have two numbers in a row.
            if fallback.is_none() && (!row.has_prefix() || row.group_count >= 4) {
                fallback = Some(row);
            }
            candidates += 1;
        }
        fallback
    }

    /// The row whose offset is `word`, if that is possible.
    fn at(prefix: &'a str, word: &'a str, after: &'a str) -> Option<DumpRow<'a>> {
        let offset = offset_digits(word)?;
        let content = after.trim_start();
        let content = content.strip_prefix(['|', '-', ':']).unwrap_or(content);
        let groups = split_groups(content);
        let group_width = groups.first()?.digits.len();
        let has_colon = word.ends_with(':');
        if group_width > offset.len() && !has_colon && offset.len() != OD_OFFSET_WIDTH {
            return None;
        }
        let (group_count, text) = find_text_column(&groups);
        Some(DumpRow {
            prefix,
            offset,
            has_colon,
            has_wide_gap: gap_before(after) > 1,
            content,
            group_count,
            group_width,
            text,
        })
    }

    /// Whether there are words before the offset.
    pub(super) fn has_prefix(&self) -> bool {
        self.prefix.contains(char::is_alphanumeric)
    }

    /// The digits of each group. `has_text_column` says whether other rows of the dump have one.
    pub(super) fn groups(&self, has_text_column: bool) -> impl Iterator<Item = &'a str> + use<'a> {
        let count = match self.text {
            TextColumn::LikeHex(count) if has_text_column => count,
            _ => self.group_count,
        };
        split_groups(self.content)
            .into_iter()
            .take(count)
            .map(|group| group.digits)
    }
}

/// Reads a dump without offsets. Returns `None` unless each row has a text column that confirms its bytes.
pub(super) fn parse_rows_without_offsets(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    for line in text.lines() {
        if is_title(line) || !line.contains(char::is_alphanumeric) {
            continue;
        }
        let groups = split_groups(line);
        let ((count, TextColumn::Matching) | (_, TextColumn::LikeHex(count))) = find_text_column(&groups) else {
            return None;
        };
        for group in &groups[..count] {
            bytes.extend(decode_pairs(group.digits)?);
        }
    }
    if bytes.is_empty() { None } else { Some(bytes) }
}

/// The digits of a word such as `0010`, `0x0010:` or `[0010]`.
pub(super) fn offset_digits(word: &str) -> Option<&str> {
    let word = word.strip_suffix(':').unwrap_or(word);
    let in_brackets = word.strip_prefix('[').and_then(|word| word.strip_suffix(']'));
    let word = in_brackets.unwrap_or(word);
    let digits = strip_0x(word).unwrap_or(word);
    let is_offset = (4..=16).contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_offset { Some(digits) } else { None }
}

/// Whether a character ends a word. Tables have bars, and structured logs put the row in quotes.
pub(super) fn is_boundary(character: char) -> bool {
    character.is_whitespace() || matches!(character, '|' | '"')
}

fn gap_before(text: &str) -> usize {
    text.chars().take_while(|c| c.is_whitespace()).count()
}

/// The words at the start of `content` that may be groups: they have the same width, but the last one may be shorter.
fn split_groups(content: &str) -> Vec<DigitGroup<'_>> {
    let mut groups: Vec<DigitGroup> = Vec::new();
    let mut rest = content;
    while groups.len() < MAX_GROUPS {
        let mut start = rest.trim_start();
        // OpenSSL and others put a dash in the middle of a row.
        if groups.len() == 8 {
            start = start.strip_prefix('-').map_or(start, str::trim_start);
        }
        let ends_group = |c: char| is_boundary(c) || (c == '-' && groups.len() == 7);
        let (word, after) = start.split_at(start.find(ends_group).unwrap_or(start.len()));
        let digits = strip_0x(word).unwrap_or(word);
        let width = groups.first().map_or(digits.len(), |first| first.digits.len());
        if !is_pairs(digits) || digits.len() > width {
            break;
        }
        groups.push(DigitGroup { digits, rest: after });
        if digits.len() < width {
            break;
        }
        rest = after;
    }
    groups
}

/// Returns the number of groups before the text column, and how that column agrees with them.
fn find_text_column(groups: &[DigitGroup]) -> (usize, TextColumn) {
    let mut in_order = Vec::new();
    let mut swapped = Vec::new();
    let mut lengths = Vec::new();
    for group in groups {
        let bytes = decode_pairs(group.digits).unwrap_or_default();
        swapped.extend(bytes.iter().rev());
        in_order.extend(bytes);
        lengths.push(in_order.len());
    }
    let has_only_groups = groups
        .last()
        .is_none_or(|last| last.rest.trim_matches(is_boundary).is_empty());

    for (index, group) in groups.iter().enumerate().rev() {
        if group.rest.trim().is_empty() {
            continue;
        }
        let is_like_hex = has_only_groups && gap_before(group.rest) < 2 && !group.rest.contains('|');
        if spells(group.rest, &in_order[..lengths[index]]) {
            if is_like_hex {
                return (groups.len(), TextColumn::LikeHex(index + 1));
            }
            return (index + 1, TextColumn::Matching);
        }
        if !is_like_hex && spells(group.rest, &swapped[..lengths[index]]) {
            return (index + 1, TextColumn::Swapped);
        }
    }

    // The gap before the text is wider than all those between groups.
    let first_gap = groups.first().map_or(0, |first| gap_before(first.rest));
    let is_before_text = |group: &DigitGroup| gap_before(group.rest) > first_gap + 2 && !group.rest.trim().is_empty();
    let last = match groups.iter().position(is_before_text) {
        Some(index) => index,
        None if has_only_groups => return (groups.len(), TextColumn::Absent),
        None => groups.len() - 1,
    };
    let characters = groups[last].rest.chars().filter(|c| !is_boundary(*c)).count();
    if characters <= lengths[last] + "><".len() {
        (last + 1, TextColumn::Different)
    } else {
        (last + 1, TextColumn::TooLong)
    }
}

/// Whether `text` is the text column of `bytes`, in the style of any tool.
fn spells(text: &str, bytes: &[u8]) -> bool {
    let text = text.trim();
    // A structured log closes its quotes after the column.
    for text in [Some(text), text.strip_suffix('"')].into_iter().flatten() {
        for (open, close) in TEXT_DELIMITERS {
            let Some(column) = text.strip_prefix(open).and_then(|text| text.strip_suffix(close)) else {
                continue;
            };
            // Most tools show a space as it is, and tcpdump shows a dot.
            let without_spaces = bytes.iter().filter(|byte| **byte != b' ');
            let has_dots_for_spaces = || has_characters_of(column, bytes.iter()) && !column.trim().contains("  ");
            if has_characters_of(column, without_spaces) || has_dots_for_spaces() {
                return true;
            }
        }
    }
    false
}

/// Whether `column` has one visible character for each byte: the byte itself if it is printable, or else a placeholder.
fn has_characters_of<'a>(column: &str, bytes: impl Iterator<Item = &'a u8>) -> bool {
    let mut characters = column.chars().filter(|c| !c.is_whitespace());
    for &byte in bytes {
        let is_shown = match characters.next() {
            Some(character) if byte.is_ascii_graphic() => character == char::from(byte),
            Some(character) => character == '.' || !character.is_ascii(),
            None => false,
        };
        if !is_shown {
            return false;
        }
    }
    characters.next().is_none()
}
