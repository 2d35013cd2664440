//! The reasons why a key or value with a schema is not decoded, with their remedies.

use std::fmt::{self, Display};
use std::sync::Arc;

use kraft_protocol::bytes::{ExpertGroup, ExpertInfo, Fault, Severity, StopReason};
use kraft_protocol::decode::schema_registry::{Framing, SchemaId};
use kraft_protocol::util::text::write_text;

/// The expert items of all [`DatumProblem`]s. They are notes, because Kafka accepts any bytes in a record.
pub static DATUM_EXPERT_INFOS: [ExpertInfo; 8] = [
    // Without the file, the format is unknown. The name is from the time when only Avro was decoded.
    note(
        "avro_schema_missing",
        "The schema of a key or value, or a type that it uses, is not known",
    ),
    note(
        "avro_schema_invalid",
        "The file with the Avro schema of a key or value cannot be used",
    ),
    note("avro_mismatch", "A key or value does not match its Avro schema"),
    note(
        "avro_too_large",
        "An Avro key or value has too many fields or levels to be decoded",
    ),
    note(
        "protobuf_schema_invalid",
        "The file with the Protobuf schema of a key or value cannot be used",
    ),
    note("protobuf_mismatch", "A key or value does not match its Protobuf schema"),
    note(
        "protobuf_too_large",
        "A Protobuf key or value has too many fields or levels to be decoded",
    ),
    note("json_mismatch", "A key or value has a JSON Schema, but is not JSON"),
];

const fn note(name: &'static str, summary: &'static str) -> ExpertInfo {
    ExpertInfo::new(name, Severity::Note, ExpertGroup::Undecoded, summary)
}

/// The reason why a key or value is not decoded. Its text names the remedy, and is safe to print. Problems with the
/// same cause are equal, whichever record has them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DatumProblem {
    /// The schema; `None` if there is none, or if it is in an Avro container.
    pub(crate) schema: Option<SchemaName>,
    pub(crate) cause: DatumCause,
    /// The name of the file for the keys or values of the topic, without its extension, if the remedy has that.
    topic_stem: Option<Arc<str>>,
}

/// The language of a schema. If files differ only in their extensions, the first of these counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum SchemaFormat {
    Avro,
    Protobuf,
    Json,
}

impl SchemaFormat {
    /// The name of a file without its extension, and the format of that. Returns `None` if it is not that of a schema.
    pub(crate) fn of_file(name: &str) -> Option<(&str, SchemaFormat)> {
        let (stem, extension) = name.rsplit_once('.')?;
        let format = match &*extension.to_ascii_lowercase() {
            "avsc" => SchemaFormat::Avro,
            "proto" => SchemaFormat::Protobuf,
            "json" => SchemaFormat::Json,
            _ => return None,
        };
        Some((stem, format))
    }

    const fn extension(self) -> &'static str {
        match self {
            SchemaFormat::Avro => "avsc",
            SchemaFormat::Protobuf => "proto",
            SchemaFormat::Json => "json",
        }
    }
}

/// A schema as messages name it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SchemaName {
    /// `42` or `orders-value`.
    pub(crate) stem: Arc<str>,
    /// `42.avsc`, or `schema 42 in schemas.json`.
    pub(crate) file: Arc<str>,
    pub(crate) format: SchemaFormat,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum DatumCause {
    /// The file or folder that the user has named cannot be used. The text has its path and the reason.
    UnusablePath(Arc<str>),
    MissingSchema {
        framing: Framing,
        id: SchemaId,
        /// A sentence about a file that may have it, but was not read.
        unread: Option<Arc<str>>,
    },
    /// This other file has a different schema for the same topic.
    Conflict(Arc<str>),
    /// This other schema has the same id, and the subject of the topic does not decide.
    AmbiguousId(Arc<str>),
    /// The file cannot be used, for this reason.
    InvalidSchema(Arc<str>),
    /// No file defines this name.
    UndefinedName(Arc<str>),
    /// Several files define this name, and the bytes do not tell which definition is meant.
    AmbiguousName(Arc<str>),
    /// The `.proto` file has no message of this name, or several.
    UnknownMessage(Arc<str>),
    /// These messages, and maybe others, fit the bytes equally well.
    AmbiguousMessage([Arc<str>; 2]),
    /// It takes too long to find the message that fits.
    TooManyMessages,
    Mismatch {
        defect: DatumDefect,
        /// The innermost field of a record that contains the defect.
        field: Option<Arc<str>>,
    },
    /// An Avro container has a codec that is not supported.
    UnknownCodec(Arc<str>),
    TooDeep,
    TooManyValues,
    TooManyBytes,
}

