//! Finds a schema by its id, its topic, its subject and version, or the path of an import.

use std::collections::BTreeMap;
use std::collections::hash_map::Entry;
use std::ops::Index;
use std::sync::Arc;

use foldhash::HashMap;
use kraft_protocol::decode::schema_registry::SchemaId;
use uuid::Uuid;

use super::file_name::FileName;
use super::responses::{FileContent, Response, read_content};
use super::source::{Reference, Source, SourceId};
use crate::problem::SchemaFormat;

/// Says why a list is of no use.
const LACKS_IDS: &str =
    "lists schemas without their ids, as Apicurio's /schemas does, so each version in /subjects has to be saved";

/// The keys or the values of a topic, for which there is a file or a subject.
#[derive(Clone, Copy, Debug)]
pub struct TopicSchema(usize);

/// What a schema is looked up by.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Key {
    Id(SchemaId),
    Topic(usize),
    /// An id among those that the subject of a topic has. Each context of a registry counts its ids from 1.
    IdInTopic(u64, usize),
}

/// How much a claim to a [`Key`] counts. The lowest one wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// A registry's response says so.
    Registry,
    /// The name of a file says so. Files that name their message come first, and then those outside subfolders.
    File {
        lacks_message: bool,
        depth: usize,
        format: SchemaFormat,
    },
}

/// The result of a search for a schema.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub(crate) source: SourceId,
    /// A different schema with an equal claim.
    pub(crate) rival: Option<SourceId>,
    /// The Protobuf message that the name of the file has.
    pub(crate) message: Option<Arc<str>>,
    rank: Rank,
}

/// All schemas that the user has given.
#[derive(Debug, Default)]
pub(crate) struct Sources {
    all: Vec<Source>,
    by_key: HashMap<Key, Found>,
    /// Topic names come from the wire, so they are only looked up here, and never become part of a path.
    key_topics: HashMap<Vec<u8>, TopicSchema>,
    value_topics: HashMap<Vec<u8>, TopicSchema>,
    by_subject: HashMap<String, BTreeMap<i64, SourceId>>,
    /// The `.proto` files by their names, each with its path.
    by_file_name: HashMap<String, Vec<(String, SourceId)>>,
    /// A sentence about the first file that could have had more schemas.
    unread: Option<Arc<str>>,
    /// The number of schemas in all lists.
    listed: usize,
}

impl Sources {
    /// Adds a file with its text, or with a clause that says why it has none. Slashes separate the folders in `path`.
    pub(crate) fn add_file(&mut self, path: &str, text: Result<&str, String>) {
        let Some((_, format)) = SchemaFormat::of_file(path) else {
            return;
        };
        let content = text.and_then(|text| read_content(text, format));
        if let (Err(reason), SchemaFormat::Json) = (&content, format) {
            self.note_unread(format!("{path} is not usable: {reason}"));
        }
        self.add_content(path, format, content);
    }

    /// Adds the one file that the user has named, whatever its extension. The error is a clause that says why it is not usable.
    pub(super) fn add_only_file(&mut self, name: &str, text: &str) -> Result<(), String> {
        let format = SchemaFormat::of_file(name).map_or(SchemaFormat::Json, |(_, format)| format);
        let content = read_content(text, format).map_err(|reason| format!("is not usable: {reason}"))?;
        self.add_content(name, format, Ok(content));
        if self.by_key.is_empty() && format != SchemaFormat::Avro {
            return Err(if self.listed > 0 {
                LACKS_IDS
            } else {
                "has no schema with an id"
            }
            .to_owned());
        }
        Ok(())
    }

    /// Remembers that some schemas may be missing for this reason.
    pub(super) fn note_unread(&mut self, sentence: String) {
        self.unread.get_or_insert(sentence.into());
    }

    /// A sentence about why some schemas may be missing.
    pub(crate) fn incompleteness(&self) -> Option<Arc<str>> {
        /// The default of Confluent's `schema.search.default.limit`.
        const PAGE_SIZE: usize = 1000;

        let is_cut = self.listed > 0 && self.listed.is_multiple_of(PAGE_SIZE);
        let of_pages = || {
            format!(
                "The registry returns pages of 1,000 schemas, so add &offset={} for the next",
                self.listed
            )
        };
        self.unread.clone().or_else(|| is_cut.then(|| of_pages().into()))
    }

