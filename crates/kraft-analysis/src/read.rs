//! Decodes the bytes of a PDU, with what the state knows about its conversation.

use kraft_net::{PduKind, detect_foreign_protocol};
use kraft_protocol::bytes::{ByteReader, Fault, StopReason, StructView, Tape};
use kraft_protocol::decode::{
    AssignedOffset, ChunkStart, DecodeContext, EchoedSecrets, add_undecoded, decode_header_and_body, decode_size_prefix,
};
use kraft_protocol::redact::is_fault_in_filler;
use kraft_protocol::schema::messages::{FETCH_SNAPSHOT_RESPONSE, PRODUCE_REQUEST};
use kraft_protocol::schema::{self, header};
use kraft_protocol::util::Direction;
use kraft_protocol::views::View;
use kraft_state::pdu::{Dissection, Pass, Pdu, first_fatal_fault};
use kraft_state::{Reassembly, State};
use smallvec::SmallVec;

use super::snapshot;

/// Decodes the bytes of a PDU onto the tape, and adds the decoded message types to `dissection`.
pub(crate) fn decode_pdu(dissection: &mut Dissection, pdu: &Pdu, pass: Pass, state: &mut State, tape: &mut Tape) {
    let mut reader = ByteReader::new(pdu.captured, pdu.length);
    let may_contain_secrets = dissection.may_hide_secrets();

    if dissection.kind == PduKind::Stray {
        let fault = stray_fault(dissection, pdu, state.capture.coverage.reassembly);
        tape.add_fault(header::UNDECODED, 0, pdu.length, fault);
    } else {
        let has_valid_size = decode_size_prefix(&mut reader, tape);
        if has_valid_size && dissection.kind == PduKind::Message {
            let chunk = snapshot_chunk_start(dissection, &reader, pdu, pass, state, tape);
            let assigned_offsets = assigned_offsets(dissection, state);
            let mut context = DecodeContext {
                names: Some(&state.names),
                chunk,
                may_contain_secrets,
                may_be_other_api: dissection.is_in_place_of_token,
                assigned_offsets: &assigned_offsets,
                forwarded_api: dissection
                    .request
                    .and_then(|request| state.capture.pdus.forwarded_api(request)),
                records_wanted: pdu.wanted_records,
                ..DecodeContext::default()
            };
            if let Some(body) =
                decode_header_and_body(dissection.direction, dissection.api, &mut context, &mut reader, tape)
            {
                dissection.body = Some(body.message);
                dissection.body_version = body.version;
                dissection.has_older_layout = body.has_older_layout;
            }
            dissection.inner = context.forwarded;
            dissection.undecoded_inner = context.undecoded_api;
        }
        dissection.is_overwritten = dissection.kind == PduKind::Message && is_fault_in_filler(pdu.captured, tape);
        dissection.is_malformed = dissection.is_overwritten || first_fatal_fault(tape).is_some();
        if !has_valid_size && pass == Pass::First {
            state.connection_mut(pdu.connection).transport.flows[pdu.sender].lose_sync();
        }
    }

    let is_truncated = tape
        .stop()
        .is_some_and(|stop| matches!(stop.reason, StopReason::NotCaptured { .. }));
    if !is_truncated {
        // The rest is an unknown body, extra bytes after the message, or the bytes after a fault.
        add_undecoded(&mut reader, tape, may_contain_secrets, pdu.wanted_records);
    }

    let api = dissection.api.and_then(|api| schema::api(api.key));
    if api.is_some_and(|api| api.request.secret) {
        hide_echoed_secrets(dissection, pdu, pass, &mut state.connections.echoes, tape);
    }
}

/// For a Produce request whose response is known: the offsets that the broker has assigned, in wire order.
fn assigned_offsets(dissection: &Dissection, state: &State) -> SmallVec<AssignedOffset, 4> {
    let mut offsets = SmallVec::new();
    let is_produce = dissection.api.is_some_and(|api| api.key == PRODUCE_REQUEST.key);
    let has_response = dissection.direction == Direction::Request && dissection.counterpart.is_some();
    let (Some(request), true) = (dissection.id, is_produce && has_response) else {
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
fn hide_echoed_secrets(dissection: &Dissection, pdu: &Pdu, pass: Pass, echoes: &mut EchoedSecrets, tape: &mut Tape) {
    let Some(id) = dissection.id else { return };
    if let Some(request) = dissection.request {
        if pass == Pass::First {
            echoes.scan_response(request, id, tape, pdu.captured);
        }
        echoes.hide(id, tape);
    } else if pass == Pass::First {
        let is_complete = pdu.captured.len() >= pdu.length as usize;
        echoes.record_request(id, tape, pdu.captured, is_complete, dissection.sasl_token_field());
    }
}

/// The fault that describes bytes outside of any known message.
fn stray_fault(dissection: &Dissection, pdu: &Pdu, reassembly: Reassembly) -> Fault {
    if dissection.id.is_none() {
        Fault::NotInFirstPass
    } else if dissection.direction == Direction::Response && detect_foreign_protocol(pdu.captured).is_some() {
        Fault::OtherProtocol
    } else if reassembly == Reassembly::Off {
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
    dissection: &Dissection,
    reader: &ByteReader,
    pdu: &Pdu,
    pass: Pass,
    state: &mut State,
    tape: &mut Tape,
) -> Option<ChunkStart> {
    let key = dissection.api?.key;
    if dissection.direction != Direction::Response || key != FETCH_SNAPSHOT_RESPONSE.key {
        return None;
    }

    let tape_start = tape.len();
    let mut lookahead = *reader;
    decode_header_and_body(
        dissection.direction,
        dissection.api,
        &mut DecodeContext::default(),
        &mut lookahead,
        tape,
    );
    let view = StructView::new(&tape.events()[tape_start..], pdu.captured, FETCH_SNAPSHOT_RESPONSE.id);
    let chunk = view.cast().and_then(|response| snapshot::find_chunk(response, pdu));
    tape.rewind(tape_start);

    Some(snapshot::chunk_beginning(&chunk?, dissection.id, pass, state, tape))
}
