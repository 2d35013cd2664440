//! Removes the headers of links, IP and tunnels from a packet, one at a time.

use std::net::IpAddr;
use std::ops::Range;

use etherparse::{IpFragOffset, IpNumber, Ipv4HeaderSlice, Ipv6FragmentHeaderSlice, Ipv6HeaderSlice, LaxMacsecSlice};
use pcap_file::DataLink;

/// The values of `EtherType`, which GRE and Geneve use, too.
pub(crate) mod ether_type {
    pub(crate) const IPV4: u16 = 0x0800;
    pub(crate) const ERSPAN_III: u16 = 0x22eb;
    pub(crate) const TRANSPARENT_ETHERNET_BRIDGING: u16 = 0x6558;
    pub(crate) const VLAN: u16 = 0x8100;
    pub(crate) const IPV6: u16 = 0x86dd;
    pub(crate) const PPP: u16 = 0x880b;
    pub(crate) const MPLS: u16 = 0x8847;
    pub(crate) const PPPOE_SESSION: u16 = 0x8864;
    pub(crate) const SERVICE_VLAN: u16 = 0x88a8;
    pub(crate) const ERSPAN_I_OR_II: u16 = 0x88be;
    pub(crate) const MACSEC: u16 = 0x88e5;
    /// Cisco's fabric extenders add this tag, and a mirror keeps it.
    pub(crate) const VN_TAG: u16 = 0x8926;
    /// The outer tag of two VLANs, before IEEE 802.1ad.
    pub(crate) const OLD_SERVICE_VLAN: u16 = 0x9100;
}

const DNS_PORT: u16 = 53;
/// The port of GRE in UDP (RFC 8086).
pub(crate) const GRE_PORT: u16 = 4754;
/// The VXLAN port of RFC 7348.
const VXLAN_PORT: u16 = 4789;
/// The Geneve port (RFC 8926).
pub(crate) const GENEVE_PORT: u16 = 6081;
/// The port of MPLS in UDP (RFC 7510).
const MPLS_PORT: u16 = 6635;
/// The VXLAN port of Linux, which Flannel and Cilium use.
const LINUX_VXLAN_PORT: u16 = 8472;

/// The maximum number of headers in a packet. A mirror behind a load balancer in an overlay network has about 20.
const MAX_LAYERS: usize = 48;

/// The rest of a packet, with the kind of its first header.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Layer<'a> {
    /// A frame of this link type.
    Link(DataLink, &'a [u8]),
    /// The bytes after this `EtherType`.
    EtherPayload(u16, &'a [u8]),
    /// An IPv4 or IPv6 packet.
    Ip(&'a [u8]),
    IpPayload(IpPayload<'a>),
}

/// The bytes after an IP header or an extension header.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IpPayload<'a> {
    pub(crate) source: IpAddr,
    pub(crate) destination: IpAddr,
    /// The identification of an IPv4 packet; 0 for IPv6.
    pub(crate) id: u16,
    pub(crate) protocol: IpNumber,
    pub(crate) captured: &'a [u8],
    /// The length on the wire, in bytes.
    pub(crate) length: usize,
}

/// A fragment of an IPv4 or IPv6 datagram.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IpFragment<'a> {
    pub(crate) payload: IpPayload<'a>,
    /// The identification, which all fragments of a datagram share.
    pub(crate) id: u32,
    pub(crate) offset: IpFragOffset,
    pub(crate) is_last: bool,
}

/// The place at which no further header can be removed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Innermost<'a> {
    /// A TCP segment, whose header is not checked yet.
    Tcp(IpPayload<'a>),
    /// The payload of a UDP datagram to or from a DNS server.
    Dns(IpPayload<'a>),
    Fragment(IpFragment<'a>),
    /// An ICMP message. Unlike a tunnel, it only quotes another packet.
    Icmp(IpPayload<'a>),
    /// The captured bytes end inside a header.
    EndOfBytes,
    UnknownLinkType(DataLink),
    /// Any other protocol, or an invalid header.
    UnknownProtocol,
}

/// The next layer, or the reason why there is none.
type NextLayer<'a> = Result<Layer<'a>, Innermost<'a>>;

impl<'a> Layer<'a> {
    /// The captured bytes, from the header of this layer on.
    pub(crate) const fn bytes(self) -> &'a [u8] {
        match self {
            Layer::Link(_, bytes) | Layer::EtherPayload(_, bytes) | Layer::Ip(bytes) => bytes,
            Layer::IpPayload(payload) => payload.captured,
        }
    }

    /// Removes all known headers. `truncated_bytes` at the end of the packet were not captured.
    pub(crate) fn innermost(self, truncated_bytes: usize) -> Innermost<'a> {
        self.innermost_with(truncated_bytes, |_| {})
    }

    /// Like [`innermost`](Layer::innermost). `on_layer` sees each layer on the way.
    pub(crate) fn innermost_with(mut self, truncated_bytes: usize, mut on_layer: impl FnMut(Self)) -> Innermost<'a> {
        for _ in 0..MAX_LAYERS {
            on_layer(self);
            let next = match self {
                Layer::Link(link, bytes) => after_link(link, bytes),
                Layer::EtherPayload(ether_type, bytes) => after_ether_type(ether_type, bytes),
                Layer::Ip(bytes) => after_ip(bytes, truncated_bytes),
                Layer::IpPayload(payload) => inside_ip_payload(payload),
            };
            match next {
                Ok(layer) => self = layer,
                Err(innermost) => return innermost,
            }
        }
        Innermost::UnknownProtocol
    }
}

impl<'a> IpPayload<'a> {
    /// The payload after a header of this many bytes.
    fn skip(self, header_length: usize) -> Result<IpPayload<'a>, Innermost<'a>> {
        Ok(IpPayload {
            captured: skip(self.captured, header_length)?,
            length: self.length - header_length,
            ..self
        })
    }
}

fn skip(bytes: &[u8], count: usize) -> Result<&[u8], Innermost<'static>> {
    bytes.get(count..).ok_or(Innermost::EndOfBytes)
}

