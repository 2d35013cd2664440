//! Parses DNS responses, to learn whether a host name resolves (RFC 1035, section 4.1).

use std::net::IpAddr;

use super::relay::MessageHash;
use crate::util::bounded::BoundedMap;
use crate::util::time::{TimeDelta, Timestamp};

/// The length of the DNS header in bytes.
const HEADER_LENGTH: usize = 12;

/// The response code for success.
const NOERROR: u8 = 0;
/// The response code for a name that does not exist.
const NXDOMAIN: u8 = 3;

/// The query types for an address: A and AAAA.
const ADDRESS_QUERY_TYPES: [[u8; 2]; 2] = [[0, 1], [0, 28]];

/// The result of an address query.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DnsResponse {
    /// The queried name, in lower case.
    pub(crate) name: Vec<u8>,
    /// True if the name has an address, false for NXDOMAIN.
    pub(crate) exists: bool,
}

impl DnsResponse {
    /// Parses the response to an A or AAAA query. Returns `None` for other or truncated messages, and for a response
    /// that has neither a record nor NXDOMAIN.
    pub(crate) fn parse(message: &[u8]) -> Option<DnsResponse> {
        let (header, mut rest) = message.split_first_chunk::<HEADER_LENGTH>()?;
        let is_response = header[2] & 0x80 != 0;
        if !is_response {
            return None;
        }
        let response_code = header[3] & 0x0f;
        let has_records = header[6..8] != [0, 0];
        let exists = match response_code {
            NOERROR if has_records => true,
            NXDOMAIN => false,
            _ => return None,
        };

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

        let query_type = rest.first_chunk()?;
        if !ADDRESS_QUERY_TYPES.contains(query_type) {
            return None;
        }
        Some(DnsResponse { name, exists })
    }
}

/// The DNS responses that were captured last.
#[derive(Debug, Default)]
pub(crate) struct RecentResponses {
    /// When each message was sent to each host.
    times: BoundedMap<(MessageHash, Option<IpAddr>), Timestamp, 256>,
}

impl RecentResponses {
    /// Records a response to `querier`. Returns whether the same packet was just captured on another interface.
    pub(crate) fn is_duplicate(&mut self, message: &[u8], querier: Option<IpAddr>, time: Timestamp) -> bool {
        /// A new query has another id, and a resolver waits much longer than this before it repeats one.
        const DUPLICATE_WINDOW: TimeDelta = TimeDelta::from_millis(10);

        let key = (MessageHash::of(message), querier);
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
    fn parses_only_complete_responses_to_address_queries() {
        let expected = |exists| {
            Some(DnsResponse {
                name: b"kafka-1.internal".to_vec(),
                exists,
            })
        };
        let nxdomain = message([0x81, 0x83], NAME);
        assert_eq!(DnsResponse::parse(&nxdomain), expected(false));
        assert_eq!(DnsResponse::parse(&message([0x81, 0x80], NAME)), expected(true));

        let query = message([0x01, 0x03], NAME);
        assert_eq!(DnsResponse::parse(&query), None);
        let pointer_response = message([0x81, 0x83], b"\x01a\0\0\x0c");
        assert_eq!(DnsResponse::parse(&pointer_response), None);
        for end in 0..HEADER_LENGTH + NAME.len() {
            assert_eq!(DnsResponse::parse(&nxdomain[..end]), None, "truncated to {end} bytes");
        }
    }
}
