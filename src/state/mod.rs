//! The state of clusters, brokers, clients and connections: everything from earlier messages that the checks need.
//!
//! There is one module for each kind of entity, and `update` applies messages to them.
//!
//! The first pass fills the state, PDU by PDU. The data for the checks is kept in bounded maps, and does not grow with
//! the number of messages. Only the data that later passes show again does grow: a few bytes for each PDU, and each
//! connection. A caller that makes no later passes can evict that data (see `eviction`).

mod byte_account;
pub mod changes;
pub(crate) mod client;
pub mod cluster;
pub(crate) mod cluster_changes;
pub mod connection;
pub mod coverage;
mod eviction;
pub(crate) mod gaps;
pub(crate) mod group;
pub(crate) mod latency;
pub mod occurrences;
pub(crate) mod partition;
pub(crate) mod unidentified;
pub(crate) mod update;

use std::net::SocketAddr;

use crate::decode::echoed_secrets::EchoedSecrets;
use crate::facts::admin::ChangeSubject;
use crate::facts::client::ClientKey;
use crate::facts::group::MemberId;
use crate::facts::library::Library;
use crate::net::clock::CaptureClock;
use crate::net::pdus::PduIndex;
use crate::net::ports::Ports;
use crate::net::recognize::Side;
use crate::net::snapshots::SnapshotReassembler;
use crate::net::streams::TcpStreams;
use crate::net::tls_session::TlsSession;
use crate::state::changes::Changes;
use crate::state::client::{Client, Clients};
use crate::state::cluster::broker::{Broker, LogReader, PlaceholderClusters};
use crate::state::cluster::heartbeat::{HeartbeatHistory, SessionEnd, SessionTimeoutBounds};
use crate::state::cluster::life_cycle::{LifeCycle, LifeCycleSteps, LifeCycles};
use crate::state::cluster::log::MetadataLog;
use crate::state::cluster::process::BrokerProcesses;
use crate::state::cluster::quorum::{Leader, Quorums};
use crate::state::cluster::quorum_node::QuorumNodes;
use crate::state::cluster::{Cluster, Controllers};
use crate::state::cluster_changes::ClusterChanges;
use crate::state::connection::advertised::AdvertisedListeners;
use crate::state::connection::copies::{Copies, CopyStatus, SuspectedPdu};
use crate::state::connection::encrypted::EncryptedClients;
use crate::state::connection::lookups::Lookups;
use crate::state::connection::request_ids::RequestIds;
use crate::state::connection::server::Servers;
use crate::state::connection::survey::Survey;
use crate::state::connection::{Activity, ClientRole, Connection, Connections, Requester};
use crate::state::coverage::Coverage;
use crate::state::gaps::RecentGaps;
use crate::state::group::rebalance::Rebalances;
use crate::state::group::{GroupMember, Groups, MonitoredEntries};
use crate::state::latency::LatencyState;
use crate::state::latency::breakdown::{BreakdownKey, ConnectionRole};
use crate::state::partition::appends::Appends;
use crate::state::partition::lags::FetchLags;
use crate::state::partition::log_end::LogEnds;
use crate::state::partition::producer_account::{Duplicates, ProducerAccounts};
use crate::state::partition::reader_account::{ReaderAccounts, ReaderChange, ReaderKey};
use crate::state::partition::replicas::{PartitionChange, ReplicaSets};
use crate::state::partition::topic::{ClusterKey, ConsumedTopics, FailingTopics, InferredTopics, TopicSizes};
use crate::state::partition::{ConsumedPartitions, ProducedPartitions, Truncations};
use crate::util::bounded::BoundedMap;
use crate::util::name::{Endpoint, Name, NameKind, NameTable};
use crate::util::pdu::{ConnectionId, PduRef};
use crate::util::time::{TimeDelta, Timestamp};

/// The maximum number of brokers that are stored. The largest clusters have some hundreds, and each takes much memory.
const MAX_BROKERS: usize = 5_000;
/// The maximum number of clusters that are stored. If heartbeats do not reveal their cluster, each connection counts as
/// one.
const MAX_CLUSTERS: usize = 10_000;

