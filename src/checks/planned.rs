//! While a broker is restarted, it closes and refuses connections, and its partitions and groups move. If the capture shows
//! its controlled shutdown and its return, none of that is an alarm.

use crate::checks::endpoint::closed::DISCONNECTED;
use crate::checks::endpoint::step::{CANNOT_CONNECT, CLOSED_EARLY, NO_FIRST_RESPONSE, UNKNOWN_HOST};
use crate::checks::request::errors::REQUESTS_RETRIED;
use crate::diagnosis::episode::Episode;
use crate::diagnosis::recorder::Recorder;
use crate::facts::redirects::is_unavailable;
use crate::state::State;
use crate::state::cluster::key::NodeId;
use crate::state::cluster::life_cycle::PlannedRestart;
use crate::thresholds::{BRIEF, SAME_EVENT};

/// Ends the episodes that a planned restart explains, and keeps them from being a warning however long they were.
pub(super) fn at_end(state: &State, out: &mut Recorder) {
    let mut restarts = Vec::new();
    for (broker, life) in state.cluster.life_cycles.iter() {
        restarts.extend(life.restarts.iter().map(|restart| (broker, *restart)));
    }
    let is_explained = |episode: &Episode| {
        let mut concurrent = restarts.iter().filter(|(_, restart)| lies_within(episode, *restart));
        concurrent.any(|(broker, _)| may_concern(episode, *broker, state))
    };

    let symptoms = [
        &UNKNOWN_HOST,
        &CANNOT_CONNECT,
        &CLOSED_EARLY,
        &NO_FIRST_RESPONSE,
        &DISCONNECTED,
        &REQUESTS_RETRIED,
    ];
    out.resolve(&symptoms, |episode, _| is_explained(episode));
    out.revise(&symptoms, |episode, _| {
        episode.failure.is_uncertain |= is_explained(episode);
        true
    });
}

/// Whether all failures of an episode are from the time of a restart. The capture may show the shutdown a moment after its
/// first effects, and a broker only opens its listeners after it is unfenced.
fn lies_within(episode: &Episode, restart: PlannedRestart) -> bool {
    restart.began - SAME_EVENT <= episode.first.at.time && episode.last.at.time <= restart.ended + BRIEF
}

/// Whether an episode is about the address of a broker, or about a partition or group that it may have had.
fn may_concern(episode: &Episode, broker: NodeId, state: &State) -> bool {
    if episode.cluster(state) != Some(broker.cluster) {
        return false;
    }
    if let Some(code) = episode.involved.error {
        return is_unavailable(code);
    }
    let Some(server) = episode.server() else { return false };
    match state.node_at(server) {
        Some(node) => node == broker.id,
        // Brokers advertise host names, which the capture may not tie to an address.
        None => state.is_broker_address(server),
    }
}
