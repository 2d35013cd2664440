//! What the headers of TCP tell about time: how far each side is from the capture point, when a message has begun, and when a direction
//! stands still.
//!
//! It needs only sequence numbers, so it also works where messages cannot be put together.

use std::collections::VecDeque;
use std::ops::AddAssign;

use super::recognize::Side;
use super::tcp::{LARGE_SEGMENT, seq_distance};
use crate::bytes::time::{TimeDelta, Timestamp};

/// A segment that comes again or late within this time is a copy from another interface, or was overtaken.
const REORDERED: TimeDelta = TimeDelta::from_millis(3);
/// Within this time, a sender also repeats its newest segment if only the acknowledgment is held back (tail loss probe, RFC 8985).
const PROBE: TimeDelta = TimeDelta::from_millis(190);
/// A host reacts to an acknowledgment within this time.
const AT_ONCE: TimeDelta = TimeDelta::from_millis(2);
/// The number of segments of a side that are kept until they are acknowledged. Later ones count as part of the last.
const MAX_IN_FLIGHT: usize = 256;
/// The number of stalls that are kept until a response comes. Later ones make the last one longer.
const MAX_STALLS: usize = 64;

/// By how much a side has said that its window is larger than the number in its segments (RFC 7323).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WindowScale {
    /// The handshake was not captured.
    #[default]
    Unknown,
    /// One side has not offered it, so no window is larger than 64 KiB.
    Off,
    /// By this number of bits.
    Shift(u8),
}

/// A frame of a connection.
#[derive(Clone, Copy, Debug)]
pub struct TcpHeader {
    /// Its time.
    pub time: Timestamp,
    /// Its sender.
    pub sender: Side,
    /// The sequence number of its first byte and the one behind its last, if it has any. A FIN counts as a byte.
    pub seq_range: Option<(u32, u32)>,
    /// The number that it acknowledges.
    pub ack: Option<u32>,
    /// The window in its header.
    pub window: u16,
    /// The scale of that.
    pub scale: WindowScale,
}

/// Why a direction stands still.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StallCause {
    /// A segment is lost, and not yet sent again.
    Loss,
    /// The window of this side is closed.
    ZeroWindow(Side),
}

/// A time in which a direction has stood still.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TcpStall {
    /// Why.
    pub(crate) cause: StallCause,
    /// Its start. It is not before the end of the one before.
    pub(crate) from: Timestamp,
    /// Its end.
    pub(crate) to: Timestamp,
}

/// What is counted of the segments of one side.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SegmentStats {
    /// The number of those with new data.
    pub(crate) segments: u32,
    /// The number of retransmissions.
    pub(crate) retransmits: u32,
    /// The bytes in those that continue a message.
    pub(crate) continuation_bytes: u64,
    /// The time from the segment before to each of them.
    pub(crate) transfer_time: TimeDelta,
    /// The part of that in pauses of a quarter of a round trip or more. The sender then waits for acknowledgments.
    pub(crate) ack_wait_time: TimeDelta,
    /// The number of small ones.
    pub(crate) small_segments: u32,
    /// The number of those that have left before the small one before was acknowledged.
    pub(crate) small_before_ack: u32,
    /// The number of those that have left right after that.
    pub(crate) small_right_after_ack: u32,
    /// The largest window of the receiver, as it stands in a header, and its scale.
    pub(crate) max_window: (u16, WindowScale),
}

impl AddAssign for SegmentStats {
    fn add_assign(&mut self, more: SegmentStats) {
        *self = SegmentStats {
            segments: self.segments.saturating_add(more.segments),
            retransmits: self.retransmits.saturating_add(more.retransmits),
            continuation_bytes: self.continuation_bytes.saturating_add(more.continuation_bytes),
            transfer_time: self.transfer_time + more.transfer_time,
            ack_wait_time: self.ack_wait_time + more.ack_wait_time,
            small_segments: self.small_segments.saturating_add(more.small_segments),
            small_before_ack: self.small_before_ack.saturating_add(more.small_before_ack),
            small_right_after_ack: self.small_right_after_ack.saturating_add(more.small_right_after_ack),
            max_window: if more.max_window.0 > self.max_window.0 {
                more.max_window
            } else {
                self.max_window
            },
        };
    }
}

/// What is known of bytes that are not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SegmentStatus {
    Sent,
    /// Later bytes were captured, but not these.
    Skipped,
    /// An acknowledgment does not tell for which time it is (Karn's rule).
    Retransmitted,
}

