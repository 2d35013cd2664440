//! Tests of Kafka's message definitions, and of the filter names that come from them.

mod definitions;
mod filter_names;
