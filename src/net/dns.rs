//! Whether a name server knows the name of a host (RFC 1035, 4.1).

/// The length of the header of a DNS message.
const HEADER: usize = 12;
/// The name does not exist (NXDOMAIN).
const NAME_ERROR: u8 = 3;
/// The types of questions for an address: A and AAAA.
const ADDRESS: [[u8; 2]; 2] = [[0, 1], [0, 28]];

/// What a name server says of a host.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DnsResponse {
    /// The name, in lower case.
    pub(crate) name: Vec<u8>,
    /// Whether it has an address. If not, the name does not exist.
    pub(crate) exists: bool,
}

impl DnsResponse {
    /// Reads a response that has an address, or says that the name does not exist.
    pub(crate) fn parse(message: &[u8]) -> Option<DnsResponse> {
        let (header, mut rest) = message.split_first_chunk::<HEADER>()?;
        let is_response = header[2] & 0x80 != 0;
        let has_answers = header[6..8] != [0, 0];
        let exists = match header[3] & 0x0f {
            0 if is_response && has_answers => true,
            NAME_ERROR if is_response => false,
            _ => return None,
        };
        let mut name = Vec::new();
        loop {
            let (length, after) = rest.split_first()?;
            let (label, after) = after.split_at_checked(usize::from(*length))?;
            if label.is_empty() {
                return ADDRESS
                    .contains(after.first_chunk()?)
                    .then_some(DnsResponse { name, exists });
            }
            if !name.is_empty() {
                name.push(b'.');
            }
            name.extend(label.iter().map(u8::to_ascii_lowercase));
            rest = after;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(flags: [u8; 2], question: &[u8]) -> Vec<u8> {
        [
            &[0, 7, flags[0], flags[1], 0, 1, 0, 1, 0, 0, 0, 0],
            question,
            &[0, 1, 0, 1],
        ]
        .concat()
    }

    #[test]
    fn only_a_response_says_that_a_name_does_not_exist() {
        let question = b"\x07Kafka-1\x08internal\0";
        let answer = |exists| {
            Some(DnsResponse {
                name: b"kafka-1.internal".to_vec(),
                exists,
            })
        };
        assert_eq!(DnsResponse::parse(&message([0x81, 0x83], question)), answer(false));
        assert_eq!(DnsResponse::parse(&message([0x81, 0x80], question)), answer(true));
        assert_eq!(
            DnsResponse::parse(&message([0x01, 0x03], question)),
            None,
            "that is a question"
        );
        assert_eq!(
            DnsResponse::parse(&message([0x81, 0x83], b"\x01a\0\0\x0c")),
            None,
            "it asks for no address"
        );
        let whole = message([0x81, 0x83], question);
        assert!(
            (0..HEADER + question.len()).all(|end| DnsResponse::parse(&whole[..end]).is_none()),
            "it is cut off"
        );
    }
}
