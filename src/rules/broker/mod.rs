//! Rules for brokers: their registrations, their heartbeats, and what the metadata log says of them.

mod duplicates;
pub(crate) mod features;
pub(crate) mod forwarding;
pub(crate) mod heartbeat;
pub(crate) mod listeners;
pub(crate) mod metadata_log;
pub(crate) mod migration;
pub(crate) mod processes;
pub(crate) mod rare_heartbeats;
pub(crate) mod request;
pub(crate) mod response;
pub(crate) mod restart_loop;
pub(crate) mod shutdown;
pub(crate) mod twins;
