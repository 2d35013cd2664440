//! Finds the texts of schemas in the user's files, without parsing them.

mod file_name;
mod files;
mod index;
mod responses;
mod source;

pub(crate) use files::read_schemas;
pub use index::TopicSchema;
pub(crate) use index::{Found, Sources};
pub(crate) use source::{Reference, SourceId};
