//! Counts the segments of a TCP connection. The plugin has these values from Wireshark's analysis of TCP, so they follow its rules
//! (`tcp_analyze_sequence_number` in packet-tcp.c).

use std::collections::VecDeque;

use etherparse::TcpOptionElement;

use super::link::TcpSegment;
use crate::bytes::time::Timestamp;
use crate::net::recognize::Side;
use crate::net::tcp::{SeqAnalysis, SequenceNumbers, lost_segment_size, seen, seq_distance};
use crate::net::tcp_timing::{TcpHeader, WindowScale};

/// The number of segments of a side that are kept until they are acknowledged. Only the oldest one matters.
const MAX_UNACKNOWLEDGED: usize = 64;

/// What was seen of a connection.
#[derive(Debug, Default)]
pub(crate) struct TcpTracker {
    /// Bits of [`seen`].
    pub(crate) completeness: u8,
    /// The port that it was opened to, if its handshake was captured.
    pub(crate) server_port: Option<u16>,
    /// The numbers of each side, without [`SequenceNumbers::lost_segment_size`].
    pub(crate) sides: [SequenceNumbers; 2],
    /// The scale of the window that each side has offered in its SYN.
    scales: [WindowScale; 2],
    /// Whether the SYN of each side was captured, and none of its data was passed over.
    is_at_start: [bool; 2],
    /// What each side has sent that is not acknowledged, as [`lost_size`] takes it.
    unacknowledged: [VecDeque<(u32, u32)>; 2],
}

/// What is unusual about a segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SegmentAnalysis {
    /// How it fits the segments before it.
    pub(crate) seq_analysis: SeqAnalysis,
    /// The last segment of its side repeats the one before.
    pub(crate) repeats_previous: bool,
}

impl TcpTracker {
    /// Whether a segment opens another connection between the same ports.
    pub(crate) fn is_reopened_by(&self, TcpSegment { tcp, .. }: &TcpSegment, sender: Side) -> bool {
        tcp.syn()
            && !tcp.ack()
            && self.sides[sender as usize]
                .base
                .is_some_and(|base| base != tcp.sequence_number())
    }

    /// The sequence number of the first byte of a side, if it can be read from there on.
    pub(crate) fn first_byte(&self, side: Side) -> Option<u32> {
        self.sides[side as usize]
            .base
            .filter(|_| self.is_at_start[side as usize])
            .map(|base| base.wrapping_add(1))
    }

    /// Counts a segment.
    pub(crate) fn on_segment(&mut self, segment: &TcpSegment, sender: Side) -> SegmentAnalysis {
        let tcp = &segment.tcp;
        let [own, other] = [sender as usize, sender.other() as usize];
        let begin = tcp.sequence_number();
        let end = begin.wrapping_add(segment.length + u32::from(tcp.syn() || tcp.fin()));
        self.note_flags(segment, own);
        let side = &mut self.sides[own];
        side.base.get_or_insert(begin.wrapping_sub(1));
        let distance = side
            .next
            .filter(|_| !tcp.rst())
            .map_or(0, |next| seq_distance(begin, next));
        // A keep-alive repeats the last byte.
        let goes_back = distance < 0 && end != begin && !(distance == -1 && segment.length == 1);
        let mut fit = SeqAnalysis {
            previous_not_captured: distance > 0,
            acks_unseen: false,
            is_retransmission: goes_back,
        };
        side.next = side.next.filter(|next| seq_distance(end, *next) <= 0).or(Some(end));
        if end != begin && !tcp.syn() {
            keep((begin, end), &mut self.unacknowledged[own]);
        }
        if tcp.ack() {
            let number = *side.last_ack.insert(tcp.acknowledgment_number());
            self.sides[other].base.get_or_insert(number.wrapping_sub(1));
            fit.acks_unseen = self.sides[other]
                .next
                .is_some_and(|next| seq_distance(number, next) > 0);
            acknowledge(number, &mut self.unacknowledged[other]);
        }
        let mut newest = self.unacknowledged[own].iter().rev().map(|(begin, _)| begin);
        SegmentAnalysis {
            seq_analysis: fit,
            repeats_previous: newest.next().is_some_and(|last| newest.next() == Some(last)),
        }
    }

    fn note_flags(
        &mut self,
        TcpSegment {
            source,
            destination,
            tcp,
            length,
        }: &TcpSegment,
        own: usize,
    ) {
        let is_first = self.sides.iter().all(|side| side.next.is_none());
        self.completeness |= match (tcp.syn(), tcp.ack()) {
            (true, false) if is_first => seen::SYN,
            (true, true) => seen::SYN_ACK,
            (false, true) if *length > 0 => seen::DATA,
            (false, true) => seen::ACK,
            _ => 0,
        };
        self.completeness |= if tcp.fin() && tcp.ack() { seen::FIN } else { 0 } | if tcp.rst() { seen::RST } else { 0 };
        if tcp.syn() {
            let mut options = tcp.options_iterator().map_while(Result::ok);
            let bits = options.find_map(|it| {
                if let TcpOptionElement::WindowScale(bits) = it {
                    Some(bits)
                } else {
                    None
                }
            });
            self.scales[own] = bits.map_or(WindowScale::Off, WindowScale::Shift);
            self.server_port = Some(if tcp.ack() { source.port() } else { destination.port() });
            (self.sides[own].base, self.is_at_start[own]) = (Some(tcp.sequence_number()), true);
        }
    }

    /// What a segment that was counted tells about time.
    pub(crate) fn header(
        &self,
        TcpSegment { tcp, length, .. }: &TcpSegment,
        sender: Side,
        time: Timestamp,
    ) -> TcpHeader {
        let begin = tcp.sequence_number();
        let length = length + u32::from(tcp.syn() || tcp.fin());
        TcpHeader {
            time,
            sender,
            seq_range: (length > 0).then_some((begin, begin.wrapping_add(length))),
            ack: tcp.ack().then_some(tcp.acknowledgment_number()),
            window: tcp.window_size(),
            scale: if self.scales.contains(&WindowScale::Off) {
                WindowScale::Off
            } else {
                self.scales[sender as usize]
            },
        }
    }

    /// Data of a side is not read. Its first byte and the segments that wait for their acknowledgment then do not matter.
    pub(crate) fn skip_data(&mut self, side: Side) {
        self.is_at_start[side as usize] = false;
        self.unacknowledged.iter_mut().for_each(VecDeque::clear);
    }

    /// The numbers of both sides, whole.
    pub(crate) fn sequences(&self) -> [SequenceNumbers; 2] {
        [0, 1].map(|side| SequenceNumbers {
            lost_segment_size: lost_segment_size(self.unacknowledged[side].iter().rev().copied()),
            ..self.sides[side]
        })
    }
}

/// Adds a segment. A full list only takes repetitions of the oldest one.
fn keep(segment: (u32, u32), list: &mut VecDeque<(u32, u32)>) {
    let is_oldest = list.front().is_some_and(|oldest| oldest.0 == segment.0);
    if list.len() < MAX_UNACKNOWLEDGED || (is_oldest && list.len() < 2 * MAX_UNACKNOWLEDGED) {
        list.push_back(segment);
    }
}

/// Removes what is before a sequence number.
fn acknowledge(number: u32, list: &mut VecDeque<(u32, u32)>) {
    if list.front().is_some_and(|(begin, _)| seq_distance(number, *begin) > 0) {
        list.retain(|(_, end)| seq_distance(*end, number) > 0);
        list.iter_mut()
            .filter(|(begin, _)| seq_distance(number, *begin) > 0)
            .for_each(|(begin, _)| *begin = number);
    }
}
