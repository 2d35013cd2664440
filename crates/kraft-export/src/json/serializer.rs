//! Lets the writer take the values that implement `Serialize`.

use std::fmt::{self, Display};

use serde::Serialize;
use serde::ser::{self, Impossible, Serializer};
use serde_json::{Error, Result};

use super::writer::JsonWriter;

/// Defines the methods for numbers and booleans, which `serde_json` formats.
macro_rules! scalars {
    ($($method:ident($type:ty))*) => {$(
        #[inline]
        fn $method(self, value: $type) -> Result<()> {
            serde_json::to_writer(&mut *self.pending, &value)
        }
    )*};
}

/// Defines the methods for what no export has.
macro_rules! unsupported {
    ($($method:ident($($type:ty),*) -> $result:ty;)*) => {$(
        fn $method(self, $(_: $type),*) -> Result<$result> {
            Err(ser::Error::custom(stringify!($method)))
        }
    )*};
}

type Name = &'static str;

impl Serializer for &mut JsonWriter<'_> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeTuple = Impossible<(), Error>;
    type SerializeTupleStruct = Impossible<(), Error>;
    type SerializeTupleVariant = Impossible<(), Error>;
    type SerializeStructVariant = Impossible<(), Error>;

    scalars! {
        serialize_bool(bool) serialize_f32(f32) serialize_f64(f64) serialize_i8(i8) serialize_i16(i16) serialize_i32(i32)
        serialize_i64(i64) serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64)
    }

    unsupported! {
        serialize_char(char) -> ();
        serialize_bytes(&[u8]) -> ();
        serialize_unit_struct(Name) -> ();
        serialize_tuple(usize) -> Self::SerializeTuple;
        serialize_tuple_struct(Name, usize) -> Self::SerializeTupleStruct;
        serialize_tuple_variant(Name, u32, Name, usize) -> Self::SerializeTupleVariant;
        serialize_struct_variant(Name, u32, Name, usize) -> Self::SerializeStructVariant;
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: Name, _: u32, _: Name, _: &T) -> Result<()> {
        Err(ser::Error::custom("serialize_newtype_variant"))
    }

    #[inline(always)]
    fn serialize_str(self, text: &str) -> Result<()> {
        self.pending.push(b'"');
        self.text(text);
        self.pending.push(b'"');
        Ok(())
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<()> {
        self.pending.push(b'"');
        fmt::write(self, format_args!("{value}")).map_err(ser::Error::custom)?;
        self.pending.push(b'"');
        Ok(())
    }

    #[inline]
    fn serialize_unit(self) -> Result<()> {
        self.raw(b"null");
        Ok(())
    }

    #[inline]
    fn serialize_none(self) -> Result<()> {
        self.serialize_unit()
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_unit_variant(self, _: Name, _: u32, variant: Name) -> Result<()> {
        self.serialize_str(variant)
    }

    #[inline]
    fn serialize_seq(self, _: Option<usize>) -> Result<Self> {
        self.raw(b"[");
        Ok(self)
    }

    #[inline]
    fn serialize_map(self, _: Option<usize>) -> Result<Self> {
        self.raw(b"{");
        Ok(self)
    }

    fn serialize_struct(self, _: Name, _: usize) -> Result<Self> {
        self.serialize_map(None)
    }
}

/// The inside of a string.
impl fmt::Write for JsonWriter<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.limit_pending();
        self.text(text);
        Ok(())
    }
}

impl ser::SerializeSeq for &mut JsonWriter<'_> {
    type Ok = ();
    type Error = Error;

    #[inline]
    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.element();
        value.serialize(&mut **self)
    }

    #[inline]
    fn end(self) -> Result<()> {
        self.raw(b"]");
        Ok(())
    }
}

/// A key must serialize as a string.
impl ser::SerializeMap for &mut JsonWriter<'_> {
    type Ok = ();
    type Error = Error;

    #[inline(always)]
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        self.element();
        key.serialize(&mut **self)?;
        self.raw(b":");
        Ok(())
    }

    #[inline]
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        value.serialize(&mut **self)
    }

    #[inline(always)]
    fn serialize_entry<K: Serialize + ?Sized, V: Serialize + ?Sized>(&mut self, key: &K, value: &V) -> Result<()> {
        self.serialize_key(key)?;
        self.serialize_value(value)
    }

    #[inline]
    fn end(self) -> Result<()> {
        self.raw(b"}");
        Ok(())
    }
}

/// Unlike the keys of a map, the names of fields are not tested for characters that need escapes.
impl ser::SerializeStruct for &mut JsonWriter<'_> {
    type Ok = ();
    type Error = Error;

    #[inline(always)]
    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: Name, value: &T) -> Result<()> {
        value.serialize(self.key(name))
    }

    fn end(self) -> Result<()> {
        ser::SerializeMap::end(self)
    }
}
