//! Finds the place of a PDU in its conversation.

use super::memory::Memory;
use super::pdu::{Pass, Pdu, Summary};
use crate::net::pairing::{Heading, IdBeginning, PduKind};
use crate::net::recognize::{Likeness, direction, request_likeness};
use crate::schema::{self, Direction, header};

/// Returns the id, direction, API and partner of a PDU.
pub fn place(pdu: &Pdu, look: Pass, memory: &mut Memory) -> Summary {
    let known = match look {
        Pass::First => None,
        Pass::Again(id) => {
            id.filter(|id| memory.conversations.sighting(*id).is_some_and(|first| first.frame == pdu.sighting.frame))
        }
    };
    let direction =
        known.and_then(|id| memory.conversations.direction(id)).unwrap_or_else(|| direction_of(pdu, look, memory));
    let nature = known.and_then(|id| memory.conversations.nature(id)).unwrap_or_else(|| nature(pdu, direction, memory));
    let heading = heading(direction, nature, pdu);
    let id = match look {
        Pass::First => Some(memory.conversations.record(pdu.connection, pdu.sighting, heading)),
        Pass::Again(_) => known,
    };
    let api = match direction {
        Direction::Request => heading.api,
        Direction::Response => id.and_then(|id| memory.conversations.answered_api(id)),
    };
    if look == Pass::First {
        watch_sasl(pdu, direction, nature, api, memory);
        let name = heading.api.filter(|_| direction == Direction::Request).and_then(|api| client_id(pdu, api));
        if let Some((id, name)) = id.zip(name) {
            memory.conversations.clients.record_client_id(pdu.connection, id, name, pdu.source);
        }
        let is_answer = direction == Direction::Response && api.is_some();
        if is_answer && memory.conversations.learn_server(pdu.connection, (pdu.source, pdu.ports[0])) {
            let is_plain = memory.conversations.speaks_plain(pdu.connection);
            memory.transport.record_first_answer(pdu.connection, pdu.sender, is_plain);
        }
    }
    let partner = id.and_then(|id| memory.conversations.partner(id));
    let request = id.filter(|_| direction == Direction::Response).and_then(|id| memory.conversations.partner_id(id));
    let time_ns =
        id.filter(|_| direction == Direction::Response).and_then(|id| memory.conversations.response_time_ns(id));
    Summary { id, direction, nature, api, body: None, body_version: 0, inner: None, request, partner, time_ns }
}

/// The kind of data in a PDU. While raw SASL tokens are exchanged, only certain requests and expected responses are messages.
fn nature(pdu: &Pdu, direction: Direction, memory: &Memory) -> PduKind {
    if pdu.stray {
        return PduKind::Stray;
    }
    let is_message = !memory.conversations.sasl_tokens(pdu.connection)
        || match direction {
            Direction::Request => request_likeness(pdu.captured, pdu.length) == Likeness::Strong,
            Direction::Response => {
                i32_at(pdu.captured, 4).is_some_and(|id| memory.conversations.awaits(pdu.connection, id))
            }
        };
    if is_message { PduKind::Message } else { PduKind::SaslToken }
}

/// Tracks the exchange of raw SASL tokens. It starts after a successful SaslHandshake v0 and ends with the next request.
fn watch_sasl(pdu: &Pdu, direction: Direction, nature: PduKind, api: Option<(i16, i16)>, memory: &mut Memory) {
    if nature != PduKind::Message {
        return;
    }
    match (direction, api) {
        (Direction::Request, _) if memory.conversations.sasl_tokens(pdu.connection) => {
            memory.conversations.set_sasl_tokens(pdu.connection, false);
        }
        (Direction::Response, Some((key, version))) => {
            let follow = schema::api(key).is_some_and(|api| api.exceptions.raw_tokens_follow.has(version));
            // The response starts with its error code, after the size prefix and the correlation id.
            if follow && pdu.captured.get(8..10) == Some(&[0, 0]) {
                memory.conversations.set_sasl_tokens(pdu.connection, true);
            }
        }
        _ => {}
    }
}

/// The direction of a PDU. The first certain request determines the client of the connection. Some responses look like requests,
/// so if the TCP handshake or the ports show who the client is, only its own requests count.
fn direction_of(pdu: &Pdu, look: Pass, memory: &mut Memory) -> Direction {
    let client = memory.conversations.client(pdu.connection);
    let expected = memory.conversations.expected_client(pdu.connection);
    let likeness = if client.is_some() { Likeness::None } else { request_likeness(pdu.captured, pdu.length) };
    if likeness == Likeness::Strong && look == Pass::First && expected.is_none_or(|client| client == pdu.sender) {
        memory.conversations.learn_client(pdu.connection, pdu.sender);
    }
    direction(pdu.sender, client.or(expected), pdu.server, likeness)
}

/// The fields of the header, as far as they were captured. With an invalid size prefix, there is no header.
fn heading(direction: Direction, nature: PduKind, pdu: &Pdu) -> Heading {
    let framed = i32_at(pdu.captured, 0).is_some_and(|size| i64::from(size) + 4 == i64::from(pdu.length));
    let captured = if framed && nature == PduKind::Message { pdu.captured } else { &[] };
    let (api, correlation_id) = match direction {
        Direction::Request => (i32_at(captured, 4).map(|word| ((word >> 16) as i16, word as i16)), i32_at(captured, 8)),
        Direction::Response => (None, i32_at(captured, 4)),
    };
    let id_beginning = IdBeginning::of(captured.get(4..).unwrap_or_default());
    Heading { direction, correlation_id, api, nature, id_beginning }
}

/// The client id of a request, which the response does not repeat.
fn client_id<'a>(pdu: &Pdu<'a>, (key, version): (i16, i16)) -> Option<&'a [u8]> {
    let rest = pdu.captured.get(12..).filter(|_| header::request_version(key, version) > 0)?;
    let length = i16::from_be_bytes(*rest.first_chunk()?);
    rest.get(2..2 + usize::try_from(length).ok()?)
}

fn i32_at(captured: &[u8], at: usize) -> Option<i32> {
    Some(i32::from_be_bytes(*captured.get(at..)?.first_chunk()?))
}
