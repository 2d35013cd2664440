//! Tests of the Info column and the labels.

#[path = "../../crates/kraft-protocol/tests/protocol/summaries.rs"]
mod messages;
mod recordings;
mod registration;
