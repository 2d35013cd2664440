//! Notes which connection each frame belongs to, and who uses each connection, so that whole connections can be selected
//! after the last frame. This takes 4 bytes for each frame, and some more for each connection.

use std::net::{IpAddr, SocketAddr};

use foldhash::{HashMap, HashSet};
use kraft_analysis::{Dissection, Pdu, topic_ids};
use kraft_protocol::bytes::Tape;
use kraft_protocol::util::{Cache, Endpoint, Name, NameTable};
use kraft_report::TappedPdu;
use kraft_state::facts::{ClientKey, metadata};
use kraft_state::{Connection, State};

use super::dissect::FrameContent;

/// The stream index for a frame that belongs to no connection.
const NO_STREAM: u32 = u32::MAX;
/// The stream index that all DNS messages share, so that they can be selected like one connection.
const DNS_STREAM: u32 = u32::MAX - 1;

/// The maximum number of pairs of a client and a topic id. Beyond it, an extract may have more connections than it needs,
/// or lack the name of a topic.
const MAX_TOPIC_PAIRS: usize = 200_000;

type TopicId = [u8; 16];

/// Some connections, by the indexes that the TCP tracker has given to them.
#[derive(Debug, Default)]
pub(crate) struct StreamSet(HashSet<u32>);

impl StreamSet {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, stream: u32) -> bool {
        self.0.contains(&stream)
    }

    /// Adds all DNS messages.
    pub(crate) fn add_dns(&mut self) {
        self.0.insert(DNS_STREAM);
    }

    /// The number of TCP connections.
    pub(crate) fn connections(&self) -> usize {
        self.0.len() - usize::from(self.0.contains(&DNS_STREAM))
    }
}

/// The connections of a capture.
#[derive(Debug, Default)]
pub(crate) struct ConnectionMap {
    /// The connection of each frame, from frame 1.
    frames: Vec<u32>,
    /// The frames that are fragments, each with the later frame that completes its datagram.
    fragments: Vec<(u32, u32)>,
    /// The connections from each host to each server.
    paths: HashMap<(IpAddr, SocketAddr), Vec<u32>>,
    /// The index of the newest connection.
    newest: Option<u32>,
    /// The clients on each connection.
    clients: HashSet<(u32, ClientKey)>,
    /// The connections that brokers and controllers have opened.
    nodes: HashSet<u32>,
    /// The hosts that have opened the connections in `nodes`.
    node_hosts: HashSet<Name>,
    /// The topic ids in the messages of each client, and whether a response to that client has named them.
    topic_ids: Cache<(ClientKey, TopicId), bool, MAX_TOPIC_PAIRS>,
    /// For each topic id, a connection with a message that has the topic's name. A connection that is not in
    /// `with_secrets` is preferred.
    namers: Cache<TopicId, u32, MAX_TOPIC_PAIRS>,
    /// The connections that may have a SASL exchange, or can only be read with their TLS secrets.
    with_secrets: HashSet<u32>,
}

impl ConnectionMap {
    /// Notes what a frame contains.
    pub(crate) fn add_frame(&mut self, frame: u32, content: FrameContent) {
        let stream = match content {
            FrameContent::Tcp { stream, client, server } => {
                if self.newest < Some(stream) {
                    self.newest = Some(stream);
                    self.paths.entry((client, server)).or_default().push(stream);
                }
                stream
            }
            FrameContent::Dns => DNS_STREAM,
            FrameContent::Fragment { completed_by } => {
                self.fragments.push((frame, completed_by));
                return;
            }
        };
        if self.frames.len() < frame as usize {
            self.frames.resize(frame as usize, NO_STREAM);
        }
        self.frames[frame as usize - 1] = stream;
    }

    fn stream_of(&self, frame: u32) -> Option<u32> {
        let stream = *self.frames.get(frame.checked_sub(1)? as usize)?;
        if stream == NO_STREAM { None } else { Some(stream) }
    }

    /// Notes the client of a PDU, and the topic ids in it.
    pub(crate) fn add_pdu(
        &mut self,
        tapped: &TappedPdu,
        dissection: &Dissection,
        pdu: &Pdu,
        tape: &Tape,
        state: &State,
    ) {
        let (Some(stream), Some(_)) = (self.stream_of(pdu.frame.frame), tapped.api) else {
            return;
        };
        if may_have_secrets(state.connection(pdu.connection)) {
            self.with_secrets.insert(stream);
        }
        let client = tapped.client;
        self.clients.insert((stream, client));
        if tapped.is_replica {
            self.nodes.insert(stream);
            self.node_hosts.insert(client.host);
        }

        let has_names = dissection.body.is_some_and(metadata::names_topic_ids);
        for id in topic_ids(pdu, tape) {
            *self.topic_ids.entry((client, id)) |= has_names;
            let is_first_name = state.names.topic_name(id).is_some_and(|(_, namer)| namer == tapped.id);
            let has_secret_namer = self
                .namers
                .get(&id)
                .is_some_and(|namer| self.with_secrets.contains(namer));
            if is_first_name || (has_names && has_secret_namer) {
                self.namers.insert(id, stream);
            }
        }
    }

