//! Detects what the capture is missing of a connection: packets, the ends of packets, or a whole direction.
//!
//! A hole in the sequence numbers has one of two causes. If the network lost the segment, TCP retransmits it. If only
//! the capture lost it, the receiver acknowledges it all the same.

use super::recognize::Side;
use super::tcp::{TcpFrame, seen};

/// The holes in one side's sequence numbers that are neither filled nor acknowledged yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct OpenHoles {
    count: u32,
    /// The number of bytes that the side had sent when the last hole appeared.
    sent: u32,
}

/// The gaps in the capture of one connection. Arrays are indexed by [`Side`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CaptureGaps {
    open_holes: [Option<OpenHoles>; 2],
    acknowledged_holes: u32,
    /// Whether more of a side's data was acknowledged than captured. After the side's last message, nothing else
    /// reveals a hole.
    has_unseen_acked_data: [bool; 2],
    /// Whether there was a hole since the last response.
    has_recent_gap: bool,
    /// Whether a snap length has truncated segments.
    pub(crate) is_truncated: bool,
    /// Whether TCP's analysis has reported any frame of the connection.
    pub(crate) has_frames: bool,
    /// Whether any segment of a side was captured.
    pub(crate) captured_sides: [bool; 2],
    /// The first acknowledgment number on the connection.
    first_ack: Option<u32>,
    /// Whether a side is known to receive from its peer: the handshake completed, or the acknowledgment number changed.
    peer_responds: bool,
}

impl CaptureGaps {
    /// Processes a TCP frame.
    pub(crate) fn on_frame(&mut self, frame: &TcpFrame) {
        self.has_frames = true;
        self.has_recent_gap |= frame.seq_analysis.follows_gap();
        self.update_directions(frame);
        self.update_sender_holes(frame);
        self.update_receiver_holes(frame);
    }

    fn update_directions(&mut self, frame: &TcpFrame) {
        let receiver = frame.sender.other() as usize;
        let has_both_syns = frame.has(seen::SYN) && frame.has(seen::SYN_ACK);
        self.captured_sides[frame.sender as usize] = true;
        self.captured_sides[receiver] |= frame.sent[receiver].is_some() || has_both_syns;

        let has_data_after_handshake = frame.has(seen::SYN | seen::SYN_ACK) && frame.has(seen::DATA);
        if has_data_after_handshake {
            self.peer_responds = true;
        } else if let Some(ack) = frame.last_ack {
            let first_ack = *self.first_ack.get_or_insert(ack);
            self.peer_responds |= ack != first_ack;
        }
    }

    /// Opens or fills holes in the data of the frame's sender.
    fn update_sender_holes(&mut self, frame: &TcpFrame) {
        let sender = frame.sender as usize;
        if frame.seq_analysis.is_retransmission {
            self.open_holes[sender] = None;
        } else if frame.seq_analysis.previous_not_captured {
            if let Some(sent) = frame.sent[sender] {
                let count = self.open_holes[sender].map_or(1, |holes| holes.count.saturating_add(1));
                self.open_holes[sender] = Some(OpenHoles { count, sent });
            }
        }

        // Data that was merely captured late has arrived by now. The sequence number of a reset proves nothing.
        if self.open_holes[sender].is_none() && !frame.has(seen::RST) {
            self.has_unseen_acked_data[sender] = false;
        }
    }

    /// Counts the holes in the receiver's data that the frame acknowledges.
    fn update_receiver_holes(&mut self, frame: &TcpFrame) {
        let receiver = frame.sender.other() as usize;
        self.has_unseen_acked_data[receiver] |= frame.seq_analysis.acks_unseen;

        let Some(holes) = self.open_holes[receiver] else {
            return;
        };
        let (Some(sent), Some(unacknowledged)) = (frame.sent[receiver], frame.unacknowledged[receiver]) else {
            return;
        };
        let acknowledged = sent.saturating_sub(unacknowledged);
        if acknowledged >= holes.sent {
            self.open_holes[receiver] = None;
            self.acknowledged_holes = self.acknowledged_holes.saturating_add(holes.count);
            self.has_unseen_acked_data[receiver] = frame.seq_analysis.acks_unseen;
        }
    }

    /// The number of places where data reached its receiver but is missing from the capture.
    pub(crate) fn missing(&self) -> u32 {
        let at_end = self
            .has_unseen_acked_data
            .iter()
            .filter(|is_unseen| **is_unseen)
            .count();
        self.acknowledged_holes.saturating_add(at_end as u32)
    }

