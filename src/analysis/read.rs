//! Decodes the bytes of a PDU: size prefix, header and body.

use smallvec::SmallVec;

use super::pdu::{Pass, Pdu, Summary, first_fatal_fault};
use super::snapshot;
use crate::bytes::fault::{Fault, StopReason};
use crate::bytes::reader::ByteReader;
use crate::bytes::tape::{FieldValue, StructView, Tape, is_sound};
use crate::decode::echoed_secrets::EchoedSecrets;
use crate::decode::message::{AssignedOffset, ChunkStart, DecodeContext, add_undecoded, decode, decode_with_context};
use crate::net::framing::detect_foreign_protocol;
use crate::net::pdus::PduKind;
use crate::schema::error_codes;
use crate::schema::messages::{FETCH_SNAPSHOT_RESPONSE, FRAME, PRODUCE_REQUEST, REQUEST_HEADER, RESPONSE_HEADER};
use crate::schema::{self, Api, Direction, MessageSpec, header};
use crate::state::State;

const UNSUPPORTED_VERSION: i64 = error_codes::code("UNSUPPORTED_VERSION");

/// The type of a decoded body, and the version that it was decoded with.
struct DecodedBody {
    message: &'static MessageSpec,
    version: i16,
}

/// Decodes the bytes of a PDU onto the tape, and adds the decoded message types to `summary`.
pub(crate) fn decode_pdu(
    summary: &mut Summary,
    pdu: &Pdu,
    pass: Pass,
    is_reassembly_off: bool,
    state: &mut State,
    tape: &mut Tape,
) {
    let mut reader = ByteReader::new(pdu.captured, pdu.length);
    let may_contain_secrets = summary.may_hide_secrets();

    if summary.kind == PduKind::Stray {
        let fault = stray_fault(summary, pdu, is_reassembly_off);
        tape.add_fault(header::UNDECODED, 0, pdu.length, fault);
    } else {
        let has_valid_size = decode_size_prefix(&mut reader, tape);
        if has_valid_size && summary.kind == PduKind::Message {
            let chunk = snapshot_chunk_start(summary, &reader, pdu, pass, state, tape);
            let assigned_offsets = assigned_offsets(summary, state);
            let mut context = DecodeContext {
                names: Some(&state.names),
                chunk,
                may_contain_secrets,
                assigned_offsets: &assigned_offsets,
                forwarded_api: summary
                    .request
                    .and_then(|request| state.capture.pdus.forwarded_api(request)),
                records_wanted: pdu.wanted_records,
                ..DecodeContext::default()
            };
            if let Some(body) = decode_message(summary, &mut context, &mut reader, pdu, tape) {
                summary.body = Some(body.message);
                summary.body_version = body.version;
            }
            summary.inner = context.forwarded;
        }
        summary.is_malformed = first_fatal_fault(tape).is_some();
        if !has_valid_size && pass == Pass::First {
            state.connection_mut(pdu.connection).transport.flows[pdu.sender as usize].lose_sync();
        }
    }

    let is_truncated = tape
        .stop()
        .is_some_and(|stop| matches!(stop.reason, StopReason::NotCaptured { .. }));
    if !is_truncated {
        // The rest is an unknown body, extra bytes after the message, or the bytes after a fault.
        add_undecoded(&mut reader, tape, may_contain_secrets, pdu.wanted_records);
    }

    let api = summary.api.and_then(|(key, _)| schema::api(key));
    if api.is_some_and(|api| api.request.secret) {
        hide_echoed_secrets(summary, pdu, pass, &mut state.connections.echoes, tape);
    }
}

/// For a Produce request whose response is known: the offsets that the broker has assigned, in wire order.
fn assigned_offsets(summary: &Summary, state: &State) -> SmallVec<[AssignedOffset; 4]> {
    let mut offsets = SmallVec::new();
    let is_produce = summary.api.is_some_and(|(key, _)| key == PRODUCE_REQUEST.key);
    let has_response = summary.direction == Direction::Request && summary.counterpart.is_some();
    let (Some(request), true) = (summary.id, is_produce && has_response) else {
        return offsets;
    };
    for append in state.partitions.appends.of_request(request) {
        if let Some(base_offset) = append.base_offset() {
            offsets.push(AssignedOffset {
                records_at: append.records_at,
                base_offset,
            });
        }
    }
    offsets.sort_unstable_by_key(|offset| offset.records_at);
    offsets
}

