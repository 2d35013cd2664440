//! Where a packet comes from and goes to, and which end is the client.

use std::net::{IpAddr, SocketAddr};

use super::ports::Ports;
use super::recognize::Side;

/// The ends of a packet, each by its [`Side`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    /// The addresses, if they are IP addresses.
    pub(crate) hosts: Option<[IpAddr; 2]>,
    /// The ports.
    pub(crate) ports: [u16; 2],
    /// The side that sends the packet.
    pub(crate) sender: Side,
    /// The port that the connection was opened to, if its handshake was captured.
    pub(crate) server_port: Option<u16>,
}

impl Route {
    /// Addresses and ports.
    pub(crate) fn socket_addrs(&self) -> Option<[SocketAddr; 2]> {
        self.hosts
            .map(|hosts| [0, 1].map(|side| SocketAddr::new(hosts[side], self.ports[side])))
    }

    /// The side that has opened the connection, if that is known.
    pub(crate) fn initiator(&self) -> Option<Side> {
        self.other_than(|port| Some(port) == self.server_port)
    }

    /// The side that must be the client: it has opened the connection, or only the other side has the port of a server.
    pub(crate) fn client(&self, ports: &Ports) -> Option<Side> {
        self.initiator()
            .or_else(|| self.other_than(|port| ports.is_server_port(port)))
            .or_else(|| self.other_than(|port| ports.is_tls_only_port(port)))
    }

    /// The side whose port is not that of a server, if the other one's is.
    fn other_than(&self, is_servers: impl Fn(u16) -> bool) -> Option<Side> {
        match self.ports.map(is_servers) {
            [true, false] => Some(Side::B),
            [false, true] => Some(Side::A),
            _ => None,
        }
    }
}
