//! Encodes messages from the JSON that `kraftshark messages` prints. The same definitions drive the decoder.
//!
//! An omitted field has its default. Sizes, counts and checksums are computed, so their keys are ignored. Every other key
//! must have an effect: an unknown one is an error, and so are two keys for one value that disagree.
//!
//! ```
//! use kraft_protocol::encode::{Json, MessageJson};
//!
//! let json: Json = serde_json::from_str(r#"{"api": "ApiVersions", "api_version": 0, "client_id": "app"}"#)?;
//! let mut bytes = Vec::new();
//! MessageJson::read(&json)?.write(&mut bytes)?;
//! assert_eq!(bytes, b"\0\0\0\x0d\0\x12\0\0\0\0\0\0\0\x03app");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod batch;
mod compression;
mod cut_batch;
mod encoder;
mod error;
mod header;
mod message;
mod nested;
mod object;
mod record_content;
mod records;
pub mod row;
mod sample;
mod stream;
mod varint;

pub use batch::{NewBatch, NewMessage, NewRecord};
pub use compression::compress;
pub(crate) use compression::lz4;
pub use encoder::encode_fields;
pub use error::EncodeError;
pub use message::{MessageJson, OriginalBytes};
pub use sample::{sample_message, sample_metadata_record};
pub use serde_json_borrow::Value as Json;
pub use stream::read_each_value;
pub use varint::{write_unsigned_varint, write_varint};
