//! Makes a copy of a message that has the same length and structure, but no records and no credentials.
//!
//! The copy starts as [`FILLER`], and only gets the bytes that are known to be harmless. So whatever nobody has thought of
//! is lost, and does not leak.

mod allow_list;
mod batches;
mod codecs;
mod copy;
mod message;
mod tokens;

pub use copy::{CleanCopy, FILLER};
pub use message::{MessageCleaner, has_long_tail};