/// Kafka's default of `broker.session.timeout.ms`.
pub(crate) const DEFAULT_SESSION_TIMEOUT: TimeDelta = TimeDelta::from_secs(9);

/// Something that a message has changed. A response may have many records about one broker or partition, so the state
/// before the message does not tell this.
#[derive(Debug)]
pub(crate) enum Transition {
    /// A broker, given by its cluster and id, has gone on in its life cycle.
    Broker(Name, i32, LifeCycleSteps),
    /// The leader or the ISR of a partition has changed.
    Partition(PartitionChange),
    /// The account of a reader has changed.
    Reader(ReaderKey, ReaderChange),
    /// A producer has sent records that may now be in the log twice.
    Duplicates(Duplicates),
    /// A change of the cluster has undone the previous one.
    Reverted(ChangeSubject),
}

/// The last known state of all clusters, brokers, clients and connections.
#[derive(Debug, Default)]
pub struct State {
    /// The `broker.session.timeout.ms` that the user has configured, if any. The capture may show another one.
    pub assumed_timeout: Option<TimeDelta>,
    /// The ports on which the user expects Kafka.
    pub(crate) ports: Ports,
    /// The time of the frame that is being dissected. Between frames, the time that the capture has reached.
    pub(crate) now: Timestamp,
    /// The faults of the capture's clock, and its interruptions.
    pub(crate) clock: CaptureClock,
    /// The extent of the capture, and the parts that could not be analyzed.
    pub(crate) coverage: Coverage,
    /// The latest places at which the capture lacks traffic.
    pub(crate) gaps: RecentGaps,
    /// The interned names of hosts, clients, topics and so on.
    pub names: NameTable,
    /// The index of all PDUs.
    pub pdus: PduIndex,
    /// The PDUs that do not count.
    pub(crate) copies: Copies,
    /// All TCP streams, including those that carry no Kafka message.
    pub(crate) streams: TcpStreams,
    /// The connections with Kafka messages or TLS records.
    connections: Connections,
    /// The metadata snapshots that are being fetched.
    pub(crate) snapshots: SnapshotReassembler,
    /// The secrets in requests that a server may repeat in its response.
    pub(crate) echoes: EchoedSecrets,
    /// The lag of each partition in each Fetch response.
    pub(crate) lags: FetchLags,
    /// The number of records and their offsets for each partition in each Produce request.
    pub(crate) appends: Appends,
    /// The group ids and transactional ids of requests.
    pub(crate) request_ids: RequestIds,
    /// The latency measurements.
    pub(crate) latency: LatencyState,
    /// The addresses at which Kafka listens, or at which clients look for it.
    pub servers: Servers,
    /// The addresses that brokers advertise to clients.
    pub advertised: AdvertisedListeners,
    /// The clients of brokers.
    pub(crate) clients: Clients,
    /// The clients whose connections cannot be decrypted.
    pub(crate) encrypted: EncryptedClients,
    /// The connections on which no Kafka message was read.
    pub(crate) survey: Survey,
    /// The DNS lookups that fail, until a Kafka request is read.
    pub(crate) lookups: Lookups,
    /// The consumer groups.
    pub(crate) groups: Groups,
    /// The room for the groups and partitions that only monitoring shows.
    pub(crate) monitored: MonitoredEntries,
    /// The rebalances of all groups.
    pub(crate) rebalances: Rebalances,
    /// The partitions that each client consumes.
    pub(crate) consumed: ConsumedPartitions,
    /// The partitions that each client produces to.
    pub(crate) produced: ProducedPartitions,
    /// The delivery counts of consumers, followers and share groups. They are only kept for a report.
    pub(crate) reader_accounts: ReaderAccounts,
    /// The delivery counts of producers. They are only kept for a report.
    pub(crate) producer_accounts: ProducerAccounts,
    /// The number of those that were evicted with rejected records, which may have been lost. Others only have counts.
    evicted_rejections: u64,
    /// The ends of partitions, according to others than their consumers.
    pub(crate) log_ends: LogEnds,
    /// The partitions whose log was truncated.
    pub(crate) truncations: Truncations,
    /// The replicas and the ISR of each partition.
    pub(crate) replicas: ReplicaSets,
    /// The number of partitions of each topic.
    pub(crate) topic_sizes: TopicSizes,
    /// The topics that have a persistent error in Metadata responses.
    pub(crate) failing_topics: FailingTopics,
    /// The topics that any consumer has fetched.
    pub(crate) consumed_topics: ConsumedTopics,
    /// The names of topic ids that follow from commits.
    pub(crate) inferred_topics: InferredTopics,
    /// The time of the last message that hinted at a deleted topic. A recreated topic starts again at offset 0.
    pub(crate) topic_deleted_at: Timestamp,
    /// The broker processes.
    pub(crate) processes: BrokerProcesses,
    /// The brokers, by cluster and broker id.
    pub brokers: BoundedMap<(Name, i32), Broker, MAX_BROKERS>,
    /// The life cycle of each broker id.
    pub(crate) life_cycles: LifeCycles,
    /// The transitions in the current message. The analysis hands them to the checks, and clears them.
    pub(crate) transitions: Vec<Transition>,
    /// The placeholder clusters of brokers whose heartbeats do not reveal their cluster, by broker id.
    placeholder_clusters: BoundedMap<i32, PlaceholderClusters, MAX_BROKERS>,
    /// The nodes that fetch the metadata log, by `node.id`. The value is `None` once a node is known to be a broker or
    /// a controller.
    log_readers: BoundedMap<i32, Option<LogReader>, MAX_BROKERS>,
    /// The voters and observers of all quorums.
    pub(crate) quorum_nodes: QuorumNodes,
    /// The quorum of each cluster.
    pub quorums: Quorums,
    /// The time at which a controller last responded to a quorum request.
    pub(crate) last_quorum_response_at: Option<Timestamp>,
    /// The state that the brokers of each cluster share.
    pub(crate) clusters: BoundedMap<Name, Cluster, MAX_CLUSTERS>,
    /// For each cluster, the controllers that respond to registrations and heartbeats.
    pub(crate) controllers: BoundedMap<Name, Controllers, MAX_CLUSTERS>,
    /// For each cluster, the bounds that the capture puts on the session timeout.
    timeouts: BoundedMap<Name, SessionTimeoutBounds, MAX_CLUSTERS>,
    /// The metadata log of each cluster.
    logs: BoundedMap<Name, MetadataLog, MAX_CLUSTERS>,
    /// The cluster of the most recent registration that a controller has accepted.
    last_registered_cluster: Option<Name>,
    /// The state changes, for the timeline.
    pub changes: Changes,
    /// The details of the changes of the cluster among them.
    pub(crate) cluster_changes: ClusterChanges,
}

