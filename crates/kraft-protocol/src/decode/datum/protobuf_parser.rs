//! Parses a `.proto` file and its imports with a library, and keeps what is needed to read its messages.

use std::io;
use std::path::Path;
use std::sync::Arc;

use foldhash::{HashMap, HashSet};
use protobuf::descriptor::field_descriptor_proto::{Label, Type};
use protobuf::descriptor::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto};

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
    check_file(folder, name, read, 0, &mut HashSet::default())?;
    let mut parser = protobuf_parse::Parser::new();
    parser.pure().include(folder).input(folder.join(name));
    let parsed = parser
        .parse_and_typecheck()
        .map_err(|error| error.root_cause().to_string())?;

    // A file comes after its imports, so the last one is ours.
    let mut definitions = Definitions::default();
    let mut top_level = Vec::new();
    for file in &parsed.file_descriptors {
        let scope = Scope {
            name: file.package(),
            is_proto3: file.syntax() == "proto3",
        };
        top_level = definitions.add(scope, &file.message_type, &file.enum_type, table)?;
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

/// Rejects what the library would hang on, or overflow the stack with: a named pipe, deep nesting, and a cycle of imports.
fn check_file(
    folder: &Path,
    name: &str,
    read: FileReader,
    depth: u8,
    checked: &mut HashSet<String>,
) -> Result<(), String> {
    if depth > MAX_DEPTH {
        return Err(format!("the imports of {name} form a cycle"));
    }
    let text = match read(&folder.join(name)) {
        Ok(text) => text,
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            return Err(format!("{name} cannot be read ({error})"));
        }
        // The library has the well-known types.
        Err(_) if name.starts_with("google/protobuf/") => return Ok(()),
        Err(_) => return Err(format!("it imports {name}, which is not in the schema folder")),
    };
    let mut nesting = 0_u8;
    for byte in &text {
        nesting = nesting.saturating_sub(u8::from(*byte == b'}')) + u8::from(*byte == b'{');
        if nesting > MAX_DEPTH {
            return Err(format!("{name} is nested too deeply"));
        }
    }

    let imports = protobuf_parse::pure::parse_dependencies(&String::from_utf8_lossy(&text));
    for import in imports
        .map_err(|error| format!("{name} cannot be parsed ({error})"))?
        .dependency
    {
        if !checked.contains(&import) {
            check_file(folder, &import, read, depth + 1, checked)?;
            checked.insert(import);
        }
    }
    Ok(())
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
