//! Decodes the bytes of a PDU: size prefix, header and body.

use super::pdu::{Pass, Pdu, Summary};
use super::snapshot;
use crate::bytes::fault::{Fault, StopReason};
use crate::bytes::reader::ByteReader;
use crate::bytes::tape::{FieldValue, StructView, Tape};
use crate::decode::echoed_secrets::EchoedSecrets;
use crate::decode::message::{ChunkStart, DecodeContext, Stopped, add_undecoded, decode, decode_with_context};
use crate::net::framing::detect_foreign_protocol;
use crate::net::pdus::PduKind;
use crate::schema::error_codes;
use crate::schema::messages::{FETCH_SNAPSHOT_RESPONSE as SNAPSHOT, FRAME, REQUEST_HEADER, RESPONSE_HEADER};
use crate::schema::{self, Api, Direction, MessageSpec, header};
use crate::state::State;

/// Decodes the bytes of a PDU onto the tape. Updates the summary with the messages that were found.
pub(crate) fn decode_pdu(
    summary: &mut Summary,
    pdu: &Pdu,
    look: Pass,
    is_reassembly_off: bool,
    state: &mut State,
    tape: &mut Tape,
) {
    let mut reader = ByteReader::new(pdu.captured, pdu.length);
    let secret = summary.may_hide_secrets();
    if summary.kind == PduKind::Stray {
        tape.add_fault(header::UNDECODED, 0, pdu.length, stray(summary, pdu, is_reassembly_off));
    } else if !frame(&mut reader, tape) {
        if look == Pass::First {
            state.connection_mut(pdu.connection).flows[pdu.sender as usize].lose_sync();
        }
    } else if summary.kind == PduKind::Message {
        let mut context = DecodeContext {
            may_contain_secrets: secret,
            ..context(summary, pdu, state)
        };
        context.chunk = chunk(summary, &reader, pdu, look, state, tape);
        (summary.body, summary.body_version) = message(summary, &mut context, &mut reader, pdu, tape);
        summary.inner = context.forwarded;
    }
    if !matches!(tape.stop(), Some(stop) if matches!(stop.reason, StopReason::NotCaptured { .. })) {
        // The rest is undecoded: an unknown body, extra bytes after the message, or bytes after a fault.
        add_undecoded(&mut reader, tape, secret, pdu.wanted_records);
    }
    if summary
        .api
        .and_then(|(key, _)| schema::api(key))
        .is_some_and(|api| api.request.secret)
    {
        hide_echoes(summary, pdu, look, &mut state.echoes, tape);
    }
}

/// Remembers the secrets of a request, or hides them in its response.
#[inline(never)]
fn hide_echoes(summary: &Summary, pdu: &Pdu, look: Pass, echoes: &mut EchoedSecrets, tape: &mut Tape) {
    let Some(id) = summary.id else { return };
    match (summary.request, look) {
        (Some(request), _) => {
            if look == Pass::First {
                echoes.scan_response(request, id, tape, pdu.captured);
            }
            echoes.hide(id, tape);
        }
        (None, Pass::First) => {
            echoes.record_request(
                id,
                tape,
                pdu.captured,
                pdu.captured.len() >= pdu.length as usize,
                summary.sasl_token_field(),
            );
        }
        (None, Pass::Again(_)) => {}
    }
}

/// Describes stray bytes.
fn stray(summary: &Summary, pdu: &Pdu, is_reassembly_off: bool) -> Fault {
    match detect_foreign_protocol(pdu.captured).filter(|_| summary.direction == Direction::Response) {
        Some(_) => Fault::OtherProtocol,
        None if is_reassembly_off => Fault::NotReassembled,
        None => Fault::Unframed,
    }
}

/// The context from the conversation that is needed to decode the message.
fn context(summary: &Summary, pdu: &Pdu, state: &State) -> DecodeContext {
    let answers = summary.request.and_then(|request| state.pdus.forwarded_api(request));
    DecodeContext {
        forwarded_api: answers,
        records_wanted: pdu.wanted_records,
        ..DecodeContext::default()
    }
}

