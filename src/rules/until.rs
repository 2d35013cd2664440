//! When problems are over that several rules find.

use crate::findings::rule::Until;
use crate::findings::subject::{Subject, Who};
use crate::state::State;
use crate::state::broker::BrokerStatus;
use crate::state::quorum::{NodeState, Quorum};
use crate::state::topic::PERSISTENT_ERRORS;
use crate::thresholds::LONG_FETCH_PAUSE;
use crate::util::name::Name;

/// The broker has been unfenced since, or it leaves.
pub(crate) const UNFENCED: Until = Until::Shown(|subject, found, state| {
    let Who::Broker(cluster, id) = subject.who else {
        return false;
    };
    state.latest_broker(cluster, id).is_some_and(|broker| {
        broker.running_at >= Some(found.last.time)
            || matches!(
                broker.status,
                BrokerStatus::Running | BrokerStatus::ShuttingDown | BrokerStatus::Gone
            )
    })
});

/// The quorum has had a leader since.
pub(crate) const LED: Until = Until::Shown(|subject, found, state| {
    quorum(subject, state).is_some_and(|(_, quorum)| quorum.leaderless().is_none_or(|now| now.began > found.last.time))
});

/// The node gets on in the metadata log.
pub(crate) const READS: Until = Until::Shown(|subject, _, state| {
    node(subject, state).is_some_and(|node| {
        node.stalled_for(state.now)
            .is_none_or(|stalled| stalled < LONG_FETCH_PAUSE)
    })
});

/// The consumer is in its group for good.
pub(crate) const SETTLED: Until = Until::Shown(|subject, _, state| {
    let Who::Client(client) = subject.who else { return false };
    state
        .clients
        .get(client)
        .and_then(|client| client.membership)
        .is_some_and(|member| member.is_stable(state.now))
});

/// The topic has existed since, with leaders, whoever has learned it.
pub(crate) const USABLE: Until = Until::Shown(|subject, found, state| {
    let failing = |error: &i64| state.failing_topics.get(&(subject.target?.topic, *error));
    PERSISTENT_ERRORS
        .iter()
        .filter_map(failing)
        .all(|(began, _)| *began > found.last.time)
});

/// The quorum that a problem is about, and its cluster.
pub(crate) fn quorum<'a>(subject: &Subject, state: &'a State) -> Option<(Name, &'a Quorum)> {
    let cluster = state.quorum_of(subject.who.cluster()?)?;
    Some((cluster, state.quorums.get(cluster)?))
}

/// The node that has a problem.
pub(crate) fn node<'a>(subject: &Subject, state: &'a State) -> Option<&'a NodeState> {
    state.quorums.node(quorum(subject, state)?.0, subject.who.id()?)
}
