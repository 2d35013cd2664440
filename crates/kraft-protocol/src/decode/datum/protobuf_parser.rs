//! Parses a `.proto` file and its imports with a library, and keeps what is needed to read its messages.

use std::path::Path;
use std::sync::Arc;
use std::{fs, io, panic};

use foldhash::HashMap;
use protobuf::descriptor::field_descriptor_proto::{Label, Type};
use protobuf::descriptor::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use tempfile::TempDir;

use super::logical::LogicalType;
use super::problem::DatumDefect;
use super::tape::MAX_DEPTH;
use super::types::{DatumType, DatumTypeId, MAX_NAME_LEN, MAX_TABLE_SIZE, RecordMember, TypeTable};
use crate::bytes::ByteReader;
use crate::decode::schema_registry::read_index;

/// The messages of a file and of its imports.
#[derive(Debug)]
pub(super) struct ProtobufSchema {
    pub(super) messages: Vec<ProtobufMessage>,
    /// The positions of the messages at the top level of the file.
    top_level: Vec<usize>,
    pub(super) types: CommonTypes,
}

/// The types of values that do not have the type of their field: containers, unknown fields, and timestamps.
#[derive(Debug)]
pub(super) struct CommonTypes {
    pub(super) integer: DatumTypeId,
    pub(super) unsigned: DatumTypeId,
    pub(super) string: DatumTypeId,
    pub(super) bytes: DatumTypeId,
    pub(super) timestamp: DatumTypeId,
    pub(super) array: DatumTypeId,
    pub(super) map: DatumTypeId,
}

#[derive(Debug)]
pub(super) struct ProtobufMessage {
    /// The record with the names of the message and of its fields.
    pub(super) record: DatumTypeId,
    /// The fields, in the order of their numbers.
    pub(super) fields: Vec<ProtobufField>,
    /// The positions of the messages that are defined inside this one.
    nested: Vec<usize>,
    pub(super) is_map_entry: bool,
    pub(super) is_timestamp: bool,
}

#[derive(Debug)]
pub(super) struct ProtobufField {
    pub(super) name: Arc<str>,
    pub(super) number: u32,
    pub(super) kind: Type,
    /// The type of a value that is not a message.
    pub(super) type_id: DatumTypeId,
    /// The position of the field's type, if that is a message or a group.
    pub(super) message: Option<usize>,
    /// The sorted numbers of an enum's symbols.
    pub(super) symbols: Arc<[i32]>,
    pub(super) is_repeated: bool,
    /// Whether the field has a value even if it is not sent, because it has no presence.
    pub(super) has_default: bool,
}

impl ProtobufSchema {
    /// The type of the message in `data`, and its bytes. After a prefix, the message indexes select the type. An empty list
    /// of them means the first one, as does the lack of a prefix.
    pub(super) fn select_message<'b>(
        &self,
        data: &'b [u8],
        has_prefix: bool,
    ) -> Result<(&ProtobufMessage, &'b [u8]), DatumDefect> {
        let mut reader = ByteReader::from_slice(data);
        let mut next_index = || read_index(&mut reader).ok_or(DatumDefect::UnknownMessage);
        let count = if has_prefix { next_index()? } else { 0 };

        let mut selected = self.top_level.first();
        let mut candidates = &self.top_level;
        for _ in 0..count {
            selected = candidates.get(next_index()? as usize);
            candidates = &self.messages[*selected.ok_or(DatumDefect::UnknownMessage)?].nested;
        }
        let message = selected.map(|position| &self.messages[*position]);
        let message = message.filter(|message| !message.is_map_entry);
        Ok((message.ok_or(DatumDefect::UnknownMessage)?, reader.rest()))
    }
}

/// Reads a file, unless it is too large or is not a regular file.
type FileReader = fn(&Path) -> io::Result<Vec<u8>>;

