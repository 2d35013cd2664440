//! When a cluster was last in use.
//!
//! A capture may outlast a cluster, as that of a test suite does. The silence after its end says nothing about its nodes.

use foldhash::{HashMap, HashSet};
use kraft_protocol::util::{Endpoint, FrameRef};

use crate::model::cluster::activity::ClusterActivity;
use crate::model::connection::Connection;
use crate::model::ids::ClusterKey;
use crate::state::State;

/// A connection, as far as it tells when its cluster has ended.
struct ClusterConnection {
    cluster: ClusterKey,
    is_over: bool,
}

impl State {
    /// The latest responses and failures in a cluster.
    pub fn activity_in(&self, cluster: ClusterKey) -> ClusterActivity {
        self.cluster
            .activities
            .by_cluster
            .get(&cluster)
            .copied()
            .unwrap_or_default()
    }

    /// The frame at which a cluster is judged. If its id is known and all its connections are over, that is its last
    /// packet, including failed attempts to reach it. Otherwise, it is the latest frame of the capture.
    ///
    /// This may visit all connections, so only call it at the end of the capture.
    pub fn end_of(&self, cluster: ClusterKey) -> FrameRef {
        let ends = self.cluster.activities.ends.get_or_init(|| self.find_ends());
        ends.get(&cluster).copied().unwrap_or(self.latest_frame())
    }

    fn find_ends(&self) -> HashMap<ClusterKey, FrameRef> {
        let mut ends = HashMap::default();
        for (cluster, activity) in self.cluster.activities.by_cluster.iter() {
            let Some((last, server)) = activity.last_tcp_event else {
                continue;
            };
            if self.successor_at(server, cluster).is_none() {
                ends.insert(cluster, last);
            }
        }

        let mut running = HashSet::default();
        for connection in self.connections() {
            let ClusterConnection { cluster, is_over } = self.cluster_of_connection(connection);
            if !is_over {
                running.insert(cluster);
            } else if let Some(last) = self.last_frame_of(connection) {
                let end = ends.entry(cluster).or_insert(last);
                *end = std::cmp::max_by_key(*end, last, |at| at.frame);
            }
        }
        ends.retain(|cluster, _| !running.contains(cluster) && self.cluster_id(*cluster).is_some());
        ends
    }

    /// The cluster that a connection has led to, and whether the connection is over.
    ///
    /// A new cluster may use the addresses of an old one, and is taken for that until a message shows its id. So at such
    /// an address, only the connections that have named the old cluster count for it. They are over, even if the capture
    /// has missed their close.
    fn cluster_of_connection(&self, connection: &Connection) -> ClusterConnection {
        let server = connection.endpoints[connection.likely_client().other()];
        let key_of = |id| self.key_for_id(id, server.host);
        let named = connection
            .parties
            .named_cluster()
            .map(key_of)
            .or_else(|| Some(self.key_for_name(connection.session.cluster?, server.host)));
        let assumed = connection.parties.cluster().map(key_of);
        match assumed.and_then(|former| self.successor_at(server, former)) {
            Some(successor) => {
                let cluster = named.unwrap_or(successor);
                let is_over = cluster != successor || connection.is_closed();
                ClusterConnection { cluster, is_over }
            }
            None => ClusterConnection {
                cluster: named.or(assumed).unwrap_or_else(|| self.cluster_at(server)),
                is_over: connection.is_closed(),
            },
        }
    }

    /// The cluster that now has an address of the `former` one, or `None` if no message shows such a change.
    fn successor_at(&self, server: Endpoint, former: ClusterKey) -> Option<ClusterKey> {
        self.known_cluster_at(server).filter(|current| *current != former)
    }
}