fn array_at<const N: usize>(bytes: &[u8], offset: usize) -> Result<[u8; N], Innermost<'static>> {
    skip(bytes, offset)?.first_chunk().copied().ok_or(Innermost::EndOfBytes)
}

fn u8_at(bytes: &[u8], offset: usize) -> Result<u8, Innermost<'static>> {
    array_at(bytes, offset).map(u8::from_be_bytes)
}

fn u16_at(bytes: &[u8], offset: usize) -> Result<u16, Innermost<'static>> {
    array_at(bytes, offset).map(u16::from_be_bytes)
}

/// The layer after a header that contains its `EtherType`.
fn typed_payload(bytes: &[u8], ether_type_offset: usize, header_length: usize) -> NextLayer<'_> {
    let ether_type = u16_at(bytes, ether_type_offset)?;
    Ok(Layer::EtherPayload(ether_type, skip(bytes, header_length)?))
}

fn ethernet_after(bytes: &[u8], header_length: usize) -> NextLayer<'_> {
    Ok(Layer::Link(DataLink::ETHERNET, skip(bytes, header_length)?))
}

/// Removes the header of a link type (tcpdump.org/linktypes.html).
fn after_link(link: DataLink, bytes: &[u8]) -> NextLayer<'_> {
    match link {
        DataLink::ETHERNET => typed_payload(bytes, 12, 14),
        DataLink::LINUX_SLL => typed_payload(bytes, 14, 16),
        DataLink::LINUX_SLL2 => typed_payload(bytes, 0, 20),
        // The address family differs between operating systems, but the version in the IP header does not.
        DataLink::NULL | DataLink::LOOP => Ok(Layer::Ip(skip(bytes, 4)?)),
        DataLink::RAW | DataLink::IPV4 | DataLink::IPV6 | DataLink::Unknown(12 | 14) => Ok(Layer::Ip(bytes)),
        DataLink::PPP => after_ppp(bytes),
        DataLink::NFLOG => after_nflog(bytes),
        DataLink::PKTAP => after_pktap(bytes),
        // macOS writes PKTAP with this number, which is also free for private use.
        DataLink::USER2 => after_pktap(bytes).or(Err(Innermost::UnknownLinkType(link))),
        _ => Err(Innermost::UnknownLinkType(link)),
    }
}

/// Removes the header that macOS adds for `tcpdump -i any` and `-i pktap`.
fn after_pktap(bytes: &[u8]) -> NextLayer<'_> {
    const MIN_HEADER_LENGTH: u32 = 108;
    const PACKET_RECORD: u32 = 1;

    let header_length = u32::from_le_bytes(array_at(bytes, 0)?);
    let record_type = u32::from_le_bytes(array_at(bytes, 4)?);
    let link = u32::from_le_bytes(array_at(bytes, 8)?);
    if header_length < MIN_HEADER_LENGTH || record_type != PACKET_RECORD {
        return Err(Innermost::UnknownProtocol);
    }
    Ok(Layer::Link(link.into(), skip(bytes, header_length as usize)?))
}

