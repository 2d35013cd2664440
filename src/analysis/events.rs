//! Applies the rules to what happens on a connection apart from Kafka's messages, and then updates the state.

use std::net::IpAddr;

use super::encrypted;
use super::pdu::Pdu;
use crate::bytes::name::{Endpoint, Name};
use crate::bytes::pdu::{ConnectionId, FrameRef, PduId};
use crate::facts::client::ClientKey;
use crate::findings::check::{EventCheck, EventContext, NetworkEvent};
use crate::findings::journal::Journal;
use crate::findings::problem::{EventLabel, Site};
use crate::findings::reporter::{Reporter, Trigger};
use crate::findings::subject::{Goal, Party, Subject, Who};
use crate::net::correlation::Exchange;
use crate::net::dns::DnsResponse;
use crate::net::framing::{ForeignProtocol, Segment};
use crate::net::ports::{is_common_broker_port, resembles_default_port};
use crate::net::recognize::Side;
use crate::net::tcp::{IDLE_THRESHOLD, LARGE_SEGMENT, LOSS_TIMEOUT, TcpEvent, TcpFrame};
use crate::net::tls::{TlsEvent, has_application_data};
use crate::net::tls_session::DecryptionStatus;
use crate::rules::EVENT_RULES;
use crate::state::State;
use crate::state::connection::{Connection, PendingRequest};

/// A segment that begins with a TLS record.
#[derive(Clone, Copy, Debug)]
pub struct TlsSegment<'a> {
    /// Its bytes.
    pub segment: Segment<'a>,
    /// Its connection.
    pub connection: ConnectionId,
    /// Its frame.
    pub frame: FrameRef,
    /// The side that has sent it.
    pub sender: Side,
}

/// Processes a frame of TCP.
pub(crate) fn on_tcp_frame(frame: &TcpFrame, id: Option<ConnectionId>, state: &mut State, journal: &mut Journal) {
    state.now = frame.frame_ref.time;
    let event = state.streams.on_frame(frame);
    if let Some(gaps) = id.map(|id| &mut state.connection_mut(id).gaps) {
        gaps.on_frame(frame);
        let is_undecided = gaps.is_undecided();
        state.streams.watch(frame.stream, is_undecided);
    }
    let side = frame.client.or_else(|| state.connection(id?).client);
    if let Some((event, side)) = event
        .zip(side)
        .filter(|(_, side)| id.is_some() || may_be_kafkas(frame, *side, state))
    {
        let ends = frame.addresses.map(|end| state.names.endpoint(end));
        let happens = NetworkEvent::Tcp(event);
        let case = EventContext {
            tcp: Some(frame),
            ..case(&happens, frame.frame_ref, (ends, side), id, state)
        };
        // In one direction, each connection seems to fail.
        if !case
            .connection
            .is_some_and(|connection| connection.gaps.lacks_direction())
        {
            look(&case, id, Site::Frame(frame.frame_ref.frame), journal);
        }
        let client = case.client;
        let server = case.server;
        let has_failed = case.is_unanswered() || case.pending_request().is_some();
        learn(
            event,
            frame,
            (client.host, server),
            id.map(|id| (id, has_failed)),
            state,
        );
        id.into_iter()
            .for_each(|id| encrypted::on_tcp_event(event, frame, id, state));
        if event == TcpEvent::Accepted {
            journal.resolve(
                (Party::Client(client), None),
                Goal::Connects(server),
                (frame.frame_ref, None),
            );
        }
    }
    let Some(id) = id else { return };
    let connection = state.connection_mut(id);
    connection
        .decryption
        .iter_mut()
        .filter(|_| frame.seq_analysis.follows_gap())
        .for_each(DecryptionStatus::on_gap);
    if event == Some(TcpEvent::DataRetransmitted) {
        connection.retransmitted_at = Some(frame.frame_ref.time);
    }
    if event == Some(TcpEvent::Closed) {
        connection.close(frame.sender);
        connection
            .tls
            .on_close()
            .into_iter()
            .for_each(|news| tell_of_tls(news, id, frame.frame_ref, state, journal));
    }
}

