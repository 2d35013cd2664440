//! The state: everything that was learned from the capture and that rules need. There is a file for each kind of thing, and
//! [`learn`] updates them from messages.
//!
//! The first pass fills it, PDU by PDU. What rules need is kept in bounded maps, and does not grow with the number of messages. Only what
//! later passes show again does: a few bytes for each PDU, and each connection. A host without later passes lets it forget those (`past.rs`).

pub(crate) mod advertised;
pub(crate) mod broker;
pub mod changes;
pub(crate) mod client;
pub(crate) mod cluster;
pub mod connection;
pub(crate) mod coverage;
pub(crate) mod encrypted;
mod eviction;
pub(crate) mod group;
pub(crate) mod heartbeat;
pub(crate) mod lags;
pub(crate) mod latency;
pub(crate) mod log;
pub mod occurrences;
pub(crate) mod partition;
pub(crate) mod process;
pub mod quorum;
pub(crate) mod quorum_node;
pub(crate) mod raft;
pub(crate) mod replicas;
pub(crate) mod server;
pub(crate) mod status;
pub(crate) mod topic;
pub(crate) mod update;

use std::net::SocketAddr;

use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Endpoint, Name, NameKind, NameTable};
use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::decode::echoed_secrets::EchoedSecrets;
use crate::facts::client::ClientKey;
use crate::facts::library::Library;
use crate::net::pdus::PduIndex;
use crate::net::ports::Ports;
use crate::net::snapshots::SnapshotReassembler;
use crate::net::tcp::TcpStreams;
use crate::net::tls_session::TlsSession;
use crate::state::advertised::AdvertisedListeners;
use crate::state::broker::{Broker, LogReader, PlaceholderClusters};
use crate::state::changes::Changes;
use crate::state::client::{Client, Clients};
use crate::state::cluster::{Cluster, Controllers};
use crate::state::connection::{Activity, Connection, Connections, Requester};
use crate::state::coverage::{CaptureDefects, Coverage};
use crate::state::encrypted::EncryptedClients;
use crate::state::group::Groups;
use crate::state::heartbeat::SessionTimeoutBounds;
use crate::state::lags::FetchLags;
use crate::state::latency::LatencyState;
use crate::state::log::MetadataLog;
use crate::state::partition::{ConsumedPartitions, ProducedPartitions, Truncations};
use crate::state::process::BrokerProcesses;
use crate::state::quorum::{Leader, Quorums};
use crate::state::quorum_node::QuorumNodes;
use crate::state::replicas::ReplicaSets;
use crate::state::server::Servers;
use crate::state::topic::{ConsumedTopics, FailingTopics};

/// The maximum number of brokers. The largest clusters have some hundreds, and each takes much memory.
const MAX_BROKERS: usize = 5_000;
/// The maximum number of clusters. If heartbeats do not reveal theirs, each connection counts as one.
const MAX_CLUSTERS: usize = 10_000;

/// Kafka's default of `broker.session.timeout.ms`.
pub(crate) const DEFAULT_SESSION_TIMEOUT: TimeDelta = TimeDelta::from_secs(9);

