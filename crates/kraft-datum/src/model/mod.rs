//! What Avro and Protobuf are both read into: types, the tape of values, and its views.

pub(crate) mod logical;
pub(crate) mod path;
pub(crate) mod tape;
pub(crate) mod types;
pub(crate) mod value;
