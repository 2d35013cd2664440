//! Timing from TCP headers: the round trip from the capture point to each side, when the first byte of a message was
//! sent, and when a direction stalls.
//!
//! Only the results of the TCP tracker are needed, so this also works where messages cannot be reassembled.

use std::ops::AddAssign;

use kraft_protocol::util::{FrameRef, TimeDelta, Timestamp};

use super::half_stream::PayloadKind;
use super::sequence::{SeqRange, seq_distance};
use super::side::{BySide, Side};
use super::tcp::{LARGE_SEGMENT, TcpHeader, WindowScale};
use super::tcp_tracker::SeqAnalysis;

/// A host reacts to an ACK within this time.
const REACTION_TIME: TimeDelta = TimeDelta::from_millis(2);
/// A shorter wait for an ACK costs little.
const LONG_ACK_WAIT: TimeDelta = TimeDelta::from_millis(5);
/// The maximum number of stalls that are stored until the next response. Later ones extend the last.
const MAX_STALLS: usize = 64;

/// A segment, with the results of the TCP tracker that matter for timing.
#[derive(Clone, Copy, Debug)]
pub struct TimedSegment<'a> {
    /// The TCP header of the segment.
    pub header: &'a TcpHeader,
    /// How the segment relates to earlier segments.
    pub analysis: &'a SeqAnalysis,
    /// The frame and its time.
    pub at: FrameRef,
    /// The side of the connection that has sent the segment.
    pub sender: Side,
    /// The scale of the window in the header.
    pub scale: WindowScale,
}

/// The reason why a direction makes no progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StallCause {
    /// A segment was lost, and has not been retransmitted yet.
    Loss,
    /// The receive window of this side is closed.
    ZeroWindow(Side),
}

/// A period in which a direction made no progress.
#[derive(Clone, Copy, Debug)]
pub struct TcpStall {
    /// The reason for the stall.
    pub cause: StallCause,
    /// The start of the stall, which is never before the end of the previous one.
    pub from: Timestamp,
    /// The end of the stall.
    pub to: Timestamp,
}

/// The first frames that show stalls: retransmissions, and segments that close a receive window.
#[derive(Clone, Debug, Default)]
pub struct StallFrames(Vec<(StallCause, FrameRef)>);

impl StallFrames {
    /// The maximum number of frames for each cause. They are the first ones and the latest.
    const MAX_FRAMES: usize = 100;

    fn add(&mut self, cause: StallCause, at: FrameRef) {
        if self.of(cause).count() < StallFrames::MAX_FRAMES {
            self.0.push((cause, at));
        } else if let Some((_, latest)) = self.0.iter_mut().rfind(|(own, _)| *own == cause) {
            *latest = at;
        }
    }

    fn of(&self, cause: StallCause) -> impl Iterator<Item = FrameRef> {
        self.0.iter().filter(move |(own, _)| *own == cause).map(|(_, at)| *at)
    }

    /// Adds the frames of a connection. Its `client` becomes side A, and the window of its server is left out.
    pub fn add_from(&mut self, connection: &StallFrames, client: Side) {
        for &(cause, at) in &connection.0 {
            match cause {
                StallCause::Loss => self.add(cause, at),
                StallCause::ZeroWindow(side) if side == client => self.add(StallCause::ZeroWindow(Side::A), at),
                StallCause::ZeroWindow(_) => {}
            }
        }
    }

    /// The retransmissions in both directions.
    pub fn retransmissions(&self) -> impl Iterator<Item = FrameRef> {
        self.of(StallCause::Loss)
    }

    /// The segments in which the client advertises a zero window. Only valid for frames that were collected with
    /// `add_from`, which makes the client side A.
    pub fn zero_windows(&self) -> impl Iterator<Item = FrameRef> {
        self.of(StallCause::ZeroWindow(Side::A))
    }
}

/// A receive window as it was advertised.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReceiveWindow {
    /// The value in the TCP header.
    pub unscaled: u16,
    /// The scale of that value.
    pub scale: WindowScale,
}

