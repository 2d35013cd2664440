//! Reassembles a PDU or a TLS record from segments that are already in order.
//!
//! As in Wireshark's desegmentation, the dissector of a segment reports the incomplete PDU at its end, and is called
//! again once that PDU is complete.

use kraft_net::{StreamChunk, seq_distance};
use kraft_protocol::util::FrameRef;

/// How many bytes of a PDU are kept when memory is short. They hold its header and its first fields.
const TRUNCATED_LENGTH: usize = 256;

/// A PDU that continues after the segment in which it starts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartialPdu {
    /// The offset of the PDU in the segment, in bytes.
    pub(crate) offset: u32,
    /// The length of the whole PDU in bytes. `None` if the segment ends inside the length field, or if that is a guess.
    pub(crate) length: Option<u32>,
}

impl PartialPdu {
    /// A whole segment that has to be passed again, together with the next one.
    pub(crate) const UNDECIDED: PartialPdu = PartialPdu {
        offset: 0,
        length: None,
    };

    /// This PDU relative to a segment that has `count` more bytes at its start.
    pub(crate) fn shifted_by(self, count: u32) -> PartialPdu {
        PartialPdu {
            offset: self.offset + count,
            length: self.length,
        }
    }
}

/// The PDU that is being reassembled.
#[derive(Clone, Copy, Debug)]
struct PduInProgress {
    /// The sequence number of the first byte.
    sequence: u32,
    /// `None` while the length is unknown.
    length: Option<u32>,
}

/// Reassembles the PDUs of one direction.
///
/// Its methods take a function `dissect`, which gets chunks that do not continue an earlier PDU, and returns the
/// incomplete PDU at their end.
#[derive(Debug, Default)]
pub(crate) struct Reassembler {
    current: Option<PduInProgress>,
    /// The bytes of the current PDU, up to the first one that is missing from the capture.
    bytes: Vec<u8>,
    /// Whether bytes of the current PDU were evicted.
    is_truncated: bool,
    /// The frame of the last chunk.
    last_frame: Option<FrameRef>,
}

impl Reassembler {
    /// Adds the next chunk. Returns whether it completes a PDU that was [truncated](Reassembler::truncate).
    pub(crate) fn add(
        &mut self,
        chunk: StreamChunk,
        dissect: &mut impl FnMut(StreamChunk) -> Option<PartialPdu>,
    ) -> bool {
        self.give_up_until(chunk.sequence, dissect);
        self.last_frame = Some(chunk.frame_ref);

        let Some(pdu) = self.current else {
            self.start(chunk, dissect);
            return false;
        };
        let offset = chunk.sequence.wrapping_sub(pdu.sequence);
        match pdu.length {
            // The length was unknown, so the dissector has to look at the joined bytes.
            None if offset as usize == self.bytes.len() => {
                self.bytes.extend_from_slice(chunk.captured);
                self.restart(pdu.sequence, offset + chunk.length, chunk.frame_ref, dissect);
                false
            }
            Some(length) if offset < length => {
                let missing = length - offset;
                self.append(offset, chunk.captured, missing as usize);
                if chunk.length < missing {
                    return false;
                }
                let was_truncated = self.is_truncated;
                self.finish(pdu.sequence, length, chunk.frame_ref, dissect);
                if let Some(rest) = chunk.skip(missing) {
                    self.start(rest, dissect);
                }
                was_truncated
            }
            _ => {
                self.start(chunk, dissect);
                false
            }
        }
    }

    /// Records that no more bytes before `sequence` will come. If the current PDU ends before that, it is dissected as
    /// far as it was captured.
    pub(crate) fn give_up_until(&mut self, sequence: u32, dissect: &mut impl FnMut(StreamChunk) -> Option<PartialPdu>) {
        let (Some(pdu), Some(last_frame)) = (self.current, self.last_frame) else {
            return;
        };
        let Some(length) = pdu.length else {
            return;
        };
        let pdu_end = pdu.sequence.wrapping_add(length);
        if seq_distance(sequence, pdu_end) >= 0 {
            self.finish(pdu.sequence, length, last_frame, dissect);
        }
    }

    /// Dissects the current PDU with the bytes that were collected.
    fn finish(
        &mut self,
        sequence: u32,
        length: u32,
        frame_ref: FrameRef,
        dissect: &mut impl FnMut(StreamChunk) -> Option<PartialPdu>,
    ) {
        dissect(StreamChunk {
            sequence,
            captured: &self.bytes,
            length,
            frame_ref,
        });
        self.current = None;
    }

    /// Dissects a chunk that does not continue the current PDU, and keeps the incomplete PDU at its end.
    fn start(&mut self, chunk: StreamChunk, dissect: &mut impl FnMut(StreamChunk) -> Option<PartialPdu>) {
        self.current = None;
        self.is_truncated = false;
        self.bytes.clear();

        let Some(partial) = dissect(chunk) else {
            return;
        };
        if let Some(rest) = chunk.skip(partial.offset) {
            self.current = Some(PduInProgress {
                sequence: rest.sequence,
                length: partial.length,
            });
            self.bytes.extend_from_slice(rest.captured);
        }
    }

