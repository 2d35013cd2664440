//! Shows a tape in Wireshark, as items in the protocol tree, columns and expert items.
//!
//! Every call of epan may throw an exception, which leaves the function with `longjmp` to the guard in `shim.c`. Therefore,
//! nothing here may own memory. Texts are written to a buffer that exists longer than the packet.

mod payloads;
mod subjects;

use std::ffi::{CStr, c_char, c_int};
use std::fmt::Write;
use std::mem::MaybeUninit;
use std::ptr;

use self::payloads::{PayloadRole, needs_schema_ids};
use super::register::{ExpertItem, HeaderField, INTERNAL_ERROR, Registry, registry};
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
use crate::decode::sasl::{self, TokenInfo};
use crate::facts::fetch::HIGH_WATERMARK;
use crate::findings::problem::Finding;
use crate::findings::rule::Evidence;
use crate::schema::generated::is_secret_text;
use crate::schema::messages::{FRAME, GENERATED, TAGS};
use crate::schema::values::{self, ValueNames};
use crate::schema::{self, Direction, FIELDS, FieldSpec, FieldStyle, FieldType};
use crate::state::occurrences::Occurrences;
use crate::summary;

/// The name of a topic id, which is not in the bytes.
const TOLD_TOPIC: FieldId = GENERATED.id_of("TopicName");

/// The maximum depth of the tree. A metadata record inside a batch inside a partition needs about twenty levels.
const DEPTH: usize = 24;

/// Wireshark gives up on a packet with a million items (preference `gui.max_tree_items`). With this many items, the tree is
/// crowded: further nodes are shown without their content, so that there is a line for each record of a large cluster.
const CROWDED: u32 = 400_000;
/// With this many items, nothing more is shown.
const FULL: u32 = 900_000;

/// The state of an open level of the tree.
#[derive(Clone, Copy)]
struct TreeLevel<'p> {
    /// The parent of the next items.
    tree: *mut sys::proto_tree,
    /// The bytes that offsets refer to, as a tvb: the PDU or a buffer of the tape.
    tvb: *mut sys::tvbuff_t,
    /// The same bytes as a slice.
    bytes: &'p [u8],
}

struct Painter<'p> {
    packet: &'p sys::kraft_pdu,
    tvb: *mut sys::tvbuff_t,
    pinfo: *mut sys::packet_info,
    registered: &'static Registry,
    /// The bytes that offsets refer to: the PDU or a buffer of the tape.
    pdu: &'p [u8],
    tape: &'p Tape,
    analysis: &'p Analysis,
    /// The findings about this PDU.
    findings: &'p [Finding],
    text: &'p mut String,
    /// Whether all items are visible. If not, only certain fields may be needed.
    visible: bool,
    /// Whether the texts of findings are needed.
    needs_texts: bool,
    /// The most serious finding whose text is not needed, and its severity. Findings up to this severity are not needed at all.
    unheard: (c_int, Option<ExpertItem>),
    /// The id of the PDU.
    id: Option<PduId>,
    /// The field that contains a SASL token, if there is one.
    token: Option<FieldId>,
    /// The subtree of the protocol.
    root: *mut sys::proto_tree,
    /// The open levels, of which the first `depth + 1` are initialized; empty if no tree is needed.
    levels: &'p mut [MaybeUninit<TreeLevel<'p>>],
    /// For each level, the name of the innermost surrounding struct that has one; empty if names are not needed.
    names: &'p mut [Option<FoundValue<'p>>],
    depth: usize,
    /// The last item and its field, in case a note about it follows.
    last: (Option<FieldId>, *mut sys::proto_item),
    /// The bytes of the last delta, if its value has not been shown yet.
    delta: Option<ByteRange>,
    /// The number of items so far.
    items: u32,
}

const _: () = assert!(!std::mem::needs_drop::<Painter>());

/// Shows a PDU: columns, tree and expert items.
///
/// # Safety
/// The pointers in `packet` must come from epan and belong to the current packet. Call this only inside the exception guard of
/// `shim.c`.
pub(crate) unsafe fn paint(
    packet: &sys::kraft_pdu,
    pdu: &Pdu,
    summary: Option<&Summary>,
    tape: &Tape,
    analysis: &Analysis,
    text: &mut String,
) {
    let Some(registered) = registry() else { return };
    let Some(summary) = summary else {
        // SAFETY: as the caller promises.
        return unsafe { paint_failure(packet) };
    };
    // SAFETY: as the caller promises. `text` ends with NUL whenever it is passed, and epan copies it.
    unsafe {
        let wanted = packet.needs_fields != 0;
        text.clear();
        if packet.needs_label != 0 || !packet.columns.is_null() {
            text.push_str(PROTOCOL);
            summary.write_line(pdu.captured, tape, analysis, text);
            text.push('\0');
        }
        if !packet.columns.is_null() {
            columns(packet.columns, packet.ordinal, &text[PROTOCOL.len()..]);
        }
        // The item of the protocol is expensive. Without it, needed fields are added to the packet's tree.
        let needs_protocol_item = packet.needs_protocol_item != 0;
        let root = if needs_protocol_item {
            protocol_tree(packet, registered, text)
        } else {
            packet.tree
        };
        if !packet.needs_items() {
            return;
        }
        let findings = summary.id.map_or(&[][..], |id| analysis.journal.findings_of(id));
        let (mut open, mut named);
        let levels = if wanted {
            open = [MaybeUninit::uninit(); DEPTH];
            open[0].write(TreeLevel {
                tree: root,
                tvb: packet.tvb,
                bytes: pdu.captured,
            });
            &mut open[..]
        } else {
            &mut []
        };
        let names =
            if wanted && (packet.is_visible != 0 || packet.has_subdissectors != 0 || needs_schema_ids(registered)) {
                named = [None; DEPTH];
                &mut named[..]
            } else {
                &mut []
            };
        let mut painter = Painter {
            packet,
            tvb: packet.tvb,
            pinfo: packet.pinfo,
            registered,
            pdu: pdu.captured,
            tape,
            analysis,
            findings,
            text,
            visible: packet.is_visible != 0,
            needs_texts: packet.needs_experts != 0,
            unheard: (packet.severity, None),
            id: summary.id,
            token: summary.sasl_token_field(),
            root,
            levels,
            names,
            depth: 0,
            last: (None, ptr::null_mut()),
            delta: None,
            items: 0,
        };
        if wanted {
            if painter.may_pass_over() {
                painter.seek(tape.events());
            } else {
                painter.tape(tape.events());
            }
            painter.subjects(summary, tape.events());
            painter.conversation(summary);
            painter.links();
        } else {
            painter.notes(tape);
        }
        painter.add_findings_of_pdu();
        painter.tell_worst();
    }
}

