//! Notes which connection each frame belongs to, and who uses each connection, so that whole connections can be selected
//! after the last frame. This takes 4 bytes for each frame, and some more for each connection.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use foldhash::{HashMap, HashSet};
use kraft_analysis::{Dissection, Pdu, topic_ids};
use kraft_net::{DnsKind, DnsMessage, without_search_domains};
use kraft_protocol::bytes::{StructView, Tape, contains_hidden};
use kraft_protocol::decode::sasl::{TokenInfo, token_info};
use kraft_protocol::util::{Cache, Endpoint, Name, NameTable};
use kraft_report::TappedPdu;
use kraft_state::facts::{ClientKey, metadata};
use kraft_state::{Connection, State};

use super::dissect::FrameContent;

/// The stream index for a frame that belongs to no connection.
const NO_STREAM: u32 = u32::MAX;

/// The maximum number of pairs of a client and a topic id. Beyond it, an extract may have more connections than it needs,
/// or lack the name of a topic.
const MAX_TOPIC_PAIRS: usize = 200_000;

type TopicId = [u8; 16];

/// Some connections, by the indexes that the TCP tracker has given to them, and some DNS lookups.
pub(crate) type StreamSet = HashSet<u32>;

/// The connections of a capture.
#[derive(Debug, Default)]
pub(crate) struct ConnectionMap {
    /// The connection of each frame, from frame 1.
    frames: Vec<u32>,
    /// The frames that are fragments, each with the later frame that completes its datagram.
    fragments: Vec<(u32, u32)>,
    /// The connections from each host to each server.
    paths: HashMap<(IpAddr, SocketAddr), Vec<u32>>,
    /// A stream index for the DNS messages of each host about each name, so that they can be selected like a connection.
    /// These indexes count down from [`NO_STREAM`].
    lookups: HashMap<(IpAddr, Vec<u8>), u32>,
    /// The index of the newest connection.
    newest: Option<u32>,
    /// The clients on each connection.
    clients: HashSet<(u32, ClientKey)>,
    /// The connections that have a client id.
    identified: HashSet<u32>,
    /// The connections that brokers and controllers have opened.
    nodes: HashSet<u32>,
    /// The hosts that have opened the connections in `nodes`.
    node_hosts: HashSet<Name>,
    /// The topic ids in the messages of each client, and whether a response to that client has named them.
    topic_ids: Cache<(ClientKey, TopicId), bool, MAX_TOPIC_PAIRS>,
    /// For each topic id, a connection with a message that has the topic's name. A connection without
    /// secrets and records is preferred.
    namers: Cache<TopicId, u32, MAX_TOPIC_PAIRS>,
    /// The connections that may have a password, or can only be read with their TLS secrets.
    with_secrets: HashSet<u32>,
    /// The connections on which an application produces or consumes records.
    with_records: HashSet<u32>,
    /// The connections with a SASL token, each with its users. Only PLAIN and SCRAM tokens name a user.
    sasl_users: HashMap<u32, BTreeSet<String>>,
}

impl ConnectionMap {
    /// Notes what a frame contains.
    pub(crate) fn add_frame(&mut self, frame: u32, content: FrameContent) {
        match content {
            FrameContent::Tcp { stream, client, server } => {
                if self.newest < Some(stream) {
                    self.newest = Some(stream);
                    self.paths.entry((client, server)).or_default().push(stream);
                }
                self.set_stream(frame, stream);
            }
            FrameContent::Fragment { completed_by } => self.fragments.push((frame, completed_by)),
        }
    }

    /// Notes the lookup that a DNS message belongs to.
    pub(crate) fn add_dns(&mut self, frame: u32, bytes: &[u8], [sender, receiver]: [IpAddr; 2]) {
        let Some(message) = DnsMessage::parse(bytes) else {
            return;
        };
        let querier = if message.kind == DnsKind::Query {
            sender
        } else {
            receiver
        };
        let unused = NO_STREAM - 1 - self.lookups.len() as u32;
        let stream = *self.lookups.entry((querier, message.name)).or_insert(unused);
        self.set_stream(frame, stream);
    }

    fn set_stream(&mut self, frame: u32, stream: u32) {
        if self.frames.len() < frame as usize {
            self.frames.resize(frame as usize, NO_STREAM);
        }
        self.frames[frame as usize - 1] = stream;
    }

