//! What a broker or a node is at the end of the capture. This is decided here, for rules and tables.
//!
//! A broker's last answers from a controller say what it was then. Since then, the metadata log may have fenced it, its session
//! may have ended, or there may be no controller left that could say anything.

use super::State;
use super::broker::{Broker, BrokerStatus};
use super::heartbeat::SessionEnd;
use super::log::LoggedBroker;
use super::process::{BrokerProcess, ProcessId, RegistrationStatus};
use super::quorum::{NodeState, QuorumRole};
use super::quorum_node::{DuplicateProgress, QuorumNode, QuorumNodeId, QuorumNodeStatus};
use crate::bytes::name::Name;
use crate::bytes::pdu::PduId;
use crate::bytes::time::{TimeDelta, Timestamp};

/// A broker sends a heartbeat every two seconds (`broker.heartbeat.interval.ms`). If it has had no answer for this time, it has missed
/// one.
const MISSED: TimeDelta = TimeDelta::from_secs(3);

/// A healthy broker may search for the active controller: with four retries if there are five, and for less than a second.
const SEARCH_RETRIES: u8 = 4;
const SEARCH: TimeDelta = TimeDelta::from_secs(1);

/// The state of a process of a broker at the end of the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProcessStatus {
    /// It has requested registration, and the controller has neither accepted nor refused it.
    Registering,
    /// The controller has refused it.
    Rejected,
    /// The state is known.
    Known(BrokerStatus),
    /// Its session has ended. Contains its last heartbeat.
    SessionEnded(PduId, SessionEnd),
    /// Nobody could say what it is: since this last answer, there is no leader, or no controller can be reached.
    NoController(PduId),
}

impl State {
    /// The state of a process at the end of the capture.
    pub(crate) fn process_status(&self, process: ProcessId) -> ProcessStatus {
        let Some(process) = self.processes.get(process) else {
            return ProcessStatus::Known(BrokerStatus::Unknown);
        };
        match process.registration {
            RegistrationStatus::Requested => return ProcessStatus::Registering,
            RegistrationStatus::Rejected => return ProcessStatus::Rejected,
            RegistrationStatus::Accepted | RegistrationStatus::NotCaptured => {}
        }
        let known = self.stored_cluster(process.cluster, process.broker);
        match known.and_then(|of| Some((of, self.broker(of, process.broker)?))) {
            Some((_, broker)) if is_replaced(process, broker) => ProcessStatus::Known(BrokerStatus::Gone),
            Some((of, broker)) if broker.status != BrokerStatus::Unknown => self.standing_of(of, broker),
            _ => {
                let of = process.cluster.or_else(|| self.quorums.only_cluster());
                let logged = of.and_then(|of| self.log(of)?.brokers.get(&process.broker));
                ProcessStatus::Known(logged.map_or(BrokerStatus::Unknown, LoggedBroker::status))
            }
        }
    }

    /// Whether a broker with this id has announced that it shuts down, or was unregistered, and has not come back.
    pub(crate) fn has_announced_shutdown(&self, id: i32) -> bool {
        let is_leaving = |standing| matches!(standing, BrokerStatus::ShuttingDown | BrokerStatus::Gone);
        let mut logged = self.logs.values().filter_map(|log| log.brokers.get(&id));
        let mut own = self.processes.newest().filter(|(_, process)| process.broker == id);
        logged.any(|it| is_leaving(it.status()))
            || own.any(|(number, _)| matches!(self.process_status(number), ProcessStatus::Known(it) if is_leaving(it)))
    }

    /// The time of the first attempt, if a broker has tried to register several times without a decision, and still does.
    pub(crate) fn retrying_since(&self, cluster: Name, id: i32) -> Option<Timestamp> {
        let last = self.broker(cluster, id)?.last_attempt?;
        let tried = last.time - last.first_time;
        let is_stuck = last.retries > SEARCH_RETRIES || tried >= SEARCH;
        // Its pauses at most double (`BrokerLifecycleManager`). After a longer one, a controller that was not captured may have taken it.
        let goes_on = self.now - last.time <= tried * 2;
        (is_stuck && goes_on && self.processes.is_registering(cluster, id)).then_some(last.first_time)
    }

    /// The state of a broker on its last connection, if its heartbeats do not reveal its cluster.
    pub(crate) fn status_in_placeholder_cluster(&self, id: i32, epoch: i64) -> Option<BrokerStatus> {
        let broker = self.broker(self.placeholder_clusters.get(&id)?.newest, id)?;
        broker
            .heartbeat
            .filter(|beat| beat.history.last.epoch == epoch)
            .map(|_| broker.status)
    }

