//! Decides when Wireshark's TCP reassembly gets the bytes of segments that are out of order. `reordering.c` passes them.
//!
//! The segments behind a hole wait in the [`ReorderBuffer`] of `kraftshark`, until the hole is filled or acknowledged. But the
//! plugin cannot go back to their frames, nor dissect anything after the last frame. So a message that can be recognized
//! *overtakes* the hole, unless its connection has already had segments out of order. The bytes before it become a [`Run`] of
//! their own, which a late segment can still complete.
//!
//! If nothing suggests Kafka on a connection whose first bytes are late, its segments do not wait, because they may belong to
//! another dissector. Copies of them do, until the connection shows a request or something else.

use std::collections::{BTreeMap, VecDeque};

use foldhash::HashMap;
use kraft_analysis::{Analysis, may_start_kafka};
use kraft_capture::{ReorderBuffer, StreamChunk};
use kraft_net::{Framer, MAX_SIZE, Side, StreamKey, TcpHeader, TcpStream, TrackedSegment, find_produce, seq_distance};
use kraft_protocol::util::ConnectionId;
use kraft_state::Connection;

/// The number of overtaken holes in one direction that may be open at a time. Further segments wait.
const MAX_OVERTAKEN: usize = 64;

/// TCP does not begin to reassemble a PDU of which one segment has more bytes than this.
const MAX_DELIVERY: usize = 1 << 20;

/// The connections with open holes, and what has become readable with the current segment.
#[derive(Default)]
pub(super) struct Reordering {
    /// Whether TCP's preferences let the plugin reorder segments.
    is_enabled: bool,
    streams: HashMap<StreamKey, DisorderedStream>,
    /// Whether the deliveries replace the payload of the current segment.
    replaces_payload: bool,
    /// The deliveries that the shim has not taken yet.
    pending: VecDeque<Delivery>,
    /// The delivery that TCP is dissecting.
    current: Option<Delivery>,
}

struct DisorderedStream {
    /// The index of the TCP connection. Its ports may be reused.
    index: u32,
    /// Indexed by the sending [`Side`]. `None` while a direction is in order.
    directions: [Option<DisorderedDirection>; 2],
    /// The copies of the client's segments, while the protocol of the connection is unknown.
    unrecognized: Option<DisorderedDirection>,
}

struct DisorderedDirection {
    /// The bytes after those of all overtaken runs.
    newest: ReorderBuffer,
    /// In sequence order.
    overtaken: Vec<Run>,
    /// The sequence number at which the disorder began.
    origin: u32,
    /// The sequence number after all bytes that were sent.
    end: u32,
    /// The frames of the waiting segments, by the distance of their last bytes from `origin`.
    frames: BTreeMap<u32, u32>,
}

/// The bytes from a hole to the message that has overtaken it.
struct Run {
    buffer: ReorderBuffer,
    /// The sequence number of that message.
    end: u32,
    /// The PDU boundaries in these bytes. The framer of the connection has moved on.
    framer: Framer,
}

/// Consecutive bytes that TCP gets as if they were one segment.
pub(super) struct Delivery {
    key: StreamKey,
    sender: Side,
    /// Whether `sender` is the receiver of the current segment.
    pub(super) is_reversed: bool,
    /// The end of the overtaken run to which the bytes belong, if there is one.
    run_end: Option<u32>,
    pub(super) sequence: u32,
    /// The captured bytes.
    pub(super) bytes: Vec<u8>,
    /// The length on the wire, which is greater if the snap length has cut a segment.
    pub(super) length: u32,
    /// The frames that have carried the bytes.
    pub(super) frames: Vec<u32>,
}

/// Joins the chunks that become readable in one direction.
struct DeliveryWriter<'a> {
    deliveries: &'a mut VecDeque<Delivery>,
    key: StreamKey,
    sender: Side,
    is_reversed: bool,
}

