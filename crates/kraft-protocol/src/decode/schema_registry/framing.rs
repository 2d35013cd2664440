//! Finds the schema that a key or value names, in its first bytes or in the headers of its record.
//!
//! Sources: the serializers of Confluent, Apicurio and AWS Glue, and the Apache Avro specification, version 1.12.

use std::fmt::{self, Display};

use uuid::{Uuid, Variant, Version};

use super::headers::{CONFLUENT_HEADER_VERSION, SchemaHeaders};
use super::prefix::{PLAUSIBLE_IDS, is_unlike_datum, split_prefix};

/// The way in which a key or value names its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Framing {
    /// The byte 0 and an id of four bytes, as Confluent and Apicurio 3 write by default.
    Prefix,
    /// The byte 0 and an id of eight bytes, as Apicurio 2 writes without headers.
    LongPrefix,
    /// A GUID in a header, which is an option since Confluent Platform 8.0.
    ConfluentHeader,
    /// An id of eight bytes in a header, as Apicurio 2 writes by default.
    ApicurioHeader,
    /// The byte 3, a byte for the compression, and a UUID.
    Glue,
    /// The bytes `C3 01`, and the fingerprint of an Avro schema.
    SingleObject,
    /// A whole Avro file, which contains its schema.
    Container,
}

impl Framing {
    /// The name for messages to users.
    pub const fn name(self) -> &'static str {
        match self {
            Framing::Prefix => "Schema Registry prefix",
            Framing::LongPrefix => "Apicurio prefix",
            Framing::ConfluentHeader => "Confluent header",
            Framing::ApicurioHeader => "Apicurio header",
            Framing::Glue => "AWS Glue prefix",
            Framing::SingleObject => "Avro single-object encoding",
            Framing::Container => "Avro container",
        }
    }

    /// Whether the schema is named outside the key or value.
    pub const fn is_header(self) -> bool {
        matches!(self, Framing::ConfluentHeader | Framing::ApicurioHeader)
    }
}

/// The id by which a key or value names its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SchemaId {
    /// An id of Confluent's API, or a content id of Apicurio.
    Number(u64),
    /// A global id of Apicurio. It is counted apart from the ids that Apicurio shows in Confluent's API.
    GlobalId(u64),
    /// A GUID of Confluent, or the id of a schema version in AWS Glue.
    Uuid(Uuid),
    /// The CRC-64-AVRO of a schema's canonical form.
    Fingerprint(u64),
}

impl SchemaId {
    /// The id as a number; `None` for a UUID or a fingerprint.
    pub const fn number(self) -> Option<u64> {
        match self {
            SchemaId::Number(number) | SchemaId::GlobalId(number) => Some(number),
            SchemaId::Uuid(_) | SchemaId::Fingerprint(_) => None,
        }
    }
}

impl Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Number(number) | SchemaId::GlobalId(number) => number.fmt(f),
            SchemaId::Uuid(uuid) => uuid.fmt(f),
            // The order of the bytes is that of the wire, which avro-tools prints, too.
            SchemaId::Fingerprint(fingerprint) => write!(f, "{:016x}", fingerprint.swap_bytes()),
        }
    }
}

/// A key or value that seems to name a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Framed<'a> {
    /// How it names the schema.
    pub framing: Framing,
    /// The id of the schema; `None` for an Avro container.
    pub id: Option<SchemaId>,
    /// The rest of the key or value.
    pub data: &'a [u8],
    /// Whether `data` is compressed with zlib.
    pub is_compressed: bool,
    /// Whether nothing else is as likely. If this is false, only a schema that fits proves the framing.
    pub is_clear: bool,
    /// What a header says about the type of a Protobuf message.
    pub(super) message_header: &'a [u8],
}

impl<'a> Framed<'a> {
    const fn new(framing: Framing, id: Option<SchemaId>, data: &'a [u8]) -> Framed<'a> {
        Framed {
            framing,
            id,
            data,
            is_compressed: false,
            is_clear: true,
            message_header: &[],
        }
    }
}

/// Finds the schema that a key or value names. Returns `None` if it names none. Not meaningful for
/// [internal topics](super::is_internal_topic).
#[inline]
pub fn find_schema<'a>(bytes: &'a [u8], headers: &SchemaHeaders<'a>) -> Option<Framed<'a>> {
    in_confluent_header(bytes, headers)
        .or_else(|| in_apicurio_header(bytes, headers))
        .or_else(|| in_first_bytes(bytes))
}

#[inline]
fn in_confluent_header<'a>(bytes: &'a [u8], headers: &SchemaHeaders<'a>) -> Option<Framed<'a>> {
    let after_version = headers.confluent?.strip_prefix(&[CONFLUENT_HEADER_VERSION])?;
    let (guid, message_indexes) = after_version.split_first_chunk()?;
    let id = SchemaId::Uuid(Uuid::from_bytes(*guid));
    Some(Framed {
        message_header: message_indexes,
        ..Framed::new(Framing::ConfluentHeader, Some(id), bytes)
    })
}

#[inline]
fn in_apicurio_header<'a>(bytes: &'a [u8], headers: &SchemaHeaders<'a>) -> Option<Framed<'a>> {
    let number = |header: Option<&[u8]>| header?.try_into().ok().map(u64::from_be_bytes);
    let content_id = number(headers.content_id).map(SchemaId::Number);
    let id = content_id.or(number(headers.global_id).map(SchemaId::GlobalId))?;
    Some(Framed {
        message_header: headers.protobuf_type.unwrap_or_default(),
        ..Framed::new(Framing::ApicurioHeader, Some(id), bytes)
    })
}

#[inline]
pub(super) fn in_first_bytes(bytes: &[u8]) -> Option<Framed<'_>> {
    match bytes {
        [0, 0, 0, 0, 0, rest @ ..] => after_long_prefix(rest, bytes.len()),
        [0, ..] => {
            let (id, data) = split_prefix(bytes)?;
            Some(Framed {
                is_clear: !is_unlike_datum(bytes),
                ..Framed::new(Framing::Prefix, Some(SchemaId::Number(id.into())), data)
            })
        }
        [3, compression @ (0 | 5), rest @ ..] => {
            let (id, data) = rest.split_first_chunk()?;
            let id = Uuid::from_bytes(*id);
            Some(Framed {
                is_compressed: *compression == 5,
                is_clear: id.get_version() == Some(Version::Random) && id.get_variant() == Variant::RFC4122,
                ..Framed::new(Framing::Glue, Some(SchemaId::Uuid(id)), data)
            })
        }
        [0xc3, 1, rest @ ..] => {
            let (fingerprint, data) = rest.split_first_chunk()?;
            let id = SchemaId::Fingerprint(u64::from_le_bytes(*fingerprint));
            Some(Framed::new(Framing::SingleObject, Some(id), data))
        }
        [b'O', b'b', b'j', 1, data @ ..] => Some(Framed::new(Framing::Container, None, data)),
        _ => None,
    }
}