/// Connections and clients.
impl State {
    /// Adds a connection between the addresses of sides A and B. `addresses` is `None` if the capture has no IP layer.
    pub fn add_connection(&mut self, addresses: Option<[SocketAddr; 2]>) -> ConnectionId {
        let connection = match addresses {
            Some([a, b]) => {
                let is_local = a.ip() == b.ip() || (a.ip().is_loopback() && b.ip().is_loopback());
                Connection::new([self.names.endpoint(a), self.names.endpoint(b)], is_local)
            }
            None => Connection::new([Endpoint::UNKNOWN; 2], false),
        };
        ConnectionId(self.connections.all.push(Box::new(connection)))
    }

    /// The connection with this id. For an evicted connection, this is a closed stand-in.
    pub fn connection(&self, id: ConnectionId) -> &Connection {
        self.connections.get(id)
    }

    /// The connection with this id, for updating.
    ///
    /// # Panics
    ///
    /// Panics if the connection was evicted.
    pub fn connection_mut(&mut self, id: ConnectionId) -> &mut Connection {
        let (connection, _) = self.connection_and_latency_mut(id);
        connection
    }

    /// Borrows a connection and the latency state at the same time. Panics if the connection was evicted.
    pub(crate) fn connection_and_latency_mut(&mut self, id: ConnectionId) -> (&mut Connection, &mut LatencyState) {
        let connection = self
            .connections
            .all
            .get_mut(id.0)
            .expect("an evicted connection gets no more data");
        (connection, &mut self.latency)
    }

