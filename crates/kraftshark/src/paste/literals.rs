//! Finds the lists and strings of bytes in a text, which may be source code or a log, and joins them.

use super::digits::{is_pairs, is_title};
use super::list::{ListTokenizer, LiteralPiece, SHORTENED, skip_blanks, starts_with_ellipsis};
use super::notation::Notation;
use super::string::{CUT_STRING, QuotedString, StringDialect};

/// The operators that join two literals. A backslash continues a line.
const CONCATENATIONS: [&str; 4] = ["++", "+", "<>", "\\\n"];
/// What `JSON.stringify` writes before the numbers of a `Buffer`.
const BUFFER_AS_JSON: &str = r#"{"type":"Buffer","data":"#;

/// Returns the bytes of all literals in `text`, or `None` if it has none.
///
/// # Errors
/// If a literal is damaged, shortened or ambiguous.
pub(super) fn parse(
    text: &str,
    notation: Option<Notation>,
    notes: &mut Vec<String>,
) -> Result<Option<Vec<u8>>, String> {
    let mut scanner = LiteralScanner {
        text,
        rest: text,
        notation,
        has_backslash: text.contains('\\'),
        pieces: Vec::new(),
        notes: Vec::new(),
        first_skipped: None,
    };
    if !scanner.try_read_bare() {
        let result = scanner.scan();
        result.map_err(|error| format!("in line {}, {error}", scanner.line_of(scanner.rest)))?;
    }
    if scanner.pieces.is_empty() {
        return Ok(None);
    }
    if let Some(skipped) = scanner.first_skipped {
        let number = scanner.line_of(skipped);
        notes.push(format!(
            "Text outside of the lists and strings of bytes is skipped, first in line {number}"
        ));
    }
    for note in scanner.notes {
        if !notes.contains(&note) {
            notes.push(note);
        }
    }
    join(scanner.pieces, notation, notes).map(Some)
}

fn join(pieces: Vec<LiteralPiece>, notation: Option<Notation>, notes: &mut Vec<String>) -> Result<Vec<u8>, String> {
    let mut strings = Vec::new();
    for piece in &pieces {
        if let LiteralPiece::String(string) = piece {
            strings.push(*string);
        }
    }
    let has_escaped_escape = strings.iter().any(|string| string.content.contains(r"\\x00"));
    if has_escaped_escape && !strings.iter().any(QuotedString::is_binary) {
        return Err("a string is escaped twice, as in a JSON log. Unquote it first, for example with jq -r".to_owned());
    }
    let dialect = StringDialect::detect(&strings, notation, notes)?;
    let mut bytes = Vec::new();
    for piece in pieces {
        match piece {
            LiteralPiece::Bytes(numbers) => bytes.extend(numbers),
            LiteralPiece::String(string) => dialect.unescape(string, &mut bytes)?,
        }
    }
    Ok(bytes)
}

/// The state while a text is searched.
struct LiteralScanner<'a> {
    text: &'a str,
    rest: &'a str,
    notation: Option<Notation>,
    has_backslash: bool,
    pieces: Vec<LiteralPiece<'a>>,
    notes: Vec<String>,
    /// The text from the first place on where something was skipped that may stand for bytes.
    first_skipped: Option<&'a str>,
}

impl<'a> LiteralScanner<'a> {
    /// The number of the line in which `rest`, an end of the text, begins.
    fn line_of(&self, rest: &str) -> usize {
        1 + self.text[..self.text.len() - rest.len()].matches('\n').count()
    }

    /// Reads a text that is the inside of a string or a list. Returns false if it is something else.
    fn try_read_bare(&mut self) -> bool {
        let text = self.text.trim_start();
        if text.starts_with('\\') {
            for content in text.lines() {
                self.pieces.push(LiteralPiece::String(QuotedString {
                    content,
                    has_b_prefix: false,
                    has_single_quotes: false,
                }));
            }
            return true;
        }
        // A list that is the whole text may be shorter than one in a sentence.
        let inside = text
            .strip_prefix('[')
            .and_then(|list| list.trim_end().strip_suffix(']'));
        let text = inside.unwrap_or(text);
        // Each message has a zero byte, which plain hex writes as `00`.
        let has_zero = text.split([' ', ',', '\r', '\n']).any(|word| word == "0");
        if !has_zero && self.notation != Some(Notation::Decimal) {
            return false;
        }
        let Ok(pieces) = ListTokenizer::bare(text).read(self.notation, &mut self.notes) else {
            self.notes.clear();
            return false;
        };
        self.pieces = pieces;
        true
    }

