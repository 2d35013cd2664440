//! The state while one PDU is painted. The other files of this folder add methods for each kind of item.

use std::ffi::c_int;
use std::mem::MaybeUninit;

use kraft_analysis::Analysis;
use kraft_diagnosis::ExpertItem;
use kraft_protocol::bytes::{ByteRange, FieldId, FoundValue, Tape};
use kraft_protocol::decode::avro::AvroDecoder;
use kraft_protocol::util::{PduId, text};
use smallvec::SmallVec;

use super::item::{append_label, set_generated, set_label_with_value};
use crate::epan::demand::is_tshark_without_printed_fields;
use crate::epan::frames::FrameNumbers;
use crate::epan::registry::{HeaderField, RegisteredExpert, Registry};
use crate::epan::sys;

/// The maximum depth of the tree. A metadata record inside a batch inside a partition needs about twenty levels.
pub(super) const MAX_DEPTH: usize = 24;
/// From this number of items on, nothing more is shown.
pub(super) const MAX_ITEMS: u32 = 900_000;

/// The number of items from which on nothing more is added for a PDU.
///
/// An item takes about 300 bytes, so those that only a filter reads are limited in proportion to the message. That is
/// only done where a warning can say so, and not for the content of records, which has a field for every few bytes.
pub(super) fn max_items(packet: &sys::kraft_pdu) -> u32 {
    const ITEMS_PER_BYTE: u32 = 2;
    const ITEMS_OF_LARGE_MESSAGE: u32 = 90_000;
    const BYTES_PER_FURTHER_ITEM: u32 = 12;

    if packet.is_visible != 0 || packet.needs_payloads != 0 || !is_tshark_without_printed_fields() {
        return MAX_ITEMS;
    }
    let length = packet.captured_length;
    let of_large_message = (length / BYTES_PER_FURTHER_ITEM).clamp(ITEMS_OF_LARGE_MESSAGE, MAX_ITEMS);
    length.saturating_mul(ITEMS_PER_BYTE).clamp(MIN_ITEMS, of_large_message)
}

/// The number of items that even the smallest PDU may have.
const MIN_ITEMS: u32 = 100;
/// The number of tree items that a fault takes: one at its bytes, the expert item, its text, its severity and its
/// group.
pub(super) const ITEMS_PER_FAULT: u32 = 5;

/// The state of an open level of the tree.
#[derive(Clone, Copy)]
pub(super) struct TreeLevel<'p> {
    /// The parent of the next items.
    pub(super) tree: *mut sys::proto_tree,
    /// The bytes that offsets refer to, as a tvb: the PDU or a buffer of the tape.
    pub(super) tvb: *mut sys::tvbuff_t,
    /// The bytes of `tvb`, as a slice.
    pub(super) bytes: &'p [u8],
}

/// Adds the items of one PDU to Wireshark's tree.
pub(super) struct Painter<'p> {
    pub(super) packet: &'p sys::kraft_pdu,
    pub(super) pinfo: *mut sys::packet_info,
    pub(super) registry: &'static Registry,
    pub(super) tape: &'p Tape,
    pub(super) analysis: &'p Analysis,
    pub(super) frames: &'p FrameNumbers,
    /// The findings about this PDU.
    pub(super) findings: &'p [ExpertItem],
    /// The indexes of the findings that were attached to an item.
    pub(super) attached_findings: SmallVec<[usize; 8]>,
    pub(super) pdu_id: Option<PduId>,
    /// The field that contains a SASL token, if there is one.
    pub(super) sasl_token: Option<FieldId>,
    /// The decoder for keys and values; `None` if there is no schema folder.
    pub(super) avro: Option<&'p mut AvroDecoder>,
    /// Whether the PDU is a Produce request, whose records have no offsets of their own.
    pub(super) is_produce_request: bool,

    /// Whether all items are visible. If not, only referenced fields are needed.
    pub(super) is_visible: bool,
    /// Whether all expert items are needed with their texts.
    pub(super) needs_experts: bool,
    /// The most severe expert item that was skipped because its text is not needed.
    pub(super) worst_skipped_expert: Option<RegisteredExpert>,
    /// The highest severity so far. A skipped expert item only matters if it is more severe.
    pub(super) highest_severity: c_int,

    /// The subtree of the protocol.
    pub(super) root: *mut sys::proto_tree,
    /// The open levels, of which the first `depth + 1` are initialized; empty if no tree is needed.
    pub(super) levels: &'p mut [MaybeUninit<TreeLevel<'p>>],
    /// For each level, the name of the innermost surrounding struct that has one; empty if names are not needed.
    pub(super) struct_names: &'p mut [Option<FoundValue<'p>>],
    pub(super) depth: usize,
    /// The bytes that offsets currently refer to, as a tvb: the PDU or a buffer of the tape.
    pub(super) tvb: *mut sys::tvbuff_t,
    /// The bytes of `tvb`, as a slice.
    pub(super) bytes: &'p [u8],

    /// The scratch buffer for the text that is passed to epan next.
    pub(super) text: &'p mut String,
    /// The field of the last item, in case a fault in it follows.
    pub(super) last_field: Option<FieldId>,
    /// The item of `last_field`.
    pub(super) last_item: *mut sys::proto_item,
    /// The bytes of the last timestamp or offset delta, until the absolute value has been added.
    pub(super) pending_delta: Option<ByteRange>,
    /// The number of items so far.
    pub(super) item_count: u32,
    /// The result of [`max_items`], less the items that are reserved for JSON.
    pub(super) max_items: u32,
    /// The number of items that are reserved for JSON in the whole frame.
    pub(super) json_items: &'p mut u32,
    /// Whether items were left out because the tree is too large.
    pub(super) has_omitted_items: bool,
}

