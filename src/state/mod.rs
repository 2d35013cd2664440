//! The state: everything that was learned from the capture and that rules need.
//!
//! The first pass fills it, PDU by PDU. Its size does not depend on the number of messages: it contains the last state of each
//! broker and connection, and the requests that wait for their response. All of these have limits. Beyond a limit, nothing more
//! is stored, and rules stay silent.

pub mod advertised;
pub mod broker;
pub mod client;
pub mod forward;
pub mod group;
pub mod journal;
pub mod log;
pub mod machine;
pub mod member;
pub mod peers;
pub mod process;
pub mod pulse;
pub mod question;
pub mod quorum;
pub mod replication;
pub mod session;
pub mod standing;
pub mod text;
pub mod topics;

use std::rc::Rc;

use advertised::Advertised;
use broker::{Accepted, Address, Broker, Directories, PendingHeartbeat, PendingRegistration};
use client::Clients;
use foldhash::{HashMap, HashMapExt, HashSet};
use forward::{Forwarder, RefusedForward};
use group::Groups;
use journal::{Change, Journal};
use log::Log;
use machine::Machine;
use member::Members;
use peers::{Peers, Requester};
use process::Processes;
use pulse::SessionTimeout;
use quorum::{Leader, PendingQuorumRequest, Quorums};
use session::Session;
use smallvec::SmallVec;
use standing::Standing;
use text::{Text, Texts};
use topics::Topics;

use crate::bytes::pdu::{ConnectionId, PduId};

/// The maximum number of brokers.
const MAX_BROKERS: usize = 100_000;
/// The maximum number of connections.
const MAX_CONNECTIONS: usize = 100_000;
/// The maximum number of requests that wait for their response.
const MAX_WAITING: usize = 100_000;
/// The maximum number of clusters, and of controllers per cluster.
const MAX_CLUSTERS: usize = 1000;
const MAX_CONTROLLERS: usize = 16;
/// The maximum number of finalized features per cluster. Each registration is compared with all of them. Kafka has seven.
pub const MAX_FEATURES: usize = 64;

/// Facts about a cluster that all its brokers share.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// The last accepted registration: broker id and request.
    pub accepted: Option<(i32, PduId)>,
    /// A registration with a rack: broker id and request.
    pub with_rack: Option<(i32, PduId)>,
    /// The owner of each log directory, and the registration that proves it. The key is the directory id as a number, for a
    /// fast lookup.
    pub directories: HashMap<u128, (i32, PduId)>,
}

/// A controller of a cluster.
#[derive(Clone, Copy, Debug)]
struct Controller {
    address: Address,
    /// The number of NOT_CONTROLLER errors since any controller of the cluster last answered something else.
    refusals: u32,
}

/// The controllers of a cluster that have sent responses.
#[derive(Clone, Debug, Default)]
struct Controllers {
    nodes: SmallVec<[Controller; 4]>,
    /// The first NOT_CONTROLLER error since a controller last answered something else.
    since: Option<PduId>,
}

/// A node that reads the metadata log but has sent neither a registration nor a heartbeat.
#[derive(Clone, Copy, Debug)]
pub struct LogReader {
    /// The first successful response to the node.
    pub first: PduId,
    /// The time of that response.
    pub since_ns: i64,
}

/// The placeholders for the unknown cluster of a broker's heartbeats. There is one for each connection.
#[derive(Clone, Copy, Debug)]
struct UnknownClusters {
    newest: Text,
    is_only: bool,
}

/// Each broker has its own allocation. Otherwise, the free places of the map would take as much memory again.
type Brokers = HashMap<(Text, i32), Box<Broker>>;

