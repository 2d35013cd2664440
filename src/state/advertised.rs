//! The addresses at which clients find the brokers, according to Metadata responses.

use std::net::SocketAddr;

use foldhash::HashMap;

use super::State;
use super::machine::Machine;
use super::text::Text;

/// The maximum number of addresses.
const MAX_ADDRESSES: usize = 10_000;

/// The advertised addresses of all brokers.
#[derive(Debug, Default)]
pub struct Advertised {
    /// The broker at each host and port.
    brokers: HashMap<(Text, u16), i32>,
    /// For each port, the host; `None` if there are several.
    hosts: HashMap<u16, Option<Text>>,
    /// All host names, in lower case, and whether a name server has said that it does not exist.
    names: HashMap<Vec<u8>, bool>,
    /// Whether a connection to any of them has failed.
    pub is_refused: bool,
}

impl Advertised {
    /// Whether no address is known.
    pub fn is_empty(&self) -> bool {
        self.brokers.is_empty()
    }

    /// Records that a name server does not know a name. Only those of brokers matter.
    pub fn record_unknown(&mut self, name: &[u8]) {
        if let Some(is_unknown) = self.names.get_mut(name) {
            *is_unknown = true;
        }
    }

    /// Whether a name server has said that a host does not exist.
    pub fn is_unknown(&self, name: &[u8]) -> bool {
        self.names.get(&name.to_ascii_lowercase()) == Some(&true)
    }

    /// Records the address of a broker, and the name of its host. If several have the same one, the first counts.
    pub fn learn(&mut self, broker: i32, Machine { host, port }: Machine, name: &[u8]) {
        let is_new = !self.brokers.contains_key(&(host, port));
        if host == Text::FORGOTTEN || (is_new && self.brokers.len() >= MAX_ADDRESSES) {
            return;
        }
        self.brokers.entry((host, port)).or_insert(broker);
        if is_new {
            self.names.entry(name.to_ascii_lowercase()).or_default();
            self.hosts.entry(port).and_modify(|host| *host = None).or_insert(Some(host));
        }
    }

    /// The broker that advertises the address of a server, and how it does. A host name may stand for any IP address, so if it is not
    /// known which broker is meant, there is no id.
    pub fn find(&self, server: SocketAddr, state: &State) -> Option<(Machine, Option<i32>)> {
        let only = *self.hosts.get(&server.port())?;
        let machine = Machine::at(server.ip(), server.port(), state);
        let broker = |host| self.brokers.get(&(host, server.port())).copied();
        if let Some(id) = broker(machine.host) {
            return Some((machine, Some(id)));
        }
        match only {
            Some(host) if is_address(&state.bytes(host)) => None,
            Some(host) => Some((Machine { host, ..machine }, broker(host))),
            None => Some((machine, None)),
        }
    }
}

/// Whether a host is an IP address, not a name.
fn is_address(host: &[u8]) -> bool {
    std::str::from_utf8(host).is_ok_and(|host| host.parse::<std::net::IpAddr>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_may_stand_for_any_address() {
        let (state, mut advertised) = (State::default(), Advertised::default());
        let machine = |host: &str, port| Machine { host: state.text(host.as_bytes()), port };
        let listed = [("10.0.0.1", 9092), ("10.0.0.2", 9092), ("localhost", 9999), ("10.0.0.3", 9094)];
        for (id, (host, port)) in (1..).zip(listed) {
            advertised.learn(id, machine(host, port), host.as_bytes());
        }
        let find = |server: &str| advertised.find(server.parse().expect("an address"), &state);
        assert_eq!(find("10.0.0.2:9092"), Some((machine("10.0.0.2", 9092), Some(2))));
        assert_eq!(find("127.0.0.1:9999"), Some((machine("localhost", 9999), Some(3))));
        assert_eq!(find("10.0.0.4:9094"), None, "an address stands for itself");
        assert_eq!(find("10.0.0.1:80"), None);
    }

    #[test]
    fn the_number_of_addresses_is_limited() {
        let mut advertised = Advertised::default();
        for i in 0..2 * MAX_ADDRESSES as u32 {
            advertised.learn(1, Machine { host: Text(i), port: 9092 }, format!("broker-{i}").as_bytes());
        }
        assert_eq!([advertised.brokers.len(), advertised.names.len()], [MAX_ADDRESSES; 2]);
    }
}
