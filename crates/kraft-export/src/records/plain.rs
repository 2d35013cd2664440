//! The formats of Kafka's own serializers, which have neither a prefix nor a schema.

use std::fmt::{self, Display};

use kraft_datum::non_finite_name;
use serde_json::Value as Json;
use uuid::Uuid;

/// The type of a key or value that one of Kafka's own serializers has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PlainType {
    /// `LongSerializer`: 8 bytes, big-endian.
    Long,
    /// `IntegerSerializer`: 4 bytes, big-endian.
    Int,
    /// `DoubleSerializer`: 8 bytes of IEEE 754, big-endian.
    Double,
    /// `UUIDSerializer`: 36 characters. The 16 bytes that other libraries send are read, too.
    Uuid,
}

impl PlainType {
    /// The value in these bytes; `None` if they do not fit the type.
    pub(super) fn decode(self, bytes: &[u8]) -> Option<Json> {
        Some(match self {
            PlainType::Long => i64::from_be_bytes(bytes.try_into().ok()?).into(),
            PlainType::Int => i32::from_be_bytes(bytes.try_into().ok()?).into(),
            PlainType::Double => match f64::from_be_bytes(bytes.try_into().ok()?) {
                number if number.is_finite() => number.into(),
                number => non_finite_name(number).into(),
            },
            PlainType::Uuid => {
                let id = Uuid::try_parse_ascii(bytes).or_else(|_| Uuid::from_slice(bytes));
                id.ok()?.to_string().into()
            }
        })
    }

    /// The value that a user means by this text, as [`decode`](Self::decode) returns it. `None` if it is not of this type.
    pub(super) fn parse(self, text: &str) -> Option<Json> {
        match self {
            PlainType::Long => self.decode(&text.parse::<i64>().ok()?.to_be_bytes()),
            PlainType::Int => self.decode(&text.parse::<i32>().ok()?.to_be_bytes()),
            PlainType::Double => self.decode(&text.parse::<f64>().ok()?.to_be_bytes()),
            PlainType::Uuid => self.decode(Uuid::try_parse(text).ok()?.as_bytes()),
        }
    }
}

impl Display for PlainType {
    /// The type with its size, as in `a long (8 bytes)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            PlainType::Long => "a long (8 bytes)",
            PlainType::Int => "an int (4 bytes)",
            PlainType::Double => "a double (8 bytes)",
            PlainType::Uuid => "a UUID (36 characters or 16 bytes)",
        })
    }
}
