//! Gives each cluster its key and its id from the messages of its nodes, and records its activity.

use kraft_protocol::util::{Endpoint, FrameRef, Name, PduId};

use crate::facts::{ClusterName, Facts, HeartbeatRequest};
use crate::model::cluster::activity::ClusterActivity;
use crate::model::endpoint::server::AcceptedCluster;
use crate::model::ids::ClusterKey;
use crate::state::State;

impl State {
    /// Assigns a key to the cluster in a node's message. Call this before any state of that cluster is stored.
    /// `cluster` is the id that the node claims, which may be wrong, or a placeholder.
    pub(crate) fn record_claimed_cluster(&mut self, cluster: ClusterName, server: Endpoint) {
        let key = match self.cluster.keys.by_name.get(&cluster) {
            Some(key) => *key,
            None => self.add_cluster_name(cluster, server),
        };
        self.host_facts_mut(server.host).cluster.get_or_insert(key);
    }

    /// Treats the sender of a connection's first heartbeat as part of a separate cluster if it may not belong to the
    /// server's cluster. That is the case if the server serves several clusters, or if the same broker id
    /// already has a live session with another broker epoch.
    pub(super) fn separate_namesake(&mut self, heartbeat: &HeartbeatRequest, server: Endpoint) {
        if self.cluster.keys.by_name.contains_key(&heartbeat.cluster) {
            return;
        }
        let known = self
            .cluster
            .brokers
            .all
            .get(&self.cluster_at(server).node(heartbeat.broker));
        let last = known.and_then(|broker| Some(broker.heartbeat?.history.last));
        let is_taken = last.is_some_and(|last| {
            last.epoch != heartbeat.epoch && !last.is_leaving && self.now - last.time < self.assumed_session_timeout()
        });
        if is_taken || self.endpoints.servers.get(server).has_several_clusters {
            let key = ClusterKey(heartbeat.cluster);
            self.cluster.keys.by_name.insert(heartbeat.cluster, key);
            self.cluster.keys.hosts.insert(key, server.host);
        }
    }

    /// Records that a server has accepted the cluster id in the request of a node. `evidence` is a PDU of that exchange.
    pub(super) fn record_accepted_cluster(&mut self, id: Name, response: &Facts, evidence: PduId) {
        let server = self.endpoints.servers.all.entry(response.server);
        let previous = server.cluster.replace(AcceptedCluster {
            id,
            evidence,
            connection: response.connection,
        });
        // Otherwise, a new cluster has taken over the address.
        let is_shared = previous.is_some_and(|it| it.id != id && !self.connection(it.connection).is_closed());
        if is_shared {
            self.endpoints.servers.all.entry(response.server).has_several_clusters = true;
        }
        self.record_confirmed_cluster(id, response.server);
    }

    /// Records a cluster id that a server has given or accepted.
    pub(super) fn record_confirmed_cluster(&mut self, id: Name, server: Endpoint) {
        let key = self.key_for_id(id, server.host);
        self.cluster.keys.hosts.entry(key).or_insert(server.host);
        self.host_facts_mut(server.host).cluster = Some(key);
    }

    fn add_cluster_name(&mut self, cluster: ClusterName, server: Endpoint) -> ClusterKey {
        let id = cluster.id(&self.names);
        let key = match id {
            Some(id) => self.key_for_id(id, server.host),
            None => self.cluster_at(server),
        };
        let keys = &mut self.cluster.keys;
        keys.by_name.insert(cluster, key);
        keys.by_name.insert(key.0, key);
        keys.hosts.entry(key).or_insert(server.host);
        if let Some(id) = id.or(key.0.id(&self.names)) {
            self.name_cluster(key, ClusterName::of_id(id));
        }
        key
    }

    /// Records the id of a cluster, and moves there what is stored under its placeholder.
    fn name_cluster(&mut self, key: ClusterKey, id: ClusterName) {
        let all = &mut self.cluster;
        all.keys.ids.insert(key, id);
        if !key.is_host() {
            return;
        }
        if all.quorums.rename_cluster(key.0, id) {
            all.quorum_nodes.rename_cluster(key.0, id);
        }
        if let Some(log) = all.logs.remove(&key.0) {
            all.logs.insert(id, log);
        }
    }

    /// The activity in a cluster, for updating.
    pub(crate) fn activity_mut(&mut self, cluster: ClusterKey) -> &mut ClusterActivity {
        self.cluster.activities.by_cluster.entry(cluster)
    }

    /// Records that a connection to a server was attempted or closed.
    pub fn record_tcp_event(&mut self, client_host: Name, server: Endpoint, at: FrameRef) {
        self.cluster.activities.ends.take();
        // Any other server may belong to the next cluster on the same host.
        if self.known_cluster_at(server).is_some() || self.advertised_to(client_host, server).is_some() {
            self.activity_mut(self.cluster_on_path(client_host, server))
                .last_tcp_event = Some((at, server));
        }
    }
}
