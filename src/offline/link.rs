//! Finds the TCP segment or the DNS message in a packet, also inside the tunnels that clouds use to mirror traffic.

use std::net::{IpAddr, SocketAddr};

use etherparse::{EtherType, IpNumber, LaxNetSlice, LaxSlicedPacket, TcpSlice, TransportSlice, UdpSlice};
use pcap_file::DataLink;

use super::packet::Packet;

const DNS_PORT: u16 = 53;
/// The VXLAN port of RFC 7348, and that of Linux, which Flannel and Cilium use.
const VXLAN_PORTS: [u16; 2] = [4789, 8472];
/// The Geneve port (RFC 8926).
const GENEVE_PORT: u16 = 6081;
/// The length in bytes of a VXLAN header, and of a Geneve header without options.
const TUNNEL_HEADER_LENGTH: usize = 8;
/// The `EtherType` of a tunnel that carries whole Ethernet frames.
const TRANSPARENT_ETHERNET_BRIDGING: u16 = 0x6558;
/// The maximum depth of nested tunnels. A mirror behind a load balancer in an overlay network has three.
const MAX_TUNNELS: usize = 4;
/// A TCP payload of this many bytes or more is implausible, even with segmentation offload.
const PAYLOAD_LIMIT: usize = 1 << 24;

/// The innermost payload of a packet.
#[derive(Debug)]
pub(crate) enum PacketPayload<'a> {
    /// A TCP segment.
    Tcp(TcpSegment<'a>),
    /// A UDP datagram from a DNS server.
    Dns {
        /// The DNS message.
        message: &'a [u8],
        /// The host that the message is sent to.
        receiver: Option<IpAddr>,
    },
    /// Any other protocol, or a malformed packet.
    Other,
    /// The packet has a link type that this module cannot parse.
    UnknownLinkType,
}

/// A TCP segment with its addresses.
#[derive(Debug)]
pub(crate) struct TcpSegment<'a> {
    /// The sender's address.
    pub(crate) source: SocketAddr,
    /// The receiver's address.
    pub(crate) destination: SocketAddr,
    /// The TCP header, and the captured part of the payload.
    pub(crate) tcp: TcpSlice<'a>,
    /// The length of the payload on the wire, in bytes.
    pub(crate) length: u32,
}

/// Parses the link, network and transport layers of a packet.
pub(crate) fn parse_packet<'a>(packet: &Packet<'a>) -> PacketPayload<'a> {
    let bytes = packet.captured;
    let layers = match packet.link {
        DataLink::ETHERNET => LaxSlicedPacket::from_ethernet(bytes).ok(),
        // etherparse does not support SLL2, and rejects SLL headers of loopback and tunnel devices.
        DataLink::LINUX_SLL => parse_after_header(bytes, 14, 16),
        DataLink::LINUX_SLL2 => parse_after_header(bytes, 0, 20),
        // The address family differs between operating systems, but the version in the IP header does not.
        DataLink::NULL | DataLink::LOOP => bytes.get(4..).and_then(|ip| LaxSlicedPacket::from_ip(ip).ok()),
        DataLink::RAW | DataLink::IPV4 | DataLink::IPV6 | DataLink::Unknown(12 | 14) => {
            LaxSlicedPacket::from_ip(bytes).ok()
        }
        _ => return PacketPayload::UnknownLinkType,
    };
    let Some(layers) = layers else {
        return PacketPayload::Other;
    };
    let truncated_bytes = (packet.length as usize).saturating_sub(bytes.len());
    innermost_payload(layers, truncated_bytes).unwrap_or(PacketPayload::Other)
}

/// Parses the layers after a header that contains their `EtherType`.
fn parse_after_header(bytes: &[u8], ether_type_offset: usize, header_length: usize) -> Option<LaxSlicedPacket<'_>> {
    let payload = bytes.get(header_length..)?;
    let ether_type = u16::from_be_bytes(*bytes.get(ether_type_offset..)?.first_chunk()?);
    if ether_type == TRANSPARENT_ETHERNET_BRIDGING {
        return LaxSlicedPacket::from_ethernet(payload).ok();
    }
    Some(LaxSlicedPacket::from_ether_type(EtherType(ether_type), payload))
}

