//! Formats text from the wire, numbers and UUIDs for display.

use std::borrow::Cow;
use std::fmt::{self, Display};
use std::ops::Deref;

/// The byte with which an extract overwrites all others. Zeros would be a valid size prefix, and control characters in a name.
pub const FILLER: u8 = b'*';

/// A server's message, in which each part that an extract has overwritten says so. That is a long number, or all of it.
pub(crate) fn without_filler(message: &[u8]) -> Cow<'_, [u8]> {
    const MIN_LENGTH: usize = 6;

    let runs = || message.chunk_by(|one, other| (*one == FILLER) == (*other == FILLER));
    let is_overwritten = |run: &[u8]| run[0] == FILLER && run.len() >= MIN_LENGTH;
    if !message.contains(&FILLER) || !runs().any(is_overwritten) {
        return Cow::Borrowed(message);
    }
    let pieces = runs().map(|run| if is_overwritten(run) { b"(overwritten)" } else { run });
    Cow::Owned(pieces.flatten().copied().collect())
}

/// Compares two byte strings in a const context, where `==` is not available.
pub(crate) const fn bytes_equal(a: &[u8], b: &[u8]) -> bool {
    if a.len() != b.len() {
        return false;
    }
    let mut i = 0;
    while i < a.len() {
        if a[i] != b[i] {
            return false;
        }
        i += 1;
    }
    true
}

/// Appends text from the wire in a form that is safe to display. Control characters become their visible pictures
/// (U+2400 and following), because a terminal would execute them. Invalid UTF-8, and characters that break a line or
/// change its direction, become U+FFFD.
pub fn write_text(bytes: &[u8], out: &mut String) {
    match std::str::from_utf8(bytes) {
        Ok(text) if is_printable_ascii(text) => out.push_str(text),
        _ => write_escaped_text(bytes, out),
    }
}

/// Whether [`write_text`] leaves a text as it is.
pub fn is_safe_to_print(text: &str) -> bool {
    is_printable_ascii(text) || !text.contains(is_display_control)
}

/// Whether a character controls how text is shown, or is invisible.
pub fn is_display_control(c: char) -> bool {
    escape_char(c) != c
}

/// Whether each byte of a text is a character that takes one column.
pub fn is_printable_ascii(text: &str) -> bool {
    // Unlike `all`, a fold has no branch, so the compiler tests many bytes at once.
    text.bytes()
        .fold(true, |printable, byte| printable & (b' '..=b'~').contains(&byte))
}

/// Whether bytes can be a name in a request header, which is read before it is known whether the request is damaged.
///
/// With a wrong length, the name extends into the body, which may be secret. It then has a NUL before any secret: the end
/// of the header, or the high byte of a length. Other control characters are valid, and so is the terminator of a C string.
pub fn is_plausible_name(bytes: &[u8]) -> bool {
    !bytes.strip_suffix(b"\0").unwrap_or(bytes).contains(&0)
}

/// Returns at most `max_len` bytes from the start of `text`, without cutting a UTF-8 character.
pub fn truncate_utf8(text: &[u8], max_len: usize) -> &[u8] {
    let is_continuation_byte = |byte: &u8| byte & 0xc0 == 0x80;
    let mut end = max_len.min(text.len());
    while end > 0 && text.get(end).is_some_and(is_continuation_byte) {
        end -= 1;
    }
    &text[..end]
}

fn write_escaped_text(bytes: &[u8], out: &mut String) {
    for chunk in bytes.utf8_chunks() {
        out.extend(chunk.valid().chars().map(escape_char));
        if !chunk.invalid().is_empty() {
            out.push(char::REPLACEMENT_CHARACTER);
        }
    }
}

/// Appends an integer in decimal, without the overhead of `write!`.
pub fn write_number(number: impl itoa::Integer, out: &mut String) {
    out.push_str(itoa::Buffer::new().format(number));
}

