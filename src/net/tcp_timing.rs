//! Timing from TCP headers: the round trip from the capture point to each side, when the first byte of a message was
//! sent, and when a direction stalls.
//!
//! Only sequence numbers are needed, so this also works where messages cannot be reassembled.

use std::collections::VecDeque;
use std::ops::AddAssign;

use super::recognize::Side;
use super::tcp::{LARGE_SEGMENT, SeqRange, seq_distance};
use crate::bytes::time::{TimeDelta, Timestamp};

/// A segment that appears again or late within this time is a duplicate from another interface, or was reordered.
const REORDER_WINDOW: TimeDelta = TimeDelta::from_millis(3);
/// Within this time, a sender also repeats its newest segment if the ACK is merely delayed (tail loss probe, RFC 8985).
const TAIL_LOSS_PROBE_WINDOW: TimeDelta = TimeDelta::from_millis(190);
/// A host reacts to an ACK within this time.
const REACTION_TIME: TimeDelta = TimeDelta::from_millis(2);
/// The maximum number of unacknowledged segments that are stored for a side. Later ones are merged into the last.
const MAX_IN_FLIGHT: usize = 256;
/// The maximum number of stalls that are stored until the next response. Later ones extend the last.
const MAX_STALLS: usize = 64;

/// The window scale option of a side (RFC 7323).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WindowScale {
    /// The handshake was not captured.
    #[default]
    Unknown,
    /// One of the sides has not offered scaling, so no window is larger than 64 KiB.
    Off,
    /// The window in the header is shifted left by this many bits.
    Shift(u8),
}

/// The TCP header fields of a frame that matter for timing.
#[derive(Clone, Copy, Debug)]
pub struct TcpHeader {
    /// The time of the frame.
    pub time: Timestamp,
    /// The sender of the frame.
    pub sender: Side,
    /// The sequence numbers of the payload, where a FIN counts as one byte. `None` if there is no payload.
    pub seq_range: Option<SeqRange>,
    /// The acknowledgment number. `None` if the ACK flag is not set.
    pub ack: Option<u32>,
    /// The unscaled receive window.
    pub window: u16,
    /// The scale of `window`.
    pub scale: WindowScale,
}

/// The reason why a direction makes no progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StallCause {
    /// A segment was lost, and has not been retransmitted yet.
    Loss,
    /// The receive window of this side is closed.
    ZeroWindow(Side),
}

/// A period in which a direction made no progress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TcpStall {
    /// The reason for the stall.
    pub(crate) cause: StallCause,
    /// The start of the stall, which is never before the end of the previous one.
    pub(crate) from: Timestamp,
    /// The end of the stall.
    pub(crate) to: Timestamp,
}

/// A receive window as it was advertised.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReceiveWindow {
    /// The value in the TCP header.
    pub(crate) unscaled: u16,
    /// The scale of that value.
    pub(crate) scale: WindowScale,
}

/// Statistics of the segments that one side has sent.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SegmentStats {
    /// The number of segments with new data.
    pub(crate) segments: u32,
    /// The number of retransmissions.
    pub(crate) retransmits: u32,
    /// The number of bytes in segments that continue a message.
    pub(crate) continuation_bytes: u64,
    /// The sum of the intervals before segments that continue a message.
    pub(crate) transfer_time: TimeDelta,
    /// The part of `transfer_time` in intervals of at least a quarter round trip, in which the sender waits for ACKs.
    pub(crate) ack_wait_time: TimeDelta,
    /// The number of small segments that follow another small segment.
    pub(crate) small_segments: u32,
    /// How many of `small_segments` were sent before the previous small segment was acknowledged.
    pub(crate) small_before_ack: u32,
    /// How many of `small_segments` were sent right after that ACK, as with Nagle's algorithm.
    pub(crate) small_right_after_ack: u32,
    /// The largest window that the receiver has advertised.
    pub(crate) max_window: ReceiveWindow,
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
        if other.max_window.unscaled > self.max_window.unscaled {
            self.max_window = other.max_window;
        }
    }
}

/// The timing of both directions of a connection.
#[derive(Debug, Default)]
pub(crate) struct TcpTiming {
    /// Indexed by the sending [`Side`].
    halves: [HalfStream; 2],
    /// The round trip from the capture point to each side. `None` until that side has acknowledged something.
    pub(crate) round_trips: [Option<TimeDelta>; 2],
    /// The stalls since the last response.
    pub(crate) stalls: Vec<TcpStall>,
    /// Whether the capture has missed bytes since the last response.
    pub(crate) has_missing_bytes: bool,
}

