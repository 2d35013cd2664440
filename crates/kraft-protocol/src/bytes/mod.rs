//! The bytes of a message: a reader for Kafka's primitive types, the tape of events that decoding produces, and the
//! faults that it finds. They do not depend on any particular message, so the schema can refer to them.

pub mod budget;
pub mod expert;
pub mod fault;
pub mod reader;
pub mod tape;
