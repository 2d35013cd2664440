//! The account of a client with a broker: who owns how much of the time of their connections.
//!
//! A broker serves the requests of a connection one after the other. So each moment has one owner: what the oldest open request waits for.

use std::ops::{Index, IndexMut};

use smallvec::SmallVec;

use crate::bytes::name::Endpoint;
use crate::bytes::pdu::PduRef;
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::facts::client::ClientKey;
use crate::net::tcp_timing::SegmentStats;
use crate::state::occurrences::Occurrences;

/// What time is spent on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The client has records to send or to fetch, and does not.
    Client,
    /// It does not read its socket.
    ClientZeroWindow,
    /// A message is on its way.
    Network,
    /// The time from the first byte of a message to its last.
    Transfer,
    /// A lost segment is not yet sent again.
    Retransmission,
    /// A request waits behind earlier ones. They own the time of the connection, so this is only a share of single calls.
    Queue,
    /// The broker serves a request.
    Broker,
    /// It serves one that its followers have to confirm, and the capture does not tell which of them takes the time.
    Replication,
    /// All followers but one have confirmed.
    SlowFollower,
    /// The coordinator waits for the other members of a group.
    Rebalance,
    /// The broker waits for records, as the client has asked.
    LongPoll,
    /// A quota makes the client pause.
    Throttle,
    /// The client has nothing to do.
    Idle,
    /// The capture lacks messages.
    NotCaptured,
}

impl Phase {
    /// Those that somebody waits for without having asked for it.
    pub(crate) const BUSY: [Phase; 9] = [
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
    /// Those of the service of a request.
    pub(crate) const SERVING: [Phase; 3] = [Phase::Broker, Phase::Replication, Phase::SlowFollower];
}

/// The time of each owner.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PhaseTimes([TimeDelta; Phase::NotCaptured as usize + 1]);

impl Index<Phase> for PhaseTimes {
    type Output = TimeDelta;

    fn index(&self, owner: Phase) -> &TimeDelta {
        &self.0[owner as usize]
    }
}

impl IndexMut<Phase> for PhaseTimes {
    fn index_mut(&mut self, owner: Phase) -> &mut TimeDelta {
        &mut self.0[owner as usize]
    }
}

impl PhaseTimes {
    /// Adds others.
    pub(crate) fn add(&mut self, more: &PhaseTimes) {
        self.0.iter_mut().zip(more.0).for_each(|(own, more)| *own = *own + more);
    }

    /// The time of all owners.
    pub(crate) fn total(&self) -> TimeDelta {
        self.0.into_iter().sum()
    }

    /// The time that the capture shows.
    pub(crate) fn captured(&self) -> TimeDelta {
        self.total() - self[Phase::NotCaptured]
    }

    /// The time of some owners.
    pub(crate) fn sum(&self, owners: &[Phase]) -> TimeDelta {
        owners.iter().map(|owner| self[*owner]).sum()
    }

    /// The same in percent of the time that the capture shows.
    pub(crate) fn percent(&self, owners: &[Phase]) -> i64 {
        self.sum(owners).percent_of(self.captured())
    }

    /// The [busy](Owner::BUSY) owner with the most time.
    pub(crate) fn largest(&self) -> Phase {
        Phase::BUSY
            .into_iter()
            .max_by_key(|owner| self[*owner])
            .unwrap_or(Phase::Broker)
    }
}

/// What a connection is used for. The time of an idle one to the coordinator must not hide that of a busy one to the same broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum ConnectionRole {
    /// It has carried Produce requests.
    Producer,
    /// It has carried the Fetch requests of a consumer.
    Consumer,
    /// It is one of a broker or node to another one.
    Cluster,
    /// It has carried neither so far.
    #[default]
    Other,
}

/// Whose account it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BreakdownKey {
    /// The client.
    pub(crate) client: ClientKey,
    /// The broker.
    pub(crate) server: Endpoint,
    /// What their connections are used for.
    pub(crate) role: ConnectionRole,
}

/// The connections of a client to a broker, each from its first request to its last response.
#[derive(Clone, Debug)]
pub(crate) struct LatencyBreakdown {
    /// The messages that end its calls.
    pub(crate) exchanges: Occurrences<PduRef>,
    /// Its time.
    pub(crate) phases: PhaseTimes,
    /// The time from the client to the broker and back, if both have acknowledged anything.
    pub(crate) round_trip: Option<TimeDelta>,
    /// Whether the capture point is nearer to the broker than to the client.
    pub(crate) is_captured_at_broker: bool,
    /// Whether the client has done more than to find the brokers.
    pub(crate) has_worked: bool,
    /// The segments of the client.
    pub(crate) sent: SegmentStats,
    /// Those of the broker.
    pub(crate) received: SegmentStats,
    /// The calls that carry records. If its job is another one, all calls.
    pub(crate) load: RequestStats,
    /// What only Fetch responses tell.
    pub(crate) fetches: FetchCounters,
    /// The followers that have confirmed writes last, with the time that each has owned.
    pub(crate) followers: SmallVec<[(i32, TimeDelta); 1]>,
    /// The other calls that have waited long behind a Fetch request, with the sum of their time in the queue.
    pub(crate) behind_fetch: Option<Box<(Occurrences<PduRef>, TimeDelta)>>,
    /// The last slow calls.
    pub(crate) slow: Option<Box<SlowRequests>>,
}

