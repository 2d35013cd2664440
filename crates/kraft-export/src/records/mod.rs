//! Exports the records that clients produce and consume: `kraftshark records`, `tshark -z kraft,records` and
//! `records()`.
//!
//! ```text
//! PDU ──► transfer.rs ──► export.rs ──────────────► queue.rs ────────► record.rs ──► line.rs
//!         the batches     Produce requests wait     one batch at a     a Record      its line
//!         in a message    for their responses       time is decoded                  of JSON
//! ```
//!
//! datum.rs adds the decoded form of keys and values, and unread.rs counts what cannot be exported.
//!
//! Batches stay as they are on the wire until their records are asked for, so a compressed one takes no more memory.

mod datum;
pub(crate) mod export;
pub(crate) mod file;
mod line;
mod queue;
pub(crate) mod record;
pub(crate) mod transfer;
mod unread;
