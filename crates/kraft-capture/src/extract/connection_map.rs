//! Notes which connection each frame belongs to, and who uses each connection, so that whole connections can be selected
//! after the last frame. This takes 8 bytes for each frame, and some more for each connection.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use foldhash::{HashMap, HashSet};
use kraft_analysis::{Dissection, Pdu, topic_ids};
use kraft_net::{DnsMessage, Side};
use kraft_protocol::bytes::{StructView, Tape};
use kraft_protocol::decode::sasl::{TokenInfo, token_info};
use kraft_protocol::util::{Cache, Endpoint, Name, NameTable};
use kraft_report::TappedPdu;
use kraft_state::State;
use kraft_state::facts::{ClientKey, metadata};

use super::lookups::Lookups;
use crate::stream::observer::FlowId;
use crate::stream::observer::FrameContent;

/// The maximum number of pairs of a client and a topic id. Beyond it, an extract may have more connections than it needs,
/// or lack the name of a topic.
const MAX_TOPIC_PAIRS: usize = 200_000;

type TopicId = [u8; 16];

/// Some connections, by the indexes that the TCP tracker has given to them, and some DNS lookups.
pub(crate) type StreamSet = HashSet<u32>;

/// The connections of a capture.
#[derive(Debug, Default)]
pub(crate) struct ConnectionMap {
    /// The connection and the sender of each frame, from frame 1.
    frames: Vec<Option<FlowId>>,
    /// The frames that are fragments, each with the later frame that completes its datagram.
    fragments: Vec<(u32, u32)>,
    /// The connections from each host to each server.
    paths: HashMap<(IpAddr, SocketAddr), Vec<u32>>,
    lookups: Lookups,
    /// The connections with a PDU.
    dissected: HashSet<u32>,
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
    /// For each topic id, a connection with a message that has the topic's name.
    namers: Cache<TopicId, u32, MAX_TOPIC_PAIRS>,
    /// The connections with a SASL token, each with its users. Only PLAIN and SCRAM tokens name a user.
    sasl_users: HashMap<u32, BTreeSet<String>>,
}

impl ConnectionMap {
    /// Notes what a frame contains.
    pub(crate) fn add_frame(&mut self, frame: u32, content: FrameContent) {
        match content {
            FrameContent::Tcp { flow, client, server } => {
                let stream = flow.stream;
                if self.newest < Some(stream) {
                    self.newest = Some(stream);
                    self.lookups.add_connection(stream, server.ip());
                    self.paths.entry((client, server)).or_default().push(stream);
                }
                self.set_flow(frame, flow);
            }
            FrameContent::Fragment { completed_by } => self.fragments.push((frame, completed_by)),
        }
    }

    /// Notes the lookup that a DNS message belongs to.
    pub(crate) fn add_dns(&mut self, frame: u32, bytes: &[u8], hosts: [IpAddr; 2]) {
        let Some(message) = DnsMessage::parse(bytes) else {
            return;
        };
        let stream = self.lookups.add_message(message, hosts);
        self.set_flow(
            frame,
            FlowId {
                stream,
                sender: Side::A,
            },
        );
    }

    fn set_flow(&mut self, frame: u32, flow: FlowId) {
        if self.frames.len() < frame as usize {
            self.frames.resize(frame as usize, None);
        }
        self.frames[frame as usize - 1] = Some(flow);
    }

    /// Assigns each fragment to the connection of its datagram. Call this after the last frame.
    pub(crate) fn resolve_fragments(&mut self) {
        // In a tunnel, the frame that completes a datagram may be a fragment of another one.
        while let Some((fragment, completed_by)) = self.fragments.pop() {
            if let Some(flow) = self.flow_of(completed_by) {
                self.set_flow(fragment, flow);
            }
        }
    }

    /// The connection or DNS lookup of a frame, if it belongs to one.
    pub(crate) fn flow_of(&self, frame: u32) -> Option<FlowId> {
        *self.frames.get(frame.checked_sub(1)? as usize)?
    }

    fn stream_of(&self, frame: u32) -> Option<u32> {
        Some(self.flow_of(frame)?.stream)
    }

    /// Notes that a frame has a PDU.
    pub(crate) fn add_kafka_frame(&mut self, frame: u32) {
        self.dissected.extend(self.stream_of(frame));
    }

    /// Notes the user in the SASL token of a PDU, if it has one.
    pub(crate) fn add_sasl_user(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape) {
        let (Some(token_field), Some(stream)) = (dissection.sasl_token_field(), self.stream_of(pdu.frame.frame)) else {
            return;
        };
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
        let client = tapped.client;
        self.clients.insert((stream, client));
        if client.id.is_some() {
            self.identified.insert(stream);
        }
        if tapped.is_replica {
            self.nodes.insert(stream);
            self.node_hosts.insert(client.host);
        }

        let has_names = dissection.body.is_some_and(metadata::names_topic_ids);
        for id in topic_ids(pdu, tape) {
            *self.topic_ids.entry((client, id)) |= has_names;
            let is_first_name = state.names.topic_name(id).is_some_and(|(_, namer)| namer == tapped.id);
            if is_first_name {
                self.namers.insert(id, stream);
            }
        }
    }