/// Parses the file `name` in `folder`, and adds its types to `table`. The error is a clause that says what is wrong.
pub(super) fn parse_protobuf(
    folder: &Path,
    name: &str,
    read: FileReader,
    table: &mut TypeTable,
) -> Result<ProtobufSchema, String> {
    let files = parse_files(folder, name, read)?;

    // A file comes after its imports, so the last one is ours.
    let mut definitions = Definitions::default();
    let mut top_level = Vec::new();
    for file in &files {
        let scope = Scope {
            name: file.package(),
            is_proto3: file.syntax() == "proto3",
        };
        top_level = definitions.add(scope, &file.message_type, &file.enum_type, table)?;
    }
    if top_level.is_empty() {
        return Err("it has no message".to_owned());
    }
    let mut messages = Vec::new();
    for message in &definitions.messages {
        messages.push(definitions.convert_message(message, table)?);
    }

    let integer = table.intern(DatumType::Long(None));
    let in_nanoseconds = LogicalType::Timestamp {
        nanos_per_unit: 1,
        is_local: false,
    };
    let types = CommonTypes {
        integer,
        unsigned: table.intern(DatumType::Unsigned),
        string: table.intern(DatumType::String),
        bytes: table.intern(DatumType::Bytes(None)),
        timestamp: table.intern(DatumType::Long(Some(in_nanoseconds))),
        // The tape has the type of each element, so that in the container does not matter.
        array: table.intern(DatumType::Array(integer)),
        map: table.intern(DatumType::Map(integer)),
    };
    Ok(ProtobufSchema {
        messages,
        top_level,
        types,
    })
}

/// Runs the library on a file and its imports. It only reads from disk, so it gets temporary copies without options.
fn parse_files(folder: &Path, name: &str, read: FileReader) -> Result<Vec<FileDescriptorProto>, String> {
    let mut copies = SchemaCopies {
        folder,
        read,
        target: tempfile::tempdir().map_err(describe_failed_copy)?,
        missing: None,
    };
    copies.add(name, 0)?;

    let mut parser = protobuf_parse::Parser::new();
    parser
        .pure()
        .include(copies.target.path())
        .input(copies.target.path().join(name));
    match (panic::catch_unwind(|| parser.parse_and_typecheck()), copies.missing) {
        (Ok(Ok(parsed)), _) => Ok(parsed.file_descriptors),
        (Ok(Err(error)), None) => Err(error.root_cause().to_string()),
        (Ok(Err(error)), Some(missing)) => Err(format!(
            "{}, and the schema folder lacks the import {missing}",
            error.root_cause()
        )),
        (Err(_), _) => Err("the parser has failed, as it does if a name is defined twice".to_owned()),
    }
}

fn describe_failed_copy(error: io::Error) -> String {
    format!("it cannot be copied to the temporary folder ({error})")
}

/// The files of one schema, as the library gets them.
struct SchemaCopies<'a> {
    folder: &'a Path,
    read: FileReader,
    target: TempDir,
    /// The last import that has no file. It is replaced by an empty one, because many are only needed for options.
    missing: Option<String>,
}

impl SchemaCopies<'_> {
    /// Copies a file after its imports. The library would overflow the stack on a cycle of them.
    fn add(&mut self, name: &str, depth: u8) -> Result<(), String> {
        if depth > MAX_DEPTH {
            return Err(format!("the imports of {name} form a cycle"));
        }
        // The library rejects other ways out of a folder, but not a drive of Windows.
        if name.contains(':') {
            return Err(format!("{name} is not a relative path"));
        }
        let copy = self.target.path().join(name);
        if copy.exists() {
            return Ok(());
        }
        let text = match (self.read)(&self.folder.join(name)) {
            Ok(text) => without_options(&String::from_utf8_lossy(&text))
                .ok_or_else(|| format!("{name} is nested too deeply"))?,
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(format!("{name} cannot be read ({error})"));
            }
            // The library has the well-known types.
            Err(_) if name.starts_with("google/protobuf/") => return Ok(()),
            Err(_) => {
                self.missing = Some(name.to_owned());
                String::new()
            }
        };
        let parsed = protobuf_parse::pure::parse_dependencies(&text);
        for import in parsed
            .map_err(|error| format!("{name} cannot be parsed ({error})"))?
            .dependency
        {
            self.add(&import, depth + 1)?;
        }
        fs::create_dir_all(copy.parent().unwrap_or(&copy)).map_err(describe_failed_copy)?;
        fs::write(copy, text).map_err(describe_failed_copy)
    }
}

