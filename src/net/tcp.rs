//! What TCP reveals about connections besides their data: failed connection attempts, and which side closes a connection.
//!
//! The facts come from Wireshark's TCP analysis: the bits of `tcp.completeness`, which tell what has been seen of a connection,
//! and the number of bytes that each side has sent. A [`TcpFrame`] is that state after a frame, and a [`TcpEvent`] is what the frame
//! has changed.

use std::net::SocketAddr;

use super::recognize::Side;
use crate::bytes::pdu::Sighting;
use crate::bytes::time::{Span, Timestamp};

/// The bits of `tcp.completeness`.
pub mod seen {
    /// The client has sent a SYN.
    pub const SYN: u8 = 1;
    /// The server has accepted the connection.
    pub const SYN_ACK: u8 = 2;
    /// A side has sent data.
    pub const DATA: u8 = 8;
    /// A side has closed the connection.
    pub const FIN: u8 = 16;
    /// A side has reset the connection.
    pub const RST: u8 = 32;
}

/// What TCP knows about a connection after a frame.
#[derive(Clone, Copy, Debug)]
pub struct TcpFrame {
    /// TCP's number of the connection (`tcp.stream`).
    pub stream: u32,
    /// What has been seen up to and including this frame: bits of [`seen`].
    pub bits: u8,
    /// The frame.
    pub sighting: Sighting,
    /// The sender of the frame.
    pub sender: Side,
    /// The side that opened the connection, if known.
    pub client: Option<Side>,
    /// The addresses of both sides.
    pub ends: [SocketAddr; 2],
    /// Whether the user has configured the server's port as a controller port.
    pub is_controllers_port: bool,
    /// Whether the client has started TLS.
    pub is_tls: bool,
    /// The number of bytes that each side has sent, if TCP's analysis knows it.
    pub sent: [Option<u32>; 2],
    /// The number of them that the other side has not acknowledged.
    pub unacknowledged: [Option<u32>; 2],
    /// The size of the segment that each side sends again and again, because it is never acknowledged. 0 if there is none.
    pub lost: [u32; 2],
    /// Whether the frame shows that segments before it are missing from the capture.
    pub follows_gap: bool,
}

impl TcpFrame {
    /// Whether any of these bits of [`seen`] is set.
    pub const fn has(&self, bits: u8) -> bool {
        self.bits & bits != 0
    }
}

/// What has changed with a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TcpEvent {
    /// The client tries to open the connection.
    Asked,
    /// It repeats its SYN, because that was not answered.
    AskedAgain,
    /// The server accepts the connection.
    Accepted,
    /// The server refuses the connection.
    Refused,
    /// One side closes the connection first.
    Closed,
    /// The client sends data again and again, and the server does not acknowledge it.
    Repeats,
}

/// A capture of several interfaces may have each packet more than once. TCP waits longer before it repeats a SYN.
const COPY: Span = Span::millis(100);

/// All TCP connections of a capture, also those of other programs. Each needs two bytes.
#[derive(Debug, Default)]
pub struct Streams {
    /// The known bits of each, and whether its client has begun with TLS.
    known: Vec<(u8, bool)>,
    /// The stream and the time of the last SYN.
    last_syn: Option<(u32, Timestamp)>,
}

impl Streams {
    /// Whether a frame may be relevant: it has changed the bits of its connection, or it repeats an unanswered SYN.
    pub fn is_relevant(&self, stream: u32, bits: u8) -> bool {
        bits == seen::SYN || self.known.get(stream as usize).is_none_or(|(known, _)| *known != bits)
    }

    /// Whether the client has begun a connection with TLS.
    pub fn is_tls(&self, stream: u32) -> bool {
        self.known.get(stream as usize).is_some_and(|(_, is_tls)| *is_tls)
    }

    /// Processes a frame in the first pass, and returns what has changed.
    pub fn see(&mut self, frame: &TcpFrame) -> Option<TcpEvent> {
        let place = frame.stream as usize;
        if self.known.len() <= place {
            self.known.resize(place + 1, (0, false));
        }
        let (known, is_tls) = &mut self.known[place];
        let before = std::mem::replace(known, frame.bits);
        let (new, by_client) = (frame.bits & !before, frame.client == Some(frame.sender));
        *is_tls |= frame.is_tls && by_client && new & seen::DATA != 0;
        if frame.bits == seen::SYN {
            let time = frame.sighting.time;
            let last = self.last_syn.replace((frame.stream, time));
            let is_copy = last.is_some_and(|(of, last)| of == frame.stream && time - last < COPY);
            by_client.then_some(if before == seen::SYN && !is_copy { TcpEvent::AskedAgain } else { TcpEvent::Asked })
        } else if new & seen::SYN_ACK != 0 && frame.has(seen::SYN) {
            Some(TcpEvent::Accepted)
        } else if new & seen::RST != 0 && frame.has(seen::SYN) && !frame.has(seen::SYN_ACK | seen::DATA) {
            (!by_client).then_some(TcpEvent::Refused)
        } else if new == 0 && by_client && frame.lost[frame.sender as usize] > 0 {
            Some(TcpEvent::Repeats)
        } else {
            (new & (seen::FIN | seen::RST) != 0 && before & (seen::FIN | seen::RST) == 0).then_some(TcpEvent::Closed)
        }
    }
}

/// The size of a large segment. Every network should carry 1280 bytes (RFC 8200), with the headers of IP and TCP.
pub const LARGE: u32 = 1200;
/// After this time without any message, a connection was idle. Load balancers and firewalls wait longer.
pub const IDLE: Span = Span::secs(2);
/// If a segment does not arrive within this time, it is lost.
pub const OVERDUE: Span = Span::secs(1);
