//! Encodes any message of the schema, in any version, with values that a test chooses.

use kraft_protocol::schema::{APIS, FieldSpec, FieldType, MessageSpec, header};
use kraft_protocol::util::Direction;

use super::wire::with_size_prefix;

/// Chooses the encoded value of a field; for strings and bytes without the length prefix. `None` selects zeros, an
/// empty string or empty bytes.
pub type ValueChooser<'c> = dyn Fn(&'static FieldSpec) -> Option<Vec<u8>> + 'c;

/// Encodes a message. Every array has one element, nothing is null, and all tagged fields are present. `unknown` is the
/// value of an unknown tagged field that is added to each section.
pub fn encode_message(message: &'static MessageSpec, version: i16, choose: &ValueChooser, unknown: &[u8]) -> Vec<u8> {
    let flexible = message.flexible.contains(version);
    let mut encoder = Encoder {
        version,
        flexible,
        choose,
        unknown,
        out: Vec::new(),
    };
    encoder.fields(message.root.children());
    encoder.out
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
pub fn varint(mut value: u32) -> Vec<u8> {
    let mut out = Vec::new();
    while value > 0x7f {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
    out
}

/// The tag of the unknown field.
const UNKNOWN: u32 = 9999;

struct Encoder<'e> {
    version: i16,
    flexible: bool,
    choose: &'e ValueChooser<'e>,
    unknown: &'e [u8],
    out: Vec<u8>,
}

impl Encoder<'_> {
    fn fields(&mut self, fields: &'static [FieldSpec]) {
        let present = fields.iter().filter(|field| field.versions.contains(self.version));
        let (plain, mut tagged): (Vec<&FieldSpec>, Vec<&FieldSpec>) = present.partition(|field| field.tag.is_none());
        tagged.sort_by_key(|field| field.tag);
        for field in plain {
            self.value(field);
        }
        if !self.flexible {
            return;
        }
        self.out.extend(varint(tagged.len() as u32 + 1));
        for field in tagged {
            let before = std::mem::take(&mut self.out);
            self.value(field);
            let value = std::mem::replace(&mut self.out, before);
            self.tag(field.tag.unwrap_or_default(), &value);
        }
        self.tag(UNKNOWN, self.unknown);
    }

    fn tag(&mut self, tag: u32, value: &[u8]) {
        self.out
            .extend([varint(tag), varint(value.len() as u32), value.to_vec()].concat());
    }

    fn value(&mut self, field: &'static FieldSpec) {
        let width = match field.kind {
            FieldType::Bool | FieldType::Int8 => 1,
            FieldType::Int16 | FieldType::Uint16 => 2,
            FieldType::Int32 | FieldType::Uint32 => 4,
            FieldType::Int64 | FieldType::Float64 => 8,
            FieldType::Uuid => 16,
            FieldType::String | FieldType::Bytes | FieldType::Records => {
                let value = (self.choose)(field).unwrap_or_default();
                self.length(value.len(), matches!(field.kind, FieldType::String), field.classic);
                return self.out.extend(value);
            }
            FieldType::Array(element) => {
                self.length(1, false, false);
                return self.value(element);
            }
            FieldType::Struct(fields) => {
                if field.nullable.contains(self.version) {
                    self.out.push(1);
                }
                return self.fields(fields);
            }
            FieldType::Crc
            | FieldType::Uvarint
            | FieldType::Varint
            | FieldType::Varlong
            | FieldType::Rest
            | FieldType::Tags => {
                panic!("{} has a type that Kafka's messages do not use", field.name)
            }
        };
        self.out.extend((self.choose)(field).unwrap_or(vec![0; width]));
    }

    fn length(&mut self, length: usize, is_text: bool, is_classic: bool) {
        if self.flexible && !is_classic {
            self.out.extend(varint(length as u32 + 1));
        } else if is_text {
            self.out.extend((length as i16).to_be_bytes());
        } else {
            self.out.extend((length as i32).to_be_bytes());
        }
    }
}
