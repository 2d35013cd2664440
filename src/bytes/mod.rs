//! Building blocks that do not depend on any particular Kafka message: a reader for Kafka's primitive types, the tape
//! of events that decoding produces, interned names, time, and bounded collections.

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
