//! The addresses that brokers advertise to clients (`advertised.listeners`), as seen in Metadata responses.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use kraft_net::without_search_domains;
use kraft_protocol::util::{
    BoundedMap, Cache, Endpoint, Name, NameKind, NameTable, Overflow, PduId, PduRef, is_loopback, limits,
};

use crate::model::occurrences::Occurrences;

/// The advertised addresses of all brokers.
#[derive(Debug, Default)]
pub struct AdvertisedListeners {
    /// The id of the broker that advertises each address, and the responses with it.
    brokers: BoundedMap<Endpoint, (i32, Occurrences<PduRef>), { limits::ADVERTISED_ADDRESSES }>,
    /// The addresses that several brokers have advertised, at the same time or in turn.
    pub(crate) shared: Cache<Endpoint, (), { limits::ADVERTISED_ADDRESSES }>,
    /// For each port that is advertised with a host name instead of an IP address, that name; `None` if there are
    /// several.
    host_name_by_port: Cache<u16, Option<Name>, { 1 << 16 }>,
    /// All advertised ports.
    ports: Cache<u16, (), { 1 << 16 }>,
    /// For the hash of each advertised host name, the first address with it.
    by_host_name: BoundedMap<u64, Endpoint, { limits::ADVERTISED_ADDRESSES }>,
    /// For each address in a Metadata response, a response that stands for the brokers that were listed with it: the one
    /// that it got first, and the current one. An address gets the earliest one of those beside which it is listed.
    listings: BoundedMap<Endpoint, [PduId; 2], { limits::ADVERTISED_ADDRESSES }>,
}

/// The broker that advertises the address of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AdvertisedBroker {
    /// The address in its advertised form if that is known, or else the address of the server.
    pub address: Endpoint,
    /// The broker id; `None` if the server could be one of several brokers.
    pub broker: Option<i32>,
    /// Whether the advertised address certainly is the server's. A host name could resolve to any address.
    pub is_certain: bool,
}

impl AdvertisedListeners {
    /// Each address, with the id of the broker that advertises it.
    pub fn all(&self) -> impl Iterator<Item = (Endpoint, i32)> {
        self.brokers.iter().map(|(address, (broker, _))| (address, *broker))
    }

    /// The responses that advertise an address.
    pub fn responses(&self, address: Endpoint) -> Option<Occurrences<PduRef>> {
        self.brokers.get(&address).map(|(_, responses)| *responses)
    }

    /// Whether FindCoordinator has returned an address, but no Metadata response has listed it.
    pub fn is_only_coordinator(&self, address: Endpoint) -> bool {
        self.brokers.get(&address).is_some() && !self.is_listed(address)
    }

    /// Whether a Metadata response has listed an address.
    pub fn is_listed(&self, address: Endpoint) -> bool {
        self.listings.get(&address).is_some()
    }

    /// Whether any broker advertises `port`.
    pub(crate) fn has_port(&self, port: u16) -> bool {
        self.ports.get(&port).is_some()
    }

    /// The number of addresses that were evicted.
    pub(crate) fn evicted(&self) -> Overflow {
        self.brokers.overflow() + self.by_host_name.overflow()
    }

    /// The advertised address and the id of its broker for a name in DNS, which may end in a search domain.
    pub fn find_name(&self, name: &[u8]) -> Option<(Endpoint, i32)> {
        let address = without_search_domains(name).find_map(|name| self.by_host_name.get(&hash_host_name(name)))?;
        Some((*address, self.brokers.get(address)?.0))
    }

