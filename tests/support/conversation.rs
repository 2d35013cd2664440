//! Dissects a whole capture with [`kraft::analysis`] like Wireshark: first every PDU in order, then all of them again.

use std::collections::BTreeMap;
use std::iter;
use std::net::SocketAddr;
use std::path::Path;

use kraft::analysis::{Analysis, Pass, Pdu, Summary};
use kraft::bytes::pdu::{ConnectionId, Sighting};
use kraft::bytes::tape::Tape;
use kraft::bytes::time::Timestamp;
use kraft::net::recognize::Side;
use kraft::net::tcp::{TcpFrame, seen};

use super::corpus::PerCapture;
use super::reader;

/// The ports of the controllers and of the brokers in all captures; the first is the one that is known without being told.
pub const PORTS: [u16; 5] = [9093, 9094, 9095, 19092, 19093];

/// What a capture holds.
pub struct Conversation {
    /// All PDUs in the order of delivery, as a later look shows them: requests know their answers.
    pub talk: Vec<Dissected>,
    /// What is remembered of them.
    pub analysis: Analysis,
}

/// One PDU of a capture, dissected.
pub struct Dissected {
    /// The PDU as it was read.
    pub read: reader::Pdu,
    /// What it consists of.
    pub tape: Tape,
    /// What it is.
    pub summary: Summary,
}

/// The PDUs of a capture file. It is dissected once, and all tests share the result.
pub fn pdus_of(path: &Path) -> &'static [Dissected] {
    static PDUS: PerCapture<Vec<Dissected>> = PerCapture::new();
    PDUS.of(path, || conversation(path).talk).as_slice()
}

/// Dissects a capture file anew, for tests that need the analysis, which threads cannot share.
pub fn conversation(path: &Path) -> Conversation {
    let capture = reader::read(path, &PORTS).unwrap_or_else(|error| panic!("{error}"));
    let ends = capture.segments.iter().map(|segment| (segment.stream, segment.source, segment.destination));
    let mut conversation = Conversation { talk: Vec::new(), analysis: connected(ends) };
    let analysis = &mut conversation.analysis;
    let (mut pdus, mut segments) = (capture.pdus.iter().peekable(), capture.segments.iter().peekable());
    let mut firsts = Vec::new();
    for (frame, time) in iter::zip(1.., &capture.times) {
        let at = Sighting { frame, time: Timestamp(*time) };
        analysis.see_frame(at, Timestamp(capture.times[0]));
        while let Some(read) = pdus.next_if(|read| read.frame == frame) {
            firsts.push(look(read, Pass::First, analysis, &mut Tape::new()));
        }
        // Wireshark shows a frame of TCP to us when all that is sent in it was read.
        if let Some(segment) = segments.next_if(|segment| segment.frame == frame) {
            see(segment, at, analysis);
        }
    }
    let pdus = capture.pdus;
    for (read, first) in iter::zip(pdus, firsts) {
        let mut tape = Tape::new();
        let summary = look(&read, Pass::Again(first.id), analysis, &mut tape);
        conversation.talk.push(Dissected { read, tape, summary });
    }
    conversation
}

/// Tells what TCP knows after a segment, as Wireshark's analysis would.
fn see(segment: &reader::Seen, sighting: Sighting, analysis: &mut Analysis) {
    let (sender, connection) = (side(segment.source, segment.destination), ConnectionId(segment.stream));
    let client = segment.client.map(|client| if client == segment.source { sender } else { sender.other() });
    let (source, destination) = ((segment.source, segment.sent[0]), (segment.destination, segment.sent[1]));
    let [(a, sent_by_a), (b, sent_by_b)] =
        if sender == Side::A { [source, destination] } else { [destination, source] };
    let server = if client == Some(Side::A) { b } else { a };
    let sight = TcpFrame {
        stream: segment.stream,
        bits: segment.bits,
        sighting,
        sender,
        client,
        ends: [a, b],
        is_controllers_port: client.is_some() && server.port() == PORTS[0],
        is_tls: segment.is_tls,

        sent: [sent_by_a, sent_by_b],
        unacknowledged: [None; 2],
        lost: [0; 2],
        follows_gap: false,
    };
    let is_read = sight.has(seen::DATA) && [a, b].iter().any(|end| PORTS.contains(&end.port()));
    if analysis.state.streams.is_relevant(sight.stream, sight.bits) {
        analysis.see_tcp(&sight, is_read.then_some(connection));
    }
}

/// An analysis that knows the connections of these PDUs and nothing else.
pub fn remembering_nothing_of<'a>(pdus: impl IntoIterator<Item = &'a reader::Pdu>) -> Analysis {
    connected(pdus.into_iter().map(|pdu| (pdu.stream, pdu.source, pdu.destination)))
}

/// An analysis in which each stream is the connection with its number.
fn connected(streams: impl Iterator<Item = (u32, SocketAddr, SocketAddr)>) -> Analysis {
    let in_order = |one, other| if side(one, other) == Side::A { [one, other] } else { [other, one] };
    let ends: BTreeMap<_, _> = streams.map(|(stream, one, other)| (stream, in_order(one, other))).collect();
    let mut analysis = Analysis::new();
    for stream in 0..ends.last_key_value().map_or(0, |(last, _)| last + 1) {
        analysis.state.connect(ends.get(&stream).copied());
    }
    analysis
}

/// Dissects a PDU.
pub fn look(read: &reader::Pdu, look: Pass, analysis: &mut Analysis, tape: &mut Tape) -> Summary {
    analysis.dissect(&as_sent(read), look, tape)
}

/// A PDU as `dissect` takes it.
pub fn as_sent(read: &reader::Pdu) -> Pdu<'_> {
    Pdu {
        captured: &read.bytes,
        length: read.length,
        sighting: Sighting { frame: read.frame, time: Timestamp(read.time_ns) },
        connection: ConnectionId(read.stream),
        sender: side(read.source, read.destination),
        server: server(read),
        stray: false,
        records: || kraft::decode::message::Wanted::All,
    }
}

/// Side A is the end with the lower port, or with the lower address if both have the same.
fn side(of: SocketAddr, other: SocketAddr) -> Side {
    let rank = |end: SocketAddr| (end.port(), end.ip());
    if rank(of) < rank(other) { Side::A } else { Side::B }
}

fn server(read: &reader::Pdu) -> Option<Side> {
    let (source, destination) = (read.source, read.destination);
    match (PORTS.contains(&source.port()), PORTS.contains(&destination.port())) {
        (true, false) => Some(side(source, destination)),
        (false, true) => Some(side(destination, source)),
        _ => None,
    }
}
