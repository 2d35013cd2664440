//! Copies a JSON document into a line as its tree would be written, but without building that tree.

use std::fmt;

use kraft_protocol::util::text::is_display_control;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use smallvec::SmallVec;

use super::writer::JsonWriter;

/// The number of members up to which an object is searched for a repeated name.
const MAX_MEMBERS: usize = 128;

/// Adds a document as the member `name`, unless it is invalid.
pub(crate) fn copy_document(name: &'static str, document: &[u8], json: &mut JsonWriter) {
    let Ok(text) = std::str::from_utf8(document) else {
        return;
    };
    let is_copied = !has_raw_control(text)
        && json.attempt(|json| {
            let mut parser = serde_json::Deserializer::from_str(text);
            let copied = Copier::of_value(json.key(name)).deserialize(&mut parser);
            copied.and_then(|()| parser.end()).is_ok()
        });
    if is_copied {
        return;
    }
    // The tree takes the rare documents. If a name is repeated, it has its last value in its first place.
    if let Ok(tree) = serde_json::from_str::<serde_json::Value>(text) {
        json.entry(name, &tree);
    }
}

/// Whether a document has a character that we escape, although JSON allows it in a string as it is.
fn has_raw_control(text: &str) -> bool {
    const DELETE: u8 = 0x7f;

    // Unlike `any`, a fold has no branch, so the compiler tests many bytes at once.
    let has_high_bytes = text.bytes().fold(false, |any, byte| any | (byte >= DELETE));
    has_high_bytes && text.contains(|character| character >= char::from(DELETE) && is_display_control(character))
}

/// Adds a string that the parser has borrowed from the document. It has no escape there, so it needs none.
#[inline]
fn add_unescaped(text: &str, json: &mut JsonWriter) {
    json.raw(b"\"");
    json.raw(text.as_bytes());
    json.raw(b"\"");
}

/// Writes the value that the parser finds next.
struct Copier<'j, 'w> {
    json: &'j mut JsonWriter<'w>,
    /// Whether the value is an element of an array, and may need a comma.
    is_element: bool,
}

impl<'j, 'w> Copier<'j, 'w> {
    const fn of_value(json: &'j mut JsonWriter<'w>) -> Self {
        Copier {
            json,
            is_element: false,
        }
    }

    const fn of_element(json: &'j mut JsonWriter<'w>) -> Self {
        Copier { json, is_element: true }
    }
}

impl<'de> DeserializeSeed<'de> for Copier<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        if self.is_element {
            self.json.element();
        }
        parser.deserialize_any(self)
    }
}

macro_rules! copy_scalars {
    ($($method:ident($type:ty))*) => {$(
        fn $method<E>(self, value: $type) -> Result<(), E> {
            self.json.value(&value);
            Ok(())
        }
    )*};
}

impl<'de> Visitor<'de> for Copier<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("JSON")
    }

    copy_scalars! { visit_bool(bool) visit_i64(i64) visit_u64(u64) visit_f64(f64) visit_str(&str) }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<(), E> {
        add_unescaped(text, self.json);
        Ok(())
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        self.json.value(&());
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        self.json.raw(b"[");
        while elements.next_element_seed(Copier::of_element(self.json))?.is_some() {}
        self.json.raw(b"]");
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        let mut seen = SmallVec::<[&str; 16]>::new();
        self.json.raw(b"{");
        // A name with an escape cannot be borrowed. That is an error here, so the tree is built.
        while let Some(name) = members.next_key::<&str>()? {
            if seen.len() == MAX_MEMBERS || seen.contains(&name) {
                return Err(A::Error::custom("a name may be repeated"));
            }
            seen.push(name);
            self.json.element();
            add_unescaped(name, self.json);
            self.json.raw(b":");
            members.next_value_seed(Copier::of_value(self.json))?;
        }
        self.json.raw(b"}");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::writer::tests::line_of;
    use super::*;

    #[test]
    fn a_copy_is_the_same_as_the_tree() {
        let long_and_cut = format!("[{}", "12345,".repeat(50_000));
        let long = format!("{long_and_cut}1]");
        let documents = [
            r#" { "a" : [1, -1, -0, 1.50, 1e3, 18446744073709551616, null, true, [], {}], "b": "\u00e9\/\u009b\ud83d\ude00" } "#,
            r#"{"a": 1, "b": {"c": 1, "c": 2}, "a": 3}"#,
            r#"{"a": 1, "\u0061": 2}"#,
            r#"{"a": 1} x"#,
            "{\"Köln\": [\"é\", \"\"]}",
            "{\"a\": \"\u{9b}\"}",
            "{\"\u{7f}\": 1}",
            "[\"a\tb\"]",
            r#"["\ud83d"]"#,
            "[1e999]",
            &("[".repeat(200) + &"]".repeat(200)),
            &long_and_cut,
            &long,
        ];
        for document in documents {
            let expected = match serde_json::from_str::<serde_json::Value>(document) {
                Ok(tree) => line_of(|json| json.value(&serde_json::json!({"x": tree}))),
                Err(_) => "{}".to_owned(),
            };
            let copy = line_of(|json| {
                json.raw(b"{");
                copy_document("x", document.as_bytes(), json);
                json.raw(b"}");
            });
            assert_eq!(copy, expected);
        }
    }
}
