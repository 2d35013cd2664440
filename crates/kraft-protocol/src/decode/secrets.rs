//! Hides strings that turn out to be secret only once the message around them is decoded. The schema alone identifies
//! all other secrets.

use crate::bytes::{FieldId, FieldValue, Tape, TapeEvent, node_events, payload};
use crate::schema::{self, FieldStyle, FilterId, MessageSpec, configs, values};

/// The field of a config that marks it as secret, unless it is false.
const IS_SENSITIVE: &str = "IsSensitive";
/// The field of a config that marks it as secret if it is PASSWORD.
const CONFIG_TYPE: &str = "ConfigType";
/// The field that says whether the configs after it are those of a broker, a topic or something else.
const RESOURCE_TYPE: &str = "ResourceType";

/// Hides the values of secret configs: those that are [sensitive](configs::is_sensitive), and those that the message
/// marks as sensitive. A name or value that [contains a secret](configs::contains_secret) is hidden, too.
/// The events of the message start at `first_event` and refer to `pdu`.
///
/// The mark comes after the value. A value whose mark could not be decoded is hidden, too.
#[inline(never)]
pub(super) fn hide_sensitive_configs(tape: &mut Tape, first_event: usize, version: i16, pdu: &[u8]) {
    // The position after the last struct that is marked as sensitive.
    let mut sensitive_end = first_event;
    let mut resource_type = None;
    for position in first_event..tape.len() {
        let events = tape.events();
        match events[position] {
            TapeEvent::Open {
                field,
                events: event_count,
                ..
            } => {
                let node = node_events(&events[position..]);
                if is_marked_sensitive(field, node, version) {
                    sensitive_end = position + event_count as usize;
                }
            }
            TapeEvent::Leaf {
                field,
                value: FieldValue::Int(number),
                ..
            } if has_name(field, RESOURCE_TYPE) => resource_type = Some(number),
            TapeEvent::Leaf {
                field,
                at,
                len,
                value: FieldValue::Text { prefix },
            } if has_name(field, "Name") && configs::contains_secret(payload(pdu, at, len, prefix), None) => {
                tape.hide(position);
            }
            TapeEvent::Leaf {
                field,
                at,
                len,
                value: FieldValue::Text { prefix },
            } if is_config_value(field) => {
                let name = preceding_name(&events[first_event..position], pdu);
                let value = payload(pdu, at, len, prefix);
                let is_sensitive = |name| {
                    if is_client_tag(field) {
                        configs::suggests_secret(name)
                    } else {
                        configs::is_sensitive(resource_type, name, value)
                    }
                };
                if position < sensitive_end || name.is_none_or(is_sensitive) || configs::contains_secret(value, name) {
                    tape.hide(position);
                }
            }
            _ => {}
        }
    }
}

/// Whether a field has the value of a `client.tag.*` of Kafka Streams. Kafka defines these for any name.
fn is_client_tag(field: FieldId) -> bool {
    const VALUE: FilterId = FilterId::named("kraft.client_tag.value");
    schema::field(field).is_some_and(|field| field.filter == Some(VALUE))
}

/// Hides the strings of a damaged message that have swallowed other fields, because a length before them is wrong. The
/// lengths of those fields show as control characters, which no name has.
#[inline(never)]
pub(super) fn hide_overlong_strings(tape: &mut Tape, first_event: usize, message: &MessageSpec, pdu: &[u8]) {
    for position in first_event..tape.len() {
        let TapeEvent::Leaf {
            field,
            at,
            len,
            value: FieldValue::Text { prefix },
        } = tape.events()[position]
        else {
            continue;
        };
        if field.message == message.id && payload(pdu, at, len, prefix).iter().any(u8::is_ascii_control) {
            tape.hide(position);
        }
    }
}

fn is_config_value(id: FieldId) -> bool {
    schema::field(id).is_some_and(|field| field.style == FieldStyle::Config)
}

fn has_name(id: FieldId, name: &str) -> bool {
    schema::field(id).is_some_and(|field| field.name == name)
}

/// Whether the struct `id` has an `IsSensitive` field in this version, and its events do not show it to be harmless.
fn is_marked_sensitive(id: FieldId, events: &[TapeEvent], version: i16) -> bool {
    let Some(config) = schema::field(id) else {
        return false;
    };
    let has_mark = config
        .children()
        .iter()
        .any(|field| field.name == IS_SENSITIVE && field.versions.contains(version));
    if !has_mark {
        return false;
    }
    !contains_value(events, IS_SENSITIVE, FieldValue::Bool(0))
        || contains_value(events, CONFIG_TYPE, FieldValue::Int(values::PASSWORD))
}

/// Whether a field with this name has the `expected` value.
fn contains_value(events: &[TapeEvent], name: &str, expected: FieldValue) -> bool {
    events.iter().any(|event| match *event {
        TapeEvent::Leaf { field, value, .. } => value == expected && has_name(field, name),
        _ => false,
    })
}

/// The last `Name` or `Key` field among `events`, if no node has been opened since.
fn preceding_name<'a>(events: &[TapeEvent], pdu: &'a [u8]) -> Option<&'a [u8]> {
    for event in events.iter().rev() {
        match *event {
            TapeEvent::Leaf {
                field,
                at,
                len,
                value: FieldValue::Text { prefix },
            } if has_name(field, "Name") || has_name(field, "Key") => {
                return pdu.get((at + u32::from(prefix)) as usize..(at + len) as usize);
            }
            TapeEvent::Open { .. } => return None,
            _ => {}
        }
    }
    None
}
