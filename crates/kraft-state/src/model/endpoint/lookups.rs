//! The DNS lookups that fail. In a capture without Kafka messages, they may be the reason why there are none.

use std::net::{IpAddr, Ipv4Addr};

use foldhash::HashSet;
use kraft_net::{DnsKind, DnsMessage, without_search_domains};
use kraft_protocol::util::{Cache, FrameRef, Timestamp};

use super::advertised::hash_host_name;
use crate::model::occurrences::Occurrences;
use crate::thresholds::{MAX_SEARCH_DOMAIN_DELAY, SHORTEST_CONNECT_TIMEOUT};

/// The maximum number of entries in each map.
const MAX_LOOKUPS: usize = 1_000;

/// A host, and the hash of a name that it looks up.
pub(crate) type LookupKey = (IpAddr, u64);

/// The part of a host name before its first dot.
pub(crate) fn first_label(name: &[u8]) -> &[u8] {
    name.split(|byte| *byte == b'.').next().unwrap_or(name)
}

/// Follows resolvers through their search domains. After a negative response, a resolver at once tries the next name with the
/// same first label. Names that are not linked like this are different, however similar they look.
#[derive(Debug, Default)]
pub(crate) struct Searches {
    /// For each host and first label, the latest search, and the time of its last negative response.
    latest: Cache<LookupKey, (LookupKey, Timestamp), MAX_LOOKUPS>,
}

impl Searches {
    /// Records a response to `host`, and returns the key of the name with which its search has begun.
    pub(crate) fn record(&mut self, response: &DnsMessage, host: IpAddr, now: Timestamp) -> LookupKey {
        let label = (host, hash_host_name(first_label(&response.name)));
        let key = match self.latest.get(&label) {
            Some(&(key, failed_at)) if now - failed_at <= MAX_SEARCH_DOMAIN_DELAY => key,
            _ => (host, hash_host_name(&response.name)),
        };
        if response.kind != DnsKind::Resolved {
            self.latest.insert(label, (key, now));
        }
        key
    }
}

/// The queries for a name that have no response, or the responses that have no address.
#[derive(Debug)]
pub struct LookupSeries {
    /// The name. Of its forms with different search domains, this is the shortest.
    pub name: Vec<u8>,
    /// The DNS server in the last message.
    pub resolver: IpAddr,
    /// The kind of the last message.
    pub kind: DnsKind,
    /// The messages with exactly this name.
    pub messages: Occurrences,
}

impl LookupSeries {
    /// Whether the host has waited and asked again.
    fn is_retried(&self) -> bool {
        self.messages.duration() >= SHORTEST_CONNECT_TIMEOUT
    }

    /// Returns `previous` with one more message.
    fn after(previous: Option<LookupSeries>, message: &DnsMessage, resolver: IpAddr, at: FrameRef) -> LookupSeries {
        let earlier = match previous {
            Some(previous) if previous.name == message.name => Some(previous.messages),
            Some(previous) if previous.name.len() <= message.name.len() => return previous,
            _ => None,
        };
        LookupSeries {
            name: message.name.clone(),
            resolver,
            kind: message.kind,
            messages: Occurrences::after(earlier, at),
        }
    }
}

/// The lookups of all hosts.
#[derive(Debug, Default)]
pub struct Lookups {
    searches: Searches,
    /// The queries since the last response, for each name and DNS server.
    unanswered: Cache<(LookupKey, IpAddr), LookupSeries, MAX_LOOKUPS>,
    /// The negative responses since the last address, for each search.
    unresolved: Cache<LookupKey, LookupSeries, MAX_LOOKUPS>,
    /// The hosts that have got an address, each with the hash of the whole name.
    resolved: Cache<(IpAddr, u64), (), MAX_LOOKUPS>,
}

impl Lookups {
    /// The queries without a response, and the names that do not resolve with any search domain, each with its host.
    ///
    /// A resolver on localhost, such as Docker's, forwards queries from the host's own address. They count once.
    pub fn failures(&self) -> Vec<(IpAddr, &LookupSeries)> {
        let mut failures = Vec::new();
        for (((host, _), _), queries) in self.unanswered.iter() {
            if queries.is_retried() {
                failures.push((host, queries));
            }
        }
        // No response links the queries of a search, but a search domain only extends the name.
        let names: HashSet<(IpAddr, &[u8])> = failures
            .iter()
            .map(|&(host, queries)| (host, &queries.name[..]))
            .collect();
        failures.retain(|(host, LookupSeries { name, .. })| {
            let mut dots = (0..name.len()).filter(|index| name[*index] == b'.');
            !dots.any(|dot| names.contains(&(*host, &name[..dot])))
        });
        for ((host, _), responses) in self.unresolved.iter() {
            if responses.is_retried() || !self.has_resolved(host, &responses.name) {
                failures.push((host, responses));
            }
        }

        let sent_out = failures.iter().filter(|(host, _)| !host.is_loopback());
        let sent_out: HashSet<u64> = sent_out.map(|(_, series)| hash_host_name(&series.name)).collect();
        failures.retain(|(host, series)| !host.is_loopback() || !sent_out.contains(&hash_host_name(&series.name)));
        failures
    }

    /// Whether a host has ever got an address for a name, perhaps from a resolver on localhost.
    pub fn has_resolved(&self, host: IpAddr, name: &[u8]) -> bool {
        let has_address =
            |host| without_search_domains(name).any(|name| self.resolved.get(&(host, hash_host_name(name))).is_some());
        has_address(host) || has_address(Ipv4Addr::LOCALHOST.into())
    }

    /// Records a query or a response.
    pub fn record(&mut self, message: &DnsMessage, [sender, receiver]: [IpAddr; 2], at: FrameRef) {
        let name = hash_host_name(&message.name);
        if message.kind == DnsKind::Query {
            let key = ((sender, name), receiver);
            let queries = LookupSeries::after(self.unanswered.remove(&key), message, receiver, at);
            self.unanswered.insert(key, queries);
            return;
        }

        self.unanswered.remove(&((receiver, name), sender));
        let key = self.searches.record(message, receiver, at.time);
        if message.kind == DnsKind::Resolved {
            self.unresolved.remove(&key);
            self.resolved.insert((receiver, name), ());
        } else if message.kind != DnsKind::Inconclusive {
            let responses = LookupSeries::after(self.unresolved.remove(&key), message, sender, at);
            self.unresolved.insert(key, responses);
        }
    }
}