    /// Like [`start`](Reassembler::start), for the bytes that were collected. They stay in place, because a PDU whose length
    /// is a guess comes here for each of its segments.
    fn restart(
        &mut self,
        sequence: u32,
        length: u32,
        frame_ref: FrameRef,
        dissect: &mut impl FnMut(StreamChunk) -> Option<PartialPdu>,
    ) {
        let joined = StreamChunk {
            sequence,
            captured: &self.bytes,
            length,
            frame_ref,
        };
        self.current = None;
        self.is_truncated = false;

        let Some(partial) = dissect(joined) else {
            return;
        };
        if let Some(rest) = joined.skip(partial.offset) {
            self.current = Some(PduInProgress {
                sequence: rest.sequence,
                length: partial.length,
            });
            let dissected = self.bytes.len() - rest.captured.len();
            self.bytes.drain(..dissected);
        }
    }

    /// Appends up to `missing` bytes at `offset` in the PDU, unless bytes before them were not captured.
    fn append(&mut self, offset: u32, captured: &[u8], missing: usize) {
        let collected = self.bytes.len();
        if offset as usize != collected {
            return;
        }
        let captured = &captured[..captured.len().min(missing)];
        // The buffer doubles with the bytes that arrive, because a size prefix may lie. It never outgrows the PDU.
        if self.bytes.capacity() - collected < captured.len() {
            self.bytes.reserve_exact(collected.clamp(captured.len(), missing));
        }
        self.bytes.extend_from_slice(captured);
    }

    /// The size of the buffer in bytes.
    pub(crate) fn memory_usage(&self) -> usize {
        self.bytes.capacity()
    }

    /// Frees the buffer if it is only kept for the next PDU.
    pub(crate) fn shrink(&mut self) {
        if self.current.is_none() {
            self.bytes = Vec::new();
        }
    }

    /// Frees all but the first bytes of the current PDU, which is then dissected as if a snap length had truncated it.
    pub(crate) fn truncate(&mut self) {
        self.shrink();
        self.is_truncated |= self.bytes.len() > TRUNCATED_LENGTH;
        let kept = self.bytes.len().min(TRUNCATED_LENGTH);
        self.bytes = self.bytes[..kept].to_vec();
    }
}

#[cfg(test)]
mod tests {
    use kraft_protocol::util::Timestamp;

    use super::*;

    const FRAME: FrameRef = FrameRef {
        frame: 1,
        time: Timestamp(0),
    };

    /// Reassembles text PDUs that start with their length in two digits. Each segment has its sequence number and its
    /// text, in which a dot stands for a byte that was not captured.
    fn reassemble(segments: &[(u32, &str)]) -> Vec<String> {
        let mut pdus = Vec::new();
        let mut dissect = |chunk: StreamChunk| {
            let mut offset = 0;
            while let Some(rest) = chunk.skip(offset) {
                let digits = rest.captured.get(..2);
                let length = match digits.and_then(|digits| digits.escape_ascii().to_string().parse().ok()) {
                    Some(length) if length <= rest.length => length,
                    length => return Some(PartialPdu { offset, length }),
                };
                let captured = &rest.captured[..rest.captured.len().min(length as usize)];
                pdus.push(captured.escape_ascii().to_string());
                offset += length;
            }
            None
        };

        let mut reassembler = Reassembler::default();
        for &(sequence, text) in segments {
            let captured = text.trim_end_matches('.').as_bytes();
            let chunk = StreamChunk {
                sequence,
                captured,
                length: text.len() as u32,
                frame_ref: FRAME,
            };
            reassembler.add(chunk, &mut dissect);
        }
        pdus
    }

    #[test]
    fn segments_may_end_anywhere() {
        let stream = "05abc03d07efghi";
        for second in 1..stream.len() {
            for third in second + 1..stream.len() {
                let segments = [
                    (0, &stream[..second]),
                    (second as u32, &stream[second..third]),
                    (third as u32, &stream[third..]),
                ];
                assert_eq!(reassemble(&segments), ["05abc", "03d", "07efghi"]);
            }
        }
    }

    #[test]
    fn a_hole_truncates_its_pdu_but_not_the_next_one() {
        assert_eq!(reassemble(&[(0, "08ab"), (6, "ef03g")]), ["08ab", "03g"]);
        assert_eq!(reassemble(&[(0, "08a."), (4, "cdef03g")]), ["08a", "03g"]);
        assert_eq!(reassemble(&[(0, "08ab"), (8, "03g")]), ["08ab", "03g"]);
    }

    #[test]
    fn a_size_prefix_reserves_no_memory() {
        let mut reassembler = Reassembler::default();
        let huge_pdu = PartialPdu {
            offset: 0,
            length: Some(100 << 20),
        };
        for sequence in [0, 100] {
            let chunk = StreamChunk {
                sequence,
                captured: &[0; 100],
                length: 100,
                frame_ref: FRAME,
            };
            reassembler.add(chunk, &mut |_| Some(huge_pdu));
        }
        assert!((200..=400).contains(&reassembler.memory_usage()));
    }
}
