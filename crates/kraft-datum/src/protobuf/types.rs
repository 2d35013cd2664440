//! The messages of all `.proto` files that have been linked. A file is here once, however many others import it.

use std::ops::Index;
use std::sync::Arc;

use foldhash::HashMap;

use super::wire::WireType;
use crate::model::logical::LogicalType;
use crate::model::types::{DatumType, DatumTypeId, TypeTable};

/// The position of a file in [`ProtobufTypes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileId(pub(super) usize);

/// The position of a message in [`ProtobufTypes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MessageId(pub(super) usize);

impl MessageId {
    /// A message without fields, for bytes without a schema.
    pub(crate) const UNKNOWN: MessageId = MessageId(0);
}

#[derive(Debug)]
pub(crate) struct ProtobufTypes {
    pub(super) files: Vec<LinkedFile>,
    pub(super) messages: Vec<ProtobufMessage>,
    /// The definitions of each full name, in the order of their files.
    pub(super) symbols: HashMap<Arc<str>, Vec<(FileId, Symbol)>>,
    pub(super) common: CommonTypes,
    /// Whether all files that the user has given are here, as far as they are valid.
    pub(crate) is_complete: bool,
}

#[derive(Debug)]
pub(crate) struct LinkedFile {
    /// The messages at the top level, in their order.
    pub(super) top_level: Vec<MessageId>,
    /// Those of them that are not the type of a field in another message of the file.
    pub(super) roots: Vec<MessageId>,
    /// All messages, sorted by their full names.
    pub(super) sorted: Vec<MessageId>,
    /// The messages by their names without a scope. `None` stands for a name that several nested messages have.
    pub(super) by_short_name: HashMap<String, Option<MessageId>>,
    /// The files whose types this one can use, including itself. They are sorted.
    pub(super) visible: Vec<FileId>,
    /// The files whose types another file gets by importing this one.
    pub(super) exported: Vec<FileId>,
}

/// What a full name stands for.
#[derive(Clone, Debug)]
pub(super) enum Symbol {
    Message {
        id: MessageId,
        is_map_entry: bool,
    },
    /// An enum, with the sorted numbers of its symbols.
    Enum(DatumTypeId, Arc<[i32]>),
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
pub(crate) struct ProtobufMessage {
    /// The record with the names of the message and of its fields.
    pub(super) record: DatumTypeId,
    /// The fields, in the order of their numbers.
    pub(super) fields: Vec<ProtobufField>,
    /// The messages that are defined inside this one, in their order.
    pub(super) nested: Vec<MessageId>,
    /// Whether the file has no `message` statement for it.
    pub(super) is_implied: bool,
    pub(super) role: MessageRole,
}

impl ProtobufMessage {
    /// The position of the field with this number.
    #[inline]
    pub(super) fn position_of(&self, number: u32) -> Option<usize> {
        self.fields.binary_search_by_key(&number, |field| field.number).ok()
    }
}

/// The messages that are not shown field by field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MessageRole {
    Plain,
    /// It has a scalar key and a value, with the numbers 1 and 2.
    MapEntry,
    Timestamp,
    Any,
}

#[derive(Debug)]
pub(super) struct ProtobufField {
    pub(super) name: Arc<str>,
    pub(super) number: u32,
    pub(super) kind: FieldKind,
    /// The type of a value that is not a message.
    pub(super) type_id: DatumTypeId,
    /// The sorted numbers of an enum's symbols.
    pub(super) symbols: Arc<[i32]>,
    pub(super) is_repeated: bool,
    /// Whether the field has a value even if it is not sent, because it has no presence.
    pub(super) has_default: bool,
}

/// The type of a field, as far as it matters for its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldKind {
    Double,
    Float,
    /// `int64`, `uint64` or `bool`.
    Varint,
    Int32,
    Uint32,
    Sint32,
    Sint64,
    Fixed32,
    Sfixed32,
    /// `fixed64` or `sfixed64`.
    Fixed64,
    String,
    Bytes,
    Enum,
    Message(MessageId),
    Group(MessageId),
}

