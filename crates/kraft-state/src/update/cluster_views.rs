//! Assigns servers and connections to the clusters that Metadata responses name.

use kraft_protocol::schema::messages::METADATA_REQUEST;
use kraft_protocol::util::{ConnectionId, Endpoint, Name, PduId, PduRef, is_loopback};
use kraft_protocol::views::MetadataResponse;

use crate::facts::{ClientKey, RequestInfo, metadata};
use crate::model::connection::parties::ClusterEvidence;
use crate::model::endpoint::clusters::ClusterView;
use crate::query::capture::Senders;
use crate::state::State;

impl State {
    /// The facts about the cluster of a connection, for updating.
    pub(super) fn cluster_view_mut(&mut self, connection: ConnectionId) -> &mut ClusterView {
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
    pub(super) fn forget_former_cluster(&mut self, address: Endpoint, cluster: Name) {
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
        let sender = Senders::Host(connection.endpoints[side].host);
        if !connection.parties.has_confirmed_cluster()
            && let Some(evidence) = self.find_cluster(connection.client_key(side, request), server)
        {
            self.connection_mut(id).parties.clusters.set(request, evidence);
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
