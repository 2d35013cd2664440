//! Tests of the decoder. They need neither Wireshark nor clang.

mod broker_logs;
mod capture_reader;
mod captures;
mod cost;
mod echoes;
mod facts;
mod filter_names;
pub mod findings;
mod hostile;
mod hostile_batches;
mod invariants;
mod kafka_classes;
mod lines;
mod log_dump;
mod nested;
mod openings;
mod properties;
mod quorum;
pub mod secret_places;
pub mod secrets;
mod sidecars;
mod snapshot;
mod specification;
mod tables;
mod trouble;
mod whoever_looks;