/// Statistics of the segments that one side has sent.
#[derive(Clone, Copy, Debug, Default)]
pub struct SegmentStats {
    /// The number of segments with new data.
    pub segments: u32,
    /// The number of retransmissions.
    pub retransmits: u32,
    /// The number of bytes in segments that continue a message.
    pub continuation_bytes: u64,
    /// The sum of the intervals before segments that continue a message.
    pub transfer_time: TimeDelta,
    /// The part of `transfer_time` in intervals of at least a quarter round trip, in which the sender waits for ACKs.
    pub ack_wait_time: TimeDelta,
    /// The number of small segments that follow another small segment.
    pub small_segments: u32,
    /// How many of `small_segments` were sent before the previous small segment was acknowledged.
    pub small_before_ack: u32,
    /// How many of `small_segments` were sent right after a long wait for that ACK, as with Nagle's algorithm.
    pub small_right_after_ack: u32,
    /// How many of those did not follow any data of the receiver, and so cannot have waited for a response.
    pub small_after_empty_ack: u32,
    /// The sum of the waits of `small_right_after_ack`.
    pub small_ack_wait: TimeDelta,
    /// The largest window that the receiver has advertised.
    pub max_window: ReceiveWindow,
}

impl AddAssign for SegmentStats {
    fn add_assign(&mut self, other: SegmentStats) {
        self.segments = self.segments.saturating_add(other.segments);
        self.retransmits = self.retransmits.saturating_add(other.retransmits);
        self.continuation_bytes = self.continuation_bytes.saturating_add(other.continuation_bytes);
        self.transfer_time = self.transfer_time + other.transfer_time;
        self.ack_wait_time = self.ack_wait_time + other.ack_wait_time;
        self.small_segments = self.small_segments.saturating_add(other.small_segments);
        self.small_before_ack = self.small_before_ack.saturating_add(other.small_before_ack);
        self.small_right_after_ack = self.small_right_after_ack.saturating_add(other.small_right_after_ack);
        self.small_after_empty_ack = self.small_after_empty_ack.saturating_add(other.small_after_empty_ack);
        self.small_ack_wait = self.small_ack_wait + other.small_ack_wait;
        if other.max_window.unscaled > self.max_window.unscaled {
            self.max_window = other.max_window;
        }
    }
}

/// The timing of both directions of a connection.
#[derive(Debug, Default)]
pub struct TcpTiming {
    /// Indexed by the sending [`Side`].
    halves: BySide<SenderTiming>,
    /// The round trip from the capture point to each side. `None` until that side has acknowledged something.
    pub round_trips: BySide<Option<TimeDelta>>,
    /// The stalls since the last response.
    pub stalls: Vec<TcpStall>,
    /// The frames that show stalls, until a breakdown takes them.
    pub stall_frames: StallFrames,
    /// Whether the capture has missed bytes since the last response.
    pub has_missing_bytes: bool,
}

impl TcpTiming {
    /// Processes a segment, before the messages in it are decoded. `continues_message` is true if the sender's previous
    /// segment ended inside a message.
    pub fn on_segment(&mut self, segment: &TimedSegment, continues_message: bool) {
        // A keep-alive repeats one byte, and a FIN counts as one.
        let is_new_byte = segment.header.length == 1 && segment.analysis.payload.is_next;
        if segment.header.payload_range().length() > 1 || is_new_byte {
            self.on_data(segment, continues_message);
        }
        if let Some(ack) = segment.header.ack
            && !segment.analysis.ack.is_stale
        {
            self.on_ack(segment, ack);
        }
    }

    fn on_data(&mut self, segment: &TimedSegment, continues_message: bool) {
        let sender = segment.sender;
        let half = &mut self.halves[sender];
        let payload = segment.analysis.payload;

        if payload.kind == PayloadKind::New {
            let range = segment.header.payload_range();
            let round_trips = self.round_trips.map(Option::unwrap_or_default);
            let end_to_end = round_trips[Side::A] + round_trips[Side::B];
            half.count_new_segment(range.length(), segment.at.time, continues_message, end_to_end);
            half.last_data_frame = segment.at.frame;
            half.count_small_segment(range, segment.at.time, round_trips[sender], end_to_end);
        } else if let Some(lost_since) = payload.lost_since {
            half.stats.retransmits = half.stats.retransmits.saturating_add(1);
            self.stall_frames.add(StallCause::Loss, segment.at);
            self.add_stall(StallCause::Loss, lost_since, segment.at.time);
        }
    }

    fn on_ack(&mut self, segment: &TimedSegment, ack: u32) {
        let now = segment.at.time;
        let window = segment.header.window;
        self.has_missing_bytes |= segment.analysis.ack.covers_hole;

        let half = &mut self.halves[segment.sender.other()];
        let max_window = &mut half.stats.max_window;
        max_window.unscaled = max_window.unscaled.max(window);
        max_window.scale = segment.scale;
        if segment.analysis.ack.completes_segment {
            half.last_ack_at = now;
        }
        if let Some(small) = &mut half.last_small {
            small.has_response |= segment.header.length > 0;
            if small.acked_at.is_none() && seq_distance(ack, small.end) >= 0 {
                small.acked_at = Some(now);
            }
        }

        if window == 0 {
            if half.zero_window_since.is_none() {
                half.zero_window_since = Some(now);
                self.stall_frames
                    .add(StallCause::ZeroWindow(segment.sender), segment.at);
            }
        } else if let Some(since) = half.zero_window_since.take() {
            self.add_stall(StallCause::ZeroWindow(segment.sender), since, now);
        }
    }