impl TcpTiming {
    /// Processes a frame, before the messages in it are decoded. `continues_message` is true if the sender's previous
    /// segment ended inside a message.
    ///
    /// Returns how long the sender took to acknowledge a segment, or `None` if the frame is no valid sample of that.
    pub(crate) fn on_segment(&mut self, header: &TcpHeader, continues_message: bool) -> Option<TimeDelta> {
        if let Some(range) = header.seq_range {
            // A keep-alive or a window probe has at most one byte.
            if seq_distance(range.end, range.start) > 1 {
                self.on_data(header, range, continues_message);
            }
        }
        self.on_ack(header, header.ack?)
    }

    fn on_data(&mut self, header: &TcpHeader, range: SeqRange, continues_message: bool) {
        let sender = header.sender as usize;
        let now = header.time;
        let half = &mut self.halves[sender];

        let starts_before_next = half.next_seq.is_some_and(|next| seq_distance(range.start, next) < 0);
        if !starts_before_next {
            let round_trips = self.round_trips.map(Option::unwrap_or_default);
            let end_to_end = round_trips[0] + round_trips[1];
            half.count_new_segment(range.length(), now, continues_message, end_to_end);
            half.count_small_segment(range.length(), now, round_trips[sender], end_to_end);
        } else if let Some(lost_since) = half.on_repeated_segment(range, now) {
            self.add_stall(StallCause::Loss, lost_since, now);
        }
        self.halves[sender].track_segment(range, now);
    }

    fn on_ack(&mut self, header: &TcpHeader, ack: u32) -> Option<TimeDelta> {
        let half = &mut self.halves[header.sender.other() as usize];
        let max_window = &mut half.stats.max_window;
        max_window.unscaled = max_window.unscaled.max(header.window);
        max_window.scale = header.scale;

        let outcome = half.acknowledge(ack, header.time);
        self.has_missing_bytes |= outcome.covers_missing_bytes;

        if header.window == 0 {
            half.zero_window_since.get_or_insert(header.time);
        } else if let Some(since) = half.zero_window_since.take() {
            self.add_stall(StallCause::ZeroWindow(header.sender), since, header.time);
        }
        outcome.rtt_sample
    }

    /// Whether a frame has a large segment that was sent right after earlier segments were acknowledged. The sender
    /// has then probably been waiting for that ACK.
    pub(crate) fn is_released_by_ack(&self, header: &TcpHeader) -> bool {
        let half = &self.halves[header.sender as usize];
        let round_trip = self.round_trips[header.sender as usize].unwrap_or_default();
        let is_large = header.seq_range.is_some_and(|range| range.length() >= LARGE_SEGMENT);
        is_large && half.last_ack_at > half.last_data_at && header.time - round_trip - half.last_ack_at <= REACTION_TIME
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
    pub(crate) fn on_message_complete(&mut self, sender: Side, now: Timestamp, is_plaintext: bool) -> Timestamp {
        let half = &mut self.halves[sender as usize];
        // With TLS, the bytes before the first message belong to the handshake.
        let includes_handshake = !is_plaintext && !half.has_messages;
        half.has_messages = true;
        match half.message_started_at.take() {
            Some(started_at) if !includes_handshake => started_at.min(now),
            _ => now,
        }
    }

    /// Adds a stall up to `now` for each window that is still closed.
    pub(crate) fn flush_zero_windows(&mut self, now: Timestamp) {
        for sender in [Side::A, Side::B] {
            let half = &mut self.halves[sender as usize];
            if let Some(since) = half.zero_window_since {
                half.zero_window_since = Some(now);
                self.add_stall(StallCause::ZeroWindow(sender.other()), since, now);
            }
        }
    }

    /// Returns and resets the statistics of a side.
    pub(crate) fn take_stats(&mut self, sender: Side) -> SegmentStats {
        std::mem::take(&mut self.halves[sender as usize].stats)
    }

    /// Frees unused capacity.
    pub(crate) fn shrink(&mut self) {
        for half in &mut self.halves {
            half.in_flight.shrink_to_fit();
        }
        self.stalls.shrink_to_fit();
    }
}

/// How unacknowledged bytes have appeared in the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SegmentStatus {
    /// The bytes were captured once.
    Sent,
    /// Later bytes were captured, but these were not.
    Skipped,
    /// The bytes were sent again, so their ACK is no round-trip sample (Karn's algorithm).
    Retransmitted,
}