    fn add_content(&mut self, path: &str, format: SchemaFormat, content: Result<FileContent, String>) {
        let file = FileName::new(path, format);
        let id = match content {
            Ok(FileContent::List(responses)) => {
                self.listed += responses.len();
                if responses
                    .iter()
                    .any(|response| response.id.is_none() && response.guid.is_none())
                {
                    self.note_unread(format!("{path} {LACKS_IDS}"));
                }
                for response in responses {
                    self.add_response(response, &file, true);
                }
                return;
            }
            Ok(FileContent::Response(response)) => self.add_response(response, &file, false),
            Ok(FileContent::Schema(format, text)) => Some(self.push(file.source(format, Ok(text.into())))),
            Err(reason) => Some(self.push(file.source(format, Err(reason.into())))),
        };
        if let Some(id) = id {
            self.claim_by_name(&file, id);
        }
    }

    /// Adds a schema of a response. Returns `None` if its format is not known.
    fn add_response(&mut self, response: Response, file: &FileName, is_in_list: bool) -> Option<SourceId> {
        let mut source = file.source(response.format()?, Ok(response.schema.into()));
        let context = response.subject.as_deref().map_or("", context_of);
        if is_in_list {
            let stem = response.id.map(|id| id.to_string()).or(response.guid.clone())?;
            source.name.file = format!("schema {context}{stem} in {}", file.path).into();
            source.name.stem = stem.into();
        }
        source.number = response.id.or(source.number);
        source.references = response.references.unwrap_or_default();
        for reference in &mut source.references {
            if context_of(&reference.subject).is_empty() {
                reference.subject.insert_str(0, context);
            }
        }

        // A list has a schema once for each of its subjects.
        let known = response.id.and_then(|id| self.find(SchemaId::Number(id)));
        let known = known
            .map(|found| found.source)
            .filter(|id| is_in_list && is_same(&self[*id], &source));
        let id = known.unwrap_or_else(|| self.push(source));
        let subject = response.subject.as_deref().map(|subject| &subject[context.len()..]);
        if let (Some(number), Some(topic)) = (response.id, subject.and_then(|subject| self.add_topic(subject))) {
            self.claim(Key::IdInTopic(number, topic.0), id, Rank::Registry, None);
        }
        let guid = response.guid.and_then(|guid| Uuid::try_parse(&guid).ok());
        for schema_id in [response.id.map(SchemaId::Number), guid.map(SchemaId::Uuid)]
            .into_iter()
            .flatten()
        {
            self.claim(Key::Id(schema_id), id, Rank::Registry, None);
        }
        if let (Some(subject), Some(version)) = (response.subject, response.version) {
            self.by_subject.entry(subject).or_default().insert(version, id);
        }
        Some(id)
    }

    fn push(&mut self, source: Source) -> SourceId {
        self.all.push(source);
        SourceId(self.all.len() - 1)
    }

    /// Lets a schema be found by what its file is named after.
    fn claim_by_name(&mut self, file: &FileName, id: SourceId) {
        let rank = Rank::File {
            lacks_message: file.message.is_none(),
            depth: file.folder.matches('/').count(),
            format: file.format,
        };
        let keys = if let Some(number) = file.number() {
            vec![Key::Id(SchemaId::Number(number)), Key::Id(SchemaId::GlobalId(number))]
        } else if let Ok(uuid) = Uuid::try_parse(file.stem) {
            vec![Key::Id(SchemaId::Uuid(uuid))]
        } else {
            Vec::from_iter(self.add_topic(file.stem).map(|topic| Key::Topic(topic.0)))
        };
        for key in keys {
            self.claim(key, id, rank, file.message);
        }
        if self[id].name.format == SchemaFormat::Protobuf {
            let name = file.path[file.folder.len()..].to_owned();
            self.by_file_name
                .entry(name)
                .or_default()
                .push((file.path.to_owned(), id));
        }
    }

    /// The keys or values that a name such as `orders-value` stands for. Returns `None` for any other name.
    fn add_topic(&mut self, name: &str) -> Option<TopicSchema> {
        let next = TopicSchema(self.key_topics.len() + self.value_topics.len());
        let (topics, topic) = match name.rsplit_once('-')? {
            (topic, "key") => (&mut self.key_topics, topic),
            (topic, "value") => (&mut self.value_topics, topic),
            _ => return None,
        };
        Some(*topics.entry(topic.into()).or_insert(next))
    }

