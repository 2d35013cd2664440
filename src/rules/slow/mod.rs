//! Rules for clients that are slow although nothing fails. They read the accounts of [time](crate::state::latency) at the end.
//!
//! A share alone is no finding: a healthy producer far away spends most of its time on the network. So a cause is a problem only if it holds
//! somebody up, and otherwise a note.

mod backlog;
mod breakdowns;
pub(crate) mod fetch;
pub(crate) mod link;
pub(crate) mod patterns;
pub(crate) mod produce;
pub(crate) mod symptoms;
