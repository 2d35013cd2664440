//! Slow is a way of not working. A client is slow if its lag grows, if its requests take seconds, or if it spends much of
//! its time waiting for one thing while it has more to do.

use foldhash::{HashMap, HashSet};

use super::MarksAtEnd;
use crate::diagnosis::component::{Component, ReaderId};
use crate::diagnosis::marks::{Failure, Persistence};
use crate::diagnosis::symptom::{Bottleneck, Symptom, TimeSpent};
use crate::rules::slow::breakdowns::{AssessedBreakdown, of_clients};
use crate::rules::slow::patterns::{self, Lingering};
use crate::rules::slow::{backlog, produce};
use crate::state::latency::breakdown::{ConnectionRole, Phase, PhaseTimes};
use crate::state::latency::patterns::{ClientPatterns, ProducePattern};
use crate::state::occurrences::Occurrences;
use crate::thresholds::{BRIEF, COSTLY_LOSS, LATE_RESPONSE, SAME_EVENT, SLOW_RECORD};
use crate::util::name::Endpoint;
use crate::util::pdu::PduRef;
use crate::util::time::TimeDelta;

/// The share of its time, in percent, from which a client does little else than wait.
const SATURATED: i64 = 70;

/// Adds the clients that are slow.
pub(super) fn at_end(end: &mut MarksAtEnd) {
    let state = end.state;
    let slow_writes = produce::slow(state).filter(produce::Slow::holds_up);
    let slow_writes: HashSet<_> = slow_writes.map(|slow| slow.of.key).collect();
    for breakdown in of_clients(state) {
        let failure = bottleneck(&breakdown, slow_writes.contains(&breakdown.key)).map(|(by, phases)| {
            held_up(
                by,
                breakdown.phases.percent(phases),
                breakdown.key.server,
                breakdown.exchanges,
            )
        });
        let client = Component::Client(breakdown.key.client, None);
        match (failure, high_latency(&breakdown)) {
            (Some(failure), _) | (None, Some((failure, false))) => end.failure(client, failure),
            (None, Some((failure, true))) => end.episode(client, failure),
            (None, None) => {}
        }
    }

    for (client, patterns) in state.latency.patterns.iter() {
        let failures = [
            patterns.produce.as_deref().and_then(slow_sends),
            slow_commits(patterns),
            slow_lookups(patterns),
        ];
        for failure in failures.into_iter().flatten() {
            end.failure(Component::Client(client, None), failure);
        }
    }
    add_growing_lags(end);
}

/// The mark for a client that is held up. How it batches, and how much it asks of a link, may be intended.
fn held_up(by: Bottleneck, percent: i64, server: Endpoint, seen: Occurrences<PduRef>) -> Failure {
    let percent = percent.clamp(0, 100) as u8;
    let may_be_intended = matches!(by, Bottleneck::Transfer | Bottleneck::RoundTrips | Bottleneck::Linger);
    Failure::new(Symptom::HeldUp { by, percent, server }, seen.last)
        .since(seen.first)
        .lasting(Persistence::Final)
        .may_be_intended(may_be_intended)
}

/// The bottleneck between a client and a server, and the phases that belong to it.
fn bottleneck(breakdown: &AssessedBreakdown, has_slow_writes: bool) -> Option<(Bottleneck, &'static [Phase])> {
    let phases = &breakdown.phases;
    if breakdown.loses_packets() && phases[Phase::Retransmission] >= COSTLY_LOSS {
        Some((Bottleneck::Retransmissions, &[Phase::Retransmission]))
    } else if breakdown.is_unread() && phases[Phase::ClientZeroWindow] >= LATE_RESPONSE {
        Some((Bottleneck::ZeroWindow, &[Phase::ClientZeroWindow]))
    } else if breakdown.transfer_bound_round_trip().is_some() && breakdown.is_saturated() {
        Some((Bottleneck::Transfer, &[Phase::Transfer]))
    } else if has_slow_writes {
        Some((Bottleneck::Broker, &Phase::SERVING))
    } else if breakdown.small_response_size().is_some() && phases.captured() >= BRIEF {
        Some((Bottleneck::RoundTrips, &[Phase::Network, Phase::Broker]))
    } else {
        None
    }
}

