//! Decompresses the records of a batch into a buffer of the tape, within the budget of the PDU.

use super::decoder::{BatchDecoder, BatchDepth};
use super::fields;
use crate::bytes::fault::{BatchDefect, Fault, StopReason};
use crate::bytes::tape::{FieldId, FieldValue};
use crate::decode::compression::{Codec, DecompressLimits, DecompressOutcome, decompress, has_linked_lz4_blocks};
use crate::decode::context::RecordsWanted;

/// The maximum number of decompressed bytes per PDU.
const MAX_DECOMPRESSED: usize = 64 << 20;
/// The maximum number of decompressed bytes per PDU that are [exempt](DecompressLimits::ratio_exempt) from the limit on
/// the compression ratio, so that a message of many tiny batches does not become large.
const MAX_RATIO_EXEMPT: usize = 4 << 20;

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
                // The lower limit of a scan is not worth reporting: a user who opens the packet sees more.
                let is_scan_limit = self.is_only_scanning() && matches!(fault, Fault::CompressionBound { .. });
                if !is_scan_limit && !self.is_cut {
                    self.tape
                        .add_fault(fields::COMPRESSED_RECORDS, at, input.len() as u32, fault);
                }
                self.add_rest(fields::COMPRESSED_RECORDS);
                self.offsets.lose_count();
                return None;
            }
        };

        let compressed_at = self.compressed_at.unwrap_or(at);
        let is_cut = self.is_cut;
        let is_complete = matches!(outcome, DecompressOutcome::Complete) && !is_cut;
        let decompressed_len = self.tape.buffer(buffer).len() as u32;
        self.with_buffer(buffer, |decoder| {
            decoder.compressed_at = Some(compressed_at);
            let result = decode(decoder, is_complete);
            match outcome {
                DecompressOutcome::LimitReached(_) => {
                    decoder.add_fault_to_rest(Fault::CompressionBound {
                        bytes: decompressed_len,
                    });
                }
                DecompressOutcome::Corrupt(_) | DecompressOutcome::Truncated if is_cut => {}
                DecompressOutcome::Corrupt(_) | DecompressOutcome::Truncated => {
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
        let mut limits = self.decompress_limits(input.len());
        let parts_allowed = limits.parts;

        let mut output = self.tape.take_spare_buffer();
        let outcome = decompress(codec, input, is_legacy, &mut limits, &mut output);
        self.tape.add_compressed_parts(parts_allowed - limits.parts);
        let is_empty = output.is_empty();
        let buffer = self.tape.store_buffer(output);
        if matches!(outcome, DecompressOutcome::LimitReached(_)) && !self.is_only_scanning() {
            self.tape.count_oversized_batch();
        }

        match outcome {
            DecompressOutcome::LimitReached(_) if is_empty || self.is_only_scanning() => {
                Err(Fault::CompressionBound { bytes: 0 })
            }
            DecompressOutcome::Corrupt(_) | DecompressOutcome::Truncated if is_empty => Err(undecodable),
            _ => Ok((buffer, outcome)),
        }
    }

    /// The limits for one batch, reduced to what earlier batches have left of the budget of the PDU.
    fn decompress_limits(&self, input_len: usize) -> DecompressLimits {
        // Kafka never compresses the metadata log. Rules read it in every message, and their findings must not depend
        // on whether the records are displayed.
        let per_batch = if self.is_metadata_log || self.is_only_scanning() {
            DecompressLimits::proportional_to(input_len)
        } else {
            DecompressLimits::default()
        };

        let bytes_used = self.tape.buffered_bytes();
        let parts_left = DecompressLimits::default().parts - self.tape.compressed_parts();
        DecompressLimits {
            size: per_batch.size.min(MAX_DECOMPRESSED.saturating_sub(bytes_used)),
            ratio: per_batch.ratio,
            ratio_exempt: per_batch.ratio_exempt.min(MAX_RATIO_EXEMPT.saturating_sub(bytes_used)),
            parts: per_batch.parts.min(parts_left),
        }
    }

    /// Whether the records are only scanned for faults, and neither displayed nor read by rules.
    fn is_only_scanning(&self) -> bool {
        self.wanted == RecordsWanted::Faults && self.depth != BatchDepth::Full && !self.is_metadata_log
    }
}
