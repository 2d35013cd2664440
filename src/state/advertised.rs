//! The addresses at which clients find the brokers, according to Metadata responses.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;

use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Endpoint, Name, NameKind, NameTable, is_loopback};

/// The maximum number of addresses.
const MAX_ADDRESSES: usize = 10_000;

/// The advertised addresses of all brokers.
#[derive(Debug, Default)]
pub struct AdvertisedListeners {
    /// The broker at each host and port.
    brokers: BoundedMap<Endpoint, i32, MAX_ADDRESSES>,
    /// For each port that is advertised with a host name instead of an IP address, that name; `None` if there are several.
    named: BoundedMap<u16, Option<Name>, { 1 << 16 }>,
    /// All ports.
    ports: BoundedMap<u16, (), { 1 << 16 }>,
    /// For a hash of each host name, whether a name server has said that it does not exist.
    unknown: BoundedMap<u64, bool, MAX_ADDRESSES>,
    /// Whether a connection to any of them has failed.
    pub(crate) has_failed_connection: bool,
}

/// The broker that advertises the address of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AdvertisedBroker {
    /// The address, as it is advertised if that is known.
    pub(crate) address: Endpoint,
    /// The broker, unless it may be one of several.
    pub(crate) broker: Option<i32>,
    /// Whether it is known to be this address. A host name may stand for any.
    pub(crate) is_certain: bool,
}

impl AdvertisedListeners {
    /// Whether no address is known.
    pub(crate) fn is_empty(&self) -> bool {
        self.brokers.is_empty()
    }

    /// Whether any broker advertises a port.
    pub(crate) fn has_port(&self, port: u16) -> bool {
        self.ports.get(&port).is_some()
    }

    /// The number of addresses that had to make room.
    pub(crate) fn evicted(&self) -> u64 {
        self.brokers.evictions()
    }

    /// Records that a name server does not know a name. Only those of brokers matter.
    pub fn record_nxdomain(&mut self, name: &[u8]) {
        if let Some(is_unknown) = self.unknown.get_mut(&hash(name)) {
            *is_unknown = true;
        }
    }

    /// Whether a name server has said that a host does not exist.
    pub(crate) fn is_nxdomain(&self, name: &[u8]) -> bool {
        self.unknown.get(&hash(name)) == Some(&true)
    }

    /// Records the address of a broker. If several have the same one, the first counts.
    pub(crate) fn record(&mut self, broker: i32, name: &[u8], port: u16, names: &NameTable) {
        let address = std::str::from_utf8(name).ok().and_then(|name| name.parse().ok());
        let host = address.map_or_else(|| names.intern(NameKind::Host, name), |address| names.host(address));
        if !host.is_known() || self.brokers.get_mut(&Endpoint { host, port }).is_some() {
            return;
        }
        self.brokers.insert(Endpoint { host, port }, broker);
        self.ports.insert(port, ());
        if address.is_none() {
            self.unknown.entry(hash(name));
            let only = self.named.get_or_insert_with(port, || Some(host));
            *only = only.filter(|only| *only == host);
        }
    }

    /// The broker that advertises the address of a server, if one does or may do.
    pub(crate) fn find(&self, server: Endpoint, names: &NameTable) -> Option<AdvertisedBroker> {
        if let Some(broker) = self.brokers.get(&server) {
            return Some(AdvertisedBroker {
                address: server,
                broker: Some(*broker),
                is_certain: true,
            });
        }
        let Some(host) = *self.named.get(&server.port)? else {
            return Some(AdvertisedBroker {
                address: server,
                broker: None,
                is_certain: false,
            });
        };
        let address = Endpoint { host, ..server };
        let is_certain = is_loopback(&names.bytes(host));
        let is_possible = !is_certain || is_loopback(&names.bytes(server.host));
        is_possible.then(|| AdvertisedBroker {
            address,
            broker: self.brokers.get(&address).copied(),
            is_certain,
        })
    }
}

/// Host names are the same in upper and in lower case.
fn hash(name: &[u8]) -> u64 {
    FixedState::default().hash_one(name.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Who advertises a server if brokers 1, 2 and so on advertise these hosts with port 9092, and whether that is certain.
    fn found(hosts: &[&str], server: &str) -> Option<(Option<i32>, bool)> {
        let names = NameTable::default();
        let mut advertised = AdvertisedListeners::default();
        (1..)
            .zip(hosts)
            .for_each(|(id, host)| advertised.record(id, host.as_bytes(), 9092, &names));
        advertised
            .find(names.endpoint(server.parse().unwrap()), &names)
            .map(|it| (it.broker, it.is_certain))
    }

    #[test]
    fn an_ip_address_stands_only_for_itself() {
        assert_eq!(
            found(&["10.0.0.1", "0:0:0:0:0:0:0:2"], "[::2]:9092"),
            Some((Some(2), true))
        );
        assert_eq!(found(&["10.0.0.1", "10.0.0.2"], "10.9.9.9:9092"), None);
        assert_eq!(found(&["10.0.0.1"], "10.0.0.1:9093"), None);
    }

    #[test]
    fn a_host_name_may_stand_for_any_address_but_localhost_may_not() {
        assert_eq!(found(&["kafka"], "10.9.9.9:9092"), Some((Some(1), false)));
        assert_eq!(found(&["kafka-1", "kafka-2"], "10.9.9.9:9092"), Some((None, false)));
        assert_eq!(found(&["localhost"], "127.0.0.1:9092"), Some((Some(1), true)));
        assert_eq!(found(&["localhost"], "10.9.9.9:9092"), None);
    }
}
