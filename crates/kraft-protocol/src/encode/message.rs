//! Reads the JSON of a whole request or response, and encodes it with its size prefix and its header.

use std::net::SocketAddr;

use serde_json_borrow::Value as Json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::encoder::Encoder;
use super::error::{EncodeError, ErrorPath, Result};
use super::header::{API_KEY, API_VERSION, CLIENT_ID, CORRELATION_ID, HeaderDefaults, header_int, header_value};
use super::object::{Object, agree, read_base64, read_int, read_str};
use crate::decode::crc;
use crate::schema::messages::PRODUCE_REQUEST;
use crate::schema::values::{self, ValueNames};
use crate::schema::{Api, MessageSpec, error_codes, find_api};
use crate::util::Direction;

/// The keys that people write.
const KEYS: [&str; 11] = [
    "time",
    "source",
    "destination",
    "direction",
    "api",
    "api_key",
    "api_version",
    CORRELATION_ID,
    CLIENT_ID,
    "header",
    "body",
];

/// The keys of a printed line that only describe its message.
const DESCRIBING_KEYS: [&str; 11] = [
    "frame",
    "request_frame",
    "response_time",
    "size",
    "topics",
    "info",
    "errors",
    "client_address",
    "forwarded",
    "original_request_frame",
    "proxy_delay",
];

/// The JSON of a message. Its public fields are `None` if it omits them, and may be filled in before it is written.
pub struct MessageJson<'a> {
    /// A request, unless the JSON says otherwise.
    pub direction: Direction,
    /// Its API, which is needed to write it.
    pub api: Option<&'static Api>,
    /// The default is the newest version.
    pub version: Option<i16>,
    /// The default is 0.
    pub correlation_id: Option<i32>,
    /// The address of its sender.
    pub source: Option<SocketAddr>,
    /// The address of its receiver.
    pub destination: Option<SocketAddr>,
    /// When it was sent.
    pub time: Option<OffsetDateTime>,
    layout_version: Option<i16>,
    client_id: Option<&'a Json<'a>>,
    header: Option<&'a Json<'a>>,
    body: Option<&'a Json<'a>>,
    original: Option<&'a Json<'a>>,
}

/// The value of the key `original`: the bytes of a message that differs from the usual encoding of its fields, as by a
/// padded varint.
pub struct OriginalBytes;

impl OriginalBytes {
    /// The key of the bytes.
    pub const BYTES: &str = "bytes_base64";
    /// The key of the [checksum](OriginalBytes::checksum), which shows whether a field was edited.
    pub const CHECKSUM: &str = "fields_crc";

    /// The checksum of the usual encoding.
    pub fn checksum(encoded: &[u8]) -> u32 {
        crc::castagnoli(encoded)
    }

    fn read(json: &Json, encoded: &[u8]) -> Result<Vec<u8>> {
        let mut object = Object::new(Some(json))?;
        let bytes = object
            .take(Self::BYTES)
            .map(read_base64)
            .transpose()
            .in_key(Self::BYTES)?;
        let is_unchanged = object.take_int(Self::CHECKSUM)? == Some(Self::checksum(encoded));
        object.finish(&[Self::BYTES, Self::CHECKSUM])?;
        let text = "has other values than the fields. Remove this key to encode the fields in the usual way";
        bytes.filter(|_| is_unchanged).ok_or_else(|| EncodeError::new(text))
    }
}

