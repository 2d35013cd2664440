//! What a message says, as values with named fields.

pub mod client;
pub mod errors;
pub mod fetch;
pub mod group;
pub mod log;
pub mod login;
pub mod message;
pub mod metadata;
pub mod quorum;
pub mod registration;
pub mod traffic;
pub mod versions;
