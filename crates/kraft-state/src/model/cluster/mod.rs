//! The state of KRaft clusters: their brokers, their quorum and their metadata log.

pub(crate) mod activity;
pub(crate) mod broker;
pub(crate) mod heartbeat;
pub(crate) mod key;
pub(crate) mod life_cycle;
pub(crate) mod listeners;
pub(crate) mod log;
pub(crate) mod log_fetch;
pub(crate) mod log_transactions;
pub(crate) mod node_state;
pub(crate) mod process;
pub(crate) mod quorum;
pub(crate) mod quorum_node;
pub(crate) mod quorums;

use kraft_protocol::util::{BoundedMap, Endpoint, Overflow, PduId, TimeDelta};
use smallvec::SmallVec;

use self::activity::Activities;
use self::broker::LogReader;
use self::heartbeat::SessionTimeoutBounds;
use self::key::{ClusterKeys, MAX_CLUSTERS};
use self::listeners::Listeners;
use self::log::MetadataLog;
use self::process::{Brokers, MAX_BROKERS};
use self::quorum_node::QuorumNodes;
use self::quorums::Quorums;
use super::ids::{ClusterKey, NodeId};
use crate::facts::ClusterName;

/// The maximum number of log directories that are stored per cluster.
const MAX_DIRECTORIES: usize = 100_000;
/// The maximum number of controllers that are stored per cluster.
const MAX_CONTROLLERS: usize = 16;

/// Kafka's default of `broker.session.timeout.ms`.
pub const DEFAULT_SESSION_TIMEOUT: TimeDelta = TimeDelta::from_secs(9);

/// The state of all clusters in the capture.
#[derive(Debug, Default)]
pub struct ClusterState {
    /// The `broker.session.timeout.ms` that the user has configured, if any. The capture may show another one.
    pub assumed_timeout: Option<TimeDelta>,
    /// The key of each cluster.
    pub(crate) keys: ClusterKeys,
    /// The latest activity of each cluster.
    pub(crate) activities: Activities,
    /// The addresses that brokers have registered.
    pub(crate) listeners: Listeners,
    /// The brokers and their processes.
    pub brokers: Brokers,
    /// The nodes that fetch the metadata log. The value is `None` once a node is known to be a broker or a controller.
    pub(crate) log_readers: BoundedMap<NodeId, Option<LogReader>, MAX_BROKERS>,
    /// The voters and observers of all quorums.
    pub quorum_nodes: QuorumNodes,
    /// The quorum of each cluster.
    pub quorums: Quorums,
    /// For each cluster, the log directories that its brokers have registered, and the last broker with a rack.
    pub registrations: BoundedMap<ClusterName, Cluster, MAX_CLUSTERS>,
    /// For each cluster, the controllers that respond to registrations and heartbeats.
    pub controllers: BoundedMap<ClusterName, Controllers, MAX_CLUSTERS>,
    /// For each cluster, the bounds that the capture puts on the session timeout.
    pub(crate) timeouts: BoundedMap<ClusterKey, SessionTimeoutBounds, MAX_CLUSTERS>,
    /// The metadata log of each cluster.
    pub(crate) logs: BoundedMap<ClusterName, MetadataLog, MAX_CLUSTERS>,
}

impl ClusterState {
    /// The number of evicted entries about single brokers and quorum nodes.
    pub(crate) fn node_evictions(&self) -> Overflow {
        self.brokers.evicted() + self.quorum_nodes.evicted() + self.quorums.evicted() + self.log_readers.overflow()
    }

    /// The number of evicted entries about whole clusters and their metadata.
    pub(crate) fn cluster_evictions(&self) -> Overflow {
        let mut count = self.registrations.overflow()
            + self.controllers.overflow()
            + self.timeouts.overflow()
            + self.logs.overflow();
        for cluster in self.logs.values() {
            count = count + cluster.feature_levels.overflow();
        }
        for cluster in self.registrations.values() {
            count = count + cluster.directories.overflow();
        }
        count
    }
}

/// Facts from the registrations of all brokers of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// Whether the capture has a response that accepts a registration.
    pub(crate) has_accepted: bool,
    /// The last broker that registered with a rack, and its request.
    pub with_rack: Option<(i32, PduId)>,
    /// The broker that owns each log directory, and the registration that proves it. The key is the directory id as a
    /// number, for a fast lookup.
    pub directories: BoundedMap<u128, (i32, PduId), MAX_DIRECTORIES>,
}

/// A controller that has responded to a broker.
#[derive(Clone, Copy, Debug)]
struct RespondingController {
    address: Endpoint,
    /// Whether this controller has returned NOT_CONTROLLER since any controller last returned something else.
    is_inactive: bool,
}

/// The controllers of a cluster that have responded to registrations or heartbeats.
#[derive(Clone, Debug, Default)]
pub struct Controllers {
    nodes: SmallVec<RespondingController, 4>,
    /// The first NOT_CONTROLLER response since any controller last returned something else.
    first_not_controller: Option<PduId>,
}

impl Controllers {
    /// Records a response of a controller. `is_active` is false if the error is NOT_CONTROLLER.
    pub(crate) fn record_response(&mut self, server: Endpoint, response: PduId, is_active: bool) {
        if !self.contains(server) && self.nodes.len() < MAX_CONTROLLERS {
            self.nodes.push(RespondingController {
                address: server,
                is_inactive: false,
            });
        }

        if is_active {
            self.first_not_controller = None;
            for node in &mut self.nodes {
                node.is_inactive = false;
            }
        } else {
            self.first_not_controller.get_or_insert(response);
            if let Some(node) = self.nodes.iter_mut().find(|node| node.address == server) {
                node.is_inactive = true;
            }
        }
    }

    /// If all controllers, including `server`, return NOT_CONTROLLER: their number and the first such response.
    ///
    /// Returns `None` if only one controller is known, because the active one may simply not be captured.
    pub fn all_not_controller(&self, server: Endpoint) -> Option<(usize, PduId)> {
        let are_all_inactive = self.nodes.len() > 1 && self.nodes.iter().all(|node| node.is_inactive);
        if !are_all_inactive || !self.contains(server) {
            return None;
        }
        Some((self.nodes.len(), self.first_not_controller?))
    }

    fn contains(&self, server: Endpoint) -> bool {
        self.nodes.iter().any(|node| node.address == server)
    }
}
