//! What the fields, the APIs and the metadata records mean.

use super::model::Purpose;
use super::tables::{DESCRIPTIONS, MESSAGES, PURPOSES};
use crate::bytes::FieldId;

/// The meaning of a field, from `descriptions.txt`. It is empty for most messages as a whole.
pub fn description(id: FieldId) -> &'static str {
    DESCRIPTIONS[usize::from(MESSAGES[usize::from(id.message)].first + id.ord)]
}

/// The purpose of the API or the metadata record with this name.
pub fn purpose(name: &str) -> Option<&'static Purpose> {
    PURPOSES.iter().find(|purpose| purpose.name == name)
}
