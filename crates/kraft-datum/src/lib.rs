//! Decodes the keys and values of records with their writers' schemas, which users have saved from a registry or a project.
//! [`DatumDecoder`] is the entry point. It reads files, but opens no connection.
//!
//! `kraft_protocol::decode::schema_registry` finds the id that a key or value names. Here, `sources` finds the text for that
//! id, `catalog` parses it once, and `avro` or `protobuf` reads the bytes. Both formats are read onto the same tape (`model`),
//! so the protocol tree, the filters and the JSON need not know them.
//!
//! Libraries return no byte ranges, which the protocol tree needs, and do not bound the time, memory and stack that
//! hostile input can take. Sources: the Apache Avro specification, version 1.12, and the Protobuf guides.

#![forbid(unsafe_code)]

mod avro;
mod catalog;
mod decoded;
mod decoder;
mod inflate;
mod model;
mod problem;
mod protobuf;
mod reading;
mod sources;
mod window;

pub use self::decoded::{Content, DecodedPayload, Payload};
pub use self::decoder::DatumDecoder;
pub use self::model::path::{DatumPath, MAX_PATH_LEN};
pub use self::model::tape::max_values;
pub use self::model::types::DatumFormat;
pub use self::model::value::{Datum, DatumField, DatumName, DatumValue, non_finite_name};
pub use self::problem::{DATUM_EXPERT_INFOS, DatumProblem};
pub use self::sources::TopicSchema;
pub use self::window::StreamsWindow;
