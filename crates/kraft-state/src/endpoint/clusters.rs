//! The clusters as clients see them: the cluster of each server and connection, and the facts about a cluster as a whole.
//!
//! Only the ids that servers give or accept count here. [`crate::cluster`] has those that nodes claim, which may be wrong.

use kraft_protocol::schema::messages::METADATA_REQUEST;
use kraft_protocol::util::{BoundedMap, ConnectionId, Endpoint, Name, PduId, PduRef, is_loopback};
use kraft_protocol::views::MetadataResponse;

use super::EndpointState;
use crate::connection::parties::ClusterEvidence;
use crate::facts::{ClientKey, RequestInfo, metadata};
use crate::query::capture::Senders;
use crate::state::State;

/// The maximum number of clusters that have a [`ClusterView`].
const MAX_CLUSTERS: usize = 100;
/// The maximum number of advertised addresses and hosts whose cluster is stored.
const MAX_ADDRESSES: usize = 20_000;

/// The facts about one cluster in the responses to all its clients.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClusterView {
    /// Whether a broker has a rack in any Metadata response; `None` if no response has shown it.
    pub has_racks: Option<bool>,
    /// The highest number of replicas that a partition has in any Metadata response.
    pub max_replicas: usize,
    /// Whether a Metadata response with an error has named a replica whose broker it does not list.
    pub has_unlisted_broker: bool,
    /// Whether any client has found a group coordinator.
    pub has_group_coordinator: bool,
    /// Whether any client has found a transaction coordinator.
    pub has_transaction_coordinator: bool,
    /// Whether any client has got a successful Produce or Fetch response.
    pub has_traffic: bool,
    /// Whether a broker has responded from an address that it does not advertise, as with host names or NAT.
    has_other_addresses: bool,
}

impl ClusterView {
    fn merge(&mut self, other: &ClusterView) {
        self.has_racks = self.has_racks.max(other.has_racks);
        self.max_replicas = self.max_replicas.max(other.max_replicas);
        self.has_unlisted_broker |= other.has_unlisted_broker;
        self.has_group_coordinator |= other.has_group_coordinator;
        self.has_transaction_coordinator |= other.has_transaction_coordinator;
        self.has_traffic |= other.has_traffic;
    }
}

/// The views of all clusters.
#[derive(Debug, Default)]
pub(crate) struct ClusterViews {
    /// The views, by cluster id.
    by_id: BoundedMap<Name, ClusterView, MAX_CLUSTERS>,
    /// The view of all connections whose cluster is unknown.
    unidentified: ClusterView,
    /// The id of the cluster that has last advertised each IP address, with its port and without.
    advertisers: BoundedMap<Endpoint, Name, MAX_ADDRESSES>,
}

impl ClusterViews {
    /// The number of clusters with a known id.
    pub(crate) fn count(&self) -> usize {
        self.by_id.len()
    }

    /// The number of entries that were evicted.
    pub(super) fn evicted(&self) -> u64 {
        self.by_id.evictions() + self.advertisers.evictions()
    }

    /// Whether a server whose cluster is unknown may be a broker of this one.
    fn may_include(&self, cluster: Name, server: Endpoint) -> bool {
        self.by_id.get(&cluster).is_some_and(|view| view.has_other_addresses)
            || self.advertisers.get(&Endpoint::host_only(server.host)) == Some(&cluster)
    }
}

impl EndpointState {
    /// The cluster id of a server: from its own Metadata response, from a quorum request that it has accepted, or from a
    /// Metadata response that advertises its IP address. Returns `None` if there is no such message.
    pub fn cluster_of_server(&self, address: Endpoint) -> Option<Name> {
        let server = self.servers.all.get(&address);
        let own = server.and_then(|server| server.metadata_cluster.or(server.cluster.map(|accepted| accepted.id)));
        own.or_else(|| self.clusters.advertisers.get(&address).copied())
    }

    /// The id of the server's cluster if it is known, or else those of all clusters that may have such a broker.
    pub fn possible_clusters(&self, server: Endpoint) -> impl Iterator<Item = Name> {
        let clusters = &self.clusters;
        let known = self.cluster_of_server(server);
        let ids = clusters.by_id.iter().map(|(id, _)| id);
        known
            .into_iter()
            .chain(ids.filter(move |id| known.is_none() && clusters.may_include(*id, server)))
    }

    /// The facts about the cluster of a server. They include those of all traffic that may be of the same cluster.
    pub fn cluster_view(&self, server: Endpoint) -> ClusterView {
        let clusters = &self.clusters;
        let mut view = clusters.unidentified;
        for other in self.possible_clusters(server).filter_map(|id| clusters.by_id.get(&id)) {
            view.merge(other);
        }
        view
    }
}

impl State {
    /// The facts about the cluster of a connection, for updating.
    pub(crate) fn cluster_view_mut(&mut self, connection: ConnectionId) -> &mut ClusterView {
        match self.connection(connection).parties.cluster() {
            Some(id) => self.endpoints.clusters.by_id.entry(id),
            None => &mut self.endpoints.clusters.unidentified,
        }
    }

