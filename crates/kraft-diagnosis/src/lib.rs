//! The engine that turns what the [checks](crate::checks) record into the entries of a report. It names no rule.
//!
//! ```text
//!                     ┌─► episodes, each with its causes ─► status ─► problems ─► fold ─► entries
//! checks ─► recorder ─┤
//!                     └─► log ─► expert items, events
//! ```
//!
//! Only an [`episode`] opens and ends. The [`log`] has the words of each [`finding`], and only grows.

pub mod component;
pub(crate) mod depth;
pub mod engine;
pub(crate) mod episode;
pub(crate) mod eviction;
pub mod finding;
pub(crate) mod fold;
pub(crate) mod frames;
pub mod log;
pub(crate) mod problems;
pub(crate) mod recorder;
pub(crate) mod repeat;
pub mod rule;
pub mod sentence;
mod settings;
pub mod status;
mod store;
mod tense;
