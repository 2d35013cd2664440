//! What happens on connections: where PDUs start, which response belongs to which request, and what TCP, TLS and DNS reveal. Nothing
//! here judges.

pub mod call;
pub mod certificate;
pub mod dns;
pub mod framing;
pub mod pdus;
pub mod ports;
pub mod proxy;
pub mod recognize;
pub mod route;
pub mod snapshots;
pub mod tcp;
pub mod tls;
