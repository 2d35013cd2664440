//! Encodes the header of a request or a response, whose fields may also be given beside it.

use serde_json_borrow::{Map, Value as Json};

use super::encoder::Encoder;
use super::error::{ErrorPath, Result};
use super::object::{Integer, read_int, wrong_type};
use crate::schema::values::ValueNames;
use crate::schema::{Api, header};
use crate::util::Direction;

pub(super) const API_KEY: &str = "request_api_key";
pub(super) const API_VERSION: &str = "request_api_version";
pub(super) const CORRELATION_ID: &str = "correlation_id";
pub(super) const CLIENT_ID: &str = "client_id";

/// The values for the fields that the JSON of a header omits.
#[derive(Clone, Copy)]
pub(super) struct HeaderDefaults<'a> {
    pub(super) direction: Direction,
    pub(super) api: &'static Api,
    pub(super) version: i16,
    pub(super) correlation_id: i32,
    pub(super) client_id: Option<&'a Json<'a>>,
}

/// The value of a key in a header.
pub(super) fn header_value<'a>(header: Option<&'a Json<'a>>, key: &str) -> Option<&'a Json<'a>> {
    header?.as_object()?.get(key)
}

/// The number under a key in a header.
pub(super) fn header_int<T: Integer>(header: Option<&Json>, key: &str, names: ValueNames) -> Result<Option<T>> {
    header_value(header, key)
        .map(|json| read_int(json, names))
        .transpose()
        .in_key(key)
}

impl Encoder<'_> {
    pub(super) fn write_header<'a>(&mut self, json: Option<&'a Json<'a>>, defaults: HeaderDefaults<'a>) -> Result<()> {
        let mut fields = match json {
            None => Map::default(),
            Some(Json::Object(fields)) => fields.clone(),
            Some(other) => return Err(wrong_type(other, "an object")),
        };
        let key = defaults.api.request.key;
        let (spec, version) = header::spec_and_version(defaults.direction, key, defaults.version);
        fields.insert_or_get_mut(CORRELATION_ID, i64::from(defaults.correlation_id).into());
        if defaults.direction == Direction::Request {
            fields.insert_or_get_mut(API_KEY, i64::from(key).into());
            fields.insert_or_get_mut(API_VERSION, i64::from(defaults.version).into());
        }
        // Version 0 has no client id, which is printed as null.
        if let Some(id) = defaults.client_id.filter(|id| version > 0 || !id.is_null()) {
            fields.insert_or_get_mut(CLIENT_ID, id.clone());
        }
        self.write_message(spec, version, Some(&Json::Object(fields)))
    }
}
