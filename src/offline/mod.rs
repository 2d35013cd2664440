//! The second host of the analysis: reads capture files without Wireshark, in one pass and with bounded memory. It judges nothing.
//!
//! ```text
//! files ────► packets ──► segments ──► connections ──► bytes in order ──► PDUs ──► Analysis
//! file.rs     packet.rs   host.rs      streams.rs      order.rs           reassembly.rs
//! pcapng.rs   merge.rs    link.rs      tcp.rs                             feed.rs
//! ```
//!
//! `reader.rs` is what users call.

pub mod dissect;
mod file;
mod link;
mod merge;
mod packet;
mod pcapng;
mod processor;
pub(crate) mod reader;
mod reassembly;
mod reorder;
mod streams;
mod tcp;
