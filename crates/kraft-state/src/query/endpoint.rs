//! What is at an address: whether it is Kafka's, its host name, and the broker or controller that listens there.

use std::net::{IpAddr, SocketAddr};

use kraft_net::ports::{is_common_broker_port, is_variant_of, resembles_default_port};
use kraft_net::tls::TlsSession;
use kraft_protocol::util::{Endpoint, Name, NameKind, is_loopback};

use crate::model::connection::Connection;
use crate::model::endpoint::advertised::{AdvertisedBroker, AdvertisedListeners};
use crate::model::endpoint::server::ServerKind;
use crate::model::endpoint::survey::ClientAndServer;
use crate::state::State;

impl State {
    /// Returns `server` with the host name from the client's SNI, or unchanged if there is none.
    pub fn server_by_sni(&self, server: Endpoint, session: &TlsSession) -> Endpoint {
        let Some(sni) = session.host.as_deref() else {
            return server;
        };
        let host = self.names.intern(NameKind::Host, sni.as_bytes());
        if host.is_known() {
            Endpoint { host, ..server }
        } else {
            server
        }
    }

    /// A server of the survey by this name, or else by its address.
    pub fn server_by_name(&self, address: SocketAddr, name: Option<&str>) -> Endpoint {
        let mut server = self.names.endpoint(address);
        if let Some(name) = name {
            server.host = self.names.intern(NameKind::Host, name.as_bytes());
        }
        server
    }

    /// The client's host and the server of a connection, as the survey has them. Returns `None` without the TCP handshake.
    pub fn surveyed_ends(&self, connection: &Connection) -> Option<ClientAndServer> {
        let stream = self.connections.streams.get(connection.transport.stream?)?;
        let client = stream.tcp.client?;
        Some((stream.addresses[client].ip(), stream.addresses[client.other()]))
    }

    /// Whether the capture shows that an address is Kafka's: it has responded to a request, one was decrypted on its way there, or
    /// a broker has advertised or registered it.
    pub fn is_known_server(&self, address: SocketAddr) -> bool {
        let Some(host) = self.names.known_host(address.ip()) else {
            return false;
        };
        let server = Endpoint {
            host,
            port: address.port(),
        };
        let known = self.endpoints.servers.get(server);
        let is_in = |listeners| {
            self.find_listener(server, listeners)
                .is_some_and(|found| found.is_certain)
        };
        known.is_kafka
            || known.has_decrypted_request
            || is_in(&self.endpoints.advertised)
            || is_in(&self.endpoints.registered)
    }

    /// Whether anything suggests Kafka at the server of a stream on which nothing was read. Other servers are not even
    /// stored.
    pub fn may_be_kafka_server(&self, server: SocketAddr) -> bool {
        let host = self.names.known_host(server.ip());
        let port = server.port();
        is_common_broker_port(port)
            || self.capture.ports.is_server_port(port)
            || self.capture.ports.is_tls_only_port(port)
            || resembles_default_port(port)
            || self.endpoints.advertised.has_port(port)
            || self
                .endpoints
                .servers
                .kind(host, port, self.capture.ports.is_controller_port(port))
                .is_some()
            || self.is_known_server(server)
    }

    /// The broker that advertises `server`: by its address, by its host name from DNS or TLS, or else by its port
    /// alone. Returns `None` if no broker can.
    pub fn advertiser_of(&self, server: Endpoint) -> Option<AdvertisedBroker> {
        self.find_listener(server, &self.endpoints.advertised)
    }

    fn find_listener(&self, server: Endpoint, advertised: &AdvertisedListeners) -> Option<AdvertisedBroker> {
        let by_name = || {
            let (Endpoint { host, .. }, _) = advertised.find_name(&self.names.bytes(self.host_name_of(server)?))?;
            advertised
                .find(Endpoint { host, ..server }, &self.names)
                .filter(|found| found.is_certain)
        };
        match advertised.find(server, &self.names)? {
            found if found.is_certain => Some(found),
            guess => by_name().or(Some(guess)),
        }
    }

    /// The id of the node that listens at an address: it advertises or has registered the address, or is the only one that
    /// fetches from that host. Returns `None` if the capture does not tell.
    pub fn node_at(&self, address: Endpoint) -> Option<i32> {
        let advertised = self.advertiser_of(address);
        if let Some(advertised) = advertised.filter(|advertised| advertised.is_certain) {
            return advertised.broker;
        }
        if let Some(listener) = self.cluster.listeners.latest(address) {
            return Some(listener.broker.id);
        }
        // A port that has never accepted a connection may not belong to the node on that host. The active controller
        // does not fetch, so the node that fetches from a controller's host may be a different node.
        let server = self.endpoints.servers.get(address);
        if !server.is_up || server.is_controller {
            return None;
        }
        self.endpoints.servers.only_node_on(address.host)
    }

