//! Writes JSON that is safe to print on a terminal.

use std::io::{self, Write};

use serde_json::Serializer;
use serde_json::ser::Formatter;

use crate::util::text::{is_display_control, is_safe_to_print};

/// A serializer for one line of JSON. Besides what JSON requires, it escapes the characters that a terminal would
/// execute, and those that hide or reorder text. A parser gets the same strings either way.
pub(super) fn json_serializer<W: Write>(out: W) -> Serializer<W, TerminalFormatter> {
    Serializer::with_formatter(out, TerminalFormatter)
}

/// The formatter of [`json_serializer`].
pub(super) struct TerminalFormatter;

impl Formatter for TerminalFormatter {
    fn write_string_fragment<W: ?Sized + Write>(&mut self, out: &mut W, fragment: &str) -> io::Result<()> {
        if is_safe_to_print(fragment) {
            return out.write_all(fragment.as_bytes());
        }
        let mut written = 0;
        for (offset, control) in fragment.match_indices(is_display_control) {
            out.write_all(&fragment.as_bytes()[written..offset])?;
            for unit in control.encode_utf16() {
                write!(out, "\\u{unit:04x}")?;
            }
            written = offset + control.len();
        }
        out.write_all(&fragment.as_bytes()[written..])
    }
}
