//! The closed sets of the definitions. A variant of a type has the name of its counterpart in `src/schema/model.rs`, so
//! its `Debug` output is valid in the generated code.

/// The role of a message in the protocol.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MessageKind {
    /// A structure around messages, such as the size prefix or a record batch.
    Framing,
    Header,
    Request,
    Response,
    /// A record of the metadata log.
    Metadata,
    /// A structure inside a bytes field or a control record.
    Data,
    CoordinatorKey,
    CoordinatorValue,
}

impl MessageKind {
    /// Parses the `type` of a message.
    pub(crate) fn parse(name: &str) -> Option<MessageKind> {
        Some(match name {
            "framing" => MessageKind::Framing,
            "header" => MessageKind::Header,
            "request" => MessageKind::Request,
            "response" => MessageKind::Response,
            "metadata" => MessageKind::Metadata,
            "data" => MessageKind::Data,
            "coordinator-key" => MessageKind::CoordinatorKey,
            "coordinator-value" => MessageKind::CoordinatorValue,
            _ => return None,
        })
    }
}

/// The type of a field that is neither a struct nor an array.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Primitive {
    Bool,
    Int8,
    Int16,
    Uint16,
    Int32,
    Uint32,
    Int64,
    Float64,
    Crc,
    Uvarint,
    Varint,
    Varlong,
    Uuid,
    String,
    Bytes,
    Records,
    Rest,
    Tags,
}

impl Primitive {
    /// Parses the `type` of a field. Any other name is that of a struct or an array.
    pub(crate) fn parse(name: &str) -> Option<Primitive> {
        Some(match name {
            "bool" => Primitive::Bool,
            "int8" => Primitive::Int8,
            "int16" => Primitive::Int16,
            "uint16" => Primitive::Uint16,
            "int32" => Primitive::Int32,
            "uint32" => Primitive::Uint32,
            "int64" => Primitive::Int64,
            "float64" => Primitive::Float64,
            "crc" => Primitive::Crc,
            "uvarint" => Primitive::Uvarint,
            "varint" => Primitive::Varint,
            "varlong" => Primitive::Varlong,
            "uuid" => Primitive::Uuid,
            "string" => Primitive::String,
            "bytes" => Primitive::Bytes,
            "records" => Primitive::Records,
            "rest" => Primitive::Rest,
            "tags" => Primitive::Tags,
            _ => return None,
        })
    }

    /// The type of the filter for a field of this type.
    pub(crate) fn filter_type(self) -> FilterType {
        match self {
            Primitive::Bool => FilterType::Bool,
            Primitive::Int8 => FilterType::Int8,
            Primitive::Int16 => FilterType::Int16,
            Primitive::Uint16 => FilterType::Uint16,
            Primitive::Int32 | Primitive::Varint => FilterType::Int32,
            Primitive::Crc => FilterType::Crc,
            Primitive::Uint32 | Primitive::Uvarint | Primitive::Tags => FilterType::Uint32,
            Primitive::Int64 | Primitive::Varlong => FilterType::Int64,
            Primitive::Float64 => FilterType::Float64,
            Primitive::Uuid => FilterType::Uuid,
            Primitive::String => FilterType::String,
            Primitive::Bytes | Primitive::Records | Primitive::Rest => FilterType::Bytes,
        }
    }
}

/// The type of a filter. The integers of each sign are in the order of their widths.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum FilterType {
    None,
    Bool,
    Int8,
    Int16,
    Int32,
    Int64,
    Uint16,
    Uint32,
    Crc,
    Float64,
    Uuid,
    String,
    Bytes,
    Frame,
    Duration,
}

impl FilterType {
    /// Parses the `type` of a field in `generated.json`.
    pub(crate) fn parse(name: &str) -> Option<FilterType> {
        Some(match name {
            "None" => FilterType::None,
            "Bool" => FilterType::Bool,
            "Int8" => FilterType::Int8,
            "Int16" => FilterType::Int16,
            "Int32" => FilterType::Int32,
            "Int64" => FilterType::Int64,
            "Uint16" => FilterType::Uint16,
            "Uint32" => FilterType::Uint32,
            "Crc" => FilterType::Crc,
            "Float64" => FilterType::Float64,
            "Uuid" => FilterType::Uuid,
            "String" => FilterType::String,
            "Bytes" => FilterType::Bytes,
            "Frame" => FilterType::Frame,
            "Duration" => FilterType::Duration,
            _ => return None,
        })
    }

    /// The widest type that can share a filter with this one.
    pub(crate) fn family(self) -> FilterType {
        match self {
            FilterType::Int8 | FilterType::Int16 => FilterType::Int32,
            FilterType::Uint16 => FilterType::Uint32,
            other => other,
        }
    }
}

/// What the value of a field means, as far as that changes how it is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldStyle {
    Plain,
    Secret,
    Config,
    Operations,
    Aspect,
    Derived,
    Time,
}
