//! Encodes the messages that are nested in the bytes of others: those in an Envelope, subscriptions and assignments.

use serde_json_borrow::Value as Json;

use super::encoder::Encoder;
use super::error::{EncodeError, ErrorPath, Result};
use super::header::{API_KEY, API_VERSION, HeaderDefaults, header_int};
use super::object::{Object, agree, wrong_type};
use crate::schema::messages::{REQUEST_HEADER, RESPONSE_HEADER, VERSIONED};
use crate::schema::values::ValueNames;
use crate::schema::{APIS, FieldContent, MessageSpec};
use crate::util::Direction;

impl Encoder<'_> {
    /// Appends the content of a bytes field that is given as an object.
    pub(super) fn write_nested(&mut self, content: FieldContent, json: &Json) -> Result<()> {
        match content {
            FieldContent::Versioned(message) | FieldContent::OfConsumer(message) => self.write_versioned(message, json),
            FieldContent::Request => self.write_forwarded(Direction::Request, json),
            FieldContent::Response => self.write_forwarded(Direction::Response, json),
            _ => Err(wrong_type(json, "a string")),
        }
    }

    fn write_versioned(&mut self, message: &'static MessageSpec, json: &Json) -> Result<()> {
        let read_version = |json| {
            let mut versioned = Object::new(json)?;
            let version = versioned.take_int("version")?;
            versioned.finish(&["version"])?;
            Ok(version.unwrap_or(message.versions.last))
        };
        let mut object = Object::new(Some(json))?;
        let version: i16 = read_version(object.take(VERSIONED.name())).in_key(VERSIONED.name())?;
        let layout = object.take_int("layout_version")?.unwrap_or(version);
        self.out.extend(version.to_be_bytes());
        self.write_member(&mut object, message, layout)?;
        object.finish(&[VERSIONED.name(), message.name()])
    }

    /// Appends the header and the body of the message in an Envelope.
    fn write_forwarded(&mut self, direction: Direction, json: &Json) -> Result<()> {
        let mut object = Object::new(Some(json))?;
        let Some(api) = APIS.iter().find(|api| object.has(api.message(direction).name())) else {
            let example = APIS[0].message(direction).name();
            return Err(EncodeError::new(format!(
                "needs a key with the name of a message, such as {example}"
            )));
        };
        let message = api.message(direction);
        let header_name = match direction {
            Direction::Request => REQUEST_HEADER.name(),
            Direction::Response => RESPONSE_HEADER.name(),
        };
        let header = object.take(header_name);
        let key = header_int(header, API_KEY, ValueNames::ApiKeys).in_key(header_name)?;
        agree((API_KEY, key), (message.name(), Some(message.key))).in_key(header_name)?;
        let in_header = header_int(header, API_VERSION, ValueNames::None).in_key(header_name)?;
        let version = agree(
            ("api_version", object.take_int("api_version")?),
            (API_VERSION, in_header),
        )?;

        let defaults = HeaderDefaults {
            direction,
            api,
            version: version.unwrap_or(message.versions.last),
            correlation_id: 0,
            client_id: None,
        };
        self.write_header(header, defaults).in_key(header_name)?;
        let layout = object.take_int("layout_version")?.unwrap_or(defaults.version);
        self.write_member(&mut object, message, layout)?;
        object.finish(&["api_version", "layout_version", header_name, message.name()])
    }
}
