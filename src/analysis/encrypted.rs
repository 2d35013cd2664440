//! Learns from connections that nobody can decrypt, and from the names that their clients may look for.

use std::net::IpAddr;

use crate::bytes::name::{Endpoint, Name, NameKind};
use crate::bytes::pdu::{ConnectionId, FrameRef};
use crate::facts::client::ClientKey;
use crate::findings::check::NetworkEvent;
use crate::findings::journal::Journal;
use crate::findings::subject::{Goal, Party};
use crate::net::dns::DnsResponse;
use crate::net::tcp::{IDLE_THRESHOLD, LARGE_SEGMENT, LOSS_TIMEOUT, TcpEvent, TcpFrame, seen};
use crate::rules::security::encrypted::LOGIN_REQUESTS;
use crate::state::State;
use crate::state::encrypted::{BootstrapContact, EncryptedClients, MAX_BOOTSTRAP_REQUESTS};

fn party(host: Name) -> (Party, Option<Name>) {
    (Party::Client(ClientKey { host, id: None }), None)
}

/// A server has answered a request.
pub(super) fn on_response(id: ConnectionId, at: FrameRef, state: &mut State, journal: &mut Journal) {
    let connection = state.connection(id);
    let Some(exchange) = connection.undecrypted().filter(|exchange| exchange.has_short_record) else {
        return;
    };
    let host = connection.endpoints[exchange.client as usize].host;
    let server = connection.endpoints[exchange.client.other() as usize];
    let is_admitted = exchange.has_client_hello && exchange.responses == LOGIN_REQUESTS + 1;
    let purposes = [Goal::Served(server), Goal::Kafka]
        .into_iter()
        .chain(is_admitted.then_some(Goal::Admits(server)));
    purposes.for_each(|purpose| journal.resolve(party(host), purpose, (at, None)));
    let opened_at = (exchange.has_client_hello && exchange.responses <= MAX_BOOTSTRAP_REQUESTS).then_some(at.time);
    if opened_at.is_none()
        && state.encrypted.servers.get(&server).is_some()
        && state.encrypted.contacts.get(&host).is_some()
    {
        return;
    }
    let new = BootstrapContact {
        server,
        server_by_name: state.server_by_sni(server, exchange),
        opened_at,
        connection: id,
        has_moved_on: false,
    };
    let before = state
        .encrypted
        .contacts
        .get(&host)
        .map(|old| old.connection)
        .filter(|old| *old != id);
    let is_beside = before.is_some_and(|old| !state.connection(old).is_closed());
    state.encrypted.record_response(host, new, is_beside);
}

/// Records that a request is given up, or gets lost on an idle connection: TCP repeats it in vain, or it is answered with a reset.
pub(super) fn on_tcp_event(event: TcpEvent, frame: &TcpFrame, id: ConnectionId, state: &mut State) {
    let connection = state.connection(id);
    let now = frame.frame_ref.time;
    let Some(exchange) = connection
        .undecrypted_without_gaps()
        .filter(|it| it.has_short_record && it.responses > 0)
    else {
        return;
    };
    let (Some(request), client) = (exchange.pending_request, exchange.client) else {
        return;
    };
    let path = (
        connection.endpoints[client as usize].host,
        connection.endpoints[client.other() as usize],
    );
    let is_reset = frame.has(seen::RST) && !frame.has(seen::FIN) && exchange.alert.is_none();
    let is_lost = match event {
        TcpEvent::Closed if frame.sender == client => {
            if exchange.is_overdue(now) && connection.retransmitted_at.is_none() {
                state.encrypted.abandoned_at.insert(path, now);
            }
            return;
        }
        TcpEvent::Closed => is_reset && now - request.started_at < LOSS_TIMEOUT,
        // TCP goes on repeating after a new connection has replaced this one. And a large request may get lost because of its size.
        TcpEvent::DataRetransmitted => {
            let is_known = connection
                .retransmitted_at
                .is_some_and(|at| at - request.started_at >= LOSS_TIMEOUT);
            !is_known
                && now - request.started_at >= LOSS_TIMEOUT
                && frame.lost_segment_size[client as usize] < LARGE_SEGMENT
        }
        _ => false,
    };
    if is_lost && request.idle_before >= IDLE_THRESHOLD {
        state.encrypted.lost_requests.insert(path, (id, frame.frame_ref));
    }
}

/// A name server answers `asker`. If a broker may have advertised a name that it lacks, returns that event, its client and the broker.
pub(super) fn on_dns_response(
    answer: &DnsResponse,
    asker: Option<IpAddr>,
    at: FrameRef,
    State { encrypted, names, .. }: &mut State,
    journal: &mut Journal,
) -> Option<(NetworkEvent, [Endpoint; 2])> {
    if answer.exists {
        let (name, host) = encrypted.record_resolved(&answer.name, at.time, |name| names.equals(name, &answer.name))?;
        journal.resolve(party(host), Goal::Connects(Endpoint::host_only(name)), (at, None));
        return None;
    }
    // A resolver on the same machine is asked from an address that says nothing of the client.
    let suspect = |known: &EncryptedClients| {
        let asker = match asker? {
            address if address.is_loopback() => None,
            address => Some(names.known_host(address)?),
        };
        let host = known.recently_connected_host(asker, at.time)?;
        Some((names.intern(NameKind::Host, &answer.name), host))
    };
    let lookup = encrypted.record_nxdomain(&answer.name, at.time, suspect);
    let (name, host) = lookup.suspect?;
    let server = encrypted.contacts.get(&host)?.server;
    Some((
        NetworkEvent::UnknownHost {
            name,
            since: lookup.first,
        },
        [Endpoint::host_only(host), server],
    ))
}
