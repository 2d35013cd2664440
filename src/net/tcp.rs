//! Connection-level events that TCP reveals: failed connection attempts, retransmissions, and which side closes.
//!
//! The host (Wireshark or the offline reader) passes [`TcpValues`], which correspond to Wireshark's TCP analysis. They
//! are turned into a [`TcpFrame`], the state of the connection after a frame, and a [`TcpEvent`], the change that the
//! frame has caused.

use std::net::SocketAddr;

use super::ports::Ports;
use super::recognize::Side;
use super::route::Route;
use crate::bytes::numbered::NumberedList;
use crate::bytes::pdu::FrameRef;
use crate::bytes::time::{TimeDelta, Timestamp};

/// The payload size in bytes from which a segment counts as large. Every network should carry packets of 1280 bytes
/// (RFC 8200), including the IP and TCP headers.
pub(crate) const LARGE_SEGMENT: u32 = 1200;

/// A connection counts as idle after this time without a message. Load balancers and firewalls wait longer.
pub(crate) const IDLE_THRESHOLD: TimeDelta = TimeDelta::from_secs(2);

/// A segment that does not arrive within this time counts as lost.
pub(crate) const LOSS_TIMEOUT: TimeDelta = TimeDelta::from_secs(1);

/// A capture on several interfaces may contain each packet more than once. A second SYN within this time is such a
/// duplicate, because TCP waits longer before it retransmits a SYN.
const DUPLICATE_SYN_WINDOW: TimeDelta = TimeDelta::from_millis(100);

/// The bits of Wireshark's `tcp.completeness`, which records what has been seen on a connection.
pub mod seen {
    /// The client has sent a SYN.
    pub const SYN: u8 = 1;
    /// The server has accepted the connection.
    pub const SYN_ACK: u8 = 2;
    /// A side has sent an ACK without data.
    pub(crate) const ACK: u8 = 4;
    /// A side has sent data.
    pub const DATA: u8 = 8;
    /// A side has closed the connection.
    pub const FIN: u8 = 16;
    /// A side has reset the connection.
    pub const RST: u8 = 32;
}

/// The number of bytes by which the sequence number `to` is ahead of `from`, allowing for wraparound. The result is
/// negative if `to` is behind.
pub(crate) const fn seq_distance(to: u32, from: u32) -> i32 {
    to.wrapping_sub(from) as i32
}

/// The sequence numbers of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeqRange {
    /// The sequence number of the first byte.
    pub start: u32,
    /// The sequence number after the last byte. After a wraparound it is smaller than `start`.
    pub end: u32,
}

impl SeqRange {
    /// The number of bytes in the range.
    pub(crate) const fn length(self) -> u32 {
        self.end.wrapping_sub(self.start)
    }
}

/// The sequence numbers of one side of a connection. Each is `None` until a segment reveals it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SequenceNumbers {
    /// The sequence number of the SYN, which precedes the first byte.
    pub(crate) base: Option<u32>,
    /// The sequence number after everything that the side has sent. A FIN counts as one byte.
    pub(crate) next: Option<u32>,
    /// The last acknowledgment number that the side has sent.
    pub(crate) last_ack: Option<u32>,
    /// The result of [`lost_segment_size`] for this side.
    pub(crate) lost_segment_size: u32,
}

impl SequenceNumbers {
    fn bytes_sent(&self) -> Option<u32> {
        let first_byte = self.base?.wrapping_add(1);
        Some(seq_distance(self.next?, first_byte).max(0) as u32)
    }

    /// Whether `peer` has acknowledged more than was captured of this side.
    fn has_unseen_data_acked_by(&self, peer: &SequenceNumbers) -> bool {
        match (self.next, peer.last_ack) {
            (Some(next), Some(ack)) => seq_distance(ack, next) > 0,
            _ => false,
        }
    }

    /// The number of bytes that `peer` has not acknowledged. Returns `None` unless both sides were captured.
    fn bytes_unacknowledged_by(&self, peer: &SequenceNumbers) -> Option<u32> {
        if self.bytes_sent().is_none() || peer.bytes_sent().is_none() {
            return None;
        }
        Some(seq_distance(self.next?, peer.last_ack?).max(0) as u32)
    }
}

