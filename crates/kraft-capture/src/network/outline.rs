//! Says what Wireshark will find in a packet, as far as that is certain.
//!
//! Wireshark's users can disable any protocol, and give its number or its port to another one. So an [`Outline`] also has the
//! numbers that lead to its content. Once Wireshark has found the same content in one packet, it does in all with that path.

use std::hash::{BuildHasher, Hasher};

use etherparse::IpNumber;
use foldhash::fast::FixedState;
use kraft_net::IpHeader;

use super::layers::{Innermost, IpPayload, Layer, ether_type};
use super::link::{MAX_TRAILER_LENGTH, MAX_TUNNEL_OVERHEAD};
use crate::file::packet::Packet;

/// The content of a packet, and the way to it.
#[derive(Clone, Copy, Debug)]
pub struct Outline<'a> {
    /// A hash of all that selects the next protocol in each header.
    pub path: u64,
    /// What is inside those headers.
    pub content: PacketContent<'a>,
}

/// What the analysis needs of a packet.
#[derive(Clone, Copy, Debug)]
pub enum PacketContent<'a> {
    /// A TCP segment, whose header is not checked yet.
    Tcp(InnerPayload<'a>),
    /// The payload of a UDP datagram to or from a DNS server.
    Dns(InnerPayload<'a>),
    /// Nothing.
    Other,
}

/// The bytes inside the innermost IP packet.
#[derive(Clone, Copy, Debug)]
pub struct InnerPayload<'a> {
    /// The header of that packet.
    pub ip: IpHeader,
    /// The bytes that were captured.
    pub captured: &'a [u8],
    /// Their number on the wire.
    pub length: u32,
}

impl<'a> InnerPayload<'a> {
    fn of(payload: IpPayload<'a>) -> Option<InnerPayload<'a>> {
        let IpPayload {
            source,
            destination,
            id,
            captured,
            length,
            ..
        } = payload;
        Some(InnerPayload {
            ip: IpHeader {
                source,
                destination,
                id,
            },
            captured,
            length: length.try_into().ok()?,
        })
    }
}

impl<'a> Outline<'a> {
    /// Returns `None` if only Wireshark can tell, as for a fragment, an ICMP error, an unknown tunnel, or a wrong length.
    pub(crate) fn of(packet: &Packet<'a>) -> Option<Outline<'a>> {
        let mut walk = Walk {
            path: FixedState::default().build_hasher(),
            truncated_bytes: (packet.length as usize).checked_sub(packet.captured.len())?,
            has_right_lengths: true,
            is_rerouted: false,
            rest: packet.captured,
        };
        walk.path.write_u8((walk.truncated_bytes > 0).into());
        let innermost =
            Layer::Link(packet.link, packet.captured).innermost_with(walk.truncated_bytes, |layer| walk.add(layer));
        let content = match innermost {
            _ if !walk.has_right_lengths => return None,
            Innermost::Tcp(segment) if !walk.is_rerouted => PacketContent::Tcp(InnerPayload::of(segment)?),
            Innermost::Dns(message) if !walk.is_rerouted && !message.captured.is_empty() => {
                PacketContent::Dns(InnerPayload::of(message)?)
            }
            Innermost::Icmp(message) if quotes_nothing(&message) => PacketContent::Other,
            Innermost::UnknownProtocol if !may_end_with_ip_packet(walk.rest, walk.truncated_bytes) => {
                PacketContent::Other
            }
            _ => return None,
        };
        Some(Outline {
            path: walk.path.finish(),
            content,
        })
    }
}

/// What the headers of a packet have shown so far.
struct Walk<'a, H> {
    path: H,
    truncated_bytes: usize,
    /// Wireshark cuts a payload at the shortest length that any header gives, and may not read on at all.
    has_right_lengths: bool,
    /// Whether an option of the last IP header may name another source or destination, which Wireshark would then use.
    is_rerouted: bool,
    /// The bytes from the last header on.
    rest: &'a [u8],
}

impl<'a, H: Hasher> Walk<'a, H> {
    fn add(&mut self, layer: Layer<'a>) {
        self.rest = layer.bytes();
        match layer {
            Layer::Link(link, _) => self.path.write_u32(link.into()),
            // Decode As can give each label its own protocol.
            Layer::EtherPayload(ether_type::MPLS, [label @ .., _]) => self.path.write(&label[..label.len().min(3)]),
            Layer::EtherPayload(ether_type, _) => self.path.write_u16(ether_type),
            Layer::Ip(packet) => self.add_ip(packet),
            Layer::IpPayload(payload) => self.add_ip_payload(&payload),
        }
    }

