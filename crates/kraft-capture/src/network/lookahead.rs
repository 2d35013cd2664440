//! Restores the order of the two directions of a connection.
//!
//! If requests and responses are captured on different interfaces or queues, a response may be written to the file before
//! its request. It then acknowledges bytes that have not appeared yet. In that case, the following frames are queued until
//! they show whether those bytes are merely late. Late segments are moved ahead; all other frames keep their order.

use std::collections::{BTreeMap, VecDeque};

use foldhash::HashMap;
use kraft_net::{MAX_DISORDER, Side, StreamKey, TcpHeader, TcpStreams, seq_distance};
use kraft_protocol::util::{FrameRef, TimeDelta};

use super::link::{PacketPayload, Transport};
use crate::file::points::PointSet;

/// The maximum size of the queue in bytes.
const MAX_QUEUED_BYTES: usize = 8 << 20;
/// The memory that a queued frame takes in addition to its payload, in bytes.
const BYTES_PER_FRAME: usize = 256;
/// A late segment was sent before the one that acknowledges it. Its timestamp may still be this much later, if it comes
/// from another machine.
const MAX_CLOCK_OFFSET: TimeDelta = TimeDelta::from_millis(250);

/// A frame with its own copy of the payload.
#[derive(Debug)]
pub(crate) struct QueuedFrame {
    pub(crate) frame: FrameRef,
    pub(crate) point: PointSet,
    transport: Transport,
    payload: Box<[u8]>,
}

impl QueuedFrame {
    pub(crate) fn payload(&self) -> PacketPayload<'_> {
        PacketPayload {
            transport: self.transport,
            captured: &self.payload,
        }
    }
}

/// The frames that have been read, but not processed yet.
#[derive(Debug, Default)]
pub(crate) struct Lookahead {
    /// By frame number.
    frames: BTreeMap<u32, QueuedFrame>,
    /// The numbers of the queued TCP segments of each sender, in ascending order.
    by_sender: HashMap<(StreamKey, Side), VecDeque<u32>>,
    bytes: usize,
}

impl Lookahead {
    /// Whether a frame has to be queued, because it may have to wait or others are waiting before it.
    pub(crate) fn must_queue(&self, transport: &Transport, streams: &TcpStreams) -> bool {
        !self.frames.is_empty() || matches!(transport, Transport::Tcp(header) if streams.acks_unseen(header))
    }

    /// Adds a frame to the queue.
    pub(crate) fn push(&mut self, frame: FrameRef, point: PointSet, payload: PacketPayload) {
        let PacketPayload { transport, captured } = payload;
        if let Transport::Tcp(header) = &transport {
            let numbers = self.by_sender.entry(StreamKey::of(header)).or_default();
            numbers.push_back(frame.frame);
        }
        self.bytes += captured.len() + BYTES_PER_FRAME;
        let queued = QueuedFrame {
            frame,
            point,
            transport,
            payload: captured.into(),
        };
        self.frames.insert(frame.frame, queued);
    }

    /// Removes the frame to process next. Returns `None` if the queue is empty, or if its first frame has to wait for
    /// more frames. Nothing waits `at_end` of the capture.
    pub(crate) fn pop(&mut self, streams: &TcpStreams, at_end: bool) -> Option<QueuedFrame> {
        let (_, first) = self.frames.first_key_value()?;
        let mut next = first.frame.frame;
        if let Transport::Tcp(header) = &first.transport
            && streams.acks_unseen(header)
        {
            match self.first_from_receiver(header) {
                Some(candidate) if was_sent_before(candidate, first) => next = candidate.frame.frame,
                None if !at_end && self.can_wait(first) => return None,
                _ => {}
            }
        }
        self.remove(next)
    }

    /// The first queued segment in the opposite direction of `header`.
    fn first_from_receiver(&self, header: &TcpHeader) -> Option<&QueuedFrame> {
        let (key, sender) = StreamKey::of(header);
        let number = self.by_sender.get(&(key, sender.other()))?.front()?;
        self.frames.get(number)
    }

    /// Whether late segments may still follow, and there is room for them.
    fn can_wait(&self, first: &QueuedFrame) -> bool {
        let newest = self.frames.last_key_value().map_or(first, |(_, newest)| newest);
        self.bytes <= MAX_QUEUED_BYTES && (newest.frame.time - first.frame.time).abs() <= MAX_DISORDER
    }

    /// Removes a frame. If it is a TCP segment, it must be the first one of its sender.
    fn remove(&mut self, number: u32) -> Option<QueuedFrame> {
        let queued = self.frames.remove(&number)?;
        self.bytes -= queued.payload.len() + BYTES_PER_FRAME;
        if let Transport::Tcp(header) = &queued.transport {
            let sender = StreamKey::of(header);
            let numbers = self.by_sender.get_mut(&sender)?;
            numbers.pop_front();
            if numbers.is_empty() {
                self.by_sender.remove(&sender);
            }
        }
        Some(queued)
    }
}

/// Whether `candidate` was sent before `segment`, which goes in the opposite direction: `segment` acknowledges it, and it
/// does not acknowledge `segment`.
fn was_sent_before(candidate: &QueuedFrame, segment: &QueuedFrame) -> bool {
    let Transport::Tcp(earlier) = &candidate.transport else {
        return false;
    };
    let Transport::Tcp(later) = &segment.transport else {
        return false;
    };
    let is_acknowledged = later.ack.is_some_and(|ack| seq_distance(ack, earlier.seq) > 0);
    let acknowledges = earlier.ack.is_some_and(|ack| seq_distance(ack, later.seq) > 0);
    let delay = candidate.frame.time - segment.frame.time;
    let is_in_time = delay <= MAX_CLOCK_OFFSET && delay.abs() <= MAX_DISORDER;
    is_acknowledged && !acknowledges && !earlier.is_rst && is_in_time
}
