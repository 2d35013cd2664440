//! Reads the values of a JSON object, and finds the keys that nobody has read.

use std::borrow::Cow;

use data_encoding::{BASE64, BASE64URL_NOPAD};
use serde_json_borrow::{KeyStrType, Value as Json};
use uuid::Uuid;

use super::error::{EncodeError, ErrorPath, Result};
use crate::schema::values::ValueNames;
use crate::util::similar_names;
use crate::util::text::truncate_utf8;

/// The ending of a key whose value is binary.
const BASE64_SUFFIX: &str = "_base64";
/// The ending of a key that stands for a secret.
const HIDDEN_SUFFIX: &str = "_hidden";

/// An object, whose keys are taken one by one.
pub(super) struct Object<'a> {
    entries: &'a [(KeyStrType<'a>, Json<'a>)],
    /// A bit for each entry that was not taken yet.
    left: u64,
}

/// The values under the key of a field, and under that key with [`BASE64_SUFFIX`].
#[derive(Clone, Copy, Default)]
pub(super) struct Given<'a> {
    pub(super) plain: Option<&'a Json<'a>>,
    pub(super) base64: Option<&'a Json<'a>>,
}

impl<'a> Object<'a> {
    /// An omitted object is empty.
    #[inline]
    pub(super) fn new(json: Option<&'a Json<'a>>) -> Result<Object<'a>> {
        let entries = match json {
            None => &[][..],
            Some(Json::Object(object)) => object.as_vec(),
            Some(other) => return Err(wrong_type(other, "an object")),
        };
        if entries.len() >= u64::BITS as usize {
            return Err(EncodeError::new("has more keys than any struct has fields"));
        }
        Ok(Object {
            entries,
            left: (1 << entries.len()) - 1,
        })
    }

    /// The indexes of the entries that are left. In printed lines, the first one is the next that is wanted.
    #[inline]
    fn indexes(&self) -> impl Iterator<Item = usize> + use<> {
        let mut left = self.left;
        std::iter::from_fn(move || {
            let index = left.trailing_zeros() as usize;
            left &= left.checked_sub(1)?;
            Some(index)
        })
    }

    #[inline]
    fn take_if(&mut self, is_wanted: impl Fn(&str) -> bool) -> Option<&'a Json<'a>> {
        let index = self.indexes().find(|index| is_wanted(&self.entries[*index].0))?;
        self.left &= !(1 << index);
        Some(&self.entries[index].1)
    }

    #[inline]
    pub(super) fn take(&mut self, key: &str) -> Option<&'a Json<'a>> {
        self.take_if(|own| own == key)
    }

    /// Takes a key that may also have a binary form.
    #[inline]
    pub(super) fn take_both(&mut self, key: &str) -> Given<'a> {
        Given {
            plain: self.take(key),
            base64: self.take_if(|own| {
                own.len() == key.len() + BASE64_SUFFIX.len() && own.strip_prefix(key) == Some(BASE64_SUFFIX)
            }),
        }
    }

    /// Whether a key is left.
    pub(super) fn has(&self, key: &str) -> bool {
        self.indexes().any(|index| &*self.entries[index].0 == key)
    }

    /// Takes keys whose values are computed, or only describe.
    #[inline]
    pub(super) fn ignore(&mut self, keys: &[&str]) {
        for key in keys {
            self.take(key);
        }
    }

    #[inline]
    pub(super) fn take_int<T: Integer>(&mut self, key: &str) -> Result<Option<T>> {
        self.take_named(key, ValueNames::None)
    }

    /// Takes a number, which may be given by its name.
    #[inline]
    pub(super) fn take_named<T: Integer>(&mut self, key: &str, names: ValueNames) -> Result<Option<T>> {
        self.take(key).map(|json| read_int(json, names)).transpose().in_key(key)
    }

    pub(super) fn take_bool(&mut self, key: &str) -> Result<Option<bool>> {
        self.take(key).map(read_bool).transpose().in_key(key)
    }

    /// An omitted array is empty.
    #[inline]
    pub(super) fn take_array(&mut self, key: &str) -> Result<&'a [Json<'a>]> {
        self.take(key).map_or(Ok(&[][..]), read_array).in_key(key)
    }

    /// The first key that is left.
    #[inline]
    pub(super) fn first_left(&self) -> Option<&'a str> {
        Some(&self.entries[self.indexes().next()?].0)
    }

    /// Fails if a key is left. `known` has the keys that this object may have.
    #[inline]
    pub(super) fn finish(&self, known: &[&str]) -> Result<()> {
        match self.first_left() {
            None => Ok(()),
            Some(key) => Err(unexpected_key(key, known)),
        }
    }
}

/// The name of the field that a key is for.
pub(super) fn without_suffix(key: &str) -> &str {
    let name = key.strip_suffix(BASE64_SUFFIX).or(key.strip_suffix(HIDDEN_SUFFIX));
    name.unwrap_or(key)
}

#[cold]
fn unexpected_key(key: &str, known: &[&str]) -> EncodeError {
    const MAX_KEY_LENGTH: usize = 80;

    let name = without_suffix(key);
    let is_hidden = key.ends_with(HIDDEN_SUFFIX);
    let text = match (known.contains(&name), is_hidden) {
        (true, true) => {
            format!("stands for a hidden value. Replace this key with {name} or {name}_base64, or drop the line")
        }
        (false, true) => {
            "stands for hidden bytes. Remove this key to encode the message without them, or drop the line".to_owned()
        }
        (true, false) if name == key => "is there twice".to_owned(),
        (true, false) => format!("is not possible, because {name} has no binary form"),
        (false, false) => match &similar_names(name, known)[..] {
            [] => format!("is unknown. The keys here are {}", known.join(", ")),
            similar => format!("is unknown. Did you mean {}?", similar.join(" or ")),
        },
    };
    EncodeError::of_key(
        &String::from_utf8_lossy(truncate_utf8(key.as_bytes(), MAX_KEY_LENGTH)),
        text,
    )
}