    /// Records the address of a broker. If several brokers advertise the same address, the first one is kept.
    /// Returns its host, or `None` if the name table is full.
    pub(crate) fn record(
        &mut self,
        broker: i32,
        host_text: &[u8],
        port: u16,
        response: PduRef,
        names: &NameTable,
    ) -> Option<Name> {
        let ip_address = std::str::from_utf8(host_text).ok().and_then(|text| text.parse().ok());
        let host = match ip_address {
            Some(address) => names.host(address),
            None => names.intern(NameKind::Host, host_text),
        };
        if !host.is_known() {
            return None;
        }

        let endpoint = Endpoint { host, port };
        // `get_mut` also marks the address as recently used, which protects it from eviction.
        if let Some((first, responses)) = self.brokers.get_mut(&endpoint) {
            responses.record(response);
            if *first != broker {
                self.shared.insert(endpoint, ());
            }
            return Some(host);
        }
        self.brokers.insert(endpoint, (broker, Occurrences::once(response)));
        self.ports.insert(port, ());

        if ip_address.is_none() {
            self.by_host_name
                .get_or_insert_with(hash_host_name(host_text), || endpoint);
            let only_name = self.host_name_by_port.get_or_insert_with(port, || Some(host));
            if *only_name != Some(host) {
                *only_name = None;
            }
        }
        Some(host)
    }

    /// Records that a Metadata `response` lists these addresses, which are therefore brokers of one cluster.
    pub(crate) fn record_listing(&mut self, addresses: &[Endpoint], response: PduId) {
        let known = addresses.iter().filter_map(|address| self.listings.get(address));
        let earliest = known.map(|[_, current]| *current).min().unwrap_or(response);
        for address in addresses {
            let [_, current] = self.listings.get_or_insert_with(*address, || [earliest; 2]);
            *current = earliest;
        }
    }

    /// Whether Metadata responses have listed two addresses together, or beside the same broker. Returns `None` unless they have
    /// listed both.
    pub(crate) fn are_listed_together(&self, one: Endpoint, other: Endpoint) -> Option<bool> {
        let other = self.listings.get(&other)?;
        Some(self.listings.get(&one)?.iter().any(|listing| other.contains(listing)))
    }

    /// Finds the broker that advertises, or may advertise, the address of `server`. Returns `None` if no broker can.
    pub(crate) fn find(&self, server: Endpoint, names: &NameTable) -> Option<AdvertisedBroker> {
        if let Some((broker, _)) = self.brokers.get(&server) {
            return Some(AdvertisedBroker {
                address: server,
                broker: Some(*broker),
                is_certain: true,
            });
        }

        let only_name = *self.host_name_by_port.get(&server.port)?;
        let Some(host) = only_name else {
            return Some(AdvertisedBroker {
                address: server,
                broker: None,
                is_certain: false,
            });
        };

        // A host name may resolve to any address, except that `localhost` only resolves to a loopback address.
        let is_localhost = is_loopback(&names.bytes(host));
        if is_localhost && !is_loopback(&names.bytes(server.host)) {
            return None;
        }
        let address = Endpoint { host, ..server };
        Some(AdvertisedBroker {
            address,
            broker: self.brokers.get(&address).map(|(broker, _)| *broker),
            is_certain: is_localhost,
        })
    }
}

/// Hashes a host name. Host names are case-insensitive, and may end in the dot of the root.
pub(super) fn hash_host_name(name: &[u8]) -> u64 {
    let name = name.strip_suffix(b".").unwrap_or(name);
    FixedState::default().hash_one(name.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use kraft_protocol::util::Timestamp;

    use super::*;

    /// Lets brokers 1, 2 and so on advertise `hosts` with port 9092. Returns the broker that is found for `server`,
    /// and whether the match is certain.
    fn found(hosts: &[&str], server: &str) -> Option<(Option<i32>, bool)> {
        let names = NameTable::default();
        let mut advertised = AdvertisedListeners::default();
        for (id, host) in (1..).zip(hosts) {
            let response = PduRef {
                pdu: PduId(0),
                frame: 1,
                time: Timestamp::from_secs(0),
            };
            advertised.record(id, host.as_bytes(), 9092, response, &names);
        }
        advertised
            .find(names.endpoint(server.parse().unwrap()), &names)
            .map(|found| (found.broker, found.is_certain))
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