/// Reads the lower half of an id of eight bytes. `length` is that of the whole key or value.
fn after_long_prefix(rest: &[u8], length: usize) -> Option<Framed<'_>> {
    let (id, data) = rest.split_first_chunk()?;
    let id = u32::from_be_bytes(*id);
    if !PLAUSIBLE_IDS.contains(&id) {
        return None;
    }
    // After a small long, the first byte of the next number would be the last one of the id.
    let may_be_numbers = length.is_multiple_of(size_of::<i32>()) && id % 256 == 0;
    Some(Framed {
        is_clear: !may_be_numbers,
        ..Framed::new(Framing::LongPrefix, Some(SchemaId::GlobalId(id.into())), data)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const UUID: &[u8; 16] = b"\xb7\xb4\xa7\xf0\x9c\x96\x4e\x4a\xa6\x87\xfb\x5d\xe9\xef\x0c\x63";
    const SEVEN: &[u8] = b"\0\0\0\0\0\0\0\x07";

    /// The clear framing of a value, with its id and its data.
    fn describe(bytes: &[u8], record_headers: &[(&str, &[u8])]) -> Option<String> {
        let mut headers = SchemaHeaders::none(false);
        for (name, value) in record_headers {
            headers.add(name.as_bytes(), Some(value));
        }
        let framed = find_schema(bytes, &headers).filter(|framed| framed.is_clear)?;
        let id = framed.id.map(|id| id.to_string()).unwrap_or_default();
        Some(format!(
            "{} {id}: {}",
            framed.framing.name(),
            framed.data.escape_ascii()
        ))
    }

    #[test]
    fn each_prefix_has_its_id_and_its_data() {
        let cases: [(&[u8], &str); 5] = [
            (b"\0\0\0\0\x07data", "Schema Registry prefix 7: data"),
            (&[b"\0", SEVEN, b"abc"].concat(), "Apicurio prefix 7: abc"),
            (
                &[&b"\x03\0"[..], UUID, b"data"].concat(),
                "AWS Glue prefix b7b4a7f0-9c96-4e4a-a687-fb5de9ef0c63: data",
            ),
            (
                b"\xc3\x01\x21\x6e\x9f\x8a\x21\x7c\x46\x85data",
                "Avro single-object encoding 216e9f8a217c4685: data",
            ),
            (b"Obj\x01data", "Avro container : data"),
        ];
        for (bytes, expected) in cases {
            assert_eq!(describe(bytes, &[]).as_deref(), Some(expected));
        }
    }

    #[test]
    fn the_last_header_for_the_value_counts_before_the_bytes() {
        let value = b"\0\0\0\0\x01x";
        let guid = [&[1][..], UUID].concat();
        let found = describe(value, &[("__value_schema_id", &guid)]);
        assert!(found.is_some_and(|text| text.starts_with("Confluent header b7b4a7f0-")));

        let twice = [
            ("apicurio.value.globalId", &[9; 8][..]),
            ("apicurio.value.globalId", SEVEN),
        ];
        assert_eq!(describe(b"x", &twice).as_deref(), Some("Apicurio header 7: x"));

        let others = [("__key_schema_id", &guid[..]), ("apicurio.value.contentId", b"7")];
        assert_eq!(describe(value, &others).as_deref(), Some("Schema Registry prefix 1: x"));
    }

    #[test]
    fn numbers_and_text_have_no_clear_framing() {
        let time = 1_798_248_806_000_i64.to_be_bytes();
        let others: [&[u8]; 5] = [
            &[4711_i64.to_be_bytes(), time].concat(),
            &[3_i64.to_le_bytes(), time, time].concat(),
            &[0; 30],
            b"Object",
            "Äpfel und Birnen".as_bytes(),
        ];
        for bytes in others {
            assert_eq!(describe(bytes, &[]), None, "{bytes:?}");
        }
    }
}
