//! Decoder and Wireshark dissector for Kafka's KRaft control plane.
//!
//! The crate has two parts. The *decoder* does not depend on Wireshark. It turns one PDU into a flat [`tape`](bytes::tape) of events
//! and a [`Summary`](dissect::Summary). It has no unsafe code. Its only global state are the lists of fields of each version,
//! which never change once they are made. Values in a message never determine how much memory it allocates. The module `epan`, behind
//! the feature `plugin`, shows a tape in Wireshark and contains all unsafe code.
//!
//! ```text
//! bytes of one PDU ──► dissect ──► Tape + Summary ──► epan (protocol tree, columns, expert items, statistics)
//!                                               ├──► tally (statistics tree)
//!                                               ├──► tables (brokers, clients, groups, story and others)
//!                                               └──► dump (object tree, as text)
//! ```
//!
//! The modules are layers. Each one imports only modules to its left: [`bytes`] < [`schema`] < [`decode`] < [`conversation`] <
//! [`diagnosis`], [`summary`] < [`memory`] < [`dissect`] < [`dump`], [`tally`], [`tables`], `epan`.

#![cfg_attr(not(feature = "plugin"), forbid(unsafe_code))]
#![deny(unsafe_code)]

pub mod analysis;
pub mod bytes;
pub mod decode;
#[cfg(feature = "plugin")]
mod epan;
pub mod facts;
pub mod findings;
pub mod net;
pub mod report;
pub mod rules;
pub mod schema;
pub mod state;
pub mod summary;
