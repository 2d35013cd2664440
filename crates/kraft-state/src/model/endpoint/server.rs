//! The state of the addresses at which Kafka listens, or at which clients look for it.

use kraft_net::ports::{is_common_broker_port, is_common_controller_port, may_be_typo_of};
use kraft_protocol::util::{
    BoundedMap, Cache, ConnectionId, Endpoint, FrameRef, Name, NameTable, Overflow, PduId, Timestamp, is_loopback,
    limits,
};

use crate::model::ids::QuorumNodeId;
use crate::thresholds::MIN_SUSTAINED_TIME;

/// The state of one server address. A "controller response" is a response to an API that only controllers support.
#[derive(Clone, Copy, Debug, Default)]
pub struct Server {
    /// Whether the server has responded to a request that its ApiVersions response rules out.
    pub accepts_unlisted: bool,
    /// Whether the server has accepted a connection.
    pub is_up: bool,
    /// The number of TCP handshakes that the server has accepted since it is known.
    pub accepted: u32,
    /// The last frame in which the server accepted a connection.
    pub accepted_frame: u32,
    /// The last frame in which a connection was refused, or a SYN had to be retransmitted.
    pub unreachable_frame: u32,
    /// The first frame of the latest series of such failures.
    pub down_since: Option<FrameRef>,
    /// Whether this IPv6 address has refused connections for a while, during which nobody has tried its port over IPv4.
    is_only_address_tried: bool,
    /// The time at which the server last closed a connection that was not idle, while a request was outstanding.
    pub closed_busy_connection_at: Option<Timestamp>,
    /// The time of the first failed connection since the last controller response.
    pub(crate) failing_since: Option<Timestamp>,
    /// Whether the server has responded to a Kafka request.
    pub is_kafka: bool,
    /// Whether a client has sent it a request inside TLS. In TLS 1.3, that may precede the rejection of its certificate.
    pub(crate) has_decrypted_request: bool,
    /// Whether the server has sent a controller response, or has listed the APIs of a controller.
    pub is_controller: bool,
    /// Whether the server has responded to a request that only brokers support.
    pub is_broker: bool,
    /// Whether the last ApiVersions response of the server lacked the versions that Kafka 4 has removed.
    pub is_kafka_4: bool,
    /// Whether the server has responded without TLS.
    pub is_plaintext: bool,
    /// Whether the server has responded to SaslHandshake.
    pub has_sasl: bool,
    /// Whether a TLS connection that cannot be decrypted has failed at a request that followed a response. A client only
    /// sends that request after a real response, which its length alone cannot tell from a session ticket.
    pub has_failed_after_response: bool,
    /// Whether the server has responded on a connection that began with a PROXY protocol header.
    pub accepts_proxy_header: bool,
    /// The last cluster id that the server has accepted.
    pub cluster: Option<AcceptedCluster>,
    /// Whether the server has accepted two cluster ids at the same time, as a proxy for several clusters does.
    pub(crate) has_several_clusters: bool,
    /// The cluster id in the server's last Metadata response.
    pub(crate) metadata_cluster: Option<Name>,
    /// The quorum node that last responded from this address.
    pub node: Option<QuorumNodeId>,
    /// Whether different quorum nodes have responded from this address.
    pub(crate) has_several_nodes: bool,
    /// The lowest and the highest voter id that requests to this address were meant for.
    pub voters: Option<[i32; 2]>,
}

/// A cluster id that a server has accepted in the request of a node.
#[derive(Clone, Copy, Debug)]
pub struct AcceptedCluster {
    /// The cluster id.
    pub id: Name,
    /// The PDU that shows it: a quorum response, or an accepted BrokerRegistration request.
    pub evidence: PduId,
    pub(crate) connection: ConnectionId,
}

impl Server {
    /// Whether the server stopped accepting connections right after `event`, so that a shutdown or crash of the server
    /// explains the event.
    pub fn went_down_after(&self, event: FrameRef) -> bool {
        self.down_since
            .is_some_and(|down| down.frame > event.frame && down.time - event.time <= MIN_SUSTAINED_TIME)
    }

    /// Whether a new connection has failed in this frame or later.
    pub fn has_been_unreachable_since(&self, frame: u32) -> bool {
        self.unreachable_frame >= frame
    }
}

/// The evidence that a server may be a controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerKind {
    /// The server has responded as a controller.
    Controller,
    /// The port is [that of controllers](crate::State::is_controller_port).
    ConfiguredPort,
    /// A controller on the same host listens on this other port.
    NearControllerPort(u16),
    /// The port is common for controllers. There is no other evidence.
    UsualPort,
}

/// A port, either of localhost or of other hosts. The IPv4 and the IPv6 address of one host name have this in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct DualStackPort {
    port: u16,
    is_loopback: bool,
}

impl DualStackPort {
    fn of(address: Endpoint, names: &NameTable) -> DualStackPort {
        DualStackPort {
            port: address.port,
            is_loopback: is_loopback(&names.bytes(address.host)),
        }
    }
}

/// The latest connection attempts over IPv4 to one [`DualStackPort`].
#[derive(Clone, Copy, Debug, Default)]
struct Ipv4Attempts {
    accepted_at: Option<Timestamp>,
    failed_at: Option<Timestamp>,
}

/// Whether the host of an address is an IPv6 address.
pub fn is_ipv6(address: Endpoint, names: &NameTable) -> bool {
    names.bytes(address.host).contains(&b':')
}