/// Shows the findings about the connection in a frame: for each a protocol item with an expert item, and a short text in the Info column.
///
/// # Safety
/// As for [`paint`].
pub(crate) unsafe fn paint_connection(packet: &sys::kraft_pdu, analysis: &Analysis, text: &mut String) {
    let Some(registered) = registry() else { return };
    for finding in analysis.journal.findings_in(packet.frame) {
        let Some(expert) = registered.expert(finding.rule) else {
            continue;
        };
        text.clear();
        text.extend([PROTOCOL, finding.rule.summary, "\0"]);
        let label = text.len();
        text.extend([" [", finding.rule.summary, "]\0"]);
        let info = text.len();
        analysis.write_finding(finding, text);
        text.push('\0');
        let times = analysis.occurrences(finding);
        let numbers = [
            (registered.evidence, analysis.evidence_frame(finding)),
            (registered.occurrences, times.map(|times| times.count)),
            (registered.last_occurrence, times.map(|times| times.last.frame)),
        ];
        // SAFETY: as the caller promises. Each of the three texts ends with NUL, and epan copies them.
        unsafe {
            let item = sys::proto_tree_add_protocol_format(
                packet.tree,
                sys::proto_kraft,
                packet.tvb,
                0,
                0,
                c"%s".as_ptr(),
                text.as_ptr(),
            );
            sys::expert_add_info_format(
                packet.pinfo,
                item,
                expert.field(),
                c"%s".as_ptr(),
                text[info..].as_ptr(),
            );
            for (field, number) in numbers.into_iter().filter_map(|(field, number)| Some((field, number?))) {
                let below = sys::proto_item_add_subtree(item, registered.ett);
                generated(sys::proto_tree_add_uint(below, field.id(), packet.tvb, 0, 0, number));
            }
            sys::col_append_str(packet.columns, sys::COL_INFO as c_int, text[label..].as_ptr().cast());
        }
    }
}

/// Shows a PDU on which the plugin has failed: as a Kafka message, so that filters find it, with an expert item.
///
/// # Safety
/// As for [`paint`].
pub(crate) unsafe fn paint_failure(packet: &sys::kraft_pdu) {
    const LABEL: &str = "Apache Kafka (KRaft), message on which the plugin failed\0";
    let Some(registered) = registry() else { return };
    let Some(expert) = registered.expert(&INTERNAL_ERROR).map(ExpertItem::field) else {
        return;
    };
    // SAFETY: as the caller promises.
    unsafe {
        if !packet.columns.is_null() {
            columns(packet.columns, packet.ordinal, &LABEL[PROTOCOL.len()..]);
        }
        let is_shown = packet.needs_protocol_item != 0;
        let tree = if is_shown {
            protocol_tree(packet, registered, LABEL)
        } else {
            packet.tree
        };
        sys::proto_tree_add_expert_format(
            tree,
            packet.pinfo,
            expert,
            packet.tvb,
            0,
            packet.captured_length as c_int,
            c"%s".as_ptr(),
            c"This dissector failed on this message, which is a bug. Please report it with the capture.".as_ptr(),
        );
    }
}

/// Sets the columns Protocol and Info. If a frame contains several PDUs, their texts are separated by `; `.
unsafe fn columns(columns: *mut sys::column_info, ordinal: u32, info: &str) {
    // SAFETY: as for `paint`; `info` ends with NUL.
    unsafe {
        sys::col_set_str(columns, sys::COL_PROTOCOL as c_int, c"KRaft".as_ptr());
        if ordinal == 0 {
            sys::kraft_set_info(columns, info.as_ptr().cast(), plain_length(info));
        } else {
            sys::col_append_str(columns, sys::COL_INFO as c_int, c"; ".as_ptr());
            sys::col_append_str(columns, sys::COL_INFO as c_int, info.as_ptr().cast());
        }
    }
}

/// The start of the text of a PDU's item.
const PROTOCOL: &str = "Apache Kafka (KRaft), ";

/// Adds the item of the whole PDU, with the same text as the Info column.
unsafe fn protocol_tree(packet: &sys::kraft_pdu, registered: &Registry, label: &str) -> *mut sys::proto_tree {
    // SAFETY: as for `paint`. `label` ends with NUL if it is needed.
    unsafe {
        let proto = sys::proto_kraft;
        let length = packet.captured_length as c_int;
        let item = if packet.needs_label != 0 && packet.is_visible == 0 {
            // Here, the text is not a label but the value of a field.
            let format = c"%s".as_ptr();
            let label = label.as_ptr();
            sys::proto_tree_add_protocol_format(packet.tree, proto, packet.tvb, 0, length, format, label)
        } else {
            sys::proto_tree_add_item(packet.tree, proto, packet.tvb, 0, length, sys::ENC_NA)
        };
        if packet.is_visible != 0 {
            set_label(item, label);
        }
        sys::proto_item_add_subtree(item, registered.ett)
    }
}

/// Sets the text of an item. `label` must end with NUL and must not have other control characters.
unsafe fn set_label(item: *mut sys::proto_item, label: &str) {
    // SAFETY: as the caller promises.
    unsafe { set_label_with_value(item, label, 0) };
}

/// The same for a text that contains the value of the field, from `value_at` to the end.
unsafe fn set_label_with_value(item: *mut sys::proto_item, label: &str, value_at: usize) {
    // SAFETY: the item comes from epan, and the shim copies the text.
    unsafe { sys::kraft_set_label(item, label.as_ptr().cast(), plain_length(label), value_at as u32) };
}

