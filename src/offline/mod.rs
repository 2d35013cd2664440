//! The second host of the analysis: reads capture files without Wireshark, in one pass and with bounded memory. It judges nothing.
//!
//! ```text
//! files ────► packets ──► segments ──► connections ──► bytes in order ──► PDUs ──► Analysis
//! file.rs     packet.rs   host.rs      streams.rs      order.rs           reassembly.rs
//! pcapng.rs   merge.rs    link.rs      tcp.rs                             feed.rs
//! ```
//!
//! `reader.rs` is what users call.

pub mod feed;
mod file;
mod host;
mod link;
mod merge;
mod order;
mod packet;
mod pcapng;
pub(crate) mod reader;
mod reassembly;
mod streams;
mod tcp;