    /// The id of the broker or controller that has responded at an address. Returns `None` if it is unknown, or if the
    /// address may be that of several. A broker may advertise an address at which it is not, so that alone does not count.
    pub fn responder_at(&self, address: Endpoint) -> Option<i32> {
        let server = self.endpoints.servers.get(address);
        if server.is_controller {
            let node = self.cluster.quorum_nodes.get(server.node?)?.node;
            let is_alone = !server.has_several_nodes && server.voters.is_none_or(|voters| voters == [node; 2]);
            return is_alone.then_some(node);
        }
        if !server.is_broker || self.endpoints.advertised.shared.get(&address).is_some() {
            return None;
        }
        self.node_at(address)
    }

    /// The broker that advertises `server`, to which `client_host` tries to connect. Returns `None` unless the client
    /// may have received the advertised address. This check is needed because an advertised host name matches any IP
    /// address with the same port.
    pub fn advertised_to(&self, client_host: Name, server: Endpoint) -> Option<AdvertisedBroker> {
        let found = self.advertiser_of(server)?;
        let may_know =
            self.path_facts(client_host, server).has_advertised || is_loopback(&self.names.bytes(client_host));
        if may_know { Some(found) } else { None }
    }

    /// Whether the traffic shows that an address is a broker's, whatever its port suggests.
    pub fn is_broker_address(&self, address: Endpoint) -> bool {
        let server = self.endpoints.servers.get(address);
        !server.is_controller && (server.is_broker || self.advertiser_of(address).is_some())
    }

    /// Whether a host has a node whose quorum has no leader. Such a node keeps trying all controllers.
    pub fn seeks_leader(&self, host: Name) -> bool {
        let quorum = || self.quorum_of(self.cluster_at(Endpoint::host_only(host)));
        self.endpoints.servers.has_node(host) && quorum().is_some_and(|quorum| quorum.leaderless().is_some())
    }

    /// Whether a host that connects to a server must expect a controller there: the user has configured the port, or the host
    /// seeks a leader, and a controller of its cluster has such a port.
    pub fn is_controller_port(&self, client_host: Name, server: Endpoint) -> bool {
        let of_cluster = self.host_facts(client_host).controller_port;
        let is_of_peer =
            of_cluster.is_some_and(|port| is_variant_of(server.port, port)) && self.seeks_leader(client_host);
        (is_of_peer || self.capture.ports.is_controller_port(server.port)) && !self.is_broker_address(server)
    }

    /// The evidence that a host looks for a controller at a server, or `None` if there is none.
    pub fn server_kind(&self, client_host: Name, server: Endpoint) -> Option<ServerKind> {
        self.endpoints.servers.kind(
            Some(server.host),
            server.port,
            self.is_controller_port(client_host, server),
        )
    }

    /// The host name of a server, from TLS or else from DNS. Returns `None` if the capture has none, or several, or if the
    /// server is not given by an IP address.
    pub fn host_name_of(&self, server: Endpoint) -> Option<Name> {
        let host = self.names.bytes(server.host);
        let address: IpAddr = std::str::from_utf8(&host).ok()?.parse().ok()?;
        let name = match self.endpoints.host_names.from_sni.get(&server) {
            Some(name) => name.as_deref()?,
            None => self.resolved_name(address)?,
        };
        // Some clients send the address as the server name.
        if *name == *host {
            return None;
        }
        Some(self.names.intern(NameKind::Host, name)).filter(|name| name.is_known())
    }

    /// The name that DNS has resolved to `address`, counting only queries from localhost and from hosts that have tried
    /// to reach Kafka. Returns `None` if there are several names, because it is unknown which one the Kafka client
    /// uses.
    fn resolved_name(&self, address: IpAddr) -> Option<&[u8]> {
        let answers = self.endpoints.host_names.from_dns.get(&address)?.iter();
        let mut relevant =
            answers.filter(|answer| answer.querier.is_loopback() || self.names.known_host(answer.querier).is_some());
        let name = &relevant.next()?.name;
        relevant.all(|other| other.name == *name).then_some(name)
    }
}