/// The length of a text without the NUL at its end, which must be its only control character.
fn plain_length(text: &str) -> u32 {
    debug_assert!(text.find(char::is_control) == Some(text.len() - 1), "{text:?}");
    text.len() as u32 - 1
}

impl<'p> Painter<'p> {
    /// Shows all events.
    ///
    /// # Safety
    /// As for [`paint`]. This also applies to all following functions.
    unsafe fn tape(&mut self, events: &'p [TapeEvent]) {
        let mut i = 0;
        while i < events.len() && self.items < FULL {
            // SAFETY: as the caller promises.
            i += unsafe {
                self.event(i, events);
                if self.items < CROWDED {
                    1
                } else {
                    self.leave_out(&events[i..])
                }
            };
        }
        if i < events.len() {
            // SAFETY: as the caller promises.
            unsafe { self.end_early() };
        }
    }

    /// In a crowded tree, closes a node that was just opened, unless a fault is inside. Returns the number of events that are done.
    unsafe fn leave_out(&mut self, events: &[TapeEvent]) -> usize {
        // Some nodes have no item, for example a message itself.
        let (TapeEvent::Open { field, .. }, (Some(last), item)) = (events[0], self.last) else {
            return 1;
        };
        let within = node_events(events);
        let is_empty = within.len() <= 2;
        if field != last || is_empty || within.iter().any(|event| matches!(event, TapeEvent::Fault { .. })) {
            return 1;
        }
        let why = c" (details not shown: the tree is too large)".as_ptr();
        // SAFETY: as the caller promises. The item belongs to this packet.
        unsafe { sys::proto_item_append_text(item, c"%s".as_ptr(), why) };
        self.close();
        within.len()
    }

    /// Reports that the rest of the message is not shown.
    unsafe fn end_early(&mut self) {
        while self.depth > 0 {
            self.close();
        }
        self.last = (None, ptr::null_mut());
        // SAFETY: as the caller promises.
        unsafe { self.note(FRAME.field_id(0), 0, 0, Fault::TooManyValues { limit: self.items }) };
    }

    /// Shows only what is needed, and skips nodes without it.
    unsafe fn seek(&mut self, events: &'p [TapeEvent]) {
        let mut i = 0;
        while let Some(event) = events.get(i) {
            let mut taken = 1;
            match *event {
                TapeEvent::Open { field, events, .. } if !self.is_asked_for(field) => taken = events as usize,
                TapeEvent::Open { field, .. } if !self.registered.is_value_referenced(field) => {
                    self.enter(self.level())
                }
                TapeEvent::Leaf { field, .. } if !self.registered.is_value_referenced(field) => {}
                // SAFETY: as the caller promises.
                _ => unsafe { self.event(i, events) },
            }
            i += taken;
        }
    }

    unsafe fn event(&mut self, i: usize, events: &'p [TapeEvent]) {
        // SAFETY: as the caller promises.
        unsafe {
            match events[i] {
                TapeEvent::Open {
                    field,
                    at,
                    len,
                    prefix,
                    count,
                    ..
                } => {
                    self.open(field, at, len, prefix, count, &events[i..]);
                }
                TapeEvent::Leaf { field, at, len, value } => {
                    self.leaf(field, at, len, value);
                    if field == HIGH_WATERMARK {
                        self.lag(at);
                    }
                }
                TapeEvent::Fault { field, at, len, fault } => self.note(field, at, len, fault),
                TapeEvent::Buffer { number, .. } => self.switch_to_buffer(number, &events[..i]),
                TapeEvent::Close => self.close(),
            }
        }
    }

    /// Whether fields that can occur anywhere, such as `kraft.null`, are not needed.
    fn may_pass_over(&self) -> bool {
        let quiet = !self.visible && self.packet.has_subdissectors == 0 && self.tape.faults().next().is_none();
        quiet && !self.registered.is_ubiquitous_field_referenced()
    }

    /// Whether a field is needed, or one that can occur inside it.
    fn is_asked_within(&self, id: FieldId) -> bool {
        schema::field(id).is_none_or(|field| self.registered.is_subtree_referenced(id, field))
    }

    /// The same for any event. Unknown content always counts as needed. An element is needed if its array is.
    fn is_asked_for(&self, id: FieldId) -> bool {
        let is_struct = || schema::field(id).is_none_or(|field| matches!(field.kind, FieldType::Struct(_)));
        id.message == TAGS.id || id.ord > 0 && is_struct() || self.is_asked_within(id)
    }

    /// Shows only the notes, because no tree is needed.
    unsafe fn notes(&mut self, tape: &Tape) {
        for event in tape.faults() {
            if let TapeEvent::Fault { field, at, len, fault } = *event {
                // SAFETY: as the caller promises.
                unsafe { self.note(field, at, len, fault) };
            }
        }
    }

    fn tree(&self) -> *mut sys::proto_tree {
        if self.levels.is_empty() {
            self.root
        } else {
            self.level().tree
        }
    }

