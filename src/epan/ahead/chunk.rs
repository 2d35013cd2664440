//! The results for consecutive frames that were read ahead, and the digests that prove them to be for what epan finds.

use std::hash::{BuildHasher, Hash};
use std::net::IpAddr;
use std::ops::Range;

use foldhash::fast::FixedState;
use kraft_capture::{InnerPayload, PacketContent};
use kraft_net::{IpHeader, SeqRange};
use kraft_protocol::util::FrameRef;

use crate::epan::state::flows::Sender;
use crate::epan::state::tracking::Hint;
use crate::epan::wrappers::Script;

#[derive(Default)]
pub(super) struct Chunk {
    pub(super) frames: Vec<PredictedFrame>,
    pub(super) payloads: Vec<PredictedPayload>,
    pub(super) script: Script,
    /// The warnings for tshark, each with the number of its frame.
    pub(super) warnings: Vec<(u32, String)>,
    /// Whether the run goes on after the last frame.
    pub(super) is_continued: bool,
}

impl Chunk {
    /// Only the last frame may be another one.
    pub(super) fn whole_frames(&self) -> &[PredictedFrame] {
        match &self.frames[..] {
            [others @ .., last] if last.progress != Progress::Whole => others,
            all => all,
        }
    }

    pub(super) fn clear(&mut self) {
        self.frames.clear();
        self.payloads.clear();
        self.script.clear();
        self.warnings.clear();
    }
}

/// How much of a frame the analysis has got ahead of epan.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    Nothing,
    /// Only the header of TCP. That ends the run, and epan's thread does the rest of the frame.
    Header,
    Whole,
}

pub(super) struct PredictedFrame {
    pub(super) at: FrameRef,
    /// What the gate of TCP or DNS gets; `None` if neither is called.
    pub(super) digest: Option<Digest>,
    pub(super) hint: Hint,
    pub(super) progress: Progress,
    /// Whether TCP calls no other dissector than the plugin's, and reassembles nothing.
    pub(super) is_simple: bool,
    /// Whether tables count it.
    pub(super) is_counted: bool,
    /// The index after its last payload.
    pub(super) payloads_end: usize,
    /// The painting of the findings about its connection.
    pub(super) findings: Option<usize>,
}

/// The bytes of one call from TCP.
pub(super) struct PredictedPayload {
    pub(super) digest: Digest,
    pub(super) sender: Sender,
    /// One for each PDU that is complete.
    pub(super) paintings: Range<usize>,
}

/// A hash of all that the analysis gets from a call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Digest(u64);

impl Digest {
    #[inline]
    fn of(parts: impl Hash) -> Digest {
        Digest(FixedState::default().hash_one(parts))
    }

    /// What the gates will get for a packet of the file.
    #[inline]
    pub(super) fn of_content(at: FrameRef, content: &PacketContent) -> Option<Digest> {
        match *content {
            PacketContent::Tcp(InnerPayload { ip, captured, length }) => {
                Some(Digest::of_segment(at, ip, captured, length))
            }
            PacketContent::Dns(InnerPayload { ip, captured, .. }) => {
                Some(Digest::of_dns_message(at, [ip.source, ip.destination], captured))
            }
            PacketContent::Other => None,
        }
    }

    #[inline]
    pub(super) fn of_segment(at: FrameRef, ip: IpHeader, captured: &[u8], length: u32) -> Digest {
        let header = (ip.source, ip.destination, ip.id, length);
        Digest::of((at.frame, at.time.0, header, captured))
    }

    pub(super) fn of_dns_message(at: FrameRef, hosts: [IpAddr; 2], captured: &[u8]) -> Digest {
        Digest::of((at.frame, at.time.0, hosts, captured))
    }

    #[inline]
    pub(super) fn of_payload(sequence: Option<SeqRange>, captured: &[u8]) -> Digest {
        Digest::of((sequence.map(|range| (range.start, range.end)), captured))
    }

    /// For a frame in which a second call follows. No frame is predicted to have that.
    pub(super) fn followed_by(self, next: Digest) -> Digest {
        Digest::of((self.0, next.0))
    }
}
