//! Shows a tape in Wireshark, as items in the protocol tree, columns and expert items.
//!
//! Every call of epan may throw an exception, which leaves the function with `longjmp` to the guard in `shim.c`.
//! Therefore, nothing here may own memory across such a call. Texts are written to a buffer that outlives the packet.
//!
//! All unsafe functions in this folder have the same safety requirements as [`paint`].

mod payloads;
mod subjects;

use std::ffi::c_int;
use std::fmt::Write;
use std::mem::MaybeUninit;
use std::ptr;

use self::payloads::{PayloadRole, needs_schema_ids};
use super::convert::nstime;
use super::registry::{ExpertItem, HeaderField, INTERNAL_ERROR, Registry, registry};
use super::sys;
use crate::analysis::{Analysis, Pdu, Summary};
use crate::bytes::fault::Fault;
use crate::bytes::pdu::PduId;
use crate::bytes::tape::{
    ByteRange, FieldId, FieldValue, FoundValue, StructView, Tape, TapeEvent, contains_hidden, node_events, payload,
};
use crate::bytes::text;
use crate::bytes::time::TimeDelta;
use crate::decode::records::{DELTAS, RECORD_BATCH};
use crate::decode::sasl;
use crate::facts::fetch::HIGH_WATERMARK;
use crate::findings::problem::Finding;
use crate::findings::rule::Evidence;
use crate::schema::generated::is_secret_text;
use crate::schema::messages::{FRAME, GENERATED, TAGS};
use crate::schema::values::{ValueNames, reserved_directory};
use crate::schema::{self, Direction, FIELDS, FieldSpec, FieldStyle, FieldType};
use crate::summary;

/// The start of the label of a protocol item.
const PROTOCOL_LABEL: &str = "Apache Kafka (KRaft), ";

/// Marks an item as generated: its value is not in the bytes, and Wireshark shows it in brackets.
unsafe fn set_generated(item: *mut sys::proto_item) {
    // SAFETY: the item comes from epan, and NULL is allowed.
    unsafe { sys::kraft_set_generated(item) };
}

/// Sets the label of an item. `label` must end with NUL and must not have other control characters.
unsafe fn set_label(item: *mut sys::proto_item, label: &str) {
    // SAFETY: as the caller promises.
    unsafe { set_label_with_value(item, label, 0) };
}

/// Like [`set_label`], for a label that contains the value of the field from `value_at` to the end.
unsafe fn set_label_with_value(item: *mut sys::proto_item, label: &str, value_at: usize) {
    // SAFETY: the item comes from epan, and the shim copies the text.
    unsafe { sys::kraft_set_label(item, label.as_ptr().cast(), len_without_nul(label), value_at as u32) };
}

/// The length of a text without the NUL at its end, which must be its only control character.
fn len_without_nul(text: &str) -> u32 {
    debug_assert!(text.find(char::is_control) == Some(text.len() - 1), "{text:?}");
    text.len() as u32 - 1
}

/// Replaces `text` with a string from the wire, unescaped, as the value of a field.
fn set_text(bytes: &[u8], text: &mut String) {
    text.clear();
    match std::str::from_utf8(bytes) {
        Ok(valid) => text.push_str(valid),
        Err(_) => text.push_str(&String::from_utf8_lossy(bytes)),
    }
}

/// Appends the label `Title: value` to `text`, which holds the NUL-terminated value. The label has the value escaped,
/// and ends with NUL, too.
fn append_label(title: &str, text: &mut String) {
    /// Wireshark shows no more of a label.
    const MAX_LEN: usize = sys::ITEM_LABEL_LENGTH as usize;

    let value = text::truncate_utf8(&text.as_bytes()[..text.len() - 1], MAX_LEN);
    let len = value.len();
    let mut copy = [0; MAX_LEN];
    copy[..len].copy_from_slice(value);

    text.extend([title, ": "]);
    text::write_text(&copy[..len], text);
    text.push('\0');
}

/// The maximum depth of the tree. A metadata record inside a batch inside a partition needs about twenty levels.
const MAX_DEPTH: usize = 24;

/// The state of an open level of the tree.
#[derive(Clone, Copy)]
struct TreeLevel<'p> {
    /// The parent of the next items.
    tree: *mut sys::proto_tree,
    /// The bytes that offsets refer to, as a tvb: the PDU or a buffer of the tape.
    tvb: *mut sys::tvbuff_t,
    /// The bytes of `tvb`, as a slice.
    bytes: &'p [u8],
}