/// The size in bytes of the first unacknowledged segment, if it was sent at least three times, and 0 otherwise.
/// `unacknowledged` has one item for each transmission.
pub(crate) fn lost_segment_size(mut unacknowledged: impl Iterator<Item = SeqRange>) -> u32 {
    const MIN_TRANSMISSIONS: u32 = 3;

    let Some(mut first) = unacknowledged.next() else {
        return 0;
    };
    let mut transmissions = 1;
    for segment in unacknowledged {
        if segment.start == first.start {
            transmissions += 1;
        } else if seq_distance(segment.start, first.start) < 0 {
            first = segment;
            transmissions = 1;
        }
    }
    if transmissions >= MIN_TRANSMISSIONS {
        first.length()
    } else {
        0
    }
}

/// How the sequence numbers of a frame relate to earlier frames, like Wireshark's `tcp.analysis` flags.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SeqAnalysis {
    /// The frame starts after bytes of its sender that were not captured.
    pub previous_not_captured: bool,
    /// The frame acknowledges bytes that were not captured.
    pub acks_unseen: bool,
    /// The frame has bytes from before the newest ones of its sender: it is retransmitted or out of order.
    pub is_retransmission: bool,
}

impl SeqAnalysis {
    /// Whether the frame shows that earlier segments are missing from the capture, at least so far.
    pub(crate) const fn follows_gap(self) -> bool {
        self.previous_not_captured || self.acks_unseen
    }
}

/// The host's raw TCP state of a connection, up to and including one frame.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TcpValues {
    /// The addresses and the sender of the frame.
    pub(crate) route: Route,
    /// The number and time of the frame.
    pub(crate) frame_ref: FrameRef,
    /// The index of the connection (`tcp.stream`).
    pub(crate) stream: u32,
    /// The bits of [`seen`].
    pub(crate) completeness: u8,
    /// Whether the frame contains TLS.
    pub(crate) is_tls: bool,
    /// How the frame relates to earlier frames.
    pub(crate) seq_analysis: SeqAnalysis,
    /// The sequence numbers, indexed by [`Side`].
    pub(crate) sides: [SequenceNumbers; 2],
}

/// The TCP state of a connection after a frame. Arrays are indexed by [`Side`].
#[derive(Clone, Copy, Debug)]
pub struct TcpFrame {
    /// The index of the connection (`tcp.stream`).
    pub stream: u32,
    /// The bits of [`seen`], up to and including this frame.
    pub completeness: u8,
    /// The number and time of the frame.
    pub frame_ref: FrameRef,
    /// The sender of the frame.
    pub sender: Side,
    /// The side that opened the connection. `None` if the handshake was not captured.
    pub client: Option<Side>,
    /// The address of each side.
    pub addresses: [SocketAddr; 2],
    /// Whether the server's port is configured as a controller port.
    pub is_controller_port: bool,
    /// Whether the client has started TLS.
    pub is_tls: bool,
    /// The number of bytes that each side has sent, if TCP's analysis knows it.
    pub sent: [Option<u32>; 2],
    /// The number of each side's bytes that its peer has not acknowledged, if TCP's analysis knows it.
    pub unacknowledged: [Option<u32>; 2],
    /// The size in bytes of the segment that each side keeps retransmitting without an acknowledgment, or 0.
    pub lost_segment_size: [u32; 2],
    /// How the frame relates to earlier frames.
    pub seq_analysis: SeqAnalysis,
    /// The last acknowledgment number from the sender of the frame.
    pub last_ack: Option<u32>,
}

impl TcpFrame {
    /// Interprets the values of a host. Returns `None` if the network layer is not IP.
    pub(crate) fn new(values: &TcpValues, ports: &Ports) -> Option<TcpFrame> {
        let route = values.route;
        let [side_a, side_b] = values.sides;
        let sender = values.sides[route.sender as usize];
        let receiver = values.sides[route.sender.other() as usize];

        // The sequence numbers have to confirm the host's flag, so that all hosts count the same gaps.
        let mut seq_analysis = values.seq_analysis;
        seq_analysis.acks_unseen &= receiver.has_unseen_data_acked_by(&sender);

        Some(TcpFrame {
            stream: values.stream,
            completeness: values.completeness,
            frame_ref: values.frame_ref,
            sender: route.sender,
            client: route.initiator(),
            addresses: route.socket_addrs()?,
            is_controller_port: route.server_port.is_some_and(|port| ports.is_controller_port(port)),
            is_tls: values.is_tls,
            sent: [side_a.bytes_sent(), side_b.bytes_sent()],
            unacknowledged: [
                side_a.bytes_unacknowledged_by(&side_b),
                side_b.bytes_unacknowledged_by(&side_a),
            ],
            lost_segment_size: [side_a.lost_segment_size, side_b.lost_segment_size],
            seq_analysis,
            last_ack: sender.last_ack,
        })
    }

