//! The reasons why a key or value with a schema id is not decoded, with their remedies.

use std::fmt::{self, Display};
use std::io;
use std::sync::Arc;

use crate::bytes::{ExpertGroup, ExpertInfo, Severity};
use crate::util::text::write_text;

/// The expert items of all [`AvroProblem`]s. They are notes, because Kafka accepts any bytes in a record.
pub static AVRO_EXPERT_INFOS: [ExpertInfo; 4] = [
    note(
        "avro_schema_missing",
        "The Avro schema of a key or value, or a type that it uses, is not known",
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
];

const fn note(name: &'static str, summary: &'static str) -> ExpertInfo {
    ExpertInfo::new(name, Severity::Note, ExpertGroup::Undecoded, summary)
}

/// The reason why a key or value is not decoded. Its text names the remedy, and is safe to print. Problems with the
/// same cause are equal, whichever record has them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AvroProblem {
    /// The id in the prefix; 0 if the cause does not depend on it.
    schema_id: u32,
    cause: AvroCause,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum AvroCause {
    UnreadableFolder {
        folder: Arc<str>,
        error: io::ErrorKind,
    },
    MissingSchema,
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
}

impl DatumDefect {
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
        }
    }
}

impl From<DatumDefect> for AvroCause {
    fn from(defect: DatumDefect) -> AvroCause {
        AvroCause::Mismatch { defect, field: None }
    }
}

impl AvroProblem {
    pub(super) fn new(schema_id: u32, cause: AvroCause) -> AvroProblem {
        match cause {
            AvroCause::UnreadableFolder { .. } => AvroProblem { schema_id: 0, cause },
            _ => AvroProblem { schema_id, cause },
        }
    }

    /// The expert item that shows this problem.
    pub fn expert_info(&self) -> &'static ExpertInfo {
        let [missing, invalid, mismatch, too_large] = &AVRO_EXPERT_INFOS;
        match self.cause {
            AvroCause::UnreadableFolder { .. }
            | AvroCause::MissingSchema
            | AvroCause::UndefinedName(_)
            | AvroCause::AmbiguousName(_) => missing,
            AvroCause::InvalidSchema(_) => invalid,
            AvroCause::Mismatch { .. } => mismatch,
            AvroCause::TooDeep | AvroCause::TooManyValues => too_large,
        }
    }
}

impl Display for AvroProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const USE_LIBRARY: &str = "Read the raw bytes with an Avro library";
        let id = self.schema_id;
        let text = match &self.cause {
            AvroCause::UnreadableFolder { folder, error } => {
                let error = match error {
                    io::ErrorKind::NotFound => "does not exist".to_owned(),
                    _ => format!("cannot be read ({error})"),
                };
                format!("The schema folder {folder} {error}. Correct the preference kraft.schemas, or --schemas")
            }
            AvroCause::MissingSchema => {
                format!("The schema folder has no {id}.avsc. If schema {id} is Avro, download it from the registry")
            }
            AvroCause::InvalidSchema(reason) => {
                format!("{id}.avsc is not usable as an Avro schema: {reason}. Correct it, or download it again")
            }
            AvroCause::UndefinedName(name) => format!(
                "Schema {id} needs the type {name}, which no valid file defines. Download the schemas that it references"
            ),
            AvroCause::AmbiguousName(name) => format!(
                "Schema {id} needs the type {name}, of which the folder has several versions. \
                 Download it with ?format=resolved, or copy the right definition into {id}.avsc"
            ),
            AvroCause::Mismatch { defect, field } => {
                let place = field.as_ref().map(|name| format!(" in the field {name}"));
                format!(
                    "Not valid Avro for schema {id}: {}{}. \
                     Check the producer's serializer, and that {id}.avsc is from the registry that it uses",
                    defect.text(),
                    place.unwrap_or_default()
                )
            }
            AvroCause::TooDeep => format!("Avro of schema {id} is nested too deeply to be decoded. {USE_LIBRARY}"),
            AvroCause::TooManyValues => format!("Avro of schema {id} has too many values to be decoded. {USE_LIBRARY}"),
        };
        // Names come from files, and may contain control characters.
        let mut escaped = String::new();
        write_text(text.as_bytes(), &mut escaped);
        f.write_str(&escaped)
    }
}
