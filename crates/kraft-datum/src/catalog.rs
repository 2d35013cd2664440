//! Parses each schema when it is first needed, after those that it refers to, and only once.

use std::collections::VecDeque;
use std::sync::Arc;

use foldhash::{HashMap, HashSet};
use kraft_protocol::decode::schema_registry::SchemaId;

use crate::avro::fingerprint::{Fingerprint, fingerprint};
use crate::avro::parser::{ParsedSchema, parse_schema, resolve};
use crate::model::tape::MAX_DEPTH;
use crate::model::types::{DatumTypeId, NameDefinition, TypeTable};
use crate::problem::SchemaFormat;
use crate::protobuf::builtin::builtin_files;
use crate::protobuf::linker::{ImportResult, link};
use crate::protobuf::parser::parse_proto;
use crate::protobuf::types::{FileId, ProtobufTypes};
use crate::sources::{Reference, SourceId, Sources};

/// The reason why neither a schema in a cycle, nor one that refers to it, is usable.
const CYCLE: &str = "the schemas that it refers to form a cycle, or a chain of more than 100";

/// A schema that can be used.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Schema {
    Avro(DatumTypeId),
    Protobuf(FileId),
    Json,
}

/// A schema, or a clause that says why it cannot be used.
pub(crate) type SchemaResult = Result<Schema, Arc<str>>;

/// The user's schemas, and the types of those that have been parsed.
#[derive(Debug)]
pub(crate) struct Catalog {
    pub(crate) sources: Arc<Sources>,
    pub(crate) table: TypeTable,
    pub(crate) protobuf: ProtobufTypes,
    /// The result for each source that has been parsed.
    results: Vec<Option<SchemaResult>>,
    avro: HashMap<SourceId, ParsedSchema>,
    builtin: HashMap<&'static str, ImportResult>,
    /// Whether all Avro schemas have been parsed, and their names are in the table.
    has_avro_names: bool,
    /// The Avro schemas by their fingerprints, each with one that differs in its logical types; `None` until one is needed.
    fingerprints: Option<HashMap<u64, (SourceId, Option<SourceId>)>>,
}

impl Catalog {
    pub(crate) fn new(sources: Arc<Sources>) -> Catalog {
        let mut table = TypeTable::default();
        Catalog {
            results: sources.ids().map(|_| None).collect(),
            sources,
            protobuf: ProtobufTypes::new(&mut table),
            table,
            avro: HashMap::default(),
            builtin: HashMap::default(),
            has_avro_names: false,
            fingerprints: None,
        }
    }

    /// The schema for an id, and another one that has the same claim to it.
    #[inline]
    pub(crate) fn find(&mut self, id: SchemaId) -> Option<(SourceId, Option<SourceId>)> {
        let SchemaId::Fingerprint(crc) = id else {
            return self.sources.find(id).map(|found| (found.source, found.rival));
        };
        if self.fingerprints.is_none() {
            self.fingerprints = Some(self.index_fingerprints());
        }
        self.fingerprints.as_ref()?.get(&crc).copied()
    }

    /// Parses a schema if necessary.
    #[inline]
    pub(crate) fn get(&mut self, id: SourceId) -> SchemaResult {
        match &self.results[id.0] {
            Some(result) => result.clone(),
            None => self.load(id, 0),
        }
    }

    fn load(&mut self, id: SourceId, depth: u8) -> SchemaResult {
        if let Some(result) = &self.results[id.0] {
            return result.clone();
        }
        if depth > MAX_DEPTH {
            return Err(CYCLE.into());
        }
        // This is what the schemas that it refers to get if they refer to it.
        self.results[id.0] = Some(Err(CYCLE.into()));
        let result = self.sources[id].text.clone().and_then(|text| {
            let schema = match self.sources[id].name.format {
                SchemaFormat::Avro => self.load_avro(id, &text, depth),
                SchemaFormat::Protobuf => self.load_protobuf(id, &text, depth),
                SchemaFormat::Json => Ok(Schema::Json),
            };
            schema.map_err(Arc::from)
        });
        self.results[id.0] = Some(result.clone());
        result
    }

    fn load_avro(&mut self, id: SourceId, text: &str, depth: u8) -> Result<Schema, String> {
        let number = self.sources[id].number.unwrap_or(u64::MAX);
        let mut schema = parse_schema(number, text, &mut self.table)?;
        // A schema can also use the types of the references of its references. The closest definition counts.
        let mut seen = HashSet::from_iter([id]);
        let mut queue = VecDeque::from([id]);
        while let (Some(next), false) = (queue.pop_front(), schema.foreign.is_empty()) {
            for reference in self.sources[next].references.clone() {
                let Some(other) = self
                    .sources
                    .find_reference(&reference)?
                    .filter(|other| seen.insert(*other))
                else {
                    continue;
                };
                if let Err(reason) = self.load(other, depth + 1) {
                    return Err(self.describe_unusable(other, &reason));
                }
                if let Some(ParsedSchema { names, .. }) = self.avro.get(&other) {
                    schema
                        .foreign
                        .retain(|index| !resolve(&mut self.table.references[*index], names));
                }
                queue.push_back(other);
            }
        }
        let root = schema.root;
        self.avro.insert(id, schema);
        Ok(Schema::Avro(root))
    }

