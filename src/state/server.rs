//! What is known of the addresses at which Kafka listens, or is looked for.

use super::quorum_node::QuorumNodeId;
use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Endpoint, Name, NameTable};
use crate::bytes::pdu::{FrameRef, PduId};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::net::ports::{is_common_broker_port, is_common_controller_port, may_be_typo_of};

/// The maximum number of servers.
const MAX_SERVERS: usize = 100_000;
/// A controller without responses for this time is not the leader. Brokers send a heartbeat every two seconds.
const LEADS: TimeDelta = TimeDelta::from_secs(20);

/// A server.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Server {
    /// It has accepted connections.
    pub(crate) is_up: bool,
    /// The number of connections that it has accepted since it is known.
    pub(crate) accepted: u32,
    /// The last frame in which it has accepted one.
    pub(crate) accepted_frame: u32,
    /// The last frame in which it has refused one, or not answered the attempt.
    pub(crate) unreachable_frame: u32,
    /// Since when connections to it fail, without an answer like a controller's in between.
    failing_since: Option<Timestamp>,
    /// It has answered a request.
    pub(crate) is_kafka: bool,
    /// It has answered like a controller.
    pub(crate) is_controller: bool,
    /// It has answered without TLS.
    pub(crate) is_plaintext: bool,
    /// The last cluster id that it accepted, and the response.
    pub(crate) cluster: Option<(Name, PduId)>,
    /// The cluster in its last Metadata response.
    pub(crate) broker_of: Option<Name>,
    /// The last node that has answered from it.
    pub(crate) node: Option<QuorumNodeId>,
    /// The lowest and the highest id of the voters that requests to it were meant for.
    pub(crate) voters: Option<[i32; 2]>,
}

/// Why a server may be a controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerKind {
    /// It has answered like a controller.
    Controller,
    /// The user has configured its port as a controller port.
    ConfiguredPort,
    /// A controller uses another port on the same host: this one.
    NearControllerPort(u16),
    /// A client logs in there, as to Kafka's servers.
    Sasl,
    /// It has answered requests, or a client of Kafka greets it. It may be a broker.
    Kafka,
    /// Its port is [usual](is_customary) for controllers. There is no other evidence.
    UsualPort,
}

/// All servers.
#[derive(Debug, Default)]
pub struct Servers {
    /// By address.
    pub(crate) all: BoundedMap<Endpoint, Server, MAX_SERVERS>,
    /// For each host, the port that has answered like a controller.
    controllers: BoundedMap<Name, u16, MAX_SERVERS>,
    /// For each port, when a connection to it was last accepted over IPv4.
    accepted_over_ipv4: BoundedMap<u16, Timestamp, { 1 << 16 }>,
    /// For each port, whether a connection to it has failed at 127.0.0.1.
    pub(crate) failed_at_localhost: BoundedMap<u16, (), { 1 << 16 }>,
    /// When the first controller responded.
    pub(crate) controllers_since: Option<Timestamp>,
    /// The last two servers that answered like controllers, the newest first, and when. Two are enough to know when any server
    /// other than a given one has last answered.
    answering: [Option<(Endpoint, Timestamp)>; 2],
    /// Whether any server has answered in Kafka's protocol.
    pub(crate) is_any_served: bool,
    /// When a connection to a controller last failed while no other controller responded.
    pub(crate) cut_off_at: Option<Timestamp>,
}

impl Servers {
    /// What is known of a server.
    pub(crate) fn get(&self, server: Endpoint) -> Server {
        self.all.get(&server).copied().unwrap_or_default()
    }

    /// A server has answered a request for the first time on a connection.
    pub fn record_first_response(&mut self, server: Endpoint, is_plain: bool) {
        let known = self.all.entry(server);
        known.is_kafka = true;
        known.is_plaintext = known.is_plaintext | is_plain;
        known.is_up = true;
        self.is_any_served = true;
    }

    /// A server has sent a response that only controllers send.
    pub fn record_controller_response(&mut self, server: Endpoint, now: Timestamp) {
        let known = self.all.entry(server);
        known.failing_since = None;
        if !std::mem::replace(&mut known.is_controller, true) {
            self.controllers.get_or_insert_with(server.host, || server.port);
        }
        self.controllers_since.get_or_insert(now);
        if self.answering[0].is_some_and(|(newest, _)| newest != server) {
            self.answering[1] = self.answering[0];
        }
        self.answering[0] = Some((server, now));
    }

    /// A server accepts a connection.
    pub(crate) fn record_accept(&mut self, server: Endpoint, is_ipv4: bool, FrameRef { frame, time }: FrameRef) {
        if is_ipv4 {
            self.accepted_over_ipv4.insert(server.port, time);
        }
        let known = self.all.entry(server);
        known.is_up = true;
        known.accepted_frame = frame;
        known.accepted = known.accepted.saturating_add(1);
    }

    /// Whether a server has an IPv6 address, and its port has worked over IPv4 since a time. Clients try all addresses of a name in turn.
    pub(crate) fn works_over_ipv4(&self, server: Endpoint, since: Timestamp, names: &NameTable) -> bool {
        self.accepted_over_ipv4.get(&server.port).is_some_and(|at| *at >= since)
            && names.bytes(server.host).contains(&b':')
    }

    /// A connection to a server fails.
    pub(crate) fn record_failure(&mut self, server: Endpoint, now: Timestamp) {
        let Some(known) = self.all.get_mut(&server).filter(|known| known.is_controller) else {
            return;
        };
        let since = *known.failing_since.get_or_insert(now);
        if !self.has_other_controller_responded(server, since, now) {
            self.cut_off_at = Some(now);
        }
    }

    /// Whether another server has answered like a controller since a time, and lately.
    pub(crate) fn has_other_controller_responded(&self, server: Endpoint, since: Timestamp, now: Timestamp) -> bool {
        self.answering
            .iter()
            .flatten()
            .any(|(other, time)| *other != server && *time > since && now - *time < LEADS)
    }

    /// Whether any server has answered like a controller.
    pub(crate) const fn has_controllers(&self) -> bool {
        self.controllers_since.is_some()
    }

    /// Why a server may be a controller, if it may. Port 9092 and the like are ignored, because brokers use them. The host is `None` if
    /// nothing is known of it.
    pub(crate) fn kind(&self, host: Option<Name>, port: u16, is_controllers_port: bool) -> Option<ServerKind> {
        if host.is_some_and(|host| self.get(Endpoint { host, port }).is_controller) {
            return Some(ServerKind::Controller);
        }
        if is_controllers_port && !is_common_broker_port(port) {
            return Some(ServerKind::ConfiguredPort);
        }
        match host.and_then(|host| self.controllers.get(&host)) {
            Some(known) if is_common_controller_port(port) || may_be_typo_of(port, *known) => {
                Some(ServerKind::NearControllerPort(*known))
            }
            _ => is_common_controller_port(port).then_some(ServerKind::UsualPort),
        }
    }
}
