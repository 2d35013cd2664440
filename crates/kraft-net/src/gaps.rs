//! The parts of a connection that the capture lacks: packets, the ends of packets, or a whole direction.

use kraft_protocol::util::Timestamp;

use super::side::{BySide, Side};

/// The gaps that the TCP headers of a connection show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamGaps {
    /// The number of places where data reached its receiver but is missing from the capture.
    pub missing_places: u32,
    /// Whether any segment of a side was captured, indexed by [`Side`].
    pub captured_sides: BySide<bool>,
    /// Whether a side is known to receive from its peer: it has acknowledged a SYN or new data.
    pub peer_responds: bool,
}

/// The gaps in the capture of one connection, and whether they matter for its last requests.
#[derive(Clone, Copy, Debug, Default)]
pub struct CaptureGaps {
    /// The gaps after the last segment. `None` if no TCP header was seen.
    pub stream: Option<StreamGaps>,
    /// Whether there was a hole since the last response.
    pub has_recent_gap: bool,
    /// The time of the last frame that has shown a gap.
    pub last_gap_at: Option<Timestamp>,
    /// Whether a snap length has truncated segments.
    pub is_truncated: bool,
    /// Whether the first bytes of the connection were not read.
    pub lacks_start: bool,
    /// Whether the first segment of each side was captured, however late. Indexed by the sender.
    pub has_first_segment: BySide<bool>,
    /// Whether the capture has only the payload, like a file of exported PDUs. It does not show a FIN or a RST then.
    pub lacks_tcp: bool,
    /// The number of signs so far that bytes were missing or out of order, even if they have arrived later.
    pub holes: u16,
    /// The value of `holes` during the last complete exchange. `None` if there was none.
    pub holes_at_last_exchange: Option<u16>,
}

impl CaptureGaps {
    /// Records a sign that bytes were missing or out of order.
    pub fn count_hole(&mut self) {
        self.holes = self.holes.saturating_add(1);
    }

    /// Whether any bytes after the first captured one may not have been read.
    pub const fn has_holes(&self) -> bool {
        self.holes > 0 || self.is_truncated
    }

    /// Whether messages are read from where they start, and responses are matched with the right requests. That holds
    /// from the start of a connection, and again after an exchange without a hole. Only then is a malformed message the
    /// fault of its sender.
    pub fn is_in_step(&self) -> bool {
        let is_whole = !self.lacks_start && self.holes == 0;
        let has_recovered = self.holes < u16::MAX && self.holes_at_last_exchange == Some(self.holes);
        !self.is_truncated && !self.is_one_sided() && (is_whole || has_recovered)
    }

    /// The number of places where data reached its receiver but is missing from the capture.
    pub fn missing(&self) -> u32 {
        self.stream.map_or(0, |stream| stream.missing_places)
    }

    /// Whether only one side was captured. The other side may be down.
    pub fn is_one_sided(&self) -> bool {
        self.stream
            .is_some_and(|stream| stream.captured_sides[Side::A] != stream.captured_sides[Side::B])
    }

    /// Whether only one side was captured, although the other side evidently responds.
    pub fn lacks_direction(&self) -> bool {
        self.is_one_sided() && self.stream.is_some_and(|stream| stream.peer_responds)
    }

    /// Whether a response to the last requests, or a close, may have been sent without appearing in the capture.
    pub fn may_hide_response(&self) -> bool {
        self.has_recent_gap || self.is_partial()
    }

    /// Whether the capture lacks a part of the connection throughout, and not only single packets.
    pub fn is_partial(&self) -> bool {
        self.is_truncated || self.lacks_tcp || self.lacks_direction()
    }
}
