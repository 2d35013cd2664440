//! Collects the input of the first pass, so that a host can run the analysis in batches, and on another thread.
//!
//! If Wireshark and the analysis take turns at each frame, they evict each other's code from the CPU's caches, and use only one
//! CPU. But Wireshark cannot go on without some answers, such as where a message ends. So the queue only accepts input for which
//! these answers do not depend on anything that is queued. It follows the position of each TCP stream itself, and so works while
//! the analysis is busy. The host runs all batches before it passes other input, or asks any question.

use std::ops::Range;

use foldhash::{HashMap, HashSet};
use kraft_net::{BySide, Framer, Segment, Side, SnapLength, StreamKey, TcpHeader, proxy};
use kraft_protocol::util::{ConnectionId, FrameRef, Timestamp};
use kraft_state::State;

/// A longer payload is not copied, which limits the size of a batch. It is twice Kafka's default for `message.max.bytes`.
const MAX_PAYLOAD: u32 = 2 << 20;

/// A deferred call to the analysis.
#[derive(Debug)]
pub enum QueuedInput {
    /// The arguments of [`on_tcp_segment`](super::Analysis::on_tcp_segment). A header is only queued if neither the survey
    /// nor the heuristics need the payload of its segment.
    Header(TcpHeader, FrameRef),
    /// Plaintext Kafka that starts with a PDU.
    Payload(QueuedPayload),
    /// The arguments of [`on_frame`](super::Analysis::on_frame).
    FrameEnd(FrameRef, Timestamp),
    /// A frame that has ended, and that a report or table has to count.
    Tapped {
        /// The host's index of the report or table.
        tap: usize,
        /// The number of the frame.
        frame: u32,
    },
}

/// The origin of a payload. [`Batch::segment_of`] has its bytes.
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

/// The position of a TCP stream after its queued input. Arrays are indexed by [`Side`].
#[derive(Debug)]
struct Position {
    next_seqs: BySide<Option<u32>>,
    /// `None` unless the stream is plaintext Kafka.
    kafka: Option<(ConnectionId, BySide<Framer>)>,
}

impl Position {
    /// The position of a stream without queued input. Returns `None` while its payload may still decide its protocol.
    fn of(key: StreamKey, state: &State) -> Option<Position> {
        let stream = state.connections.streams.find(key)?;
        let plaintext = stream.connection.filter(|id| state.connection(*id).is_plaintext());
        let next_seqs = stream.tcp.next_seqs();
        // Even after a greeting from the server, the client's first bytes can make the stream Kafka's: see `implied_port`.
        let has_sent = |client: Side| stream.tcp.first_byte(client) != next_seqs[client];
        let is_other = stream.is_surveyed && stream.tcp.client.is_some_and(has_sent);
        // The halves of a redirected connection would each have a position. They are only recognized at the first reply.
        let may_be_redirected = stream.sidecar.is_some() || next_seqs.contains(&None);
        if (plaintext.is_none() && !is_other) || may_be_redirected {
            return None;
        }
        Some(Position {
            next_seqs,
            kafka: plaintext.map(|id| (id, state.connection(id).transport.flows)),
        })
    }

    /// Moves past a segment. Returns false if that is neither the next one nor a keep-alive probe.
    fn advance(&mut self, header: &TcpHeader, sender: Side) -> bool {
        let next_seq = &mut self.next_seqs[sender];
        if header.continues_at(*next_seq) {
            *next_seq = Some(header.payload_range().end);
            return true;
        }
        // A probe repeats the last sequence number (RFC 9293, section 3.8.4).
        header.length == 0 && header.continues_at(next_seq.map(|seq| seq.wrapping_sub(1)))
    }
}

/// Input that the analysis has not seen yet.
#[derive(Debug, Default)]
pub struct Batch {
    /// The input, from the oldest.
    pub inputs: Vec<QueuedInput>,
    bytes: Vec<u8>,
}

impl Batch {
    /// The memory that the input takes, in bytes.
    #[inline]
    pub fn size(&self) -> usize {
        size_of_val(self.inputs.as_slice()) + self.bytes.len()
    }

    /// A payload of this batch with its bytes.
    pub fn segment_of(&self, payload: &QueuedPayload) -> Segment<'_> {
        Segment {
            captured: &self.bytes[payload.bytes.clone()],
            ..payload.without_bytes
        }
    }

    /// Empties the batch, after the analysis has processed its input.
    pub fn clear(&mut self) {
        self.inputs.clear();
        self.bytes.clear();
    }
}

