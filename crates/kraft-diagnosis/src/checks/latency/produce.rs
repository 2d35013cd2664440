//! Produce requests take long at the broker.

use foldhash::HashMap;
use kraft_protocol::util::TimeDelta;
use kraft_state::facts::ClientKey;
use kraft_state::thresholds::{MIN_SUSTAINED_TIME, NOTICEABLE_DELAY};
use kraft_state::{ConnectionRole, Phase, SlowRequests, State};

use super::breakdowns::{AssessedBreakdown, Assessment, Bottleneck, Measurements, rate, where_to_look};
use crate::checks::words::SEE_BROKER;
use crate::{Argument, Citation, Finding, node_id, rules, say};

rules! {
    /// Fires when a producer's requests with `acks=all` are slow or queue up at a broker, and the followers' Fetch
    /// requests show that most of the service time is spent waiting for one follower after the others have the records.
    /// This is normal for a follower in a distant data center.
    note FOLLOWER_SLOW = "follower_slow", "Produce requests wait for one slow follower";
    /// Fires when a broker is handling a producer's requests nearly all the time, most of them wait noticeably behind
    /// earlier ones on the connection, and the mean queue time is many times the service time. A producer may pipeline
    /// that many requests on purpose.
    note REQUEST_QUEUEING = "request_queueing", "Produce requests queue behind each other";
    /// Fires when a producer is rarely idle, and its Produce requests to a broker take long on average, or far longer
    /// than at another broker, without one slow follower or queueing alone explaining it. With `acks=all`, the time
    /// includes replication, so followers outside the capture may be the cause.
    note PRODUCE_SLOW = "produce_slow", "Produce requests take long at a broker";
}

const BROKER: Bottleneck = Bottleneck {
    activity: "waiting for the broker",
    remedy: SEE_BROKER,
    may_be_intended: false,
};

/// Adds the producers whose writes are slow.
pub(super) fn assess(measured: &Measurements, state: &State, found: &mut Vec<Assessment>) {
    for it in slow(measured) {
        // Requests that take seconds are reported for the server (`slow_responses`), with their periods. A mean that
        // such outliers skew is meaningless.
        let is_skewed = it.of.account.load.slow_service * 3 > it.of.account.load.service;
        let finding = match (it.why, it.of.current_run()) {
            (SlowCause::Follower(id, _), Some(run)) if is_skewed => {
                found.push(Assessment {
                    client: it.of.key.client,
                    seen: run.responses,
                    finding: Some(follower(&it, id, None)),
                    held_up: None,
                    slow_server: Some(it.of.key.server),
                });
                continue;
            }
            (SlowCause::Broker, Some(_)) => continue,
            (_, None) if is_skewed => continue,
            (SlowCause::Follower(id, time), _) => follower(&it, id, Some(time)),
            (SlowCause::Queue, _) => queue(&it),
            (SlowCause::Broker, None) if it.holds_up() => broker(&it, state),
            // A mean without a cause or an effect is only a number in the tables.
            (SlowCause::Broker, None) => continue,
        };
        let reason = say!(
            "Longest service time: {time}, not counting its queue time",
            time = Argument::Time(it.of.account.load.longest)
        );
        let slowest = it
            .of
            .account
            .load
            .slowest
            .map(|response| Citation::new(response, reason));
        let held_up = it.holds_up().then(|| it.of.held_up(&BROKER, &Phase::SERVING));
        found.extend(it.of.assess(Some(finding.shown_by(slowest)), held_up));
    }
}

/// Why writes are slow.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SlowCause {
    /// The id of a slow follower, and the mean time for which a request waits for it.
    Follower(i32, TimeDelta),
    Queue,
    Broker,
}

/// A producer whose writes are slow.
struct Slow<'a> {
    /// The breakdown of the producer with the broker.
    of: AssessedBreakdown<'a>,
    why: SlowCause,
    /// The mean queue time. `service` is the mean service time.
    queue: TimeDelta,
    service: TimeDelta,
    /// The mean service time at the producer's fastest broker, if that is far shorter.
    elsewhere: Option<TimeDelta>,
}

impl Slow<'_> {
    /// Whether the producer waits most of the time and for long, or for seconds.
    fn holds_up(&self) -> bool {
        // A producer may pipeline many requests on purpose.
        if self.why == SlowCause::Queue && self.queue * 2 < SlowRequests::THRESHOLD {
            return false;
        }
        let is_long = self.queue + self.service >= NOTICEABLE_DELAY * 2 || self.elsewhere.is_some();
        self.of.account.phases.captured() >= MIN_SUSTAINED_TIME
            && ((is_long && self.of.is_saturated()) || self.of.current_run().is_some())
    }
}

