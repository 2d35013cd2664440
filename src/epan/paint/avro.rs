//! Shows the fields of keys and values that are Avro, below their raw bytes.

use std::ffi::c_int;
use std::fmt::Write;

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::decode::avro::{AvroDatum, AvroField, AvroName, AvroPath, AvroProblem, AvroValue};
use kraft_protocol::decode::schema_registry::PREFIX_LEN;
use kraft_protocol::util::text::{truncate_utf8, write_text};
use smallvec::{SmallVec, smallvec};

use super::item::{MAX_LABEL_LEN, set_label};
use super::painter::{ITEMS_PER_FAULT, Painter};
use crate::epan::sys;

/// Reading this many values takes about as long as adding one item.
const VALUES_PER_ITEM: usize = 16;

impl Painter<'_> {
    /// Adds the items that are needed of a decoded key or value. `payload` is its range, including the prefix.
    pub(super) unsafe fn add_avro_datum(&mut self, tree: *mut sys::proto_tree, payload: ByteRange, datum: AvroDatum) {
        let registered = &self.registry.avro;
        let range = ByteRange {
            at: payload.at + PREFIX_LEN,
            len: payload.len - PREFIX_LEN,
        };
        let mut tree = tree;
        // SAFETY: as the caller promises.
        unsafe {
            if self.needs(registered.datum) {
                self.text.clear();
                self.text.push_str(datum.type_name());
                let item = self.add_string(tree, registered.datum.id(), "Avro", range);
                tree = sys::proto_item_add_subtree(item, registered.datum_subtree);
                self.item_count += 1;
            }
            if self.needs(registered.field) {
                self.add_avro_fields(tree, range.at, datum);
            }
        }
    }

    /// Adds an item for each value in a datum that begins at the offset `start`.
    unsafe fn add_avro_fields(&mut self, tree: *mut sys::proto_tree, start: u32, datum: AvroDatum) {
        let mut path = AvroPath::default();
        // The parent of the items at each depth.
        let mut trees: SmallVec<[*mut sys::proto_tree; 16]> = smallvec![tree];
        for field in datum.fields() {
            // The caller reports that the tree is incomplete.
            if self.item_count >= self.max_items {
                return;
            }
            self.text.clear();
            path.write_next(&field, self.text);
            // The item of the datum stands for its outermost record, array or map.
            if field.name == AvroName::Root && field.value.is_container() {
                trees.push(tree);
                continue;
            }

            trees.truncate(field.depth + 1);
            // SAFETY: as the caller promises.
            unsafe {
                let item = self.add_avro_field(trees[field.depth], start, &field);
                if field.value.is_container() {
                    trees.push(sys::proto_item_add_subtree(item, self.registry.avro.field_subtree));
                }
            }
        }
    }

    /// Adds the item of a field. Its value for filters is the current text.
    unsafe fn add_avro_field(
        &mut self,
        tree: *mut sys::proto_tree,
        start: u32,
        field: &AvroField,
    ) -> *mut sys::proto_item {
        let hf = self.registry.avro.field.id();
        let at = (start + field.range.at) as c_int;
        let len = field.range.len as c_int;
        self.terminate_text();
        self.item_count += 1;
        // SAFETY: as the caller promises; epan copies the texts.
        unsafe {
            let item = sys::kraft_add_string(tree, hf, self.tvb, at, len, self.text.as_ptr().cast());
            if self.is_visible {
                self.text.clear();
                write_avro_label(field, self.text);
                self.text.push('\0');
                set_label(item, self.text);
            }
            item
        }
    }

    /// Adds the note that says why a key or value is not decoded.
    pub(super) unsafe fn add_avro_problem(
        &mut self,
        tree: *mut sys::proto_tree,
        payload: ByteRange,
        problem: &AvroProblem,
    ) {
        let Some(expert) = self.registry.expert(problem.expert_info()) else {
            return;
        };
        if !self.needs_expert_text(expert) {
            self.skip_expert(expert);
            return;
        }
        self.item_count += ITEMS_PER_FAULT;
        self.text.clear();
        let _ = write!(self.text, "{problem}\0");
        let at = payload.at as c_int;
        let len = payload.len as c_int;
        // SAFETY: as the caller promises; epan copies the text.
        unsafe {
            sys::kraft_add_expert_at(
                tree,
                self.pinfo,
                expert.field(),
                self.tvb,
                at,
                len,
                self.text.as_ptr().cast(),
            );
        }
    }

    /// Counts values toward the limit of the tree, so that those without an item cannot take unlimited time.
    pub(super) fn count_avro_values(&mut self, count: usize) {
        self.item_count += (count / VALUES_PER_ITEM) as u32;
    }
}

/// Writes `name: value`. Strings are quoted, because a union can hold both `null` and `"null"`.
fn write_avro_label(field: &AvroField, out: &mut String) {
    let write_start = |text: &str, out: &mut String| write_text(truncate_utf8(text.as_bytes(), MAX_LABEL_LEN), out);
    match field.name {
        AvroName::Key(key) => write_start(key, out),
        name => {
            let _ = write!(out, "{name}");
        }
    }
    out.push_str(": ");
    match field.value {
        AvroValue::String(text) => {
            out.push('"');
            write_start(text, out);
            out.push('"');
        }
        AvroValue::Symbol(name) | AvroValue::Record(name) => write_start(name, out),
        AvroValue::Bytes([]) => out.push_str("(empty)"),
        AvroValue::Bytes(bytes) => {
            let _ = write!(out, "{}", AvroValue::Bytes(&bytes[..bytes.len().min(MAX_LABEL_LEN)]));
        }
        value => {
            let _ = write!(out, "{value}");
        }
    }
}
