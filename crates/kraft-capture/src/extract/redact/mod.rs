//! Overwrites the records and credentials in a capture, and replaces its names and addresses. Lengths, sequence numbers and times stay.
//!
//! ```text
//! first pass    PDUs and TLS records ──► redactor.rs ──► clean bytes ──► spool.rs, by their place in the TCP stream
//! second pass   packet ──► frame.rs: its headers, and the clean bytes at its place ──► file
//! ```
//!
//! `kraft_protocol::redact` cleans a message, and `handshake.rs` the other content of TLS. Both passes share one table of
//! pseudonyms. Decrypted data is cleaned, and then encrypted again with made-up keys. `stage.rs` lets the redactor work
//! beside the analysis.
//!
//! The second pass copies no TCP payload, other than the few bytes that `signatures.rs` recognizes. So retransmissions,
//! reordering, holes and unknown protocols cannot make a secret leak.

mod dates;
mod der;
mod dns;
mod frame;
mod handshake;
mod handshake_messages;
mod headers;
mod redactor;
mod signatures;
mod spool;
mod stage;

pub(crate) use self::frame::FrameCleaner;
pub(crate) use self::stage::RedactionStage;
