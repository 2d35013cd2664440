//! Chooses the schema for a key or value: the one that it names, or that of its topic.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use kraft_protocol::decode::schema_registry::{
    Framed, Framing, MessageNumbering, SchemaHeaders, SchemaId, find_schema,
};

use crate::avro::container::ContainerSchemas;
use crate::catalog::{Catalog, Schema};
use crate::decoded::{Content, DecodedPayload, Payload};
use crate::inflate::{Compression, Inflater};
use crate::model::types::DatumFormat;
use crate::model::value::Datum;
use crate::problem::{DatumCause, DatumProblem};
use crate::protobuf::selection::MessageHints;
use crate::reading::{DatumReader, ReadAs, Reading, is_json};
use crate::sources::{Found, SourceId, Sources, TopicSchema, read_schemas};
use crate::window::split_windows;

/// Decompressing this many bytes takes about as long as reading a value.
const BYTES_PER_VALUE: usize = 16;

/// The result of one way to read a key or value.
#[derive(Default)]
struct Attempt {
    schema: Option<(Framing, SchemaId)>,
    reading: Option<Reading>,
    problem: Option<DatumProblem>,
}

impl Attempt {
    fn of(result: Result<Reading, DatumProblem>) -> Attempt {
        Attempt {
            reading: result.as_ref().ok().copied(),
            problem: result.err(),
            ..Attempt::default()
        }
    }
}

/// What is known about the keys or values of a topic.
struct TopicContext {
    topic: Option<TopicSchema>,
    /// The file that is named after the topic.
    file: Option<Found>,
    numbering: Option<MessageNumbering>,
}

impl TopicContext {
    fn hints(&self) -> MessageHints<'_> {
        MessageHints {
            name: self.file.as_ref().and_then(|found| found.message.as_deref()),
            numbering: self.numbering,
        }
    }
}

/// Decodes keys and values with the user's schemas. The default has none, and decodes what needs none. It reuses its memory.
#[derive(Debug)]
pub struct DatumDecoder {
    /// The file or folder with the schemas.
    path: Option<PathBuf>,
    /// The reason why that cannot be used at all.
    path_problem: Option<DatumProblem>,
    catalog: Catalog,
    containers: ContainerSchemas,
    inflater: Inflater,
    reader: DatumReader,
}

impl Default for DatumDecoder {
    fn default() -> DatumDecoder {
        DatumDecoder::with_sources(None, Arc::default())
    }
}

impl DatumDecoder {
    /// A decoder for the schemas in a file, or in a folder and below it. See also [`path_problem`](Self::path_problem).
    pub fn new(path: &Path) -> DatumDecoder {
        match read_schemas(path) {
            Ok(sources) => DatumDecoder::with_sources(Some(path), sources.into()),
            Err(reason) => DatumDecoder {
                path_problem: Some(DatumProblem::new(
                    None,
                    DatumCause::UnusablePath(format!("{} {reason}", path.display()).into()),
                )),
                ..DatumDecoder::with_sources(Some(path), Arc::default())
            },
        }
    }

