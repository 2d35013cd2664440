//! The report as text for people. It prints only what JSON has, too, so a report that was read back gives the same text.

pub(super) mod lines;
pub(super) mod report;
pub(super) mod table;

pub use self::lines::Style;
