//! The addresses of a packet, and which end of its connection is the client.

use std::net::{IpAddr, SocketAddr};

use super::ports::Ports;
use super::side::{BySide, Side};

/// The two ends of a packet. Arrays are indexed by [`Side`].
#[derive(Clone, Copy, Debug)]
pub struct Route {
    /// The IP addresses. `None` if the network layer is not IP.
    pub hosts: Option<BySide<IpAddr>>,
    /// The TCP ports.
    pub ports: BySide<u16>,
    /// The side that sent the packet.
    pub sender: Side,
    /// The destination port of the SYN. `None` if the handshake was not captured.
    pub server_port: Option<u16>,
}

impl Route {
    /// The address and port of each side. Returns `None` if the network layer is not IP.
    pub fn socket_addrs(&self) -> Option<BySide<SocketAddr>> {
        let hosts = self.hosts?;
        Some(BySide::from_fn(|side| SocketAddr::new(hosts[side], self.ports[side])))
    }

    /// The side that opened the connection. Returns `None` if the handshake was not captured, or both ports are equal.
    pub fn initiator(&self) -> Option<Side> {
        self.client_by_port(|port| Some(port) == self.server_port)
    }

    /// The side that must be the client, because it opened the connection or only its peer has a server port. Returns
    /// `None` if neither applies.
    pub fn client(&self, ports: &Ports) -> Option<Side> {
        self.initiator()
            .or_else(|| self.client_by_port(|port| ports.is_server_port(port)))
            .or_else(|| self.client_by_port(|port| ports.is_tls_only_port(port)))
    }

    /// The side without a server port, if exactly one side has such a port.
    fn client_by_port(&self, is_server_port: impl Fn(u16) -> bool) -> Option<Side> {
        match self.ports.map(is_server_port) {
            BySide([true, false]) => Some(Side::B),
            BySide([false, true]) => Some(Side::A),
            _ => None,
        }
    }
}
