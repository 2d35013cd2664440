//! Applies the checks to the TCP, TLS and DNS events around Kafka's messages, and then updates the state.

use std::iter;
use std::net::IpAddr;

use kraft_diagnosis::Engine;
use kraft_diagnosis::checks::{self, EventContext, NetworkEvent};
use kraft_net::tls::{TlsEvent, has_application_data};
use kraft_net::{
    BySide, DnsMessage, IDLE_THRESHOLD, LARGE_SEGMENT, LOSS_TIMEOUT, PduKind, Segment, Side, TcpEvent, TcpFrame,
    detect_foreign_protocol, seen,
};
use kraft_protocol::util::{ConnectionId, Direction, Endpoint, FrameRef, Name, PduId, Timestamp};
use kraft_state::facts::ClientKey;
use kraft_state::pdu::{DecodedPdu, classify_client_hello};
use kraft_state::{Closing, Connection, State};

use super::encrypted;

/// A TCP segment that begins with a TLS record.
#[derive(Clone, Copy, Debug)]
pub struct TlsSegment<'a> {
    /// The payload.
    pub segment: Segment<'a>,
    /// The id that [`State::add_connection`](kraft_state::State::add_connection) has returned.
    pub connection: ConnectionId,
    /// The frame that contains the segment.
    pub frame: FrameRef,
    /// The side that has sent the segment.
    pub sender: Side,
}

/// Processes a TCP frame. `id` is `None` if no Kafka message or TLS record was read on its stream.
pub(crate) fn on_tcp_frame(frame: &TcpFrame, id: Option<ConnectionId>, state: &mut State, engine: &mut Engine) {
    state.now = frame.frame_ref.time;
    if let Some(id) = id {
        let connection = state.connection_mut(id);
        connection.transport.gaps.stream = Some(frame.gaps);
        if frame.follows_gap {
            connection.transport.gaps.has_recent_gap = true;
            connection.transport.gaps.last_gap_at = Some(frame.frame_ref.time);
        }
    }

    let plaintext = id.map(|id| state.connection(id).tls.plaintext_view(frame));
    let frame = plaintext.as_ref().unwrap_or(frame);
    let missed_close = id.and_then(|id| close_before_request(frame, state.connection(id)));
    let frame = missed_close.as_ref().unwrap_or(frame);
    let mut client_side = frame.client.or_else(|| state.connection(id?).client);
    let mut event = frame.event;
    if event == Some(TcpEvent::DataRetransmitted) {
        client_side = client_side.or_else(|| Some(state.connection(id?).undecrypted()?.client));
        if client_side != Some(frame.sender) {
            event = None;
        }
    }
    // A sidecar accepts each connection, whether or not it can reach the server.
    event.take_if(|event| *event == TcpEvent::Accepted && frame.sidecar.is_some());
    if let (Some(event), Some(client_side)) = (event, client_side) {
        let is_relevant = match id {
            Some(id) => !state.connection(id).is_copy(),
            None => {
                let server = frame.addresses[client_side.other()];
                let mut addresses = iter::once(server).chain(frame.translated_server);
                addresses.any(|address| state.may_be_kafka_server(address))
            }
        };
        if is_relevant {
            on_tcp_event(event, frame, client_side, id, state, engine);
        }
    }

    let Some(id) = id else { return };
    let connection = state.connection_mut(id);
    if frame.follows_gap {
        for status in connection.tls.decryption.iter_mut() {
            status.on_gap();
        }
    }
    match event {
        Some(TcpEvent::DataRetransmitted) => connection.transport.retransmitted_at = Some(frame.frame_ref.time),
        Some(TcpEvent::Closed) => on_close(frame, id, state, engine),
        _ => {}
    }
}

