//! The public API for captures. It starts in `reader/mod.rs`. The searches read the captures again, for what only later frames show.

pub(crate) mod exports;
pub(crate) mod frames;
pub(crate) mod incremental;
pub(crate) mod messages;
mod name_search;
mod outcome_search;
pub(crate) mod reader;
pub(crate) mod records;
mod transaction_search;