/// One direction.
#[derive(Debug, Default)]
struct HalfStream {
    /// The number behind all that was sent, and that behind all that is acknowledged.
    next: Option<u32>,
    acknowledged: Option<u32>,
    /// The segments between them: the number behind each, and when it was last seen or missed.
    in_flight: VecDeque<(u32, Timestamp, SegmentStatus)>,
    /// When the message that is not yet complete has begun.
    begun: Option<Timestamp>,
    has_messages: bool,
    last_data: Timestamp,
    last_acknowledged: Timestamp,
    /// The number behind the last small segment, and when that was acknowledged.
    last_small: Option<(u32, Option<Timestamp>)>,
    /// Since when the window of the receiver is closed.
    closed_since: Option<Timestamp>,
    traffic: SegmentStats,
}

/// Both directions of a connection.
#[derive(Debug, Default)]
pub(crate) struct TcpTiming {
    /// By sender.
    halves: [HalfStream; 2],
    /// For each side, the time from the capture point to it and back, once it has acknowledged anything.
    pub(crate) round_trips: [Option<TimeDelta>; 2],
    /// The stalls since the last response.
    pub(crate) stalls: Vec<TcpStall>,
    /// Whether the capture lacks bytes since then.
    pub(crate) has_missing_bytes: bool,
}

impl TcpTiming {
    /// Looks at a frame, before the messages in it are read. `is_inside` tells whether the last segment of its sender has ended inside a
    /// message. Returns how long its sender has taken to acknowledge a segment, if the frame tells that.
    pub(crate) fn on_segment(&mut self, tick: &TcpHeader, is_inside: bool) -> Option<TimeDelta> {
        // A keep-alive or a probe of the window has one byte at most.
        if let Some((begin, end)) = tick.seq_range.filter(|(begin, end)| seq_distance(*end, *begin) > 1) {
            let lane = &mut self.halves[tick.sender as usize];
            let delays = self.round_trips.map(Option::unwrap_or_default);
            if lane.next.is_some_and(|next| seq_distance(begin, next) < 0) {
                let since = lane.repeats((begin, end), tick.time);
                since
                    .into_iter()
                    .for_each(|since| self.stall(StallCause::Loss, since, tick.time));
            } else {
                lane.count(
                    end.wrapping_sub(begin),
                    tick.time,
                    is_inside,
                    (delays[tick.sender as usize], delays[0] + delays[1]),
                );
            }
            self.halves[tick.sender as usize].sends((begin, end), tick.time);
        }
        let number = tick.ack?;
        let lane = &mut self.halves[tick.sender.other() as usize];
        lane.traffic.max_window = (lane.traffic.max_window.0.max(tick.window), tick.scale);
        let (delay, has_hole) = lane.acknowledge(number, tick.time);
        self.has_missing_bytes |= has_hole;
        if tick.window == 0 {
            lane.closed_since.get_or_insert(tick.time);
        } else if let Some(since) = lane.closed_since.take() {
            self.stall(StallCause::ZeroWindow(tick.sender), since, tick.time);
        }
        delay
    }

    /// Whether a frame has a large segment that leaves right when earlier ones are acknowledged. Its sender has then likely waited for that.
    pub(crate) fn is_released_by_ack(&self, tick: &TcpHeader) -> bool {
        let lane = &self.halves[tick.sender as usize];
        let delay = self.round_trips[tick.sender as usize].unwrap_or_default();
        let is_large = tick
            .seq_range
            .is_some_and(|(begin, end)| end.wrapping_sub(begin) >= LARGE_SEGMENT);
        is_large && lane.last_acknowledged > lane.last_data && tick.time - delay - lane.last_acknowledged <= AT_ONCE
    }

    fn stall(&mut self, why: StallCause, from: Timestamp, to: Timestamp) {
        let from = self.stalls.last().map_or(from, |last| last.to.max(from));
        let is_full = self.stalls.len() == MAX_STALLS;
        match self.stalls.last_mut() {
            _ if to <= from => {}
            Some(last) if is_full || (last.cause, last.to) == (why, from) => last.to = last.to + (to - from),
            _ => self.stalls.push(TcpStall { cause: why, from, to }),
        }
    }

    /// A message of a side is complete. Returns the time of its first byte. With TLS, what has come before the first one is the handshake.
    pub(crate) fn on_message_complete(&mut self, sender: Side, now: Timestamp, is_plain: bool) -> Timestamp {
        let lane = &mut self.halves[sender as usize];
        let is_own = std::mem::replace(&mut lane.has_messages, true) || is_plain;
        lane.begun.take().filter(|_| is_own).map_or(now, |begun| begun.min(now))
    }

    /// Adds the time up to now in which a window is still closed to the stalls.
    pub(crate) fn flush_zero_windows(&mut self, now: Timestamp) {
        for sender in [Side::A, Side::B] {
            if let Some(since) = self.halves[sender as usize]
                .closed_since
                .as_mut()
                .map(|since| std::mem::replace(since, now))
            {
                self.stall(StallCause::ZeroWindow(sender.other()), since, now);
            }
        }
    }

