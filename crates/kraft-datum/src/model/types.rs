//! The types of all schemas that have been parsed, in one table.

use std::ops::Index;
use std::sync::Arc;

use foldhash::HashMap;

use super::logical::LogicalType;

/// The serialization format of a key or value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DatumFormat {
    /// The binary encoding of Apache Avro.
    Avro,
    /// The wire format of Protocol Buffers.
    Protobuf,
}

/// The maximum length of a name in bytes. The output repeats a name for each value.
pub(crate) const MAX_NAME_LEN: usize = 256;

/// The position of a type in a [`TypeTable`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct DatumTypeId(u32);

/// A type, with all that is needed to read a value. Names are full names, with their namespace.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) enum DatumType {
    Null,
    Boolean,
    Int(Option<LogicalType>),
    Long(Option<LogicalType>),
    /// An integer of 64 bits without a sign, which only Protobuf has.
    Unsigned,
    Float,
    Double,
    Bytes(Option<LogicalType>),
    String,
    Record {
        name: Arc<str>,
        fields: Vec<RecordMember>,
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
    Array(DatumTypeId),
    Map(DatumTypeId),
    Union(Vec<DatumTypeId>),
    /// A name whose definition is not complete where it is used: the type is recursive, or is in another file. The
    /// number is an index into [`TypeTable::references`].
    Reference(usize),
}

impl DatumType {
    /// Whether this is a record, an enum or a fixed.
    pub(crate) const fn is_named(&self) -> bool {
        matches!(
            self,
            DatumType::Record { .. } | DatumType::Enum { .. } | DatumType::Fixed { .. }
        )
    }

    /// The full name of a named type, and otherwise the name of its kind, such as `array`.
    pub(crate) fn name(&self) -> &str {
        match self {
            DatumType::Null => "null",
            DatumType::Boolean => "boolean",
            DatumType::Int(_) => "int",
            DatumType::Long(_) | DatumType::Unsigned => "long",
            DatumType::Float => "float",
            DatumType::Double => "double",
            DatumType::Bytes(_) => "bytes",
            DatumType::String => "string",
            DatumType::Record { name, .. } | DatumType::Enum { name, .. } | DatumType::Fixed { name, .. } => name,
            DatumType::Array(_) => "array",
            DatumType::Map(_) => "map",
            DatumType::Union(_) => "union",
            DatumType::Reference(_) => "reference",
        }
    }
}

/// A field in the definition of a record.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct RecordMember {
    pub(crate) name: Arc<str>,
    pub(crate) type_id: DatumTypeId,
}

/// The use of a name in one schema.
#[derive(Debug)]
pub(crate) struct NameReference {
    /// The id of the schema that uses the name, or `u64::MAX` if it has none.
    pub(crate) schema_id: u64,
    pub(crate) full_name: Arc<str>,
    /// The name as it is written. Like Avro's Java library, the parser falls back to a type without a namespace.
    pub(crate) written_name: Arc<str>,
    /// The definition in the same schema, or in one that the registry lists as its reference.
    pub(crate) resolved: Option<DatumTypeId>,
}

/// The definition of a name in a schema.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NameDefinition {
    pub(crate) schema_id: u64,
    pub(crate) type_id: DatumTypeId,
}

/// Stores each distinct type once. So equal definitions in different files have the same id, and the many versions of
/// a schema share most of their memory.
#[derive(Debug, Default)]
pub(crate) struct TypeTable {
    types: Vec<Arc<DatumType>>,
    ids: HashMap<Arc<DatumType>, DatumTypeId>,
    pub(crate) references: Vec<NameReference>,
    /// The distinct definitions of each name, in the order of the first schema that has them. Empty until a schema
    /// uses a name from another file.
    pub(crate) definitions: HashMap<Arc<str>, Vec<NameDefinition>>,
}

impl TypeTable {
    /// Returns the id of a type, which is added if it is new.
    pub(crate) fn intern(&mut self, datum_type: DatumType) -> DatumTypeId {
        if let Some(id) = self.ids.get(&datum_type) {
            return *id;
        }
        let id = DatumTypeId(self.types.len() as u32);
        let datum_type = Arc::new(datum_type);
        self.types.push(Arc::clone(&datum_type));
        self.ids.insert(datum_type, id);
        id
    }

    /// The definitions in other files that a reference may mean. A registry only accepts references to schemas that
    /// it has already, so later ids only count if no earlier one defines the name, as after an import.
    pub(crate) fn candidates(&self, reference: &NameReference) -> &[NameDefinition] {
        let by_full_name = self.definitions.get(&reference.full_name);
        let Some(all) = by_full_name.or_else(|| self.definitions.get(&reference.written_name)) else {
            return &[];
        };
        let earlier = all.partition_point(|definition| definition.schema_id <= reference.schema_id);
        if earlier > 0 { &all[..earlier] } else { all }
    }
}

impl Index<DatumTypeId> for TypeTable {
    type Output = DatumType;

    #[inline]
    fn index(&self, id: DatumTypeId) -> &DatumType {
        &self.types[id.0 as usize]
    }
}
