//! The facts about a host and the hosts that are related to it.

use std::net::IpAddr;

use kraft_protocol::util::{Endpoint, Name, is_loopback};

use crate::model::endpoint::hosts::{HostFacts, HostSet};
use crate::state::State;

impl State {
    /// The set of the hosts that are related to `host`.
    pub fn host_set(&self, host: Name) -> HostSet {
        let own = if is_loopback(&self.names.bytes(host)) {
            HostSet::Loopback
        } else {
            HostSet::Other(host)
        };
        self.endpoints.hosts.root(own)
    }

    /// The facts about a host and those that are related to it.
    pub fn host_facts(&self, host: Name) -> HostFacts {
        self.endpoints.hosts.get(self.host_set(host))
    }

    /// The facts about the hosts at both ends of a connection. If the connection attempt has failed, the two hosts may
    /// be in different sets, whose facts are then combined.
    pub fn path_facts(&self, client_host: Name, server: Endpoint) -> HostFacts {
        let of_client = self.host_facts(client_host);
        if self.host_set(client_host) == self.host_set(server.host) {
            return of_client;
        }
        of_client.union(self.host_facts(server.host))
    }

    /// Whether a host may be involved in the readable Kafka traffic. A loopback address may belong to the same machine
    /// as any other address, so requests on localhost count for every host, and vice versa.
    pub(super) fn may_have_requests(&self, address: IpAddr) -> bool {
        if address.is_loopback() {
            return self.capture.coverage.has_requests;
        }
        let host = self.names.known_host(address);
        host.is_some_and(|host| self.host_facts(host).has_requests) || self.endpoints.hosts.of_localhost().has_requests
    }
}
