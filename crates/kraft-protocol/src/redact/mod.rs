//! Makes a copy of a message that has the same length and structure, but no records, no credentials and no private words.
//!
//! The copy starts as [`FILLER`], and only gets the bytes that are known to be harmless. So whatever nobody has thought of
//! is lost, and does not leak. Text and addresses only get there through [`Pseudonyms`].

mod addresses;
mod allow_list;
mod batches;
mod codecs;
mod copy;
mod message;
mod order;
mod overwritten;
mod partitions;
mod placeholders;
mod pseudonyms;
mod random;
mod record_order;
mod spelling;
mod tokens;
mod users;
mod words;

pub use allow_list::names_in;
pub use copy::{CleanCopy, FILLER};
pub use message::{MessageCleaner, has_long_tail};
pub use order::sort_lists;
pub use overwritten::is_fault_in_filler;
pub use partitions::PartitionShuffle;
pub use pseudonyms::{Pseudonyms, TextKind, is_harmless};
