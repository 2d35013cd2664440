//! Bounds the work and the memory for decoded keys and values when only a filter reads them.
//!
//! An item takes about 300 bytes, and compressed records can have many values for each byte. Most of those repeat an earlier
//! one, which a comparison need not see again. So a large message first loses its repeats, and only then distinct values.

use std::hash::BuildHasher;

use foldhash::HashSet;
use foldhash::quality::FixedState;
use kraft_protocol::schema::FilterId;

/// The values that may be read for each byte of a message, and for even the smallest one.
const VALUES_PER_BYTE: usize = 16;
const MIN_VALUES: usize = 1000;
/// The items for each byte of a message, up to the limits below.
const ITEMS_PER_BYTE: usize = 2;
const MIN_ITEMS: usize = 200;
/// The number of items from which on repeats are left out.
const MAX_ITEMS_WITH_REPEATS: usize = 50_000;
/// The number of items beyond which only larger messages get more.
const ITEMS_OF_LARGE_MESSAGE: usize = 100_000;
const BYTES_PER_FURTHER_ITEM: usize = 2;
/// This many bytes of text take as much memory as an item.
const BYTES_PER_ITEM: usize = 256;

/// What one message may still cost.
pub(super) struct DatumBudget {
    pub(super) values_left: usize,
    items: usize,
    max_items_with_repeats: usize,
    max_items: usize,
    /// The hashes of the items after the first `max_items_with_repeats`.
    seen: HashSet<u64>,
    /// Whether a repeat was left out.
    pub(super) has_skipped_repeats: bool,
}

impl DatumBudget {
    pub(super) fn of_message(length: usize) -> DatumBudget {
        let in_proportion = (length * ITEMS_PER_BYTE).max(MIN_ITEMS);
        let of_large_message = (length / BYTES_PER_FURTHER_ITEM).max(ITEMS_OF_LARGE_MESSAGE);
        let max_items_with_repeats = in_proportion.min(MAX_ITEMS_WITH_REPEATS);
        DatumBudget {
            values_left: (length * VALUES_PER_BYTE).max(MIN_VALUES),
            items: 0,
            max_items_with_repeats,
            max_items: max_items_with_repeats + in_proportion.min(of_large_message),
            seen: HashSet::default(),
            has_skipped_repeats: false,
        }
    }

    /// Whether nothing more may be read or added.
    pub(super) const fn is_spent(&self) -> bool {
        self.values_left == 0 || self.items >= self.max_items
    }

    pub(super) const fn spend_values(&mut self, count: usize) {
        self.values_left = self.values_left.saturating_sub(count);
    }

    /// Counts an item with this value, unless it is left out as a repeat. Returns whether it is added.
    #[inline]
    pub(super) fn admit(&mut self, filter: FilterId, text: &[u8]) -> bool {
        if self.items >= self.max_items_with_repeats
            && !self.seen.insert(FixedState::default().hash_one((filter, text)))
        {
            self.has_skipped_repeats = true;
            return false;
        }
        self.items += 1 + text.len() / BYTES_PER_ITEM;
        true
    }
}
