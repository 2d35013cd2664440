//! Dissects a whole capture with [`Analysis`] like Wireshark: first every PDU in order, then all of them again.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::net::SocketAddr;
use std::path::Path;

use etherparse::{NetSlice, SlicedPacket, TransportSlice};
use kraft_analysis::{Analysis, Dissection, Pass};
use kraft_capture::Reader;
use kraft_net::{BySide, IpHeader, Side, TcpHeader};
use kraft_protocol::bytes::Tape;
use kraft_protocol::util::{ConnectionId, FrameRef, PduId, Timestamp};

use super::captured::{CapturedPdu, as_pdu, first_pass, side_of};
use super::corpus::{PerCapture, name};
use super::frames::frames;
use super::staging::state_mut;

/// A capture whose connections begin with impossible sizes. They are only decoded with Wireshark's *Decode As*.
pub const BAD_SIZE_PREFIX_CAPTURE: &str = "malformed-size-prefix.pcap";

/// The result of dissecting a capture.
pub struct DissectedCapture {
    /// All PDUs in the order of delivery, as the second pass shows them: requests are linked to their responses.
    pub pdus: Vec<DissectedPdu>,
    /// The state after both passes.
    pub analysis: Analysis,
}

/// One PDU of a capture, dissected.
pub struct DissectedPdu {
    /// The PDU as it was read.
    pub captured: CapturedPdu,
    /// The decoded fields.
    pub tape: Tape,
    /// The API, direction and pairing of the PDU.
    pub dissection: Dissection,
}

/// The PDUs of a capture file. It is dissected once, and all tests share the result.
pub fn pdus_of(path: &Path) -> &'static [DissectedPdu] {
    static PDUS: PerCapture<Vec<DissectedPdu>> = PerCapture::new();
    PDUS.get_or_init(path, || dissect_capture(path).pdus).as_slice()
}

/// Dissects a capture file without caching, for tests that need the analysis, which threads cannot share.
pub fn dissect_capture(path: &Path) -> DissectedCapture {
    let (pdus, mut analysis) = if name(path) == BAD_SIZE_PREFIX_CAPTURE {
        each_segment_as_a_pdu(path)
    } else {
        first_pass(Reader::new().file(path))
    };
    let dissect_again = |(captured, id)| {
        let mut tape = Tape::new();
        let dissection = dissect_pdu(&captured, Pass::Again(id), &mut analysis, &mut tape);
        DissectedPdu {
            captured,
            tape,
            dissection,
        }
    };
    DissectedCapture {
        pdus: pdus.into_iter().map(dissect_again).collect(),
        analysis,
    }
}

/// The first pass of *Decode As*, for a capture in which the server has the lower port.
fn each_segment_as_a_pdu(path: &Path) -> (Vec<(CapturedPdu, Option<PduId>)>, Analysis) {
    let mut pdus = Vec::new();
    let mut headers = Vec::new();
    let mut connections = BTreeMap::new();
    for (frame, (time, packet)) in iter::zip(1.., frames(path)) {
        let packet = SlicedPacket::from_ethernet(&packet).expect("the frame should be complete");
        let (Some(NetSlice::Ipv4(ip)), Some(TransportSlice::Tcp(tcp))) = (packet.net, packet.transport) else {
            panic!("frame {frame} is not TCP in IPv4")
        };
        let source = SocketAddr::from((ip.header().source(), tcp.source_port()));
        let destination = SocketAddr::from((ip.header().destination(), tcp.destination_port()));
        let next = ConnectionId(connections.len() as u32);
        let connection = *connections.entry(source.port().max(destination.port())).or_insert(next);
        let time = Timestamp(time.as_nanos() as i64);
        let bytes = tcp.payload().to_vec();
        let server = Some(Side::A);
        let length = bytes.len() as u32;
        let addresses = IpHeader {
            source: source.ip(),
            destination: destination.ip(),
            id: ip.header().identification(),
        };
        let header = TcpHeader::new(addresses, &tcp, length);
        headers.push((FrameRef { frame, time }, connection, header));
        if length > 0 {
            pdus.push(CapturedPdu {
                frame,
                time,
                connection,
                source,
                destination,
                server,
                bytes,
                length,
            });
        }
    }

    let mut analysis = analysis_with_connections_of(&pdus);
    let mut headers = headers.into_iter().peekable();
    let mut attached = BTreeSet::new();
    let dissect_first = |captured: &CapturedPdu| {
        while let Some((frame, connection, header)) = headers.next_if(|(at, ..)| at.frame <= captured.frame) {
            analysis.on_tcp_segment(&header, frame);
            if frame.frame == captured.frame && attached.insert(connection.0) {
                analysis.attach_connection(connection);
            }
        }
        dissect_pdu(captured, Pass::First, &mut analysis, &mut Tape::new()).id
    };
    let ids: Vec<_> = pdus.iter().map(dissect_first).collect();
    (iter::zip(pdus, ids).collect(), analysis)
}

/// An analysis that knows the connections of these PDUs and nothing else.
pub fn analysis_with_connections_of<'a>(pdus: impl IntoIterator<Item = &'a CapturedPdu>) -> Analysis {
    let in_order = |one, other| {
        if side_of(one, other) == Side::A {
            [one, other]
        } else {
            [other, one]
        }
    };
    let mut ends = BTreeMap::new();
    for pdu in pdus {
        ends.insert(pdu.connection.0, in_order(pdu.source, pdu.destination));
    }
    let mut analysis = Analysis::default();
    for number in 0..ends.last_key_value().map_or(0, |(last, _)| last + 1) {
        state_mut(&mut analysis).add_connection(ends.get(&number).copied().map(BySide));
    }
    analysis
}

/// Dissects a PDU.
pub fn dissect_pdu(captured: &CapturedPdu, pass: Pass, analysis: &mut Analysis, tape: &mut Tape) -> Dissection {
    analysis.dissect(&as_pdu(captured), pass, tape)
}