/// The last known state of all clusters, brokers, clients and connections.
#[derive(Debug, Default)]
pub struct State {
    /// The session timeout of brokers (`broker.session.timeout.ms`), if the user has set one. The capture may show another one.
    pub assumed_timeout: Option<TimeDelta>,
    /// Where the user expects Kafka.
    pub(crate) ports: Ports,
    /// The time of the last frame.
    pub(crate) now: Timestamp,
    /// What the capture covers.
    pub(crate) coverage: Coverage,
    /// All names.
    pub names: NameTable,
    /// All PDUs.
    pub pdus: PduIndex,
    /// All TCP connections.
    pub(crate) streams: TcpStreams,
    connections: Connections,
    /// Snapshots that are being fetched.
    pub(crate) snapshots: SnapshotReassembler,
    /// Secrets that a server may repeat.
    pub(crate) echoes: EchoedSecrets,
    /// How far readers are behind.
    pub(crate) lags: FetchLags,
    /// Where the time of clients goes.
    pub(crate) latency: LatencyState,
    /// The addresses at which Kafka listens.
    pub servers: Servers,
    /// The addresses at which clients find the brokers.
    pub advertised: AdvertisedListeners,
    /// The clients of brokers.
    pub(crate) clients: Clients,
    /// Those whose connections cannot be decrypted.
    pub(crate) encrypted: EncryptedClients,
    /// The groups of consumers.
    pub(crate) groups: Groups,
    /// What consumers read.
    pub(crate) consumed: ConsumedPartitions,
    /// What producers write.
    pub(crate) produced: ProducedPartitions,
    /// The partitions that have become shorter.
    pub(crate) truncations: Truncations,
    /// The replicas of partitions.
    pub(crate) replicas: ReplicaSets,
    /// The topics that clients cannot use.
    pub(crate) failing_topics: FailingTopics,
    /// The topics that consumers have read.
    pub(crate) consumed_topics: ConsumedTopics,
    /// When a message has last hinted that a topic was deleted. Its offsets may then start anew.
    pub(crate) topic_deleted_at: Timestamp,
    /// The processes of brokers.
    pub(crate) processes: BrokerProcesses,
    /// The brokers, by cluster and id.
    pub brokers: BoundedMap<(Name, i32), Broker, MAX_BROKERS>,
    /// Brokers whose heartbeats do not reveal their cluster.
    placeholder_clusters: BoundedMap<i32, PlaceholderClusters, MAX_BROKERS>,
    /// Nodes that read the metadata log; `None` if it is known what they are.
    log_readers: BoundedMap<i32, Option<LogReader>, MAX_BROKERS>,
    /// The nodes that read the metadata log.
    pub(crate) quorum_nodes: QuorumNodes,
    /// The quorum of each cluster.
    pub quorums: Quorums,
    /// When a controller has last answered a request to the quorum.
    pub(crate) last_quorum_response_at: Option<Timestamp>,
    /// What the brokers of each cluster share.
    pub(crate) clusters: BoundedMap<Name, Cluster, MAX_CLUSTERS>,
    /// Who answers their registrations and heartbeats.
    pub(crate) controllers: BoundedMap<Name, Controllers, MAX_CLUSTERS>,
    /// For each cluster, the session timeout that the capture shows.
    timeouts: BoundedMap<Name, SessionTimeoutBounds, MAX_CLUSTERS>,
    /// The metadata log of each cluster.
    logs: BoundedMap<Name, MetadataLog, MAX_CLUSTERS>,
    /// The last accepted registration of all: cluster, broker and request.
    last_registration: Option<(Name, i32, PduId)>,
    /// What has changed.
    pub changes: Changes,
}

impl State {
    /// Adds a connection between two addresses, those of sides A and B. Without IP, there are none.
    pub fn add_connection(&mut self, ends: Option<[SocketAddr; 2]>) -> ConnectionId {
        let is_local = ends.is_some_and(|[a, b]| a.ip() == b.ip() || (a.ip().is_loopback() && b.ip().is_loopback()));
        let ends = ends.map_or([Endpoint::UNKNOWN; 2], |ends| ends.map(|end| self.names.endpoint(end)));
        ConnectionId(self.connections.all.push(Connection::new(ends, is_local)))
    }

    /// A connection that [`connect`](State::connect) has added.
    pub fn connection(&self, id: ConnectionId) -> &Connection {
        self.connections.all.get(id.0).unwrap_or(&self.connections.evicted)
    }

    /// The same, to update it.
    pub fn connection_mut(&mut self, id: ConnectionId) -> &mut Connection {
        self.connection_and_latency_mut(id).0
    }

    /// The same, with what its time is added to.
    pub(crate) fn connection_and_latency_mut(&mut self, id: ConnectionId) -> (&mut Connection, &mut LatencyState) {
        (
            self.connections
                .all
                .get_mut(id.0)
                .expect("nothing comes on a connection that is forgotten"),
            &mut self.latency,
        )
    }

    /// All connections.
    pub(crate) fn connections(&self) -> impl Iterator<Item = &Connection> {
        self.connections.all.values()
    }

    /// The server of a TLS connection, by the name that its client has asked for (SNI), if it has.
    pub(crate) fn server_by_sni(&self, server: Endpoint, exchange: &TlsSession) -> Endpoint {
        let host = exchange
            .host
            .as_deref()
            .map(|host| self.names.intern(NameKind::Host, host.as_bytes()));
        Endpoint {
            host: host.filter(|host| host.is_known()).unwrap_or(server.host),
            ..server
        }
    }

    /// A client sends a request on a connection for the first time.
    pub(crate) fn record_client_connection(&mut self, client: ClientKey, id: ConnectionId) {
        let Client {
            connections,
            connected_at,
            ..
        } = self.clients.all.entry(client);
        if connections.len() == client::MAX_CONNECTIONS {
            let is_closed = |id: &ConnectionId| self.connections.all.get(id.0).is_none_or(Connection::is_closed);
            connections.remove(connections.iter().rposition(is_closed).unwrap_or(connections.len() - 1));
        }
        connections.insert(0, id);
        *connected_at = self.now;
    }

    /// The last connections of a client.
    pub(crate) fn connections_of(&self, client: ClientKey) -> impl Iterator<Item = &Connection> {
        self.clients
            .get(client)
            .into_iter()
            .flat_map(|client| &client.connections)
            .map(|id| self.connection(*id))
    }

