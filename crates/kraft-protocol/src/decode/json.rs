//! Recognizes values that are JSON documents (RFC 8259), and measures them for a reader with limits.

use serde::de::IgnoredAny;

/// The dimensions of a JSON document.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JsonShape {
    /// The number of members and elements at any depth. An empty object or array counts as having one.
    pub values: usize,
    /// The number of objects and arrays around the innermost value.
    pub depth: usize,
    /// The number of escape sequences in all strings.
    pub escapes: usize,
    /// The length of the longest name of a member, in bytes.
    pub longest_name: usize,
}

impl JsonShape {
    /// Measures a valid object or array. Returns `None` for anything else: a bare number or word could just as well be
    /// plain text.
    pub fn of(bytes: &[u8]) -> Option<JsonShape> {
        if !matches!(bytes.trim_ascii_start(), [b'{' | b'[', ..]) {
            return None;
        }
        serde_json::from_str::<IgnoredAny>(std::str::from_utf8(bytes).ok()?).ok()?;

        let mut shape = JsonShape::default();
        let mut depth = 0;
        let mut last_string = 0;
        let mut rest = bytes.iter();
        while let Some(byte) = rest.next() {
            match byte {
                b'"' => last_string = skip_string(&mut rest, &mut shape.escapes),
                b':' => shape.longest_name = shape.longest_name.max(last_string),
                b',' => shape.values += 1,
                b'{' | b'[' => {
                    depth += 1;
                    shape.values += 1;
                    shape.depth = shape.depth.max(depth);
                }
                b'}' | b']' => depth -= 1,
                _ => {}
            }
        }
        Some(shape)
    }
}

/// Consumes a string after its opening quote, counts its escape sequences, and returns its length.
fn skip_string(rest: &mut std::slice::Iter<u8>, escapes: &mut usize) -> usize {
    let before = rest.len();
    while let Some(byte) = rest.next() {
        if *byte == b'"' {
            break;
        }
        if *byte == b'\\' {
            *escapes += 1;
            rest.next();
        }
    }
    before - rest.len() - 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn punctuation_inside_strings_does_not_count() {
        let expected = JsonShape {
            values: 4,
            depth: 2,
            escapes: 1,
            longest_name: 4,
        };
        assert_eq!(JsonShape::of(br#" {"a": "]]\",:{", "tags": [1, 2]}"#), Some(expected));
    }
}
