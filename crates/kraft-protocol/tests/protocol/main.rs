//! The tests that need only this crate. Those that read captures are in `tests/decode` of the root package.

mod avro;
mod avro_oracle;
mod definitions;
mod filter_names;
mod samples;
mod specification;
mod summaries;
mod support;
