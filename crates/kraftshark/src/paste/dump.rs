//! Joins the rows of a hex dump, and checks with their offsets that none is missing.

use super::digits::{decode_pairs, is_pairs, is_title};
use super::notation::Notation;
use super::row::{DumpRow, OD_OFFSET_WIDTH, TextColumn, is_boundary, offset_digits};

/// The maximum number of bytes that the lines `*` of a dump may stand for. Without a limit, a dump of three lines could
/// allocate any amount of memory.
const MAX_REPEATED_BYTES: usize = 4 << 20;
/// The number of digits in the octal words that `od` prints by default.
const OCTAL_WORD_WIDTH: usize = 6;

/// The lines of a text that may be a dump, each with its number.
pub(super) struct Dump<'a> {
    lines: Vec<(usize, DumpLine<'a>)>,
    /// The first line that is no part of the dump, although it has hex digits.
    first_skipped: Option<usize>,
}

enum DumpLine<'a> {
    Row(DumpRow<'a>),
    /// `*`, which repeats the row before it up to the next offset.
    Repeat,
    /// The offset after the last byte.
    End(&'a str),
}

/// What all rows of a dump have in common.
#[derive(Clone, Copy)]
struct DumpStyle {
    offset_radix: u32,
    has_text_column: bool,
    /// Whether the groups are little-endian words.
    is_swapped: bool,
    has_octal_words: bool,
}

impl<'a> Dump<'a> {
    /// Finds the lines of `text` that may belong to a dump.
    pub(super) fn tokenize(text: &'a str) -> Dump<'a> {
        let mut dump = Dump {
            lines: Vec::new(),
            first_skipped: None,
        };
        // The width of the last offset, if the line before was a row or `*`.
        let mut offset_width = None;
        for (number, line) in (1..).zip(text.lines()) {
            let line = line.trim_end();
            if line.is_empty() || ["#", "//"].iter().any(|mark| line.trim_start().starts_with(mark)) {
                continue;
            }
            let last_word = line
                .split(is_boundary)
                .rfind(|word| !word.is_empty())
                .unwrap_or_default();
            let end = offset_digits(last_word).filter(|digits| Some(digits.len()) == offset_width);
            // A number at the end of a log prefix makes the last offset look like a row.
            let row = DumpRow::parse(line).filter(|row| end.is_none() || Some(row.offset.len()) >= offset_width);
            if let Some(row) = row {
                offset_width = Some(row.offset.len());
                dump.lines.push((number, DumpLine::Row(row)));
            } else if last_word == "*" && offset_width.is_some() {
                dump.lines.push((number, DumpLine::Repeat));
            } else if let Some(end) = end.filter(|end| end.len() > 4 || line.trim_start() == last_word) {
                offset_width = None;
                dump.lines.push((number, DumpLine::End(end)));
            } else {
                offset_width = None;
                if may_have_bytes(line) {
                    dump.first_skipped.get_or_insert(number);
                }
            }
        }
        dump
    }

    fn rows(&self) -> impl Iterator<Item = &DumpRow<'a>> {
        self.lines.iter().filter_map(|(_, line)| match line {
            DumpLine::Row(row) => Some(row),
            DumpLine::Repeat | DumpLine::End(_) => None,
        })
    }

    /// Whether the text can only be a dump. In plain hex, the size prefix looks like an offset.
    pub(super) fn is_certain(&self) -> bool {
        let is_confirmed = |row: &DumpRow| match row.text {
            TextColumn::Matching | TextColumn::Swapped => {
                // A few bytes may spell the next word by chance.
                let is_round = row.offset.starts_with("00") && row.offset.ends_with('0');
                row.has_colon || is_round || row.group_count * row.group_width >= 8
            }
            TextColumn::Absent | TextColumn::LikeHex(_) => row.has_colon,
            TextColumn::Different | TextColumn::TooLong => row.has_colon && row.group_count >= 4,
        };
        if self.rows().any(is_confirmed) {
            return true;
        }
        let Some(first) = self.rows().next() else { return false };
        if first.group_width >= first.offset.len() && first.offset.len() != OD_OFFSET_WIDTH {
            return false;
        }
        let has_bytes = first.group_width == 2;
        let is_from_od = first.offset.len() == OD_OFFSET_WIDTH && first.text == TextColumn::Absent;
        if is_zero(first.offset) && (is_from_od || first.has_colon || (first.has_wide_gap && has_bytes)) {
            return self.first_skipped.is_none_or(|skipped| skipped > self.lines[0].0) || self.lines.len() > 1;
        }

        let next_offset = match self.lines.get(1) {
            Some((_, DumpLine::Repeat)) => return true,
            Some((_, DumpLine::Row(row))) if first.group_count >= 4 => row.offset,
            Some((_, DumpLine::End(offset))) if offset.len() > 4 || has_bytes => offset,
            _ => return false,
        };
        let is_full_row = first.group_count * first.group_width == 32;
        let length = first.group_count * first.group_width / 2;
        let is_continued = [16, 10, 8].into_iter().any(|radix| {
            let after_first = parse_offset(first.offset, radix).and_then(|offset| offset.checked_add(length));
            after_first.is_some() && after_first == parse_offset(next_offset, radix)
        });
        is_continued || (is_full_row && next_offset.len() == first.offset.len() && next_offset.starts_with("00"))
    }

    /// Whether a text that is not certain to be a dump starts like one.
    pub(super) fn is_possible(&self) -> bool {
        let Some(first) = self.rows().next() else { return false };
        let is_first_line = self.first_skipped.is_none_or(|skipped| skipped > self.lines[0].0);
        let has_bytes = first.group_width == 2 && first.group_count >= 4;
        is_first_line && !first.has_prefix() && has_bytes && first.offset.ends_with('0')
    }

    /// Returns the bytes, in a block for each time that the offsets begin again.
    ///
    /// # Errors
    /// If a row is damaged or missing.
    pub(super) fn read(&self, notation: Option<Notation>, notes: &mut Vec<String>) -> Result<Vec<Vec<u8>>, String> {
        let first = self
            .rows()
            .next()
            .ok_or("no line has an offset and pairs of hex digits")?;
        let mut style = self.detect_style(first, notation, notes);
        let radixes: &[u32] = match (first.offset.len(), first.group_width) {
            (OD_OFFSET_WIDTH, 4) => &[16, 8, 10],
            (OD_OFFSET_WIDTH, _) => &[8, 10, 16],
            // As octal, the offsets of a hex dump that lacks its second row would fit.
            _ => &[16, 10],
        };

        let mut furthest = (0, String::new());
        for &radix in radixes {
            style.offset_radix = radix;
            match self.join(first, style) {
                Ok(blocks) => {
                    self.add_notes(first, style, notes);
                    return Ok(blocks);
                }
                Err(error) if error.0 > furthest.0 => furthest = error,
                Err(_) => {}
            }
        }
        Err(format!("line {} {}", furthest.0, furthest.1))
    }

    fn detect_style(&self, first: &DumpRow, notation: Option<Notation>, notes: &mut Vec<String>) -> DumpStyle {
        let has_text = |text: TextColumn| self.rows().any(|row| row.text == text);
        let has_text_column = has_text(TextColumn::Matching) || has_text(TextColumn::Swapped);
        // With hex offsets, those of `od` have six digits.
        let is_from_od = !first.has_colon && matches!(first.offset.len(), 6 | OD_OFFSET_WIDTH);
        let has_octal_words = is_from_od && first.group_width == OCTAL_WORD_WIDTH;
        let is_swapped = match notation {
            Some(notation) => notation == Notation::Swapped,
            None if has_text_column => has_text(TextColumn::Swapped),
            None if is_from_od && first.group_width > 2 => {
                let note = "The groups are read as little-endian words, as hexdump and od print them. If their bytes \
                            are in order, add --notation dump";
                notes.push(note.to_owned());
                true
            }
            None => false,
        };
        DumpStyle {
            offset_radix: 16,
            has_text_column,
            is_swapped,
            has_octal_words,
        }
    }

    /// Joins the rows. An error has the number of its line.
    fn join(&self, first: &DumpRow, style: DumpStyle) -> Result<Vec<Vec<u8>>, (usize, String)> {
        let mut joiner = RowJoiner::default();
        for (number, line) in &self.lines {
            let result = match line {
                DumpLine::Row(row) if !has_same_layout(row, first) => {
                    Err("does not begin like the first row. Give only one kind of dump at a time".to_owned())
                }
                DumpLine::Row(row) => joiner.add_row(row, style),
                DumpLine::Repeat => {
                    joiner.is_repeating = true;
                    Ok(())
                }
                DumpLine::End(offset) => joiner.add_end(offset, style),
            };
            result.map_err(|error| (*number, error))?;
        }
        if let Some((number, DumpLine::Repeat)) = self.lines.last() {
            let error = "repeats a row, but no offset follows. Make the dump with hexdump -C -v";
            return Err((*number, error.to_owned()));
        }
        Ok(joiner.blocks)
    }

    /// Adds the signs that bytes may be missing, or are not those that were dumped.
    fn add_notes(&self, first: &DumpRow, style: DumpStyle, notes: &mut Vec<String>) {
        if !is_zero(first.offset) {
            notes.push(format!("The dump begins at the offset {}, not at 0", first.offset));
        }
        if let Some(number) = self.first_skipped {
            notes.push(format!(
                "Lines that are no rows of the dump are skipped, first line {number}"
            ));
        }
        for (number, line) in &self.lines {
            let DumpLine::Row(row) = line else { continue };
            let has_only_spaces = || {
                row.groups(true)
                    .all(|digits| digits.trim_start_matches("20").is_empty())
            };
            let lacks_text = row.text == TextColumn::Absent && style.has_text_column && !has_only_spaces();
            if row.text == TextColumn::Different || lacks_text {
                let length = row.groups(true).map(str::len).sum::<usize>() / 2;
                notes.push(format!(
                    "The text column of line {number} does not match its hex. The row is read as {length} bytes"
                ));
                return;
            }
        }
    }
}

/// Whether a line that is no row has a word that may be the remains of one.
fn may_have_bytes(line: &str) -> bool {
    let is_tcpdump_summary = line.contains(": Flags [") || line.contains(", link-type ") || line.contains(" packets ");
    let is_hex = |word: &str| {
        is_pairs(word) || offset_digits(word).is_some() || word.starts_with("00") || word.starts_with("0x")
    };
    !is_title(line) && !is_tcpdump_summary && line.split(is_boundary).any(is_hex)
}

fn is_zero(offset: &str) -> bool {
    offset.bytes().all(|digit| digit == b'0')
}

fn parse_offset(digits: &str, radix: u32) -> Option<usize> {
    usize::from_str_radix(digits, radix).ok()
}

/// Whether the offset of a row is written like that of the first. If it is not, it may be a group after a damaged offset.
fn has_same_layout(row: &DumpRow, first: &DumpRow) -> bool {
    let has_grown = row.offset.len() > first.offset.len() && !row.offset.starts_with('0');
    row.has_colon == first.has_colon && (row.offset.len() == first.offset.len() || has_grown)
}

/// The state while the rows of a dump are joined.
#[derive(Default)]
struct RowJoiner {
    blocks: Vec<Vec<u8>>,
    next_offset: usize,
    /// The next offset of the other side. Wireshark's *Follow TCP Stream* counts each side, and indents the server's rows.
    other_offset: usize,
    /// The number of spaces before the offset of the last row.
    indentation: usize,
    last_row: Vec<u8>,
    /// The number of bytes in a group of the last row.
    word_size: usize,
    /// Whether the last line was `*`.
    is_repeating: bool,
    /// The number of bytes that all `*` stand for.
    repeated_bytes: usize,
}

impl RowJoiner {
    fn add_row(&mut self, row: &DumpRow, style: DumpStyle) -> Result<(), String> {
        const DAMAGED: &str =
            "has something other than hex digits and their text. Copy the row again, on a line of its own";
        if row.text == TextColumn::TooLong {
            return Err(DAMAGED.to_owned());
        }
        let offset = self.repeat_up_to(row.offset, style)?;
        let indentation = row.prefix.len() - row.prefix.trim_end().len();
        // A lost row leaves a gap of whole rows, which is no change of sides.
        let may_change_sides = indentation != self.indentation || offset % 8 != self.next_offset % 8 || offset % 8 != 0;
        if offset == 0 || self.blocks.is_empty() {
            self.other_offset = self.next_offset;
            self.blocks.push(Vec::new());
        } else if offset == self.other_offset && may_change_sides {
            self.other_offset = self.next_offset;
        } else if offset != self.next_offset {
            return Err(self.gap_error(offset));
        }

        self.last_row.clear();
        for digits in row.groups(style.has_text_column) {
            let word = decode_group(digits, style).ok_or(DAMAGED)?;
            self.word_size = word.len();
            self.last_row.extend(word);
        }
        self.indentation = indentation;
        self.next_offset = offset.saturating_add(self.last_row.len());
        if let Some(block) = self.blocks.last_mut() {
            block.extend(&self.last_row);
        }
        Ok(())
    }

    fn add_end(&mut self, digits: &str, style: DumpStyle) -> Result<(), String> {
        let offset = self.repeat_up_to(digits, style)?;
        // `hexdump` and `od` fill the last word with zeros.
        let padding = self.next_offset.checked_sub(offset);
        match (padding, self.blocks.last_mut()) {
            (Some(padding), Some(block)) if padding < self.word_size && block.ends_with(&vec![0; padding]) => {
                block.truncate(block.len() - padding);
                Ok(())
            }
            _ => Err(self.gap_error(offset)),
        }
    }

    /// Returns the value of an offset. After `*`, first repeats the last row up to it.
    fn repeat_up_to(&mut self, digits: &str, style: DumpStyle) -> Result<usize, String> {
        let offset = parse_offset(digits, style.offset_radix).ok_or("has an impossible offset")?;
        if !std::mem::take(&mut self.is_repeating) {
            return Ok(offset);
        }
        let length = offset.saturating_sub(self.next_offset);
        self.repeated_bytes = self.repeated_bytes.saturating_add(length);
        if self.repeated_bytes > MAX_REPEATED_BYTES {
            return Err(format!(
                "repeats more than {} MiB with *. Make the dump with hexdump -C -v",
                MAX_REPEATED_BYTES >> 20
            ));
        }
        if length == 0 || length.checked_rem(self.last_row.len()) != Some(0) {
            return Err("has an impossible offset after *. Make the dump with hexdump -C -v".to_owned());
        }
        if let Some(block) = self.blocks.last_mut() {
            block.extend(self.last_row.repeat(length / self.last_row.len()));
        }
        self.next_offset = offset;
        Ok(offset)
    }

    fn gap_error(&self, offset: usize) -> String {
        format!(
            "has the offset {offset:#x}, but {:#x} is next. A row before it is missing or damaged. If the lines have no \
             offsets, add --notation hex",
            self.next_offset
        )
    }
}

/// The bytes of a group, in the order in which they were dumped.
fn decode_group(digits: &str, style: DumpStyle) -> Option<Vec<u8>> {
    let mut bytes = if style.has_octal_words {
        u16::from_str_radix(digits, 8).ok()?.to_be_bytes().to_vec()
    } else {
        decode_pairs(digits)?
    };
    if style.is_swapped {
        bytes.reverse();
    }
    Some(bytes)
}
