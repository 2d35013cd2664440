//! Shows the payloads of records: keys, values, and values of headers. Below each are its schema id, its text, its Avro
//! fields, and the items of a subdissector.

use std::ffi::{CStr, c_int};

use kraft_analysis::current_format_field;
use kraft_protocol::bytes::{ByteRange, FieldId, payload};
use kraft_protocol::decode::records::{RECORD_HEADER_VALUE, RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE};
use kraft_protocol::decode::{JsonShape, schema_registry};
use kraft_protocol::schema::messages::GENERATED;
use kraft_protocol::schema::{self, FieldSpec};
use kraft_protocol::summary::records::{as_printable_text, printable_prefix};
use kraft_protocol::util::text;

use super::item::{set_generated, set_label, set_text};
use super::painter::Painter;
use crate::epan::registry::{HeaderField, Registry};
use crate::epan::sys;

/// Wireshark's JSON dissector gives up at 100 levels of its parser, and needs up to seven for each object.
const MAX_JSON_DEPTH: usize = 12;
/// The items that the JSON dissector adds for a member, including hidden ones with the path.
const ITEMS_PER_JSON_VALUE: usize = 8;
/// The bytes of a path that take as much memory as an item: that dissector copies the path of each value several times.
const PATH_BYTES_PER_ITEM: usize = 64;
/// The items that take as much memory as the parser's tokens for one escape sequence.
const ITEMS_PER_JSON_ESCAPE: usize = 3;
/// The part of [`MAX_ITEMS`](super::painter::MAX_ITEMS) that JSON may take, in all messages of a frame together.
const MAX_JSON_ITEMS: u32 = 400_000;

/// The part of a record that a payload is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PayloadRole {
    Key,
    Value,
    Header,
}

impl PayloadRole {
    /// The role of a field, or `None` if it is not a payload.
    pub(super) fn of(id: FieldId) -> Option<PayloadRole> {
        match id {
            RECORD_KEY | SET_KEY => Some(PayloadRole::Key),
            RECORD_VALUE | SET_VALUE => Some(PayloadRole::Value),
            RECORD_HEADER_VALUE => Some(PayloadRole::Header),
            _ => None,
        }
    }

    /// The field that has the payload as text.
    fn text_field(self, registry: &Registry) -> Option<HeaderField> {
        let id = match self {
            PayloadRole::Key => const { GENERATED.id_of("KeyText") },
            PayloadRole::Value => const { GENERATED.id_of("ValueText") },
            PayloadRole::Header => const { GENERATED.id_of("HeaderText") },
        };
        registry.hf_by_id(id)
    }

    /// The field that has the schema id of the payload. Headers have none.
    fn schema_id_field(self, registry: &Registry) -> Option<HeaderField> {
        let id = match self {
            PayloadRole::Key => const { GENERATED.id_of("KeySchemaId") },
            PayloadRole::Value => const { GENERATED.id_of("ValueSchemaId") },
            PayloadRole::Header => return None,
        };
        registry.hf_by_id(id)
    }
}

/// Whether a schema id is referenced. If so, topic names must be tracked, because internal topics have no schema ids.
pub(super) fn needs_schema_ids(registry: &Registry) -> bool {
    let is_referenced = |role: PayloadRole| role.schema_id_field(registry).is_some_and(HeaderField::is_referenced);
    is_referenced(PayloadRole::Key) || is_referenced(PayloadRole::Value)
}

/// The memory that the JSON dissector needs for a document, as a number of tree items.
fn json_items(shape: JsonShape) -> u32 {
    let path_items = shape.depth.saturating_mul(shape.longest_name) / PATH_BYTES_PER_ITEM;
    let of_values = shape.values.saturating_mul(ITEMS_PER_JSON_VALUE + path_items);
    let items = of_values.saturating_add(shape.escapes * ITEMS_PER_JSON_ESCAPE);
    items.try_into().unwrap_or(u32::MAX)
}