    fn add_ip(&mut self, packet: &[u8]) {
        const MIN_IPV4_HEADER: u16 = 20;

        let [first, _, a, b, c, d, ..] = *packet else { return };
        let is_ipv4 = first >> 4 == 4;
        let length = u16::from_be_bytes(if is_ipv4 { [a, b] } else { [c, d] });
        let header_length = if is_ipv4 { 4 * u16::from(first & 0x0f) } else { 0 };
        self.is_rerouted = header_length > MIN_IPV4_HEADER;
        self.has_right_lengths &= length == 0 || length >= header_length;
        // A preference says whether the length 0 stands for segmentation offload.
        self.path.write(&[first >> 4, (length == 0).into()]);
    }

    fn add_ip_payload(&mut self, payload: &IpPayload) {
        self.path.write_u8(payload.protocol.0);
        self.has_right_lengths &= payload.length - payload.captured.len() <= self.truncated_bytes;
        match (payload.protocol, payload.captured) {
            (IpNumber::UDP, &[s0, s1, d0, d1, l0, l1, ..]) => {
                let [source, destination, length] = [[s0, s1], [d0, d1], [l0, l1]].map(u16::from_be_bytes);
                self.has_right_lengths &= usize::from(length) == payload.length;
                self.path.write_u16(source.min(destination));
                self.path.write_u16(source.max(destination));
            }
            (IpNumber::GRE, &[a, b, c, d, ..]) => self.path.write(&[a, b, c, d]),
            (IpNumber::IPV6_ROUTE_HEADER | IpNumber::IPV6_DESTINATION_OPTIONS, _) => self.is_rerouted = true,
            _ => {}
        }
    }
}

/// Whether a message is a ping, or one with which IPv6 finds its routers and neighbors (RFC 792, RFC 4443, RFC 4861).
const fn quotes_nothing(message: &IpPayload) -> bool {
    matches!(
        (message.protocol, message.captured),
        (IpNumber::ICMP, [0 | 8, ..]) | (IpNumber::IPV6_ICMP, [128..=136 | 143, ..])
    )
}

/// Whether some of the first bytes look like an IP header whose length reaches to the end.
fn may_end_with_ip_packet(bytes: &[u8], truncated_bytes: usize) -> bool {
    const IPV6_HEADER: usize = 40;

    (0..bytes.len().min(MAX_TUNNEL_OVERHEAD)).any(|start| {
        let length = match bytes[start..] {
            [0x45..=0x4f, _, high, low, ..] => usize::from(u16::from_be_bytes([high, low])),
            [0x60..=0x6f, _, _, _, high, low, ..] => IPV6_HEADER + usize::from(u16::from_be_bytes([high, low])),
            _ => return false,
        };
        let trailer_length = (bytes.len() - start + truncated_bytes).checked_sub(length);
        trailer_length.is_some_and(|length| length <= MAX_TRAILER_LENGTH)
    })
}

#[cfg(test)]
mod tests {
    use etherparse::PacketBuilder;
    use kraft_protocol::util::Timestamp;
    use pcap_file::DataLink;

    use super::*;

    fn tcp(port: u16) -> Vec<u8> {
        let mut bytes = Vec::new();
        let builder = PacketBuilder::ipv4([10, 0, 0, 1], [10, 0, 0, 2], 64).tcp(port, 9092, 1, 1000);
        builder.write(&mut bytes, b"data").unwrap();
        bytes
    }

    fn udp(port: u16, payload: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        let builder = PacketBuilder::ipv4([10, 0, 0, 1], [10, 0, 0, 2], 64).udp(40_000, port);
        builder.write(&mut bytes, payload).unwrap();
        bytes
    }

    fn outline(captured: &[u8]) -> Option<Outline<'_>> {
        Outline::of(&Packet {
            link: DataLink::RAW,
            time: Timestamp(1),
            captured,
            length: captured.len() as u32,
        })
    }

    fn path(captured: &[u8]) -> u64 {
        outline(captured).unwrap().path
    }

    #[test]
    fn connections_share_their_path_unless_a_tunnel_has_them() {
        assert_eq!(path(&tcp(50_000)), path(&tcp(50_001)));
        let in_gre = udp(4754, &[&[0, 0, 8, 0], &tcp(50_000)[..]].concat());
        assert!(matches!(outline(&in_gre).unwrap().content, PacketContent::Tcp(segment) if segment.length == 24));
        assert_ne!(path(&in_gre), path(&tcp(50_000)));
        assert_ne!(path(&udp(123, b"time")), path(&udp(124, b"time")));
    }

    #[test]
    fn a_packet_in_an_unknown_tunnel_has_no_outline() {
        assert!(matches!(
            outline(&udp(2152, b"echo")).unwrap().content,
            PacketContent::Other
        ));
        assert!(outline(&udp(2152, &[&[0; 8], &tcp(50_000)[..]].concat())).is_none());
    }

    #[test]
    fn a_packet_that_is_shorter_than_its_header_says_has_no_outline() {
        let whole = tcp(50_000);
        assert!(outline(&whole[..whole.len() - 1]).is_none());
        let mut datagram = udp(53, b"query");
        datagram[25] -= 1;
        assert!(outline(&datagram).is_none());
    }
}
