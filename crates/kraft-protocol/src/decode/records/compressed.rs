//! Decompresses the records of a batch into a buffer of the tape, within the budget of the PDU.

use super::decoder::BatchDecoder;
use super::fields;
use crate::bytes::{BatchDefect, Fault, FieldId, FieldValue, StopReason};
use crate::decode::compression::{
    Codec, DecompressOutcome, MAX_BATCH_SIZE, decompress, has_linked_lz4_blocks, max_size_for_analysis,
};
use crate::decode::context::RecordsWanted;

impl BatchDecoder<'_, '_> {
    /// Decompresses the remaining bytes and runs `decode` on the result. `codec` is the number from the attributes, and
    /// `is_legacy` is true for magic 0 and 1. The second argument of `decode` is whether the result is complete.
    ///
    /// Returns the size of the result in bytes, or `None` if it is incomplete.
    pub(super) fn decode_compressed(
        &mut self,
        codec: i64,
        is_legacy: bool,
        decode: impl FnOnce(&mut BatchDecoder, bool) -> Result<(), StopReason>,
    ) -> Option<u32> {
        let at = self.reader.pos();
        let input = self.reader.rest();
        if Codec::from_attributes(codec as u16) == Some(Codec::Lz4) && has_linked_lz4_blocks(input) {
            let fault = Fault::InvalidBatch(BatchDefect::LinkedLz4Blocks);
            self.tape
                .add_fault(fields::COMPRESSED_RECORDS, at, input.len() as u32, fault);
        }
        let (buffer, outcome) = match self.decompress_to_buffer(codec, is_legacy, input) {
            Ok(decompressed) => decompressed,
            Err(fault) => {
                if !self.is_cut {
                    self.tape
                        .add_fault(fields::COMPRESSED_RECORDS, at, input.len() as u32, fault);
                }
                self.add_rest(fields::COMPRESSED_RECORDS);
                self.offsets.lose_count();
                return None;
            }
        };

        let is_cut = self.is_cut;
        let is_complete = matches!(outcome, DecompressOutcome::Complete) && !is_cut;
        let decompressed_len = self.tape.buffer(buffer).len() as u32;
        let first_event = self.tape.len();
        self.with_buffer(buffer, |decoder| {
            let result = decode(decoder, is_complete);
            match outcome {
                DecompressOutcome::LimitReached => {
                    decoder.add_fault_to_rest(Fault::CompressionBound {
                        bytes: decompressed_len,
                    });
                }
                // The cut may be at a place where a framing can end.
                DecompressOutcome::Corrupt | DecompressOutcome::Complete if is_cut => {}
                DecompressOutcome::Corrupt => {
                    decoder.tape.add_fault(
                        fields::REST,
                        decoder.reader.pos(),
                        0,
                        Fault::Compression { codec: codec as u8 },
                    );
                }
                DecompressOutcome::Complete => {
                    decoder.add_final_fault(result, false);
                }
            }
        });

        // A search for faults has discarded all records, and only the event of the buffer is left.
        if self.wanted != RecordsWanted::All && self.tape.len() == first_event + 1 {
            self.tape.discard_last_buffer();
        }

        // Skip the compressed bytes, which were decoded from the buffer.
        let _ = self.reader.bytes(u64::from(self.reader.remaining()));
        if !is_complete {
            self.offsets.lose_count();
            return None;
        }
        Some(decompressed_len)
    }

    /// Adds the result of [`decode_compressed`](Self::decode_compressed), if the records are displayed.
    pub(super) fn add_uncompressed_size(&mut self, id: FieldId, size: Option<u32>) {
        if let (Some(size), RecordsWanted::All) = (size, self.wanted) {
            self.add_derived(id, FieldValue::Int(size.into()));
        }
    }

    /// Decompresses `input` and returns the number of its buffer, or the fault if there is no usable output.
    fn decompress_to_buffer(
        &mut self,
        codec: i64,
        is_legacy: bool,
        input: &[u8],
    ) -> Result<(u32, DecompressOutcome), Fault> {
        let undecodable = Fault::Compression { codec: codec as u8 };
        let codec = Codec::from_attributes(codec as u16).ok_or(undecodable)?;
        let max_len = self.max_decompressed_size(input.len());

        let mut output = self.tape.take_spare_buffer();
        let outcome = decompress(codec, input, is_legacy, max_len, &mut self.tape.budget, &mut output);
        if let (Some(kept), DecompressOutcome::Complete) = (&mut self.tape.decompressed, outcome) {
            kept.add(input, &output);
        }
        let is_empty = output.is_empty();
        let buffer = self.tape.store_buffer(output);
        if outcome == DecompressOutcome::LimitReached && self.is_metadata_log {
            self.tape.lacks_metadata_records = true;
        }

        match outcome {
            DecompressOutcome::LimitReached if is_empty => Err(Fault::CompressionBound { bytes: 0 }),
            DecompressOutcome::Corrupt if is_empty => Err(undecodable),
            _ => Ok((buffer, outcome)),
        }
    }

    /// The maximum size of the buffer for `input_len` compressed bytes.
    fn max_decompressed_size(&self, input_len: usize) -> usize {
        // Kafka never compresses the metadata log, and each of its records adds to the state.
        if self.is_metadata_log {
            max_size_for_analysis(input_len).min(self.tape.room_for_buffer())
        } else if self.wanted == RecordsWanted::All {
            self.tape.room_for_buffer()
        } else {
            // The buffer is dropped after its batch, and Wireshark gets no copy, unless the batch has a fault.
            MAX_BATCH_SIZE.min(2 * self.tape.room_for_buffer())
        }
    }
}
