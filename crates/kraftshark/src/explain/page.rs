//! The content of a page, which is also its JSON.

use std::io::{self, ErrorKind};

use data_encoding::HEXLOWER;
use kraft_capture::Decoder;
use kraft_protocol::bytes::{ByteReader, Severity, Tape};
use kraft_protocol::decode::decode_metadata_value;
use kraft_protocol::encode::{sample_message, sample_metadata_record};
use kraft_protocol::object_tree::{DecodedField, ObjectTreeBuilder, TREE_BUDGET, type_name};
use kraft_protocol::schema::{
    self, APIS, Api, ApiVersion, FieldDefault, FieldSpec, FieldType, METADATA_RECORDS, MessageSpec, find_api,
    find_metadata_record, header, unknown_api,
};
use kraft_protocol::util::Direction;
use serde::{Serialize, Serializer};
use serde_json::{Value as Json, json};

/// How the instances are made.
pub(super) const RULE: &str = "This is the smallest well-formed instance: numbers are 0, strings and byte arrays are empty, an \
    array has one element, a records field has one empty batch, and no tagged field is set.";

/// One version of an API or of a metadata record.
#[derive(Serialize)]
pub(super) struct Page {
    pub(super) name: &'static str,
    /// The API key, or the type of the record.
    key: i16,
    pub(super) version: i16,
    versions: String,
    flexible_versions: String,
    /// Only if Kafka 4 has removed this version.
    #[serde(skip_serializing_if = "Option::is_none")]
    oldest_in_kafka_4: Option<i16>,
    pub(super) purpose: &'static str,
    pub(super) origin: &'static str,
    /// The request and the response, or the record.
    pub(super) messages: Vec<Sample>,
}

/// The smallest instance of a message, and its definition.
#[derive(Serialize)]
pub(super) struct Sample {
    /// `request`, `response` or `record`.
    pub(super) kind: &'static str,
    pub(super) name: &'static str,
    header_version: Option<i16>,
    size: usize,
    #[serde(rename = "hex", serialize_with = "as_hex")]
    pub(super) bytes: Vec<u8>,
    /// Why its receiver would not accept it.
    rejection: Option<String>,
    #[serde(serialize_with = "with_descriptions")]
    pub(super) fields: Vec<DecodedField>,
    pub(super) definition: Vec<Definition>,
}

/// A field in all versions of its message.
#[derive(Serialize)]
pub(super) struct Definition {
    /// The names of the field and of those around it, with dots between them.
    path: String,
    #[serde(rename = "type")]
    type_name: String,
    versions: String,
    nullable_versions: String,
    /// As `encode` reads it.
    default: Json,
    tag: Option<u32>,
    pub(super) description: &'static str,
    /// Whether the tree of the instance has it.
    #[serde(skip)]
    pub(super) is_in_sample: bool,
}

impl Page {
    /// The page for a name that a user has given. The default is the newest version.
    pub(super) fn new(name: &str, version: Option<i16>) -> io::Result<Page> {
        if let Some(record) = find_metadata_record(name) {
            let mut page = Page::without_messages(record.name(), record, version)?;
            page.messages.push(Sample::of_record(record, page.version)?);
            return Ok(page);
        }
        let records = METADATA_RECORDS.iter().flatten().map(|record| record.name());
        let api = find_api(name).map_err(|_| unknown_api(name, APIS.iter().map(|api| api.name).chain(records)))?;
        let mut page = Page::without_messages(api.name, api.request, version)?;
        page.oldest_in_kafka_4 = schema::removed_in_kafka_4(ApiVersion::new(page.key, page.version));
        for direction in [Direction::Request, Direction::Response] {
            page.messages.push(Sample::of_api(api, direction, page.version)?);
        }
        Ok(page)
    }

    fn without_messages(name: &'static str, message: &MessageSpec, version: Option<i16>) -> io::Result<Page> {
        let version = version.unwrap_or(message.versions.last);
        let checked = message.versions.require(name, version);
        checked.map_err(|text| io::Error::new(ErrorKind::InvalidInput, text))?;
        let purpose = schema::purpose(name);
        Ok(Page {
            name,
            key: message.key,
            version,
            versions: message.versions.to_string(),
            flexible_versions: message.flexible.to_string(),
            oldest_in_kafka_4: None,
            purpose: purpose.map_or("", |purpose| purpose.summary),
            origin: purpose.map_or("", |purpose| purpose.origin),
            messages: Vec::new(),
        })
    }

    /// The facts at the top of the page, each with its label.
    pub(super) fn facts(&self) -> Vec<(&'static str, String)> {
        let mut versions = self.versions.clone();
        if let Some(oldest) = self.oldest_in_kafka_4 {
            versions += &format!(", but Kafka 4 accepts none before {oldest}");
        }
        let mut facts = vec![
            ("API key", self.key.to_string()),
            ("Valid versions", versions),
            ("Flexible versions", self.flexible_versions.clone()),
        ];
        if let [request, response] = &self.messages[..] {
            let [of_request, of_response] = [request, response].map(|sample| sample.header_version.unwrap_or(0));
            facts.push(("Headers", format!("request v{of_request}, response v{of_response}")));
            facts.push((
                "Sizes",
                format!(
                    "request {} bytes, response {} bytes, each with its size prefix",
                    request.size, response.size
                ),
            ));
        } else {
            facts[0].0 = "Record type";
            facts.extend(
                self.messages
                    .iter()
                    .map(|record| ("Size", format!("{} bytes, as the value of a record", record.size))),
            );
        }
        facts
    }
}

