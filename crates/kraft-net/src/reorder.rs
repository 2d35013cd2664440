//! Puts the segments of one direction in sequence order, and drops duplicate bytes.
//!
//! A hole has one of two causes. If the network lost the segment, TCP retransmits it, and the segments after the hole
//! wait for that. If only the capture lost it, the receiver acknowledges it, and they stop waiting.

use std::collections::VecDeque;

use kraft_protocol::util::{FrameRef, TimeDelta, limits};

use super::framing::{MAX_SIZE, Segment};
use super::sequence::{MAX_RETRANSMISSION_DISTANCE, SeqRange, seq_distance};

/// How many segments may wait behind a hole.
const MAX_WAITING_SEGMENTS: usize = 8192;

/// How long segments wait behind a hole if the capture has no ACKs.
const HOLE_TIMEOUT: TimeDelta = TimeDelta::from_secs(3);

/// Consecutive bytes of one direction of a connection.
#[derive(Clone, Copy, Debug)]
pub struct StreamChunk<'a> {
    /// The sequence number of the first byte.
    pub sequence: u32,
    /// The captured bytes.
    pub captured: &'a [u8],
    /// The length on the wire, in bytes.
    pub length: u32,
    /// The frame with which the bytes become readable.
    pub frame_ref: FrameRef,
}

impl<'a> StreamChunk<'a> {
    /// The chunk without its first `count` bytes. Returns `None` if no bytes remain.
    pub fn skip(self, count: u32) -> Option<StreamChunk<'a>> {
        if count >= self.length {
            return None;
        }
        Some(StreamChunk {
            sequence: self.sequence.wrapping_add(count),
            captured: self.captured.get(count as usize..).unwrap_or_default(),
            length: self.length - count,
            frame_ref: self.frame_ref,
        })
    }

    /// The first `length` bytes of the chunk, which must have that many.
    pub fn take(self, length: u32) -> StreamChunk<'a> {
        let captured = &self.captured[..self.captured.len().min(length as usize)];
        StreamChunk {
            captured,
            length,
            ..self
        }
    }

    /// Whether all bytes were captured.
    pub const fn is_whole(&self) -> bool {
        self.captured.len() == self.length as usize
    }

    /// The sequence number after the last byte.
    pub const fn end(&self) -> u32 {
        self.sequence.wrapping_add(self.length)
    }

    /// The chunk in the form that the analysis takes.
    pub fn to_segment(self) -> Segment<'a> {
        Segment {
            captured: self.captured,
            length: self.length,
            sequence: Some(SeqRange {
                start: self.sequence,
                end: self.end(),
            }),
            max_size: MAX_SIZE,
        }
    }
}

/// A [`StreamChunk`] with its own copy of the bytes.
#[derive(Debug)]
pub struct OwnedChunk {
    /// The chunk, without its bytes.
    header: StreamChunk<'static>,
    bytes: Box<[u8]>,
}

impl OwnedChunk {
    /// Copies a chunk.
    pub fn new(chunk: StreamChunk) -> OwnedChunk {
        let StreamChunk {
            sequence,
            captured,
            length,
            frame_ref,
        } = chunk;
        OwnedChunk {
            header: StreamChunk {
                sequence,
                captured: &[],
                length,
                frame_ref,
            },
            bytes: captured.into(),
        }
    }

    /// Borrows the chunk.
    pub fn chunk(&self) -> StreamChunk<'_> {
        StreamChunk {
            captured: &self.bytes,
            ..self.header
        }
    }

    /// This chunk and `next` as one. Returns `None` unless `next` starts right after the captured bytes.
    pub fn followed_by(&self, next: StreamChunk) -> Option<OwnedChunk> {
        let length = self.bytes.len() as u32;
        (next.sequence == self.header.sequence.wrapping_add(length)).then(|| OwnedChunk {
            header: StreamChunk {
                length: length + next.length,
                frame_ref: next.frame_ref,
                ..self.header
            },
            bytes: [&self.bytes, next.captured].concat().into(),
        })
    }
}

/// Holds the out-of-order segments of one direction. Its methods pass each chunk that becomes readable to `deliver`.
#[derive(Debug, Default)]
pub struct ReorderBuffer {
    /// The sequence number of the next byte to deliver, once it is known.
    next_seq: Option<u32>,
    /// The segments behind a hole, in sequence order.
    waiting: VecDeque<OwnedChunk>,
    /// The number of captured bytes in `waiting`.
    waiting_bytes: usize,
    /// The latest frame of all delivered chunks.
    latest_frame: Option<FrameRef>,
}

impl ReorderBuffer {
    /// Creates a buffer for a direction that starts at `first_seq`, or else with its first captured segment.
    pub fn starting_at(first_seq: Option<u32>) -> ReorderBuffer {
        ReorderBuffer {
            next_seq: first_seq,
            ..ReorderBuffer::default()
        }
    }

    /// Adds a segment. `peer_ack` is the receiver's last acknowledgment number, if one was captured.
    pub fn add(&mut self, chunk: StreamChunk, peer_ack: Option<u32>, deliver: &mut impl FnMut(StreamChunk)) {
        let expected = *self.next_seq.get_or_insert(chunk.sequence);
        let distance = seq_distance(chunk.sequence, expected);
        if distance < -MAX_RETRANSMISSION_DISTANCE {
            self.release_all(deliver);
            self.next_seq = Some(chunk.sequence);
        }

        if distance <= 0 {
            self.deliver_new_bytes(chunk, deliver);
        } else {
            let index = self
                .waiting
                .partition_point(|other| seq_distance(other.header.sequence, chunk.sequence) <= 0);
            self.waiting.insert(index, OwnedChunk::new(chunk));
            self.waiting_bytes += chunk.captured.len();
        }

        let now = chunk.frame_ref.time;
        match peer_ack {
            Some(ack) => self.release_until(ack, deliver),
            None => self.release(|waiting| now - waiting.frame_ref.time > HOLE_TIMEOUT, deliver),
        }
    }

