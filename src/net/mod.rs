//! The state of connections: where PDUs start, which response belongs to which request, and who is the client.

pub mod batches;
pub mod certificate;
pub mod clients;
pub mod dns;
pub mod framing;
pub mod offsets;
pub mod pairing;
pub mod recognize;
pub mod snapshots;
pub mod tcp;
pub mod tls;
