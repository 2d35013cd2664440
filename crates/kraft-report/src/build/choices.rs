//! The busiest clients, groups, topics and brokers of a capture, each with its display filter.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use foldhash::{HashMap, HashSet};
use kraft_protocol::decode::row::RowOrigin;
use kraft_protocol::schema::messages::FETCH_REQUEST;
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable};
use kraft_state::State;
use kraft_state::facts::ClientKey;

use crate::select::selection::TappedPdu;
use crate::words::filter::{escape, of_client_host, of_name, of_replica, of_server};
use crate::words::texts::{build_text, sanitize};

/// The number of choices of each kind.
const MAX_CHOICES: usize = 100;

/// Something whose packets a user may want to see.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Choice {
    /// Its name, without control characters.
    pub label: String,
    /// The display filter for its packets.
    pub filter: String,
}

/// The numbers of messages. There are no more keys than the state has names and connections.
#[derive(Debug, Default)]
pub struct MessageCounts {
    clients: HashMap<Name, u64>,
    groups: HashMap<Name, u64>,
    /// The clients that fetch as members of each group. Their requests do not name it.
    members: HashMap<Name, HashSet<ClientKey>>,
    topics: HashMap<Name, u64>,
    servers: HashMap<Endpoint, u64>,
    /// By the id of the node that has sent the request.
    nodes: HashMap<i32, u64>,
}

impl MessageCounts {
    /// Counts a PDU.
    pub fn add_pdu(&mut self, pdu: &TappedPdu, state: &State) {
        if let Some(id) = pdu.client.id {
            *self.clients.entry(id).or_default() += 1;
        }
        for group in pdu.groups(state) {
            *self.groups.entry(group).or_default() += 1;
            if pdu.is_request_of(FETCH_REQUEST.key) {
                self.members.entry(group).or_default().insert(pdu.client);
            }
        }
        for topic in &pdu.traffic.named_topics {
            *self.topics.entry(*topic).or_default() += 1;
        }
        *self.servers.entry(pdu.server).or_default() += 1;
        if let Some(node) = pdu.node_id(state) {
            *self.nodes.entry(node.id).or_default() += 1;
        }
    }

    /// Counts a row of a file of records.
    pub fn add_row(&mut self, origin: &RowOrigin, names: &NameTable) {
        if let Some(id) = origin.client_id {
            *self.clients.entry(names.intern(NameKind::Client, id)).or_default() += 1;
        }
        if let Some(topic) = origin.topic {
            *self.topics.entry(names.intern(NameKind::Topic, topic)).or_default() += 1;
        }
        if let Some(broker) = origin.broker.and_then(|id| id.try_into().ok()) {
            *self.nodes.entry(broker).or_default() += 1;
        }
    }

    /// The clients, the groups, the topics and the brokers with the most messages, the busiest first.
    pub fn busiest(&self, state: &State) -> [Vec<Choice>; 4] {
        let names = &state.names;
        let by_name = |counts: &HashMap<Name, u64>, filter_of: &dyn Fn(Name) -> Option<String>| {
            busiest(counts.iter().filter_map(|(name, count)| {
                let name = Some(names.resolve_placeholder(*name)).filter(|name| name.kind() != NameKind::Id)?;
                let choice = Choice {
                    filter: filter_of(name)?,
                    label: sanitize(&build_text(|out| names.write(name, out))),
                };
                Some((choice, *count))
            }))
        };
        [
            by_name(&self.clients, &|id| of_name("kraft.client_id", id, names)),
            by_name(&self.groups, &|group| self.filter_of_group(group, state)),
            by_name(&self.topics, &|topic| of_name("kraft.topic", topic, names)),
            busiest(self.brokers(state)),
        ]
    }

    fn filter_of_group(&self, group: Name, state: &State) -> Option<String> {
        let own = of_name("kraft.group", group, &state.names)?;
        let members = || self.members.get(&group).into_iter().flatten();
        let ids = BTreeSet::from_iter(members().filter_map(|client| escape(client.id?, &state.names)));
        let hosts = BTreeSet::from_iter(members().filter_map(|client| of_client_host(client.host, state)));
        if ids.is_empty() || hosts.is_empty() {
            return Some(own);
        }
        let (ids, hosts) = (Vec::from_iter(ids).join(r#"", ""#), Vec::from_iter(hosts).join(" or "));
        Some(format!(
            r#"{own} or (kraft.api_key in {{"Fetch", "ListOffsets"}} and kraft.client_id in {{"{ids}"}} and ({hosts}))"#
        ))
    }

    /// A broker has the requests that it sends, and the packets of its listeners. A server without an id goes by its address.
    fn brokers(&self, state: &State) -> Vec<(Choice, u64)> {
        let mut by_id: BTreeMap<i32, (u64, BTreeSet<String>)> = BTreeMap::new();
        for (id, count) in &self.nodes {
            by_id.entry(*id).or_default().0 += count;
        }
        let mut choices = Vec::new();
        for (&server, &count) in &self.servers {
            let Some(filter) = of_server(server, &state.names) else {
                continue;
            };
            if let Some(id) = state.advertiser_of(server).and_then(|advertised| advertised.broker) {
                let (total, listeners) = by_id.entry(id).or_default();
                *total += count;
                listeners.insert(format!(" or ({filter})"));
            } else {
                let label = sanitize(&build_text(|out| state.names.write_endpoint(server, out)));
                choices.push((Choice { label, filter }, count));
            }
        }
        for (id, (count, listeners)) in by_id {
            let listeners = String::from_iter(listeners);
            let choice = Choice {
                label: id.to_string(),
                filter: format!("kraft.broker_id == {id} or {}{listeners}", of_replica(id)),
            };
            choices.push((choice, count));
        }
        choices
    }
}

/// Names are counted apart for each cluster, and topics also by their ids, so a choice may occur several times.
fn busiest(counts: impl IntoIterator<Item = (Choice, u64)>) -> Vec<Choice> {
    let mut totals: BTreeMap<Choice, u64> = BTreeMap::new();
    for (choice, count) in counts {
        *totals.entry(choice).or_default() += count;
    }
    let mut totals = Vec::from_iter(totals);
    totals.sort_by_key(|(_, count)| Reverse(*count));
    totals.into_iter().take(MAX_CHOICES).map(|(choice, _)| choice).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_hundred_are_listed_and_their_names_stay_text() {
        let (state, mut counts) = (State::default(), MessageCounts::default());
        let quiet = Vec::from_iter((0..MAX_CHOICES).map(|number| format!("client-{number:03}")));
        for id in quiet.iter().map(String::as_str).chain(["a\" or ${x}\n"; 2]) {
            let origin = RowOrigin {
                client_id: Some(id.as_bytes()),
                ..RowOrigin::default()
            };
            counts.add_row(&origin, &state.names);
        }
        let [clients, ..] = counts.busiest(&state);
        assert_eq!(clients.len(), MAX_CHOICES);
        assert_eq!(clients[0].filter, r#"kraft.client_id == "a\x22 or \x24{x}\x0a""#);
        assert!(!clients[0].label.contains('\n'));
        assert_eq!(clients[1].label, "client-000");
    }
}