impl DeliveryWriter<'_> {
    fn add(&mut self, chunk: StreamChunk, run_end: Option<u32>) {
        if chunk.captured.is_empty() {
            return;
        }
        // TCP does not reassemble a segment that the snap length has cut, so that one stays apart.
        if let Some(last) = self.deliveries.back_mut()
            && last.bytes.len() == last.length as usize
            && chunk.is_whole()
        {
            let is_next = last.sequence.wrapping_add(last.length) == chunk.sequence;
            let has_room = last.bytes.len() + chunk.captured.len() <= MAX_DELIVERY;
            if is_next && has_room && last.sender == self.sender && last.run_end == run_end {
                last.bytes.extend_from_slice(chunk.captured);
                last.length += chunk.length;
                return;
            }
        }
        self.deliveries.push_back(Delivery {
            key: self.key,
            sender: self.sender,
            is_reversed: self.is_reversed,
            run_end,
            sequence: chunk.sequence,
            bytes: chunk.captured.to_vec(),
            length: chunk.length,
            frames: Vec::new(),
        });
    }
}

impl Run {
    /// The part of a chunk that this run still lacks.
    fn part_of<'a>(&self, chunk: StreamChunk<'a>) -> Option<StreamChunk<'a>> {
        let delivered = seq_distance(self.buffer.next_seq()?, chunk.sequence).max(0);
        let rest = chunk.skip(delivered as u32)?;
        let room = seq_distance(self.end, rest.sequence);
        (room > 0).then(|| rest.take(rest.length.min(room as u32)))
    }
}

/// Whether a buffer expects no more bytes before `end`, because it has got them or the receiver has.
fn is_settled(buffer: &ReorderBuffer, end: u32, ack: Option<u32>) -> bool {
    let reaches_end = |seq: Option<u32>| seq.is_some_and(|seq| seq_distance(seq, end) >= 0);
    !buffer.has_hole() && (reaches_end(buffer.next_seq()) || reaches_end(ack))
}

impl DisorderedDirection {
    fn starting_at(origin: u32) -> DisorderedDirection {
        DisorderedDirection {
            newest: ReorderBuffer::starting_at(Some(origin)),
            overtaken: Vec::new(),
            origin,
            end: origin,
            frames: BTreeMap::new(),
        }
    }

    /// Whether a chunk comes after all others, and would have to wait.
    fn may_be_overtaken_by(&self, chunk: StreamChunk, ack: Option<u32>) -> bool {
        seq_distance(chunk.sequence, self.end) >= 0
            && !is_settled(&self.newest, chunk.sequence, ack)
            && self.overtaken.len() < MAX_OVERTAKEN
    }

    fn overtake(&mut self, end: u32, framer: Framer) {
        let buffer = std::mem::replace(&mut self.newest, ReorderBuffer::starting_at(Some(end)));
        self.overtaken.push(Run { buffer, end, framer });
    }

    fn note_frame(&mut self, chunk: StreamChunk) {
        let last_byte = chunk.end().wrapping_sub(1).wrapping_sub(self.origin);
        self.frames.entry(last_byte).or_insert(chunk.frame_ref.frame);
    }

    fn extend_to(&mut self, end: u32) {
        if seq_distance(end, self.end) > 0 {
            self.end = end;
        }
    }

    /// Keeps a copy of a chunk that TCP dissects as usual. Returns false if the hole has been filled or given up.
    fn keep_copy(&mut self, chunk: StreamChunk, ack: Option<u32>) -> bool {
        self.note_frame(chunk);
        self.extend_to(chunk.end());
        self.newest.add(chunk, ack, &mut |_| {});
        self.newest.next_seq() == Some(self.origin)
    }

    fn add(&mut self, chunk: StreamChunk, ack: Option<u32>, writer: &mut DeliveryWriter) {
        self.note_frame(chunk);
        for run in &mut self.overtaken {
            if let Some(part) = run.part_of(chunk) {
                run.buffer.add(part, ack, &mut |part| writer.add(part, Some(run.end)));
            }
        }
        self.newest.add(chunk, ack, &mut |chunk| writer.add(chunk, None));
    }

    /// Skips the holes before `ack`.
    fn release_until(&mut self, ack: u32, writer: &mut DeliveryWriter) {
        for run in &mut self.overtaken {
            run.buffer
                .release_until(ack, &mut |chunk| writer.add(chunk, Some(run.end)));
        }
        self.newest.release_until(ack, &mut |chunk| writer.add(chunk, None));
    }