/// Adds the items of one PDU to Wireshark's tree. A painter owns nothing, so an exception can skip it.
struct Painter<'p> {
    packet: &'p sys::kraft_pdu,
    pinfo: *mut sys::packet_info,
    registry: &'static Registry,
    tape: &'p Tape,
    analysis: &'p Analysis,
    /// The findings about this PDU.
    findings: &'p [Finding],
    pdu_id: Option<PduId>,
    /// The field that contains a SASL token, if there is one.
    sasl_token: Option<FieldId>,

    /// Whether all items are visible. If not, only referenced fields are needed.
    is_visible: bool,
    /// Whether all expert items are needed with their texts.
    needs_experts: bool,
    /// The most severe expert item that was skipped because its text is not needed.
    worst_skipped_expert: Option<ExpertItem>,
    /// The highest severity so far. A skipped expert item only matters if it is more severe.
    highest_severity: c_int,

    /// The subtree of the protocol.
    root: *mut sys::proto_tree,
    /// The open levels, of which the first `depth + 1` are initialized; empty if no tree is needed.
    levels: &'p mut [MaybeUninit<TreeLevel<'p>>],
    /// For each level, the name of the innermost surrounding struct that has one; empty if names are not needed.
    struct_names: &'p mut [Option<FoundValue<'p>>],
    depth: usize,
    /// The bytes that offsets currently refer to, as a tvb: the PDU or a buffer of the tape.
    tvb: *mut sys::tvbuff_t,
    /// The bytes of `tvb`, as a slice.
    bytes: &'p [u8],

    /// The scratch buffer for the text that is passed to epan next.
    text: &'p mut String,
    /// The field of the last item, in case a fault in it follows.
    last_field: Option<FieldId>,
    /// The item of `last_field`.
    last_item: *mut sys::proto_item,
    /// The bytes of the last timestamp or offset delta, until the absolute value has been added.
    pending_delta: Option<ByteRange>,
    /// The number of items so far.
    item_count: u32,
}

const _: () = assert!(!std::mem::needs_drop::<Painter>());

impl<'p> Painter<'p> {
    /// Whether an item for this field is needed.
    #[inline]
    fn needs(&self, hf: HeaderField) -> bool {
        self.is_visible || hf.is_referenced()
    }

    /// The registered field for a field id, if an item for it is needed.
    #[inline]
    fn needed_hf(&self, id: FieldId) -> Option<HeaderField> {
        self.registry.hf_by_id(id).filter(|hf| self.needs(*hf))
    }

    /// The parent of the next item.
    fn tree(&self) -> *mut sys::proto_tree {
        if self.levels.is_empty() {
            self.root
        } else {
            self.level().tree
        }
    }

    /// The current level. Must not be called if no tree is needed.
    fn level(&self) -> TreeLevel<'p> {
        // SAFETY: `paint` initializes the first level, and `push_level` each other one.
        unsafe { self.levels[self.depth].assume_init() }
    }

    fn replace_level(&mut self, level: TreeLevel<'p>) {
        self.levels[self.depth].write(level);
    }

    fn push_level(&mut self, level: TreeLevel<'p>) {
        self.depth = (self.depth + 1).min(MAX_DEPTH - 1);
        self.replace_level(level);
    }

    fn pop_level(&mut self) {
        self.depth = self.depth.saturating_sub(1);
        let level = self.level();
        self.tvb = level.tvb;
        self.bytes = level.bytes;
    }

    /// The name of the innermost surrounding struct that has one, such as a topic. `None` if names are not needed.
    fn struct_name(&self) -> Option<FoundValue<'p>> {
        self.struct_names.get(self.depth).copied().flatten()
    }

    /// Passes the name of a topic id and the text buffer to `write`. Returns false if the name is unknown.
    fn write_topic_name(&mut self, id: [u8; 16], write: fn(&[u8], &mut String)) -> bool {
        let written = self.analysis.read_topic_name(id, |name| write(name, self.text));
        written.is_some()
    }

    /// Terminates the text for C. A NUL inside it, which Kafka's strings may contain, is replaced by its symbol.
    fn terminate_text(&mut self) {
        // SAFETY: the pointer and length are those of the text.
        let nul = unsafe { libc::memchr(self.text.as_ptr().cast(), 0, self.text.len()) };
        if !nul.is_null() {
            let escaped = self.text.replace('\0', "\u{2400}");
            self.text.clear();
            self.text.push_str(&escaped);
        }
        self.text.push('\0');
    }

    /// Adds the current text, which is from the wire, as a string item. Filters and exports get it as it is. The label
    /// gets it escaped, because Wireshark itself lets some characters pass that break a line.
    unsafe fn add_string(
        &mut self,
        tree: *mut sys::proto_tree,
        hf: c_int,
        title: &str,
        range: ByteRange,
    ) -> *mut sys::proto_item {
        let needs_label = self.is_visible && !text::is_safe_to_print(self.text);
        self.terminate_text();
        let start = range.at as c_int;
        let length = range.len as c_int;
        // SAFETY: as the caller promises; epan copies the text.
        unsafe {
            let item = sys::proto_tree_add_string(tree, hf, self.tvb, start, length, self.text.as_ptr().cast());
            if needs_label {
                self.set_string_label(item, title);
            }
            item
        }
    }

    /// Sets the label of an item whose value is the current text. That must end with NUL, and stays as it is.
    unsafe fn set_string_label(&mut self, item: *mut sys::proto_item, title: &str) {
        let value_len = self.text.len();
        append_label(title, self.text);
        // SAFETY: as the caller promises.
        unsafe { set_label_with_value(item, &self.text[value_len..], title.len() + ": ".len()) };
        self.text.truncate(value_len);
    }

    /// Adds a number that is not in the message, such as a link to another frame, if its field is needed.
    unsafe fn add_generated_uint(&self, tree: *mut sys::proto_tree, hf: HeaderField, number: u32) {
        if self.needs(hf) {
            // SAFETY: as the caller promises.
            unsafe { set_generated(sys::proto_tree_add_uint(tree, hf.id(), self.tvb, 0, 0, number)) };
        }
    }
}

