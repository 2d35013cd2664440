//! Places a PDU in its conversation: finds its direction and its API, and matches a response with its request.

use kraft_net::{
    CorrelationIdPrefix, PduHeader, PduKind, RequestLikelihood, direction, is_anonymous_request, is_kerberos_token,
    request_likelihood,
};
use kraft_protocol::schema::messages::SASL_AUTHENTICATE_REQUEST;
use kraft_protocol::schema::{self, ApiVersion, header};
use kraft_protocol::util::{Direction, PduId};

use super::{Dissection, NewPdu, Pass, Pdu};
use crate::model::connection::Connection;
use crate::model::connection::parties::SentClientId;
use crate::model::connection::session::SaslTurn;
use crate::model::connection::usage::{ReceivedResponse, is_regular_api, is_workload_api};
use crate::state::State;

/// The byte offset of the API key and version in a request, after the size prefix.
const REQUEST_API_AT: usize = 4;
/// The byte offset of the correlation id in a request.
const REQUEST_CORRELATION_ID_AT: usize = 8;
/// The byte offset of the client id in a request.
const REQUEST_CLIENT_ID_AT: usize = 12;
/// The byte offset of the correlation id in a response, after the size prefix.
const RESPONSE_CORRELATION_ID_AT: usize = 4;
/// The byte offset of the body of a response whose header has no tagged fields.
const RESPONSE_BODY_AT: usize = 8;

/// Determines the id, direction, API and counterpart of a PDU. In the first pass, also records the PDU and returns a
/// [`NewPdu`].
pub fn identify(pdu: &Pdu, pass: Pass, state: &mut State) -> (Dissection, Option<NewPdu>) {
    let recorded_id = match pass {
        Pass::First => None,
        Pass::Again(id) => id.filter(|id| state.capture.pdus.frame(*id) == Some(pdu.frame.frame)),
    };
    let direction = match recorded_id.and_then(|id| state.capture.pdus.direction(id)) {
        Some(direction) => direction,
        None => detect_direction(pdu, pass, state.connection_mut(pdu.connection)),
    };
    let kind = match recorded_id.and_then(|id| state.capture.pdus.kind(id)) {
        Some(kind) => kind,
        // Nothing is known about bytes that the first pass has not recorded. They may even be a password.
        None if pass != Pass::First => PduKind::Stray,
        None => detect_kind(pdu, direction, state.connection(pdu.connection)),
    };
    let header = read_header(pdu, direction, kind);

    let new_pdu = if pass == Pass::First {
        Some(record(pdu, &header, state))
    } else {
        None
    };
    let id = new_pdu.as_ref().map(|new_pdu| new_pdu.id).or(recorded_id);
    let counterpart_id = id.and_then(|id| state.capture.pdus.counterpart_id(id));

    let mut dissection = Dissection {
        id,
        direction,
        kind,
        api: header.api,
        body: None,
        body_version: 0,
        has_older_layout: false,
        is_malformed: false,
        is_overwritten: false,
        is_in_place_of_token: id.is_some() && id == state.connection(pdu.connection).session.in_place_of_token,
        inner: None,
        undecoded_inner: None,
        request: None,
        counterpart: counterpart_id.and_then(|id| state.capture.pdus.frame_ref(id)),
        response_time: None,
    };
    if let (Direction::Response, Some(request)) = (direction, counterpart_id) {
        dissection.request = Some(request);
        dissection.api = state.capture.pdus.api(request);
        dissection.response_time = dissection.counterpart.map(|request| pdu.frame.time - request.time);
    }
    (dissection, new_pdu)
}

/// Records a PDU in the first pass.
fn record(pdu: &Pdu, header: &PduHeader, state: &mut State) -> NewPdu {
    const TOKEN_AT: usize = kraft_net::SIZE_PREFIX_LENGTH as usize;

    let id = state.capture.pdus.next_id();
    state.now = pdu.frame.time;
    let session = &mut state.connection_mut(pdu.connection).session;
    if header.kind == PduKind::SaslToken && session.sasl_tokens {
        // A raw token of the server does not say whether it is the last one, but SCRAM's first one begins with the nonce.
        let is_challenge = pdu
            .captured
            .get(TOKEN_AT..)
            .is_some_and(|token| token.starts_with(b"r="));
        session.sasl_turn = match header.direction {
            Direction::Request => Some(SaslTurn::Server),
            Direction::Response if is_challenge => Some(SaslTurn::Client),
            Direction::Response => None,
        };
    }
    if header.direction == Direction::Response {
        return record_response(pdu, id, header, state);
    }

    state.capture.pdus.record(pdu.frame, header, None);
    let mut new_pdu = NewPdu {
        id,
        correlation_id: header.correlation_id,
        exchange: None,
        is_first_request: false,
        begins_work: false,
    };
    if let Some(api @ ApiVersion { key, .. }) = header.api {
        let connection = state.connection_mut(pdu.connection);
        new_pdu.is_first_request = connection.usage.first_request_at.is_none();
        new_pdu.begins_work = connection.usage.activity.is_none() && is_workload_api(key);
        on_request_header(pdu, id, api, connection);
        record_client_id(pdu, id, api, state);
    } else if opens_with_kerberos(pdu, state.connection(pdu.connection)) {
        let connection = state.connection_mut(pdu.connection);
        connection.client = Some(pdu.sender);
        connection.session.sasl_tokens = true;
        connection.session.has_had_sasl_tokens = true;
    }
    new_pdu
}

