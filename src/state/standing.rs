//! What a broker is at the end of the capture. This is decided here, for all tables.
//!
//! Its last answers from a controller say what it was then. Since then, the metadata log may have fenced it, its session may have ended,
//! or there may be no controller left that could say anything.

use super::State;
use super::broker::Broker;
use super::log::Logged;
use super::process::{Process, ProcessNumber, Registration};
use super::pulse::SessionEnd;
use super::text::Text;
use crate::bytes::pdu::PduId;

/// A broker sends a heartbeat every two seconds (`broker.heartbeat.interval.ms`). If it has had no answer for this time, it has missed
/// one.
const MISSED_NS: i64 = 3_000_000_000;

/// A healthy broker may search for the active controller: with four retries if there are five, and for less than a second.
const SEARCH_RETRIES: u8 = 4;
const SEARCH_NS: i64 = 1_000_000_000;

/// The state of a broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Standing {
    /// Nothing is known yet.
    #[default]
    Unknown,
    /// It is registered but may not serve clients.
    Fenced,
    /// It is fenced and still reads the metadata log.
    CatchingUp,
    /// It is unfenced and serves clients.
    Running,
    /// It has requested a controlled shutdown.
    ShuttingDown,
    /// It has shut down, was unregistered, or has sent no heartbeat for longer than the session timeout.
    Gone,
}

impl Standing {
    /// Its name.
    pub const fn name(self) -> &'static str {
        match self {
            Standing::Unknown => "unknown",
            Standing::Fenced => "fenced",
            Standing::CatchingUp => "catching up",
            Standing::Running => "running",
            Standing::ShuttingDown => "shutting down",
            Standing::Gone => "gone",
        }
    }
}

/// The state of a process of a broker at the end of the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerState {
    /// It has requested registration, and the controller has neither accepted nor refused it.
    Registering,
    /// The controller has refused it.
    Refused,
    /// The state is known.
    Is(Standing),
    /// Its session has ended. Contains its last heartbeat.
    Over(PduId, SessionEnd),
    /// Nobody could say what it is: since this last answer, there is no leader, or no controller can be reached.
    Unheard(PduId),
}

impl Logged {
    /// The state of the broker.
    pub fn standing(&self) -> Standing {
        match self {
            Logged { unregistered: true, .. } => Standing::Gone,
            Logged { shutting_down: true, .. } => Standing::ShuttingDown,
            Logged { fenced: true, .. } => Standing::Fenced,
            _ => Standing::Running,
        }
    }
}

impl State {
    /// The state of a process at the end of the capture.
    pub fn standing(&self, process: ProcessNumber) -> BrokerState {
        let Some(process) = self.processes.get(process) else { return BrokerState::Is(Standing::Unknown) };
        match process.registration {
            Registration::Requested => return BrokerState::Registering,
            Registration::Refused => return BrokerState::Refused,
            Registration::Accepted | Registration::Unseen => {}
        }
        let known = self.sending(process.cluster, process.broker);
        match known.and_then(|of| Some((of, self.broker(of, process.broker)?))) {
            Some((_, broker)) if is_replaced(process, broker) => BrokerState::Is(Standing::Gone),
            Some((of, broker)) if broker.standing != Standing::Unknown => self.standing_of(of, broker),
            _ => {
                let of = process.cluster.or_else(|| self.quorums.only());
                let logged = of.and_then(|of| self.log(of)?.brokers.get(&process.broker));
                BrokerState::Is(logged.map_or(Standing::Unknown, Logged::standing))
            }
        }
    }

    /// The time of the first attempt, if a broker has tried to register several times without a decision, and still does.
    pub fn retrying_since(&self, cluster: Text, id: i32) -> Option<i64> {
        let last = self.broker(cluster, id)?.last?;
        let tried_ns = last.time_ns.saturating_sub(last.since_ns);
        let is_stuck = last.retries > SEARCH_RETRIES || tried_ns >= SEARCH_NS;
        // Its pauses at most double (`BrokerLifecycleManager`). After a longer one, a controller that was not captured may have taken it.
        let goes_on = self.now_ns.saturating_sub(last.time_ns) / 2 <= tried_ns;
        (is_stuck && goes_on && self.processes.is_registering(cluster, id)).then_some(last.since_ns)
    }

