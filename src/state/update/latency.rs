//! Updates the accounts and the habits from frames, and from calls that end.

use crate::bytes::pdu::{ConnectionId, PduRef};
use crate::bytes::tape::StructView;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::facts::fetch::{self, FetchConfig};
use crate::facts::produce;
use crate::net::correlation::Exchange;
use crate::net::recognize::Side;
use crate::net::tcp_timing::{TcpHeader, WindowScale};
use crate::schema::messages::*;
use crate::state::State;
use crate::state::connection::{Connection, PendingRequest, is_regular_api, is_workload_api};
use crate::state::latency::breakdown::{
    BreakdownKey, ConnectionRole, LatencyBreakdown, NOTICEABLE_DELAY, Phase, SlowRequests,
};
use crate::state::latency::followers::FollowerAck;
use crate::state::latency::patterns::{ClientPatterns, ProduceSample, has_lingered};
use crate::state::latency::tracker::{ExchangeLatency, ExchangeTimes, FetchStats, LatencyTracker, ResponseOutcome};
use crate::state::occurrences::Occurrences;

/// The calls whose service includes the wait for followers: a coordinator writes them to a topic of its own.
const REPLICATED: [i16; 6] = [
    OFFSET_COMMIT_REQUEST.key,
    TXN_OFFSET_COMMIT_REQUEST.key,
    INIT_PRODUCER_ID_REQUEST.key,
    ADD_PARTITIONS_TO_TXN_REQUEST.key,
    ADD_OFFSETS_TO_TXN_REQUEST.key,
    END_TXN_REQUEST.key,
];
const FETCHES: [i16; 2] = [FETCH_REQUEST.key, SHARE_FETCH_REQUEST.key];

/// A frame of a connection has come.
pub(crate) fn on_tcp_header(id: ConnectionId, tick: &TcpHeader, state: &mut State) {
    let (connection, times) = state.connection_and_latency_mut(id);
    let own = tick.sender as usize;
    let other = tick.sender.other() as usize;
    // With acks=0, no response shows that a producer waits. If its buffer is full, it does so also between two requests.
    let is_inside = connection.flows[own].is_inside_message()
        || (connection.is_one_way && connection.latency.wire.is_released_by_ack(tick));
    if let Some(sample) = connection.latency.wire.on_segment(tick, is_inside) {
        let delay = times
            .delays
            .entry((connection.endpoints[own].host, connection.endpoints[other].host));
        connection.latency.wire.round_trips[own] = Some(delay.add_sample(sample, tick.scale != WindowScale::Unknown));
        connection.latency.is_delay_reliable = delay.is_reliable();
    }
}

/// A request of this API is complete. Returns whether it has shared a segment with the one before.
pub(crate) fn on_request(api: i16, (began, now): (Timestamp, Timestamp), connection: &mut Connection) -> bool {
    let clock = &mut connection.latency;
    clock.role = match clock.role {
        _ if connection.fetch_config.replica_id.is_some() || connection.requesters.last().is_some() => {
            ConnectionRole::Cluster
        }
        ConnectionRole::Other if api == PRODUCE_REQUEST.key => ConnectionRole::Producer,
        ConnectionRole::Other if FETCHES.contains(&api) => ConnectionRole::Consumer,
        job => job,
    };
    std::mem::replace(&mut clock.last_request_at, now) == began
}

/// A follower sends a Fetch request. Its connection still has the offsets of the one before.
pub(crate) fn on_follower_fetch(view: &StructView, id: ConnectionId, now: Timestamp, state: &mut State) {
    let (connection, times) = state.connection_and_latency_mut(id);
    let Some((follower, leader)) = connection.fetch_config.replica_id.zip(connection.server()) else {
        return;
    };
    for asked in fetch::partitions(FETCH_REQUEST.id, view) {
        if let Some(before) = connection
            .fetch_offsets
            .get(&asked.key())
            .filter(|before| **before < asked.offset)
        {
            let confirmation = FollowerAck {
                follower,
                partition: asked.index,
                offsets: *before..asked.offset,
                time: now,
            };
            times.follower_acks.entry(leader.host).add(confirmation);
        }
    }
}