/// One of the attributes that netfilter logs for `tcpdump -i nflog`.
pub(crate) struct NflogAttribute {
    kind: u16,
    /// The position of its value in the frame, which may end before it.
    pub(crate) value: Range<usize>,
}

impl NflogAttribute {
    /// The offset of the first attribute in a frame.
    pub(crate) const FIRST_AT: usize = 4;

    /// Parses the attribute at an offset of a frame.
    pub(crate) fn parse(frame: &[u8], at: usize) -> Result<NflogAttribute, Innermost<'static>> {
        const HEADER_LENGTH: usize = 4;

        // The byte order is that of the capturing machine. The type of the first attribute shows it, because it is small.
        let is_big_endian = u8_at(frame, Self::FIRST_AT + 2)? == 0;
        let to_u16 = if is_big_endian {
            u16::from_be_bytes
        } else {
            u16::from_le_bytes
        };
        let length = usize::from(to_u16(array_at(frame, at)?));
        if length < HEADER_LENGTH {
            return Err(Innermost::UnknownProtocol);
        }
        Ok(NflogAttribute {
            kind: to_u16(array_at(frame, at + 2)?),
            value: at + HEADER_LENGTH..at + length,
        })
    }

    /// The offset of the next attribute, after the padding of this one.
    pub(crate) const fn next_at(&self) -> usize {
        self.value.end.next_multiple_of(4)
    }
}

/// Finds the packet among the attributes of netfilter.
fn after_nflog(bytes: &[u8]) -> NextLayer<'_> {
    const NFULA_PAYLOAD: u16 = 9;

    let mut attribute = NflogAttribute::parse(bytes, NflogAttribute::FIRST_AT)?;
    while attribute.kind != NFULA_PAYLOAD {
        attribute = NflogAttribute::parse(bytes, attribute.next_at())?;
    }
    Ok(Layer::Ip(
        &bytes[attribute.value.start..attribute.value.end.min(bytes.len())],
    ))
}

fn after_ether_type(ether_type: u16, bytes: &[u8]) -> NextLayer<'_> {
    match ether_type {
        ether_type::IPV4 | ether_type::IPV6 => Ok(Layer::Ip(bytes)),
        ether_type::VLAN | ether_type::SERVICE_VLAN | ether_type::OLD_SERVICE_VLAN => typed_payload(bytes, 2, 4),
        ether_type::VN_TAG => typed_payload(bytes, 4, 6),
        ether_type::TRANSPARENT_ETHERNET_BRIDGING => ethernet_after(bytes, 0),
        ether_type::MPLS => after_mpls_label(bytes),
        ether_type::PPP => after_ppp(bytes),
        ether_type::PPPOE_SESSION => after_ppp(skip(bytes, 6)?),
        ether_type::MACSEC => {
            let macsec = LaxMacsecSlice::from_slice(bytes).or(Err(Innermost::UnknownProtocol))?;
            let unencrypted = macsec.ether_payload().ok_or(Innermost::UnknownProtocol)?;
            Ok(Layer::EtherPayload(unencrypted.ether_type.0, unencrypted.payload))
        }
        _ => Err(Innermost::UnknownProtocol),
    }
}

/// Removes a PPP header. The address, the control field and a leading zero of the protocol are optional (RFC 1661).
fn after_ppp(bytes: &[u8]) -> NextLayer<'_> {
    const IPV4: u8 = 0x21;
    const IPV6: u8 = 0x57;

    match bytes.strip_prefix(&[0xff, 0x03]).unwrap_or(bytes) {
        [0, IPV4 | IPV6, packet @ ..] | [IPV4 | IPV6, packet @ ..] => Ok(Layer::Ip(packet)),
        _ => Err(Innermost::UnknownProtocol),
    }
}

/// Removes an MPLS label (RFC 3032). Only the first four bits after the last one suggest what follows (RFC 4385).
fn after_mpls_label(bytes: &[u8]) -> NextLayer<'_> {
    const CONTROL_WORD_LENGTH: usize = 4;

    let is_last_label = u8_at(bytes, 2)? & 1 != 0;
    let payload = skip(bytes, 4)?;
    if !is_last_label {
        return Ok(Layer::EtherPayload(ether_type::MPLS, payload));
    }
    match u8_at(payload, 0)? >> 4 {
        4 | 6 => Ok(Layer::Ip(payload)),
        0 => ethernet_after(payload, CONTROL_WORD_LENGTH),
        _ => ethernet_after(payload, 0),
    }
}

fn after_ip(bytes: &[u8], truncated_bytes: usize) -> NextLayer<'_> {
    match u8_at(bytes, 0)? >> 4 {
        4 => after_ipv4(bytes, truncated_bytes),
        6 => after_ipv6(bytes, truncated_bytes),
        _ => Err(Innermost::UnknownProtocol),
    }
}