    /// All connections that were not evicted, except copies.
    pub(crate) fn connections(&self) -> impl Iterator<Item = &Connection> {
        let all = self.connections.all.values().map(Box::as_ref);
        all.filter(|connection| !connection.is_copy())
    }

    /// Returns `server` with the host name from the client's SNI, or unchanged if there is none.
    pub(crate) fn server_by_sni(&self, server: Endpoint, session: &TlsSession) -> Endpoint {
        let Some(sni) = session.host.as_deref() else {
            return server;
        };
        let host = self.names.intern(NameKind::Host, sni.as_bytes());
        if host.is_known() {
            Endpoint { host, ..server }
        } else {
            server
        }
    }

    /// Whether the traffic shows that an address is a broker's, whatever its port suggests.
    pub(crate) fn is_broker_address(&self, address: Endpoint) -> bool {
        let server = self.servers.get(address);
        !server.is_controller && (server.is_broker || self.advertised.find(address, &self.names).is_some())
    }

    /// Adds a connection to the client on `side` that has sent its last request, unless that has been done before.
    pub(crate) fn record_client_connection(&mut self, id: ConnectionId, side: Side) {
        let connection = self.connection_mut(id);
        let key = ClientKey {
            host: connection.endpoints[side as usize].host,
            id: connection.client_ids.last().flatten(),
        };
        let previous_id = std::mem::replace(&mut connection.recorded_client_id, key.id);
        if key.id.is_none() || key.id == previous_id {
            return;
        }

        let client = self.clients.all.entry(key);
        if client.connections.len() == client::MAX_CONNECTIONS {
            let is_closed = |id: &ConnectionId| self.connections.get(*id).is_closed();
            let oldest_closed = client.connections.iter().rposition(is_closed);
            let oldest = client.connections.len() - 1;
            client.connections.remove(oldest_closed.unwrap_or(oldest));
        }
        client.connections.insert(0, id);
    }

    /// The most recent connections of a client, newest first.
    pub(crate) fn connections_of(&self, key: ClientKey) -> impl Iterator<Item = &Connection> {
        let ids: &[ConnectionId] = match self.clients.get(key) {
            Some(client) => &client.connections,
            None => &[],
        };
        ids.iter()
            .map(|id| self.connection(*id))
            .filter(|connection| !connection.is_copy())
    }

    /// The role of a client, according to its newest connection or else to its client id.
    pub(crate) fn role_of(&self, key: ClientKey) -> ClientRole {
        match self.connections_of(key).next() {
            Some(connection) if connection.client_ids.last().flatten() == key.id => connection.role(&self.names),
            _ => ClientRole::of_client_id(key.id, &self.names),
        }
    }

    /// The cluster of a server, or else the one that its client has bootstrapped from.
    pub(crate) fn cluster_key(&self, client: ClientKey, server: Option<Endpoint>) -> ClusterKey {
        let of_server = server.and_then(|server| self.servers.get(server).metadata_cluster);
        let cluster = of_server.or_else(|| self.clients.get(client)?.only_cluster());
        if cluster == self.log_ends.cluster {
            None
        } else {
            cluster
        }
    }

    /// The cluster of a member's coordinator.
    pub(crate) fn cluster_key_of_member(&self, member: &GroupMember) -> ClusterKey {
        self.cluster_key(member.client, self.connection(member.connection).server())
    }

    /// The member of a group that has this id, if there is one.
    pub(crate) fn member(&self, group: Name, id: Option<MemberId>) -> Option<&GroupMember> {
        self.groups.get(&group)?.members.all().get(&id?)
    }

    /// The library of a client. An unknown client counts as the Java client.
    pub(crate) fn library_of(&self, client: ClientKey) -> Library {
        self.clients
            .get(client)
            .map(|client| client.library)
            .unwrap_or_default()
    }