/// The visible replacement of a character that controls how text is shown; other characters are unchanged.
fn escape_char(c: char) -> char {
    match c {
        '\0'..='\x1f' => char::from_u32(0x2400 + u32::from(c)).unwrap_or(char::REPLACEMENT_CHARACTER),
        '\x7f' => '\u{2421}',
        // The second set of control characters, and the separators of lines and paragraphs.
        '\u{80}'..='\u{9f}' | '\u{2028}' | '\u{2029}' => char::REPLACEMENT_CHARACTER,
        // Marks, overrides and isolates for the direction of text.
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{206f}' => {
            char::REPLACEMENT_CHARACTER
        }
        // Invisible, so that two names would look the same. The joiners U+200C and U+200D stay: languages and emojis
        // need them.
        '\u{200b}' | '\u{2060}'..='\u{2064}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}' => {
            char::REPLACEMENT_CHARACTER
        }
        c => c,
    }
}

/// Kafka's text form of a UUID, as in logs and `meta.properties`: 22 characters of URL-safe base64 without padding
/// (Kafka's `Uuid.toString`).
pub fn kafka_uuid(bytes: [u8; 16]) -> AsciiText<22> {
    let mut text = [0; 22];
    data_encoding::BASE64URL_NOPAD.encode_mut(&bytes, &mut text);
    AsciiText(text)
}

/// The RFC 4122 text form of a UUID: 36 characters.
pub fn rfc4122(bytes: [u8; 16]) -> AsciiText<36> {
    let mut text = [0; 36];
    uuid::Uuid::from_bytes(bytes).hyphenated().encode_lower(&mut text);
    AsciiText(text)
}

/// ASCII text of a fixed length, which needs no allocation.
#[derive(Clone, Copy, Debug)]
pub struct AsciiText<const LENGTH: usize>([u8; LENGTH]);

impl<const LENGTH: usize> Deref for AsciiText<LENGTH> {
    type Target = str;

    fn deref(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default()
    }
}

impl<const LENGTH: usize> Display for AsciiText<LENGTH> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self)
    }
}

/// The bytes as a string. Returns `None` unless they are printable UTF-8.
pub fn as_printable_text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| is_printable(text))
}

/// Whether a text has no control characters but line breaks and tabs.
pub(crate) fn is_printable(text: &str) -> bool {
    text.chars().all(|c| !c.is_control() || matches!(c, '\n' | '\r' | '\t'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_control_a_terminal() {
        let mut out = String::new();
        write_text(b"a\x1b[31m\n\xff\xc2\x9b\x7f\xc3\xa9", &mut out);
        assert_eq!(out, "a\u{241b}[31m\u{240a}\u{fffd}\u{fffd}\u{2421}\u{e9}");
    }

    #[test]
    fn text_cannot_break_or_reverse_a_line() {
        let mut out = String::new();
        write_text("a\u{2028}b\u{202e}c\u{2067}d\u{61c} grün 注文 سلام".as_bytes(), &mut out);
        assert_eq!(out, "a\u{fffd}b\u{fffd}c\u{fffd}d\u{fffd} grün 注文 سلام");
        assert!(is_safe_to_print(&out) && !is_safe_to_print("a\u{2029}"));
    }

    #[test]
    fn long_texts_are_cut_between_characters() {
        assert_eq!(truncate_utf8(b"alice", 64), b"alice");
        assert_eq!(truncate_utf8("grün".as_bytes(), 3), b"gr");
        assert_eq!(truncate_utf8("grün".as_bytes(), 4), "grü".as_bytes());
        assert_eq!(truncate_utf8(b"", 3), b"");
        assert_eq!(truncate_utf8(&[0x80; 9], 4), b"");
    }

    #[test]
    fn writes_uuids_as_kafka_and_as_rfc_4122_do() {
        let mut one = [0; 16];
        one[15] = 1;
        assert_eq!(&*kafka_uuid(one), "AAAAAAAAAAAAAAAAAAAAAQ");
        assert_eq!(&*rfc4122(one), "00000000-0000-0000-0000-000000000001");
    }
}
