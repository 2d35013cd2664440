//! A message that a test has made, without a capture around it.

use kraft::analysis::Pdu;
use kraft::decode::message::Wanted;
use kraft::net::pairing::{ConnectionId, Sighting};
use kraft::net::recognize::Side;

/// A message that one side of a connection sends. It was captured completely. The server is side B.
pub fn pdu(captured: &[u8], connection: ConnectionId, sender: Side, frame: u32) -> Pdu<'_> {
    Pdu {
        captured,
        length: captured.len() as u32,
        sighting: Sighting { frame, time_ns: 0 },
        connection,
        sender,
        server: Some(Side::B),
        source: 1,
        destination: 2,
        ports: [0; 2],
        is_local: false,
        stray: false,
        records: || Wanted::All,
    }
}
