//! Lets an export open batches that compress better than the budget of their message allows.
//!
//! The work for a record that the client has asked for is in proportion to the output, so it needs no limit. But that is only
//! known after decompression. So the bytes are lent from a reserve for the whole capture, and such records pay them back.
//! Compression bombs use the reserve up once, and are then left to the budgets of their messages.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use kraft_protocol::bytes::WorkBudget;
use kraft_protocol::decode::records::{BatchError, RecordCursor};

use crate::pool::JobTurn;

/// The largest batch, and some more, so that it still fits after a little waste.
const FULL: usize = RecordCursor::MAX_BATCH_SIZE + (16 << 20);

/// A zstd block that repeats a byte has up to twice this size, and only four bytes on the wire.
const BYTES_PER_PART: usize = 64 << 10;

/// The bytes that may be decompressed beyond the budgets of messages.
#[derive(Debug)]
pub(super) struct DecompressionReserve {
    /// Only one thread uses this at a time, in the order of the records.
    bytes: Arc<AtomicUsize>,
    /// The turn that a job has to wait for before it does.
    turn: Option<JobTurn>,
    /// The size of the records that pay for the reserve, and have not done so yet.
    pub(super) repayment: usize,
}

impl Default for DecompressionReserve {
    fn default() -> Self {
        DecompressionReserve {
            bytes: Arc::new(FULL.into()),
            turn: None,
            repayment: 0,
        }
    }
}

impl DecompressionReserve {
    /// The same reserve, for a job of another thread. Its `repayment` has to be added to this one when the job has ended.
    pub(super) fn shared(&self, turn: Option<JobTurn>) -> DecompressionReserve {
        DecompressionReserve {
            bytes: Arc::clone(&self.bytes),
            turn,
            repayment: 0,
        }
    }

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
        if let Some(turn) = self.turn.take() {
            let result = open_within(turn.workspace, cursor, batch, budget);
            if result != Err(BatchError::TooLarge) {
                self.turn = Some(turn);
                return result;
            }
            if !turn.wait() {
                return result;
            }
        }
        // A message that has wasted its budget on records that nobody wanted gets no loan.
        if budget.values == 0 {
            return cursor.open(batch, budget);
        }
        self.settle();
        let reserve = self.bytes.load(Ordering::Relaxed);
        let lent_parts = reserve / BYTES_PER_PART;
        let mut total = WorkBudget {
            bytes: budget.bytes.saturating_add(reserve),
            parts: budget.parts + lent_parts,
            values: budget.values,
        };
        let result = cursor.open(batch, &mut total);
        budget.bytes = total.bytes.saturating_sub(reserve);
        budget.parts = total.parts.saturating_sub(lent_parts);
        let mut left = reserve.min(total.bytes);
        if total.parts < lent_parts {
            left = left.min(total.parts * BYTES_PER_PART);
        }
        self.bytes.store(left, Ordering::Relaxed);
        result
    }

    /// Lets the records so far pay. Each pays twice, because a consumer also gets records before its offset.
    pub(super) fn settle(&mut self) {
        let paid = 2 * std::mem::take(&mut self.repayment).min(FULL);
        let reserve = self.bytes.load(Ordering::Relaxed);
        self.bytes.store(FULL.min(reserve + paid), Ordering::Relaxed);
    }
}

/// Opens a batch without a loan, in at most `max_bytes`. If it is too large for that, the budget stays as it is.
fn open_within(
    max_bytes: usize,
    cursor: &mut RecordCursor,
    batch: &[u8],
    budget: &mut WorkBudget,
) -> Result<(), BatchError> {
    let withheld = budget.bytes.saturating_sub(max_bytes);
    let mut rest = *budget;
    rest.bytes -= withheld;
    let result = cursor.open(batch, &mut rest);
    if result != Err(BatchError::TooLarge) {
        *budget = rest;
        budget.bytes += withheld;
    }
    result
}
