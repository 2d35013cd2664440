//! The record headers in which serializers name a schema.

/// The header of Confluent's `HeaderSchemaIdSerializer` for a value.
pub(crate) const CONFLUENT_VALUE_HEADER: &[u8] = b"__value_schema_id";
/// The first byte of that header, which a GUID follows.
pub(crate) const CONFLUENT_HEADER_VERSION: u8 = 1;
/// The length of that header without message indexes.
pub(crate) const CONFLUENT_HEADER_LEN: usize = 17;

#[derive(Clone, Copy)]
enum HeaderKind {
    Confluent,
    GlobalId,
    ContentId,
    ProtobufType,
}

/// The kind of a header, and whether it is about the key.
fn kind_of(name: &[u8]) -> Option<(HeaderKind, bool)> {
    let kind = match name {
        b"__key_schema_id" => (HeaderKind::Confluent, true),
        CONFLUENT_VALUE_HEADER => (HeaderKind::Confluent, false),
        b"apicurio.key.globalId" => (HeaderKind::GlobalId, true),
        b"apicurio.value.globalId" => (HeaderKind::GlobalId, false),
        b"apicurio.key.contentId" => (HeaderKind::ContentId, true),
        b"apicurio.value.contentId" => (HeaderKind::ContentId, false),
        b"apicurio.protobuf.type.key" => (HeaderKind::ProtobufType, true),
        b"apicurio.protobuf.type" => (HeaderKind::ProtobufType, false),
        _ => return None,
    };
    Some(kind)
}

/// Whether a serializer uses a header of this name for the schema of a key or value.
pub(crate) fn is_schema_header(name: &[u8]) -> bool {
    kind_of(name).is_some()
}

/// What the headers of a record say about the schema of either its key or its value.
#[derive(Clone, Copy, Debug)]
pub struct SchemaHeaders<'a> {
    /// Whether these are the headers for the key.
    pub is_key: bool,
    pub(super) confluent: Option<&'a [u8]>,
    pub(super) global_id: Option<&'a [u8]>,
    pub(super) content_id: Option<&'a [u8]>,
    pub(super) protobuf_type: Option<&'a [u8]>,
}

impl<'a> SchemaHeaders<'a> {
    /// The result for a record without headers.
    pub const fn none(is_key: bool) -> SchemaHeaders<'a> {
        SchemaHeaders {
            is_key,
            confluent: None,
            global_id: None,
            content_id: None,
            protobuf_type: None,
        }
    }

    /// Takes note of the next header. As for the deserializers, the last one of each name counts.
    pub fn add(&mut self, name: &[u8], value: Option<&'a [u8]>) {
        let Some((kind, is_key)) = kind_of(name) else { return };
        if is_key != self.is_key {
            return;
        }
        match kind {
            HeaderKind::Confluent => self.confluent = value,
            HeaderKind::GlobalId => self.global_id = value,
            HeaderKind::ContentId => self.content_id = value,
            HeaderKind::ProtobufType => self.protobuf_type = value,
        }
    }
}
