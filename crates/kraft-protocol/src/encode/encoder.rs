//! Encodes the fields of a message according to its definition. Other files of this folder add methods for what is nested
//! in its bytes.

use serde_json_borrow::Value as Json;
use smallvec::SmallVec;

use super::error::{EncodeError, ErrorPath, Result};
use super::object::{
    Given, Integer, Object, read_array, read_base64, read_bool, read_int, read_uuid, without_suffix, wrong_type,
};
use super::varint::write_unsigned_varint;
use crate::object_tree::field_name;
use crate::schema::messages::PRODUCE_REQUEST;
use crate::schema::values::ValueNames;
use crate::schema::{FieldDefault, FieldSpec, FieldType, MessageSpec};

/// The key of the tagged fields that the definitions do not have.
const UNKNOWN_TAGS: &str = "tagged_field";

/// Appends the fields of any message, such as a body, a header or a metadata record.
///
/// # Errors
/// If the version is unknown, or the JSON does not fit it.
pub fn encode_fields(message: &'static MessageSpec, version: i16, json: &Json, out: &mut Vec<u8>) -> Result<()> {
    Encoder { out }.write_message(message, version, Some(json))
}

/// Appends encoded values to a buffer. After an error, the buffer has a part of them.
pub(super) struct Encoder<'o> {
    pub(super) out: &'o mut Vec<u8>,
}

/// The message that is being encoded.
#[derive(Clone, Copy)]
struct Layout {
    message: &'static MessageSpec,
    version: i16,
    is_flexible: bool,
}

/// A field of that message.
#[derive(Clone, Copy)]
struct Field {
    spec: &'static FieldSpec,
    ord: u16,
}

impl Layout {
    fn name_of(self, field: Field) -> &'static str {
        field_name(self.message.field_id(field.ord), field.spec)
    }
}

impl Field {
    fn children(self) -> impl Iterator<Item = Field> {
        self.spec
            .children_with_ords(self.ord)
            .map(|(ord, spec)| Field { spec, ord })
    }

    fn has_binary_form(self) -> bool {
        match self.spec.kind {
            FieldType::String | FieldType::Bytes | FieldType::Records | FieldType::Float64 => true,
            FieldType::Array(element) => matches!(element.kind, FieldType::String),
            _ => false,
        }
    }

    const fn default_number(self) -> i64 {
        match self.spec.default {
            FieldDefault::Int(number) => number,
            FieldDefault::Zero | FieldDefault::Null => 0,
        }
    }
}

/// The tag and the encoded value of each tagged field in a struct.
type TaggedFields = SmallVec<(u32, Vec<u8>), 2>;

