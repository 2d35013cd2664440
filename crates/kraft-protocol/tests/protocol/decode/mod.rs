//! Tests of the decoder: bytes in, fields out.

mod broker_logs;
mod captures;
mod coordinators;
mod echoed_secrets;
mod framings;
mod hostile;
mod hostile_batches;
mod invariants;
mod kafka_classes;
mod log_dump;
mod nested;
mod properties;
mod secret_places;
mod secrets;
mod sidecars;