/// A leader answers a write with `acks=all`.
pub(crate) fn find_slowest_follower(view: &StructView, id: ConnectionId, asked_at: Timestamp, state: &mut State) {
    /// A request has few partitions with many records, or they are alike.
    const MOST_PARTITIONS: usize = 16;
    let connection = state.connection(id);
    let Some(confirmations) = connection
        .server()
        .and_then(|leader| state.latency.follower_acks.get(&leader.host))
    else {
        return;
    };
    let since = connection
        .latency
        .accounted_until
        .map_or(asked_at, |booked| booked.max(asked_at));
    let mut all = smallvec::SmallVec::<[_; MOST_PARTITIONS]>::new();
    produce::for_each_appended(view, &state.names, |target, offset, _| {
        all.extend(
            target
                .partition
                .filter(|_| all.len() < MOST_PARTITIONS)
                .map(|number| (number, offset)),
        )
    });
    let stragglers = all
        .into_iter()
        .filter_map(|(number, offset)| confirmations.slowest_follower(number.into(), offset, since));
    state.connection_mut(id).latency.outcome.slowest_follower = stragglers.max_by_key(|it| it.to);
}

/// A call ends: with a response that has begun at `answered`, or with its request if that gets none.
pub(crate) fn on_exchange_end(
    call: &Exchange<PendingRequest>,
    answered: Option<Timestamp>,
    (id, side): (ConnectionId, Side),
    seen: PduRef,
    state: &mut State,
) {
    let (connection, times) = state.connection_and_latency_mut(id);
    let client = connection.client_key(side, call.request);
    let fetching = connection.fetch_config;
    let key = BreakdownKey {
        client,
        server: connection.endpoints[side.other() as usize],
        role: connection.latency.role,
    };
    let clock = &mut connection.latency;
    let exchange = exchange(call, answered.map(|first| (first, seen.time)), side, (clock, fetching));
    let booking = clock.account_exchange(&exchange);
    let ended = FinishedExchange {
        call,
        seen,
        side,
        booking: &booking,
        fetching,
        outcome: std::mem::take(&mut clock.outcome),
    };
    ended.count(
        times.breakdowns.get_or_insert_with(key, || LatencyBreakdown::new(seen)),
        clock,
    );
    if answered.is_some() {
        times.timings.add(seen.pdu, booking.timing);
    }
    if answered.is_some() && key.role != ConnectionRole::Cluster && !FETCHES.contains(&call.api.0) {
        ended.learn_habit(times.patterns.entry(client), clock);
    }
    clock.last_api = Some(call.api.0);
    clock.last_fetch = ended.outcome.fetch.unwrap_or(clock.last_fetch);
}

/// A response comes whose request is not in the capture.
pub(crate) fn on_unmatched_response((id, side): (ConnectionId, Side), seen: PduRef, state: &mut State) {
    let (connection, times) = state.connection_and_latency_mut(id);
    let client = connection.client_key(side, seen.pdu);
    let server = connection.endpoints[side.other() as usize];
    let shares = connection.latency.account_unmatched_response(side, seen.time);
    connection.latency.outcome = ResponseOutcome::default();
    let account = times.breakdowns.get_mut(&BreakdownKey {
        client,
        server,
        role: connection.latency.role,
    });
    account.into_iter().for_each(|account| account.phases.add(&shares));
}