/// What is counted of calls.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RequestStats {
    /// Their number.
    pub(crate) requests: u32,
    /// The number of their records.
    pub(crate) records: u64,
    /// The number of those calls whose queue and service are known.
    pub(crate) timed: u32,
    /// The sum of their time in the queue.
    pub(crate) queue: TimeDelta,
    /// The number of those that were in it for [long](LONG).
    pub(crate) queued: u32,
    /// The sum of their service.
    pub(crate) service: TimeDelta,
    /// The longest service.
    pub(crate) longest: TimeDelta,
    /// The number of requests that have shared a segment with the one before.
    pub(crate) coalesced: u32,
}

/// A queue or a service that people notice. Brokers without load take a few milliseconds.
pub(crate) const NOTICEABLE_DELAY: TimeDelta = TimeDelta::from_millis(100);

impl RequestStats {
    /// The mean of a sum over the calls that were timed.
    pub(crate) fn mean(&self, sum: TimeDelta) -> Option<TimeDelta> {
        (self.timed > 0).then(|| sum / self.timed.into())
    }
}

/// What is counted of Fetch responses.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FetchCounters {
    /// The number of those that leave records behind.
    pub(crate) with_backlog: u32,
    /// The bytes of their records.
    pub(crate) bytes: u64,
    /// The most that the last request has allowed for a partition, and for all.
    pub(crate) limits: (u32, u32),
    /// The number of long pauses of the client while records waited.
    pub(crate) pauses: u32,
    /// The number of those that took a second.
    pub(crate) backoffs: u32,
    /// The number of responses with records that the broker has held back for seconds, because they were too few.
    pub(crate) held_back: u32,
    /// How long the last of them was held back, and the number of bytes that it has waited for.
    pub(crate) held_for: (TimeDelta, u32),
}

/// Calls that take seconds, without long pauses between them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlowRequests {
    /// Their responses.
    pub(crate) responses: Occurrences<PduRef>,
    /// The first byte of the first one.
    pub(crate) began: Timestamp,
    /// The number of all calls of the account before it, and up to the last one.
    pub(crate) among: (u32, u32),
    /// The longest one, and its API.
    pub(crate) longest: (TimeDelta, i16),
    /// Their time, each from its first byte to its last.
    pub(crate) phases: PhaseTimes,
}

impl SlowRequests {
    /// The time of a slow call, without the wait that it has asked for.
    pub(crate) const THRESHOLD: TimeDelta = TimeDelta::from_secs(1);
    /// After this time without one, they are over.
    pub(crate) const MAX_GAP: TimeDelta = TimeDelta::from_secs(10);

    /// Whether they are more than a start or a hiccup: several, for seconds, and a good part of all calls in that time.
    pub(crate) fn is_sustained(&self) -> bool {
        let count = self.responses.count;
        let (before, until) = self.among;
        count >= 3
            && self.responses.duration() >= TimeDelta::from_secs(3)
            && self.responses.last.time - self.began >= TimeDelta::from_secs(5)
            && count.saturating_mul(5) >= until - before
    }
}

impl LatencyBreakdown {
    /// The number of followers that are told apart.
    const MOST_FOLLOWERS: usize = 16;

    /// The account after its first call, before anything is booked.
    pub(crate) fn new(seen: PduRef) -> LatencyBreakdown {
        LatencyBreakdown {
            exchanges: Occurrences::empty_at(seen),
            phases: PhaseTimes::default(),
            round_trip: None,
            is_captured_at_broker: false,
            has_worked: false,
            sent: SegmentStats::default(),
            received: SegmentStats::default(),
            load: RequestStats::default(),
            fetches: FetchCounters::default(),
            followers: SmallVec::new(),
            behind_fetch: None,
            slow: None,
        }
    }

    /// A write has waited for one follower for this time.
    pub(crate) fn record_follower_wait(&mut self, follower: i32, time: TimeDelta) {
        match self.followers.iter().position(|(known, _)| *known == follower) {
            Some(place) => self.followers[place].1 = self.followers[place].1 + time,
            None => self
                .followers
                .extend((self.followers.len() < LatencyBreakdown::MOST_FOLLOWERS).then_some((follower, time))),
        }
    }

    /// The call that was counted last is slow. `began` is its first byte.
    pub(crate) fn record_slow_request(&mut self, api: i16, began: Timestamp, shares: &PhaseTimes) {
        let seen = self.exchanges.last;
        let count = self.exchanges.count;
        let first = SlowRequests {
            responses: Occurrences::once(seen),
            began,
            among: (count - 1, count),
            longest: (shares.total(), api),
            phases: *shares,
        };
        match self.slow.as_deref_mut() {
            Some(slow) if began - slow.responses.last.time <= SlowRequests::MAX_GAP => {
                slow.responses = Occurrences::after(Some(slow.responses), seen);
                slow.among.1 = count;
                slow.longest = slow.longest.max(first.longest);
                slow.phases.add(shares);
            }
            _ => self.slow = Some(Box::new(first)),
        }
    }
}
