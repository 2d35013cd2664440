//! Divides the time of a connection into phases, from each response to the next.
//!
//! All timestamps are taken at the capture point. They are corrected by the round-trip time to each side, so the result
//! is the same wherever the capture was made.

use std::ops::Range;

use kraft_net::{Side, StallCause, TcpStall, TcpTiming};
use kraft_protocol::util::{TimeDelta, Timestamp};

use super::breakdown::{ConnectionRole, Phase, PhaseTimes};
use super::followers::SlowestFollower;
use super::patterns::CommitProgress;
use crate::facts::FetchedPartition;

/// The totals of a Fetch response to a consumer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FetchStats {
    /// The number of offsets that the batches cover.
    pub(crate) records: u64,
    /// The size of the batches, in bytes.
    pub(crate) bytes: u64,
    /// Whether more records are waiting in any partition.
    pub(crate) has_backlog: bool,
}

impl FetchStats {
    /// Adds up the partitions of one response.
    pub(crate) fn of(partitions: &[FetchedPartition]) -> FetchStats {
        let mut stats = FetchStats::default();
        for partition in partitions {
            let records = partition.next_offset.abs_diff(partition.fetch_offset);
            stats.records = stats.records.saturating_add(records);
            stats.bytes += partition.batches.len() as u64;
            stats.has_backlog |= partition.lag() > 0;
        }
        stats
    }
}

/// The content of a response, as far as it affects the latency breakdown.
#[derive(Clone, Copy, Debug, Default)]
pub struct ResponseOutcome {
    /// The throttle time in the response.
    pub throttle: TimeDelta,
    /// Whether the response has an error.
    pub has_error: bool,
    /// The totals of a Fetch response to a consumer.
    pub(crate) fetch: Option<FetchStats>,
    /// The progress of an offset commit.
    pub(crate) commit: Option<CommitProgress>,
    /// The follower for which a Produce request had to wait.
    pub(crate) slowest_follower: Option<SlowestFollower>,
    /// Whether a Produce request is known to have had no follower to wait for.
    pub(crate) lacks_followers: bool,
}

/// Attributes the time of one connection to phases, one exchange after the other.
#[derive(Debug, Default)]
pub struct LatencyTracker {
    /// The round-trip times and stalls that TCP shows.
    pub wire: TcpTiming,
    /// Whether the round-trip times were measured at the start of a connection. Otherwise, they may include the wait
    /// for the next message.
    pub(crate) is_delay_reliable: bool,
    /// The purpose of the connection.
    pub role: ConnectionRole,
    /// The end of the last response. All time up to here has been attributed.
    pub accounted_until: Option<Timestamp>,
    /// The last period in which the broker has held a request or throttled the connection on purpose, or may have.
    last_hold: Range<Timestamp>,
    /// The API key of the last response.
    pub(crate) last_api: Option<i16>,
    /// The throttle time in the last response.
    pub(crate) throttle: TimeDelta,
    /// The totals of the last Fetch response.
    pub(crate) last_fetch: FetchStats,
    /// The time of the last byte of the last request.
    pub(crate) last_request_at: Timestamp,
    /// The content of the response that is being processed.
    pub outcome: ResponseOutcome,
}

/// The times at which a message passed the capture point.
#[derive(Clone, Copy, Debug)]
pub struct MessageTimes {
    /// The time of the first byte.
    pub first_byte: Timestamp,
    /// The time of the last byte.
    pub(crate) last_byte: Timestamp,
}

/// The timestamps of a request and its response, and the phases that depend on their content.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExchangeTimes {
    /// The side of the client.
    pub(crate) client: Side,
    /// The times of the request.
    pub(crate) request: MessageTimes,
    /// The times of the response; `None` if the request gets no response.
    pub(crate) response: Option<MessageTimes>,
    /// The phase of the time before the request.
    pub(crate) phase_before: Phase,
    /// The longest time that the broker may have spent in a long poll.
    pub(crate) max_long_poll: TimeDelta,
    /// The phase of the service time after the long poll.
    pub(crate) service_phase: Phase,
}

/// The durations of one exchange.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timing {
    /// The time from the first byte of the request to its last.
    pub sending: TimeDelta,
    /// The part of the service time in which the broker waited for new records, as the request allowed.
    pub long_poll: TimeDelta,
    /// The part of the queue time in which the connection was throttled, or an earlier request was held in a long poll or
    /// for a rebalance.
    pub behind_hold: TimeDelta,
    /// The queue time and the service time; `None` if the capture lacks messages before the response.
    ///
    /// The queue time is the wait behind earlier requests. The service time runs from there to the first byte of the
    /// response, without the waits for retransmissions.
    pub queue_and_service: Option<(TimeDelta, TimeDelta)>,
}