/// The payload inside all tunnels. `truncated_bytes` at the end of the packet were not captured.
fn innermost_payload(mut layers: LaxSlicedPacket<'_>, truncated_bytes: usize) -> Option<PacketPayload<'_>> {
    for _ in 0..=MAX_TUNNELS {
        let net = layers.net.as_ref()?;
        layers = match layers.transport {
            Some(TransportSlice::Tcp(tcp)) => return tcp_segment(net, tcp, truncated_bytes).map(PacketPayload::Tcp),
            Some(TransportSlice::Udp(udp)) if udp.source_port() == DNS_PORT => {
                return Some(PacketPayload::Dns {
                    message: udp.payload(),
                    receiver: destination_address(net),
                });
            }
            Some(TransportSlice::Udp(udp)) => parse_udp_tunnel(&udp)?,
            _ => parse_ip_in_ip(net)?,
        };
    }
    None
}

/// Parses the packet inside a VXLAN or Geneve datagram.
fn parse_udp_tunnel<'a>(udp: &UdpSlice<'a>) -> Option<LaxSlicedPacket<'a>> {
    let payload = udp.payload();
    let port = udp.destination_port();
    if VXLAN_PORTS.contains(&port) {
        return LaxSlicedPacket::from_ethernet(payload.get(TUNNEL_HEADER_LENGTH..)?).ok();
    }
    if port == GENEVE_PORT {
        let option_words = usize::from(payload.first()? & 0x3f);
        return parse_after_header(payload, 2, TUNNEL_HEADER_LENGTH + 4 * option_words);
    }
    None
}

fn parse_ip_in_ip<'a>(net: &LaxNetSlice<'a>) -> Option<LaxSlicedPacket<'a>> {
    let payload = net.ip_payload_ref()?;
    if payload.fragmented || !matches!(payload.ip_number, IpNumber::IPV4 | IpNumber::IPV6) {
        return None;
    }
    LaxSlicedPacket::from_ip(payload.payload).ok()
}

fn destination_address(net: &LaxNetSlice) -> Option<IpAddr> {
    match net {
        LaxNetSlice::Ipv4(ip) => Some(ip.header().destination_addr().into()),
        LaxNetSlice::Ipv6(ip) => Some(ip.header().destination_addr().into()),
        LaxNetSlice::Arp(_) => None,
    }
}

fn tcp_segment<'a>(net: &LaxNetSlice, tcp: TcpSlice<'a>, truncated_bytes: usize) -> Option<TcpSegment<'a>> {
    let (source, declared_length): (IpAddr, usize) = match net {
        LaxNetSlice::Ipv4(ip) => {
            let header = ip.header();
            let auth_length = ip.extensions().auth.map_or(0, |auth| auth.slice().len());
            let length = usize::from(header.total_len()).saturating_sub(header.slice().len() + auth_length);
            (header.source_addr().into(), length)
        }
        LaxNetSlice::Ipv6(ip) => {
            let header = ip.header();
            let length = usize::from(header.payload_length()).saturating_sub(ip.extensions().slice().len());
            (header.source_addr().into(), length)
        }
        LaxNetSlice::Arp(_) => return None,
    };

    // The IP header is preferred, because a mirror truncates packets without a trace in the capture file. But with TCP
    // segmentation offload, that header has no length.
    let segment_length = match declared_length {
        0 => tcp.slice().len().saturating_add(truncated_bytes),
        length => length,
    };
    let payload_length = segment_length.checked_sub(tcp.header_len())?;
    if payload_length >= PAYLOAD_LIMIT {
        return None;
    }
    Some(TcpSegment {
        source: SocketAddr::new(source, tcp.source_port()),
        destination: SocketAddr::new(destination_address(net)?, tcp.destination_port()),
        length: payload_length as u32,
        tcp,
    })
}