fn after_ipv4(bytes: &[u8], truncated_bytes: usize) -> NextLayer<'_> {
    let header_length = 4 * usize::from(u8_at(bytes, 0)? & 0x0f);
    let rest = skip(bytes, header_length)?;
    let header = Ipv4HeaderSlice::from_slice(bytes).or(Err(Innermost::UnknownProtocol))?;
    let declared_length = usize::from(header.total_len()).checked_sub(header_length);
    let (captured, length) = trim_payload(rest, declared_length, truncated_bytes);
    let payload = IpPayload {
        source: header.source_addr().into(),
        destination: header.destination_addr().into(),
        id: header.identification(),
        protocol: header.protocol(),
        captured,
        length,
    };
    if !header.is_fragmenting_payload() {
        return Ok(Layer::IpPayload(payload));
    }
    Err(Innermost::Fragment(IpFragment {
        payload,
        id: header.identification().into(),
        offset: header.fragments_offset(),
        is_last: !header.more_fragments(),
    }))
}

fn after_ipv6(bytes: &[u8], truncated_bytes: usize) -> NextLayer<'_> {
    let header = Ipv6HeaderSlice::from_slice(bytes).or(Err(Innermost::EndOfBytes))?;
    let declared_length = match header.payload_length() {
        0 => None,
        length => Some(usize::from(length)),
    };
    let (captured, length) = trim_payload(skip(bytes, header.header_len())?, declared_length, truncated_bytes);
    Ok(Layer::IpPayload(IpPayload {
        source: header.source_addr().into(),
        destination: header.destination_addr().into(),
        id: 0,
        protocol: header.next_header(),
        captured,
        length,
    }))
}

/// The captured part of an IP payload without the link's padding, and its length on the wire.
///
/// The length in the IP header is preferred, because a mirror truncates packets without a trace in the capture file.
/// But with TCP segmentation offload, that header has no length.
fn trim_payload(bytes: &[u8], declared_length: Option<usize>, truncated_bytes: usize) -> (&[u8], usize) {
    match declared_length {
        Some(length) => (&bytes[..length.min(bytes.len())], length),
        None => (bytes, bytes.len().saturating_add(truncated_bytes)),
    }
}