/// Shows a PDU: columns, tree and expert items. `summary` is `None` if the decoder has panicked.
///
/// # Safety
/// The pointers in `packet` must come from epan and belong to the current packet. Call this only inside the exception
/// guard of `shim.c`.
pub(crate) unsafe fn paint(
    packet: &sys::kraft_pdu,
    pdu: &Pdu,
    summary: Option<&Summary>,
    tape: &Tape,
    analysis: &Analysis,
    text: &mut String,
) {
    let Some(registry) = registry() else { return };
    let Some(summary) = summary else {
        // SAFETY: as the caller promises.
        unsafe { paint_failure(packet) };
        return;
    };

    text.clear();
    if packet.needs_label != 0 || !packet.columns.is_null() {
        text.push_str(PROTOCOL_LABEL);
        summary.write_line(pdu.captured, tape, analysis, text);
        text.push('\0');
    }
    // SAFETY: as the caller promises. `text` ends with NUL if it is needed.
    let root = unsafe { paint_summary(packet, registry, text) };
    if !packet.needs_items() {
        return;
    }

    // These arrays are only initialized if they are needed, because most PDUs get no tree.
    let mut levels;
    let mut struct_names;
    let mut painter = Painter {
        packet,
        pinfo: packet.pinfo,
        registry,
        tape,
        analysis,
        findings: summary.id.map_or(&[][..], |id| analysis.journal.findings_of(id)),
        pdu_id: summary.id,
        sasl_token: summary.sasl_token_field(),
        is_visible: packet.is_visible != 0,
        needs_experts: packet.needs_experts != 0,
        worst_skipped_expert: None,
        highest_severity: packet.severity,
        root,
        levels: &mut [],
        struct_names: &mut [],
        depth: 0,
        tvb: packet.tvb,
        bytes: pdu.captured,
        text,
        last_field: None,
        last_item: ptr::null_mut(),
        pending_delta: None,
        item_count: 0,
    };
    if packet.needs_fields != 0 {
        levels = [MaybeUninit::uninit(); MAX_DEPTH];
        painter.levels = &mut levels;
        painter.replace_level(TreeLevel {
            tree: root,
            tvb: packet.tvb,
            bytes: pdu.captured,
        });
        if packet.is_visible != 0 || packet.has_subdissectors != 0 || needs_schema_ids(registry) {
            struct_names = [None; MAX_DEPTH];
            painter.struct_names = &mut struct_names;
        }
    }
    // SAFETY: as the caller promises.
    unsafe { add_items(&mut painter, summary) };
}

/// Adds everything below the protocol item. If no field is needed, adds only expert items.
unsafe fn add_items(painter: &mut Painter, summary: &Summary) {
    // SAFETY: as the caller promises.
    unsafe {
        if painter.packet.needs_fields != 0 {
            painter.add_message_tree();
            painter.add_subjects(summary);
            painter.add_conversation(summary);
            painter.add_registration_links();
        } else {
            painter.add_all_faults();
        }
        painter.add_findings_of_pdu();
        painter.add_worst_skipped_expert();
    }
}

