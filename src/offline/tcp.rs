//! Tracks the sequence numbers and flags of a TCP connection.
//!
//! The plugin gets these values from Wireshark's TCP analysis, so this module follows the same rules
//! (`tcp_analyze_sequence_number` in packet-tcp.c).

use std::collections::VecDeque;

use etherparse::{TcpOptionElement, TcpSlice};

use super::link::TcpSegment;
use crate::bytes::time::Timestamp;
use crate::net::recognize::Side;
use crate::net::tcp::{SeqAnalysis, SeqRange, SequenceNumbers, lost_segment_size, seen, seq_distance};
use crate::net::tcp_timing::{TcpHeader, WindowScale};

/// The maximum number of unacknowledged segments that are stored for a side. Only the oldest one matters.
const MAX_UNACKNOWLEDGED: usize = 64;

/// The TCP state of one connection. Arrays are indexed by [`Side`].
#[derive(Debug, Default)]
pub(crate) struct TcpTracker {
    /// The bits of [`seen`].
    pub(crate) completeness: u8,
    /// The destination port of the SYN. `None` if the handshake was not captured.
    pub(crate) server_port: Option<u16>,
    /// The sequence numbers of each side. [`SequenceNumbers::lost_segment_size`] is not filled in.
    pub(crate) sides: [SequenceNumbers; 2],
    /// The window scale in each side's SYN.
    scales: [WindowScale; 2],
    /// Whether a side's SYN was captured, and none of its data was skipped.
    is_at_start: [bool; 2],
    unacknowledged: [UnacknowledgedSegments; 2],
}

/// The anomalies of a segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SegmentAnalysis {
    /// How the segment relates to earlier segments.
    pub(crate) seq_analysis: SeqAnalysis,
    /// Whether the sender's last two unacknowledged segments start at the same sequence number.
    pub(crate) repeats_previous: bool,
}

impl TcpTracker {
    /// Whether a segment is the SYN of a new connection between the same ports.
    pub(crate) fn is_reopened_by(&self, segment: &TcpSegment, sender: Side) -> bool {
        let tcp = &segment.tcp;
        let base = self.sides[sender as usize].base;
        tcp.syn() && !tcp.ack() && base.is_some_and(|base| base != tcp.sequence_number())
    }

    /// The sequence number of a side's first byte. Returns `None` if its SYN was not captured, or data was skipped.
    pub(crate) fn first_byte(&self, side: Side) -> Option<u32> {
        if !self.is_at_start[side as usize] {
            return None;
        }
        let base = self.sides[side as usize].base?;
        Some(base.wrapping_add(1))
    }

    /// Processes the next segment of the connection.
    pub(crate) fn on_segment(&mut self, segment: &TcpSegment, sender: Side) -> SegmentAnalysis {
        let tcp = &segment.tcp;
        self.update_completeness(segment);
        if tcp.syn() {
            self.on_syn(segment, sender);
        }

        let range = seq_range(segment);
        let side = &mut self.sides[sender as usize];
        side.base.get_or_insert(range.start.wrapping_sub(1));
        let distance = match side.next {
            Some(next) if !tcp.rst() => seq_distance(range.start, next),
            _ => 0,
        };
        if side.next.is_none_or(|next| seq_distance(range.end, next) > 0) {
            side.next = Some(range.end);
        }
        if range.length() > 0 && !tcp.syn() {
            self.unacknowledged[sender as usize].push(range);
        }

        // A keep-alive repeats the last byte.
        let is_keep_alive = distance == -1 && segment.length == 1;
        let mut seq_analysis = SeqAnalysis {
            previous_not_captured: distance > 0,
            acks_unseen: false,
            is_retransmission: distance < 0 && range.length() > 0 && !is_keep_alive,
        };
        if tcp.ack() {
            seq_analysis.acks_unseen = self.on_ack(tcp.acknowledgment_number(), sender);
        }
        SegmentAnalysis {
            seq_analysis,
            repeats_previous: self.unacknowledged[sender as usize].ends_with_repetition(),
        }
    }

    fn update_completeness(&mut self, segment: &TcpSegment) {
        let tcp = &segment.tcp;
        let is_first_segment = self.sides.iter().all(|side| side.next.is_none());
        self.completeness |= match (tcp.syn(), tcp.ack()) {
            (true, false) if is_first_segment => seen::SYN,
            (true, true) => seen::SYN_ACK,
            (false, true) if segment.length > 0 => seen::DATA,
            (false, true) => seen::ACK,
            _ => 0,
        };
        if tcp.fin() && tcp.ack() {
            self.completeness |= seen::FIN;
        }
        if tcp.rst() {
            self.completeness |= seen::RST;
        }
    }

