//! The data of clients: keys, values, and values of headers. Below them are their schema id, their text, and what another dissector shows.

use std::ffi::{CStr, c_int};

use super::{Painter, generated, set_label, set_text};
use crate::bytes::tape::{ByteRange, FieldId, payload};
use crate::bytes::text;
use crate::decode::records::{RECORD_HEADER_VALUE, RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE};
use crate::decode::schema_registry;
use crate::epan::register::{HeaderField, Registry};
use crate::epan::sys;
use crate::schema::messages::GENERATED;
use crate::schema::{self, FieldSpec};
use crate::summary::records::{as_printable_text, printable_prefix};

/// What a payload is to its record.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PayloadRole {
    Key,
    Value,
    Header,
}

impl PayloadRole {
    /// The role of a field, if it is a payload.
    pub(super) fn of(id: FieldId) -> Option<PayloadRole> {
        match id {
            RECORD_KEY | SET_KEY => Some(PayloadRole::Key),
            RECORD_VALUE | SET_VALUE => Some(PayloadRole::Value),
            RECORD_HEADER_VALUE => Some(PayloadRole::Header),
            _ => None,
        }
    }

    fn text(self, registered: &Registry) -> Option<HeaderField> {
        registered.hf(schema::field(match self {
            PayloadRole::Key => const { GENERATED.id_of("KeyText") },
            PayloadRole::Value => const { GENERATED.id_of("ValueText") },
            PayloadRole::Header => const { GENERATED.id_of("HeaderText") },
        })?)
    }

    fn schema_id(self, registered: &Registry) -> Option<HeaderField> {
        registered.hf(schema::field(match self {
            PayloadRole::Key => const { GENERATED.id_of("KeySchemaId") },
            PayloadRole::Value => const { GENERATED.id_of("ValueSchemaId") },
            PayloadRole::Header => return None,
        })?)
    }
}

/// Whether a schema id is needed. It depends on the name of the topic.
pub(super) fn needs_schema_ids(registered: &Registry) -> bool {
    [PayloadRole::Key, PayloadRole::Value]
        .iter()
        .any(|role| role.schema_id(registered).is_some_and(HeaderField::is_referenced))
}

impl Painter<'_> {
    /// Adds what is needed of a payload that is not secret.
    ///
    /// # Safety
    /// As for [`paint`](super::paint). This also applies to all following functions.
    #[inline(never)]
    pub(super) unsafe fn payload(&mut self, role: PayloadRole, id: FieldId, place: ByteRange, prefix: u8) {
        let registered = self.registered;
        let Some((field, hf)) = schema::field(id).and_then(|field| Some((field, registered.hf(field)?))) else {
            return;
        };
        let bytes = payload(self.pdu, place.at, place.len, prefix);
        let start = place.at + u32::from(prefix);
        let mut tree = self.tree();
        // SAFETY: as the caller promises.
        unsafe {
            if self.shows(hf) {
                let added = self.bytes(hf.id(), place.at, place.len, prefix);
                if self.visible {
                    self.show_text(field, added, schema_registry::json_payload(bytes));
                }
                tree = sys::proto_item_add_subtree(added, registered.subtree(field));
                self.items += 1;
                self.last = (Some(id), added);
                self.findings_at(place, added);
            }
            if let Some(hf) = role.schema_id(registered).filter(|hf| self.shows(*hf)) {
                self.schema_id(hf, tree, start, bytes);
            }
            // Not in every visible tree, because the line above has the text already.
            if let Some(hf) = role.text(registered).filter(|hf| hf.is_requested()) {
                self.whole_text(hf, tree, start, bytes);
            }
            if self.packet.has_subdissectors != 0 && role != PayloadRole::Header {
                self.offer(role, tree, start, bytes);
            }
        }
    }

    /// Shows a payload as text, if it is one. For filters and exports, it is still bytes.
    unsafe fn show_text(&mut self, field: &FieldSpec, item: *mut sys::proto_item, bytes: &[u8]) {
        let Some(shown) = printable_prefix(bytes) else { return };
        self.text.clear();
        self.text.extend([field.title(), ": "]);
        text::write_text(shown.as_bytes(), self.text);
        if shown.len() < bytes.len() {
            self.text.push_str("...");
        }
        self.end_text();
        // SAFETY: as the caller promises.
        unsafe { set_label(item, self.text) };
    }

    /// Adds the schema id of the bytes at `start`, if they have one.
    unsafe fn schema_id(&mut self, hf: HeaderField, tree: *mut sys::proto_tree, start: u32, bytes: &[u8]) {
        let Some(id) = schema_registry::schema_id(bytes) else {
            return;
        };
        if self.write_topic() && schema_registry::is_internal_topic(self.text.as_bytes()) {
            return;
        }
        self.items += 1;
        // SAFETY: as the caller promises.
        unsafe { generated(sys::proto_tree_add_uint(tree, hf.id(), self.tvb, start as c_int, 0, id)) };
    }

    /// Adds the bytes at `start` as text for filters and exports, if they are one.
    unsafe fn whole_text(&mut self, hf: HeaderField, tree: *mut sys::proto_tree, start: u32, bytes: &[u8]) {
        let Some(whole) = as_printable_text(schema_registry::json_payload(bytes)) else {
            return;
        };
        self.text.clear();
        self.text.extend([whole, "\0"]);
        self.items += 1;
        // SAFETY: as the caller promises; epan copies the text.
        unsafe {
            let text = self.text.as_ptr().cast();
            sys::kraft_set_hidden(sys::proto_tree_add_string(
                tree,
                hf.id(),
                self.tvb,
                start as c_int,
                0,
                text,
            ));
        }
    }

    /// Passes the key or value at `start` to another dissector, if one is selected for the topic.
    unsafe fn offer(&mut self, role: PayloadRole, tree: *mut sys::proto_tree, start: u32, bytes: &[u8]) {
        if !self.write_topic() {
            return;
        }
        self.end_text();
        // SAFETY: as the caller promises. The topic is only used for a lookup. The name of a dissector is null, or ends with NUL.
        unsafe {
            let format = sys::kraft_find_subdissector(
                self.packet,
                self.text.as_ptr().cast(),
                (role == PayloadRole::Key).into(),
            );
            if format.is_null() {
                return;
            }
            let name = sys::dissector_handle_get_dissector_name(format);
            let data = match (!name.is_null()).then(|| CStr::from_ptr(name).to_bytes()) {
                Some(b"json") => schema_registry::json_payload(bytes),
                Some(b"protobuf") => schema_registry::protobuf_payload(bytes),
                // Other formats can start with 0, and a dissector in Lua may want the schema id.
                _ => bytes,
            };
            if !data.is_empty() {
                let start = start + (bytes.len() - data.len()) as u32;
                sys::kraft_queue_subdissector(self.packet, format, self.tvb, start, data.len() as u32, tree);
            }
        }
    }

    /// Replaces the current text with the name of the topic. Returns false if that is unknown.
    fn write_topic(&mut self) -> bool {
        let Some(topic) = self.name() else { return false };
        match topic.text() {
            Some(name) => {
                set_text(name, self.text);
                true
            }
            None => topic.uuid().is_some_and(|id| self.with_topic_name(id, set_text)),
        }
    }
}
