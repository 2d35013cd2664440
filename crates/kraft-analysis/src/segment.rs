//! The TCP segment of the current frame.

use kraft_net::{TcpHeader, TrackedSegment};
use kraft_protocol::util::FrameRef;

/// The segment whose payload is being dissected.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CurrentSegment {
    pub(crate) header: TcpHeader,
    pub(crate) tracked: TrackedSegment,
}

impl CurrentSegment {
    /// Whether the same packet was captured before.
    pub(crate) const fn is_duplicate(&self) -> bool {
        self.tracked.duplicate.is_some()
    }

    pub(crate) const fn frame(&self) -> FrameRef {
        self.tracked.frame
    }

    /// Whether the timestamp of the frame may advance the capture clock. A duplicate may have been captured on another
    /// machine, with a different clock.
    pub(crate) const fn tells_time(&self) -> bool {
        !self.is_duplicate() && self.tracked.translated_duplicate.is_none() && !self.tracked.analysis.is_old
    }
}
