//! Applies the rules to what happens on a connection apart from Kafka's messages, and then updates the state.

use std::net::IpAddr;

use super::encrypted;
use super::pdu::Pdu;
use crate::bytes::name::{Machine, Name};
use crate::bytes::pdu::{ConnectionId, PduId, Sighting};
use crate::facts::client::ClientKey;
use crate::findings::check::{ConnectionEvent, EventCase, EventCheck};
use crate::findings::journal::Journal;
use crate::findings::reporter::{Occasion, Reporter};
use crate::findings::subject::{Party, Purpose, Subject, Who};
use crate::findings::trouble::{Sign, Site};
use crate::net::call::Call;
use crate::net::dns::NameAnswer;
use crate::net::exchange::Decryption;
use crate::net::framing::{ForeignProtocol, Segment};
use crate::net::ports::{is_brokers, is_of_examples};
use crate::net::recognize::Side;
use crate::net::tcp::{IDLE, LARGE, OVERDUE, TcpEvent, TcpFrame};
use crate::net::tls::{TlsEvent, has_data};
use crate::rules::OF_EVENTS;
use crate::state::State;
use crate::state::connection::{Connection, Pending};

/// A segment that begins with a TLS record.
#[derive(Clone, Copy, Debug)]
pub struct TlsSegment<'a> {
    /// Its bytes.
    pub segment: Segment<'a>,
    /// Its connection.
    pub connection: ConnectionId,
    /// Its frame.
    pub sighting: Sighting,
    /// The side that has sent it.
    pub sender: Side,
}

/// Processes a frame of TCP.
pub(crate) fn see_tcp(frame: &TcpFrame, id: Option<ConnectionId>, state: &mut State, journal: &mut Journal) {
    state.now = frame.sighting.time;
    let event = state.streams.see(frame);
    if let Some(gaps) = id.map(|id| &mut state.connection_mut(id).gaps) {
        gaps.see(frame);
        let is_undecided = gaps.is_undecided();
        state.streams.watch(frame.stream, is_undecided);
    }
    let side = frame.client.or_else(|| state.connection(id?).client);
    if let Some((event, side)) = event.zip(side).filter(|(_, side)| id.is_some() || may_be_kafkas(frame, *side, state))
    {
        let ends = frame.ends.map(|end| state.names.machine(end));
        let happens = ConnectionEvent::Tcp(event);
        let case = EventCase { tcp: Some(frame), ..case(&happens, frame.sighting, (ends, side), id, state) };
        // In one direction, each connection seems to fail.
        if !case.connection.is_some_and(|connection| connection.gaps.lacks_direction()) {
            look(&case, id, Site::Frame(frame.sighting.frame), journal);
        }
        let (client, server, has_failed) = (case.client, case.server, case.is_unanswered() || case.waiting().is_some());
        learn(event, frame, (client.host, server), id.map(|id| (id, has_failed)), state);
        id.into_iter().for_each(|id| encrypted::learn(event, frame, id, state));
        if event == TcpEvent::Accepted {
            journal.reach((Party::Client(client), None), Purpose::Connects(server), (frame.sighting, None));
        }
    }
    let Some(id) = id else { return };
    let connection = state.connection_mut(id);
    connection.decryption.iter_mut().filter(|_| frame.fit.follows_gap()).for_each(Decryption::doubt);
    if event == Some(TcpEvent::Repeats) {
        connection.repeated_at = Some(frame.sighting.time);
    }
    if event == Some(TcpEvent::Closed) {
        connection.close(frame.sender);
        connection.tls.end().into_iter().for_each(|news| tell_of_tls(news, id, frame.sighting, state, journal));
    }
}

/// Whether anything speaks for Kafka at the server of a connection on which nothing was read. All others are not even remembered.
fn may_be_kafkas(frame: &TcpFrame, client: Side, state: &State) -> bool {
    let server = frame.ends[client.other() as usize];
    let (host, port) = (state.names.known_host(server.ip()), server.port());
    is_brokers(port)
        || state.ports.has_servers(port)
        || state.ports.has_tls(port)
        || is_of_examples(port)
        || state.advertised.has_port(port)
        || state.servers.kind(host, port, frame.is_controllers_port).is_some()
        || host.is_some_and(|host| state.servers.get(Machine { host, port }).is_kafka)
}

/// Records what an event says about a server, and about the way there. `connection` also tells whether a request has no answer.
fn learn(
    event: TcpEvent,
    frame: &TcpFrame,
    path @ (_, server): (Name, Machine),
    connection: Option<(ConnectionId, bool)>,
    state: &mut State,
) {
    let Sighting { frame: number, time: now } = frame.sighting;
    match (event, connection) {
        (TcpEvent::Accepted, _) => {
            state.servers.accepts(server, frame.ends[0].is_ipv4(), frame.sighting);
            state.clients.lost.remove(&path);
        }
        (TcpEvent::Refused | TcpEvent::AskedAgain, _) => {
            state.servers.all.entry(server).unreached_frame = number;
            if state.names.is(server.host, b"127.0.0.1") {
                state.servers.failed_at_localhost.insert(server.port, ());
            }
            state.servers.fails(server, now);
            state.clients.lost.remove(&path);
            state.advertised.is_refused |= state.advertised.find(server, &state.names).is_some();
        }
        (TcpEvent::Closed, Some((id, true))) if !state.connection(id).calls.is_answered() => {
            state.servers.fails(server, now)
        }
        // A large request may get lost because of its size.
        (TcpEvent::Repeats, Some((id, _))) if frame.lost[frame.sender as usize] < LARGE => {
            let calls = &state.connection(id).calls;
            let is_lost = |call: &&Call<Pending>| {
                calls.silence_before(call) >= IDLE && !call.fact.asked.is_of_node() && now - call.asked_at >= OVERDUE
            };
            match calls.next().filter(is_lost).map(|call| call.request) {
                Some(request) => _ = state.clients.lost.insert(path, (id, request)),
                None => _ = state.clients.lost.remove(&path),
            }
        }
        _ => {}
    }
}