    /// Whether a segment is large and was sent right after earlier segments were acknowledged. The sender has then
    /// probably been waiting for that ACK.
    pub fn is_released_by_ack(&self, segment: &TimedSegment) -> bool {
        let half = &self.halves[segment.sender];
        let round_trip = self.round_trips[segment.sender].unwrap_or_default();
        let is_large = segment.header.length >= LARGE_SEGMENT;
        is_large
            && half.last_ack_at > half.last_data_at
            && segment.at.time - round_trip - half.last_ack_at <= REACTION_TIME
    }

    fn add_stall(&mut self, cause: StallCause, from: Timestamp, to: Timestamp) {
        // Stalls must not overlap.
        let from = self.stalls.last().map_or(from, |last| last.to.max(from));
        if to <= from {
            return;
        }
        let is_full = self.stalls.len() == MAX_STALLS;
        match self.stalls.last_mut() {
            Some(last) if is_full || (last.cause == cause && last.to == from) => last.to = last.to + (to - from),
            _ => self.stalls.push(TcpStall { cause, from, to }),
        }
    }

    /// Records that a message from `sender` is complete, and returns the time of its first byte.
    pub fn on_message_complete(&mut self, sender: Side, now: Timestamp, is_plaintext: bool) -> Timestamp {
        let half = &mut self.halves[sender];
        // With TLS, the bytes before the first message belong to the handshake.
        let includes_handshake = !is_plaintext && !half.has_messages;
        half.has_messages = true;
        match half.message_started_at.take() {
            Some(started_at) if !includes_handshake => started_at.min(now),
            _ => now,
        }
    }

    /// Records that bytes from `sender` could not be read, so that its next message has not begun with them.
    pub fn on_unread_bytes(&mut self, sender: Side) {
        self.halves[sender].message_started_at = None;
        self.has_missing_bytes = true;
    }

    /// Adds a stall up to `now` for each window that is still closed.
    pub fn flush_zero_windows(&mut self, now: Timestamp) {
        for sender in [Side::A, Side::B] {
            let half = &mut self.halves[sender];
            if let Some(since) = half.zero_window_since {
                half.zero_window_since = Some(now);
                self.add_stall(StallCause::ZeroWindow(sender.other()), since, now);
            }
        }
    }

    /// Returns and resets the statistics of a side.
    pub fn take_stats(&mut self, sender: Side) -> SegmentStats {
        std::mem::take(&mut self.halves[sender].stats)
    }

    /// Frees unused capacity.
    pub fn shrink(&mut self) {
        self.stalls.shrink_to_fit();
    }

    /// The last segment with new data from `sender`, if there is one.
    pub fn last_data_of(&self, sender: Side) -> Option<FrameRef> {
        let half = &self.halves[sender];
        if half.last_data_frame == 0 {
            return None;
        }
        Some(FrameRef {
            frame: half.last_data_frame,
            time: half.last_data_at,
        })
    }

    /// The time since the last data of `sender`. Returns `None` if the receiver's window is closed.
    pub fn pause_of(&self, sender: Side, now: Timestamp) -> Option<TimeDelta> {
        let half = &self.halves[sender];
        if half.zero_window_since.is_some() {
            return None;
        }
        Some(now - half.last_data_at)
    }
}

/// A segment with fewer than [`LARGE_SEGMENT`] bytes.
#[derive(Clone, Copy, Debug)]
struct SmallSegment {
    /// The sequence number after the last byte.
    end: u32,
    sent_at: Timestamp,
    acked_at: Option<Timestamp>,
    /// Whether the receiver has sent data since.
    has_response: bool,
}

/// The timing of one direction of a connection.
#[derive(Debug, Default)]
struct SenderTiming {
    /// The time of the first byte of the message that is not complete yet.
    message_started_at: Option<Timestamp>,
    has_messages: bool,
    last_data_at: Timestamp,
    /// The frame of the last data, or 0 if there was none.
    last_data_frame: u32,
    last_ack_at: Timestamp,
    last_small: Option<SmallSegment>,
    /// Since when the receiver's window has been closed.
    zero_window_since: Option<Timestamp>,
    stats: SegmentStats,
}

