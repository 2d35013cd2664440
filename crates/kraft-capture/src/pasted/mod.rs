//! Decodes bytes without a capture. `decoder.rs` has the API.

pub(crate) mod decoder;
mod foreign_bytes;
mod guess;
pub(crate) mod part_guess;
mod parts;
