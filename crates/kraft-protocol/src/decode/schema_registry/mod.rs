//! Recognizes how a key or value names its schema. Decoding it with that schema is the job of `kraft-datum`.

mod framing;
mod headers;
mod message_type;
mod payload;
mod prefix;

pub use framing::{Framed, Framing, SchemaId, find_schema};
pub use headers::SchemaHeaders;
pub(crate) use headers::{CONFLUENT_HEADER_LEN, CONFLUENT_HEADER_VERSION, CONFLUENT_VALUE_HEADER, is_schema_header};
pub use message_type::{MessageNumbering, MessageType, split_message_type};
pub use payload::{is_internal_topic, json_payload, protobuf_payload};
pub use prefix::{schema_id, split_prefix};
