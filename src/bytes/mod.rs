//! Reading bytes: a cursor for Kafka's primitive types, and the flat list of events that decoding produces. Nothing here
//! depends on a particular message.

pub(crate) mod bounded;
pub(crate) mod cursor;
pub mod expert;
pub mod fault;
pub mod name;
pub(crate) mod numbered;
pub mod pdu;
pub mod reader;
pub(crate) mod series;
pub mod tape;
pub mod text;
pub mod time;
