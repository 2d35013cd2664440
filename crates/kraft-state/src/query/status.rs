//! Decides the status of each broker and quorum node at the end of the capture, for both rules and tables.
//!
//! The last controller response to a broker only gives its status at that time. Since then, the metadata log may have
//! fenced the broker, its session may have expired, or there may be no controller left to respond.

use foldhash::HashSet;
use kraft_protocol::util::{PduId, Timestamp};

use crate::facts::ClusterName;
use crate::model::cluster::broker::{Broker, BrokerStatus};
use crate::model::cluster::heartbeat::SessionEnd;
use crate::model::cluster::node_state::NodeState;
use crate::model::cluster::process::{BrokerProcess, Stage};
use crate::model::cluster::quorum_node::QuorumNodeStatus;
use crate::model::cluster::quorums::QuorumRole;
use crate::model::ids::{ClusterKey, NodeId, ProcessId, QuorumNodeId};
use crate::state::State;
use crate::thresholds::{MAX_DISCOVERY_TIME, MISSED_RESPONSE, STALE};

/// The retries that a healthy broker may need to find the active controller among five.
const MAX_DISCOVERY_RETRIES: u8 = 4;

/// The status of a broker process at the end of the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessStatus {
    /// The process has sent a registration, and the controller has neither accepted nor rejected it.
    Registering,
    /// The controller has rejected the process.
    Rejected,
    /// The last reported status still holds.
    Known(BrokerStatus),
    /// The session has ended. Contains the last heartbeat request.
    SessionEnded(PduId, SessionEnd),
    /// The status cannot be known: since this last response, the quorum has had no leader or no controller was
    /// reachable.
    NoController(PduId),
}

impl State {
    /// The status of a broker process at the end of the capture.
    pub fn process_status(&self, id: ProcessId) -> ProcessStatus {
        let Some(process) = self.cluster.brokers.process(id) else {
            return ProcessStatus::Known(BrokerStatus::Unknown);
        };
        match (process.stage, self.cluster.brokers.all.get(&process.node)) {
            (Stage::Registering, _) => ProcessStatus::Registering,
            (Stage::Rejected, _) => ProcessStatus::Rejected,
            (_, None) => ProcessStatus::Known(BrokerStatus::Unknown),
            (_, Some(broker)) if is_replaced(process, broker) => ProcessStatus::Known(BrokerStatus::Gone),
            (_, Some(broker)) => self.current_status(self.cluster_name(process.node.cluster), broker),
        }
    }

    /// Brings the last reported status of a broker up to date with the end of the capture.
    fn current_status(&self, cluster: ClusterName, broker: &Broker) -> ProcessStatus {
        let reported = ProcessStatus::Known(broker.announced_status());
        let Some(heartbeat) = broker.heartbeat else {
            return reported;
        };
        let is_of_previous_process = broker
            .accepted
            .is_some_and(|accepted| accepted.epoch > heartbeat.history.last.epoch);
        if matches!(broker.announced_status(), BrokerStatus::Gone | BrokerStatus::Unknown) || is_of_previous_process {
            return reported;
        }

        let observed_until = self.observed_until(self.connection(heartbeat.connection));
        let now = self.end_of(self.cluster_key(cluster)).time.min(observed_until);
        let session_end = self.session_end(cluster, &heartbeat.history, now);
        if let Some(end @ SessionEnd::FencedInLog(_)) = session_end {
            return ProcessStatus::SessionEnded(heartbeat.request, end);
        }
        // Without a controller, silence does not mean that the session has expired.
        if let Some(response) = self.last_response_before_outage(cluster, broker, now) {
            return ProcessStatus::NoController(response);
        }
        match session_end {
            Some(end) => ProcessStatus::SessionEnded(heartbeat.request, end),
            None => reported,
        }
    }

    /// The last heartbeat response to a broker, if no controller could have responded since.
    fn last_response_before_outage(&self, cluster: ClusterName, broker: &Broker, now: Timestamp) -> Option<PduId> {
        let (response, response_at) = broker.last_heartbeat_response?;
        if now - response_at < MISSED_RESPONSE {
            return None;
        }

        let quorum = self.quorum_of(self.cluster_key(cluster));
        let has_no_leader = quorum.is_some_and(|quorum| quorum.leaderless().is_some());
        let is_cut_off = self.activity_in(self.cluster_key(cluster)).cut_off_at > Some(response_at);
        if has_no_leader || is_cut_off {
            Some(response)
        } else {
            None
        }
    }

    /// Whether a broker has announced its shutdown or was unregistered, and has not come back.
    pub fn has_announced_shutdown(&self, node: NodeId) -> bool {
        let broker = self.cluster.brokers.all.get(&node);
        broker.is_some_and(|broker| broker.shutdown_at.is_some() || broker.announced_status().is_stopping())
    }