impl Encoder<'_> {
    /// Appends the fields of a message. Without `json`, all have their defaults.
    pub(super) fn write_message(
        &mut self,
        message: &'static MessageSpec,
        version: i16,
        json: Option<&Json>,
    ) -> Result<()> {
        if !message.versions.contains(version) {
            return Err(EncodeError::new(format!(
                "has no version {version}, only {}",
                message.versions
            )));
        }
        let layout = Layout {
            message,
            version,
            is_flexible: message.flexible.contains(version),
        };
        let spec = &message.root;
        self.write_struct(layout, Field { spec, ord: 0 }, json)
    }

    /// Appends the message that an object has under its name.
    pub(super) fn write_member(
        &mut self,
        object: &mut Object,
        message: &'static MessageSpec,
        version: i16,
    ) -> Result<()> {
        let name = message.name();
        self.write_message(message, version, object.take(name)).in_key(name)
    }

    fn write_struct(&mut self, layout: Layout, parent: Field, json: Option<&Json>) -> Result<()> {
        let mut object = Object::new(json)?;
        let mut tagged = TaggedFields::new();
        for field in parent
            .children()
            .filter(|field| field.spec.versions.contains(layout.version))
        {
            let name = layout.name_of(field);
            let given = if field.has_binary_form() {
                object.take_both(name)
            } else {
                Given {
                    plain: object.take(name),
                    base64: None,
                }
            };
            if field.spec.names == ValueNames::TopicIds && object.take("topic_name").is_some() && given.is_omitted() {
                let text =
                    format!("only describes {name}, which is missing. Give that id, or use a version with names");
                return Err(EncodeError::of_key("topic_name", text));
            }
            if field.spec.tag.is_some() && given.is_omitted() {
                continue;
            }
            let start = self.out.len();
            self.write_field(layout, field, given).in_key(name)?;
            if let Some(tag) = field.spec.tag {
                tagged.push((tag, self.out.split_off(start)));
            }
        }
        if layout.is_flexible {
            read_unknown_tags(object.take_array(UNKNOWN_TAGS)?, &mut tagged).in_key(UNKNOWN_TAGS)?;
            self.write_tagged_fields(tagged);
        }
        match object.first_left() {
            None => Ok(()),
            Some(key) => reject_key(layout, parent, key, &object),
        }
    }

    fn write_tagged_fields(&mut self, mut fields: TaggedFields) {
        write_unsigned_varint(fields.len() as u64, self.out);
        fields.sort_by_key(|(tag, _)| *tag);
        for (tag, value) in fields {
            write_unsigned_varint(tag.into(), self.out);
            write_unsigned_varint(value.len() as u64, self.out);
            self.out.extend(value);
        }
    }

    fn write_field(&mut self, layout: Layout, field: Field, given: Given) -> Result<()> {
        let json = given.plain;
        let is_nullable = field.spec.nullable.contains(layout.version);
        let is_null = given.is_null() || (given.is_omitted() && field.spec.default == FieldDefault::Null);
        match field.spec.kind {
            FieldType::Bool => self
                .out
                .push(json.map_or(Ok(field.default_number() != 0), read_bool)?.into()),
            FieldType::Int8 => self.out.extend(number_of::<i8>(field, json)?.to_be_bytes()),
            FieldType::Int16 => self.out.extend(number_of::<i16>(field, json)?.to_be_bytes()),
            FieldType::Uint16 => self.out.extend(number_of::<u16>(field, json)?.to_be_bytes()),
            FieldType::Int32 => self.out.extend(number_of::<i32>(field, json)?.to_be_bytes()),
            FieldType::Uint32 => self.out.extend(number_of::<u32>(field, json)?.to_be_bytes()),
            FieldType::Int64 => self.out.extend(number_of::<i64>(field, json)?.to_be_bytes()),
            FieldType::Float64 => self.out.extend(float_of(given)?),
            FieldType::Uuid => self.out.extend(json.map_or(Ok([0; 16]), read_uuid)?),
            // A tagged struct starts with a varint, and any other with a signed byte.
            FieldType::Struct(_) if is_nullable && is_null => {
                self.out.push(if field.spec.tag.is_some() { 0 } else { 0xff });
            }
            _ if is_nullable && is_null => self.write_length(layout, field, None),
            _ if given.is_null() => {
                return Err(EncodeError::new(format!(
                    "must not be null in version {}",
                    layout.version
                )));
            }
            FieldType::Struct(_) => {
                self.out.extend(is_nullable.then_some(1));
                self.write_struct(layout, field, json)?;
            }
            FieldType::Array(spec) => self.write_array(layout, field, spec, given)?,
            FieldType::String | FieldType::Bytes | FieldType::Records => self.write_bytes(layout, field, given)?,
            FieldType::Crc
            | FieldType::Uvarint
            | FieldType::Varint
            | FieldType::Varlong
            | FieldType::Rest
            | FieldType::Tags => {
                return Err(EncodeError::new("is a part of the framing, not of a message"));
            }
        }
        Ok(())
    }

    fn write_array(&mut self, layout: Layout, array: Field, spec: &'static FieldSpec, given: Given) -> Result<()> {
        let plain = given.plain.map(read_array).transpose()?;
        let base64 = given.base64.map(read_array).transpose()?;
        let count = plain.or(base64).map_or(0, <[Json]>::len);
        if base64.is_some_and(|base64| base64.len() != count) {
            return Err(EncodeError::new(
                "has another length than its key that ends in _base64. Remove one of them",
            ));
        }
        self.write_length(layout, array, Some(count));
        let element = Field {
            spec,
            ord: array.ord + 1,
        };
        for index in 0..count {
            let given = Given {
                plain: plain.map(|elements| &elements[index]),
                base64: base64.map(|elements| &elements[index]),
            };
            self.write_field(layout, element, given).in_element(index)?;
        }
        Ok(())
    }

    fn write_bytes(&mut self, layout: Layout, field: Field, given: Given) -> Result<()> {
        let is_string = matches!(field.spec.kind, FieldType::String);
        let (Some(nested), false) = (given.nested(), is_string) else {
            let bytes = given.bytes()?;
            if is_string && bytes.len() > i16::MAX as usize {
                return Err(EncodeError::new(format!(
                    "has {} bytes, but a string has at most 32767",
                    bytes.len()
                )));
            }
            self.write_length(layout, field, Some(bytes.len()));
            self.out.extend_from_slice(&bytes);
            return Ok(());
        };

        let start = self.out.len();
        if matches!(field.spec.kind, FieldType::Records) {
            self.write_batches(read_array(nested)?, *layout.message == PRODUCE_REQUEST)?;
        } else {
            self.write_nested(field.spec.content, nested)?;
        }
        let length = self.out.len() - start;
        self.write_length(layout, field, Some(length));
        let prefix_size = self.out.len() - start - length;
        self.out[start..].rotate_right(prefix_size);
        Ok(())
    }

    /// Appends the length of a string or bytes, or the count of an array. `None` stands for null.
    #[inline]
    fn write_length(&mut self, layout: Layout, field: Field, length: Option<usize>) {
        let length = length.map_or(-1, |length| length as i64);
        if layout.is_flexible && !field.spec.classic {
            write_unsigned_varint((length + 1) as u64, self.out);
        } else if matches!(field.spec.kind, FieldType::String) {
            self.out.extend((length as i16).to_be_bytes());
        } else {
            self.out.extend((length as i32).to_be_bytes());
        }
    }
}

