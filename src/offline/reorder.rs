//! Puts the segments of one direction in order, without repetitions.
//!
//! A hole has one of two causes. If the network has lost a segment, TCP sends it again, and what is behind it waits. If only the capture
//! has, the receiver acknowledges it, and nothing waits any longer.

use std::collections::VecDeque;

use crate::bytes::pdu::FrameRef;
use crate::bytes::time::TimeDelta;
use crate::net::tcp::seq_distance;

/// How many segments and bytes may wait behind a hole. Linux receives at most 6 MB ahead.
const MAX_EARLY: usize = 8192;
const MAX_HELD: usize = 8 << 20;
/// How long they wait if the capture has no acknowledgments.
const PATIENCE: TimeDelta = TimeDelta::from_secs(3);
/// Nothing that is further back is a repetition. The numbers have jumped, or a wrong one was believed.
const FAR: i32 = 64 << 20;

/// Bytes of one direction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StreamChunk<'a> {
    /// The sequence number of the first one.
    pub(crate) sequence: u32,
    /// Those that were captured.
    pub(crate) captured: &'a [u8],
    /// Their number on the wire.
    pub(crate) length: u32,
    /// The frame with which they can be read.
    pub(crate) frame_ref: FrameRef,
}

impl<'a> StreamChunk<'a> {
    /// The chunk without its first bytes; `None` if there are no others.
    pub(crate) fn skip(self, count: u32) -> Option<StreamChunk<'a>> {
        let length = self.length.checked_sub(count).filter(|length| *length > 0)?;
        let captured = self.captured.get(count as usize..).unwrap_or_default();
        Some(StreamChunk {
            sequence: self.sequence.wrapping_add(count),
            captured,
            length,
            ..self
        })
    }

    /// The sequence number behind its last byte.
    pub(crate) const fn end(&self) -> u32 {
        self.sequence.wrapping_add(self.length)
    }
}

/// A chunk with its own copy of the bytes.
#[derive(Debug)]
pub(crate) struct OwnedChunk(StreamChunk<'static>, Box<[u8]>);

impl OwnedChunk {
    /// Copies a chunk.
    pub(crate) fn new(
        StreamChunk {
            sequence,
            captured,
            length,
            frame_ref: sighting,
        }: StreamChunk,
    ) -> OwnedChunk {
        OwnedChunk(
            StreamChunk {
                sequence,
                captured: &[],
                length,
                frame_ref: sighting,
            },
            captured.into(),
        )
    }

    /// The chunk.
    pub(crate) fn chunk(&self) -> StreamChunk<'_> {
        StreamChunk {
            captured: &self.1,
            ..self.0
        }
    }
}

/// One direction.
#[derive(Debug, Default)]
pub(crate) struct ReorderBuffer {
    /// The sequence number of the next byte, once it is known.
    next: Option<u32>,
    /// The segments behind a hole, in order.
    early: VecDeque<OwnedChunk>,
    /// The number of their bytes.
    held: usize,
    /// The latest frame of what was passed on.
    latest: Option<FrameRef>,
}

impl ReorderBuffer {
    /// A direction that begins with this sequence number, or else with its first segment.
    pub(crate) fn starting_at(next: Option<u32>) -> ReorderBuffer {
        ReorderBuffer {
            next,
            ..ReorderBuffer::default()
        }
    }

    /// Adds a segment, and passes on what can be read now. `acknowledged` is how far the receiver has got, if the capture shows it.
    pub(crate) fn add(&mut self, chunk: StreamChunk, acknowledged: Option<u32>, take: &mut impl FnMut(StreamChunk)) {
        let distance = seq_distance(chunk.sequence, *self.next.get_or_insert(chunk.sequence));
        if distance < -FAR {
            self.release_all(take);
            self.next = Some(chunk.sequence);
        }
        if distance <= 0 {
            self.pass(chunk, take);
        } else {
            let place = self
                .early
                .partition_point(|OwnedChunk(early, _)| seq_distance(early.sequence, chunk.sequence) <= 0);
            self.early.insert(place, OwnedChunk::new(chunk));
            self.held += chunk.captured.len();
        }
        match acknowledged {
            Some(number) => self.release_until(number, take),
            None => self.release(|early| chunk.frame_ref.time - early.frame_ref.time > PATIENCE, take),
        }
    }