    /// What was counted of a side since the last call.
    pub(crate) fn take_stats(&mut self, sender: Side) -> SegmentStats {
        std::mem::take(&mut self.halves[sender as usize].traffic)
    }

    /// Frees the lists that are empty.
    pub(crate) fn shrink(&mut self) {
        self.halves.iter_mut().for_each(|lane| lane.in_flight.shrink_to_fit());
        self.stalls.shrink_to_fit();
    }
}

impl HalfStream {
    /// Counts a segment with new data. `delay` is the time to its sender and back.
    fn count(&mut self, length: u32, now: Timestamp, is_inside: bool, (delay, round_trip): (TimeDelta, TimeDelta)) {
        let traffic = &mut self.traffic;
        traffic.segments = traffic.segments.saturating_add(1);
        if is_inside {
            let pause = (now - self.last_data).max(TimeDelta::ZERO);
            traffic.continuation_bytes = traffic.continuation_bytes.saturating_add(length.into());
            traffic.transfer_time = traffic.transfer_time + pause;
            traffic.ack_wait_time = traffic.ack_wait_time
                + if pause * 4 >= round_trip {
                    pause
                } else {
                    TimeDelta::ZERO
                };
        }
        if let Some((_, acknowledged)) = self.last_small.filter(|_| length < LARGE_SEGMENT) {
            let tolerance = AT_ONCE.max(round_trip / 5);
            let late = acknowledged
                .map(|at| now - at - delay)
                .filter(|late| *late + tolerance >= TimeDelta::ZERO);
            traffic.small_segments = traffic.small_segments.saturating_add(1);
            traffic.small_before_ack = traffic.small_before_ack.saturating_add(late.is_none().into());
            traffic.small_right_after_ack = traffic
                .small_right_after_ack
                .saturating_add(late.is_some_and(|late| late <= tolerance).into());
        }
        self.begun.get_or_insert(if is_inside { self.last_data } else { now });
        self.last_data = now;
    }

    /// Keeps what is new in a segment until it is acknowledged.
    fn sends(&mut self, (begin, end): (u32, u32), now: Timestamp) {
        let next = self.next.unwrap_or(begin);
        if seq_distance(end, next) <= 0 {
            return;
        }
        self.next = Some(end);
        self.last_small = (end.wrapping_sub(begin) < LARGE_SEGMENT)
            .then_some((end, None))
            .or(self.last_small);
        if seq_distance(begin, next) > 0 {
            self.keep(begin, now, SegmentStatus::Skipped);
        }
        // A capture of several queues may have the acknowledgment first.
        if self.acknowledged.is_none_or(|number| seq_distance(end, number) > 0) {
            self.keep(end, now, SegmentStatus::Sent);
        }
    }

    fn keep(&mut self, end: u32, now: Timestamp, fate: SegmentStatus) {
        if self.in_flight.len() == MAX_IN_FLIGHT {
            self.in_flight.pop_back();
        }
        self.in_flight.push_back((end, now, fate));
    }

    /// A segment starts before the newest bytes. Returns since when they were lost, if they were.
    fn repeats(&mut self, (begin, end): (u32, u32), now: Timestamp) -> Option<Timestamp> {
        self.acknowledged
            .is_none_or(|number| seq_distance(begin, number) >= 0)
            .then_some(())?;
        let (_, seen, fate) = self
            .in_flight
            .iter_mut()
            .find(|(end, ..)| seq_distance(*end, begin) > 0)?;
        let is_probe =
            std::mem::replace(fate, SegmentStatus::Retransmitted) != SegmentStatus::Skipped && Some(end) == self.next;
        let since = (now - *seen > if is_probe { PROBE } else { REORDERED }).then(|| std::mem::replace(seen, now))?;
        self.traffic.retransmits = self.traffic.retransmits.saturating_add(1);
        Some(since)
    }

    /// Returns how long the acknowledgment of the newest of these segments has taken, and whether the capture lacks any of them.
    fn acknowledge(&mut self, number: u32, now: Timestamp) -> (Option<TimeDelta>, bool) {
        let mut delay = None;
        let mut has_hole = false;
        self.acknowledged = self
            .acknowledged
            .filter(|known| seq_distance(*known, number) > 0)
            .or(Some(number));
        while let Some((_, seen, fate)) = self
            .in_flight
            .front()
            .copied()
            .filter(|(end, ..)| seq_distance(number, *end) >= 0)
        {
            self.in_flight.pop_front();
            self.last_acknowledged = now;
            delay = Some(now - seen).filter(|delay| fate == SegmentStatus::Sent && *delay >= TimeDelta::ZERO);
            has_hole |= fate == SegmentStatus::Skipped;
        }
        if let Some((_, acknowledged @ None)) = self
            .last_small
            .as_mut()
            .filter(|(end, _)| seq_distance(number, *end) >= 0)
        {
            *acknowledged = Some(now);
        }
        (delay, has_hole)
    }
}