    /// Removes and returns the frames of the segments that end in a delivery.
    fn take_frames(&mut self, delivery: &Delivery) -> Vec<u32> {
        let start = delivery.sequence.wrapping_sub(self.origin);
        let range = start..start.saturating_add(delivery.length);
        let last_bytes: Vec<u32> = self.frames.range(range).map(|(last_byte, _)| *last_byte).collect();
        last_bytes.iter().filter_map(|key| self.frames.remove(key)).collect()
    }
}

/// A segment of a connection that is out of order.
struct Arrival<'a> {
    header: &'a TcpHeader,
    tracked: &'a TrackedSegment,
    stream: &'a TcpStream,
    /// `None` if the segment has no payload, or if that is [unreadable](Self::is_unreadable).
    chunk: Option<StreamChunk<'a>>,
}

impl Arrival<'_> {
    /// Whether the connection has had a segment out of order, so that a hole is likely to be filled.
    fn expects_retransmission(&self) -> bool {
        self.stream.tcp.sent.iter().any(|sent| sent.is_out_of_order)
    }

    /// If the disorder of a direction begins with this segment: the sequence number that it should have had.
    fn missed_sequence(&self) -> Option<u32> {
        let sender = self.tracked.sender;
        let end = self.header.payload_range().end;
        let is_newest = self.stream.tcp.next_seqs()[sender as usize] == Some(end);
        // Without ACKs, nothing would show that only the capture lacks the bytes.
        let can_wait = self.stream.tcp.ack_for(sender).is_some() || self.expects_retransmission();
        if !is_newest || !can_wait || self.is_unreadable() {
            return None;
        }
        let missed = self.tracked.analysis.payload.missed_sequence(end)?;
        // After its first bytes, a connection that nobody has recognized belongs to another dissector.
        let tcp = &self.stream.tcp;
        let is_first_request = tcp.client == Some(sender) && tcp.first_byte(sender) == Some(missed);
        (self.stream.connection.is_some() || is_first_request).then_some(missed)
    }

    /// Whether the snap length has left nothing of the payload, or has cut a TLS record, after which Wireshark cannot decrypt.
    fn is_unreadable(&self) -> bool {
        self.header.length > 0 && self.chunk.is_none()
    }

    /// Follows a connection whose first bytes are late, and whose protocol is unknown. Returns the client's direction if this
    /// segment suggests Kafka. Drops it if the first bytes are something else, or will not be captured.
    fn recognize(&self, unrecognized: &mut Option<DisorderedDirection>) -> Option<DisorderedDirection> {
        const SIZE_PREFIX: usize = 4;

        let mut direction = unrecognized.take()?;
        let client = self.stream.tcp.client?;
        if self.stream.connection.is_some() || self.header.is_rst || self.is_unreadable() {
            return None;
        }
        let ack = self.stream.tcp.ack_for(client);
        let is_open = match self.chunk {
            Some(chunk) if self.tracked.sender == client => {
                let is_lone_prefix =
                    chunk.sequence == direction.origin && chunk.captured.len() <= SIZE_PREFIX && chunk.captured[0] == 0;
                if is_lone_prefix || may_start_kafka(chunk.captured) {
                    return Some(direction);
                }
                direction.keep_copy(chunk, ack)
            }
            _ => ack.is_none_or(|ack| seq_distance(ack, direction.origin) <= 0),
        };
        if is_open {
            *unrecognized = Some(direction);
        }
        None
    }

    /// The offset from which a chunk behind a hole is readable without the bytes before it, if there is one.
    fn overtaking_offset(&self, chunk: StreamChunk, connection: &Connection) -> Option<u32> {
        let TrackedSegment { sender, analysis, .. } = *self.tracked;
        if !connection.is_plaintext() {
            return None;
        }
        // A hole in both directions at once means that the capture has lost packets, or was filtered.
        let is_capture_gap = analysis.payload.follows_hole && analysis.ack.acks_unseen;
        if is_capture_gap || connection.starts_pdu(sender, &chunk.to_segment()) {
            return Some(0);
        }
        if connection.client != Some(sender) {
            return None;
        }
        find_produce(chunk.captured, MAX_SIZE)
    }

    /// Adds the segment to the direction of its sender.
    fn add_to(&self, direction: &mut DisorderedDirection, analysis: &Analysis, writer: &mut DeliveryWriter) {
        let sender = self.tracked.sender;
        let ack = self.stream.tcp.ack_for(sender);
        if let Some(chunk) = self.chunk {
            let may_overtake = !self.expects_retransmission() && direction.may_be_overtaken_by(chunk, ack);
            if let (Some(id), true) = (self.stream.connection, may_overtake) {
                let connection = analysis.state().connection(id);
                if let Some(offset) = self.overtaking_offset(chunk, connection) {
                    let framer = connection.transport.flows[sender as usize];
                    direction.overtake(chunk.sequence.wrapping_add(offset), framer);
                }
            }
            direction.add(chunk, ack, writer);
        }
        direction.extend_to(self.header.payload_seq().wrapping_add(self.header.length));
        if self.header.is_rst || self.is_unreadable() {
            direction.release_until(direction.end, writer);
        }
    }
}

