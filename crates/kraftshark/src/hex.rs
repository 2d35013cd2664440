//! Parses hex as people paste it: plain digits, literals from source code, and dumps with offsets and a column of text.
//!
//! An error gives the line, but does not quote it: it may contain a password.

use crate::printed;

/// The maximum size of an input in bytes. The dump of Kafka's largest request by `xxd` fits.
pub(crate) const MAX_INPUT_BYTES: usize = 512 << 20;

/// The maximum number of bytes that the lines `*` of a dump may stand for. Without a limit, a dump of three lines could
/// allocate any amount of memory.
const MAX_REPEATED_BYTES: usize = 4 << 20;

const FORMATS: &str = "Give pairs of hex digits, the output of xxd, hexdump -C, tcpdump -X or Wireshark, or bytes as Python, Java, Go or Node print them";
/// The beginnings of the lines that `tshark -z follow` prints around the data, and `xxd -i` after it.
const TITLES: [&str; 5] = ["=====", "Follow: ", "Filter: ", "Node ", "unsigned int "];

/// Returns the bytes in `text`. A dump gives a block each time that its offsets begin again.
///
/// # Errors
/// If the text is not hex, or lines of a dump are missing. The error has the line and the remedy.
pub(crate) fn parse(text: &str) -> Result<Vec<Vec<u8>>, String> {
    if let Some(bytes) = printed::parse(text) {
        return Ok(vec![bytes?]);
    }
    // Whatever its options are, tcpdump prints a summary before the rows of each packet.
    let is_from_tcpdump = text.lines().any(is_tcpdump_row);
    let lines = (1..)
        .zip(text.lines())
        .filter(|(_, line)| !is_from_tcpdump || is_tcpdump_row(line));
    let mut first_lines = lines.clone().map(|(_, line)| line).filter(|line| has_data(line));
    let is_dump = first_lines
        .next()
        .is_some_and(|first| starts_dump(first, first_lines.next()));

    let mut dump = Dump::default();
    let mut plain = PlainHex::default();
    for (number, line) in lines {
        if !has_data(line) && !plain.is_in_comment {
            continue;
        }
        let result = if is_dump {
            dump.add_line(line)
        } else {
            plain.add_line(line)
        };
        result.map_err(|error| format!("line {number} {error}"))?;
    }
    if plain.is_in_comment {
        return Err("the last /* has no */".to_owned());
    }
    Ok(if is_dump { dump.blocks } else { vec![plain.bytes] })
}

fn has_data(line: &str) -> bool {
    let line = line.trim();
    let is_comment = line.starts_with('#') || line.starts_with("//");
    !line.is_empty() && !is_comment && !TITLES.iter().any(|title| line.starts_with(title))
}

/// Whether a line starts with an offset such as `0x0010:`, as those of `tcpdump -x` and `-X` do.
fn is_tcpdump_row(line: &str) -> bool {
    let first_word = line.split_whitespace().next().unwrap_or_default();
    first_word.len() >= "0x0000:".len() && first_word.starts_with("0x") && first_word.ends_with(':')
}

/// The state while lines without offsets are read.
#[derive(Default)]
struct PlainHex {
    bytes: Vec<u8>,
    /// Whether a `/*` has not been closed yet.
    is_in_comment: bool,
}

impl PlainHex {
    /// Appends the bytes of a line, without its comments.
    fn add_line(&mut self, line: &str) -> Result<(), String> {
        let mut rest = line;
        loop {
            if self.is_in_comment {
                let Some((_, after)) = rest.split_once("*/") else {
                    return Ok(());
                };
                rest = after;
            }
            let (code, comment) = rest.split_at(rest.find(['#', '/']).unwrap_or(rest.len()));
            add_literals(code, &mut self.bytes)?;
            self.is_in_comment = comment.starts_with("/*");
            if self.is_in_comment {
                rest = &comment["/*".len()..];
            } else if comment.starts_with('/') && !comment.starts_with("//") {
                return Err(format!("has the character '/'. {FORMATS}"));
            } else {
                return Ok(());
            }
        }
    }
}

/// Appends bytes in one of these forms: `0a1b 2c`, `0a:1b`, `{0x0a, 0x1b}` or `"\x0a\x1b"`.
fn add_literals(code: &str, bytes: &mut Vec<u8>) -> Result<(), String> {
    let mut line = code;
    line = line.split_once("= {").map_or(line, |(_declaration, values)| values);
    line = line.trim_start();
    line = line.strip_prefix("b'").or(line.strip_prefix("b\"")).unwrap_or(line);

    let is_separator = |c: char| c.is_whitespace() || ",:;-[]{}\"'\\".contains(c);
    for word in line.split(is_separator) {
        if let Some(escaped) = word.strip_prefix('x') {
            if escaped.len() != 2 {
                return Err(format!("mixes \\x with other characters. {FORMATS}"));
            }
            add_digits(escaped, bytes)?;
            continue;
        }
        match word.strip_prefix("0x").or(word.strip_prefix("0X")) {
            Some(digit) if digit.len() == 1 => add_digits(&format!("0{digit}"), bytes)?,
            digits => add_digits(digits.unwrap_or(word), bytes)?,
        }
    }
    Ok(())
}

