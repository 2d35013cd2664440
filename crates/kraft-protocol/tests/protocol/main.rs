//! Tests of the schema, the decoder and the summaries.

mod decode;
mod definitions;
mod descriptions;
mod filter_names;
mod pseudonyms;
mod redact;
mod specification;
mod summary;
