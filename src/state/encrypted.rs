//! What is known of clients whose connections cannot be decrypted, and of the names that they may look for.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;

use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Endpoint, Name, NameTable, is_loopback};
use crate::bytes::pdu::{ConnectionId, FrameRef};
use crate::bytes::time::{TimeDelta, Timestamp};

/// The maximum number of hosts, of servers, and of ways between them.
const MAX_HOSTS: usize = 10_000;
/// The maximum number of unknown names.
const MAX_NAMES: usize = 1_000;

/// A client has greeted the server, logged in and asked for the brokers within this number of requests.
pub(crate) const MAX_BOOTSTRAP_REQUESTS: u32 = 10;
/// It looks for a broker within this time after it has learned the address.
const AT_ONCE: TimeDelta = TimeDelta::from_secs(1);

/// The last time that the clients of a host may have learned where the brokers are.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BootstrapContact {
    /// The address of the server.
    pub(crate) server: Endpoint,
    /// The same, by the name that the client has asked for.
    pub(crate) server_by_name: Endpoint,
    /// When it has last answered on a new connection; `None` if all connections began before the capture.
    pub(crate) opened_at: Option<Timestamp>,
    /// That connection.
    pub(crate) connection: ConnectionId,
    /// Whether the clients have gone on to another server, or to a second connection beside the first.
    pub(crate) has_moved_on: bool,
}

/// A name that a name server does not know.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FailedLookup {
    /// When it was first asked for.
    pub(crate) first: Timestamp,
    last: Timestamp,
    /// The name, and the host that may have had it from a broker. `None` if it has nothing to do with Kafka.
    pub(crate) suspect: Option<(Name, Name)>,
}

/// All that is known.
#[derive(Debug, Default)]
pub(crate) struct EncryptedClients {
    /// By the host of the clients.
    pub(crate) contacts: BoundedMap<Name, BootstrapContact, MAX_HOSTS>,
    /// For each server that has answered, its address by the name that clients ask for.
    pub(crate) servers: BoundedMap<Endpoint, Endpoint, MAX_HOSTS>,
    /// For a host and a server, the idle connection on which a request got lost, and when that showed.
    pub(crate) lost_requests: BoundedMap<(Name, Endpoint), (ConnectionId, FrameRef), MAX_HOSTS>,
    /// For a host and a server, when a client has last closed a connection with an overdue request.
    pub(crate) abandoned_at: BoundedMap<(Name, Endpoint), Timestamp, MAX_HOSTS>,
    /// By a hash of the first label: a resolver tries a name with each of its search domains.
    lookups: BoundedMap<u64, FailedLookup, MAX_NAMES>,
}

impl EncryptedClients {
    /// A server answers a host. `is_beside` tells whether the connection of the last contact is another one, and still open.
    pub(crate) fn record_response(&mut self, host: Name, new: BootstrapContact, is_beside: bool) {
        self.servers.insert(new.server, new.server_by_name);
        let old = self.contacts.get_or_insert_with(host, || new);
        let has_gone_on = old.has_moved_on || old.server != new.server || is_beside;
        *old = BootstrapContact {
            has_moved_on: has_gone_on,
            ..if new.opened_at.is_some() { new } else { *old }
        };
    }

    /// The last contact of a host. What goes to localhost comes from there, too, whatever address its machine has used before.
    pub(crate) fn contact_of(&self, host: Name, names: &NameTable) -> Option<&BootstrapContact> {
        self.contacts.get(&host).or_else(|| {
            self.contacts
                .values()
                .next_back()
                .filter(|_| is_loopback(&names.bytes(host)))
        })
    }

    /// The host that has just begun a connection. If `host` is `None`, it may be any.
    pub(crate) fn recently_connected_host(&self, host: Option<Name>, now: Timestamp) -> Option<Name> {
        let host = host.or_else(|| Some(self.contacts.iter().next_back()?.0))?;
        (now - self.contacts.get(&host)?.opened_at? <= AT_ONCE).then_some(host)
    }

    /// A name server does not know a name. `suspect` is only asked the first time.
    pub(crate) fn record_nxdomain(
        &mut self,
        name: &[u8],
        now: Timestamp,
        suspect: impl FnOnce(&Self) -> Option<(Name, Name)>,
    ) -> FailedLookup {
        let new = || FailedLookup {
            first: now,
            last: now,
            suspect: suspect(self),
        };
        let lookup = FailedLookup {
            last: now,
            ..self.lookups.get(&key(name)).copied().unwrap_or_else(new)
        };
        self.lookups.insert(key(name), lookup);
        lookup
    }

    /// A name server knows a name. Returns the suspect that this clears: the same name, with another search domain or none.
    pub(crate) fn record_resolved(
        &mut self,
        name: &[u8],
        now: Timestamp,
        is_it: impl Fn(Name) -> bool,
    ) -> Option<(Name, Name)> {
        const NEXT_DOMAIN: TimeDelta = TimeDelta::from_millis(500);
        let lookup = self.lookups.get_mut(&key(name))?;
        lookup
            .suspect
            .take_if(|(unknown, _)| is_it(*unknown) || now - lookup.last <= NEXT_DOMAIN)
    }
}

/// What a name has before its first dot.
pub(crate) fn first_label(name: &[u8]) -> &[u8] {
    name.split(|byte| *byte == b'.').next().unwrap_or(name)
}

fn key(name: &[u8]) -> u64 {
    FixedState::default().hash_one(first_label(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bytes::name::NameKind;

    #[test]
    fn a_name_that_is_found_with_the_next_search_domain_is_no_suspect() {
        let is_suspect_after = |found: &[u8], millis| {
            let mut known = EncryptedClients::default();
            let name = NameTable::default().intern(NameKind::Host, b"kafka-0.hl.shop");
            known.record_nxdomain(b"kafka-0.hl.shop", Timestamp(0), |_| Some((name, name)));
            known.record_resolved(found, Timestamp::from_millis(millis), |_| false);
            known
                .record_nxdomain(b"kafka-0.hl.shop", Timestamp::from_secs(9), |_| Some((name, name)))
                .suspect
                .is_some()
        };
        assert!(!is_suspect_after(b"kafka-0.hl.svc", 20));
        assert!(is_suspect_after(b"kafka-1.hl.svc", 20), "that is another host");
        assert!(
            is_suspect_after(b"kafka-0.example.test", 5000),
            "that is another search"
        );
    }
}