    /// The state of a broker on its last connection, if its heartbeats do not reveal its cluster.
    pub fn nameless_state(&self, id: i32, epoch: i64) -> Option<Standing> {
        let broker = self.broker(self.nameless.get(&id)?.newest, id)?;
        broker.heartbeat.filter(|beat| beat.pulse.last.epoch == epoch).map(|_| broker.standing)
    }

    /// The cluster under which a broker is stored. If its heartbeats do not reveal it, that is a placeholder.
    fn sending(&self, cluster: Option<Text>, id: i32) -> Option<Text> {
        match cluster {
            Some(cluster) => self.logged(cluster, id).map(|(of, _)| of),
            None => {
                let unnamed = self.text(b"");
                let known = self.broker(unnamed, id).map(|_| unnamed);
                known.or_else(|| self.nameless.get(&id).map(|known| known.newest))
            }
        }
    }

    fn standing_of(&self, cluster: Text, broker: &Broker) -> BrokerState {
        // The heartbeats may be those of the process before.
        let is_current = |epoch| broker.accepted.is_none_or(|accepted| accepted.epoch <= epoch);
        let beat =
            broker.heartbeat.filter(|beat| broker.standing != Standing::Gone && is_current(beat.pulse.last.epoch));
        let Some(beat) = beat else { return BrokerState::Is(broker.standing) };
        let over = beat.pulse.session_end(self.now_ns, &self.timeout(cluster), self.session_timeout_ns);
        match (over, self.last_answer(cluster, broker)) {
            (Some(over @ SessionEnd::Logged(_)), _) => BrokerState::Over(beat.request, over),
            (_, Some(answer)) => BrokerState::Unheard(answer),
            (Some(over), None) => BrokerState::Over(beat.request, over),
            (None, None) => BrokerState::Is(broker.standing),
        }
    }

    /// The last answer to a broker, if nobody could answer it since.
    fn last_answer(&self, cluster: Text, broker: &Broker) -> Option<PduId> {
        let (answer, answered_ns) = broker.answered.filter(|(_, ns)| self.now_ns - ns >= MISSED_NS)?;
        let quorum = self.quorum_of(cluster).and_then(|cluster| self.quorums.of(cluster));
        let has_no_leader = quorum.is_some_and(|quorum| quorum.leaderless().is_some());
        let is_cut_off = self.cut_off_ns.is_some_and(|cut_off_ns| cut_off_ns > answered_ns);
        (has_no_leader || is_cut_off).then_some(answer)
    }
}

