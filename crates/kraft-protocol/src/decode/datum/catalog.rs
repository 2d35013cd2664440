//! The schemas in a folder: `ID.avsc` and `ID.proto`, and the same for `TOPIC-key` and `TOPIC-value`. A file is only parsed
//! when it is needed, and only once.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use foldhash::{HashMap, HashSet};

use super::avro_parser::{ParsedSchema, parse_schema};
use super::problem::{DatumCause, DatumProblem, SchemaName};
use super::protobuf_parser::{ProtobufSchema, parse_protobuf};
use super::types::{DatumFormat, NameDefinition, TypeTable};

/// The maximum size of a schema in bytes. Confluent Cloud accepts 1 MB.
const MAX_FILE_SIZE: u64 = 4 << 20;

/// The file for those keys or values of a topic that have no prefix. It has an id that no prefix can have.
#[derive(Clone, Copy, Debug)]
pub struct TopicSchema(pub(super) u32);

#[derive(Debug)]
pub(super) enum ValidSchema {
    Avro(ParsedSchema),
    Protobuf(ProtobufSchema),
}

#[derive(Debug)]
struct SchemaFile {
    name: SchemaName,
    /// The schema, or the reason why it cannot be used; `None` until the file is read.
    content: Option<Result<ValidSchema, Arc<str>>>,
}

/// The schemas of a folder, by their ids.
#[derive(Debug, Default)]
pub(super) struct SchemaCatalog {
    pub(super) folder: PathBuf,
    /// The reason why the folder cannot be listed.
    folder_error: Option<DatumCause>,
    files: BTreeMap<u32, SchemaFile>,
    /// The files for values, and those for keys, by their topics. Topic names come from the wire, so they are only looked
    /// up here, and never become part of a path.
    pub(super) topics: [HashMap<Vec<u8>, TopicSchema>; 2],
    /// Whether all Avro files have been read, and their names are in the table.
    is_indexed: bool,
    pub(super) table: TypeTable,
}

impl SchemaCatalog {
    /// Lists a folder. If that fails, [`get`](Self::get) returns the error.
    pub(super) fn open(folder: &Path) -> SchemaCatalog {
        let mut catalog = SchemaCatalog {
            folder: folder.to_owned(),
            ..SchemaCatalog::default()
        };
        if let Err(error) = catalog.list() {
            catalog.folder_error = Some(DatumCause::UnreadableFolder {
                folder: folder.to_string_lossy().into(),
                error: error.kind(),
            });
        }
        catalog
    }

    fn list(&mut self) -> io::Result<()> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            names.extend(entry?.file_name().to_str().and_then(SchemaName::of_file));
        }
        // If both formats have a file, the first one wins on all machines.
        names.sort_by_cached_key(SchemaName::file);
        for (spare_id, name) in (0..u32::MAX).rev().zip(names) {
            let id = match name.stem.rsplit_once('-') {
                Some((topic, part @ ("key" | "value"))) => {
                    let of_topic = self.topics[usize::from(part == "key")].entry(topic.into());
                    of_topic.or_insert(TopicSchema(spare_id)).0
                }
                _ => match name.stem.parse::<u32>() {
                    // `07.avsc` is not the file for 7.
                    Ok(id) if id.to_string() == *name.stem => id,
                    _ => continue,
                },
            };
            self.files.entry(id).or_insert(SchemaFile { name, content: None });
        }
        Ok(())
    }

    /// Parses the text of an Avro schema, and stores the result.
    pub(super) fn insert(&mut self, id: u32, text: &[u8]) {
        let name = SchemaName {
            stem: id.to_string().into(),
            format: DatumFormat::Avro,
        };
        let schema = parse_schema(id, text, &mut self.table).map(ValidSchema::Avro);
        let content = Some(schema.map_err(Arc::from));
        self.files.insert(id, SchemaFile { name, content });
    }

    /// Reads a schema if necessary. Afterwards, the table has all definitions that it may refer to.
    pub(super) fn prepare(&mut self, id: u32) {
        self.load(id);
        if !self.is_indexed && matches!(self.get(id), Ok(ValidSchema::Avro(schema)) if schema.needs_other_files) {
            self.index_names();
        }
    }

    /// A schema that has been [prepared](Self::prepare).
    pub(super) fn get(&self, id: u32) -> Result<&ValidSchema, DatumCause> {
        if let Some(error) = &self.folder_error {
            return Err(error.clone());
        }
        match self.files.get(&id).and_then(|file| file.content.as_ref()) {
            Some(Ok(schema)) => Ok(schema),
            Some(Err(reason)) => Err(DatumCause::InvalidSchema(Arc::clone(reason))),
            None => Err(DatumCause::MissingSchema(id)),
        }
    }

    /// The problem that a key or value has with a schema.
    pub(super) fn problem(&self, id: u32, cause: DatumCause) -> DatumProblem {
        let schema = self.files.get(&id).map(|file| file.name.clone());
        DatumProblem { schema, cause }
    }

    /// Reads a file, if it exists and has not been read.
    fn load(&mut self, id: u32) {
        let Some(file) = self.files.get_mut(&id).filter(|file| file.content.is_none()) else {
            return;
        };
        let name = file.name.file();
        let schema = match read_file(&self.folder.join(&name)) {
            Err(error) => Err(format!("it cannot be read ({error})")),
            Ok(text) if file.name.format == DatumFormat::Avro => {
                parse_schema(id, &text, &mut self.table).map(ValidSchema::Avro)
            }
            Ok(_) => parse_protobuf(&self.folder, &name, read_file, &mut self.table).map(ValidSchema::Protobuf),
        };
        file.content = Some(schema.map_err(Arc::from));
    }

    /// Reads all Avro files, because a name does not tell which of them defines it.
    fn index_names(&mut self) {
        self.is_indexed = true;
        let avro_files = self
            .files
            .iter()
            .filter(|(_, file)| file.name.format == DatumFormat::Avro);
        let ids: Vec<u32> = avro_files.map(|(id, _)| *id).collect();
        for id in ids {
            self.load(id);
        }

        let mut indexed = HashSet::default();
        for (&schema_id, file) in &self.files {
            let Some(Ok(ValidSchema::Avro(schema))) = &file.content else {
                continue;
            };
            for (name, &type_id) in &schema.names {
                if indexed.insert(type_id) {
                    let definitions = self.table.definitions.entry(Arc::clone(name)).or_default();
                    definitions.push(NameDefinition { schema_id, type_id });
                }
            }
        }
    }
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