    /// The most recent connections on which a client has sent workload requests, each with those requests.
    pub(crate) fn activity_of<'a>(&'a self, client: &'a Client) -> impl Iterator<Item = (&'a Connection, Activity)> {
        client
            .connections
            .iter()
            .map(|id| self.connection(*id))
            .filter(|connection| !connection.is_copy())
            .filter_map(|connection| Some((connection, connection.activity?)))
    }
}

/// Time.
impl State {
    /// For how long nothing has been seen of something that last happened at `time`. The silence only counts from the
    /// last interruption of the capture.
    pub(crate) fn silence_since(&self, time: Timestamp) -> TimeDelta {
        self.clock.observed_time(time, self.now)
    }
}

/// Copies.
impl State {
    /// Records that an exchange has proven `host` to be a proxy. The PDUs that it was suspected of forwarding are then
    /// copies.
    pub(crate) fn confirm_proxy(&mut self, host: Name) {
        self.copies.proxies.insert(host, ());
        for suspect in self
            .copies
            .decide(CopyStatus::Copy, |suspect| suspect.client.host == host)
        {
            self.mark_outbound(suspect.connection);
            self.retract_client_connection(&suspect);
        }
    }

    /// Records that a request on the connection `id`, which comes from `host`, was not proven to be a copy after all.
    /// Further requests from that host need a new proof. If `is_refuted`, those on this connection always count.
    pub(crate) fn doubt_proxy(&mut self, host: Name, id: ConnectionId, is_refuted: bool) {
        self.copies.proxies.remove(&host);
        if let Some(connection) = self.connections.all.get_mut(id.0) {
            connection.proxy.is_outbound = false;
            connection.proxy.is_refuted |= is_refuted;
            self.clear_suspects(id);
        }
    }

    /// Records that a proxy has forwarded a request to the connection `id`, unless that was evicted.
    pub(crate) fn mark_outbound(&mut self, id: ConnectionId) {
        if let Some(connection) = self.connections.all.get_mut(id.0) {
            connection.proxy.is_proven = true;
            connection.proxy.is_outbound = true;
            connection.recorded_client_id = None;
        }
    }

    /// Records that a proxy has forwarded a request from the connection `id`, unless that was evicted.
    pub(crate) fn mark_inbound(&mut self, id: ConnectionId) {
        if let Some(connection) = self.connections.all.get_mut(id.0) {
            connection.proxy.is_proven = true;
        }
    }

    /// Removes the client that a proxy seemed to be while its connection was opened.
    fn retract_client_connection(&mut self, copy: &SuspectedPdu) {
        let key = BreakdownKey {
            client: copy.client,
            server: copy.server,
            role: ConnectionRole::Other,
        };
        if self
            .latency
            .breakdowns
            .get(&key)
            .is_some_and(|breakdown| !breakdown.has_worked)
        {
            self.latency.breakdowns.remove(&key);
        }

        let Some(client) = self.clients.all.get_mut(&copy.client) else {
            return;
        };
        client.connections.retain(|id| *id != copy.connection);
        if client.connections.is_empty() {
            self.clients.all.remove(&copy.client);
        }
    }

    /// Lets the suspected PDUs of a connection count after all.
    pub(crate) fn clear_suspects(&mut self, id: ConnectionId) {
        let cleared = self
            .copies
            .decide(CopyStatus::Original, |suspect| suspect.connection == id);
        let connection = self.connection(id);
        if let (false, Some(side)) = (cleared.is_empty(), connection.client.or(connection.expected_client)) {
            self.record_client_connection(id, side);
        }
    }

