//! Tests of the decoder: bytes in, fields and summaries out.

mod avro;
mod avro_oracle;
mod broker_logs;
mod captures;
mod coordinators;
mod definitions;
mod echoed_secrets;
mod filter_names;
mod heuristic;
mod hostile;
mod hostile_batches;
mod invariants;
mod kafka_classes;
mod log_dump;
pub mod nested;
mod pairing;
mod properties;
pub mod secret_places;
pub mod secrets;
mod sidecars;
mod snapshot;
pub mod specification;
mod summaries;
