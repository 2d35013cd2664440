//! Names of features with special handling.

/// The feature whose levels correspond to Kafka releases.
pub const METADATA_VERSION: &[u8] = b"metadata.version";
