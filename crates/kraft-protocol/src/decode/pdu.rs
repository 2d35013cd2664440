//! Decodes the parts of a request or response: size prefix, header and body.

use super::context::DecodeContext;
use super::message::{decode, decode_with_context};
use super::newer::NewerBody;
use crate::bytes::{ByteReader, Fault, FieldValue, StopReason, StructView, Tape, is_sound};
use crate::schema::messages::FRAME;
use crate::schema::{self, Api, ApiVersion, MessageSpec, error_codes, header};
use crate::util::Direction;
use crate::views::AnyMessage;

const UNSUPPORTED_VERSION: i64 = error_codes::code("UNSUPPORTED_VERSION");
/// The byte offset of the API version in a request.
const API_VERSION_AT: u32 = 6;

/// The type of a decoded body, and the version that it was decoded with.
#[derive(Clone, Copy, Debug)]
pub struct DecodedBody {
    /// The definition of the body.
    pub message: &'static MessageSpec,
    /// The API version. A response that rejects the requested version may have the oldest one instead.
    pub version: i16,
    /// Whether the version of the message is unknown, and `version` is the newest known one.
    pub has_older_layout: bool,
}

/// Decodes the size prefix. Returns whether it is valid; if it is not, nothing after it can be decoded.
pub fn decode_size_prefix(reader: &mut ByteReader, tape: &mut Tape) -> bool {
    let node = tape.open(FRAME.field_id(0), 0, 0, 0);
    let is_valid = match reader.array() {
        Ok(bytes) => {
            let size = i32::from_be_bytes(bytes);
            tape.leaf(header::SIZE, 0, 4, FieldValue::Int(i64::from(size)));
            let is_valid = u32::try_from(size) == Ok(reader.remaining());
            if !is_valid {
                let fault = Fault::FrameLength { size };
                tape.add_fault(header::SIZE, 0, 4, fault);
                tape.record_stop(0, StopReason::Fault(fault));
            }
            is_valid
        }
        Err(reason) => {
            tape.record_stop(0, reason);
            false
        }
    };
    tape.close(node, reader.pos());
    is_valid
}

/// Decodes the header and the body. Returns `None` if the body could not be decoded at all.
///
/// `api` is the API key and version, which a response takes from its request. Without it, only the header is decoded.
/// Faults are on the tape, after all the fields before them.
pub fn decode_header_and_body(
    direction: Direction,
    api: Option<ApiVersion>,
    context: &mut DecodeContext,
    reader: &mut ByteReader,
    tape: &mut Tape,
) -> Option<DecodedBody> {
    let ApiVersion { key, version } = api.unwrap_or(ApiVersion::new(-1, -1));
    let (header, header_version) = header::spec_and_version(direction, key, version);
    let mut header_context = DecodeContext {
        may_contain_secrets: context.may_contain_secrets,
        ..DecodeContext::default()
    };
    decode_with_context(&mut header_context, header, header_version, reader, tape).ok()?;

    decode_body(schema::api(key)?, direction, version, context, reader, tape)
}

/// Decodes the body. Returns `None` if its version is unknown, and no older layout fits.
fn decode_body(
    api: &'static Api,
    direction: Direction,
    version: i16,
    context: &mut DecodeContext,
    reader: &mut ByteReader,
    tape: &mut Tape,
) -> Option<DecodedBody> {
    tape.begin_body();
    let message = api.message(direction);
    let versions = &message.versions;
    let is_known_version = versions.contains(version);

    if direction == Direction::Response && (!is_known_version || api.quirks.error_response_in_v0) {
        let is_version_error = try_decode_version_error(api, version, reader, tape);
        if is_version_error {
            return Some(DecodedBody {
                message,
                version: versions.first,
                has_older_layout: false,
            });
        }
    }
    if !is_known_version {
        let (at, len) = match direction {
            Direction::Request => (API_VERSION_AT, 2),
            Direction::Response => (reader.pos(), reader.remaining()),
        };
        let newer = NewerBody {
            api,
            message,
            version,
            decode_message: decode_with_context,
        };
        if let Some(layout) = newer.decode(context, reader, tape) {
            tape.add_fault(header::API_VERSION, at, len, Fault::OlderLayout { version, layout });
            return Some(DecodedBody {
                message,
                version: layout,
                has_older_layout: true,
            });
        }

        if direction == Direction::Request {
            let fault = Fault::UnknownVersion {
                version,
                first: versions.first,
                last: versions.last,
            };
            tape.add_fault(header::API_VERSION, API_VERSION_AT, 2, fault);
        }
        return None;
    }

    let result = decode_with_context(context, message, version, reader, tape);
    let count = reader.remaining();
    if result.is_ok() && count > 0 {
        tape.add_fault(header::UNDECODED, reader.pos(), count, Fault::TrailingBytes { count });
    }
    Some(DecodedBody {
        message,
        version,
        has_older_layout: false,
    })
}

/// Tries to decode a response in its oldest version. A server uses that version, with the error UNSUPPORTED_VERSION, if it
/// does not know the version of an ApiVersions request.
///
/// Returns whether the response has that error, and whether it fits that version better than the `requested` one. If
/// not, the reader and the tape are rewound.
fn try_decode_version_error(api: &'static Api, requested: i16, reader: &mut ByteReader, tape: &mut Tape) -> bool {
    let message = api.response;
    let tape_start = tape.len();
    let start = *reader;
    let fits_requested = |tape: &mut Tape| {
        let first_event = tape.len();
        let mut attempt = start;
        let fits = decode(message, requested, &mut attempt, tape).is_ok() && is_sound(&tape.events()[first_event..]);
        tape.rewind(first_event);
        fits
    };

    let result = decode(message, message.versions.first, reader, tape);
    let events = &tape.events()[tape_start..];
    let view = StructView::new(events, reader.captured(), message.id);
    let error = AnyMessage::from(view).error_code().map(i64::from);
    let is_cut = tape
        .stop()
        .is_some_and(|stop| matches!(stop.reason, StopReason::NotCaptured { .. }));
    if is_cut && api.quirks.error_response_in_v0 && error == Some(UNSUPPORTED_VERSION) {
        return true;
    }
    if result.is_ok() && error == Some(UNSUPPORTED_VERSION) {
        let count = reader.remaining();
        if count == 0 {
            return true;
        }
        // The Java client falls back to the oldest version if the requested one fails, and ignores trailing bytes.
        if message.versions.contains(requested) && is_sound(events) && !fits_requested(tape) {
            tape.add_fault(header::UNDECODED, reader.pos(), count, Fault::TrailingBytes { count });
            return true;
        }
    }
    tape.rewind(tape_start);
    *reader = start;
    false
}
