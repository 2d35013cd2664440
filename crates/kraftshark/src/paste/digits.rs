//! Reads plain hex: pairs of digits with separators and comments, but without offsets.

const FORMATS: &str = "Give pairs of hex digits, a hex dump, or a list or string of bytes as a program prints it. \
    For base64, use: base64 -d | kraftshark decode. For other input, see --notation";
/// The beginnings of the lines that Markdown, `tshark -z follow` and `xxd -i` put around the data.
const TITLES: [&str; 6] = ["```", "=====", "Follow: ", "Filter: ", "Node ", "unsigned int "];
/// The size of the smallest request. Shorter hex in other text is more likely an id.
const MIN_EMBEDDED_BYTES: usize = 10;

/// Whether a line is one that a tool prints around the data.
pub(super) fn is_title(line: &str) -> bool {
    let line = line.trim_start();
    let is_from_socat = line.contains(" length=") && line.contains(" from=");
    is_from_socat || TITLES.iter().any(|title| line.starts_with(title))
}

/// Whether a word consists of pairs of hex digits.
pub(super) fn is_pairs(word: &str) -> bool {
    !word.is_empty() && word.len().is_multiple_of(2) && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The digits after `0x`, or `None` if the word has no such prefix.
pub(super) fn strip_0x(word: &str) -> Option<&str> {
    word.strip_prefix("0x").or(word.strip_prefix("0X"))
}

/// The bytes of pairs of hex digits, or `None` for other text.
pub(super) fn decode_pairs(digits: &str) -> Option<Vec<u8>> {
    data_encoding::HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok()
}

/// Reads a text that has nothing but bytes in these forms: `0a1b 2c`, `0a:1b`, `{0x0a, 0x1b}`, `'0a1b'` or `\x0a\x1b`.
///
/// # Errors
/// If it has anything else, except comments.
pub(super) fn parse(text: &str, notes: &mut Vec<String>) -> Result<Vec<u8>, String> {
    let mut hex = PlainHex::default();
    for (number, line) in (1..).zip(text.lines()) {
        if hex.is_in_comment || !is_title(line) {
            let result = hex.add_line(line);
            result.map_err(|error| format!("line {number} {error}. {FORMATS}"))?;
        }
    }
    if hex.is_in_comment {
        return Err("the last /* has no */".to_owned());
    }
    if hex.has_space_between_escapes {
        notes.push("The spaces between the escapes are skipped. If they are bytes, add --notation c".to_owned());
    }
    Ok(hex.bytes)
}

/// Reads the hex in a line of code or of a log: the only string of hex digits, or everything after a label.
pub(super) fn parse_embedded(text: &str, notes: &mut Vec<String>) -> Option<Vec<u8>> {
    let text = text.trim();
    let mut strings = text.split(['"', '\'']).skip(1).filter(|string| is_long_hex(string));
    let (hex, place) = match (strings.next(), strings.next()) {
        (Some(string), None) => (string, "in quotes"),
        _ => {
            let line = text.lines().next()?;
            let after_label = line.strip_suffix(':').map(str::len);
            let label_end = after_label.or(line.rfind(": ").max(line.rfind('=')))?;
            (&text[label_end + 1..], "after the label in the first line")
        }
    };
    let bytes = parse(hex, notes).ok()?;
    if bytes.len() < MIN_EMBEDDED_BYTES {
        return None;
    }
    notes.push(format!("Only the {} bytes of hex {place} are read", bytes.len()));
    Some(bytes)
}

fn is_long_hex(text: &str) -> bool {
    text.len() >= 2 * MIN_EMBEDDED_BYTES && text.split_whitespace().all(is_pairs)
}

/// The state while the lines are read.
#[derive(Default)]
struct PlainHex {
    bytes: Vec<u8>,
    /// Whether a `/*` has not been closed yet.
    is_in_comment: bool,
    has_space_between_escapes: bool,
}

impl PlainHex {
    /// Appends the bytes of a line, without its comments.
    fn add_line(&mut self, line: &str) -> Result<(), String> {
        let mut rest = line;
        loop {
            if self.is_in_comment {
                let Some((_, after)) = rest.split_once("*/") else {
                    return Ok(());
                };
                rest = after;
            }
            let (code, comment) = rest.split_at(rest.find(['#', '/']).unwrap_or(rest.len()));
            self.add_code(code.trim())?;
            self.is_in_comment = comment.starts_with("/*");
            // Among escapes, `#` may be a byte of a string.
            let is_attached = code.contains('\\') && !code.ends_with(char::is_whitespace);
            if self.is_in_comment {
                rest = &comment["/*".len()..];
            } else if comment.starts_with('/') && !comment.starts_with("//") {
                return Err("has the character '/'".to_owned());
            } else if is_attached && !comment.is_empty() {
                return Err("mixes \\x with other characters".to_owned());
            } else {
                return Ok(());
            }
        }
    }

    fn add_code(&mut self, code: &str) -> Result<(), String> {
        if code.contains("\\x") {
            return self.add_escapes(code);
        }
        // Python's `hexlify` returns bytes.
        let code = code.strip_prefix("b'").or(code.strip_prefix("b\"")).unwrap_or(code);
        let code = code.strip_suffix('\\').unwrap_or(code);
        for word in code.split(|c: char| c.is_whitespace() || ",:;-[]{}\"'`".contains(c)) {
            match strip_0x(word) {
                Some("") => return Err("has 0x without digits".to_owned()),
                Some(digit) if digit.len() == 1 => self.add_digits(&format!("0{digit}"))?,
                digits => self.add_digits(digits.unwrap_or(word))?,
            }
        }
        Ok(())
    }

    /// Appends `\x0a\x1b`. With any other character, the text is a string, in which that character is a byte.
    fn add_escapes(&mut self, code: &str) -> Result<(), String> {
        self.has_space_between_escapes |= code.contains(' ');
        for word in code.split(['\\', ' ']).filter(|word| !word.is_empty()) {
            match word.strip_prefix('x') {
                Some(digits) if digits.len() == 2 => self.add_digits(digits)?,
                _ => return Err("mixes \\x with other characters".to_owned()),
            }
        }
        Ok(())
    }

    fn add_digits(&mut self, digits: &str) -> Result<(), String> {
        if let Some(other) = digits.chars().find(|c| !c.is_ascii_hexdigit()) {
            return Err(format!("has the character {other:?}"));
        }
        let bytes = decode_pairs(digits).ok_or("has a group with an odd number of digits")?;
        self.bytes.extend(bytes);
        Ok(())
    }
}
