//! PDUs that tests create without a capture.

use kraft_analysis::Pdu;
use kraft_net::Side;
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::util::{ConnectionId, FrameRef, Timestamp};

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
