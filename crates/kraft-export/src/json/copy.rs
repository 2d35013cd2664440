//! Takes the JSON of a key or value into a line or a tree. Its numbers keep their digits.

use std::borrow::Cow;

use serde::de::IgnoredAny;

use super::escape::is_plain;
use super::writer::JsonWriter;

/// The maximum number of objects and arrays around a value. Many parsers accept 128 levels, and the line is one of them.
const MAX_DEPTH: usize = 127;

/// Adds a document as the member `name`, without white space. Adds nothing if it is invalid.
pub(crate) fn copy_document(name: &'static str, document: &[u8], json: &mut JsonWriter) {
    let Some(text) = as_valid_json(document) else { return };
    if is_compact_ascii(document) {
        json.key(name).raw(document);
    } else {
        json.attempt(|json| copy_tokens(text, json.key(name)).is_some());
    }
}

/// Whether valid JSON certainly needs no change, as most that serializers write does not.
fn is_compact_ascii(document: &[u8]) -> bool {
    // Unlike `all`, a fold has no branch, so the compiler tests many bytes at once.
    let needs_no_escape = document
        .iter()
        .fold(true, |all, &byte| all & (is_plain(byte) | (byte == b'"')));
    // Outside strings, spaces are at an end of the document, or next to punctuation.
    let may_be_outside = |at: usize| {
        let before = at.checked_sub(1).map(|before| document[before]);
        matches!(before, None | Some(b'{' | b'[' | b',' | b':'))
            || matches!(document.get(at + 1), None | Some(b'}' | b']' | b',' | b':'))
    };
    needs_no_escape
        && !memchr::memchr_iter(b' ', document).any(may_be_outside)
        && (document.len() <= 2 * MAX_DEPTH || memchr::memchr2_iter(b'{', b'[', document).count() <= MAX_DEPTH)
}

fn as_valid_json(document: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(document).ok()?;
    serde_json::from_str::<IgnoredAny>(text).ok()?;
    Some(text)
}

/// Copies valid JSON. Returns `None` if it is too deep, or has a string with half a surrogate pair.
fn copy_tokens(text: &str, json: &mut JsonWriter) -> Option<()> {
    let bytes = text.as_bytes();
    let mut depth = 0;
    // The bytes from here up to `at` can be copied as they are.
    let mut start = 0;
    let mut at = 0;
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => {
                let plain_end = at + 1 + bytes[at + 1..].iter().take_while(|byte| is_plain(**byte)).count();
                if bytes[plain_end] == b'"' {
                    at = plain_end + 1;
                    continue;
                }
                let end = string_end(bytes, plain_end);
                json.raw(&bytes[start..at]);
                add_string(&text[at..end], json)?;
                start = end;
                at = end;
                continue;
            }
            b'{' | b'[' if depth == MAX_DEPTH => return None,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            b' ' | b'\t' | b'\n' | b'\r' => {
                json.raw(&bytes[start..at]);
                start = at + 1;
            }
            _ => {}
        }
        at += 1;
    }
    json.raw(&bytes[start..]);
    Some(())
}

/// The position after the closing quote of a valid string. `at` is inside it, but not inside an escape.
fn string_end(bytes: &[u8], mut at: usize) -> usize {
    while bytes[at] != b'"' {
        at += if bytes[at] == b'\\' { 2 } else { 1 };
    }
    at + 1
}

/// Adds a string with our escapes instead of its own.
fn add_string(quoted: &str, json: &mut JsonWriter) -> Option<()> {
    if quoted.contains('\\') {
        json.value(&serde_json::from_str::<String>(quoted).ok()?);
    } else {
        json.value(&quoted[1..quoted.len() - 1]);
    }
    Some(())
}

/// Parses a document; `None` if it is invalid. A number that a tree cannot hold with all its digits becomes a string.
pub(crate) fn parse_document(document: &[u8]) -> Option<serde_json::Value> {
    serde_json::from_str(&quote_long_numbers(as_valid_json(document)?)).ok()
}