    /// The current level. Must not be called if no tree is needed.
    fn level(&self) -> TreeLevel<'p> {
        // SAFETY: `paint` initializes the first level, and `enter` each other one.
        unsafe { self.levels[self.depth].assume_init() }
    }

    /// Whether the field is needed.
    #[inline]
    fn shows(&self, hf: HeaderField) -> bool {
        self.visible || hf.is_referenced()
    }

    unsafe fn open(&mut self, id: FieldId, at: u32, len: u32, prefix: u8, count: u32, events: &'p [TapeEvent]) {
        let registered = self.registered;
        let is_named = !self.names.is_empty();
        let mut name = self.name();
        let mut tree = self.tree();
        // A message itself has no item. Its fields are directly below the protocol.
        let item =
            schema::field(id).and_then(|field| Some((field, registered.hf(field).filter(|hf| self.shows(*hf))?)));
        if let Some((field, hf)) = item {
            // SAFETY: as the caller promises.
            unsafe {
                let added = match field.kind {
                    FieldType::Struct(_) => self.structure(
                        field,
                        hf.id(),
                        id,
                        StructView::new(node_events(events), self.pdu, id.message),
                        name,
                    ),
                    // A nested message, or batches.
                    FieldType::Bytes | FieldType::Records if contains_hidden(events) => {
                        self.hidden(field, hf.id(), at, len, prefix)
                    }
                    FieldType::Bytes | FieldType::Records => self.bytes(hf.id(), at, len, prefix),
                    _ => self.count_of(field, hf.id(), at, len, count),
                };
                tree = sys::proto_item_add_subtree(added, registered.subtree(field));
                self.items += 1;
                self.last = (Some(id), added);
                self.findings_at(ByteRange { at, len }, added);
            }
        }
        if is_named && id.ord > 0 && schema::field(id).is_some_and(|field| matches!(field.kind, FieldType::Struct(_))) {
            name = summary::generic::name_of(&StructView::new(node_events(events), self.pdu, id.message)).or(name);
        }
        self.enter(TreeLevel {
            tree,
            tvb: self.tvb,
            bytes: self.pdu,
        });
        if let Some(place) = self.names.get_mut(self.depth) {
            *place = name;
        }
    }

    /// The name of the innermost surrounding struct that has one, if names are needed.
    fn name(&self) -> Option<FoundValue<'p>> {
        self.names.get(self.depth).copied().flatten()
    }

    fn enter(&mut self, level: TreeLevel<'p>) {
        self.depth = (self.depth + 1).min(DEPTH - 1);
        self.levels[self.depth].write(level);
    }

    fn close(&mut self) {
        self.depth = self.depth.saturating_sub(1);
        let TreeLevel { tvb, bytes, .. } = self.level();
        self.tvb = tvb;
        self.pdu = bytes;
    }

    /// Switches to a buffer of the tape. Wireshark shows it as an additional data source.
    unsafe fn switch_to_buffer(&mut self, number: u32, before: &[TapeEvent]) {
        let bytes = self.tape.buffer(number);
        let name = match before.last() {
            Some(TapeEvent::Open {
                field: RECORD_BATCH, ..
            }) => c"Reassembled record batch",
            _ => c"Decompressed records",
        };
        let start = bytes.as_ptr();
        let len = bytes.len() as u32;
        // SAFETY: as the caller promises. The shim copies the bytes, because the tape is reused for the next PDU.
        self.tvb = unsafe { sys::kraft_add_data_source(self.tvb, self.pinfo, start, len, name.as_ptr()) };
        self.pdu = bytes;
        let level = TreeLevel {
            tvb: self.tvb,
            bytes,
            ..self.level()
        };
        self.levels[self.depth].write(level);
    }

    /// Adds the number of elements in an array or section, with a unit if that is useful: `2 directories`.
    unsafe fn count_of(&self, field: &FieldSpec, hf: c_int, at: u32, len: u32, count: u32) -> *mut sys::proto_item {
        let tree = self.tree();
        let tvb = self.tvb;
        let start = at as c_int;
        let length = len as c_int;
        // SAFETY: as the caller promises; epan copies the text.
        unsafe {
            let Some((one, many)) = field.filter().and_then(|filter| filter.unit) else {
                return sys::proto_tree_add_uint(tree, hf, tvb, start, length, count);
            };
            let format = c"%u %s".as_ptr();
            let unit = if count == 1 { one } else { many };
            sys::proto_tree_add_uint_format_value(tree, hf, tvb, start, length, count, format, count, unit.as_ptr())
        }
    }

    unsafe fn structure(
        &mut self,
        field: &FieldSpec,
        hf: c_int,
        id: FieldId,
        view: StructView,
        above: Option<FoundValue>,
    ) -> *mut sys::proto_item {
        // SAFETY: as the caller promises.
        unsafe {
            let ByteRange { at, len } = view.range();
            // A derived node has no bytes of its own.
            let len = if field.style == FieldStyle::Derived { 0 } else { len };
            let tree = self.tree();
            let start = at as c_int;
            let length = len as c_int;
            if !self.visible {
                return sys::proto_tree_add_item(tree, hf, self.tvb, start, length, sys::ENC_NA);
            }
            self.text.clear();
            if !summary::records::write_item(id, &view, &self.analysis.state, self.text) {
                self.text.push_str(field.title());
                summary::write_label(id, &view, above, self.text);
            }
            self.end_text();
            let added = sys::proto_tree_add_item(tree, hf, self.tvb, start, length, sys::ENC_NA);
            set_label(added, self.text);
            added
        }
    }

    unsafe fn leaf(&mut self, id: FieldId, at: u32, len: u32, value: FieldValue) {
        if let (FieldValue::Bytes { prefix }, Some(role)) = (value, PayloadRole::of(id)) {
            // SAFETY: as the caller promises.
            return unsafe { self.payload(role, id, ByteRange { at, len }, prefix) };
        }
        let registered = self.registered;
        let Some((field, hf)) = schema::field(id).and_then(|field| Some((field, registered.hf(field)?))) else {
            return;
        };
        let shown = match value {
            FieldValue::Null => registered.null,
            _ if is_secret_text(field, value) => registered.secret,
            _ => hf,
        };
        // Below a UUID, there are Kafka's text form and the name of a topic, and below a SASL token the user or the server's error.
        let below = value == FieldValue::Uuid && (self.shows(registered.uuid) || self.shows(registered.topic_name))
            || self.token == Some(id);
        if !below && !self.shows(shown) {
            return;
        }
        self.items += 1;
        // SAFETY: as the caller promises.
        unsafe {
            if is_plain(id) {
                let added = self.value(field, shown.id(), at, len, value);
                if len == 0 && matches!(value, FieldValue::Int(_)) {
                    return self.result(added);
                }
                self.last = (Some(id), added);
                return self.findings_at(ByteRange { at, len }, added);
            }
            if field.style == FieldStyle::Aspect {
                return self.below_previous(field, shown.id(), at, value);
            }
            let added = self.value(field, shown.id(), at, len, value);
            if field.style == FieldStyle::Derived || len == 0 && matches!(value, FieldValue::Int(_)) {
                return self.result(added);
            }
            if DELTAS.contains(&id) {
                // The line of the value is enough.
                self.delta = Some(ByteRange { at, len }).filter(|_| self.visible);
                return sys::kraft_set_hidden(added);
            }
            if self.token == Some(id) {
                self.told_by_token(field, added, at, payload(self.pdu, at, len, value.prefix()));
            }
            self.last = (Some(id), added);
            self.findings_at(ByteRange { at, len }, added);
        }
    }

    /// Marks an item with a value that is not in the bytes. If it results from a delta, Wireshark highlights the bytes of that.
    unsafe fn result(&mut self, item: *mut sys::proto_item) {
        // SAFETY: as the caller promises.
        unsafe {
            generated(item);
            if let Some(ByteRange { at, len }) = self.delta.take() {
                sys::kraft_set_origin(item, self.tvb, at, len);
            }
        }
    }

    unsafe fn value(
        &mut self,
        field: &FieldSpec,
        hf: c_int,
        at: u32,
        len: u32,
        value: FieldValue,
    ) -> *mut sys::proto_item {
        let tree = self.tree();
        let tvb = self.tvb;
        let start = at as c_int;
        let length = len as c_int;
        // SAFETY: as the caller promises. Ranges on the tape are within the captured bytes.
        unsafe {
            match value {
                FieldValue::Int(n) => self.number(field, hf, start, length, n),
                FieldValue::Bool(byte) => sys::proto_tree_add_boolean(tree, hf, tvb, start, length, byte.into()),
                FieldValue::Uuid => self.uuid(field, hf, at),
                FieldValue::Text { prefix } => {
                    set_text(payload(self.pdu, at, len, prefix), self.text);
                    self.string(tree, hf, field.title(), ByteRange { at, len })
                }
                FieldValue::Bytes { prefix } => {
                    let is_empty = matches!(field.kind, FieldType::Records) && len == u32::from(prefix);
                    self.bytes(hf, at, if is_empty { NO_BATCHES } else { len }, prefix)
                }
                FieldValue::Hidden { prefix } => self.hidden(field, hf, at, len, prefix),
                FieldValue::Null => {
                    let length = if matches!(field.kind, FieldType::Records) {
                        NO_BATCHES as c_int
                    } else {
                        length
                    };
                    let format = c"%s: null".as_ptr();
                    let name = title(field).as_ptr();
                    sys::proto_tree_add_none_format(tree, hf, tvb, start, length, format, name)
                }
            }
        }
    }

    unsafe fn bytes(&mut self, hf: c_int, at: u32, len: u32, prefix: u8) -> *mut sys::proto_item {
        let bytes = payload(self.pdu, at, len, prefix);
        let tree = self.tree();
        let tvb = self.tvb;
        let start = at as c_int;
        let length = len as c_int;
        // SAFETY: as the caller promises; epan copies the bytes.
        unsafe {
            sys::proto_tree_add_bytes_with_length(tree, hf, tvb, start, length, bytes.as_ptr(), bytes.len() as c_int)
        }
    }

    /// Adds a number, with its meaning if epan's tables do not contain it.
    unsafe fn number(
        &mut self,
        field: &FieldSpec,
        hf: c_int,
        start: c_int,
        length: c_int,
        n: i64,
    ) -> *mut sys::proto_item {
        let tree = self.tree();
        let tvb = self.tvb;
        // SAFETY: as the caller promises.
        unsafe {
            let added = match field.kind {
                FieldType::Float64 => {
                    return sys::proto_tree_add_double(tree, hf, tvb, start, length, f64::from_bits(n as u64));
                }
                FieldType::Int64 | FieldType::Varlong => sys::proto_tree_add_int64(tree, hf, tvb, start, length, n),
                FieldType::Int8 | FieldType::Int16 | FieldType::Int32 | FieldType::Varint => {
                    sys::proto_tree_add_int(tree, hf, tvb, start, length, n as i32)
                }
                _ => sys::proto_tree_add_uint(tree, hf, tvb, start, length, n as u32),
            };
            if self.visible && summary::needs_explanation(field) {
                self.text.clear();
                summary::write_explanation(field, n, self.text);
                self.end_text();
                sys::proto_item_append_text(added, c"%s".as_ptr(), self.text.as_ptr());
            }
            added
        }
    }

    /// Adds an aspect of the previous value below its item.
    unsafe fn below_previous(&mut self, field: &FieldSpec, hf: c_int, at: u32, value: FieldValue) {
        let outside = self.level();
        // SAFETY: as the caller promises. The last item belongs to this packet.
        unsafe {
            if let (Some(last), item) = self.last {
                let subtree = schema::field(last).map_or(self.registered.ett, |field| self.registered.subtree(field));
                let tree = sys::proto_item_add_subtree(item, subtree);
                self.levels[self.depth].write(TreeLevel { tree, ..outside });
            }
            generated(self.value(field, hf, at, 0, value));
        }
        self.levels[self.depth].write(outside);
    }

    /// Adds an item for a secret. It covers the bytes and shows their number, but has no value to print, filter or export. `hf` is
    /// a field without a type, or one of bytes, which is then empty.
    unsafe fn hidden(&mut self, field: &FieldSpec, hf: c_int, at: u32, len: u32, prefix: u8) -> *mut sys::proto_item {
        let tree = self.tree();
        let tvb = self.tvb;
        let start = at as c_int;
        let length = len as c_int;
        self.text.clear();
        let _ = write!(
            self.text,
            "{}: {} bytes, not shown\0",
            field.title(),
            len.saturating_sub(prefix.into())
        );
        let has_value = !matches!(field.kind, FieldType::String) && field.style != FieldStyle::Secret;
        // SAFETY: as the caller promises. epan copies the text but no secret bytes.
        unsafe {
            if !has_value {
                let text: *const c_char = self.text.as_ptr().cast();
                return sys::proto_tree_add_none_format(tree, hf, tvb, start, length, c"%s".as_ptr(), text);
            }
            let added = sys::proto_tree_add_bytes_with_length(tree, hf, tvb, start, length, [].as_ptr(), 0);
            set_label(added, self.text);
            added
        }
    }

    /// Adds the user or the server's error from a SASL token below its item.
    unsafe fn told_by_token(&mut self, field: &FieldSpec, item: *mut sys::proto_item, at: u32, token: &[u8]) {
        let Some((id, said)) = sasl::token_info(token).map(TokenInfo::field) else {
            return;
        };
        set_text(said, self.text);
        // SAFETY: as the caller promises.
        unsafe { self.add_generated_text(id, item, self.registered.subtree(field), at) };
    }

    /// Adds the current text below an item. It is not a value in the message.
    unsafe fn add_generated_text(&mut self, id: FieldId, item: *mut sys::proto_item, subtree: c_int, at: u32) {
        let Some(field) = schema::field(id) else { return };
        let Some(hf) = self.registered.hf(field).filter(|hf| self.shows(*hf)) else {
            return;
        };
        // SAFETY: as the caller promises.
        unsafe {
            let tree = sys::proto_item_add_subtree(item, subtree);
            generated(self.string(tree, hf.id(), field.title(), ByteRange { at, len: 0 }));
        }
    }

    /// Adds the findings about this place to its item.
    unsafe fn findings_at(&mut self, place: ByteRange, item: *mut sys::proto_item) {
        if !self.visible {
            return;
        }
        for finding in self.findings.iter().filter(|finding| finding.place == place) {
            // SAFETY: as the caller promises.
            unsafe { self.finding(finding, item) };
        }
    }

    /// Adds the findings about the whole PDU. Without a tree, adds all findings.
    unsafe fn add_findings_of_pdu(&mut self) {
        let anywhere = !self.visible;
        for finding in self
            .findings
            .iter()
            .filter(|finding| anywhere || finding.place == ByteRange::WHOLE_PDU)
        {
            // SAFETY: as the caller promises. A tree and an item have the same type.
            unsafe { self.finding(finding, self.root) };
        }
    }

    /// Whether the text of an expert item is needed. If not, it may still be the most serious one of the PDU.
    fn needs_text(&mut self, expert: ExpertItem) -> bool {
        if self.needs_texts || self.shows(expert.hf()) {
            return true;
        }
        if expert.severity() > self.unheard.0 {
            self.unheard = (expert.severity(), Some(expert));
        }
        false
    }

    /// If no text is needed, Wireshark still shows the highest severity.
    unsafe fn tell_worst(&self) {
        if let (_, Some(expert)) = self.unheard {
            // SAFETY: as the caller promises.
            unsafe { sys::expert_add_info(self.pinfo, ptr::null_mut(), expert.field()) };
        }
    }

    /// Adds a finding with links to its evidence and to its last repetition.
    unsafe fn finding(&mut self, finding: &Finding, item: *mut sys::proto_item) {
        let Some(expert) = self.registered.expert(finding.rule) else {
            return;
        };
        if !self.needs_text(expert) {
            return;
        }
        let proof = self.analysis.evidence_frame(finding);
        let times = self.analysis.occurrences(finding);
        self.text.clear();
        self.analysis.write_finding(finding, self.text);
        self.end_text();
        // SAFETY: as the caller promises; epan copies the text.
        unsafe {
            sys::expert_add_info_format(self.pinfo, item, expert.field(), c"%s".as_ptr(), self.text.as_ptr());
            // Links to other messages of the same broker are added with the conversation.
            if let (Evidence::Cause, Some(frame), false) = (finding.rule.evidence, proof, item.is_null()) {
                self.generated_number(item, self.registered.evidence, frame);
            }
            if let (Some(Occurrences { count, last, .. }), false) = (times, item.is_null()) {
                self.generated_number(item, self.registered.occurrences, count);
                self.generated_number(item, self.registered.last_occurrence, last.frame);
            }
        }
    }

    /// Adds a number that is not in the message, such as a link to another frame.
    unsafe fn generated_number(&self, tree: *mut sys::proto_tree, hf: HeaderField, number: u32) {
        // SAFETY: as the caller promises.
        unsafe {
            if self.shows(hf) {
                generated(sys::proto_tree_add_uint(tree, hf.id(), self.tvb, 0, 0, number));
            }
        }
    }

    /// Adds links to earlier messages of the same broker.
    unsafe fn links(&mut self) {
        for finding in self.findings {
            let link = match finding.rule.evidence {
                Evidence::RetryOf => self.registered.retry_of,
                Evidence::PreviousRegistration => self.registered.previous_registration,
                Evidence::Cause => continue,
            };
            if let Some(seen) = finding.evidence.and_then(|id| self.analysis.state.pdus.frame_ref(id)) {
                // SAFETY: as the caller promises.
                unsafe { self.generated_number(self.root, link, seen.frame) };
            }
        }
    }

    /// Adds the current text, which is from the wire. Filters and exports get it as it is. The line of the item gets it escaped:
    /// Wireshark itself lets some characters pass that break a line.
    unsafe fn string(
        &mut self,
        tree: *mut sys::proto_tree,
        hf: c_int,
        title: &str,
        ByteRange { at, len }: ByteRange,
    ) -> *mut sys::proto_item {
        let needs_label = self.visible && !text::is_safe_to_print(self.text);
        self.end_text();
        // SAFETY: as the caller promises; epan copies the text.
        unsafe {
            let added =
                sys::proto_tree_add_string(tree, hf, self.tvb, at as c_int, len as c_int, self.text.as_ptr().cast());
            if needs_label {
                self.label_string(added, title);
            }
            added
        }
    }

    /// Sets the line of an item whose value is the current text. That must end with NUL, and stays as it is.
    unsafe fn label_string(&mut self, item: *mut sys::proto_item, title: &str) {
        let end = self.text.len();
        append_label(title, self.text);
        // SAFETY: as the caller promises.
        unsafe { set_label_with_value(item, &self.text[end..], title.len() + ": ".len()) };
        self.text.truncate(end);
    }

    /// Adds a UUID. Its value has the RFC 4122 form. Kafka's form is in the text, and in a separate field for filters.
    unsafe fn uuid(&mut self, field: &FieldSpec, hf: c_int, at: u32) -> *mut sys::proto_item {
        let mut added = self.tree();
        let mut below = self.tree();
        let Some(&id) = self.pdu.get(at as usize..).and_then(|bytes| bytes.first_chunk()) else {
            return added;
        };
        let kafka = text::kafka_uuid(id);
        self.items += 1;
        // SAFETY: as the caller promises; the text ends with NUL.
        unsafe {
            if self.registered.hf(field).is_some_and(|hf| self.shows(hf)) {
                added = self.rfc4122(field, hf, at, id, &kafka);
                below = sys::proto_item_add_subtree(added, self.registered.subtree(field));
            }
            let of_text = self.registered.uuid;
            if self.shows(of_text) {
                self.text.clear();
                self.text.push_str(&kafka);
                self.text.push('\0');
                let text = self.text.as_ptr().cast();
                generated(sys::proto_tree_add_string(
                    below,
                    of_text.id(),
                    self.tvb,
                    at as c_int,
                    0,
                    text,
                ));
            }
            if field.names == ValueNames::TopicIds {
                self.topic(field, id, added, below, at);
            }
        }
        added
    }

    /// Adds the name of a topic id and the frame that contains the name, if it is known.
    unsafe fn topic(
        &mut self,
        field: &FieldSpec,
        id: [u8; 16],
        item: *mut sys::proto_item,
        below: *mut sys::proto_tree,
        at: u32,
    ) {
        // SAFETY: as the caller promises.
        unsafe {
            if self.visible {
                self.text.clear();
                if self.with_topic_name(id, text::write_text) {
                    self.end_text();
                    sys::proto_item_append_text(item, c" %s".as_ptr(), self.text.as_ptr());
                }
            }
            if !self.with_topic_name(id, set_text) {
                return;
            }
            self.add_generated_text(TOLD_TOPIC, below, self.registered.subtree(field), at);
            if let Some(frame) = self.analysis.frame_of_topic_name(id) {
                self.generated_number(below, self.registered.evidence, frame);
            }
        }
    }

    /// Writes the name of a topic id to the current text. Returns false if it is unknown.
    fn with_topic_name(&mut self, id: [u8; 16], write: fn(&[u8], &mut String)) -> bool {
        self.analysis
            .read_topic_name(id, |name| write(name, self.text))
            .is_some()
    }

    /// Adds the item of the UUID itself.
    unsafe fn rfc4122(
        &mut self,
        field: &FieldSpec,
        hf: c_int,
        at: u32,
        id: [u8; 16],
        kafka: &str,
    ) -> *mut sys::proto_item {
        // SAFETY: as the caller promises.
        let added = unsafe { sys::proto_tree_add_guid(self.tree(), hf, self.tvb, at as c_int, 16, &guid(id)) };
        let reserved = if field.names == ValueNames::DirectoryIds {
            values::reserved_directory(id)
        } else {
            None
        };
        self.text.clear();
        self.text.extend([field.title(), ": "]);
        let value_at = self.text.len();
        self.text.extend([&text::rfc4122(id), " (", kafka, ")"]);
        self.text.extend(reserved.iter().flat_map(|name| [" ", *name]));
        self.text.push('\0');
        // SAFETY: the item was added above.
        unsafe { set_label_with_value(added, self.text, value_at) };
        added
    }

    /// Adds a note to its item, or to the bytes if there is no item.
    unsafe fn note(&mut self, field: FieldId, at: u32, len: u32, fault: Fault) {
        let Some(expert) = self.registered.expert(fault.expert_info()) else {
            return;
        };
        if !self.needs_text(expert) {
            return;
        }
        // One at its bytes, the expert item, its text, its severity and its group.
        self.items += 5;
        let expert = expert.field();
        let name = schema::field(field).map_or("", FieldSpec::title);
        self.text.clear();
        let _ = write!(self.text, "{name}: {fault}");
        self.end_text();
        let captured = (self.pdu.len() as u32).saturating_sub(at).min(len) as c_int;
        // SAFETY: as the caller promises; epan copies the text.
        unsafe {
            let (format, text): (_, *const c_char) = (c"%s".as_ptr(), self.text.as_ptr().cast());
            match self.last {
                (Some(last), item) if last == field && !item.is_null() => {
                    sys::expert_add_info_format(self.pinfo, item, expert, format, text);
                }
                _ => {
                    let tree = self.tree();
                    let tvb = self.tvb;
                    sys::proto_tree_add_expert_format(
                        tree,
                        self.pinfo,
                        expert,
                        tvb,
                        at as c_int,
                        captured,
                        format,
                        text,
                    );
                }
            }
        }
    }

    /// Adds what is known from the conversation: the API, the request or response, and the response time.
    unsafe fn conversation(&mut self, summary: &Summary) {
        let tree = self.root;
        let tvb = self.tvb;
        let registered = self.registered;
        // SAFETY: as the caller promises.
        unsafe {
            if let Some(api) = summary.api_of_request() {
                for (field, value) in api {
                    let hf = schema::field(field).and_then(|field| registered.hf(field));
                    if let Some(hf) = hf.filter(|hf| self.shows(*hf)) {
                        generated(sys::proto_tree_add_int(tree, hf.id(), tvb, 0, 0, value.into()));
                    }
                }
            }
            self.named_broker(summary);
            self.named_client(summary);
            let Some(partner) = summary.partner else { return };
            let link = match summary.direction {
                Direction::Request => registered.response_in,
                Direction::Response => registered.response_to,
            };
            self.generated_number(tree, link, partner.frame);
            summary
                .response_time
                .into_iter()
                .for_each(|time| self.times(time, summary));
        }
    }

    /// Adds the response time and its parts.
    unsafe fn times(&mut self, time: TimeDelta, summary: &Summary) {
        let tree = self.root;
        let tvb = self.tvb;
        let registered = self.registered;
        let needs_fields = self.shows(registered.queue_time) || self.shows(registered.service_time);
        let inside = needs_fields
            .then(|| self.analysis.timing_of(summary)?.queue_and_service)
            .flatten();
        // SAFETY: as the caller promises.
        unsafe {
            self.time(registered.time, "Time: ", time);
            if registered.time_ms.is_requested() {
                let ms = time.rounded_millis();
                sys::kraft_set_hidden(sys::proto_tree_add_int(tree, registered.time_ms.id(), tvb, 0, 0, ms));
            }
            if let Some((queue, service)) = inside {
                self.time(registered.queue_time, "Queue time: ", queue);
                self.time(registered.service_time, "Service time: ", service);
            }
        }
    }

    /// Adds a span of time. Wireshark would show nine digits after the decimal point.
    unsafe fn time(&mut self, hf: HeaderField, label: &str, TimeDelta(ns): TimeDelta) {
        if !self.shows(hf) {
            return;
        }
        let time = sys::nstime_t {
            secs: ns.div_euclid(1_000_000_000),
            nsecs: ns.rem_euclid(1_000_000_000) as c_int,
        };
        // SAFETY: as the caller promises.
        unsafe {
            let added = sys::proto_tree_add_time(self.root, hf.id(), self.tvb, 0, 0, &time);
            generated(added);
            if self.visible {
                self.text.clear();
                let _ = write!(self.text, "{label}{:.3} ms\0", ns as f64 / 1e6);
                set_label_with_value(added, self.text, label.len());
            }
        }
    }

    /// A response gets the broker id from its request.
    unsafe fn named_broker(&self, summary: &Summary) {
        let Some((field, broker)) = self.analysis.broker_of_request(summary) else {
            return;
        };
        let hf = schema::field(field).and_then(|field| self.registered.hf(field));
        if let Some(hf) = hf.filter(|hf| self.shows(*hf)) {
            // SAFETY: as the caller promises.
            unsafe { generated(sys::proto_tree_add_int(self.root, hf.id(), self.tvb, 0, 0, broker)) };
        }
    }

    /// A response gets the client id from its request.
    unsafe fn named_client(&mut self, summary: &Summary) {
        if !self.shows(self.registered.client_id) {
            return;
        }
        let Some(name) = self.analysis.client_of_request(summary, self.packet.connection()) else {
            return;
        };
        set_text(&self.analysis.state.names.bytes(name), self.text);
        // SAFETY: as the caller promises.
        unsafe {
            generated(self.string(
                self.root,
                self.registered.client_id.id(),
                "Client ID",
                ByteRange::WHOLE_PDU,
            ))
        };
    }

    /// Adds how far the reader of a partition is behind.
    unsafe fn lag(&self, at: u32) {
        let response = self.id.filter(|_| self.shows(self.registered.lag));
        if let Some(lag) = response.and_then(|response| self.analysis.state.lags.get(response, at)) {
            // SAFETY: as the caller promises.
            unsafe {
                let tree = self.tree();
                let hf = self.registered.lag.id();
                generated(sys::proto_tree_add_int64(tree, hf, self.tvb, at as c_int, 0, lag));
            }
        }
    }

    /// Terminates the text for C. A NUL inside it, which Kafka's strings may contain, is replaced by its symbol.
    fn end_text(&mut self) {
        // SAFETY: the pointer and length are those of the text.
        let nul = unsafe { libc::memchr(self.text.as_ptr().cast(), 0, self.text.len()) };
        if !nul.is_null() {
            let shown = self.text.replace('\0', "\u{2400}");
            self.text.clear();
            self.text.push_str(&shown);
        }
        self.text.push('\0');
    }
}