    /// The clusters in which a broker was last seen fenced, starting or stopping.
    pub fn clusters_with_stopped_broker(&self) -> HashSet<ClusterKey> {
        let all = self.cluster.brokers.observed();
        let stopped = all.filter(|(_, record)| record.status != BrokerStatus::Running);
        stopped.map(|(node, _)| node.cluster).collect()
    }

    /// The time of the first attempt, if a broker has tried to register several times without a decision and is still
    /// trying.
    pub fn retrying_since(&self, cluster: ClusterName, id: i32) -> Option<Timestamp> {
        let attempt = self.broker(cluster, id)?.last_attempt?;
        let tried_for = attempt.time - attempt.first_time;
        let is_stuck = attempt.retries > MAX_DISCOVERY_RETRIES || tried_for >= MAX_DISCOVERY_TIME;
        // The backoff at most doubles (`BrokerLifecycleManager`). After a longer pause, a controller that is not in the
        // capture may have accepted the broker.
        let is_still_trying = self.end_of(self.cluster_key(cluster)).time - attempt.time <= tried_for * 2;

        if is_stuck && is_still_trying && self.cluster.brokers.is_registering(self.node_in(cluster, id)) {
            Some(attempt.first_time)
        } else {
            None
        }
    }

    /// The status of a quorum node at the end of the capture.
    pub fn quorum_node_status(&self, id: QuorumNodeId) -> QuorumNodeStatus {
        if let Some(progress) = self.cluster.quorum_nodes.duplicate_progress(id) {
            return QuorumNodeStatus {
                role: QuorumRole::Duplicate,
                epoch: Some(progress.epoch),
                log_end_offset: Some(progress.offset),
                lag: progress
                    .high_watermark
                    .map(|end| end.saturating_sub(progress.offset).max(0)),
            };
        }
        let Some(node) = self.cluster.quorum_nodes.get(id) else {
            return QuorumNodeStatus {
                role: QuorumRole::Replica,
                epoch: None,
                log_end_offset: None,
                lag: None,
            };
        };

        let node_state = self.cluster.quorums.node(node.cluster, node.node);
        let now = self.end_of(self.cluster_key(node.cluster)).time;
        let is_silent = node_state.is_some_and(|state| now - state.last_seen_at > STALE);
        let has_resigned = node_state.is_some_and(|state| state.epoch >= 0 && state.has_ended_epoch(state.epoch));
        let role = match self.cluster.quorums.role(node.cluster, node.node) {
            QuorumRole::Follower if is_silent && has_resigned => QuorumRole::Resigned,
            QuorumRole::Follower if is_silent => QuorumRole::Voter,
            role => role,
        };
        let lag = match role {
            QuorumRole::Leader | QuorumRole::Resigned => None,
            // A node that has stopped fetching does not see the records that were appended since.
            _ if is_silent => None,
            _ => node_state.and_then(NodeState::lag),
        };
        QuorumNodeStatus {
            role,
            epoch: node_state.map(|state| state.epoch).filter(|epoch| *epoch >= 0),
            log_end_offset: node_state.and_then(|state| state.log_end_offset),
            lag,
        }
    }
}

