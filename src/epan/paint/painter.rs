//! The state while one PDU is painted. The other files of this folder add methods for each kind of item.

use kraft_analysis::{AnnotatedPdu, Row};
use kraft_datum::DatumDecoder;
use kraft_diagnosis::ExpertItem;
use kraft_protocol::bytes::{ByteRange, FieldId, FoundValue};
use kraft_protocol::util::limits;
use kraft_protocol::views::batches::Record;
use smallvec::SmallVec;

use super::datum_budget::DatumBudget;
use super::generated::GeneratedItems;
use super::packet::Packet;
use crate::epan::program::demand::is_tshark_without_printed_fields;
use crate::epan::state::frames::FrameNumbers;
use crate::epan::state::warnings::Warnings;
use crate::epan::wrappers::{Item, RegisteredExpert};

/// The number of items from which on nothing more is added for a PDU.
///
/// An item takes about 300 bytes, so if only a filter reads the items, their number is in proportion to the size of the
/// message. A small message only gets fewer in tshark without `-e`, where a warning can be printed, and not if keys or values
/// are decoded, because they have a field for every few bytes: see [`datum_budget`].
pub(super) fn max_items(packet: &Packet) -> u32 {
    const ITEMS_PER_BYTE: u32 = 2;
    const BYTES_PER_FURTHER_ITEM: u32 = 8;

    if packet.is_visible() {
        return limits::TREE_ITEMS;
    }
    let length = packet.captured_length;
    let of_large_message = limits::TREE_ITEMS.max(length / BYTES_PER_FURTHER_ITEM);
    if packet.needs.payloads || !is_tshark_without_printed_fields() {
        return of_large_message;
    }
    length.saturating_mul(ITEMS_PER_BYTE).clamp(MIN_ITEMS, of_large_message)
}

/// The limits for the decoded keys and values of a PDU, if only a filter in tshark reads them.
pub(super) fn datum_budget(packet: &Packet) -> Option<DatumBudget> {
    let is_only_filtered = packet.needs.payloads && !packet.is_visible() && is_tshark_without_printed_fields();
    is_only_filtered.then(|| DatumBudget::of_message(packet.captured_length as usize))
}

/// The number of items that even the smallest PDU may have.
const MIN_ITEMS: u32 = 100;
/// The number of tree items that a fault takes: one at its bytes, the expert item, its text, its severity and its
/// group.
pub(super) const ITEMS_PER_FAULT: u32 = 5;

/// The place in the tree where the children of a field go.
#[derive(Clone, Copy)]
pub(super) struct TreeLevel<'p> {
    pub(super) parent: Item<'p>,
    /// The number of bytes that offsets refer to: those of the PDU, or of a buffer of the tape.
    pub(super) captured: u32,
    /// The name or id of the topic that the children are about; `None` if there is none, or it is not needed.
    pub(super) topic: Option<FoundValue<'p>>,
}

/// Adds the items of one PDU to Wireshark's tree.
pub(super) struct Painter<'p> {
    pub(super) packet: &'p Packet<'p>,
    pub(super) pdu: &'p AnnotatedPdu<'p>,
    pub(super) frames: &'p FrameNumbers,
    /// The subtree of the protocol.
    pub(super) root: Item<'p>,
    /// Whether [`TreeLevel::topic`] is needed.
    pub(super) needs_topics: bool,
    /// Whether fields are visited although nothing in their definition is referenced.
    pub(super) needs_all_nodes: bool,

    /// The findings about this PDU.
    pub(super) findings: &'p [ExpertItem],
    /// The indexes of the findings that were attached to an item.
    pub(super) attached_findings: SmallVec<usize, 8>,
    /// The most severe expert item that only painting finds, such as a missing schema.
    pub(super) worst_own_expert: Option<RegisteredExpert>,

    // The parts of the `PaintState`.
    /// `None` while a decoded key or value borrows it.
    pub(super) decoder: Option<&'p mut DatumDecoder>,
    pub(super) warnings: &'p mut Warnings,
    pub(super) json_items: &'p mut u32,
    pub(super) text: &'p mut String,

    /// The record whose fields are being added, if its headers may be needed.
    pub(super) record: Option<Record<'p>>,
    /// The limits for decoded keys and values; `None` unless only a filter reads them.
    pub(super) datum_budget: Option<DatumBudget>,
    /// The last item and its field, in case a fault in it follows.
    pub(super) last_item: Option<(FieldId, Item<'p>)>,
    /// The bytes of the last timestamp or offset delta, until the absolute value has been added.
    pub(super) pending_delta: Option<ByteRange>,
    /// The number of items so far.
    pub(super) item_count: u32,
    /// The result of [`max_items`], less the items that are reserved for JSON.
    pub(super) max_items: u32,
    /// Whether items were left out because the tree is too large.
    pub(super) has_omitted_items: bool,
}

impl<'p> Painter<'p> {
    pub(super) fn root_level(&self) -> TreeLevel<'p> {
        TreeLevel {
            parent: self.root,
            captured: self.packet.captured_length,
            topic: self.pdu.row.and_then(Row::topic),
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.item_count >= self.max_items || self.datum_budget.as_ref().is_some_and(DatumBudget::is_spent)
    }

    pub(super) fn generated_items(&self, parent: Item<'p>) -> GeneratedItems<'p> {
        GeneratedItems::below(parent, self.packet, self.frames)
    }
}
