//! The filter names of Wireshark's built-in Kafka dissector, whose port the plugin takes over.
//!
//! Many users have filters, columns and scripts with these names. They also match the messages that this plugin
//! decodes: the fields are added as hidden items, but only while one of them is requested.

use std::ffi::CStr;
use std::sync::OnceLock;

use super::registry::HeaderField;
use super::sys;

/// A field of Wireshark's built-in Kafka dissector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BuiltinField {
    /// The API key, in requests and responses.
    ApiKey,
    /// The API key, in requests.
    RequestKey,
    /// The API key, in responses.
    ResponseKey,
    /// The API version, in requests.
    ApiVersion,
    /// Another name for the API version, in requests.
    RequestVersion,
    /// The API version, in responses.
    ResponseVersion,
    /// The correlation id, in requests and responses.
    CorrelationId,
    /// The size prefix, in requests and responses.
    Length,
    /// The client id, in requests.
    ClientId,
    /// Every error code, including 0.
    Error,
    /// A topic name.
    Topic,
    /// A partition index.
    PartitionId,
    /// An offset.
    Offset,
    /// A group id.
    ConsumerGroup,
    /// The frame of the request, in a response.
    RequestFrame,
}

/// A registered field of the built-in dissector, with its type.
#[derive(Clone, Copy)]
pub(crate) struct TypedField {
    /// The registered field.
    pub(crate) hf: HeaderField,
    /// The type, which determines the function that adds an item.
    pub(crate) kind: sys::ftenum,
}

/// The filter name and type of each field, in the order of [`BuiltinField`].
const NAMES: [(BuiltinField, &CStr, sys::ftenum); 15] = [
    (BuiltinField::ApiKey, c"kafka.api_key", sys::FT_INT16),
    (BuiltinField::RequestKey, c"kafka.request_key", sys::FT_INT16),
    (BuiltinField::ResponseKey, c"kafka.response_key", sys::FT_INT16),
    (BuiltinField::ApiVersion, c"kafka.api_version", sys::FT_INT16),
    (BuiltinField::RequestVersion, c"kafka.request.version", sys::FT_INT16),
    (BuiltinField::ResponseVersion, c"kafka.response.version", sys::FT_INT16),
    (BuiltinField::CorrelationId, c"kafka.correlation_id", sys::FT_INT32),
    (BuiltinField::Length, c"kafka.len", sys::FT_INT32),
    (BuiltinField::ClientId, c"kafka.client_id", sys::FT_STRING),
    (BuiltinField::Error, c"kafka.error", sys::FT_INT16),
    (BuiltinField::Topic, c"kafka.topic_name", sys::FT_STRING),
    (BuiltinField::PartitionId, c"kafka.partition_id", sys::FT_INT32),
    (BuiltinField::Offset, c"kafka.offset", sys::FT_INT64),
    (BuiltinField::ConsumerGroup, c"kafka.consumer_group", sys::FT_STRING),
    (BuiltinField::RequestFrame, c"kafka.request_frame", sys::FT_FRAMENUM),
];

const _: () = {
    let mut index = 0;
    while index < NAMES.len() {
        assert!(
            NAMES[index].0 as usize == index,
            "NAMES must be in the order of BuiltinField"
        );
        index += 1;
    }
};

/// The fields of the built-in dissector that this Wireshark has.
pub(crate) struct BuiltinFields {
    /// The protocol itself.
    pub(crate) protocol: HeaderField,
    /// The fields, in the order of [`NAMES`].
    fields: [Option<HeaderField>; NAMES.len()],
}

struct BuiltinFieldsCell(OnceLock<Option<BuiltinFields>>);

// SAFETY: epan registers and dissects in a single thread.
unsafe impl Sync for BuiltinFieldsCell {}

static BUILTIN_FIELDS: BuiltinFieldsCell = BuiltinFieldsCell(OnceLock::new());

/// The fields of the built-in dissector; `None` if this Wireshark has no such dissector.
pub(crate) fn builtin_fields() -> Option<&'static BuiltinFields> {
    BUILTIN_FIELDS.0.get()?.as_ref()
}

/// Looks up the fields of the built-in dissector. A field of an unexpected type is left out, because epan would report
/// a bug when it is used.
///
/// # Safety
/// Call this only when all dissectors have registered their fields.
pub(crate) unsafe fn find_fields() {
    BUILTIN_FIELDS.0.get_or_init(|| {
        let protocol = HeaderField::by_name("kafka")?;
        let fields =
            NAMES.map(|(_, name, kind)| HeaderField::by_name(name.to_str().ok()?).filter(|hf| hf.kind() == kind));
        Some(BuiltinFields { protocol, fields })
    });
}

impl BuiltinFields {
    /// Returns a field if this Wireshark has it, and a filter, column or output option needs it.
    pub(crate) fn if_referenced(&self, field: BuiltinField) -> Option<TypedField> {
        let hf = self.fields[field as usize]?;
        if !hf.is_referenced() {
            return None;
        }
        let (_, _, kind) = NAMES[field as usize];
        Some(TypedField { hf, kind })
    }
}
