//! The request patterns of a client across all brokers.
//!
//! One connection does not show them: a producer that waits for each record alternates between its brokers, and offset
//! commits use a connection of their own.

use kraft_protocol::util::{PduRef, TimeDelta, Timestamp};

use super::breakdown::TimedResponses;
use crate::model::occurrences::Occurrences;
use crate::thresholds::{IMMEDIATE_SEND, MIN_LINGER};

/// A number of requests, and the sum of a duration that was measured for each.
#[derive(Clone, Copy, Debug, Default)]
pub struct TimeSum {
    /// The number of requests.
    pub count: u32,
    /// The sum of the durations.
    pub time: TimeDelta,
}

impl TimeSum {
    /// Adds a request.
    pub(crate) fn add(&mut self, time: TimeDelta) {
        self.count = self.count.saturating_add(1);
        self.time = self.time + time;
    }

    /// The mean duration.
    pub fn mean(&self) -> TimeDelta {
        self.time / self.count.into()
    }
}

/// The request patterns of one client.
#[derive(Clone, Debug, Default)]
pub struct ClientPatterns {
    /// The pattern of the Produce requests.
    pub produce: Option<Box<ProducePattern>>,
    /// The pattern of the offset commits.
    pub commits: Option<Box<CommitPattern>>,
    /// The successful Metadata responses, with the total latency of all but the first.
    pub metadata: Option<Box<TimedResponses>>,
}

impl ClientPatterns {
    /// Counts a Produce request and its successful response.
    pub(crate) fn record_produce(&mut self, request: ProduceSample, response: PduRef) {
        match &mut self.produce {
            Some(pattern) => pattern.record(request, response),
            None => self.produce = Some(Box::new(ProducePattern::new(request, response))),
        }
    }

    /// Counts a successful offset commit that has kept its connection busy for `latency`.
    pub(crate) fn record_commit(&mut self, progress: CommitProgress, latency: TimeDelta, response: PduRef) {
        let pattern = match &mut self.commits {
            Some(pattern) => {
                pattern.responses.record(response);
                pattern.busy = pattern.busy + latency;
                pattern
            }
            None => self.commits.insert(Box::new(CommitPattern {
                responses: Occurrences::once(response),
                single_record: 0,
                with_backlog: 0,
                busy: TimeDelta::ZERO,
            })),
        };
        if progress.records == 1 {
            pattern.single_record = pattern.single_record.saturating_add(1);
        }
        if progress.has_backlog {
            pattern.with_backlog = pattern.with_backlog.saturating_add(1);
        }
    }

    /// Counts a successful Metadata request that has kept its connection busy for `latency`.
    pub(crate) fn record_metadata(&mut self, latency: TimeDelta, response: PduRef) {
        match &mut self.metadata {
            Some(responses) => responses.record(response, latency),
            // The measured period starts at the first response, so the first latency lies before it.
            None => self.metadata = Some(Box::new(TimedResponses::new(response, TimeDelta::ZERO))),
        }
    }
}

/// The measurements of one Produce request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProduceSample {
    /// The time of the first byte of the request.
    pub(crate) began: Timestamp,
    /// The round-trip time from the capture point to the client.
    pub(crate) client_delay: TimeDelta,
    /// Whether `client_delay` is reliable.
    pub(crate) is_delay_reliable: bool,
    /// The number of records in the request.
    pub(crate) records: u32,
    /// The age of the first record when the request was sent. Its timestamp is from the client's clock.
    pub(crate) record_age: Option<TimeDelta>,
    /// The round-trip time between client and broker.
    pub(crate) round_trip: Option<TimeDelta>,
}

/// The pattern of a client's successful Produce requests.
#[derive(Clone, Copy, Debug)]
pub struct ProducePattern {
    /// The number of responses, with the first and the last one.
    pub responses: Occurrences<PduRef>,
    /// The number of produced records.
    pub records: u64,
    /// The number of requests that were sent before the previous response had arrived.
    pub pipelined: u32,
    /// The requests that were sent right after the previous response, each with the time from response to response.
    pub synchronous: TimeSum,
    /// The requests whose first record was created right after the previous response but sent much later
    /// (`linger.ms`), each with that delay.
    pub lingering: TimeSum,
    /// The shortest delay in `lingering`. A timer causes the same delay each time.
    pub shortest_linger: Option<TimeDelta>,
    /// The regularity of the requests.
    pub cadence: SendCadence,
    /// The round-trip time at the last request.
    pub round_trip: Option<TimeDelta>,
    /// The number of transactions that were ended since the first request.
    pub transactions: u32,
    /// The total latency of all requests of the client since the first Produce request.
    pub busy: TimeDelta,
}

