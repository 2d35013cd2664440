//! The latency of clients.
//!
//! A [tracker] divides the time of one connection into phases, a [breakdown] adds the phases up for a client and a
//! broker, and [patterns] holds the behavior that only shows across all brokers.

pub(crate) mod breakdown;
pub(crate) mod followers;
pub(crate) mod patterns;
pub(crate) mod tracker;
pub(crate) mod windows;

use kraft_net::RttEstimator;
use kraft_protocol::util::{BoundedMap, Cache, Endpoint, Name, PduId, SearchCursor, TimeDelta, limits};

use self::breakdown::{BreakdownKey, EncryptedBreakdown, LatencyBreakdown};
use self::followers::FollowerAcks;
use self::patterns::ClientPatterns;
use self::tracker::Timing;
use self::windows::LatencyWindows;
use crate::facts::ClientKey;

/// The maximum number of breakdowns that are stored, of clients with patterns, and of pairs of hosts.
const MAX_BREAKDOWNS: usize = 2 * limits::PARTICIPANTS;
/// The maximum number of leaders for which follower acknowledgments are stored.
const MAX_LEADERS: usize = 200;

/// All latency measurements of a capture.
#[derive(Debug, Default)]
pub struct LatencyState {
    /// Whether nobody reads the measurements, so that they need not be taken. Only reports, statistics and the fields
    /// for queue time and service time read them.
    pub is_skipped: bool,
    /// The latency breakdown for each client, broker and connection role.
    pub breakdowns: BoundedMap<BreakdownKey, LatencyBreakdown, MAX_BREAKDOWNS>,
    /// The breakdown of the connections that cannot be decrypted, for each client host and server.
    pub encrypted: BoundedMap<(Name, Endpoint), EncryptedBreakdown, MAX_BREAKDOWNS>,
    /// The request patterns of each client.
    pub patterns: BoundedMap<ClientKey, ClientPatterns, MAX_BREAKDOWNS>,
    /// The same breakdowns and patterns for parts of the capture.
    pub windows: LatencyWindows,
    /// The round-trip time from the capture point to the first host, measured on all its connections to the second.
    /// One connection is not enough: a client that only fetches hardly ever sends an immediate ACK.
    pub(crate) delays: Cache<(Name, Name), RttEstimator, MAX_BREAKDOWNS>,
    /// The follower acknowledgments to each leader. The key is the host, because clients may use another port.
    pub follower_acks: Cache<Name, FollowerAcks, MAX_LEADERS>,
    /// The timing of each exchange.
    pub timings: Timings,
}

/// A duration in whole microseconds, which takes half the memory of a [`TimeDelta`].
#[derive(Clone, Copy, Debug)]
struct CompactDuration(u32);

impl CompactDuration {
    const UNKNOWN: u32 = u32::MAX;

    /// Converts a duration. A negative one, or one of more than about an hour, becomes unknown.
    fn new(duration: TimeDelta) -> CompactDuration {
        let micros = duration.0 / 1000;
        CompactDuration(micros.try_into().unwrap_or(CompactDuration::UNKNOWN))
    }

    fn get(self) -> Option<TimeDelta> {
        if self.0 == CompactDuration::UNKNOWN {
            return None;
        }
        Some(TimeDelta(i64::from(self.0) * 1000))
    }
}

/// The stored form of a [`Timing`].
#[derive(Clone, Copy, Debug)]
struct StoredTiming {
    response: PduId,
    sending: CompactDuration,
    long_poll: CompactDuration,
    behind_hold: CompactDuration,
    queue: CompactDuration,
    service: CompactDuration,
}

/// The timings of all exchanges, by response. The first pass stores them, so that later passes can show them.
#[derive(Debug, Default)]
pub struct Timings {
    /// The timings in capture order.
    entries: Vec<StoredTiming>,
    /// The position at which the last search in `entries` ended.
    cursor: SearchCursor,
}

impl Timings {
    /// Adds the timing of the newest response.
    pub(crate) fn add(&mut self, response: PduId, timing: Timing) {
        let (queue, service) = timing.queue_and_service.unwrap_or((TimeDelta::MAX, TimeDelta::MAX));
        self.entries.push(StoredTiming {
            response,
            sending: CompactDuration::new(timing.sending),
            long_poll: CompactDuration::new(timing.long_poll),
            behind_hold: CompactDuration::new(timing.behind_hold),
            queue: CompactDuration::new(queue),
            service: CompactDuration::new(service),
        });
    }

    /// The timing of the exchange that `response` completes, to the microsecond.
    ///
    /// Returns `None` if none was stored, or if the request or its long poll took more than about an hour.
    pub fn get(&self, response: PduId) -> Option<Timing> {
        let index = self
            .cursor
            .partition_point(&self.entries, |entry| entry.response < response);
        let entry = self.entries.get(index).filter(|entry| entry.response == response)?;
        let queue_and_service = entry.queue.get().zip(entry.service.get());
        Some(Timing {
            sending: entry.sending.get()?,
            long_poll: entry.long_poll.get()?,
            behind_hold: entry.behind_hold.get()?,
            queue_and_service,
        })
    }
}
