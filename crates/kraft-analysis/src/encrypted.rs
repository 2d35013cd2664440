//! Draws conclusions from TLS connections that cannot be decrypted, and from the DNS lookups of their clients.

use std::net::IpAddr;

use kraft_diagnosis::checks::{NetworkEvent, endpoint, on_name_resolved};
use kraft_diagnosis::{Component, Engine, FindingOrigin, Recorder};
use kraft_net::{DnsKind, DnsMessage, IDLE_THRESHOLD, LARGE_SEGMENT, LOSS_TIMEOUT, TcpEvent, TcpFrame, seen};
use kraft_protocol::util::{ConnectionId, Endpoint, FrameRef, Name, NameKind};
use kraft_state::{
    Awaited, BootstrapContact, EncryptedClients, MAX_BOOTSTRAP_REQUESTS, State, SuspectName, update_latency,
};

/// The recorder for the connections from a host to a server.
fn recorder<'a>(
    client_host: Name,
    server: Endpoint,
    at: FrameRef,
    state: &'a State,
    engine: &'a mut Engine,
) -> Recorder<'a> {
    Recorder::new(
        engine,
        state,
        FindingOrigin::in_frame(at, Component::Endpoint { client_host, server }),
    )
}

/// Processes an encrypted response of a server.
pub(crate) fn on_response(id: ConnectionId, at: FrameRef, state: &mut State, engine: &mut Engine) {
    if let Some(session) = state.connection(id).undecrypted() {
        update_latency::on_encrypted_response(id, session.client, at, state);
    }

    let connection = state.connection(id);
    let Some(session) = connection.undecrypted().filter(|session| session.has_short_record) else {
        return;
    };
    let host = connection.endpoints[session.client].host;
    let server = connection.endpoints[session.client.other()];

    endpoint::on_encrypted_response(session, &mut recorder(host, server, at, state, engine));
    if let Some((_, balancer)) = connection.balancer {
        endpoint::on_encrypted_response(session, &mut recorder(balancer.host, server, at, state, engine));
    }

    let may_be_bootstrapping = session.has_client_hello && session.responses <= MAX_BOOTSTRAP_REQUESTS;
    let previous = state.clients.encrypted.contacts.get(&host);
    if !may_be_bootstrapping && previous.is_some() && state.clients.encrypted.servers.get(&server).is_some() {
        return;
    }

    let contact = BootstrapContact {
        server,
        server_by_name: state.server_by_sni(server, session),
        opened_at: if may_be_bootstrapping { Some(at.time) } else { None },
        connection: id,
        has_moved_on: false,
    };
    let is_parallel = previous
        .is_some_and(|previous| previous.connection != id && !state.connection(previous.connection).is_closed());
    state.clients.encrypted.record_response(host, contact, is_parallel);
}

/// Records that the client has abandoned an encrypted request, or that the request was lost on an idle connection: TCP
/// retransmits it in vain, or gets a reset.
pub(crate) fn on_tcp_event(event: TcpEvent, frame: &TcpFrame, id: ConnectionId, state: &mut State) {
    let connection = state.connection(id);
    let Some(session) = connection.undecrypted_without_gaps() else {
        return;
    };
    let Some(request) = session.pending_request else { return };
    if !session.has_short_record || session.responses == 0 {
        return;
    }

    let now = frame.frame_ref.time;
    let client = session.client;
    let path = (connection.endpoints[client].host, connection.endpoints[client.other()]);
    if event == TcpEvent::Closed && frame.sender == client {
        if session.is_overdue(now) && state.awaited_on(connection, request.started_at) != Some(Awaited::Ack) {
            // The next connection is accepted before its PROXY header names a client.
            let sender = connection.packet_endpoints()[client].host;
            state.clients.encrypted.abandoned_at.insert((sender, path.1), now);
        }
        return;
    }

    let waited = now - request.started_at;
    let is_lost = match event {
        TcpEvent::Closed => {
            let is_reset = frame.has(seen::RST) && !frame.has(seen::FIN) && session.alert.is_none();
            is_reset && waited < LOSS_TIMEOUT
        }
        TcpEvent::DataRetransmitted => {
            // The loss only counts once, because TCP keeps retransmitting after a new connection has replaced this one.
            let was_counted = connection
                .transport
                .retransmitted_at
                .is_some_and(|time| time - request.started_at >= LOSS_TIMEOUT);
            // A large request may be lost because of its size.
            let is_small = frame.lost_segment_size[client] < LARGE_SEGMENT;
            waited >= LOSS_TIMEOUT && is_small && !was_counted
        }
        _ => false,
    };
    if is_lost && request.idle_before >= IDLE_THRESHOLD {
        state
            .clients
            .encrypted
            .lost_requests
            .insert(path, (id, frame.frame_ref));
    }
    let (_, server) = path;
    state.endpoints.servers.all.entry(server).has_failed_after_response |= event == TcpEvent::Closed;
}

/// A failed DNS lookup of a name that a broker may have advertised.
pub(crate) struct UnresolvedBroker {
    /// The event for the checks.
    pub(crate) event: NetworkEvent,
    /// The host that has looked up the name.
    pub(crate) client: Endpoint,
    /// The broker from which the client may have received the name.
    pub(crate) server: Endpoint,
}

/// Processes a DNS response. `hosts` are its sender and its receiver. Returns `None` unless the name does not exist and a broker may
/// have advertised it.
pub(crate) fn on_dns_response(
    response: &DnsMessage,
    hosts: [IpAddr; 2],
    at: FrameRef,
    state: &mut State,
    engine: &mut Engine,
) -> Option<UnresolvedBroker> {
    let names = &state.names;
    let [resolver, querier] = hosts;
    if response.kind == DnsKind::Resolved {
        if let Some(cleared) = state.clients.encrypted.record_resolved(response, querier, at.time) {
            let server = Endpoint::host_only(cleared.name);
            on_name_resolved(&mut recorder(cleared.client_host, server, at, state, engine));
        }
        return None;
    }

    let find_suspect = |clients: &EncryptedClients| {
        // A resolver on the same machine is queried from a loopback address, which says nothing about the client.
        let querying_host = if querier.is_loopback() {
            None
        } else {
            Some(names.known_host(querier)?)
        };
        let client_host = clients.recently_connected_host(querying_host, at.time)?;
        Some(SuspectName {
            name: names.intern(NameKind::Host, &response.name),
            client_host,
        })
    };
    let lookup = state
        .clients
        .encrypted
        .record_nxdomain(response, querier, at.time, find_suspect);
    let suspect = lookup.suspect?;
    Some(UnresolvedBroker {
        event: NetworkEvent::UnknownHost {
            name: suspect.name,
            resolver: names.host(resolver),
            since: lookup.first,
        },
        client: Endpoint::host_only(suspect.client_host),
        server: state.clients.encrypted.contacts.get(&suspect.client_host)?.server,
    })
}
