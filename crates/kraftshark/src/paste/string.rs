//! Converts string literals to bytes. Languages agree on nearly all escapes, so one table serves them all.

use super::notation::Notation;

/// The error for a string that ends too early.
pub(super) const CUT_STRING: &str = "a string is cut or has a line break. Copy it again, or print the bytes as hex";
const UNKNOWN_ESCAPE: &str = "a string has an unknown escape. Copy it again, or print the bytes as hex";

/// A string literal.
#[derive(Clone, Copy)]
pub(super) struct QuotedString<'a> {
    /// The text between the quotes.
    pub content: &'a str,
    /// Whether the literal has the prefix `b` of Python and Rust.
    pub has_b_prefix: bool,
    pub has_single_quotes: bool,
}

impl<'a> QuotedString<'a> {
    /// Returns the string at the start of `text`, and the text after it. That is `None` if the closing quote is missing.
    pub(super) fn split_off(text: &'a str) -> Option<(QuotedString<'a>, Option<&'a str>)> {
        let quoted = text.strip_prefix('b').unwrap_or(text);
        let inside = quoted.strip_prefix(['"', '\''])?;
        let quote = quoted.as_bytes()[0];
        let mut end = 0;
        loop {
            match inside.as_bytes()[end..] {
                [b'\\', b'\r', b'\n', ..] => end += 3,
                [b'\\', _, ..] => end += 2,
                [byte, ..] if byte != quote && byte != b'\n' => end += 1,
                _ => break,
            }
        }
        let string = QuotedString {
            content: &inside[..end],
            has_b_prefix: quoted.len() < text.len(),
            has_single_quotes: quote == b'\'',
        };
        Some((string, inside[end..].strip_prefix(char::from(quote))))
    }

    /// The text after the backslash of each escape, up to the end of the string.
    fn escapes(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let mut rest = self.content.as_bytes();
        std::iter::from_fn(move || {
            let escape = &rest[rest.iter().position(|byte| *byte == b'\\')? + 1..];
            rest = escape.get(1..).unwrap_or_default();
            Some(escape)
        })
    }

    /// Whether the string has an escape with a number, as binary data has and a sentence has not.
    pub(super) fn is_binary(&self) -> bool {
        self.escapes()
            .any(|escape| matches!(escape, [b'0'..=b'7', ..] | [b'x' | b'u', b'0'..=b'9' | b'a'..=b'f' | b'A'..=b'F' | b'{', ..]))
    }
}

/// The choices in which languages differ.
#[derive(Clone, Copy)]
pub(super) struct StringDialect {
    /// Whether the digits after `\0` belong to the escape. In Rust, they do not.
    has_octal: bool,
    is_latin1: bool,
}

impl StringDialect {
    /// Finds the dialect of all strings of a text by their escapes, unless the `notation` names it.
    ///
    /// # Errors
    /// If the escapes fit Rust as well as C, and stand for different bytes in them.
    pub(super) fn detect(
        strings: &[QuotedString],
        notation: Option<Notation>,
        notes: &mut Vec<String>,
    ) -> Result<StringDialect, String> {
        let has_escape = |test: fn(&[u8]) -> bool| strings.iter().flat_map(QuotedString::escapes).any(test);
        let is_ambiguous = has_escape(|escape| matches!(escape, [b'0', b'0'..=b'7', ..]));
        let is_foreign_to_rust =
            has_escape(|escape| matches!(escape, [b'1'..=b'7' | b'a' | b'b' | b'e' | b'f' | b'v', ..]))
                || strings.iter().any(|string| string.has_single_quotes);
        let has_only_three_digits = !has_escape(|escape| {
            matches!(escape, [b'0' | b'x', ..]) && !matches!(escape, [b'0', b'0'..=b'7', b'0'..=b'7', ..])
        });

        let has_octal = match notation {
            Some(Notation::Rust) => false,
            Some(Notation::C | Notation::Latin1) => true,
            _ if has_escape(|escape| escape.starts_with(b"u{")) => false,
            _ if is_foreign_to_rust || (is_ambiguous && has_only_three_digits) => true,
            _ if !is_ambiguous => false,
            _ if strings.iter().all(|string| string.has_b_prefix) => {
                notes.push("A digit after \\0 is read as in Rust. If it is octal, add --notation c".to_owned());
                false
            }
            _ => {
                return Err(
                    "a digit follows \\0, which Rust reads as two bytes and C as one. Add --notation rust or \
                            --notation c"
                        .to_owned(),
                );
            }
        };

        let has_latin1 = has_escape(|escape| matches!(escape, [b'u', b'0', b'0', b'8'..=b'f', ..]))
            || strings
                .iter()
                .any(|string| string.content.contains(|c| ('\u{80}'..='\u{ff}').contains(&c)));
        if has_latin1 && notation.is_none() {
            notes.push(
                "Characters beyond ASCII are read as UTF-8. If each is one byte, add --notation latin1".to_owned(),
            );
        }
        Ok(StringDialect {
            has_octal,
            is_latin1: notation == Some(Notation::Latin1),
        })
    }

