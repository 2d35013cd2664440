//! Writes JSON that is safe to print on a terminal.

use std::io::{self, Write};

use kraft_protocol::util::text::{is_display_control, is_safe_to_print};
use serde::Serialize;
use serde_json::Serializer;

/// The size in bytes from which a part of a line is passed on. A line can be many times as long as its message.
const MAX_PENDING: usize = 64 << 10;

/// Writes the JSON that `serialize` produces, and a line break. Besides what JSON requires, it escapes the characters that
/// a terminal would execute, and those that hide or reorder text. A parser gets the same strings either way.
///
/// # Errors
/// If `out` or `serialize` fails.
pub(crate) fn write_json_line(
    out: &mut dyn Write,
    serialize: impl FnOnce(&mut Serializer<&mut EscapingWriter>) -> serde_json::Result<()>,
) -> io::Result<()> {
    let mut writer = EscapingWriter {
        out,
        pending: Vec::with_capacity(1 << 10),
    };
    serialize(&mut Serializer::new(&mut writer))?;
    writer.write_pending()?;
    writer.out.write_all(b"\n")
}

/// Like [`write_json_line`], for a small value in indented lines.
pub(crate) fn write_pretty_json(value: &impl Serialize, out: &mut impl Write) -> io::Result<()> {
    for line in serde_json::to_string_pretty(value)?.lines() {
        write_escaped(line.as_bytes(), out)?;
        out.write_all(b"\n")?;
    }
    Ok(())
}

/// Escapes the output of a JSON serializer. This relies on the serializer writing whole characters, and on the
/// characters that need escaping occurring only inside strings.
///
/// The output is collected first: a payload that is itself JSON arrives in fragments of a few bytes, and one test of a whole
/// line is much cheaper than a test of each. So `out` is rarely called, and can be a trait object: the serializers are then
/// compiled once, instead of in both the plugin and the command.
pub(crate) struct EscapingWriter<'w> {
    out: &'w mut dyn Write,
    pending: Vec<u8>,
}

impl EscapingWriter<'_> {
    fn write_pending(&mut self) -> io::Result<()> {
        write_escaped(&self.pending, self.out)?;
        self.pending.clear();
        Ok(())
    }

    #[cold]
    fn write_unbuffered(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_pending()?;
        write_escaped(bytes, self.out)
    }
}

impl Write for EscapingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes)?;
        Ok(bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.pending.len() + bytes.len() > MAX_PENDING {
            return self.write_unbuffered(bytes);
        }
        self.pending.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.write_pending()?;
        self.out.flush()
    }
}

fn write_escaped(json: &[u8], out: &mut dyn Write) -> io::Result<()> {
    let text = std::str::from_utf8(json).map_err(io::Error::other)?;
    if is_safe_to_print(text) {
        return out.write_all(json);
    }
    let mut written = 0;
    for (offset, control) in text.match_indices(is_display_control) {
        out.write_all(&json[written..offset])?;
        for unit in control.encode_utf16() {
            write!(out, "\\u{unit:04x}")?;
        }
        written = offset + control.len();
    }
    out.write_all(&json[written..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pretty_json_keeps_its_line_breaks() {
        let mut text = Vec::new();
        write_pretty_json(&["a\n\u{9b}"], &mut text).expect("a vector can be written");
        assert_eq!(text, b"[\n  \"a\\n\\u009b\"\n]\n");
    }

    #[test]
    fn a_line_is_escaped_in_all_its_parts() {
        for count in [1, MAX_PENDING / 4, MAX_PENDING] {
            let texts = ["é\u{9b}".repeat(count), "\"\u{202e}".repeat(count)];
            let mut line = Vec::new();
            write_json_line(&mut line, |serializer| texts.serialize(serializer)).expect("a vector can be written");

            let escaped = [r"é\u009b".repeat(count), r#"\"\u202e"#.repeat(count)];
            assert_eq!(line, format!("[\"{}\",\"{}\"]\n", escaped[0], escaped[1]).as_bytes());
        }
    }
}
