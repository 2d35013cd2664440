//! Parses bytes as Python, Java, Go and Node print them.
//!
//! As for hex, an error does not quote the input: it may contain a password.

/// The phrases at the end of a list that Node has shortened: `... 12 more bytes`.
const SHORTENED: [&str; 2] = [" more byte", " more item"];

/// Returns the bytes in a literal of Python, a quoted string of Go, a `Buffer` of Node, or a list of numbers. Returns
/// `None` for other text.
pub(crate) fn parse(text: &str) -> Option<Result<Vec<u8>, String>> {
    let text = text.trim();
    if let Some(literals) = python_literals(text) {
        return Some(parse_python(literals));
    }
    if let Some(bytes) = parse_quoted(text) {
        return Some(Ok(bytes));
    }
    let content = list_content(text)?;
    if SHORTENED.iter().any(|end| content.contains(end)) {
        return Some(Err(
            "Node has left out the end of the bytes. Print buffer.toString('hex')".to_owned(),
        ));
    }
    let words = content.split(|c: char| c.is_whitespace() || c == ',');
    let words: Vec<&str> = words.filter(|word| !word.is_empty() && *word != "(byte)").collect();
    if text.starts_with("<Buffer") {
        return words
            .iter()
            .map(|word| parse_hex_byte(word))
            .collect::<Option<_>>()
            .map(Ok);
    }
    // Tell a list of numbers from plain hex by the zero byte that each message has: plain hex writes it as `00`.
    if !words.iter().any(|word| matches!(*word, "0" | "0x0" | "0x00")) {
        return None;
    }
    parse_numbers(&words)
}

/// The text from the first `b'` on, if it has escape sequences. Without any, as from `hexlify`, it is hex.
fn python_literals(text: &str) -> Option<&str> {
    let call = text.strip_prefix("bytearray(").or(text.strip_prefix('('));
    let literals = call.and_then(|call| call.strip_suffix(')')).unwrap_or(text).trim();
    let is_literal = literals.starts_with("b'") || literals.starts_with("b\"");
    if is_literal && literals.contains('\\') {
        Some(literals)
    } else {
        None
    }
}

/// Parses literals that follow each other, as `pprint` breaks them into lines.
fn parse_python(literals: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let mut rest = literals.as_bytes();
    while !rest.is_empty() {
        rest = match rest {
            [b'b', quote @ (b'\'' | b'"'), content @ ..] => read_literal(content, *quote, &mut bytes)?,
            [b'#', ..] => &rest[rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len())..],
            _ => return Err("there is other text after the literal of Python. Give only b'...'".to_owned()),
        };
        rest = rest.trim_ascii_start();
    }
    Ok(bytes)
}

/// Parses one string as Go prints it with `%q`.
fn parse_quoted(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let rest = read_literal(text.strip_prefix('"')?.as_bytes(), b'"', &mut bytes).ok()?;
    if rest.is_empty() && bytes.contains(&0) {
        Some(bytes)
    } else {
        None
    }
}

/// Appends the bytes up to the closing quote, and returns the text after it.
fn read_literal<'a>(mut text: &'a [u8], quote: u8, bytes: &mut Vec<u8>) -> Result<&'a [u8], String> {
    const COPY_AGAIN: &str = "Copy it again, or print data.hex()";
    let unknown_escape = || format!("the literal of Python has an escape that it never prints. {COPY_AGAIN}");
    loop {
        let (byte, rest) = match text {
            [first, rest @ ..] if *first == quote => return Ok(rest),
            [b'\\', b'x', high, low, rest @ ..] => {
                let byte = parse_hex_byte(&String::from_utf8_lossy(&[*high, *low]));
                (byte.ok_or_else(unknown_escape)?, rest)
            }
            [b'\\', b'n', rest @ ..] => (b'\n', rest),
            [b'\\', b'r', rest @ ..] => (b'\r', rest),
            [b'\\', b't', rest @ ..] => (b'\t', rest),
            [b'\\', b'a', rest @ ..] => (0x07, rest),
            [b'\\', b'b', rest @ ..] => (0x08, rest),
            [b'\\', b'v', rest @ ..] => (0x0b, rest),
            [b'\\', b'f', rest @ ..] => (0x0c, rest),
            [b'\\', escaped @ (b'\\' | b'\'' | b'"'), rest @ ..] => (*escaped, rest),
            [b'\\', ..] => return Err(unknown_escape()),
            [plain @ b' '..=b'~', rest @ ..] => (*plain, rest),
            _ => {
                return Err(format!(
                    "the literal of Python is cut or has a line break. {COPY_AGAIN}"
                ));
            }
        };
        bytes.push(byte);
        text = rest;
    }
}

/// The text between the brackets of `[0, 13]`, `[]byte{0x0, 0xd}`, `Uint8Array(2) [0, 13]`, `<Buffer 00 0d>` and the like.
fn list_content(text: &str) -> Option<&str> {
    if let Some(content) = text.strip_prefix("<Buffer") {
        return content.strip_suffix('>');
    }
    // `JSON.stringify` of a Buffer.
    let object = text.strip_prefix(r#"{"type":"Buffer","data":"#);
    let list = object.and_then(|object| object.strip_suffix('}')).unwrap_or(text);
    let (before, content) = list
        .trim_end_matches(';')
        .strip_suffix([']', '}'])?
        .rsplit_once(['[', '{'])?;
    // Anything before the last list must be its type, and not more bytes.
    let is_type = !before.contains(['\n', ',']) && !before.starts_with(|c: char| c.is_ascii_digit());
    let has_other_list = before.replace("[]", "").contains(['[', '{']);
    if is_type && !has_other_list {
        Some(content)
    } else {
        None
    }
}

/// Parses decimal numbers, which in Java have a sign, and those after `0x`. Returns `None` if a word is no such number.
fn parse_numbers(words: &[&str]) -> Option<Result<Vec<u8>, String>> {
    let mut bytes = Vec::new();
    for (position, word) in (1..).zip(words) {
        let number = match word.strip_prefix("0x") {
            Some(digits) if digits.len() <= 2 => i64::from_str_radix(digits, 16).ok()?,
            // Decimal numbers have no leading zeros.
            _ if word.len() > 1 && word.starts_with('0') => return None,
            _ => word.parse().ok()?,
        };
        if !(-128..=255).contains(&number) {
            return Some(Err(format!("number {position} of the list is no byte")));
        }
        bytes.push(number as u8);
    }
    Some(Ok(bytes))
}

fn parse_hex_byte(digits: &str) -> Option<u8> {
    match data_encoding::HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok()?[..] {
        [byte] => Some(byte),
        _ => None,
    }
}
