//! Rules for Produce requests that take long at the broker.

use foldhash::HashMap;

use super::breakdowns::{AssessedBreakdown, cause, rate, unhindered, where_to_look};
use crate::facts::client::ClientKey;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::sentence::{Argument, say};
use crate::state::State;
use crate::state::latency::breakdown::{ConnectionRole, Phase, SlowRequests};
use crate::thresholds::{BRIEF, NOTICEABLE_DELAY};
use crate::util::time::TimeDelta;

/// Finds followers for which writes wait.
pub(crate) static FOLLOWER: EndCheck = EndCheck {
    rule: cause("follower_slow", "Produce requests wait for one slow follower"),
    look: follower,
};
/// Finds producers that send more requests than the broker finishes.
pub(crate) static QUEUE: EndCheck = EndCheck {
    rule: cause("request_queueing", "Produce requests wait behind each other"),
    look: queue,
};
/// Finds brokers that take long for each write.
pub(crate) static BROKER: EndCheck = EndCheck {
    rule: cause("produce_slow", "Broker is slow to process Produce requests"),
    look: broker,
};

/// Why writes are slow.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SlowCause {
    /// This follower takes this time of each.
    Follower(i32, TimeDelta),
    Queue,
    Broker,
}

/// A producer whose writes are slow.
pub(crate) struct Slow<'a> {
    /// The breakdown of the producer with the broker.
    pub(crate) of: AssessedBreakdown<'a>,
    why: SlowCause,
    /// The means. Pauses of a broker hit only a few requests, so a median would hide them.
    queue: TimeDelta,
    service: TimeDelta,
    /// The service at its fastest broker, if that is far shorter.
    elsewhere: Option<TimeDelta>,
}

impl Slow<'_> {
    /// Whether the producer waits most of the time and for long, or for seconds.
    pub(crate) fn holds_up(&self) -> bool {
        // A producer may pipeline many requests on purpose.
        if self.why == SlowCause::Queue && self.queue * 2 < SlowRequests::THRESHOLD {
            return false;
        }
        let is_long = self.queue + self.service >= NOTICEABLE_DELAY * 2 || self.elsewhere.is_some();
        self.of.phases.captured() >= BRIEF
            && ((is_long && self.of.is_saturated()) || self.of.slow_requests().is_some_and(|(_, is_over)| !is_over))
    }
}

/// The producers with enough writes to a broker, each with their mean service.
fn timed(state: &State) -> impl Iterator<Item = (AssessedBreakdown<'_>, TimeDelta)> {
    unhindered(ConnectionRole::Producer, state)
        .filter(|it| it.load.timed >= 5)
        .filter_map(|it| Some((it, it.load.mean(it.load.service)?)))
}

/// The producers whose writes to a broker are slow, and still are at the end.
pub(crate) fn slow(state: &State) -> impl Iterator<Item = Slow<'_>> {
    let mut fastest: HashMap<ClientKey, TimeDelta> = HashMap::default();
    for (it, service) in timed(state) {
        fastest
            .entry(it.key.client)
            .and_modify(|known| *known = service.min(*known))
            .or_insert(service);
    }
    timed(state).filter_map(move |(it, service)| {
        let load = it.load;
        let serving = it.phases.sum(&Phase::SERVING);
        let queue = it.load.mean(it.load.queue)?;
        // The first write to a partition may wait for its leader.
        let usual = (load.service - load.longest) / i64::from(load.timed - 1);
        let is_full = load.timed >= 20 && it.phases.percent(&Phase::SERVING) >= 80 && load.queued >= load.timed / 2;
        let elsewhere =
            Some(fastest[&it.key.client]).filter(|other| *other * 5 <= usual && queue + usual >= NOTICEABLE_DELAY);
        let why = match it.followers.iter().max_by_key(|(_, time)| *time) {
            Some(&(follower, time)) if time * 2 >= serving => SlowCause::Follower(follower, time / load.timed.into()),
            _ if is_full && elsewhere.is_none() && queue >= service * 10 => SlowCause::Queue,
            _ => SlowCause::Broker,
        };
        let is_past = it
            .slow_requests()
            .is_some_and(|(slow, is_over)| is_over && slow.phases.sum(&Phase::SERVING) * 2 >= serving);
        let is_slow = usual >= NOTICEABLE_DELAY || is_full || elsewhere.is_some();
        if !is_slow || is_past {
            return None;
        }
        Some(Slow {
            of: it,
            why,
            queue,
            service,
            elsewhere,
        })
    })
}

fn follower(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |it: Slow| {
        let SlowCause::Follower(follower, time) = it.why else {
            return None;
        };
        let client = it.of.key.client;
        let time = Argument::Time(time);
        let service = Argument::Time(it.service);
        let cause = say!(
            "Produce requests of {client} wait for follower {follower} (acks=all): it accounts for {time} of the {service} per request",
            client,
            follower,
            time,
            service
        );
        let remedy = say!(
            "Check the load, the disks and the GC pauses of broker {follower}, and its link to the leader",
            follower
        );
        Some(it.of.conclude(cause, remedy))
    };
    slow(state).filter_map(conclude).collect()
}

fn queue(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |it: Slow| {
        let client = it.of.key.client;
        let load = it.of.load;
        let queue = Argument::Time(it.queue);
        let requests = rate(1, it.service);
        let records =
            Some((load.records as f64 / f64::from(load.requests)).round() as i64).filter(|records| *records > 0);
        let each = records.map(|records| match records {
            1 => say!(", with one record in each"),
            _ => say!(", with {records} records in each", records = Argument::Measure(records)),
        });
        let cause = say!(
            "Requests of {client} queue up for {queue}: it sends more than the {requests} per second that a broker serves on one connection{each}",
            client,
            queue,
            requests,
            each
        );
        let remedy = say!(
            "Send fewer, larger requests: raise `linger.ms` and `batch.size`. If {service} for one is too much, look at {server} and its followers",
            service = Argument::Time(it.service),
            server = it.of.key.server
        );
        it.of.conclude(cause, remedy)
    };
    slow(state)
        .filter(|it| it.why == SlowCause::Queue)
        .map(conclude)
        .collect()
}

fn broker(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |it: Slow| {
        let client = it.of.key.client;
        let server = it.of.key.server;
        let service = Argument::Time(it.service);
        let compared = it
            .elsewhere
            .map(|other| say!(", and another broker only {other}", other = Argument::Time(other)));
        let queued = (it.queue >= NOTICEABLE_DELAY).then(|| {
            say!(
                ". Each also waits for {queue} behind those before it",
                queue = Argument::Time(it.queue)
            )
        });
        let fewer = (queued.is_some() && compared.is_none())
            .then(|| say!(". Fewer, larger requests help, too: raise `linger.ms`"));
        let cause = say!(
            "{server} takes {service} for each Produce request of {client}{compared}{queued}",
            server,
            service,
            client,
            compared,
            queued
        );
        let remedy = say!(
            "{look}{fewer}",
            look = where_to_look(&it.of.phases, server, state),
            fewer
        );
        it.of.conclude(cause.symptom(), remedy)
    };
    slow(state)
        .filter(|it| it.why == SlowCause::Broker)
        .map(conclude)
        .collect()
}