    fn claim(&mut self, key: Key, source: SourceId, rank: Rank, message: Option<&str>) {
        let claim = Found {
            source,
            rival: None,
            message: message.map(Arc::from),
            rank,
        };
        let found = match self.by_key.entry(key) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                entry.insert(claim);
                return;
            }
        };
        let differs = found.message != claim.message || !is_same(&self.all[found.source.0], &self.all[source.0]);
        if rank < found.rank {
            *found = claim;
        } else if rank == found.rank && differs {
            found.rival.get_or_insert(source);
        }
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = SourceId> + use<> {
        (0..self.all.len()).map(SourceId)
    }

    #[inline]
    pub(crate) fn find(&self, id: SchemaId) -> Option<&Found> {
        self.by_key.get(&Key::Id(id))
    }

    pub(crate) fn topic_schema(&self, topic: &[u8], is_key: bool) -> Option<TopicSchema> {
        let topics = if is_key { &self.key_topics } else { &self.value_topics };
        topics.get(topic).copied()
    }

    pub(crate) fn find_for_topic(&self, topic: TopicSchema) -> Option<&Found> {
        self.by_key.get(&Key::Topic(topic.0))
    }

    /// The only schema with this id that the subject of a topic has, or else the only file for that topic.
    pub(crate) fn settle(&self, id: SchemaId, topic: TopicSchema) -> Option<SourceId> {
        let of_subject = match id {
            SchemaId::Number(number) => self.by_key.get(&Key::IdInTopic(number, topic.0)),
            _ => None,
        };
        let mut claims = [of_subject, self.find_for_topic(topic)].into_iter().flatten();
        claims.find(|found| found.rival.is_none()).map(|found| found.source)
    }

    /// The schema that a reference means. Returns `None` if no response has its subject, so that the files must be searched.
    /// The error is a clause that says that only other versions are known.
    pub(crate) fn find_reference(&self, reference: &Reference) -> Result<Option<SourceId>, String> {
        let Reference { subject, version, .. } = reference;
        let Some(versions) = self.by_subject.get(subject) else {
            return Ok(None);
        };
        let found = if *version < 0 {
            versions.values().next_back()
        } else {
            versions.get(version)
        };
        let missing = || format!("it refers to version {version} of {subject}, which the saved response lacks");
        found.map(|id| Some(*id)).ok_or_else(missing)
    }

    /// Whether the path of any `.proto` file ends so.
    pub(crate) fn has_file(&self, path: &str) -> bool {
        let files = path.rsplit('/').next().and_then(|name| self.by_file_name.get(name));
        files.is_some_and(|files| files.iter().any(|(file, _)| file.ends_with(path)))
    }

    /// The file for an import: the closest one above the importing file, or else the only one whose path ends so.
    pub(crate) fn find_import(&self, path: &str, importer: SourceId) -> Option<SourceId> {
        let files = self.by_file_name.get(path.rsplit('/').next()?)?;
        let with_root = |(file, id): &'_ (String, SourceId)| Some((file.strip_suffix(path)?.to_owned(), *id));
        let mut candidates = Vec::from_iter(files.iter().filter_map(with_root));
        candidates.retain(|(root, _)| root.is_empty() || root.ends_with('/'));
        let above = candidates
            .iter()
            .filter(|(root, _)| self[importer].folder.starts_with(root));
        match (above.max_by_key(|(root, _)| root.len()), &candidates[..]) {
            (Some((_, id)), _) => Some(*id),
            (None, [(_, only)]) if *only != importer => Some(*only),
            _ => None,
        }
    }
}

impl Index<SourceId> for Sources {
    type Output = Source;

    #[inline]
    fn index(&self, id: SourceId) -> &Source {
        &self.all[id.0]
    }
}

fn is_same(one: &Source, other: &Source) -> bool {
    one.text == other.text && one.references == other.references
}

/// The context at the start of a subject, such as `:.staging:`. That of the default context is empty.
fn context_of(subject: &str) -> &str {
    let name_len = subject.strip_prefix(":.").and_then(|rest| rest.find(':'));
    name_len.map_or("", |name_len| &subject[..name_len + ":.:".len()])
}