    fn stream_of(&self, frame: u32) -> Option<u32> {
        let stream = *self.frames.get(frame.checked_sub(1)? as usize)?;
        if stream == NO_STREAM { None } else { Some(stream) }
    }

    /// The connections and DNS lookups of some frames.
    pub(crate) fn streams_of(&self, frames: impl IntoIterator<Item = u32>) -> StreamSet {
        frames.into_iter().filter_map(|frame| self.stream_of(frame)).collect()
    }

    /// Notes whether a PDU has a secret, and the user in its SASL token.
    pub(crate) fn add_secrets(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape) {
        let Some(stream) = self.stream_of(pdu.frame.frame) else {
            return;
        };
        if dissection.body.is_some_and(|body| body.secret) && contains_hidden(tape.body()) {
            self.with_secrets.insert(stream);
        }
        let Some(token_field) = dissection.sasl_token_field() else {
            return;
        };
        self.with_secrets.insert(stream);
        let users = self.sasl_users.entry(stream).or_default();
        let mut values = StructView::new(tape.events(), pdu.captured, token_field.message).all_values();
        let Some((_, token)) = values.find(|(field, _)| *field == token_field) else {
            return;
        };
        if let Some(TokenInfo::User(user)) = token_info(token.bytes_even_if_hidden()) {
            users.insert(String::from_utf8_lossy(user).into_owned());
        }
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
        if client.id.is_some() {
            self.identified.insert(stream);
        }
        if tapped.is_replica {
            self.nodes.insert(stream);
            self.node_hosts.insert(client.host);
        } else if tapped.traffic.topics.iter().any(|topic| topic.bytes > 0) {
            self.with_records.insert(stream);
        }

        let has_names = dissection.body.is_some_and(metadata::names_topic_ids);
        for id in topic_ids(pdu, tape) {
            *self.topic_ids.entry((client, id)) |= has_names;
            let is_first_name = state.names.topic_name(id).is_some_and(|(_, namer)| namer == tapped.id);
            let has_private_namer = self.namers.get(&id).is_some_and(|namer| self.is_private(*namer));
            if is_first_name || (has_names && has_private_namer) {
                self.namers.insert(id, stream);
            }
        }
    }

    fn is_private(&self, stream: u32) -> bool {
        self.with_secrets.contains(&stream) || self.with_records.contains(&stream)
    }

    /// The clients of each connection. Java authenticates without its client id, so a missing id only counts if the
    /// connection has no other one.
    fn stream_clients(&self) -> impl Iterator<Item = (u32, ClientKey)> {
        let all = self.clients.iter().copied();
        all.filter(|(stream, client)| client.id.is_some() || !self.identified.contains(stream))
    }

    /// The clients of some connections.
    pub(crate) fn clients_of(&self, streams: &StreamSet) -> HashSet<ClientKey> {
        let pairs = self.stream_clients().filter(|(stream, _)| streams.contains(stream));
        pairs.map(|(_, client)| client).collect()
    }

    /// Selects all connections of some clients.
    pub(crate) fn add_clients(&self, selected: &mut StreamSet, is_wanted: impl Fn(ClientKey) -> bool) {
        let pairs = self.stream_clients().filter(|(_, client)| is_wanted(*client));
        selected.extend(pairs.map(|(stream, _)| stream));
    }

    /// Selects all connections between brokers and controllers.
    pub(crate) fn add_nodes(&self, selected: &mut StreamSet) {
        selected.extend(&self.nodes);
    }

    /// Selects all connections between nodes if a broker or controller runs on this host.
    pub(crate) fn add_nodes_if_on(&self, selected: &mut StreamSet, host: Name) {
        if self.node_hosts.contains(&host) {
            self.add_nodes(selected);
        }
    }

    /// The connections from a host to a server. Returns `None` if there are none, or a host is not an IP address.
    pub(crate) fn path(&self, client: Name, server: Endpoint, names: &NameTable) -> Option<&Vec<u32>> {
        let parse = |host| String::from_utf8_lossy(&names.bytes(host)).parse::<IpAddr>().ok();
        self.paths
            .get(&(parse(client)?, SocketAddr::new(parse(server.host)?, server.port)))
    }