/// Decides which input can wait, and adds it to a batch.
#[derive(Debug, Default)]
pub struct Queue {
    /// The newest input. The host may take it between two frames.
    pub batch: Batch,
    /// Only for the streams whose next segment can wait. A position is dropped if the analysis gets a segment directly.
    positions: HashMap<StreamKey, Position>,
    /// The streams of which the host needs each segment at once.
    excluded: HashSet<StreamKey>,
    /// A copy of that in the analysis. Only a payload that is not queued can change it.
    snap: SnapLength,
    /// The segment that the host is dissecting, if its header is queued.
    current: Option<(StreamKey, Side, FrameRef)>,
    /// The stream whose input the analysis has last got directly, until its position is learned.
    interrupted: Option<StreamKey>,
}

impl Queue {
    /// Adds the header of a segment that is empty, or next in its stream. Returns false if the analysis needs the segment now.
    pub fn add_header(&mut self, header: &TcpHeader, frame: FrameRef) -> bool {
        let (key, sender) = StreamKey::of(header);
        self.current = Some((key, sender, frame));
        let position = self.positions.get_mut(&key);
        let is_expected = position.is_some_and(|position| position.advance(header, sender));
        if !is_expected || header.source == header.destination {
            // After a reset, the host has to begin a new conversation at the SYN-ACK. The first payload interrupts the queue
            // a moment later anyway.
            let is_syn_ack = header.is_syn && header.ack.is_some();
            if header.length > 0 || is_syn_ack || self.excluded.contains(&key) {
                self.interrupt();
                return false;
            }
            self.positions.remove(&key);
        }
        self.batch.inputs.push(QueuedInput::Header(*header, frame));
        true
    }

    /// Adds what TCP passes up for the current segment. The host then only has to follow its size prefixes. Returns false if
    /// the analysis needs the payload now.
    pub fn add_payload(&mut self, connection: ConnectionId, segment: &Segment) -> bool {
        let Some((key, sender, frame)) = self.current else {
            return false;
        };
        let is_plain = proxy::header_length(segment.captured) == 0 && !self.snap.will_truncate(segment, frame.frame);
        if !(1..=MAX_PAYLOAD).contains(&segment.length) || !is_plain {
            return false;
        }
        let Some((id, framers)) = self
            .positions
            .get_mut(&key)
            .and_then(|position| position.kafka.as_mut())
        else {
            return false;
        };
        if *id != connection || !framers[sender].advance_in_sync(segment) {
            return false;
        }

        let start = self.batch.bytes.len();
        self.batch.bytes.extend_from_slice(segment.captured);
        self.batch.inputs.push(QueuedInput::Payload(QueuedPayload {
            connection,
            sender,
            frame,
            without_bytes: Segment {
                captured: &[],
                ..*segment
            },
            bytes: start..self.batch.bytes.len(),
        }));
        true
    }

    /// Sets whether the host needs each further segment of a stream at once. `header` must not have been queued.
    #[inline]
    pub fn set_excluded(&mut self, header: &TcpHeader, is_excluded: bool) {
        if is_excluded {
            self.excluded.insert(StreamKey::of(header).0);
        } else if !self.excluded.is_empty() {
            self.excluded.remove(&StreamKey::of(header).0);
        }
    }

    /// Adds the end of a frame.
    #[inline]
    pub fn add_frame_end(&mut self, frame: FrameRef, capture_start: Timestamp) {
        self.current = None;
        self.batch.inputs.push(QueuedInput::FrameEnd(frame, capture_start));
    }

    /// Records that the analysis is about to be used directly. The rest of the current segment is then not queued.
    pub fn interrupt(&mut self) {
        if let Some((key, _, _)) = self.current.take() {
            self.positions.remove(&key);
            self.interrupted = Some(key);
        }
    }

    /// Learns the position of the interrupted stream, unless the host needs each of its segments at once. Call this before the end
    /// of a frame is added, if `state` has seen all input.
    pub fn resume(&mut self, state: &State, is_excluded: impl Fn(StreamKey) -> bool) {
        self.snap = state.capture.snap;
        let Some(key) = self.interrupted.take() else { return };
        if is_excluded(key) {
            return;
        }
        if let Some(position) = Position::of(key, state) {
            self.positions.insert(key, position);
        }
    }

    /// Forgets all positions, after a frame that was not offered to the queue.
    #[inline]
    pub fn forget_positions(&mut self) {
        self.positions.clear();
    }
}