/// A segment that is not acknowledged yet.
#[derive(Clone, Copy, Debug)]
struct InFlightSegment {
    /// The sequence number after the last byte.
    end: u32,
    /// When the segment was last captured, or found to be missing.
    time: Timestamp,
    status: SegmentStatus,
}

/// A segment with fewer than [`LARGE_SEGMENT`] bytes.
#[derive(Clone, Copy, Debug)]
struct SmallSegment {
    /// The sequence number after the last byte.
    end: u32,
    acked_at: Option<Timestamp>,
}

/// The information that an ACK provides.
#[derive(Default)]
struct AckOutcome {
    /// The time from the newest acknowledged segment to the ACK, unless that segment was retransmitted or missing.
    rtt_sample: Option<TimeDelta>,
    /// Whether any of the acknowledged bytes are missing from the capture.
    covers_missing_bytes: bool,
}

/// One direction of a connection.
#[derive(Debug, Default)]
struct HalfStream {
    /// The sequence number after everything that was sent.
    next_seq: Option<u32>,
    /// The highest acknowledgment number from the receiver.
    highest_ack: Option<u32>,
    /// The segments between `highest_ack` and `next_seq`.
    in_flight: VecDeque<InFlightSegment>,
    /// The time of the first byte of the message that is not complete yet.
    message_started_at: Option<Timestamp>,
    has_messages: bool,
    last_data_at: Timestamp,
    last_ack_at: Timestamp,
    last_small: Option<SmallSegment>,
    /// Since when the receiver's window has been closed.
    zero_window_since: Option<Timestamp>,
    stats: SegmentStats,
}

impl HalfStream {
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
    fn count_small_segment(&mut self, length: u32, now: Timestamp, to_sender: TimeDelta, end_to_end: TimeDelta) {
        if length >= LARGE_SEGMENT {
            return;
        }
        let Some(previous) = self.last_small else {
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
                stats.small_right_after_ack = stats.small_right_after_ack.saturating_add(1);
            }
            _ => stats.small_before_ack = stats.small_before_ack.saturating_add(1),
        }
    }

    /// Tracks the new bytes of a segment until they are acknowledged.
    fn track_segment(&mut self, range: SeqRange, now: Timestamp) {
        let expected = self.next_seq.unwrap_or(range.start);
        if seq_distance(range.end, expected) <= 0 {
            return;
        }
        self.next_seq = Some(range.end);
        if range.length() < LARGE_SEGMENT {
            self.last_small = Some(SmallSegment {
                end: range.end,
                acked_at: None,
            });
        }

        if seq_distance(range.start, expected) > 0 {
            self.push_in_flight(range.start, now, SegmentStatus::Skipped);
        }
        // In a capture from several queues, the ACK may come before its segment.
        if self.highest_ack.is_none_or(|ack| seq_distance(range.end, ack) > 0) {
            self.push_in_flight(range.end, now, SegmentStatus::Sent);
        }
    }

    fn push_in_flight(&mut self, end: u32, time: Timestamp, status: SegmentStatus) {
        if self.in_flight.len() == MAX_IN_FLIGHT {
            self.in_flight.pop_back();
        }
        self.in_flight.push_back(InFlightSegment { end, time, status });
    }

    /// Processes a segment that starts before the newest bytes. Returns since when its bytes have been lost, or `None`
    /// if it is a duplicate, a tail loss probe, or merely reordered.
    fn on_repeated_segment(&mut self, range: SeqRange, now: Timestamp) -> Option<Timestamp> {
        let is_acknowledged = self.highest_ack.is_some_and(|ack| seq_distance(range.start, ack) < 0);
        if is_acknowledged {
            return None;
        }
        let original = self
            .in_flight
            .iter_mut()
            .find(|segment| seq_distance(segment.end, range.start) > 0)?;

        let may_be_probe = original.status != SegmentStatus::Skipped && Some(range.end) == self.next_seq;
        original.status = SegmentStatus::Retransmitted;
        let tolerance = if may_be_probe {
            TAIL_LOSS_PROBE_WINDOW
        } else {
            REORDER_WINDOW
        };
        if now - original.time <= tolerance {
            return None;
        }

        let lost_since = original.time;
        original.time = now;
        self.stats.retransmits = self.stats.retransmits.saturating_add(1);
        Some(lost_since)
    }

    /// Removes the segments that `ack` acknowledges.
    fn acknowledge(&mut self, ack: u32, now: Timestamp) -> AckOutcome {
        if self.highest_ack.is_none_or(|highest| seq_distance(highest, ack) <= 0) {
            self.highest_ack = Some(ack);
        }

        let mut outcome = AckOutcome::default();
        while let Some(&segment) = self.in_flight.front() {
            if seq_distance(ack, segment.end) < 0 {
                break;
            }
            self.in_flight.pop_front();
            self.last_ack_at = now;
            let elapsed = now - segment.time;
            let is_valid_sample = segment.status == SegmentStatus::Sent && elapsed >= TimeDelta::ZERO;
            outcome.rtt_sample = if is_valid_sample { Some(elapsed) } else { None };
            outcome.covers_missing_bytes |= segment.status == SegmentStatus::Skipped;
        }

        if let Some(small) = &mut self.last_small {
            if small.acked_at.is_none() && seq_distance(ack, small.end) >= 0 {
                small.acked_at = Some(now);
            }
        }
        outcome
    }
}

