//! The framing around a message: the size prefix, the headers and tagged field sections. Also says which header version
//! each version of an API uses.
//!
//! Source: Kafka's `RequestHeader.json`, `ResponseHeader.json` and `ApiMessageTypeGenerator`; KIP-482 for tagged
//! fields.

use super::messages::{BATCHES, CONTROL_RECORDS, FRAME, REQUEST_HEADER, RESPONSE_HEADER, TAGS};
use super::{Api, MessageSpec, Versions};
use crate::bytes::FieldId;
use crate::util::Direction;

/// The size prefix.
pub const SIZE: FieldId = FRAME.id_of("Size");
/// Bytes that are not decoded.
pub const UNDECODED: FieldId = FRAME.id_of("Undecoded");
/// A tagged field section.
pub const TAGGED_FIELDS: FieldId = TAGS.id_of("TaggedFields");
/// A tagged field that the schema does not contain.
pub const TAGGED_FIELD: FieldId = TAGS.id_of("TaggedField");
/// The tag of a tagged field.
pub const TAG: FieldId = TAGS.id_of("TaggedField.Tag");
/// The size of a tagged field.
pub const TAG_SIZE: FieldId = TAGS.id_of("TaggedField.Size");
/// The undecoded value of an unknown tagged field.
pub const TAG_DATA: FieldId = TAGS.id_of("TaggedField.Data");
/// The API key in the request header.
pub const API_KEY: FieldId = REQUEST_HEADER.id_of("RequestApiKey");
/// The API version in the request header.
pub const API_VERSION: FieldId = REQUEST_HEADER.id_of("RequestApiVersion");
/// The client id in the request header.
pub const CLIENT_ID: FieldId = REQUEST_HEADER.id_of("ClientId");

/// Whether a message id is that of a header or of a structure from `framing.json`. These have the lowest ids.
pub const fn is_framing(message: u16) -> bool {
    message <= RESPONSE_HEADER.id
}

/// Whether a message id is that of the header of a request or response.
pub const fn is_header(message: u16) -> bool {
    message == REQUEST_HEADER.id || message == RESPONSE_HEADER.id
}

/// Whether a message id is that of a batch, a message set, or the frame of a metadata, coordinator or control
/// record.
pub const fn is_record_structure(message: u16) -> bool {
    BATCHES.id <= message && message <= CONTROL_RECORDS.id
}

/// The definition and version of the header of a request or response with this API key and version.
#[inline]
pub fn spec_and_version(direction: Direction, key: i16, version: i16) -> (&'static MessageSpec, i16) {
    match direction {
        Direction::Request => (&REQUEST_HEADER, request_version(key, version)),
        Direction::Response => (&RESPONSE_HEADER, response_version(key, version)),
    }
}

/// The header version of a request. For an unknown API key it is 1, because all later headers start with the same
/// fields. Header v3 only adds a tagged field, so a version that is newer than the schema can be read with v2.
pub fn request_version(key: i16, version: i16) -> i16 {
    match super::api(key) {
        Some(api) if api.quirks.header_without_client_id.contains(version) => 0,
        Some(api) if api.with_header_v3.contains(version) => 3,
        Some(api) if is_flexible(api, version) => 2,
        _ => 1,
    }
}

/// The header version of a response.
pub fn response_version(key: i16, version: i16) -> i16 {
    match super::api(key) {
        Some(api) if !api.quirks.always_response_header_v0 && is_flexible(api, version) => 1,
        _ => 0,
    }
}

/// Whether a version is flexible. If all known versions of an API are flexible, so are unknown ones, even -1.
fn is_flexible(api: &Api, version: i16) -> bool {
    let flexible = api.request.flexible;
    flexible.contains(version) || flexible == Versions::ALL
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_versions_follow_kafkas_generator() {
        for (key, version, request, response) in [
            (62, 0, 2, 1),
            (62, -1, 2, 1),
            (7, 0, 0, 0),
            (7, 1, 1, 0),
            (7, 3, 2, 1),
            (18, 2, 1, 0),
            (18, 3, 2, 0),
            (17, 1, 1, 0),
            (53, 0, 1, 0),
            (53, 1, 2, 1),
            (200, 0, 1, 0),
        ] {
            assert_eq!(
                (request_version(key, version), response_version(key, version)),
                (request, response),
                "API key {key} v{version}"
            );
        }
    }
}
