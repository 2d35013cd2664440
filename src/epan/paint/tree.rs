//! Walks the tape and builds the protocol tree: one item for each node and leaf that is needed.

use std::ffi::c_int;
use std::ptr;

use kraft_protocol::bytes::{
    ByteRange, Fault, FieldId, FieldValue, StructView, TapeEvent, contains_hidden, node_events, payload,
};
use kraft_protocol::decode::records::{DELTAS, OFFSET_DELTA, RECORD_BATCH};
use kraft_protocol::schema::generated::is_secret_text;
use kraft_protocol::schema::messages::{FRAME, TAGS};
use kraft_protocol::schema::{self, FIELDS, FieldSpec, FieldStyle, FieldType};
use kraft_protocol::summary;
use kraft_state::facts::HIGH_WATERMARK;

use super::item::{set_generated, set_label};
use super::painter::{Painter, TreeLevel};
use super::payloads::PayloadRole;
use crate::epan::sys;

/// Wireshark gives up on a packet with a million items (preference `gui.max_tree_items`). From this number of items on,
/// nodes are shown without their content, so that there is a line for each record of a large cluster.
const COLLAPSE_THRESHOLD: u32 = 400_000;

impl<'p> Painter<'p> {
    /// Adds the items for the events on the tape.
    pub(super) unsafe fn add_message_tree(&mut self) {
        let events = self.tape.events();
        // SAFETY: as the caller promises.
        unsafe {
            if self.may_skip_unreferenced() {
                self.add_referenced_events(events);
            } else {
                self.add_all_events(events);
            }
        }
    }

    /// Whether a limit of the decoder or of the tree has kept fields from being added.
    pub(super) fn lacks_fields(&self) -> bool {
        self.tape.is_limited() || self.has_omitted_items
    }

    /// Whether whole nodes can be skipped if no field in them is referenced. They cannot if something is needed that
    /// can occur anywhere, such as a fault or `kraft.null`.
    fn may_skip_unreferenced(&self) -> bool {
        let needs_all_nodes = self.is_visible
            || self.packet.needs_payloads != 0
            || self.tape.faults().next().is_some()
            || self.registry.is_ubiquitous_field_referenced();
        !needs_all_nodes
    }

    unsafe fn add_all_events(&mut self, events: &'p [TapeEvent]) {
        let mut position = 0;
        // SAFETY: as the caller promises.
        unsafe {
            while position < events.len() && self.item_count < self.max_items {
                self.add_event(position, events);
                if self.item_count < COLLAPSE_THRESHOLD {
                    position += 1;
                } else {
                    position += self.collapse_node(&events[position..]);
                }
            }
            if position < events.len() {
                self.report_truncation();
            }
        }
    }

    /// If `events` starts with a node that has just been added, closes it without its content, unless a fault is
    /// inside. Returns the number of events that are done.
    unsafe fn collapse_node(&mut self, events: &[TapeEvent]) -> usize {
        let TapeEvent::Open { field, .. } = events[0] else {
            return 1;
        };
        // Some nodes have no item, for example a message itself.
        if self.last_field != Some(field) {
            return 1;
        }
        let node = node_events(events);
        let is_empty = node.len() <= 2;
        if is_empty || node.iter().any(|event| matches!(event, TapeEvent::Fault { .. })) {
            return 1;
        }

        self.has_omitted_items = true;
        let remark = c" (details not shown: the tree is too large)";
        // SAFETY: as the caller promises. The item belongs to this packet.
        unsafe { sys::kraft_append_text(self.last_item, remark.as_ptr()) };
        self.pop_level();
        node.len()
    }

    /// Reports that the rest of the message is not shown.
    unsafe fn report_truncation(&mut self) {
        while self.depth > 0 {
            self.pop_level();
        }
        self.has_omitted_items = true;
        self.last_field = None;
        self.last_item = ptr::null_mut();
        let fault = Fault::TooManyValues { limit: self.item_count };
        // SAFETY: as the caller promises.
        unsafe { self.add_fault(FRAME.field_id(0), ByteRange::WHOLE_PDU, fault) };
    }