impl Reordering {
    pub(super) fn new(is_enabled: bool) -> Reordering {
        Reordering {
            is_enabled,
            ..Reordering::default()
        }
    }

    /// Whether the connection of a segment has an open hole, so that even an ACK may make bytes readable.
    #[inline]
    pub(super) fn has_hole(&self, header: &TcpHeader) -> bool {
        !self.streams.is_empty() && self.has_hole_in(StreamKey::of(header).0)
    }

    pub(super) fn has_hole_in(&self, key: StreamKey) -> bool {
        self.streams.contains_key(&key)
    }

    /// Whether TCP must not reassemble the payload of the current segment.
    pub(super) const fn replaces_payload(&self) -> bool {
        self.replaces_payload
    }

    /// Whether the current segment has made bytes readable.
    pub(super) fn has_deliveries(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether TCP is dissecting a delivery instead of the payload of the current segment.
    pub(super) const fn is_delivering(&self) -> bool {
        self.current.is_some()
    }

    /// Processes a segment that the analysis has tracked. `captured` is its payload.
    #[inline]
    pub(super) fn on_segment(
        &mut self,
        header: &TcpHeader,
        captured: &[u8],
        tracked: &TrackedSegment,
        analysis: &Analysis,
    ) {
        self.replaces_payload = false;
        if self.has_deliveries() {
            // TCP has thrown an exception for the last segment.
            self.pending.clear();
        }
        let is_unusual = tracked.analysis.payload.is_disordered() || tracked.is_repeated();
        if self.is_enabled && (is_unusual || self.has_hole(header)) {
            self.on_disorder(header, captured, tracked, analysis);
        }
    }

    #[cold]
    fn on_disorder(&mut self, header: &TcpHeader, captured: &[u8], tracked: &TrackedSegment, analysis: &Analysis) {
        let Some(stream) = analysis.state().connections.streams.get(tracked.stream) else {
            return;
        };
        if header.is_syn || tracked.analysis.is_stale {
            return;
        }
        let chunk = StreamChunk {
            sequence: header.payload_seq(),
            captured,
            length: header.length,
            frame_ref: tracked.frame,
        };
        let has_chunk = !captured.is_empty() && (chunk.is_whole() || !stream.tcp.is_tls) && !header.is_rst;
        let arrival = Arrival {
            header,
            tracked,
            stream,
            chunk: has_chunk.then_some(chunk),
        };

        let (key, _) = StreamKey::of(header);
        let known = self.streams.remove(&key).filter(|known| known.index == tracked.stream);
        let (mut directions, mut unrecognized) = known
            .map(|known| (known.directions, known.unrecognized))
            .unwrap_or_default();
        forget_settled(&mut directions, &arrival);
        let own = &mut directions[tracked.sender as usize];
        if own.is_none()
            && let Some(missed) = arrival.missed_sequence()
        {
            if analysis.needs_order(stream) {
                *own = Some(DisorderedDirection::starting_at(missed));
            } else if stream.connection.is_none() && stream.sidecar.is_none() {
                unrecognized = Some(DisorderedDirection::starting_at(missed));
            }
        }
        if let Some(direction) = arrival.recognize(&mut unrecognized) {
            *own = Some(direction);
        }
        self.deliver(key, &mut directions, &arrival, analysis);
        // TCP passes on some retransmissions, and cannot know which bytes were delivered in other frames.
        let is_reordered = stream.connection.is_some() && arrival.expects_retransmission();
        if has_chunk && tracked.is_repeated() && is_reordered && analysis.needs_order(stream) {
            self.replaces_payload = true;
        }
        if directions.iter().any(Option::is_some) || unrecognized.is_some() {
            let disordered = DisorderedStream {
                index: tracked.stream,
                directions,
                unrecognized,
            };
            self.streams.insert(key, disordered);
        }
    }

    /// Collects what a segment makes readable: first what it acknowledges, because its payload may be the response to that.
    fn deliver(
        &mut self,
        key: StreamKey,
        directions: &mut [Option<DisorderedDirection>; 2],
        arrival: &Arrival,
        analysis: &Analysis,
    ) {
        let sender = arrival.tracked.sender;
        let mut writer = DeliveryWriter {
            deliveries: &mut self.pending,
            key,
            sender: sender.other(),
            is_reversed: true,
        };
        if let Some(peer) = &mut directions[sender.other() as usize] {
            let ack = if arrival.header.is_rst {
                Some(peer.end)
            } else {
                arrival.header.ack
            };
            if let Some(ack) = ack {
                peer.release_until(ack, &mut writer);
            }
        }
        writer.sender = sender;
        writer.is_reversed = false;
        match (&mut directions[sender as usize], arrival.chunk) {
            (Some(own), _) => arrival.add_to(own, analysis, &mut writer),
            // TCP would dissect the payload before the deliveries.
            (None, Some(chunk)) if !writer.deliveries.is_empty() && !arrival.tracked.is_repeated() => {
                writer.add(chunk, None);
            }
            (None, _) if writer.deliveries.is_empty() => return,
            (None, _) => {}
        }

        for delivery in &mut self.pending {
            if let Some(direction) = &mut directions[delivery.sender as usize] {
                delivery.frames = direction.take_frames(delivery);
            }
        }
        let Some(chunk) = arrival.chunk else { return };
        let is_unchanged =
            |only: &Delivery| !only.is_reversed && only.sequence == chunk.sequence && only.length == chunk.length;
        // TCP drops a late segment, because it takes that for a retransmission.
        let is_late = arrival.tracked.analysis.payload.is_out_of_order() || arrival.tracked.is_repeated();
        if self.pending.len() == 1 && is_unchanged(&self.pending[0]) && !is_late {
            self.pending.clear();
        } else {
            self.replaces_payload = true;
        }
    }

    /// Ends the current delivery, and begins the next one.
    pub(super) fn advance(&mut self, analysis: &mut Analysis) -> Option<&Delivery> {
        self.swap_framers(analysis);
        self.current = self.pending.pop_front();
        self.swap_framers(analysis);
        self.current.as_ref()
    }

    /// If the current delivery belongs to an overtaken run, swaps the framer of that run with that of the connection.
    fn swap_framers(&mut self, analysis: &mut Analysis) {
        if let Some((connection, sender, run)) = self.current_run(analysis) {
            analysis.swap_framer(connection, sender, &mut run.framer);
        }
    }

    fn current_run(&mut self, analysis: &Analysis) -> Option<(ConnectionId, Side, &mut Run)> {
        let delivery = self.current.as_ref()?;
        let end = delivery.run_end?;
        let stream = self.streams.get_mut(&delivery.key)?;
        let connection = analysis.state().connections.streams.get(stream.index)?.connection?;
        let direction = stream.directions[delivery.sender as usize].as_mut()?;
        let run = direction.overtaken.iter_mut().find(|run| run.end == end)?;
        Some((connection, delivery.sender, run))
    }
}

/// Drops the runs and directions that have no open hole. This waits for the next segment, because deliveries need their runs.
fn forget_settled(directions: &mut [Option<DisorderedDirection>; 2], arrival: &Arrival) {
    for (side, slot) in [Side::A, Side::B].into_iter().zip(directions) {
        let Some(direction) = slot else { continue };
        // The bytes of a hole may be captured after their acknowledgment.
        if side == arrival.tracked.sender && arrival.tracked.analysis.payload.is_out_of_order() {
            continue;
        }
        let ack = arrival.stream.tcp.ack_for(side);
        direction.overtaken.retain(|run| !is_settled(&run.buffer, run.end, ack));
        if direction.overtaken.is_empty() && is_settled(&direction.newest, direction.end, ack) {
            *slot = None;
        }
    }
}
