//! Reads decoded messages into structs with named fields, for the checks and the state.
//!
//! A field of a message is addressed by its ordinal (`ord`), which the schema looks up by path, usually at compile time.

pub(crate) mod admin;
pub mod client;
pub(crate) mod errors;
pub(crate) mod fetch;
pub(crate) mod group;
pub mod library;
pub(crate) mod log;
pub(crate) mod message;
pub(crate) mod metadata;
pub(crate) mod offsets;
pub(crate) mod partitions;
pub(crate) mod produce;
pub(crate) mod quorum;
pub(crate) mod redirects;
pub(crate) mod registration;
pub(crate) mod replicas;
pub(crate) mod sasl;
pub(crate) mod traffic;
pub(crate) mod versions;
