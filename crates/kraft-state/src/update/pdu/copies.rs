//! Decides whether a PDU is a copy of another one.
//!
//! The TCP headers show which connections are copies from the other side of a NAT. Only a complete request and response
//! can prove that a host is a TCP proxy (see [`RelayOutcome`]). Until then, the PDUs that the host forwards are only
//! suspected to be copies.

use kraft_net::{Exchange, MessageHash, ProxyHost, RelayOutcome, Side, WatchedRequest};
use kraft_protocol::bytes::Tape;
use kraft_protocol::object_tree::spec_of;
use kraft_protocol::schema::messages::{
    API_VERSIONS_REQUEST, CONSUMER_GROUP_HEARTBEAT_REQUEST, DESCRIBE_CLUSTER_REQUEST, FIND_COORDINATOR_REQUEST,
    HEARTBEAT_REQUEST, METADATA_REQUEST, PRODUCE_REQUEST, SASL_HANDSHAKE_REQUEST, SYNC_GROUP_REQUEST,
};
use kraft_protocol::schema::{ApiVersion, values_outside_records};
use kraft_protocol::util::{ConnectionId, Direction, Endpoint, FrameRef, PduId};

use super::DecodedPdu;
use crate::model::connection::PendingRequest;
use crate::model::connection::copies::{CopyStatus, SuspectedPdu};
use crate::model::connection::usage::is_workload_api;
use crate::state::State;

/// The APIs whose requests have records or a member id. Two clients do not send the same one by chance.
const DISTINCTIVE_APIS: [i16; 4] = [
    PRODUCE_REQUEST.key,
    HEARTBEAT_REQUEST.key,
    SYNC_GROUP_REQUEST.key,
    CONSUMER_GROUP_HEARTBEAT_REQUEST.key,
];

/// The APIs in whose responses a proxy that knows Kafka replaces the addresses of the brokers with its own.
const APIS_WITH_ADDRESSES: [i16; 3] = [
    METADATA_REQUEST.key,
    FIND_COORDINATOR_REQUEST.key,
    DESCRIBE_CLUSTER_REQUEST.key,
];

/// Determines and records the status of a new PDU, and returns whether the PDU has to be diagnosed. If a proxy may
/// forward the PDU, its hash is stored in `pending`.
pub(super) fn classify(decoded: &DecodedPdu, pending: &mut PendingRequest, state: &mut State) -> bool {
    let DecodedPdu {
        dissection,
        new_pdu,
        pdu,
        expects_response,
        ..
    } = *decoded;
    let client_side = decoded.client_side();
    let connection = state.connection_mut(pdu.connection);
    let is_watched = connection.copy.proxy.is_watched();
    if new_pdu.exchange.is_some() || !expects_response {
        connection.copy.proxy.exchanges = connection.copy.proxy.exchanges.saturating_add(1);
    }

    let status = match (&new_pdu.exchange, new_pdu.correlation_id, dissection.api) {
        _ if connection.copy.is_duplicate => CopyStatus::Duplicate,
        (Some(exchange), ..) => classify_response(exchange, decoded, state),
        (None, Some(_), Some(ApiVersion { key, .. })) if is_watched && dissection.direction == Direction::Request => {
            let hash = MessageHash::of_request(pdu.captured);
            let request = WatchedRequest {
                correlation_id: new_pdu.correlation_id,
                ..watched_request(new_pdu.id, pdu.frame, hash, pdu.connection, client_side, state)
            };
            pending.hash = Some(hash);
            classify_request(request, key, expects_response, state)
        }
        _ if connection.is_copy() => CopyStatus::Forwarded,
        _ => CopyStatus::Original,
    };

    let connection = state.connection(pdu.connection);
    if connection.copy.sidecar.is_some() && connection.is_plaintext() {
        let path = (
            connection.packet_endpoints()[client_side].host,
            decoded.server(connection),
        );
        state.connections.copies.plaintext_sidecars.insert(path, ());
    }

    match status {
        CopyStatus::Original => true,
        CopyStatus::Forwarded | CopyStatus::Duplicate => {
            state.connections.copies.add_copy(new_pdu.id, status);
            false
        }
        CopyStatus::Suspected => {
            let connection = state.connection(pdu.connection);
            let server = decoded.server(connection);
            let sender = connection.packet_endpoints()[client_side].host;
            state.connections.copies.add_suspect(SuspectedPdu {
                id: new_pdu.id,
                connection: pdu.connection,
                client: connection.client_key(client_side, new_pdu.id),
                sender: ProxyHost::of_client(sender, server, &state.names),
                server,
            });
            // Diagnosing the copy of a Produce response would find the same offsets twice, and so invent lost records.
            dissection.api.is_some_and(|api| is_same_for_all_clients(api.key))
        }
    }
}

