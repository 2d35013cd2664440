//! The texts by which filters find the fields of a datum, such as `customer.id=42`.

use std::fmt::{Display, Write};

use smallvec::SmallVec;

use super::value::{DatumField, DatumName};
use kraft_protocol::util::text::truncate_utf8;

/// The length in bytes at which a path is cut. A key of a map can have any length, and is part of the path of each
/// value below it.
pub const MAX_PATH_LEN: usize = 256;

/// The path of the current field in a walk through a datum: the names of fields and the keys of maps, joined by dots.
/// The elements of an array have the path of the array, so that one filter finds a value at any position.
#[derive(Debug, Default)]
pub struct DatumPath {
    /// The path. If it is longer than [`MAX_PATH_LEN`], only a little more than that is kept.
    text: String,
    /// The length of the text at each depth, up to that of the current field.
    ends: SmallVec<usize, 16>,
}

impl DatumPath {
    /// Moves to a field, and appends `path=value` to `out`, or only the path for a record, an array or a map. Call
    /// this for all [fields](crate::Datum::fields) in their order.
    pub fn write_next(&mut self, field: &DatumField, out: &mut String) {
        self.ends.truncate(field.depth);
        self.text.truncate(self.ends.last().copied().unwrap_or(0));
        match field.name {
            DatumName::Key(key) => self.push(prefix_of(key, 2 * MAX_PATH_LEN)),
            DatumName::Number(number) => self.push(number),
            DatumName::Root | DatumName::Index(_) => {}
        }
        self.ends.push(self.text.len());

        out.push_str(prefix_of(&self.text, MAX_PATH_LEN));
        if self.text.len() > MAX_PATH_LEN {
            out.push_str("...");
        }
        if !field.value.is_container() {
            let _ = write!(out, "={}", field.value);
        }
    }

    fn push(&mut self, key: impl Display) {
        if self.text.len() > MAX_PATH_LEN {
            return;
        }
        if !self.text.is_empty() {
            self.text.push('.');
        }
        let _ = write!(self.text, "{key}");
    }
}

/// The start of a text, with at most `max_len` bytes.
fn prefix_of(text: &str, max_len: usize) -> &str {
    &text[..truncate_utf8(text.as_bytes(), max_len).len()]
}