/// The producers with enough writes to a broker, each with their mean service time.
fn timed<'a>(measured: &Measurements<'a>) -> impl Iterator<Item = (AssessedBreakdown<'a>, TimeDelta)> {
    measured
        .unhindered(ConnectionRole::Producer)
        .filter(|it| it.account.load.timed >= 5)
        .filter_map(|it| Some((it, it.account.load.mean(it.account.load.service)?)))
}

/// The producers whose writes to a broker are slow on average.
fn slow<'a>(measured: &Measurements<'a>) -> impl Iterator<Item = Slow<'a>> {
    let mut fastest: HashMap<ClientKey, TimeDelta> = HashMap::default();
    for (it, service) in timed(measured) {
        fastest
            .entry(it.key.client)
            .and_modify(|known| *known = service.min(*known))
            .or_insert(service);
    }
    timed(measured).filter_map(move |(it, service)| {
        let load = it.account.load;
        let serving = it.account.phases.sum(&Phase::SERVING);
        let queue = load.mean(load.queue)?;
        // The first write to a partition may wait for its leader.
        let usual = (load.service - load.longest) / i64::from(load.timed - 1);
        let is_full =
            load.timed >= 20 && it.account.phases.percent(&Phase::SERVING) >= 80 && load.queued >= load.timed / 2;
        let elsewhere =
            Some(fastest[&it.key.client]).filter(|other| *other * 5 <= usual && queue + usual >= NOTICEABLE_DELAY);
        let why = match it.account.followers.iter().max_by_key(|(_, time)| *time) {
            Some(&(follower, time)) if time * 2 >= serving => SlowCause::Follower(follower, time / load.timed.into()),
            _ if is_full && elsewhere.is_none() && queue >= service * 10 => SlowCause::Queue,
            _ => SlowCause::Broker,
        };
        let is_slow = usual >= NOTICEABLE_DELAY || is_full || elsewhere.is_some();
        if !is_slow {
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

fn follower(it: &Slow, follower: i32, time: Option<TimeDelta>) -> Finding {
    let client = it.of.key.client;
    let service = Argument::Time(it.service);
    let share = time
        .map(Argument::Time)
        .map(|time| say!(": it accounts for {time} of the {service} per request", time, service));
    let cause = say!(
        "Produce requests from {client} wait for follower {follower} (acks=all){share}",
        client,
        follower = node_id(follower),
        share
    );
    let remedy = say!(
        "See the log and the replica fetcher metrics of broker {follower}",
        follower = node_id(follower)
    );
    FOLLOWER_SLOW.says(cause, remedy)
}

fn queue(it: &Slow) -> Finding {
    let client = it.of.key.client;
    let load = it.of.account.load;
    let queue = Argument::Time(it.queue);
    let requests = rate(1, it.service);
    let records = Some((load.records as f64 / f64::from(load.requests)).round() as i64).filter(|records| *records > 0);
    let each = records.map(|records| match records {
        1 => say!(", with one record in each"),
        _ => say!(", with {records} records in each", records = Argument::Measure(records)),
    });
    let cause = say!(
        "Requests from {client} queue up for {queue}: it sends more than the {requests} per second that a broker serves on one connection{each}",
        client,
        queue,
        requests,
        each
    );
    let remedy = say!(
        "Send fewer, larger requests: raise `linger.ms and batch.size`. If {service} per request is too slow, check {server} and its followers",
        service = Argument::Time(it.service),
        server = it.of.key.server
    );
    REQUEST_QUEUEING.says(cause, remedy)
}

fn broker(it: &Slow, state: &State) -> Finding {
    let client = it.of.key.client;
    let server = it.of.key.server;
    let service = Argument::Time(it.service);
    let compared = it.elsewhere.map(|other| {
        say!(
            ", while another broker takes only {other}",
            other = Argument::Time(other)
        )
    });
    let queued = (it.queue >= NOTICEABLE_DELAY).then(|| {
        say!(
            ". Each also waits for {queue} behind earlier requests",
            queue = Argument::Time(it.queue)
        )
    });
    let cause = say!(
        "{server} takes {service} per Produce request from {client} on average{compared}{queued}",
        server,
        service,
        client,
        compared,
        queued
    );
    let remedy = where_to_look(&it.of.account.phases, server, state);
    PRODUCE_SLOW.says(cause.symptom(), remedy)
}
