//! Finds the place of a PDU in its conversation.

use super::pdu::{Pass, Pdu, Summary};
use crate::bytes::pdu::PduId;
use crate::net::correlation::{CorrelationIdPrefix, Exchange};
use crate::net::pdus::{PduHeader, PduKind};
use crate::net::recognize::{RequestLikelihood, direction, request_likelihood};
use crate::schema::messages::{
    ALLOCATE_PRODUCER_IDS_REQUEST, API_VERSIONS_REQUEST, BEGIN_QUORUM_EPOCH_REQUEST, BROKER_HEARTBEAT_REQUEST,
    BROKER_REGISTRATION_REQUEST, CONTROLLER_REGISTRATION_REQUEST, END_QUORUM_EPOCH_REQUEST, FETCH_SNAPSHOT_REQUEST,
    VOTE_REQUEST,
};
use crate::schema::{self, Direction, header};
use crate::state::State;
use crate::state::connection::{Connection, PendingRequest, is_regular_api};

/// What only the first look knows of a PDU.
#[derive(Debug)]
pub(crate) struct NewPdu {
    /// Its id.
    pub(crate) id: PduId,
    /// The correlation id, if it is a request.
    pub(crate) correlation_id: Option<i32>,
    /// The call that it answers.
    pub(crate) exchange: Option<Exchange<PendingRequest>>,
}

/// Returns the id, direction, API and partner of a PDU. The first look records it.
pub(crate) fn identify(pdu: &Pdu, look: Pass, state: &mut State) -> (Summary, Option<NewPdu>) {
    let known = match look {
        Pass::First => None,
        Pass::Again(id) => id.filter(|id| state.pdus.frame(*id) == Some(pdu.frame.frame)),
    };
    let direction = known.and_then(|id| state.pdus.direction(id));
    let direction = direction.unwrap_or_else(|| direction_of(pdu, look, state.connection_mut(pdu.connection)));
    let nature = known.and_then(|id| state.pdus.kind(id));
    let nature = nature.unwrap_or_else(|| kind_of(pdu, direction, state.connection(pdu.connection)));
    let heading = heading(direction, nature, pdu);
    let placed = (look == Pass::First).then(|| record(pdu, &heading, state));
    let id = placed.as_ref().map(|placed| placed.id).or(known);
    let pdus = &state.pdus;
    let other = id.and_then(|id| pdus.partner_id(id));
    let request = other.filter(|_| direction == Direction::Response);
    let partner = other.and_then(|id| pdus.frame_ref(id));
    let api = heading.api.or_else(|| pdus.api(request?));
    let time = request.and(partner).map(|asked| pdu.frame.time - asked.time);
    (
        Summary {
            id,
            direction,
            kind: nature,
            api,
            body: None,
            body_version: 0,
            inner: None,
            request,
            partner,
            response_time: time,
        },
        placed,
    )
}

/// Records a PDU, and pairs a response with its request.
fn record(pdu: &Pdu, heading: &PduHeader, state: &mut State) -> NewPdu {
    let id = state.pdus.next_id();
    let time = pdu.frame.time;
    state.now = time;
    if heading.direction == Direction::Request {
        state.pdus.record(pdu.frame, heading, None);
        heading.api.into_iter().for_each(|api| asks(pdu, id, api, state));
        return NewPdu {
            id,
            correlation_id: heading.correlation_id,
            exchange: None,
        };
    }
    let connection = state.connection_mut(pdu.connection);
    connection.has_server_data = true;
    connection.gaps.on_message(pdu.sender, heading.kind == PduKind::Message);
    let call = heading
        .correlation_id
        .and_then(|correlation_id| connection.exchanges.match_response(correlation_id, id, time));
    let request = call
        .as_ref()
        .map(|call| call.request)
        .or_else(|| connection.exchanges.match_partial_response(heading.id_prefix));
    state.pdus.record(pdu.frame, heading, request);
    if heading.kind == PduKind::Message {
        answers(pdu, id, request.and_then(|request| state.pdus.api(request)), state);
    }
    NewPdu {
        id,
        correlation_id: None,
        exchange: call,
    }
}

/// Learns from the header of a request.
fn asks(pdu: &Pdu, id: PduId, api: (i16, i16), state: &mut State) {
    let connection = state.connection_mut(pdu.connection);
    connection.sasl_tokens = false;
    connection.gaps.on_message(pdu.sender, false);
    connection.count_request(api, pdu.frame.time);
    // A client that sends other requests has logged in, even if the last response of the login was not captured.
    connection.session.sasl_turn.take_if(|_| is_regular_api(api.0));
    let is_known = schema::api(api.0).is_some_and(|known| known.versions().contains(api.1));
    let last = connection.client_ids.last().flatten();
    let is_at_work = connection.activity.is_some();
    state.clients.is_any_at_work |= is_at_work;
    // A client that is newer than the schema asks for the versions once more in an older way, if the server is not.
    if !is_known && api.0 != API_VERSIONS_REQUEST.key {
        state.coverage.count_unknown(api);
    }
    let Some(bytes) = client_id(pdu, api).filter(|bytes| !last.is_some_and(|last| state.names.equals(last, bytes)))
    else {
        return;
    };
    let name = crate::facts::client::intern_client_id(bytes, &state.names);
    let connection = state.connection_mut(pdu.connection);
    if connection.client_ids.set(id, name) && name.is_some() {
        let client = connection.client_key(pdu.sender, id);
        state.record_client_connection(client, pdu.connection);
    }
}

