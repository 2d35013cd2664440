//! Tokenizes a list of bytes, such as `[0, -13]`, `{0x0, 'a'}`, `<Buffer 00 f3>` or `<<14:32, "app">>`.

use super::digits::strip_0x;
use super::notation::Notation;
use super::string::{CUT_STRING, QuotedString};

/// The error for `...` in or after a literal.
pub(super) const SHORTENED: &str =
    "the program has left out the end of the bytes. Print all of them, for example as hex";
const SHORTENED_BY_NODE: &str = "Node has left out the end of the bytes. Print buffer.toString('hex')";
const ERLANG: (&str, &str) = ("<<", ">>");
const NODE_BUFFER: (&str, &str) = ("<Buffer", ">");
const BRACKETS: [(&str, &str); 6] = [ERLANG, NODE_BUFFER, ("[", "]"), ("{", "}"), ("(", ")"), ("<", ">")];
/// The number of bytes after a bracket in which its first items must be. The limit keeps the search for lists linear.
const LOOKAHEAD: usize = 400;

/// A part of the bytes in a text. Strings are converted last, because their dialect depends on all of them.
pub(super) enum LiteralPiece<'a> {
    Bytes(Vec<u8>),
    String(QuotedString<'a>),
}

enum ListItem<'a> {
    /// A number, and its size in bits. Only Erlang and Elixir have sizes other than 8.
    Number(&'a str, u32),
    String(QuotedString<'a>),
}

/// Reads the items of one list.
pub(super) struct ListTokenizer<'a> {
    /// The text that has not been read.
    pub rest: &'a str,
    /// The opening and the closing bracket. Both are empty if the list is the whole text.
    brackets: (&'a str, &'a str),
}

impl<'a> ListTokenizer<'a> {
    /// A tokenizer for a list without brackets.
    pub(super) fn bare(text: &'a str) -> ListTokenizer<'a> {
        ListTokenizer {
            rest: text,
            brackets: ("", ""),
        }
    }

    /// A tokenizer for the list at the start of `text`. Returns `None` if there is no bracket, or if it begins
    /// something else, such as a timestamp or the length of an array.
    pub(super) fn open(text: &'a str) -> Option<ListTokenizer<'a>> {
        let brackets = BRACKETS.into_iter().find(|(open, _)| text.starts_with(open))?;
        let rest = &text[brackets.0.len()..];
        let window_end = (0..=LOOKAHEAD.min(rest.len())).rfind(|end| rest.is_char_boundary(*end))?;
        let mut ahead = ListTokenizer {
            rest: &rest[..window_end],
            brackets,
        };
        let is_list = match brackets {
            NODE_BUFFER => true,
            ERLANG => ahead
                .rest
                .trim_start()
                .starts_with(|c: char| c.is_ascii_digit() || "-\"".contains(c)),
            ("{", _) if skip_blanks(ahead.rest).starts_with("0x") => ahead.has_small_numbers(1),
            _ => ahead.has_small_numbers(3),
        };
        if is_list {
            Some(ListTokenizer { rest, brackets })
        } else {
            None
        }
    }

    /// Whether the next `count` items have the size of bytes.
    fn has_small_numbers(&mut self, count: usize) -> bool {
        (0..count).all(|_| match self.next_item() {
            Ok(Some(ListItem::Number(word, _))) => {
                let word = without_type(word.strip_prefix('-').unwrap_or(word));
                let digits = strip_0x(word).unwrap_or(word);
                let is_decimal = digits.len() == 3 && digits.bytes().all(|digit| digit.is_ascii_digit());
                is_decimal || (digits.len() <= 2 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
            }
            _ => false,
        })
    }

    /// Reads the list up to its closing bracket.
    ///
    /// # Errors
    /// If it is cut or shortened, or an item is no byte.
    pub(super) fn read(
        &mut self,
        notation: Option<Notation>,
        notes: &mut Vec<String>,
    ) -> Result<Vec<LiteralPiece<'a>>, String> {
        let mut items = Vec::new();
        while let Some(item) = self.next_item()? {
            items.push(item);
        }
        let radix = self.detect_radix(&items, notation, notes);

        let mut pieces = Vec::new();
        let mut bytes = Vec::new();
        for (position, item) in (1..).zip(items) {
            match item {
                ListItem::Number(word, bits) => {
                    let number = parse_number(word, radix, bits);
                    let number = number.ok_or_else(|| format!("number {position} of the list is no byte"))?;
                    bytes.extend(&number.to_be_bytes()[(i128::BITS - bits) as usize / 8..]);
                }
                ListItem::String(string) => {
                    pieces.push(LiteralPiece::Bytes(std::mem::take(&mut bytes)));
                    pieces.push(LiteralPiece::String(string));
                }
            }
        }
        pieces.push(LiteralPiece::Bytes(bytes));
        Ok(pieces)
    }

    /// Returns the next item, or `None` after the closing bracket.
    fn next_item(&mut self) -> Result<Option<ListItem<'a>>, String> {
        let (_, close) = self.brackets;
        self.rest = skip_blanks(self.rest);
        self.rest = self.rest.strip_prefix("(byte)").map_or(self.rest, skip_blanks);
        if self.rest.is_empty() && !close.is_empty() {
            return Err(format!("a list is cut before its {close}. Copy all of it"));
        }
        if self.rest.is_empty() || (!close.is_empty() && self.rest.starts_with(close)) {
            self.rest = &self.rest[close.len()..];
            return Ok(None);
        }
        if starts_with_ellipsis(self.rest) {
            let mut words = self.rest.split_whitespace().skip(2);
            let is_node = words.next() == Some("more");
            return Err(if is_node { SHORTENED_BY_NODE } else { SHORTENED }.to_owned());
        }

        let item = match QuotedString::split_off(self.rest) {
            Some((string, after)) => {
                self.rest = after.ok_or(CUT_STRING)?;
                ListItem::String(string)
            }
            None => ListItem::Number(self.take_word()?, self.take_size()?),
        };
        let after = skip_blanks(self.rest);
        if after.len() == self.rest.len() && after.starts_with('-') {
            return Err("a list has a '-' after a number".to_owned());
        }
        self.rest = after.strip_prefix(',').unwrap_or(after);
        Ok(Some(item))
    }

    fn take_word(&mut self) -> Result<&'a str, String> {
        let digits = self.rest.strip_prefix('-').or(self.rest.strip_prefix("16#"));
        let digits = digits.unwrap_or(self.rest);
        let after = digits.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
        if after.len() == digits.len() {
            let character = self.rest.chars().next().unwrap_or(' ');
            return Err(format!("a list has the character {character:?} in place of a number"));
        }
        let word = &self.rest[..self.rest.len() - after.len()];
        self.rest = after;
        Ok(word)
    }