    /// Adds only referenced fields, and skips the nodes that cannot contain one.
    unsafe fn add_referenced_events(&mut self, events: &'p [TapeEvent]) {
        let mut position = 0;
        while let Some(event) = events.get(position) {
            if self.item_count >= self.max_items {
                // SAFETY: as the caller promises.
                return unsafe { self.report_truncation() };
            }
            match *event {
                TapeEvent::Open {
                    field,
                    events: event_count,
                    ..
                } if !self.may_contain_referenced(field) => {
                    position += event_count as usize;
                    continue;
                }
                TapeEvent::Open { field, .. } if !self.registry.is_value_referenced(field) => {
                    self.push_level(self.level());
                }
                TapeEvent::Leaf { field, .. } if !self.registry.is_value_referenced(field) => {}
                // SAFETY: as the caller promises.
                _ => unsafe { self.add_event(position, events) },
            }
            position += 1;
        }
    }

    /// Whether a node may be or contain a referenced field. Unknown content always may.
    fn may_contain_referenced(&self, id: FieldId) -> bool {
        // A tagged field section contains fields of other messages.
        if id.message == TAGS.id {
            return true;
        }
        let Some(field) = schema::field(id) else { return true };
        // A struct is not checked again: an element is needed if its array is.
        is_inner_struct(id, field) || self.registry.is_subtree_referenced(id, field)
    }

    unsafe fn add_event(&mut self, position: usize, events: &'p [TapeEvent]) {
        // SAFETY: as the caller promises.
        unsafe {
            match events[position] {
                TapeEvent::Open {
                    field,
                    at,
                    len,
                    prefix,
                    count,
                    ..
                } => {
                    self.open_node(field, ByteRange { at, len }, prefix, count, &events[position..]);
                }
                TapeEvent::Leaf { field, at, len, value } => {
                    self.add_leaf(field, ByteRange { at, len }, value);
                    if field == HIGH_WATERMARK {
                        self.add_lag(at);
                    }
                }
                TapeEvent::Fault { field, at, len, fault } => self.add_fault(field, ByteRange { at, len }, fault),
                TapeEvent::Buffer { number, .. } => self.switch_to_buffer(number, events[..position].last()),
                TapeEvent::Close => self.pop_level(),
            }
        }
    }

    /// Adds the item of the node at the start of `events`, if it is needed, and opens a level for its content.
    unsafe fn open_node(&mut self, id: FieldId, range: ByteRange, prefix: u8, count: u32, events: &'p [TapeEvent]) {
        let mut tree = self.tree();
        let mut name = self.struct_name();

        if let Some(field) = schema::field(id) {
            // A message itself has no item. Its fields are directly below the protocol.
            if let Some(hf) = self.registry.hf(field).filter(|hf| self.needs(*hf)) {
                // SAFETY: as the caller promises.
                unsafe {
                    let item = match field.kind {
                        FieldType::Struct(_) => self.add_struct(id, field, hf.id(), events),
                        FieldType::Records => self.add_batches(field, hf.id(), range, prefix, events),
                        // A nested message.
                        FieldType::Bytes if contains_hidden(events) => self.add_secret(field, hf.id(), range, prefix),
                        FieldType::Bytes => self.add_bytes(field, hf.id(), range, prefix),
                        _ => self.add_count(field, hf.id(), range, count),
                    };
                    tree = sys::proto_item_add_subtree(item, self.registry.subtree(field));
                    self.item_count += 1;
                    self.finish_item(id, range, item);
                }
            }
            if !self.struct_names.is_empty() && is_inner_struct(id, field) {
                let view = StructView::new(node_events(events), self.bytes, id.message);
                name = summary::generic::name_of(&view).or(name);
            }
        }

        self.push_level(TreeLevel {
            tree,
            tvb: self.tvb,
            bytes: self.bytes,
        });
        if let Some(slot) = self.struct_names.get_mut(self.depth) {
            *slot = name;
        }
    }