fn on_close(frame: &TcpFrame, id: ConnectionId, state: &mut State, engine: &mut Engine) {
    let connection = state.connection_mut(id);
    connection.close(Closing {
        by: frame.sender,
        frame: frame.frame_ref.frame,
        is_reset: frame.has(seen::RST),
        has_received_all: frame.unacknowledged[frame.sender.other()] == Some(0),
    });
    let has_gaps = connection.undecrypted_without_gaps().is_none();
    let reader = &mut connection.tls.reader;
    if let Some((client_side, tls_event)) = reader.on_close(frame.sender, frame.frame_ref.time, has_gaps) {
        on_tls_event(tls_event, client_side, id, frame.frame_ref, state, engine);
    }
    // No further exchange can prove that a proxy has forwarded the last ones.
    state.clear_suspects(id);
    state.record_unanswered_records(id);
}

/// Returns a `Closed` event for a server that closed the connection before the first request, which is in `frame`,
/// identified it as Kafka. A proxy without a backend closes that quickly.
fn close_before_request(frame: &TcpFrame, connection: &Connection) -> Option<TcpFrame> {
    let server = frame.client?.other();
    let is_missed = frame.has(seen::FIN | seen::RST) && frame.event.is_none() && !connection.is_closed();
    // A FIN counts as one byte.
    if !is_missed || frame.sender == server || frame.sent[server]? > 1 {
        return None;
    }
    Some(TcpFrame {
        event: Some(TcpEvent::Closed),
        sender: server,
        ..*frame
    })
}

/// Applies the checks to a TCP event, and records what it shows about the server and the network path.
fn on_tcp_event(
    event: TcpEvent,
    frame: &TcpFrame,
    client_side: Side,
    id: Option<ConnectionId>,
    state: &mut State,
    engine: &mut Engine,
) {
    let at = frame.frame_ref;
    let endpoints = endpoints_of_event(frame, client_side, id, state);
    let network_event = NetworkEvent::Tcp(event);
    let mut context = event_context(&network_event, at, endpoints, client_side, id, state);
    context.tcp = Some(frame);

    // If only one direction was captured, every connection seems to fail.
    let is_one_way = context
        .connection
        .is_some_and(|connection| connection.transport.gaps.lacks_direction());
    if !is_one_way {
        checks::on_event(&context, id, None, engine);
    }

    let client = context.client;
    let server = context.server;
    let awaits_response = context.is_unanswered() || context.pending_request().is_some();
    state.record_tcp_event(client.host, server, at);
    match (event, id) {
        (TcpEvent::Accepted, _) => {
            state.endpoints.servers.record_accept(server, at, &state.names);
            state.clients.lost_requests.remove(&(client.host, server));
        }
        (TcpEvent::Refused | TcpEvent::Unreachable(_) | TcpEvent::SynRetransmitted, _) => {
            record_unreachable(client.host, server, event != TcpEvent::SynRetransmitted, at, state);
        }
        (TcpEvent::Closed, Some(id)) if awaits_response && !state.connection(id).exchanges.has_seen_response() => {
            state.record_failed_connection(server, at.time);
        }
        (TcpEvent::Closed, Some(id)) if frame.sender != client_side && is_busy(state.connection(id)) => {
            state.endpoints.servers.all.entry(server).closed_busy_connection_at = Some(at.time);
        }
        // A large request may be lost because of its size, and not because the connection was idle.
        (TcpEvent::DataRetransmitted, Some(id)) if frame.lost_segment_size[frame.sender] < LARGE_SEGMENT => {
            let path = (state.connection(id).packet_endpoints()[client_side].host, server);
            if let Some(request) = request_lost_after_idle(state.connection(id), at.time) {
                state.clients.lost_requests.insert(path, (id, request));
            } else {
                state.clients.lost_requests.remove(&path);
            }
        }
        _ => {}
    }

    if let Some(id) = id {
        encrypted::on_tcp_event(event, frame, id, state);
        if event == TcpEvent::Closed {
            state.record_broker_disconnect(id, frame.sender == client_side, at);
        }
    }
}

