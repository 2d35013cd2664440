//! Reads the ICMP errors with which a host or a router says that it could not deliver a TCP segment (RFC 792, RFC 4443).

use std::net::SocketAddr;

use etherparse::{IpNumber, LaxIpSlice};

use super::icmp_error::IcmpError;
use super::tcp::{TcpHeader, WindowScale};

/// The length in bytes of an ICMP error before the packet that it quotes.
const ICMP_HEADER_LENGTH: usize = 8;

/// The start of a TCP segment in an ICMP error. [`undelivered_syn`](super::TcpStreams::undelivered_syn) decides whether it is a
/// SYN, because a router need not quote the flags.
#[derive(Clone, Copy, Debug)]
pub struct QuotedSegment {
    /// The header, if it is that of a SYN.
    pub(super) header: TcpHeader,
    /// Whether the flags are quoted, and are those of a client's SYN.
    pub(super) has_syn_flag: bool,
}

impl QuotedSegment {
    /// Reads a message of ICMP or ICMPv6. Returns `None` unless it is an [`IcmpError`] about TCP.
    pub fn parse(message: &[u8], is_ipv6: bool) -> Option<QuotedSegment> {
        const FLAGS_AT: usize = 13;
        const SYN: u8 = 0x02;
        const ACK: u8 = 0x10;

        let (&[message_type, code, ..], packet) = message.split_first_chunk::<ICMP_HEADER_LENGTH>()?;
        let error = IcmpError::of(is_ipv6, message_type, code)?;
        let (ip, _) = LaxIpSlice::from_slice(packet).ok()?;
        if ip.payload_ip_number() != IpNumber::TCP || ip.is_fragmenting_payload() {
            return None;
        }

        let tcp = ip.payload().payload;
        let (source_port, rest) = tcp.split_first_chunk()?;
        let (destination_port, rest) = rest.split_first_chunk()?;
        let header = TcpHeader {
            source: SocketAddr::new(ip.source_addr(), u16::from_be_bytes(*source_port)),
            destination: SocketAddr::new(ip.destination_addr(), u16::from_be_bytes(*destination_port)),
            ip_id: 0,
            seq: u32::from_be_bytes(*rest.first_chunk()?),
            ack: None,
            is_syn: true,
            is_fin: false,
            is_rst: false,
            window: 0,
            scale: WindowScale::Unknown,
            tsval: None,
            length: 0,
            is_tls: false,
            proxy_header: 0,
            proxied_client: None,
            is_size_prefixed: false,
            icmp_error: Some(error),
        };
        let has_syn_flag = tcp.get(FLAGS_AT).is_some_and(|flags| flags & (SYN | ACK) == SYN);
        Some(QuotedSegment { header, has_syn_flag })
    }
}