/// The last known state of all clusters, brokers and connections.
#[derive(Debug)]
pub struct State {
    /// The session timeout of brokers in nanoseconds (`broker.session.timeout.ms`), unless the capture shows another one.
    pub session_timeout_ns: i64,
    /// For each cluster, the session timeout that the capture shows.
    timeouts: HashMap<Text, SessionTimeout>,
    /// Brokers whose heartbeats do not reveal their cluster.
    nameless: HashMap<i32, UnknownClusters>,
    /// The maximum number of brokers.
    pub most_brokers: usize,
    /// The time of the last message, or of the last event on a connection.
    pub now_ns: i64,
    /// The processes of brokers.
    pub processes: Processes,
    /// The nodes that read the metadata log.
    pub members: Members,
    /// Who is at the ends of each connection.
    pub peers: Peers,
    /// When a connection to a controller last failed while no other controller responded.
    pub cut_off_ns: Option<i64>,
    /// When a controller has last answered a request to the quorum.
    pub quorum_heard_ns: Option<i64>,
    texts: Texts,
    brokers: Brokers,
    clusters: HashMap<Text, Cluster>,
    controllers: HashMap<Text, Controllers>,
    sessions: HashMap<ConnectionId, Session>,
    waiting: HashMap<PduId, PendingRegistration>,
    /// Heartbeats that wait for their response.
    beating: HashMap<PduId, PendingHeartbeat>,
    /// The last accepted registration of all: cluster, broker and request.
    newest: Option<(Text, i32, PduId)>,
    /// The names of topic ids.
    pub topics: Topics,
    /// The addresses at which clients find the brokers.
    pub advertised: Advertised,
    /// The clients of brokers.
    pub clients: Clients,
    /// The groups of consumers.
    pub groups: Groups,
    /// The metadata log of each cluster.
    logs: HashMap<Text, Log>,
    /// Requests to the quorum that wait for their response.
    asking: HashMap<PduId, PendingQuorumRequest>,
    /// For each server, the last cluster id that it accepted, and the response.
    servers: HashMap<Address, (Text, PduId)>,
    /// Nodes that read the metadata log; `None` if it is known what they are.
    readers: HashMap<i32, Option<LogReader>>,
    /// The quorum of each cluster.
    pub quorums: Quorums,
    /// What has changed.
    pub journal: Journal,
    /// For each broker, the last request that it has forwarded, if that was refused.
    pub forwards: HashMap<Forwarder, RefusedForward>,
    /// The users that have logged in.
    pub users: HashSet<Text>,
    /// Whether any client logs in with SASL.
    pub has_logins: bool,
    /// Whether any SASL session expires.
    pub sessions_expire: bool,
}

/// Kafka's default of `broker.session.timeout.ms`, in nanoseconds.
pub const DEFAULT_SESSION_TIMEOUT_NS: i64 = 9_000_000_000;

impl Default for State {
    fn default() -> State {
        State {
            session_timeout_ns: DEFAULT_SESSION_TIMEOUT_NS,
            timeouts: HashMap::new(),
            nameless: HashMap::new(),
            most_brokers: MAX_BROKERS,
            now_ns: i64::MIN,
            processes: Processes::default(),
            members: Members::default(),
            peers: Peers::default(),
            cut_off_ns: None,
            quorum_heard_ns: None,
            texts: Texts::default(),
            brokers: HashMap::new(),
            clusters: HashMap::new(),
            controllers: HashMap::new(),
            sessions: HashMap::new(),
            waiting: HashMap::new(),
            beating: HashMap::new(),
            newest: None,
            topics: Topics::default(),
            advertised: Advertised::default(),
            clients: Clients::default(),
            groups: Groups::default(),
            logs: HashMap::new(),
            asking: HashMap::new(),
            servers: HashMap::new(),
            readers: HashMap::new(),
            quorums: Quorums::default(),
            journal: Journal::default(),
            forwards: HashMap::new(),
            users: HashSet::default(),
            has_logins: false,
            sessions_expire: false,
        }
    }
}

impl State {
    /// The number of a text; see [`Texts::number`].
    pub fn text(&self, bytes: &[u8]) -> Text {
        self.texts.number(bytes)
    }

    /// The text with this number.
    pub fn bytes(&self, text: Text) -> Rc<[u8]> {
        self.texts.bytes(text)
    }

    /// What is known about a broker; `None` if its cluster is not stored.
    pub fn broker(&self, cluster: Text, id: i32) -> Option<&Broker> {
        self.brokers.get(&(cluster, id)).map(|broker| &**broker)
    }