/// A schema without its comments and options, but with the same line numbers. The library rejects many valid options, such
/// as those of Kafka Connect, and only `map_entry` matters here. Returns `None` if the library would nest too deeply.
fn without_options(text: &str) -> Option<String> {
    let mut rest = text.trim_start_matches('\u{feff}');
    let mut kept = String::new();
    let mut starts_statement = true;
    let mut nesting = 0_u8;
    // For an option that is being skipped: the token that ends it, and the nesting at that token.
    let mut option_end = None;
    while !rest.is_empty() {
        let token;
        (token, rest) = rest.split_at(token_length(rest));
        if option_end.is_none() && token == "[" {
            option_end = Some(("]", nesting));
        } else if option_end.is_none()
            && token == "option"
            && starts_statement
            && !rest.trim_start().starts_with("map_entry")
        {
            option_end = Some((";", nesting));
        }
        match token {
            "{" | "[" if nesting == MAX_DEPTH => return None,
            "{" | "[" => nesting += 1,
            "}" | "]" => nesting = nesting.saturating_sub(1),
            _ => {}
        }

        let is_comment = token.starts_with("//") || token.starts_with("/*");
        if is_comment || option_end.is_some() {
            kept.extend(token.matches('\n').chain([" "]));
        } else {
            kept.push_str(token);
        }
        option_end.take_if(|end| *end == (token, nesting));
        if !is_comment && !token.trim().is_empty() {
            starts_statement = matches!(token, ";" | "{" | "}");
        }
    }
    Some(kept)
}

/// The length in bytes of the comment, string, word or other character at the start of a text.
fn token_length(text: &str) -> usize {
    let mut is_escaped = false;
    let length = match text.as_bytes() {
        [b'/', b'/', ..] => text.find('\n'),
        [b'/', b'*', ..] => text[2..].find("*/").map(|end| end + 4),
        [quote @ (b'"' | b'\''), content @ ..] => {
            let is_end = |byte: &u8| {
                let is_end = byte == quote && !is_escaped;
                is_escaped = *byte == b'\\' && !is_escaped;
                is_end
            };
            content.iter().position(is_end).map(|end| end + 2)
        }
        [b'a'..=b'z' | b'A'..=b'Z', ..] => text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != '.'),
        _ => text.chars().next().map(char::len_utf8),
    };
    length.unwrap_or(text.len())
}

/// A package or a message, in which types are defined.
#[derive(Clone, Copy)]
struct Scope<'a> {
    name: &'a str,
    is_proto3: bool,
}

struct MessageDefinition<'a> {
    name: String,
    descriptor: &'a DescriptorProto,
    is_proto3: bool,
    nested: Vec<usize>,
}

/// The messages and enums of all files, with their full names.
#[derive(Default)]
struct Definitions<'a> {
    messages: Vec<MessageDefinition<'a>>,
    positions: HashMap<String, usize>,
    /// The type of each enum, and the numbers of its symbols.
    enums: HashMap<String, (DatumTypeId, Arc<[i32]>)>,
}

