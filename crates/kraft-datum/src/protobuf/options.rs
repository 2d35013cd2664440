//! Reads options, and keeps the few that change how bytes are read. The files that define the others are never needed.

use super::lexer::{Lexer, TokenKind};
use super::syntax::{Features, ProtoError};

/// The options of a file, a message or a field.
#[derive(Clone, Copy, Default)]
pub(super) struct Options {
    pub(super) features: Features,
    pub(super) is_map_entry: bool,
}

impl Options {
    /// Reads `option name = value;`.
    pub(super) fn read_statement(&mut self, lexer: &mut Lexer) -> Result<(), ProtoError> {
        lexer.expect("option")?;
        self.read_one(lexer)?;
        lexer.expect(";")
    }

    /// Reads `[name = value, ...]`, if that is next.
    pub(super) fn read_list(lexer: &mut Lexer) -> Result<Options, ProtoError> {
        let mut options = Options::default();
        if lexer.accept("[")? {
            options.read_one(lexer)?;
            while lexer.accept(",")? {
                options.read_one(lexer)?;
            }
            lexer.expect("]")?;
        }
        Ok(options)
    }

    fn read_one(&mut self, lexer: &mut Lexer) -> Result<(), ProtoError> {
        let name = read_name(lexer)?;
        lexer.expect("=")?;
        if lexer.token.text == "{" {
            return lexer.skip_block(|inside| {
                if name == "features" {
                    let value = inside.peek(2).map_or("", |token| token.text);
                    self.set_feature(inside.token.text, value);
                }
            });
        }

        let value = read_scalar(lexer)?;
        if let Some(feature) = name.strip_prefix("features.") {
            self.set_feature(feature, value);
        } else if name == "map_entry" {
            self.is_map_entry = value == "true";
        }
        Ok(())
    }

    fn set_feature(&mut self, name: &str, value: &str) {
        match name {
            "field_presence" => self.features.has_implicit_presence = Some(value == "IMPLICIT"),
            "message_encoding" => self.features.is_delimited = Some(value == "DELIMITED"),
            _ => {}
        }
    }
}

/// Reads a name such as `features.(pb.cpp).string_type`. The result has empty parentheses for each extension.
fn read_name(lexer: &mut Lexer) -> Result<String, ProtoError> {
    let mut name = String::new();
    loop {
        if lexer.accept("(")? {
            lexer.dotted_name()?;
            lexer.expect(")")?;
            name.push_str("()");
        } else {
            name.push_str(lexer.name()?);
        }
        if !lexer.accept(".")? {
            return Ok(name);
        }
        name.push('.');
    }
}

/// Reads a word, a number, or adjacent strings. Returns the text of a word or a number.
fn read_scalar<'t>(lexer: &mut Lexer<'t>) -> Result<&'t str, ProtoError> {
    if matches!(lexer.token.text, "-" | "+") {
        lexer.advance()?;
    }
    match lexer.token.kind {
        TokenKind::Word | TokenKind::Number => Ok(lexer.advance()?.text),
        TokenKind::Text => {
            while lexer.token.kind == TokenKind::Text {
                lexer.advance()?;
            }
            Ok("")
        }
        TokenKind::Symbol | TokenKind::End => Err(lexer.unexpected("the value of an option")),
    }
}
