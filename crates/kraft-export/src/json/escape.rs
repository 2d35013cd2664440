//! Escapes the inside of a string.

use std::io::{self, Write};

use kraft_protocol::util::text::is_display_control;
use serde::Serialize;

/// The number of bytes that are tested together.
pub(super) const BLOCK: usize = 32;

/// The length in JSON of each byte of printable ASCII, and 0 for the other bytes.
const WIDTHS: [u8; 256] = {
    let mut widths = [0; 256];
    let mut byte = b' ';
    while is_printable(byte) {
        widths[byte as usize] = if is_plain(byte) { 1 } else { 2 };
        byte += 1;
    }
    widths
};

const fn is_printable(byte: u8) -> bool {
    byte.wrapping_sub(b' ') <= b'~' - b' '
}

/// Whether a byte is ASCII that needs no escape. Without branches, the compiler can test many bytes at once.
pub(super) const fn is_plain(byte: u8) -> bool {
    is_printable(byte) & (byte != b'"') & (byte != b'\\')
}

/// Whether a text is at most a block of ASCII that needs no escape, as most names are.
#[inline]
pub(super) fn is_short_and_plain(text: &str) -> bool {
    text.len() <= BLOCK && text.bytes().all(|byte| WIDTHS[usize::from(byte)] == 1)
}

/// Appends the start of a text that is not empty, and returns the rest. One call appends at most 256 bytes.
#[inline]
pub(super) fn escape_start<'t>(text: &'t str, out: &mut Vec<u8>) -> &'t str {
    let bytes = text.as_bytes();
    if !is_printable(bytes[0]) {
        let mut characters = text.chars();
        escape_character(characters.next().unwrap_or_default(), out);
        return characters.as_str();
    }
    match bytes.first_chunk::<BLOCK>() {
        Some(block) if block.iter().fold(true, |all, byte| all & is_plain(*byte)) => {
            out.extend_from_slice(block);
            &text[BLOCK..]
        }
        _ => &text[escape_printable(bytes, out)..],
    }
}

/// Appends some printable ASCII from the start of `bytes`, and returns its length.
///
/// A quote takes no branch: each byte is put among backslashes, and a quote leaves one of them before it.
#[inline]
fn escape_printable(bytes: &[u8], out: &mut Vec<u8>) -> usize {
    /// A `u8` can index that many bytes without a check.
    const ROOM: usize = 256;

    let start = out.len();
    out.extend_from_slice(&[b'\\'; ROOM]);
    let room = &mut out[start..][..ROOM];
    let mut end = 0_u8;
    let mut count = 0;
    for &byte in &bytes[..bytes.len().min(ROOM / 2 - 1)] {
        let width = WIDTHS[usize::from(byte)];
        if width == 0 {
            break;
        }
        end += width;
        room[usize::from(end.wrapping_sub(1))] = byte;
        count += 1;
    }
    out.truncate(start + usize::from(end));
    count
}

/// Appends a character other than a quote or a backslash.
fn escape_character(character: char, out: &mut Vec<u8>) {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";

    match character {
        '\u{8}' => out.extend_from_slice(br"\b"),
        '\t' => out.extend_from_slice(br"\t"),
        '\n' => out.extend_from_slice(br"\n"),
        '\u{c}' => out.extend_from_slice(br"\f"),
        '\r' => out.extend_from_slice(br"\r"),
        _ if is_display_control(character) => {
            for unit in character.encode_utf16(&mut [0; 2]) {
                out.extend_from_slice(br"\u");
                out.extend([12, 8, 4, 0].map(|shift| DIGITS[usize::from(*unit >> shift & 0xf)]));
            }
        }
        _ => out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
    }
}

/// Writes a value in indented lines, with the same characters escaped.
///
/// # Errors
/// If `out` fails.
pub(crate) fn write_pretty(value: &impl Serialize, out: &mut impl Write) -> io::Result<()> {
    let mut escaped = Vec::new();
    for line in serde_json::to_string_pretty(value)?.lines() {
        escaped.clear();
        let mut copied = 0;
        // These characters can only be inside of strings.
        for (at, control) in line
            .char_indices()
            .filter(|(_, character)| is_display_control(*character))
        {
            escaped.extend_from_slice(&line.as_bytes()[copied..at]);
            escape_character(control, &mut escaped);
            copied = at + control.len_utf8();
        }
        escaped.extend_from_slice(&line.as_bytes()[copied..]);
        escaped.push(b'\n');
        out.write_all(&escaped)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn escaped(mut text: &str) -> Vec<u8> {
        let mut out = vec![b'"'];
        while !text.is_empty() {
            text = escape_start(text, &mut out);
        }
        out.extend(b"\"\n");
        out
    }

    fn pretty(value: &impl Serialize) -> Vec<u8> {
        let mut text = Vec::new();
        write_pretty(value, &mut text).expect("a vector can be written");
        text
    }

    #[test]
    fn pretty_json_keeps_its_line_breaks() {
        assert_eq!(pretty(&["a\n\u{9b}"]), b"[\n  \"a\\n\\u009b\"\n]\n");
    }

    #[test]
    fn each_character_is_written_as_by_serde_json() {
        let text = String::from_iter('\0'..=char::MAX);
        assert!(escaped(&text) == pretty(&text));
    }

    #[test]
    fn the_place_of_a_character_in_a_block_does_not_matter() {
        for character in ['\0', '\n', ' ', '"', '\\', '~', '\u{7f}', '\u{9b}', 'é', '\u{e0001}'] {
            for filler in ["a", "\""] {
                for place in 0..260 {
                    let text = format!(
                        "{}{character}{}",
                        filler.repeat(place),
                        filler.repeat(place % 3 * BLOCK)
                    );
                    assert_eq!(escaped(&text), pretty(&text));
                }
            }
        }
    }
}
