//! The transport layer: PDU framing, matching of responses to requests, and what TCP, TLS and DNS reveal about a
//! connection. These modules only observe. The diagnosis is in `rules`.

pub mod certificate;
pub(crate) mod correlation;
pub(crate) mod dns;
pub mod framing;
pub(crate) mod gaps;
pub mod pdus;
pub(crate) mod ports;
pub(crate) mod proxy;
pub mod recognize;
pub(crate) mod route;
pub(crate) mod snapshots;
pub mod tcp;
pub mod tcp_timing;
pub mod tls;
pub(crate) mod tls_session;
