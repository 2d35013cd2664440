//! PDUs that tests create without a capture.

use kraft::internals::analysis::Pdu;
use kraft::internals::decode::message::RecordsWanted;
use kraft::internals::net::recognize::Side;
use kraft::internals::util::pdu::{ConnectionId, FrameRef};
use kraft::internals::util::time::Timestamp;

/// A completely captured PDU from `sender`. The server is side B.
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
