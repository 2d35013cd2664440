//! The PDUs of a capture, as `kraft_capture` finds them.

use std::net::SocketAddr;

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_capture::{PduObserver, ReadStep, Reader};
use kraft_net::Side;
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::util::{ConnectionId, FrameRef, PduId, Timestamp};

/// A PDU that owns its bytes.
#[derive(Clone, Debug)]
pub struct CapturedPdu {
    /// The frame that completes the PDU.
    pub frame: u32,
    /// The time of `frame`.
    pub time: Timestamp,
    /// The connection of the PDU.
    pub connection: ConnectionId,
    /// The address and port of the sender.
    pub source: SocketAddr,
    /// The address and port of the receiver.
    pub destination: SocketAddr,
    /// The side that is known to be the server.
    pub server: Option<Side>,
    /// The bytes from the size prefix up to the first byte that was not captured.
    pub bytes: Vec<u8>,
    /// The length on the wire in bytes, including the size prefix.
    pub length: u32,
}

/// Collects the PDUs of the first pass with their ids. Stray bytes that belong to no PDU are left out.
struct Collector(Vec<(CapturedPdu, Option<PduId>)>);

impl PduObserver for Collector {
    fn wanted_records(&self) -> fn() -> RecordsWanted {
        || RecordsWanted::All
    }

    fn needs_history(&self) -> bool {
        true
    }

    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, _: &Tape, analysis: &Analysis) {
        if pdu.is_stray {
            return;
        }
        let connection = analysis.state().connection(pdu.connection);
        let address_of = |side: Side| analysis.state().names.socket_address(connection.endpoints[side]);
        let captured = CapturedPdu {
            frame: pdu.frame.frame,
            time: pdu.frame.time,
            connection: pdu.connection,
            source: address_of(pdu.sender),
            destination: address_of(pdu.sender.other()),
            server: pdu.server.or(connection.client.map(Side::other)),
            bytes: pdu.captured.to_vec(),
            length: pdu.length,
        };
        self.0.push((captured, dissection.id));
    }
}

/// Runs the first pass. Returns the PDUs with their ids for later passes, and the final analysis.
pub fn first_pass(captures: Reader) -> (Vec<(CapturedPdu, Option<PduId>)>, Analysis) {
    let mut run = captures
        .observe(Collector(Vec::new()))
        .unwrap_or_else(|error| panic!("{error}"));
    while run.step() != ReadStep::End {}
    (run.processor.sink.observer.0, run.processor.sink.analysis)
}

/// The PDUs of [`first_pass`] without their ids.
pub fn captured_pdus(captures: Reader) -> Vec<CapturedPdu> {
    first_pass(captures).0.into_iter().map(|(pdu, _)| pdu).collect()
}

/// Borrows a captured PDU in the form that `Analysis::dissect` takes.
pub fn as_pdu(pdu: &CapturedPdu) -> Pdu<'_> {
    Pdu {
        captured: &pdu.bytes,
        length: pdu.length,
        frame: FrameRef {
            frame: pdu.frame,
            time: pdu.time,
        },
        connection: pdu.connection,
        sender: side_of(pdu.source, pdu.destination),
        server: pdu.server,
        is_stray: false,
        wanted_records: || RecordsWanted::All,
    }
}

/// The side of `endpoint` in its connection with `other`. Side A has the lower port or, if the ports are equal, the
/// lower address.
pub fn side_of(endpoint: SocketAddr, other: SocketAddr) -> Side {
    let rank = |end: SocketAddr| (end.port(), end.ip());
    if rank(endpoint) < rank(other) { Side::A } else { Side::B }
}
