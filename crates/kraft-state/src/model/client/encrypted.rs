//! The state of clients whose TLS connections cannot be decrypted, and of the host names that they may be resolving.

use std::net::IpAddr;

use kraft_net::DnsMessage;
use kraft_protocol::util::{
    BoundedMap, Cache, ConnectionId, Endpoint, FrameRef, Name, NameTable, Overflow, Timestamp, is_loopback, limits,
};

use crate::model::endpoint::lookups::{LookupKey, Searches, first_label};
use crate::thresholds::MAX_LOOKUP_DELAY;

/// The maximum number of hosts that are stored, of servers, and of pairs of both.
const MAX_HOSTS: usize = limits::PARTICIPANTS;
/// The maximum number of failed DNS lookups that are stored.
const MAX_LOOKUPS: usize = 1_000;

/// Within this many requests, a client has sent ApiVersions, authenticated and requested metadata.
pub const MAX_BOOTSTRAP_REQUESTS: u32 = 10;

/// The last exchange in which the clients of a host may have received the addresses of the brokers.
#[derive(Clone, Copy, Debug)]
pub struct BootstrapContact {
    /// The address of the server.
    pub server: Endpoint,
    /// The address of the server, with the host name from the client's SNI if it sent one.
    pub server_by_name: Endpoint,
    /// The time of the server's last response on a new connection; `None` if all connections predate the capture.
    pub opened_at: Option<Timestamp>,
    /// The connection of that response.
    pub connection: ConnectionId,
    /// Whether the clients have moved on to another server, or opened a second connection while the first was open.
    pub has_moved_on: bool,
}

/// A host name that does not resolve, and that a broker may have advertised.
#[derive(Clone, Copy, Debug)]
pub struct SuspectName {
    /// The name that does not resolve.
    pub name: Name,
    /// The host of the client that may have received the name from a broker.
    pub client_host: Name,
}

/// The DNS lookups of a name that does not exist.
#[derive(Clone, Copy, Debug)]
pub struct FailedLookup {
    /// The time of the first failure.
    pub first: Timestamp,
    /// The link to a Kafka client; `None` if the lookup has nothing to do with Kafka.
    pub suspect: Option<SuspectName>,
}

/// The state of all clients whose connections cannot be decrypted.
#[derive(Debug, Default)]
pub struct EncryptedClients {
    /// The client hosts that have completed a TLS handshake.
    pub established: BoundedMap<Name, (), MAX_HOSTS>,
    /// The last contact of each client host.
    pub contacts: BoundedMap<Name, BootstrapContact, MAX_HOSTS>,
    /// For each server that has responded, its address with the host name that clients use.
    pub servers: BoundedMap<Endpoint, Endpoint, MAX_HOSTS>,
    /// For each client host and server, the idle connection on which a request was lost, and the frame that showed it.
    pub lost_requests: BoundedMap<(Name, Endpoint), (ConnectionId, FrameRef), MAX_HOSTS>,
    /// For each client host and server, the time at which a client last closed a connection with an overdue request.
    pub abandoned_at: Cache<(Name, Endpoint), Timestamp, MAX_HOSTS>,
    searches: Searches,
    /// The failed lookups, by their search.
    lookups: Cache<LookupKey, FailedLookup, MAX_LOOKUPS>,
}

impl EncryptedClients {
    /// The number of entries that were evicted.
    pub(crate) fn evicted(&self) -> Overflow {
        self.established.overflow() + self.contacts.overflow() + self.servers.overflow() + self.lost_requests.overflow()
    }

    /// Records a response to a client on `host`.
    ///
    /// `is_parallel` is true if the previous contact was on another connection, and that connection is still open.
    pub fn record_response(&mut self, host: Name, contact: BootstrapContact, is_parallel: bool) {
        self.servers.insert(contact.server, contact.server_by_name);

        let stored = self.contacts.get_or_insert_with(host, || contact);
        let has_moved_on = stored.has_moved_on || stored.server != contact.server || is_parallel;
        if contact.opened_at.is_some() {
            *stored = contact;
        }
        stored.has_moved_on = has_moved_on;
    }

