//! The latency breakdown of a client with a broker: how the time of their connections divides into phases.
//!
//! A broker handles the requests of a connection one after the other. Each moment therefore belongs to exactly one
//! phase: whatever the oldest in-flight request is waiting for.

use std::ops::{Index, IndexMut};

use kraft_net::{SegmentStats, StallFrames};
use kraft_protocol::util::{Endpoint, PduRef, TimeDelta, Timestamp};
use smallvec::SmallVec;

use crate::facts::{ClientKey, FetchLimits};
use crate::model::occurrences::Occurrences;

/// An activity or wait that the time of a connection is attributed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The client has records to produce or to fetch, but sends no request.
    Client,
    /// The client's receive window is closed: it does not read its socket.
    ClientZeroWindow,
    /// A message is in transit.
    Network,
    /// The time from the first byte of a message to its last.
    Transfer,
    /// A lost segment has not been retransmitted yet.
    Retransmission,
    /// A request waits behind earlier ones. The time of the connection is attributed to the earlier requests, so this
    /// phase only appears in the times of single requests.
    Queue,
    /// The broker handles a request.
    Broker,
    /// The broker handles a request that followers must replicate, and the capture does not show which broker is slow.
    Replication,
    /// All followers but one have replicated the records.
    SlowFollower,
    /// The coordinator waits for the other members of a group.
    Rebalance,
    /// The broker waits for new records, as the Fetch request allows (`fetch.max.wait.ms`).
    LongPoll,
    /// A quota makes the client pause.
    Throttle,
    /// The client has nothing to do.
    Idle,
    /// The capture lacks messages.
    NotCaptured,
}

impl Phase {
    /// The phases that count as latency. Long polls, rebalances, throttling and idle time do not.
    pub const BUSY: [Phase; 9] = [
        Phase::Client,
        Phase::ClientZeroWindow,
        Phase::Network,
        Phase::Transfer,
        Phase::Retransmission,
        Phase::Queue,
        Phase::Broker,
        Phase::Replication,
        Phase::SlowFollower,
    ];
    /// The phases in which the broker is handling a request.
    pub const SERVING: [Phase; 3] = [Phase::Broker, Phase::Replication, Phase::SlowFollower];
}

/// The time spent in each [`Phase`].
#[derive(Clone, Copy, Debug, Default)]
pub struct PhaseTimes([TimeDelta; Phase::NotCaptured as usize + 1]);

impl Index<Phase> for PhaseTimes {
    type Output = TimeDelta;

    fn index(&self, phase: Phase) -> &TimeDelta {
        &self.0[phase as usize]
    }
}

impl IndexMut<Phase> for PhaseTimes {
    fn index_mut(&mut self, phase: Phase) -> &mut TimeDelta {
        &mut self.0[phase as usize]
    }
}

impl PhaseTimes {
    /// Adds the time of each phase in `other`.
    pub(crate) fn add(&mut self, other: &PhaseTimes) {
        for (time, added) in self.0.iter_mut().zip(other.0) {
            *time = *time + added;
        }
    }

    /// The time of all phases.
    pub fn total(&self) -> TimeDelta {
        self.0.into_iter().sum()
    }

    /// The time of all phases except [`Phase::NotCaptured`].
    pub fn captured(&self) -> TimeDelta {
        self.total() - self[Phase::NotCaptured]
    }

    /// The time of the given phases.
    pub fn sum(&self, phases: &[Phase]) -> TimeDelta {
        phases.iter().map(|phase| self[*phase]).sum()
    }

    /// The time of the given phases, in percent of the [captured](PhaseTimes::captured) time.
    pub fn percent(&self, phases: &[Phase]) -> i64 {
        self.sum(phases).percent_of(self.captured())
    }

    /// The [busy](Phase::BUSY) phase with the most time.
    pub fn largest(&self) -> Phase {
        Phase::BUSY
            .into_iter()
            .max_by_key(|phase| self[*phase])
            .unwrap_or(Phase::Broker)
    }
}

/// The retransmissions between a client and a server, in both directions.
#[derive(Clone, Copy, Debug, Default)]
pub struct PacketLoss {
    /// The segments of both sides.
    pub traffic: SegmentStats,
    /// The time in which their connections waited for retransmissions.
    pub stalled: TimeDelta,
    /// The whole time of these connections.
    pub total: TimeDelta,
}

impl PacketLoss {
    /// The share of the time that retransmissions take, in percent.
    pub fn percent(&self) -> i64 {
        self.stalled.percent_of(self.total)
    }

