//! Exports the records that clients produce and consume: `kraftshark records`, `tshark -z kraft,records` and
//! `records()`.
//!
//! ```text
//! PDU ──► transfer.rs ──► export.rs ──────────────► queue.rs ────────► record.rs ──► line.rs
//!         the batches     Produce requests wait     one batch at a     a Record      its line
//!         in a message    for their responses       time is decoded                  of JSON
//! ```
//!
//! filter.rs selects messages, and search.rs records. datum.rs and plain.rs decode keys and values, transactions.rs finds the
//! outcome of transactions, and unread.rs counts what cannot be exported. For `--list`, time_order.rs comes before the queue,
//! and list.rs writes the lines, with the delays of first_sends.rs.
//!
//! Batches stay as they are on the wire until their records are asked for, so a compressed one takes no more memory. reserve.rs
//! bounds what is decompressed in vain.

mod datum;
pub(crate) mod export;
pub(crate) mod file;
pub(crate) mod filter;
mod first_sends;
mod line;
mod list;
pub(crate) mod plain;
mod queue;
pub(crate) mod record;
mod reserve;
mod search;
mod time_order;
pub(crate) mod transactions;
pub(crate) mod transfer;
mod unread;