impl FieldKind {
    /// The kind and the type that a keyword such as `int32` stands for.
    pub(super) fn of_scalar(keyword: &str) -> Option<(FieldKind, DatumType)> {
        let signed = DatumType::Long(None);
        let scalar = match keyword {
            "double" => (FieldKind::Double, DatumType::Double),
            "float" => (FieldKind::Float, DatumType::Float),
            "bool" => (FieldKind::Varint, DatumType::Boolean),
            "int64" => (FieldKind::Varint, signed),
            "uint64" => (FieldKind::Varint, DatumType::Unsigned),
            "int32" => (FieldKind::Int32, signed),
            "uint32" => (FieldKind::Uint32, signed),
            "sint32" => (FieldKind::Sint32, signed),
            "sint64" => (FieldKind::Sint64, signed),
            "fixed32" => (FieldKind::Fixed32, signed),
            "sfixed32" => (FieldKind::Sfixed32, signed),
            "fixed64" => (FieldKind::Fixed64, DatumType::Unsigned),
            "sfixed64" => (FieldKind::Fixed64, signed),
            "string" => (FieldKind::String, DatumType::String),
            "bytes" => (FieldKind::Bytes, DatumType::Bytes(None)),
            _ => return None,
        };
        Some(scalar)
    }

    #[inline]
    pub(super) const fn wire_type(self) -> WireType {
        match self {
            FieldKind::Double | FieldKind::Fixed64 => WireType::Fixed64,
            FieldKind::Float | FieldKind::Fixed32 | FieldKind::Sfixed32 => WireType::Fixed32,
            FieldKind::String | FieldKind::Bytes | FieldKind::Message(_) => WireType::LengthDelimited,
            FieldKind::Group(_) => WireType::StartGroup,
            _ => WireType::Varint,
        }
    }

    /// The type of a message or a group.
    #[inline]
    pub(super) const fn message(self) -> Option<MessageId> {
        match self {
            FieldKind::Message(id) | FieldKind::Group(id) => Some(id),
            _ => None,
        }
    }
}

impl ProtobufTypes {
    /// Creates a collection without files, whose types are in `table`.
    pub(crate) fn new(table: &mut TypeTable) -> ProtobufTypes {
        let integer = table.intern(DatumType::Long(None));
        let in_nanoseconds = LogicalType::Timestamp {
            nanos_per_unit: 1,
            is_local: false,
        };
        let unknown = ProtobufMessage {
            record: table.intern(DatumType::Record {
                name: "unknown".into(),
                fields: Vec::new(),
            }),
            fields: Vec::new(),
            nested: Vec::new(),
            is_implied: true,
            role: MessageRole::Plain,
        };
        ProtobufTypes {
            files: Vec::new(),
            messages: vec![unknown],
            symbols: HashMap::default(),
            common: CommonTypes {
                integer,
                unsigned: table.intern(DatumType::Unsigned),
                string: table.intern(DatumType::String),
                bytes: table.intern(DatumType::Bytes(None)),
                timestamp: table.intern(DatumType::Long(Some(in_nanoseconds))),
                // The tape has the type of each element, so that in the container does not matter.
                array: table.intern(DatumType::Array(integer)),
                map: table.intern(DatumType::Map(integer)),
            },
            is_complete: false,
        }
    }

    /// The definition of a full name in one of the sorted `files`.
    pub(super) fn find(&self, name: &str, files: &[FileId]) -> Option<&Symbol> {
        let definitions = self.symbols.get(name)?;
        let in_file = |file: &FileId| definitions.binary_search_by_key(file, |(file, _)| *file).ok();
        // A name has thousands of definitions in a registry with many versions, and a file may have many imports.
        let position = if definitions.len() > files.len() {
            files.iter().rev().find_map(in_file)
        } else {
            definitions
                .iter()
                .rposition(|(file, _)| files.binary_search(file).is_ok())
        };
        Some(&definitions[position?].1)
    }

    /// The message that an `Any` names in data of `file`: one that the file can use, or else the only one of that name.
    pub(super) fn packed_message(&self, name: &str, file: FileId) -> Option<MessageId> {
        let only_one = || match self.symbols.get(name)?.as_slice() {
            [(_, symbol)] if self.is_complete => Some(symbol),
            _ => None,
        };
        self.find(name, &self[file].visible).or_else(only_one)?.as_value()
    }
}

impl Symbol {
    /// The message, if a key or value can be one.
    pub(super) const fn as_value(&self) -> Option<MessageId> {
        match *self {
            Symbol::Message {
                id,
                is_map_entry: false,
            } => Some(id),
            _ => None,
        }
    }
}

impl Index<FileId> for ProtobufTypes {
    type Output = LinkedFile;

    fn index(&self, id: FileId) -> &LinkedFile {
        &self.files[id.0]
    }
}

impl Index<MessageId> for ProtobufTypes {
    type Output = ProtobufMessage;

    #[inline]
    fn index(&self, id: MessageId) -> &ProtobufMessage {
        &self.messages[id.0]
    }
}
