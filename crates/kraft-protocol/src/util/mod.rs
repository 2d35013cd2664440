//! Building blocks that know no Kafka message: time, interned names, references to PDUs, and bounded collections.

pub(crate) mod bounded;
pub(crate) mod cursor;
pub mod name;
pub(crate) mod numbered;
pub mod pdu;
pub(crate) mod ranges;
pub(crate) mod series;
pub mod text;
pub mod time;
