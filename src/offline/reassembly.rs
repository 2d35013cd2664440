//! Puts a PDU or a TLS record together from segments that are in order. As in Wireshark, the reader of a segment says what is unfinished
//! in it, and gets that again when it is whole.

use super::reorder::StreamChunk;
use crate::bytes::pdu::FrameRef;
use crate::net::tcp::seq_distance;

/// How much of a PDU is kept if there is no room: its header and its first fields.
const BEGINNING: usize = 256;

/// What continues behind a segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartialPdu {
    /// Where it begins in the segment.
    pub(crate) offset: u32,
    /// Its whole length; `None` if the segment ends before that is known.
    pub(crate) length: Option<u32>,
}

impl PartialPdu {
    /// The same in a segment that has more bytes at its start.
    pub(crate) fn shifted_by(self, count: u32) -> PartialPdu {
        PartialPdu {
            offset: self.offset + count,
            ..self
        }
    }
}

/// One direction.
#[derive(Debug, Default)]
pub(crate) struct Reassembler {
    /// The sequence number and the length of what is unfinished.
    open: Option<(u32, Option<u32>)>,
    /// Its bytes, up to the first one that is not in the capture.
    bytes: Vec<u8>,
    /// Whether some of them had to make room.
    is_shortened: bool,
    /// The last segment.
    last: Option<FrameRef>,
}

impl Reassembler {
    /// Adds the next segment. Returns whether it has ended something that was [shortened](Reassembly::make_room).
    pub(crate) fn add(&mut self, chunk: StreamChunk, read: &mut impl FnMut(StreamChunk) -> Option<PartialPdu>) -> bool {
        self.give_up_until(chunk.sequence, read);
        self.last = Some(chunk.frame_ref);
        let mut was_shortened = false;
        let rest = match self
            .open
            .map(|(begin, length)| (begin, chunk.sequence.wrapping_sub(begin), length))
        {
            Some((begin, at, None)) if at as usize == self.bytes.len() => {
                let joined = [&self.bytes, chunk.captured].concat();
                self.begin(
                    StreamChunk {
                        sequence: begin,
                        captured: &joined,
                        length: at + chunk.length,
                        ..chunk
                    },
                    read,
                );
                None
            }
            Some((begin, at, Some(length))) if at < length => {
                self.append(at, chunk.captured, length);
                if chunk.length < length - at {
                    return false;
                }
                read(StreamChunk {
                    sequence: begin,
                    captured: &self.bytes,
                    length,
                    ..chunk
                });
                self.open = None;
                was_shortened = self.is_shortened;
                chunk.skip(length - at)
            }
            _ => Some(chunk),
        };
        rest.into_iter().for_each(|rest| self.begin(rest, read));
        was_shortened
    }

    /// No more bytes before a sequence number will come. If what is unfinished ends before it, it is read as far as it was captured.
    pub(crate) fn give_up_until(&mut self, number: u32, read: &mut impl FnMut(StreamChunk) -> Option<PartialPdu>) {
        let (Some((sequence, Some(length))), Some(sighting)) = (self.open, self.last) else {
            return;
        };
        if seq_distance(number, sequence.wrapping_add(length)) >= 0 {
            read(StreamChunk {
                sequence,
                captured: &self.bytes,
                length,
                frame_ref: sighting,
            });
            self.open = None;
        }
    }

    /// Reads a segment that continues nothing.
    fn begin(&mut self, chunk: StreamChunk, read: &mut impl FnMut(StreamChunk) -> Option<PartialPdu>) {
        self.open = None;
        self.is_shortened = false;
        self.bytes.clear();
        if let Some((rest, length)) = read(chunk).and_then(|it| Some((chunk.skip(it.offset)?, it.length))) {
            self.open = Some((rest.sequence, length));
            self.bytes.extend_from_slice(rest.captured);
        }
    }

