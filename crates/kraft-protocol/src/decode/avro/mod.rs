//! Decodes Avro behind the prefix of a Schema Registry, with the writer's schema from a folder of `ID.avsc` files.
//!
//! Libraries for Avro return no byte ranges, which the protocol tree needs, and do not bound the time and memory that
//! hostile input can take. Source: the Apache Avro specification, version 1.12.

mod catalog;
mod datum;
mod decoder;
mod logical;
mod parser;
mod path;
mod problem;
mod reader;
mod types;

pub use self::datum::{AvroDatum, AvroField, AvroName, AvroValue};
pub use self::decoder::AvroDecoder;
pub use self::path::AvroPath;
pub use self::path::MAX_PATH_LEN;
pub use self::problem::{AVRO_EXPERT_INFOS, AvroProblem};
pub use self::reader::max_values;
