//! Notes the DNS lookups of a capture, and the connections that they have led to.

use std::net::IpAddr;

use foldhash::{HashMap, HashSet};
use kraft_net::{DnsKind, DnsMessage, without_search_domains};

/// The names that DNS has resolved to one address.
#[derive(Debug, Default)]
struct ResolvedNames {
    all: HashSet<Vec<u8>>,
    /// The name that was resolved last, until a connection to the address begins.
    unused: Option<Vec<u8>>,
    /// The name that was resolved just before each connection to the address, if there is one.
    by_connection: HashMap<u32, Vec<u8>>,
}

/// The lookups of a capture. All names are in lower case.
#[derive(Debug, Default)]
pub(super) struct Lookups {
    /// A stream index for the messages of each host about each name, so that they can be selected like a connection.
    /// These indexes count down from `u32::MAX`.
    streams: HashMap<(IpAddr, Vec<u8>), u32>,
    by_address: HashMap<IpAddr, ResolvedNames>,
}

impl Lookups {
    /// Notes a message, and returns the stream index of its lookup.
    pub(super) fn add_message(&mut self, message: DnsMessage, [sender, receiver]: [IpAddr; 2]) -> u32 {
        let querier = if message.kind == DnsKind::Query {
            sender
        } else {
            receiver
        };
        for address in message.addresses {
            let names = self.by_address.entry(address).or_default();
            names.all.insert(message.name.clone());
            names.unused = Some(message.name.clone());
        }
        let next_index = u32::MAX - self.streams.len() as u32;
        *self.streams.entry((querier, message.name)).or_insert(next_index)
    }

    /// Notes that a connection to a server begins.
    pub(super) fn add_connection(&mut self, stream: u32, server: IpAddr) {
        let Some(names) = self.by_address.get_mut(&server) else {
            return;
        };
        if let Some(name) = names.unused.take() {
            names.by_connection.insert(stream, name);
        }
    }

    /// The streams in which some hosts, or a resolver on their machine, look up some names with any search domain.
    pub(super) fn streams_of(&self, hosts: &HashSet<IpAddr>, names: &HashSet<Vec<u8>>) -> Vec<u32> {
        let mut streams = Vec::new();
        for ((querier, name), stream) in &self.streams {
            let is_of_host = querier.is_loopback() || hosts.contains(querier);
            if is_of_host && without_search_domains(name).any(|name| names.contains(name)) {
                streams.push(*stream);
            }
        }
        streams
    }

    /// The names of a server. If its address has several, as that of a shared load balancer does, only those count that were
    /// looked up just before one of the `selected` connections.
    pub(super) fn names_of(&self, server: IpAddr, selected: &HashSet<u32>) -> Vec<Vec<u8>> {
        let Some(names) = self.by_address.get(&server) else {
            return Vec::new();
        };
        if names.all.len() == 1 {
            return names.all.iter().cloned().collect();
        }
        let used = names
            .by_connection
            .iter()
            .filter(|(stream, _)| selected.contains(stream));
        used.map(|(_, name)| name.clone()).collect()
    }
}