/// Whether a broker has a newer process than this one.
fn is_replaced(process: &Process, broker: &Broker) -> bool {
    match (broker.accepted, broker.heartbeat) {
        (Some(accepted), _) => process.incarnation != Some(accepted.incarnation),
        (None, Some(beat)) => process.epoch.is_some_and(|epoch| epoch < beat.pulse.last.epoch),
        (None, None) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::super::machine::Machine;
    use super::super::{
        broker,
        pulse::{Heartbeat, Heartbeats},
    };
    use super::*;
    use crate::bytes::pdu::ConnectionId;

    const S: i64 = 1_000_000_000;

    /// What broker 1 is at the end.
    fn standing(state: &mut State, cluster: Option<Text>) -> BrokerState {
        let process = state.processes.beat(cluster, 1, 7, PduId(0)).expect("there is room");
        state.standing(process)
    }

    /// Broker 1 of a cluster was running and has sent heartbeats every two seconds, the last one after 20 s.
    fn runs(state: &mut State, cluster: Text) {
        let mut timeout = state.timeout(cluster);
        let beat = |second| Heartbeat { time_ns: second * S, epoch: 7, offset: 100, is_leaving: false };
        let mut pulse = Heartbeats::new(beat(0));
        for second in (0..=20).step_by(2) {
            pulse.beats(beat(second), &mut timeout);
            pulse.answer(second * S, true);
        }
        let broker = state.broker_mut(cluster, 1).expect("there is room");
        broker.heartbeat = Some(broker::LastHeartbeat { request: PduId(20), pulse });
        (broker.standing, broker.answered) = (Standing::Running, Some((PduId(21), 20 * S)));
    }

    #[test]
    fn each_cluster_has_its_own_session_timeout() {
        let mut state = State::default();
        let clusters = [b"a", b"b"].map(|name| state.text(name));
        clusters.iter().for_each(|cluster| runs(&mut state, *cluster));
        state.change_timeout(clusters[0], |timeout| timeout.ends_after(18 * S));
        state.change_timeout(clusters[1], |timeout| timeout.ends_after(6 * S));
        state.now_ns = 30 * S;
        let standings = clusters.map(|cluster| standing(&mut state, Some(cluster)));
        let over = BrokerState::Over(PduId(20), SessionEnd::Silent(6 * S));
        assert_eq!(standings, [BrokerState::Is(Standing::Running), over]);
    }

    #[test]
    fn without_a_controller_nobody_knows_whether_a_broker_is_fenced() {
        let mut state = State::default();
        let cluster = state.text(b"a");
        runs(&mut state, cluster);
        let standing = |state: &mut State| standing(state, Some(cluster));
        (state.cut_off_ns, state.now_ns) = (Some(21 * S), 22 * S);
        assert_eq!(standing(&mut state), BrokerState::Is(Standing::Running), "it has not missed an answer yet");
        state.now_ns = 60 * S;
        assert_eq!(standing(&mut state), BrokerState::Unheard(PduId(21)));
        state.cut_off_ns = Some(10 * S);
        assert!(matches!(standing(&mut state), BrokerState::Over(..)), "that was before its last heartbeat");
    }

    #[test]
    fn a_broker_without_a_cluster_stays_the_same_on_its_next_connection() {
        let mut state = State::default();
        for connection in [1, 2] {
            let cluster = state.unnamed_cluster(ConnectionId(connection));
            state.learn_nameless(1, cluster);
            assert_eq!(state.nameless_state(1, 7), None, "no heartbeat on this connection yet");
            runs(&mut state, cluster);
            state.now_ns = 21 * S;
            assert_eq!(standing(&mut state, None), BrokerState::Is(Standing::Running));
            assert_eq!([7, 8].map(|epoch| state.nameless_state(1, epoch)), [Some(Standing::Running), None]);
        }
    }

    #[test]
    fn a_process_that_was_replaced_is_gone() {
        let mut state = State::default();
        let cluster = state.text(b"a");
        runs(&mut state, cluster);
        state.now_ns = 21 * S;
        let mut beats = |epoch| state.processes.beat(Some(cluster), 1, epoch, PduId(0)).expect("there is room");
        let [before, now] = [beats(5), beats(7)];
        let standings = [before, now].map(|process| state.standing(process));
        assert_eq!(standings, [BrokerState::Is(Standing::Gone), BrokerState::Is(Standing::Running)]);
    }

    #[test]
    fn who_is_refused_does_not_take_the_state_of_the_registered_process() {
        let mut state = State::default();
        let cluster = state.text(b"a");
        runs(&mut state, cluster);
        let process = state.processes.register((Some(cluster), 1), Some([2; 16]), Machine::UNKNOWN, PduId(30));
        let process = process.expect("there is room");
        assert_eq!(state.standing(process), BrokerState::Registering);
        state.processes.answer(PduId(30), Err(101), PduId(31));
        assert_eq!(state.standing(process), BrokerState::Refused);
    }
}