impl<'a> Definitions<'a> {
    /// Adds the types in a scope, and those inside them. Returns the positions of `messages`.
    fn add(
        &mut self,
        scope: Scope,
        messages: &'a [DescriptorProto],
        enums: &[EnumDescriptorProto],
        table: &mut TypeTable,
    ) -> Result<Vec<usize>, String> {
        let full_name = |name: &str| format!("{}.{name}", scope.name).trim_start_matches('.').to_owned();
        for descriptor in enums {
            // Of several symbols with one number, the first one counts.
            let mut values = Vec::from_iter(&descriptor.value);
            values.sort_by_key(|value| value.number());
            values.dedup_by_key(|value| value.number());
            let name = full_name(descriptor.name());
            let type_id = table.intern(DatumType::Enum {
                name: checked_name(&name)?,
                symbols: values
                    .iter()
                    .map(|value| checked_name(value.name()))
                    .collect::<Result<_, _>>()?,
            });
            let numbers = values.iter().map(|value| value.number()).collect();
            self.enums.insert(name, (type_id, numbers));
        }

        let mut positions = Vec::new();
        for descriptor in messages {
            let name = full_name(descriptor.name());
            let inner = Scope { name: &name, ..scope };
            let nested = self.add(inner, &descriptor.nested_type, &descriptor.enum_type, table)?;
            positions.push(self.messages.len());
            self.positions.insert(name.clone(), self.messages.len());
            self.messages.push(MessageDefinition {
                name,
                descriptor,
                is_proto3: scope.is_proto3,
                nested,
            });
        }
        Ok(positions)
    }

    fn convert_message(&self, message: &MessageDefinition, table: &mut TypeTable) -> Result<ProtobufMessage, String> {
        if table.size() > MAX_TABLE_SIZE {
            return Err("the schemas have too many types and fields".to_owned());
        }
        let mut fields = Vec::new();
        for field in &message.descriptor.field {
            fields.push(self.convert_field(field, message.is_proto3, table)?);
        }
        fields.sort_by_key(|field| field.number);
        let members = fields.iter().map(|field| RecordMember {
            name: Arc::clone(&field.name),
            type_id: field.type_id,
        });
        let record = table.intern(DatumType::Record {
            name: checked_name(&message.name)?,
            fields: members.collect(),
        });
        Ok(ProtobufMessage {
            record,
            nested: message.nested.clone(),
            is_map_entry: message.descriptor.options.map_entry() && fields.len() == 2,
            is_timestamp: message.name == "google.protobuf.Timestamp",
            fields,
        })
    }

    fn convert_field(
        &self,
        field: &FieldDescriptorProto,
        is_proto3: bool,
        table: &mut TypeTable,
    ) -> Result<ProtobufField, String> {
        let type_name = field.type_name().trim_start_matches('.');
        let message = self.positions.get(type_name).copied();
        let scalar = match field.type_() {
            Type::TYPE_BOOL => DatumType::Boolean,
            Type::TYPE_FLOAT => DatumType::Float,
            Type::TYPE_DOUBLE => DatumType::Double,
            Type::TYPE_STRING => DatumType::String,
            Type::TYPE_BYTES => DatumType::Bytes(None),
            Type::TYPE_UINT64 | Type::TYPE_FIXED64 => DatumType::Unsigned,
            _ => DatumType::Long(None),
        };
        let of_enum = self.enums.get(type_name).cloned();
        let (type_id, symbols) = of_enum.unwrap_or_else(|| (table.intern(scalar), Arc::default()));
        let is_repeated = field.label() == Label::LABEL_REPEATED;
        Ok(ProtobufField {
            name: checked_name(field.name())?,
            number: field.number() as u32,
            kind: field.type_(),
            type_id,
            message,
            symbols,
            is_repeated,
            // An `optional` field of proto3 is in a oneof of its own.
            has_default: is_repeated || (is_proto3 && message.is_none() && !field.has_oneof_index()),
        })
    }
}

fn checked_name(name: &str) -> Result<Arc<str>, String> {
    if name.len() > MAX_NAME_LEN {
        return Err(format!("a name is longer than {MAX_NAME_LEN} bytes"));
    }
    Ok(name.into())
}