/// The way in which bytes contradict their schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum DatumDefect {
    Truncated,
    TrailingBytes,
    NumberTooLarge,
    NegativeLength,
    InvalidBoolean,
    InvalidUtf8,
    UnknownSymbol,
    UnknownBranch,
    WrongBlockSize,
    UnknownMessage,
    InvalidTag,
    WrongWireType,
    InvalidCompression,
    InvalidJson,
}

impl DatumDefect {
    /// The defect for which a variable-length integer cannot be read.
    pub(crate) fn of_varlong(reason: StopReason) -> DatumDefect {
        match reason {
            StopReason::Fault(Fault::VarlongTooLong) => DatumDefect::NumberTooLarge,
            _ => DatumDefect::Truncated,
        }
    }

    fn text(self) -> &'static str {
        match self {
            DatumDefect::Truncated => "the bytes end too early",
            DatumDefect::TrailingBytes => "bytes are left over",
            DatumDefect::NumberTooLarge => "a number is too large for its type",
            DatumDefect::NegativeLength => "a length is negative",
            DatumDefect::InvalidBoolean => "a boolean is neither 0 nor 1",
            DatumDefect::InvalidUtf8 => "a string is not UTF-8",
            DatumDefect::UnknownSymbol => "an enum has no such symbol",
            DatumDefect::UnknownBranch => "a union has no such branch",
            DatumDefect::WrongBlockSize => "a block does not have its declared size",
            DatumDefect::UnknownMessage => "the file has no message with its message indexes",
            DatumDefect::InvalidTag => "a tag is invalid",
            DatumDefect::WrongWireType => "the wire type does not fit the declared type",
            DatumDefect::InvalidCompression => "the compressed data is damaged",
            DatumDefect::InvalidJson => "its syntax is wrong",
        }
    }
}

impl From<DatumDefect> for DatumCause {
    fn from(defect: DatumDefect) -> DatumCause {
        DatumCause::Mismatch { defect, field: None }
    }
}

impl DatumCause {
    pub(crate) const fn is_about_schemas(&self) -> bool {
        !matches!(
            self,
            DatumCause::Mismatch { .. }
                | DatumCause::UnknownCodec(_)
                | DatumCause::TooDeep
                | DatumCause::TooManyValues
                | DatumCause::TooManyBytes
        )
    }

    /// Names the field that contains a defect, unless one inside it has been named.
    pub(crate) fn in_field(self, name: &Arc<str>) -> DatumCause {
        match self {
            DatumCause::Mismatch { defect, field: None } => DatumCause::Mismatch {
                defect,
                field: Some(Arc::clone(name)),
            },
            other => other,
        }
    }
}

impl DatumProblem {
    pub(crate) const fn new(schema: Option<SchemaName>, cause: DatumCause) -> DatumProblem {
        DatumProblem {
            schema,
            cause,
            topic_stem: None,
        }
    }

    /// Lets the remedy name the file for the keys or the values of this topic, if such a file solves the problem.
    pub fn set_topic(&mut self, topic: &[u8], is_key: bool) {
        if let DatumCause::AmbiguousId(_) | DatumCause::AmbiguousMessage(_) | DatumCause::TooManyMessages = self.cause {
            let part = if is_key { "key" } else { "value" };
            self.topic_stem = Some(format!("{}-{part}", String::from_utf8_lossy(topic)).into());
        }
    }

    /// Whether the remedy is to change the schemas, as opposed to the keys or values.
    pub const fn is_about_schemas(&self) -> bool {
        self.cause.is_about_schemas()
    }

    fn format(&self) -> SchemaFormat {
        self.schema.as_ref().map_or(SchemaFormat::Avro, |schema| schema.format)
    }