    /// Processes a SYN or a SYN-ACK.
    fn on_syn(&mut self, segment: &TcpSegment, sender: Side) {
        let server = if segment.tcp.ack() {
            segment.source
        } else {
            segment.destination
        };
        self.server_port = Some(server.port());
        self.scales[sender as usize] = window_scale(&segment.tcp);
        self.sides[sender as usize].base = Some(segment.tcp.sequence_number());
        self.is_at_start[sender as usize] = true;
    }

    /// Processes an ACK from `sender`. Returns whether it acknowledges bytes that were not captured.
    fn on_ack(&mut self, ack: u32, sender: Side) -> bool {
        self.sides[sender as usize].last_ack = Some(ack);
        let peer = sender.other() as usize;
        self.sides[peer].base.get_or_insert(ack.wrapping_sub(1));
        self.unacknowledged[peer].acknowledge(ack);
        self.sides[peer].next.is_some_and(|next| seq_distance(ack, next) > 0)
    }

    /// The header fields for the timing analysis. Call this after [`on_segment`](TcpTracker::on_segment).
    pub(crate) fn header(&self, segment: &TcpSegment, sender: Side, time: Timestamp) -> TcpHeader {
        let tcp = &segment.tcp;
        let range = seq_range(segment);
        // Windows are only scaled if both sides offer it.
        let scale = if self.scales.contains(&WindowScale::Off) {
            WindowScale::Off
        } else {
            self.scales[sender as usize]
        };
        TcpHeader {
            time,
            sender,
            seq_range: if range.length() > 0 { Some(range) } else { None },
            ack: if tcp.ack() {
                Some(tcp.acknowledgment_number())
            } else {
                None
            },
            window: tcp.window_size(),
            scale,
        }
    }

    /// Records that data of a side is not dissected. Its first byte and the unacknowledged segments no longer matter.
    pub(crate) fn skip_data(&mut self, side: Side) {
        self.is_at_start[side as usize] = false;
        for segments in &mut self.unacknowledged {
            segments.0.clear();
        }
    }

    /// The sequence numbers of both sides, including [`SequenceNumbers::lost_segment_size`].
    pub(crate) fn sequence_numbers(&self) -> [SequenceNumbers; 2] {
        [0, 1].map(|side| {
            let newest_first = self.unacknowledged[side].0.iter().rev().copied();
            SequenceNumbers {
                lost_segment_size: lost_segment_size(newest_first),
                ..self.sides[side]
            }
        })
    }
}

/// The sequence numbers that a segment takes up. A SYN or a FIN counts as one byte.
fn seq_range(segment: &TcpSegment) -> SeqRange {
    let tcp = &segment.tcp;
    let flag_length = if tcp.syn() || tcp.fin() { 1 } else { 0 };
    let start = tcp.sequence_number();
    SeqRange {
        start,
        end: start.wrapping_add(segment.length + flag_length),
    }
}

fn window_scale(syn: &TcpSlice) -> WindowScale {
    for option in syn.options_iterator().map_while(Result::ok) {
        if let TcpOptionElement::WindowScale(shift) = option {
            return WindowScale::Shift(shift);
        }
    }
    WindowScale::Off
}

/// Each transmission of one side that is not acknowledged yet, in capture order.
#[derive(Debug, Default)]
struct UnacknowledgedSegments(VecDeque<SeqRange>);

impl UnacknowledgedSegments {
    /// Adds a transmission. A full list only accepts retransmissions of its oldest segment.
    fn push(&mut self, range: SeqRange) {
        let repeats_oldest = self.0.front().is_some_and(|oldest| oldest.start == range.start);
        let limit = if repeats_oldest {
            2 * MAX_UNACKNOWLEDGED
        } else {
            MAX_UNACKNOWLEDGED
        };
        if self.0.len() < limit {
            self.0.push_back(range);
        }
    }

    /// Removes the bytes before `ack`.
    fn acknowledge(&mut self, ack: u32) {
        let advances = self.0.front().is_some_and(|oldest| seq_distance(ack, oldest.start) > 0);
        if !advances {
            return;
        }
        self.0.retain(|range| seq_distance(range.end, ack) > 0);
        for range in &mut self.0 {
            if seq_distance(ack, range.start) > 0 {
                range.start = ack;
            }
        }
    }

    /// Whether the last two transmissions start at the same sequence number.
    fn ends_with_repetition(&self) -> bool {
        let mut newest_first = self.0.iter().rev();
        match (newest_first.next(), newest_first.next()) {
            (Some(last), Some(previous)) => last.start == previous.start,
            _ => false,
        }
    }
}
