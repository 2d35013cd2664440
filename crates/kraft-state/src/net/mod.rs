//! The transport layer: PDU framing, matching of responses to requests, and what TCP, TLS and DNS reveal about a
//! connection. These modules only observe. The diagnosis is in `checks`.

pub mod certificate;
pub(crate) mod clock;
pub(crate) mod correlation;
pub mod decryption;
pub(crate) mod dns;
pub mod framing;
pub mod gaps;
pub(crate) mod half_stream;
pub(crate) mod payload;
pub mod pdus;
pub(crate) mod ports;
pub(crate) mod proxy;
pub(crate) mod recent;
pub mod recognize;
pub(crate) mod relay;
pub(crate) mod route;
pub mod sequence;
pub(crate) mod snapshots;
pub(crate) mod streams;
pub mod tcp;
pub(crate) mod tcp_timing;
pub(crate) mod tcp_tracker;
pub mod tls;
pub(crate) mod tls_probe;
pub(crate) mod tls_session;
