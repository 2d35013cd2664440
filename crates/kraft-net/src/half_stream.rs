//! One direction of a TCP connection: which bytes were captured, which are missing, which were retransmitted, and which
//! the receiver has acknowledged.
//!
//! A hole in the sequence numbers has one of two causes. If the network lost the segment, TCP retransmits it. If only
//! the capture lost it, the receiver acknowledges it all the same.

use std::collections::VecDeque;

use kraft_protocol::util::{TimeDelta, Timestamp};

use super::sequence::{MAX_RETRANSMISSION_DISTANCE, SeqRange, seq_distance};

/// A segment that appears again or late within this time was reordered, not lost.
const REORDER_WINDOW: TimeDelta = TimeDelta::from_millis(3);
/// Within this time, a sender also repeats its newest segment if the ACK is merely delayed (tail loss probe, RFC 8985).
const TAIL_LOSS_PROBE_WINDOW: TimeDelta = TimeDelta::from_millis(190);
/// A segment counts as lost if it was retransmitted this often without an acknowledgment.
const RETRANSMISSIONS_OF_LOST_SEGMENT: u32 = 2;

/// A segment without the SYN or RST flag, or the payload of a SYN.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transmission {
    /// The sequence numbers. The range is empty for a pure ACK.
    pub(super) range: SeqRange,
    /// When the segment was captured.
    pub(super) time: Timestamp,
    /// The sender's clock, if the segment has the timestamps option.
    pub(super) tsval: Option<u32>,
}

/// How the payload of a segment relates to the earlier segments of its sender.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum PayloadKind {
    /// The segment has no payload.
    #[default]
    Empty,
    /// The payload starts at or after the end of all earlier segments.
    New,
    /// The payload starts earlier, but has bytes that were not captured before.
    PartlyNew,
    /// All bytes were captured before.
    Repeated,
}

/// The result of adding a segment to its direction.
#[derive(Clone, Copy, Debug, Default)]
pub struct PayloadAnalysis {
    /// How the payload relates to earlier segments.
    pub(crate) kind: PayloadKind,
    /// The number of sequence numbers by which the segment extends its direction, including a hole before it.
    pub(crate) extension: u32,
    /// Whether the segment starts after bytes that were not captured.
    pub follows_hole: bool,
    /// Whether the payload is known to start right after the SYN or the previous data.
    pub(crate) is_next: bool,
    /// Whether the payload is new, although the capture already has its acknowledgment.
    pub is_late: bool,
    /// For the retransmission of a lost segment: since when its bytes have been missing. `None` for a tail loss probe
    /// or a reordered segment.
    pub(crate) lost_since: Option<Timestamp>,
}

impl PayloadAnalysis {
    /// Whether the segment has new bytes, although later ones or their acknowledgment were captured, or it overlaps others.
    pub const fn is_out_of_order(&self) -> bool {
        matches!(self.kind, PayloadKind::PartlyNew) || self.is_late
    }

    /// Whether the segment follows a hole, or [is out of order](Self::is_out_of_order).
    pub const fn is_disordered(&self) -> bool {
        self.follows_hole || self.is_out_of_order()
    }

    /// For a disordered segment that extends its direction to `end`: the sequence number that was expected instead.
    pub fn missed_sequence(&self, end: u32) -> Option<u32> {
        (self.is_disordered() && self.extension > 0).then(|| end.wrapping_sub(self.extension))
    }
}

/// The information that an ACK provides.
#[derive(Clone, Copy, Debug, Default)]
pub struct AckAnalysis {
    /// Whether an earlier ACK has acknowledged more, so that the window in this one is out of date.
    pub(crate) is_stale: bool,
    /// Whether the ACK completes a segment that was in flight.
    pub(crate) completes_segment: bool,
    /// The time from the newest acknowledged segment to the ACK, unless that segment was retransmitted or missing.
    pub rtt_sample: Option<TimeDelta>,
    /// Whether the ACK covers a hole, which is therefore missing only from the capture.
    pub(crate) covers_hole: bool,
    /// Whether the ACK goes beyond the last captured byte.
    pub acks_unseen: bool,
}

