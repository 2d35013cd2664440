//! What TCP reveals about connections besides their data: failed connection attempts, and which side closes a connection.
//!
//! A host passes [`TcpValues`], as Wireshark's analysis of TCP has them. A [`TcpFrame`] is what they say about the connection after a
//! frame, and a [`TcpEvent`] is what the frame has changed.

use std::net::SocketAddr;

use super::ports::Ports;
use super::recognize::Side;
use super::route::Route;
use crate::bytes::numbered::NumberedList;
use crate::bytes::pdu::FrameRef;
use crate::bytes::time::{TimeDelta, Timestamp};

/// The bits of `tcp.completeness`.
pub mod seen {
    /// The client has sent a SYN.
    pub const SYN: u8 = 1;
    /// The server has accepted the connection.
    pub const SYN_ACK: u8 = 2;
    /// A side has acknowledged something without sending data.
    pub(crate) const ACK: u8 = 4;
    /// A side has sent data.
    pub const DATA: u8 = 8;
    /// A side has closed the connection.
    pub const FIN: u8 = 16;
    /// A side has reset the connection.
    pub const RST: u8 = 32;
}

/// How far the sequence number `to` is ahead of `from`. The numbers wrap around, so it is negative if `to` is behind.
pub(crate) const fn seq_distance(to: u32, from: u32) -> i32 {
    to.wrapping_sub(from) as i32
}

/// The sequence numbers of one side. Each is unknown until a segment shows it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SequenceNumbers {
    /// The number before its first byte: that of its SYN.
    pub(crate) base: Option<u32>,
    /// The number behind all that it has sent. A FIN counts as a byte.
    pub(crate) next: Option<u32>,
    /// What it has last acknowledged of the other side.
    pub(crate) last_ack: Option<u32>,
    /// See [`lost_segment_size`].
    pub(crate) lost_segment_size: u32,
}

impl SequenceNumbers {
    fn sent(&self) -> Option<u32> {
        Some(seq_distance(self.next?, self.base?.wrapping_add(1)).max(0) as u32)
    }

    /// Whether the other side has acknowledged more than was captured of this one.
    fn is_behind(&self, other: &SequenceNumbers) -> bool {
        self.next
            .zip(other.last_ack)
            .is_some_and(|(next, acknowledged)| seq_distance(acknowledged, next) > 0)
    }

    fn unacknowledged_by(&self, other: &SequenceNumbers) -> Option<u32> {
        self.sent().and(other.sent())?;
        Some(seq_distance(self.next?, other.last_ack?).max(0) as u32)
    }
}

/// The size of the first segment that is not acknowledged, if it was sent at least three times. Otherwise, 0. The list has each time that
/// such a segment was sent, with the number of its first byte and the one behind its last.
pub(crate) fn lost_segment_size(unacknowledged: impl Iterator<Item = (u32, u32)>) -> u32 {
    const MANY: u32 = 3;
    let first = unacknowledged
        .map(|segment| (segment, 1))
        .reduce(|(first, times), (segment, _)| match seq_distance(segment.0, first.0) {
            0 => (first, times + 1),
            ..0 => (segment, 1),
            _ => (first, times),
        });
    first
        .filter(|(_, times)| *times >= MANY)
        .map_or(0, |((begin, end), _)| end.wrapping_sub(begin))
}

/// How a frame fits the ones that were captured before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SeqAnalysis {
    /// It begins behind bytes of its sender that were not captured.
    pub previous_not_captured: bool,
    /// It acknowledges bytes that were not captured.
    pub acks_unseen: bool,
    /// It has bytes from before the newest ones of its sender.
    pub is_retransmission: bool,
}

impl SeqAnalysis {
    /// Whether it shows that segments before it are not in the capture, at least not yet.
    pub(crate) const fn follows_gap(self) -> bool {
        self.previous_not_captured || self.acks_unseen
    }
}

/// What a host has counted of a connection, up to and including a frame.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TcpValues {
    /// The ends of the frame.
    pub(crate) route: Route,
    /// The frame.
    pub(crate) frame_ref: FrameRef,
    /// The number of the connection (`tcp.stream`).
    pub(crate) stream: u32,
    /// Bits of [`seen`].
    pub(crate) completeness: u8,
    /// Whether the frame contains TLS.
    pub(crate) is_tls: bool,
    /// How it fits the frames before it.
    pub(crate) seq_analysis: SeqAnalysis,
    /// The numbers of each side.
    pub(crate) sides: [SequenceNumbers; 2],
}

/// What TCP knows about a connection after a frame.
#[derive(Clone, Copy, Debug)]
pub struct TcpFrame {
    /// TCP's number of the connection (`tcp.stream`).
    pub stream: u32,
    /// What has been seen up to and including this frame: bits of [`seen`].
    pub completeness: u8,
    /// The frame.
    pub frame_ref: FrameRef,
    /// The sender of the frame.
    pub sender: Side,
    /// The side that opened the connection, if known.
    pub client: Option<Side>,
    /// The addresses of both sides.
    pub addresses: [SocketAddr; 2],
    /// Whether the user has configured the server's port as a controller port.
    pub is_controller_port: bool,
    /// Whether the client has started TLS.
    pub is_tls: bool,
    /// The number of bytes that each side has sent, if TCP's analysis knows it.
    pub sent: [Option<u32>; 2],
    /// The number of them that the other side has not acknowledged.
    pub unacknowledged: [Option<u32>; 2],
    /// The size of the segment that each side sends again and again, because it is never acknowledged. 0 if there is none.
    pub lost_segment_size: [u32; 2],
    /// How the frame fits the ones before it.
    pub seq_analysis: SeqAnalysis,
    /// The number that its sender has last acknowledged.
    pub last_ack: Option<u32>,
}

