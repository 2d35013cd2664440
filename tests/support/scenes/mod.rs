//! Messages and steps from which the tests of several files build their scenarios.

pub mod administration;
pub mod broker;
pub mod changes;
pub mod clients;
pub mod connections;
pub mod controller_connections;
pub mod group;
pub mod ledger;
pub mod messages;
pub mod metadata_log;
pub mod producers;
pub mod progress;
pub mod protocol;
pub mod quorum;
pub mod quorum_errors;