/// The time that one exchange adds to a latency breakdown.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExchangeLatency {
    /// The time from the previous response until the client began to send the request.
    pub(crate) before: PhaseTimes,
    /// The time from there to the end of the response.
    pub(crate) during: PhaseTimes,
    /// The durations of the exchange itself.
    pub(crate) timing: Timing,
}

/// Moves forward in time and attributes each moment to one phase. Time that it has passed is never attributed again.
struct PhaseCursor<'a> {
    position: Timestamp,
    stalls: &'a [TcpStall],
    client: Side,
    times: PhaseTimes,
}

impl<'a> PhaseCursor<'a> {
    fn new(position: Timestamp, stalls: &'a [TcpStall], client: Side) -> PhaseCursor<'a> {
        PhaseCursor {
            position,
            stalls,
            client,
            times: PhaseTimes::default(),
        }
    }

    /// Attributes the time up to `until` to `phase`, except for the parts in which TCP was stalled.
    fn advance(&mut self, phase: Phase, until: Timestamp) {
        if until <= self.position {
            return;
        }

        let mut remaining = until - self.position;
        for stall in self.stalls {
            let overlap = (stall.to.min(until) - stall.from.max(self.position)).max(TimeDelta::ZERO);
            let stall_phase = self.phase_during_stall(stall, phase);
            self.times[stall_phase] = self.times[stall_phase] + overlap;
            remaining = remaining - overlap;
        }
        self.times[phase] = self.times[phase] + remaining;
        self.position = until;
    }

    /// The phase that replaces `phase` while TCP is stalled.
    fn phase_during_stall(&self, stall: &TcpStall, phase: Phase) -> Phase {
        // A broker does not read its socket while it throttles a client or handles a request, so its zero window is
        // then only a symptom.
        if phase == Phase::Throttle {
            return phase;
        }
        match stall.cause {
            StallCause::Loss => Phase::Retransmission,
            StallCause::ZeroWindow(side) if side == self.client => Phase::ClientZeroWindow,
            StallCause::ZeroWindow(_) if Phase::SERVING.contains(&phase) => phase,
            StallCause::ZeroWindow(_) => Phase::Broker,
        }
    }
}

impl LatencyTracker {
    /// The round-trip time from the capture point to `side`; zero if it is unknown.
    pub(crate) fn delay(&self, side: Side) -> TimeDelta {
        self.wire.round_trips[side].unwrap_or_default()
    }

    /// The round-trip time between the two sides, or `None` if the time to either side is unknown.
    pub(crate) fn round_trip(&self) -> Option<TimeDelta> {
        Some(self.wire.round_trips[Side::A]? + self.wire.round_trips[Side::B]?)
    }

    /// Attributes the time from the previous response to the end of `exchange`.
    pub(crate) fn account_exchange(&mut self, exchange: &ExchangeTimes) -> ExchangeLatency {
        let client = exchange.client;
        let request = exchange.request;
        let (response_start, end) = match exchange.response {
            Some(response) => (response.first_byte.max(request.last_byte), response.last_byte),
            None => (request.last_byte, request.last_byte),
        };

        // The broker starts on a request when it has arrived, the previous response is out, and its throttle is over.
        let previous_end = self.accounted_until.unwrap_or(request.first_byte);
        let left_client = request.first_byte - self.delay(client);
        let reached_broker = (request.last_byte + self.delay(client.other())).min(response_start);
        let service_start = reached_broker.max(previous_end + self.throttle).min(response_start);
        let long_poll = exchange.max_long_poll.min(response_start - service_start);

        let is_captured = !self.wire.has_missing_bytes;
        let if_captured = |phase| if is_captured { phase } else { Phase::NotCaptured };
        self.wire.has_missing_bytes = false;
        self.wire.flush_zero_windows(end);

        let mut cursor = PhaseCursor::new(previous_end, &self.wire.stalls, client);
        cursor.advance(Phase::Throttle, (previous_end + self.throttle).min(response_start));
        cursor.advance(if_captured(exchange.phase_before), left_client);
        let before = std::mem::take(&mut cursor.times);

        cursor.advance(Phase::Network, request.first_byte);
        cursor.advance(if_captured(Phase::Transfer), request.last_byte);
        cursor.advance(Phase::Network, reached_broker);
        cursor.advance(Phase::LongPoll, service_start + long_poll);

        let loss_before_service = cursor.times[Phase::Retransmission];
        if let Some(follower) = self.outcome.slowest_follower {
            cursor.advance(if_captured(exchange.service_phase), follower.from.min(response_start));
            cursor.advance(if_captured(Phase::SlowFollower), follower.to.min(response_start));
        }
        cursor.advance(if_captured(exchange.service_phase), response_start);
        let loss_during_service = cursor.times[Phase::Retransmission] - loss_before_service;

        cursor.advance(if_captured(Phase::Transfer), end);
        let during = cursor.times;

        let held = if exchange.service_phase == Phase::Rebalance {
            response_start - service_start
        } else {
            long_poll
        };
        let mut timing = Timing {
            sending: request.last_byte - request.first_byte,
            long_poll,
            behind_hold: self.pass_queue(reached_broker..service_start, held),
            queue_and_service: None,
        };
        if is_captured && exchange.response.is_some() {
            let queue = service_start - reached_broker;
            let service = (response_start - service_start - loss_during_service).max(long_poll);
            timing.queue_and_service = Some((queue, service));
        }
        self.finish_exchange(end);
        ExchangeLatency { before, during, timing }
    }

