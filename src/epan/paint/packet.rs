//! The PDU or frame that is being painted, and what is needed of it.

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::schema::{FilterId, FilterValue};

use crate::epan::fields::{Registry, registry};
use crate::epan::program::protocol::SHORT_NAME;
use crate::epan::state::frames::FrameNumbers;
use crate::epan::wrappers::{Dissector, Item, PacketInfo, Painting, SeverityLevel};

/// What somebody reads of a packet. Nothing else is decoded, written or painted.
#[derive(Clone, Copy, Default)]
pub(crate) struct Needs {
    /// The whole tree, with its labels.
    pub(crate) whole_tree: bool,
    /// A field of the plugin.
    pub(crate) fields: bool,
    /// A field of Wireshark's built-in Kafka dissector.
    pub(crate) builtin_fields: bool,
    /// Keys or values, for the subdissectors of topics.
    pub(crate) subdissectors: bool,
    /// The items of this dissector, for values that are JSON.
    pub(crate) json: Option<Dissector>,
    /// A field of that dissector.
    pub(crate) json_fields: bool,
    /// Keys or values, for any subdissector or to decode them.
    pub(crate) payloads: bool,
    /// The item of the protocol, and not only fields below it.
    pub(crate) protocol_item: bool,
    /// The text of that item.
    pub(crate) label: bool,
    /// Expert items, even without a tree.
    pub(crate) experts: bool,
    /// Without them: those that are more severe than this.
    pub(crate) severity: SeverityLevel,
    /// Exactly the faults of the whole tree, for a filter or a column.
    pub(crate) all_faults: bool,
    /// The lines for *Follow Stream*.
    pub(crate) transcript: bool,
    /// The Info column.
    pub(crate) columns: bool,
}

impl Needs {
    /// Whether fields or expert items are needed. If not, Wireshark only shows the highest severity, and that is already at its
    /// maximum.
    pub(super) fn has_items(&self) -> bool {
        self.fields || self.experts || self.severity < SeverityLevel::ERROR
    }
}

/// The PDU or frame that is being painted.
pub(crate) struct Packet<'p> {
    pub(crate) painting: &'p Painting<'p>,
    pub(crate) needs: &'p Needs,
    pub(crate) registry: &'p Registry,
    /// The number of the frame in the file.
    pub(crate) frame: u32,
    /// The index of the PDU in its frame.
    pub(crate) ordinal: u32,
    pub(crate) captured_length: u32,
}

impl<'p> Packet<'p> {
    /// Whether all items are needed, with their labels.
    #[inline]
    pub(super) const fn is_visible(&self) -> bool {
        self.needs.whole_tree
    }

    /// Whether the items of a field are needed.
    #[inline]
    pub(super) fn needs(&self, filter: FilterId) -> bool {
        self.is_visible() || self.registry.is_referenced(filter)
    }

    /// Adds an item of the protocol for the first `length` bytes, with a subtree. `value` is its label.
    pub(super) fn add_protocol(&self, length: u32, value: Option<&str>) -> Item<'p> {
        let item = self.painting.root().add_protocol(length, value);
        item.with_subtree(self.registry.subtree(None))
    }

    /// Sets the columns Protocol and Info. The texts of the PDUs in a frame are separated by `; `.
    #[inline]
    pub(super) fn set_columns(&self, info: &str) {
        if !self.needs.columns {
            return;
        }
        self.painting.set_protocol(SHORT_NAME);
        if self.ordinal > 0 {
            self.painting.append_info(|out| out.extend(["; ", info]));
        } else {
            self.painting.set_info(info);
        }
    }

    /// Gives a link the number that Wireshark shows for its frame. Returns `None` if a read filter has dropped the frame.
    pub(super) fn renumber<'v>(&self, value: FilterValue<'v>, frames: &FrameNumbers) -> Option<FilterValue<'v>> {
        let FilterValue::Frame(frame) = value else {
            return Some(value);
        };
        let shown = frames.shown(frame).map(FilterValue::Frame);
        // Under a read filter, only the filter sees the first pass. `kraft.response_to` must match a response there,
        // although its request does not.
        if self.painting.packet.is_none_or(PacketInfo::is_first_pass) {
            return shown.or(Some(value));
        }
        shown
    }
}

/// The methods for the fields of the plugin.
impl<'p> Item<'p> {
    /// Adds a child.
    #[inline]
    pub(super) fn add(self, filter: FilterId, range: ByteRange, value: FilterValue) -> Item<'p> {
        self.add_field(registry().hf(filter), range, value)
    }

    /// Adds a child that has a label and no value.
    pub(super) fn add_label(self, filter: FilterId, range: ByteRange, write: impl FnOnce(&mut String)) -> Item<'p> {
        self.add_labeled(registry().hf(filter), range, write)
    }

    /// Makes the item expandable. The GUI remembers for each filter whether its items are expanded.
    pub(super) fn subtree(self, filter: FilterId) -> Item<'p> {
        self.with_subtree(registry().subtree(Some(filter)))
    }

    /// Like [`subtree`](Self::subtree), but it is expanded until the user collapses one of its kind.
    pub(super) fn expanded_subtree(self, filter: FilterId) -> Item<'p> {
        self.with_subtree(registry().expanded_subtrees()[filter.index()])
    }

    /// Sets the label to `Title: value`.
    pub(super) fn set_value_label(self, title: &str, write_value: impl FnOnce(&mut String)) {
        self.set_label(|out| {
            out.extend([title, ": "]);
            write_value(out);
        });
    }
}