/// How unacknowledged bytes have appeared in the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SegmentStatus {
    /// The bytes were captured once.
    Sent,
    /// Later bytes were captured, but these were not.
    Hole,
    /// The bytes were sent again, so their ACK is no round-trip sample (Karn's algorithm).
    Retransmitted,
}

/// Bytes that are not acknowledged yet.
#[derive(Clone, Copy, Debug)]
struct InFlightSegment {
    /// The last transmission. For a hole, the time and the clock are those of the segment after it.
    last: Transmission,
    status: SegmentStatus,
}

/// The sequence numbers of one sender, and the acknowledgments of its receiver.
#[derive(Debug, Default)]
pub(super) struct HalfStream {
    /// The sequence number of the first byte that was captured, or of the byte after the SYN.
    first_seq: Option<u32>,
    /// The sequence number after everything that was sent. `None` if no segment was captured.
    next_seq: Option<u32>,
    /// Whether `next_seq` comes from a SYN or from data. A keep-alive has the number before it (RFC 9293, 3.8.4).
    is_next_seq_exact: bool,
    /// The highest acknowledgment number from the receiver.
    highest_ack: Option<u32>,
    /// When an ACK last completed a segment.
    last_completed_at: Option<Timestamp>,
    /// The segments and holes between `highest_ack` and `next_seq`, in sequence order.
    in_flight: VecDeque<InFlightSegment>,
    /// The number of holes that the receiver has acknowledged.
    acknowledged_holes: u32,
    /// How often the first unacknowledged byte was retransmitted.
    retransmissions_of_oldest: u32,
    /// The length in bytes of the last of those retransmissions.
    length_of_oldest: u32,
}

impl HalfStream {
    /// Processes a SYN. `first_seq` is the sequence number after it.
    pub(super) fn on_syn(&mut self, first_seq: u32) {
        if self.first_seq == Some(first_seq) {
            self.is_next_seq_exact = true;
            return;
        }
        *self = HalfStream {
            first_seq: Some(first_seq),
            next_seq: Some(first_seq),
            is_next_seq_exact: true,
            highest_ack: self.highest_ack.filter(|ack| seq_distance(*ack, first_seq) >= 0),
            ..HalfStream::default()
        };
    }

    /// Processes an RST. Its sequence number proves nothing, so it only shows that the sender was captured.
    pub(super) fn on_reset(&mut self, seq: u32) {
        let start = self.highest_ack.unwrap_or(seq);
        self.first_seq.get_or_insert(start);
        self.next_seq.get_or_insert(start);
    }

    /// Processes a segment. Up to `capacity` segments are stored until they are acknowledged; later ones are merged.
    pub(super) fn on_segment(&mut self, segment: Transmission, capacity: usize) -> PayloadAnalysis {
        let range = segment.range;
        let expected = self.expected_seq(range.start);
        let distance = seq_distance(range.start, expected);
        let mut analysis = PayloadAnalysis::default();

        if distance > 0 {
            let hole = SeqRange {
                start: expected,
                end: range.start,
            };
            self.push(Transmission { range: hole, ..segment }, SegmentStatus::Hole, capacity);
            analysis.follows_hole = true;
        }
        if range.length() > 0 {
            analysis.is_next = distance == 0 && self.is_next_seq_exact;
            self.is_next_seq_exact = true;
            if distance < 0 {
                analysis = self.on_repeated_segment(segment, capacity);
            } else {
                analysis.kind = PayloadKind::New;
                analysis.is_late = self.is_acknowledged(range.end);
            }
        }

        if seq_distance(range.end, expected) > 0 {
            analysis.extension += range.end.wrapping_sub(expected);
            self.next_seq = Some(range.end);
            let new_bytes = SeqRange {
                start: if distance < 0 { expected } else { range.start },
                end: range.end,
            };
            if new_bytes.length() > 0 && !self.is_acknowledged(range.end) {
                let range = new_bytes;
                self.push(Transmission { range, ..segment }, SegmentStatus::Sent, capacity);
            }
        }
        analysis
    }

    /// The sequence number after everything that was sent. Returns `None` before the first SYN or data.
    pub(super) const fn exact_next_seq(&self) -> Option<u32> {
        if self.is_next_seq_exact { self.next_seq } else { None }
    }