impl Sample {
    fn of_api(api: &Api, direction: Direction, version: i16) -> io::Result<Sample> {
        let bytes = sample_message(api, direction, version).map_err(io::Error::other)?;
        let decoder = Decoder::new().size_prefix(true);
        let (kind, decoder) = match direction {
            Direction::Request => ("request", decoder.only_requests()),
            Direction::Response => ("response", decoder.response_to(api.name, version)?),
        };
        let decoded = decoder.decode(&bytes).messages.swap_remove(0);
        let error = decoded
            .diagnostics
            .into_iter()
            .find(|diagnostic| diagnostic.severity == Severity::Error);
        Ok(Sample {
            header_version: Some(header::spec_and_version(direction, api.request.key, version).1),
            rejection: error.map(|diagnostic| diagnostic.text),
            ..Sample::new(kind, api.message(direction), version, bytes, decoded.fields)
        })
    }

    fn of_record(record: &MessageSpec, version: i16) -> io::Result<Sample> {
        let bytes = sample_metadata_record(record, version).map_err(io::Error::other)?;
        let mut tape = Tape::new();
        decode_metadata_value(ByteReader::from_slice(&bytes), &mut tape);
        let fields = ObjectTreeBuilder::new(&tape, None, None, 0, TREE_BUDGET).build(&bytes);
        Ok(Sample::new("record", record, version, bytes, fields))
    }

    fn new(
        kind: &'static str,
        message: &MessageSpec,
        version: i16,
        bytes: Vec<u8>,
        fields: Vec<DecodedField>,
    ) -> Sample {
        let mut definition = Vec::new();
        define_fields(message, version, 0, None, &mut definition);
        Sample {
            kind,
            name: message.name(),
            header_version: None,
            size: bytes.len(),
            bytes,
            rejection: None,
            fields,
            definition,
        }
    }

    /// The sentence that says why its receiver would not accept it.
    pub(super) fn rejection(&self) -> Option<String> {
        let receiver = if self.kind == "request" { "Kafka" } else { "A client" };
        Some(format!(
            "{receiver} would reject this {}. {}",
            self.kind,
            self.rejection.as_ref()?
        ))
    }
}

/// Appends the fields of the struct or the array with the ordinal `ord`, at any depth.
fn define_fields(
    message: &MessageSpec,
    version: i16,
    ord: u16,
    parent: Option<(&str, bool)>,
    out: &mut Vec<Definition>,
) {
    let container = message.fields()[usize::from(ord)];
    if matches!(container.kind, FieldType::Array(_)) {
        return define_fields(message, version, ord + 1, parent, out);
    }
    for (ord, field) in container.children_with_ords(ord) {
        let path = parent.map_or(field.name.to_owned(), |(path, _)| format!("{path}.{}", field.name));
        let is_in_sample = parent.is_none_or(|(_, is_in_sample)| is_in_sample)
            && field.versions.contains(version)
            && field.tag.is_none();
        out.push(Definition {
            path: path.clone(),
            type_name: type_name(field),
            versions: field.versions.to_string(),
            nullable_versions: field.nullable.to_string(),
            default: default_of(field),
            tag: field.tag,
            description: schema::description(message.field_id(ord)),
            is_in_sample,
        });
        define_fields(message, version, ord, Some((&path, is_in_sample)), out);
    }
}

fn default_of(field: &FieldSpec) -> Json {
    match (field.kind, field.default) {
        (_, FieldDefault::Null) => Json::Null,
        (FieldType::Bool, default) => (default != FieldDefault::Zero).into(),
        (_, FieldDefault::Int(number)) => number.into(),
        (FieldType::String | FieldType::Bytes, _) => "".into(),
        (FieldType::Array(_) | FieldType::Records, _) => json!([]),
        (FieldType::Struct(_), _) => json!({}),
        (FieldType::Uuid, _) => "AAAAAAAAAAAAAAAAAAAAAA".into(),
        _ => 0.into(),
    }
}

impl Definition {
    /// The headings of its [cells](Definition::cells).
    pub(super) const HEADINGS: [&str; 6] = ["Field", "Type", "Versions", "Nullable", "Default", "Tag"];

    /// Its row in a table, with a name that is indented by its depth. What does not apply is empty.
    pub(super) fn cells(&self) -> [String; 6] {
        let depth = self.path.matches('.').count();
        let name = self.path.rsplit('.').next().unwrap_or_default();
        [
            format!("{}{name}", "  ".repeat(depth)),
            self.type_name.clone(),
            self.versions.clone(),
            self.nullable_versions.replace("none", ""),
            if self.type_name == "uuid" {
                "zeros".to_owned()
            } else {
                self.default.to_string()
            },
            self.tag.map(|tag| tag.to_string()).unwrap_or_default(),
        ]
    }
}

fn as_hex<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&HEXLOWER.encode(bytes))
}

/// Writes fields as `decode --json` does, and adds the key `description`.
fn with_descriptions<S: Serializer>(fields: &[DecodedField], serializer: S) -> Result<S::Ok, S::Error> {
    fn describe(fields: &[DecodedField], json: &mut Json) {
        for (index, field) in fields.iter().enumerate() {
            json[index]["description"] = field.description().into();
            describe(&field.children, &mut json[index]["children"]);
        }
    }

    let mut json = serde_json::to_value(fields).map_err(serde::ser::Error::custom)?;
    describe(fields, &mut json);
    json.serialize(serializer)
}
