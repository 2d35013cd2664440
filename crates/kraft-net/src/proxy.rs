//! HAProxy's PROXY protocol, versions 1 and 2: a header that a load balancer sends at the start of a connection.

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
