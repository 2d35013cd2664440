//! Keeps the waiting segments of one direction of a connection.

use std::collections::BTreeMap;

use kraft_net::{Framer, ReorderBuffer, StreamChunk, seq_distance};

use super::delivery::{Delivery, DeliveryWriter};

/// The number of overtaken holes in one direction that may be open at a time. Further segments wait.
const MAX_OVERTAKEN: usize = 64;

pub(super) struct DisorderedDirection {
    /// The bytes after those of all overtaken runs.
    newest: ReorderBuffer,
    /// In sequence order.
    pub(super) overtaken: Vec<Run>,
    /// The sequence number at which the disorder began.
    pub(super) origin: u32,
    /// The sequence number after all bytes that were sent.
    pub(super) end: u32,
    /// The frames of the waiting segments, by the distance of their last bytes from `origin`.
    frames: BTreeMap<u32, u32>,
}

/// The bytes from a hole to the message that has overtaken it.
pub(super) struct Run {
    buffer: ReorderBuffer,
    /// The sequence number of that message.
    pub(super) end: u32,
    /// The PDU boundaries in these bytes. The framer of the connection has moved on.
    pub(super) framer: Framer,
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
    pub(super) fn starting_at(origin: u32) -> DisorderedDirection {
        DisorderedDirection {
            newest: ReorderBuffer::starting_at(Some(origin)),
            overtaken: Vec::new(),
            origin,
            end: origin,
            frames: BTreeMap::new(),
        }
    }

    /// Whether a chunk comes after all others, and would have to wait.
    pub(super) fn may_be_overtaken_by(&self, chunk: StreamChunk, ack: Option<u32>) -> bool {
        seq_distance(chunk.sequence, self.end) >= 0
            && !is_settled(&self.newest, chunk.sequence, ack)
            && self.overtaken.len() < MAX_OVERTAKEN
    }

    pub(super) fn overtake(&mut self, end: u32, framer: Framer) {
        let buffer = std::mem::replace(&mut self.newest, ReorderBuffer::starting_at(Some(end)));
        self.overtaken.push(Run { buffer, end, framer });
    }

    fn note_frame(&mut self, chunk: StreamChunk) {
        let last_byte = chunk.end().wrapping_sub(1).wrapping_sub(self.origin);
        self.frames.entry(last_byte).or_insert(chunk.frame_ref.frame);
    }

    pub(super) fn extend_to(&mut self, end: u32) {
        if seq_distance(end, self.end) > 0 {
            self.end = end;
        }
    }

    /// Keeps a copy of a chunk that TCP dissects as usual. Returns false if the hole has been filled or given up.
    pub(super) fn keep_copy(&mut self, chunk: StreamChunk, ack: Option<u32>) -> bool {
        self.note_frame(chunk);
        self.extend_to(chunk.end());
        self.newest.add(chunk, ack, &mut |_| {});
        self.newest.next_seq() == Some(self.origin)
    }

    pub(super) fn add(&mut self, chunk: StreamChunk, ack: Option<u32>, writer: &mut DeliveryWriter) {
        self.note_frame(chunk);
        for run in &mut self.overtaken {
            if let Some(part) = run.part_of(chunk) {
                run.buffer.add(part, ack, &mut |part| writer.add(part, Some(run.end)));
            }
        }
        self.newest.add(chunk, ack, &mut |chunk| writer.add(chunk, None));
    }

    /// Skips the holes before `ack`.
    pub(super) fn release_until(&mut self, ack: u32, writer: &mut DeliveryWriter) {
        for run in &mut self.overtaken {
            run.buffer
                .release_until(ack, &mut |chunk| writer.add(chunk, Some(run.end)));
        }
        self.newest.release_until(ack, &mut |chunk| writer.add(chunk, None));
    }

    /// Drops the runs that have no open hole. Returns whether the whole direction has none.
    pub(super) fn forget_settled(&mut self, ack: Option<u32>) -> bool {
        self.overtaken.retain(|run| !is_settled(&run.buffer, run.end, ack));
        self.overtaken.is_empty() && is_settled(&self.newest, self.end, ack)
    }

    /// Removes and returns the frames of the segments that end in a delivery.
    pub(super) fn take_frames(&mut self, delivery: &Delivery) -> Vec<u32> {
        let start = delivery.sequence.wrapping_sub(self.origin);
        let range = start..start.saturating_add(delivery.length);
        let last_bytes: Vec<u32> = self.frames.range(range).map(|(last_byte, _)| *last_byte).collect();
        last_bytes.iter().filter_map(|key| self.frames.remove(key)).collect()
    }
}
