//! Decides which cluster a message or a server belongs to.
//!
//! The state of quorums is stored under the cluster id that their messages claim, or under a placeholder. All
//! names of one cluster have the same [`ClusterKey`]. A message without an id belongs to the cluster of its server, or else
//! to that of the [related hosts](crate::model::endpoint::hosts).

use foldhash::HashSet;
use kraft_protocol::schema::messages::{
    FETCH_REQUEST, FIND_COORDINATOR_REQUEST, LIST_OFFSETS_REQUEST, METADATA_REQUEST, PRODUCE_REQUEST,
};
use kraft_protocol::util::{ConnectionId, Endpoint, Name, NameKind, NameOrigin, PduId};

use crate::facts::{ClusterName, Facts, raft_node_id};
use crate::model::connection::parties::ClusterEvidence;
use crate::model::endpoint::hosts::HostSet;
use crate::model::ids::{ClusterKey, NodeId};
use crate::state::State;

/// The keys of clusters.
impl State {
    /// The key of a cluster id or a placeholder.
    pub fn cluster_key(&self, cluster: ClusterName) -> ClusterKey {
        let known = self.cluster.keys.by_name.get(&cluster);
        known.copied().unwrap_or(ClusterKey(cluster))
    }

    /// The node with this `node.id` in a cluster whose name may be a placeholder.
    pub fn node_in(&self, cluster: ClusterName, id: i32) -> NodeId {
        self.cluster_key(cluster).node(id)
    }

    /// The name under which the quorum and the metadata log of a cluster are stored: its id, or else a placeholder.
    pub fn cluster_name(&self, key: ClusterKey) -> ClusterName {
        self.cluster.keys.ids.get(&key).copied().unwrap_or(key.0)
    }

    /// The broker ids that several clusters use.
    pub fn shared_node_ids(&self) -> HashSet<i32> {
        let mut seen = HashSet::default();
        let ids = self.cluster.brokers.observed().map(|(node, _)| node.id);
        ids.filter(|id| !seen.insert(*id)).collect()
    }

    /// The id of a cluster, if it is known, and is needed to tell the nodes of several clusters apart.
    pub fn distinct_cluster_id(&self, key: ClusterKey) -> Option<Name> {
        if self.cluster.keys.ids.len() < 2 {
            return None;
        }
        self.cluster_id(key)
    }

    /// The id of a cluster, if it is known.
    pub fn cluster_id(&self, key: ClusterKey) -> Option<Name> {
        self.cluster_name(key).id(&self.names)
    }

    /// The key to use if nothing shows which cluster is meant.
    pub fn unknown_cluster(&self) -> ClusterKey {
        ClusterKey(ClusterName::unknown(&self.names))
    }

    /// A host that is related to the nodes of a cluster. Returns `None` for the [unknown cluster](State::unknown_cluster).
    pub(super) fn host_in(&self, cluster: ClusterKey) -> Option<Name> {
        cluster
            .0
            .host()
            .or_else(|| self.cluster.keys.hosts.get(&cluster).copied())
    }

    /// Lets the name table intern names in the cluster that a connection had at `pdu`, which has this API key.
    pub fn set_name_origin(&self, id: ConnectionId, pdu: PduId, key: i16) {
        const WITH_LOG_OFFSETS: [i16; 3] = [PRODUCE_REQUEST.key, FETCH_REQUEST.key, LIST_OFFSETS_REQUEST.key];

        let connection = self.connection(id);
        let mut origin = NameOrigin {
            pdu,
            has_log_offsets: WITH_LOG_OFFSETS.contains(&key),
            ..NameOrigin::default()
        };
        match connection.parties.clusters.at(pdu) {
            Some(ClusterEvidence::Named(cluster) | ClusterEvidence::Confirmed(cluster)) => {
                origin.cluster = Some(cluster);
            }
            // A client may bootstrap from a new cluster with these requests.
            _ if key == METADATA_REQUEST.key || key == FIND_COORDINATOR_REQUEST.key => {}
            assumed => {
                origin.cluster = assumed.map(ClusterEvidence::id);
                origin.unconfirmed_server = connection.server();
            }
        }
        self.names.set_origin(origin);
    }
}

