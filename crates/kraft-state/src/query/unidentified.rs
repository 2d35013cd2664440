//! Which servers of the [survey](crate::model::endpoint::survey) may be Kafka's, given the rest of the capture.

use std::cmp::Reverse;
use std::net::{IpAddr, SocketAddr};

use foldhash::HashSet;
use kraft_net::ports::{ASSUMED_PORTS, is_well_known_port};
use kraft_protocol::util::{Endpoint, Name};

use crate::model::client::encrypted::is_like_broker;
use crate::model::connection::parties::ClientRole;
use crate::model::endpoint::hosts::HostSet;
use crate::model::endpoint::lookups::first_label;
use crate::model::endpoint::survey::{ClientAndServer, TlsServer};
use crate::state::State;

/// The reason why the TLS of a server may carry Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsHint {
    /// No Kafka request of these hosts was read, and the port is one of the `ASSUMED_PORTS`.
    AssumedPort,
    /// Kafka was decrypted on this port of another host.
    DecryptedPort,
    /// A broker runs on the same host.
    BrokerHost,
    /// No Kafka request of these hosts was read, so any server may be the Kafka server that the user is looking for.
    NoKafka,
}

/// A server whose TLS connections were not dissected, and may carry Kafka.
#[derive(Clone, Copy, Debug)]
pub struct UnidentifiedTls<'a> {
    /// The address of the server.
    pub address: SocketAddr,
    /// The connections to the server.
    pub tls: &'a TlsServer,
    /// Why they may carry Kafka.
    pub hint: TlsHint,
    /// Whether they likely hide Kafka traffic, so that the capture was not read in full.
    pub is_unread: bool,
}

impl UnidentifiedTls<'_> {
    /// The server, by the name that its clients use if that is known.
    pub fn by_name(&self, state: &State) -> Endpoint {
        state.server_by_name(self.address, self.tls.name.as_deref())
    }
}

/// Whether neither end of a connection has a part in readable Kafka traffic, and the server speaks no other protocol.
fn is_unidentified((client, server): ClientAndServer, state: &State) -> bool {
    !state.may_have_requests(client)
        && !state.may_have_requests(server.ip())
        && !state.endpoints.survey.is_foreign(server)
}

/// Whether a server is assumed to be Kafka's only because of its port.
pub fn has_assumed_port(ends @ (_, server): ClientAndServer, state: &State) -> bool {
    ASSUMED_PORTS.contains(&server.port()) && is_unidentified(ends, state)
}

/// Whether a server may be the one that the user looks for. If other hosts have readable requests, its port must suggest
/// that. Kafka may be behind port 443, too, but hardly if encrypted Kafka was found elsewhere.
pub fn may_be_sought(ends @ (_, server): ClientAndServer, state: &State) -> bool {
    if state.capture.coverage.has_requests {
        return has_assumed_port(ends, state);
    }
    let is_beside_kafka = is_well_known_port(server.port()) && !state.clients.encrypted.servers.is_empty();
    !is_beside_kafka && is_unidentified(ends, state)
}

/// Whether a host may look for Kafka under a name. If other hosts have readable requests, the name must suggest that.
pub fn may_be_sought_name(host: IpAddr, name: &[u8], state: &State) -> bool {
    !state.capture.coverage.has_requests
        || (is_like_broker(name) && !state.may_have_requests(host))
        || state
            .names
            .known_host(host)
            .is_some_and(|host| may_be_peer_name(host, name, state))
}

/// Whether a host that has a node looks up a name that suggests another node, such as `kafka-2` or `controller0`.
pub fn may_be_peer_name(host: Name, name: &[u8], state: &State) -> bool {
    let is_numbered = first_label(name).last().is_some_and(u8::is_ascii_digit);
    state.endpoints.servers.has_node(host) && is_numbered && (is_like_broker(name) || name.starts_with(b"controller"))
}

/// The servers whose TLS may carry Kafka, starting with the one that has the most connections.
pub fn tls_servers(state: &State) -> Vec<UnidentifiedTls<'_>> {
    let mut servers = Vec::new();
    if state.endpoints.survey.tls.is_empty() {
        return servers;
    }
    let broker_hosts = broker_hosts(state);
    let with_clients = hosts_with_readable_clients(state);
    for (address, tls) in state.endpoints.survey.tls.iter() {
        let Some(hint) = hint_for(address, tls, &broker_hosts, state) else {
            continue;
        };
        let is_unread = match hint {
            TlsHint::AssumedPort | TlsHint::DecryptedPort => tls.with_data > 0,
            TlsHint::BrokerHost => !with_clients.contains(&state.host_set(state.names.host(address.ip()))),
            TlsHint::NoKafka => false,
        };
        servers.push(UnidentifiedTls {
            address,
            tls,
            hint,
            is_unread,
        });
    }
    servers.sort_by_key(|server| (Reverse(server.tls.connections()), server.tls.first.frame));
    servers
}

/// Why the TLS of a server may carry Kafka. Returns `None` if it does not, or if the server is known as Kafka anyway.
fn hint_for(address: SocketAddr, tls: &TlsServer, broker_hosts: &HashSet<Name>, state: &State) -> Option<TlsHint> {
    let host = state.names.known_host(address.ip());
    let port = address.port();
    if state.is_known_server(address) || tls.connections() == 0 || state.endpoints.survey.is_foreign(address) {
        None
    } else if state.capture.ports.decrypted.contains(&port) {
        Some(TlsHint::DecryptedPort)
    } else if has_assumed_port((tls.client, address), state) {
        Some(TlsHint::AssumedPort)
    } else if !is_well_known_port(port) && host.is_some_and(|host| broker_hosts.contains(&host)) {
        Some(TlsHint::BrokerHost)
    } else if may_be_sought((tls.client, address), state) && (tls.handshakes > 0 || !is_well_known_port(port)) {
        Some(TlsHint::NoKafka)
    } else {
        None
    }
}

/// The hosts that serve clients, are advertised, or send the requests of a node.
fn broker_hosts(state: &State) -> HashSet<Name> {
    let mut hosts = HashSet::default();
    let serving = state
        .endpoints
        .servers
        .all
        .iter()
        .filter(|(_, server)| server.is_broker);
    hosts.extend(serving.map(|(address, _)| address.host));
    hosts.extend(state.endpoints.advertised.all().map(|(address, _)| address.host));
    hosts.extend(state.cluster.brokers.newest().map(|(_, process)| process.listener.host));
    for connection in state.connections() {
        let Some(client) = connection.client else { continue };
        if connection.is_from_node() {
            hosts.insert(connection.endpoints[client].host);
        }
    }
    hosts
}

/// The sets of related hosts in which readable messages show a working application. Evicted clients are assumed to have
/// worked.
fn hosts_with_readable_clients(state: &State) -> HashSet<HostSet> {
    let all = state.clients.all.iter();
    let clients = all.filter(|(key, _)| state.role_of(*key) == ClientRole::Application);
    let at_work = clients.filter(|(_, client)| client.is_served || state.activity_of(client).next().is_some());
    let keys = at_work.map(|(key, _)| key).chain(state.evicted.clients.iter().copied());
    keys.map(|key| state.host_set(key.host)).collect()
}
