//! Tells the saved responses of a registry from schemas, and reads them.

use std::borrow::Cow;

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::source::Reference;
use crate::problem::SchemaFormat;

/// One schema in a response of Confluent's API, or in that of `aws glue get-schema-version`.
#[derive(Debug, Deserialize)]
pub(super) struct Response {
    #[serde(alias = "SchemaDefinition")]
    pub(super) schema: String,
    #[serde(rename = "schemaType", alias = "DataFormat")]
    schema_type: Option<String>,
    pub(super) id: Option<u64>,
    #[serde(alias = "SchemaVersionId")]
    pub(super) guid: Option<String>,
    pub(super) subject: Option<String>,
    pub(super) version: Option<i64>,
    pub(super) references: Option<Vec<Reference>>,
    /// Only a schema has this member, and it may have one named `schema`, too.
    #[serde(rename = "type")]
    kind: Option<IgnoredAny>,
}

impl Response {
    /// The format; `None` if it is that of a registry's plugin.
    pub(super) fn format(&self) -> Option<SchemaFormat> {
        match self.schema_type.as_deref() {
            None | Some("AVRO") => Some(SchemaFormat::Avro),
            Some("PROTOBUF") => Some(SchemaFormat::Protobuf),
            Some("JSON") => Some(SchemaFormat::Json),
            Some(_) => None,
        }
    }
}

/// What `curl` saves if the registry rejects the request.
#[derive(Deserialize)]
struct ErrorResponse {
    error_code: u32,
    message: String,
}

pub(super) enum FileContent<'t> {
    /// The response for one schema, which the name of the file may describe further.
    Response(Response),
    /// The response for several schemas, or several such responses in a row.
    List(Vec<Response>),
    Schema(SchemaFormat, Cow<'t, str>),
}

/// Finds out what a file has. `format` is that of its extension. The error is a clause that says what is wrong.
pub(super) fn read_content(text: &str, format: SchemaFormat) -> Result<FileContent<'_>, String> {
    match text.trim_start().as_bytes().first() {
        Some(b'[') => match read_all::<Vec<Response>>(text) {
            Ok(pages) if format == SchemaFormat::Json || pages.iter().any(|page| !page.is_empty()) => {
                return Ok(FileContent::List(pages.into_iter().flatten().collect()));
            }
            Err(error) if text.contains("\"subject\"") && format == SchemaFormat::Json => {
                return Err(unreadable(&error));
            }
            _ => {}
        },
        Some(b'{') => {
            let responses = read_all::<Response>(text).ok();
            if let Some(mut responses) = responses.filter(|all| all.iter().all(|response| response.kind.is_none())) {
                return Ok(match responses.len() {
                    1 => FileContent::Response(responses.remove(0)),
                    _ => FileContent::List(responses),
                });
            }
            if let Ok(ErrorResponse { error_code, message }) = serde_json::from_str(text) {
                return Err(format!("it has the registry's error {error_code} ({message})"));
            }
        }
        // `jq .schema` quotes the schema, but `"string"` is a schema itself.
        Some(b'"') => {
            let unquoted = serde_json::from_str::<String>(text).ok();
            if let Some(schema) = unquoted.filter(|schema| schema.contains(['{', '[', '"', ';'])) {
                return Ok(FileContent::Schema(format_of(&schema, format)?, schema.into()));
            }
        }
        _ => {}
    }
    Ok(FileContent::Schema(format_of(text, format)?, text.into()))
}

/// Reads one value, or several in a row.
fn read_all<T: DeserializeOwned>(text: &str) -> serde_json::Result<Vec<T>> {
    serde_json::Deserializer::from_str(text).into_iter().collect()
}

/// The format of a schema whose file has the extension of `format`. Avro is often saved as `.json`, too.
fn format_of(text: &str, format: SchemaFormat) -> Result<SchemaFormat, String> {
    #[derive(Deserialize)]
    struct Typed {
        r#type: String,
    }

    if format != SchemaFormat::Json {
        return Ok(format);
    }
    serde_json_lenient::from_str::<IgnoredAny>(text).map_err(|error| unreadable(&error))?;
    let is_named = |typed: Typed| matches!(&*typed.r#type, "record" | "enum" | "fixed");
    let is_avro = text.trim_start().starts_with(['[', '"']) || serde_json_lenient::from_str(text).is_ok_and(is_named);
    Ok(if is_avro {
        SchemaFormat::Avro
    } else {
        SchemaFormat::Json
    })
}

fn unreadable(error: &dyn std::error::Error) -> String {
    format!("its JSON cannot be read ({error})")
}