#[inline]
fn number_of<T: Integer>(field: Field, json: Option<&Json>) -> Result<T> {
    match json {
        Some(json) => read_int(json, field.spec.names),
        None => read_int(&field.default_number().into(), ValueNames::None),
    }
}

/// JSON has no infinity and no NaN, so these are printed as null, and in binary.
fn float_of(given: Given) -> Result<[u8; 8]> {
    match (given.plain, given.base64) {
        (None, None) => Ok([0; 8]),
        (Some(json), None) => Ok(json.as_f64().ok_or_else(|| wrong_type(json, "a number"))?.to_be_bytes()),
        (None | Some(Json::Null), Some(base64)) => {
            let bytes = read_base64(base64)?.try_into();
            bytes.map_err(|_| EncodeError::new("must have 8 bytes in base64"))
        }
        (Some(_), Some(_)) => Err(EncodeError::new(
            "also has a key that ends in _base64. Remove one of them",
        )),
    }
}

fn read_unknown_tags(elements: &[Json], tagged: &mut TaggedFields) -> Result<()> {
    let read = |json| {
        let mut object = Object::new(Some(json))?;
        let tag = object.take_int("tag")?;
        object.ignore(&["size"]);
        let data = object.take_both("data").bytes().in_key("data")?;
        object.finish(&["tag", "size", "data"])?;
        Ok((tag.ok_or_else(|| EncodeError::new("needs a tag"))?, data.into_owned()))
    };
    let known = tagged.len();
    for (index, json) in elements.iter().enumerate() {
        let (tag, data) = read(json).in_element(index)?;
        if tagged[..known].iter().any(|(taken, _)| *taken == tag) {
            let text = "is that of a field which is also given by its name. Remove one of them";
            return Err(EncodeError::of_key("tag", text)).in_element(index);
        }
        tagged.push((tag, data));
    }
    Ok(())
}

/// Returns the error for a key that is left in a struct.
#[cold]
fn reject_key(layout: Layout, parent: Field, key: &str, object: &Object) -> Result<()> {
    let version = layout.version;
    let (known, others): (Vec<Field>, Vec<Field>) = parent
        .children()
        .partition(|field| field.spec.versions.contains(version));
    let versions = match others
        .iter()
        .find(|field| layout.name_of(**field) == without_suffix(key))
    {
        Some(field) => field.spec.versions,
        None if key == UNKNOWN_TAGS && !layout.is_flexible => layout.message.flexible,
        None => return object.finish(&Vec::from_iter(known.into_iter().map(|field| layout.name_of(field)))),
    };
    Err(EncodeError::of_key(
        key,
        format!("is not in version {version}. Versions with it: {versions}"),
    ))
}
