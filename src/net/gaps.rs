//! What the capture lacks of a connection: packets, their ends, or a whole direction.
//!
//! A hole in the sequence numbers has one of two causes. If the network has lost a segment, TCP sends it again. If only the capture has, the
//! receiver acknowledges it all the same.

use super::recognize::Side;
use super::tcp::{TcpFrame, seen};

/// What is known of the gaps in one connection.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CaptureGaps {
    /// For each side with holes that are neither filled nor acknowledged: their number, and how many bytes it had sent at the last one.
    open_holes: [Option<(u32, u32)>; 2],
    /// The number of holes that were acknowledged.
    acknowledged_holes: u32,
    /// For each side, whether more of it is acknowledged than was captured. Behind its last message, nothing else shows a hole.
    has_unseen_acked_data: [bool; 2],
    /// Whether there was a hole since the last response.
    has_recent_gap: bool,
    /// Whether a snap length has cut segments.
    pub(crate) is_truncated: bool,
    /// Whether TCP has told anything of it.
    pub(crate) has_frames: bool,
    /// Whether any segment of each side was captured.
    pub(crate) captured_sides: [bool; 2],
    /// The first number that was acknowledged, and whether a side has shown since that it hears the other one.
    first_ack: Option<u32>,
    peer_responds: bool,
}

impl CaptureGaps {
    /// Looks at a frame.
    pub(crate) fn on_frame(&mut self, frame: &TcpFrame) {
        let own = frame.sender as usize;
        let other = frame.sender.other() as usize;
        self.has_recent_gap |= frame.seq_analysis.follows_gap();
        (self.has_frames, self.captured_sides[own]) = (true, true);
        self.captured_sides[other] |= frame.sent[other].is_some() || frame.has(seen::SYN) && frame.has(seen::SYN_ACK);
        let has_shaken_hands = frame.has(seen::SYN | seen::SYN_ACK) && frame.has(seen::DATA);
        self.peer_responds |= has_shaken_hands
            || frame
                .last_ack
                .is_some_and(|now| *self.first_ack.get_or_insert(now) != now);
        if frame.seq_analysis.is_retransmission {
            self.open_holes[own] = None;
        } else if let Some(sent) = frame.sent[own].filter(|_| frame.seq_analysis.previous_not_captured) {
            self.open_holes[own] = Some((
                self.open_holes[own].map_or(1, |(holes, _)| holes.saturating_add(1)),
                sent,
            ));
        }
        // What was only late has come now. The number of a reset shows nothing.
        self.has_unseen_acked_data[own] &= self.open_holes[own].is_some() || frame.has(seen::RST);
        self.has_unseen_acked_data[other] |= frame.seq_analysis.acks_unseen;
        let received = frame.sent[other]
            .zip(frame.unacknowledged[other])
            .map(|(sent, not_yet)| sent.saturating_sub(not_yet));
        if let Some((holes, _)) = self.open_holes[other].take_if(|(_, end)| received >= Some(*end)) {
            self.acknowledged_holes = self.acknowledged_holes.saturating_add(holes);
            self.has_unseen_acked_data[other] = frame.seq_analysis.acks_unseen;
        }
    }

    /// The number of places where the capture lacks what has reached its receiver.
    pub(crate) fn missing(&self) -> u32 {
        self.acknowledged_holes
            .saturating_add(self.has_unseen_acked_data.into_iter().map(u32::from).sum())
    }

    /// A message of a side was read.
    pub(crate) const fn on_message(&mut self, sender: Side, is_response: bool) {
        self.captured_sides[sender as usize] = true;
        self.has_recent_gap &= !is_response;
    }

    /// Whether the next frames can tell more.
    pub(crate) fn is_undecided(&self) -> bool {
        if self.is_one_sided() {
            !self.peer_responds
        } else {
            self.open_holes != [None; 2] || self.has_unseen_acked_data != [false; 2]
        }
    }

    /// Whether only one side was captured. The other one may be dead.
    pub(crate) const fn is_one_sided(&self) -> bool {
        self.captured_sides[0] != self.captured_sides[1]
    }

    /// Whether only one side was captured, although the other one answers it.
    pub(crate) const fn lacks_direction(&self) -> bool {
        self.is_one_sided() && self.peer_responds
    }

    /// Whether an answer to the last requests may have been sent although the capture does not have it.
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

    const SKIPS: SeqAnalysis = SeqAnalysis {
        previous_not_captured: true,
        acks_unseen: false,
        is_retransmission: false,
    };
    const GOES_BACK: SeqAnalysis = SeqAnalysis {
        previous_not_captured: false,
        acks_unseen: false,
        is_retransmission: true,
    };
    const FITS: SeqAnalysis = SeqAnalysis {
        previous_not_captured: false,
        acks_unseen: false,
        is_retransmission: false,
    };

    /// Frames, each with the number of bytes that A has sent by then, and of those that B has acknowledged.
    fn missing(frames: &[(Side, SeqAnalysis, u32, u32)]) -> u32 {
        let mut gaps = CaptureGaps::default();
        for &(sender, fit, sent, received) in frames {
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
                seq_analysis: fit,
                last_ack: None,
            });
        }
        gaps.missing()
    }

    #[test]
    fn what_is_acknowledged_before_a_hole_shows_is_missing_once_unless_it_still_comes() {
        const UNSEEN: SeqAnalysis = SeqAnalysis {
            previous_not_captured: false,
            acks_unseen: true,
            is_retransmission: false,
        };
        let unseen = (Side::B, UNSEEN, 10, 10);
        let skips = (Side::A, SKIPS, 50, 30);
        assert_eq!(missing(&[unseen]), 1);
        assert_eq!(missing(&[unseen, skips]), 1);
        assert_eq!(missing(&[unseen, skips, (Side::B, FITS, 50, 50)]), 1);
        assert_eq!(missing(&[unseen, (Side::A, FITS, 30, 30)]), 0);
        assert_eq!(missing(&[unseen, skips, (Side::A, GOES_BACK, 50, 30)]), 0);
    }

    #[test]
    fn a_hole_that_the_receiver_acknowledges_is_missing_from_the_capture() {
        assert_eq!(
            missing(&[
                (Side::A, SKIPS, 30, 10),
                (Side::A, SKIPS, 50, 10),
                (Side::B, FITS, 50, 50)
            ]),
            2
        );
    }

    #[test]
    fn a_hole_that_is_filled_was_lost_in_the_network() {
        let before = [(Side::A, SKIPS, 30, 10), (Side::B, FITS, 30, 10)];
        assert_eq!(
            missing(&[&before[..], &[(Side::A, GOES_BACK, 30, 10), (Side::B, FITS, 30, 30)]].concat()),
            0
        );
    }
}
