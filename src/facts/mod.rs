//! What a message says, as values with named fields.

pub mod client;
pub(crate) mod errors;
pub(crate) mod fetch;
pub(crate) mod group;
pub mod library;
pub(crate) mod log;
pub(crate) mod message;
pub(crate) mod metadata;
pub(crate) mod offsets;
pub(crate) mod produce;
pub(crate) mod quorum;
pub(crate) mod registration;
pub(crate) mod replicas;
pub(crate) mod sasl;
pub(crate) mod traffic;
pub(crate) mod versions;
