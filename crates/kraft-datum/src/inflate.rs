//! Decompresses the content of one key or value, within the limits for a message of that size.

use flate2::{Decompress, FlushDecompress, Status};
use kraft_protocol::bytes::WorkBudget;
use kraft_protocol::decode::{Codec, DecompressOutcome, decompress};
use kraft_protocol::util::limits;

use crate::problem::{DatumCause, DatumDefect};

/// The number of bytes that are decompressed at a time.
const STEP: usize = 16 << 10;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Compression {
    None,
    Deflate,
    Zlib,
    /// A codec that record batches have, too.
    Kafka(Codec),
}

/// Decompresses keys and values. It reuses its memory.
#[derive(Debug, Default)]
pub(crate) struct Inflater {
    /// The content of the current key or value.
    pub(crate) output: Vec<u8>,
    budget: WorkBudget,
    buffer: Vec<u8>,
    stream: Option<Decompress>,
}

impl Inflater {
    /// Starts a key or value of `length` bytes, which may expand to at most `max_len`.
    pub(crate) fn restart(&mut self, length: usize, max_len: usize) {
        self.output.clear();
        self.budget = WorkBudget::of_message(length);
        self.budget.bytes = self.budget.bytes.min(max_len).min(limits::INFLATED_BYTES);
    }

    /// Decompresses `input`, and appends the result to the output.
    pub(crate) fn append(&mut self, compression: Compression, input: &[u8]) -> Result<(), DatumCause> {
        let outcome = match compression {
            Compression::None => {
                self.output.extend_from_slice(input);
                DecompressOutcome::Complete
            }
            Compression::Deflate => self.inflate(input, false),
            Compression::Zlib => self.inflate(input, true),
            Compression::Kafka(codec) => {
                let outcome = decompress(
                    codec,
                    input,
                    false,
                    limits::INFLATED_BYTES,
                    &mut self.budget,
                    &mut self.buffer,
                );
                self.output.extend_from_slice(&self.buffer);
                outcome
            }
        };
        match outcome {
            DecompressOutcome::Complete => Ok(()),
            DecompressOutcome::LimitReached => Err(DatumCause::TooManyBytes),
            DecompressOutcome::Corrupt => Err(DatumDefect::InvalidCompression.into()),
        }
    }

    fn inflate(&mut self, input: &[u8], has_zlib_header: bool) -> DecompressOutcome {
        let stream = self.stream.get_or_insert_with(|| Decompress::new(has_zlib_header));
        stream.reset(has_zlib_header);
        self.buffer.resize(STEP, 0);
        loop {
            let written_before = stream.total_out();
            let rest = &input[stream.total_in() as usize..];
            let status = stream.decompress(rest, &mut self.buffer, FlushDecompress::None);
            let written = (stream.total_out() - written_before) as usize;
            self.output.extend_from_slice(&self.buffer[..written]);
            let Some(bytes_left) = self.budget.bytes.checked_sub(written) else {
                return DecompressOutcome::LimitReached;
            };
            self.budget.bytes = bytes_left;
            match status {
                Ok(Status::StreamEnd) => return DecompressOutcome::Complete,
                Ok(_) if written > 0 => {}
                _ => return DecompressOutcome::Corrupt,
            }
        }
    }
}
