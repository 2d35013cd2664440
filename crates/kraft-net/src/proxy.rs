//! HAProxy's PROXY protocol, versions 1 and 2: a header that a load balancer sends at the start of a connection.

use std::net::{IpAddr, SocketAddr};

/// The start of a version 2 header. Two bytes for command and address family follow, then two for the remaining length.
const SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";

/// The maximum length in bytes of a version 1 header, which is a line of text.
const MAX_V1_LENGTH: usize = 107;

/// The length in bytes of the PROXY header at the start of `bytes`. Returns 0 if there is none, or if it is incomplete.
pub fn header_length(bytes: &[u8]) -> u32 {
    let length = v2_length(bytes).or_else(|| v1_length(bytes));
    match length {
        Some(length) if length <= bytes.len() => length as u32,
        _ => 0,
    }
}

/// The client that a PROXY header names. This is smaller than a `SocketAddr`, because each TCP header has room for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProxiedClient {
    host: IpAddr,
    port: u16,
}

impl ProxiedClient {
    /// Reads a complete header. Returns `None` if it names no TCP client, as with `LOCAL` and `UNKNOWN`.
    pub fn read(header: &[u8]) -> Option<ProxiedClient> {
        let (host, port) = match header.strip_prefix(SIGNATURE) {
            Some(rest) => v2_source(rest)?,
            None => v1_source(header.strip_prefix(b"PROXY ")?)?,
        };
        // A listener for both IP versions reports an IPv4 client as `::ffff:10.0.0.1`.
        let host = host.to_canonical();
        if host.is_unspecified() {
            return None;
        }
        Some(ProxiedClient { host, port })
    }

    /// The address from which the client has connected to the load balancer.
    pub const fn address(self) -> SocketAddr {
        SocketAddr::new(self.host, self.port)
    }
}

fn v1_source(line: &[u8]) -> Option<(IpAddr, u16)> {
    let mut words = std::str::from_utf8(line).ok()?.split(' ');
    if !matches!(words.next()?, "TCP4" | "TCP6") {
        return None;
    }
    let host = words.next()?.parse().ok()?;
    let _destination = words.next()?;
    let port = words.next()?.parse().ok()?;
    Some((host, port))
}

fn v2_source(after_signature: &[u8]) -> Option<(IpAddr, u16)> {
    const PROXY_COMMAND: u8 = 0x21;
    const TCP_OVER_IPV4: u8 = 0x11;
    const TCP_OVER_IPV6: u8 = 0x21;

    let (&[command, family, _, _], addresses) = after_signature.split_first_chunk()?;
    // The ports follow the addresses of the source and the destination.
    let (host, port_at) = match (command, family) {
        (PROXY_COMMAND, TCP_OVER_IPV4) => (IpAddr::from(*addresses.first_chunk::<4>()?), 8),
        (PROXY_COMMAND, TCP_OVER_IPV6) => (IpAddr::from(*addresses.first_chunk::<16>()?), 32),
        _ => return None,
    };
    let port = u16::from_be_bytes(*addresses.get(port_at..)?.first_chunk()?);
    Some((host, port))
}

fn v1_length(bytes: &[u8]) -> Option<usize> {
    if !bytes.starts_with(b"PROXY ") {
        return None;
    }
    let newline = bytes.iter().take(MAX_V1_LENGTH).position(|byte| *byte == b'\n')?;
    Some(newline + 1)
}

fn v2_length(bytes: &[u8]) -> Option<usize> {
    let [_command, _family, high, low] = *bytes.strip_prefix(SIGNATURE)?.first_chunk()?;
    let remaining = u16::from_be_bytes([high, low]);
    Some(SIGNATURE.len() + 4 + usize::from(remaining))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client_of(header: &[u8]) -> Option<String> {
        Some(ProxiedClient::read(header)?.address().to_string())
    }

    fn v2(command: u8, family: u8, addresses: &[u8]) -> Vec<u8> {
        [SIGNATURE, &[command, family, 0, addresses.len() as u8], addresses].concat()
    }

    const IPV4: [u8; 12] = [10, 0, 0, 1, 10, 0, 0, 2, 0, 7, 0, 9];

    #[test]
    fn both_versions_name_the_client() {
        let ipv6 = [&[0xfd][..], &[0; 14], &[1], &[2; 16], &[0, 7, 0, 9]].concat();
        let with_tlv = [&IPV4[..], &[4, 0, 1, 0]].concat();
        for (header, client) in [
            (&b"PROXY TCP4 10.0.0.1 10.0.0.2 7 9\r\n"[..], "10.0.0.1:7"),
            (b"PROXY TCP6 fd00::1 fd00::2 7 9\r\n", "[fd00::1]:7"),
            (b"PROXY TCP6 ::ffff:10.0.0.1 ::ffff:10.0.0.2 7 9\r\n", "10.0.0.1:7"),
            (&v2(0x21, 0x11, &IPV4), "10.0.0.1:7"),
            (&v2(0x21, 0x11, &with_tlv), "10.0.0.1:7"),
            (&v2(0x21, 0x21, &ipv6), "[fd00::1]:7"),
        ] {
            assert_eq!(client_of(header).as_deref(), Some(client));
        }
    }

    #[test]
    fn a_health_check_or_a_broken_header_names_no_client() {
        for header in [
            &b"PROXY UNKNOWN\r\n"[..],
            b"PROXY UNKNOWN 10.0.0.1 10.0.0.2 7 9\r\n",
            b"PROXY TCP4 0.0.0.0 0.0.0.0 0 0\r\n",
            b"PROXY TCP4 host 10.0.0.2 7 9\r\n",
            &v2(0x20, 0x11, &IPV4),
            &v2(0x21, 0x00, &IPV4),
            &v2(0x21, 0x21, &IPV4),
        ] {
            assert_eq!(client_of(header), None);
        }
    }

    #[test]
    fn only_a_complete_header_has_a_length() {
        let binary = [SIGNATURE, &[0x21, 0x11, 0, 12], &[7; 12]].concat();
        for header in [&b"PROXY TCP4 10.0.0.1 10.0.0.2 40000 9092\r\n"[..], &binary] {
            assert_eq!(header_length(header), header.len() as u32);
            assert_eq!(header_length(&[header, b"\0\0\0\n"].concat()), header.len() as u32);
            assert!((0..header.len()).all(|end| header_length(&header[..end]) == 0));
        }
        assert_eq!(
            header_length(&[&b"PROXY "[..], &[b'x'; 101], b"\n"].concat()),
            0,
            "the line is too long"
        );
    }
}