    /// Appends the bytes of a string.
    ///
    /// # Errors
    /// If an escape is unknown, or a character shows that the string is not as it was printed.
    pub(super) fn unescape(self, string: QuotedString, bytes: &mut Vec<u8>) -> Result<(), String> {
        let mut characters = string.content.chars();
        while let Some(character) = characters.next() {
            if character == '\\' {
                characters = self.add_escape(characters.as_str(), bytes)?.chars();
            } else if character.is_ascii_control() {
                return Err(CUT_STRING.to_owned());
            } else if string.has_b_prefix && !character.is_ascii() {
                return Err("a byte string has a character beyond ASCII. Copy it again as plain text".to_owned());
            } else {
                self.add_character(character, bytes)?;
            }
        }
        Ok(())
    }

    fn add_character(self, character: char, bytes: &mut Vec<u8>) -> Result<(), String> {
        if character == char::REPLACEMENT_CHARACTER {
            return Err("a string has lost bytes that were not UTF-8. Print the bytes as hex".to_owned());
        }
        if self.is_latin1 {
            bytes.push(u8::try_from(character).map_err(|_| "a string is not Latin-1. Leave out --notation")?);
        } else {
            bytes.extend(character.encode_utf8(&mut [0; 4]).as_bytes());
        }
        Ok(())
    }

    /// Appends the escape at the start of `text`, which follows a backslash. Returns the text after it.
    fn add_escape<'a>(self, text: &'a str, bytes: &mut Vec<u8>) -> Result<&'a str, String> {
        let mut characters = text.chars();
        let letter = characters.next().ok_or(CUT_STRING)?;
        let after = characters.as_str();
        let (number, rest) = match letter {
            '0'..='7' if self.has_octal => split_number(text, 8, 1, 3)?,
            '0' => (0, after),
            // C would take more digits, but no program prints a byte like that.
            'x' => split_number(after, 16, 1, 2)?,
            'u' | 'U' => {
                let (code, rest) = split_code_point(letter, after)?;
                self.add_character(char::from_u32(code).ok_or(UNKNOWN_ESCAPE)?, bytes)?;
                return Ok(rest);
            }
            // The string goes on in the next line, whose indentation only Rust skips.
            '\r' | '\n' if self.has_octal => return Ok(after.strip_prefix('\n').unwrap_or(after)),
            '\r' | '\n' => return Ok(after.trim_start()),
            'a' => (0x07, after),
            'b' => (0x08, after),
            't' => (0x09, after),
            'n' => (0x0a, after),
            'v' => (0x0b, after),
            'f' => (0x0c, after),
            'r' => (0x0d, after),
            'e' => (0x1b, after),
            's' => (0x20, after),
            'd' => (0x7f, after),
            '\\' | '\'' | '"' | '?' | '#' | '/' | '$' => (u32::from(letter), after),
            _ => return Err(UNKNOWN_ESCAPE.to_owned()),
        };
        bytes.push(u8::try_from(number).map_err(|_| UNKNOWN_ESCAPE)?);
        Ok(rest)
    }
}

/// Reads what follows the `letter` in `\u00e9`, `\u{e9}` or `\U000000e9`.
fn split_code_point(letter: char, text: &str) -> Result<(u32, &str), &'static str> {
    let Some(in_braces) = text.strip_prefix('{') else {
        let digits = if letter == 'u' { 4 } else { 8 };
        return split_number(text, 16, digits, digits);
    };
    let (code, rest) = split_number(in_braces, 16, 1, 6)?;
    Ok((code, rest.strip_prefix('}').ok_or(UNKNOWN_ESCAPE)?))
}

/// Reads a number of `min` to `max` digits, and returns it with the text after it.
fn split_number(text: &str, radix: u32, min: usize, max: usize) -> Result<(u32, &str), &'static str> {
    let length = text.chars().take(max).take_while(|c| c.is_digit(radix)).count();
    match u32::from_str_radix(&text[..length], radix) {
        Ok(number) if length >= min => Ok((number, &text[length..])),
        _ => Err(UNKNOWN_ESCAPE),
    }
}
