//! The display filters of entries.
//!
//! Occurrences are listed by frame number. A filter on fields would also find copies of a packet and the occurrences of
//! other entries, and would miss those that have no expert item.

use std::fmt::Write;
use std::net::IpAddr;

use foldhash::HashSet;
use kraft_diagnosis::Component;
use kraft_protocol::schema::messages::{END_QUORUM_EPOCH_REQUEST, VOTE_REQUEST};
use kraft_protocol::util::text::is_display_control;
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable};
use kraft_state::facts::ClientKey;
use kraft_state::{NodeId, ReaderId, State};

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

/// Splits the filter of an entry into the start, which does not depend on frame numbers, and the frames that it lists.
pub(crate) fn split_off_frames(filter: &str) -> (&str, Vec<u32>) {
    // A quoted name may look like a list, but is never followed by a brace.
    match filter.rsplit_once(FRAME_LIST) {
        Some((start, list)) if list.ends_with('}') => (start, frames_in(list)),
        _ => (filter, Vec::new()),
    }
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
    state: &State,
) -> String {
    let names = &state.names;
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
        | Component::Reader(ReaderId::Consumer(client), _) => of_client(client, shared_ids, state),
        Component::Server(server) => of_server(server, names),
        Component::Endpoint { client_host, server } if client_host == server.host => of_server(server, names),
        // Only messages have the client of a PROXY header, and the evidence may be packets of TCP or TLS.
        Component::Endpoint { client_host, server } if state.connections.proxied_hosts.contains(&client_host) => {
            of_path(client_host, server, state).map(|path| or_evidence(format!("({path})")))
        }
        Component::Endpoint { client_host, server } => of_path(client_host, server, state),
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

fn of_path(client_host: Name, server: Endpoint, state: &State) -> Option<String> {
    let client = of_client_host(client_host, state)?;
    let server = of_server(server, &state.names)?;
    Some(format!("{client} and {server}"))
}

fn of_client(client: ClientKey, shared_ids: &HashSet<Name>, state: &State) -> Option<String> {
    let Some(mut filter) = client.id.and_then(|id| of_name("kraft.client_id", id, &state.names)) else {
        return of_client_host(client.host, state);
    };
    if client.id.is_some_and(|id| shared_ids.contains(&id)) {
        add_client_host(client.host, state, &mut filter);
    }
    Some(filter)
}

/// Limits a filter to the packets of a client's host, if its name is an IP address.
pub(crate) fn add_client_host(host: Name, state: &State, filter: &mut String) {
    if let Some(host) = of_client_host(host, state) {
        let _ = write!(filter, " and {host}");
    }
}

/// The filter for the packets of a host, and for the messages that a load balancer passes on for it.
pub(crate) fn of_client_host(host: Name, state: &State) -> Option<String> {
    let direct = of_host(host, &state.names)?;
    if !state.connections.proxied_hosts.contains(&host) {
        return Some(direct);
    }
    let proxied = of_name("kraft.proxied_client", host, &state.names)?;
    Some(format!("({direct} or {proxied})"))
}

/// The filter for the packets of a host. Returns `None` unless its name is an IP address.
fn of_host(host: Name, names: &NameTable) -> Option<String> {
    let address: IpAddr = std::str::from_utf8(&names.bytes(host)).ok()?.parse().ok()?;
    let field = if address.is_ipv4() { "ip.addr" } else { "ipv6.addr" };
    Some(format!("{field} == {address}"))
}

/// The filter for a name: `kraft.group == "billing"`. Returns `None` if the name cannot be [escaped](escape).
pub(crate) fn of_name(field: &str, name: Name, names: &NameTable) -> Option<String> {
    Some(format!("{field} == \"{}\"", escape(name, names)?))
}

/// A name as it stands between the quotes of a filter. Returns `None` if it may be truncated, or if a field of Wireshark
/// cannot hold it, because it is not UTF-8 or has a NUL.
pub(crate) fn escape(name: Name, names: &NameTable) -> Option<String> {
    const MAX_LENGTH: usize = 255;

    let bytes = names.bytes(name);
    if !name.is_known() || bytes.len() > MAX_LENGTH || bytes.contains(&0) {
        return None;
    }
    let mut escaped = String::with_capacity(bytes.len());
    for character in std::str::from_utf8(&bytes).ok()?.chars() {
        // Wireshark 4.0 expands `${` as a macro even in quotes, and `|` would end a cell of a table.
        if !matches!(character, '"' | '\\' | '$' | '|') && !is_display_control(character) {
            escaped.push(character);
            continue;
        }
        for byte in character.encode_utf8(&mut [0; 4]).bytes() {
            let _ = write!(escaped, "\\x{byte:02x}");
        }
    }
    Some(escaped)
}
