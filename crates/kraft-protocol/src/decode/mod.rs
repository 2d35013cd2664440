//! Decodes the bytes of a PDU according to the schema. The result is a [tape](crate::bytes::Tape) of events.

pub(crate) mod compression;
pub mod connect;
mod context;
mod coordinator;
pub mod crc;
mod echoed_secrets;
mod find_coordinator;
mod json;
mod log_record;
mod message;
mod nested;
mod newer;
mod part;
mod pdu;
mod plan;
pub mod records;
pub mod row;
pub mod sasl;
pub mod schema_registry;
mod secrets;

pub use compression::{Codec, DecompressOutcome, decompress};
pub use context::{AssignedOffset, ChunkStart, DecodeContext, ForwardedMessage, RecordsWanted, Stopped};
pub use coordinator::CoordinatorDecoder;
pub use echoed_secrets::EchoedSecrets;
pub use find_coordinator::requested_keys;
pub use json::JsonShape;
pub use log_record::{DecodedLogRecord, decode_log_record, is_metadata_batch, log_record_type, visit_log_records};
pub use message::{
    CONSUMER_PROTOCOL_TYPE, METADATA_TOPIC, METADATA_TOPIC_ID, add_undecoded, check_batches, decode,
    decode_with_context,
};
pub use part::{
    coordinator_topic_of, decode_consumer_part, decode_lone_batches, decode_lone_record, decode_metadata_value,
    decode_part_length, decode_row,
};
pub use pdu::{DecodedBody, decode_header_and_body, decode_size_prefix};
