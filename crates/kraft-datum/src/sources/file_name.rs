//! What the path of a file says about its schema.

use std::sync::Arc;

use super::source::Source;
use crate::problem::{SchemaFormat, SchemaName};

/// The parts of a path such as `shop/orders-value@Order.proto`.
pub(super) struct FileName<'p> {
    pub(super) path: &'p str,
    pub(super) folder: Arc<str>,
    pub(super) stem: &'p str,
    pub(super) message: Option<&'p str>,
    pub(super) format: SchemaFormat,
}

impl<'p> FileName<'p> {
    pub(super) fn new(path: &'p str, format: SchemaFormat) -> FileName<'p> {
        let (folder, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
        let stem = SchemaFormat::of_file(name).map_or(name, |(stem, _)| stem);
        let (stem, message) = stem
            .split_once('@')
            .map_or((stem, None), |(stem, message)| (stem, Some(message)));
        FileName {
            path,
            folder: folder.into(),
            stem,
            message,
            format,
        }
    }

    /// The id that the file is named after. `07.avsc` is not the file for 7.
    pub(super) fn number(&self) -> Option<u64> {
        self.stem
            .parse()
            .ok()
            .filter(|number: &u64| number.to_string() == self.stem)
    }

    pub(super) fn source(&self, format: SchemaFormat, text: Result<Arc<str>, Arc<str>>) -> Source {
        Source {
            name: SchemaName {
                stem: self.stem.into(),
                file: self.path.into(),
                format,
            },
            text,
            number: self.number(),
            references: Vec::new(),
            folder: Arc::clone(&self.folder),
        }
    }
}
