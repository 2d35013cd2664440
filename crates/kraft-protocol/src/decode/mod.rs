//! Decodes the bytes of a PDU according to the schema. The result is a [tape](crate::bytes::tape) of events.

pub mod avro;
pub mod compression;
pub(crate) mod connect;
mod context;
pub(crate) mod coordinator;
pub mod crc;
pub(crate) mod echoed_secrets;
pub(crate) mod find_coordinator;
pub(crate) mod json;
pub mod message;
mod nested;
pub mod pdu;
mod plan;
pub mod records;
pub mod sasl;
pub mod schema_registry;
mod secrets;
