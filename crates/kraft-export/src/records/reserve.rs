//! Lets an export open batches that compress better than the budget of their message allows.
//!
//! The work for a record that the client has asked for is in proportion to the output, so it needs no limit. But that is only
//! known after decompression. So the bytes are lent from a reserve for the whole capture, and such records pay them back.
//! Compression bombs use the reserve up once, and are then left to the budgets of their messages.

use kraft_protocol::bytes::WorkBudget;
use kraft_protocol::decode::records::{BatchError, RecordCursor};

/// The largest batch, and some more, so that it still fits after a little waste.
const FULL: usize = RecordCursor::MAX_BATCH_SIZE + (16 << 20);

/// A zstd block that repeats a byte has up to twice this size, and only four bytes on the wire.
const BYTES_PER_PART: usize = 64 << 10;

/// The bytes that may be decompressed beyond the budgets of messages.
#[derive(Debug)]
pub(super) struct DecompressionReserve(usize);

impl Default for DecompressionReserve {
    fn default() -> Self {
        DecompressionReserve(FULL)
    }
}

impl DecompressionReserve {
    /// Opens a batch with the `budget` of its message, and takes what that lacks from the reserve.
    ///
    /// # Errors
    /// Those of [`RecordCursor::open`].
    pub(super) fn open(
        &mut self,
        cursor: &mut RecordCursor,
        batch: &[u8],
        budget: &mut WorkBudget,
    ) -> Result<(), BatchError> {
        // A message that has wasted its budget on records that nobody wanted gets no loan.
        if budget.values == 0 {
            return cursor.open(batch, budget);
        }
        let lent_parts = self.0 / BYTES_PER_PART;
        let mut total = WorkBudget {
            bytes: budget.bytes.saturating_add(self.0),
            parts: budget.parts + lent_parts,
            values: budget.values,
        };
        let result = cursor.open(batch, &mut total);
        budget.bytes = total.bytes.saturating_sub(self.0);
        budget.parts = total.parts.saturating_sub(lent_parts);
        self.0 = self.0.min(total.bytes);
        if total.parts < lent_parts {
            self.0 = self.0.min(total.parts * BYTES_PER_PART);
        }
        result
    }

    /// Pays for a record of this size. Each pays twice, because a consumer also gets records before its offset.
    #[inline]
    pub(super) fn repay(&mut self, size: usize) {
        self.0 = FULL.min(self.0 + 2 * size);
    }
}
