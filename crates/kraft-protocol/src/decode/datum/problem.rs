//! The reasons why a key or value with a schema is not decoded, with their remedies.

use std::fmt::{self, Display};
use std::io;
use std::sync::Arc;

use super::types::DatumFormat;
use crate::bytes::{ExpertGroup, ExpertInfo, Fault, Severity, StopReason};
use crate::util::text::write_text;

/// The expert items of all [`DatumProblem`]s. They are notes, because Kafka accepts any bytes in a record.
pub static DATUM_EXPERT_INFOS: [ExpertInfo; 7] = [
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
];

const fn note(name: &'static str, summary: &'static str) -> ExpertInfo {
    ExpertInfo::new(name, Severity::Note, ExpertGroup::Undecoded, summary)
}

/// The reason why a key or value is not decoded. Its text names the remedy, and is safe to print. Problems with the
/// same cause are equal, whichever record has them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DatumProblem {
    /// The file of the schema; `None` if there is none.
    pub(super) schema: Option<SchemaName>,
    pub(super) cause: DatumCause,
}

/// The name of a file with a schema.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SchemaName {
    /// The name without its extension: `42` or `orders-value`.
    pub(super) stem: Arc<str>,
    pub(super) format: DatumFormat,
}

impl SchemaName {
    /// Returns `None` if the extension is not that of a schema.
    pub(super) fn of_file(name: &str) -> Option<SchemaName> {
        let (stem, extension) = name.rsplit_once('.')?;
        let mut formats = [DatumFormat::Avro, DatumFormat::Protobuf].into_iter();
        let format = formats.find(|format| format.extension() == extension)?;
        Some(SchemaName {
            stem: stem.into(),
            format,
        })
    }

    pub(super) fn file(&self) -> String {
        format!("{}.{}", self.stem, self.format.extension())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum DatumCause {
    UnreadableFolder {
        folder: Arc<str>,
        error: io::ErrorKind,
    },
    /// No file has this id.
    MissingSchema(u32),
    /// The file cannot be used, for this reason.
    InvalidSchema(Arc<str>),
    /// No file defines this name.
    UndefinedName(Arc<str>),
    /// Several files define this name, and the bytes do not tell which definition is meant.
    AmbiguousName(Arc<str>),
    Mismatch {
        defect: DatumDefect,
        /// The innermost field of a record that contains the defect.
        field: Option<Arc<str>>,
    },
    TooDeep,
    TooManyValues,
}

/// The way in which bytes contradict their schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum DatumDefect {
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
}

impl DatumDefect {
    /// The defect for which a variable-length integer cannot be read.
    pub(super) fn of_varlong(reason: StopReason) -> DatumDefect {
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
        }
    }
}

impl From<DatumDefect> for DatumCause {
    fn from(defect: DatumDefect) -> DatumCause {
        DatumCause::Mismatch { defect, field: None }
    }
}

impl DatumCause {
    /// Names the field that contains a defect, unless one inside it has been named.
    pub(super) fn in_field(self, name: &Arc<str>) -> DatumCause {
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
    fn is_protobuf(&self) -> bool {
        self.schema
            .as_ref()
            .is_some_and(|schema| schema.format == DatumFormat::Protobuf)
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
        ] = &DATUM_EXPERT_INFOS;
        let [invalid, mismatch, too_large] = if self.is_protobuf() {
            [invalid, mismatch, too_large]
        } else {
            [avro_invalid, avro_mismatch, avro_too_large]
        };
        match self.cause {
            DatumCause::UnreadableFolder { .. }
            | DatumCause::MissingSchema(_)
            | DatumCause::UndefinedName(_)
            | DatumCause::AmbiguousName(_) => missing,
            DatumCause::InvalidSchema(_) => invalid,
            DatumCause::Mismatch { .. } => mismatch,
            DatumCause::TooDeep | DatumCause::TooManyValues => too_large,
        }
    }
}

impl Display for DatumProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = self.schema.as_ref().map_or("", |schema| &schema.stem);
        let file = self.schema.as_ref().map(SchemaName::file).unwrap_or_default();
        let (article, format) = if self.is_protobuf() {
            ("a", "Protobuf")
        } else {
            ("an", "Avro")
        };
        let use_library = format!("Read the raw bytes with {article} {format} library");
        let text = match &self.cause {
            DatumCause::UnreadableFolder { folder, error } => {
                let error = match error {
                    io::ErrorKind::NotFound => "does not exist".to_owned(),
                    _ => format!("cannot be read ({error})"),
                };
                format!("The schema folder {folder} {error}. Correct the preference kraft.schemas, or --schemas")
            }
            DatumCause::MissingSchema(id) => {
                format!(
                    "The schema folder has neither {id}.avsc nor {id}.proto. Download schema {id} from the registry"
                )
            }
            DatumCause::InvalidSchema(reason) => {
                format!("{file} is not usable as {article} {format} schema: {reason}. Correct it, or download it again")
            }
            DatumCause::UndefinedName(name) => format!(
                "Schema {id} needs the type {name}, which no valid file defines. Download the schemas that it references"
            ),
            DatumCause::AmbiguousName(name) => format!(
                "Schema {id} needs the type {name}, of which the folder has several versions. \
                 Download it with ?format=resolved, or copy the right definition into {file}"
            ),
            DatumCause::Mismatch { defect, field } => {
                let place = field.as_ref().map(|name| format!(" in the field {name}"));
                format!(
                    "Not valid {format} for schema {id}: {}{}. \
                     Check the producer's serializer, and that {file} is the schema that it uses",
                    defect.text(),
                    place.unwrap_or_default()
                )
            }
            DatumCause::TooDeep => format!("{format} of schema {id} is nested too deeply to be decoded. {use_library}"),
            DatumCause::TooManyValues => {
                format!("{format} of schema {id} has too many values to be decoded. {use_library}")
            }
        };
        // Names come from files, and may contain control characters.
        let mut escaped = String::new();
        write_text(text.as_bytes(), &mut escaped);
        f.write_str(&escaped)
    }
}