    /// The cluster under which a broker is stored. If its heartbeats do not reveal it, that is a placeholder.
    pub(crate) fn stored_cluster(&self, cluster: Option<Name>, id: i32) -> Option<Name> {
        match cluster {
            Some(cluster) => self.broker_key_for_log(cluster, id).map(|(of, _)| of),
            None => {
                let unnamed = self.unknown_cluster();
                let known = self.broker(unnamed, id).map(|_| unnamed);
                known.or_else(|| self.placeholder_clusters.get(&id).map(|known| known.newest))
            }
        }
    }

    fn standing_of(&self, cluster: Name, broker: &Broker) -> ProcessStatus {
        // The heartbeats may be those of the process before.
        let is_current = |epoch| broker.accepted.is_none_or(|accepted| accepted.epoch <= epoch);
        let beat = broker
            .heartbeat
            .filter(|beat| broker.status != BrokerStatus::Gone && is_current(beat.history.last.epoch));
        let Some(beat) = beat else {
            return ProcessStatus::Known(broker.status);
        };
        let over = beat
            .history
            .session_end(self.now, &self.timeout_bounds(cluster), self.assumed_session_timeout());
        match (over, self.last_answer(cluster, broker)) {
            (Some(over @ SessionEnd::FencedInLog(_)), _) => ProcessStatus::SessionEnded(beat.request, over),
            (_, Some(answer)) => ProcessStatus::NoController(answer),
            (Some(over), None) => ProcessStatus::SessionEnded(beat.request, over),
            (None, None) => ProcessStatus::Known(broker.status),
        }
    }

    /// The last answer to a broker, if nobody could answer it since.
    fn last_answer(&self, cluster: Name, broker: &Broker) -> Option<PduId> {
        let (answer, answered_at) = broker
            .last_heartbeat_response
            .filter(|(_, time)| self.now - *time >= MISSED)?;
        let quorum = self.quorum_of(cluster).and_then(|cluster| self.quorums.get(cluster));
        let has_no_leader = quorum.is_some_and(|quorum| quorum.leaderless().is_some());
        let is_cut_off = self
            .servers
            .cut_off_at
            .is_some_and(|cut_off_at| cut_off_at > answered_at);
        (has_no_leader || is_cut_off).then_some(answer)
    }
}

/// Whether a broker has a newer process than this one.
fn is_replaced(process: &BrokerProcess, broker: &Broker) -> bool {
    match (broker.accepted, broker.heartbeat) {
        (Some(accepted), _) => process.incarnation != Some(accepted.incarnation),
        (None, Some(beat)) => process.epoch.is_some_and(|epoch| epoch < beat.history.last.epoch),
        (None, None) => false,
    }
}

