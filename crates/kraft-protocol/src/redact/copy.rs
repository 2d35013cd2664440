//! The buffer into which harmless bytes are copied.

use std::ops::Range;

pub use crate::util::text::FILLER;

/// Original bytes, and the buffer of the same length that replaces them. All ranges may extend beyond their end, because
/// a capture can be cut anywhere.
pub struct CleanCopy<'a> {
    /// The original bytes.
    pub source: &'a [u8],
    /// The replacement.
    pub clean: &'a mut [u8],
}

impl<'a> CleanCopy<'a> {
    /// Starts a copy in `buffer` that consists of nothing but [`FILLER`].
    pub fn new(source: &'a [u8], buffer: &'a mut Vec<u8>) -> CleanCopy<'a> {
        buffer.clear();
        buffer.resize(source.len(), FILLER);
        CleanCopy { source, clean: buffer }
    }

    /// A range of this copy. Its offsets count from the start of the range.
    pub fn part(&mut self, range: Range<usize>) -> CleanCopy<'_> {
        let end = range.end.min(self.source.len());
        let start = range.start.min(end);
        CleanCopy {
            source: &self.source[start..end],
            clean: &mut self.clean[start..end],
        }
    }

    /// The part of this copy from offset `start` on.
    pub fn skip(&mut self, start: usize) -> CleanCopy<'_> {
        self.part(start..usize::MAX)
    }

    /// The position of `slice`, which must be a slice of the source.
    pub fn range_of(&self, slice: &[u8]) -> Range<usize> {
        let start = slice.as_ptr().addr() - self.source.as_ptr().addr();
        start..start + slice.len()
    }

    /// Copies a range of original bytes.
    pub fn keep(&mut self, range: Range<usize>) {
        let part = self.part(range);
        part.clean.copy_from_slice(part.source);
    }

    /// Writes made-up bytes at an offset, as far as they fit.
    pub fn put(&mut self, at: usize, bytes: &[u8]) {
        let clean = self.part(at..at + bytes.len()).clean;
        clean.copy_from_slice(&bytes[..clean.len()]);
    }
}
