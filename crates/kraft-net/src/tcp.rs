//! TCP's vocabulary: the header of a segment, the state of a connection after a frame, and the events that rules see.
//!
//! Both hosts (Wireshark and the offline reader) pass each [`TcpHeader`] as it was captured. Everything else is derived
//! from the headers, in [`tcp_tracker`](super::tcp_tracker).

use std::net::{IpAddr, SocketAddr};

use etherparse::TcpSlice;
use kraft_protocol::util::{FrameRef, TimeDelta};

use super::gaps::StreamGaps;
use super::icmp_error::IcmpError;
use super::other_protocols::{ForeignProtocol, detect_foreign_protocol};
use super::proxy;
use super::sequence::SeqRange;
use super::side::{BySide, Side};

/// The payload size in bytes from which a segment counts as large. Every network should carry packets of 1280 bytes
/// (RFC 8200), including the IP and TCP headers.
pub const LARGE_SEGMENT: u32 = 1200;

/// A connection counts as idle after this time without a message. Load balancers and firewalls wait longer.
pub const IDLE_THRESHOLD: TimeDelta = TimeDelta::from_secs(2);

/// A segment that does not arrive within this time counts as lost.
pub const LOSS_TIMEOUT: TimeDelta = TimeDelta::from_secs(1);

/// The bits that record what has been seen on a connection. They have the values of Wireshark's `tcp.completeness`.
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

/// The window scale option of a side (RFC 7323).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WindowScale {
    /// The handshake was not captured.
    #[default]
    Unknown,
    /// One of the sides has not offered scaling, so no window is larger than 64 KiB.
    Off,
    /// The window in the header is shifted left by this many bits.
    Shift(u8),
}

/// The fields of the IP header that matter for TCP.
#[derive(Clone, Copy, Debug)]
pub struct IpHeader {
    /// The sender's address.
    pub source: IpAddr,
    /// The receiver's address.
    pub destination: IpAddr,
    /// The identification of an IPv4 packet; 0 for IPv6.
    pub id: u16,
}

/// The header of a TCP segment (RFC 9293, section 3.1), with its addresses.
#[derive(Clone, Copy, Debug)]
pub struct TcpHeader {
    /// The sender's address.
    pub source: SocketAddr,
    /// The receiver's address.
    pub destination: SocketAddr,
    /// The identification of the IPv4 packet; 0 for IPv6.
    pub(crate) ip_id: u16,
    /// The sequence number.
    pub seq: u32,
    /// The acknowledgment number. `None` if the ACK flag is not set.
    pub ack: Option<u32>,
    /// The SYN flag.
    pub is_syn: bool,
    /// The FIN flag.
    pub is_fin: bool,
    /// The RST flag.
    pub is_rst: bool,
    /// The unscaled receive window.
    pub(crate) window: u16,
    /// The window scale option. Only meaningful in a SYN.
    pub(crate) scale: WindowScale,
    /// The sender's clock in the timestamps option (`TSval`, RFC 7323), if the segment has that option.
    pub(crate) tsval: Option<u32>,
    /// The length of the payload on the wire, in bytes.
    pub length: u32,
    /// Whether the payload starts like a TLS record.
    pub is_tls: bool,
    /// The length in bytes of the PROXY protocol header at the start of the payload, or 0.
    pub proxy_header: u32,
    /// The client that this PROXY header names.
    pub(crate) proxied_client: Option<proxy::ProxiedClient>,
    /// Whether the first four bytes of the payload are the length of its rest, as if it were one Kafka message.
    pub(crate) is_size_prefixed: bool,
    /// `None` unless the frame is an ICMP error, which only quotes this SYN.
    pub(crate) icmp_error: Option<IcmpError>,
}

impl TcpHeader {
    /// Reads the header of a segment whose payload has `length` bytes on the wire.
    pub fn new(ip: IpHeader, tcp: &TcpSlice, length: u32) -> TcpHeader {
        let (scale, tsval) = read_options(tcp.options());
        let ack = tcp.acknowledgment_number();
        let proxy_header = proxy::header_length(tcp.payload());
        TcpHeader {
            source: SocketAddr::new(ip.source, tcp.source_port()),
            destination: SocketAddr::new(ip.destination, tcp.destination_port()),
            ip_id: ip.id,
            seq: tcp.sequence_number(),
            ack: if tcp.ack() { Some(ack) } else { None },
            is_syn: tcp.syn(),
            is_fin: tcp.fin(),
            is_rst: tcp.rst(),
            window: tcp.window_size(),
            scale,
            tsval,
            length,
            is_tls: detect_foreign_protocol(tcp.payload()) == Some(ForeignProtocol::Tls),
            proxy_header,
            proxied_client: match proxy_header {
                0 => None,
                length => proxy::ProxiedClient::read(&tcp.payload()[..length as usize]),
            },
            is_size_prefixed: length > 4 && tcp.payload().starts_with(&(length - 4).to_be_bytes()),
            icmp_error: None,
        }
    }

    /// Whether this is data or an ACK with the expected sequence number, and neither opens nor closes its connection.
    pub fn continues_at(&self, next_seq: Option<u32>) -> bool {
        next_seq == Some(self.seq) && !self.is_syn && !self.is_fin && !self.is_rst
    }

    /// The sequence number of the first byte of the payload. A SYN takes up the number before it.
    pub const fn payload_seq(&self) -> u32 {
        if self.is_syn {
            self.seq.wrapping_add(1)
        } else {
            self.seq
        }
    }

    /// The sequence numbers of the payload, where a FIN counts as one more byte.
    pub const fn payload_range(&self) -> SeqRange {
        let start = self.payload_seq();
        let fin_length = if self.is_fin { 1 } else { 0 };
        SeqRange {
            start,
            end: start.wrapping_add(self.length).wrapping_add(fin_length),
        }
    }
}