    fn scan(&mut self) -> Result<(), String> {
        // The text from the end of the last literal on.
        let mut after_literal: Option<&str> = None;
        loop {
            self.rest = skip_blanks(self.rest);
            if self.rest.starts_with("/*") {
                return Err("a /* has no */".to_owned());
            }
            if self.rest.is_empty() {
                return Ok(());
            }
            if !self.starts_literal(self.rest) {
                self.skip_other_text();
                continue;
            }

            let between = after_literal.map_or("", |after| &after[..after.len() - self.rest.len()]);
            if between.contains(char::is_alphanumeric) {
                if !between.contains('\n') {
                    return Err("there are several lists or strings. Give only the one with the bytes".to_owned());
                }
                self.notes
                    .push("The bytes of several lists or strings are joined".to_owned());
            }
            self.read_concatenation()?;
            after_literal = Some(self.rest);
        }
    }

    /// Whether a list of bytes or a string with binary data begins here.
    fn starts_literal(&self, text: &str) -> bool {
        let Some((string, _)) = QuotedString::split_off(text) else {
            return ListTokenizer::open(text).is_some();
        };
        // A log may quote a whole sentence with a literal of Python in it.
        let before_escapes = string.content.split('\\').next().unwrap_or_default();
        let is_sentence = !string.has_b_prefix && before_escapes.ends_with("b'");
        // Without any escape, as from `hexlify`, a byte string is hex.
        !is_sentence && (string.is_binary() || (string.has_b_prefix && self.has_backslash))
    }

    /// Reads a literal and those that continue it, as `pprint` and C break a string into lines.
    fn read_concatenation(&mut self) -> Result<(), String> {
        loop {
            if let Some((string, after)) = QuotedString::split_off(self.rest) {
                self.rest = after.ok_or(CUT_STRING)?;
                self.pieces.push(LiteralPiece::String(string));
            } else if let Some(mut list) = ListTokenizer::open(self.rest) {
                let result = list.read(self.notation, &mut self.notes);
                self.rest = list.rest;
                self.pieces.extend(result?);
            }

            let mut next = skip_blanks(self.rest);
            if starts_with_ellipsis(next) {
                return Err(SHORTENED.to_owned());
            }
            let operand = CONCATENATIONS.iter().find_map(|operator| next.strip_prefix(operator));
            next = operand.map_or(next, skip_blanks);
            let is_string = QuotedString::split_off(next).is_some_and(|(_, after)| after.is_some());
            if is_string || self.starts_literal(next) {
                self.rest = next;
            } else if operand.is_some() || next.starts_with('*') {
                return Err("the bytes are an expression. Print its value, and paste that".to_owned());
            } else {
                return Ok(());
            }
        }
    }

    /// Skips to the next literal, or to the end of the line.
    fn skip_other_text(&mut self) {
        let start = self.rest;
        let mut previous = ' ';
        let mut length = start.len();
        for (index, character) in start.char_indices() {
            // This is an apostrophe, an escaped quote, or the end of a word.
            let is_in_word = (previous.is_alphanumeric() || previous == '\\') && "b'\"".contains(character);
            if character == '\n' || (index > 0 && !is_in_word && self.starts_literal(&start[index..])) {
                length = index;
                break;
            }
            previous = character;
        }
        self.rest = &start[length..];
        if may_stand_for_bytes(&start[..length]) {
            self.first_skipped.get_or_insert(start);
        }
    }
}

/// Whether text outside of literals has more than names and punctuation, as in `char data[18] =`.
fn may_stand_for_bytes(text: &str) -> bool {
    if text == BUFFER_AS_JSON || is_title(text) {
        return false;
    }
    let mut previous = "";
    for word in text.split_inclusive(|c: char| !c.is_alphanumeric() && c != '_') {
        let name = word.trim_end_matches(|c: char| !c.is_alphanumeric());
        let is_length = previous.len() > 1 && previous.ends_with(['[', '(']) && word.ends_with([']', ')']);
        if !is_length && (name.starts_with(|c: char| c.is_ascii_digit()) || is_pairs(name)) {
            return true;
        }
        previous = word;
    }
    text.contains(['"', '\'', '\\'])
}