    /// The connection for bytes that the connection `id` has had before. It is added when it is first needed.
    #[cfg(feature = "plugin")]
    pub(crate) fn connection_for_repeats(&mut self, id: ConnectionId) -> ConnectionId {
        let original = self.connection(id);
        let may_be_token = original.has_had_sasl_tokens;
        let repeats = match original.repeats {
            Some(repeats) => repeats,
            None => {
                let mut repeats = Connection::new(original.endpoints, original.is_local);
                repeats.is_duplicate = true;
                repeats.client = original.client;
                repeats.expected_client = original.expected_client;
                ConnectionId(self.connections.all.push(Box::new(repeats)))
            }
        };
        self.connection_mut(id).repeats = Some(repeats);
        // A token with a password may be retransmitted at any time, also after later requests.
        self.connection_mut(repeats).sasl_tokens = may_be_token;
        repeats
    }
}

/// Eviction counters.
impl State {
    /// The number of evicted entries of each kind, with the name of the kind in the report. [`Coverage`] counts the
    /// evictions that lose messages.
    pub fn evictions(&self) -> [(&'static str, u64); 8] {
        [
            ("names", self.names.evictions()),
            ("servers", self.servers.all.evictions() + self.advertised.evicted()),
            ("clients", self.clients.evicted() + self.latency.breakdowns.evictions()),
            ("groups or their members", self.group_evictions()),
            ("topics or partitions", self.partition_evictions()),
            ("brokers or nodes", self.node_evictions()),
            ("clusters or their metadata", self.cluster_evictions()),
            ("events", self.changes.evicted()),
        ]
    }

    fn group_evictions(&self) -> u64 {
        let mut count = self.groups.evictions() + self.monitored.rejected;
        for group in self.groups.values() {
            count += group.members.all().evictions() + group.partitions.all().evictions();
        }
        count
    }

    fn partition_evictions(&self) -> u64 {
        let mut count = self.failing_topics.evictions()
            + self.consumed.evictions()
            + self.produced.evictions()
            + self.evicted_rejections
            + self.truncations.evictions()
            + self.replicas.evicted();
        for connection in self.connections() {
            count += connection.fetch_offsets.evictions();
        }
        count
    }

    fn node_evictions(&self) -> u64 {
        self.brokers.evictions()
            + self.life_cycles.evictions()
            + self.processes.evicted()
            + self.quorum_nodes.evicted()
            + self.quorums.evicted()
            + self.placeholder_clusters.evictions()
            + self.log_readers.evictions()
    }

    fn cluster_evictions(&self) -> u64 {
        let mut count = self.clusters.evictions()
            + self.controllers.evictions()
            + self.timeouts.evictions()
            + self.logs.evictions();
        for cluster in self.logs.values() {
            count += cluster.brokers.evictions() + cluster.feature_levels.evictions();
        }
        for cluster in self.clusters.values() {
            count += cluster.directories.evictions();
        }
        count
    }
}

/// Brokers and their session timeouts.
impl State {
    /// The state of a broker, or `None` if it has neither registered nor sent a heartbeat in `cluster`.
    pub fn broker(&self, cluster: Name, id: i32) -> Option<&Broker> {
        self.brokers.get(&(cluster, id))
    }

    /// Like [`State::broker`], but if `cluster` is a placeholder, returns the state on the broker's latest connection.
    pub(crate) fn latest_broker(&self, cluster: Name, id: i32) -> Option<&Broker> {
        match self.placeholder_clusters.get(&id) {
            Some(placeholders) if self.is_placeholder(cluster) => self.broker(placeholders.newest, id),
            _ => self.broker(cluster, id),
        }
    }

    /// The key in [`State::brokers`] of the broker that a record in the metadata log of `cluster` names.
    ///
    /// Heartbeats of an unknown cluster are assumed to belong to the only quorum, if there is only one. Returns `None`
    /// if no matching broker has sent a registration or heartbeat.
    pub(crate) fn broker_key_for_log(&self, cluster: Name, id: i32) -> Option<(Name, i32)> {
        if self.broker(cluster, id).is_some() {
            return Some((cluster, id));
        }
        let placeholders = self.placeholder_clusters.get(&id)?;
        if placeholders.is_only && self.quorums.only_cluster().is_some() {
            return Some((placeholders.newest, id));
        }
        None
    }