    /// Reads the size in `14:32` or `14::32`.
    fn take_size(&mut self) -> Result<u32, String> {
        if self.brackets != ERLANG || !self.rest.starts_with(':') {
            return Ok(8);
        }
        self.rest = self.rest.trim_start_matches(':');
        match self.take_word()?.parse() {
            Ok(bits @ 8..=64) if bits % 8 == 0 => Ok(bits),
            _ => Err("a segment has a size other than 1 to 8 bytes. Print the binary, and paste that".to_owned()),
        }
    }

    fn detect_radix(&self, items: &[ListItem], notation: Option<Notation>, notes: &mut Vec<String>) -> ListRadix {
        let has_word = |test: fn(&str) -> bool| {
            let mut items = items.iter();
            items.any(|item| matches!(item, ListItem::Number(word, _) if test(without_type(word))))
        };
        if self.brackets == ERLANG || notation == Some(Notation::Decimal) {
            return ListRadix::Decimal;
        }
        if self.brackets == NODE_BUFFER || has_word(|word| word.len() == 2 && word.starts_with('0')) {
            return ListRadix::HexPairs;
        }
        // Rust's `{:x?}` writes neither a prefix nor leading zeros.
        let is_decimal = has_word(|word| word.len() > 2 || word.starts_with('-'));
        let has_letters = has_word(|word| word.contains(|c: char| c.is_ascii_alphabetic()));
        if notation == Some(Notation::Hex) || (has_letters && !is_decimal) {
            return ListRadix::Hex;
        }
        if !is_decimal && has_word(|word| word.len() == 2) {
            notes.push("The numbers are read as decimal. If they are hex, add --notation hex".to_owned());
        }
        ListRadix::Decimal
    }
}

/// How the numbers without a prefix are written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ListRadix {
    Decimal,
    Hex,
    HexPairs,
}

/// Parses a number that fits into `bits`, with a sign or without.
fn parse_number(word: &str, radix: ListRadix, bits: u32) -> Option<i128> {
    let unsigned = without_type(word.strip_prefix('-').unwrap_or(word));
    let (digits, base) = match (strip_0x(unsigned).or(unsigned.strip_prefix("16#")), radix) {
        (Some(digits), _) => (digits, 16),
        (None, ListRadix::HexPairs) if word.len() != 2 || word.starts_with('-') => return None,
        (None, ListRadix::Hex | ListRadix::HexPairs) => (unsigned, 16),
        // A leading zero means octal in some languages, and nothing in others.
        (None, ListRadix::Decimal) if unsigned.len() > 1 && unsigned.starts_with('0') => return None,
        (None, ListRadix::Decimal) => (unsigned, 10),
    };
    let magnitude = i128::from(u64::from_str_radix(digits, base).ok()?);
    let number = if word.starts_with('-') { -magnitude } else { magnitude };
    let fits = (-(1 << (bits - 1))..1 << bits).contains(&number);
    if fits { Some(number) } else { None }
}

/// A number without the suffix that gives its type in Rust.
fn without_type(word: &str) -> &str {
    word.strip_suffix("u8").map_or(word, |word| word.trim_end_matches('_'))
}

/// Whether `text` starts with the dots by which a program says that it has left something out.
pub(super) fn starts_with_ellipsis(text: &str) -> bool {
    text.starts_with("..") || text.starts_with('…')
}

/// Skips spaces, line breaks and comments. A `/*` without its end is not skipped.
pub(super) fn skip_blanks(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        if text.starts_with('#') || text.starts_with("//") {
            text = text.split_once('\n').map_or("", |(_, after)| after);
        } else if let Some((_, after)) = text.strip_prefix("/*").and_then(|comment| comment.split_once("*/")) {
            text = after;
        } else {
            return text;
        }
    }
}