    /// Adds the item of the `records` field at the start of `events`. Its value is the bytes, and its label a summary.
    unsafe fn add_batches(
        &mut self,
        field: &FieldSpec,
        hf: c_int,
        range: ByteRange,
        prefix: u8,
        events: &[TapeEvent],
    ) -> *mut sys::proto_item {
        let has_secret = contains_hidden(events);
        // SAFETY: as the caller promises. The text ends with NUL.
        unsafe {
            let item = if has_secret {
                self.add_secret(field, hf, range, prefix)
            } else {
                self.add_bytes(field, hf, range, prefix)
            };
            if self.is_visible {
                self.text.clear();
                self.text.extend([field.title(), ": "]);
                summary::batches::write_field(node_events(events), self.is_produce_request, self.text);
                self.terminate_text();
                set_label(item, self.text);
            }
            item
        }
    }

    /// Adds the item of the struct at the start of `events`, with a summary as its label.
    unsafe fn add_struct(
        &mut self,
        id: FieldId,
        field: &FieldSpec,
        hf: c_int,
        events: &[TapeEvent],
    ) -> *mut sys::proto_item {
        let view = StructView::new(node_events(events), self.bytes, id.message);
        if self.is_visible {
            self.text.clear();
            let names = &self.analysis.state.names;
            let is_labeled = summary::records::write_item(id, &view, self.is_produce_request, names, self.text);
            if !is_labeled {
                self.text.push_str(field.title());
                summary::write_label(id, &view, self.struct_name(), names, self.text);
            }
            self.terminate_text();
        }

        let range = view.range();
        // A derived node has no bytes of its own.
        let length = if field.style == FieldStyle::Derived {
            0
        } else {
            range.len as c_int
        };
        // SAFETY: as the caller promises. If the tree is visible, the text ends with NUL.
        unsafe {
            let item = sys::kraft_add_item(self.tree(), hf, self.tvb, range.at as c_int, length);
            if self.is_visible {
                set_label(item, self.text);
            }
            item
        }
    }

    /// Switches to a buffer of the tape. Wireshark shows it as an additional data source.
    unsafe fn switch_to_buffer(&mut self, number: u32, previous_event: Option<&TapeEvent>) {
        let bytes = self.tape.buffer(number);
        let name = match previous_event {
            Some(TapeEvent::Open {
                field: RECORD_BATCH, ..
            }) => c"Reassembled record batch",
            _ => c"Decompressed records",
        };
        let len = bytes.len() as u32;
        // SAFETY: as the caller promises. The shim copies the bytes, because the tape is reused for the next PDU.
        self.tvb = unsafe { sys::kraft_add_data_source(self.tvb, self.pinfo, bytes.as_ptr(), len, name.as_ptr()) };
        self.bytes = bytes;
        self.replace_level(TreeLevel {
            tvb: self.tvb,
            bytes,
            ..self.level()
        });
    }

    /// Adds the item of a value, if it or an item below it is needed.
    unsafe fn add_leaf(&mut self, id: FieldId, range: ByteRange, value: FieldValue) {
        if let (FieldValue::Bytes { prefix }, Some(role)) = (value, PayloadRole::of(id)) {
            // SAFETY: as the caller promises.
            unsafe { self.add_payload(role, id, range, prefix) };
            return;
        }

        let Some(field) = schema::field(id) else { return };
        let Some(own_hf) = self.registry.hf(field) else { return };
        let hf = match value {
            FieldValue::Null => self.registry.null,
            _ if is_secret_text(field, value) => self.registry.secret,
            _ => own_hf,
        };
        if !self.needs_item_below(id, value) && !self.needs(hf) {
            return;
        }
        self.item_count += 1;

        // SAFETY: as the caller promises.
        unsafe {
            if !is_ordinary_field(id) {
                self.add_special_leaf(id, field, hf.id(), range, value);
                return;
            }
            let item = self.add_value(field, hf.id(), range, value);
            if is_computed(range, value) {
                self.mark_computed(item);
            } else {
                self.finish_item(id, range, item);
            }
        }
    }