    /// A broker, to update it.
    pub fn broker_mut(&mut self, cluster: Text, id: i32) -> Option<&mut Broker> {
        State::entry(&mut self.brokers, self.most_brokers, cluster, id)
    }

    /// Whether the maximum number of brokers is reached.
    pub fn has_all_brokers(&self) -> bool {
        self.brokers.len() >= self.most_brokers
    }

    fn entry(brokers: &mut Brokers, most: usize, cluster: Text, id: i32) -> Option<&mut Broker> {
        let key = (cluster, id);
        if cluster == Text::FORGOTTEN || (brokers.len() >= most && !brokers.contains_key(&key)) {
            return None;
        }
        Some(brokers.entry(key).or_default())
    }

    fn facts(clusters: &mut HashMap<Text, Cluster>, cluster: Text) -> Option<&mut Cluster> {
        if cluster == Text::FORGOTTEN || (clusters.len() >= MAX_CLUSTERS && !clusters.contains_key(&cluster)) {
            return None;
        }
        Some(clusters.entry(cluster).or_default())
    }

    /// Records that the cluster of a broker's heartbeats is unknown. `cluster` is the placeholder for it.
    pub fn learn_nameless(&mut self, id: i32, cluster: Text) {
        if self.nameless.len() < MAX_BROKERS || self.nameless.contains_key(&id) {
            let known = self.nameless.entry(id).or_insert(UnknownClusters { newest: cluster, is_only: true });
            *known = UnknownClusters { newest: cluster, is_only: known.is_only && known.newest == cluster };
        }
    }

    /// Finds the broker in a metadata record, as it is known from its heartbeats. If their cluster is unknown, they belong to
    /// the only one.
    pub fn logged(&self, cluster: Text, id: i32) -> Option<(Text, i32)> {
        let nameless = || self.nameless.get(&id).filter(|known| known.is_only && self.quorums.only().is_some());
        let nameless = || nameless().map(|known| known.newest);
        let known = self.brokers.contains_key(&(cluster, id)).then_some(cluster).or_else(nameless)?;
        Some((known, id))
    }

    /// A cluster, if this is its id and not a placeholder.
    pub fn named(&self, cluster: Text) -> Option<Text> {
        // See `unnamed_cluster`.
        (!matches!(*self.bytes(cluster), [] | [0xff, ..])).then_some(cluster)
    }

    /// Whether the nodes in the capture name different clusters.
    pub fn has_several_clusters(&self) -> bool {
        let of_quorums = self.quorums.clusters().filter_map(|(cluster, _)| self.named(cluster));
        let mut all = self.processes.first_clusters.iter().copied().chain(of_quorums);
        all.next().is_some_and(|first| all.any(|other| other != first))
    }

    /// Whether two clusters may be the same, because the id of one is unknown.
    fn may_be_one(&self, one: Text, other: Text) -> bool {
        [one, other].into_iter().any(|cluster| self.named(cluster).is_none())
    }

    /// The cluster whose quorum a broker belongs to. If its cluster is unknown, it is the only one.
    pub fn quorum_of(&self, cluster: Text) -> Option<Text> {
        let only = || self.quorums.only().filter(|only| self.may_be_one(cluster, *only));
        self.quorums.of(cluster).map(|_| cluster).or_else(only)
    }

    /// The last known leader of a cluster's quorum, unless the quorum is known to have no leader now.
    pub fn last_leader(&self, cluster: Text) -> Option<Leader> {
        let quorum = self.quorums.of(self.quorum_of(cluster)?)?;
        quorum.leader().filter(|_| quorum.leaderless().is_none())
    }

    /// What is known about the session timeout of a cluster. If the cluster is unknown, it is the only one.
    pub fn timeout(&self, cluster: Text) -> SessionTimeout {
        let only = || self.timeouts.iter().next().filter(|_| self.timeouts.len() == 1);
        let only = || only().filter(|(only, _)| self.may_be_one(cluster, **only)).map(|(_, timeout)| timeout);
        self.timeouts.get(&cluster).or_else(only).copied().unwrap_or_default()
    }

    /// The session timeout of a cluster, as far as it is known.
    pub fn timeout_ns(&self, cluster: Text) -> i64 {
        self.timeout(cluster).limit_ns(self.session_timeout_ns)
    }

