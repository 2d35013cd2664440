//! The code of the fuzz targets, and the properties that they check. `fuzz/run` gives them inputs from libFuzzer, and the tests
//! of kraft-protocol and kraft-capture give most of them fixed ones.

pub mod avro;
pub mod batches;
pub mod capture;
pub mod codecs;
pub mod connection;
pub mod invariants;
pub mod mutator;
pub mod opening;
pub mod outputs;
pub mod pdu;
pub mod protobuf;
pub mod tls;