    /// Skips the holes that the receiver has acknowledged with `ack`.
    pub fn release_until(&mut self, ack: u32, deliver: &mut impl FnMut(StreamChunk)) {
        self.release(|waiting| seq_distance(ack, waiting.sequence) >= 0, deliver);
    }

    /// Skips all holes, and frees the buffer.
    pub fn release_all(&mut self, deliver: &mut impl FnMut(StreamChunk)) {
        self.release(|_| true, deliver);
        self.waiting = VecDeque::new();
    }

    /// The sequence number of the next byte to deliver, once it is known.
    pub const fn next_seq(&self) -> Option<u32> {
        self.next_seq
    }

    /// Whether segments are waiting behind a hole.
    pub fn has_hole(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// The size of the buffer in bytes.
    pub fn memory_usage(&self) -> usize {
        self.waiting_bytes + self.waiting.capacity() * size_of::<OwnedChunk>()
    }

    /// Delivers waiting segments up to the first hole that is still worth waiting for.
    fn release(&mut self, skips_hole_before: impl Fn(&StreamChunk) -> bool, deliver: &mut impl FnMut(StreamChunk)) {
        while let Some(first) = self.waiting.front() {
            let is_in_order = self
                .next_seq
                .is_some_and(|next| seq_distance(first.header.sequence, next) <= 0);
            let is_over_limit =
                self.waiting.len() > MAX_WAITING_SEGMENTS || self.waiting_bytes > limits::REORDERED_BYTES;
            if !(is_in_order || is_over_limit || skips_hole_before(&first.header)) {
                return;
            }
            if let Some(first) = self.waiting.pop_front() {
                self.waiting_bytes -= first.bytes.len();
                self.deliver_new_bytes(first.chunk(), deliver);
            }
        }
    }

    /// Delivers the part of a chunk that was not delivered before.
    fn deliver_new_bytes(&mut self, chunk: StreamChunk, deliver: &mut impl FnMut(StreamChunk)) {
        let duplicate_bytes = self
            .next_seq
            .map_or(0, |next| seq_distance(next, chunk.sequence).max(0));
        let Some(mut chunk) = chunk.skip(duplicate_bytes as u32) else {
            return;
        };
        // A chunk that has waited becomes readable with the frame that filled the hole.
        if let Some(latest) = self.latest_frame
            && latest.frame > chunk.frame_ref.frame
        {
            chunk.frame_ref = latest;
        }
        self.next_seq = Some(chunk.end());
        self.latest_frame = Some(chunk.frame_ref);
        deliver(chunk);
    }
}

#[cfg(test)]
mod tests {
    use kraft_protocol::util::Timestamp;

    use super::*;

    /// Adds segments one second apart, each with its offset, its text and the receiver's ACK. Returns the delivered
    /// chunks, each followed by its frame number.
    fn reorder(segments: &[(u32, &str, Option<u32>)]) -> String {
        // The sequence numbers wrap around after the third byte.
        let to_seq = |offset: u32| offset.wrapping_sub(3);
        let mut buffer = ReorderBuffer::starting_at(Some(to_seq(0)));
        let mut delivered = Vec::new();
        for (frame, (offset, text, ack)) in (1..).zip(segments) {
            let chunk = StreamChunk {
                sequence: to_seq(*offset),
                captured: text.as_bytes(),
                length: text.len() as u32,
                frame_ref: FrameRef {
                    frame,
                    time: Timestamp::from_secs(frame.into()),
                },
            };
            buffer.add(chunk, ack.map(to_seq), &mut |chunk| {
                delivered.push(format!("{}{}", chunk.captured.escape_ascii(), chunk.frame_ref.frame));
            });
        }
        delivered.join(" ")
    }

    #[test]
    fn duplicate_bytes_are_delivered_once() {
        assert_eq!(
            reorder(&[(0, "ab", None), (0, "ab", None), (1, "bcd", None)]),
            "ab1 cd3"
        );
    }

    #[test]
    fn segments_wait_for_a_retransmission() {
        let ack = Some(0);
        assert_eq!(
            reorder(&[(4, "ef", ack), (2, "cd", ack), (2, "cd", ack), (0, "ab", ack)]),
            "ab4 cd4 ef4"
        );
    }

    #[test]
    fn an_acknowledged_hole_is_skipped() {
        assert_eq!(reorder(&[(2, "cd", Some(0)), (4, "ef", Some(4))]), "cd1 ef2");
    }

    #[test]
    fn without_acks_a_hole_is_skipped_after_a_timeout() {
        let segments = [
            (1, "b", None),
            (2, "c", None),
            (3, "d", None),
            (4, "e", None),
            (5, "f", None),
        ];
        assert_eq!(reorder(&segments[..4]), "");
        assert_eq!(reorder(&segments), "b1 c2 d3 e4 f5");
    }

    #[test]
    fn a_wrong_sequence_number_does_not_end_the_stream() {
        assert_eq!(reorder(&[(1 << 30, "x", Some(1 << 30)), (0, "ab", Some(0))]), "x1 ab2");
    }
}