    /// The session timeout for a text: 0 if only Kafka's default is known.
    pub fn named_timeout(&self, cluster: Text) -> i64 {
        match self.timeout_ns(cluster) {
            DEFAULT_SESSION_TIMEOUT_NS | i64::MAX => 0,
            limit => limit,
        }
    }

    /// Updates what is known about the session timeout of a cluster.
    pub fn change_timeout(&mut self, cluster: Text, change: impl FnOnce(&mut SessionTimeout)) {
        let mut known = self.timeout(cluster);
        change(&mut known);
        if self.timeouts.len() < MAX_CLUSTERS || self.timeouts.contains_key(&cluster) {
            self.timeouts.insert(cluster, known);
        }
    }

    /// What is known about a cluster.
    pub fn cluster(&self, cluster: Text) -> Option<&Cluster> {
        self.clusters.get(&cluster)
    }

    /// The metadata log of a cluster.
    pub fn log(&self, cluster: Text) -> Option<&Log> {
        self.logs.get(&cluster)
    }

    /// The metadata log of a cluster, to update it.
    pub fn log_mut(&mut self, cluster: Text) -> Option<&mut Log> {
        if cluster == Text::FORGOTTEN || (self.logs.len() >= MAX_CLUSTERS && !self.logs.contains_key(&cluster)) {
            return None;
        }
        Some(self.logs.entry(cluster).or_default())
    }

    /// Assigns log directories to a broker, unless they belong to another one.
    pub fn own_directories(&mut self, cluster: Text, broker: i32, directories: &Directories, seen: PduId) {
        let Some(known) = State::facts(&mut self.clusters, cluster) else { return };
        if known.directories.len() < MAX_BROKERS {
            for directory in directories {
                known.directories.entry(u128::from_be_bytes(*directory)).or_insert((broker, seen));
            }
        }
    }

    /// What is known about a connection.
    pub fn session(&self, connection: ConnectionId) -> Option<&Session> {
        self.sessions.get(&connection)
    }

    /// A connection, to update it.
    pub fn session_mut(&mut self, connection: ConnectionId) -> Option<&mut Session> {
        if self.sessions.len() >= MAX_CONNECTIONS && !self.sessions.contains_key(&connection) {
            return None;
        }
        Some(self.sessions.entry(connection).or_default())
    }

    /// The cluster of a message without cluster id: the one in an earlier message on the connection, or else the cluster of all
    /// registrations so far, if there is only one.
    pub fn cluster_of(&self, connection: ConnectionId) -> Option<Text> {
        let only = self.newest.filter(|_| self.clusters.len() == 1).map(|(cluster, ..)| cluster);
        self.session(connection).and_then(|session| session.cluster).or(only)
    }

    /// A placeholder for the unknown cluster of a connection. It is different for each connection, and cannot be a real cluster
    /// id, because it is not valid UTF-8.
    pub fn unnamed_cluster(&self, connection: ConnectionId) -> Text {
        let [a, b, c, d] = connection.0.to_be_bytes();
        self.text(&[0xff, a, b, c, d])
    }

    /// The last accepted registration: cluster, broker and request.
    pub fn newest(&self) -> Option<(Text, i32, PduId)> {
        self.newest
    }

    /// Adds a registration that waits for its response.
    pub fn wait(&mut self, request: PduId, waiting: PendingRegistration) {
        if self.waiting.len() < MAX_WAITING {
            self.waiting.insert(request, waiting);
        }
    }

    /// The waiting registration with this id.
    pub fn waiting(&self, request: PduId) -> Option<&PendingRegistration> {
        self.waiting.get(&request)
    }

    /// Adds a heartbeat that waits for its response.
    pub fn beat(&mut self, request: PduId, beat: PendingHeartbeat) {
        if self.beating.len() < MAX_WAITING {
            self.beating.insert(request, beat);
        }
    }

    /// The waiting heartbeat with this id.
    pub fn beating(&self, request: PduId) -> Option<PendingHeartbeat> {
        self.beating.get(&request).copied()
    }

