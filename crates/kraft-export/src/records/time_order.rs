//! Puts transfers back into the order of the capture. A Produce request is only ready with its response, and a consumer may
//! have its records before that.

use std::collections::BTreeMap;

use kraft_protocol::util::{PduId, Timestamp};

use super::transfer::Transfer;

/// If transfers of more than this many bytes are held, the oldest ones no longer wait.
const MAX_HELD_BYTES: usize = 256_000_000;

/// The transfers that are ready, but come after a request that is not.
#[derive(Debug, Default)]
pub(super) struct TimeOrder {
    held: BTreeMap<PduId, Transfer>,
    held_bytes: usize,
}

impl TimeOrder {
    pub(super) fn push(&mut self, transfer: Transfer) {
        self.held_bytes += transfer.memory_usage();
        self.held.insert(transfer.pdu, transfer);
    }

    /// Removes the first transfer, unless it comes after the `first_waiting` request. One from before `deadline` does not wait.
    pub(super) fn pop(&mut self, first_waiting: Option<PduId>, deadline: Timestamp) -> Option<Transfer> {
        let first = self.held.first_entry()?;
        let can_wait = self.held_bytes <= MAX_HELD_BYTES && first.get().time >= deadline;
        if can_wait && first_waiting.is_some_and(|waiting| waiting < *first.key()) {
            return None;
        }
        let transfer = first.remove();
        self.held_bytes -= transfer.memory_usage();
        Some(transfer)
    }
}
