//! The schemas in a folder of `ID.avsc` files. A file is only read when it is needed, and only once.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use foldhash::HashSet;

use super::parser::{ParsedSchema, parse_schema};
use super::problem::AvroCause;
use super::types::{AvroTypeId, NameDefinition, TypeTable};

/// The maximum size of a schema in bytes. Confluent Cloud accepts 1 MB.
const MAX_FILE_SIZE: u64 = 4 << 20;

#[derive(Debug)]
enum SchemaFile {
    Unread,
    Valid(ParsedSchema),
    /// The file cannot be used, for this reason.
    Invalid(Arc<str>),
}

/// The schemas of a folder, by their ids.
#[derive(Debug, Default)]
pub(super) struct SchemaCatalog {
    pub(super) folder: PathBuf,
    /// The reason why the folder cannot be listed.
    folder_error: Option<AvroCause>,
    files: BTreeMap<u32, SchemaFile>,
    /// Whether all files have been read, and their names are in the table.
    is_indexed: bool,
    pub(super) table: TypeTable,
}

impl SchemaCatalog {
    /// Lists a folder. If that fails, [`root`](Self::root) returns the error.
    pub(super) fn open(folder: &Path) -> SchemaCatalog {
        let mut catalog = SchemaCatalog {
            folder: folder.to_owned(),
            ..SchemaCatalog::default()
        };
        if let Err(error) = catalog.list() {
            catalog.folder_error = Some(AvroCause::UnreadableFolder {
                folder: folder.to_string_lossy().into(),
                error: error.kind(),
            });
        }
        catalog
    }

    fn list(&mut self) -> io::Result<()> {
        for entry in fs::read_dir(&self.folder)? {
            if let Some(id) = id_in_file_name(&entry?.file_name()) {
                self.files.insert(id, SchemaFile::Unread);
            }
        }
        Ok(())
    }

    /// Parses the text of a schema, and stores the result.
    pub(super) fn insert(&mut self, id: u32, text: &[u8]) {
        let file = match parse_schema(id, text, &mut self.table) {
            Ok(schema) => SchemaFile::Valid(schema),
            Err(reason) => SchemaFile::Invalid(reason.into()),
        };
        self.files.insert(id, file);
    }

    /// The type of a schema. Afterwards, the table has all definitions that the type may refer to.
    pub(super) fn root(&mut self, id: u32) -> Result<AvroTypeId, AvroCause> {
        if let Some(error) = &self.folder_error {
            return Err(error.clone());
        }
        self.load(id);
        let schema = match self.files.get(&id) {
            Some(SchemaFile::Valid(schema)) => schema,
            Some(SchemaFile::Invalid(reason)) => return Err(AvroCause::InvalidSchema(Arc::clone(reason))),
            Some(SchemaFile::Unread) | None => return Err(AvroCause::MissingSchema),
        };
        let root = schema.root;
        if schema.needs_other_files && !self.is_indexed {
            self.index_names();
        }
        Ok(root)
    }

    /// Reads a file, if it exists and has not been read.
    fn load(&mut self, id: u32) {
        if !matches!(self.files.get(&id), Some(SchemaFile::Unread)) {
            return;
        }
        match read_file(&self.folder.join(format!("{id}.avsc"))) {
            Ok(text) => self.insert(id, &text),
            Err(error) => {
                let reason = format!("it cannot be read ({error})");
                self.files.insert(id, SchemaFile::Invalid(reason.into()));
            }
        }
    }

    /// Reads all files, because a name does not tell which of them defines it.
    fn index_names(&mut self) {
        self.is_indexed = true;
        let ids: Vec<u32> = self.files.keys().copied().collect();
        for id in ids {
            self.load(id);
        }

        let mut indexed = HashSet::default();
        for (&schema_id, file) in &self.files {
            let SchemaFile::Valid(schema) = file else { continue };
            for (name, &type_id) in &schema.names {
                if indexed.insert(type_id) {
                    let definitions = self.table.definitions.entry(Arc::clone(name)).or_default();
                    definitions.push(NameDefinition { schema_id, type_id });
                }
            }
        }
    }
}

fn id_in_file_name(name: &OsStr) -> Option<u32> {
    let number = name.to_str()?.strip_suffix(".avsc")?;
    let id: u32 = number.parse().ok()?;
    // `07.avsc` is not the file that would be opened for 7.
    if id.to_string() == number { Some(id) } else { None }
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a named pipe would block.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let mut text = Vec::new();
    File::open(path)?.take(MAX_FILE_SIZE + 1).read_to_end(&mut text)?;
    if text.len() as u64 > MAX_FILE_SIZE {
        return Err(io::Error::other(format!("larger than {} MiB", MAX_FILE_SIZE >> 20)));
    }
    Ok(text)
}
