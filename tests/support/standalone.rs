//! A message that a test has made, without a capture around it.

use kraft::internals::analysis::Pdu;
use kraft::internals::bytes::pdu::{ConnectionId, FrameRef};
use kraft::internals::bytes::time::Timestamp;
use kraft::internals::decode::message::RecordsWanted;
use kraft::internals::net::recognize::Side;

/// A message that one side of a connection sends. It was captured completely. The server is side B.
pub fn pdu(captured: &[u8], connection: ConnectionId, sender: Side, frame: u32) -> Pdu<'_> {
    Pdu {
        captured,
        length: captured.len() as u32,
        frame: FrameRef {
            frame,
            time: Timestamp(0),
        },
        connection,
        sender,
        server: Some(Side::B),
        is_stray: false,
        wanted_records: || RecordsWanted::All,
    }
}
