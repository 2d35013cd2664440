//! Counts how often something has happened, and over which period.

use kraft_protocol::util::{FrameRef, PduRef, TimeDelta, Timestamp};

use crate::facts::ClientKey;
use crate::thresholds::{LATE_RESPONSE, OFTEN, WINDOW};

/// A position in the capture at which something can occur: a frame or a PDU.
pub trait CapturePosition: Copy {
    /// The capture time of this position.
    fn time(self) -> Timestamp;
}

impl CapturePosition for FrameRef {
    fn time(self) -> Timestamp {
        self.time
    }
}

impl CapturePosition for PduRef {
    fn time(self) -> Timestamp {
        self.time
    }
}

/// The repeated occurrences of one event or condition.
///
/// Problems count frames, because TCP events have no PDU. The state counts PDUs, so that a check can cite them as evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Occurrences<P = FrameRef> {
    /// The first occurrence.
    pub first: P,
    /// The latest occurrence.
    pub last: P,
    /// The number of occurrences.
    pub count: u32,
    /// The longest time between two consecutive calls of [`Occurrences::record`].
    longest_gap: TimeDelta,
}

impl<P: CapturePosition> Occurrences<P> {
    /// Creates `count` occurrences from `first` to `last`. The gaps between them are unknown.
    pub const fn new(first: P, last: P, count: u32) -> Self {
        Occurrences {
            first,
            last,
            count,
            longest_gap: TimeDelta::ZERO,
        }
    }

    /// Creates a single occurrence.
    pub const fn once(at: P) -> Self {
        Self::new(at, at, 1)
    }

    /// Creates a count of zero, for a first occurrence at `at` that is about to be recorded.
    pub const fn empty_at(at: P) -> Self {
        Self::new(at, at, 0)
    }

    /// Returns `previous` with one more occurrence, or a single occurrence if `previous` is `None`.
    pub(crate) fn after(previous: Option<Self>, at: P) -> Self {
        let Some(mut occurrences) = previous else {
            return Self::once(at);
        };
        occurrences.record(at);
        occurrences
    }

    /// Adds an occurrence.
    pub fn record(&mut self, at: P) {
        self.longest_gap = self.longest_gap.max(at.time() - self.last.time());
        self.last = at;
        self.count = self.count.saturating_add(1);
    }

    /// The time from the first occurrence to the latest.
    pub fn duration(&self) -> TimeDelta {
        self.last.time() - self.first.time()
    }

    /// The mean time from one occurrence to the next. It is zero for a single one.
    pub fn mean_interval(&self) -> TimeDelta {
        self.duration() / i64::from(self.count.max(2) - 1)
    }

    /// Whether another occurrence can still be expected at `now`, judging by the longest gap so far.
    pub fn is_ongoing(&self, now: Timestamp) -> bool {
        now - self.last.time() <= self.longest_gap * 2 + LATE_RESPONSE
    }
}

/// An offset that several messages in a row have contained.
#[derive(Clone, Copy, Debug)]
pub struct RepeatedOffset {
    /// The offset in each of these messages.
    pub offset: i64,
    /// The messages that contained the offset.
    pub occurrences: Occurrences<PduRef>,
}

impl RepeatedOffset {
    /// Returns `previous` with one more message. The count starts again if the offset has changed.
    pub(crate) fn after(previous: Option<RepeatedOffset>, offset: i64, pdu: PduRef) -> RepeatedOffset {
        let earlier = match previous {
            Some(previous) if previous.offset == offset => Some(previous.occurrences),
            _ => None,
        };
        RepeatedOffset {
            offset,
            occurrences: Occurrences::after(earlier, pdu),
        }
    }
}

/// The longest delay that is usual for a client, such as that of its commits. A single stall must not excuse all later
/// ones, so a delay is forgotten after the [`WINDOW`], if many later delays were all at most half as long.
#[derive(Clone, Copy, Debug, Default)]
pub struct UsualDelay {
    pub longest: TimeDelta,
    /// The time at which the last delay of more than half of `longest` ended.
    confirmed_at: Timestamp,
    /// The number of delays since then.
    shorter_count: u32,
}

impl UsualDelay {
    /// Adds a delay that ends at `now`.
    pub(crate) fn record(&mut self, delay: TimeDelta, now: Timestamp) {
        self.shorter_count = self.shorter_count.saturating_add(1);
        if self.shorter_count > OFTEN && now - self.confirmed_at > WINDOW {
            self.longest = TimeDelta::ZERO;
        }
        if delay * 2 > self.longest {
            self.longest = self.longest.max(delay);
            self.confirmed_at = now;
            self.shorter_count = 0;
        }
    }
}

/// A series of messages of a group, and the client of the latest one.
#[derive(Clone, Copy, Debug)]
pub struct ClientOccurrences {
    /// The messages.
    pub occurrences: Occurrences<PduRef>,
    /// The client of the latest message.
    pub client: ClientKey,
}

impl ClientOccurrences {
    /// Returns `previous` with one more message, or starts a series if `previous` is `None`.
    pub(crate) fn after(previous: Option<ClientOccurrences>, client: ClientKey, pdu: PduRef) -> ClientOccurrences {
        let earlier = previous.map(|previous| previous.occurrences);
        ClientOccurrences {
            occurrences: Occurrences::after(earlier, pdu),
            client,
        }
    }
}
