//! Apache Avro: schemas, the binary encoding, fingerprints and container files.

pub(crate) mod container;
pub(crate) mod fingerprint;
pub(crate) mod parser;
pub(crate) mod reader;
pub(crate) mod versions;
