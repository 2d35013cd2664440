//! Decodes keys and values that are Avro or Protobuf, with the writer's schema from a folder. Both formats are read onto
//! the same tape, so the protocol tree, the filters and the JSON need not know them.
//!
//! Libraries return no byte ranges, which the protocol tree needs, and do not bound the time, memory and stack that
//! hostile input can take. Sources: the Apache Avro specification, version 1.12, and "Encoding" in the Protobuf guides.

mod avro_parser;
mod avro_reader;
mod catalog;
mod decoder;
mod logical;
mod path;
mod problem;
mod protobuf_parser;
mod protobuf_reader;
mod tape;
mod types;
mod value;

pub use self::catalog::TopicSchema;
pub use self::decoder::DatumDecoder;
pub use self::path::{DatumPath, MAX_PATH_LEN};
pub use self::problem::{DATUM_EXPERT_INFOS, DatumProblem};
pub use self::tape::max_values;
pub use self::types::DatumFormat;
pub use self::value::{Datum, DatumField, DatumName, DatumValue, JsonStart};