/// Records a response and matches it with its request.
fn record_response(pdu: &Pdu, id: PduId, header: &PduHeader, state: &mut State) -> NewPdu {
    let connection = state.connection_mut(pdu.connection);
    connection.transport.has_server_data = true;

    let exchange = match header.correlation_id {
        Some(correlation_id) => connection.exchanges.match_response(correlation_id, id, pdu.frame.time),
        None => None,
    };
    let request = match &exchange {
        Some(exchange) => Some(exchange.request),
        None => connection.exchanges.match_partial_response(header.id_prefix),
    };
    state.capture.pdus.record(pdu.frame, header, request);

    if header.kind == PduKind::Message {
        let api = request.and_then(|request| state.capture.pdus.api(request));
        on_response_header(pdu, id, api, state.connection_mut(pdu.connection));
    }
    NewPdu {
        id,
        correlation_id: header.correlation_id,
        exchange,
        is_first_request: false,
        begins_work: false,
    }
}

/// Updates a connection from the API key and version of a request.
fn on_request_header(pdu: &Pdu, id: PduId, api: ApiVersion, connection: &mut Connection) {
    let key = api.key;
    if connection.session.sasl_turn == Some(SaslTurn::Client) && key != SASL_AUTHENTICATE_REQUEST.key {
        connection.session.in_place_of_token.get_or_insert(id);
    }
    connection.session.sasl_tokens = false;
    connection.session.api_versions_refusal = None;
    connection.usage.count_request(api, pdu.frame.time);
    // A client that sends a regular request has authenticated, even if the last SASL response was not captured.
    if is_regular_api(key) {
        connection.session.sasl_turn = None;
    }
}

/// Records the client id of a request if it differs from that of the previous request.
fn record_client_id(pdu: &Pdu, id: PduId, api: ApiVersion, state: &mut State) {
    let Some(bytes) = read_client_id(pdu, api) else {
        // Brokers and controllers authenticate with a null id, and only send their own afterwards.
        let key = api.key;
        let is_null = pdu.captured.get(REQUEST_CLIENT_ID_AT..REQUEST_CLIENT_ID_AT + 2) == Some(&[0xff, 0xff]);
        let client_ids = &mut state.connection_mut(pdu.connection).parties.client_ids;
        if is_null && is_regular_api(key) && client_ids.last().is_none() {
            client_ids.set(id, SentClientId::Unknown);
        }
        return;
    };
    let previous = state.connection(pdu.connection).parties.client_ids.last();
    if previous
        .and_then(SentClientId::text)
        .is_some_and(|previous| state.names.equals(previous, bytes))
    {
        return;
    }
    let sent = SentClientId::intern(bytes, &state.names);
    let parties = &mut state.connection_mut(pdu.connection).parties;
    if parties.client_ids.set(id, sent) {
        parties.role_proven_by = None;
    }
}

/// Updates a connection from the header of a response. `api` is the key and version of its request, if that was
/// captured.
fn on_response_header(pdu: &Pdu, id: PduId, api: Option<ApiVersion>, connection: &mut Connection) {
    connection.transport.gaps.has_recent_gap = false;
    connection.usage.last_response = Some(ReceivedResponse {
        frame: pdu.frame,
        size: pdu.length,
        is_too_late: pdu.is_too_late(connection),
    });
    connection.usage.count_response(id, api.map(|api| api.key));
    let Some(ApiVersion { key, version }) = api else { return };

    // Raw SASL tokens follow a successful SaslHandshake v0, whose body starts with its error code.
    let tokens_may_follow = schema::api(key).is_some_and(|api| api.quirks.raw_tokens_follow.contains(version));
    if tokens_may_follow && pdu.captured.get(RESPONSE_BODY_AT..RESPONSE_BODY_AT + 2) == Some(&[0, 0]) {
        connection.session.sasl_tokens = true;
        connection.session.has_had_sasl_tokens = true;
    }
}