/// Estimates the round trip from the capture point to a host.
///
/// ACKs are often delayed, so the estimate is the shortest sample. For connections that started before the capture, it
/// is the second or third shortest of many, because the retransmission of an uncaptured segment gives a sample that is
/// too short.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RttEstimator {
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
    pub(crate) fn is_reliable(&self) -> bool {
        self.shortest_reliable < TimeDelta::MAX
    }

    /// Adds a sample and returns the new estimate. `is_captured_from_start` describes the sample's connection.
    pub(crate) fn add_sample(&mut self, sample: TimeDelta, is_captured_from_start: bool) -> TimeDelta {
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

    #[derive(Debug, Default, PartialEq)]
    struct Observed {
        stalls_ms: Vec<i32>,
        rtt_samples_ms: Vec<i32>,
        has_missing_bytes: bool,
    }

    fn data(ms: i64, start: u32, end: u32) -> TcpHeader {
        TcpHeader {
            time: Timestamp::from_millis(ms),
            sender: Side::A,
            seq_range: Some(SeqRange { start, end }),
            ack: None,
            window: 1000,
            scale: WindowScale::Unknown,
        }
    }

    fn ack(ms: i64, number: u32) -> TcpHeader {
        TcpHeader {
            sender: Side::B,
            seq_range: None,
            ack: Some(number),
            ..data(ms, 0, 0)
        }
    }

    fn replay(headers: &[TcpHeader]) -> Observed {
        let mut timing = TcpTiming::default();
        let mut rtt_samples_ms = Vec::new();
        for header in headers {
            if let Some(sample) = timing.on_segment(header, false) {
                rtt_samples_ms.push(sample.rounded_millis());
            }
        }
        Observed {
            stalls_ms: timing
                .stalls
                .iter()
                .map(|stall| (stall.to - stall.from).rounded_millis())
                .collect(),
            rtt_samples_ms,
            has_missing_bytes: timing.has_missing_bytes,
        }
    }

    #[test]
    fn an_ack_is_timed_from_the_newest_segment() {
        let observed = replay(&[data(0, 0, 10), data(20, 10, 20), ack(50, 20)]);
        assert_eq!(
            observed,
            Observed {
                rtt_samples_ms: vec![30],
                ..Observed::default()
            }
        );
    }

    #[test]
    fn a_retransmission_is_a_stall_and_no_rtt_sample() {
        let observed = replay(&[data(0, 0, 10), data(200, 0, 10), ack(201, 10)]);
        assert_eq!(
            observed,
            Observed {
                stalls_ms: vec![200],
                ..Observed::default()
            }
        );

        let filled_hole = replay(&[data(0, 0, 10), data(5, 20, 30), data(45, 10, 20), ack(46, 30)]);
        assert_eq!(filled_hole.stalls_ms, [40]);
    }

    #[test]
    fn probes_duplicates_reordering_and_capture_gaps_are_no_loss() {
        let probe = replay(&[data(0, 0, 10), data(1, 10, 20), data(30, 10, 20)]);
        assert!(probe.stalls_ms.is_empty());

        let duplicate = replay(&[data(0, 0, 10), data(50, 10, 20), data(50, 10, 20)]);
        assert!(duplicate.stalls_ms.is_empty());

        let reordered = replay(&[data(0, 0, 10), data(5, 20, 30), data(6, 10, 20), ack(9, 30)]);
        assert_eq!(
            reordered,
            Observed {
                rtt_samples_ms: vec![4],
                ..Observed::default()
            }
        );

        let capture_gap = replay(&[data(0, 0, 10), data(5, 20, 30), ack(9, 30)]);
        assert_eq!(
            capture_gap,
            Observed {
                has_missing_bytes: true,
                ..reordered
            }
        );
    }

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
