//! Formats the error codes and error messages of responses.

use std::fmt::Write;

use super::phrases::write_reason;
use crate::bytes::{FieldValue, StructView, TapeEvent};
use crate::schema::errors::{ErrorCodeField, error_codes};
use crate::schema::values::ValueNames;
use crate::schema::{FieldSpec, FieldType, MESSAGES, MessageSpec};
use crate::util::text::write_number;
use crate::views::AnyMessage;

/// The maximum number of different error code fields that are counted in a message.
const MAX_ERROR_FIELDS: usize = 6;

/// The noun for the elements of a `Results` or `Responses` array, by a part of the message's name.
const RESULT_NOUNS: &[(&str, &str)] = &[
    ("Topics", "topics"),
    ("CreatePartitions", "topics"),
    ("Configs", "resources"),
    ("Groups", "groups"),
    ("Acls", "ACLs"),
    ("LogDirs", "directories"),
    ("Features", "features"),
    ("Credentials", "users"),
];

/// Writes an error code after a comma, unless it is 0 or missing: `, DUPLICATE_BROKER_REGISTRATION (101)`. Returns
/// whether there is an error.
pub(crate) fn write_error(code: Option<i16>, out: &mut String) -> bool {
    match code {
        Some(0) | None => false,
        Some(code) => {
            out.push_str(", ");
            write_error_name(code.into(), out);
            true
        }
    }
}

/// Writes an error code with its name: `DUPLICATE_BROKER_REGISTRATION (101)`.
pub(crate) fn write_error_name(code: i64, out: &mut String) {
    match ValueNames::ErrorCodes.name_of(code) {
        Some(name) => {
            out.extend([name, " ("]);
            write_number(code, out);
            out.push(')');
        }
        None => {
            out.push_str("error ");
            write_number(code, out);
        }
    }
}

/// Writes the first error at any depth, with the server's message. Returns whether there is one.
pub(crate) fn write_first_error(view: &StructView, out: &mut String) -> bool {
    let message = MESSAGES[usize::from(view.message())];
    let Some(error) = error_codes(message, view).find(|error| error.code != 0) else {
        return false;
    };
    out.push_str(", ");
    write_error_name(error.code, out);
    write_reason(error_message(message, view), out);
    true
}

/// How often one error code field occurs in a message, and how often it is not 0.
#[derive(Clone, Copy, Default)]
struct ErrorCount {
    ord: u16,
    total: u32,
    failed: u32,
}

/// Writes the first error at any depth, and how many elements of its array have failed:
/// `, 2 of 3 partitions: NOT_LEADER_OR_FOLLOWER (6)`. With different errors: `, 2 of 3 partitions failed, first with
/// INVALID_RECORD (87)`. Returns whether there is an error.
pub(crate) fn write_errors(view: StructView, out: &mut String) -> bool {
    let message = MESSAGES[usize::from(view.message())];
    let mut counts = [ErrorCount::default(); MAX_ERROR_FIELDS];
    let mut first_error = None;
    let mut has_other_errors = false;
    for ErrorCodeField { ord, code, .. } in error_codes(message, &view) {
        if let Some(count) = counts.iter_mut().find(|count| count.ord == ord || count.total == 0) {
            count.ord = ord;
            count.total += 1;
            if code != 0 {
                count.failed += 1;
            }
        }
        if code != 0 {
            let (first_ord, first_code) = *first_error.get_or_insert((ord, code));
            has_other_errors |= ord == first_ord && code != first_code;
        }
    }
    let Some((ord, code)) = first_error else {
        return false;
    };

    out.push_str(", ");
    let count = counts.iter().find(|count| count.ord == ord && count.total > 1);
    if let (Some(count), Some(array)) = (count, enclosing_array(message, ord)) {
        let _ = write!(out, "{} of {} ", count.failed, count.total);
        write_element_noun(message, array, out);
        out.push_str(if has_other_errors { " failed, first with " } else { ": " });
    }
    write_error_name(code, out);
    write_reason(error_message(message, &view), out);
    true
}

/// The innermost array that contains the field with this ordinal.
fn enclosing_array(message: &'static MessageSpec, ord: u16) -> Option<&'static FieldSpec> {
    let ord = usize::from(ord);
    for (index, field) in message.fields()[..ord].iter().enumerate().rev() {
        if matches!(field.kind, FieldType::Array(_)) && index + usize::from(field.span) > ord {
            return Some(field);
        }
    }
    None
}

/// Writes the plural noun for the elements of an array: `partitions`.
fn write_element_noun(message: &MessageSpec, array: &FieldSpec, out: &mut String) {
    let title = array.title;
    if title.starts_with("Partition") {
        out.push_str("partitions");
        return;
    }
    if (title.ends_with("Results") || title.ends_with("Responses"))
        && let Some((_, noun)) = RESULT_NOUNS.iter().find(|(part, _)| message.name().contains(part))
    {
        out.push_str(noun);
        return;
    }
    out.extend(title.chars().map(|letter| letter.to_ascii_lowercase()));
}

/// The server's error message for the whole response, or else the one for its first error.
fn error_message<'a>(message: &'static MessageSpec, view: &StructView<'a>) -> Option<&'a [u8]> {
    match AnyMessage::from(*view).error_message() {
        Some(text) if !text.is_empty() => Some(text),
        _ => message_of_first_error(message, view),
    }
}

/// The first error message between the first error and the next error code. In a Produce response, it says why a
/// record is invalid.
fn message_of_first_error<'a>(message: &'static MessageSpec, view: &StructView<'a>) -> Option<&'a [u8]> {
    let mut is_after_error = false;
    for event in view.events() {
        let TapeEvent::Leaf { field, at, len, value } = *event else {
            continue;
        };
        if field.message != message.id {
            continue;
        }
        let spec = message.fields()[usize::from(field.ord)];
        match value {
            FieldValue::Int(code) if spec.names == ValueNames::ErrorCodes => {
                if is_after_error {
                    return None;
                }
                is_after_error = code != 0;
            }
            FieldValue::Text { prefix } if is_after_error && spec.name.ends_with("ErrorMessage") => {
                let text = view.pdu().get((at + u32::from(prefix)) as usize..(at + len) as usize);
                if text.is_some_and(|text| !text.is_empty()) {
                    return text;
                }
            }
            _ => {}
        }
    }
    None
}