    /// The last contact of a client host, or `None` if it has had none.
    ///
    /// A connection to localhost also comes from localhost, whichever address the machine used before. A loopback host
    /// without a contact of its own therefore gets the latest contact of any host.
    pub fn contact_of(&self, host: Name, names: &NameTable) -> Option<&BootstrapContact> {
        if let Some(contact) = self.contacts.get(&host) {
            return Some(contact);
        }
        let latest = self.contacts.values().next_back()?;
        if is_loopback(&names.bytes(host)) {
            Some(latest)
        } else {
            None
        }
    }

    /// Returns `host` if it has just had a response on a new connection. If `host` is `None`, the host with the latest
    /// contact is checked.
    pub fn recently_connected_host(&self, host: Option<Name>, now: Timestamp) -> Option<Name> {
        let host = match host {
            Some(host) => host,
            None => self.contacts.iter().next_back()?.0,
        };
        let opened_at = self.contacts.get(&host)?.opened_at?;
        if now - opened_at <= MAX_LOOKUP_DELAY {
            Some(host)
        } else {
            None
        }
    }

    /// Records that a DNS server does not know a name of `querier`. `find_suspect` is only called for the first failure.
    pub fn record_nxdomain(
        &mut self,
        response: &DnsMessage,
        querier: IpAddr,
        now: Timestamp,
        find_suspect: impl FnOnce(&Self) -> Option<SuspectName>,
    ) -> FailedLookup {
        let key = self.searches.record(response, querier, now);
        let earlier = self.lookups.get(&key).copied();
        let lookup = earlier.unwrap_or_else(|| FailedLookup {
            first: now,
            suspect: find_suspect(self),
        });
        self.lookups.insert(key, lookup);
        lookup
    }

    /// Records that a name has resolved, perhaps with another search domain, and returns the suspect that this clears, if any.
    pub fn record_resolved(&mut self, response: &DnsMessage, querier: IpAddr, now: Timestamp) -> Option<SuspectName> {
        let key = self.searches.record(response, querier, now);
        self.lookups.get_mut(&key)?.suspect.take()
    }
}

/// Whether a host name suggests a broker.
pub fn is_like_broker(name: &[u8]) -> bool {
    let label = String::from_utf8_lossy(first_label(name));
    label.contains("kafka") || label.contains("broker")
}

#[cfg(test)]
mod tests {
    use kraft_net::DnsKind;
    use kraft_protocol::util::NameKind;

    use super::*;

    /// Whether a name that has failed is still a suspect after `resolved` has resolved, `millis` later.
    fn is_suspect_after(resolved: &[u8], millis: i64) -> bool {
        const FAILED: &[u8] = b"kafka-0.hl.shop";
        let mut clients = EncryptedClients::default();
        let name = NameTable::default().intern(NameKind::Host, FAILED);
        let suspect = SuspectName {
            name,
            client_host: name,
        };

        let response = |name: &[u8], kind| DnsMessage {
            name: name.to_vec(),
            kind,
            addresses: Vec::new(),
        };
        let failed = response(FAILED, DnsKind::NxDomain);
        let host = IpAddr::from([10, 0, 0, 7]);
        clients.record_nxdomain(&failed, host, Timestamp(0), |_| Some(suspect));
        clients.record_resolved(
            &response(resolved, DnsKind::Resolved),
            host,
            Timestamp::from_millis(millis),
        );
        let lookup = clients.record_nxdomain(&failed, host, Timestamp::from_secs(9), |_| Some(suspect));
        lookup.suspect.is_some()
    }

    #[test]
    fn a_name_that_resolves_with_the_next_search_domain_is_no_suspect() {
        assert!(!is_suspect_after(b"kafka-0.hl.svc", 20));
        assert!(is_suspect_after(b"kafka-1.hl.svc", 20), "that is another host");
        assert!(
            is_suspect_after(b"kafka-0.example.test", 5000),
            "that is another lookup"
        );
    }
}