impl SenderTiming {
    /// Counts a segment of `length` new bytes. `end_to_end` is the round trip between the two sides.
    fn count_new_segment(&mut self, length: u32, now: Timestamp, continues_message: bool, end_to_end: TimeDelta) {
        let stats = &mut self.stats;
        stats.segments = stats.segments.saturating_add(1);
        if continues_message {
            let interval = (now - self.last_data_at).max(TimeDelta::ZERO);
            stats.continuation_bytes = stats.continuation_bytes.saturating_add(length.into());
            stats.transfer_time = stats.transfer_time + interval;
            if interval * 4 >= end_to_end {
                stats.ack_wait_time = stats.ack_wait_time + interval;
            }
        }

        let started_at = if continues_message { self.last_data_at } else { now };
        self.message_started_at.get_or_insert(started_at);
        self.last_data_at = now;
    }

    /// Counts whether a small segment has waited for the ACK of the previous small one. `to_sender` is the round trip
    /// from the capture point to the sender, and `end_to_end` is the round trip between the two sides.
    fn count_small_segment(&mut self, range: SeqRange, now: Timestamp, to_sender: TimeDelta, end_to_end: TimeDelta) {
        if range.length() >= LARGE_SEGMENT {
            return;
        }
        let segment = SmallSegment {
            end: range.end,
            sent_at: now,
            acked_at: None,
            has_response: false,
        };
        let Some(previous) = self.last_small.replace(segment) else {
            return;
        };
        let stats = &mut self.stats;
        stats.small_segments = stats.small_segments.saturating_add(1);

        let tolerance = REACTION_TIME.max(end_to_end / 5);
        // The time from the arrival of the ACK at the sender to the departure of this segment.
        let after_ack = previous.acked_at.map(|acked_at| now - acked_at - to_sender);
        match after_ack {
            Some(delay) if delay > tolerance => {}
            Some(delay) if delay + tolerance >= TimeDelta::ZERO => {
                let wait = now - previous.sent_at;
                if wait >= LONG_ACK_WAIT {
                    stats.small_right_after_ack = stats.small_right_after_ack.saturating_add(1);
                    stats.small_after_empty_ack = stats
                        .small_after_empty_ack
                        .saturating_add(u32::from(!previous.has_response));
                    stats.small_ack_wait = stats.small_ack_wait + wait;
                }
            }
            _ => stats.small_before_ack = stats.small_before_ack.saturating_add(1),
        }
    }
}

/// Estimates the round trip from the capture point to a host.
///
/// ACKs are often delayed, so the estimate is the shortest sample. For connections that started before the capture, it
/// is the second or third shortest of many, because the retransmission of an uncaptured segment gives a sample that is
/// too short.
#[derive(Clone, Copy, Debug)]
pub struct RttEstimator {
    /// The shortest sample from connections that were captured from their start.
    shortest_reliable: TimeDelta,
    /// The three shortest samples of all, in ascending order.
    shortest: [TimeDelta; 3],
    samples: u8,
}

impl Default for RttEstimator {
    fn default() -> RttEstimator {
        RttEstimator {
            shortest_reliable: TimeDelta::MAX,
            shortest: [TimeDelta::MAX; 3],
            samples: 0,
        }
    }
}

impl RttEstimator {
    /// Whether any sample is from a connection that was captured from its start, when hosts do not delay their ACKs.
    pub fn is_reliable(&self) -> bool {
        self.shortest_reliable < TimeDelta::MAX
    }

    /// Adds a sample and returns the new estimate. `is_captured_from_start` describes the sample's connection.
    pub fn add_sample(&mut self, sample: TimeDelta, is_captured_from_start: bool) -> TimeDelta {
        const SAMPLES_PER_OUTLIER: u8 = 16;

        if is_captured_from_start {
            self.shortest_reliable = self.shortest_reliable.min(sample);
        }
        self.samples = self.samples.saturating_add(1);
        if sample < self.shortest[2] {
            self.shortest[2] = sample;
            self.shortest.sort_unstable();
        }

        let outliers = usize::from(self.samples / SAMPLES_PER_OUTLIER).min(2);
        self.shortest[outliers].min(self.shortest_reliable)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_short_outlier_does_not_change_the_rtt() {
        let mut estimator = RttEstimator::default();
        let mut estimate = TimeDelta::ZERO;
        for index in 0..40 {
            let ms = if index == 3 { 4 } else { 30 + index };
            estimate = estimator.add_sample(TimeDelta::from_millis(ms), false);
        }
        assert_eq!(estimate, TimeDelta::from_millis(31));
        assert_eq!(
            estimator.add_sample(TimeDelta::from_millis(1), true),
            TimeDelta::from_millis(1)
        );
    }
}