    /// Adds the bytes at an offset, unless some before them are missing. The memory follows the bytes, not what a size prefix promises.
    fn append(&mut self, at: u32, captured: &[u8], length: u32) {
        if at as usize == self.bytes.len() {
            let left = (length - at) as usize;
            let known = self.bytes.len();
            let captured = &captured[..captured.len().min(left)];
            if self.bytes.capacity() - known < captured.len() {
                self.bytes.reserve_exact(known.clamp(captured.len(), left));
            }
            self.bytes.extend_from_slice(captured);
        }
    }

    /// The number of bytes that it takes.
    pub(crate) fn memory_usage(&self) -> usize {
        self.bytes.capacity()
    }

    /// Frees the memory that is kept for the next PDU.
    pub(crate) fn shrink(&mut self) {
        if self.open.is_none() {
            self.bytes = Vec::new();
        }
    }

    /// Frees nearly all of the memory. What is unfinished will be read as if a snap length had cut it.
    pub(crate) fn truncate(&mut self) {
        self.shrink();
        self.is_shortened |= self.bytes.len() > BEGINNING;
        self.bytes = self.bytes[..self.bytes.len().min(BEGINNING)].to_vec();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bytes::time::Timestamp;

    /// Plays segments of words that begin with their length in two digits. A dot is a byte that was not captured.
    fn words(segments: &[(u32, &str)]) -> Vec<String> {
        let mut reassembly = Reassembler::default();
        let mut words = Vec::new();
        let mut read = |chunk: StreamChunk| {
            let mut at = 0;
            while let Some(rest) = chunk.skip(at) {
                let length = rest
                    .captured
                    .get(..2)
                    .and_then(|digits| digits.escape_ascii().to_string().parse().ok());
                let Some(whole) = length.filter(|length| *length <= rest.length) else {
                    return Some(PartialPdu { offset: at, length });
                };
                words.push(
                    rest.captured[..rest.captured.len().min(whole as usize)]
                        .escape_ascii()
                        .to_string(),
                );
                at += whole;
            }
            None
        };
        for (sequence, text) in segments {
            let captured = text.trim_end_matches('.').as_bytes();
            let sighting = FrameRef {
                frame: 1,
                time: Timestamp(0),
            };
            reassembly.add(
                StreamChunk {
                    sequence: *sequence,
                    captured,
                    length: text.len() as u32,
                    frame_ref: sighting,
                },
                &mut read,
            );
        }
        words
    }

    #[test]
    fn segments_may_end_anywhere() {
        let all = "05abc03d07efghi";
        for (one, other) in (1..all.len()).flat_map(|one| (one + 1..all.len()).map(move |other| (one, other))) {
            let segments = [
                (0, &all[..one]),
                (one as u32, &all[one..other]),
                (other as u32, &all[other..]),
            ];
            assert_eq!(words(&segments), ["05abc", "03d", "07efghi"]);
        }
    }

    #[test]
    fn what_has_a_hole_is_read_up_to_it_and_the_next_one_is_right() {
        assert_eq!(words(&[(0, "08ab"), (6, "ef03g")]), ["08ab", "03g"]);
        assert_eq!(words(&[(0, "08a."), (4, "cdef03g")]), ["08a", "03g"]);
        assert_eq!(words(&[(0, "08ab"), (8, "03g")]), ["08ab", "03g"]);
    }

    #[test]
    fn a_size_prefix_reserves_no_memory() {
        let mut reassembly = Reassembler::default();
        let sighting = FrameRef {
            frame: 1,
            time: Timestamp(0),
        };
        for sequence in [0, 100] {
            let chunk = StreamChunk {
                sequence,
                captured: &[0; 100],
                length: 100,
                frame_ref: sighting,
            };
            reassembly.add(chunk, &mut |_| {
                Some(PartialPdu {
                    offset: 0,
                    length: Some(100 << 20),
                })
            });
        }
        assert!((200..=400).contains(&reassembly.memory_usage()));
    }
}
