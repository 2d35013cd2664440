//! Something that messages show again and again.

use crate::bytes::pdu::PduRef;
use crate::bytes::time::{TimeDelta, Timestamp};

/// How often it was shown, and at which pace.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Occurrences {
    /// The first time.
    pub(crate) first: PduRef,
    /// The last time.
    pub(crate) last: PduRef,
    /// The number of times.
    pub(crate) count: u32,
    longest_gap: TimeDelta,
}

impl Occurrences {
    /// It is shown for the first time.
    pub(crate) const fn once(seen: PduRef) -> Occurrences {
        Occurrences {
            first: seen,
            last: seen,
            count: 1,
            longest_gap: TimeDelta::ZERO,
        }
    }

    /// It is about to be shown for the first time, which is not yet counted.
    pub(crate) const fn empty_at(seen: PduRef) -> Occurrences {
        Occurrences {
            count: 0,
            ..Occurrences::once(seen)
        }
    }

    /// It is shown after the times `before`, if there are any.
    pub(crate) fn after(before: Option<Occurrences>, seen: PduRef) -> Occurrences {
        before.map_or(Occurrences::once(seen), |before| Occurrences {
            first: before.first,
            last: seen,
            count: before.count.saturating_add(1),
            longest_gap: before.longest_gap.max(seen.time - before.last.time),
        })
    }

    /// It has been so from one message to another one.
    pub(crate) const fn spanning(first: PduRef, last: PduRef) -> Occurrences {
        Occurrences {
            last,
            ..Occurrences::once(first)
        }
    }

    /// The time from the first to the last.
    pub(crate) fn duration(&self) -> TimeDelta {
        self.last.time - self.first.time
    }

    /// Whether it may still come again at its pace.
    pub(crate) fn is_ongoing(&self, now: Timestamp) -> bool {
        const SLACK: TimeDelta = TimeDelta::from_secs(2);
        now - self.last.time <= self.longest_gap * 2 + SLACK
    }
}

/// An offset that messages show again and again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RepeatedOffset {
    /// The offset.
    pub(crate) offset: i64,
    /// The messages.
    pub(crate) occurrences: Occurrences,
}

impl RepeatedOffset {
    /// A message shows an offset. The times `before` count if they had the same one.
    pub(crate) fn after(before: Option<RepeatedOffset>, offset: i64, seen: PduRef) -> RepeatedOffset {
        RepeatedOffset {
            offset,
            occurrences: Occurrences::after(before.filter(|it| it.offset == offset).map(|it| it.occurrences), seen),
        }
    }
}
