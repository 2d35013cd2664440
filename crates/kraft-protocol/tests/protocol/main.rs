//! Tests of the schema, the decoder and the summaries.

mod avro;
mod avro_oracle;
mod decode;
mod definitions;
mod filter_names;
mod protobuf;
mod pseudonyms;
mod redact;
mod specification;
mod summary;
