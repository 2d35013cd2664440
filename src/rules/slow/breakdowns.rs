//! The accounts that rules for slowness may conclude from, and what these rules have in common.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::bytes::time::TimeDelta;
use crate::findings::check::Conclusion;
use crate::findings::rule::{Depth, Rule};
use crate::findings::sentence::{Argument, Sentence};
use crate::findings::subject::Who;
use crate::state::State;
use crate::state::latency::breakdown::{BreakdownKey, ConnectionRole, LatencyBreakdown, Phase, SlowRequests};

/// Shorter accounts only show the start of a client.
pub(super) const SHORTEST: TimeDelta = TimeDelta::from_secs(2);
/// What has gone on for this time is how a client works.
pub(super) const STEADY: TimeDelta = TimeDelta::from_secs(5);

/// The rule for a cause.
pub(super) const fn cause(name: &'static str, summary: &'static str) -> Rule {
    Rule::new(name, Warn, Sequence, summary).depth(Depth::Performance)
}

/// The account of a client with a broker.
#[derive(Clone, Copy)]
pub(super) struct AssessedBreakdown<'a> {
    /// Whose it is.
    pub(super) key: BreakdownKey,
    account: &'a LatencyBreakdown,
}

impl std::ops::Deref for AssessedBreakdown<'_> {
    type Target = LatencyBreakdown;

    fn deref(&self) -> &LatencyBreakdown {
        self.account
    }
}

/// The accounts of clients that are long enough. A quota has a rule of its own, and explains all the rest.
pub(super) fn of_clients(state: &State) -> impl Iterator<Item = AssessedBreakdown<'_>> {
    let all = state
        .latency
        .breakdowns
        .iter()
        .map(|(key, account)| AssessedBreakdown { key, account });
    all.filter(|it| {
        it.key.role != ConnectionRole::Cluster
            && it.phases.captured() >= SHORTEST
            && it.phases.percent(&[Phase::Throttle]) < 20
    })
}

/// Those of them with this job whose connections flow freely.
pub(super) fn unhindered(job: ConnectionRole, state: &State) -> impl Iterator<Item = AssessedBreakdown<'_>> {
    of_clients(state).filter(move |it| it.key.role == job && !it.loses_packets() && !it.is_unread())
}

impl AssessedBreakdown<'_> {
    /// The number of retransmissions, and that of segments with new data.
    pub(super) fn repeats(&self) -> (u32, u32) {
        (
            self.sent.retransmits.saturating_add(self.received.retransmits),
            self.sent.segments.saturating_add(self.received.segments),
        )
    }

    /// Whether loss costs time. A link without any also has a few retransmissions, when an acknowledgment is late.
    pub(super) fn loses_packets(&self) -> bool {
        let (repeats, segments) = self.repeats();
        repeats >= 5 && repeats >= segments / 100 && self.phases.percent(&[Phase::Retransmission]) >= 5
    }

    /// Whether the client often leaves its socket full.
    pub(super) fn is_unread(&self) -> bool {
        self.phases.percent(&[Phase::ClientZeroWindow]) >= 20
    }

    /// Whether the client nearly always has a call that it waits for.
    pub(super) fn is_saturated(&self) -> bool {
        self.phases.percent(&Phase::BUSY) >= 70
    }

    /// The last slow calls, if they were a problem; and whether fast ones have followed for a while.
    pub(super) fn slow_calls(&self) -> Option<(&SlowRequests, bool)> {
        let slow = self.slow.as_deref().filter(|slow| slow.is_sustained())?;
        Some((slow, self.exchanges.last.time - slow.responses.last.time >= STEADY))
    }

    /// The share of some owners, for a text.
    pub(super) fn percent(&self, owners: &[Phase]) -> Argument {
        Argument::Measure(self.phases.percent(owners))
    }

    /// A finding about the whole account.
    pub(super) fn conclude(&self, cause: Sentence, remedy: impl Into<Sentence>) -> Conclusion {
        Conclusion::of(Who::Client(self.key.client), self.exchanges, cause, remedy)
    }

    /// What to do if writes are slow, and the capture does not tell whether the leader or a follower is.
    pub(super) fn where_to_look(&self, state: &State) -> &'static str {
        match (
            self.phases[Phase::Replication] > self.phases[Phase::Broker],
            state.latency.follower_acks.get(&self.key.server.host),
        ) {
            (true, None) => "With acks=all, the leader or a follower may be slow. Capture at this broker to tell which",
            (true, Some(_)) => "No single follower is late. Check the load, the disks and the GC pauses of the brokers",
            (false, _) => "Check its load, its disks and its GC pauses",
        }
    }
}

/// How many there are a second.
pub(super) fn rate(count: u64, time: TimeDelta) -> Argument {
    Argument::Measure((count as f64 / time.as_secs_f64().max(1e-9)).round() as i64)
}