    /// Whether any of these bits of [`seen`] is set.
    pub const fn has(&self, bits: u8) -> bool {
        self.completeness & bits != 0
    }
}

/// A change in the state of a TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TcpEvent {
    /// The client tries to open the connection.
    Syn,
    /// The client retransmits its SYN, because there was no response.
    SynRetransmitted,
    /// The server accepts the connection.
    Accepted,
    /// The server refuses the connection.
    Refused,
    /// The first FIN or RST of the connection.
    Closed,
    /// The client keeps retransmitting data that the server does not acknowledge.
    DataRetransmitted,
}

/// The three bytes that are stored for every TCP connection.
#[derive(Clone, Copy, Debug, Default)]
struct TcpStreamFlags {
    /// The bits of [`seen`] after the last processed frame.
    completeness: u8,
    /// Whether the client's first data was TLS.
    is_tls: bool,
    /// Whether every frame is relevant, not only those that change `completeness`.
    is_watched: bool,
}

/// All TCP connections of a capture, including those of other protocols, by `tcp.stream`.
#[derive(Debug, Default)]
pub(crate) struct TcpStreams {
    streams: NumberedList<TcpStreamFlags>,
    /// The stream and the time of the last SYN.
    last_syn: Option<(u32, Timestamp)>,
}

impl TcpStreams {
    /// Whether a frame has to be processed: it changes the completeness of its connection, it may be a retransmitted
    /// SYN, or the connection is [watched](TcpStreams::watch).
    pub(crate) fn is_relevant(&self, stream: u32, completeness: u8) -> bool {
        if completeness == seen::SYN {
            return true;
        }
        match self.streams.get(stream) {
            Some(flags) => flags.completeness != completeness || flags.is_watched,
            None => true,
        }
    }

    /// Whether the client's first data on a connection was TLS.
    pub(crate) fn is_tls(&self, stream: u32) -> bool {
        self.streams.get(stream).is_some_and(|flags| flags.is_tls)
    }

    /// Sets whether every frame of a connection is relevant for now.
    pub(crate) fn watch(&mut self, stream: u32, is_watched: bool) {
        if let Some(flags) = self.streams.get_mut(stream) {
            flags.is_watched = is_watched;
        }
    }

    /// Evicts the streams for which `is_live` is false. No more frames of them may follow.
    pub(crate) fn retain(&mut self, is_live: impl Fn(u32) -> bool) {
        self.streams.retain(|stream, _| is_live(stream));
    }

    /// Processes a frame in the first pass. Returns the event that it causes, if any.
    pub(crate) fn on_frame(&mut self, frame: &TcpFrame) -> Option<TcpEvent> {
        const CLOSE: u8 = seen::FIN | seen::RST;

        for _ in self.streams.next_number()..=frame.stream {
            self.streams.push(TcpStreamFlags::default());
        }
        let flags = self.streams.get_mut(frame.stream)?;
        let old_bits = flags.completeness;
        let new_bits = frame.completeness & !old_bits;
        let from_client = frame.client == Some(frame.sender);
        flags.completeness = frame.completeness;
        flags.is_tls |= frame.is_tls && from_client && new_bits & seen::DATA != 0;

        if frame.completeness == seen::SYN {
            let event = self.on_syn(frame, old_bits);
            return if from_client { Some(event) } else { None };
        }
        if new_bits & seen::SYN_ACK != 0 && frame.has(seen::SYN) {
            return Some(TcpEvent::Accepted);
        }
        let is_connecting = frame.has(seen::SYN) && !frame.has(seen::SYN_ACK | seen::DATA);
        if new_bits & seen::RST != 0 && is_connecting {
            return if from_client { None } else { Some(TcpEvent::Refused) };
        }
        if new_bits == 0 && from_client && frame.lost_segment_size[frame.sender as usize] > 0 {
            return Some(TcpEvent::DataRetransmitted);
        }
        if new_bits & CLOSE != 0 && old_bits & CLOSE == 0 {
            return Some(TcpEvent::Closed);
        }
        None
    }

    /// Distinguishes a retransmitted SYN from the first one and from its duplicates in the capture.
    fn on_syn(&mut self, frame: &TcpFrame, old_bits: u8) -> TcpEvent {
        let now = frame.frame_ref.time;
        let is_duplicate = self
            .last_syn
            .is_some_and(|(stream, time)| stream == frame.stream && now - time < DUPLICATE_SYN_WINDOW);
        self.last_syn = Some((frame.stream, now));
        if old_bits == seen::SYN && !is_duplicate {
            TcpEvent::SynRetransmitted
        } else {
            TcpEvent::Syn
        }
    }
}