fn inside_ip_payload(payload: IpPayload<'_>) -> NextLayer<'_> {
    let bytes = payload.captured;
    match payload.protocol {
        IpNumber::TCP => Err(Innermost::Tcp(payload)),
        IpNumber::UDP => after_udp(payload),
        IpNumber::ICMP | IpNumber::IPV6_ICMP => Err(Innermost::Icmp(payload)),
        IpNumber::GRE => after_gre(bytes),
        IpNumber::IPV4 | IpNumber::IPV6 => Ok(Layer::Ip(bytes)),
        IpNumber::MPLS_IN_IP => after_mpls_label(bytes),
        IpNumber::IPV6_HEADER_HOP_BY_HOP | IpNumber::IPV6_ROUTE_HEADER | IpNumber::IPV6_DESTINATION_OPTIONS => {
            let words = usize::from(u8_at(bytes, 1)?) + 1;
            after_extension_header(payload, 8 * words).map(Layer::IpPayload)
        }
        IpNumber::AUTHENTICATION_HEADER => {
            let words = usize::from(u8_at(bytes, 1)?) + 2;
            after_extension_header(payload, 4 * words).map(Layer::IpPayload)
        }
        IpNumber::IPV6_FRAGMENTATION_HEADER => after_fragment_header(payload),
        _ => Err(Innermost::UnknownProtocol),
    }
}

/// Removes a header whose first byte is the next protocol (RFC 8200, RFC 4302).
fn after_extension_header(payload: IpPayload<'_>, header_length: usize) -> Result<IpPayload<'_>, Innermost<'_>> {
    Ok(IpPayload {
        protocol: IpNumber(u8_at(payload.captured, 0)?),
        ..payload.skip(header_length)?
    })
}

fn after_fragment_header(payload: IpPayload<'_>) -> NextLayer<'_> {
    let header = Ipv6FragmentHeaderSlice::from_slice(payload.captured).or(Err(Innermost::EndOfBytes))?;
    let payload = after_extension_header(payload, header.slice().len())?;
    if !header.is_fragmenting_payload() {
        return Ok(Layer::IpPayload(payload));
    }
    Err(Innermost::Fragment(IpFragment {
        payload,
        id: header.identification(),
        offset: header.fragment_offset(),
        is_last: !header.more_fragments(),
    }))
}

/// Removes a UDP header, and the header of the tunnel that the destination port belongs to.
fn after_udp(datagram: IpPayload<'_>) -> NextLayer<'_> {
    let payload = datagram.skip(8)?;
    if u16_at(datagram.captured, 0)? == DNS_PORT {
        return Err(Innermost::Dns(payload));
    }
    let bytes = payload.captured;
    match u16_at(datagram.captured, 2)? {
        DNS_PORT => Err(Innermost::Dns(payload)),
        VXLAN_PORT | LINUX_VXLAN_PORT => ethernet_after(bytes, 8),
        GENEVE_PORT => {
            let option_words = usize::from(u8_at(bytes, 0)? & 0x3f);
            typed_payload(bytes, 2, 8 + 4 * option_words)
        }
        GRE_PORT => after_gre(bytes),
        MPLS_PORT => after_mpls_label(bytes),
        _ => Err(Innermost::UnknownProtocol),
    }
}

/// A GRE header (RFC 1701, RFC 2637). NVGRE is GRE with a key and with Ethernet inside.
pub(crate) struct GreHeader {
    flags: u16,
    /// The position of the addresses in each source route entry.
    pub(crate) source_routes: Vec<Range<usize>>,
    length: usize,
}

impl GreHeader {
    /// The position of the checksum, if the header has one.
    pub(crate) const CHECKSUM: Range<usize> = 4..6;

    const HAS_CHECKSUM: u16 = 0x8000;
    const HAS_ROUTES: u16 = 0x4000;
    const HAS_KEY: u16 = 0x2000;
    const HAS_SEQUENCE_NUMBER: u16 = 0x1000;
    const HAS_ACKNOWLEDGMENT_NUMBER: u16 = 0x0080;

    /// Parses the header at the start of `bytes`.
    pub(crate) fn parse(bytes: &[u8]) -> Result<GreHeader, Innermost<'static>> {
        let flags = u16_at(bytes, 0)?;
        let mut length = 4;
        for optional_word in [
            Self::HAS_CHECKSUM | Self::HAS_ROUTES,
            Self::HAS_KEY,
            Self::HAS_SEQUENCE_NUMBER,
            Self::HAS_ACKNOWLEDGMENT_NUMBER,
        ] {
            if flags & optional_word != 0 {
                length += 4;
            }
        }
        let mut source_routes = Vec::new();
        // An empty entry ends the list.
        while flags & Self::HAS_ROUTES != 0 && !source_routes.last().is_some_and(Range::is_empty) {
            let start = length + 4;
            length = start + usize::from(u8_at(bytes, start - 1)?);
            source_routes.push(start..length);
        }
        Ok(GreHeader {
            flags,
            source_routes,
            length,
        })
    }

    pub(crate) const fn has_checksum(&self) -> bool {
        self.flags & Self::HAS_CHECKSUM != 0
    }
}

fn after_gre(bytes: &[u8]) -> NextLayer<'_> {
    let header = GreHeader::parse(bytes)?;
    let payload = skip(bytes, header.length)?;
    match u16_at(bytes, 2)? {
        // Type I has no header. Only the missing sequence number tells it from type II.
        ether_type::ERSPAN_I_OR_II if header.flags & GreHeader::HAS_SEQUENCE_NUMBER == 0 => ethernet_after(payload, 0),
        ether_type::ERSPAN_I_OR_II | ether_type::ERSPAN_III => after_erspan(payload),
        ether_type => Ok(Layer::EtherPayload(ether_type, payload)),
    }
}

/// Removes an ERSPAN header of type II or III (draft-foschiano-erspan).
fn after_erspan(bytes: &[u8]) -> NextLayer<'_> {
    const VERSION_OF_TYPE_II: u8 = 1;
    const VERSION_OF_TYPE_III: u8 = 2;
    const ETHERNET_FRAME: u16 = 0;
    const IP_PACKET: u16 = 2;

    match u8_at(bytes, 0)? >> 4 {
        VERSION_OF_TYPE_II => ethernet_after(bytes, 8),
        VERSION_OF_TYPE_III => {
            let flags = u16_at(bytes, 10)?;
            let has_subheader = flags & 1 != 0;
            let header_length = if has_subheader { 20 } else { 12 };
            match (flags >> 10) & 0x1f {
                ETHERNET_FRAME => ethernet_after(bytes, header_length),
                IP_PACKET => Ok(Layer::Ip(skip(bytes, header_length)?)),
                _ => Err(Innermost::UnknownProtocol),
            }
        }
        _ => Err(Innermost::UnknownProtocol),
    }
}
