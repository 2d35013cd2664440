//! The report as text. Only data that is also in the JSON is printed, so a report that was read back gives the same
//! text.

mod column_texts;
pub(crate) mod entry;
pub(crate) mod layout;
mod ledger;
pub(crate) mod lines;
mod newer_versions;
pub(crate) mod report;
pub(crate) mod table;

pub use self::lines::Style;
