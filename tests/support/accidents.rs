//! Changes the frames of a capture as the ways of capturing do: duplicates, NAT, and the order of two interfaces.
//!
//! All functions expect Ethernet, and leave frames alone that are not TCP in IPv4.

use std::net::SocketAddrV4;
use std::time::Duration;

use etherparse::{NetSlice, SlicedPacket, TransportSlice};
use kraft_report::Report;
use serde_json::{Value, json};

use super::capture_writer::End;
use super::frames::{ETHERNET_HEADER_LEN, Frame, replace_frames};

/// The time that a host takes to forward a packet.
const FORWARDING: Duration = Duration::from_micros(5);

/// The source and the destination of a TCP segment in IPv4. Returns `None` for other frames.
pub fn addresses((_, bytes): &Frame) -> Option<[SocketAddrV4; 2]> {
    let packet = SlicedPacket::from_ethernet(bytes).ok()?;
    let (NetSlice::Ipv4(ip), TransportSlice::Tcp(tcp)) = (packet.net?, packet.transport?) else {
        return None;
    };
    Some([
        SocketAddrV4::new(ip.header().source_addr(), tcp.source_port()),
        SocketAddrV4::new(ip.header().destination_addr(), tcp.destination_port()),
    ])
}

/// The end that has sent a frame, given that the server has the lower port.
pub fn sender(frame: &Frame) -> Option<End> {
    let [source, destination] = addresses(frame)?;
    Some(if source.port() > destination.port() {
        End::Client
    } else {
        End::Server
    })
}

/// The frames at later times.
pub fn later(frames: &[Frame], delay: Duration) -> Vec<Frame> {
    frames
        .iter()
        .map(|(time, bytes)| (*time + delay, bytes.clone()))
        .collect()
}

/// Each frame twice, as on a veth and on its bridge.
pub fn twice(frames: &[Frame]) -> Vec<Frame> {
    let both = |(time, bytes): &Frame| [(*time, bytes.clone()), (*time + FORWARDING, bytes.clone())];
    frames.iter().flat_map(both).collect()
}

/// The frame with another address for one `end` of its connection.
pub fn translated(frame: &Frame, end: End) -> Frame {
    const SOURCE_AT: usize = ETHERNET_HEADER_LEN + 12;
    const DESTINATION_AT: usize = ETHERNET_HEADER_LEN + 16;

    let (time, mut bytes) = frame.clone();
    if let Some(sender) = sender(frame) {
        let address_at = if sender == end { SOURCE_AT } else { DESTINATION_AT };
        bytes[address_at] = 100;
    }
    (time, bytes)
}

/// Each frame on both sides of a NAT that changes the address of this `end`. The frames are those of the client's side.
pub fn through_nat(frames: &[Frame], end: End) -> Vec<Frame> {
    let mut both_sides = Vec::new();
    for frame in frames {
        let (time, bytes) = translated(frame, end);
        match sender(frame) {
            Some(End::Client) => both_sides.extend([frame.clone(), (time + FORWARDING, bytes)]),
            Some(End::Server) => both_sides.extend([(time - FORWARDING, bytes), frame.clone()]),
            None => both_sides.push(frame.clone()),
        }
    }
    both_sides
}

/// The frame as part of another connection, on which both ends have the address 127.0.0.1.
pub fn on_localhost(frame: &Frame) -> Frame {
    let (time, mut bytes) = frame.clone();
    if addresses(frame).is_some() {
        let packet = &mut bytes[ETHERNET_HEADER_LEN..];
        packet[12..20].copy_from_slice(&[127, 0, 0, 1, 127, 0, 0, 1]);
        // The sequence number and the acknowledgment number.
        packet[24] ^= 0x80;
        packet[28] ^= 0x80;
    }
    (time, bytes)
}

/// Each frame on both legs of a proxy on localhost. The proxy connects from 172.17.0.1 to 172.17.0.2.
pub fn through_local_proxy(frames: &[Frame]) -> Vec<Frame> {
    let on_bridge = |frame: &Frame, source: u8, destination: u8| {
        let (time, mut bytes) = frame.clone();
        bytes[ETHERNET_HEADER_LEN..][12..20].copy_from_slice(&[172, 17, 0, source, 172, 17, 0, destination]);
        (time, bytes)
    };
    let both_legs = |frame: &Frame| match sender(frame) {
        Some(End::Client) => vec![on_localhost(frame), on_bridge(frame, 1, 2)],
        Some(End::Server) => vec![on_bridge(frame, 2, 1), on_localhost(frame)],
        None => vec![frame.clone()],
    };
    frames.iter().flat_map(both_legs).collect()
}

/// The frames in the order in which dumpcap writes them if each direction has an interface of its own: in batches of
/// 250 ms, of which those of `first` come first.
pub fn on_two_interfaces(frames: &[Frame], first: End) -> Vec<Frame> {
    let mut batches = frames.to_vec();
    batches.sort_by_key(|frame| (frame.0.as_millis() / 250, sender(frame) != Some(first)));
    batches
}

/// The parts of a report that must not depend on how often a packet was captured, or on the order of the frames.
pub fn substance(report: &Report) -> Value {
    let mut problems: Vec<&str> = report.problems.iter().map(|entry| entry.rule.as_str()).collect();
    problems.sort_unstable();
    let reasons: Vec<_> = report.not_read.iter().map(|entry| entry.reason).collect();
    json!({
        "verdict": report.verdict,
        "problems": problems,
        "not_read": reasons,
        "messages": report.capture.messages,
        "records": [report.capture.records_produced, report.capture.records_consumed],
        "clients": [report.capture.clients, report.tables["clients"].len()],
        "latency": latency_shares(report),
    })
}

/// For each row of the latency breakdown: its client, its role, and the percentage of each phase.
pub fn latency_shares(report: &Report) -> Vec<(String, Vec<i64>)> {
    let mut rows = Vec::new();
    for row in &report.tables["latency"] {
        let row = json!(row);
        let cells = row.as_object().expect("a row should be an object");
        let shares = cells.iter().filter(|(name, _)| name.ends_with("_percent"));
        let name = format!("{} at {} as {}", row["client"], row["client_address"], row["role"]);
        rows.push((name, shares.filter_map(|(_, share)| share.as_i64()).collect()));
    }
    rows.sort();
    rows
}

/// The frames, with the first `length` bytes of each TCP payload in a segment of their own, if it may begin with a size
/// prefix. IPv6 is left alone.
pub fn with_first_bytes_apart(frames: &[Frame], length: usize) -> Vec<Frame> {
    replace_frames(frames, |frame, _| {
        let Ok(SlicedPacket {
            net: Some(NetSlice::Ipv4(ip)),
            transport: Some(TransportSlice::Tcp(tcp)),
            ..
        }) = SlicedPacket::from_ethernet(frame)
        else {
            return vec![frame.to_vec()];
        };
        if tcp.payload().len() <= length || tcp.payload()[0] != 0 {
            return vec![frame.to_vec()];
        }
        let (start, rest) = tcp.payload().split_at(length);
        let mut first = tcp.to_header();
        first.fin = false;
        let mut second = tcp.to_header();
        second.sequence_number = second.sequence_number.wrapping_add(length as u32);

        let segments = [(first, start), (second, rest)].map(|(tcp, payload)| {
            let mut ip = ip.header().to_header();
            ip.set_payload_len(tcp.header_len() + payload.len())
                .expect("it is shorter than before");
            [&frame[..ETHERNET_HEADER_LEN], &ip.to_bytes(), &tcp.to_bytes(), payload].concat()
        });
        segments.into()
    })
}