fn add_digits(digits: &str, bytes: &mut Vec<u8>) -> Result<(), String> {
    if let Some(other) = digits.chars().find(|c| !c.is_ascii_hexdigit()) {
        return Err(format!("has the character {other:?}. {FORMATS}"));
    }
    let decoded = data_encoding::HEXLOWER_PERMISSIVE.decode(digits.as_bytes());
    bytes.extend(decoded.map_err(|_| format!("has a group with an odd number of digits. {FORMATS}"))?);
    Ok(())
}

/// A line of a dump.
struct DumpRow {
    offset: usize,
    bytes: Vec<u8>,
}

/// Parses an offset and the bytes after it. The ASCII column of a dump can look like hex, so only the wider gap before
/// that column shows where the bytes end.
fn parse_row(line: &str) -> Option<DumpRow> {
    let line = line.trim();
    let (offset, mut rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let has_colon = offset.ends_with(':');
    let digits = offset.trim_end_matches(':').trim_start_matches("0x");
    if digits.len() < 4 {
        return None;
    }
    let offset = usize::from_str_radix(digits, 16).ok()?;

    let mut bytes = Vec::new();
    rest = rest.trim_start();
    while !rest.is_empty() {
        let (group, after) = rest.split_at(rest.find(char::is_whitespace).unwrap_or(rest.len()));
        if add_digits(group, &mut bytes).is_err() {
            // A web page or a chat may have shrunk the gap before the text.
            let is_text = group.starts_with('|') || bytes.len() == 16;
            return if is_text { Some(DumpRow { offset, bytes }) } else { None };
        }
        rest = after.trim_start();
        let gap = after.chars().take_while(|c| c.is_whitespace()).count();
        let is_middle = gap == 2 && bytes.len() == 8 && !has_colon;
        if gap > 1 && !is_middle {
            break;
        }
    }
    Some(DumpRow { offset, bytes })
}

/// Whether the first two lines are those of a dump. In plain hex, the size prefix looks like an offset.
fn starts_dump(first: &str, second: Option<&str>) -> bool {
    let (offset, rest) = first.trim().split_once(char::is_whitespace).unwrap_or_default();
    if offset.len() > 4 && offset.ends_with(':') {
        return true;
    }
    let Some(row) = parse_row(first) else { return false };
    if rest.split_whitespace().next().is_none_or(|group| group.len() != 2) {
        return false;
    }
    let next_offset = row.offset.saturating_add(row.bytes.len());
    let is_continued = second
        .and_then(parse_row)
        .is_some_and(|next| next.offset == next_offset);
    let has_wide_gap = rest.starts_with(char::is_whitespace);
    let is_plain = PlainHex::default().add_line(first).is_ok();
    is_continued || second == Some("*") || (has_wide_gap && (row.offset == 0 || !is_plain))
}

/// The state while the lines of a dump are read.
#[derive(Default)]
struct Dump {
    blocks: Vec<Vec<u8>>,
    /// The offset that is expected in the next unindented line, and in the next indented line. Wireshark's *Follow TCP
    /// Stream* indents the lines of the server.
    next_offsets: [usize; 2],
    last_row: Vec<u8>,
    /// Whether the last line was `*`, which repeats the row before it up to the next offset.
    is_repeating: bool,
    /// The number of bytes that all `*` stand for.
    repeated_bytes: usize,
}

impl Dump {
    fn add_line(&mut self, line: &str) -> Result<(), String> {
        if line.trim() == "*" {
            self.is_repeating = true;
            return Ok(());
        }
        let Some(row) = parse_row(line) else {
            return Err("is not an offset and pairs of hex digits. Give only the lines of the dump".to_owned());
        };
        let side = usize::from(line.starts_with(char::is_whitespace));
        let expected = self.next_offsets[side];
        if std::mem::take(&mut self.is_repeating) {
            self.repeat_last_row(row.offset.saturating_sub(expected))?;
        } else if row.offset == 0 || self.blocks.is_empty() {
            self.blocks.push(Vec::new());
        } else if !self.next_offsets.contains(&row.offset) {
            return Err(format!(
                "has the offset {:#x}, but {expected:#x} is next. Copy the whole dump again, with its spaces",
                row.offset
            ));
        }
        self.next_offsets[side] = row.offset.saturating_add(row.bytes.len());
        if let Some(block) = self.blocks.last_mut() {
            block.extend(&row.bytes);
        }
        self.last_row = row.bytes;
        Ok(())
    }

    fn repeat_last_row(&mut self, length: usize) -> Result<(), String> {
        self.repeated_bytes = self.repeated_bytes.saturating_add(length);
        if self.repeated_bytes > MAX_REPEATED_BYTES {
            return Err(format!(
                "repeats more than {} MiB with *. Make the dump with hexdump -C -v",
                MAX_REPEATED_BYTES >> 20
            ));
        }
        if length.checked_rem(self.last_row.len()) != Some(0) {
            return Err("has an impossible offset after *. Make the dump with hexdump -C -v".to_owned());
        }
        if let Some(block) = self.blocks.last_mut() {
            block.extend(self.last_row.repeat(length / self.last_row.len()));
        }
        Ok(())
    }
}