/// Shows a PDU on which the plugin has failed: as a Kafka message, so that filters find it, with an expert item.
///
/// # Safety
/// As for [`paint`].
pub(crate) unsafe fn paint_failure(packet: &sys::kraft_pdu) {
    const LABEL: &str = "Apache Kafka (KRaft), message on which the plugin failed\0";
    let Some(registry) = registry() else { return };
    let Some(expert) = registry.expert(&INTERNAL_ERROR) else {
        return;
    };

    // SAFETY: as the caller promises.
    unsafe {
        let tree = paint_summary(packet, registry, LABEL);
        sys::proto_tree_add_expert_format(
            tree,
            packet.pinfo,
            expert.field(),
            packet.tvb,
            0,
            packet.captured_length as c_int,
            c"%s".as_ptr(),
            c"This dissector failed on this message, which is a bug. Please report it with the capture.".as_ptr(),
        );
    }
}

/// Sets the columns and adds the protocol item, as far as they are needed. Returns the tree for the fields of the PDU.
/// If `label` is needed, it must start with [`PROTOCOL_LABEL`] and end with NUL.
#[inline]
unsafe fn paint_summary(packet: &sys::kraft_pdu, registry: &Registry, label: &str) -> *mut sys::proto_tree {
    if !packet.columns.is_null() {
        // SAFETY: as the caller promises.
        unsafe { set_columns(packet.columns, packet.ordinal, &label[PROTOCOL_LABEL.len()..]) };
    }
    // The protocol item is expensive. Without it, needed fields are added to the packet's tree.
    if packet.needs_protocol_item == 0 {
        return packet.tree;
    }
    // SAFETY: as the caller promises.
    unsafe { add_protocol_item(packet, registry, label) }
}

/// Sets the columns Protocol and Info. If a frame contains several PDUs, their texts are separated by `; `.
unsafe fn set_columns(columns: *mut sys::column_info, ordinal: u32, info: &str) {
    // SAFETY: as the caller promises; `info` ends with NUL.
    unsafe {
        sys::col_set_str(columns, sys::COL_PROTOCOL as c_int, c"KRaft".as_ptr());
        if ordinal == 0 {
            sys::kraft_set_info(columns, info.as_ptr().cast(), len_without_nul(info));
        } else {
            sys::col_append_str(columns, sys::COL_INFO as c_int, c"; ".as_ptr());
            sys::col_append_str(columns, sys::COL_INFO as c_int, info.as_ptr().cast());
        }
    }
}

/// Adds the item of the whole PDU, with the same text as the Info column. Returns its subtree.
unsafe fn add_protocol_item(packet: &sys::kraft_pdu, registry: &Registry, label: &str) -> *mut sys::proto_tree {
    let length = packet.captured_length as c_int;
    // SAFETY: as the caller promises. `label` ends with NUL if it is needed.
    unsafe {
        let protocol = sys::proto_kraft;
        let item = if packet.needs_label != 0 && packet.is_visible == 0 {
            // Here, the text is not a label but the value of a field.
            let format = c"%s".as_ptr();
            sys::proto_tree_add_protocol_format(packet.tree, protocol, packet.tvb, 0, length, format, label.as_ptr())
        } else {
            sys::proto_tree_add_item(packet.tree, protocol, packet.tvb, 0, length, sys::ENC_NA)
        };
        if packet.is_visible != 0 {
            set_label(item, label);
        }
        sys::proto_item_add_subtree(item, registry.ett)
    }
}

/// Wireshark gives up on a packet with a million items (preference `gui.max_tree_items`). From this number of items on,
/// nodes are shown without their content, so that there is a line for each record of a large cluster.
const COLLAPSE_THRESHOLD: u32 = 400_000;
/// From this number of items on, nothing more is shown.
const MAX_ITEMS: u32 = 900_000;

