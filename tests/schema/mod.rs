//! Tests of Kafka's message definitions, and of the filter names that come from them.

#[path = "../../crates/kraft-protocol/tests/protocol/definitions.rs"]
mod definitions;
#[path = "../../crates/kraft-protocol/tests/protocol/filter_names.rs"]
mod filter_names;
