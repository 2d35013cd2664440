//! When each cluster was last in use, and whether its controllers could be reached.
//!
//! A capture may outlast a cluster, as that of a test suite does. The silence after its end says nothing about its nodes.

use std::cell::OnceCell;

use foldhash::{HashMap, HashSet};
use kraft_protocol::util::{Cache, Endpoint, FrameRef, Name, Timestamp};

use super::MAX_CLUSTERS;
use super::key::ClusterKey;
use crate::connection::Connection;
use crate::state::State;
use crate::thresholds::MAX_ACTIVE_CONTROLLER_SILENCE;

/// The latest responses and failures of the servers of one cluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClusterActivity {
    /// The last two servers that served a controller API, newest first, each with the time. Two are enough to know when any
    /// server other than a given one has last responded.
    recent_controllers: [Option<(Endpoint, Timestamp)>; 2],
    /// The last time that a connection to a controller failed while no other controller responded.
    pub cut_off_at: Option<Timestamp>,
    /// The time at which a controller last responded to a quorum request.
    pub last_quorum_response_at: Option<Timestamp>,
    /// The last frame in which a connection was attempted or closed, and its server.
    last_tcp_event: Option<(FrameRef, Endpoint)>,
}

impl ClusterActivity {
    /// Whether a server other than `address` has responded as a controller after `since`, and recently.
    pub fn has_other_controller_responded(&self, address: Endpoint, since: Timestamp, now: Timestamp) -> bool {
        self.recent_controllers
            .iter()
            .flatten()
            .any(|&(other, time)| other != address && time > since && now - time < MAX_ACTIVE_CONTROLLER_SILENCE)
    }

    /// Records a response to an API that only controllers support.
    pub(crate) fn record_controller_response(&mut self, address: Endpoint, now: Timestamp) {
        if self.recent_controllers[0].is_some_and(|(newest, _)| newest != address) {
            self.recent_controllers[1] = self.recent_controllers[0];
        }
        self.recent_controllers[0] = Some((address, now));
    }
}

/// The activity of all clusters.
#[derive(Debug, Default)]
pub(crate) struct Activities {
    by_cluster: Cache<ClusterKey, ClusterActivity, MAX_CLUSTERS>,
    /// The last frame of each cluster that has ended. It is computed on demand, and dropped when connections change.
    pub(crate) ends: OnceCell<HashMap<ClusterKey, FrameRef>>,
}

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
        ends.retain(|cluster, _| {
            !running.contains(cluster) && self.known_cluster_id(self.cluster_name(*cluster)).is_some()
        });
        ends
    }

    /// The cluster that a connection has led to, and whether the connection is over.
    ///
    /// A new cluster may use the addresses of an old one, and is taken for that until a message shows its id. So at such
    /// an address, only the connections that have named the old cluster count for it. They are over, even if the capture
    /// has missed their close.
    fn cluster_of_connection(&self, connection: &Connection) -> ClusterConnection {
        let server = connection.endpoints[connection.likely_client().other() as usize];
        let key_of = |id| self.key_for_id(id, server.host);
        let named = connection
            .parties
            .named_cluster()
            .or(connection.session.cluster)
            .map(key_of);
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