fn quote_long_numbers(text: &str) -> Cow<'_, str> {
    let bytes = text.as_bytes();
    let mut quoted = String::new();
    let mut start = 0;
    let mut at = 0;
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => at = string_end(bytes, at + 1),
            b'-' | b'0'..=b'9' => {
                let is_in_number = |byte: &&u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
                let end = at + bytes[at..].iter().take_while(is_in_number).count();
                if !fits_in_tree(&text[at..end]) {
                    quoted.extend([&text[start..at], "\"", &text[at..end], "\""]);
                    start = end;
                }
                at = end;
            }
            _ => at += 1,
        }
    }
    if start == 0 {
        text.into()
    } else {
        (quoted + &text[start..]).into()
    }
}

/// Whether a number is an integer of 64 bits, or what a double gives when it is printed with as many digits.
fn fits_in_tree(number: &str) -> bool {
    /// A double holds any decimal with this many digits, and is identified by two more.
    const EXACT_DIGITS: usize = 15;

    if number.parse::<i64>().is_ok() || number.parse::<u64>().is_ok() {
        return true;
    }
    let digits = significant_digits(number);
    let double = number.parse::<f64>().unwrap_or(f64::NAN);
    match digits.len() {
        0 => true,
        _ if !double.is_normal() => false,
        1..=EXACT_DIGITS => true,
        count => count <= EXACT_DIGITS + 2 && significant_digits(&format!("{double:.*e}", count - 1)) == digits,
    }
}

/// The digits before the exponent, without zeros at either end.
fn significant_digits(number: &str) -> String {
    let mantissa = number.split(['e', 'E']).next().unwrap_or(number);
    mantissa.trim_matches(['-', '.', '0']).replace('.', "")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::writer::tests::line_of;
    use super::*;

    /// The copy of a document, or nothing.
    fn copy(document: &str) -> String {
        let line = line_of(|json| {
            json.raw(b"{");
            copy_document("x", document.as_bytes(), json);
            json.raw(b"}");
        });
        let member = &line[1..line.len() - 1];
        member.strip_prefix("\"x\":").unwrap_or(member).to_owned()
    }

    #[test]
    fn a_copy_has_no_white_space_and_our_escapes() {
        let document =
            "\n{ \"a b\" : [1, null, true, [], {}],\t\"K\u{f6}ln\": \"\\u00e9\\/\\\"\u{9b}\\ud83d\\ude00\" } ";
        assert_eq!(copy(document), r#"{"a b":[1,null,true,[],{}],"Köln":"é/\"\u009b😀"}"#);
        for spaced in [" [1]", "[1] ", "[ 1]", "[1  ]"] {
            assert_eq!(copy(spaced), "[1]");
        }
        assert_eq!(copy(r#"{"a b" :"c, d"}"#), r#"{"a b":"c, d"}"#);
        assert_eq!(copy("\"\u{7f}\""), r#""\u007f""#);
    }

    #[test]
    fn a_copy_has_each_digit_and_each_member() {
        let long = format!("[{}1]", "12345,".repeat(50_000));
        for document in [
            "[123456789012345678901234,1234567890.123456789012,1.50,-0,1e999]",
            r#"{"a":1,"a":2}"#,
            &long,
        ] {
            assert_eq!(copy(document), document);
        }
    }

    #[test]
    fn a_document_that_would_spoil_the_line_is_left_out() {
        let deep = "[".repeat(200) + &"]".repeat(200);
        for document in [r#"{"a": 1} x"#, "[\"a\tb\"]", r#"["\ud83d"]"#, "[1,", &deep] {
            assert_eq!(copy(document), "", "{document}");
            assert_eq!(parse_document(document.as_bytes()), None, "{document}");
        }
    }

    #[test]
    fn a_tree_has_a_string_for_each_number_that_would_lose_digits() {
        let exact = "[18446744073709551615, -12.50, 0.0, 1e300, 0.10000000000000001, 0.30000000000000004, \"1e999\"]";
        let expected = json!([u64::MAX, -12.5, 0.0, 1e300, 0.1, 0.300_000_000_000_000_04, "1e999"]);
        assert_eq!(parse_document(exact.as_bytes()), Some(expected));

        let long = [
            "123456789012345678901234",
            "1234567890.123456789012",
            "9007199254740993.0",
            "1e999",
            "1e-999",
        ];
        let document = format!("[{}]", long.join(", "));
        assert_eq!(parse_document(document.as_bytes()), Some(json!(long)));
    }
}