    /// Whether loss costs time. Even a link without packet loss has a few retransmissions, when an acknowledgment is
    /// late.
    pub fn is_significant(&self) -> bool {
        let retransmits = self.traffic.retransmits;
        retransmits >= 5 && retransmits >= self.traffic.segments / 100 && self.percent() >= 5
    }
}

/// The part of a latency breakdown that TLS connections show without their keys.
#[derive(Debug)]
pub struct EncryptedBreakdown {
    /// The encrypted responses.
    pub responses: Occurrences,
    /// The retransmissions. Their time is measured up to the last response of each connection.
    pub loss: PacketLoss,
    /// The TCP segments from the client.
    pub sent: SegmentStats,
    /// The first of those retransmissions.
    pub stall_frames: StallFrames,
}

/// The purpose of a connection. Roles are counted separately, so that an idle connection to the coordinator does not
/// dilute a busy connection to the same broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ConnectionRole {
    /// The connection has carried Produce requests.
    Producer,
    /// The connection has carried the Fetch requests of a consumer.
    Consumer,
    /// The connection links a broker or controller to another one.
    Cluster,
    /// None of the other roles applies so far.
    #[default]
    Other,
}

/// Identifies the connections that share a [`LatencyBreakdown`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BreakdownKey {
    /// The client that has opened the connections.
    pub client: ClientKey,
    /// The broker.
    pub server: Endpoint,
    /// The purpose of the connections.
    pub role: ConnectionRole,
}

/// The statistics of a client's connections to a broker, each from its first request to its last response.
#[derive(Clone, Debug)]
pub struct LatencyBreakdown {
    /// The messages that completed an exchange.
    pub exchanges: Occurrences<PduRef>,
    /// The time spent in each phase.
    pub phases: PhaseTimes,
    /// The round-trip time between client and broker; `None` until both have acknowledged data.
    pub round_trip: Option<TimeDelta>,
    /// Whether the client has got beyond bootstrapping.
    pub has_worked: bool,
    /// The TCP segments from the client.
    pub sent: SegmentStats,
    /// The TCP segments from the broker.
    pub received: SegmentStats,
    /// The first retransmissions and zero windows.
    pub stall_frames: StallFrames,
    /// The Produce and Fetch requests of a producer or consumer. For the other roles, all requests.
    pub load: RequestStats,
    /// The counters that only apply to Fetch responses.
    pub fetches: FetchCounters,
    /// The id of each follower that was the last to replicate some records, and the time spent waiting for it.
    pub followers: SmallVec<(i32, TimeDelta), 1>,
    /// The other requests that were queued for long behind a Fetch request, with their total queue time.
    pub behind_fetch: Option<Box<TimedResponses>>,
    /// The latest run of slow requests.
    pub slow: Option<Box<SlowRequests>>,
}

impl LatencyBreakdown {
    /// The maximum number of entries in `followers`.
    const MAX_FOLLOWERS: usize = 16;

    /// Creates an empty breakdown, for a first exchange that ends with `pdu` and is about to be added.
    pub(crate) fn new(pdu: PduRef) -> LatencyBreakdown {
        LatencyBreakdown {
            exchanges: Occurrences::empty_at(pdu),
            phases: PhaseTimes::default(),
            round_trip: None,
            has_worked: false,
            sent: SegmentStats::default(),
            received: SegmentStats::default(),
            stall_frames: StallFrames::default(),
            load: RequestStats::default(),
            fetches: FetchCounters::default(),
            followers: SmallVec::new(),
            behind_fetch: None,
            slow: None,
        }
    }

    /// Adds time that a Produce request has waited for one follower.
    pub(crate) fn record_follower_wait(&mut self, follower: i32, wait: TimeDelta) {
        if let Some((_, total)) = self.followers.iter_mut().find(|(id, _)| *id == follower) {
            *total = *total + wait;
        } else if self.followers.len() < LatencyBreakdown::MAX_FOLLOWERS {
            self.followers.push((follower, wait));
        }
    }

    /// Records that the exchange that was counted last is slow. `began` is the time of the first byte of its request.
    pub(crate) fn record_slow_request(&mut self, began: Timestamp, phases: &PhaseTimes) {
        let response = self.exchanges.last;
        let exchange_count = self.exchanges.count;

        match self.slow.as_deref_mut() {
            Some(slow) if began - slow.responses.last.time <= SlowRequests::MAX_GAP => {
                slow.responses.record(response);
                slow.exchanges_until_last = exchange_count;
                slow.phases.add(phases);
            }
            _ => {
                self.slow = Some(Box::new(SlowRequests {
                    responses: Occurrences::once(response),
                    began,
                    exchanges_before_first: exchange_count - 1,
                    exchanges_until_last: exchange_count,
                    phases: *phases,
                }));
            }
        }
    }
}