/// Reads a segment with TLS records. Returns whether more of the connection could tell something.
pub(crate) fn see_tls(tls: &TlsSegment, state: &mut State, journal: &mut Journal) -> bool {
    let TlsSegment { ref segment, connection: id, sighting, sender } = *tls;
    let connection = state.connection_mut(id);
    let answers = |connection: &Connection| connection.unread().map_or(0, |exchange| exchange.answers);
    let before = answers(connection);
    let news = connection.tls.read(segment, (sender, sighting.time), connection.expected, connection.client.is_some());
    if has_data(segment) {
        connection.decryption[sender as usize].expect();
    }
    let is_answer = answers(connection) > before;
    news.into_iter().for_each(|news| tell_of_tls(news, id, sighting, state, journal));
    if is_answer {
        encrypted::answered(id, sighting, state, journal);
    }
    state.connection(id).tls.needs_more()
}

/// Something has become clear of a TLS connection. The side is the client.
fn tell_of_tls(
    (side, news): (Side, TlsEvent),
    id: ConnectionId,
    at: Sighting,
    state: &mut State,
    journal: &mut Journal,
) {
    let (connection, event) = (state.connection(id), ConnectionEvent::Tls(news));
    let (client, server) = tell(&event, at, (connection.ends, side), Some(id), state, journal);
    match (event, connection.unread()) {
        (ConnectionEvent::Tls(TlsEvent::Works), _) => {
            journal.reach((Party::Client(client), None), Purpose::Encrypts(server), (at, None));
            state.encrypted.lost.remove(&(client.host, server));
        }
        (ConnectionEvent::Tls(TlsEvent::Unreadable { .. }), Some(exchange)) => {
            let server = state.by_name(server, exchange);
            state.coverage.count_encrypted(server);
        }
        _ => {}
    }
}

/// A name server answers `asker`.
pub(crate) fn see_name(
    answer: &NameAnswer,
    asker: Option<IpAddr>,
    at: Sighting,
    state: &mut State,
    journal: &mut Journal,
) {
    if !answer.exists {
        state.advertised.record_unknown(&answer.name);
    }
    if let Some((event, ends)) = encrypted::resolved(answer, asker, at, state, journal) {
        tell(&event, at, (ends, Side::A), None, state, journal);
    }
}

/// Applies the rules to an event that is not TCP's. The side is the client. Returns it, and the server.
fn tell(
    event: &ConnectionEvent,
    at: Sighting,
    ends: ([Machine; 2], Side),
    id: Option<ConnectionId>,
    state: &State,
    journal: &mut Journal,
) -> (ClientKey, Machine) {
    let case = case(event, at, ends, id, state);
    look(&case, id, Site::Frame(at.frame), journal);
    (case.client, case.server)
}

/// A server answers with the PDU `id` in another protocol.
pub(crate) fn see_foreign(protocol: ForeignProtocol, id: PduId, pdu: &Pdu, state: &State, journal: &mut Journal) {
    let (ends, event) = (state.connection(pdu.connection).ends, ConnectionEvent::Answers(protocol));
    let case = case(&event, pdu.sighting, (ends, pdu.sender.other()), Some(pdu.connection), state);
    look(&case, Some(pdu.connection), Site::Pdu(id), journal);
}

fn case<'a>(
    event: &'a ConnectionEvent,
    at: Sighting,
    (ends, side): ([Machine; 2], Side),
    id: Option<ConnectionId>,
    state: &'a State,
) -> EventCase<'a> {
    let connection = id.map(|id| state.connection(id));
    let client = ClientKey {
        host: ends[side as usize].host,
        id: connection.and_then(|connection| connection.client_ids.last()?),
    };
    EventCase { event, at, tcp: None, side, client, server: ends[side.other() as usize], connection, state }
}

fn look(case: &EventCase, connection: Option<ConnectionId>, site: Site, journal: &mut Journal) {
    let library = case.state.library_of(case.client);
    let subject = Subject { who: Who::Client(case.client), scope: None, target: None, server: case.server };
    let (text, is_of_client) = case.event.words();
    let is_of_client = is_of_client.or(case.tcp.map(|tcp| tcp.sender == case.side));
    let sign = Some(Sign { text, is_of_client, connection });
    let occasion = Occasion { at: case.at, site, sign, subject, api: None, aim: None, library };
    EventCheck::look_at(OF_EVENTS, case, &mut Reporter::new(journal, occasion));
}