    fn describe_unusable(&self, reference: SourceId, reason: &str) -> String {
        if reason == CYCLE {
            return CYCLE.to_owned();
        }
        format!("it refers to {}, where {reason}", self.sources[reference].name.file)
    }

    fn load_protobuf(&mut self, id: SourceId, text: &str, depth: u8) -> Result<Schema, String> {
        // No file with a type is shorter in base64.
        if text.len() >= 16
            && text
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
        {
            return Err(
                "it is a descriptor in base64, which Apicurio only returns as text with format=ignore_extensions"
                    .to_owned(),
            );
        }
        let file = parse_proto(text).map_err(|error| error.describe(text))?;
        let references = self.sources[id].references.clone();
        let by_name = HashMap::from_iter(references.iter().map(|reference| (&*reference.name, reference)));
        let mut imports = Vec::new();
        for import in &file.imports {
            imports.push(self.import(import.path, by_name.get(import.path).copied(), id, depth)?);
        }
        let linked = link(&file, &imports, &mut self.protobuf, &mut self.table);
        linked.map(Schema::Protobuf).map_err(|error| error.describe(text))
    }

    /// Links an import: the reference for it, or else a file, or else a built-in one. An error makes `importer` unusable.
    fn import(
        &mut self,
        path: &str,
        reference: Option<&Reference>,
        importer: SourceId,
        depth: u8,
    ) -> Result<ImportResult, String> {
        let referenced = reference.map_or(Ok(None), |reference| self.sources.find_reference(reference))?;
        let Some(source) = referenced.or_else(|| self.sources.find_import(path, importer)) else {
            return Ok(self.import_builtin(path));
        };
        match self.load(source, depth + 1) {
            Ok(Schema::Protobuf(file)) => Ok(Ok(file)),
            Ok(_) => Ok(Err("is not Protobuf".to_owned())),
            Err(reason) if *reason == *CYCLE => Err(CYCLE.to_owned()),
            // The reasons of a long chain of imports would add up.
            Err(reason) => Ok(Err(format!(
                "is not usable ({})",
                String::from_iter(reason.chars().take(300))
            ))),
        }
    }

    fn import_builtin(&mut self, path: &str) -> ImportResult {
        if let Some(result) = self.builtin.get(path) {
            return result.clone();
        }
        let Some((path, text)) = builtin_files().find(|(builtin, _)| *builtin == path) else {
            return Err("is missing".to_owned());
        };
        let linked = parse_proto(text).and_then(|file| {
            let imports = Vec::from_iter(file.imports.iter().map(|import| self.import_builtin(import.path)));
            link(&file, &imports, &mut self.protobuf, &mut self.table)
        });
        let result = linked.map_err(|error| error.describe(text));
        self.builtin.insert(path, result.clone());
        result
    }

    fn load_all(&mut self, format: SchemaFormat) {
        for id in self.sources.ids() {
            if self.sources[id].name.format == format {
                // An error is reported when a key or value needs that schema.
                let _ = self.load(id, 0);
            }
        }
    }

    /// Parses all `.proto` files, because an `Any` may contain a message that is not imported. Returns false if that has been
    /// done before.
    pub(crate) fn complete_protobuf(&mut self) -> bool {
        if self.protobuf.is_complete {
            return false;
        }
        self.load_all(SchemaFormat::Protobuf);
        for (path, _) in builtin_files()
            .filter(|(path, _)| !self.sources.has_file(path))
            .collect::<Vec<_>>()
        {
            let _ = self.import_builtin(path);
        }
        self.protobuf.is_complete = true;
        true
    }

    /// Parses all Avro schemas, because a name does not tell which of them defines it. Returns false if that has been done before.
    pub(crate) fn complete_avro(&mut self) -> bool {
        if std::mem::replace(&mut self.has_avro_names, true) {
            return false;
        }
        self.load_all(SchemaFormat::Avro);
        let number_of = |id: SourceId| self.sources[id].number.unwrap_or(u64::MAX);
        let mut schemas = Vec::from_iter(&self.avro);
        schemas.sort_unstable_by_key(|(id, _)| (number_of(**id), id.0));
        let mut indexed = HashSet::default();
        for (&id, schema) in schemas {
            for (name, &type_id) in schema.names.iter().filter(|(_, type_id)| indexed.insert(**type_id)) {
                let definitions = self.table.definitions.entry(Arc::clone(name)).or_default();
                definitions.push(NameDefinition {
                    schema_id: number_of(id),
                    type_id,
                });
            }
        }
        true
    }

    #[cold]
    fn index_fingerprints(&mut self) -> HashMap<u64, (SourceId, Option<SourceId>)> {
        self.complete_avro();
        let mut first: HashMap<u64, Fingerprint> = HashMap::default();
        let mut index = HashMap::default();
        for id in self.sources.ids() {
            let Some(found) = self
                .avro
                .get(&id)
                .and_then(|schema| fingerprint(schema.root, &self.table))
            else {
                continue;
            };
            let (_, rival) = index.entry(found.crc).or_insert((id, None));
            if *first.entry(found.crc).or_insert_with(|| found.clone()) != found {
                *rival = Some(id);
            }
        }
        index
    }
}
