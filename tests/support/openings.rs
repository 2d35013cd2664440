//! Lets the connections of a capture begin with a reset, after which the client repeats its SYN.

use std::collections::HashSet;
use std::net::SocketAddrV4;
use std::path::Path;

use etherparse::{PacketBuilder, SlicedPacket, TransportSlice};

use super::accidents::addresses;
use super::corpus::name;
use super::frames::{ETHERNET_HEADER_LEN, Frame};

/// What happens between the first SYN of a connection and the one that the server accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opening {
    /// The server acknowledges an earlier connection with the same ports, which the client then resets.
    StaleAck,
    /// Like `StaleAck`, but the server retransmits the end of a response.
    StaleData,
    /// The server refuses the connection.
    Refused,
}

/// The captures in which a connection is lost after an idle time. With a refusal right after that, a restart of the broker
/// explains the loss, so that the verdict rightly changes.
const IDLE_LOSSES: [&str; 3] = [
    "clients-idle-connections.pcap",
    "clients-idle-without-reset.pcap",
    "idle-reset-sarama.pcap.zst",
];

impl Opening {
    /// The openings that must not change the report of a capture.
    pub fn harmless_for(capture: &Path) -> Vec<Opening> {
        let mut openings = vec![Opening::StaleAck, Opening::StaleData];
        if !IDLE_LOSSES.contains(&name(capture)) {
            openings.push(Opening::Refused);
        }
        openings
    }
}

/// The frames, with this opening before each SYN in IPv4 that is accepted at once.
pub fn with_opening(frames: &[Frame], opening: Opening) -> Vec<Frame> {
    let mut accepted = HashSet::new();
    for frame in frames {
        if let (Some([server, client]), Some((_, Some(ack)))) = (addresses(frame), syn_numbers(frame)) {
            accepted.insert(([client, server], ack.wrapping_sub(1)));
        }
    }

    let mut changed = Vec::new();
    for frame in frames {
        if let (Some(ends), Some((seq, None))) = (addresses(frame), syn_numbers(frame))
            && accepted.remove(&(ends, seq))
        {
            changed.extend(failed_attempt(frame, seq, opening));
        }
        changed.push(frame.clone());
    }
    changed
}

/// The sequence number and the acknowledgment number of a SYN or SYN-ACK. Returns `None` for other frames.
fn syn_numbers((_, bytes): &Frame) -> Option<(u32, Option<u32>)> {
    let TransportSlice::Tcp(tcp) = SlicedPacket::from_ethernet(bytes).ok()?.transport? else {
        return None;
    };
    let ack = tcp.ack().then(|| tcp.acknowledgment_number());
    tcp.syn().then(|| (tcp.sequence_number(), ack))
}

/// The frames before `syn`, whose sequence number is `seq`. They have its time, so that no other frame has to move.
fn failed_attempt(syn: &Frame, seq: u32, opening: Opening) -> Vec<Frame> {
    const OLD_SERVER_SEQ: u32 = 0x5151_5151;

    let [client, server] = addresses(syn).expect("it is TCP in IPv4");
    let segment = |[from, to]: [SocketAddrV4; 2], seq| {
        PacketBuilder::ethernet2([2; 6], [2; 6])
            .ipv4(from.ip().octets(), to.ip().octets(), 64)
            .tcp(from.port(), to.port(), seq, 1000)
    };
    let old_client_seq = seq.wrapping_sub(20_000_000);
    let stale_ack = segment([server, client], OLD_SERVER_SEQ).ack(old_client_seq);
    let reset = segment([client, server], old_client_seq).rst();
    let replies: Vec<(_, &[u8])> = match opening {
        Opening::StaleAck => vec![(stale_ack, b""), (reset, b"")],
        Opening::StaleData => vec![(stale_ack, b"\0\0\0\x06\0\0\0\x07\0\0"), (reset, b"")],
        Opening::Refused => vec![(segment([server, client], 0).ack(seq.wrapping_add(1)).rst(), b"")],
    };

    let (time, syn_bytes) = syn;
    let mut attempt = vec![(*time, with_other_ip_id(syn_bytes))];
    for (builder, payload) in replies {
        let mut bytes = Vec::new();
        builder.write(&mut bytes, payload).expect("a vector takes all bytes");
        attempt.push((*time, bytes));
    }
    attempt
}

/// A copy of an IPv4 frame that does not look like the same packet, captured twice.
fn with_other_ip_id(frame: &[u8]) -> Vec<u8> {
    const ID_AT: usize = ETHERNET_HEADER_LEN + 4;

    let mut copy = frame.to_vec();
    copy[ID_AT] ^= 0x80;
    copy
}
