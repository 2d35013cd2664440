//! Collects the input of the first pass, so that a host can run the analysis in batches.
//!
//! If Wireshark and the analysis take turns at each frame, they evict each other's code from the CPU's caches. But Wireshark
//! cannot go on without some answers, such as where a message ends. So the queue only accepts input for which these answers do
//! not depend on anything that is queued. The host runs the queue before it passes other input, or asks any question.

use std::collections::hash_map::Entry;
use std::ops::Range;

use foldhash::HashMap;
use kraft_net::{Framer, Segment, Side, StreamKey, TcpHeader, proxy};
use kraft_protocol::util::{ConnectionId, FrameRef, Timestamp};
use kraft_state::State;

use super::Analysis;

/// The limits of a batch. Together, they take about 500 kB.
const MAX_INPUTS: usize = 2048;
const MAX_BYTES: usize = 256 * 1024;
/// Copying a longer payload takes more time than the batch saves.
const MAX_PAYLOAD: u32 = 16 * 1024;

/// A deferred call to the analysis.
#[derive(Debug)]
pub enum QueuedInput {
    /// The arguments of [`Analysis::on_tcp_segment`]. A header is only queued if neither the survey nor the heuristics
    /// need the payload of its segment.
    Header(TcpHeader, FrameRef),
    /// Plaintext Kafka that starts with a PDU.
    Payload(QueuedPayload),
    /// The arguments of [`Analysis::on_frame`].
    FrameEnd(FrameRef, Timestamp),
}

/// The origin of a payload. [`Queue::segment_of`] has its bytes.
#[derive(Debug)]
pub struct QueuedPayload {
    /// The connection that carries the payload.
    pub connection: ConnectionId,
    /// The side that has sent it.
    pub sender: Side,
    /// The frame that completes it.
    pub frame: FrameRef,
    without_bytes: Segment<'static>,
    bytes: Range<usize>,
}

/// The position of a TCP stream after its queued input. Arrays are indexed by [`Side`]. The default is unknown.
#[derive(Debug, Default)]
struct Position {
    next_seqs: [Option<u32>; 2],
    /// `None` unless the stream is plaintext Kafka.
    kafka: Option<(ConnectionId, [Framer; 2])>,
}

impl Position {
    /// The position of a stream without queued input. Returns `None` while its payload may still decide its protocol.
    fn of(key: StreamKey, state: &State) -> Option<Position> {
        let stream = state.connections.streams.find(key)?;
        let plaintext = stream.connection.filter(|id| state.connection(*id).is_plaintext());
        let is_other = stream.is_surveyed && stream.tcp.has_handshake();
        // The halves of a redirected connection would each have a position.
        if (plaintext.is_none() && !is_other) || stream.sidecar.is_some() {
            return None;
        }
        Some(Position {
            next_seqs: stream.tcp.next_seqs(),
            kafka: plaintext.map(|id| (id, state.connection(id).transport.flows)),
        })
    }
}

/// The input that the analysis has not seen yet, in its order.
#[derive(Debug, Default)]
pub struct Queue {
    inputs: Vec<QueuedInput>,
    bytes: Vec<u8>,
    positions: HashMap<StreamKey, Position>,
    /// The segment that the host is dissecting, if its header is queued.
    current: Option<(StreamKey, Side, FrameRef)>,
}

impl Queue {
    /// Adds the header of a segment that is empty, or next in its stream. Returns false if the analysis needs the segment now.
    pub fn add_header(&mut self, header: &TcpHeader, frame: FrameRef, analysis: &Analysis) -> bool {
        if analysis.ignores_segment(header) {
            return true;
        }
        if self.is_full() || header.source == header.destination {
            return false;
        }
        let (key, sender) = StreamKey::of(header);
        let is_next = |position: &Position| header.continues_at(position.next_seqs[sender as usize]);
        let can_wait = |position: &Position| header.length == 0 || is_next(position);
        let position = match self.positions.entry(key) {
            Entry::Occupied(known) if can_wait(known.get()) => known.into_mut(),
            Entry::Occupied(_) => return false,
            Entry::Vacant(new) => match Position::of(key, &analysis.state).unwrap_or_default() {
                position if can_wait(&position) => new.insert(position),
                _ => return false,
            },
        };
        if is_next(position) {
            position.next_seqs[sender as usize] = Some(header.payload_range().end);
        } else {
            *position = Position::default();
        }
        self.current = Some((key, sender, frame));
        self.inputs.push(QueuedInput::Header(*header, frame));
        true
    }

    /// Adds what TCP passes up for the current segment. The host then only has to follow its size prefixes. Returns false if
    /// the analysis needs the payload now.
    pub fn add_payload(&mut self, connection: ConnectionId, segment: &Segment, analysis: &Analysis) -> bool {
        let Some((key, sender, frame)) = self.current else {
            return false;
        };
        let is_plain = proxy::header_length(segment.captured) == 0
            && !analysis.state.capture.snap.will_truncate(segment, frame.frame);
        if self.is_full() || !(1..=MAX_PAYLOAD).contains(&segment.length) || !is_plain {
            return false;
        }
        let Some((id, framers)) = self
            .positions
            .get_mut(&key)
            .and_then(|position| position.kafka.as_mut())
        else {
            return false;
        };
        if *id != connection || !framers[sender as usize].advance_in_sync(segment) {
            return false;
        }

        let start = self.bytes.len();
        self.bytes.extend_from_slice(segment.captured);
        self.inputs.push(QueuedInput::Payload(QueuedPayload {
            connection,
            sender,
            frame,
            without_bytes: Segment {
                captured: &[],
                ..*segment
            },
            bytes: start..self.bytes.len(),
        }));
        true
    }

    /// Adds the end of a frame. The host has to run the queue if it [is full](Queue::is_full) afterwards.
    pub fn add_frame_end(&mut self, frame: FrameRef, capture_start: Timestamp) {
        self.current = None;
        self.inputs.push(QueuedInput::FrameEnd(frame, capture_start));
    }

    /// Whether there is only room for the end of a frame.
    pub fn is_full(&self) -> bool {
        self.inputs.len() + 1 >= MAX_INPUTS || self.bytes.len() + MAX_PAYLOAD as usize > MAX_BYTES
    }

    /// The input, from the oldest.
    #[inline]
    pub fn inputs(&self) -> &[QueuedInput] {
        &self.inputs
    }

    /// A payload of this queue with its bytes.
    pub fn segment_of(&self, payload: &QueuedPayload) -> Segment<'_> {
        Segment {
            captured: &self.bytes[payload.bytes.clone()],
            ..payload.without_bytes
        }
    }

    /// Empties the queue, after the analysis has processed its input.
    pub fn clear(&mut self) {
        self.inputs.clear();
        self.bytes.clear();
        self.positions.clear();
        self.current = None;
    }
}
