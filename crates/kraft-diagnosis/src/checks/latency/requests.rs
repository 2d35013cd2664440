//! Many requests to a server take seconds.

use foldhash::HashMap;
use kraft_protocol::util::{Endpoint, FindingId};
use kraft_state::thresholds::WINDOW;
use kraft_state::{BreakdownKey, Phase, PhaseTimes, SlowRequests, State};

use super::breakdowns::{AssessedBreakdown, of_clients, where_to_look};
use super::link::{FULL_WINDOW, RETRANSMISSIONS, TRANSFER};
use crate::checks::words::SEE_BREAKDOWN;
use crate::{Argument, Detail, Failure, Persistence, Recorder, Sentence, api_name, measured, rules, say};

rules! {
    symptom HIGH_LATENCY = "high_latency", "Request latency is several seconds", state, consequence;
}

/// Adds the clients with such requests, unless a bottleneck says more. `causes` are those of slow writes.
pub(super) fn at_end(causes: &HashMap<BreakdownKey, FindingId>, state: &State, out: &mut Recorder) {
    for it in of_clients(state) {
        if it.is_held_up(out) {
            continue;
        }
        for earlier in &it.earlier_slow {
            out.episode(
                it.component(),
                high_latency(it, earlier, state).separate_for(earlier.began),
            );
        }
        let Some((slow, is_over)) = it.slow_requests() else {
            continue;
        };
        let failure = high_latency(it, slow, state);
        let mut episode = if is_over {
            out.episode(it.component(), failure)
        } else {
            out.failure(it.component(), failure)
        };
        // A cause has the means and the times of the whole capture, which say little about a short part of it.
        if !is_over || it.exchanges.duration() - slow.responses.duration() < WINDOW {
            episode.explained_by(causes.get(&it.key).copied());
        }
    }
}

/// The failure for one run of slow requests.
fn high_latency(it: AssessedBreakdown, slow: &SlowRequests, state: &State) -> Failure {
    let BreakdownKey { client, server, .. } = it.key;
    let (place, remedy) = match where_time_goes(&slow.phases, server) {
        Some(share) => (Some(share.text), share.remedy),
        None => (None, Some(SEE_BREAKDOWN)),
    };
    let text = say!(
        "Requests from {client} take {each} on average, and {api} up to {longest}{place}",
        client,
        each = Argument::Time(slow.phases.total() / slow.responses.count.into()),
        api = api_name(slow.longest_api),
        longest = Argument::Time(slow.longest),
        place
    );
    let remedy = remedy.unwrap_or_else(|| where_to_look(&it.phases, server, state));
    let slowest = say!("The slowest request takes {time}", time = Argument::Time(slow.longest));
    Failure::repeated(&HIGH_LATENCY, slow.responses)
        .shown_by(slow.slowest, slowest)
        .shown_by(slow.responses.first, "First of the requests that take a second or more")
        .shown_by(slow.responses.last, "Last of the requests that take a second or more")
        .saying(text, remedy)
        .of(Detail::Server(server))
        .lasting(Persistence::Final)
        .fading()
}

/// The phase in which a client spends most of its time.
pub(super) struct MajorShare {
    pub(super) phase: Phase,
    /// A further sentence for a text: `. 80 % of the time is spent in the client itself`.
    pub(super) text: Sentence,
    /// Where to look. `None` if the time is spent at the server.
    pub(super) remedy: Option<&'static str>,
}

/// Finds the party to blame for a delay. Returns `None` unless one phase takes at least half of the time.
pub(super) fn where_time_goes(phases: &PhaseTimes, server: Endpoint) -> Option<MajorShare> {
    let phase = phases.largest();
    let percent = phases.percent(&[phase]).min(100);
    if percent < 50 {
        return None;
    }
    let (place, remedy) = match phase {
        Phase::Client | Phase::ClientZeroWindow => (say!("in the client"), Some(FULL_WINDOW.remedy)),
        Phase::Network => (
            say!("on the network to and from {server}", server),
            Some("Move it closer to the brokers, or send and fetch in larger batches"),
        ),
        Phase::Transfer => (say!("transferring large messages"), Some(TRANSFER.remedy)),
        Phase::Retransmission => (say!("waiting for retransmits"), Some(RETRANSMISSIONS.remedy)),
        Phase::Queue => (
            say!("behind earlier requests on the connection"),
            Some("The latency breakdown (--table latency) shows what the earlier ones wait for"),
        ),
        Phase::SlowFollower => (
            say!("waiting for a follower"),
            Some("Check the followers' load, and their links to the leader"),
        ),
        _ => (say!("at {server}", server), None),
    };
    let text = say!(
        ". {share} % of the time is spent {place}",
        share = measured(percent),
        place
    );
    Some(MajorShare { phase, text, remedy })
}