/// Whether all clients of one kind open their connections with the same request of this API, and get the same response.
///
/// The nodes of a cluster are clients of each other, so such an exchange may be nested in another one by chance.
/// Between nodes, it therefore does not prove a proxy. Diagnosing such an exchange twice does no harm, because it only
/// describes its own connection.
fn is_same_for_all_clients(key: i16) -> bool {
    key == API_VERSIONS_REQUEST.key || key == SASL_HANDSHAKE_REQUEST.key
}

/// Describes a request, without its correlation id.
fn watched_request(
    id: PduId,
    frame: FrameRef,
    hash: MessageHash,
    connection: ConnectionId,
    client: Side,
    state: &State,
) -> WatchedRequest {
    let endpoints = state.connection(connection).packet_endpoints();
    let sidecar = state.connection(connection).copy.sidecar;
    let server = sidecar.unwrap_or(endpoints[client.other()]);
    WatchedRequest {
        id,
        frame,
        hash,
        correlation_id: None,
        connection,
        sender: ProxyHost::of_client(endpoints[client].host, server, &state.names),
        receiver: ProxyHost::of(server.host, &state.names),
        server,
    }
}

/// Compares a request, whose API has this `key`, with the requests that its sender has received.
fn classify_request(request: WatchedRequest, key: i16, expects_response: bool, state: &mut State) -> CopyStatus {
    let leg = &state.connection(request.connection).copy.proxy;
    let proxies = &state.connections.copies.proxies;
    let may_be_forwarded = expects_response || proxies.get(&request.receiver).is_some();

    let relayed = &state.connections.copies.relayed;
    let is_distinctive = expects_response && DISTINCTIVE_APIS.contains(&key);
    let is_plausible = |inbound: &WatchedRequest| may_be_renumbered(inbound, &request, is_distinctive, state);
    let inbound = relayed
        .find_inbound(&request, |_| true)
        .or_else(|| relayed.find_inbound(&request.unnumbered(), is_plausible));
    let status = match inbound {
        None => CopyStatus::Original,
        Some(_) if leg.is_refuted => CopyStatus::Original,
        Some(inbound) if leg.is_outbound || is_from_sidecar(&inbound, &request, state) => CopyStatus::Forwarded,
        // Where everything runs on one host, a client sends the same ApiVersions or Metadata to each broker at once.
        Some(inbound) if inbound.sender == request.sender && !is_workload_api(key) => CopyStatus::Original,
        Some(inbound) if proxies.get(&inbound.receiver) == Some(&request.sender) => CopyStatus::Forwarded,
        Some(inbound) if may_be_dual_write(&inbound, &request, state) => CopyStatus::Original,
        Some(_) if !expects_response => CopyStatus::Original,
        Some(_) if state.connections.copies.can_suspect() => CopyStatus::Suspected,
        Some(_) => {
            state.connections.copies.uncompared += 1;
            CopyStatus::Original
        }
    };

    if status == CopyStatus::Original {
        state.connection_mut(request.connection).copy.proxy.is_outbound = false;
        state.clear_suspects(request.connection);
    } else if let Some(inbound) = &inbound {
        let copies = &mut state.connections.copies;
        copies.relayed.add_outbound(inbound, &request);
        copies.original_frames.insert(request.id, inbound.frame);
    }
    if let (CopyStatus::Forwarded, Some(inbound)) = (status, inbound) {
        state.mark_inbound(inbound.connection);
        state.mark_outbound(request.connection);
    }
    if may_be_forwarded {
        state.watch_inbound(request);
        // Otherwise, the client's next request with the same content would look like a copy of this copy.
        if status == CopyStatus::Original || !request.is_local() {
            state.watch_inbound(request.unnumbered());
        }
    }
    status
}

/// Whether two requests that differ only in their correlation ids may be the legs of a proxy.
///
/// Consumers with the same client id send the same Fetch requests, and get the same responses. So unless the request
/// `is_distinctive`, the path must show a proxy, too: it leads through three hosts, or was proven by another request.
fn may_be_renumbered(inbound: &WatchedRequest, outbound: &WatchedRequest, is_distinctive: bool, state: &State) -> bool {
    let connection = state.connections.all.get(inbound.connection.0);
    // A client repeats the requests of a connection that it has given up.
    if connection.is_none_or(|connection| connection.is_closed()) {
        return false;
    }
    let has_three_hosts = inbound.receiver == outbound.sender && !inbound.is_local() && !outbound.is_local();
    let routes = &state.connections.copies.renumbering_routes;
    is_distinctive || has_three_hosts || routes.get(&(inbound.server, outbound.server)).is_some()
}

/// Whether `inbound` was redirected to a sidecar, and `request` leaves the same host without being redirected.
fn is_from_sidecar(inbound: &WatchedRequest, request: &WatchedRequest, state: &State) -> bool {
    let is_redirected = |request: &WatchedRequest| state.connection(request.connection).copy.sidecar.is_some();
    is_redirected(inbound) && !is_redirected(request) && inbound.sender == request.sender
}

