//! Fills any message of the schema, in any version, with values that a test chooses.

use data_encoding::BASE64;
use kraft_protocol::encode::{Json as BorrowedJson, encode_fields, write_unsigned_varint};
use kraft_protocol::object_tree::field_name;
use kraft_protocol::schema::{APIS, FieldSpec, FieldType, MessageSpec, header};
use kraft_protocol::util::Direction;
use serde_json::{Map, Value as Json, json};
use uuid::Uuid;

use super::wire::with_size_prefix;

/// Chooses the encoded value of a field; for strings and bytes without the length prefix. `None` selects zeros, an
/// empty string or empty bytes.
pub type ValueChooser<'c> = dyn Fn(&'static FieldSpec) -> Option<Vec<u8>> + 'c;

/// The tag of the unknown field.
const UNKNOWN_TAG: u32 = 9999;

/// Encodes the fields of a message from JSON.
pub fn encode_json(message: &'static MessageSpec, version: i16, fields: &Json) -> Vec<u8> {
    let mut bytes = Vec::new();
    let result = encode_fields(message, version, &BorrowedJson::from(fields), &mut bytes);
    result.unwrap_or_else(|error| panic!("{} v{version}: {error}", message.name()));
    bytes
}

/// Encodes a message. Every array has one element, nothing is null, and all tagged fields are present. `unknown` is the
/// value of an unknown tagged field that is added to each section.
pub fn encode_message(message: &'static MessageSpec, version: i16, choose: &ValueChooser, unknown: &[u8]) -> Vec<u8> {
    let filler = Filler {
        message,
        version,
        choose,
        unknown,
    };
    encode_json(message, version, &filler.value(&message.root, 0))
}

/// Encodes a request or response with its size prefix and its header, like [`encode_message`]. The client id is `app`.
pub fn encode_pdu(
    direction: Direction,
    (key, version): (i16, i16),
    id: i32,
    choose: &ValueChooser,
    unknown: &[u8],
) -> Vec<u8> {
    let (header, header_version) = header::spec_and_version(direction, key, version);
    let choose_header = |field: &'static FieldSpec| match field.name {
        "RequestApiKey" => Some(key.to_be_bytes().to_vec()),
        "RequestApiVersion" => Some(version.to_be_bytes().to_vec()),
        "CorrelationId" => Some(id.to_be_bytes().to_vec()),
        _ => Some(b"app".to_vec()),
    };
    let header = encode_message(header, header_version, &choose_header, unknown);
    let body = encode_message(APIS[key as usize].message(direction), version, choose, unknown);
    with_size_prefix([header, body].concat())
}

/// An unsigned varint.
pub fn varint(value: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_unsigned_varint(value.into(), &mut bytes);
    bytes
}

struct Filler<'f> {
    message: &'static MessageSpec,
    version: i16,
    choose: &'f ValueChooser<'f>,
    unknown: &'f [u8],
}

impl Filler<'_> {
    fn value(&self, field: &'static FieldSpec, ord: u16) -> Json {
        let chosen = || (self.choose)(field).unwrap_or_default();
        let unsigned = || chosen().iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
        match field.kind {
            FieldType::Struct(_) => self.object(field, ord),
            FieldType::Array(element) => json!([self.value(element, ord + 1)]),
            FieldType::String | FieldType::Bytes | FieldType::Records => BASE64.encode(&chosen()).into(),
            FieldType::Uuid => Uuid::from_slice(&chosen()).unwrap_or_default().to_string().into(),
            FieldType::Bool => (unsigned() != 0).into(),
            FieldType::Int8 => (unsigned() as i8).into(),
            FieldType::Int16 => (unsigned() as i16).into(),
            FieldType::Int32 => (unsigned() as i32).into(),
            FieldType::Float64 => f64::from_bits(unsigned()).into(),
            _ => (unsigned() as i64).into(),
        }
    }

    fn object(&self, parent: &'static FieldSpec, ord: u16) -> Json {
        let mut object = Map::new();
        for (ord, field) in parent.children_with_ords(ord) {
            let kind = match field.kind {
                FieldType::Array(element) => element.kind,
                kind => kind,
            };
            let is_binary = matches!(kind, FieldType::String | FieldType::Bytes | FieldType::Records);
            let name =
                field_name(self.message.field_id(ord), field).to_owned() + if is_binary { "_base64" } else { "" };
            if field.versions.contains(self.version) {
                object.insert(name, self.value(field, ord));
            }
        }
        if self.message.flexible.contains(self.version) {
            let unknown = json!([{"tag": UNKNOWN_TAG, "data_base64": BASE64.encode(self.unknown)}]);
            object.insert("tagged_field".to_owned(), unknown);
        }
        object.into()
    }
}
