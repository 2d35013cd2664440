//! Writes JSON that is safe to print on a terminal, in one pass.
//!
//! Besides what JSON requires, it escapes the characters that a terminal would execute, and those that hide or reorder text.
//! A parser gets the same strings either way. Apart from that, the bytes are those of `serde_json`.
//!
//! A value of a record is often JSON itself, so every fifth byte is a quote. `serde_json` and the SIMD crates for escaping
//! branch at each of those, and take 1.4 to 2 times as long for a line.

mod copy;
mod escape;
mod serializer;
mod values;
mod writer;

pub(crate) use copy::{copy_document, parse_document};
pub(crate) use escape::write_pretty;
pub(crate) use values::{Address, Base64, lossy_text};
pub(crate) use writer::JsonWriter;