    /// The expert item that shows this problem.
    pub fn expert_info(&self) -> &'static ExpertInfo {
        let [
            missing,
            avro_invalid,
            avro_mismatch,
            avro_too_large,
            invalid,
            mismatch,
            too_large,
            json_mismatch,
        ] = &DATUM_EXPERT_INFOS;
        let [invalid, mismatch, too_large] = match self.format() {
            SchemaFormat::Avro => [avro_invalid, avro_mismatch, avro_too_large],
            SchemaFormat::Protobuf => [invalid, mismatch, too_large],
            SchemaFormat::Json => [missing, json_mismatch, json_mismatch],
        };
        match self.cause {
            DatumCause::InvalidSchema(_) => invalid,
            DatumCause::Mismatch { .. } | DatumCause::UnknownCodec(_) => mismatch,
            DatumCause::TooDeep | DatumCause::TooManyValues | DatumCause::TooManyBytes => too_large,
            _ => missing,
        }
    }

    /// The text for a cause in the schemas.
    fn describe_schemas(&self, schema: &str, format: &str) -> String {
        let file = self.schema.as_ref().map_or(schema, |name| &name.file);
        let stem = self.topic_stem.as_deref().unwrap_or("TOPIC-value");
        let name_the_message = |example: &str| {
            format!("Name the right one: put the schema into your folder of schemas as {stem}@{example}.proto")
        };
        match &self.cause {
            DatumCause::UnusablePath(text) => {
                format!("{text}. Check the path, or download the schemas as in docs/schemas.md")
            }
            DatumCause::MissingSchema { framing, id, unread } => describe_missing(*framing, *id, unread.as_deref()),
            DatumCause::Conflict(other) => format!("{file} differs from {other}. Remove one of them"),
            DatumCause::AmbiguousId(other) => format!(
                "{file} differs from {other}. Remove one of them, or put the right one into your folder of schemas as {stem}.{}",
                self.format().extension()
            ),
            DatumCause::InvalidSchema(reason) => {
                format!("{file} is not usable as {format} schema: {reason}. Correct it, or download it again")
            }
            DatumCause::UndefinedName(name) => format!(
                "The type {name} of {schema} is defined in no valid file. Download the schemas that it references"
            ),
            DatumCause::AmbiguousName(name) => format!(
                "The type {name} of {schema} has several versions in the folder. \
                 Download the registry's schemas instead, or copy the right definition into {file}"
            ),
            DatumCause::UnknownMessage(name) => {
                format!("{file} has no message {name}, or has several. Check that it is the right schema")
            }
            DatumCause::AmbiguousMessage([one, another]) => {
                format!(
                    "Both {one} and {another} in {file} fit the bytes. {}",
                    name_the_message(one)
                )
            }
            _ => format!(
                "{file} has too many messages to try each. {}",
                name_the_message("MESSAGE")
            ),
        }
    }

    /// The text for a cause in the key or value.
    fn describe_bytes(&self, schema: &str, format: &str) -> String {
        let excess = match &self.cause {
            DatumCause::Mismatch { defect, field } => {
                let place = field
                    .as_ref()
                    .map(|name| format!(" in the field {name}"))
                    .unwrap_or_default();
                let file = self
                    .schema
                    .as_ref()
                    .map(|name| format!(", and that {} is the schema that it uses", name.file));
                return format!(
                    "Not valid {format} for {schema}: {}{place}. Check the producer's serializer{}",
                    defect.text(),
                    file.unwrap_or_default()
                );
            }
            DatumCause::UnknownCodec(codec) => {
                return format!(
                    "The Avro container has the codec {codec}, which is not supported. Read it with avro-tools"
                );
            }
            DatumCause::TooDeep => "is nested too deeply to",
            DatumCause::TooManyBytes => "expands too much to",
            _ => "has too many values to",
        };
        format!("{format} of {schema} {excess} be decoded. Read the raw bytes with a library for {format}")
    }
}

fn describe_missing(framing: Framing, id: SchemaId, unread: Option<&str>) -> String {
    let as_file = format!("save it as {id}.avsc, {id}.proto or {id}.json");
    let remedy = match (framing, id) {
        (Framing::SingleObject, _) => "Add the .avsc file that has this fingerprint".to_owned(),
        (Framing::Glue, _) | (_, SchemaId::GlobalId(_)) => format!("Download it, and {as_file}"),
        _ => format!("Download the registry's schemas again, or {as_file}"),
    };
    let unread = unread.map(|sentence| format!("{sentence}. ")).unwrap_or_default();
    format!("Schema {id} ({}) is missing. {unread}{remedy}", framing.name())
}

impl Display for DatumProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let schema = self.schema.as_ref().map(|schema| format!("schema {}", schema.stem));
        let schema = schema.as_deref().unwrap_or("the embedded schema");
        let (article, format) = match self.format() {
            SchemaFormat::Avro => ("an", "Avro"),
            SchemaFormat::Protobuf => ("a", "Protobuf"),
            SchemaFormat::Json => ("a", "JSON"),
        };
        let text = if self.is_about_schemas() {
            self.describe_schemas(schema, &format!("{article} {format}"))
        } else {
            self.describe_bytes(schema, format)
        };
        // Names come from files, and may contain control characters.
        let mut escaped = String::new();
        write_text(text.as_bytes(), &mut escaped);
        f.write_str(&escaped)
    }
}