    /// Records that a Kafka message from `sender` was decoded.
    pub(crate) const fn on_message(&mut self, sender: Side, is_response: bool) {
        self.captured_sides[sender as usize] = true;
        if is_response {
            self.has_recent_gap = false;
        }
    }

    /// Whether the next frames may change the result, so that the host has to report each of them.
    pub(crate) fn is_undecided(&self) -> bool {
        if self.is_one_sided() {
            return !self.peer_responds;
        }
        self.open_holes != [None; 2] || self.has_unseen_acked_data != [false; 2]
    }

    /// Whether only one side was captured. The other side may be down.
    pub(crate) const fn is_one_sided(&self) -> bool {
        self.captured_sides[0] != self.captured_sides[1]
    }

    /// Whether only one side was captured, although the other side evidently responds.
    pub(crate) const fn lacks_direction(&self) -> bool {
        self.is_one_sided() && self.peer_responds
    }

    /// Whether a response to the last requests may have been sent without appearing in the capture.
    pub(crate) const fn may_hide_response(&self) -> bool {
        self.has_recent_gap || self.is_truncated || self.lacks_direction()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bytes::pdu::FrameRef;
    use crate::bytes::time::Timestamp;
    use crate::net::tcp::SeqAnalysis;

    const AFTER_HOLE: SeqAnalysis = SeqAnalysis {
        previous_not_captured: true,
        acks_unseen: false,
        is_retransmission: false,
    };
    const RETRANSMISSION: SeqAnalysis = SeqAnalysis {
        previous_not_captured: false,
        acks_unseen: false,
        is_retransmission: true,
    };
    const IN_ORDER: SeqAnalysis = SeqAnalysis {
        previous_not_captured: false,
        acks_unseen: false,
        is_retransmission: false,
    };

    /// Counts the gaps in these frames. Each has its sender, its analysis, and the bytes that A has sent and B has
    /// received.
    fn missing(frames: &[(Side, SeqAnalysis, u32, u32)]) -> u32 {
        let mut gaps = CaptureGaps::default();
        for &(sender, seq_analysis, sent, received) in frames {
            gaps.on_frame(&TcpFrame {
                stream: 0,
                completeness: seen::DATA,
                frame_ref: FrameRef {
                    frame: 1,
                    time: Timestamp(0),
                },
                sender,
                client: None,
                addresses: [([10, 0, 0, 1], 9092).into(); 2],
                is_controller_port: false,
                is_tls: false,
                sent: [Some(sent), Some(0)],
                unacknowledged: [Some(sent - received), Some(0)],
                lost_segment_size: [0; 2],
                seq_analysis,
                last_ack: None,
            });
        }
        gaps.missing()
    }

    #[test]
    fn unseen_acknowledged_data_counts_once_unless_it_arrives_later() {
        const ACKS_UNSEEN: SeqAnalysis = SeqAnalysis {
            previous_not_captured: false,
            acks_unseen: true,
            is_retransmission: false,
        };
        let unseen = (Side::B, ACKS_UNSEEN, 10, 10);
        let after_hole = (Side::A, AFTER_HOLE, 50, 30);
        assert_eq!(missing(&[unseen]), 1);
        assert_eq!(missing(&[unseen, after_hole]), 1);
        assert_eq!(missing(&[unseen, after_hole, (Side::B, IN_ORDER, 50, 50)]), 1);
        assert_eq!(missing(&[unseen, (Side::A, IN_ORDER, 30, 30)]), 0);
        assert_eq!(missing(&[unseen, after_hole, (Side::A, RETRANSMISSION, 50, 30)]), 0);
    }

    #[test]
    fn a_hole_that_the_receiver_acknowledges_is_missing_from_the_capture() {
        assert_eq!(
            missing(&[
                (Side::A, AFTER_HOLE, 30, 10),
                (Side::A, AFTER_HOLE, 50, 10),
                (Side::B, IN_ORDER, 50, 50)
            ]),
            2
        );
    }

    #[test]
    fn a_hole_that_is_filled_was_lost_in_the_network() {
        let before = [(Side::A, AFTER_HOLE, 30, 10), (Side::B, IN_ORDER, 30, 10)];
        assert_eq!(
            missing(
                &[
                    &before[..],
                    &[(Side::A, RETRANSMISSION, 30, 10), (Side::B, IN_ORDER, 30, 30)]
                ]
                .concat()
            ),
            0
        );
    }
}
