//! Parses a `.proto` file of proto2, proto3 or an edition. It skips services, extensions and reserved numbers, and accepts
//! some files that `protoc` rejects, as registries do.

use super::lexer::{Lexer, TokenKind};
use super::options::Options;
use super::syntax::{Definitions, EnumSyntax, Features, FieldSyntax, Import, MessageSyntax, ProtoError, ProtoFile};
use crate::model::tape::MAX_DEPTH;

/// The features of a field that tells whether it was sent, even in proto3.
const EXPLICIT_PRESENCE: Features = Features {
    has_implicit_presence: Some(false),
    is_delimited: None,
};

/// Parses the text of a file.
pub(crate) fn parse_proto(text: &str) -> Result<ProtoFile<'_>, ProtoError> {
    let mut parser = Parser {
        lexer: Lexer::new(text)?,
        depth: 0,
    };
    parser.file()
}

struct Parser<'t> {
    lexer: Lexer<'t>,
    /// The number of messages around the next token.
    depth: u8,
}

impl<'t> Parser<'t> {
    fn file(&mut self) -> Result<ProtoFile<'t>, ProtoError> {
        let mut file = ProtoFile::default();
        let mut options = Options::default();
        while self.lexer.token.kind != TokenKind::End {
            match self.lexer.token.text {
                "syntax" | "edition" => file.is_proto3 = self.syntax()? == "proto3",
                "package" => {
                    self.lexer.advance()?;
                    file.package = self.lexer.dotted_name()?;
                    self.lexer.expect(";")?;
                }
                "import" => file.imports.extend(self.import()?),
                "option" => options.read_statement(&mut self.lexer)?,
                "service" => {
                    self.lexer.advance()?;
                    self.lexer.name()?;
                    self.lexer.skip_block(|_| {})?;
                }
                _ => {
                    if !self.definition(&mut file.types)? {
                        return Err(self.lexer.unexpected("a statement such as \"message\""));
                    }
                }
            }
        }
        file.features = options.features;
        Ok(file)
    }

    /// Reads `syntax = "proto3";` or `edition = "2023";`, and returns the value.
    fn syntax(&mut self) -> Result<&'t str, ProtoError> {
        let keyword = self.lexer.advance()?;
        self.lexer.expect("=")?;
        let value = self.lexer.string()?;
        // A later edition may encode a type in another way.
        if !matches!(value, "proto2" | "proto3" | "2023" | "2024") {
            let cause = format!("the {} is none of proto2, proto3, 2023 and 2024", keyword.text);
            return Err(ProtoError::new(keyword.at, cause));
        }
        self.lexer.expect(";")?;
        Ok(value)
    }

    /// Reads an import. Returns `None` if it is only for options.
    fn import(&mut self) -> Result<Option<Import<'t>>, ProtoError> {
        self.lexer.expect("import")?;
        let is_for_options = self.lexer.accept("option")?;
        let is_public = self.lexer.accept("public")?;
        self.lexer.accept("weak")?;
        let path = self.lexer.string()?;
        self.lexer.expect(";")?;
        Ok(if is_for_options {
            None
        } else {
            Some(Import { path, is_public })
        })
    }

    /// Reads a statement that may stand both in a file and in a message. Returns false if none is next.
    fn definition(&mut self, types: &mut Definitions<'t>) -> Result<bool, ProtoError> {
        // These words can also be the type of a field.
        let has_visibility = matches!(self.lexer.token.text, "export" | "local")
            && matches!(self.lexer.peek(1)?.text, "message" | "enum")
            && self.lexer.peek(2)?.kind == TokenKind::Word;
        if has_visibility {
            self.lexer.advance()?;
        }

        if self.lexer.accept("message")? {
            let at = self.lexer.token.at;
            let name = self.lexer.name()?;
            types.messages.push(self.message_body(name, at)?);
        } else if self.lexer.accept("enum")? {
            types.enums.push(self.enumeration()?);
        } else if self.lexer.accept("extend")? {
            // The fields are dropped, but a group among them defines a message.
            self.lexer.dotted_name()?;
            self.field_block(types)?;
        } else {
            return self.lexer.accept(";");
        }
        Ok(true)
    }

    fn message_body(&mut self, name: &str, at: usize) -> Result<MessageSyntax<'t>, ProtoError> {
        if self.depth == MAX_DEPTH {
            return Err(self.lexer.error("messages are nested too deeply"));
        }
        self.depth += 1;
        let mut fields = Vec::new();
        let mut types = Definitions::default();
        let mut options = Options::default();
        self.lexer.expect("{")?;
        while !self.is_at_block_end()? {
            match self.lexer.token.text {
                "option" => options.read_statement(&mut self.lexer)?,
                "reserved" | "extensions" => self.skip_ranges()?,
                "oneof" => {
                    self.lexer.advance()?;
                    self.lexer.name()?;
                    for mut member in self.field_block(&mut types)? {
                        member.features = EXPLICIT_PRESENCE.or(member.features);
                        fields.push(member);
                    }
                }
                "map" if self.lexer.peek(1)?.text == "<" => fields.push(self.map_field(&mut types)?),
                _ => {
                    if !self.definition(&mut types)? {
                        fields.push(self.field(&mut types)?);
                    }
                }
            }
        }
        self.depth -= 1;
        Ok(MessageSyntax {
            name: name.to_owned(),
            at,
            fields,
            types,
            is_map_entry: options.is_map_entry,
            is_implied: false,
        })
    }

    /// Consumes `}` if it is next, and returns whether it was.
    fn is_at_block_end(&mut self) -> Result<bool, ProtoError> {
        if self.lexer.token.kind == TokenKind::End {
            return Err(self.lexer.unexpected("\"}\""));
        }
        self.lexer.accept("}")
    }

    /// Reads the body of a `oneof` or an `extend`.
    fn field_block(&mut self, types: &mut Definitions<'t>) -> Result<Vec<FieldSyntax>, ProtoError> {
        let mut fields = Vec::new();
        self.lexer.expect("{")?;
        while !self.is_at_block_end()? {
            if self.lexer.token.text == "option" {
                Options::default().read_statement(&mut self.lexer)?;
            } else if !self.lexer.accept(";")? {
                fields.push(self.field(types)?);
            }
        }
        Ok(fields)
    }

    /// Reads a field. The message of a group is added to `types`.
    fn field(&mut self, types: &mut Definitions<'t>) -> Result<FieldSyntax, ProtoError> {
        let is_repeated = self.lexer.accept("repeated")?;
        let has_presence = !is_repeated && (self.lexer.accept("optional")? || self.lexer.accept("required")?);
        let at = self.lexer.token.at;
        let type_name = self.lexer.dotted_name()?;
        let mut field = self.field_after_type(type_name, at)?;
        field.is_repeated = is_repeated;
        if has_presence {
            field.features = EXPLICIT_PRESENCE.or(field.features);
        }

        if field.type_name == "group" && self.lexer.token.text == "{" {
            types.messages.push(MessageSyntax {
                is_implied: true,
                ..self.message_body(&field.name, at)?
            });
            field.type_name.clone_from(&field.name);
            field.name.make_ascii_lowercase();
            field.features.is_delimited = Some(true);
        } else {
            self.lexer.expect(";")?;
        }
        Ok(field)
    }

    /// Reads `name = number [options]`.
    fn field_after_type(&mut self, type_name: String, at: usize) -> Result<FieldSyntax, ProtoError> {
        let name = self.lexer.name()?.to_owned();
        self.lexer.expect("=")?;
        let number = self.lexer.integer()?;
        Ok(FieldSyntax {
            name,
            at,
            number,
            type_name,
            is_repeated: false,
            features: Options::read_list(&mut self.lexer)?.features,
        })
    }

    /// Reads `map<key, value> name = number;`, which stands for a repeated message that is added to `types`.
    fn map_field(&mut self, types: &mut Definitions<'t>) -> Result<FieldSyntax, ProtoError> {
        let at = self.lexer.advance()?.at;
        let mut fields = Vec::new();
        for (before, name, number) in [("<", "key", 1), (",", "value", 2)] {
            self.lexer.expect(before)?;
            fields.push(FieldSyntax {
                name: name.to_owned(),
                at: self.lexer.token.at,
                number,
                type_name: self.lexer.dotted_name()?,
                is_repeated: false,
                features: Features::default(),
            });
        }
        self.lexer.expect(">")?;
        let mut field = self.field_after_type(String::new(), at)?;
        self.lexer.expect(";")?;

        field.type_name = entry_name(&field.name);
        field.is_repeated = true;
        types.messages.push(MessageSyntax {
            name: field.type_name.clone(),
            at,
            fields,
            types: Definitions::default(),
            is_map_entry: true,
            is_implied: true,
        });
        Ok(field)
    }

    fn enumeration(&mut self) -> Result<EnumSyntax<'t>, ProtoError> {
        let at = self.lexer.token.at;
        let name = self.lexer.name()?;
        let mut values = Vec::new();
        self.lexer.expect("{")?;
        while !self.is_at_block_end()? {
            match self.lexer.token.text {
                "option" => Options::default().read_statement(&mut self.lexer)?,
                "reserved" => self.skip_ranges()?,
                ";" => self.lexer.expect(";")?,
                _ => values.push(self.enum_value()?),
            }
        }
        Ok(EnumSyntax { name, at, values })
    }

    fn enum_value(&mut self) -> Result<(i32, &'t str), ProtoError> {
        let symbol = self.lexer.name()?;
        self.lexer.expect("=")?;
        let at = self.lexer.token.at;
        let Ok(number) = i32::try_from(self.lexer.integer()?) else {
            return Err(ProtoError::new(at, format!("the number of {symbol} is too large")));
        };
        Options::read_list(&mut self.lexer)?;
        self.lexer.expect(";")?;
        Ok((number, symbol))
    }

    /// Skips a `reserved` or `extensions` statement.
    fn skip_ranges(&mut self) -> Result<(), ProtoError> {
        while !matches!(self.lexer.token.text, ";" | "[" | "=" | "{" | "}" | "") {
            self.lexer.advance()?;
        }
        Options::read_list(&mut self.lexer)?;
        self.lexer.expect(";")
    }
}

/// The name that `protoc` gives the entries of a map: `LineItemsEntry` for `line_items`.
fn entry_name(field: &str) -> String {
    let mut name = String::new();
    for word in field.split('_').filter(|word| !word.is_empty()) {
        name.push_str(&word[..1].to_ascii_uppercase());
        name.push_str(&word[1..]);
    }
    name + "Entry"
}