    /// Updates the life cycle of a broker, and records the steps that `update` returns.
    fn update_life_cycle(
        &mut self,
        cluster: Name,
        id: i32,
        at: PduRef,
        update: impl FnOnce(&mut LifeCycle) -> Option<LifeCycleSteps>,
    ) {
        let key = (self.distinct_cluster(cluster), id);
        let steps = update(self.life_cycles.get_or_insert_with(key, || LifeCycle::new(at)));
        if let Some(steps) = steps.filter(|steps| *steps != LifeCycleSteps::default()) {
            self.transitions.push(Transition::Broker(cluster, id, steps));
        }
    }

    /// The best estimate of a cluster's `broker.session.timeout.ms`.
    pub(crate) fn session_timeout_of(&self, cluster: Name) -> TimeDelta {
        self.timeout_bounds(cluster).estimate(self.assumed_session_timeout())
    }

    /// The bounds on a cluster's session timeout. A cluster without bounds of its own uses those of the only cluster
    /// that has some, if the two may be the same.
    pub(crate) fn timeout_bounds(&self, cluster: Name) -> SessionTimeoutBounds {
        if let Some(bounds) = self.timeouts.get(&cluster) {
            return *bounds;
        }
        match self.timeouts.single_entry() {
            Some((only, bounds)) if self.may_be_same_cluster(cluster, only) => *bounds,
            _ => SessionTimeoutBounds::default(),
        }
    }

    /// Why the session of a broker in `cluster` has ended by now. Returns `None` if the capture does not show that.
    pub(crate) fn session_end(&self, cluster: Name, history: &HeartbeatHistory) -> Option<SessionEnd> {
        let bounds = self.timeout_bounds(cluster);
        match history.session_end(self.now, &bounds, self.assumed_session_timeout())? {
            SessionEnd::TimedOut(timeout) if self.silence_since(history.last.time) < timeout => None,
            end => Some(end),
        }
    }

    /// The session timeout to use unless the capture shows another one: the user's setting, or Kafka's default.
    pub(crate) fn assumed_session_timeout(&self) -> TimeDelta {
        self.assumed_timeout.unwrap_or(DEFAULT_SESSION_TIMEOUT)
    }

    /// Updates the bounds on a cluster's session timeout.
    fn update_timeout_bounds(&mut self, cluster: Name, update: impl FnOnce(&mut SessionTimeoutBounds)) {
        let mut bounds = self.timeout_bounds(cluster);
        update(&mut bounds);
        *self.timeouts.entry(cluster) = bounds;
    }

    /// Whether the node with this `node.id` is known to be a broker or a controller.
    pub(crate) fn is_identified(&self, node: i32) -> bool {
        matches!(self.log_readers.get(&node), Some(None))
    }

    /// Whether the node with this `node.id` may be a broker. A node whose fetch was rejected is taken for one, unless it
    /// turns out to be a controller.
    pub(crate) fn may_be_broker(&self, cluster: Option<Name>, node: i32) -> bool {
        let id = self.processes.of_broker(cluster, node, self.pdus.next_id());
        id.and_then(|id| self.processes.get(id))
            .is_some_and(|process| self.is_broker(process))
    }

    /// A node that fetches the metadata log, or `None` if its messages or the log show what kind of node it is.
    pub(crate) fn unidentified_log_reader(&self, node: i32) -> Option<LogReader> {
        let reader = (*self.log_readers.get(&node)?)?;
        let is_registered = self.logs.values().any(|log| log.brokers.get(&node).is_some());
        if is_registered { None } else { Some(reader) }
    }
}

/// Clusters. Many messages have no cluster id, so a placeholder stands in for it until it is known.
impl State {
    /// The placeholder for a cluster whose id is not known yet.
    pub fn unknown_cluster(&self) -> Name {
        self.names.intern(NameKind::Cluster, b"")
    }

    /// Whether `cluster` is a placeholder from [`State::unknown_cluster`] or [`State::cluster_of_heartbeats`].
    fn is_placeholder(&self, cluster: Name) -> bool {
        matches!(*self.names.bytes(cluster), [] | [0xff, ..])
    }

