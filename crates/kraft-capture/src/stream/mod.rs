//! From segments to PDUs: connections, reassembly and TLS. `pipeline.rs` runs all steps, and an observer gets the results.

mod connections;
mod dissector;
mod exported;
pub(crate) mod name_lookahead;
pub(crate) mod observer;
pub(crate) mod pipeline;
pub(crate) mod processor;
mod reassembly;
pub(crate) mod sink;
mod splitter;
pub(crate) mod tls;
