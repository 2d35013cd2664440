//! The PDUs of a capture, as `src/offline` finds them.

use std::net::SocketAddr;

use kraft::internals::analysis::{Analysis, Pdu, Summary};
use kraft::internals::bytes::pdu::{ConnectionId, FrameRef, PduId};
use kraft::internals::bytes::tape::Tape;
use kraft::internals::bytes::time::Timestamp;
use kraft::internals::decode::message::RecordsWanted;
use kraft::internals::net::recognize::Side;
use kraft::internals::offline::dissect::PduObserver;
use kraft::internals::report::message::address;
use kraft::{ReadStep, Reader};

/// A PDU that owns its bytes.
#[derive(Clone, Debug)]
pub struct CapturedPdu {
    /// The frame that completes it.
    pub frame: u32,
    /// The time of that frame.
    pub time: Timestamp,
    pub connection: ConnectionId,
    pub source: SocketAddr,
    pub destination: SocketAddr,
    /// The side that is known to be the server.
    pub server: Option<Side>,
    /// Its bytes from the size prefix on, up to the first one that was not captured.
    pub bytes: Vec<u8>,
    /// Its length on the wire, with the size prefix.
    pub length: u32,
}

/// The PDUs of the first pass, with their ids. Bytes that belong to no PDU are left out.
struct Collector(Vec<(CapturedPdu, Option<PduId>)>);

impl PduObserver for Collector {
    const RECORDS: RecordsWanted = RecordsWanted::All;
    const NEEDS_HISTORY: bool = true;

    fn on_pdu(&mut self, summary: &Summary, pdu: &Pdu, _: &Tape, analysis: &Analysis) {
        let Pdu {
            captured,
            length,
            frame: FrameRef { frame, time },
            connection,
            sender,
            ..
        } = *pdu;
        let known = analysis.state.connection(connection);
        let [source, destination] =
            [sender, sender.other()].map(|side| address(known.endpoints[side as usize], analysis));
        let server = pdu.server.or(known.client.map(Side::other));
        let bytes = captured.to_vec();
        let read = CapturedPdu {
            frame,
            time,
            connection,
            source,
            destination,
            server,
            bytes,
            length,
        };
        self.0.extend((!pdu.is_stray).then_some((read, summary.id)));
    }
}

/// Reads captures. Returns their PDUs with the ids for a later look, and the analysis at the end.
pub fn first_pass(captures: Reader) -> (Vec<(CapturedPdu, Option<PduId>)>, Analysis) {
    let mut run = captures
        .observe(Collector(Vec::new()))
        .unwrap_or_else(|error| panic!("{error}"));
    while run.step() != ReadStep::End {}
    (run.processor.sink.observer.0, run.processor.sink.analysis)
}

/// Only the PDUs.
pub fn captured_pdus(captures: Reader) -> Vec<CapturedPdu> {
    first_pass(captures).0.into_iter().map(|(read, _)| read).collect()
}

/// A PDU as `dissect` takes it.
pub fn as_pdu(read: &CapturedPdu) -> Pdu<'_> {
    Pdu {
        captured: &read.bytes,
        length: read.length,
        frame: FrameRef {
            frame: read.frame,
            time: read.time,
        },
        connection: read.connection,
        sender: side_of(read.source, read.destination),
        server: read.server,
        is_stray: false,
        wanted_records: || RecordsWanted::All,
    }
}

/// Side A is the end with the lower port, or with the lower address if both have the same.
pub fn side_of(of: SocketAddr, other: SocketAddr) -> Side {
    let rank = |end: SocketAddr| (end.port(), end.ip());
    if rank(of) < rank(other) { Side::A } else { Side::B }
}