    /// Whether a connection has a client id.
    pub(crate) fn is_identified(&self, stream: u32) -> bool {
        self.identified.contains(&stream)
    }

    /// Selects some connections, and all other connections of their clients. A client with only some of its connections
    /// would look as if it had stopped halfway.
    pub(crate) fn add_with_siblings(&self, selected: &mut StreamSet, streams: &StreamSet) {
        let clients = self.clients_of(streams);
        self.add_clients(selected, |client| clients.contains(&client));
        selected.extend(streams);
    }

    /// Selects the lookups of some lowercase names, with any search domain, by the hosts of the selected connections.
    pub(crate) fn add_lookups(&self, selected: &mut StreamSet, names: &HashSet<Vec<u8>>) {
        let mut hosts = HashSet::default();
        for ((host, _), streams) in &self.paths {
            if streams.iter().any(|stream| selected.contains(stream)) {
                hosts.insert(host);
            }
        }
        for ((querier, name), stream) in &self.lookups {
            let is_of_host = querier.is_loopback() || hosts.contains(querier);
            if is_of_host && without_search_domains(name).any(|name| names.contains(name)) {
                selected.insert(*stream);
            }
        }
    }

    /// Removes the connections on which a client of the `failing` connections authenticates as another user than on
    /// those. Different applications on one host often share a default client id.
    pub(crate) fn remove_other_users(&self, selected: &mut StreamSet, failing: &StreamSet) {
        let clients = self.clients_of(failing);
        let failing_users: HashSet<_> = self.sasl_users_of(failing).collect();
        for (stream, client) in self.stream_clients() {
            let is_other_user = self
                .sasl_users
                .get(&stream)
                .is_some_and(|users| !failing_users.contains(users));
            if is_other_user && clients.contains(&client) {
                selected.remove(&stream);
            }
        }
    }

    /// Selects all connections of the SASL users that the selected connections name.
    pub(crate) fn add_same_users(&self, selected: &mut StreamSet) {
        let known: HashSet<_> = self.sasl_users_of(selected).collect();
        for (stream, users) in &self.sasl_users {
            if !users.is_empty() && known.contains(users) {
                selected.insert(*stream);
            }
        }
    }

    /// The users on each of these connections that has a SASL token.
    pub(crate) fn sasl_users_of<'a>(&'a self, streams: &StreamSet) -> impl Iterator<Item = &'a BTreeSet<String>> {
        streams.iter().filter_map(|stream| self.sasl_users.get(stream))
    }

    /// Removes the connections that may reveal secrets or records, unless they are in `own`. Returns their number.
    pub(crate) fn remove_bystanders(&self, selected: &mut StreamSet, own: &StreamSet) -> usize {
        let count = selected.len();
        selected.retain(|stream| own.contains(stream) || !self.is_private(*stream));
        count - selected.len()
    }

    /// The number of TCP connections in a set.
    pub(crate) fn count_connections(&self, streams: &StreamSet) -> usize {
        streams.iter().filter(|stream| Some(**stream) <= self.newest).count()
    }

    /// For each topic id that the selected clients use without ever receiving its name, selects a connection that has
    /// the name. A connection that could expose another client's credentials or records is not added.
    /// Returns the number of topics that stay unnamed for this reason.
    pub(crate) fn add_topic_namers(&self, selected: &mut StreamSet) -> usize {
        let clients = self.clients_of(selected);
        let mut is_named: HashMap<TopicId, bool> = HashMap::default();
        for ((client, id), has_name) in self.topic_ids.iter() {
            if clients.contains(&client) {
                *is_named.entry(id).or_default() |= *has_name;
            }
        }
        is_named.retain(|_, has_name| !*has_name);

        let mut unnamed = 0;
        for &namer in is_named.keys().filter_map(|id| self.namers.get(id)) {
            if self.is_private(namer) && !selected.contains(&namer) {
                unnamed += 1;
            } else {
                selected.insert(namer);
            }
        }
        unnamed
    }

    /// Whether each frame belongs to a selected connection, from frame 1 to the last one that does.
    pub(crate) fn frames_of(&self, selected: &StreamSet) -> Vec<bool> {
        let mut is_kept: Vec<bool> = self.frames.iter().map(|stream| selected.contains(stream)).collect();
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
