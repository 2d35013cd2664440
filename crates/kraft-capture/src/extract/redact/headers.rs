//! Keeps the headers of links, tunnels, IP, TCP, UDP and ICMP, with other addresses and without checksums.

use etherparse::checksum::Sum16BitWords;
use etherparse::{IpNumber, Ipv4Header, Ipv6Header, UdpHeader};
use kraft_net::QuotedSegment;
use kraft_protocol::redact::{CleanCopy, Pseudonyms};
use pcap_file::DataLink;

use crate::network::layers::{GENEVE_PORT, GRE_PORT, GreHeader, Layer, NflogAttribute, ether_type};

/// Cleans the header of a layer, which is all of `header`.
pub(super) fn clean(layer: Layer, header: &mut CleanCopy, pseudonyms: &mut Pseudonyms) {
    header.keep(0..usize::MAX);
    let keeps_addresses = pseudonyms.keeps_names();
    let cleared = match layer {
        Layer::Ip(_) => return clean_ip(header, pseudonyms),
        Layer::Link(DataLink::NFLOG, _) => return clear_nflog_attributes(header),
        // Apart from its lengths and its link type, it names an interface and two processes.
        Layer::Link(DataLink::PKTAP | DataLink::USER2, _) => 12..usize::MAX,
        Layer::Link(..) | Layer::EtherPayload(..) if keeps_addresses => 0..0,
        Layer::Link(DataLink::ETHERNET, _) => 0..12,
        Layer::Link(DataLink::LINUX_SLL, _) => 6..14,
        Layer::Link(DataLink::LINUX_SLL2, _) => 12..20,
        Layer::EtherPayload(ether_type::MACSEC, [0x20..0x40 | 0x60..0x80, ..]) => 6..14,
        Layer::Link(..) | Layer::EtherPayload(..) => 0..0,
        Layer::IpPayload(payload) => match payload.protocol {
            // A checksum would confirm a guess of the payload.
            IpNumber::TCP => 16..18,
            IpNumber::UDP => return clean_udp(header),
            IpNumber::ICMP | IpNumber::IPV6_ICMP => return clean_icmp(header, pseudonyms),
            IpNumber::GRE => return clean_gre(header),
            // Extension headers may have any content.
            _ => 8..usize::MAX,
        },
    };
    header.part(cleared).clean.fill(0);
}

/// Replaces the addresses of an IP header, and clears the options of IPv4.
fn clean_ip(header: &mut CleanCopy, pseudonyms: &mut Pseudonyms) {
    const CHECKSUM_AT: usize = 10;

    let is_ipv4 = matches!(header.source, [0x40..0x50, ..]);
    let (source_at, length) = if is_ipv4 { (12, 4) } else { (8, 16) };
    header.skip(source_at).clean.fill(0);
    for at in [source_at, source_at + length] {
        let mut address = header.part(at..at + length);
        if address.source.len() == length {
            pseudonyms.clean_address(&mut address);
        }
    }
    if is_ipv4 {
        header.put(CHECKSUM_AT, &[0, 0]);
        let checksum = Sum16BitWords::new().add_slice(header.clean).ones_complement();
        header.put(CHECKSUM_AT, &checksum.to_ne_bytes());
    }
}

/// Cleans a UDP header, and the header of the tunnel that follows it.
fn clean_udp(header: &mut CleanCopy) {
    const GENEVE_OPTIONS_AT: usize = UdpHeader::LEN + 8;

    header.put(6, &[0, 0]);
    match header
        .source
        .get(2..4)
        .and_then(|port| port.try_into().ok())
        .map(u16::from_be_bytes)
    {
        Some(GENEVE_PORT) => header.skip(GENEVE_OPTIONS_AT).clean.fill(0),
        Some(GRE_PORT) => clean_gre(&mut header.skip(UdpHeader::LEN)),
        _ => {}
    }
}

/// Clears the checksum of a GRE header, and the addresses in its source routes (RFC 1701).
fn clean_gre(header: &mut CleanCopy) {
    let Ok(gre) = GreHeader::parse(header.source) else {
        return header.skip(GreHeader::CHECKSUM.start).clean.fill(0);
    };
    if gre.has_checksum() {
        header.part(GreHeader::CHECKSUM).clean.fill(0);
    }
    for addresses in gre.source_routes {
        header.part(addresses).clean.fill(0);
    }
}

/// Clears the attributes that netfilter has logged before a packet. They include its MAC header and the prefix of its rule.
fn clear_nflog_attributes(header: &mut CleanCopy) {
    let mut at = NflogAttribute::FIRST_AT;
    while let Ok(attribute) = NflogAttribute::parse(header.source, at) {
        at = attribute.next_at();
        header.part(attribute.value.start..at).clean.fill(0);
    }
}

const ICMP_HEADER_LENGTH: usize = 8;
/// The length of a TCP header up to its flags.
const QUOTED_TCP_LENGTH: usize = 14;

/// The length of an ICMP header, and of a quoted packet up to its TCP flags.
pub(super) fn icmp_length(message: &[u8], is_ipv6: bool) -> usize {
    match QuotedSegment::parse(message, is_ipv6) {
        Some(_) => ICMP_HEADER_LENGTH + ip_header_length(&message[ICMP_HEADER_LENGTH..]) + QUOTED_TCP_LENGTH,
        None => ICMP_HEADER_LENGTH,
    }
}

fn ip_header_length(packet: &[u8]) -> usize {
    match packet {
        [first @ 0x40..0x50, ..] => Ipv4Header::MIN_LEN.max(4 * usize::from(first & 0x0f)),
        _ => Ipv6Header::LEN,
    }
}

fn clean_icmp(message: &mut CleanCopy, pseudonyms: &mut Pseudonyms) {
    // The checksum, and four bytes that may be the address of a gateway.
    message.part(2..ICMP_HEADER_LENGTH).clean.fill(0);
    let mut quoted = message.skip(ICMP_HEADER_LENGTH);
    let length = ip_header_length(quoted.source);
    clean_ip(&mut quoted.part(0..length), pseudonyms);
}
