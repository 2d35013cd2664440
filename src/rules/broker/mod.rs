//! Rules for brokers: their registrations, their heartbeats, and what the metadata log says of them.

mod duplicates;
pub mod features;
pub mod forwarding;
pub mod heartbeat;
pub mod listeners;
pub mod metadata_log;
pub mod migration;
pub mod processes;
pub mod request;
pub mod response;
pub mod twins;
