//! What a message says, as values with named fields.

pub mod errors;
pub mod group;
pub mod quorum;
pub mod topics;
pub mod traffic;