    /// Removes a heartbeat after its response.
    pub fn take_heartbeat(&mut self, request: PduId) -> Option<PendingHeartbeat> {
        self.beating.remove(&request)
    }

    /// Adds a request to the quorum that waits for its response.
    pub fn ask(&mut self, request: PduId, question: PendingQuorumRequest) {
        if self.asking.len() < MAX_WAITING {
            self.asking.insert(request, question);
        }
    }

    /// The waiting request to the quorum with this id.
    pub fn asked(&self, request: PduId) -> Option<PendingQuorumRequest> {
        self.asking.get(&request).copied()
    }

    /// Removes a request to the quorum after its response.
    pub fn answered(&mut self, request: PduId) -> Option<PendingQuorumRequest> {
        self.asking.remove(&request)
    }

    /// Whether a waiting request is one of a node of the cluster to the quorum.
    pub fn is_of_node(&self, request: PduId) -> bool {
        let waits = self.waiting.contains_key(&request) || self.beating.contains_key(&request);
        waits || self.asking.contains_key(&request)
    }

    /// Records that a server has accepted a cluster id.
    pub fn accepts(&mut self, server: Address, cluster: Text, answer: PduId) {
        if self.servers.len() < MAX_CONNECTIONS || self.servers.contains_key(&server) {
            self.servers.insert(server, (cluster, answer));
        }
    }

    /// The last cluster id that a server accepted, and the response.
    pub fn cluster_at(&self, server: Address) -> Option<(Text, PduId)> {
        self.servers.get(&server).copied()
    }

    /// Finds out which process of a broker has sent a registration or a heartbeat.
    pub fn recognize(&mut self, broker: i32, connection: ConnectionId, request: PduId) {
        let process = if let Some(beat) = self.beating.get(&request) {
            self.processes.beat(self.named(beat.cluster), broker, beat.epoch, request)
        } else {
            // If the request was not captured completely, it does not wait.
            let (cluster, incarnation, listener) = match self.waiting.get(&request) {
                Some(asked) => (Some(asked.cluster), Some(asked.incarnation), asked.origin.listener),
                None => (self.cluster_of(connection), None, Machine::UNKNOWN),
            };
            let cluster = cluster.and_then(|cluster| self.named(cluster));
            let process = self.processes.register((cluster, broker), incarnation, listener, request);
            self.journal.note(request, process.map(Change::Registers));
            process
        };
        if let Some(process) = process {
            self.peers.set_client(connection, Requester::Broker(process), request);
        }
    }

    /// The cluster of a client, if its id is known.
    pub fn cluster_of_client(&self, client: Requester) -> Option<Text> {
        match client {
            Requester::Broker(process) => self.processes.get(process)?.cluster,
            Requester::Node(member) => self.named(self.members.get(member)?.cluster),
        }
    }

    /// Records that a node may read the metadata log.
    pub fn reads(&mut self, node: i32, answer: PduId, time_ns: i64) {
        if self.readers.len() < MAX_BROKERS {
            self.readers.entry(node).or_insert(Some(LogReader { first: answer, since_ns: time_ns }));
        }
    }

    /// Whether a node was seen reading the metadata log, or has identified itself.
    pub fn is_reader(&self, node: i32) -> bool {
        self.readers.contains_key(&node)
    }

    /// Records that a node has identified itself as a broker or controller.
    pub fn shows(&mut self, node: i32) {
        if self.readers.len() < MAX_BROKERS || self.readers.contains_key(&node) {
            self.readers.insert(node, None);
        }
    }

    /// Whether a node has identified itself as a broker or controller.
    pub fn is_identified(&self, node: i32) -> bool {
        matches!(self.readers.get(&node), Some(None))
    }

    /// A node that reads the metadata log, if neither its messages nor the log show what it is.
    pub fn reader(&self, node: i32) -> Option<LogReader> {
        let is_logged = || self.logs.values().any(|log| log.brokers.contains_key(&node));
        self.readers.get(&node).copied().flatten().filter(|_| !is_logged())
    }