/// The addresses that a TCP event concerns, indexed by side. The client is the one in a PROXY header, unless the server may
/// have rejected that header, which would be the load balancer's problem.
fn endpoints_of_event(
    frame: &TcpFrame,
    client_side: Side,
    id: Option<ConnectionId>,
    state: &State,
) -> BySide<Endpoint> {
    let mut endpoints = frame.addresses.map(|address| state.names.endpoint(address));
    let Some(client) = id.and_then(|id| state.connection(id).proxied_client()) else {
        return endpoints;
    };
    let server_side = client_side.other();
    // A FIN counts as one byte.
    let has_responded = frame.sent[server_side] > Some(1);
    let server = state.endpoints.servers.all.get(&endpoints[server_side]);
    if has_responded || server.is_some_and(|server| server.accepts_proxy_header) {
        endpoints[client_side] = client;
    }
    endpoints
}

/// Records that a SYN has got an error (RST or ICMP), or no response.
fn record_unreachable(client_host: Name, server: Endpoint, is_refused: bool, at: FrameRef, state: &mut State) {
    state
        .endpoints
        .servers
        .record_unreachable(server, is_refused, at, &state.names);
    state.clients.lost_requests.remove(&(client_host, server));
    state.record_failed_connection(server, at.time);
    if let Some(advertised) = state.advertised_to(client_host, server) {
        // A connection to localhost comes from localhost, so the source address does not identify the client. The
        // failure is therefore also recorded for the advertised host name.
        for host in [client_host, advertised.address.host] {
            state.host_facts_mut(host).has_failed_connection = true;
        }
    }
}

/// Whether a request is in flight on a connection that had not been idle before it.
fn is_busy(connection: &Connection) -> bool {
    let exchanges = &connection.exchanges;
    let request = exchanges.next_expected();
    request.is_some_and(|request| exchanges.idle_time_before(request) < IDLE_THRESHOLD)
}

/// The oldest in-flight request of a client, if it was sent after a long idle period and is overdue.
fn request_lost_after_idle(connection: &Connection, now: Timestamp) -> Option<PduId> {
    let exchange = connection.exchanges.next_expected()?;
    let is_lost = connection.exchanges.idle_time_before(exchange) >= IDLE_THRESHOLD
        && !exchange.fact.info.is_controller_request()
        && now - exchange.sent_at >= LOSS_TIMEOUT;
    if is_lost { Some(exchange.request) } else { None }
}

/// Processes a segment with TLS records. Returns whether later segments of the connection could still reveal something.
pub(crate) fn on_tls_segment(tls: &TlsSegment, state: &mut State, engine: &mut Engine) -> bool {
    let count_responses = |connection: &Connection| connection.undecrypted().map_or(0, |session| session.responses);
    let id = tls.connection;
    classify_client_hello(tls.segment.captured, id, tls.sender, state);
    let connection = state.connection_mut(id);

    let responses_before = count_responses(connection);
    let is_decrypted = connection.is_readable();
    let was_open = connection.tls.reader.closer().is_none();
    let event = connection.tls.reader.read(
        &tls.segment,
        (tls.sender, tls.frame.time),
        connection.expected_client,
        is_decrypted,
    );
    if has_application_data(&tls.segment) {
        connection.tls.decryption[tls.sender].on_encrypted_data();
    }
    let is_new_response = count_responses(connection) > responses_before;
    if connection.tls.has_stopped_decrypting() {
        state.record_gap(id, tls.frame);
    }

    if was_open && state.connection(id).tls.reader.closer().is_some() {
        let stream = state
            .connection(id)
            .transport
            .stream
            .and_then(|index| state.connections.streams.get(index));
        let unacknowledged = stream.and_then(|stream| stream.tcp.unacknowledged(tls.sender.other()));
        state.connection_mut(id).tls.unacknowledged_at_alert = unacknowledged;
    }
    if responses_before == 0 {
        state.record_sni(id);
    }
    if let Some((client_side, event)) = event {
        on_tls_event(event, client_side, id, tls.frame, state, engine);
    }
    if is_new_response && !state.connection(id).is_copy() {
        encrypted::on_response(id, tls.frame, state, engine);
    }
    state.connection(id).tls.reader.needs_more()
}