/// Whether anything speaks for Kafka at the server of a connection on which nothing was read. All others are not even remembered.
fn may_be_kafkas(frame: &TcpFrame, client: Side, state: &State) -> bool {
    let server = frame.addresses[client.other() as usize];
    let host = state.names.known_host(server.ip());
    let port = server.port();
    is_common_broker_port(port)
        || state.ports.is_server_port(port)
        || state.ports.is_tls_only_port(port)
        || resembles_default_port(port)
        || state.advertised.has_port(port)
        || state.servers.kind(host, port, frame.is_controller_port).is_some()
        || host.is_some_and(|host| state.servers.get(Endpoint { host, port }).is_kafka)
}

/// Records what an event says about a server, and about the way there. `connection` also tells whether a request has no answer.
fn learn(
    event: TcpEvent,
    frame: &TcpFrame,
    path @ (_, server): (Name, Endpoint),
    connection: Option<(ConnectionId, bool)>,
    state: &mut State,
) {
    let FrameRef {
        frame: number,
        time: now,
    } = frame.frame_ref;
    match (event, connection) {
        (TcpEvent::Accepted, _) => {
            state
                .servers
                .record_accept(server, frame.addresses[0].is_ipv4(), frame.frame_ref);
            state.clients.lost_requests.remove(&path);
        }
        (TcpEvent::Refused | TcpEvent::SynRetransmitted, _) => {
            state.servers.all.entry(server).unreachable_frame = number;
            if state.names.equals(server.host, b"127.0.0.1") {
                state.servers.failed_at_localhost.insert(server.port, ());
            }
            state.servers.record_failure(server, now);
            state.clients.lost_requests.remove(&path);
            state.advertised.has_failed_connection |= state.advertised.find(server, &state.names).is_some();
        }
        (TcpEvent::Closed, Some((id, true))) if !state.connection(id).exchanges.has_seen_response() => {
            state.servers.record_failure(server, now)
        }
        // A large request may get lost because of its size.
        (TcpEvent::DataRetransmitted, Some((id, _)))
            if frame.lost_segment_size[frame.sender as usize] < LARGE_SEGMENT =>
        {
            let calls = &state.connection(id).exchanges;
            let is_lost = |call: &&Exchange<PendingRequest>| {
                calls.idle_time_before(call) >= IDLE_THRESHOLD
                    && !call.fact.info.is_controller_request()
                    && now - call.sent_at >= LOSS_TIMEOUT
            };
            match calls.next_expected().filter(is_lost).map(|call| call.request) {
                Some(request) => _ = state.clients.lost_requests.insert(path, (id, request)),
                None => _ = state.clients.lost_requests.remove(&path),
            }
        }
        _ => {}
    }
}

/// Reads a segment with TLS records. Returns whether more of the connection could tell something.
pub(crate) fn on_tls_segment(tls: &TlsSegment, state: &mut State, journal: &mut Journal) -> bool {
    let TlsSegment {
        ref segment,
        connection: id,
        frame: sighting,
        sender,
    } = *tls;
    let connection = state.connection_mut(id);
    let answers = |connection: &Connection| connection.undecrypted().map_or(0, |exchange| exchange.responses);
    let before = answers(connection);
    let news = connection.tls.read(
        segment,
        (sender, sighting.time),
        connection.expected_client,
        connection.client.is_some(),
    );
    if has_application_data(segment) {
        connection.decryption[sender as usize].on_encrypted_data();
    }
    let is_answer = answers(connection) > before;
    news.into_iter()
        .for_each(|news| tell_of_tls(news, id, sighting, state, journal));
    if is_answer {
        encrypted::on_response(id, sighting, state, journal);
    }
    state.connection(id).tls.needs_more()
}