    /// Moves past the next bytes without storing them.
    pub(super) fn skip(&mut self, range: SeqRange) -> PayloadAnalysis {
        self.next_seq = Some(range.end);
        PayloadAnalysis {
            kind: if range.length() > 0 {
                PayloadKind::New
            } else {
                PayloadKind::Empty
            },
            extension: range.length(),
            ..PayloadAnalysis::default()
        }
    }

    /// The sequence number at which a segment should start. If nothing better is known, the direction continues at
    /// `start`, the number that the segment has.
    fn expected_seq(&mut self, start: u32) -> u32 {
        if let Some(next) = self.next_seq {
            let distance = seq_distance(start, next);
            let follows_keep_alive = distance == 1 && !self.is_next_seq_exact;
            if distance >= -MAX_RETRANSMISSION_DISTANCE && !follows_keep_alive {
                return next;
            }
            self.in_flight.clear();
        }
        self.first_seq = Some(start);
        self.next_seq = Some(start);
        start
    }

    fn push(&mut self, last: Transmission, status: SegmentStatus, capacity: usize) {
        if self.in_flight.len() >= capacity
            && let Some(newest) = self.in_flight.back_mut()
            && newest.status != SegmentStatus::Hole
            && status != SegmentStatus::Hole
        {
            let start = newest.last.range.start;
            *newest = InFlightSegment { last, status };
            newest.last.range.start = start;
            return;
        }
        // Holes cannot be merged. Without any ACK, the oldest ones are forgotten.
        if self.in_flight.len() >= 2 * capacity {
            self.in_flight.pop_front();
        }
        self.in_flight.push_back(InFlightSegment { last, status });
    }

    /// Processes a segment with payload that starts before `next_seq`.
    fn on_repeated_segment(&mut self, segment: Transmission, capacity: usize) -> PayloadAnalysis {
        let range = segment.range;
        let before_first = self.first_seq.map_or(0, |first| seq_distance(first, range.start));
        // A keep-alive may repeat one byte from before the capture.
        let is_first_transmission = before_first > 0 && range.length() > 1;
        if is_first_transmission {
            self.first_seq = Some(range.start);
        }
        let extends_stream = self.next_seq.is_some_and(|next| seq_distance(range.end, next) > 0);

        self.split_hole_at(range.start, capacity);
        self.split_hole_at(range.end, capacity);
        let lost_since = self.on_retransmission(segment);
        let fills_hole = self.fill_holes(range);

        let has_new_bytes = is_first_transmission || extends_stream || fills_hole;
        PayloadAnalysis {
            kind: if has_new_bytes {
                PayloadKind::PartlyNew
            } else {
                PayloadKind::Repeated
            },
            // After 2 GiB, all sequence numbers seem to precede the first one.
            extension: if is_first_transmission && before_first <= MAX_RETRANSMISSION_DISTANCE {
                before_first.unsigned_abs()
            } else {
                0
            },
            follows_hole: false,
            is_next: false,
            is_late: fills_hole && self.is_acknowledged(range.end),
            lost_since,
        }
    }

    /// The index in `in_flight` of the first segment that ends after the byte `seq`.
    fn index_of(&self, seq: u32) -> usize {
        self.in_flight
            .partition_point(|segment| seq_distance(segment.last.range.end, seq) <= 0)
    }

    /// Splits the hole that has the byte `seq` in two, so that a retransmission can fill one of the parts.
    fn split_hole_at(&mut self, seq: u32, capacity: usize) {
        let index = self.index_of(seq);
        let Some(&hole) = self.in_flight.get(index) else { return };
        let is_inside = hole.last.range.contains(seq) && seq != hole.last.range.start;
        if hole.status != SegmentStatus::Hole || !is_inside || self.in_flight.len() >= 2 * capacity {
            return;
        }
        self.in_flight.insert(index, hole);
        self.in_flight[index].last.range.end = seq;
        self.in_flight[index + 1].last.range.start = seq;
    }

    /// Marks the holes in `range` as captured. Returns whether there were any.
    fn fill_holes(&mut self, range: SeqRange) -> bool {
        let mut has_filled = false;
        let first = self.index_of(range.start);
        for segment in self.in_flight.range_mut(first..) {
            if seq_distance(segment.last.range.start, range.end) >= 0 {
                break;
            }
            if segment.status == SegmentStatus::Hole {
                segment.status = SegmentStatus::Retransmitted;
                has_filled = true;
            }
        }
        has_filled
    }