    /// The library of a client.
    pub(crate) fn library_of(&self, client: ClientKey) -> Library {
        self.clients
            .get(client)
            .map(|client| client.library)
            .unwrap_or_default()
    }

    /// What a client does on its last connections.
    pub(crate) fn activity_of<'a>(&'a self, client: &'a Client) -> impl Iterator<Item = (&'a Connection, Activity)> {
        client
            .connections
            .iter()
            .map(|id| self.connection(*id))
            .filter_map(|connection| Some((connection, connection.activity?)))
    }

    /// What the capture lacks of all connections.
    pub(crate) fn capture_defects(&self) -> CaptureDefects {
        let mut lacking = self.coverage.evicted_defects;
        self.connections().for_each(|connection| lacking.add(connection));
        lacking
    }

    /// What had to make room for newer things, with the number of each.
    pub fn evictions(&self) -> [(&'static str, u64); 11] {
        let in_groups = self
            .groups
            .values()
            .map(|group| group.members.evictions() + group.partitions.evictions());
        let offsets = self
            .connections()
            .map(|connection| connection.fetch_offsets.evictions());
        let partitions = self.consumed.evictions()
            + self.produced.evictions()
            + self.truncations.evictions()
            + self.replicas.evicted();
        let in_logs = self
            .logs
            .values()
            .map(|log| log.brokers.evictions() + log.feature_levels.evictions());
        let directories = self.clusters.values().map(|cluster| cluster.directories.evictions());
        let nodes = [
            self.brokers.evictions(),
            self.processes.evicted(),
            self.quorum_nodes.evicted(),
            self.quorums.evicted(),
            self.placeholder_clusters.evictions(),
            self.log_readers.evictions(),
        ];
        let clusters = [
            self.clusters.evictions(),
            self.controllers.evictions(),
            self.timeouts.evictions(),
            self.logs.evictions(),
        ];
        [
            ("names", self.names.evictions()),
            ("servers", self.servers.all.evictions() + self.advertised.evicted()),
            ("clients", self.clients.evicted() + self.latency.breakdowns.evictions()),
            (
                "groups or their members",
                self.groups.evictions() + in_groups.sum::<u64>(),
            ),
            (
                "topics or partitions",
                self.failing_topics.evictions() + offsets.sum::<u64>() + partitions,
            ),
            ("brokers or nodes", nodes.iter().sum()),
            (
                "clusters or their metadata",
                clusters.into_iter().chain(in_logs).chain(directories).sum(),
            ),
            ("events", self.changes.evicted()),
            ("connections at a time", self.coverage.evicted_connections),
            ("waiting requests", self.coverage.evicted_requests),
            ("large messages at a time", self.coverage.evicted_messages),
        ]
    }

    /// What is known about a broker.
    pub fn broker(&self, cluster: Name, id: i32) -> Option<&Broker> {
        self.brokers.get(&(cluster, id))
    }

    /// The same. If its heartbeats do not reveal its cluster, it is what its last connection shows.
    pub(crate) fn latest_broker(&self, cluster: Name, id: i32) -> Option<&Broker> {
        let newest = self
            .placeholder_clusters
            .get(&id)
            .filter(|_| self.known_cluster_id(cluster).is_none());
        self.broker(newest.map_or(cluster, |known| known.newest), id)
    }

    /// Finds the broker in a metadata record, as it is known from its heartbeats. If their cluster is unknown, they belong to
    /// the only one.
    pub(crate) fn broker_key_for_log(&self, cluster: Name, id: i32) -> Option<(Name, i32)> {
        let nameless = || {
            self.placeholder_clusters
                .get(&id)
                .filter(|known| known.is_only && self.quorums.only_cluster().is_some())
        };
        let known = self
            .broker(cluster, id)
            .map(|_| cluster)
            .or_else(|| Some(nameless()?.newest))?;
        Some((known, id))
    }

    /// A cluster, if this is its id and not a placeholder.
    pub(crate) fn known_cluster_id(&self, cluster: Name) -> Option<Name> {
        // See `cluster_of_heartbeats`.
        (!matches!(*self.names.bytes(cluster), [] | [0xff, ..])).then_some(cluster)
    }

    /// Whether the nodes in the capture name different clusters.
    pub(crate) fn has_several_clusters(&self) -> bool {
        let of_quorums = self
            .quorums
            .clusters()
            .filter_map(|(cluster, _)| self.known_cluster_id(cluster));
        let mut all = self.processes.first_clusters.iter().copied().chain(of_quorums);
        all.next().is_some_and(|first| all.any(|other| other != first))
    }

    /// Whether two clusters may be the same, because the id of one is unknown.
    fn may_be_one(&self, one: Name, other: Name) -> bool {
        [one, other]
            .into_iter()
            .any(|cluster| self.known_cluster_id(cluster).is_none())
    }

    /// The cluster whose quorum a broker belongs to. If its cluster is unknown, it is the only one.
    pub(crate) fn quorum_of(&self, cluster: Name) -> Option<Name> {
        let only = || {
            self.quorums
                .only_cluster()
                .filter(|only| self.may_be_one(cluster, *only))
        };
        self.quorums.get(cluster).map(|_| cluster).or_else(only)
    }

    /// The last known leader of a cluster's quorum, unless the quorum is known to have no leader now.
    pub(crate) fn last_leader(&self, cluster: Name) -> Option<Leader> {
        let quorum = self.quorums.get(self.quorum_of(cluster)?)?;
        quorum.leader().filter(|_| quorum.leaderless().is_none())
    }

    /// The session timeout of a cluster, as far as it is known.
    pub(crate) fn session_timeout_of(&self, cluster: Name) -> TimeDelta {
        self.timeout_bounds(cluster).estimate(self.assumed_session_timeout())
    }

    /// The last accepted registration: cluster, broker and request.
    pub(crate) fn last_registration(&self) -> Option<(Name, i32, PduId)> {
        self.last_registration
    }

    /// The cluster of a client, if its id is known.
    pub(crate) fn cluster_of_client(&self, client: Requester) -> Option<Name> {
        match client {
            Requester::Broker(process) => self.processes.get(process)?.cluster,
            Requester::Node(member) => self.known_cluster_id(self.quorum_nodes.get(member)?.cluster),
        }
    }

    /// What is known about the session timeout of a cluster. If the cluster is unknown, it is the only one.
    pub(crate) fn timeout_bounds(&self, cluster: Name) -> SessionTimeoutBounds {
        let only = || {
            self.timeouts
                .single_entry()
                .filter(|(only, _)| self.may_be_one(cluster, *only))
                .map(|(_, timeout)| timeout)
        };
        self.timeouts.get(&cluster).or_else(only).copied().unwrap_or_default()
    }

    /// The session timeout, unless the capture shows another one.
    pub(crate) fn assumed_session_timeout(&self) -> TimeDelta {
        self.assumed_timeout.unwrap_or(DEFAULT_SESSION_TIMEOUT)
    }

    /// Updates what is known about the session timeout of a cluster.
    fn update_timeout_bounds(&mut self, cluster: Name, change: impl FnOnce(&mut SessionTimeoutBounds)) {
        let mut known = self.timeout_bounds(cluster);
        change(&mut known);
        *self.timeouts.entry(cluster) = known;
    }

    /// The metadata log of a cluster.
    pub fn log(&self, cluster: Name) -> Option<&MetadataLog> {
        self.logs.get(&cluster)
    }

    /// The cluster of a message without cluster id: the one in an earlier message on the connection, or else the cluster of all
    /// registrations so far, if there is only one.
    pub(crate) fn cluster_of(&self, connection: ConnectionId) -> Option<Name> {
        let only = self
            .last_registration
            .filter(|_| self.clusters.len() == 1)
            .map(|(cluster, ..)| cluster);
        self.connection(connection).session.cluster.or(only)
    }

    /// The cluster whose metadata log is read on a connection. If no cluster id is known, all connections count as the same
    /// cluster, because most captures contain only one.
    pub fn cluster_of_log(&self, connection: ConnectionId) -> Name {
        self.cluster_of(connection).unwrap_or_else(|| self.unknown_cluster())
    }

    /// The cluster of the heartbeats on a connection. If the registration was not captured, it is a placeholder that is different for each
    /// connection. That cannot be a real cluster id, because it is not valid UTF-8.
    pub(crate) fn cluster_of_heartbeats(&self, connection: ConnectionId) -> Name {
        let [a, b, c, d] = connection.0.to_be_bytes();
        self.cluster_of(connection)
            .unwrap_or_else(|| self.names.intern(NameKind::Cluster, &[0xff, a, b, c, d]))
    }

    /// The placeholder for a cluster whose id is not known yet.
    pub fn unknown_cluster(&self) -> Name {
        self.names.intern(NameKind::Cluster, b"")
    }

    /// Whether a node has identified itself as a broker or controller.
    pub(crate) fn is_identified(&self, node: i32) -> bool {
        matches!(self.log_readers.get(&node), Some(None))
    }

    /// A node that reads the metadata log, if neither its messages nor the log show what it is.
    pub(crate) fn unidentified_log_reader(&self, node: i32) -> Option<LogReader> {
        let is_logged = || self.logs.values().any(|log| log.brokers.get(&node).is_some());
        self.log_readers.get(&node).copied().flatten().filter(|_| !is_logged())
    }
}