    /// Records that the broker has held a request for the duration `held`, starting at the end of its `queue` period.
    /// Returns the part of `queue` during which the broker was holding an earlier request.
    fn pass_queue(&mut self, queue: Range<Timestamp>, held: TimeDelta) -> TimeDelta {
        let overlap = queue.end.min(self.last_hold.end) - queue.start.max(self.last_hold.start);
        if held > TimeDelta::ZERO {
            self.last_hold = queue.end..queue.end + held;
        }
        overlap.max(TimeDelta::ZERO)
    }

    /// Attributes the time up to a response whose request was not captured. `end` is the time of its last byte.
    pub(crate) fn account_unmatched_response(&mut self, client: Side, end: Timestamp) -> PhaseTimes {
        let mut cursor = PhaseCursor::new(self.accounted_until.unwrap_or(end), &self.wire.stalls, client);
        cursor.advance(Phase::NotCaptured, end);
        let times = cursor.times;

        self.wire.has_missing_bytes = false;
        self.last_hold = self.accounted_until.unwrap_or_default()..end;
        self.last_fetch = FetchStats::default();
        self.finish_exchange(end);
        times
    }

    fn finish_exchange(&mut self, end: Timestamp) {
        self.accounted_until = self.accounted_until.max(Some(end));
        self.throttle = self.outcome.throttle;
        if self.throttle > TimeDelta::ZERO {
            // A request that is still queued may have waited through earlier throttles, too.
            self.last_hold = Timestamp::MIN..end + self.throttle;
        }
        self.wire.stalls.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct TrackerResult {
        phases: PhaseTimes,
        /// The queue time and service time of each exchange, in ms.
        timings: Vec<(i32, i32)>,
    }

    /// Runs a tracker on a connection with these round-trip times to the client and to the broker. Each exchange is the
    /// first and last byte of the request, then those of the response. All times are in ms.
    fn track(round_trips: [i64; 2], exchanges: &[[i64; 4]]) -> TrackerResult {
        let mut tracker = LatencyTracker::default();
        tracker.wire.round_trips = kraft_net::BySide(round_trips).map(|ms| Some(TimeDelta::from_millis(ms)));
        let message = |first_ms, last_ms| MessageTimes {
            first_byte: Timestamp::from_millis(first_ms),
            last_byte: Timestamp::from_millis(last_ms),
        };

        let mut result = TrackerResult {
            phases: PhaseTimes::default(),
            timings: Vec::new(),
        };
        for times in exchanges {
            let latency = tracker.account_exchange(&ExchangeTimes {
                client: Side::A,
                request: message(times[0], times[1]),
                response: Some(message(times[2], times[3])),
                phase_before: Phase::Idle,
                max_long_poll: TimeDelta::ZERO,
                service_phase: Phase::Broker,
            });
            result.phases.add(&latency.before);
            result.phases.add(&latency.during);
            if let Some((queue, service)) = latency.timing.queue_and_service {
                result.timings.push((queue.rounded_millis(), service.rounded_millis()));
            }
        }
        result
    }

    #[test]
    fn the_service_time_does_not_depend_on_the_capture_point() {
        let at_client = track([0, 60], &[[0, 0, 70, 70], [80, 80, 150, 150]]);
        let at_broker = track([60, 0], &[[30, 30, 40, 40], [110, 110, 120, 120]]);
        for result in [at_client, at_broker] {
            assert_eq!(result.timings, [(0, 10); 2]);
            assert_eq!(result.phases[Phase::Idle], TimeDelta::from_millis(10));
        }
    }

    #[test]
    fn pipelined_requests_are_queued_and_the_phases_add_up() {
        let result = track([0, 10], &[[0, 5, 115, 120], [6, 6, 220, 220], [7, 7, 320, 320]]);
        assert_eq!(result.timings, [(0, 100), (104, 100), (203, 100)]);
        assert_eq!(result.phases.total(), TimeDelta::from_millis(320));
        assert_eq!(result.phases[Phase::Broker], TimeDelta::from_millis(300));
        assert_eq!(result.phases[Phase::Transfer], TimeDelta::from_millis(10));
    }
}
