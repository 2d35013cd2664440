//! Finds the TCP segment or the DNS message in a packet, also inside tunnels and fragments, and counts the packets that
//! cannot be read although they may be Kafka's.

use std::net::{IpAddr, SocketAddr};

use etherparse::{IpNumber, TcpSlice};
use kraft_net::exported::ExportedPdu;
use kraft_net::ports::{Ports, resembles_default_port};
use kraft_net::{IpHeader, MAX_SIZE, QuotedSegment, SenderRole, TcpHeader, is_kafka_connection, may_start_request};
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::row;
use pcap_file::DataLink;

use super::fragments::{Datagram, FragmentTable};
use super::layers::{Innermost, IpFragment, IpPayload, Layer};
use crate::file::packet::Packet;

/// A TCP payload of this many bytes or more is implausible, even with segmentation offload.
const PAYLOAD_LIMIT: usize = 1 << 24;
/// How often a packet may have been fragmented: once by its sender, and once by each tunnel.
const MAX_FRAGMENTATIONS: usize = 4;
/// The maximum length in bytes of all headers before the packet inside an unknown tunnel.
pub(super) const MAX_TUNNEL_OVERHEAD: usize = 192;
/// The padding of a short Ethernet frame, and its checksum, in bytes.
pub(super) const MAX_TRAILER_LENGTH: usize = 10;

/// The protocol of the innermost payload of a packet.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Transport {
    /// A TCP segment with this header.
    Tcp(TcpHeader),
    /// A UDP datagram to or from a DNS server, with its sender and its receiver.
    Dns([IpAddr; 2]),
    /// An ICMP error about this segment.
    Icmp(QuotedSegment),
    /// A payload of TCP or TLS that Wireshark has exported.
    Exported(ExportedHeader),
    /// A row of a file of records.
    Row,
    /// Any other protocol, a fragment that completes no datagram, or a packet that cannot be read.
    Other,
}

/// What the tags of an exported PDU say about its payload.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExportedHeader {
    /// The sender and the receiver.
    pub(crate) endpoints: [SocketAddr; 2],
    /// `None` if the payload was decrypted.
    pub(crate) sequence: Option<u32>,
    /// The length on the wire, in bytes.
    pub(crate) length: u32,
    /// Whether Wireshark has read it as Kafka.
    pub(crate) is_kafka: bool,
}

/// The innermost payload of a packet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PacketPayload<'a> {
    pub(crate) transport: Transport,
    /// The captured bytes after the TCP or UDP header.
    pub(crate) captured: &'a [u8],
}

impl PacketPayload<'_> {
    const OTHER: PacketPayload<'static> = PacketPayload {
        transport: Transport::Other,
        captured: &[],
    };
}

/// Counts of the packets that could not be read, and may have been Kafka's.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SkippedPackets {
    /// The number of frames with an unknown link type, and the link type of the first one.
    pub(crate) unknown_links: Option<(u64, DataLink)>,
    /// The number of packets in an unknown tunnel, and the frame of the first one.
    pub(crate) unknown_tunnels: Option<(u64, u32)>,
    /// The number of packets that are truncated before the end of their TCP header.
    pub(crate) cut_headers: u64,
    /// The number of IP datagrams that could not be reassembled.
    pub(crate) incomplete_datagrams: u64,
}

/// Parses the link, network and transport layers of the packets of a capture.
#[derive(Debug, Default)]
pub(crate) struct PacketParser {
    pub(crate) fragments: FragmentTable,
    /// The datagram that was reassembled last.
    reassembled: Option<Datagram>,
    /// Whether a reassembled UDP datagram has contained TCP.
    has_fragmented_udp_tunnel: bool,
    /// The packets that could not be read so far.
    pub(crate) skipped: SkippedPackets,
}