impl ProducePattern {
    fn new(request: ProduceSample, response: PduRef) -> ProducePattern {
        ProducePattern {
            responses: Occurrences::once(response),
            records: request.records.into(),
            pipelined: 0,
            synchronous: TimeSum::default(),
            lingering: TimeSum::default(),
            shortest_linger: None,
            cadence: SendCadence::default(),
            round_trip: request.round_trip,
            transactions: 0,
            busy: TimeDelta::ZERO,
        }
    }

    fn record(&mut self, request: ProduceSample, response: PduRef) {
        // The pause since the previous response and the latency of this request, both as the client sees them.
        let previous_response_at = self.responses.last.time;
        let pause = request.began - request.client_delay - previous_response_at;
        let latency = response.time - request.began + request.client_delay;

        self.cadence.add(request.began, request.began - previous_response_at);
        self.cadence.is_needed = !request.is_delay_reliable && request.client_delay * 4 >= latency;

        if pause + latency / 10 < TimeDelta::ZERO {
            self.pipelined = self.pipelined.saturating_add(1);
        } else if pause * 2 <= latency && pause <= IMMEDIATE_SEND.max(latency / 8) {
            self.synchronous.add(pause + latency);
        } else if pause >= MIN_LINGER && has_lingered(request.record_age, pause) {
            self.lingering.add(pause);
            self.shortest_linger = Some(self.shortest_linger.map_or(pause, |shortest| shortest.min(pause)));
        }

        self.responses.record(response);
        self.round_trip = request.round_trip;
        self.records = self.records.saturating_add(request.records.into());
    }
}

/// Whether the first record of a request was created when the pause before the request began.
///
/// The clocks of client and capture differ, so the age of the record only counts if it matches the pause closely.
pub(crate) fn has_lingered(record_age: Option<TimeDelta>, pause: TimeDelta) -> bool {
    let Some(age) = record_age else { return false };
    let tolerance = TimeDelta::from_millis(2).max(pause / 10);
    pause > tolerance && (pause - tolerance..=pause + tolerance).contains(&age)
}

/// The spacing of one Produce request from its predecessor.
#[derive(Clone, Copy, Debug)]
struct RequestSpacing {
    /// The time of the first byte of the request.
    began: Timestamp,
    /// The time since the previous response.
    pause: TimeDelta,
    /// The time since the previous request.
    period: TimeDelta,
}

/// Distinguishes a distant producer that waits for each response from a nearby one that sends on a timer.
///
/// In the middle of a connection, both only send an ACK with their next request. But the first has constant pauses
/// after responses, and the second has constant periods between requests.
#[derive(Clone, Copy, Debug, Default)]
pub struct SendCadence {
    last: Option<RequestSpacing>,
    /// The sum of the changes in the pause from request to request.
    pause_jitter: TimeDelta,
    /// The sum of the changes in the period from request to request.
    period_jitter: TimeDelta,
    /// Whether the cadence has to decide, because the pauses consist mostly of an unreliable round-trip estimate.
    pub is_needed: bool,
}

impl SendCadence {
    fn add(&mut self, began: Timestamp, pause: TimeDelta) {
        let mut period = pause;
        if let Some(last) = self.last {
            period = began - last.began;
            self.pause_jitter = self.pause_jitter + jitter(pause, last.pause);
            self.period_jitter = self.period_jitter + jitter(period, last.period);
        }
        self.last = Some(RequestSpacing { began, pause, period });
    }

    /// Whether requests that seem to follow responses immediately may just as well follow a timer.
    pub fn may_be_timer(&self) -> bool {
        self.is_needed && self.pause_jitter * 10 >= self.period_jitter * 9
    }
}

/// The absolute difference of two durations, capped so that a single hiccup does not dominate a sum.
fn jitter(current: TimeDelta, previous: TimeDelta) -> TimeDelta {
    (current - previous).abs().min(TimeDelta::from_millis(5))
}

/// The progress that one offset commit makes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CommitProgress {
    /// The number of records since the previous commit, in all partitions.
    pub(crate) records: i64,
    /// Whether more records are waiting in any of the partitions.
    pub(crate) has_backlog: bool,
}

/// The pattern of a client's successful offset commits.
#[derive(Clone, Copy, Debug)]
pub struct CommitPattern {
    /// The number of responses, with the first and the last one.
    pub responses: Occurrences<PduRef>,
    /// The number of commits that advanced by exactly one record.
    pub single_record: u32,
    /// The number of commits while more records were waiting.
    pub with_backlog: u32,
    /// The total latency of all commits but the first.
    pub busy: TimeDelta,
}