/// The mark for requests that take seconds, and whether fast ones have followed.
fn high_latency(breakdown: &AssessedBreakdown) -> Option<(Failure, bool)> {
    let (slow, is_over) = breakdown.slow_requests()?;
    let symptom = Symptom::HighLatency {
        server: breakdown.key.server,
        role: breakdown.key.role,
    };
    Some((
        Failure::repeated(symptom, slow.responses).lasting(Persistence::Final),
        is_over,
    ))
}

/// The mark for a client that has waited for `waited` in all, if that is at least `min_percent` of a while.
fn waiting(by: Bottleneck, waited: TimeDelta, seen: Occurrences<PduRef>, min_percent: i64) -> Option<Failure> {
    let percent = waited.percent_of(seen.duration());
    (seen.duration() >= BRIEF && percent >= min_percent).then(|| held_up(by, percent, Endpoint::UNKNOWN, seen))
}

/// The mark for a producer that waits for each record.
fn slow_sends(sends: &ProducePattern) -> Option<Failure> {
    let seen = sends.responses;
    let is_each_slow = sends.synchronous.mean() >= SLOW_RECORD && !sends.cadence.is_needed;
    let of_round_trips = if patterns::is_synchronous(sends) && is_each_slow {
        waiting(Bottleneck::RoundTrips, sends.synchronous.time, seen, SATURATED)
    } else if patterns::has_transaction_per_record(sends) {
        waiting(Bottleneck::RoundTrips, sends.busy, seen, SATURATED)
    } else {
        None
    };
    let lingers = match patterns::lingering(sends) {
        Some(Lingering::Varying) => sends.lingering.mean() >= SAME_EVENT,
        Some(Lingering::SingleRecords) => sends.lingering.count >= seen.count / 4 * 3,
        Some(Lingering::Batches) | None => false,
    };
    if of_round_trips.is_none() && lingers {
        return waiting(Bottleneck::Linger, sends.lingering.time, seen, 0);
    }
    of_round_trips
}

/// The mark for a consumer that waits for a commit after each record, while further records wait.
fn slow_commits(patterns: &ClientPatterns) -> Option<Failure> {
    let commits = patterns.commits.as_deref()?;
    if !patterns::commits_each(patterns) || commits.with_backlog < commits.responses.count / 4 * 3 {
        return None;
    }
    waiting(Bottleneck::RoundTrips, commits.busy, commits.responses, SATURATED / 2)
}

/// The mark for a producer that waits for metadata as much as it can wait for its records.
fn slow_lookups(patterns: &ClientPatterns) -> Option<Failure> {
    patterns.produce.as_ref()?;
    let lookups = patterns::metadata_storm(patterns)?;
    waiting(Bottleneck::RoundTrips, lookups.total, lookups.responses, SATURATED / 2)
}

/// The phase that takes most of the time in `phases`.
pub(in crate::diagnosis) fn time_spent(phases: &PhaseTimes, server: Endpoint) -> TimeSpent {
    let phase = phases.largest();
    let percent = phases.percent(&[phase]).clamp(0, 100) as u8;
    TimeSpent { phase, percent, server }
}

fn add_growing_lags(end: &mut MarksAtEnd) {
    let state = end.state;
    let mut consumers: Vec<_> = of_clients(state)
        .filter(|breakdown| breakdown.key.role == ConnectionRole::Consumer)
        .collect();
    consumers.sort_by_key(|breakdown| breakdown.fetches.with_backlog);
    let busiest: HashMap<_, _> = consumers
        .into_iter()
        .map(|breakdown| (breakdown.key.client, breakdown))
        .collect();

    for (client, backlog) in backlog::growing(state) {
        let symptom = Symptom::LagGrowing {
            from: backlog.pace.best.lag,
            to: backlog.pace.last.lag,
            is_fetched: backlog.is_fetched,
            spent: busiest
                .get(&client)
                .map(|breakdown| time_spent(&breakdown.phases, breakdown.key.server)),
        };
        let component = match backlog.group {
            Some(group) => Component::GroupPartition(group, backlog.target),
            None => Component::Reader(ReaderId::Consumer(client), backlog.target),
        };
        let failure = Failure::new(symptom, backlog.seen.last).since(backlog.seen.first);
        end.failure(component, failure.of_client(client).lasting(Persistence::Final));
    }
}
