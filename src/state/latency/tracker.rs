//! Divides the time of a connection among its owners, from each response to the next one.
//!
//! All times are those at the capture point. With the delay to each side, the result is the same wherever that is.

use super::breakdown::{ConnectionRole, Phase, PhaseTimes};
use super::followers::SlowestFollower;
use super::patterns::CommitProgress;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::facts::fetch::FetchedPartition;
use crate::net::recognize::Side;
use crate::net::tcp_timing::{StallCause, TcpStall, TcpTiming};

/// What a Fetch response brings to a consumer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FetchStats {
    /// The number of offsets.
    pub(crate) records: u64,
    /// The size of the batches.
    pub(crate) bytes: u64,
    /// Whether it leaves records behind.
    pub(crate) has_backlog: bool,
}

impl FetchStats {
    /// That of all partitions in a response.
    pub(crate) fn of(partitions: &[FetchedPartition]) -> FetchStats {
        partitions.iter().fold(FetchStats::default(), |haul, it| FetchStats {
            records: haul.records.saturating_add(it.next_offset.abs_diff(it.fetch_offset)),
            bytes: haul.bytes + it.batches.len() as u64,
            has_backlog: haul.has_backlog || it.lag() > 0,
        })
    }
}

/// What the content of a response means for the time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ResponseOutcome {
    /// The pause that it orders.
    pub(crate) throttle: TimeDelta,
    /// Whether it has an error.
    pub(crate) has_error: bool,
    /// What it brings, if it is for a consumer.
    pub(crate) fetch: Option<FetchStats>,
    /// How far it brings a group, if it is for a commit.
    pub(crate) commit: Option<CommitProgress>,
    /// The follower for which a write has waited.
    pub(crate) slowest_follower: Option<SlowestFollower>,
}

/// How far the time of a connection is booked, and what the next time depends on.
#[derive(Debug, Default)]
pub(crate) struct LatencyTracker {
    /// What TCP tells.
    pub(crate) wire: TcpTiming,
    /// Whether its delays are known from the start of a connection. Otherwise, they may include the time to the next message.
    pub(crate) is_delay_reliable: bool,
    /// What the connection is used for.
    pub(crate) role: ConnectionRole,
    /// The end of the last response.
    pub(crate) accounted_until: Option<Timestamp>,
    /// The API of that.
    pub(crate) last_api: Option<i16>,
    /// The pause that it has ordered.
    pub(crate) throttle: TimeDelta,
    /// What the last Fetch response has brought.
    pub(crate) last_fetch: FetchStats,
    /// The end of the last request.
    pub(crate) last_request_at: Timestamp,
    /// What the response that is being read means.
    pub(crate) outcome: ResponseOutcome,
}

/// A request and its response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExchangeTimes {
    /// The side of the client.
    pub(crate) client: Side,
    /// The first and the last byte of the request.
    pub(crate) request: (Timestamp, Timestamp),
    /// Those of the response, unless the request gets none.
    pub(crate) response: Option<(Timestamp, Timestamp)>,
    /// Who owns the time before the request.
    pub(crate) before: Phase,
    /// How long the broker may have waited for records.
    pub(crate) may_wait: TimeDelta,
    /// Who owns the rest of the service.
    pub(crate) serving: Phase,
}

/// The times of a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timing {
    /// From the first byte of the request to its last.
    pub sending: TimeDelta,
    /// The part of the service in which the broker has waited for records, as the client had asked.
    pub long_poll: TimeDelta,
    /// The time in which the request has waited behind earlier ones, and that from then to the first byte of the response, without loss. They are
    /// unknown if the capture lacks messages before the response.
    pub queue_and_service: Option<(TimeDelta, TimeDelta)>,
}

/// What an exchange adds to an account.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExchangeLatency {
    /// The time since the last response, up to the start of the request.
    pub(crate) before: PhaseTimes,
    /// The rest.
    pub(crate) during: PhaseTimes,
    /// The times of the call itself.
    pub(crate) timing: Timing,
}

/// Gives out time in order. Each moment is given once, so nothing is booked of a span that has passed.
struct PhaseCursor<'a> {
    at: Timestamp,
    stalls: &'a [TcpStall],
    client: Side,
    shares: PhaseTimes,
}

impl PhaseCursor<'_> {
    /// Gives the time up to a moment to an owner, unless a direction has stood still.
    fn book(&mut self, owner: Phase, until: Timestamp) {
        if until <= self.at {
            return;
        }
        let mut rest = until - self.at;
        for stall in self.stalls {
            let instead = match stall.cause {
                // A broker does not read while it throttles, or while it serves.
                _ if owner == Phase::Throttle => owner,
                StallCause::Loss => Phase::Retransmission,
                StallCause::ZeroWindow(side) if side == self.client => Phase::ClientZeroWindow,
                StallCause::ZeroWindow(_) if Phase::SERVING.contains(&owner) => owner,
                StallCause::ZeroWindow(_) => Phase::Broker,
            };
            let part = (stall.to.min(until) - stall.from.max(self.at)).max(TimeDelta::ZERO);
            (self.shares[instead], rest) = (self.shares[instead] + part, rest - part);
        }
        (self.shares[owner], self.at) = (self.shares[owner] + rest, until);
    }
}

impl LatencyTracker {
    /// The time from the capture point to a side and back.
    pub(crate) fn delay(&self, side: Side) -> TimeDelta {
        self.wire.round_trips[side as usize].unwrap_or_default()
    }

