//! The part of a capture that a problem or an incident covers, and what is known about its end.

use std::fmt::{self, Display};

use kraft_protocol::util::{FrameRef, TimeDelta, Timestamp};
use kraft_state::thresholds::QUIET;

/// A time span with its first and last frame.
#[derive(Clone, Copy, Debug)]
pub struct Period {
    /// The start.
    pub first: FrameRef,
    /// The end, which is never before the start.
    pub last: FrameRef,
}

impl Period {
    /// The period between two frames. Their order is that of their times, because a clock can be set back.
    pub(crate) fn between(one: FrameRef, other: FrameRef) -> Period {
        let (first, last) = if (one.time, one.frame) <= (other.time, other.frame) {
            (one, other)
        } else {
            (other, one)
        };
        Period { first, last }
    }

    /// The shortest period that covers both.
    pub(crate) fn join(self, other: Period) -> Period {
        Period {
            first: Period::between(self.first, other.first).first,
            last: Period::between(self.last, other.last).last,
        }
    }

    /// The time that both periods cover. Returns `None` if there is none.
    pub(crate) fn overlap(self, other: Period) -> Option<Period> {
        let first = Period::between(self.first, other.first).last;
        let last = Period::between(self.last, other.last).first;
        (first.time <= last.time).then_some(Period { first, last })
    }

    /// Whether the periods overlap, or are at most `gap` apart.
    pub(crate) fn is_near(self, other: Period, gap: TimeDelta) -> bool {
        self.first.time - other.last.time <= gap && other.first.time - self.last.time <= gap
    }

    /// Whether no quiet gap lies between the period and the time `now`.
    pub(crate) fn reaches(self, now: Timestamp) -> bool {
        now - self.last.time <= QUIET
    }

    /// The time from the start to the end.
    pub(crate) fn length(self) -> TimeDelta {
        self.last.time - self.first.time
    }
}

/// What the capture shows about the end of a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EntryState {
    /// The last period of the problem reaches the end of the capture.
    Ongoing,
    /// The problem has stopped showing, but nothing proves a recovery. Damage that is done has this state, too.
    LastSeen,
    /// The component was seen working again.
    Ended,
}

impl Display for EntryState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            EntryState::Ongoing => "ongoing",
            EntryState::LastSeen => "last seen",
            EntryState::Ended => "ended",
        })
    }
}
