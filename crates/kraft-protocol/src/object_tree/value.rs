//! The value of a field in a `Message`.

use std::fmt::{self, Debug, Display};
use std::sync::LazyLock;

use foldhash::HashSet;

use crate::schema::values::ValueNames;
use crate::schema::{FilterValue, MESSAGES};
use crate::util::text;

/// The value of a field.
///
/// A value can be compared with a number, a boolean or a string, as in a display filter. A string is equal to
///
/// - the same text, or its bytes,
/// - a number with this name: `"NOT_CONTROLLER"`,
/// - a UUID in Kafka's form or in that of RFC 4122.
///
/// # Panics
/// A comparison panics if a number is compared with a string that is not the name of any number, or a secret with any
/// string. Otherwise, a test with a misspelled error could never fail.
#[derive(Clone, PartialEq)]
#[non_exhaustive]
pub enum Value {
    /// An integer of any width. For an array, it is the number of elements.
    Int {
        /// The integer, widened to 64 bits.
        number: i64,
        /// Kafka's name for it, if it has one: that of an error code, for example.
        name: Option<&'static str>,
    },
    /// A boolean.
    Bool(bool),
    /// A floating point number. `kraft.time` is in seconds.
    Float(f64),
    /// A text. Invalid UTF-8 is replaced by U+FFFD. It may have control characters, which [`Display`] makes visible.
    Text(String),
    /// A byte string, without its length prefix. It is displayed in hex.
    Bytes(Vec<u8>),
    /// A UUID. It is displayed in Kafka's form, as in logs and `meta.properties`.
    Uuid([u8; 16]),
    /// The value of `kraft.null`, which is in the place of a field that is null.
    Null,
    /// A password, a token, or bytes that may contain one. The message does not keep it.
    Hidden,
    /// The start of a struct, such as `kraft.listener`. Its fields follow.
    Struct,
    /// The text of a finding or fault: `kraft.expert.NAME`.
    Finding(String),
}

impl Value {
    /// Copies a value. `names` has the names of its field's numbers.
    #[doc(hidden)]
    pub fn new(value: FilterValue, names: ValueNames) -> Value {
        match value {
            FilterValue::Present => Value::Struct,
            FilterValue::Null => Value::Null,
            FilterValue::Hidden => Value::Hidden,
            FilterValue::Int(number) => Value::Int {
                number,
                name: names.name_of(number),
            },
            FilterValue::Frame(number) => Value::new(FilterValue::Int(number.into()), names),
            FilterValue::Float(number) => Value::Float(number),
            FilterValue::Duration(time) => Value::Float(time.as_secs_f64()),
            FilterValue::Bool(byte) => Value::Bool(byte != 0),
            FilterValue::Uuid(id) => Value::Uuid(id),
            FilterValue::Text(bytes) => Value::Text(String::from_utf8_lossy(bytes).into_owned()),
            FilterValue::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
        }
    }

    /// The number, if the value is an integer.
    pub fn as_int(&self) -> Option<i64> {
        if let Value::Int { number, .. } = self {
            Some(*number)
        } else {
            None
        }
    }

    /// The boolean, if the value is one.
    pub fn as_bool(&self) -> Option<bool> {
        if let Value::Bool(value) = self {
            Some(*value)
        } else {
            None
        }
    }

    /// The number, if the value is a floating point number.
    pub fn as_float(&self) -> Option<f64> {
        if let Value::Float(number) = self {
            Some(*number)
        } else {
            None
        }
    }

    /// The string, if the value is a text or a finding.
    pub fn as_str(&self) -> Option<&str> {
        if let Value::Text(text) | Value::Finding(text) = self {
            Some(text)
        } else {
            None
        }
    }

    /// The bytes, if the value is a byte string.
    pub fn as_bytes(&self) -> Option<&[u8]> {
        if let Value::Bytes(bytes) = self {
            Some(bytes)
        } else {
            None
        }
    }

    /// Kafka's name for a number, if it has one: `NOT_CONTROLLER`.
    pub fn name(&self) -> Option<&'static str> {
        if let Value::Int { name, .. } = self {
            *name
        } else {
            None
        }
    }
}

impl Display for Value {
    /// One line that is safe to print: `NOT_CONTROLLER (41)`. Bytes are in hex.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Int {
                number,
                name: Some(name),
            } => write!(f, "{name} ({number})"),
            Value::Int { number, name: None } => Display::fmt(number, f),
            Value::Bool(value) => Display::fmt(value, f),
            Value::Float(number) => Display::fmt(number, f),
            Value::Text(raw) | Value::Finding(raw) => {
                let mut visible = String::new();
                text::write_text(raw.as_bytes(), &mut visible);
                f.pad(&visible)
            }
            Value::Bytes(bytes) => Display::fmt(&data_encoding::HEXLOWER.encode(bytes), f),
            Value::Uuid(id) => Display::fmt(&text::kafka_uuid(*id), f),
            Value::Null => f.pad("(null)"),
            Value::Hidden => f.pad("(not shown)"),
            Value::Struct => f.pad("(struct)"),
        }
    }
}

impl Debug for Value {
    /// Like [`Display`], but texts and bytes are literals of Rust: `"orders"`, `b"key\x00"`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Text(text) | Value::Finding(text) => Debug::fmt(text, f),
            Value::Bytes(bytes) => write!(f, "b\"{}\"", bytes.escape_ascii()),
            _ => Display::fmt(self, f),
        }
    }
}

/// Panics unless Kafka has a number with this name: an error code, an API key, or a value of an enumeration.
#[track_caller]
fn assert_is_value_name(name: &str) {
    static NAMES: LazyLock<HashSet<&str>> = LazyLock::new(|| {
        let fields = MESSAGES.iter().flat_map(|message| message.fields());
        let tables: HashSet<ValueNames> = fields.map(|field| field.names).collect();
        tables
            .into_iter()
            .flat_map(ValueNames::all)
            .map(|(_, name)| name)
            .collect()
    });
    assert!(
        NAMES.contains(name),
        "A number is compared with {name:?}, which is no name of an error, an API or another value of Kafka"
    );
}

impl PartialEq<str> for Value {
    #[track_caller]
    fn eq(&self, other: &str) -> bool {
        match self {
            Value::Text(text) | Value::Finding(text) => text == other,
            Value::Bytes(bytes) => bytes == other.as_bytes(),
            Value::Int { name, .. } => {
                assert_is_value_name(other);
                *name == Some(other)
            }
            Value::Hidden => panic!("A secret is not kept, so it cannot be compared with {other:?}"),
            Value::Uuid(id) => *text::kafka_uuid(*id) == *other || text::rfc4122(*id).eq_ignore_ascii_case(other),
            Value::Bool(_) | Value::Float(_) | Value::Null | Value::Struct => false,
        }
    }
}

impl PartialEq<&str> for Value {
    #[track_caller]
    fn eq(&self, other: &&str) -> bool {
        *self == **other
    }
}

/// Compares a value, and a reference to one, with a type that is passed by value.
macro_rules! compare_with {
    ($type:ty, $get:expr) => {
        impl PartialEq<$type> for Value {
            fn eq(&self, other: &$type) -> bool {
                $get(self) == Some(*other)
            }
        }

        impl PartialEq<$type> for &Value {
            fn eq(&self, other: &$type) -> bool {
                **self == *other
            }
        }
    };
}

compare_with!(i64, Value::as_int);
compare_with!(f64, Value::as_float);
compare_with!(bool, Value::as_bool);
