//! What all codecs share: the output buffer with its limits, and the ways in which they fail.

/// The result of decompression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecompressOutcome {
    /// Everything was decompressed.
    Complete,
    /// A limit was reached.
    LimitReached,
    /// The input is invalid or ends too early.
    Corrupt,
}

/// The output buffer, with its limits.
pub(super) struct BoundedOutput<'a> {
    pub(super) bytes: &'a mut Vec<u8>,
    pub(super) max_len: usize,
    pub(super) parts_left: &'a mut usize,
    /// The number of bytes that were zeroed for zstd output but not used, beyond what is normal for real encoders.
    pub(super) unused_room: usize,
}

impl BoundedOutput<'_> {
    pub(super) fn remaining(&self) -> usize {
        self.max_len - self.bytes.len()
    }

    /// Subtracts from the number of parts that may still be read.
    pub(super) fn spend_parts(&mut self, count: usize) -> Result<(), DecompressOutcome> {
        if count > *self.parts_left {
            return Err(DecompressOutcome::LimitReached);
        }
        *self.parts_left -= count;
        Ok(())
    }

    /// Appends zeros for a decoder to overwrite. `Vec::resize` writes them one by one unless it happens to be inlined.
    pub(super) fn make_room(&mut self, len: usize) {
        static ZEROS: [u8; 8192] = [0; 8192];

        for start in (0..len).step_by(ZEROS.len()) {
            self.bytes.extend_from_slice(&ZEROS[..ZEROS.len().min(len - start)]);
        }
    }

    /// Appends as many bytes as fit.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<(), DecompressOutcome> {
        let len = bytes.len().min(self.remaining());
        self.bytes.extend_from_slice(&bytes[..len]);
        if len < bytes.len() {
            return Err(DecompressOutcome::LimitReached);
        }
        Ok(())
    }
}

/// The four bytes at offset `at`.
pub(super) fn four_bytes(input: &[u8], at: usize) -> Result<[u8; 4], DecompressOutcome> {
    input
        .get(at..)
        .and_then(|rest| rest.first_chunk())
        .copied()
        .ok_or(DecompressOutcome::Corrupt)
}

/// The little-endian number at offset `at`.
pub(super) fn u32_le(input: &[u8], at: usize) -> Result<u32, DecompressOutcome> {
    four_bytes(input, at).map(u32::from_le_bytes)
}
