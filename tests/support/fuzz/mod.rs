//! The code of the fuzz targets, and the properties that they check. `fuzz/run` gives them inputs from libFuzzer, and the tests
//! of the crates give most of them fixed ones.

pub mod avro;
pub mod batches;
pub mod capture;
pub mod codecs;
pub mod connection;
pub mod datum;
pub mod files;
pub mod framings;
pub mod invariants;
pub mod mutator;
pub mod opening;
pub mod outputs;
pub mod pdu;
pub mod protobuf;
pub mod schema_files;
pub mod tls;