    /// Compares a segment with the earlier transmission of its first byte. Returns since when that byte has been lost,
    /// or `None` if the segment is a copy, a tail loss probe, or merely reordered.
    fn on_retransmission(&mut self, segment: Transmission) -> Option<Timestamp> {
        let range = segment.range;
        if self.is_acknowledged(range.end) {
            return None;
        }
        let is_newest = Some(range.end) == self.next_seq;
        let is_partly_acknowledged = self.is_acknowledged(range.start.wrapping_add(1));
        let index = self.index_of(range.start);
        let original = self.in_flight.get_mut(index)?;
        let is_hole = original.status == SegmentStatus::Hole;

        // Segmentation offload cuts the same transmission differently at two capture points. Both copies have the same
        // TCP timestamp (`TSval`), whereas a retransmission has a later one.
        if let (Some(tsval), Some(original_tsval)) = (segment.tsval, original.last.tsval)
            && !is_hole
            && seq_distance(tsval, original_tsval) <= 0
        {
            return None;
        }
        if !is_hole {
            original.status = SegmentStatus::Retransmitted;
        }
        original.last.tsval = segment.tsval;

        let may_be_probe = is_newest && !is_hole;
        let tolerance = if may_be_probe {
            TAIL_LOSS_PROBE_WINDOW
        } else {
            REORDER_WINDOW
        };
        let sent_at = original.last.time;
        let is_loss = segment.time - sent_at > tolerance && !is_partly_acknowledged;
        if is_loss {
            original.last.time = segment.time;
        }
        if self
            .oldest_unacknowledged()
            .is_some_and(|oldest| range.contains(oldest))
        {
            self.retransmissions_of_oldest = self.retransmissions_of_oldest.saturating_add(1);
            self.length_of_oldest = range.length();
        }
        if is_loss { Some(sent_at) } else { None }
    }

    /// The sequence number of the first byte in flight, if there is one.
    fn oldest_unacknowledged(&self) -> Option<u32> {
        let start = self.in_flight.front()?.last.range.start;
        match self.highest_ack {
            Some(ack) if seq_distance(ack, start) > 0 => Some(ack),
            _ => Some(start),
        }
    }

    /// Processes an ACK from the receiver.
    pub(super) fn on_ack(&mut self, ack: u32, now: Timestamp) -> AckAnalysis {
        let distance = self.highest_ack.map_or(1, |highest| seq_distance(ack, highest));
        let mut analysis = AckAnalysis::default();
        if (-MAX_RETRANSMISSION_DISTANCE..0).contains(&distance) {
            analysis.is_stale = true;
            return analysis;
        }
        if distance != 0 {
            self.highest_ack = Some(ack);
            self.retransmissions_of_oldest = 0;
        }

        while let Some(&segment) = self.in_flight.front() {
            if seq_distance(ack, segment.last.range.end) < 0 {
                break;
            }
            self.in_flight.pop_front();
            self.last_completed_at = Some(now);
            analysis.completes_segment = true;
            if segment.status == SegmentStatus::Hole {
                self.acknowledged_holes = self.acknowledged_holes.saturating_add(1);
                analysis.covers_hole = true;
            }
            // The ACK of a FIN or of a window probe is often delayed.
            if segment.last.range.length() > 1 {
                let elapsed = now - segment.last.time;
                let is_valid_sample = segment.status == SegmentStatus::Sent && elapsed >= TimeDelta::ZERO;
                analysis.rtt_sample = if is_valid_sample { Some(elapsed) } else { None };
            }
        }
        analysis.acks_unseen = self.is_captured() && self.is_beyond_capture(ack);
        analysis
    }

    /// Whether any segment of the sender was captured.
    pub(super) const fn is_captured(&self) -> bool {
        self.next_seq.is_some()
    }

    /// Whether `ack` may acknowledge the captured bytes. An unrelated connection has a number that is far from them.
    pub(super) fn is_plausible_ack(&self, ack: u32) -> bool {
        /// The default limit of a send buffer in Linux (`tcp_wmem`).
        const MAX_IN_FLIGHT: u32 = 4 << 20;
        self.next_seq
            .is_some_and(|next| seq_distance(ack, next).unsigned_abs() <= MAX_IN_FLIGHT)
    }