    /// The clients of each connection. Java authenticates without its client id, so a missing id only counts if the
    /// connection has no other one.
    fn stream_clients(&self) -> impl Iterator<Item = (u32, ClientKey)> {
        let all = self.clients.iter().copied();
        all.filter(|(stream, client)| client.id.is_some() || !self.identified.contains(stream))
    }

    /// The clients of some connections.
    fn clients_of(&self, streams: &StreamSet) -> HashSet<ClientKey> {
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

    /// Selects the connections from a host to a server. If a broker or controller runs on that host, also selects all
    /// connections between nodes. Does nothing unless both hosts are given as IP addresses.
    pub(crate) fn add_path(&self, selected: &mut StreamSet, client_name: Name, server: Endpoint, names: &NameTable) {
        let parse = |host| String::from_utf8_lossy(&names.bytes(host)).parse::<IpAddr>().ok();
        let (Some(client), Some(host)) = (parse(client_name), parse(server.host)) else {
            return;
        };
        if let Some(streams) = self.paths.get(&(client, SocketAddr::new(host, server.port))) {
            selected.extend(streams);
            if self.node_hosts.contains(&client_name) {
                self.add_nodes(selected);
            }
        }
    }

    /// Selects the connections and DNS lookups of some frames, and all other connections of their clients. A client with only
    /// some of its connections would look as if it had stopped halfway.
    pub(crate) fn add_senders(&self, selected: &mut StreamSet, frames: &[u32]) {
        let streams = frames.iter().filter_map(|frame| self.stream_of(*frame)).collect();
        let clients = self.clients_of(&streams);
        self.add_clients(selected, |client| clients.contains(&client));
        selected.extend(streams);
    }

    /// Selects the lookups of some lowercase names, with any search domain, by the hosts of the selected connections.
    pub(crate) fn add_lookups(&self, selected: &mut StreamSet, names: &HashSet<Vec<u8>>) {
        let hosts = self.client_hosts(selected);
        selected.extend(self.lookups.streams_of(&hosts, names));
    }

    /// The client's host and the server of each of some connections.
    fn ends_of(&self, selected: &StreamSet) -> impl Iterator<Item = (IpAddr, SocketAddr)> {
        let paths = self.paths.iter();
        let used = paths.filter(|(_, streams)| streams.iter().any(|stream| selected.contains(stream)));
        used.map(|(ends, _)| *ends)
    }

    /// The hosts that have opened some connections.
    pub(crate) fn client_hosts(&self, selected: &StreamSet) -> HashSet<IpAddr> {
        self.ends_of(selected).map(|(host, _)| host).collect()
    }

    /// The lowercase names that DNS has resolved to the servers of some connections.
    pub(crate) fn names_of_servers(&self, selected: &StreamSet) -> Vec<Vec<u8>> {
        let servers = HashSet::from_iter(self.ends_of(selected).map(|(_, server)| server.ip()));
        let names = servers
            .into_iter()
            .flat_map(|server| self.lookups.names_of(server, selected));
        names.collect()
    }

    /// Selects the connections from some hosts to the servers that are Kafka's, or to which the host has sent a PDU.
    pub(crate) fn add_paths(
        &self,
        selected: &mut StreamSet,
        is_wanted: impl Fn(IpAddr) -> bool,
        is_kafka: impl Fn(SocketAddr) -> bool,
    ) {
        for ((host, server), streams) in &self.paths {
            if is_wanted(*host) && (is_kafka(*server) || streams.iter().any(|stream| self.dissected.contains(stream))) {
                selected.extend(streams);
            }
        }
    }

    /// The users on each selected connection that has a SASL token.
    pub(crate) fn sasl_users_of(&self, is_selected: impl Fn(u32) -> bool) -> impl Iterator<Item = &BTreeSet<String>> {
        let selected = self.sasl_users.iter().filter(move |(stream, _)| is_selected(**stream));
        selected.map(|(_, users)| users)
    }

    /// The number of TCP connections that are selected.
    pub(crate) fn count_connections(&self, is_selected: impl Fn(u32) -> bool) -> usize {
        self.paths
            .values()
            .flatten()
            .filter(|stream| is_selected(**stream))
            .count()
    }

    /// For each topic id that the selected clients use without ever receiving its name, selects a connection that has
    /// the name.
    pub(crate) fn add_topic_namers(&self, selected: &mut StreamSet) {
        let clients = self.clients_of(selected);
        let mut is_named: HashMap<TopicId, bool> = HashMap::default();
        for ((client, id), has_name) in self.topic_ids.iter() {
            if clients.contains(&client) {
                *is_named.entry(id).or_default() |= *has_name;
            }
        }
        is_named.retain(|_, has_name| !*has_name);
        selected.extend(is_named.keys().filter_map(|id| self.namers.get(id)));
    }
}