/// Whether a newer process has taken over the broker id of `process`.
fn is_replaced(process: &BrokerProcess, broker: &Broker) -> bool {
    if let Some(accepted) = broker.accepted {
        return process.incarnation != Some(accepted.incarnation);
    }
    match (process.epoch, broker.heartbeat) {
        (Some(epoch), Some(heartbeat)) => epoch < heartbeat.history.last.epoch,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use kraft_protocol::util::{Endpoint, NameKind, PduRef, TimeDelta};

    use super::*;
    use crate::model::cluster::broker;
    use crate::model::cluster::heartbeat::{Heartbeat, HeartbeatHistory};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_secs(second)
    }

    /// The status of broker 1 at the end of the capture.
    fn final_status(state: &mut State, cluster: ClusterName) -> ProcessStatus {
        let node = state.node_in(cluster, 1);
        let cluster = cluster.id(&state.names);
        let process = state
            .cluster
            .brokers
            .record_heartbeat(node, cluster, 7, PduId(0))
            .expect("the process is not evicted");
        state.process_status(process)
    }

    /// Adds a running broker 1 that has sent a heartbeat every two seconds, the last one at 20 s.
    fn add_running_broker(state: &mut State, cluster: ClusterName) {
        let mut timeout = state.timeout_bounds(cluster);
        let heartbeat_at = |second| Heartbeat {
            time: at(second),
            epoch: 7,
            offset: 100,
            is_leaving: false,
        };
        let mut history = HeartbeatHistory::new(heartbeat_at(0));
        for second in (0..=20).step_by(2) {
            history.record_heartbeat(heartbeat_at(second), &mut timeout);
            history.record_response(at(second), true);
        }
        let broker = state.broker_mut(cluster, 1);
        broker.heartbeat = Some(broker::LastHeartbeat {
            connection: kraft_protocol::util::ConnectionId(0),
            request: PduId(20),
            history,
        });
        broker.status = BrokerStatus::Running;
        broker.last_heartbeat_response = Some((PduId(21), at(20)));
    }

    #[test]
    fn each_cluster_has_its_own_session_timeout() {
        let mut state = State::default();
        let clusters = [b"a", b"b"].map(|name| ClusterName::of_id(state.names.intern(NameKind::Cluster, name)));
        for cluster in clusters {
            add_running_broker(&mut state, cluster);
        }
        state
            .timeout_bounds_mut(clusters[0])
            .record_fenced_after(TimeDelta::from_secs(18));
        state
            .timeout_bounds_mut(clusters[1])
            .record_fenced_after(TimeDelta::from_secs(6));
        state.now = at(30);
        let statuses = clusters.map(|cluster| final_status(&mut state, cluster));
        let over = ProcessStatus::SessionEnded(PduId(20), SessionEnd::TimedOut(TimeDelta::from_secs(6)));
        assert_eq!(statuses, [ProcessStatus::Known(BrokerStatus::Running), over]);
    }

    #[test]
    fn without_a_controller_nobody_knows_whether_a_broker_is_fenced() {
        let mut state = State::default();
        let cluster = ClusterName::of_id(state.names.intern(NameKind::Cluster, b"a"));
        add_running_broker(&mut state, cluster);
        let final_status = |state: &mut State| final_status(state, cluster);

        state.activity_mut(state.cluster_key(cluster)).cut_off_at = Some(at(21));
        state.now = at(22);
        assert_eq!(
            final_status(&mut state),
            ProcessStatus::Known(BrokerStatus::Running),
            "the broker has not missed a response yet"
        );
        state.now = at(60);
        assert_eq!(final_status(&mut state), ProcessStatus::NoController(PduId(21)));
        state.activity_mut(state.cluster_key(cluster)).cut_off_at = Some(at(10));
        assert!(
            matches!(final_status(&mut state), ProcessStatus::SessionEnded(..)),
            "that was before its last heartbeat"
        );
    }

    #[test]
    fn a_broker_without_a_cluster_stays_the_same_on_its_next_connection() {
        let mut state = State::default();
        let [first, next] = [(); 2].map(|()| {
            let connection = state.add_connection(None);
            let cluster = state.cluster_of_heartbeats(connection);
            state.record_claimed_cluster(cluster, Endpoint::UNKNOWN);
            cluster
        });
        add_running_broker(&mut state, first);
        state.now = at(21);
        assert_eq!(
            final_status(&mut state, next),
            ProcessStatus::Known(BrokerStatus::Running)
        );
    }

    #[test]
    fn a_process_that_was_replaced_is_gone() {
        let mut state = State::default();
        let cluster = ClusterName::of_id(state.names.intern(NameKind::Cluster, b"a"));
        add_running_broker(&mut state, cluster);
        state.now = at(21);
        let mut heartbeat = |epoch| {
            state
                .cluster
                .brokers
                .record_heartbeat(ClusterKey(cluster).node(1), cluster.id(&state.names), epoch, PduId(0))
                .expect("the process is not evicted")
        };
        let [before, now] = [heartbeat(5), heartbeat(7)];
        let statuses = [before, now].map(|process| state.process_status(process));
        assert_eq!(
            statuses,
            [
                ProcessStatus::Known(BrokerStatus::Gone),
                ProcessStatus::Known(BrokerStatus::Running)
            ]
        );
    }

    #[test]
    fn a_rejected_process_does_not_inherit_the_status_of_the_registered_one() {
        let mut state = State::default();
        let cluster = ClusterName::of_id(state.names.intern(NameKind::Cluster, b"a"));
        add_running_broker(&mut state, cluster);
        let process = state.cluster.brokers.record_registration(
            ClusterKey(cluster).node(1),
            cluster.id(&state.names),
            Some([2; 16]),
            Endpoint::UNKNOWN,
            PduId(30),
        );
        let process = process.expect("the process is not evicted");
        assert_eq!(state.process_status(process), ProcessStatus::Registering);
        state.cluster.brokers.record_registration_result(
            process,
            Err(101),
            PduRef {
                pdu: PduId(31),
                frame: 31,
                time: at(21),
            },
        );
        assert_eq!(state.process_status(process), ProcessStatus::Rejected);
    }
}
