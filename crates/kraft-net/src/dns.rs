//! Parses DNS queries and responses, to learn whether and to what a host name resolves (RFC 1035, section 4.1).

use std::net::IpAddr;

use kraft_protocol::util::{Cache, TimeDelta, Timestamp};

use super::dns_record::{HEADER_LENGTH, ResourceRecord, TYPE_A, TYPE_AAAA, TYPE_AND_CLASS_LENGTH};
use super::relay::MessageHash;

/// The maximum length of a name in bytes.
const MAX_NAME_LENGTH: usize = 255;

/// The response code for success.
const NOERROR: u8 = 0;
/// The response code for a name that does not exist.
const NXDOMAIN: u8 = 3;

/// The meaning of a DNS message for its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DnsKind {
    /// The message is a query.
    Query,
    /// The name has an address.
    Resolved,
    /// The name does not exist.
    NxDomain,
    /// The server has failed or refused to resolve the name.
    ServerError,
    /// The name has no IPv4 address.
    NoAddress,
    /// The response says nothing: it is truncated, or only denies an IPv6 address.
    Inconclusive,
}

/// An address query, or its response.
#[derive(Debug, PartialEq, Eq)]
pub struct DnsMessage {
    /// The queried name, in lower case.
    pub name: Vec<u8>,
    /// The meaning of the message.
    pub kind: DnsKind,
    /// The addresses in a response, as far as it was captured.
    pub addresses: Vec<IpAddr>,
}

impl DnsMessage {
    /// Parses an A or AAAA query or its response. Returns `None` for other messages, and if the question is cut off.
    pub fn parse(message: &[u8]) -> Option<DnsMessage> {
        let (header, mut rest) = message.split_first_chunk::<HEADER_LENGTH>()?;
        let mut name = Vec::new();
        loop {
            let (length, after_length) = rest.split_first()?;
            let (label, after_label) = after_length.split_at_checked(usize::from(*length))?;
            rest = after_label;
            if label.is_empty() {
                break;
            }
            if !name.is_empty() {
                name.push(b'.');
            }
            name.extend(label.iter().map(u8::to_ascii_lowercase));
        }

        let query_type = u16::from_be_bytes(*rest.first_chunk()?);
        if ![TYPE_A, TYPE_AAAA].contains(&query_type) || name.len() > MAX_NAME_LENGTH {
            return None;
        }

        let is_response = header[2] & 0x80 != 0;
        let is_truncated = header[2] & 0x02 != 0;
        let has_records = header[6..8] != [0, 0];
        let kind = match header[3] & 0x0f {
            _ if !is_response => DnsKind::Query,
            NOERROR if has_records => DnsKind::Resolved,
            // A resolver asks for both types, and may go on searching for an IPv6 address after it has found another one.
            _ if is_truncated || query_type == TYPE_AAAA => DnsKind::Inconclusive,
            NOERROR => DnsKind::NoAddress,
            NXDOMAIN => DnsKind::NxDomain,
            _ => DnsKind::ServerError,
        };

        let mut addresses = Vec::new();
        let mut answers = rest.get(TYPE_AND_CLASS_LENGTH..).unwrap_or_default();
        for _ in 0..u16::from_be_bytes([header[6], header[7]]) {
            let Some(record) = ResourceRecord::parse(answers) else {
                break;
            };
            let data = &answers[record.data.clone()];
            match record.record_type {
                TYPE_A => addresses.extend(<[u8; 4]>::try_from(data).map(IpAddr::from)),
                TYPE_AAAA => addresses.extend(<[u8; 16]>::try_from(data).map(IpAddr::from)),
                _ => {}
            }
            answers = &answers[record.data.end..];
        }
        Some(DnsMessage { name, kind, addresses })
    }
}

/// A queried name, and then each name that it may be with a search domain: `a.b.c`, `a.b` and `a`.
pub fn without_search_domains(name: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::successors(Some(name), |name| {
        Some(&name[..name.iter().rposition(|byte| *byte == b'.')?])
    })
}

/// The DNS messages that were captured last.
#[derive(Debug, Default)]
pub struct RecentDnsMessages {
    /// When each message was sent to each host.
    times: Cache<(MessageHash, IpAddr), Timestamp, 256>,
}

impl RecentDnsMessages {
    /// Records a message to `receiver`. Returns whether the same packet was just captured on another interface.
    pub fn is_duplicate(&mut self, message: &[u8], receiver: IpAddr, time: Timestamp) -> bool {
        /// A new query has another id, and a resolver waits much longer than this before it repeats one.
        const DUPLICATE_WINDOW: TimeDelta = TimeDelta::from_millis(10);

        let key = (MessageHash::of(message), receiver);
        let previous = self.times.get(&key).copied();
        self.times.insert(key, time);
        previous.is_some_and(|previous| (time - previous).abs() <= DUPLICATE_WINDOW)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: &[u8] = b"\x07Kafka-1\x08internal\0";

    fn message(flags: [u8; 2], name: &[u8]) -> Vec<u8> {
        let header = [0, 7, flags[0], flags[1], 0, 1, 0, 1, 0, 0, 0, 0];
        [&header, name, &[0, 1, 0, 1]].concat()
    }

    #[test]
    fn reads_the_address_behind_an_alias_unless_it_is_cut_off() {
        let mut response = message([0x81, 0x80], NAME);
        response[7] = 2;
        response.extend(b"\xc0\x0c\0\x05\0\x01\0\0\0\x1e\0\x03\x01a\0");
        response.extend(b"\x01a\0\0\x01\0\x01\0\0\0\x1e\0\x04\x0a\0\0\x07");
        let addresses =
            |end: usize| DnsMessage::parse(&response[..end]).map_or(Vec::new(), |message| message.addresses);
        assert_eq!(addresses(response.len()), [IpAddr::from([10, 0, 0, 7])]);
        assert!((0..response.len()).all(|end| addresses(end).is_empty()));
    }

    #[test]
    fn parses_only_complete_address_queries_and_their_responses() {
        let expected = |kind| {
            Some(DnsMessage {
                name: b"kafka-1.internal".to_vec(),
                kind,
                addresses: Vec::new(),
            })
        };
        let nxdomain = message([0x81, 0x83], NAME);
        assert_eq!(DnsMessage::parse(&nxdomain), expected(DnsKind::NxDomain));
        assert_eq!(
            DnsMessage::parse(&message([0x81, 0x80], NAME)),
            expected(DnsKind::Resolved)
        );

        let query = message([0x01, 0x03], NAME);
        assert_eq!(DnsMessage::parse(&query), expected(DnsKind::Query));
        let pointer_response = message([0x81, 0x83], b"\x01a\0\0\x0c");
        assert_eq!(DnsMessage::parse(&pointer_response), None);
        for end in 0..HEADER_LENGTH + NAME.len() {
            assert_eq!(DnsMessage::parse(&nxdomain[..end]), None, "truncated to {end} bytes");
        }
    }
}