/// Reads the window scale and the sender's clock. Other options are skipped by their length (RFC 9293, section 3.1).
fn read_options(mut options: &[u8]) -> (WindowScale, Option<u32>) {
    const END: u8 = 0;
    const NOP: u8 = 1;
    const WINDOW_SCALE: u8 = 3;
    const TIMESTAMPS: u8 = 8;

    // Nearly all segments have two NOPs and the timestamps (RFC 7323, appendix A).
    if let [NOP, NOP, TIMESTAMPS, 10, a, b, c, d, _, _, _, _] = *options {
        return (WindowScale::Off, Some(u32::from_be_bytes([a, b, c, d])));
    }
    let mut scale = WindowScale::Off;
    let mut tsval = None;
    loop {
        let length = match *options {
            [NOP, ..] => 1,
            [kind, length @ 2..=u8::MAX, ..] if kind != END => length,
            _ => break,
        };
        let Some((option, rest)) = options.split_at_checked(length.into()) else {
            break;
        };
        match *option {
            [WINDOW_SCALE, _, shift] => scale = WindowScale::Shift(shift),
            [TIMESTAMPS, _, a, b, c, d, _, _, _, _] => tsval = Some(u32::from_be_bytes([a, b, c, d])),
            _ => {}
        }
        options = rest;
    }
    (scale, tsval)
}

/// The TCP state of a connection after a frame. Arrays are indexed by [`Side`].
#[derive(Clone, Copy, Debug)]
pub struct TcpFrame {
    /// The change that the frame has caused, if any.
    pub event: Option<TcpEvent>,
    /// The bits of [`seen`], up to and including this frame.
    pub completeness: u8,
    /// The number of SYNs before any response, up to 255.
    pub syns: u8,
    /// The number and time of the frame.
    pub frame_ref: FrameRef,
    /// The sender of the frame.
    pub sender: Side,
    /// The side that opened the connection. `None` if the handshake was not captured.
    pub client: Option<Side>,
    /// The address of each side.
    pub addresses: BySide<SocketAddr>,
    /// The server's address behind a NAT, if the connection was also captured there.
    pub translated_server: Option<SocketAddr>,
    /// The local proxy that really is at the server's end, if the connection is redirected.
    pub sidecar: Option<SocketAddr>,
    /// Whether the client's first data was TLS.
    pub is_tls: bool,
    /// Whether the client's first data was a PROXY protocol header.
    pub has_proxy_header: bool,
    /// The number of bytes that each side has sent. `None` if no segment of that side was captured.
    pub sent: BySide<Option<u32>>,
    /// The number of each side's bytes that its peer has not acknowledged. `None` unless both sides were captured.
    pub unacknowledged: BySide<Option<u32>>,
    /// The size in bytes of the segment that each side keeps retransmitting without an acknowledgment, or 0.
    pub lost_segment_size: BySide<u32>,
    /// Whether the frame shows that earlier segments are missing from the capture, at least so far.
    pub follows_gap: bool,
    /// The parts of the connection that the capture lacks.
    pub gaps: StreamGaps,
}

impl TcpFrame {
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
    /// The client repeats its SYN although the server has accepted it, so the SYN-ACK is of no use to the client.
    SynAfterAccept,
    /// The server accepts the connection.
    Accepted,
    /// The server refuses the connection.
    Refused,
    /// An ICMP error says that the SYN was not delivered.
    Unreachable(IcmpError),
    /// The first FIN or RST of the connection.
    Closed,
    /// The client keeps retransmitting data that the server does not acknowledge. If the TCP handshake was not
    /// captured, the tracker reports this for both sides.
    DataRetransmitted,
}

impl TcpEvent {
    /// The step in opening or closing a connection with which its bits of [`seen`] go from `before` to `after`, if
    /// there is one.
    pub fn of_flags(before: u8, after: u8, is_from_client: bool) -> Option<TcpEvent> {
        const CLOSE: u8 = seen::FIN | seen::RST;

        if after == seen::SYN && is_from_client {
            let is_first = before == 0;
            return Some(if is_first {
                TcpEvent::Syn
            } else {
                TcpEvent::SynRetransmitted
            });
        }
        let new_bits = after & !before;
        let has_syn = after & seen::SYN != 0;
        if new_bits & seen::SYN_ACK != 0 && has_syn {
            return Some(TcpEvent::Accepted);
        }
        let is_connecting = has_syn && after & (seen::SYN_ACK | seen::DATA) == 0;
        if new_bits & seen::RST != 0 && is_connecting {
            return if is_from_client { None } else { Some(TcpEvent::Refused) };
        }
        if new_bits & CLOSE != 0 && before & CLOSE == 0 {
            return Some(TcpEvent::Closed);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCALE_AND_CLOCK: [u8; 13] = [3, 3, 7, 8, 10, 0, 0, 0, 5, 0, 0, 0, 0];

    #[test]
    fn an_unknown_option_does_not_hide_later_ones() {
        // The address of the client (TOA), a Fast Open request, and a window scale of the wrong length.
        for other in [&[254, 8, 0, 1, 3, 3, 9, 0][..], &[1, 34, 2], &[3, 4, 9, 9]] {
            let options = [other, &SCALE_AND_CLOCK].concat();
            assert_eq!(read_options(&options), (WindowScale::Shift(7), Some(5)), "{other:?}");
        }
    }

    #[test]
    fn options_end_at_the_end_option_or_at_an_impossible_length() {
        for end in [[0, 2], [254, 0], [254, 1], [254, 40]] {
            let options = [&end[..], &SCALE_AND_CLOCK].concat();
            assert_eq!(read_options(&options), (WindowScale::Off, None), "{end:?}");
        }
    }
}
