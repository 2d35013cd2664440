//! The DNS lookups that fail. In a capture without Kafka messages, they may be the reason why there are none.

use std::net::IpAddr;

use crate::net::dns::{DnsKind, DnsMessage};
use crate::state::client::encrypted::lookup_key;
use crate::state::occurrences::Occurrences;
use crate::util::bounded::BoundedMap;
use crate::util::pdu::FrameRef;

/// The maximum number of entries in each map.
const MAX_LOOKUPS: usize = 1_000;

/// A host that looks up a name, with any search domain.
type LookupKey = (IpAddr, u64);

/// The queries for a name that have no response, or the responses that have no address.
#[derive(Debug)]
pub(crate) struct LookupSeries {
    /// The name. Of its forms with different search domains, this is the shortest.
    pub(crate) name: Vec<u8>,
    /// The DNS server in the last message.
    pub(crate) resolver: IpAddr,
    /// The kind of the last message.
    pub(crate) kind: DnsKind,
    /// The messages with exactly this name.
    pub(crate) messages: Occurrences,
}

impl LookupSeries {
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
pub(crate) struct Lookups {
    /// The queries since the last response, for each lookup and DNS server.
    pub(crate) unanswered: BoundedMap<(LookupKey, IpAddr), LookupSeries, MAX_LOOKUPS>,
    /// The negative responses since the last address.
    pub(crate) unresolved: BoundedMap<LookupKey, LookupSeries, MAX_LOOKUPS>,
    /// The lookups that have ever returned an address.
    pub(crate) resolved: BoundedMap<LookupKey, (), MAX_LOOKUPS>,
}

impl Lookups {
    /// Records a query or a response.
    pub(crate) fn record(&mut self, message: &DnsMessage, [sender, receiver]: [IpAddr; 2], at: FrameRef) {
        let name = lookup_key(&message.name);
        if message.kind == DnsKind::Query {
            let key = ((sender, name), receiver);
            let queries = LookupSeries::after(self.unanswered.remove(&key), message, receiver, at);
            self.unanswered.insert(key, queries);
            return;
        }

        let key = (receiver, name);
        self.unanswered.remove(&(key, sender));
        if message.kind == DnsKind::Resolved {
            self.unresolved.remove(&key);
            self.resolved.insert(key, ());
        } else if message.kind != DnsKind::Inconclusive {
            let responses = LookupSeries::after(self.unresolved.remove(&key), message, sender, at);
            self.unresolved.insert(key, responses);
        }
    }
}
