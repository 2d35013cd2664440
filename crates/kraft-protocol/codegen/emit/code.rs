//! Writes values of the definitions as Rust code.

use std::fmt::Write;

use crate::definitions::{MessageDef, VersionRange};
use crate::naming;

/// Writes a documented static array.
pub(super) fn write_table(out: &mut String, doc: &str, name: &str, row_type: &str, rows: &[String]) {
    let _ = writeln!(out, "/// {doc}\npub static {name}: [{row_type}; {}] = [", rows.len());
    for row in rows {
        let _ = writeln!(out, "    {row},");
    }
    out.push_str("];\n\n");
}

/// A version range as an expression of type `Versions`.
pub(super) fn versions_code(versions: VersionRange) -> String {
    match versions {
        None => "Versions::NONE".to_owned(),
        Some((0, i16::MAX)) => "Versions::ALL".to_owned(),
        Some((first, last)) => format!("Versions::range({first}, {last})"),
    }
}

/// The default value in a definition as an expression of type `FieldDefault`.
pub(super) fn default_code(default: &str) -> String {
    let number = match &*default.to_ascii_lowercase() {
        "" | "0" | "false" => return "FieldDefault::Zero".to_owned(),
        "null" => return "FieldDefault::Null".to_owned(),
        "true" => Ok(1),
        text => match text.strip_prefix("0x") {
            Some(digits) => i64::from_str_radix(digits, 16),
            None => text.parse(),
        },
    };
    let number = number.unwrap_or_else(|_| panic!("the default {default} is of a kind that the encoder does not know"));
    format!("FieldDefault::Int({number})")
}

/// A version range for a doc comment, such as `v0-v18` or `v3`.
pub(super) fn versions_text(versions: VersionRange) -> String {
    match versions {
        None => "in no version".to_owned(),
        Some((first, last)) if first == last => format!("v{first}"),
        Some((first, i16::MAX)) => format!("v{first}+"),
        Some((first, last)) => format!("v{first}-v{last}"),
    }
}

/// An expression such as `&messages::FETCH_REQUEST`.
pub(super) fn message_reference(message: &MessageDef) -> String {
    format!("&messages::{}", constant_name(&message.name))
}

/// Converts `FetchRequest` to `FETCH_REQUEST`.
pub(super) fn constant_name(name: &str) -> String {
    naming::snake_case(name).to_uppercase()
}
