//! Dissects a whole capture with [`kraft::analysis`] like Wireshark: first every PDU in order, then all of them again.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::iter;
use std::net::SocketAddr;
use std::path::Path;

use kraft::analysis::memory::Memory;
use kraft::analysis::{Pass, Pdu, Summary, dissect};
use kraft::bytes::tape::Tape;
use kraft::net::pairing::{ConnectionId, Sighting};
use kraft::net::recognize::Side;
use kraft::net::tcp::TcpFrame;

use super::corpus::PerCapture;
use super::reader;

/// The ports of the controllers and of the brokers in all captures; the first is the one that is known without being told.
pub const PORTS: [u16; 5] = [9093, 9094, 9095, 19092, 19093];

/// What a capture holds.
pub struct Conversation {
    /// All PDUs in the order of delivery, as a later look shows them: requests know their answers.
    pub talk: Vec<Dissected>,
    /// What is remembered of them.
    pub memory: Memory,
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

/// Dissects a capture file anew, for tests that need the memory, which threads cannot share.
pub fn conversation(path: &Path) -> Conversation {
    let capture = reader::read(path, &PORTS).unwrap_or_else(|error| panic!("{error}"));
    let pdus = &capture.pdus;
    let mut conversation = Conversation { talk: Vec::new(), memory: remembering_nothing_of(pdus) };
    let memory = &mut conversation.memory;
    let (mut segments, mut firsts) = (capture.segments.iter().peekable(), Vec::new());
    for read in pdus {
        // Wireshark shows a frame of TCP to us when all that is sent in it was read.
        while let Some(segment) = segments.next_if(|segment| segment.frame < read.frame) {
            see(segment, &capture.times, memory);
        }
        firsts.push(look(read, Pass::First, memory, &mut Tape::new()));
    }
    segments.for_each(|segment| see(segment, &capture.times, memory));
    let pdus = capture.pdus;
    for (read, first) in iter::zip(pdus, firsts) {
        let mut tape = Tape::new();
        let summary = look(&read, Pass::Again(first.id), memory, &mut tape);
        conversation.talk.push(Dissected { read, tape, summary });
    }
    conversation
}

/// Tells what TCP knows after a segment, as Wireshark's analysis would.
fn see(segment: &reader::Seen, times: &[i64], memory: &mut Memory) {
    let (sender, connection) = (side(segment.source, segment.destination), ConnectionId(segment.stream));
    let client = segment.client.map(|client| if client == segment.source { sender } else { other(sender) });
    let (source, destination) = ((segment.source, segment.sent[0]), (segment.destination, segment.sent[1]));
    let [(a, sent_by_a), (b, sent_by_b)] =
        if sender == Side::A { [source, destination] } else { [destination, source] };
    let server = if client == Some(Side::A) { b } else { a };
    let sight = TcpFrame {
        stream: segment.stream,
        bits: segment.bits,
        sighting: Sighting { frame: segment.frame, time_ns: times[segment.frame as usize - 1] },
        sender,
        client,
        ends: [a, b],
        is_controllers_port: client.is_some() && server.port() == PORTS[0],
        is_tls: segment.is_tls,
        is_kafka: memory.conversations.client(connection).is_some(),
        is_greeted: memory.conversations.is_greeted(connection),
        asks_versions: false,
        login: None,
        sent: [sent_by_a, sent_by_b],
        unacknowledged: [None; 2],
        lost: [0; 2],
    };
    if memory.transport.is_relevant(sight.stream, sight.bits) {
        memory.see(&sight, Some(connection));
    }
}

fn other(of: Side) -> Side {
    if of == Side::A { Side::B } else { Side::A }
}

/// A memory that knows the connections of these PDUs and nothing else.
pub fn remembering_nothing_of<'a>(pdus: impl IntoIterator<Item = &'a reader::Pdu>) -> Memory {
    let mut memory = Memory::new();
    let pdus: Vec<&reader::Pdu> = pdus.into_iter().collect();
    let connections = pdus.iter().map(|pdu| pdu.stream + 1).max().unwrap_or(0);
    for _ in 0..connections {
        memory.conversations.connect();
    }
    for pdu in pdus {
        let ends = [pdu.source, pdu.destination];
        let ends = if side(ends[0], ends[1]) == Side::A { ends } else { [ends[1], ends[0]] };
        memory.transport.record_addresses(ConnectionId(pdu.stream), ends);
    }
    memory
}

/// Dissects a PDU.
pub fn look(read: &reader::Pdu, look: Pass, memory: &mut Memory, tape: &mut Tape) -> Summary {
    dissect(&as_sent(read), look, memory, tape)
}

/// A PDU as `dissect` takes it.
pub fn as_sent(read: &reader::Pdu) -> Pdu<'_> {
    Pdu {
        captured: &read.bytes,
        length: read.length,
        sighting: Sighting { frame: read.frame, time_ns: read.time_ns },
        connection: ConnectionId(read.stream),
        sender: side(read.source, read.destination),
        server: server(read),
        source: address(read.source),
        destination: address(read.destination),
        ports: [read.source.port(), read.destination.port()],
        is_local: read.source.ip() == read.destination.ip()
            || (read.source.ip().is_loopback() && read.destination.ip().is_loopback()),
        stray: false,
        records: || kraft::decode::message::Wanted::All,
    }
}

/// A number that tells addresses apart.
fn address(of: SocketAddr) -> u64 {
    let mut hasher = DefaultHasher::new();
    of.ip().hash(&mut hasher);
    hasher.finish()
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
