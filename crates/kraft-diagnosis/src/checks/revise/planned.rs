//! While a broker is restarted, it closes and refuses connections, and its partitions and groups move. If the capture shows
//! its controlled shutdown and its return, none of that is an alarm. Nor is the wait for the first start of a cluster.

use kraft_protocol::util::TimeDelta;
use kraft_state::facts::quorum::UNKNOWN_SERVER_ERROR;
use kraft_state::facts::redirects::is_unavailable;
use kraft_state::thresholds::{MAX_NORMAL_WAIT, MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME, SAME_EVENT};
use kraft_state::{NodeId, PlannedRestart, State};

use crate::checks::broker::response::{CANNOT_REGISTER, NOT_CONTROLLER};
use crate::checks::endpoint::closed::DISCONNECTED;
use crate::checks::endpoint::step::{CANNOT_CONNECT, CLOSED_EARLY, NO_FIRST_RESPONSE, UNKNOWN_HOST};
use crate::checks::endpoint::unanswered::REQUEST_TIMEOUT;
use crate::checks::latency::requests::SLOW_RESPONSES;
use crate::checks::quorum::leaderless::QUORUM_WITHOUT_LEADER;
use crate::checks::quorum::stuck::NODE_STUCK;
use crate::checks::request::errors::{REQUESTS_REJECTED, REQUESTS_RETRIED};
use crate::{Circumstance, Episode, Finalizer, Rule};

/// The symptoms of a server that is not running yet.
static NOT_RUNNING: [&Rule; 4] = [&UNKNOWN_HOST, &CANNOT_CONNECT, &CLOSED_EARLY, &NO_FIRST_RESPONSE];

/// Keeps the episodes that a planned restart or a first start explains from being a warning, however long they were.
pub(in crate::checks) fn at_end(state: &State, out: &mut Finalizer) {
    excuse_restarts(state, out);
    excuse_shutdowns(state, out);
    excuse_first_start(state, out);
}

fn excuse_restarts(state: &State, out: &mut Finalizer) {
    let mut restarts = Vec::new();
    for (broker, record) in state.cluster.brokers.observed() {
        restarts.extend(record.restarts.iter().map(|restart| (broker, *restart)));
    }

    let is_explained = |episode: &Episode| {
        // A broker only opens its listeners after it is unfenced.
        lies_within(episode, &restarts, MIN_SUSTAINED_TIME, |broker| {
            may_concern(episode, broker, state)
        })
    };
    let symptoms = [&NOT_RUNNING[..], &[&DISCONNECTED, &REQUESTS_RETRIED]].concat();
    out.resolve(&symptoms, |episode, _| is_explained(episode));
    out.qualify(&symptoms, Circumstance::PlannedRestart, |episode, _| {
        is_explained(episode)
    });

    // Any leader may wait for the broker as its follower, until that has caught up or the request times out.
    out.qualify(
        &[&SLOW_RESPONSES, &REQUEST_TIMEOUT],
        Circumstance::PlannedRestart,
        |episode, _| {
            lies_within(episode, &restarts, MAX_NORMAL_WAIT, |broker| {
                episode.cluster(state) == Some(broker.cluster)
            })
        },
    );
}

/// A server that stops closes its connections, whether or not it returns.
fn excuse_shutdowns(state: &State, out: &mut Finalizer) {
    let mut shutdowns = Vec::new();
    for (broker, record) in state.cluster.brokers.observed() {
        if let (true, Some(seen)) = (state.has_announced_shutdown(broker), record.seen) {
            let began = record.shutdown_at.unwrap_or(seen.first.time);
            let ended = seen.first.time.max(began);
            shutdowns.push((broker, PlannedRestart { began, ended }));
        }
    }
    out.qualify(&[&CLOSED_EARLY, &DISCONNECTED], Circumstance::Shutdown, |episode, _| {
        lies_within(episode, &shutdowns, MIN_SUSTAINED_TIME, |broker| {
            may_concern(episode, broker, state)
        })
    });

    // Its request handlers stop before its listeners do.
    out.qualify(&[&REQUESTS_REJECTED], Circumstance::Shutdown, |episode, _| {
        let failure = &episode.failure;
        let has_stopped = |server| state.endpoints.servers.get(server).went_down_after(failure.first.at);
        failure.attributes.error == Some(UNKNOWN_SERVER_ERROR)
            && episode.server().is_some_and(has_stopped)
            && failure.seen().duration() < MIN_SUSTAINED_TIME
    });
}

/// The nodes and the clients of a new cluster may be started in any order.
fn excuse_first_start(state: &State, out: &mut Finalizer) {
    let mut starts = Vec::new();
    for (broker, record) in state.cluster.brokers.observed() {
        starts.extend(record.first_start.map(|time| (broker.cluster, time)));
    }
    let has_waited = |episode: &Episode| {
        let error = episode.failure.attributes.error;
        let is_wait = error.is_none_or(|code| is_unavailable(code) || code == NOT_CONTROLLER);
        // The other brokers start a little after the first one, so allow some extra time. An open episode gets none,
        // because it may be the beginning of a real fault.
        let delay = if episode.is_open() {
            TimeDelta::ZERO
        } else {
            MIN_OUTAGE_TIME
        };
        let has_stopped = !episode.is_open() || episode.failure.is_stale(state.now);
        let mut later = starts.iter().filter(|(_, start)| {
            episode.failure.first.at.time < *start && episode.failure.last.at.time <= *start + delay
        });
        is_wait && has_stopped && later.any(|(cluster, _)| episode.cluster(state) == Some(*cluster))
    };
    let symptoms = [
        &NOT_RUNNING[..],
        &[&QUORUM_WITHOUT_LEADER, &NODE_STUCK, &CANNOT_REGISTER],
    ]
    .concat();
    out.qualify(&symptoms, Circumstance::FirstStart, |episode, _| has_waited(episode));
}

/// Whether an episode began during the restart of a broker that `is_concerned`, and stopped at most `delay` after such
/// a restart. In a rolling restart, several episodes are merged. None of them may then be longer than a restart plus
/// `delay`.
fn lies_within(
    episode: &Episode,
    restarts: &[(NodeId, PlannedRestart)],
    delay: TimeDelta,
    is_concerned: impl Fn(NodeId) -> bool,
) -> bool {
    let length_of_restart_at = |time, tolerance| {
        restarts.iter().find_map(|(broker, restart)| {
            // The capture may show the shutdown a moment after its first effects.
            let began = restart.began - SAME_EVENT;
            let is_during = began <= time && time <= restart.ended + tolerance;
            (is_during && is_concerned(*broker)).then(|| restart.ended - began)
        })
    };
    let first = length_of_restart_at(episode.failure.first.at.time, MIN_SUSTAINED_TIME);
    let last = length_of_restart_at(episode.failure.last.at.time, delay);
    let (Some(first), Some(last)) = (first, last) else {
        return false;
    };
    episode.longest_span() <= first.max(last) + delay
}

/// Whether an episode is about the address of a broker, or about a partition or group that it may have had.
fn may_concern(episode: &Episode, broker: NodeId, state: &State) -> bool {
    if episode.cluster(state) != Some(broker.cluster) {
        return false;
    }
    if let Some(code) = episode.failure.attributes.error {
        return is_unavailable(code);
    }
    let Some(server) = episode.server() else { return false };
    match state.node_at(server) {
        Some(node) => node == broker.id,
        // Brokers advertise host names, which the capture may not tie to an address.
        None => state.is_broker_address(server),
    }
}