/// Replaces a text with one from the wire, as the value of a field.
fn set_text(bytes: &[u8], text: &mut String) {
    text.clear();
    match std::str::from_utf8(bytes) {
        Ok(valid) => text.push_str(valid),
        Err(_) => text.push_str(&String::from_utf8_lossy(bytes)),
    }
}

/// Appends `Title: value` to a value that ends with NUL. The value is escaped, and the label ends with NUL, too.
fn append_label(title: &str, text: &mut String) {
    // Wireshark shows no more of a label.
    const MOST: usize = sys::ITEM_LABEL_LENGTH as usize;
    let value = text::truncate_utf8(&text.as_bytes()[..text.len() - 1], MOST);
    let mut copy = [0; MOST];
    let len = value.len();
    copy[..len].copy_from_slice(value);
    text.extend([title, ": "]);
    text::write_text(&copy[..len], text);
    text.push('\0');
}

/// The title of a field as a C string.
fn title(field: &FieldSpec) -> &'static CStr {
    field.filter().map_or(c"", |filter| filter.title)
}

/// The length of an item for missing batches.
const NO_BATCHES: u32 = 0;

/// Whether a field is never secret, has a line of its own, and its value is only needed for the tree. This is the case for nearly all
/// fields.
fn is_plain(id: FieldId) -> bool {
    /// For each field in [`FIELDS`].
    static PLAIN: [bool; FIELDS.len()] = {
        let mut all = [false; FIELDS.len()];
        let mut i = 0;
        while i < all.len() {
            let is_told = matches!(
                FIELDS[i].style,
                FieldStyle::Plain | FieldStyle::Time | FieldStyle::Operations
            );
            let is_bytes = matches!(FIELDS[i].kind, FieldType::Bytes | FieldType::Records | FieldType::Rest);
            all[i] = is_told && !is_bytes;
            i += 1;
        }
        let [timestamp, offset] = DELTAS;
        (all[schema::field_index(timestamp)], all[schema::field_index(offset)]) = (false, false);
        all
    };
    PLAIN[schema::field_index(id)]
}

unsafe fn generated(item: *mut sys::proto_item) {
    // SAFETY: the item comes from epan, and NULL is allowed.
    unsafe { sys::kraft_set_generated(item) };
}

fn guid(id: [u8; 16]) -> sys::e_guid_t {
    let [a0, a1, a2, a3, b0, b1, c0, c1, data4 @ ..] = id;
    sys::e_guid_t {
        data1: u32::from_be_bytes([a0, a1, a2, a3]),
        data2: u16::from_be_bytes([b0, b1]),
        data3: u16::from_be_bytes([c0, c1]),
        data4,
    }
}