/// The value is not quoted, because it may be a password.
#[cold]
pub(super) fn wrong_type(json: &Json, expected: &str) -> EncodeError {
    let actual = match json {
        Json::Null => "null",
        Json::Bool(_) => "a boolean",
        Json::Number(_) => "a number",
        Json::Str(_) => "a string",
        Json::Array(_) => "an array",
        Json::Object(_) => "an object",
    };
    EncodeError::new(format!("is {actual}, but must be {expected}"))
}

/// A type of integer on the wire.
pub(super) trait Integer: TryFrom<i64> + Copy {
    const RANGE: [i64; 2];
}

macro_rules! integers {
    ($($type:ty),*) => {$(
        impl Integer for $type {
            const RANGE: [i64; 2] = [<$type>::MIN as i64, <$type>::MAX as i64];
        }
    )*};
}

integers!(i8, i16, u16, i32, u32, i64);

/// Reads a number, or the name of one, such as `"NOT_CONTROLLER"`.
#[inline]
pub(super) fn read_int<T: Integer>(json: &Json, names: ValueNames) -> Result<T> {
    let number = match json {
        Json::Number(number) => number.as_i64(),
        _ => Some(read_name(json, names)?),
    };
    number.and_then(|number| T::try_from(number).ok()).ok_or_else(|| {
        let [min, max] = T::RANGE;
        let number = serde_json::Value::from(json);
        EncodeError::new(format!("is {number}, but must be an integer from {min} to {max}"))
    })
}

#[cold]
fn read_name(json: &Json, names: ValueNames) -> Result<i64> {
    let (Some(wanted), Some((_, example))) = (json.as_str(), names.all().last()) else {
        return Err(wrong_type(json, "a number"));
    };
    if let Some((number, _)) = names.all().find(|(_, name)| name.eq_ignore_ascii_case(wanted)) {
        return Ok(number);
    }
    let known = Vec::from_iter(names.all().map(|(_, name)| name));
    let example = similar_names(wanted, &known).first().copied().unwrap_or(example);
    Err(EncodeError::new(format!(
        "must be a number, or a name such as {example:?}"
    )))
}

#[inline]
pub(super) fn read_bool(json: &Json) -> Result<bool> {
    json.as_bool().ok_or_else(|| wrong_type(json, "true or false"))
}

#[inline]
pub(super) fn read_str<'a>(json: &'a Json) -> Result<&'a str> {
    json.as_str().ok_or_else(|| wrong_type(json, "a string"))
}

#[inline]
pub(super) fn read_array<'a>(json: &'a Json<'a>) -> Result<&'a [Json<'a>]> {
    json.as_array().ok_or_else(|| wrong_type(json, "an array"))
}

/// Reads a UUID in Kafka's form or in that of RFC 4122.
pub(super) fn read_uuid(json: &Json) -> Result<[u8; 16]> {
    let text = read_str(json)?;
    let mut id = [0; 16];
    if BASE64URL_NOPAD.decode_len(text.len()) == Ok(id.len())
        && BASE64URL_NOPAD.decode_mut(text.as_bytes(), &mut id).is_ok()
    {
        return Ok(id);
    }
    Uuid::try_parse(text).map(Uuid::into_bytes).map_err(|_| {
        EncodeError::new("is no UUID. Write it as MkU3OEVBNTcwNTJENDM2Qg or as 32453738-4541-3537-3035-324434333642")
    })
}

pub(super) fn read_base64(json: &Json) -> Result<Vec<u8>> {
    let bytes = BASE64.decode(read_str(json)?.as_bytes());
    bytes.map_err(|error| EncodeError::new(format!("is not base64: {error}")))
}

impl<'a> Given<'a> {
    pub(super) const fn is_omitted(&self) -> bool {
        self.plain.is_none() && self.base64.is_none()
    }

    pub(super) const fn is_null(&self) -> bool {
        matches!((self.plain, self.base64), (Some(Json::Null), None))
    }

    /// The object or array that stands for bytes which were decoded further.
    pub(super) const fn nested(&self) -> Option<&'a Json<'a>> {
        match (self.plain, self.base64) {
            (Some(Json::Object(_) | Json::Array(_)), None) => self.plain,
            _ => None,
        }
    }

    /// The bytes of a text or a binary value; empty if it is omitted. A string that is not UTF-8 is printed in both forms.
    #[inline]
    pub(super) fn bytes(&self) -> Result<Cow<'a, [u8]>> {
        let Some(base64) = self.base64 else {
            return Ok(self.plain.map_or(Ok(""), read_str)?.as_bytes().into());
        };
        let bytes = read_base64(base64)?;
        if self
            .plain
            .is_some_and(|plain| plain.as_str() != Some(&String::from_utf8_lossy(&bytes)))
        {
            return Err(EncodeError::new(
                "disagrees with its key that ends in _base64. Remove one of them",
            ));
        }
        Ok(bytes.into())
    }
}

/// The value of two keys that stand for the same one, if either is given.
pub(super) fn agree<T: PartialEq>(one: (&str, Option<T>), other: (&str, Option<T>)) -> Result<Option<T>> {
    match (one.1, other.1) {
        (Some(first), Some(second)) if first != second => Err(EncodeError::disagreement(one.0, other.0)),
        (first, second) => Ok(first.or(second)),
    }
}