impl<'p> Painter<'p> {
    /// Whether an item for this field is needed.
    #[inline]
    pub(super) fn needs(&self, hf: HeaderField) -> bool {
        self.is_visible || hf.is_referenced()
    }

    /// The registered field for a field id, if an item for it is needed.
    #[inline]
    pub(super) fn needed_hf(&self, id: FieldId) -> Option<HeaderField> {
        self.registry.hf_by_id(id).filter(|hf| self.needs(*hf))
    }

    /// The parent of the next item.
    pub(super) fn tree(&self) -> *mut sys::proto_tree {
        if self.levels.is_empty() {
            self.root
        } else {
            self.level().tree
        }
    }

    /// The current level. Must not be called if no tree is needed.
    pub(super) fn level(&self) -> TreeLevel<'p> {
        // SAFETY: `paint` initializes the first level, and `push_level` each other one.
        unsafe { self.levels[self.depth].assume_init() }
    }

    /// Initializes the first level: the subtree of the protocol, with the bytes of the PDU.
    pub(super) fn open_root_level(&mut self) {
        self.replace_level(TreeLevel {
            tree: self.root,
            tvb: self.tvb,
            bytes: self.bytes,
        });
    }

    pub(super) fn replace_level(&mut self, level: TreeLevel<'p>) {
        self.levels[self.depth].write(level);
    }

    pub(super) fn push_level(&mut self, level: TreeLevel<'p>) {
        self.depth = (self.depth + 1).min(MAX_DEPTH - 1);
        self.replace_level(level);
    }

    pub(super) fn pop_level(&mut self) {
        self.depth = self.depth.saturating_sub(1);
        let level = self.level();
        self.tvb = level.tvb;
        self.bytes = level.bytes;
    }

    /// The name of the innermost surrounding struct that has one, such as a topic. `None` if names are not needed.
    pub(super) fn struct_name(&self) -> Option<FoundValue<'p>> {
        self.struct_names.get(self.depth).copied().flatten()
    }

    /// Passes the name of a topic id and the text buffer to `write`. Returns false if the name is unknown.
    pub(super) fn write_topic_name(&mut self, id: [u8; 16], write: fn(&[u8], &mut String)) -> bool {
        let written = self.analysis.read_topic_name(id, |name| write(name, self.text));
        written.is_some()
    }

    /// Terminates the text for C. A NUL inside it, which Kafka's strings may contain, is replaced by its symbol.
    pub(super) fn terminate_text(&mut self) {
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
    pub(super) unsafe fn add_string(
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
            let item = sys::kraft_add_string(tree, hf, self.tvb, start, length, self.text.as_ptr().cast());
            if needs_label {
                self.set_string_label(item, title);
            }
            item
        }
    }

    /// Sets the label of an item whose value is the current text. That must end with NUL, and stays as it is.
    pub(super) unsafe fn set_string_label(&mut self, item: *mut sys::proto_item, title: &str) {
        let value_len = self.text.len();
        append_label(title, self.text);
        // SAFETY: as the caller promises.
        unsafe { set_label_with_value(item, &self.text[value_len..], title.len() + ": ".len()) };
        self.text.truncate(value_len);
    }

    /// Adds a link to a frame of the file, if its field is needed and no read filter has dropped the frame.
    pub(super) unsafe fn add_link(&self, tree: *mut sys::proto_tree, hf: HeaderField, frame: u32) {
        if let Some(number) = self.packet.link_to(frame, self.frames) {
            // SAFETY: as the caller promises.
            unsafe { self.add_generated_uint(tree, hf, number) };
        }
    }

    /// Adds a number that is not in the message, if its field is needed.
    pub(super) unsafe fn add_generated_uint(&self, tree: *mut sys::proto_tree, hf: HeaderField, number: u32) {
        if self.needs(hf) {
            // SAFETY: as the caller promises.
            unsafe { set_generated(sys::kraft_add_uint(tree, hf.id(), self.tvb, 0, 0, number)) };
        }
    }
}