impl<'p> Painter<'p> {
    /// Adds the items for the events on the tape.
    unsafe fn add_message_tree(&mut self) {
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

    /// Whether whole nodes can be skipped if no field in them is referenced. They cannot if something is needed that
    /// can occur anywhere, such as a fault or `kraft.null`.
    fn may_skip_unreferenced(&self) -> bool {
        let needs_all_nodes = self.is_visible
            || self.packet.has_subdissectors != 0
            || self.tape.faults().next().is_some()
            || self.registry.is_ubiquitous_field_referenced();
        !needs_all_nodes
    }

    unsafe fn add_all_events(&mut self, events: &'p [TapeEvent]) {
        let mut position = 0;
        // SAFETY: as the caller promises.
        unsafe {
            while position < events.len() && self.item_count < MAX_ITEMS {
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

        let remark = c" (details not shown: the tree is too large)";
        // SAFETY: as the caller promises. The item belongs to this packet.
        unsafe { sys::proto_item_append_text(self.last_item, c"%s".as_ptr(), remark.as_ptr()) };
        self.pop_level();
        node.len()
    }

    /// Reports that the rest of the message is not shown.
    unsafe fn report_truncation(&mut self) {
        while self.depth > 0 {
            self.pop_level();
        }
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
                        // A nested message, or batches.
                        FieldType::Bytes | FieldType::Records if contains_hidden(events) => {
                            self.add_secret(field, hf.id(), range, prefix)
                        }
                        FieldType::Bytes | FieldType::Records => self.add_bytes(hf.id(), range, prefix),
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
            let is_labeled = summary::records::write_item(id, &view, &self.analysis.state, self.text);
            if !is_labeled {
                self.text.push_str(field.title());
                summary::write_label(id, &view, self.struct_name(), self.text);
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
            let item = sys::proto_tree_add_item(self.tree(), hf, self.tvb, range.at as c_int, length, sys::ENC_NA);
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
    /// topic. Below a SASL token, there is the user or the server's error.
    fn needs_item_below(&self, id: FieldId, value: FieldValue) -> bool {
        if self.sasl_token == Some(id) {
            return true;
        }
        value == FieldValue::Uuid && (self.needs(self.registry.uuid) || self.needs(self.registry.topic_name))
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
            if DELTAS.contains(&id) {
                // The line with the absolute value is enough.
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

/// The name of a topic id, which is not in the bytes.
const GENERATED_TOPIC_NAME: FieldId = GENERATED.id_of("TopicName");

impl Painter<'_> {
    /// Adds a value to the current tree, and returns its item.
    unsafe fn add_value(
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
                FieldValue::Bool(byte) => sys::proto_tree_add_boolean(tree, hf, self.tvb, start, length, byte.into()),
                FieldValue::Uuid => self.add_uuid(field, hf, range.at),
                FieldValue::Text { prefix } => {
                    set_text(payload(self.bytes, range.at, range.len, prefix), self.text);
                    self.add_string(tree, hf, field.title(), range)
                }
                FieldValue::Bytes { prefix } if is_records && range.len == u32::from(prefix) => {
                    self.add_bytes(hf, ByteRange { len: 0, ..range }, prefix)
                }
                FieldValue::Bytes { prefix } => self.add_bytes(hf, range, prefix),
                FieldValue::Hidden { prefix } => self.add_secret(field, hf, range, prefix),
                FieldValue::Null => {
                    let length = if is_records { 0 } else { length };
                    let title = field.filter().map_or(c"", |filter| filter.title);
                    sys::proto_tree_add_none_format(
                        tree,
                        hf,
                        self.tvb,
                        start,
                        length,
                        c"%s: null".as_ptr(),
                        title.as_ptr(),
                    )
                }
            }
        }
    }

    /// Adds the number of elements in an array or tagged field section, with a unit if it has one: `2 directories`.
    unsafe fn add_count(&self, field: &FieldSpec, hf: c_int, range: ByteRange, count: u32) -> *mut sys::proto_item {
        let tree = self.tree();
        let tvb = self.tvb;
        let start = range.at as c_int;
        let length = range.len as c_int;
        let Some((singular, plural)) = field.filter().and_then(|filter| filter.unit) else {
            // SAFETY: as the caller promises.
            return unsafe { sys::proto_tree_add_uint(tree, hf, tvb, start, length, count) };
        };

        let format = c"%u %s".as_ptr();
        let unit = if count == 1 { singular } else { plural };
        // SAFETY: as the caller promises; epan copies the text.
        unsafe {
            sys::proto_tree_add_uint_format_value(tree, hf, tvb, start, length, count, format, count, unit.as_ptr())
        }
    }

    /// Adds bytes. The item covers the length prefix, too, but its value does not.
    unsafe fn add_bytes(&mut self, hf: c_int, range: ByteRange, prefix: u8) -> *mut sys::proto_item {
        let value = payload(self.bytes, range.at, range.len, prefix);
        let start = range.at as c_int;
        let length = range.len as c_int;
        let value_len = value.len() as c_int;
        // SAFETY: as the caller promises; epan copies the bytes.
        unsafe {
            sys::proto_tree_add_bytes_with_length(self.tree(), hf, self.tvb, start, length, value.as_ptr(), value_len)
        }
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
                    return sys::proto_tree_add_double(tree, hf, tvb, start, length, f64::from_bits(number as u64));
                }
                FieldType::Int64 | FieldType::Varlong => {
                    sys::proto_tree_add_int64(tree, hf, tvb, start, length, number)
                }
                FieldType::Int8 | FieldType::Int16 | FieldType::Int32 | FieldType::Varint => {
                    sys::proto_tree_add_int(tree, hf, tvb, start, length, number as i32)
                }
                _ => sys::proto_tree_add_uint(tree, hf, tvb, start, length, number as u32),
            }
        };

        if self.is_visible && summary::needs_explanation(field) {
            self.text.clear();
            summary::write_explanation(field, number, self.text);
            self.terminate_text();
            // SAFETY: as the caller promises; epan copies the text.
            unsafe { sys::proto_item_append_text(item, c"%s".as_ptr(), self.text.as_ptr()) };
        }
        item
    }

    /// Adds an item for a secret. It covers the bytes and shows their number, but has no value to print, filter or
    /// export. `hf` is a field without a type, or a bytes field, which is then empty.
    unsafe fn add_secret(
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
                return sys::proto_tree_add_none_format(
                    tree,
                    hf,
                    tvb,
                    start,
                    length,
                    c"%s".as_ptr(),
                    self.text.as_ptr(),
                );
            }
            let item = sys::proto_tree_add_bytes_with_length(tree, hf, tvb, start, length, [].as_ptr(), 0);
            set_label(item, self.text);
            item
        }
    }

