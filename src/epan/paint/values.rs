//! Adds the item for a single value, according to its type.

use std::ffi::c_int;
use std::fmt::Write;

use kraft_protocol::bytes::{ByteRange, FieldId, FieldValue, payload};
use kraft_protocol::decode::sasl;
use kraft_protocol::schema::messages::GENERATED;
use kraft_protocol::schema::values::{ValueNames, reserved_directory};
use kraft_protocol::schema::{self, FieldSpec, FieldStyle, FieldType};
use kraft_protocol::summary;
use kraft_protocol::util::text;

use super::item::{set_generated, set_label, set_label_with_value, set_text};
use super::painter::Painter;
use crate::epan::sys;

/// The name of a topic id, which is not in the bytes.
const GENERATED_TOPIC_NAME: FieldId = GENERATED.id_of("TopicName");

impl Painter<'_> {
    /// Adds a value to the current tree, and returns its item.
    pub(super) unsafe fn add_value(
        &mut self,
        field: &FieldSpec,
        hf: c_int,
        range: ByteRange,
        value: FieldValue,
    ) -> *mut sys::proto_item {
        let tree = self.tree();
        let start = range.at as c_int;
        let length = range.len as c_int;
        // A `records` field without batches gets an item of length 0.
        let is_records = matches!(field.kind, FieldType::Records);

        // SAFETY: as the caller promises. Ranges on the tape are within the captured bytes.
        unsafe {
            match value {
                FieldValue::Int(number) => self.add_number(field, hf, range, number),
                FieldValue::Bool(byte) => sys::kraft_add_boolean(tree, hf, self.tvb, start, length, byte),
                FieldValue::Uuid => self.add_uuid(field, hf, range.at),
                FieldValue::Text { prefix } => {
                    set_text(payload(self.bytes, range.at, range.len, prefix), self.text);
                    self.add_string(tree, hf, field.title(), range)
                }
                FieldValue::Bytes { prefix } if is_records && range.len == u32::from(prefix) => {
                    self.add_bytes(field, hf, ByteRange { len: 0, ..range }, prefix)
                }
                FieldValue::Bytes { prefix } => self.add_bytes(field, hf, range, prefix),
                FieldValue::Hidden { prefix } => self.add_secret(field, hf, range, prefix),
                FieldValue::Null => {
                    let length = if is_records { 0 } else { length };
                    let title = field.filter().map_or(c"", |filter| filter.title);
                    sys::kraft_add_null(tree, hf, self.tvb, start, length, title.as_ptr())
                }
            }
        }
    }

    /// Adds the number of elements in an array or tagged field section, with a unit if it has one: `2 directories`.
    pub(super) unsafe fn add_count(
        &self,
        field: &FieldSpec,
        hf: c_int,
        range: ByteRange,
        count: u32,
    ) -> *mut sys::proto_item {
        let tree = self.tree();
        let tvb = self.tvb;
        let start = range.at as c_int;
        let length = range.len as c_int;
        let Some((singular, plural)) = field.filter().and_then(|filter| filter.unit) else {
            // SAFETY: as the caller promises.
            return unsafe { sys::kraft_add_uint(tree, hf, tvb, start, length, count) };
        };

        let unit = if count == 1 { singular } else { plural };
        // SAFETY: as the caller promises; epan copies the text.
        unsafe { sys::kraft_add_count(tree, hf, tvb, start, length, count, unit.as_ptr()) }
    }

    /// Adds bytes. The item covers the length prefix, too, but its value does not.
    pub(super) unsafe fn add_bytes(
        &mut self,
        field: &FieldSpec,
        hf: c_int,
        range: ByteRange,
        prefix: u8,
    ) -> *mut sys::proto_item {
        let value = payload(self.bytes, range.at, range.len, prefix);
        let start = range.at as c_int;
        let length = range.len as c_int;
        let value_len = value.len() as c_int;
        // SAFETY: as the caller promises; epan copies the bytes.
        let item = unsafe { sys::kraft_add_bytes(self.tree(), hf, self.tvb, start, length, value.as_ptr(), value_len) };

        // epan would label an empty value as missing.
        if value.is_empty() && self.is_visible {
            let is_records = matches!(field.kind, FieldType::Records);
            self.text.clear();
            self.text
                .extend([field.title(), if is_records { ": none\0" } else { ": (empty)\0" }]);
            // SAFETY: the item was added above, and the text ends with NUL.
            unsafe { set_label(item, self.text) };
        }
        item
    }

    /// Adds a number, with its meaning if epan's tables do not contain it.
    unsafe fn add_number(
        &mut self,
        field: &FieldSpec,
        hf: c_int,
        range: ByteRange,
        number: i64,
    ) -> *mut sys::proto_item {
        let tree = self.tree();
        let tvb = self.tvb;
        let start = range.at as c_int;
        let length = range.len as c_int;
        // SAFETY: as the caller promises.
        let item = unsafe {
            match field.kind {
                FieldType::Float64 => {
                    return sys::kraft_add_double(tree, hf, tvb, start, length, f64::from_bits(number as u64));
                }
                FieldType::Int64 | FieldType::Varlong => sys::kraft_add_int64(tree, hf, tvb, start, length, number),
                FieldType::Int8 | FieldType::Int16 | FieldType::Int32 | FieldType::Varint => {
                    sys::kraft_add_int(tree, hf, tvb, start, length, number as i32)
                }
                _ => sys::kraft_add_uint(tree, hf, tvb, start, length, number as u32),
            }
        };

        if self.is_visible && summary::needs_explanation(field) {
            self.text.clear();
            summary::write_explanation(field, number, self.text);
            self.terminate_text();
            // SAFETY: as the caller promises; epan copies the text.
            unsafe { sys::kraft_append_text(item, self.text.as_ptr().cast()) };
        }
        item
    }

    /// Adds an item for a secret. It covers the bytes and shows their number, but has no value to print, filter or
    /// export. `hf` is a field without a type, or a bytes field, which is then empty.
    pub(super) unsafe fn add_secret(
        &mut self,
        field: &FieldSpec,
        hf: c_int,
        range: ByteRange,
        prefix: u8,
    ) -> *mut sys::proto_item {
        let tree = self.tree();
        let tvb = self.tvb;
        let start = range.at as c_int;
        let length = range.len as c_int;
        let secret_len = range.len.saturating_sub(prefix.into());
        self.text.clear();
        let _ = write!(self.text, "{}: {secret_len} bytes, not shown\0", field.title());

        let has_no_type = matches!(field.kind, FieldType::String) || field.style == FieldStyle::Secret;
        // SAFETY: as the caller promises. epan copies the text but no secret bytes.
        unsafe {
            if has_no_type {
                return sys::kraft_add_none(tree, hf, tvb, start, length, self.text.as_ptr().cast());
            }
            let item = sys::kraft_add_bytes(tree, hf, tvb, start, length, [].as_ptr(), 0);
            set_label(item, self.text);
            item
        }
    }

    /// Adds the user or the server's error from a SASL token below the item of the token.
    pub(super) unsafe fn add_sasl_info(
        &mut self,
        field: &FieldSpec,
        item: *mut sys::proto_item,
        at: u32,
        token: &[u8],
    ) {
        let Some(info) = sasl::token_info(token) else { return };
        let (id, text) = info.field();
        set_text(text, self.text);
        // SAFETY: as the caller promises.
        unsafe { self.add_generated_text(id, item, self.registry.subtree(field), at) };
    }

    /// Adds the current text as a generated item below `parent`, if the field `id` is needed.
    unsafe fn add_generated_text(&mut self, id: FieldId, parent: *mut sys::proto_item, subtree: c_int, at: u32) {
        let Some(field) = schema::field(id) else { return };
        let Some(hf) = self.needed_hf(id) else { return };
        // SAFETY: as the caller promises.
        unsafe {
            let tree = sys::proto_item_add_subtree(parent, subtree);
            let item = self.add_string(tree, hf.id(), field.title(), ByteRange { at, len: 0 });
            set_generated(item);
        }
    }

    /// Adds a UUID. Its value has the RFC 4122 form. Kafka's form is in the label, and in a separate field for filters.
    /// If only the fields below the UUID are needed, returns the current tree in place of an item.
    unsafe fn add_uuid(&mut self, field: &FieldSpec, hf: c_int, at: u32) -> *mut sys::proto_item {
        let mut item = self.tree();
        let mut subtree = self.tree();
        let Some(&uuid) = self.bytes.get(at as usize..).and_then(|bytes| bytes.first_chunk()) else {
            return item;
        };
        let kafka_form = text::kafka_uuid(uuid);
        self.item_count += 1;

        // SAFETY: as the caller promises; the text ends with NUL.
        unsafe {
            if self.registry.hf(field).is_some_and(|hf| self.needs(hf)) {
                item = self.add_guid_item(field, hf, at, uuid, &kafka_form);
                subtree = sys::proto_item_add_subtree(item, self.registry.subtree(field));
            }
            if self.needs(self.registry.uuid) {
                self.text.clear();
                self.text.extend([&kafka_form, "\0"]);
                let text_hf = self.registry.uuid.id();
                let text = self.text.as_ptr().cast();
                set_generated(sys::kraft_add_string(subtree, text_hf, self.tvb, at as c_int, 0, text));
            }
            if field.names == ValueNames::TopicIds {
                self.add_topic_name(field, uuid, item, subtree, at);
            }
        }
        item
    }

    /// Adds the item of the UUID itself.
    unsafe fn add_guid_item(
        &mut self,
        field: &FieldSpec,
        hf: c_int,
        at: u32,
        uuid: [u8; 16],
        kafka_form: &str,
    ) -> *mut sys::proto_item {
        // SAFETY: as the caller promises.
        let item = unsafe { sys::kraft_add_guid(self.tree(), hf, self.tvb, at as c_int, 16, &to_guid(uuid)) };

        self.text.clear();
        self.text.extend([field.title(), ": "]);
        let value_at = self.text.len();
        self.text.extend([&text::rfc4122(uuid), " (", kafka_form, ")"]);
        if field.names == ValueNames::DirectoryIds {
            if let Some(name) = reserved_directory(uuid) {
                self.text.extend([" ", name]);
            }
        }
        self.text.push('\0');

        // SAFETY: the item was added above.
        unsafe { set_label_with_value(item, self.text, value_at) };
        item
    }

    /// Adds the name of a topic id and a link to the frame that contains the name, if it is known.
    unsafe fn add_topic_name(
        &mut self,
        field: &FieldSpec,
        topic_id: [u8; 16],
        item: *mut sys::proto_item,
        subtree: *mut sys::proto_tree,
        at: u32,
    ) {
        // The label gets the name escaped.
        if self.is_visible {
            self.text.clear();
            self.text.push(' ');
            let is_known = self.write_topic_name(topic_id, text::write_text);
            if is_known {
                self.terminate_text();
                // SAFETY: as the caller promises; epan copies the text.
                unsafe { sys::kraft_append_text(item, self.text.as_ptr().cast()) };
            }
        }

        // The field gets the name as it is.
        let is_known = self.write_topic_name(topic_id, set_text);
        if !is_known {
            return;
        }
        // SAFETY: as the caller promises.
        unsafe {
            self.add_generated_text(GENERATED_TOPIC_NAME, subtree, self.registry.subtree(field), at);
            if let Some(frame) = self.analysis.frame_of_topic_name(topic_id) {
                self.add_link(subtree, self.registry.evidence, frame);
            }
        }
    }
}

fn to_guid(uuid: [u8; 16]) -> sys::e_guid_t {
    let [a0, a1, a2, a3, b0, b1, c0, c1, data4 @ ..] = uuid;
    sys::e_guid_t {
        data1: u32::from_be_bytes([a0, a1, a2, a3]),
        data2: u16::from_be_bytes([b0, b1]),
        data3: u16::from_be_bytes([c0, c1]),
        data4,
    }
}