    /// The receiver has all before a sequence number, so nothing waits for that.
    pub(crate) fn release_until(&mut self, acknowledged: u32, take: &mut impl FnMut(StreamChunk)) {
        self.release(|early| seq_distance(acknowledged, early.sequence) >= 0, take);
    }

    /// Gives up all holes.
    pub(crate) fn release_all(&mut self, take: &mut impl FnMut(StreamChunk)) {
        self.release(|_| true, take);
        self.early = VecDeque::new();
    }

    /// Whether segments wait behind a hole.
    pub(crate) fn has_hole(&self) -> bool {
        !self.early.is_empty()
    }

    /// The number of bytes that the waiting segments take.
    pub(crate) fn memory_usage(&self) -> usize {
        self.held + self.early.capacity() * size_of::<OwnedChunk>()
    }

    /// Passes on the segments that have no hole before them, or one that is given up.
    fn release(&mut self, gives_up: impl Fn(&StreamChunk) -> bool, take: &mut impl FnMut(StreamChunk)) {
        while let Some(OwnedChunk(first, _)) = self.early.front() {
            let is_next = self.next.is_some_and(|next| seq_distance(first.sequence, next) <= 0);
            let is_due = is_next || self.early.len() > MAX_EARLY || self.held > MAX_HELD || gives_up(first);
            let Some(kept) = is_due.then(|| self.early.pop_front()).flatten() else {
                break;
            };
            self.held -= kept.1.len();
            self.pass(kept.chunk(), take);
        }
    }

    /// Passes on what is new in a segment.
    fn pass(&mut self, chunk: StreamChunk, take: &mut impl FnMut(StreamChunk)) {
        let old = self.next.map_or(0, |next| seq_distance(next, chunk.sequence).max(0));
        if let Some(new) = chunk.skip(old as u32) {
            let sighting = self
                .latest
                .filter(|latest| latest.frame > new.frame_ref.frame)
                .unwrap_or(new.frame_ref);
            self.next = Some(new.end());
            self.latest = Some(sighting);
            take(StreamChunk {
                frame_ref: sighting,
                ..new
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bytes::time::Timestamp;

    /// Plays segments, a second apart: where each begins, its text, and what is acknowledged. Returns what is read, with its frames.
    fn read(segments: &[(u32, &str, Option<u32>)]) -> String {
        // The numbers wrap around after the third byte.
        let shifted = |number: u32| number.wrapping_sub(3);
        let mut all = Vec::new();
        let mut order = ReorderBuffer::starting_at(Some(shifted(0)));
        for (frame, (begin, text, acknowledged)) in (1..).zip(segments) {
            let sighting = FrameRef {
                frame,
                time: Timestamp::from_secs(frame.into()),
            };
            let chunk = StreamChunk {
                sequence: shifted(*begin),
                captured: text.as_bytes(),
                length: text.len() as u32,
                frame_ref: sighting,
            };
            order.add(chunk, acknowledged.map(shifted), &mut |chunk| {
                all.push(format!("{}{}", chunk.captured.escape_ascii(), chunk.frame_ref.frame));
            });
        }
        all.join(" ")
    }

    #[test]
    fn repeated_bytes_are_read_once() {
        assert_eq!(read(&[(0, "ab", None), (0, "ab", None), (1, "bcd", None)]), "ab1 cd3");
    }

    #[test]
    fn segments_wait_for_one_that_the_network_has_lost() {
        let zero = Some(0);
        assert_eq!(
            read(&[(4, "ef", zero), (2, "cd", zero), (2, "cd", zero), (0, "ab", zero)]),
            "ab4 cd4 ef4"
        );
    }

    #[test]
    fn nothing_waits_for_a_segment_that_the_receiver_has() {
        assert_eq!(read(&[(2, "cd", Some(0)), (4, "ef", Some(4))]), "cd1 ef2");
    }

    #[test]
    fn without_acknowledgments_a_hole_is_given_up_after_a_while() {
        let segments = [
            (1, "b", None),
            (2, "c", None),
            (3, "d", None),
            (4, "e", None),
            (5, "f", None),
        ];
        assert_eq!((&*read(&segments[..4]), &*read(&segments)), ("", "b1 c2 d3 e4 f5"));
    }

    #[test]
    fn a_wrong_sequence_number_does_not_end_the_stream() {
        assert_eq!(read(&[(1 << 30, "x", Some(1 << 30)), (0, "ab", Some(0))]), "x1 ab2");
    }
}