/// Applies the checks to a TLS event, and then updates the state.
fn on_tls_event(
    event: TlsEvent,
    client_side: Side,
    id: ConnectionId,
    at: FrameRef,
    state: &mut State,
    engine: &mut Engine,
) {
    // A handshake of the sidecar is still checked, because it may fail, or end a failure.
    if matches!(event, TlsEvent::Undecrypted { .. }) {
        state.classify_tls_tunnel(id, client_side);
    }
    let connection = state.connection(id);
    if connection.is_copy() {
        return;
    }

    let event = NetworkEvent::Tls(event);
    let context = event_context(&event, at, connection.endpoints, client_side, Some(id), state);
    checks::on_event(&context, Some(id), None, engine);

    let client = context.client;
    let server = context.server;
    let surveyed = state.surveyed_ends(connection);
    // If a packet of the handshake is missing, an encrypted alert may be mistaken for its last message.
    if matches!(event, NetworkEvent::Tls(TlsEvent::Established)) && !connection.transport.gaps.may_hide_response() {
        state.clients.encrypted.lost_requests.remove(&(client.host, server));
        state.clients.encrypted.established.insert(client.host, ());
        if state.connection(id).transport.has_proxy_header {
            state.endpoints.servers.all.entry(server).accepts_proxy_header = true;
        }
        state.classify_tls_tunnel(id, client_side);
    }
    if let (Some(ends), NetworkEvent::Tls(TlsEvent::Established | TlsEvent::Failed(_))) = (surveyed, event) {
        state.endpoints.survey.forget_handshakes(ends);
    }
}

/// Processes a DNS response. `hosts` are its sender and its receiver.
pub(crate) fn on_dns_response(
    response: &DnsMessage,
    hosts: [IpAddr; 2],
    at: FrameRef,
    state: &mut State,
    engine: &mut Engine,
) {
    if let Some(unresolved) = encrypted::on_dns_response(response, hosts, at, state, engine) {
        let endpoints = [unresolved.client, unresolved.server];
        let context = event_context(&unresolved.event, at, BySide(endpoints), Side::A, None, state);
        checks::on_event(&context, None, None, engine);
    }
}

/// Applies the checks to a PDU if a server has responded with it in another protocol.
pub(crate) fn check_foreign_response(decoded: &DecodedPdu, state: &State, engine: &mut Engine) {
    let DecodedPdu { dissection, pdu, .. } = *decoded;
    let is_stray_response = dissection.kind == PduKind::Stray && dissection.direction == Direction::Response;
    if !is_stray_response || !may_be_other_protocol(state.connection(pdu.connection)) {
        return;
    }
    let Some(protocol) = detect_foreign_protocol(pdu.captured) else {
        return;
    };
    let event = NetworkEvent::ForeignResponse(protocol);
    let endpoints = state.connection(pdu.connection).endpoints;
    let connection = Some(pdu.connection);
    let context = event_context(&event, pdu.frame, endpoints, pdu.sender.other(), connection, state);
    checks::on_event(&context, connection, Some(decoded.new_pdu.id), engine);
}

/// Whether unexpected bytes may show the protocol of the server. After a gap, they may be any part of a record.
fn may_be_other_protocol(connection: &Connection) -> bool {
    !connection.exchanges.has_seen_response()
        && !connection.transport.gaps.lacks_start
        && connection.transport.gaps.holes == 0
}

/// Builds the input of the event checks. `endpoints` is indexed by side.
fn event_context<'a>(
    event: &'a NetworkEvent,
    at: FrameRef,
    endpoints: BySide<Endpoint>,
    client_side: Side,
    id: Option<ConnectionId>,
    state: &'a State,
) -> EventContext<'a> {
    let connection = id.map(|id| state.connection(id));
    let client = ClientKey {
        host: endpoints[client_side].host,
        id: connection.and_then(|connection| connection.parties.client_name()),
    };
    let server = endpoints[client_side.other()];
    EventContext {
        event,
        at,
        tcp: None,
        side: client_side,
        client,
        server,
        connection,
        state,
    }
}