/// A series of responses, and the sum of a duration that was measured for each.
#[derive(Clone, Copy, Debug)]
pub struct TimedResponses {
    /// The number of responses, with the first and the last one.
    pub responses: Occurrences<PduRef>,
    /// The sum of the durations.
    pub total: TimeDelta,
}

impl TimedResponses {
    /// Starts a series with one response.
    pub(crate) fn new(response: PduRef, time: TimeDelta) -> TimedResponses {
        TimedResponses {
            responses: Occurrences::once(response),
            total: time,
        }
    }

    /// Adds a response.
    pub(crate) fn record(&mut self, response: PduRef, time: TimeDelta) {
        self.responses.record(response);
        self.total = self.total + time;
    }
}

/// Counters and times for a set of requests.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestStats {
    /// The number of requests.
    pub requests: u32,
    /// The number of records that were produced or fetched.
    pub records: u64,
    /// The number of requests whose queue time and service time are known.
    pub timed: u32,
    /// The sum of the queue times.
    pub queue: TimeDelta,
    /// The number of requests that were queued for at least [`NOTICEABLE_DELAY`](crate::thresholds::NOTICEABLE_DELAY).
    pub queued: u32,
    /// The sum of the service times.
    pub service: TimeDelta,
    /// The sum of those service times that are at least [`SlowRequests::THRESHOLD`].
    pub slow_service: TimeDelta,
    /// The longest service time.
    pub longest: TimeDelta,
    /// The response with that service time.
    pub slowest: Option<PduRef>,
    /// The number of requests that shared a TCP segment with the previous request.
    pub coalesced: u32,
}

impl RequestStats {
    /// Divides `sum` by the number of timed requests. Returns `None` if there are none.
    pub fn mean(&self, sum: TimeDelta) -> Option<TimeDelta> {
        if self.timed == 0 {
            return None;
        }
        Some(sum / self.timed.into())
    }
}

/// Counters for the Fetch responses to a consumer.
#[derive(Clone, Copy, Debug, Default)]
pub struct FetchCounters {
    /// The number of responses after which more records were waiting.
    pub with_backlog: u32,
    /// The size of the records in those responses, in bytes.
    pub bytes: u64,
    /// The size limits in the request of the last such response.
    pub limits: FetchLimits,
    /// The number of responses with neither records nor errors.
    pub empty: u32,
    /// The number of long pauses of the client while records were waiting.
    pub pauses: u32,
    /// The longest of those pauses, and the response to the request that has ended it.
    pub longest_pause: Option<(TimeDelta, PduRef)>,
    /// The number of pauses that took about one second, which is librdkafka's backoff.
    pub backoffs: u32,
    /// The number of responses with records that the broker held for seconds because of `fetch.min.bytes`.
    pub held_back: u32,
    /// The `fetch.max.wait.ms` of the last response that was held.
    pub held_max_wait: TimeDelta,
    /// The `fetch.min.bytes` of the last response that was held.
    pub held_min_bytes: u32,
}

/// A run of requests that each took at least [`SlowRequests::THRESHOLD`], without long pauses between them.
#[derive(Clone, Copy, Debug)]
pub struct SlowRequests {
    /// The number of responses, with the first and the last one.
    pub responses: Occurrences<PduRef>,
    /// The time of the first byte of the first request.
    began: Timestamp,
    /// The number of all exchanges of the breakdown before the first slow one.
    exchanges_before_first: u32,
    /// The number of all exchanges of the breakdown up to and including the last slow one.
    exchanges_until_last: u32,
    /// The time of the slow requests, each from its first byte to the end of its response.
    pub phases: PhaseTimes,
}

impl SlowRequests {
    /// The latency from which a request is slow. Waits that the client has asked for do not count.
    pub const THRESHOLD: TimeDelta = TimeDelta::from_secs(1);
    /// A run ends after this time without a slow request.
    pub const MAX_GAP: TimeDelta = TimeDelta::from_secs(10);

    /// Whether the run is more than a slow start or a hiccup: several requests, over seconds, and at least a fifth of
    /// all requests in that time.
    pub fn is_sustained(&self) -> bool {
        let slow_count = self.responses.count;
        slow_count >= 3
            && self.responses.duration() >= TimeDelta::from_secs(3)
            && self.responses.last.time - self.began >= TimeDelta::from_secs(5)
            && slow_count.saturating_mul(5) >= self.exchanges_until_last - self.exchanges_before_first
    }
}
