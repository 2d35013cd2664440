//! The types of all schemas that have been parsed, in one table.

use std::ops::Index;
use std::sync::Arc;

use foldhash::HashMap;

use super::logical::LogicalType;

/// The position of a type in a [`TypeTable`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct AvroTypeId(u32);

/// A type, with all that is needed to read a value. Names are full names, with their namespace.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) enum AvroType {
    Null,
    Boolean,
    Int(Option<LogicalType>),
    Long(Option<LogicalType>),
    Float,
    Double,
    Bytes(Option<LogicalType>),
    String,
    Record {
        name: Arc<str>,
        fields: Vec<AvroRecordField>,
    },
    Enum {
        name: Arc<str>,
        symbols: Vec<Arc<str>>,
    },
    Fixed {
        name: Arc<str>,
        size: u32,
        logical: Option<LogicalType>,
    },
    Array(AvroTypeId),
    Map(AvroTypeId),
    Union(Vec<AvroTypeId>),
    /// A name whose definition is not complete where it is used: the type is recursive, or is in another file. The
    /// number is an index into [`TypeTable::references`].
    Reference(usize),
}

impl AvroType {
    /// The full name of a named type, and otherwise the name of its kind, such as `array`.
    pub(super) fn name(&self) -> &str {
        match self {
            AvroType::Null => "null",
            AvroType::Boolean => "boolean",
            AvroType::Int(_) => "int",
            AvroType::Long(_) => "long",
            AvroType::Float => "float",
            AvroType::Double => "double",
            AvroType::Bytes(_) => "bytes",
            AvroType::String => "string",
            AvroType::Record { name, .. } | AvroType::Enum { name, .. } | AvroType::Fixed { name, .. } => name,
            AvroType::Array(_) => "array",
            AvroType::Map(_) => "map",
            AvroType::Union(_) => "union",
            AvroType::Reference(_) => "reference",
        }
    }
}

/// A field in the definition of a record.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct AvroRecordField {
    pub(super) name: Arc<str>,
    pub(super) type_id: AvroTypeId,
}

/// The use of a name in one schema.
#[derive(Debug)]
pub(super) struct NameReference {
    /// The id of the schema that uses the name.
    pub(super) schema_id: u32,
    pub(super) full_name: Arc<str>,
    /// The name as it is written. Like Avro's Java library, the parser falls back to a type without a namespace.
    pub(super) written_name: Arc<str>,
    /// The definition in the same schema, if there is one.
    pub(super) local: Option<AvroTypeId>,
}

/// The definition of a name in a schema.
#[derive(Clone, Copy, Debug)]
pub(super) struct NameDefinition {
    pub(super) schema_id: u32,
    pub(super) type_id: AvroTypeId,
}

/// Stores each distinct type once. So equal definitions in different files have the same id, and the many versions of
/// a schema share most of their memory.
#[derive(Debug, Default)]
pub(super) struct TypeTable {
    types: Vec<Arc<AvroType>>,
    ids: HashMap<Arc<AvroType>, AvroTypeId>,
    pub(super) references: Vec<NameReference>,
    /// The distinct definitions of each name, in the order of the first schema that has them. Empty until a schema
    /// uses a name from another file.
    pub(super) definitions: HashMap<Arc<str>, Vec<NameDefinition>>,
    /// The number of types, fields, symbols and branches.
    size: usize,
}

impl TypeTable {
    /// Returns the id of a type, which is added if it is new.
    pub(super) fn intern(&mut self, avro_type: AvroType) -> AvroTypeId {
        if let Some(id) = self.ids.get(&avro_type) {
            return *id;
        }
        self.size += match &avro_type {
            AvroType::Record { fields, .. } => 1 + fields.len(),
            AvroType::Enum { symbols, .. } => 1 + symbols.len(),
            AvroType::Union(branches) => 1 + branches.len(),
            _ => 1,
        };
        let id = AvroTypeId(self.types.len() as u32);
        let avro_type = Arc::new(avro_type);
        self.types.push(Arc::clone(&avro_type));
        self.ids.insert(avro_type, id);
        id
    }

    /// The number of types, fields, symbols and branches, as a measure of memory.
    pub(super) fn size(&self) -> usize {
        self.size
    }

    /// The definitions in other files that a reference may mean. A registry only accepts references to schemas that
    /// it has already, so later ids only count if no earlier one defines the name, as after an import.
    pub(super) fn candidates(&self, reference: &NameReference) -> &[NameDefinition] {
        let by_full_name = self.definitions.get(&reference.full_name);
        let Some(all) = by_full_name.or_else(|| self.definitions.get(&reference.written_name)) else {
            return &[];
        };
        let earlier = all.partition_point(|definition| definition.schema_id < reference.schema_id);
        if earlier > 0 { &all[..earlier] } else { all }
    }
}

impl Index<AvroTypeId> for TypeTable {
    type Output = AvroType;

    fn index(&self, id: AvroTypeId) -> &AvroType {
        &self.types[id.0 as usize]
    }
}