/// Compares a ClientHello with those that were sent to a loopback address. Its random bytes (RFC 8446, section 4.1.2) prove
/// a copy at once, also if the handshake fails or nothing is decrypted.
pub fn classify_client_hello(captured: &[u8], connection: ConnectionId, client: Side, state: &mut State) {
    /// The offset at which the random bytes end in the record.
    const RANDOM_END: usize = 43;

    // A handshake record that starts with a ClientHello. A proxy may split the rest into other segments.
    let Some(start @ [22, 3, _, _, _, 1, ..]) = captured.get(..RANDOM_END) else {
        return;
    };
    if state.connection(connection).is_copy() {
        return;
    }
    let id = state.capture.pdus.next_id();
    let hello = watched_request(
        id,
        state.latest_frame(),
        MessageHash::of(start),
        connection,
        client,
        state,
    );
    if hello.receiver == ProxyHost::Loopback {
        state.watch_inbound(hello);
    } else if state
        .connections
        .copies
        .relayed
        .find_inbound(&hello, |_| true)
        .is_some()
    {
        state.mark_outbound(connection);
    }
}

/// Whether two identical requests may be those of one program that uses two clusters, at least one on its own host.
///
/// Two new clusters also give identical responses, so only Metadata responses tell two clusters from the two legs of a
/// proxy: both legs report the same cluster id, and that cluster advertises only one of the two server addresses. A
/// connection that began before the capture may have no Metadata response.
fn may_be_dual_write(inbound: &WatchedRequest, outbound: &WatchedRequest, state: &State) -> bool {
    let has_same_sender = inbound.sender == outbound.sender;
    if !has_same_sender && inbound.sender != ProxyHost::Loopback {
        return false;
    }
    let servers = [inbound.server, outbound.server];
    let is_advertised = |server: &Endpoint| state.advertiser_of(*server).is_some();
    match servers.map(|server| state.endpoints.cluster_of_server(server)) {
        [Some(one), Some(other)] => one != other || (has_same_sender && servers.iter().all(is_advertised)),
        _ => has_same_sender && !state.connection(outbound.connection).transport.gaps.lacks_start,
    }
}

/// Returns the copy status of a response, which is the same as that of its request. The response may also confirm or
/// refute that another connection is the outbound leg of a proxy.
fn classify_response(exchange: &Exchange<PendingRequest>, decoded: &DecodedPdu, state: &mut State) -> CopyStatus {
    if let Some(hash) = exchange.fact.hash {
        let pdu = decoded.pdu;
        let unnumbered = watched_request(
            exchange.request,
            pdu.frame,
            hash,
            pdu.connection,
            pdu.sender.other(),
            state,
        );
        let request = WatchedRequest {
            correlation_id: decoded.new_pdu.correlation_id,
            ..unnumbered
        };
        if state.connections.copies.relayed.has_dropped(&request) {
            state.connections.copies.add_dropped(request.receiver);
        }
        let key = exchange.api.key;
        let hash_of_response = || match decoded.body {
            Some(_) if APIS_WITH_ADDRESSES.contains(&key) => hash_without_addresses(pdu.captured, decoded.tape),
            _ => MessageHash::of_response(pdu.captured),
        };
        for request in [request, unnumbered] {
            if let Some(outcome) = state.connections.copies.relayed.on_response(&request, hash_of_response) {
                apply_outcome(outcome, &request, key, state);
            }
        }
    }
    state.connections.copies.status(exchange.request)
}

fn hash_without_addresses(captured: &[u8], tape: &Tape) -> MessageHash {
    let mut hash = MessageHash::of(());
    for (field, at, len, _) in values_outside_records(tape.body()) {
        if !matches!(spec_of(field).name, "Host" | "Port") {
            hash = MessageHash::of((hash, captured.get(at as usize..at as usize + len as usize)));
        }
    }
    hash
}

/// Records what the response to `inbound`, whose API has this `key`, has shown about its server.
fn apply_outcome(outcome: RelayOutcome, inbound: &WatchedRequest, key: i16, state: &mut State) {
    let host = inbound.receiver;
    match outcome {
        // Nodes on different hosts do not reach each other by a loopback address, so if the proxy receives on
        // loopback and sends from another address, a nested exchange of any API proves it.
        RelayOutcome::Nested(sender, _) if sender == host && is_same_for_all_clients(key) => {}
        RelayOutcome::Nested(sender, server) => {
            state.confirm_proxy(host, sender);
            if inbound.correlation_id.is_none() {
                let routes = &mut state.connections.copies.renumbering_routes;
                routes.insert((inbound.server, server), ());
            }
        }
        RelayOutcome::Unconfirmed(outbound) => state.doubt_proxy(host, outbound, false),
        // A proxy that knows Kafka removes the versions that it cannot read.
        RelayOutcome::Refuted(_) if key == API_VERSIONS_REQUEST.key => {}
        RelayOutcome::Refuted(outbound) => state.doubt_proxy(host, outbound, true),
    }
}