/// The clusters of servers and connections.
impl State {
    /// The cluster of a server. If no message shows its id, this is the cluster of the related hosts.
    pub fn cluster_at(&self, server: Endpoint) -> ClusterKey {
        if let Some(cluster) = self
            .known_cluster_at(server)
            .or_else(|| self.host_facts(server.host).cluster)
        {
            return cluster;
        }
        let host = match self.host_set(server.host) {
            HostSet::Other(host) => host,
            HostSet::Loopback => self.names.intern(NameKind::Host, b"localhost"),
        };
        ClusterKey(ClusterName::around_host(host))
    }

    /// The cluster of a server, if a message shows it.
    pub fn known_cluster_at(&self, server: Endpoint) -> Option<ClusterKey> {
        match self.endpoints.cluster_of_server(server) {
            Some(id) => Some(self.key_for_id(id, server.host)),
            None => Some(self.cluster.listeners.latest(server)?.broker.cluster),
        }
    }

    /// The cluster that a client wants to reach at a server. If no Kafka request was seen among the hosts related to
    /// the server, this is the cluster of the client's host.
    pub fn cluster_on_path(&self, client_host: Name, server: Endpoint) -> ClusterKey {
        if self.host_facts(server.host).has_requests {
            self.cluster_at(server)
        } else {
            self.cluster_at(Endpoint::host_only(client_host))
        }
    }

    /// The key of a cluster id that is seen at a host. A new id takes over the placeholder that the related hosts have used.
    pub(crate) fn key_for_id(&self, id: Name, host: Name) -> ClusterKey {
        self.key_for_name(ClusterName::of_id(id), host)
    }

    /// Like [`key_for_id`](Self::key_for_id), for a name that may be a placeholder.
    pub(super) fn key_for_name(&self, cluster: ClusterName, host: Name) -> ClusterKey {
        let keys = &self.cluster.keys;
        if let Some(key) = keys.by_name.get(&cluster) {
            return *key;
        }
        match self.host_facts(host).cluster {
            Some(key) if key.is_host() && !keys.ids.contains_key(&key) => key,
            _ => ClusterKey(cluster),
        }
    }

    /// The cluster of a registration or a heartbeat without a cluster id: that of an earlier message on the connection, or
    /// else that of the server. Returns `None` if the server has several, or if its cluster has accepted no registration
    /// during the capture.
    pub fn cluster_of(&self, id: ConnectionId) -> Option<ClusterName> {
        let connection = self.connection(id);
        if connection.session.cluster.is_some() {
            return connection.session.cluster;
        }
        let cluster = self.cluster_of_log(id);
        let has_accepted = self.cluster.registrations.get(&cluster)?.has_accepted;
        let is_ambiguous = self.endpoints.servers.get(connection.server()?).has_several_clusters;
        if has_accepted && !is_ambiguous {
            Some(cluster)
        } else {
            None
        }
    }

    /// The cluster of a quorum message without a cluster id: that of an earlier message on the connection, or else that of
    /// the server. The name may be a placeholder.
    pub fn cluster_of_log(&self, connection: ConnectionId) -> ClusterName {
        let connection = self.connection(connection);
        let server = connection.endpoints[connection.likely_client().other()];
        let of_server = || self.cluster_name(self.cluster_at(server));
        connection.session.cluster.unwrap_or_else(of_server)
    }

    /// The cluster of a message between a node and a controller. The name may be a placeholder. Returns `None` for other
    /// messages.
    pub fn cluster_of_node(&self, message: &Facts) -> Option<ClusterName> {
        if let Some((cluster, _)) = message.broker() {
            return Some(cluster);
        }
        if let Some((_, cluster)) = message.quorum_message {
            return Some(cluster);
        }
        raft_node_id(&self.names.bytes(message.client.id?))?;
        Some(self.cluster_of_log(message.connection))
    }

    /// The cluster of the heartbeats on a connection.
    ///
    /// If the registration was not captured, this is a placeholder that is different for each connection.
    pub(crate) fn cluster_of_heartbeats(&self, connection: ConnectionId) -> ClusterName {
        self.cluster_of(connection)
            .unwrap_or_else(|| ClusterName::of_connection(connection, &self.names))
    }
}