impl State {
    /// What a member is at the end of the capture.
    pub(crate) fn quorum_node_status(&self, number: QuorumNodeId) -> QuorumNodeStatus {
        if let Some(DuplicateProgress { epoch, offset, end }) = self.quorum_nodes.duplicate_progress(number) {
            let lag = end.map(|end| end.saturating_sub(offset).max(0));
            return QuorumNodeStatus {
                role: QuorumRole::Duplicate,
                epoch: Some(epoch),
                log_end_offset: Some(offset),
                lag,
            };
        }
        let Some(QuorumNode { cluster, node, .. }) = self.quorum_nodes.get(number) else {
            return QuorumNodeStatus {
                role: QuorumRole::Replica,
                epoch: None,
                log_end_offset: None,
                lag: None,
            };
        };
        let role = self.quorums.role(cluster, node);
        let known = self.quorums.node(cluster, node);
        let fetches = !matches!(role, QuorumRole::Leader | QuorumRole::Resigned);
        QuorumNodeStatus {
            role,
            epoch: known.map(|known| known.epoch).filter(|epoch| *epoch >= 0),
            log_end_offset: known.and_then(|known| known.log_end_offset),
            lag: known.and_then(NodeState::lag).filter(|_| fetches),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{
        broker,
        heartbeat::{Heartbeat, HeartbeatHistory},
    };
    use super::*;
    use crate::bytes::name::{Endpoint, NameKind};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_secs(second)
    }

    /// What broker 1 is at the end.
    fn standing(state: &mut State, cluster: Option<Name>) -> ProcessStatus {
        let process = state
            .processes
            .record_heartbeat(cluster, 1, 7, PduId(0))
            .expect("there is room");
        state.process_status(process)
    }

    /// Broker 1 of a cluster was running and has sent heartbeats every two seconds, the last one after 20 s.
    fn runs(state: &mut State, cluster: Name) {
        let mut timeout = state.timeout_bounds(cluster);
        let beat = |second| Heartbeat {
            time: at(second),
            epoch: 7,
            offset: 100,
            is_leaving: false,
        };
        let mut pulse = HeartbeatHistory::new(beat(0));
        for second in (0..=20).step_by(2) {
            pulse.record_heartbeat(beat(second), &mut timeout);
            pulse.record_response(at(second), true);
        }
        let broker = state.brokers.entry((cluster, 1));
        broker.heartbeat = Some(broker::LastHeartbeat {
            request: PduId(20),
            history: pulse,
        });
        broker.status = BrokerStatus::Running;
        broker.last_heartbeat_response = Some((PduId(21), at(20)));
    }

    #[test]
    fn each_cluster_has_its_own_session_timeout() {
        let mut state = State::default();
        let clusters = [b"a", b"b"].map(|name| state.names.intern(NameKind::Cluster, name));
        clusters.iter().for_each(|cluster| runs(&mut state, *cluster));
        state.update_timeout_bounds(clusters[0], |timeout| {
            timeout.record_fenced_after(TimeDelta::from_secs(18))
        });
        state.update_timeout_bounds(clusters[1], |timeout| {
            timeout.record_fenced_after(TimeDelta::from_secs(6))
        });
        state.now = at(30);
        let standings = clusters.map(|cluster| standing(&mut state, Some(cluster)));
        let over = ProcessStatus::SessionEnded(PduId(20), SessionEnd::TimedOut(TimeDelta::from_secs(6)));
        assert_eq!(standings, [ProcessStatus::Known(BrokerStatus::Running), over]);
    }

    #[test]
    fn without_a_controller_nobody_knows_whether_a_broker_is_fenced() {
        let mut state = State::default();
        let cluster = state.names.intern(NameKind::Cluster, b"a");
        runs(&mut state, cluster);
        let standing = |state: &mut State| standing(state, Some(cluster));
        state.servers.cut_off_at = Some(at(21));
        state.now = at(22);
        assert_eq!(
            standing(&mut state),
            ProcessStatus::Known(BrokerStatus::Running),
            "it has not missed an answer yet"
        );
        state.now = at(60);
        assert_eq!(standing(&mut state), ProcessStatus::NoController(PduId(21)));
        state.servers.cut_off_at = Some(at(10));
        assert!(
            matches!(standing(&mut state), ProcessStatus::SessionEnded(..)),
            "that was before its last heartbeat"
        );
    }

    #[test]
    fn a_broker_without_a_cluster_stays_the_same_on_its_next_connection() {
        let mut state = State::default();
        for _ in 0..2 {
            let connection = state.add_connection(None);
            let cluster = state.cluster_of_heartbeats(connection);
            state.placeholder_clusters.insert(
                1,
                broker::PlaceholderClusters {
                    newest: cluster,
                    is_only: connection.0 == 0,
                },
            );
            assert_eq!(
                state.status_in_placeholder_cluster(1, 7),
                None,
                "no heartbeat on this connection yet"
            );
            runs(&mut state, cluster);
            state.now = at(21);
            assert_eq!(standing(&mut state, None), ProcessStatus::Known(BrokerStatus::Running));
            assert_eq!(
                [7, 8].map(|epoch| state.status_in_placeholder_cluster(1, epoch)),
                [Some(BrokerStatus::Running), None]
            );
        }
    }

    #[test]
    fn a_process_that_was_replaced_is_gone() {
        let mut state = State::default();
        let cluster = state.names.intern(NameKind::Cluster, b"a");
        runs(&mut state, cluster);
        state.now = at(21);
        let mut beats = |epoch| {
            state
                .processes
                .record_heartbeat(Some(cluster), 1, epoch, PduId(0))
                .expect("there is room")
        };
        let [before, now] = [beats(5), beats(7)];
        let standings = [before, now].map(|process| state.process_status(process));
        assert_eq!(
            standings,
            [
                ProcessStatus::Known(BrokerStatus::Gone),
                ProcessStatus::Known(BrokerStatus::Running)
            ]
        );
    }

    #[test]
    fn who_is_refused_does_not_take_the_state_of_the_registered_process() {
        let mut state = State::default();
        let cluster = state.names.intern(NameKind::Cluster, b"a");
        runs(&mut state, cluster);
        let process =
            state
                .processes
                .record_registration((Some(cluster), 1), Some([2; 16]), Endpoint::UNKNOWN, PduId(30));
        let process = process.expect("there is room");
        assert_eq!(state.process_status(process), ProcessStatus::Registering);
        state.processes.record_registration_result(process, Err(101), PduId(31));
        assert_eq!(state.process_status(process), ProcessStatus::Rejected);
    }
}