/// The time from the capture point to a host and back. Acknowledgments are often held back, so it is the shortest sample. Of connections that
/// are older than the capture it is not the very shortest of many, because one retransmission of an earlier segment would spoil that.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RttEstimator {
    of_whole: TimeDelta,
    shortest: [TimeDelta; 3],
    samples: u8,
}

impl Default for RttEstimator {
    fn default() -> RttEstimator {
        RttEstimator {
            of_whole: TimeDelta::MAX,
            shortest: [TimeDelta::MAX; 3],
            samples: 0,
        }
    }
}

impl RttEstimator {
    /// Whether a connection was captured from its start. A host acknowledges at once then.
    pub(crate) fn is_reliable(&self) -> bool {
        self.of_whole < TimeDelta::MAX
    }

    /// Adds a sample, and returns the time.
    pub(crate) fn add_sample(&mut self, sample: TimeDelta, is_of_whole: bool) -> TimeDelta {
        self.of_whole = if is_of_whole {
            self.of_whole.min(sample)
        } else {
            self.of_whole
        };
        self.samples = self.samples.saturating_add(1);
        if sample < self.shortest[2] {
            self.shortest[2] = sample;
            self.shortest.sort_unstable();
        }
        self.shortest[usize::from(self.samples / 16).min(2)].min(self.of_whole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Frames with their times in ms: a range of bytes from A, or an acknowledgment from B if the range is empty. Returns the lengths of
    /// the stalls, and the samples of the delay.
    fn play(frames: &[(i64, u32, u32)]) -> (Vec<i32>, Vec<i32>, bool) {
        let mut wire = TcpTiming::default();
        let see = |&(ms, begin, end): &(i64, u32, u32)| {
            let time = Timestamp::from_millis(ms);
            let data = (begin != end).then_some((begin, end));
            let (sender, acknowledges) = if data.is_some() {
                (Side::A, None)
            } else {
                (Side::B, Some(end))
            };
            wire.on_segment(
                &TcpHeader {
                    time,
                    sender,
                    seq_range: data,
                    ack: acknowledges,
                    window: 1000,
                    scale: WindowScale::Unknown,
                },
                false,
            )
        };
        let samples = frames.iter().filter_map(see).map(TimeDelta::rounded_millis).collect();
        (
            wire.stalls
                .iter()
                .map(|it| (it.to - it.from).rounded_millis())
                .collect(),
            samples,
            wire.has_missing_bytes,
        )
    }

    #[test]
    fn an_acknowledgment_is_timed_from_the_newest_segment() {
        assert_eq!(
            play(&[(0, 0, 10), (20, 10, 20), (50, 20, 20)]),
            (vec![], vec![30], false)
        );
    }

    #[test]
    fn a_retransmission_is_a_loss_and_no_sample() {
        assert_eq!(
            play(&[(0, 0, 10), (200, 0, 10), (201, 10, 10)]),
            (vec![200], vec![], false)
        );
        assert_eq!(play(&[(0, 0, 10), (5, 20, 30), (45, 10, 20), (46, 30, 30)]).0, [40]);
    }

    #[test]
    fn copies_probes_reordering_and_holes_that_stay_are_no_loss() {
        assert_eq!(play(&[(0, 0, 10), (1, 10, 20), (30, 10, 20)]).0, [0; 0]);
        assert_eq!(play(&[(0, 0, 10), (50, 10, 20), (50, 10, 20)]).0, [0; 0]);
        assert_eq!(
            play(&[(0, 0, 10), (5, 20, 30), (6, 10, 20), (9, 30, 30)]),
            (vec![], vec![4], false)
        );
        assert_eq!(play(&[(0, 0, 10), (5, 20, 30), (9, 30, 30)]), (vec![], vec![4], true));
    }

    #[test]
    fn one_sample_that_is_too_short_does_not_spoil_the_delay() {
        let mut delay = RttEstimator::default();
        let last = (0..40)
            .map(|place| delay.add_sample(TimeDelta::from_millis(if place == 3 { 4 } else { 30 + place }), false))
            .last();
        assert_eq!(
            (last, delay.add_sample(TimeDelta::from_millis(1), true)),
            (Some(TimeDelta::from_millis(31)), TimeDelta::from_millis(1))
        );
    }
}