    /// A decoder for a folder in memory, which has the paths and the texts of files.
    pub fn with_files<'f>(files: impl IntoIterator<Item = (&'f str, &'f str)>) -> DatumDecoder {
        let mut sources = Sources::default();
        for (path, text) in files {
            sources.add_file(path, Ok(text));
        }
        DatumDecoder::with_sources(Some(Path::new("")), sources.into())
    }

    /// A decoder for another thread. It shares the texts of the schemas, and parses those that it needs.
    pub fn fork(&self) -> DatumDecoder {
        DatumDecoder {
            path_problem: self.path_problem.clone(),
            ..DatumDecoder::with_sources(self.path(), Arc::clone(&self.catalog.sources))
        }
    }

    fn with_sources(path: Option<&Path>, sources: Arc<Sources>) -> DatumDecoder {
        DatumDecoder {
            path: path.map(Path::to_owned),
            path_problem: None,
            catalog: Catalog::new(sources),
            containers: ContainerSchemas::default(),
            inflater: Inflater::default(),
            reader: DatumReader::default(),
        }
    }

    /// The file or folder with the schemas; `None` if there are none.
    pub fn path(&self) -> Option<&Path> {
        self.path.as_deref()
    }

    /// The reason why the file or folder cannot be used at all. Each key or value that names a schema has this problem, too.
    pub const fn path_problem(&self) -> Option<&DatumProblem> {
        self.path_problem.as_ref()
    }

    /// What stands for the keys or values of a topic, if there is a file or a subject `TOPIC-key` or `TOPIC-value`.
    #[inline]
    pub fn topic_schema(&self, topic: &[u8], is_key: bool) -> Option<TopicSchema> {
        self.catalog.sources.topic_schema(topic, is_key)
    }

    /// The number of values that the last call of [`decode`](Self::decode) has read, as a measure of its time. Values
    /// that were discarded count, too.
    pub const fn values_read(&self) -> usize {
        self.reader.values_read
    }

    /// Decodes a key or value. Do not call this for
    /// [internal topics](kraft_protocol::decode::schema_registry::is_internal_topic).
    #[inline]
    pub fn decode<'a>(&'a mut self, payload: &Payload<'a>) -> DecodedPayload<'a> {
        self.reader.values_read = 0;
        self.reader.value_limit = payload.value_limit;
        let file = payload
            .of_topic
            .and_then(|topic| self.catalog.sources.find_for_topic(topic));
        let framed = find_schema(payload.bytes, &payload.headers);
        if framed.is_none() && file.is_none() {
            return DecodedPayload::default();
        }
        let context = TopicContext {
            topic: payload.of_topic,
            file: file.cloned(),
            numbering: payload.numbering,
        };
        self.decode_with_window(payload, framed, &context)
    }

    fn decode_with_window<'a>(
        &'a mut self,
        payload: &Payload<'a>,
        framed: Option<Framed<'a>>,
        context: &TopicContext,
    ) -> DecodedPayload<'a> {
        let mut attempt = self.read(payload.bytes, framed, context);
        if attempt.reading.is_none() && payload.headers.is_key {
            for (key, window) in split_windows(payload.bytes) {
                let of_key = self.read(key, find_schema(key, &payload.headers), context);
                if of_key.reading.is_some() {
                    return DecodedPayload {
                        window: Some(window),
                        ..self.finish(key, of_key)
                    };
                }
            }
        }
        let lacks_schema = attempt.problem.as_ref().is_none_or(DatumProblem::is_about_schemas);
        if let (None, Some(framed), true) = (attempt.reading, framed, lacks_schema) {
            // The attempts with windows have replaced the content.
            if !framed.is_compressed || self.inflate(&framed).is_ok() {
                let data = data_of(&framed, &self.inflater);
                let reading = self.reader.read_field_numbers(&self.catalog, &framed, data);
                attempt.reading = reading.map(|reading| reading.inside(&framed));
            }
        }
        self.finish(payload.bytes, attempt)
    }

    fn finish<'a>(&'a self, bytes: &'a [u8], attempt: Attempt) -> DecodedPayload<'a> {
        let mut decoded = DecodedPayload {
            schema: attempt.schema,
            problem: attempt.problem.filter(|_| self.path.is_some()),
            ..DecodedPayload::default()
        };
        let Some(Reading {
            read_as,
            length,
            bytes_after,
            is_inflated,
        }) = attempt.reading
        else {
            return decoded;
        };
        let data = if is_inflated { &self.inflater.output } else { bytes };
        let offset = data.len() - bytes_after - length;
        let bytes = &data[offset..][..length];
        let tape = &self.reader.tape;
        let datum = |format| Datum {
            format,
            bytes,
            table: &self.catalog.table,
            type_id: tape[0].type_id,
            tape,
        };
        decoded.offset = if is_inflated { None } else { Some(offset as u32) };
        decoded.content = Some(match read_as {
            ReadAs::Avro => Content::Datum(datum(DatumFormat::Avro)),
            ReadAs::Container(type_id) => Content::Datum(Datum {
                table: &self.containers.table,
                type_id,
                ..datum(DatumFormat::Avro)
            }),
            ReadAs::Protobuf => Content::Datum(datum(DatumFormat::Protobuf)),
            ReadAs::FieldNumbers => Content::FieldNumbers(datum(DatumFormat::Protobuf)),
            ReadAs::Json => Content::Json(bytes),
        });
        decoded
    }

    /// Tries the schemas that may apply, and returns the first attempt that succeeds, or else the most telling one.
    fn read(&mut self, bytes: &[u8], framed: Option<Framed>, context: &TopicContext) -> Attempt {
        if let Some(framed) = framed.filter(|framed| framed.framing.is_header()) {
            return self.read_by_header(&framed, context);
        }
        // Avro without a prefix may start like one.
        let by_topic = self.read_for_topic(context, bytes, None).map(Attempt::of);
        match (by_topic, framed) {
            (Some(by_topic), Some(framed)) if by_topic.reading.is_none() => {
                let by_prefix = self.read_framed(&framed, context);
                if by_prefix.reading.is_some() || by_prefix.problem.is_some() {
                    by_prefix
                } else {
                    by_topic
                }
            }
            (Some(by_topic), _) => by_topic,
            (None, framed) => framed
                .map(|framed| self.read_framed(&framed, context))
                .unwrap_or_default(),
        }
    }

    fn read_by_header(&mut self, framed: &Framed, context: &TopicContext) -> Attempt {
        let by_header = self.read_framed(framed, context);
        if by_header.reading.is_some() {
            return by_header;
        }
        // An application may copy the headers of its input to a record that it serializes in another way.
        let by_prefix =
            find_schema(framed.data, &SchemaHeaders::none(false)).map(|framed| self.read_framed(&framed, context));
        if let Some(by_prefix) = by_prefix.filter(|attempt| attempt.reading.is_some()) {
            return by_prefix;
        }
        if framed.id.and_then(|id| self.catalog.find(id)).is_some() {
            return by_header;
        }
        match self.read_for_topic(context, framed.data, Some(framed)) {
            Some(Ok(reading)) => Attempt {
                schema: by_header.schema,
                ..Attempt::of(Ok(reading))
            },
            Some(Err(problem)) if problem.is_about_schemas() => Attempt {
                problem: Some(problem),
                ..by_header
            },
            _ => by_header,
        }
    }

    /// Reads a key or value with the file of its topic. Returns `None` if there is none.
    fn read_for_topic(
        &mut self,
        context: &TopicContext,
        data: &[u8],
        framed: Option<&Framed>,
    ) -> Option<Result<Reading, DatumProblem>> {
        let found = context.file.as_ref()?;
        let schema = self.usable_schema(found.source, found.rival, DatumCause::Conflict);
        let result = schema.and_then(|schema| {
            self.reader
                .read(&mut self.catalog, schema, data, framed, context.hints())
        });
        Some(result.map_err(|cause| self.problem(found.source, cause)))
    }

    /// The schema for an id, and a rival if its topic does not decide between several.
    fn find_in_topic(&mut self, id: SchemaId, topic: Option<TopicSchema>) -> Option<(SourceId, Option<SourceId>)> {
        let (source, rival) = self.catalog.find(id)?;
        let settled = rival
            .and(topic)
            .and_then(|topic| self.catalog.sources.settle(id, topic));
        Some(settled.map_or((source, rival), |settled| (settled, None)))
    }

    /// Reads a key or value with the schema that it names.
    fn read_framed(&mut self, framed: &Framed, context: &TopicContext) -> Attempt {
        let Some(id) = framed.id else {
            let result = self.read_container(framed.data);
            return Attempt::of(result.map_err(|cause| DatumProblem::new(None, cause)));
        };
        let found = self.find_in_topic(id, context.topic);
        let inflated = if framed.is_compressed {
            self.inflate(framed)
        } else {
            Ok(())
        };
        let has_data = inflated.is_ok();
        let mut attempt = match found {
            Some((source, rival)) => {
                let result = inflated
                    .and_then(|()| self.usable_schema(source, rival, DatumCause::AmbiguousId))
                    .and_then(|schema| {
                        let data = data_of(framed, &self.inflater);
                        self.reader
                            .read(&mut self.catalog, schema, data, Some(framed), context.hints())
                    });
                Attempt::of(result.map_err(|cause| self.problem(source, cause)))
            }
            None => Attempt {
                problem: self.missing(framed.framing, id),
                ..Attempt::default()
            },
        };

        // A file that cannot be used is reported in any case. Other problems may only mean that the bytes are something else.
        let is_file_unusable = found.is_some() && attempt.problem.as_ref().is_some_and(DatumProblem::is_about_schemas);
        let data = data_of(framed, &self.inflater);
        if attempt.reading.is_none() && has_data && self.is_json_document(data) {
            attempt.reading = Some(Reading::of(ReadAs::Json, data));
        }
        if !is_file_unusable && (attempt.reading.is_some() || !framed.is_clear) {
            attempt.problem = None;
        }
        if attempt.reading.is_some() || framed.is_clear {
            attempt.schema = Some((framed.framing, id));
        }
        attempt.reading = attempt.reading.map(|reading| reading.inside(framed));
        attempt
    }

    /// Whether bytes are an object or an array, which needs no schema. Avro often looks like other JSON.
    fn is_json_document(&self, data: &[u8]) -> bool {
        // The syntax only matters here if it decides on a problem. An export checks it anyway while it copies.
        matches!(data.trim_ascii_end(), [b'{', .., b'}'] | [b'[', .., b']']) && (self.path.is_none() || is_json(data))
    }

    fn read_container(&mut self, bytes: &[u8]) -> Result<Reading, DatumCause> {
        self.restart_inflater(bytes);
        let file = self.containers.read_file(bytes, &mut self.inflater);
        self.reader.values_read += (bytes.len() + self.inflater.output.len()) / BYTES_PER_VALUE;
        let file = file?;
        let records = &self.inflater.output;
        self.reader.read_avro(&self.containers.table, file.root, records)?;
        Ok(Reading {
            bytes_after: file.bytes_after.unwrap_or(0),
            is_inflated: file.bytes_after.is_none(),
            ..Reading::of(ReadAs::Container(file.record_type), records)
        })
    }

    fn inflate(&mut self, framed: &Framed) -> Result<(), DatumCause> {
        self.restart_inflater(framed.data);
        let result = self.inflater.append(Compression::Zlib, framed.data);
        self.reader.values_read += self.inflater.output.len() / BYTES_PER_VALUE;
        result
    }

    fn restart_inflater(&mut self, input: &[u8]) {
        let max_len = self.reader.value_limit.saturating_mul(BYTES_PER_VALUE);
        self.inflater.restart(input.len(), max_len);
    }

    /// `conflict` makes the cause from the name of the rival, if there is one.
    fn usable_schema(
        &mut self,
        source: SourceId,
        rival: Option<SourceId>,
        conflict: fn(Arc<str>) -> DatumCause,
    ) -> Result<Schema, DatumCause> {
        if let Some(rival) = rival {
            return Err(conflict(Arc::clone(&self.catalog.sources[rival].name.file)));
        }
        self.catalog.get(source).map_err(DatumCause::InvalidSchema)
    }

    fn problem(&self, source: SourceId, cause: DatumCause) -> DatumProblem {
        let schema = Some(self.catalog.sources[source].name.clone());
        DatumProblem::new(schema, cause)
    }

    /// The problem of a key or value whose schema is not among the user's; `None` if the user has given none.
    fn missing(&self, framing: Framing, id: SchemaId) -> Option<DatumProblem> {
        self.path.as_ref()?;
        self.path_problem.clone().or_else(|| {
            let unread = self.catalog.sources.incompleteness();
            let cause = DatumCause::MissingSchema { framing, id, unread };
            Some(DatumProblem::new(None, cause))
        })
    }
}

/// The uncompressed data of a key or value. If it is compressed, `inflater` must have read it last.
fn data_of<'a>(framed: &Framed<'a>, inflater: &'a Inflater) -> &'a [u8] {
    if framed.is_compressed {
        &inflater.output
    } else {
        framed.data
    }
}