    /// Returns `cluster` if it is a real cluster id, or `None` if it is a placeholder.
    pub(crate) fn known_cluster_id(&self, cluster: Name) -> Option<Name> {
        if self.is_placeholder(cluster) {
            None
        } else {
            Some(cluster)
        }
    }

    /// Returns `cluster` if it is a real cluster id, and is needed to tell the brokers of several clusters apart.
    pub(crate) fn distinct_cluster(&self, cluster: Name) -> Option<Name> {
        if self.has_several_clusters() {
            self.known_cluster_id(cluster)
        } else {
            None
        }
    }

    /// Whether two different cluster names may mean the same cluster, because one of them is a placeholder.
    fn may_be_same_cluster(&self, one: Name, other: Name) -> bool {
        self.is_placeholder(one) || self.is_placeholder(other)
    }

    /// Whether the nodes in the capture use more than one cluster id.
    pub(crate) fn has_several_clusters(&self) -> bool {
        let of_brokers = self.processes.first_clusters.iter().copied();
        let of_quorums = self
            .quorums
            .clusters()
            .filter_map(|(cluster, _)| self.known_cluster_id(cluster));
        let mut ids = of_brokers.chain(of_quorums);
        let Some(first) = ids.next() else { return false };
        ids.any(|other| other != first)
    }

    /// The cluster under which the quorum of a broker in `cluster` is stored: `cluster` itself, or else the only
    /// cluster with a quorum if the two may be the same. Returns `None` if there is no such quorum.
    pub(crate) fn quorum_of(&self, cluster: Name) -> Option<Name> {
        if self.quorums.get(cluster).is_some() {
            return Some(cluster);
        }
        self.quorums
            .only_cluster()
            .filter(|only| self.may_be_same_cluster(cluster, *only))
    }

    /// The last known leader of a cluster's quorum, or `None` if there was none or the quorum has no leader now.
    pub(crate) fn last_leader(&self, cluster: Name) -> Option<Leader> {
        let quorum = self.quorums.get(self.quorum_of(cluster)?)?;
        if quorum.leaderless().is_some() {
            return None;
        }
        quorum.leader()
    }

    /// The cluster id of a broker or quorum node, or `None` if it is not known.
    pub(crate) fn cluster_of_client(&self, client: Requester) -> Option<Name> {
        match client {
            Requester::Broker(process) => self.processes.get(process)?.cluster,
            Requester::Node(node) => self.known_cluster_id(self.quorum_nodes.get(node)?.cluster),
        }
    }

    /// The metadata log of a cluster, or `None` if none of it was captured.
    pub fn log(&self, cluster: Name) -> Option<&MetadataLog> {
        self.logs.get(&cluster).filter(|log| log.has_records)
    }

    /// The cluster of a message without a cluster id: that of an earlier message on the connection, or else the cluster
    /// of all registrations so far. Returns `None` if there were no registrations, or some in several clusters.
    pub(crate) fn cluster_of(&self, connection: ConnectionId) -> Option<Name> {
        if let Some(cluster) = self.connection(connection).session.cluster {
            return Some(cluster);
        }
        if self.clusters.len() != 1 {
            return None;
        }
        self.last_registered_cluster
    }

    /// The cluster whose metadata log is fetched on a connection. If no cluster id is known, all connections count as
    /// the same cluster, because most captures contain only one.
    pub fn cluster_of_log(&self, connection: ConnectionId) -> Name {
        self.cluster_of(connection).unwrap_or_else(|| self.unknown_cluster())
    }

    /// The cluster of the heartbeats on a connection.
    ///
    /// If the registration was not captured, this is a placeholder that is different for each connection. The
    /// placeholder cannot collide with a real cluster id, because it is not valid UTF-8.
    pub(crate) fn cluster_of_heartbeats(&self, connection: ConnectionId) -> Name {
        if let Some(cluster) = self.cluster_of(connection) {
            return cluster;
        }
        let mut placeholder = [0xff; 5];
        placeholder[1..].copy_from_slice(&connection.0.to_be_bytes());
        self.names.intern(NameKind::Cluster, &placeholder)
    }
}
