//! Puts Ethernet frames into tunnels, and splits them into IP fragments.

use etherparse::{IpNumber, PacketBuilder};

use super::frames::ETHERNET_HEADER_LEN;

/// A function that puts an Ethernet frame with IPv4 into another Ethernet frame.
pub type Encapsulation = fn(&[u8]) -> Vec<u8>;

const IPV4_HEADER_LEN: usize = 20;

/// The encapsulations that both the command and each version of Wireshark read, with their names.
pub const ENCAPSULATIONS: [(&str, Encapsulation); 24] = [
    ("VXLAN", vxlan),
    ("Geneve", |frame| udp(6081, &[&[0, 0, 0x65, 0x58, 0, 0, 7, 0], frame])),
    ("Geneve of a gateway load balancer", gateway),
    ("VXLAN in Geneve", |frame| gateway(&vxlan(frame))),
    ("IP in IP", |frame| ipv4(IpNumber::IPV4, &[packet_of(frame)])),
    ("GRE", |frame| gre(&[&[0, 0, 8, 0], packet_of(frame)])),
    ("GRE with checksum, key and sequence number", |frame| {
        gre(&[&[0xb0, 0, 8, 0], &[7; 12], packet_of(frame)])
    }),
    ("GRE with a source route", |frame| {
        let route = [8, 0, 0, 4, 10, 0, 0, 1];
        gre(&[&[0x40, 0, 8, 0], &[0; 4], &route, &[0; 4], packet_of(frame)])
    }),
    ("GRE of PPTP", |frame| {
        gre(&[
            &[0x30, 0x81, 0x88, 0x0b],
            &[7; 12],
            &[0xff, 3, 0, 0x21],
            packet_of(frame),
        ])
    }),
    ("GRE in UDP", |frame| udp(4754, &[&[0, 0, 8, 0], packet_of(frame)])),
    ("NVGRE", |frame| gre(&[&[0x20, 0, 0x65, 0x58, 0, 0, 7, 0], frame])),
    ("ERSPAN I", |frame| gre(&[&[0, 0, 0x88, 0xbe], frame])),
    ("ERSPAN II", erspan),
    ("ERSPAN III", |frame| erspan_iii(0, &[frame])),
    ("ERSPAN III with a subheader", |frame| erspan_iii(1, &[&[4; 8], frame])),
    ("five VLANs", |frame| {
        let tags = [0, 7, 0x91, 0, 0, 7, 0x81, 0, 0, 7, 0x81, 0, 0, 7, 0x81, 0, 0, 7, 8, 0];
        ethernet(0x88a8, &[&tags, packet_of(frame)])
    }),
    ("VN-Tag", |frame| {
        ethernet(0x8926, &[&[0, 0, 0, 7, 8, 0], packet_of(frame)])
    }),
    ("MPLS", |frame| {
        ethernet(0x8847, &[&[0, 7, 0, 64, 0, 7, 1, 64], packet_of(frame)])
    }),
    ("MPLS in GRE", |frame| {
        gre(&[&[0, 0, 0x88, 0x47, 0, 7, 1, 64], packet_of(frame)])
    }),
    ("MPLS in IP", |frame| {
        ipv4(IpNumber::MPLS_IN_IP, &[&[0, 7, 1, 64], packet_of(frame)])
    }),
    ("MPLS in UDP", |frame| udp(6635, &[&[0, 7, 1, 64], packet_of(frame)])),
    ("PPPoE", |frame| {
        let length = (packet_of(frame).len() as u16 + 2).to_be_bytes();
        ethernet(0x8864, &[&[0x11, 0, 0, 7], &length, &[0, 0x21], packet_of(frame)])
    }),
    ("IPv6 extension headers", |frame| {
        let hop_by_hop = [60, 0, 1, 4, 0, 0, 0, 0];
        let destination_options = [44, 0, 1, 4, 0, 0, 0, 0];
        let only_fragment = [4, 0, 0, 0, 0, 0, 0, 7];
        ipv6(
            0,
            &[&hop_by_hop, &destination_options, &only_fragment, packet_of(frame)],
        )
    }),
    ("IPsec AH", |frame| {
        ipv4(
            IpNumber::AUTHENTICATION_HEADER,
            &[&[4, 4, 0, 0], &[7; 20], packet_of(frame)],
        )
    }),
];

/// The IP packet in an Ethernet frame.
pub fn packet_of(frame: &[u8]) -> &[u8] {
    &frame[ETHERNET_HEADER_LEN..]
}

