//! The text of one schema, and where it is from.

use std::sync::Arc;

use serde::Deserialize;

use crate::problem::SchemaName;

/// The position of a schema among all that the user has given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SourceId(pub(crate) usize);

#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) name: SchemaName,
    /// The text, or a clause that says why there is none.
    pub(crate) text: Result<Arc<str>, Arc<str>>,
    /// The numeric id, if there is one.
    pub(crate) number: Option<u64>,
    /// The schemas that the registry lists for its imports and named types.
    pub(crate) references: Vec<Reference>,
    /// The folder of its file, relative to the user's folder. Unless it is empty, it ends with a slash.
    pub(super) folder: Arc<str>,
}

/// A reference in a registry's response.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
pub(crate) struct Reference {
    /// The path of an import, or the name of a type.
    pub(crate) name: String,
    pub(super) subject: String,
    /// The version of the subject, or -1 for the latest one.
    pub(super) version: i64,
}