/// Records the secrets of a request, or hides them if its response repeats them.
#[inline(never)]
fn hide_echoed_secrets(summary: &Summary, pdu: &Pdu, pass: Pass, echoes: &mut EchoedSecrets, tape: &mut Tape) {
    let Some(id) = summary.id else { return };
    if let Some(request) = summary.request {
        if pass == Pass::First {
            echoes.scan_response(request, id, tape, pdu.captured);
        }
        echoes.hide(id, tape);
    } else if pass == Pass::First {
        let is_complete = pdu.captured.len() >= pdu.length as usize;
        echoes.record_request(id, tape, pdu.captured, is_complete, summary.sasl_token_field());
    }
}

/// The fault that describes bytes outside of any known message.
fn stray_fault(summary: &Summary, pdu: &Pdu, is_reassembly_off: bool) -> Fault {
    if summary.id.is_none() {
        Fault::NotInFirstPass
    } else if summary.direction == Direction::Response && detect_foreign_protocol(pdu.captured).is_some() {
        Fault::OtherProtocol
    } else if is_reassembly_off {
        Fault::NotReassembled
    } else {
        Fault::Unframed
    }
}

/// Determines how the snapshot chunk in a FetchSnapshot response starts. Returns `None` if the PDU has no chunk.
///
/// The position of the chunk in the snapshot is needed before its batches can be decoded. So the message is first decoded
/// without records, and the tape is then rewound.
fn snapshot_chunk_start(
    summary: &Summary,
    reader: &ByteReader,
    pdu: &Pdu,
    pass: Pass,
    state: &mut State,
    tape: &mut Tape,
) -> Option<ChunkStart> {
    let (key, _) = summary.api?;
    if summary.direction != Direction::Response || key != FETCH_SNAPSHOT_RESPONSE.key {
        return None;
    }

    let tape_start = tape.len();
    let mut lookahead = *reader;
    decode_message(summary, &mut DecodeContext::default(), &mut lookahead, pdu, tape);
    let view = StructView::new(&tape.events()[tape_start..], pdu.captured, FETCH_SNAPSHOT_RESPONSE.id);
    let chunk = snapshot::find_chunk(&view, pdu);
    tape.rewind(tape_start);

    Some(snapshot::chunk_beginning(&chunk?, summary.id, pass, state, tape))
}

/// Decodes the size prefix. Returns whether it is valid; if it is not, nothing after it can be decoded.
fn decode_size_prefix(reader: &mut ByteReader, tape: &mut Tape) -> bool {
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
fn decode_message(
    summary: &Summary,
    context: &mut DecodeContext,
    reader: &mut ByteReader,
    pdu: &Pdu,
    tape: &mut Tape,
) -> Option<DecodedBody> {
    let (key, version) = summary.api.unwrap_or((-1, -1));
    let (header, header_version) = match summary.direction {
        Direction::Request => (&REQUEST_HEADER, header::request_version(key, version)),
        Direction::Response => (&RESPONSE_HEADER, header::response_version(key, version)),
    };
    let mut header_context = DecodeContext {
        may_contain_secrets: context.may_contain_secrets,
        ..DecodeContext::default()
    };
    decode_with_context(&mut header_context, header, header_version, reader, tape).ok()?;

    decode_body(
        schema::api(key)?,
        summary.direction,
        version,
        context,
        reader,
        pdu,
        tape,
    )
}

/// Decodes the body. Returns `None` if its version is unknown.
fn decode_body(
    api: &'static Api,
    direction: Direction,
    version: i16,
    context: &mut DecodeContext,
    reader: &mut ByteReader,
    pdu: &Pdu,
    tape: &mut Tape,
) -> Option<DecodedBody> {
    /// The byte offset of the API version in a request.
    const API_VERSION_AT: u32 = 6;

    tape.begin_body();
    let message = api.message(direction);
    let versions = &message.versions;
    let is_known_version = versions.contains(version);

    if direction == Direction::Response && (!is_known_version || api.quirks.error_response_in_v0) {
        let is_version_error = try_decode_version_error(api, version, reader, pdu, tape);
        if is_version_error {
            return Some(DecodedBody {
                message,
                version: versions.first,
            });
        }
    }
    if !is_known_version {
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
    Some(DecodedBody { message, version })
}

/// Tries to decode a response in its oldest version. A server uses that version, with the error UNSUPPORTED_VERSION, if it
/// does not know the version of an ApiVersions request.
///
/// Returns whether the response has that error, and whether it fits that version better than the `requested` one. If
/// not, the reader and the tape are rewound.
fn try_decode_version_error(
    api: &'static Api,
    requested: i16,
    reader: &mut ByteReader,
    pdu: &Pdu,
    tape: &mut Tape,
) -> bool {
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
    let view = StructView::new(events, pdu.captured, message.id);
    let error = schema::error_code_ord(message).and_then(|ord| view.int(ord));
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
