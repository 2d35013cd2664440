//! What kind of thing a failure is, and how long it holds.

use kraft_protocol::util::{FindingId, TimeDelta, Timestamp};

use crate::vocabulary::repeat::Repeat;

/// How long a component is considered failing after the last evidence of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Persistence {
    /// A failed attempt. Unless it is repeated, it says nothing about later times.
    Transient,
    /// A state that lasts until the component works again, for as long as the capture would show that. If its detail is a
    /// server, it is the state of one connection, which must have no gap since.
    Held,
    /// A stall as it was at its last evidence. If it goes on, its check finds it again at the end of the capture.
    Snapshot,
    /// A failure that no retry cures. It lasts until the component works again.
    Final,
    /// Something that cannot be undone, such as lost records.
    Damage,
}

/// The kinds of failure that are judged in a way of their own. The [`Persistence`] is not part of the kind, because a
/// stall of any kind becomes a snapshot, and a circumstance can make any failure final.
#[derive(Clone, Debug)]
pub(crate) enum FailureKind {
    /// Failed attempts or a state, which are as serious as they are long.
    Plain,
    /// Something that goes away by itself, such as a retriable error. It can be over without evidence of a recovery, and
    /// its short episodes are no longer a warning after `LONG_AGO`.
    Passing,
    /// Slow responses, which pass by themselves, too. An episode keeps the text of its slowest failure.
    Slow {
        /// The latency that the text states.
        peak: TimeDelta,
    },
    /// An event that is serious however short it is, such as a restart.
    Setback,
    /// A setback whose length the server announces.
    Throttle { until: Timestamp },
    /// A wait that is known to last beyond its latest evidence.
    Wait { until: Timestamp },
    /// A normal step that counts once its repeats form a [loop](crate::vocabulary::repeat). It passes by itself.
    Loop(Box<Repeat>),
    /// A loop that the state shows as a whole, and that lasts until the component works again.
    Stuck(Box<Repeat>),
    /// Records in the ledger that are proven not to add up. `--follow` prints them even if they are a warning or follow from
    /// another fault.
    Remainder {
        /// The cause of an episode that this one replaces. The log has the occurrences under that id.
        earlier_cause: Option<FindingId>,
    },
}

impl FailureKind {
    /// Whether it goes away by itself.
    pub(super) const fn fades(&self) -> bool {
        matches!(
            self,
            FailureKind::Passing | FailureKind::Slow { .. } | FailureKind::Loop(_)
        )
    }

    /// Whether it is serious however short it is.
    pub(super) const fn is_setback(&self) -> bool {
        matches!(self, FailureKind::Setback | FailureKind::Throttle { .. })
    }

    /// The time until which it is known to last, if it tells.
    pub(super) const fn known_end(&self) -> Option<Timestamp> {
        match *self {
            FailureKind::Throttle { until } | FailureKind::Wait { until } => Some(until),
            _ => None,
        }
    }

    /// What the repeats of a loop have in common.
    pub(crate) fn repeat(&self) -> Option<&Repeat> {
        match self {
            FailureKind::Loop(repeat) | FailureKind::Stuck(repeat) => Some(repeat),
            _ => None,
        }
    }

    /// Adds what still holds of an `earlier` failure of the same symptom.
    pub(super) fn merge(&mut self, earlier: &FailureKind) {
        use FailureKind::*;
        match (&mut *self, earlier) {
            (Slow { peak }, Slow { peak: other }) => *peak = (*peak).max(*other),
            (Loop(repeat) | Stuck(repeat), Loop(other) | Stuck(other)) => repeat.intersect(other),
            (Throttle { until } | Wait { until }, Throttle { until: other } | Wait { until: other }) => {
                *until = (*until).max(*other);
            }
            (Plain, &Throttle { until } | &Wait { until }) => *self = Wait { until },
            _ => {}
        }
    }
}
