//! Turns the episodes at the end of a capture into problems, incidents, and the entries of a report.

pub(crate) mod entry_group;
pub(crate) mod fold;
pub(crate) mod incident;
pub(crate) mod joining;
mod links;
pub(crate) mod problems;