    /// Adds the user or the server's error from a SASL token below the item of the token.
    unsafe fn add_sasl_info(&mut self, field: &FieldSpec, item: *mut sys::proto_item, at: u32, token: &[u8]) {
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
                set_generated(sys::proto_tree_add_string(
                    subtree,
                    text_hf,
                    self.tvb,
                    at as c_int,
                    0,
                    text,
                ));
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
        let item = unsafe { sys::proto_tree_add_guid(self.tree(), hf, self.tvb, at as c_int, 16, &to_guid(uuid)) };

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
            let is_known = self.write_topic_name(topic_id, text::write_text);
            if is_known {
                self.terminate_text();
                // SAFETY: as the caller promises; epan copies the text.
                unsafe { sys::proto_item_append_text(item, c" %s".as_ptr(), self.text.as_ptr()) };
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
                self.add_generated_uint(subtree, self.registry.evidence, frame);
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

/// The number of tree items that a fault takes: one at its bytes, the expert item, its text, its severity and its
/// group.
const ITEMS_PER_FAULT: u32 = 5;

/// Shows the findings of a frame about its connection. Each gets a protocol item with an expert item, and a short text
/// in the Info column.
///
/// # Safety
/// As for [`paint`](super::paint).
pub(crate) unsafe fn paint_connection(packet: &sys::kraft_pdu, analysis: &Analysis, text: &mut String) {
    let Some(registry) = registry() else { return };
    for finding in analysis.journal.findings_in(packet.frame) {
        // SAFETY: as the caller promises.
        unsafe { paint_connection_finding(packet, registry, analysis, finding, text) };
    }
}

unsafe fn paint_connection_finding(
    packet: &sys::kraft_pdu,
    registry: &Registry,
    analysis: &Analysis,
    finding: &Finding,
    text: &mut String,
) {
    let Some(expert) = registry.expert(finding.rule) else {
        return;
    };

    // The buffer gets three texts: the label, the addition to the Info column, and the message of the expert item.
    text.clear();
    text.extend([PROTOCOL_LABEL, finding.rule.summary, "\0"]);
    let column_at = text.len();
    text.extend([" [", finding.rule.summary, "]\0"]);
    let message_at = text.len();
    analysis.write_finding(finding, text);
    text.push('\0');

    let occurrences = analysis.occurrences(finding);
    let numbers = [
        (registry.evidence, analysis.evidence_frame(finding)),
        (registry.occurrences, occurrences.map(|occurrences| occurrences.count)),
        (
            registry.last_occurrence,
            occurrences.map(|occurrences| occurrences.last.frame),
        ),
    ];

    let format = c"%s".as_ptr();
    let tvb = packet.tvb;
    // SAFETY: as the caller promises. Each of the three texts ends with NUL, and epan copies them.
    unsafe {
        let item = sys::proto_tree_add_protocol_format(packet.tree, sys::proto_kraft, tvb, 0, 0, format, text.as_ptr());
        sys::expert_add_info_format(packet.pinfo, item, expert.field(), format, text[message_at..].as_ptr());
        for (hf, number) in numbers {
            let Some(number) = number else { continue };
            let subtree = sys::proto_item_add_subtree(item, registry.ett);
            set_generated(sys::proto_tree_add_uint(subtree, hf.id(), tvb, 0, 0, number));
        }
        sys::col_append_str(
            packet.columns,
            sys::COL_INFO as c_int,
            text[column_at..].as_ptr().cast(),
        );
    }
}

impl Painter<'_> {
    /// Attaches the findings about `range` to a new item, and remembers the item for faults that follow.
    #[inline]
    unsafe fn finish_item(&mut self, id: FieldId, range: ByteRange, item: *mut sys::proto_item) {
        self.last_field = Some(id);
        self.last_item = item;
        if !self.is_visible {
            return;
        }
        for finding in self.findings {
            if finding.place == range {
                // SAFETY: as the caller promises.
                unsafe { self.add_finding(finding, item) };
            }
        }
    }

    /// Adds the findings about the whole PDU. If the tree is not visible, adds all findings.
    unsafe fn add_findings_of_pdu(&mut self) {
        for finding in self.findings {
            if !self.is_visible || finding.place == ByteRange::WHOLE_PDU {
                // SAFETY: as the caller promises. A tree and an item have the same type.
                unsafe { self.add_finding(finding, self.root) };
            }
        }
    }

    /// Adds a finding with links to its evidence and to its last occurrence.
    unsafe fn add_finding(&mut self, finding: &Finding, item: *mut sys::proto_item) {
        let Some(expert) = self.registry.expert(finding.rule) else {
            return;
        };
        if !self.needs_expert_text(expert) {
            self.skip_expert(expert);
            return;
        }

        let evidence_frame = self.analysis.evidence_frame(finding);
        let occurrences = self.analysis.occurrences(finding);
        self.text.clear();
        self.analysis.write_finding(finding, self.text);
        self.terminate_text();

        // SAFETY: as the caller promises; epan copies the text.
        unsafe {
            sys::expert_add_info_format(self.pinfo, item, expert.field(), c"%s".as_ptr(), self.text.as_ptr());
            if item.is_null() {
                return;
            }
            // `add_registration_links` shows the other kinds of evidence.
            if let (Evidence::Cause, Some(frame)) = (finding.rule.evidence, evidence_frame) {
                self.add_generated_uint(item, self.registry.evidence, frame);
            }
            if let Some(occurrences) = occurrences {
                self.add_generated_uint(item, self.registry.occurrences, occurrences.count);
                self.add_generated_uint(item, self.registry.last_occurrence, occurrences.last.frame);
            }
        }
    }

    /// Adds the faults of the tape without the tree around them.
    unsafe fn add_all_faults(&mut self) {
        for event in self.tape.faults() {
            if let TapeEvent::Fault { field, at, len, fault } = *event {
                // SAFETY: as the caller promises.
                unsafe { self.add_fault(field, ByteRange { at, len }, fault) };
            }
        }
    }

    /// Adds a fault to the item of its field, or to its bytes if there is no such item.
    unsafe fn add_fault(&mut self, field: FieldId, range: ByteRange, fault: Fault) {
        let Some(expert) = self.registry.expert(fault.expert_info()) else {
            return;
        };
        if !self.needs_expert_text(expert) {
            self.skip_expert(expert);
            return;
        }

        self.item_count += ITEMS_PER_FAULT;
        let title = schema::field(field).map_or("", FieldSpec::title);
        self.text.clear();
        let _ = write!(self.text, "{title}: {fault}");
        self.terminate_text();

        let expert = expert.field();
        let format = c"%s".as_ptr();
        let text = self.text.as_ptr();
        if self.last_field == Some(field) && !self.last_item.is_null() {
            // SAFETY: as the caller promises; epan copies the text.
            unsafe { sys::expert_add_info_format(self.pinfo, self.last_item, expert, format, text) };
            return;
        }

        let tree = self.tree();
        let start = range.at as c_int;
        let captured = (self.bytes.len() as u32).saturating_sub(range.at).min(range.len) as c_int;
        // SAFETY: as the caller promises; epan copies the text.
        unsafe { sys::proto_tree_add_expert_format(tree, self.pinfo, expert, self.tvb, start, captured, format, text) };
    }

    fn needs_expert_text(&self, expert: ExpertItem) -> bool {
        self.needs_experts || self.needs(expert.hf())
    }

    /// Skips an expert item whose text is not needed, but remembers it if it is the most severe so far.
    fn skip_expert(&mut self, expert: ExpertItem) {
        if expert.severity() > self.highest_severity {
            self.highest_severity = expert.severity();
            self.worst_skipped_expert = Some(expert);
        }
    }

    /// Adds the most severe skipped expert item without a text, because Wireshark always shows the highest severity.
    unsafe fn add_worst_skipped_expert(&self) {
        if let Some(expert) = self.worst_skipped_expert {
            // SAFETY: as the caller promises.
            unsafe { sys::expert_add_info(self.pinfo, ptr::null_mut(), expert.field()) };
        }
    }
}

impl Painter<'_> {
    /// Adds the link between request and response. A response also gets the API, broker id and client id of its
    /// request, and the response time.
    unsafe fn add_conversation(&mut self, summary: &Summary) {
        // SAFETY: as the caller promises.
        unsafe {
            if let Some(api) = summary.api_of_request() {
                for (id, value) in api {
                    self.add_request_field(id, value.into());
                }
            }
            if let Some((id, broker)) = self.analysis.broker_of_request(summary) {
                self.add_request_field(id, broker);
            }
            self.add_client_id(summary);

            let Some(partner) = summary.partner else { return };
            let link = match summary.direction {
                Direction::Request => self.registry.response_in,
                Direction::Response => self.registry.response_to,
            };
            self.add_generated_uint(self.root, link, partner.frame);
            if let Some(response_time) = summary.response_time {
                self.add_response_time(response_time, summary);
            }
        }
    }

    /// Repeats an integer field of the request in its response.
    unsafe fn add_request_field(&self, id: FieldId, value: i32) {
        if let Some(hf) = self.needed_hf(id) {
            // SAFETY: as the caller promises.
            unsafe { set_generated(sys::proto_tree_add_int(self.root, hf.id(), self.tvb, 0, 0, value)) };
        }
    }

    /// Repeats the client id of the request in its response.
    unsafe fn add_client_id(&mut self, summary: &Summary) {
        let hf = self.registry.client_id;
        if !self.needs(hf) {
            return;
        }
        let Some(name) = self.analysis.client_of_request(summary, self.packet.connection()) else {
            return;
        };
        // The `Rc` with the bytes must stay a temporary, so that it is dropped before epan is called.
        set_text(&self.analysis.state.names.bytes(name), self.text);
        // SAFETY: as the caller promises.
        unsafe {
            let item = self.add_string(self.root, hf.id(), "Client ID", ByteRange::WHOLE_PDU);
            set_generated(item);
        }
    }

    /// Adds the response time, and its split into queue time and service time.
    unsafe fn add_response_time(&mut self, response_time: TimeDelta, summary: &Summary) {
        let registry = self.registry;
        let mut queue_and_service = None;
        if self.needs(registry.queue_time) || self.needs(registry.service_time) {
            queue_and_service = self
                .analysis
                .timing_of(summary)
                .and_then(|timing| timing.queue_and_service);
        }

        // SAFETY: as the caller promises.
        unsafe {
            self.add_duration(registry.time, "Time: ", response_time);
            if registry.time_ms.is_requested() {
                let millis = response_time.rounded_millis();
                let item = sys::proto_tree_add_int(self.root, registry.time_ms.id(), self.tvb, 0, 0, millis);
                sys::kraft_set_hidden(item);
            }
            if let Some((queue, service)) = queue_and_service {
                self.add_duration(registry.queue_time, "Queue time: ", queue);
                self.add_duration(registry.service_time, "Service time: ", service);
            }
        }
    }

    /// Adds a duration with a label in milliseconds. Wireshark would show seconds with nine decimals.
    unsafe fn add_duration(&mut self, hf: HeaderField, label: &str, duration: TimeDelta) {
        if !self.needs(hf) {
            return;
        }
        let TimeDelta(nanos) = duration;
        // SAFETY: as the caller promises.
        unsafe {
            let item = sys::proto_tree_add_time(self.root, hf.id(), self.tvb, 0, 0, &nstime(nanos));
            set_generated(item);
            if self.is_visible {
                self.text.clear();
                let _ = write!(self.text, "{label}{:.3} ms\0", nanos as f64 / 1e6);
                set_label_with_value(item, self.text, label.len());
            }
        }
    }

    /// Adds links to earlier registrations of the same broker.
    unsafe fn add_registration_links(&mut self) {
        for finding in self.findings {
            let link = match finding.rule.evidence {
                Evidence::RetryOf => self.registry.retry_of,
                Evidence::PreviousRegistration => self.registry.previous_registration,
                Evidence::Cause => continue,
            };
            if let Some(earlier) = finding.evidence.and_then(|id| self.analysis.state.pdus.frame_ref(id)) {
                // SAFETY: as the caller promises.
                unsafe { self.add_generated_uint(self.root, link, earlier.frame) };
            }
        }
    }

    /// Adds how far the consumer or follower is behind the high watermark at offset `at` of this Fetch response.
    unsafe fn add_lag(&self, at: u32) {
        let hf = self.registry.lag;
        if !self.needs(hf) {
            return;
        }
        let Some(response) = self.pdu_id else { return };
        let Some(lag) = self.analysis.state.lags.get(response, at) else {
            return;
        };
        // SAFETY: as the caller promises.
        unsafe {
            let item = sys::proto_tree_add_int64(self.tree(), hf.id(), self.tvb, at as c_int, 0, lag);
            set_generated(item);
        }
    }
}
