//! Splits a `.proto` file into tokens, and gives the parser one at a time.

use super::syntax::ProtoError;
use crate::model::types::MAX_NAME_LEN;

/// The number of characters of a token that an error quotes.
const MAX_QUOTED: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TokenKind {
    Word,
    Number,
    /// A string, with its quotes.
    Text,
    /// Any other character.
    Symbol,
    End,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Token<'t> {
    pub(super) kind: TokenKind,
    pub(super) text: &'t str,
    /// The position in the file.
    pub(super) at: usize,
}

/// A position in a file. To look ahead, advance a copy.
#[derive(Clone, Copy)]
pub(super) struct Lexer<'t> {
    text: &'t str,
    /// The next token, which has not been consumed.
    pub(super) token: Token<'t>,
}

impl<'t> Lexer<'t> {
    pub(super) fn new(text: &'t str) -> Result<Lexer<'t>, ProtoError> {
        let token = read_token(text, 0)?;
        Ok(Lexer { text, token })
    }

    /// Consumes a token, and returns it.
    pub(super) fn advance(&mut self) -> Result<Token<'t>, ProtoError> {
        let next = read_token(self.text, self.token.at + self.token.text.len())?;
        Ok(std::mem::replace(&mut self.token, next))
    }

    /// The token that follows the next one at this distance.
    pub(super) fn peek(mut self, distance: usize) -> Result<Token<'t>, ProtoError> {
        for _ in 0..distance {
            self.advance()?;
        }
        Ok(self.token)
    }

    /// Consumes a keyword or a symbol if it is next, and returns whether it was.
    pub(super) fn accept(&mut self, text: &str) -> Result<bool, ProtoError> {
        let is_next = self.token.text == text;
        if is_next {
            self.advance()?;
        }
        Ok(is_next)
    }

    pub(super) fn expect(&mut self, text: &str) -> Result<(), ProtoError> {
        if self.accept(text)? {
            return Ok(());
        }
        Err(self.unexpected(&format!("\"{text}\"")))
    }

    /// Consumes a name without dots.
    pub(super) fn name(&mut self) -> Result<&'t str, ProtoError> {
        if self.token.kind != TokenKind::Word {
            return Err(self.unexpected("a name"));
        }
        if self.token.text.len() > MAX_NAME_LEN {
            return Err(self.error(format!("a name is longer than {MAX_NAME_LEN} bytes")));
        }
        Ok(self.advance()?.text)
    }

    /// Consumes a name that may have dots, also at its start.
    pub(super) fn dotted_name(&mut self) -> Result<String, ProtoError> {
        let mut name = String::from(if self.accept(".")? { "." } else { "" });
        name.push_str(self.name()?);
        while self.accept(".")? {
            name.push('.');
            name.push_str(self.name()?);
        }
        Ok(name)
    }

    /// Consumes a string, and returns it without its quotes. Escapes stay as they are.
    pub(super) fn string(&mut self) -> Result<&'t str, ProtoError> {
        if self.token.kind != TokenKind::Text {
            return Err(self.unexpected("a string"));
        }
        let quoted = self.advance()?.text;
        Ok(&quoted[1..quoted.len() - 1])
    }

    /// Consumes a decimal, octal or hexadecimal integer, which may be negative.
    pub(super) fn integer(&mut self) -> Result<i64, ProtoError> {
        let sign = if self.accept("-")? { -1 } else { 1 };
        let text = self.token.text;
        let (digits, radix) = match text.as_bytes() {
            [b'0', b'x' | b'X', ..] => (&text[2..], 16),
            [b'0', _, ..] => (&text[1..], 8),
            _ => (text, 10),
        };
        let Ok(number) = u32::from_str_radix(digits, radix) else {
            return Err(self.unexpected("an integer of 32 bits"));
        };
        self.advance()?;
        Ok(sign * i64::from(number))
    }

    /// Consumes the next token, which opens a block with `{`, and all up to the end of that block. Calls `visit` before each.
    pub(super) fn skip_block(&mut self, mut visit: impl FnMut(Lexer<'t>)) -> Result<(), ProtoError> {
        self.expect("{")?;
        let mut depth = 1_usize;
        while depth > 0 {
            visit(*self);
            match self.token.text {
                "{" => depth += 1,
                "}" => depth -= 1,
                "" => return Err(self.unexpected("\"}\"")),
                _ => {}
            }
            self.advance()?;
        }
        Ok(())
    }

    /// An error at the next token.
    pub(super) fn error(&self, cause: impl Into<String>) -> ProtoError {
        ProtoError::new(self.token.at, cause)
    }

    /// The error for a next token that is not the `expected` one.
    pub(super) fn unexpected(&self, expected: &str) -> ProtoError {
        if self.token.kind == TokenKind::End {
            return self.error(format!("the file ends where {expected} is expected"));
        }
        let found = String::from_iter(self.token.text.chars().take(MAX_QUOTED));
        self.error(format!("{expected} is expected instead of \"{found}\""))
    }
}

/// Reads the first token from the position `from` on.
fn read_token(text: &str, from: usize) -> Result<Token<'_>, ProtoError> {
    let mut rest = &text[from..];
    loop {
        rest = rest.trim_start();
        let at = text.len() - rest.len();
        let unclosed = |what: &str| ProtoError::new(at, format!("{what} is not closed"));
        let (kind, length) = match rest.as_bytes() {
            [b'/', b'/', ..] => {
                rest = rest.split_once('\n').map_or("", |(_, after)| after);
                continue;
            }
            [b'/', b'*', ..] => {
                (_, rest) = rest[2..].split_once("*/").ok_or_else(|| unclosed("a comment"))?;
                continue;
            }
            [] => (TokenKind::End, 0),
            [b'"' | b'\'', ..] => (
                TokenKind::Text,
                string_length(rest).ok_or_else(|| unclosed("a string"))?,
            ),
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => (TokenKind::Number, number_length(rest)),
            [b'a'..=b'z' | b'A'..=b'Z' | b'_', ..] => {
                let is_in_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
                (TokenKind::Word, rest.bytes().take_while(is_in_word).count())
            }
            _ => (TokenKind::Symbol, rest.chars().next().map_or(0, char::len_utf8)),
        };
        let text = &rest[..length];
        return Ok(Token { kind, text, at });
    }
}

/// The length of the string at the start of a text, with its quotes; `None` if it has no end.
fn string_length(text: &str) -> Option<usize> {
    let (quote, content) = text.as_bytes().split_first()?;
    let mut is_escaped = false;
    for (index, byte) in content.iter().enumerate() {
        if byte == quote && !is_escaped {
            return Some(index + 2);
        }
        is_escaped = *byte == b'\\' && !is_escaped;
    }
    None
}

/// The length of the number at the start of a text. It may have a fraction, and an exponent with a sign.
fn number_length(text: &str) -> usize {
    let mut previous = 0;
    let is_in_number = |byte: &u8| {
        let is_sign = matches!((previous, byte), (b'e' | b'E', b'+' | b'-'));
        previous = *byte;
        byte.is_ascii_alphanumeric() || *byte == b'.' || is_sign
    };
    text.bytes().take_while(is_in_number).count()
}
