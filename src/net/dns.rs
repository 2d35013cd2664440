//! Names that a name server does not know (RFC 1035, 4.1).

/// The length of the header of a DNS message.
const HEADER: usize = 12;
/// The name does not exist (NXDOMAIN).
const NAME_ERROR: u8 = 3;

/// The name in a response that says that this name does not exist, in lower case.
pub(crate) fn unknown_name(message: &[u8]) -> Option<Vec<u8>> {
    let is_response = message.get(2)? & 0x80 != 0;
    if !is_response || message.get(3)? & 0x0f != NAME_ERROR {
        return None;
    }
    let (mut name, mut rest) = (Vec::new(), message.get(HEADER..)?);
    loop {
        let (length, after) = rest.split_first()?;
        let (label, after) = after.split_at_checked(usize::from(*length))?;
        if label.is_empty() {
            return Some(name);
        }
        if !name.is_empty() {
            name.push(b'.');
        }
        name.extend(label.iter().map(u8::to_ascii_lowercase));
        rest = after;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(flags: [u8; 2], question: &[u8]) -> Vec<u8> {
        [&[0, 7, flags[0], flags[1], 0, 1, 0, 0, 0, 0, 0, 0], question, &[0, 1, 0, 1]].concat()
    }

    #[test]
    fn only_a_response_says_that_a_name_does_not_exist() {
        let question = b"\x07Kafka-1\x08internal\0";
        assert_eq!(unknown_name(&message([0x81, 0x83], question)).as_deref(), Some(&b"kafka-1.internal"[..]));
        assert_eq!(unknown_name(&message([0x81, 0x80], question)), None, "it exists");
        assert_eq!(unknown_name(&message([0x01, 0x03], question)), None, "that is a question");
        let whole = message([0x81, 0x83], question);
        assert!((0..HEADER + question.len()).all(|end| unknown_name(&whole[..end]).is_none()), "it is cut off");
    }
}
