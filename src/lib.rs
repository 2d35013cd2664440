//! Decoder and Wireshark dissector for Kafka.
//!
//! The crate has two parts. The *decoder* does not depend on Wireshark. It turns one PDU into a flat [`tape`](bytes::tape) of events
//! and a [`Summary`](analysis::Summary). It has no unsafe code. Its only global state are the lists of fields of each version,
//! which never change once they are made. Values in a message never determine how much memory it allocates. The module `epan`, behind
//! the feature `plugin`, shows a tape in Wireshark and contains all unsafe code.
//!
//! ```text
//! PDUs, and what TCP, TLS and DNS show ──► Analysis ──► Tape + Summary ──► epan (protocol tree, columns, expert items)
//!                                             └── facts ──► rules, state ──► troubles ──► Report ──► text, JSON, Wireshark's tables
//! ```
//!
//! The modules are layers. Each one imports only modules to its left: [`bytes`] < [`schema`] < [`decode`] < [`net`] < [`facts`] < [`state`] <
//! [`findings`] < [`rules`] < [`summary`] < [`analysis`] < [`report`](mod@report) < `epan` < [`offline`] < `bin`.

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
pub mod offline;
pub mod report;
pub mod rules;
pub mod schema;
pub mod state;
pub mod summary;

pub use bytes::time::Timestamp;
pub use offline::reader::{Messages, Reader, Reading, Step, messages, report, report_from};
pub use report::message::Message;
pub use report::news::News;
pub use report::text::Style;
pub use report::{NotRead, Reason, Report, Verdict};