    /// The time from one side to the other one and back, if it is known.
    pub(crate) fn round_trip(&self) -> Option<TimeDelta> {
        Some(self.wire.round_trips[0]? + self.wire.round_trips[1]?)
    }

    /// Books the time up to the end of an exchange.
    pub(crate) fn account_exchange(&mut self, exchange: &ExchangeTimes) -> ExchangeLatency {
        let ExchangeTimes {
            client,
            request: (first, last),
            response,
            ..
        } = *exchange;
        let (answered, end) = response.map_or((last, last), |(first, end)| (first.max(last), end));
        let previous = self.accounted_until.unwrap_or(first);
        let arrived = (last + self.delay(client.other())).min(answered);
        let start = arrived.max(previous).min(answered);
        let left = first - self.delay(client);
        let asked = exchange.may_wait.min(answered - start);
        let is_seen = !std::mem::take(&mut self.wire.has_missing_bytes);
        let seen = |owner| if is_seen { owner } else { Phase::NotCaptured };
        self.wire.flush_zero_windows(end);
        let mut ledger = PhaseCursor {
            at: previous,
            stalls: &self.wire.stalls,
            client,
            shares: PhaseTimes::default(),
        };
        ledger.book(Phase::Throttle, (previous + self.throttle).min(answered));
        ledger.book(seen(exchange.before), left);
        let before = std::mem::take(&mut ledger.shares);
        ledger.book(Phase::Network, first);
        ledger.book(seen(Phase::Transfer), last);
        ledger.book(Phase::Network, arrived);
        ledger.book(Phase::LongPoll, start + asked);
        let lost_before = ledger.shares[Phase::Retransmission];
        if let Some(SlowestFollower { from, to, .. }) = self.outcome.slowest_follower {
            ledger.book(seen(exchange.serving), from.min(answered));
            ledger.book(seen(Phase::SlowFollower), to.min(answered));
        }
        ledger.book(seen(exchange.serving), answered);
        let service = (answered - start - (ledger.shares[Phase::Retransmission] - lost_before)).max(asked);
        ledger.book(seen(Phase::Transfer), end);
        let during = ledger.shares;
        let queue_and_service = response.filter(|_| is_seen).map(|_| (start - arrived, service));
        self.advance(end);
        ExchangeLatency {
            before,
            during,
            timing: Timing {
                sending: last - first,
                long_poll: asked,
                queue_and_service,
            },
        }
    }

    /// Books the time up to a response whose request is not in the capture.
    pub(crate) fn account_unmatched_response(&mut self, client: Side, end: Timestamp) -> PhaseTimes {
        let mut ledger = PhaseCursor {
            at: self.accounted_until.unwrap_or(end),
            stalls: &self.wire.stalls,
            client,
            shares: PhaseTimes::default(),
        };
        ledger.book(Phase::NotCaptured, end);
        let shares = ledger.shares;
        self.wire.has_missing_bytes = false;
        self.last_fetch = FetchStats::default();
        self.advance(end);
        shares
    }

    fn advance(&mut self, end: Timestamp) {
        self.accounted_until = self.accounted_until.max(Some(end));
        self.throttle = self.outcome.throttle;
        self.wire.stalls.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Books exchanges with these times in ms, on a connection with these delays to the client and to the broker.
    fn booked(delays: [i64; 2], all: &[[i64; 4]]) -> (PhaseTimes, Vec<(i32, i32)>) {
        let mut clock = LatencyTracker::default();
        let mut shares = PhaseTimes::default();
        clock.wire.round_trips = delays.map(|ms| Some(TimeDelta::from_millis(ms)));
        let book = |times: &[i64; 4]| {
            let [q0, q1, r0, r1] = times.map(Timestamp::from_millis);
            let before = Phase::Idle;
            let may_wait = TimeDelta::ZERO;
            let serving = Phase::Broker;
            let booking = clock.account_exchange(&ExchangeTimes {
                client: Side::A,
                request: (q0, q1),
                response: Some((r0, r1)),
                before,
                may_wait,
                serving,
            });
            [booking.before, booking.during]
                .iter()
                .for_each(|more| shares.add(more));
            booking
                .timing
                .queue_and_service
                .map(|(queue, service)| (queue.rounded_millis(), service.rounded_millis()))
        };
        let timings = all.iter().filter_map(book).collect();
        (shares, timings)
    }

    #[test]
    fn the_service_is_the_same_at_either_end() {
        let at_client = booked([0, 60], &[[0, 0, 70, 70], [80, 80, 150, 150]]);
        let at_broker = booked([60, 0], &[[30, 30, 40, 40], [110, 110, 120, 120]]);
        assert_eq!((&at_client.1, &at_broker.1), (&vec![(0, 10); 2], &vec![(0, 10); 2]));
        assert_eq!(
            [at_client.0[Phase::Idle], at_broker.0[Phase::Idle]],
            [TimeDelta::from_millis(10); 2]
        );
    }

    #[test]
    fn a_request_behind_others_is_in_the_queue_and_the_shares_add_up() {
        let (shares, timings) = booked([0, 10], &[[0, 5, 115, 120], [6, 6, 220, 220], [7, 7, 320, 320]]);
        assert_eq!(timings, [(0, 100), (104, 100), (203, 100)]);
        assert_eq!(
            [shares.total(), shares[Phase::Broker], shares[Phase::Transfer]],
            [320, 300, 10].map(TimeDelta::from_millis)
        );
    }
}