impl<'a> MessageJson<'a> {
    /// Reads the keys around the header and the body.
    ///
    /// # Errors
    /// If one is unknown or invalid, two disagree, or one says that the message was not printed whole.
    pub fn read(json: &'a Json<'a>) -> Result<MessageJson<'a>> {
        let mut object = Object::new(Some(json))?;
        object.ignore(&DESCRIBING_KEYS);
        let header = object.take("header");
        let body = object.take("body");
        require_whole(&mut object, body)?;
        let direction = match object.take("direction").map(read_str).transpose().in_key("direction")? {
            None | Some("request") => Direction::Request,
            Some("response") => Direction::Response,
            Some(_) => return Err(EncodeError::of_key("direction", r#"must be "request" or "response""#)),
        };

        let mut take_api = |key| object.take(key).map(read_api).transpose().in_key(key);
        let api = agree(("api", take_api("api")?), ("api_key", take_api("api_key")?))?;
        let in_header = header_value(header, API_KEY)
            .map(read_api)
            .transpose()
            .in_key(API_KEY)
            .in_key("header")?;
        let api = agree(("api", api), ("header.request_api_key", in_header))?;
        let in_header = header_int(header, API_VERSION, ValueNames::None).in_key("header")?;
        let version = agree(
            ("api_version", object.take_int("api_version")?),
            ("header.request_api_version", in_header),
        )?;
        let in_header = header_int(header, CORRELATION_ID, ValueNames::None).in_key("header")?;
        let correlation_id = agree(
            (CORRELATION_ID, object.take_int(CORRELATION_ID)?),
            ("header.correlation_id", in_header),
        )?;

        // These lines show the client id of another message.
        let is_inferred = object.take_bool("client_id_inferred")? == Some(true) || direction == Direction::Response;
        let client_id = object.take(CLIENT_ID).filter(|_| !is_inferred);
        agree(
            (CLIENT_ID, client_id),
            ("header.client_id", header_value(header, CLIENT_ID)),
        )?;
        if let Some(id) = client_id.filter(|id| !id.is_null()) {
            read_str(id).in_key(CLIENT_ID)?;
        }

        let mut take_address = |key| object.take(key).map(read_address).transpose().in_key(key);
        let message = MessageJson {
            direction,
            api,
            version,
            correlation_id,
            source: take_address("source")?,
            destination: take_address("destination")?,
            time: object.take("time").map(read_time).transpose().in_key("time")?,
            layout_version: object.take_int("layout_version")?,
            client_id,
            header,
            body,
            original: object.take("original"),
        };
        if let Some(key) = object
            .first_left()
            .filter(|key| api.is_some_and(|api| has_field(api.message(direction), key)))
        {
            return Err(EncodeError::of_key(key, "belongs in body"));
        }
        object.finish(&KEYS)?;
        Ok(message)
    }

    /// Whether this is a Produce request with `acks=0`, which gets no response.
    pub fn is_one_way(&self) -> bool {
        let acks = self.body.and_then(Json::as_object).and_then(|body| body.get("Acks"));
        let number = acks.map_or(Ok(0), |acks| {
            read_int::<i16>(acks, ValueNames::Enumeration(values::ACKS))
        });
        self.api.is_some_and(|api| *api.request == PRODUCE_REQUEST) && number == Ok(0)
    }

    /// Appends the message with its size prefix.
    ///
    /// # Errors
    /// If it has no API, its version is unknown, or its header or its body do not fit.
    pub fn write(&self, out: &mut Vec<u8>) -> Result<()> {
        const PREFIX_SIZE: usize = size_of::<i32>();

        let api = self
            .api
            .ok_or_else(|| EncodeError::of_key("api", "is missing. kraftshark explain lists all APIs"))?;
        let version = self.version.unwrap_or(api.versions().last);
        let layout = self.layout(api, version);
        api.versions()
            .require(api.name, layout)
            .map_err(|text| EncodeError::of_key("api_version", text))?;

        let start = out.len();
        out.extend([0; PREFIX_SIZE]);
        let defaults = HeaderDefaults {
            direction: self.direction,
            api,
            version,
            correlation_id: self.correlation_id.unwrap_or(0),
            client_id: self.client_id,
        };
        let mut encoder = Encoder { out };
        encoder.write_header(self.header, defaults).in_key("header")?;
        encoder
            .write_message(api.message(self.direction), layout, self.body)
            .in_key("body")?;
        let size =
            i32::try_from(out.len() - start - PREFIX_SIZE).map_err(|_| EncodeError::new("has more than 2 GB"))?;
        out[start..][..PREFIX_SIZE].copy_from_slice(&size.to_be_bytes());

        if let Some(original) = self.original {
            let bytes = OriginalBytes::read(original, &out[start..]).in_key("original")?;
            out.truncate(start);
            out.extend(bytes);
        }
        Ok(())
    }

    /// The version of the body. A server that does not know the version of a request says so in the oldest one.
    fn layout(&self, api: &Api, version: i16) -> i16 {
        const UNSUPPORTED_VERSION: i64 = error_codes::code("UNSUPPORTED_VERSION");

        let may_be_refusal = self.direction == Direction::Response
            && (api.quirks.error_response_in_v0 || !api.versions().contains(version));
        let (true, Some(body)) = (may_be_refusal, self.body.and_then(Json::as_object)) else {
            return self.layout_version.unwrap_or(version);
        };
        let error = body
            .get("ErrorCode")
            .and_then(|code| read_int(code, ValueNames::ErrorCodes).ok());
        let oldest = api.versions().first;
        let is_refusal =
            error == Some(UNSUPPORTED_VERSION) && !body.keys().any(|key| is_added_later(api.response, key, oldest));
        self.layout_version.unwrap_or(if is_refusal { oldest } else { version })
    }
}

fn has_field(message: &MessageSpec, name: &str) -> bool {
    message.root.children().iter().any(|field| field.name == name)
}

fn is_added_later(message: &MessageSpec, name: &str, version: i16) -> bool {
    let mut fields = message.root.children().iter();
    fields.any(|field| field.name == name && !field.versions.contains(version))
}

/// Fails for a printed line whose fields are not all that its message had, so that no default passes for a real value.
fn require_whole(object: &mut Object, body: Option<&Json>) -> Result<()> {
    const REMEDY: &str = "Remove this key to encode the fields that the line has, or drop the line";

    if body.is_some_and(Json::is_null) {
        let text = "is null, because the message was not decoded, or is a SASL token. Drop the line";
        return Err(EncodeError::of_key("body", text));
    }
    if object.take_bool("truncated")? == Some(true) {
        return Err(EncodeError::of_key(
            "truncated",
            format!("says that a part of the message is missing. {REMEDY}"),
        ));
    }
    for fault in object.take_array("faults")? {
        if let Some("error" | "warning") = fault.get("severity").as_str() {
            let rule = fault.get("rule").as_str().unwrap_or_default();
            return Err(EncodeError::of_key(
                "faults",
                format!("has {rule}, which the fields may not reproduce. {REMEDY}"),
            ));
        }
    }
    Ok(())
}

fn read_api(json: &Json) -> Result<&'static Api> {
    let api = match json.as_i64() {
        Some(key) => find_api(itoa::Buffer::new().format(key)),
        None => find_api(read_str(json)?),
    };
    api.map_err(|error| EncodeError::new(error.to_string()))
}

fn read_address(json: &Json) -> Result<SocketAddr> {
    let address = read_str(json)?.parse();
    address.map_err(|_| EncodeError::new("must be an IP address with a port, such as 10.0.0.1:9092 or [::1]:9092"))
}

fn read_time(json: &Json) -> Result<OffsetDateTime> {
    let time = OffsetDateTime::parse(read_str(json)?, &Rfc3339);
    time.map_err(|_| EncodeError::new("must be a time such as 2026-12-25T13:04:51.5Z"))
}
