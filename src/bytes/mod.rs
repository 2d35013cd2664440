//! Reading bytes: a cursor for Kafka's primitive types, and the flat list of events that decoding produces. Nothing here
//! depends on a particular message.

pub mod cursor;
pub mod fault;
pub mod pdu;
pub mod reader;
pub mod rule;
pub mod tape;
pub mod text;
