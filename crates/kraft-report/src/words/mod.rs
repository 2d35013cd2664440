//! The texts and display filters that entries, events and tables share.

pub(crate) mod changes;
pub mod filter;
pub(crate) mod texts;
pub(crate) mod unnamed_topics;