    /// Whether the acknowledgment number `ack` is beyond all that was captured of the sender, which may be nothing.
    pub(super) fn is_beyond_capture(&self, ack: u32) -> bool {
        let tolerance = if self.is_next_seq_exact { 0 } else { 1 };
        self.next_seq.is_none_or(|next| seq_distance(ack, next) > tolerance)
    }

    /// Whether the receiver has acknowledged all bytes before the sequence number `end`.
    fn is_acknowledged(&self, end: u32) -> bool {
        self.highest_ack.is_some_and(|ack| seq_distance(ack, end) >= 0)
    }

    /// Whether an ACK of all bytes before the sequence number `end` was captured before `time`.
    pub(super) fn was_acknowledged_before(&self, end: u32, time: Timestamp) -> bool {
        self.is_acknowledged(end) && self.last_completed_at.is_some_and(|completed_at| completed_at < time)
    }

    /// The highest acknowledgment number from the receiver, if it has sent any.
    pub(super) const fn highest_ack(&self) -> Option<u32> {
        self.highest_ack
    }

    /// The number of bytes that were sent since the first captured one, including those of which the capture only has
    /// the acknowledgment. `None` if no segment was captured.
    pub(super) fn bytes_sent(&self) -> Option<u32> {
        let end = match self.highest_ack {
            Some(ack) if self.is_beyond_capture(ack) => ack,
            _ => self.next_seq?,
        };
        Some(seq_distance(end, self.first_seq?).max(0) as u32)
    }

    /// The number of bytes that the receiver has not acknowledged. `None` without a segment or without an ACK.
    pub(super) fn bytes_unacknowledged(&self) -> Option<u32> {
        Some(seq_distance(self.next_seq?, self.highest_ack?).max(0) as u32)
    }

    /// The size in bytes of the segment that the sender keeps retransmitting without an acknowledgment, or 0.
    pub(super) const fn lost_segment_size(&self) -> u32 {
        if self.retransmissions_of_oldest >= RETRANSMISSIONS_OF_LOST_SEGMENT {
            self.length_of_oldest
        } else {
            0
        }
    }

    /// The number of places where data reached the receiver but is missing from the capture.
    pub(super) fn missing_places(&self) -> u32 {
        // A hole that appeared after its ACK is only counted with the next ACK. Until then, a late segment may fill it.
        let has_acknowledged_hole = self
            .in_flight
            .front()
            .is_some_and(|oldest| oldest.status == SegmentStatus::Hole && self.is_acknowledged(oldest.last.range.end));
        let lacks_end = self.is_captured() && self.highest_ack.is_some_and(|ack| self.is_beyond_capture(ack));
        if has_acknowledged_hole || lacks_end {
            self.acknowledged_holes.saturating_add(1)
        } else {
            self.acknowledged_holes
        }
    }

