//! Decides what happens to each decoded value.

use std::sync::LazyLock;

use foldhash::HashMap;

use super::pseudonyms::{TextKind, as_text};
use crate::bytes::{FieldId, FieldNode, FieldValue, StructView, Tape};
use crate::schema::{self, FieldStyle, FieldType, FilterId, configs};

/// The string and bytes fields that are not overwritten, each as the names of its message and of itself. `fields.txt` also
/// lists all others, so that a test can tell which fields are new.
static LISTED_FIELDS: LazyLock<HashMap<(&str, &str), TextKind>> = LazyLock::new(|| {
    let parse = |line: &'static str| {
        let (decision, field) = line.split_once(' ')?;
        let kind = match decision {
            "name" => TextKind::Name,
            "id" => TextKind::Id,
            "keyword" => TextKind::Keyword,
            "text" => TextKind::Text,
            _ => return None,
        };
        Some((field.split_once('.')?, kind))
    };
    include_str!("fields.txt").lines().filter_map(parse).collect()
});

/// What happens to the value of a field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Treatment {
    Keep,
    ReplaceWords(TextKind),
    ReplaceAddress,
    ReplaceUuid,
    ReplaceHash,
    Overwrite,
}

/// Decides about a field. For the value of a config, `previous_text` is the name of that config.
pub(super) fn treatment_of(field: &FieldNode, previous_text: &[u8]) -> Treatment {
    let spec = field.spec();
    let content = field.payload();
    match field.value {
        // A checksum would confirm a guess of the bytes that it covers.
        Some(FieldValue::Int(_)) if matches!(spec.kind, FieldType::Crc) => Treatment::Overwrite,
        // This is a checksum of the names of metrics (`ClientMetricsManager.computeSubscriptionId`).
        Some(FieldValue::Int(_)) if spec.name == "SubscriptionId" => Treatment::ReplaceHash,
        Some(FieldValue::Int(_) | FieldValue::Bool(_) | FieldValue::Null) => Treatment::Keep,
        Some(FieldValue::Uuid) => Treatment::ReplaceUuid,
        Some(FieldValue::Text { .. }) => match as_text(content) {
            Some(value) if spec.style == FieldStyle::Config => treatment_of_config(previous_text, value),
            Some(_) => kind_of(field.id).map_or(Treatment::Overwrite, Treatment::ReplaceWords),
            None => Treatment::Overwrite,
        },
        Some(FieldValue::Bytes { .. }) if kind_of(field.id).is_some() => Treatment::ReplaceAddress,
        Some(FieldValue::Bytes { .. } | FieldValue::Hidden { .. }) | None => Treatment::Overwrite,
    }
}

fn treatment_of_config(name: &[u8], value: &str) -> Treatment {
    /// The endings of the configs whose numbers are amounts. Another number may be that of an account.
    const UNITS: [&[u8]; 4] = [b".ms", b".bytes", b".messages", b".ratio"];

    let is_known = configs::is_known_and_plain(name);
    let is_number = configs::is_number(value.as_bytes());
    let is_boolean = configs::is_boolean(value.as_bytes());
    if is_number && (is_known || UNITS.iter().any(|unit| name.ends_with(unit))) {
        Treatment::Keep
    } else if is_known || is_number || is_boolean {
        Treatment::ReplaceWords(TextKind::Text)
    } else {
        Treatment::Overwrite
    }
}

/// Returns `None` for a field that is overwritten.
fn kind_of(id: FieldId) -> Option<TextKind> {
    let spec = schema::field(id)?;
    let listed = *LISTED_FIELDS.get(&(schema::message(id.message)?.name(), spec.name))?;
    // A topic and a config can both be a `Name` in one message.
    let is_topic = spec.filter == Some(FilterId::TOPIC);
    Some(if is_topic { TextKind::Name } else { listed })
}

/// The [names](TextKind::Name) in the PDU that was decoded onto `tape`.
pub fn names_in<'a>(tape: &'a Tape, pdu: &'a [u8]) -> impl Iterator<Item = &'a str> {
    let values = StructView::new(tape.events(), pdu, schema::header::SIZE.message).all_values();
    let names = values.filter(|(field, _)| kind_of(*field) == Some(TextKind::Name));
    names.filter_map(|(_, value)| as_text(value.text()?))
}