impl PacketParser {
    /// Parses the packet of a frame. `ports` only decide whether a packet that cannot be read is counted.
    pub(crate) fn parse<'a>(&'a mut self, packet: &Packet<'a>, frame: u32, ports: &Ports) -> PacketPayload<'a> {
        let mut bytes = packet.captured;
        let mut truncated_bytes = (packet.length as usize).saturating_sub(bytes.len());
        let mut layer = Layer::Link(packet.link, bytes);
        if packet.link == DataLink::WIRESHARK_UPPER_PDU
            && let Some(pdu) = ExportedPdu::parse(bytes)
        {
            if let Some(payload) = exported_payload(&pdu, truncated_bytes) {
                return payload;
            }
            layer = exported_packet(&pdu).unwrap_or(layer);
        }
        let mut innermost = layer.innermost(truncated_bytes);
        if let Innermost::Fragment(fragment) = innermost {
            let datagram = self.reassemble(&fragment, frame);
            self.count_incomplete_datagrams(ports);
            let Some(datagram) = datagram else {
                return PacketPayload::OTHER;
            };
            let datagram = self.reassembled.insert(datagram);
            bytes = datagram.payload().captured;
            truncated_bytes = datagram.truncated_bytes();
            innermost = innermost_of(datagram);
        }

        let skipped = &mut self.skipped;
        match innermost {
            Innermost::Tcp(payload) => match tcp_segment(payload) {
                Some((header, captured)) => {
                    let transport = Transport::Tcp(header);
                    return PacketPayload { transport, captured };
                }
                None if payload.captured.len() < payload.length && may_be_kafka(payload, ports) => {
                    skipped.cut_headers += 1;
                }
                None => {}
            },
            Innermost::Dns(payload) => {
                return PacketPayload {
                    transport: Transport::Dns([payload.source, payload.destination]),
                    captured: payload.captured,
                };
            }
            Innermost::Icmp(message) => {
                let quoted = QuotedSegment::parse(message.captured, message.source.is_ipv6());
                let transport = quoted.map_or(Transport::Other, Transport::Icmp);
                return PacketPayload {
                    transport,
                    captured: &[],
                };
            }
            Innermost::EndOfBytes if truncated_bytes > 0 => skipped.cut_headers += 1,
            Innermost::UnknownLinkType(link) => skipped.unknown_links.get_or_insert((0, link)).0 += 1,
            Innermost::UnknownProtocol if contains_kafka_packet(bytes, truncated_bytes, ports) => {
                skipped.unknown_tunnels.get_or_insert((0, frame)).0 += 1;
            }
            Innermost::EndOfBytes | Innermost::UnknownProtocol | Innermost::Fragment(_) => {}
        }
        PacketPayload::OTHER
    }

    /// Counts the datagrams that are still incomplete. Call this after the last frame.
    pub(crate) fn finish(&mut self, last_frame: u32, ports: &Ports) {
        self.fragments.finish(last_frame);
        self.count_incomplete_datagrams(ports);
    }

    /// Returns the datagram that a fragment completes. If the datagram is a tunnel packet that carries another
    /// fragment, reassembly continues with the inner fragment.
    fn reassemble(&mut self, fragment: &IpFragment, frame: u32) -> Option<Datagram> {
        let mut datagram = self.fragments.add(fragment, frame)?;
        for _ in 0..MAX_FRAGMENTATIONS {
            let innermost = innermost_of(&datagram);
            let is_udp = datagram.payload().protocol == IpNumber::UDP;
            self.has_fragmented_udp_tunnel |= is_udp && matches!(innermost, Innermost::Tcp(_));
            let Innermost::Fragment(inner) = innermost else {
                return Some(datagram);
            };
            datagram = self.fragments.add(&inner, frame)?;
        }
        self.fragments.incomplete.push(datagram);
        None
    }

    fn count_incomplete_datagrams(&mut self, ports: &Ports) {
        for datagram in std::mem::take(&mut self.fragments.incomplete) {
            if self.may_have_been_kafka(&datagram, ports) {
                self.skipped.incomplete_datagrams += 1;
            }
        }
    }

    /// Whether an incomplete datagram may have carried Kafka traffic, judging by its first bytes, or by its IP protocol
    /// if the first fragment is missing.
    fn may_have_been_kafka(&self, datagram: &Datagram, ports: &Ports) -> bool {
        let payload = datagram.payload();
        if payload.captured.is_empty() && payload.protocol == IpNumber::UDP {
            return self.has_fragmented_udp_tunnel;
        }
        match innermost_of(datagram) {
            Innermost::Tcp(segment) => may_be_kafka(segment, ports),
            Innermost::Fragment(inner) => inner.payload.protocol == IpNumber::TCP,
            Innermost::EndOfBytes => true,
            Innermost::Dns(_) | Innermost::Icmp(_) | Innermost::UnknownLinkType(_) | Innermost::UnknownProtocol => {
                false
            }
        }
    }
}