/// Determines the kind of data in a PDU.
fn detect_kind(pdu: &Pdu, direction: Direction, connection: &Connection) -> PduKind {
    if pdu.is_stray {
        return PduKind::Stray;
    }
    if !connection.session.sasl_tokens {
        let is_bare_token = direction == Direction::Request && is_bare_token(pdu, connection);
        return if is_bare_token {
            PduKind::SaslToken
        } else {
            PduKind::Message
        };
    }

    // While raw SASL tokens are exchanged, only unmistakable requests and expected responses are messages.
    let is_message = match direction {
        Direction::Request => {
            request_likelihood(pdu.captured, pdu.length) == RequestLikelihood::Strong
                || is_anonymous_request(pdu.captured, pdu.length)
        }
        Direction::Response => is_expected_response(pdu.captured, connection),
    };
    if is_message {
        PduKind::Message
    } else {
        PduKind::SaslToken
    }
}

/// Whether a PDU, if it is read as a response, has the correlation id of a request in flight.
pub fn is_expected_response(captured: &[u8], connection: &Connection) -> bool {
    i32_at(captured, RESPONSE_CORRELATION_ID_AT).is_some_and(|id| connection.exchanges.contains(id))
}

/// Whether a client sends something other than a request where SaslAuthenticate is due. That is its token, which must
/// not be decoded as a header, because it may be a password.
fn is_bare_token(pdu: &Pdu, connection: &Connection) -> bool {
    if connection.session.sasl_turn != Some(SaslTurn::Client) {
        return opens_with_kerberos(pdu, connection);
    }
    let Some(&[key_high, key_low, version_high, _]) = pdu.captured.get(REQUEST_API_AT..REQUEST_API_AT + 4) else {
        return pdu.captured.len() >= pdu.length as usize;
    };
    // A PLAIN token for a user such as `$ConnectionString` starts with the same key, but not with a possible version.
    let is_authenticate = i16::from_be_bytes([key_high, key_low]) == SASL_AUTHENTICATE_REQUEST.key && version_high == 0;
    !is_authenticate && request_likelihood(pdu.captured, pdu.length) == RequestLikelihood::None
}

/// Whether a client starts to exchange raw SASL tokens before any request.
fn opens_with_kerberos(pdu: &Pdu, connection: &Connection) -> bool {
    connection.usage.first_request_at.is_none() && is_kerberos_token(pdu.captured)
}

/// Determines the direction of a PDU. The first unmistakable request also determines the client of the connection.
fn detect_direction(pdu: &Pdu, pass: Pass, connection: &mut Connection) -> Direction {
    if connection.client.is_some() {
        return direction(pdu.sender, connection.client, pdu.server, RequestLikelihood::None);
    }

    let likelihood = request_likelihood(pdu.captured, pdu.length);
    // Some responses look like requests. So if the TCP handshake or the ports show which side is the client, only the
    // requests of that side count.
    let is_strong = likelihood == RequestLikelihood::Strong;
    let is_unmistakable = match connection.expected_client {
        Some(client) => client == pdu.sender && (is_strong || is_anonymous_request(pdu.captured, pdu.length)),
        None => is_strong,
    };
    if is_unmistakable && pass == Pass::First {
        connection.client = Some(pdu.sender);
    }
    direction(pdu.sender, connection.expected_client, pdu.server, likelihood)
}

/// Reads the fields of the header, as far as they were captured. A PDU with an invalid size prefix has no header.
fn read_header(pdu: &Pdu, direction: Direction, kind: PduKind) -> PduHeader {
    let has_valid_size = i32_at(pdu.captured, 0).is_some_and(|size| i64::from(size) + 4 == i64::from(pdu.length));
    let bytes = if has_valid_size && kind == PduKind::Message {
        pdu.captured
    } else {
        &[]
    };

    let (api, correlation_id) = match direction {
        Direction::Request => {
            let key_and_version = i32_at(bytes, REQUEST_API_AT);
            let api = key_and_version.map(|both| ApiVersion::new((both >> 16) as i16, both as i16));
            (api, i32_at(bytes, REQUEST_CORRELATION_ID_AT))
        }
        Direction::Response => (None, i32_at(bytes, RESPONSE_CORRELATION_ID_AT)),
    };
    let id_prefix = CorrelationIdPrefix::new(bytes.get(RESPONSE_CORRELATION_ID_AT..).unwrap_or_default());
    PduHeader {
        direction,
        correlation_id,
        api,
        kind,
        id_prefix,
    }
}

/// Reads the client id of a request. Returns `None` if it is null, was not captured, or the header version has none.
fn read_client_id<'a>(pdu: &Pdu<'a>, ApiVersion { key, version }: ApiVersion) -> Option<&'a [u8]> {
    if header::request_version(key, version) <= 0 {
        return None;
    }
    let (length, rest) = pdu.captured.get(REQUEST_CLIENT_ID_AT..)?.split_first_chunk()?;
    let length = usize::try_from(i16::from_be_bytes(*length)).ok()?;
    rest.get(..length)
}

fn i32_at(captured: &[u8], at: usize) -> Option<i32> {
    Some(i32::from_be_bytes(*captured.get(at..)?.first_chunk()?))
}
