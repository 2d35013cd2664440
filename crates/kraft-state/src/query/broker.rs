//! Looks up brokers and their session timeouts, and tells brokers from controllers.

use kraft_protocol::util::{Endpoint, PduId, TimeDelta, Timestamp};

use crate::facts::ClusterName;
use crate::model::cluster::DEFAULT_SESSION_TIMEOUT;
use crate::model::cluster::broker::{Broker, BrokerStatus, LogReader};
use crate::model::cluster::heartbeat::{HeartbeatHistory, SessionEnd, SessionTimeoutBounds};
use crate::model::cluster::process::BrokerProcess;
use crate::model::ids::{ClusterKey, NodeId};
use crate::state::State;

impl State {
    /// The record of a broker, or `None` if no message has named it. The name of its cluster may be a placeholder.
    pub fn broker(&self, cluster: ClusterName, id: i32) -> Option<&Broker> {
        self.cluster.brokers.all.get(&self.node_in(cluster, id))
    }

    /// The time at which the broker with this listener seems to have exited without a controlled shutdown. `cluster` is
    /// the one that had the address at the time in question, if that is known.
    pub fn exit_of_broker_at(&self, cluster: Option<ClusterKey>, address: Endpoint) -> Option<Timestamp> {
        let listener = self.cluster.listeners.in_cluster(cluster, address)?;
        Some(self.cluster.brokers.all.get(&listener.broker)?.disconnected?.time)
    }

    /// The time at which the broker that had this listener was first accepted without it. `cluster` is as in
    /// [`exit_of_broker_at`](Self::exit_of_broker_at).
    pub fn move_of_broker_at(&self, cluster: Option<ClusterKey>, address: Endpoint) -> Option<Timestamp> {
        let listener = self.cluster.listeners.in_cluster(cluster, address)?;
        let later = self
            .cluster
            .brokers
            .accepted(listener.broker)
            .filter(|process| process.first_pdu > listener.request);
        later.filter_map(|process| Some(process.accepted?.0.time)).min()
    }

    /// The message that shows the end of a broker's controlled shutdown, unless another process has registered since.
    pub fn completed_shutdown(&self, cluster: ClusterName, id: i32) -> Option<PduId> {
        let broker = self
            .broker(cluster, id)
            .filter(|broker| broker.status == BrokerStatus::Gone)?;
        Some(broker.seen?.first.pdu)
    }

    /// The best estimate of a cluster's `broker.session.timeout.ms`.
    pub fn session_timeout_of(&self, cluster: ClusterName) -> TimeDelta {
        self.timeout_bounds(cluster).estimate(self.assumed_session_timeout())
    }

    /// The bounds on a cluster's session timeout.
    pub(crate) fn timeout_bounds(&self, cluster: ClusterName) -> SessionTimeoutBounds {
        let bounds = self.cluster.timeouts.get(&self.cluster_key(cluster));
        bounds.copied().unwrap_or_default()
    }

    /// Why the session of a broker in `cluster` has ended by `now`. Returns `None` if the capture does not show that.
    pub fn session_end(&self, cluster: ClusterName, history: &HeartbeatHistory, now: Timestamp) -> Option<SessionEnd> {
        let bounds = self.timeout_bounds(cluster);
        match history.session_end(now, &bounds, self.assumed_session_timeout())? {
            SessionEnd::TimedOut(timeout) if self.capture.clock.observed_time(history.last.time, now) < timeout => None,
            end => Some(end),
        }
    }

    /// The session timeout to use unless the capture shows another one: the user's setting, or Kafka's default.
    pub fn assumed_session_timeout(&self) -> TimeDelta {
        self.cluster.assumed_timeout.unwrap_or(DEFAULT_SESSION_TIMEOUT)
    }

    /// Whether a node is known to be a broker or a controller.
    pub(crate) fn is_identified(&self, node: NodeId) -> bool {
        matches!(self.cluster.log_readers.get(&node), Some(None))
    }

    /// Whether a node may be a broker. A node that is only known from a rejected fetch of the metadata log is assumed
    /// to be a broker, unless it turns out to be a controller.
    pub fn may_be_broker(&self, node: NodeId) -> bool {
        let id = self.cluster.brokers.of_broker(node, self.capture.pdus.next_id());
        id.and_then(|id| self.cluster.brokers.process(id))
            .is_some_and(|process| self.is_broker(process))
    }

    /// A node that fetches the metadata log, or `None` if its messages or the log show what kind of node it is.
    pub fn unidentified_log_reader(&self, node: NodeId) -> Option<LogReader> {
        let reader = (*self.cluster.log_readers.get(&node)?)?;
        let is_registered = self
            .cluster
            .brokers
            .all
            .get(&node)
            .is_some_and(|broker| broker.logged.is_some());
        if is_registered { None } else { Some(reader) }
    }

    /// Whether a process belongs to a broker. One that is only known from a rejected fetch of the metadata log may be a
    /// controller.
    pub fn is_broker(&self, process: &BrokerProcess) -> bool {
        if !process.is_only_known_by_fetch() {
            return true;
        }
        // A controller with a wrong cluster id is a voter in the cluster that rejects it.
        let rejecting = process.rejected_by.map(|server| self.cluster_at(server));
        let mut clusters = rejecting.into_iter().chain([process.node.cluster]);
        !clusters.any(|cluster| {
            let node = cluster.node(process.node.id);
            self.is_identified(node)
                || self
                    .quorum_of(cluster)
                    .is_some_and(|quorum| quorum.is_controller(node.id))
        })
    }
}
