//! The limit on the work for the records of one message.
//!
//! Compression lets a few bytes stand for any amount of work. So each message gets a budget in proportion to its size,
//! which all its partitions and batches share. Nothing else determines it: a message decodes the same in every pass, and
//! a compression bomb costs other messages nothing.

use crate::util::limits;

/// A message may have one gzip member, zstd frame or zstd block for every this many bytes. The smallest batches have 80
/// bytes and three parts.
const BYTES_PER_PART: usize = 16;

/// The work that may still be done for a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkBudget {
    /// The number of bytes that may be decompressed.
    pub bytes: usize,
    /// The number of gzip members, zstd frames and zstd blocks. Each takes microseconds, even if it is empty.
    pub parts: usize,
    /// The number of values that may be decoded, counted like the events of a tape.
    pub values: usize,
}

impl WorkBudget {
    /// The budget for a message of `length` bytes.
    pub const fn of_message(length: usize) -> WorkBudget {
        WorkBudget {
            bytes: length.saturating_mul(limits::COMPRESSION_RATIO),
            parts: length / BYTES_PER_PART,
            values: length.saturating_mul(limits::VALUES_PER_BYTE),
        }
    }
}