/// The state of all servers.
#[derive(Debug, Default)]
pub struct Servers {
    /// The servers, by address.
    pub all: BoundedMap<Endpoint, Server, { limits::SERVERS }>,
    /// For each host, the first port that has responded as a controller.
    pub(crate) controller_ports: BoundedMap<Name, u16, { limits::SERVERS }>,
    /// The ports of all controllers.
    pub(crate) any_controller_ports: Cache<u16, (), { 1 << 16 }>,
    /// For each host that fetches as a follower or has a Raft client, its node id; `None` if it has used several.
    pub(crate) node_ids: BoundedMap<Name, Option<i32>, { limits::SERVERS }>,
    /// The hosts on which a node has begun a SASL authentication, during which it has no client id.
    pub(crate) sasl_nodes: Cache<Name, (), { limits::SERVERS }>,
    /// For each port, the latest connection attempts over IPv4.
    over_ipv4: Cache<DualStackPort, Ipv4Attempts, { 1 << 16 }>,
}

impl Servers {
    /// The number of entries that were evicted.
    pub(crate) fn evicted(&self) -> Overflow {
        self.all.overflow() + self.controller_ports.overflow() + self.node_ids.overflow()
    }

    /// The state of a server. An unknown server has the default state.
    pub fn get(&self, server: Endpoint) -> Server {
        self.all.get(&server).copied().unwrap_or_default()
    }

    /// The node id that `host` has used. Returns `None` unless it has used exactly one.
    pub fn only_node_on(&self, host: Name) -> Option<i32> {
        *self.node_ids.get(&host)?
    }

    /// Whether a broker or a controller runs on a host.
    pub fn has_node(&self, host: Name) -> bool {
        self.node_ids.get(&host).is_some()
            || self.controller_ports.get(&host).is_some()
            || self.sasl_nodes.get(&host).is_some()
    }

    /// Records that a server has accepted a TCP connection.
    pub fn record_accept(&mut self, address: Endpoint, at: FrameRef, names: &NameTable) {
        if !is_ipv6(address, names) {
            self.over_ipv4.entry(DualStackPort::of(address, names)).accepted_at = Some(at.time);
        }
        let server = self.all.entry(address);
        server.is_up = true;
        server.accepted_frame = at.frame;
        server.accepted = server.accepted.saturating_add(1);
    }

    /// Records that a server has refused a connection, or else has not responded to a SYN.
    pub fn record_unreachable(&mut self, address: Endpoint, is_refused: bool, at: FrameRef, names: &NameTable) {
        if !is_ipv6(address, names) {
            self.over_ipv4.entry(DualStackPort::of(address, names)).failed_at = Some(at.time);
        }
        let ipv4 = self.ipv4_attempts(address, names);
        let server = self.all.entry(address);
        if server.unreachable_frame <= server.accepted_frame {
            server.down_since = None;
        }
        let down_since = server.down_since.get_or_insert(at).time;
        server.unreachable_frame = at.frame;

        // A client only goes on to the next address when it gives up, so a SYN without a response shows nothing.
        let has_tried_ipv4 = ipv4.accepted_at.max(ipv4.failed_at) >= Some(down_since);
        server.is_only_address_tried = is_refused && !has_tried_ipv4 && at.time - down_since >= MIN_SUSTAINED_TIME;
    }

    fn ipv4_attempts(&self, address: Endpoint, names: &NameTable) -> Ipv4Attempts {
        let attempts = self.over_ipv4.get(&DualStackPort::of(address, names));
        attempts.copied().unwrap_or_default()
    }

    /// Whether a connection to the port of `address` has failed over IPv4.
    pub fn has_failed_over_ipv4(&self, address: Endpoint, names: &NameTable) -> bool {
        self.ipv4_attempts(address, names).failed_at.is_some()
    }

    /// Whether `address` is an IPv6 address whose port has accepted a connection over IPv4 at or after `since`. Clients
    /// try all addresses of a host name in turn. But if clients have kept trying only the IPv6 address, the IPv4
    /// connection belongs to another client, and the result is false.
    pub fn works_over_ipv4(&self, address: Endpoint, since: Timestamp, names: &NameTable) -> bool {
        is_ipv6(address, names)
            && self.ipv4_attempts(address, names).accepted_at >= Some(since)
            && !self.get(address).is_only_address_tried
    }

    /// The evidence that a server may be a controller, or `None` if there is none.
    ///
    /// `host` is `None` if the host has not appeared before. A configured controller port is ignored if it is 9092 or
    /// another port that brokers commonly use.
    pub fn kind(&self, host: Option<Name>, port: u16, is_configured_port: bool) -> Option<ServerKind> {
        if host.is_some_and(|host| self.get(Endpoint { host, port }).is_controller) {
            return Some(ServerKind::Controller);
        }
        if is_configured_port && !is_common_broker_port(port) {
            return Some(ServerKind::ConfiguredPort);
        }
        if let Some(&controller_port) = host.and_then(|host| self.controller_ports.get(&host))
            && (is_common_controller_port(port) || may_be_typo_of(port, controller_port))
        {
            return Some(ServerKind::NearControllerPort(controller_port));
        }
        if is_common_controller_port(port) || self.any_controller_ports.get(&port).is_some() {
            return Some(ServerKind::UsualPort);
        }
        None
    }
}
