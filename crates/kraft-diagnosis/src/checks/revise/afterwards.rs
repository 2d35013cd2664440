//! A client may never repeat what has failed: it has moved to another broker, or no longer needs it. Then no success ends
//! the episode, and what the client and the server have done since decides whether it still holds.

use foldhash::{HashMap, HashSet};
use kraft_protocol::util::{Endpoint, Timestamp};
use kraft_state::State;
use kraft_state::thresholds::{MAX_NORMAL_WAIT, MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME};

use crate::checks::endpoint::closed::DISCONNECTED;
use crate::checks::endpoint::step::{CANNOT_CONNECT, CLOSED_EARLY, NO_FIRST_RESPONSE};
use crate::checks::endpoint::unanswered::{BROKER_HANGS, REQUEST_TIMEOUT};
use crate::checks::request::errors::{REQUESTS_REJECTED, REQUESTS_RETRIED};
use crate::{Circumstance, Episode, Finalizer, Rule};

/// The symptoms that only the success of another attempt ends.
static OF_ATTEMPTS: [&Rule; 7] = [
    &REQUESTS_REJECTED,
    &REQUESTS_RETRIED,
    &REQUEST_TIMEOUT,
    &BROKER_HANGS,
    &DISCONNECTED,
    &CLOSED_EARLY,
    &NO_FIRST_RESPONSE,
];

/// Judges the failures that were not repeated.
pub(in crate::checks) fn at_end(state: &State, out: &mut Finalizer) {
    // A broker may come back at another address. Its clients take a moment to learn that.
    out.resolve(&[&CANNOT_CONNECT], |episode, state| {
        let moved_at = episode
            .server()
            .and_then(|server| state.move_of_broker_at(episode.failure.seen_in, server));
        moved_at.is_some_and(|time| episode.failure.last.at.time - time < MIN_SUSTAINED_TIME)
    });

    let last_served = last_served(state);
    let has_served_since = |episode: &Episode| {
        // An episode without a server is about error responses from the cluster as a whole. `has_moved_on` checks that
        // the cluster still serves the client.
        let since = episode.failure.last.at.time;
        episode
            .server()
            .is_none_or(|server| last_served.get(&server) > Some(&since))
    };
    out.qualify(&OF_ATTEMPTS, Circumstance::NotRepeated, |episode, _| {
        episode.is_open() && has_served_since(episode) && has_moved_on(episode, state)
    });
    out.qualify(&[&REQUEST_TIMEOUT], Circumstance::ServerWorks, |episode, _| {
        has_served_since(episode)
    });

    // Where the capture has the life cycles of brokers, those tell whether one is down.
    let with_life_cycles: HashSet<_> = state
        .cluster
        .brokers
        .observed()
        .map(|(broker, _)| Some(broker.cluster))
        .collect();
    out.qualify(&[&CANNOT_CONNECT], Circumstance::ServerStillDown, |episode, _| {
        let is_undecided = episode.is_open() && !with_life_cycles.contains(&episode.cluster(state));
        is_undecided && !has_served_since(episode) && has_stayed_down(episode, state)
    });
}

/// The time at which each server has last served a client that does more than bootstrap.
fn last_served(state: &State) -> HashMap<Endpoint, Timestamp> {
    let mut times: HashMap<Endpoint, Timestamp> = HashMap::default();
    for (key, breakdown) in state.latency.breakdowns.iter() {
        if breakdown.has_worked {
            let last = times.entry(key.server).or_default();
            *last = breakdown.exchanges.last.time.max(*last);
        }
    }
    times
}

/// Whether the client of an episode was still at work when its next attempt was long overdue.
fn has_moved_on(episode: &Episode, state: &State) -> bool {
    let client = episode.client();
    let Some(client) = client.and_then(|client| state.clients.get(client)) else {
        return false;
    };
    let patience = MAX_NORMAL_WAIT.max(episode.failure.seen().mean_interval() * 2);
    state.activity_of(client).any(|(connection, work)| {
        connection.has_worked() && work.last_request_at - episode.failure.last.at.time > patience
    })
}

/// Whether a broker seems to be still down, although its clients have stopped trying to connect. Attempts that last
/// less than `MIN_SUSTAINED_TIME` do not count: after a controlled shutdown, clients stop trying at once.
fn has_stayed_down(episode: &Episode, state: &State) -> bool {
    let Some(address) = episode.server() else { return false };
    let server = state.endpoints.servers.get(address);
    let failures = episode.failure.seen();
    let down_for = state
        .capture
        .clock
        .observed_time(failures.first.time, episode.judged_at(state).time);
    if !server.is_broker
        || server.accepted_frame > failures.last.frame
        || failures.duration() < MIN_SUSTAINED_TIME
        || down_for < MIN_OUTAGE_TIME
    {
        return false;
    }
    // Metadata responses list a dead broker until its session expires.
    let advertised = &state.endpoints.advertised;
    let listings = state
        .advertiser_of(address)
        .and_then(|found| advertised.responses(found.address));
    listings.is_none_or(|listings| listings.last.time - failures.first.time < MIN_OUTAGE_TIME)
}
