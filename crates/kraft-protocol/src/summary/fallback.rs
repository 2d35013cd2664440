//! The summary of a message that has no function of its own.

use super::errors::write_errors;
use super::generic::{write_identifying_fields, write_value};
use super::labels::write_struct_summary;
use super::phrases;
use crate::bytes::StructView;
use crate::schema::{FieldSpec, FieldStyle, FieldType, MessageSpec};
use crate::util::NameTable;

/// Summarizes any message by its identifying fields, followed by its first error or else by its first array:
/// `, group orders, member m-1, orders and 2 more topics`.
pub(super) fn write_message(message: &'static MessageSpec, view: &StructView, names: &NameTable, out: &mut String) {
    write_identifying_fields(*view, names, out);
    let failed = write_errors(*view, out);
    if !failed {
        write_first_array(message, view, names, out);
    }
}

/// Writes the first element and the length of the first non-empty array: `, orders and 2 more topics`.
fn write_first_array(message: &'static MessageSpec, view: &StructView, names: &NameTable, out: &mut String) {
    let non_empty = view.arrays().filter(|(_, count)| *count > 0);
    let Some((ord, count)) = non_empty.min_by_key(|(ord, _)| *ord) else {
        return;
    };
    let array = message.fields()[usize::from(ord)];
    let FieldType::Array(element) = array.kind else {
        return;
    };

    let original_length = out.len();
    out.push_str(", ");
    let element_start = out.len();
    write_element(message, element, view, ord, 0, names, out);
    if out.len() == element_start {
        out.truncate(original_length);
        return;
    }

    // Only the short title of a struct makes a good noun.
    const MAX_NOUN_WORDS: usize = 2;
    let has_noun = matches!(element.kind, FieldType::Struct(_)) && element.title.split(' ').count() <= MAX_NOUN_WORDS;
    let nouns = if has_noun {
        [element.title, array.title]
    } else {
        [""; 2]
    };
    phrases::write_and_others(count.into(), nouns, out, |out| {
        write_element(message, element, view, ord, 1, names, out);
    });
}

fn write_element(
    message: &'static MessageSpec,
    element: &FieldSpec,
    view: &StructView,
    array_ord: u16,
    index: usize,
    names: &NameTable,
    out: &mut String,
) {
    if matches!(element.kind, FieldType::Struct(_)) {
        if let Some(found) = view.structs(array_ord).nth(index) {
            write_struct_summary(message.field_id(array_ord + 1), &found, None, names, out);
        }
    } else if element.style == FieldStyle::Plain
        && let Some(found) = view.values(array_ord).nth(index)
    {
        write_value(element, &found, names, out);
    }
}
