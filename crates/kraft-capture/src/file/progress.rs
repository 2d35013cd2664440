//! The progress of a read.

use super::merge::MergedCaptures;

/// How far a [`Reader`](crate::Reader) has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReaderProgress {
    /// The number of bytes that were read.
    pub position: u64,
    /// The number of bytes that will be read in all; `None` if a capture is a stream.
    pub size: Option<u64>,
    /// Whether a stream has no data at the moment.
    pub is_waiting: bool,
}

impl ReaderProgress {
    pub(crate) fn of(captures: &MergedCaptures, is_waiting: bool) -> ReaderProgress {
        ReaderProgress {
            is_waiting,
            ..ReaderProgress::at(captures.position(), captures.size)
        }
    }

    pub(crate) const fn at(position: u64, size: Option<u64>) -> ReaderProgress {
        ReaderProgress {
            position,
            size,
            is_waiting: false,
        }
    }

    /// Converts the progress within pass 0 or pass 1 into the overall progress of both passes.
    pub(crate) fn as_pass(self, pass: u64) -> ReaderProgress {
        ReaderProgress {
            position: self.position + pass * self.size.unwrap_or(0),
            size: self.size.map(|size| 2 * size),
            ..self
        }
    }
}