impl TcpFrame {
    /// What the values of a host say; `None` without IP addresses.
    pub(crate) fn new(values: &TcpValues, ports: &Ports) -> Option<TcpFrame> {
        let TcpValues {
            route,
            frame_ref: sighting,
            stream,
            completeness: bits,
            is_tls,
            seq_analysis: fit,
            sides: sides @ [a, b],
        } = *values;
        // The numbers have to agree, so that all hosts count the same.
        let is_behind = sides[route.sender.other() as usize].is_behind(&sides[route.sender as usize]);
        let fit = SeqAnalysis {
            acks_unseen: fit.acks_unseen && is_behind,
            ..fit
        };
        Some(TcpFrame {
            stream,
            completeness: bits,
            frame_ref: sighting,
            sender: route.sender,
            client: route.initiator(),
            addresses: route.socket_addrs()?,
            is_controller_port: route.server_port.is_some_and(|port| ports.is_controller_port(port)),
            is_tls,
            sent: sides.map(|side| side.sent()),
            unacknowledged: [a.unacknowledged_by(&b), b.unacknowledged_by(&a)],
            lost_segment_size: sides.map(|side| side.lost_segment_size),
            seq_analysis: fit,
            last_ack: sides[route.sender as usize].last_ack,
        })
    }

    /// Whether any of these bits of [`seen`] is set.
    pub const fn has(&self, bits: u8) -> bool {
        self.completeness & bits != 0
    }
}

/// What has changed with a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TcpEvent {
    /// The client tries to open the connection.
    Syn,
    /// It repeats its SYN, because that was not answered.
    SynRetransmitted,
    /// The server accepts the connection.
    Accepted,
    /// The server refuses the connection.
    Refused,
    /// One side closes the connection first.
    Closed,
    /// The client sends data again and again, and the server does not acknowledge it.
    DataRetransmitted,
}

/// A capture of several interfaces may have each packet more than once. TCP waits longer before it repeats a SYN.
const COPY: TimeDelta = TimeDelta::from_millis(100);

/// All TCP connections of a capture, also those of other programs. Each needs three bytes.
#[derive(Debug, Default)]
pub(crate) struct TcpStreams {
    /// The known bits of each, whether its client has begun with TLS, and whether each of its frames matters.
    known: NumberedList<(u8, bool, bool)>,
    /// The stream and the time of the last SYN.
    last_syn: Option<(u32, Timestamp)>,
}

impl TcpStreams {
    /// Whether a frame may be relevant: it has changed the bits of its connection, or it repeats an unanswered SYN.
    pub(crate) fn is_relevant(&self, stream: u32, bits: u8) -> bool {
        bits == seen::SYN
            || self
                .known
                .get(stream)
                .is_none_or(|(known, _, is_watched)| *known != bits || *is_watched)
    }

    /// Whether the client has begun a connection with TLS.
    pub(crate) fn is_tls(&self, stream: u32) -> bool {
        self.known.get(stream).is_some_and(|(_, is_tls, _)| *is_tls)
    }

    /// Says whether each frame of a connection is relevant for now.
    pub(crate) fn watch(&mut self, stream: u32, is_watched: bool) {
        self.known
            .get_mut(stream)
            .into_iter()
            .for_each(|known| known.2 = is_watched);
    }

    /// Forgets the streams of which no frame will come any more.
    pub(crate) fn retain(&mut self, goes_on: impl Fn(u32) -> bool) {
        self.known.retain(|stream, _| goes_on(stream));
    }

    /// Processes a frame in the first pass, and returns what has changed.
    pub(crate) fn on_frame(&mut self, frame: &TcpFrame) -> Option<TcpEvent> {
        (self.known.next_number()..=frame.stream).for_each(|_| _ = self.known.push((0, false, false)));
        let (known, is_tls, _) = self.known.get_mut(frame.stream)?;
        let before = std::mem::replace(known, frame.completeness);
        let new = frame.completeness & !before;
        let by_client = frame.client == Some(frame.sender);
        *is_tls |= frame.is_tls && by_client && new & seen::DATA != 0;
        if frame.completeness == seen::SYN {
            let time = frame.frame_ref.time;
            let last = self.last_syn.replace((frame.stream, time));
            let is_copy = last.is_some_and(|(of, last)| of == frame.stream && time - last < COPY);
            by_client.then_some(if before == seen::SYN && !is_copy {
                TcpEvent::SynRetransmitted
            } else {
                TcpEvent::Syn
            })
        } else if new & seen::SYN_ACK != 0 && frame.has(seen::SYN) {
            Some(TcpEvent::Accepted)
        } else if new & seen::RST != 0 && frame.has(seen::SYN) && !frame.has(seen::SYN_ACK | seen::DATA) {
            (!by_client).then_some(TcpEvent::Refused)
        } else if new == 0 && by_client && frame.lost_segment_size[frame.sender as usize] > 0 {
            Some(TcpEvent::DataRetransmitted)
        } else {
            (new & (seen::FIN | seen::RST) != 0 && before & (seen::FIN | seen::RST) == 0).then_some(TcpEvent::Closed)
        }
    }
}

/// The size of a large segment. Every network should carry 1280 bytes (RFC 8200), with the headers of IP and TCP.
pub(crate) const LARGE_SEGMENT: u32 = 1200;
/// After this time without any message, a connection was idle. Load balancers and firewalls wait longer.
pub(crate) const IDLE_THRESHOLD: TimeDelta = TimeDelta::from_secs(2);
/// If a segment does not arrive within this time, it is lost.
pub(crate) const LOSS_TIMEOUT: TimeDelta = TimeDelta::from_secs(1);