/// The times of a call, and who owns those that depend on its content.
fn exchange(
    call: &Exchange<PendingRequest>,
    response: Option<(Timestamp, Timestamp)>,
    client: Side,
    (clock, fetching): (&LatencyTracker, FetchConfig),
) -> ExchangeTimes {
    let api = call.api.0;
    let sending = call.fact.info.produce();
    let last = clock.last_fetch;
    let began = call.fact.first_byte_at;
    let haul = clock.outcome.fetch.unwrap_or_default();
    let lingers = || {
        let pause = began - clock.delay(client) - clock.accounted_until?;
        has_lingered(age(call, clock, client), pause).then_some(())
    };
    let has_work = match FETCHES.contains(&api) {
        true => last.has_backlog || (last.records > 0 && haul.records > 0),
        false => last.has_backlog || lingers().is_some(),
    };
    let may_wait = FETCHES.contains(&api) && (!last.has_backlog || haul.bytes < fetching.min_bytes.into());
    ExchangeTimes {
        client,
        request: (began, call.sent_at),
        response,
        before: if has_work { Phase::Client } else { Phase::Idle },
        may_wait: if may_wait { fetching.max_wait } else { TimeDelta::ZERO },
        serving: match api {
            _ if sending.is_some_and(|it| it.is_acks_all) || REPLICATED.contains(&api) => Phase::Replication,
            _ if call.waits_for_group() => Phase::Rebalance,
            _ => Phase::Broker,
        },
    }
}

/// The age of the first record in a request when it has left its client.
fn age(call: &Exchange<PendingRequest>, clock: &LatencyTracker, client: Side) -> Option<TimeDelta> {
    Some(call.fact.first_byte_at - clock.delay(client) / 2 - call.fact.info.produce()?.first_timestamp?)
}

/// A call that has ended.
#[derive(Clone, Copy)]
struct FinishedExchange<'a> {
    call: &'a Exchange<PendingRequest>,
    seen: PduRef,
    /// The side of the client.
    side: Side,
    booking: &'a ExchangeLatency,
    fetching: FetchConfig,
    outcome: ResponseOutcome,
}