    /// Frees unused capacity.
    pub(super) fn shrink(&mut self) {
        self.in_flight.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A direction whose sequence numbers wrap around after 15 bytes. Its methods take offsets and milliseconds.
    struct Sender(HalfStream);

    impl Sender {
        fn new() -> Sender {
            let mut half = HalfStream::default();
            half.on_syn(seq(0));
            Sender(half)
        }

        fn send(&mut self, ms: i64, start: u32, end: u32) -> PayloadAnalysis {
            self.send_with_clock(ms, start, end, None)
        }

        fn send_with_clock(&mut self, ms: i64, start: u32, end: u32, tsval: Option<u32>) -> PayloadAnalysis {
            let range = SeqRange {
                start: seq(start),
                end: seq(end),
            };
            let time = Timestamp::from_millis(ms);
            self.0.on_segment(Transmission { range, time, tsval }, 8)
        }

        fn ack(&mut self, ms: i64, offset: u32) -> AckAnalysis {
            self.0.on_ack(seq(offset), Timestamp::from_millis(ms))
        }
    }

    fn seq(offset: u32) -> u32 {
        offset.wrapping_sub(15)
    }

    #[test]
    fn an_ack_is_timed_from_the_newest_segment() {
        let mut sender = Sender::new();
        sender.send(0, 0, 10);
        sender.send(20, 10, 20);
        assert_eq!(sender.ack(50, 20).rtt_sample, Some(TimeDelta::from_millis(30)));
    }

    #[test]
    fn a_retransmission_is_a_loss_and_no_rtt_sample() {
        let mut sender = Sender::new();
        sender.send(0, 0, 10);
        let retransmission = sender.send(200, 0, 10);
        assert_eq!(retransmission.kind, PayloadKind::Repeated);
        assert_eq!(retransmission.lost_since, Some(Timestamp(0)));
        assert_eq!(sender.ack(201, 10).rtt_sample, None);
    }

    #[test]
    fn probes_and_reordered_segments_are_no_loss() {
        let mut sender = Sender::new();
        sender.send(0, 0, 10);
        assert_eq!(sender.send(30, 0, 10).lost_since, None);

        assert!(sender.send(35, 20, 30).follows_hole);
        let reordered = sender.send(36, 10, 20);
        assert_eq!((reordered.kind, reordered.lost_since), (PayloadKind::PartlyNew, None));
        assert!(!sender.ack(39, 30).covers_hole);
    }

    #[test]
    fn a_transmission_that_was_cut_differently_is_no_retransmission() {
        let mut sender = Sender::new();
        sender.send_with_clock(0, 0, 30, Some(7));
        assert_eq!(sender.send_with_clock(50, 0, 10, Some(7)).lost_since, None);
        assert_eq!(
            sender.send_with_clock(60, 0, 10, Some(8)).lost_since,
            Some(Timestamp(0))
        );
    }

    #[test]
    fn a_hole_that_the_receiver_acknowledges_is_missing_from_the_capture() {
        let mut sender = Sender::new();
        sender.send(0, 10, 20);
        sender.send(1, 30, 40);
        assert_eq!(sender.0.missing_places(), 0);
        assert!(sender.ack(2, 40).covers_hole);
        assert_eq!(sender.0.missing_places(), 2);
    }

    #[test]
    fn only_the_part_of_a_hole_that_is_not_retransmitted_is_missing() {
        for (end_of_retransmission, missing) in [(20, 0), (10, 1)] {
            let mut sender = Sender::new();
            sender.send(5, 20, 30);
            let retransmission = sender.send(45, 0, end_of_retransmission);
            assert_eq!(retransmission.lost_since, Some(Timestamp::from_millis(5)));
            sender.ack(46, 30);
            assert_eq!(sender.0.missing_places(), missing);
        }
    }

    #[test]
    fn unseen_acknowledged_data_counts_once_unless_it_is_captured_later() {
        let mut sender = Sender::new();
        assert!(sender.ack(0, 10).acks_unseen);
        assert_eq!(sender.0.missing_places(), 1);
        assert!(sender.send(1, 0, 10).is_late);
        assert_eq!(sender.0.missing_places(), 0);

        sender.ack(2, 20);
        sender.send(3, 20, 30);
        assert_eq!(sender.0.missing_places(), 1);
        sender.ack(4, 30);
        assert_eq!(sender.0.missing_places(), 1);
    }

    #[test]
    fn a_keep_alive_at_the_start_of_the_capture_is_no_gap() {
        let mut sender = Sender(HalfStream::default());
        sender.send(0, 9, 9);
        assert!(!sender.ack(1, 10).acks_unseen);
        assert!(!sender.send(2, 10, 20).follows_hole);
    }

    #[test]
    fn a_segment_is_lost_after_two_retransmissions_until_it_is_acknowledged() {
        let mut sender = Sender::new();
        let sizes = [0, 200, 600].map(|ms| {
            sender.send(ms, 0, 10);
            sender.0.lost_segment_size()
        });
        assert_eq!(sizes, [0, 0, 10]);
        sender.ack(601, 10);
        assert_eq!(sender.0.lost_segment_size(), 0);
    }

    #[test]
    fn segments_and_holes_without_acks_take_bounded_memory() {
        let mut sender = Sender::new();
        for index in 0..1000 {
            sender.send(0, index * 100, index * 100 + 10);
            sender.send(0, index * 100 + 50, index * 100 + 60);
            sender.send(0, index * 100 + 20, index * 100 + 30);
        }
        assert!(sender.0.in_flight.len() <= 16);
    }
}
