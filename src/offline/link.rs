//! Finds the TCP segment or the DNS message in a packet, also inside the tunnels in which clouds mirror traffic.

use std::net::{IpAddr, SocketAddr};

use etherparse::{EtherType, IpNumber, LaxNetSlice, LaxSlicedPacket, TcpSlice, TransportSlice};
use pcap_file::DataLink;

use super::packet::Packet;

const DNS: u16 = 53;
/// The ports of VXLAN: that of RFC 7348, and Linux's, which Flannel and Cilium use.
const VXLAN: [u16; 2] = [4789, 8472];
/// The port of Geneve (RFC 8926).
const GENEVE: u16 = 6081;
/// A tunnel carries whole frames of Ethernet.
const BRIDGING: u16 = 0x6558;
/// The number of tunnels inside each other. A mirror behind a load balancer of an overlay network has three.
const MAX_TUNNELS: usize = 4;

/// What a packet carries.
#[derive(Debug)]
pub(crate) enum PacketPayload<'a> {
    /// A segment of TCP.
    Tcp(TcpSegment<'a>),
    /// A message of a name server, and who gets it.
    Dns(&'a [u8], Option<IpAddr>),
    /// Nothing of interest.
    Other,
    /// Nobody knows, because its link type is not read here.
    UnknownLinkType,
}

/// A segment of TCP.
#[derive(Debug)]
pub(crate) struct TcpSegment<'a> {
    /// Who sends it.
    pub(crate) source: SocketAddr,
    /// Who receives it.
    pub(crate) destination: SocketAddr,
    /// Its header, and its payload as far as that was captured.
    pub(crate) tcp: TcpSlice<'a>,
    /// The length of the payload on the wire.
    pub(crate) length: u32,
}

/// What a packet carries.
pub(crate) fn parse_packet<'a>(packet: &Packet<'a>) -> PacketPayload<'a> {
    let bytes = packet.captured;
    let layers = match packet.link {
        DataLink::ETHERNET => LaxSlicedPacket::from_ethernet(bytes).ok(),
        // etherparse has no version 2 of Linux's header, and refuses version 1 of loopback and tunnel devices.
        DataLink::LINUX_SLL => behind_header(bytes, 14, 16),
        DataLink::LINUX_SLL2 => behind_header(bytes, 0, 20),
        // The address family differs from system to system; the version in the IP header does not.
        DataLink::NULL | DataLink::LOOP => bytes.get(4..).and_then(|bytes| LaxSlicedPacket::from_ip(bytes).ok()),
        DataLink::RAW | DataLink::IPV4 | DataLink::IPV6 | DataLink::Unknown(12 | 14) => {
            LaxSlicedPacket::from_ip(bytes).ok()
        }
        _ => return PacketPayload::UnknownLinkType,
    };
    let cut = (packet.length as usize).saturating_sub(bytes.len());
    layers
        .and_then(|layers| innermost(layers, cut))
        .unwrap_or(PacketPayload::Other)
}

/// The layers behind a header of this length, which has their `EtherType` at this offset.
fn behind_header(bytes: &[u8], type_at: usize, length: usize) -> Option<LaxSlicedPacket<'_>> {
    let payload = bytes.get(length..)?;
    match u16::from_be_bytes(*bytes.get(type_at..)?.first_chunk()?) {
        BRIDGING => LaxSlicedPacket::from_ethernet(payload).ok(),
        other => Some(LaxSlicedPacket::from_ether_type(EtherType(other), payload)),
    }
}

/// What the layers carry behind all tunnels. `cut` bytes at the end of the packet were not captured.
fn innermost(mut layers: LaxSlicedPacket<'_>, cut: usize) -> Option<PacketPayload<'_>> {
    for _ in 0..=MAX_TUNNELS {
        let net = layers.net.as_ref()?;
        layers = match layers.transport {
            Some(TransportSlice::Tcp(tcp)) => return segment(net, tcp, cut).map(PacketPayload::Tcp),
            Some(TransportSlice::Udp(udp)) => match (udp.source_port(), udp.destination_port(), udp.payload()) {
                (DNS, _, message) => return Some(PacketPayload::Dns(message, receiver(net))),
                (_, port, payload) if VXLAN.contains(&port) => {
                    LaxSlicedPacket::from_ethernet(payload.get(8..)?).ok()?
                }
                // The first byte has the length of the options, in words.
                (_, GENEVE, payload) => behind_header(payload, 2, 8 + 4 * usize::from(payload.first()? & 0x3f))?,
                _ => return None,
            },
            _ => {
                let payload = net
                    .ip_payload_ref()
                    .filter(|it| matches!(it.ip_number, IpNumber::IPV4 | IpNumber::IPV6))?;
                LaxSlicedPacket::from_ip(payload.payload)
                    .ok()
                    .filter(|_| !payload.fragmented)?
            }
        };
    }
    None
}

fn receiver(net: &LaxNetSlice) -> Option<IpAddr> {
    match net {
        LaxNetSlice::Ipv4(ip) => Some(ip.header().destination_addr().into()),
        LaxNetSlice::Ipv6(ip) => Some(ip.header().destination_addr().into()),
        _ => None,
    }
}

fn segment<'a>(net: &LaxNetSlice, tcp: TcpSlice<'a>, cut: usize) -> Option<TcpSegment<'a>> {
    let (source, destination, said): (IpAddr, IpAddr, _) = match net {
        LaxNetSlice::Ipv4(ip) => {
            let header = ip.header();
            let auth = ip.extensions().auth.map_or(0, |auth| auth.slice().len());
            let said = usize::from(header.total_len()).saturating_sub(header.slice().len() + auth);
            (header.source_addr().into(), header.destination_addr().into(), said)
        }
        LaxNetSlice::Ipv6(ip) => {
            let said = usize::from(ip.header().payload_length()).saturating_sub(ip.extensions().slice().len());
            (
                ip.header().source_addr().into(),
                ip.header().destination_addr().into(),
                said,
            )
        }
        LaxNetSlice::Arp(_) => return None,
    };
    // The IP header has no length if the network card cuts the segment up. A mirror cuts packets without a word in the file.
    let length = if said == 0 {
        tcp.slice().len().saturating_add(cut)
    } else {
        said
    };
    Some(TcpSegment {
        source: SocketAddr::new(source, tcp.source_port()),
        destination: SocketAddr::new(destination, tcp.destination_port()),
        length: u32::try_from(length.checked_sub(tcp.header_len())?)
            .ok()
            .filter(|length| *length < 1 << 24)?,
        tcp,
    })
}
