//! Adds the items of generated fields.

use std::fmt::Write;

use kraft_analysis::{FieldSink, Visibility};
use kraft_protocol::bytes::ByteRange;
use kraft_protocol::schema::{FilterId, FilterValue};
use kraft_protocol::util::TimeDelta;

use super::packet::Packet;
use super::values::escape_label;
use crate::epan::state::frames::FrameNumbers;
use crate::epan::wrappers::Item;

/// Adds the fields that it receives below one item.
pub(super) struct GeneratedItems<'p> {
    packet: &'p Packet<'p>,
    frames: &'p FrameNumbers,
    parent: Item<'p>,
    /// The bytes of the value that the fields go with, if any.
    pub(super) range: ByteRange,
    /// The number of fields that were received.
    pub(super) count: u32,
    /// The number of fields after which only those are added that are always shown.
    pub(super) limit: u32,
}

impl<'p> GeneratedItems<'p> {
    pub(super) fn below(parent: Item<'p>, packet: &'p Packet<'p>, frames: &'p FrameNumbers) -> Self {
        GeneratedItems {
            packet,
            frames,
            parent,
            range: ByteRange::WHOLE_PDU,
            count: 0,
            limit: u32::MAX,
        }
    }

    fn set_label(&self, item: Item, filter: FilterId, value: FilterValue) {
        match value {
            // Wireshark would show seconds with nine decimals.
            FilterValue::Duration(TimeDelta(nanos)) => item.set_value_label(filter.title(), |out| {
                let _ = write!(out, "{:.3} ms", nanos as f64 / 1e6);
            }),
            FilterValue::Text(text) => escape_label(item, filter.title(), text),
            _ => {}
        }
    }
}

impl FieldSink for GeneratedItems<'_> {
    #[inline]
    fn wants(&self, filter: FilterId, visibility: Visibility) -> bool {
        let is_in_whole_tree = matches!(visibility, Visibility::Shown | Visibility::Hidden);
        (self.packet.is_visible() && is_in_whole_tree) || self.packet.registry.is_referenced(filter)
    }

    fn add(&mut self, filter: FilterId, visibility: Visibility, value: FilterValue) {
        self.count += 1;
        if self.count > self.limit && visibility != Visibility::Shown {
            return;
        }
        let Some(value) = self.packet.renumber(value, self.frames) else {
            return;
        };
        let range = match value {
            FilterValue::Bytes(_) => self.range,
            _ => ByteRange { len: 0, ..self.range },
        };
        let item = self.parent.add(filter, range, value).generated();
        if matches!(visibility, Visibility::Hidden | Visibility::ByName) {
            item.hide();
        } else if self.packet.is_visible() {
            self.set_label(item, filter, value);
        }
    }
}
