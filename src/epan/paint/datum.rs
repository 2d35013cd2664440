//! Shows the fields of keys and values that are Avro or Protobuf, below their raw bytes.

use std::fmt::Write;

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::decode::datum::{Datum, DatumField, DatumFormat, DatumName, DatumPath, DatumProblem, DatumValue};
use kraft_protocol::schema::{FilterId, FilterValue, generated};
use smallvec::{SmallVec, smallvec};

use super::painter::{ITEMS_PER_FAULT, Painter};
use super::values::{escape_label, write_text_start};
use crate::epan::proto_tree::{Item, MAX_LABEL_LEN};
use crate::epan::registry::keep_worst;

/// Reading this many values takes about as long as adding one item.
const VALUES_PER_ITEM: usize = 16;

impl Painter<'_> {
    /// Adds the items that are needed of a decoded key or value. `payload` is its range, including the prefix.
    pub(super) fn add_datum(&mut self, mut parent: Item, payload: ByteRange, datum: Datum) {
        let len = datum.bytes.len() as u32;
        let at = payload.at + payload.len - len;
        let (of_type, of_field) = match datum.format {
            DatumFormat::Avro => (generated::AVRO, generated::AVRO_FIELD),
            DatumFormat::Protobuf => (generated::PROTOBUF, generated::PROTOBUF_FIELD),
        };
        if self.packet.needs(of_type) {
            let type_name = datum.type_name().as_bytes();
            let item = parent.add(of_type, ByteRange { at, len }, FilterValue::Text(type_name));
            escape_label(item, of_type.title(), type_name);
            parent = item.subtree(of_type);
            self.item_count += 1;
        }
        if self.packet.needs(of_field) {
            self.add_datum_fields(parent, of_field, at, datum);
        }
    }

    /// Adds an item with this `filter` for each value in a datum that begins at the offset `start`.
    fn add_datum_fields(&mut self, parent: Item, filter: FilterId, start: u32, datum: Datum) {
        let mut path = DatumPath::default();
        // The parent of the items at each depth.
        let mut parents: SmallVec<[Item; 16]> = smallvec![parent];
        for field in datum.fields() {
            // The caller reports that the tree is incomplete.
            if self.is_full() {
                return;
            }
            self.text.clear();
            path.write_next(&field, self.text);
            // The item of the datum stands for its outermost record, array or map.
            if field.name == DatumName::Root && field.value.is_container() {
                parents.push(parent);
                continue;
            }

            parents.truncate(field.depth + 1);
            let range = ByteRange {
                at: start + field.range.at,
                ..field.range
            };
            let item = parents[field.depth].add(filter, range, FilterValue::Text(self.text.as_bytes()));
            self.item_count += 1;
            if datum.format == DatumFormat::Protobuf && range.len == 0 {
                item.generated();
            }
            if self.packet.is_visible() {
                item.set_label(|out| write_datum_label(&field, out));
            }
            if field.value.is_container() {
                parents.push(item.subtree(filter));
            }
        }
    }

    /// Adds the note that says why a key or value is not decoded.
    pub(super) fn add_datum_problem(&mut self, parent: Item, payload: ByteRange, problem: &DatumProblem) {
        keep_worst([problem.expert_info()], &mut self.worst_own_expert);
        if let Some(expert) = self.needed_expert(problem.expert_info()) {
            self.item_count += ITEMS_PER_FAULT;
            parent.add_expert_at(expert, payload, |out| {
                let _ = write!(out, "{problem}");
            });
        }
    }

    /// Counts values toward the limit of the tree, so that those without an item cannot take unlimited time.
    pub(super) fn count_datum_values(&mut self, count: usize) {
        self.item_count += (count / VALUES_PER_ITEM) as u32;
    }
}

/// Writes `name: value`. Strings are quoted, because a union can hold both `null` and `"null"`.
fn write_datum_label(field: &DatumField, out: &mut String) {
    let write_start = |text: &str, out: &mut String| write_text_start(text.as_bytes(), out);
    match field.name {
        DatumName::Key(key) => write_start(key, out),
        name => {
            let _ = write!(out, "{name}");
        }
    }
    out.push_str(": ");
    match field.value {
        DatumValue::String(text) => {
            out.push('"');
            write_start(text, out);
            out.push('"');
        }
        DatumValue::Symbol(name) | DatumValue::Record(name) => write_start(name, out),
        DatumValue::Bytes([]) => out.push_str("(empty)"),
        DatumValue::Bytes(bytes) => {
            let _ = write!(out, "{}", DatumValue::Bytes(&bytes[..bytes.len().min(MAX_LABEL_LEN)]));
        }
        value => {
            let _ = write!(out, "{value}");
        }
    }
}
