//! The kinds of ICMP errors that end a connection attempt (RFC 792, RFC 4443).

/// The reason why a packet was not delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum IcmpError {
    /// There is no route.
    NetworkUnreachable,
    /// Usually, the host does not respond to ARP or neighbor discovery.
    HostUnreachable,
    /// For TCP, this comes from a packet filter, such as iptables REJECT. A closed port sends an RST.
    PortUnreachable,
    /// A packet filter or a policy forbids it.
    Prohibited,
    /// The packet has passed too many routers, as in a routing loop.
    TimeExceeded,
}

impl IcmpError {
    /// The usual name of the error.
    pub const fn name(self) -> &'static str {
        match self {
            IcmpError::NetworkUnreachable => "network unreachable",
            IcmpError::HostUnreachable => "host unreachable",
            IcmpError::PortUnreachable => "port unreachable",
            IcmpError::Prohibited => "administratively prohibited",
            IcmpError::TimeExceeded => "time exceeded",
        }
    }

    /// Returns `None` for other messages, including those after which TCP goes on, such as "fragmentation needed".
    pub(super) const fn of(is_ipv6: bool, message_type: u8, code: u8) -> Option<IcmpError> {
        match (is_ipv6, message_type, code) {
            (false, 3, 0 | 6 | 11) | (true, 1, 0 | 2) => Some(IcmpError::NetworkUnreachable),
            (false, 3, 1 | 7 | 12) | (true, 1, 3) => Some(IcmpError::HostUnreachable),
            (false, 3, 3) | (true, 1, 4) => Some(IcmpError::PortUnreachable),
            (false, 3, 9 | 10 | 13) | (true, 1, 1 | 5 | 6) => Some(IcmpError::Prohibited),
            (false, 11, 0) | (true, 3, 0) => Some(IcmpError::TimeExceeded),
            _ => None,
        }
    }
}