impl Painter<'_> {
    /// Adds the items that are needed of a payload that is not secret.
    #[inline(never)]
    pub(super) unsafe fn add_payload(&mut self, role: PayloadRole, id: FieldId, range: ByteRange, prefix: u8) {
        let registry = self.registry;
        let Some(field) = schema::field(id) else { return };
        let Some(hf) = registry.hf(field) else { return };
        let bytes = payload(self.bytes, range.at, range.len, prefix);
        let start = range.at + u32::from(prefix);
        let mut tree = self.tree();

        // SAFETY: as the caller promises.
        unsafe {
            if self.needs(hf) {
                let item = self.add_bytes(field, hf.id(), range, prefix);
                if self.is_visible {
                    self.set_text_label(field, item, schema_registry::json_payload(bytes));
                }
                tree = sys::proto_item_add_subtree(item, registry.subtree(field));
                self.item_count += 1;
                self.finish_item(id, range, item);
            }
            if let Some(alias) = current_format_field(id).and_then(|alias| self.needed_hf(alias)) {
                self.item_count += 1;
                sys::kraft_set_hidden(self.add_bytes(field, alias.id(), range, prefix));
            }
            if let Some(hf) = role.schema_id_field(registry) {
                let needs_avro = self.avro.is_some() && self.packet.needs_payloads != 0;
                if needs_avro || self.needs(hf) {
                    self.add_schema_items(hf, tree, start, bytes);
                }
            }
            // A visible tree alone does not need this field, because the label of the payload has the text already.
            if let Some(hf) = role.text_field(registry).filter(|hf| hf.is_referenced()) {
                self.add_payload_text(hf, tree, start, bytes);
            }
            if let Some(handle) = self.selected_subdissector(role) {
                self.queue_subdissector(handle, tree, start, bytes);
            } else if role == PayloadRole::Value && !self.packet.json.is_null() {
                self.queue_json(tree, start, bytes);
            }
        }
    }

    /// Labels a payload with its text, if it is printable. For filters and exports, it is still bytes.
    unsafe fn set_text_label(&mut self, field: &FieldSpec, item: *mut sys::proto_item, bytes: &[u8]) {
        let Some(printable) = printable_prefix(bytes) else {
            return;
        };
        self.text.clear();
        self.text.extend([field.title(), ": "]);
        text::write_text(printable.as_bytes(), self.text);
        if printable.len() < bytes.len() {
            self.text.push_str("...");
        }
        self.terminate_text();
        // SAFETY: as the caller promises.
        unsafe { set_label(item, self.text) };
    }

    /// Adds the schema id of the bytes at `start`, if they have one, and then their Avro fields or a note. `hf` is the
    /// field of the id.
    unsafe fn add_schema_items(&mut self, hf: HeaderField, tree: *mut sys::proto_tree, start: u32, bytes: &[u8]) {
        let Some((id, _)) = schema_registry::split_prefix(bytes) else {
            return;
        };
        let is_topic_known = self.load_topic_name();
        if is_topic_known && schema_registry::is_internal_topic(self.text.as_bytes()) {
            return;
        }

        // The datum borrows the decoder while items are added.
        let mut decoder = self.avro.take();
        let decoded = decoder.as_mut().map_or(Ok(None), |decoder| decoder.decode(bytes));
        // The decoder knows more: bytes that match their schema have a prefix, even if they look like numbers.
        let has_id = !matches!(decoded, Ok(None)) || schema_registry::schema_id(bytes).is_some();
        let range = ByteRange {
            at: start,
            len: bytes.len() as u32,
        };
        // SAFETY: as the caller promises.
        unsafe {
            if has_id && self.needs(hf) {
                self.item_count += 1;
                set_generated(sys::kraft_add_uint(tree, hf.id(), self.tvb, start as c_int, 0, id));
            }
            match decoded {
                Ok(Some(datum)) => self.add_avro_datum(tree, range, datum),
                Ok(None) => {}
                Err(problem) => self.add_avro_problem(tree, range, &problem),
            }
        }
        self.count_avro_values(decoder.as_ref().map_or(0, |decoder| decoder.values_read()));
        self.avro = decoder;
    }

    /// Adds the bytes at `start` as a hidden string for filters and exports, if they are printable.
    unsafe fn add_payload_text(&mut self, hf: HeaderField, tree: *mut sys::proto_tree, start: u32, bytes: &[u8]) {
        let Some(printable) = as_printable_text(schema_registry::json_payload(bytes)) else {
            return;
        };
        self.text.clear();
        self.text.extend([printable, "\0"]);
        self.item_count += 1;
        // SAFETY: as the caller promises; epan copies the text.
        unsafe {
            let item = sys::kraft_add_string(tree, hf.id(), self.tvb, start as c_int, 0, self.text.as_ptr().cast());
            sys::kraft_set_hidden(item);
        }
    }

    /// The dissector that Decode As or a script has selected for this part of the surrounding topic's records, if any.
    unsafe fn selected_subdissector(&mut self, role: PayloadRole) -> Option<sys::dissector_handle_t> {
        if self.packet.has_subdissectors == 0 || role == PayloadRole::Header || !self.load_topic_name() {
            return None;
        }
        self.terminate_text();

        let is_key = role == PayloadRole::Key;
        // SAFETY: as the caller promises. The topic is only used for a lookup.
        let handle = unsafe { sys::kraft_find_subdissector(self.packet, self.text.as_ptr().cast(), is_key.into()) };
        if handle.is_null() { None } else { Some(handle) }
    }

    /// Queues the value at `start` for the JSON dissector, if it is JSON and the tree has room for its items.
    unsafe fn queue_json(&mut self, tree: *mut sys::proto_tree, start: u32, bytes: &[u8]) {
        let Some(shape) = JsonShape::of(schema_registry::json_payload(bytes)) else {
            return;
        };
        let items = json_items(shape);
        let room_in_frame = MAX_JSON_ITEMS - *self.json_items;
        let room_in_message = self.max_items.saturating_sub(self.item_count);
        if shape.depth > MAX_JSON_DEPTH || items > room_in_frame.min(room_in_message) {
            self.has_omitted_items |= HeaderField::by_name("json").is_some_and(HeaderField::is_referenced);
            if self.is_visible {
                // SAFETY: as the caller promises. In a visible tree, `tree` is the item of the value.
                unsafe { sys::kraft_append_text(tree, c" (not shown as JSON: too large or too deep)".as_ptr()) };
            }
            return;
        }
        *self.json_items += items;
        self.max_items -= items;
        // SAFETY: as the caller promises.
        unsafe { self.queue_subdissector(self.packet.json, tree, start, bytes) };
    }

    /// Queues the key or value at `start` for a subdissector. The shim calls it after Rust has returned.
    unsafe fn queue_subdissector(
        &self,
        handle: sys::dissector_handle_t,
        tree: *mut sys::proto_tree,
        start: u32,
        bytes: &[u8],
    ) {
        // SAFETY: the handle comes from epan. The name of a dissector is null, or ends with NUL.
        let name = unsafe {
            let name = sys::dissector_handle_get_dissector_name(handle);
            if name.is_null() { c"" } else { CStr::from_ptr(name) }
        };
        let data = match name.to_bytes() {
            b"json" => schema_registry::json_payload(bytes),
            b"protobuf" => schema_registry::protobuf_payload(bytes),
            // Other formats can start with 0, and a dissector in Lua may want the schema id.
            _ => bytes,
        };
        if data.is_empty() {
            return;
        }

        let data_start = start + (bytes.len() - data.len()) as u32;
        // SAFETY: as the caller promises.
        unsafe { sys::kraft_queue_subdissector(self.packet, handle, self.tvb, data_start, data.len() as u32, tree) };
    }

    /// Replaces the current text with the name of the surrounding topic. Returns false if that is unknown.
    fn load_topic_name(&mut self) -> bool {
        let Some(topic) = self.struct_name() else { return false };
        if let Some(name) = topic.text() {
            set_text(name, self.text);
            return true;
        }
        let Some(topic_id) = topic.uuid() else { return false };
        self.write_topic_name(topic_id, set_text)
    }
}
