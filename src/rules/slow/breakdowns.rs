//! The accounts that rules for slowness may conclude from, and what these rules have in common.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::findings::check::Conclusion;
use crate::findings::rule::Rule;
use crate::findings::sentence::{Argument, Sentence};
use crate::findings::subject::Who;
use crate::state::State;
use crate::state::latency::breakdown::{
    BreakdownKey, ConnectionRole, LatencyBreakdown, Phase, PhaseTimes, SlowRequests,
};
use crate::thresholds::{BRIEF, SHORTEST_BREAKDOWN};
use crate::thresholds::{FAR, OFTEN};
use crate::util::name::Endpoint;
use crate::util::time::TimeDelta;

/// The rule for a cause.
pub(crate) const fn cause(name: &'static str, summary: &'static str) -> Rule {
    Rule::new(name, Warn, Sequence, summary)
}

/// The account of a client with a broker.
#[derive(Clone, Copy)]
pub(crate) struct AssessedBreakdown<'a> {
    /// Whose it is.
    pub(crate) key: BreakdownKey,
    account: &'a LatencyBreakdown,
}

impl std::ops::Deref for AssessedBreakdown<'_> {
    type Target = LatencyBreakdown;

    fn deref(&self) -> &LatencyBreakdown {
        self.account
    }
}

/// The accounts of clients that are long enough. A quota has a rule of its own, and explains all the rest.
pub(crate) fn of_clients(state: &State) -> impl Iterator<Item = AssessedBreakdown<'_>> {
    let all = state
        .latency
        .breakdowns
        .iter()
        .map(|(key, account)| AssessedBreakdown { key, account });
    all.filter(|it| {
        it.key.role != ConnectionRole::Cluster
            && it.phases.captured() >= SHORTEST_BREAKDOWN
            && it.phases.percent(&[Phase::Throttle]) < 20
    })
}

/// The breakdowns of clients with this role whose connections neither lose packets nor stall.
pub(crate) fn unhindered(job: ConnectionRole, state: &State) -> impl Iterator<Item = AssessedBreakdown<'_>> {
    of_clients(state).filter(move |it| it.key.role == job && !it.loses_packets() && !it.is_unread())
}

impl AssessedBreakdown<'_> {
    /// The number of retransmissions, and that of segments with new data.
    pub(crate) fn repeats(&self) -> (u32, u32) {
        (
            self.sent.retransmits.saturating_add(self.received.retransmits),
            self.sent.segments.saturating_add(self.received.segments),
        )
    }

    /// Whether loss costs time. A link without any also has a few retransmissions, when an acknowledgment is late.
    pub(crate) fn loses_packets(&self) -> bool {
        let (repeats, segments) = self.repeats();
        repeats >= 5 && repeats >= segments / 100 && self.phases.percent(&[Phase::Retransmission]) >= 5
    }

    /// Whether the client often leaves its socket full.
    pub(crate) fn is_unread(&self) -> bool {
        self.phases.percent(&[Phase::ClientZeroWindow]) >= 20
    }

    /// The round trip time, if it is long and the transfer of large messages takes most of the time.
    pub(crate) fn transfer_bound_round_trip(&self) -> Option<TimeDelta> {
        self.round_trip
            .filter(|time| *time >= FAR && self.phases.percent(&[Phase::Transfer]) >= 50)
    }

    /// The mean size of a consumer's responses, if it is nearly always behind and yet waits for small responses most of the time.
    pub(crate) fn small_response_size(&self) -> Option<u64> {
        const MAX_SMALL: u64 = 64 << 10;
        let behind = self.fetches.with_backlog;
        let is_waiting = self.phases.percent(&[Phase::Network, Phase::Broker]) >= 50;
        if behind < OFTEN.max(self.load.requests / 5 * 4) || !is_waiting {
            return None;
        }
        self.fetches
            .bytes
            .checked_div(behind.into())
            .filter(|bytes| *bytes <= MAX_SMALL)
    }

    /// Whether the client nearly always has a call that it waits for.
    pub(crate) fn is_saturated(&self) -> bool {
        self.phases.percent(&Phase::BUSY) >= 70
    }

    /// The last slow calls, if they were a problem; and whether fast ones have followed for a while.
    pub(crate) fn slow_requests(&self) -> Option<(&SlowRequests, bool)> {
        let slow = self.slow.as_deref().filter(|slow| slow.is_sustained())?;
        Some((slow, self.exchanges.last.time - slow.responses.last.time >= BRIEF))
    }

    /// The share of some owners, for a text.
    pub(crate) fn percent(&self, owners: &[Phase]) -> Argument {
        Argument::Measure(self.phases.percent(owners))
    }

    /// A finding about the whole account.
    pub(crate) fn conclude(&self, cause: Sentence, remedy: impl Into<Sentence>) -> Conclusion {
        Conclusion::new(Who::Client(self.key.client), self.exchanges, cause, remedy).at(self.key.server)
    }
}

/// The remedy for slow writes to `server`, if the capture does not tell whether the leader or a follower is slow.
pub(crate) fn where_to_look(phases: &PhaseTimes, server: Endpoint, state: &State) -> &'static str {
    if phases[Phase::Replication] <= phases[Phase::Broker] {
        "Check its load, its disks and its GC pauses"
    } else if state.latency.follower_acks.get(&server.host).is_none() {
        "With acks=all, the leader or a follower may be slow. Capture at this broker to tell which"
    } else {
        "Check the load, the disks and the GC pauses of the brokers, and the links between them"
    }
}

/// How many there are a second.
pub(crate) fn rate(count: u64, time: TimeDelta) -> Argument {
    Argument::Measure((count as f64 / time.as_secs_f64().max(1e-9)).round() as i64)
}
