//! Hides texts that turn out to be secret once the message around them is decoded. The schema alone knows all other secrets.

use crate::bytes::tape::{FieldValue, Tape, TapeEvent, node_events};
use crate::schema::{self, FieldSpec, FieldStyle, MessageSpec, values};

/// Hides the secret texts of a message, whose events start at `start` and refer to `bytes`.
#[inline(never)]
pub(super) fn hide(
    tape: &mut Tape,
    start: usize,
    (message, version): (&MessageSpec, i16),
    bytes: &[u8],
    is_damaged: bool,
) {
    if message.configs {
        hide_configs(tape, start, version, bytes);
    }
    if is_damaged {
        hide_misread(tape, start, message, bytes);
    }
}

/// Hides the values of secret configs: those with the name of a password, and those that the message marks as sensitive.
///
/// The mark comes after the value. A value whose mark could not be decoded is hidden, too.
fn hide_configs(tape: &mut Tape, start: usize, version: i16, bytes: &[u8]) {
    // The configs that the message marks end here.
    let mut sensitive = start;
    for i in start..tape.len() {
        let events = tape.events();
        match events[i] {
            TapeEvent::Open {
                field, events: count, ..
            } => {
                let is_marked =
                    schema::field(field).is_some_and(|field| is_marked(field, node_events(&events[i..]), version));
                sensitive = if is_marked { i + count as usize } else { sensitive };
            }
            TapeEvent::Leaf {
                field,
                value: FieldValue::Text { .. },
                ..
            } if schema::field(field).is_some_and(|field| field.style == FieldStyle::Config)
                && (i < sensitive || name_beside(&events[start..i], bytes).is_none_or(values::is_password)) =>
            {
                tape.hide(i);
            }
            _ => {}
        }
    }
}

/// Hides texts of a damaged message that contain other fields, because a length before them is wrong. The lengths of these
/// fields are control characters, which no name has.
fn hide_misread(tape: &mut Tape, start: usize, message: &MessageSpec, bytes: &[u8]) {
    for i in start..tape.len() {
        match tape.events()[i] {
            TapeEvent::Leaf {
                field,
                at,
                len,
                value: FieldValue::Text { prefix },
            } if field.message == message.id => {
                let text = bytes
                    .get((at + u32::from(prefix)) as usize..(at + len) as usize)
                    .unwrap_or_default();
                if text.iter().any(u8::is_ascii_control) {
                    tape.hide(i);
                }
            }
            _ => {}
        }
    }
}

/// The fields that say whether a config is secret, and the only value of the first one that says no.
const IS_SENSITIVE: &str = "IsSensitive";
/// See [`IS_SENSITIVE`].
const CONFIG_TYPE: &str = "ConfigType";

/// Whether a struct contains a mark for sensitive configs that does not say no.
fn is_marked(of: &FieldSpec, config: &[TapeEvent], version: i16) -> bool {
    let has_mark = of
        .children()
        .iter()
        .any(|field| field.name == IS_SENSITIVE && field.versions.contains(version));
    let says = |name, says: fn(FieldValue) -> bool| {
        config.iter().any(|event| match *event {
            TapeEvent::Leaf { field, value, .. } => {
                says(value) && schema::field(field).is_some_and(|field| field.name == name)
            }
            _ => false,
        })
    };
    has_mark
        && (!says(IS_SENSITIVE, |value| value == FieldValue::Bool(0))
            || says(CONFIG_TYPE, |value| value == FieldValue::Int(values::PASSWORD)))
}

/// The last name in the current struct.
fn name_beside<'a>(before: &[TapeEvent], bytes: &'a [u8]) -> Option<&'a [u8]> {
    for event in before.iter().rev() {
        match *event {
            TapeEvent::Leaf {
                field,
                at,
                len,
                value: FieldValue::Text { prefix },
            } if schema::field(field).is_some_and(|field| field.name == "Name") => {
                return bytes.get((at + u32::from(prefix)) as usize..(at + len) as usize);
            }
            TapeEvent::Open { .. } => return None,
            _ => {}
        }
    }
    None
}
