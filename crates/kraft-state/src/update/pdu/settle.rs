//! Enters each PDU into the [account of bytes](crate::ByteAccount).

use kraft_net::{PduKind, detect_foreign_protocol};
use kraft_protocol::bytes::{DecodeStop, StopReason};
use kraft_protocol::schema;
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::schema::messages::API_VERSIONS_REQUEST;
use kraft_protocol::util::Direction;

use super::{DecodedPdu, Dissection, Pdu};
use crate::model::capture::coverage::{UnreadExample, UnreadReason, count_sighting};
use crate::model::connection::Connection;
use crate::state::State;
use crate::thresholds::MAX_NORMAL_WAIT;

impl DecodedPdu<'_> {
    /// Records how much of a checked PDU was read. `is_doubtful` says that it is invalid, perhaps only because earlier bytes
    /// are missing.
    pub fn record_coverage(&self, is_doubtful: bool, has_unchecked_records: bool, state: &mut State) {
        if has_unchecked_records || self.exceeds_limits() {
            count_sighting(&mut state.capture.coverage.oversized_messages, self.pdu.frame.frame);
        }
        self.record_older_layouts(state);
        settle(self, is_doubtful, state);
    }

    /// Counts a message that was read with an older layout, and likewise the one inside an Envelope.
    fn record_older_layouts(&self, state: &mut State) {
        let dissection = self.dissection;
        let counts = &mut state.capture.coverage.older_layouts;
        if dissection.has_older_layout
            && let Some(api) = dissection.api
        {
            *counts.entry(api).or_default() += 1;
        }
        if let Some(inner) = dissection.inner
            && inner.older_layout().is_some()
        {
            *counts.entry(inner.api).or_default() += 1;
        }
    }

    /// Whether a limit has kept fields or metadata records from being decoded, which the analysis would have read.
    fn exceeds_limits(&self) -> bool {
        let is_limit = |stop: DecodeStop| matches!(stop.reason, StopReason::Fault(fault) if fault.is_limit());
        self.tape.lacks_metadata_records || self.tape.stop().is_some_and(is_limit)
    }
}

/// Counts the bytes of a PDU as a copy of another PDU.
pub(super) fn settle_copy(pdu: &Pdu, state: &mut State) {
    let bytes = pdu.captured.len() as u64;
    state.connection_mut(pdu.connection).transport.read[pdu.sender].settled += bytes;
    state.capture.coverage.settled.copies += bytes;
}

/// Counts the bytes of a checked PDU as decoded, unread or cut off. Bytes that belong to no known message stay
/// unsettled, because the reason is only known at the end of the capture.
fn settle(decoded: &DecodedPdu, is_doubtful: bool, state: &mut State) {
    let DecodedPdu { dissection, pdu, .. } = *decoded;
    let bytes = pdu.captured.len() as u64;
    let sender = pdu.sender;
    let connection = state.connection(pdu.connection);
    let is_before_first = connection.transport.read[sender].before_first_message.is_none();
    let is_identified = dissection.api.is_some() || dissection.kind == PduKind::SaslToken;

    if let Some(api @ ApiVersion { key, .. }) = unknown_api(dissection, connection) {
        let example = UnreadExample {
            api: Some(api),
            ..example(decoded, connection)
        };
        state
            .capture
            .coverage
            .settled
            .add_unread(UnreadReason::UnknownApi, 1, bytes, example);
        state.record_gap(pdu.connection, pdu.frame);
        state.capture.gaps.unknown_versions.insert((key, example.server), ());
    } else if is_doubtful {
        let example = example(decoded, connection);
        state
            .capture
            .coverage
            .settled
            .add_unread(UnreadReason::Doubtful, 1, bytes, example);
    } else if is_identified || is_foreign_response(dissection, pdu, connection) {
        state.capture.coverage.settled.decoded += bytes;
    } else if answers_earlier_request(decoded, connection) {
        state.capture.coverage.settled.cut_off += bytes;
    } else {
        let may_be_cut_off = connection.transport.gaps.lacks_start && is_before_first;
        if !may_be_cut_off {
            let read = &mut state.connection_mut(pdu.connection).transport.read[sender];
            read.unidentified = read.unidentified.saturating_add(bytes as u32);
        }
        return;
    }

    if is_identified && is_before_first {
        let before = bytes_before_first_message(dissection, pdu, state);
        state.connection_mut(pdu.connection).transport.read[sender].before_first_message = Some(before);
    }
    state.connection_mut(pdu.connection).transport.read[sender].settled += bytes;
}