/// Something has become clear of a TLS connection. The side is the client.
fn tell_of_tls(
    (side, news): (Side, TlsEvent),
    id: ConnectionId,
    at: FrameRef,
    state: &mut State,
    journal: &mut Journal,
) {
    let connection = state.connection(id);
    let event = NetworkEvent::Tls(news);
    let (client, server) = tell(&event, at, (connection.endpoints, side), Some(id), state, journal);
    match (event, connection.undecrypted()) {
        (NetworkEvent::Tls(TlsEvent::Established), _) => {
            journal.resolve((Party::Client(client), None), Goal::Encrypts(server), (at, None));
            state.encrypted.lost_requests.remove(&(client.host, server));
        }
        (NetworkEvent::Tls(TlsEvent::Undecrypted { .. }), Some(exchange)) => {
            let server = state.server_by_sni(server, exchange);
            state.coverage.count_encrypted(server);
        }
        _ => {}
    }
}

/// A name server answers `asker`.
pub(crate) fn on_dns_response(
    answer: &DnsResponse,
    asker: Option<IpAddr>,
    at: FrameRef,
    state: &mut State,
    journal: &mut Journal,
) {
    if !answer.exists {
        state.advertised.record_nxdomain(&answer.name);
    }
    if let Some((event, ends)) = encrypted::on_dns_response(answer, asker, at, state, journal) {
        tell(&event, at, (ends, Side::A), None, state, journal);
    }
}

/// Applies the rules to an event that is not TCP's. The side is the client. Returns it, and the server.
fn tell(
    event: &NetworkEvent,
    at: FrameRef,
    ends: ([Endpoint; 2], Side),
    id: Option<ConnectionId>,
    state: &State,
    journal: &mut Journal,
) -> (ClientKey, Endpoint) {
    let case = case(event, at, ends, id, state);
    look(&case, id, Site::Frame(at.frame), journal);
    (case.client, case.server)
}

/// A server answers with the PDU `id` in another protocol.
pub(crate) fn on_foreign_response(
    protocol: ForeignProtocol,
    id: PduId,
    pdu: &Pdu,
    state: &State,
    journal: &mut Journal,
) {
    let ends = state.connection(pdu.connection).endpoints;
    let event = NetworkEvent::ForeignResponse(protocol);
    let case = case(
        &event,
        pdu.frame,
        (ends, pdu.sender.other()),
        Some(pdu.connection),
        state,
    );
    look(&case, Some(pdu.connection), Site::Pdu(id), journal);
}

fn case<'a>(
    event: &'a NetworkEvent,
    at: FrameRef,
    (ends, side): ([Endpoint; 2], Side),
    id: Option<ConnectionId>,
    state: &'a State,
) -> EventContext<'a> {
    let connection = id.map(|id| state.connection(id));
    let client = ClientKey {
        host: ends[side as usize].host,
        id: connection.and_then(|connection| connection.client_ids.last()?),
    };
    EventContext {
        event,
        at,
        tcp: None,
        side,
        client,
        server: ends[side.other() as usize],
        connection,
        state,
    }
}

fn look(case: &EventContext, connection: Option<ConnectionId>, site: Site, journal: &mut Journal) {
    let library = case.state.library_of(case.client);
    let subject = Subject {
        who: Who::Client(case.client),
        scope: None,
        target: None,
        server: case.server,
    };
    let (text, is_of_client) = case.event.description();
    let is_of_client = is_of_client.or(case.tcp.map(|tcp| tcp.sender == case.side));
    let sign = Some(EventLabel {
        text,
        is_from_client: is_of_client,
        connection,
    });
    let occasion = Trigger {
        at: case.at,
        site,
        event: sign,
        subject,
        api: None,
        group_or_transaction: None,
        library,
    };
    EventCheck::run_all(EVENT_RULES, case, &mut Reporter::new(journal, occasion));
}