/// An Ethernet frame whose payload consists of `parts`.
pub fn ethernet(ether_type: u16, parts: &[&[u8]]) -> Vec<u8> {
    [&[2; 12][..], &ether_type.to_be_bytes(), &parts.concat()].concat()
}

fn ipv4(protocol: IpNumber, parts: &[&[u8]]) -> Vec<u8> {
    let payload = parts.concat();
    let length = ((IPV4_HEADER_LEN + payload.len()) as u16).to_be_bytes();
    let rest = [0, 0, 0, 0, 64, protocol.0, 0, 0, 192, 0, 2, 1, 192, 0, 2, 2];
    ethernet(0x0800, &[&[0x45, 0], &length, &rest, &payload])
}

fn ipv6(next_header: u8, parts: &[&[u8]]) -> Vec<u8> {
    let payload = parts.concat();
    let length = (payload.len() as u16).to_be_bytes();
    ethernet(
        0x86dd,
        &[
            &[0x60, 0, 0, 0],
            &length,
            &[next_header, 64],
            &[1; 16],
            &[2; 16],
            &payload,
        ],
    )
}

/// An Ethernet frame with a UDP datagram to `port` over IPv6.
pub fn udp(port: u16, parts: &[&[u8]]) -> Vec<u8> {
    let mut frame = Vec::new();
    let outer = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv6([1; 16], [2; 16], 64);
    outer
        .udp(50_000, port)
        .write(&mut frame, &parts.concat())
        .expect("the payload should fit in a packet");
    frame
}

/// Puts a frame into VXLAN over IPv6.
pub fn vxlan(frame: &[u8]) -> Vec<u8> {
    udp(4789, &[&[8, 0, 0, 0, 0, 0, 7, 0], frame])
}

/// A gateway load balancer of AWS sends IP packets in Geneve, with options.
fn gateway(frame: &[u8]) -> Vec<u8> {
    let options = [1, 8, 3, 1, 9, 9, 9, 9];
    udp(
        6081,
        &[&[2, 0], &frame[12..14], &[0, 0, 7, 0], &options, packet_of(frame)],
    )
}

/// An Ethernet frame with GRE over IPv4. `parts` begin with the GRE header.
pub fn gre(parts: &[&[u8]]) -> Vec<u8> {
    ipv4(IpNumber::GRE, parts)
}

/// Puts a frame into ERSPAN of type II.
pub fn erspan(frame: &[u8]) -> Vec<u8> {
    gre(&[&[0x10, 0, 0x88, 0xbe, 0, 0, 0, 1], &[0x10, 1, 0, 1, 0, 0, 0, 0], frame])
}

/// An Ethernet frame with ERSPAN of type III. `flags` are the last two bytes of its header.
pub fn erspan_iii(flags: u16, parts: &[&[u8]]) -> Vec<u8> {
    let header = [0x20, 1, 0, 1, 0, 0, 0, 0, 0, 0];
    gre(&[
        &[0x10, 0, 0x22, 0xeb, 0, 0, 0, 1],
        &header,
        &flags.to_be_bytes(),
        &parts.concat(),
    ])
}

/// Splits a frame with IPv4 or IPv6 into fragments with `size` bytes of payload, which must be a multiple of 8.
pub fn fragments(frame: &[u8], size: usize, id: u16) -> Vec<Vec<u8>> {
    let packet = packet_of(frame);
    let is_ipv4 = packet[0] >> 4 == 4;
    let (header, payload) = packet.split_at(if is_ipv4 { IPV4_HEADER_LEN } else { 40 });

    let mut fragments = Vec::new();
    for (index, part) in payload.chunks(size).enumerate() {
        let offset = (index * size) as u16;
        let has_more = u16::from((index + 1) * size < payload.len());
        let mut header = header.to_vec();
        if is_ipv4 {
            let fields = [
                (IPV4_HEADER_LEN + part.len()) as u16,
                id,
                (has_more << 13) | (offset / 8),
            ];
            header[2..8].copy_from_slice(fields.map(u16::to_be_bytes).as_flattened());
        } else {
            let fields = [u16::from(header[6]) << 8, offset | has_more, 0, id];
            header[4..6].copy_from_slice(&(8 + part.len() as u16).to_be_bytes());
            header[6] = IpNumber::IPV6_FRAGMENTATION_HEADER.0;
            header.extend(fields.map(u16::to_be_bytes).as_flattened());
        }
        fragments.push([&frame[..ETHERNET_HEADER_LEN], &header, part].concat());
    }
    fragments
}