/// What is at the start of a snapshot chunk in a response; `None` if there is no chunk. Its position in the snapshot is needed
/// before its batches are decoded, so the message is first decoded without records.
fn chunk(
    summary: &Summary,
    reader: &ByteReader,
    pdu: &Pdu,
    look: Pass,
    state: &mut State,
    tape: &mut Tape,
) -> Option<ChunkStart> {
    let is_snapshot =
        summary.direction == Direction::Response && summary.api.is_some_and(|(key, _)| key == SNAPSHOT.key);
    if !is_snapshot {
        return None;
    }
    let events = tape.len();
    let mut peek = *reader;
    message(summary, &mut DecodeContext::default(), &mut peek, pdu, tape);
    let sent = snapshot::find_chunk(
        &StructView::new(&tape.events()[events..], pdu.captured, SNAPSHOT.id),
        pdu.connection,
    );
    tape.rewind(events);
    snapshot::chunk_beginning(sent?, summary.id, pdu, look, state, tape)
}

/// Decodes the size prefix. Returns false if it is invalid, because nothing after it can be decoded then.
fn frame(reader: &mut ByteReader, tape: &mut Tape) -> bool {
    let mark = tape.open(FRAME.field_id(0), 0, 0, 0);
    let framed = match reader.array() {
        Ok(bytes) => {
            let size = i32::from_be_bytes(bytes);
            tape.leaf(header::SIZE, 0, 4, FieldValue::Int(i64::from(size)));
            let plausible = size >= 0 && size as u32 == reader.remaining();
            if !plausible {
                let fault = Fault::FrameLength { size };
                tape.add_fault(header::SIZE, 0, 4, fault);
                tape.record_stop(0, StopReason::Fault(fault));
            }
            plausible
        }
        Err(halt) => {
            tape.record_stop(0, halt);
            false
        }
    };
    tape.close(mark, reader.pos());
    framed
}

/// Decodes header and body.
fn message(
    summary: &Summary,
    context: &mut DecodeContext,
    reader: &mut ByteReader,
    pdu: &Pdu,
    tape: &mut Tape,
) -> (Option<&'static MessageSpec>, i16) {
    let direction = summary.direction;
    let (key, version) = summary.api.unwrap_or((-1, -1));
    let (header, header_version) = match direction {
        Direction::Request => (&REQUEST_HEADER, header::request_version(key, version)),
        Direction::Response => (&RESPONSE_HEADER, header::response_version(key, version)),
    };
    let mut of_header = DecodeContext {
        may_contain_secrets: context.may_contain_secrets,
        ..DecodeContext::default()
    };
    let done = decode_with_context(&mut of_header, header, header_version, reader, tape);
    match schema::api(key) {
        Some(api) if done.is_ok() => body(api, summary, context, reader, pdu, tape),
        _ => (None, 0),
    }
}

fn body(
    api: &'static Api,
    summary: &Summary,
    context: &mut DecodeContext,
    reader: &mut ByteReader,
    pdu: &Pdu,
    tape: &mut Tape,
) -> (Option<&'static MessageSpec>, i16) {
    tape.begin_body();
    let direction = summary.direction;
    let version = summary.api.map_or(-1, |(_, version)| version);
    let message = api.message(direction);
    let known = message.versions.contains(version);
    let refused = direction == Direction::Response
        && (!known || api.quirks.error_response_in_v0)
        && refusal(api, reader, pdu, tape).is_ok();
    if refused {
        return (Some(message), message.versions.first);
    }
    if !known {
        if direction == Direction::Request {
            let MessageSpec { versions, .. } = message;
            let fault = Fault::UnknownVersion {
                version,
                first: versions.first,
                last: versions.last,
            };
            tape.add_fault(header::API_VERSION, 6, 2, fault);
        }
        return (None, 0);
    }
    if decode_with_context(context, message, version, reader, tape).is_ok() && reader.remaining() > 0 {
        let count = reader.remaining();
        tape.add_fault(header::UNDECODED, reader.pos(), count, Fault::TrailingBytes { count });
    }
    (Some(message), version)
}

const UNSUPPORTED_VERSION: i64 = error_codes::code("UNSUPPORTED_VERSION");

/// Decodes the response to an unknown version of ApiVersions. A server that does not know the version uses the oldest one, with
/// error 35. The response is decoded like that if all bytes match.
fn refusal(api: &'static Api, reader: &mut ByteReader, pdu: &Pdu, tape: &mut Tape) -> Result<(), Stopped> {
    let message = api.response;
    let events = tape.len();
    let at = reader.pos();
    let oldest = message.versions.first;
    let fits = decode(message, oldest, reader, tape).is_ok() && reader.remaining() == 0;
    let view = StructView::new(&tape.events()[events..], pdu.captured, message.id);
    let error = schema::error_code_ord(message).and_then(|code| view.int(code));
    if fits && error == Some(UNSUPPORTED_VERSION) {
        return Ok(());
    }
    tape.rewind(events);
    reader.rewind(at);
    Err(Stopped)
}