impl FinishedExchange<'_> {
    /// Adds it to its account. The clock still has the API of the call before.
    fn count(&self, account: &mut LatencyBreakdown, clock: &mut LatencyTracker) {
        let FinishedExchange {
            call,
            seen,
            side,
            booking,
            ..
        } = *self;
        let api = self.call.api.0;
        account.exchanges = Occurrences::after(Some(account.exchanges), seen);
        account.phases.add(&booking.before);
        account.phases.add(&booking.during);
        account.round_trip = clock.round_trip().or(account.round_trip);
        account.is_captured_at_broker = clock.delay(side.other()) < clock.delay(side);
        account.has_worked |= is_workload_api(api);
        account.sent += clock.wire.take_stats(side);
        account.received += clock.wire.take_stats(side.other());
        if let Some(straggler) = self.outcome.slowest_follower {
            account.record_follower_wait(straggler.follower, booking.during[Phase::SlowFollower]);
        }
        if let Some(haul) = self.outcome.fetch {
            self.count_haul(haul, account);
        }
        if clock.role == ConnectionRole::Other
            || clock.role == ConnectionRole::Cluster
            || api == PRODUCE_REQUEST.key
            || FETCHES.contains(&api)
        {
            self.count_load(account);
        }
        let Some((queue, _)) = booking.timing.queue_and_service else {
            return;
        };
        match clock.last_api.filter(|_| queue >= NOTICEABLE_DELAY) {
            Some(before) if FETCHES.contains(&before) && !FETCHES.contains(&api) && is_workload_api(api) => {
                let earlier = account.behind_fetch.as_deref().copied();
                let now = (
                    Occurrences::after(earlier.map(|(seen, _)| seen), seen),
                    earlier.map_or(queue, |(_, sum)| sum + queue),
                );
                **account.behind_fetch.get_or_insert_with(|| Box::new(now)) = now;
            }
            // On a connection with long polls or rebalances, the queue is asked for.
            Some(_) if clock.role != ConnectionRole::Producer && api != OFFSET_COMMIT_REQUEST.key => {}
            _ => self.count_if_slow(call.fact.first_byte_at, account),
        }
    }

    fn count_load(&self, LatencyBreakdown { load, .. }: &mut LatencyBreakdown) {
        let sent = self.call.fact.info.produce().map(|sending| sending.records.into());
        load.requests = load.requests.saturating_add(1);
        load.records = load
            .records
            .saturating_add(sent.or(self.outcome.fetch.map(|haul| haul.records)).unwrap_or(0));
        load.coalesced = load.coalesced.saturating_add(self.call.fact.shares_segment.into());
        if let Some((queue, service)) = self.booking.timing.queue_and_service {
            let own =
                (service - self.booking.timing.long_poll - self.booking.during[Phase::Throttle]).max(TimeDelta::ZERO);
            load.timed = load.timed.saturating_add(1);
            load.queued = load.queued.saturating_add((queue >= NOTICEABLE_DELAY).into());
            load.queue = load.queue + queue;
            load.service = load.service + own;
            load.longest = load.longest.max(own);
        }
    }

    fn count_haul(&self, haul: FetchStats, LatencyBreakdown { fetches: reads, .. }: &mut LatencyBreakdown) {
        /// librdkafka's default of `fetch.queue.backoff.ms`.
        const BACKOFF: std::ops::Range<TimeDelta> = TimeDelta::from_millis(950)..TimeDelta::from_millis(1100);
        let FetchConfig {
            max_wait: wait,
            min_bytes,
            limits,
            ..
        } = self.fetching;
        let pause = self.booking.before[Phase::Client];
        let asked = self.booking.timing.long_poll;
        if haul.has_backlog {
            reads.with_backlog = reads.with_backlog.saturating_add(1);
            reads.bytes = reads.bytes.saturating_add(haul.bytes);
            reads.limits = limits;
        }
        reads.pauses = reads.pauses.saturating_add((pause >= NOTICEABLE_DELAY).into());
        reads.backoffs = reads.backoffs.saturating_add(BACKOFF.contains(&pause).into());
        if haul.records > 0
            && haul.bytes < min_bytes.into()
            && asked >= SlowRequests::THRESHOLD.max(wait * 9 / 10) - NOTICEABLE_DELAY
        {
            reads.held_back = reads.held_back.saturating_add(1);
            reads.held_for = (wait, min_bytes);
        }
    }

    fn count_if_slow(&self, began: Timestamp, account: &mut LatencyBreakdown) {
        let whole = self.seen.time - began;
        let mut shares = self.booking.during;
        let unasked = whole - shares.sum(&[Phase::LongPoll, Phase::Rebalance]) - self.booking.before[Phase::Throttle];
        // A broker that has just started takes long for its first greetings and logins.
        if unasked >= SlowRequests::THRESHOLD && is_regular_api(self.call.api.0) {
            (shares[Phase::LongPoll], shares[Phase::Rebalance]) = (TimeDelta::ZERO, TimeDelta::ZERO);
            shares[Phase::Queue] = (unasked - shares.total()).max(TimeDelta::ZERO);
            account.record_slow_request(self.call.api.0, began, &shares);
        }
    }

    fn learn_habit(&self, habits: &mut ClientPatterns, clock: &LatencyTracker) {
        let FinishedExchange {
            call,
            seen,
            side,
            outcome,
            ..
        } = *self;
        let busy = self.booking.during.sum(&Phase::BUSY);
        if let Some(sends) = habits.produce.as_deref_mut() {
            sends.busy = sends.busy + busy;
            sends.transactions = sends
                .transactions
                .saturating_add((call.api.0 == END_TXN_REQUEST.key).into());
        }
        match (call.fact.info.produce(), outcome.commit) {
            _ if outcome.has_error || !call.fact.is_complete => {}
            (Some(sending), _) => {
                let began = call.fact.first_byte_at;
                let delay = clock.delay(side);
                let is_delay_sure = clock.is_delay_reliable;
                habits.record_produce(
                    ProduceSample {
                        began,
                        delay,
                        is_delay_sure,
                        records: sending.records,
                        age: age(call, clock, side),
                        round_trip: clock.round_trip(),
                    },
                    seen,
                );
            }
            (_, Some(step)) => habits.record_commit(step, busy, seen),
            _ if call.api.0 == METADATA_REQUEST.key => habits.record_metadata(busy, seen),
            _ => {}
        }
    }
}
