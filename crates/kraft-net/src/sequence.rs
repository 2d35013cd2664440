//! Arithmetic on TCP's sequence numbers, which wrap around (RFC 9293, section 3.4).

/// A segment that is more than this many bytes behind is no retransmission. The sequence numbers have jumped, or an
/// earlier one was wrong.
pub const MAX_RETRANSMISSION_DISTANCE: i32 = 64 << 20;

/// The number of bytes by which the sequence number `to` is ahead of `from`, allowing for wraparound. The result is
/// negative if `to` is behind.
pub const fn seq_distance(to: u32, from: u32) -> i32 {
    to.wrapping_sub(from) as i32
}

/// The sequence numbers of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeqRange {
    /// The sequence number of the first byte.
    pub start: u32,
    /// The sequence number after the last byte. After a wraparound it is smaller than `start`.
    pub end: u32,
}

impl SeqRange {
    /// The number of bytes in the range.
    pub const fn length(self) -> u32 {
        self.end.wrapping_sub(self.start)
    }

    /// Whether the byte with the sequence number `seq` is in the range.
    pub(crate) const fn contains(self, seq: u32) -> bool {
        seq.wrapping_sub(self.start) < self.length()
    }
}
