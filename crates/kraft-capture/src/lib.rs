//! Reads capture files without Wireshark, in one pass and with bounded memory, and feeds them to the analysis. Like the
//! plugin, this is a host of the analysis: it makes no diagnosis of its own.
//!
//! ```text
//! files ────► packets ──► segments ────► connections ──► ordered bytes ──► PDUs ──► Analysis
//! file.rs     packet.rs   processor.rs   streams.rs      reorder.rs        reassembly.rs
//! pcapng.rs   merge.rs    link.rs                                          dissect.rs
//!             ring.rs     layers.rs                                        tls/
//!                         fragments.rs
//!                         lookahead.rs
//! ```
//!
//! The public API starts in `reader.rs`, and its iterators are in `messages.rs` and `records.rs`. `pipeline.rs` runs the
//! steps above for all of them. `extract.rs` reads them twice. `decoder.rs` is the API for bytes without a capture.

mod connection_map;
pub(crate) mod decoder;
pub mod dissect;
pub(crate) mod exports;
pub(crate) mod extract;
mod file;
mod fragments;
mod guess;
mod layers;
mod link;
mod lookahead;
mod merge;
pub(crate) mod messages;
mod packet;
mod pcapng;
pub(crate) mod pipeline;
mod processor;
pub(crate) mod reader;
mod reassembly;
pub(crate) mod records;
mod reorder;
mod ring;
mod streams;
mod tls;