    /// Records the cluster id in a Metadata response for its connection, its server, and the brokers that it lists.
    pub fn record_cluster_id(&mut self, id: ConnectionId, response: PduRef, body: MetadataResponse) {
        let (Some(cluster), Some(server)) = (metadata::cluster_id(body, &self.names), self.connection(id).server())
        else {
            return;
        };
        let evidence = &mut self.connection_mut(id).parties.clusters;
        let is_news = evidence.set(response.pdu, ClusterEvidence::Named(cluster));
        self.confirm_names(server, cluster, response);
        self.endpoints.servers.all.entry(server).metadata_cluster = Some(cluster);
        self.record_confirmed_cluster(cluster, server);

        let is_local = is_loopback(&self.names.bytes(server.host));
        let mut is_listed = false;
        for broker in metadata::brokers(body) {
            let Some(ip) = std::str::from_utf8(broker.host).ok().and_then(|host| host.parse().ok()) else {
                continue;
            };
            let host = self.names.host(ip);
            // A loopback address that a remote server advertises does not refer to the machine on which the capture was
            // made.
            if !host.is_known() || (is_loopback(broker.host) && !is_local) {
                continue;
            }
            let address = Endpoint {
                host,
                port: broker.port,
            };
            is_listed |= address == server;
            self.confirm_names(address, cluster, response);
            let advertisers = &mut self.endpoints.clusters.advertisers;
            advertisers.insert(address, cluster);
            advertisers.insert(Endpoint::host_only(host), cluster);
        }
        self.cluster_view_mut(id).has_other_addresses |= !is_listed;

        let separation = self.names.namespaces().last_separation(cluster);
        if separation.is_some_and(|separation| separation.pdu == response.pdu) {
            self.set_name_origin(id, response.pdu, METADATA_REQUEST.key);
            self.restore_commits();
        }
        if is_news {
            self.move_lookups_to(cluster, id);
        }
    }

    /// Gives the pending lookups of a connection their names in `cluster`. The Java client sends FindCoordinator
    /// before its first Metadata response has arrived.
    fn move_lookups_to(&mut self, cluster: Name, id: ConnectionId) {
        let mut exchanges = std::mem::take(&mut self.connection_mut(id).exchanges);
        for request in exchanges.facts_mut() {
            if let RequestInfo::Lookup(key) = &mut request.info {
                *key = self.names.name_in(cluster, *key);
            }
        }
        self.connection_mut(id).exchanges = exchanges;
    }

    /// Forgets the cluster of an address at which a broker of another one has been accepted.
    pub(crate) fn forget_former_cluster(&mut self, address: Endpoint, cluster: Name) {
        let former = self.endpoints.cluster_of_server(address);
        if former.is_none_or(|former| former == cluster) {
            return;
        }
        self.endpoints.clusters.advertisers.remove(&address);
        if let Some(server) = self.endpoints.servers.all.get_mut(&address) {
            server.metadata_cluster = None;
        }
    }

    /// Assigns the topics, groups and transactional ids in a server's earlier messages to `cluster`, if `response` is
    /// the first to show the cluster of that server.
    fn confirm_names(&mut self, server: Endpoint, cluster: Name, response: PduRef) {
        if self.endpoints.cluster_of_server(server).is_none() {
            self.names.namespaces_mut().confirm(server, cluster, response);
        }
    }

    /// Determines the cluster of a connection at a new request. Once it is confirmed, only a Metadata response on the same
    /// connection changes it, because one address may lead to several clusters.
    pub fn update_cluster_of(&mut self, id: ConnectionId, request: PduId) {
        let connection = self.connection(id);
        let (Some(side), Some(server)) = (connection.client, connection.server()) else {
            return;
        };
        let sender = Senders::Host(connection.endpoints[side as usize].host);
        if !connection.parties.has_confirmed_cluster() {
            if let Some(evidence) = self.find_cluster(connection.client_key(side, request), server) {
                self.connection_mut(id).parties.clusters.set(request, evidence);
            }
        }

        // If a name has turned out to exist in several clusters, its state starts anew in each cluster and lacks the
        // earlier messages. Treat that like a gap in the capture.
        let cluster = self.connection(id).parties.cluster();
        let Some(separation) = cluster.and_then(|cluster| self.names.namespaces().last_separation(cluster)) else {
            return;
        };
        if self.last_gap(sender).is_none_or(|gap| gap.frame < separation.frame) {
            self.record_gap(id, separation.frame_ref());
        }
    }

    /// The cluster of a server, or else the one from which its client has bootstrapped.
    fn find_cluster(&self, client: ClientKey, server: Endpoint) -> Option<ClusterEvidence> {
        if let Some(cluster) = self.endpoints.cluster_of_server(server) {
            return Some(ClusterEvidence::Confirmed(cluster));
        }
        if self.endpoints.clusters.by_id.is_empty() {
            return None;
        }
        let cluster = self.clients.get(client)?.only_cluster()?;
        if !self.endpoints.clusters.may_include(cluster, server) {
            return None;
        }
        Some(ClusterEvidence::Assumed(cluster))
    }
}