/// The number of unsettled bytes before the first identified message of a direction, if they may belong to a message
/// that the start of the capture has cut off. Otherwise 0.
fn bytes_before_first_message(dissection: &Dissection, pdu: &Pdu, state: &State) -> u32 {
    let connection = state.connection(pdu.connection);
    let Some(stream) = connection
        .transport
        .stream
        .and_then(|index| state.connections.streams.get(index))
    else {
        return 0;
    };
    // An earlier captured request is still unanswered, so these bytes must have included its response.
    if connection
        .exchanges
        .first()
        .is_some_and(|oldest| Some(oldest.request) < dissection.request)
    {
        return 0;
    }
    let read = connection.transport.read[pdu.sender].settled + u64::from(pdu.length);
    let before = stream.tcp.sent[pdu.sender].bytes().saturating_sub(read);
    before.try_into().unwrap_or(u32::MAX)
}

/// Whether a server has responded with TLS or HTTP from the start, which the diagnosis reports.
fn is_foreign_response(dissection: &Dissection, pdu: &Pdu, connection: &Connection) -> bool {
    dissection.direction == Direction::Response
        && !connection.exchanges.has_seen_response()
        && detect_foreign_protocol(pdu.captured).is_some()
}

/// Whether a PDU without a known request is the response to one that was sent before the capture.
fn answers_earlier_request(decoded: &DecodedPdu, connection: &Connection) -> bool {
    let is_response = decoded.dissection.direction == Direction::Response && decoded.new_pdu.correlation_id.is_some();
    // A server responds in order, so responses to uncaptured requests come first. That explanation is no longer
    // plausible once the oldest captured request has waited longer than `MAX_NORMAL_WAIT`.
    let oldest = connection.exchanges.first();
    let is_overdue = oldest.is_some_and(|oldest| decoded.pdu.frame.time - oldest.sent_at > MAX_NORMAL_WAIT);
    is_response && !is_overdue && connection.transport.gaps.lacks_start && !connection.exchanges.has_seen_response()
}

/// The API key and version of a message, or of the one inside an Envelope, if it is lost because they are newer than the schema.
fn unknown_api(dissection: &Dissection, connection: &Connection) -> Option<ApiVersion> {
    if dissection.body.is_some() && (dissection.has_older_layout || !is_unknown(&dissection.api?)) {
        unknown_inner_api(dissection)
    } else {
        unknown_outer_api(dissection, connection)
    }
}

fn is_unknown(&ApiVersion { key, version }: &ApiVersion) -> bool {
    schema::api(key).is_none_or(|api| !api.versions().contains(version))
}

fn unknown_inner_api(envelope: &Dissection) -> Option<ApiVersion> {
    // Other bytes are no request: the controller rejects them, or they are the filler of an extract.
    let is_possible = |&ApiVersion { key, version }: &ApiVersion| key >= 0 && u8::try_from(version).is_ok();
    envelope.undecoded_inner.filter(is_possible).filter(is_unknown)
}

fn unknown_outer_api(dissection: &Dissection, connection: &Connection) -> Option<ApiVersion> {
    let api @ ApiVersion { key, .. } = dissection.api.filter(is_unknown)?;
    // A version that the server does not offer is no limit of the schema, but a mistake of the client.
    let is_ruled_out = connection
        .session
        .api_versions
        .as_ref()
        .is_some_and(|offer| offer.rules_out(api));
    // If the server rejects a version of ApiVersions, the client repeats it in an older one. So only the response tells.
    let is_rejected = dissection.body.is_some();
    let is_negotiation = key == API_VERSIONS_REQUEST.key && (dissection.direction == Direction::Request || is_rejected);
    if is_ruled_out || is_negotiation {
        None
    } else {
        Some(api)
    }
}

fn example(decoded: &DecodedPdu, connection: &Connection) -> UnreadExample {
    UnreadExample {
        client: connection.endpoints[decoded.client_side()],
        server: decoded.server(connection),
        frame: Some(decoded.pdu.frame.frame),
        api: decoded.dissection.api,
    }
}
