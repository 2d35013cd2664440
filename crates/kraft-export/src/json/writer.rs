//! Assembles a line, and passes it on in parts of bounded size.

use std::io::{self, Write};

use serde::Serialize;

use super::escape::{escape_start, is_plain, is_short_and_plain};

/// The size in bytes from which a part of a line is passed on. A line can be many times as long as its message.
const MAX_PENDING: usize = 64 << 10;

/// Writes one line. The methods add the commas. They cannot fail: [`finish`](Self::finish) returns the first error.
pub(crate) struct JsonWriter<'w> {
    out: &'w mut dyn Write,
    /// The end of the line so far. It is only empty in the middle of a string, and before a value.
    pub(super) pending: &'w mut Vec<u8>,
    max_pending: usize,
    error: Option<io::Error>,
}

impl<'w> JsonWriter<'w> {
    /// Starts a line. Pass the same `buffer` for each line, so that it is allocated once.
    pub(crate) fn new(out: &'w mut dyn Write, buffer: &'w mut Vec<u8>) -> JsonWriter<'w> {
        buffer.clear();
        JsonWriter {
            out,
            pending: buffer,
            max_pending: MAX_PENDING,
            error: None,
        }
    }

    /// Ends the line.
    ///
    /// # Errors
    /// If the output has failed, or a value could not be serialized.
    pub(crate) fn finish(self) -> io::Result<()> {
        self.pending.push(b'\n');
        self.pause()
    }

    /// Ends a part of a line, before or after a value. Another writer continues it.
    ///
    /// # Errors
    /// As for [`finish`](Self::finish).
    pub(crate) fn pause(mut self) -> io::Result<()> {
        self.pass_on();
        self.error.map_or(Ok(()), Err)
    }

    /// Calls `write`, and takes back what it has added if it returns false.
    pub(super) fn attempt(&mut self, write: impl FnOnce(&mut Self) -> bool) -> bool {
        let start = self.pending.len();
        let is_kept = self.in_memory(write);
        if !is_kept {
            self.pending.truncate(start);
        }
        is_kept
    }

    /// Calls `write`, and replaces `copy` with what it has added.
    pub(crate) fn record<T>(&mut self, copy: &mut Vec<u8>, write: impl FnOnce(&mut Self) -> T) -> T {
        let start = self.pending.len();
        let result = self.in_memory(write);
        self.pending[start..].clone_into(copy);
        result
    }

    /// Calls `write`, and passes nothing on meanwhile.
    fn in_memory<T>(&mut self, write: impl FnOnce(&mut Self) -> T) -> T {
        self.max_pending = usize::MAX;
        let result = write(self);
        self.max_pending = MAX_PENDING;
        result
    }

    /// Adds bytes that are JSON already, such as a bracket.
    #[inline(always)]
    pub(crate) fn raw(&mut self, json: &[u8]) {
        self.pending.extend_from_slice(json);
    }

    /// Starts an element of an array, or a member of an object.
    #[inline(always)]
    pub(crate) fn element(&mut self) {
        if !matches!(self.pending.last(), Some(b'{' | b'[')) {
            self.pending.push(b',');
        }
        self.limit_pending();
    }

    /// Starts a member. Its name is an identifier, and is not escaped.
    #[inline(always)]
    pub(crate) fn key(&mut self, name: &'static str) -> &mut Self {
        self.key_with_suffix(name, "")
    }

    /// Starts a member whose name consists of two identifiers.
    #[inline(always)]
    pub(crate) fn key_with_suffix(&mut self, name: &'static str, suffix: &'static str) -> &mut Self {
        debug_assert!(name.bytes().chain(suffix.bytes()).all(is_plain));
        self.element();
        self.raw(b"\"");
        self.raw(name.as_bytes());
        self.raw(suffix.as_bytes());
        self.raw(b"\":");
        self
    }

    /// Adds a member.
    #[inline(always)]
    pub(crate) fn entry(&mut self, name: &'static str, value: &(impl Serialize + ?Sized)) {
        self.key(name).value(value);
    }

    /// Adds a value.
    #[inline]
    pub(crate) fn value(&mut self, value: &(impl Serialize + ?Sized)) {
        if let Err(error) = value.serialize(&mut *self) {
            self.error.get_or_insert(error.into());
        }
    }

    /// Adds a text without its quotes.
    #[inline]
    pub(super) fn text(&mut self, text: &str) {
        if is_short_and_plain(text) {
            self.raw(text.as_bytes());
        } else {
            self.escaped_text(text);
        }
    }

    fn escaped_text(&mut self, mut text: &str) {
        while !text.is_empty() {
            self.limit_pending();
            text = escape_start(text, self.pending);
        }
    }

    #[inline]
    pub(super) fn limit_pending(&mut self) {
        if self.pending.len() > self.max_pending {
            self.pass_on();
        }
    }

    #[inline(never)]
    fn pass_on(&mut self) {
        if self.error.is_none() {
            self.error = self.out.write_all(self.pending).err();
        }
        self.pending.clear();
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// The line that `write` makes, without its line break.
    pub(in crate::json) fn line_of(write: impl FnOnce(&mut JsonWriter)) -> String {
        let mut line = Vec::new();
        let mut buffer = Vec::new();
        let mut json = JsonWriter::new(&mut line, &mut buffer);
        write(&mut json);
        json.finish().expect("a vector can be written");
        assert_eq!(line.pop(), Some(b'\n'));
        String::from_utf8(line).expect("it is text")
    }

    #[test]
    fn a_line_is_escaped_in_all_its_parts() {
        for count in [1, MAX_PENDING / 4, MAX_PENDING] {
            let texts = vec!["é\u{9b}".repeat(count), "\"\u{202e}".repeat(count)];
            let escaped = [r"é\u009b".repeat(count), r#"\"\u202e"#.repeat(count)];
            let expected = format!("[\"{}\",\"{}\"]", escaped[0], escaped[1]);
            assert_eq!(line_of(|json| json.value(&texts)), expected);
        }
    }

    #[test]
    fn a_long_line_takes_little_memory_and_has_all_its_commas() {
        let bytes = vec![0xff; 1 << 20];
        let value = serde_json::json!([vec![[1]; 100_000], "\0".repeat(1 << 20)]);
        let line = line_of(|json| {
            json.raw(b"{");
            json.entry("a", &value);
            json.entry("b", &crate::json::Base64(&bytes));
            json.raw(b"}");
            assert!(json.pending.capacity() <= 4 * MAX_PENDING);
        });
        let expected = serde_json::json!({"a": value, "b": data_encoding::BASE64.encode(&bytes)}).to_string();
        assert!(line == expected, "the lines differ");
    }

    #[test]
    fn the_error_of_the_output_is_returned() {
        let mut buffer = Vec::new();
        let mut full = &mut [0; 100][..];
        let mut json = JsonWriter::new(&mut full, &mut buffer);
        json.value(&"a".repeat(3 * MAX_PENDING));
        assert_eq!(
            json.finish().map_err(|error| error.kind()),
            Err(io::ErrorKind::WriteZero)
        );
    }
}