/// Learns from the header of a response. `api` is that of its request.
fn answers(pdu: &Pdu, id: PduId, api: Option<(i16, i16)>, state: &mut State) {
    let connection = state.connection_mut(pdu.connection);
    let is_first = connection.count_response(id, api.map(|(key, _)| key));
    let Some((key, version)) = api else { return };
    // Raw SASL tokens follow a successful SaslHandshake v0. The response starts with its error code, after the size prefix and the
    // correlation id.
    let tokens_follow = schema::api(key).is_some_and(|api| api.quirks.raw_tokens_follow.contains(version));
    connection.sasl_tokens |= tokens_follow && pdu.captured.get(8..10) == Some(&[0, 0]);
    let server = connection.endpoints[pdu.sender as usize];
    let is_plain = connection.is_plaintext();
    if connection.first_regular_response == Some(id) {
        let client = connection.client_key(pdu.sender.other(), id);
        state
            .clients
            .all
            .get_mut(&client)
            .into_iter()
            .for_each(|client| client.is_served = true);
    }
    if is_first {
        state.servers.record_first_response(server, is_plain);
    }
    if OF_CONTROLLERS.contains(&key) {
        state.servers.record_controller_response(server, pdu.frame.time);
    }
}

/// APIs that only controllers support.
const OF_CONTROLLERS: [i16; 8] = [
    VOTE_REQUEST.key,
    BEGIN_QUORUM_EPOCH_REQUEST.key,
    END_QUORUM_EPOCH_REQUEST.key,
    FETCH_SNAPSHOT_REQUEST.key,
    BROKER_REGISTRATION_REQUEST.key,
    BROKER_HEARTBEAT_REQUEST.key,
    ALLOCATE_PRODUCER_IDS_REQUEST.key,
    CONTROLLER_REGISTRATION_REQUEST.key,
];

/// The kind of data in a PDU. While raw SASL tokens are exchanged, only certain requests and expected responses are messages.
fn kind_of(pdu: &Pdu, direction: Direction, connection: &Connection) -> PduKind {
    if pdu.is_stray {
        return PduKind::Stray;
    }
    let is_message = !connection.sasl_tokens
        || match direction {
            Direction::Request => request_likelihood(pdu.captured, pdu.length) == RequestLikelihood::Strong,
            Direction::Response => i32_at(pdu.captured, 4).is_some_and(|id| connection.exchanges.contains(id)),
        };
    if is_message {
        PduKind::Message
    } else {
        PduKind::SaslToken
    }
}

/// The direction of a PDU. The first certain request determines the client of the connection. Some responses look like requests,
/// so if the TCP handshake or the ports show who the client is, only its own requests count.
fn direction_of(pdu: &Pdu, look: Pass, connection: &mut Connection) -> Direction {
    let Connection {
        client,
        expected_client: expected,
        ..
    } = *connection;
    let likeness = if client.is_some() {
        RequestLikelihood::None
    } else {
        request_likelihood(pdu.captured, pdu.length)
    };
    if likeness == RequestLikelihood::Strong
        && look == Pass::First
        && expected.is_none_or(|client| client == pdu.sender)
    {
        connection.client = Some(pdu.sender);
    }
    direction(pdu.sender, client.or(expected), pdu.server, likeness)
}

/// The fields of the header, as far as they were captured. With an invalid size prefix, there is no header.
fn heading(direction: Direction, nature: PduKind, pdu: &Pdu) -> PduHeader {
    let framed = i32_at(pdu.captured, 0).is_some_and(|size| i64::from(size) + 4 == i64::from(pdu.length));
    let captured = if framed && nature == PduKind::Message {
        pdu.captured
    } else {
        &[]
    };
    let (api, correlation_id) = match direction {
        Direction::Request => (
            i32_at(captured, 4).map(|word| ((word >> 16) as i16, word as i16)),
            i32_at(captured, 8),
        ),
        Direction::Response => (None, i32_at(captured, 4)),
    };
    let id_beginning = CorrelationIdPrefix::new(captured.get(4..).unwrap_or_default());
    PduHeader {
        direction,
        correlation_id,
        api,
        kind: nature,
        id_prefix: id_beginning,
    }
}

/// The client id of a request, which the response does not repeat.
fn client_id<'a>(pdu: &Pdu<'a>, (key, version): (i16, i16)) -> Option<&'a [u8]> {
    let rest = pdu
        .captured
        .get(12..)
        .filter(|_| header::request_version(key, version) > 0)?;
    let length = i16::from_be_bytes(*rest.first_chunk()?);
    rest.get(2..2 + usize::try_from(length).ok()?)
}

fn i32_at(captured: &[u8], at: usize) -> Option<i32> {
    Some(i32::from_be_bytes(*captured.get(at..)?.first_chunk()?))
}
