//! Turns the episodes at the end of a capture into problems, incidents, and the entries of a report.

pub(crate) mod component_counts;
pub(crate) mod entry_group;
pub(crate) mod fold;
pub(crate) mod incident;
pub(crate) mod joining;
pub(crate) mod judged_episode;
mod links;
pub(crate) mod problems;