    /// Records the response of a controller: NOT_CONTROLLER or anything else.
    pub fn controller_answered(&mut self, cluster: Text, address: Address, response: PduId, leads: bool) {
        let is_full = self.controllers.len() >= MAX_CLUSTERS && !self.controllers.contains_key(&cluster);
        if cluster == Text::FORGOTTEN || is_full {
            return;
        }
        let known = self.controllers.entry(cluster).or_default();
        if !known.nodes.iter().any(|node| node.address == address) && known.nodes.len() < MAX_CONTROLLERS {
            known.nodes.push(Controller { address, refusals: 0 });
        }
        if leads {
            known.since = None;
            known.nodes.iter_mut().for_each(|node| node.refusals = 0);
        } else {
            known.since.get_or_insert(response);
            known.nodes.iter_mut().filter(|node| node.address == address).for_each(|node| node.refusals += 1);
        }
    }

    /// Checks whether all known controllers of a cluster answer NOT_CONTROLLER, including this one. Returns their number and
    /// the first such response. A single controller is not enough.
    pub fn nobody_leads(&self, cluster: Text, address: Address) -> Option<(usize, PduId)> {
        let known = self.controllers.get(&cluster)?;
        let all_refused = known.nodes.len() > 1 && known.nodes.iter().all(|node| node.refusals > 0);
        let again = all_refused && known.nodes.iter().any(|node| node.address == address);
        Some((known.nodes.len(), known.since.filter(|_| again)?))
    }

    /// Processes the response to a registration: an error, or the new broker epoch.
    pub fn answer(&mut self, request: PduId, response: PduId, error: Option<i64>, epoch: Option<i64>) {
        let answer = if error == Some(0) { Ok(epoch.unwrap_or(-1)) } else { Err(error.unwrap_or(0)) };
        self.journal.note(response, self.processes.answer(request, answer, response));
        let Some(waiting) = self.waiting.remove(&request) else { return };
        let PendingRegistration { cluster, broker: id, incarnation, address, origin, rack, directories, .. } = waiting;
        let Some(broker) = State::entry(&mut self.brokers, self.most_brokers, cluster, id) else { return };
        if let Some(last) = broker.last.as_mut().filter(|last| last.request == request) {
            last.error = error;
        }
        let Some(epoch) = epoch else { return };
        broker.failed.clear();
        // A running process that only updates its registration stays what it is.
        if broker.accepted.is_none_or(|before| before.incarnation != incarnation) {
            broker.standing = Standing::Fenced;
        }
        broker.accepted = Some(Accepted { request, response, incarnation, epoch, address, origin });
        (broker.fenced, broker.fenced_said) = (None, false);
        (broker.shutting_down, broker.shutting_down_said) = (None, false);
        if let Some(last) = broker.last.as_mut().filter(|last| last.request == request) {
            last.accepted = true;
        }
        let before = std::mem::replace(&mut broker.directories, directories);
        self.newest = Some((cluster, id, request));
        let Some(cluster_known) = State::facts(&mut self.clusters, cluster) else { return };
        for given_up in before.iter().filter(|directory| !broker.directories.contains(directory)) {
            let given_up = u128::from_be_bytes(*given_up);
            if cluster_known.directories.get(&given_up).is_some_and(|(owner, _)| *owner == id) {
                cluster_known.directories.remove(&given_up);
            }
        }
        cluster_known.accepted = Some((id, request));
        if rack {
            cluster_known.with_rack = Some((id, request));
        }
        if cluster_known.directories.len() < MAX_BROKERS {
            let owned = broker.directories.iter().map(|directory| (u128::from_be_bytes(*directory), (id, request)));
            cluster_known.directories.extend(owned);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::broker::{Origin, Suspicions};
    use super::*;

    #[test]
    fn waiting_requests_are_limited() {
        let mut state = State::default();
        let waiting = PendingRegistration {
            cluster: Text(0),
            broker: 1,
            incarnation: [0; 16],
            address: 0,
            origin: Origin { listener: Machine::UNKNOWN, client: None },
            rack: false,
            directories: Directories::new(),
            suspicions: Suspicions::new(),
            is_whole: true,
        };
        for i in 0..=MAX_WAITING as u32 {
            state.wait(PduId(i), waiting.clone());
        }
        assert_eq!(state.waiting.len(), MAX_WAITING);
    }
}
