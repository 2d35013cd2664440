//! The header that a load balancer sends at the start of a connection: HAProxy's PROXY protocol, version 1 or 2.

/// What a header of version 2 starts with. Two bytes for command and family follow, and then the length of the rest.
const SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
/// The maximum length of a header of version 1, which is a line of text.
const LONGEST_LINE: usize = 107;

/// The length of the header that these bytes start with. 0 if there is none, or if it is not complete.
pub(crate) fn header_length(bytes: &[u8]) -> u32 {
    let length = match bytes.strip_prefix(SIGNATURE) {
        Some(&[_, _, high, low, ..]) => Some(SIGNATURE.len() + 4 + usize::from(u16::from_be_bytes([high, low]))),
        None if bytes.starts_with(b"PROXY ") => bytes
            .iter()
            .take(LONGEST_LINE)
            .position(|byte| *byte == b'\n')
            .map(|end| end + 1),
        _ => None,
    };
    length.filter(|length| *length <= bytes.len()).unwrap_or(0) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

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
