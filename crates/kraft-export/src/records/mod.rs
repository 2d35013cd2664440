//! Exports the records that clients produce and consume: `kraftshark records`, `tshark -z kraft,records` and
//! `records()`.
//!
//! ```text
//! PDU ──► transfer.rs ──► export.rs ──────────────► queue.rs ────────► record.rs ──► line.rs
//!         the batches     Produce requests wait     one batch at a     a Record      its line
//!         in a message    for their responses       time is decoded                  of JSON
//! ```
//!
//! formatter.rs takes the last three steps, on any thread. filter.rs selects messages, and search.rs records. datum.rs and
//! plain.rs decode keys and values, transactions.rs finds the outcome of transactions, and unread.rs counts what cannot be
//! exported. For `--list`, time_order.rs comes before the queue, list.rs writes the cells, and list_layout.rs the lines, with the
//! delays of first_sends.rs. For `-w`, row.rs writes a frame in place of a line.
//!
//! stored.rs brings in the batches of Kafka's files. Those of the metadata log take another way: metadata_log.rs passes each on
//! once, metadata_transactions.rs holds it until its transaction ends, and metadata_line.rs writes the lines.
//!
//! Batches stay as they are on the wire until their records are asked for, so a compressed one takes no more memory. reserve.rs
//! bounds what is decompressed in vain.

mod datum;
pub(crate) mod export;
pub(crate) mod file;
pub(crate) mod filter;
mod first_sends;
pub(crate) mod formatter;
mod line;
mod list;
mod list_layout;
mod metadata_line;
mod metadata_log;
mod metadata_transactions;
mod places;
pub(crate) mod plain;
mod queue;
pub(crate) mod record;
mod reserve;
mod row;
mod search;
pub(crate) mod stored;
mod time_order;
pub(crate) mod transactions;
pub(crate) mod transfer;
mod unread;
