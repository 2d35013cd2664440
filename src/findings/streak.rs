//! How often the same has happened.

use crate::bytes::pdu::FrameRef;
use crate::bytes::time::TimeDelta;

/// How often the same has happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Streak {
    /// The first time.
    pub(crate) first: FrameRef,
    /// The last time.
    pub last: FrameRef,
    /// The number of times.
    pub count: u32,
}

impl Streak {
    /// The time from the first to the last.
    pub(crate) fn lasts(&self) -> TimeDelta {
        self.last.time - self.first.time
    }
}