/// Returns `None` unless the PDU is a row, or was exported above the transport layer.
fn exported_payload<'a>(pdu: &ExportedPdu<'a>, truncated_bytes: usize) -> Option<PacketPayload<'a>> {
    let (dissector, captured) = (pdu.dissector(), pdu.payload);
    let transport = if dissector == row::DISSECTOR.as_bytes() {
        Transport::Row
    } else if pdu.is_of_other_transport() {
        Transport::Other
    } else {
        let length = u32::try_from(captured.len() + truncated_bytes).ok();
        Transport::Exported(ExportedHeader {
            endpoints: pdu.endpoints()?,
            sequence: pdu.sequence(),
            length: length.filter(|length| *length <= MAX_SIZE)?,
            is_kafka: matches!(dissector, b"kraft" | b"kraft_tls" | b"kafka"),
        })
    };
    Some(PacketPayload { transport, captured })
}

/// Returns `None` unless the PDU is a whole packet of IP or Ethernet.
fn exported_packet<'a>(pdu: &ExportedPdu<'a>) -> Option<Layer<'a>> {
    match pdu.dissector() {
        b"ip" | b"ipv6" => Some(Layer::Link(DataLink::RAW, pdu.payload)),
        b"eth_withoutfcs" | b"eth_withfcs" | b"eth_maybefcs" => Some(Layer::Link(DataLink::ETHERNET, pdu.payload)),
        _ => None,
    }
}

fn innermost_of(datagram: &Datagram) -> Innermost<'_> {
    Layer::IpPayload(datagram.payload()).innermost(datagram.truncated_bytes())
}

/// The header and the captured payload of a segment. Returns `None` if the header is truncated or invalid.
fn tcp_segment(payload: IpPayload<'_>) -> Option<(TcpHeader, &[u8])> {
    let tcp = TcpSlice::from_slice(payload.captured).ok()?;
    let length = payload.length - tcp.header_len();
    if length >= PAYLOAD_LIMIT {
        return None;
    }
    let ip = IpHeader {
        source: payload.source,
        destination: payload.destination,
        id: payload.id,
    };
    Some((TcpHeader::new(ip, &tcp, length as u32), tcp.payload()))
}

/// Whether a TCP segment may be Kafka's: it has one of Kafka's ports, begins with a request, or is too short to tell.
fn may_be_kafka(segment: IpPayload, ports: &Ports) -> bool {
    let [source_high, source_low, destination_high, destination_low, ..] = *segment.captured else {
        return true;
    };
    let source = u16::from_be_bytes([source_high, source_low]);
    let destination = u16::from_be_bytes([destination_high, destination_low]);
    let is_configured = |port| ports.is_server_port(port) || ports.is_tls_only_port(port);
    // The higher port is likely that of the client, which may resemble Kafka's by chance.
    if is_configured(source) || is_configured(destination) || resembles_default_port(source.min(destination)) {
        return true;
    }
    let Some((header, captured)) = tcp_segment(segment) else {
        return false;
    };
    may_start_request(captured)
        && is_kafka_connection(captured, header.length, MAX_SIZE, SenderRole::Client, &mut Tape::new())
}

/// Whether a packet of an unknown protocol ends with an IP packet that may be Kafka's, so that it is likely a tunnel.
///
/// The inner packet is not read, because the outer protocol may only carry a copy of it, as in packet sampling. The
/// checks must be strict enough that billions of encrypted packets do not pass them by chance.
fn contains_kafka_packet(bytes: &[u8], truncated_bytes: usize, ports: &Ports) -> bool {
    for start in 0..bytes.len().min(MAX_TUNNEL_OVERHEAD) {
        let inner = &bytes[start..];
        let (header_length, protocol) = match *inner {
            [0x45, _, _, _, _, _, _, _, _, protocol, ..] => (20, protocol),
            [0x60..=0x6f, _, _, _, _, _, protocol, ..] => (40, protocol),
            _ => continue,
        };
        if IpNumber(protocol) != IpNumber::TCP {
            continue;
        }
        let Innermost::Tcp(segment) = Layer::Ip(inner).innermost(truncated_bytes) else {
            continue;
        };
        let length_on_wire = (inner.len() - header_length).saturating_add(truncated_bytes);
        let trailer_length = length_on_wire.checked_sub(segment.length);
        let ends_with_packet = trailer_length.is_some_and(|length| length <= MAX_TRAILER_LENGTH);
        let has_usual_header = TcpSlice::from_slice(segment.captured).is_ok_and(|tcp| tcp.urgent_pointer() == 0);
        if ends_with_packet && has_usual_header {
            return may_be_kafka(segment, ports);
        }
    }
    false
}