    /// The clients of each connection. Java authenticates without its client id, so a missing id only counts if the
    /// connection has no other one.
    fn users(&self) -> impl Iterator<Item = (u32, ClientKey)> {
        let with_id = self.clients.iter().filter(|(_, client)| client.id.is_some());
        let identified: HashSet<u32> = with_id.map(|(stream, _)| *stream).collect();
        let all = self.clients.iter().copied();
        all.filter(move |(stream, client)| client.id.is_some() || !identified.contains(stream))
    }

    /// The clients of some connections.
    fn clients_of(&self, streams: &HashSet<u32>) -> HashSet<ClientKey> {
        let users = self.users().filter(|(stream, _)| streams.contains(stream));
        users.map(|(_, client)| client).collect()
    }

    /// Selects all connections of some clients.
    pub(crate) fn add_clients(&self, selected: &mut StreamSet, is_wanted: impl Fn(ClientKey) -> bool) {
        let users = self.users().filter(|(_, client)| is_wanted(*client));
        selected.0.extend(users.map(|(stream, _)| stream));
    }

    /// Selects all connections between brokers and controllers.
    pub(crate) fn add_nodes(&self, selected: &mut StreamSet) {
        selected.0.extend(&self.nodes);
    }

    /// Selects the connections from a host to a server. If a broker or controller runs on that host, also selects all
    /// connections between nodes. Does nothing unless both hosts are given as IP addresses.
    pub(crate) fn add_path(&self, selected: &mut StreamSet, client_name: Name, server: Endpoint, names: &NameTable) {
        let parse = |host| String::from_utf8_lossy(&names.bytes(host)).parse::<IpAddr>().ok();
        if let (Some(client), Some(host)) = (parse(client_name), parse(server.host)) {
            let path = (client, SocketAddr::new(host, server.port));
            selected.0.extend(self.paths.get(&path).into_iter().flatten());
            if self.node_hosts.contains(&client_name) {
                self.add_nodes(selected);
            }
        }
    }

    /// Selects the connections of some frames, and all other connections of their clients.
    pub(crate) fn add_senders(&self, selected: &mut StreamSet, frames: &[u32]) {
        let streams = frames.iter().filter_map(|frame| self.stream_of(*frame));
        self.add_with_siblings(selected, streams.collect());
    }

    fn add_with_siblings(&self, selected: &mut StreamSet, streams: HashSet<u32>) {
        let clients = self.clients_of(&streams);
        self.add_clients(selected, |client| clients.contains(&client));
        selected.0.extend(streams);
    }

    /// For each topic id that the selected clients use without ever receiving its name, selects a connection that has
    /// the name. A connection in `with_secrets` is not added, because that could expose another client's credentials.
    /// Returns the number of topics that stay unnamed for this reason.
    pub(crate) fn add_topic_namers(&self, selected: &mut StreamSet) -> usize {
        let clients = self.clients_of(&selected.0);
        let mut is_named: HashMap<TopicId, bool> = HashMap::default();
        for ((client, id), has_name) in self.topic_ids.iter() {
            if clients.contains(&client) {
                *is_named.entry(id).or_default() |= *has_name;
            }
        }
        is_named.retain(|_, has_name| !*has_name);

        let mut unnamed = 0;
        for &namer in is_named.keys().filter_map(|id| self.namers.get(id)) {
            if self.with_secrets.contains(&namer) && !selected.contains(namer) {
                unnamed += 1;
            } else {
                selected.0.insert(namer);
            }
        }
        unnamed
    }

    /// Whether each frame belongs to a selected connection, from frame 1 to the last one that does.
    pub(crate) fn frames_of(&self, selected: &StreamSet) -> Vec<bool> {
        let mut is_kept: Vec<bool> = self.frames.iter().map(|stream| selected.0.contains(stream)).collect();
        // In a tunnel, the frame that completes a datagram may be a fragment of another one.
        for &(fragment, completed_by) in self.fragments.iter().rev() {
            if is_kept.get(completed_by as usize - 1) == Some(&true) {
                is_kept[fragment as usize - 1] = true;
            }
        }
        is_kept.truncate(is_kept.iter().rposition(|is_kept| *is_kept).map_or(0, |last| last + 1));
        is_kept
    }
}

/// Whether a connection uses TLS or is in a SASL exchange. Undecoded bytes of its client may be a raw SASL token.
fn may_have_secrets(connection: &Connection) -> bool {
    let of_client = connection.transport.read[connection.likely_client() as usize];
    let has_undecoded = of_client.before_first_message > Some(0) || of_client.unidentified > 0;
    connection.tls.is_decrypted || connection.session.sasl_turn.is_some() || has_undecoded
}
