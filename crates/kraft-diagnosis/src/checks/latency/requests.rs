//! Requests to a server take seconds. That is one symptom of the server, whichever clients and APIs show it.

use kraft_protocol::util::{Endpoint, TimeDelta};
use kraft_state::thresholds::{LATE_RESPONSE, MIN_SUSTAINED_TIME, QUIET};
use kraft_state::{BreakdownKey, Phase, PhaseTimes, SlowRequests};

use super::breakdowns::{AssessedBreakdown, where_to_look};
use super::link::{FULL_WINDOW, RETRANSMISSIONS, TRANSFER};
use crate::checks::context::Context;
use crate::checks::wait::{Wait, is_timed};
use crate::checks::words::SEE_BREAKDOWN;
use crate::{
    Argument, Component, Detail, Failure, FailureKind, FailureSink, Recorder, Sentence, api_name, measured, rules, say,
};

rules! {
    /// Fires when a response takes seconds beyond any long poll that its request allows, or a client gets a sustained
    /// series of slow responses from one server. Throttle times, waits for a rebalance or during an outage of that
    /// server, broker registrations and quorum requests do not count. The delay may be in the network rather than the server.
    problem SLOW_RESPONSES = "slow_responses", "Requests to a server take seconds", consequence;
}

/// Checks whether a response is late, or is one of many that its client gets slowly.
pub(in crate::checks) fn on_message(context: &Context, out: &mut Recorder) {
    let Some(exchange) = context.exchange else { return };
    if !out.engine().depth.prepares_report() || context.facts.is_forwarded {
        return;
    }
    // An outage has an entry of its own.
    let is_held_up_by_outage = out.end_wait(context.facts.server, exchange.fact.first_byte_at);
    if is_held_up_by_outage || !is_timed(context.facts.request_info) {
        return;
    }
    let server = Component::Server(context.facts.server);
    let open = out.engine().current(server, &SLOW_RESPONSES);
    let pause = open.map_or(TimeDelta::ZERO, |open| exchange.sent_at - open.failure.last.at.time);
    let was_slow = open.is_some_and(|open| open.requests.contains(&(context.facts.client, context.facts.kind.key)));
    let is_same_api = open.is_some_and(|open| open.failure.attributes.api == Some(context.facts.kind.key));

    let connection = context.connection();
    let Some(wait) = Wait::of(exchange, connection, context.facts.now, context.state) else {
        if was_slow && pause >= MIN_SUSTAINED_TIME {
            out.recovery(server, Detail::Whole, |_| true);
        }
        return;
    };
    let run = sustained_run(context);
    let latency = context.facts.now - wait.began;
    let is_slow = wait.own >= LATE_RESPONSE || run.is_some();
    // A request that has queued behind a late one may still be the slowest of all.
    let is_new_peak = open.is_some_and(|open| {
        Some(latency) > open.failure.peak()
            && pause < TimeDelta::ZERO
            && (is_slow || open.has_client(context.facts.client))
    });
    if !is_new_peak && !is_slow {
        return;
    }
    // Hiccups of different requests do not add up to a long episode.
    let max_pause = if is_same_api { QUIET } else { MIN_SUSTAINED_TIME };
    if !was_slow && pause >= max_pause {
        out.end_without_recovery(server, None, &SLOW_RESPONSES);
    }
    out.failure(server, slow_response(context, &wait, run));
}

/// The run of slow requests that a response continues, if that is more than a hiccup.
fn sustained_run<'a>(context: &Context<'a>) -> Option<&'a SlowRequests> {
    let key = BreakdownKey {
        client: context.facts.client,
        server: context.facts.server,
        role: context.connection().latency.role,
    };
    let breakdown = context.state.latency.breakdowns.get(&key)?;
    let run = breakdown.slow.as_deref()?;
    let continues = context.exchange?.sent_at - run.responses.last.time <= SlowRequests::MAX_GAP;
    (continues && run.is_sustained() && AssessedBreakdown::new(key, breakdown).is_some()).then_some(run)
}

/// The failure for one slow response. Its episode keeps the words of the slowest.
fn slow_response(context: &Context, wait: &Wait, run: Option<&SlowRequests>) -> Failure {
    let facts = context.facts;
    let state = context.state;
    let server = facts.server;
    let request = wait.request;
    let latency = facts.now - wait.began;
    let longest = Argument::Time(latency);
    let left_out = if context.connection().fetch.max_wait_of(facts.kind.key) > TimeDelta::ZERO {
        ", not counting its long poll"
    } else if wait.began > request.time {
        ", not counting the time before the server could read it"
    } else {
        ""
    };
    let slowest = say!(
        "{api} from {client}{left_out}",
        api = api_name(facts.kind.key),
        client = facts.client,
        left_out
    );
    let text = say!(
        "Requests to {server} are slow: responses take up to {longest} ({slowest})",
        server,
        longest = longest.clone(),
        slowest = slowest.example()
    );
    let remedy = match run.and_then(|run| Some((run, where_time_goes(&run.phases, server)?))) {
        Some((run, share)) => share
            .remedy
            .unwrap_or_else(|| where_to_look(&run.phases, server, state)),
        None if state.endpoints.servers.get(server).is_controller => {
            "Check that controller's log for slow events and slow disk writes"
        }
        None => SEE_BREAKDOWN,
    };
    let waited = say!(
        "The request in frame {frame} has waited for {longest}{left_out}",
        frame = request.frame,
        longest,
        left_out
    );
    let start = run.map_or(wait.start(), |run| run.responses.first.into());
    let mut failure = Failure::new(&SLOW_RESPONSES, facts.pdu_ref())
        .shown_by(facts.pdu_ref(), waited)
        .shown_by(request, "The start of the wait")
        .saying(text, remedy)
        .since(start)
        .of_client(facts.client)
        .of_kind(FailureKind::Slow { peak: latency });
    failure.attributes.api = Some(facts.kind.key);
    failure
}

/// The phase in which a client spends most of its time.
pub(super) struct MajorShare {
    pub(super) phase: Phase,
    /// A further sentence for a text: `. 80 % of the time is spent in the client`.
    pub(super) text: Sentence,
    /// Where to look. `None` if the time is spent at the server.
    pub(super) remedy: Option<&'static str>,
}

/// Finds the party to blame for a delay. Returns `None` unless one phase takes at least half of the time.
pub(super) fn where_time_goes(phases: &PhaseTimes, server: Endpoint) -> Option<MajorShare> {
    // A queued request waits for whatever the earlier ones wait for.
    let mut phases = *phases;
    phases[Phase::Queue] = TimeDelta::ZERO;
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
