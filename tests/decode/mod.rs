//! Tests of the decoder: bytes in, fields out.

mod broker_logs;
mod captures;
mod coordinators;
mod echoed_secrets;
mod hostile;
mod hostile_batches;
mod invariants;
mod kafka_classes;
mod log_dump;
pub mod nested;
mod properties;
pub mod secret_places;
pub mod secrets;
mod sidecars;
