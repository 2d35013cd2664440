//! The display filters of entries.
//!
//! Occurrences are listed by frame number. A filter on fields would also find copies of a packet and the occurrences of
//! other entries, and would miss those that have no expert item.

use std::fmt::Write;
use std::net::IpAddr;

use foldhash::HashSet;
use kraft_diagnosis::Component;
use kraft_protocol::schema::messages::{END_QUORUM_EPOCH_REQUEST, VOTE_REQUEST};
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable};
use kraft_state::facts::ClientKey;
use kraft_state::{NodeId, ReaderId};

/// The start of a filter that lists frames.
const FRAME_LIST: &str = "frame.number in {";

/// The maximum number of frames in a filter that is printed for people.
const MAX_PRINTED_FRAMES: usize = 5;

/// The filter for exactly these frames.
pub fn of_frames(frames: &[u32]) -> String {
    let mut filter = FRAME_LIST.to_owned();
    for (index, frame) in frames.iter().enumerate() {
        let separator = if index == 0 { "" } else { ", " };
        let _ = write!(filter, "{separator}{frame}");
    }
    filter.push('}');
    filter
}

/// The frames in a filter from [`of_frames`].
pub fn frames_in(filter: &str) -> Vec<u32> {
    filter
        .split(['{', ',', ' ', '}'])
        .filter_map(|word| word.parse().ok())
        .collect()
}

/// The filter for the first few of some frames, which may be in any order and may repeat.
pub(crate) fn of_first_frames(frames: impl IntoIterator<Item = u32>) -> String {
    let mut known = HashSet::default();
    let distinct = frames.into_iter().filter(|frame| known.insert(*frame));
    let mut first: Vec<u32> = distinct.take(MAX_PRINTED_FRAMES).collect();
    first.sort_unstable();
    of_frames(&first)
}

/// The filter for the traffic of a component. `evidence` are the first and the last frame that show its state, and
/// `shared_ids` the client ids that several hosts use.
pub(crate) fn of_component(
    component: Component,
    evidence: [u32; 2],
    shared_ids: &HashSet<Name>,
    names: &NameTable,
) -> String {
    let [first, last] = evidence;
    let frames = of_frames(if first == last { &evidence[..1] } else { &evidence });
    // The capture may only show a node or a partition through the traffic of others, so include the evidence frames.
    let or_evidence = |filter: String| format!("{filter} or {frames}");
    let filter = match component {
        Component::Group(group)
        | Component::GroupPartition(group, _)
        | Component::Reader(ReaderId::ShareGroup(group), _) => of_name("kraft.group", group, names),
        Component::Client(client, _)
        | Component::Producer(client, _)
        | Component::Reader(ReaderId::Consumer(client), _) => of_client(client, shared_ids, names),
        Component::Server(server) => of_server(server, names),
        Component::Endpoint { client_host, server } if client_host == server.host => of_server(server, names),
        Component::Endpoint { client_host, server } => of_host(client_host, names)
            .zip(of_server(server, names))
            .map(|(client, server)| format!("{client} and {server}")),
        Component::Broker(NodeId { id, .. }) => Some(or_evidence(format!("kraft.broker_id == {id}"))),
        Component::Node(NodeId { id, .. }) | Component::Reader(ReaderId::Replica(NodeId { id, .. }), _) => {
            Some(or_evidence(of_replica(id)))
        }
        Component::Quorum(_) => Some(or_evidence(of_elections())),
        Component::Partition(target) if target.topic.kind() == NameKind::Id => None,
        Component::Partition(target) => of_name("kraft.topic", target.topic, names).map(or_evidence),
    };
    filter.unwrap_or(frames)
}

/// The filter for Vote, BeginQuorumEpoch and EndQuorumEpoch, whose API keys are consecutive.
fn of_elections() -> String {
    let first = VOTE_REQUEST.key;
    let last = END_QUORUM_EPOCH_REQUEST.key;
    format!("kraft.api_key in {{{first}..{last}}}")
}

/// The filter for the requests that a node sends as a replica. Responses such as DescribeQuorum list the ids of all nodes.
pub(crate) fn of_replica(id: i32) -> String {
    format!("(kraft.request and kraft.replica_id == {id})")
}

/// The filter for the packets of a server. Returns `None` unless its host is an IP address.
pub(crate) fn of_server(server: Endpoint, names: &NameTable) -> Option<String> {
    let host = of_host(server.host, names)?;
    Some(format!("{host} and tcp.port == {}", server.port))
}

fn of_client(client: ClientKey, shared_ids: &HashSet<Name>, names: &NameTable) -> Option<String> {
    let Some(mut filter) = client.id.and_then(|id| of_name("kraft.client_id", id, names)) else {
        return of_host(client.host, names);
    };
    if client.id.is_some_and(|id| shared_ids.contains(&id)) {
        add_host(client.host, names, &mut filter);
    }
    Some(filter)
}

/// Limits a filter to the packets of a host, if its name is an IP address.
pub(crate) fn add_host(host: Name, names: &NameTable, filter: &mut String) {
    if let Some(host) = of_host(host, names) {
        let _ = write!(filter, " and {host}");
    }
}

/// The filter for the packets of a host. Returns `None` unless its name is an IP address.
fn of_host(host: Name, names: &NameTable) -> Option<String> {
    let address: IpAddr = std::str::from_utf8(&names.bytes(host)).ok()?.parse().ok()?;
    let field = if address.is_ipv4() { "ip.addr" } else { "ipv6.addr" };
    Some(format!("{field} == {address}"))
}

/// The filter for a name: `kraft.group == "billing"`. Returns `None` if the name is long or has special characters.
fn of_name(field: &str, name: Name, names: &NameTable) -> Option<String> {
    let bytes = names.bytes(name);
    if !name.is_known() || !is_quotable(&bytes) {
        return None;
    }
    Some(format!("{field} == \"{}\"", String::from_utf8_lossy(&bytes)))
}

/// Whether a name is short enough for a filter, and needs no escaping there or in a table.
pub(crate) fn is_quotable(name: &[u8]) -> bool {
    const MAX_LENGTH: usize = 255;
    let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\' | b'|');
    name.len() <= MAX_LENGTH && name.iter().all(is_plain)
}
