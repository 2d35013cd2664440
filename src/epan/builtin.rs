//! The filter names of Wireshark's own Kafka dissector, whose port the plugin takes.
//!
//! Filters, columns and scripts of many people use these names. They also find the messages that this plugin decodes: the fields are
//! added as hidden items, but only while somebody asks for one of them.

use std::ffi::CStr;
use std::sync::OnceLock;

use super::register::HeaderField;
use super::sys;

/// A field of Wireshark's own dissector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BuiltinField {
    /// In requests and responses.
    ApiKey,
    /// In requests.
    RequestKey,
    /// In responses.
    ResponseKey,
    /// In requests.
    ApiVersion,
    /// In requests.
    RequestVersion,
    /// In responses.
    ResponseVersion,
    /// In both.
    CorrelationId,
    /// In both.
    Length,
    /// In requests.
    ClientId,
    /// Every error code, also 0.
    Error,
    /// A topic.
    Topic,
    /// A partition.
    PartitionId,
    /// An offset.
    Offset,
    /// A group.
    ConsumerGroup,
    /// The frame of the request, in a response.
    RequestFrame,
}

/// All of them in the order of [`BuiltinField`], with their filter names and types.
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
    let mut place = 0;
    while place < NAMES.len() {
        assert!(NAMES[place].0 as usize == place, "NAMES has another order than Name");
        place += 1;
    }
};

/// The fields of Wireshark's own dissector that this Wireshark has.
pub(crate) struct BuiltinFields {
    /// The protocol itself.
    pub(crate) protocol: HeaderField,
    /// In the order of [`NAMES`].
    fields: [Option<HeaderField>; NAMES.len()],
}

struct BuiltinFieldsCell(OnceLock<Option<BuiltinFields>>);

// SAFETY: epan registers and dissects in a single thread.
unsafe impl Sync for BuiltinFieldsCell {}

static BUILTIN_FIELDS: BuiltinFieldsCell = BuiltinFieldsCell(OnceLock::new());

/// The fields; `None` if there is no such dissector.
pub(crate) fn builtin_fields() -> Option<&'static BuiltinFields> {
    BUILTIN_FIELDS.0.get()?.as_ref()
}

/// Finds the fields. A field of another type is left out, because epan would report a bug when it is used.
///
/// # Safety
/// Call this only when all dissectors have registered their fields.
pub(crate) unsafe fn find_fields() {
    BUILTIN_FIELDS.0.get_or_init(|| {
        // SAFETY: as the caller promises.
        let protocol = unsafe { HeaderField::by_name(c"kafka", sys::FT_PROTOCOL) }?;
        // SAFETY: as above.
        let fields = NAMES.map(|(_, name, kind)| unsafe { HeaderField::by_name(name, kind) });
        Some(BuiltinFields { protocol, fields })
    });
}

impl BuiltinFields {
    /// Whether tshark prints one of the fields, but does not mark it as needed.
    pub(crate) fn is_printed(&self) -> bool {
        self.fields.iter().flatten().any(|hf| hf.is_printed())
    }

    /// The field and its type, if somebody asks for it.
    pub(crate) fn if_requested(&self, name: BuiltinField) -> Option<(HeaderField, sys::ftenum)> {
        let place = name as usize;
        Some((self.fields[place].filter(|hf| hf.is_requested())?, NAMES[place].2))
    }
}