    /// Whether a generated item below this value is needed. Below a UUID, there are Kafka's text form and the name of a
    /// topic with its evidence. Below a SASL token, there is the user or the server's error.
    fn needs_item_below(&self, id: FieldId, value: FieldValue) -> bool {
        if self.sasl_token == Some(id) {
            return true;
        }
        let registry = self.registry;
        value == FieldValue::Uuid
            && (self.needs(registry.uuid) || self.needs(registry.topic_name) || self.needs(registry.evidence))
    }

    /// Adds the item of a value whose field is not [ordinary](is_ordinary_field).
    unsafe fn add_special_leaf(
        &mut self,
        id: FieldId,
        field: &FieldSpec,
        hf: c_int,
        range: ByteRange,
        value: FieldValue,
    ) {
        // SAFETY: as the caller promises.
        unsafe {
            if field.style == FieldStyle::Aspect {
                self.add_below_last_item(field, hf, range.at, value);
                return;
            }

            let item = self.add_value(field, hf, range, value);
            if field.style == FieldStyle::Derived || is_computed(range, value) {
                self.mark_computed(item);
                return;
            }
            // The line with the absolute value is enough, except where the delta is all that the sender knows.
            if DELTAS.contains(&id) && !(id == OFFSET_DELTA && self.is_produce_request) {
                self.pending_delta = if self.is_visible { Some(range) } else { None };
                sys::kraft_set_hidden(item);
                return;
            }

            if self.sasl_token == Some(id) {
                let token = payload(self.bytes, range.at, range.len, value.prefix());
                self.add_sasl_info(field, item, range.at, token);
            }
            self.finish_item(id, range, item);
        }
    }

    /// Marks an item whose value is not in the bytes. If it results from a delta, Wireshark highlights the bytes of
    /// that.
    unsafe fn mark_computed(&mut self, item: *mut sys::proto_item) {
        // SAFETY: as the caller promises.
        unsafe {
            set_generated(item);
            if let Some(delta) = self.pending_delta.take() {
                sys::kraft_set_origin(item, self.tvb, delta.at, delta.len);
            }
        }
    }

    /// Adds a detail of the previous value, such as one of its bits, below the item of that value.
    unsafe fn add_below_last_item(&mut self, field: &FieldSpec, hf: c_int, at: u32, value: FieldValue) {
        let outer = self.level();
        // SAFETY: as the caller promises. The last item belongs to this packet.
        unsafe {
            if let Some(last) = self.last_field {
                let subtree = schema::field(last).map_or(self.registry.ett, |field| self.registry.subtree(field));
                let tree = sys::proto_item_add_subtree(self.last_item, subtree);
                self.replace_level(TreeLevel { tree, ..outer });
            }
            let item = self.add_value(field, hf, ByteRange { at, len: 0 }, value);
            set_generated(item);
        }
        self.replace_level(outer);
    }
}

/// Whether a field is a struct other than a message itself.
fn is_inner_struct(id: FieldId, field: &FieldSpec) -> bool {
    id.ord > 0 && matches!(field.kind, FieldType::Struct(_))
}

/// Whether a value is a number that the decoder has computed, and that has no bytes of its own.
fn is_computed(range: ByteRange, value: FieldValue) -> bool {
    range.len == 0 && matches!(value, FieldValue::Int(_))
}

/// Whether a field is never secret, has a line of its own, and has a value that is only needed for the tree. Nearly all
/// fields do, so this is a fast path.
fn is_ordinary_field(id: FieldId) -> bool {
    /// The result for each field in [`FIELDS`].
    static IS_ORDINARY: [bool; FIELDS.len()] = {
        let mut table = [false; FIELDS.len()];
        let mut i = 0;
        while i < table.len() {
            let has_ordinary_style = matches!(
                FIELDS[i].style,
                FieldStyle::Plain | FieldStyle::Time | FieldStyle::Operations
            );
            let is_bytes = matches!(FIELDS[i].kind, FieldType::Bytes | FieldType::Records | FieldType::Rest);
            table[i] = has_ordinary_style && !is_bytes;
            i += 1;
        }
        let [timestamp_delta, offset_delta] = DELTAS;
        table[schema::field_index(timestamp_delta)] = false;
        table[schema::field_index(offset_delta)] = false;
        table
    };
    IS_ORDINARY[schema::field_index(id)]
}
