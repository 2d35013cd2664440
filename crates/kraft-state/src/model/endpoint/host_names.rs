//! The host names of servers. A configuration has the name, while the packets have the address.

use std::net::IpAddr;

use kraft_net::DnsMessage;
use kraft_protocol::util::{Cache, Endpoint};

/// The maximum number of entries in each map.
const MAX_ADDRESSES: usize = 2_000;

/// The maximum number of DNS answers that are kept for an address.
const MAX_ANSWERS: usize = 4;

/// A name that DNS has resolved to some address.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) querier: IpAddr,
    pub(crate) name: Box<[u8]>,
}

/// The names of addresses. Most are not Kafka's, so a name is only interned when a report shows it.
#[derive(Debug, Default)]
pub struct HostNames {
    pub(crate) from_dns: Cache<IpAddr, Vec<Answer>, MAX_ADDRESSES>,
    /// The TLS server name, or `None` if clients have sent several.
    pub(crate) from_sni: Cache<Endpoint, Option<Box<[u8]>>, MAX_ADDRESSES>,
}

impl HostNames {
    /// Records the addresses in a DNS response to `querier`.
    pub fn record_answers(&mut self, response: &DnsMessage, querier: IpAddr) {
        for address in &response.addresses {
            let answers = self.from_dns.entry(*address);
            let is_known = answers
                .iter()
                .any(|known| known.querier == querier && *known.name == response.name);
            if !is_known && answers.len() < MAX_ANSWERS {
                answers.push(Answer {
                    querier,
                    name: response.name[..].into(),
                });
            }
        }
    }
}
