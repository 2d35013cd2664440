//! Finds the API or the metadata record that a user has named.

use std::io::{self, ErrorKind};

use super::model::{Api, MessageSpec};
use super::tables::{APIS, METADATA_RECORDS};
use crate::util::similar_names;

/// Whether a user means `known` by `name`, which may have any letter case, and separators as in `API_VERSIONS`.
fn is_name_of(known: &str, name: &str) -> bool {
    let letters = name.bytes().filter(|byte| !matches!(byte, b'_' | b'-'));
    letters
        .map(|byte| byte.to_ascii_lowercase())
        .eq(known.bytes().map(|byte| byte.to_ascii_lowercase()))
}

/// Looks up an API by its name, by that of its request or response, or by its key in decimal.
///
/// # Errors
/// [`ErrorKind::InvalidInput`] if there is no such API. The error has the closest names.
pub fn find_api(name: &str) -> io::Result<&'static Api> {
    let has_name = |api: &&Api| {
        [api.name, api.request.name(), api.response.name()]
            .iter()
            .any(|known| is_name_of(known, name))
    };
    let found = match name.parse::<usize>() {
        Ok(key) => APIS.get(key),
        Err(_) => APIS
            .iter()
            .find(|api| api.name == name)
            .or_else(|| APIS.iter().find(has_name)),
    };
    found.ok_or_else(|| unknown_api(name, APIS.iter().map(|api| api.name)))
}

/// Looks up a record of the metadata log by its name, such as `TopicRecord`.
pub fn find_metadata_record(name: &str) -> Option<&'static MessageSpec> {
    METADATA_RECORDS
        .iter()
        .flatten()
        .copied()
        .find(|record| is_name_of(record.name(), name))
}

/// The error for a name that is none of the `known` ones.
pub fn unknown_api<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> io::Error {
    let known = Vec::from_iter(known);
    let advice = match &similar_names(name, &known)[..] {
        [] => "kraftshark explain lists all".to_owned(),
        similar => format!("Did you mean {}?", similar.join(" or ")),
    };
    io::Error::new(ErrorKind::InvalidInput, format!("There is no API {name:?}. {advice}"))
}
