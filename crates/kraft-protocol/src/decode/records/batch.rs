//! Splits a `records` field into batches, and decodes batch headers (magic 2) and legacy messages (magic 0 and 1).

use super::decoder::{BatchDecoder, BatchOrigin};
use super::fields;
use super::header::starts_with_valid_batch;
use super::layout::{
    ATTRIBUTES_AT, CODEC_BITS, CONTROL_BIT, DELETE_HORIZON_BIT, LENGTH_AT, LOG_APPEND_TIME_BIT, LOG_OVERHEAD, MAGIC_AT,
    MIN_BATCH_LENGTH, MIN_MESSAGE_LENGTH, TRANSACTIONAL_BIT, batch_size, declared_length,
};
use super::record::BatchInfo;
use crate::bytes::{BatchDefect, BatchPart, Fault, FieldId, FieldValue, HasReader, StopReason};
use crate::decode::compression::Codec;
use crate::decode::context::ChunkStart;
use crate::decode::crc;

// The results of verifying a checksum, as numbered in `values::CHECKSUMS`.
const CHECKSUM_BAD: i64 = 0;
const CHECKSUM_GOOD: i64 = 1;
/// The status of the checksum of a batch or message that is cut off.
pub(crate) const CHECKSUM_UNVERIFIED: i64 = 2;

/// The first version of Produce that requires exactly one batch of magic 2 for each partition (KIP-98).
const PRODUCE_WITH_BATCHES: i16 = 3;
/// The first version of Produce that allows zstd (KIP-110).
const PRODUCE_WITH_ZSTD: i16 = 7;

/// The format of an entry in a `records` field.
#[derive(Clone, Copy)]
enum BatchFormat {
    /// A message of magic 0 or 1.
    Legacy,
    /// A record batch of magic 2.
    V2,
    /// Any other magic. The length field is at the same position in all formats, and probably in future ones.
    Unknown,
}

impl BatchFormat {
    /// Detects the format of the entry at the start of `bytes`.
    fn detect(bytes: &[u8]) -> BatchFormat {
        match bytes.get(MAGIC_AT) {
            Some(0 | 1) => BatchFormat::Legacy,
            Some(2) => BatchFormat::V2,
            Some(_) => BatchFormat::Unknown,
            // The entry is cut off before its magic. Its length may still be too short for magic 2.
            None => match declared_length(bytes) {
                Some(MIN_MESSAGE_LENGTH..MIN_BATCH_LENGTH) => BatchFormat::Legacy,
                _ => BatchFormat::V2,
            },
        }
    }

    fn min_length(self) -> i32 {
        match self {
            BatchFormat::V2 => MIN_BATCH_LENGTH,
            BatchFormat::Legacy | BatchFormat::Unknown => MIN_MESSAGE_LENGTH,
        }
    }
}

impl BatchDecoder<'_, '_> {
    /// Decodes all batches. The last one may be cut off.
    pub(crate) fn decode_batches(&mut self) {
        let mut index = 0;
        while self.has_next_entry() {
            self.decode_entry(index);
            index += 1;
        }
    }

    /// Decodes a chunk of a snapshot (FetchSnapshot), which can start and end in the middle of a batch.
    pub(crate) fn decode_snapshot_chunk(&mut self, start: ChunkStart) {
        let mut index = 0;
        match start {
            ChunkStart::Batch => {}
            ChunkStart::End { buffer, taken } => {
                self.decode_reassembled_batch(buffer, taken);
                index = 1;
            }
            ChunkStart::Part(BatchPart::Unknown) if starts_with_valid_batch(self.reader.rest()) => {}
            ChunkStart::Part(part) => {
                self.add_partial_batch(part);
                return;
            }
        }

        while self.has_next_entry() {
            if self.is_at_incomplete_batch() {
                self.add_partial_batch(BatchPart::Start);
                return;
            }
            self.decode_entry(index);
            index += 1;
        }
    }

    /// Whether there is another entry, and room for it on the tape. Without room, all remaining bytes are added undecoded.
    fn has_next_entry(&mut self) -> bool {
        if self.reader.remaining() == 0 {
            return false;
        }
        let Err(fault) = self.check_event_limit() else {
            return true;
        };
        self.add_fault_to_rest(fault);
        self.add_rest(fields::REST);
        false
    }

    /// Whether the next batch extends past the remaining bytes. A batch with an impossible length does not.
    fn is_at_incomplete_batch(&self) -> bool {
        let remaining = self.reader.remaining() as usize;
        match batch_size(self.reader.rest()) {
            Some(size) => size > remaining,
            None => remaining < LOG_OVERHEAD,
        }
    }

    /// Adds the remaining bytes undecoded, as a part of a batch that spans several chunks.
    fn add_partial_batch(&mut self, part: BatchPart) {
        self.add_fault_to_rest(Fault::PartOfBatch { part });
        self.add_rest(fields::REST);
    }

    /// Decodes a reassembled batch from a buffer of the tape. Its last `bytes_in_chunk` bytes start this chunk.
    fn decode_reassembled_batch(&mut self, buffer: u32, bytes_in_chunk: u32) {
        let node = self.tape.open(fields::RECORD_BATCH, self.reader.pos(), 0, 0);
        self.with_buffer(buffer, |decoder| {
            let result = decoder.decode_v2_batch(false);
            decoder.add_final_fault(result, false);
        });
        // Skip the bytes that were decoded from the buffer.
        let _ = self.reader.bytes(u64::from(bytes_in_chunk));
        self.tape.close(node, self.reader.pos());
    }

    /// Decodes one batch or legacy message, up to its declared length or to where it was cut off. If the next entry
    /// cannot be found, all remaining bytes are added undecoded.
    pub(super) fn decode_entry(&mut self, index: u32) {
        let at = self.reader.pos();
        let remaining = self.reader.remaining();
        let format = BatchFormat::detect(self.reader.rest());
        let size = match declared_length(self.reader.rest()) {
            Some(length) if length < format.min_length() => {
                self.tape.add_fault(
                    fields::BATCH_LENGTH,
                    at + LENGTH_AT as u32,
                    4,
                    Fault::BatchLength { length },
                );
                self.add_rest(fields::REST);
                return;
            }
            Some(length) => LOG_OVERHEAD as u64 + length as u64,
            None => u64::MAX,
        };
        let is_cut = size > u64::from(remaining);
        self.is_cut = is_cut;
        let limit = if is_cut { remaining } else { size as u32 };
        let (entry_id, rest_id) = match format {
            BatchFormat::Legacy => (fields::SET_ENTRY, fields::SET_REST),
            BatchFormat::V2 | BatchFormat::Unknown => (fields::RECORD_BATCH, fields::REST),
        };

        self.with_limit(limit, |decoder| {
            let node = decoder.tape.open(entry_id, at, 0, index);
            let declared = declared_length(decoder.reader.rest());
            if let (false, Some(defect)) = (is_cut, decoder.misplaced_entry(format, index)) {
                decoder.tape.add_fault(entry_id, at, limit, Fault::InvalidBatch(defect));
            }
            let result = match format {
                BatchFormat::Legacy => decoder.decode_legacy_message(is_cut),
                BatchFormat::V2 => decoder.decode_v2_batch(is_cut),
                BatchFormat::Unknown => decoder.decode_unknown_batch(index),
            };
            if is_cut {
                let fault = decoder.cut_fault(index, declared, remaining);
                decoder.tape.add_fault(entry_id, at, remaining, fault);
            } else {
                decoder.add_final_fault(result, false);
            }
            decoder.add_rest(rest_id);
            decoder.tape.close(node, decoder.reader.pos());
        });
    }

    /// The reason why a Produce request must not have a complete entry of this format at this index, if there is one.
    fn misplaced_entry(&self, format: BatchFormat, index: u32) -> Option<BatchDefect> {
        if self.produce_version()? < PRODUCE_WITH_BATCHES {
            return None;
        }
        match (index, format) {
            (0, BatchFormat::Legacy) => Some(BatchDefect::OldMagic),
            (1, _) => Some(BatchDefect::SecondBatch),
            _ => None,
        }
    }

    /// The fault for an entry of which only `size` bytes are there. Kafka ignores one that follows a complete batch.
    fn cut_fault(&self, index: u32, declared_length: Option<i32>, size: u32) -> Fault {
        match (self.produce_version(), index) {
            (None, _) => Fault::CutBatch,
            (Some(_), 0) => Fault::InvalidBatch(BatchDefect::Incomplete {
                declared: declared_length.unwrap_or(0) as u32,
                left: size.saturating_sub(LOG_OVERHEAD as u32),
            }),
            (Some(_), _) => Fault::TrailingBytes { count: size },
        }
    }

    fn decode_v2_batch(&mut self, is_cut: bool) -> Result<(), StopReason> {
        let bytes = self.reader.rest();
        // Kafka does not look into a batch that is cut off.
        let produce_version = if is_cut { None } else { self.produce_version() };
        let is_produced = produce_version.is_some();

        let base_offset = self.decode_int(fields::BASE_OFFSET, i64::from_be_bytes)?;
        if is_produced && base_offset != 0 {
            self.add_defect(fields::BASE_OFFSET, 8, BatchDefect::BaseOffset);
        } else if !is_cut && self.origin == BatchOrigin::Log && Some(base_offset) < self.next_offset {
            self.add_defect(fields::BASE_OFFSET, 8, BatchDefect::Overlap);
        }
        self.decode_int(fields::BATCH_LENGTH, i32::from_be_bytes)?;
        self.decode_int(fields::LEADER_EPOCH, i32::from_be_bytes)?;
        self.decode_int(fields::MAGIC, i8::from_be_bytes)?;
        let checked = if is_cut { None } else { bytes.get(ATTRIBUTES_AT..) };
        self.decode_checksum(fields::CRC, fields::CRC_STATUS, checked, crc::castagnoli)?;
        let attributes = self.decode_attributes(produce_version)?;
        let last_offset_delta = self.decode_int(fields::LAST_OFFSET_DELTA, i32::from_be_bytes)?;
        self.next_offset = Some(base_offset.saturating_add(last_offset_delta + 1));
        let base_timestamp = self.decode_int(fields::BASE_TIMESTAMP, i64::from_be_bytes)?;
        let max_timestamp = self.decode_int(fields::MAX_TIMESTAMP, i64::from_be_bytes)?;
        let producer_id = self.decode_int(fields::PRODUCER_ID, i64::from_be_bytes)?;
        self.decode_int(fields::PRODUCER_EPOCH, i16::from_be_bytes)?;
        let base_sequence = self.decode_int(fields::BASE_SEQUENCE, i32::from_be_bytes)?;
        if is_produced && producer_id >= 0 && base_sequence < 0 {
            self.add_defect(fields::BASE_SEQUENCE, 4, BatchDefect::NoSequence);
        }
        self.decode_record_array(&BatchInfo {
            base_offset,
            last_offset_delta: last_offset_delta as i32,
            base_timestamp,
            max_timestamp,
            attributes,
            is_produced,
        })
    }

    /// Decodes the fields up to the magic of a batch in an unknown format.
    fn decode_unknown_batch(&mut self, index: u32) -> Result<(), StopReason> {
        // After a wrong length, these bytes are from the middle of a record, which may hold a password.
        if self.is_metadata_log
            && index > 0
            && let Some(&magic) = self.reader.rest().get(MAGIC_AT)
        {
            let at = self.reader.pos() + MAGIC_AT as u32;
            self.tape
                .add_fault(fields::MAGIC, at, 1, Fault::UnknownMagic { magic: magic as i8 });
            self.add_rest(fields::REST);
            return Ok(());
        }

        self.decode_int(fields::BASE_OFFSET, i64::from_be_bytes)?;
        self.decode_int(fields::BATCH_LENGTH, i32::from_be_bytes)?;
        self.decode_int(fields::LEADER_EPOCH, i32::from_be_bytes)?;

        let at = self.reader.pos();
        let magic = self.decode_int(fields::MAGIC, i8::from_be_bytes)? as i8;
        self.tape.add_fault(fields::MAGIC, at, 1, Fault::UnknownMagic { magic });
        self.add_rest(fields::REST);
        Ok(())
    }

    /// Decodes a checksum and compares it with that of the `checked` bytes, which are `None` if the batch is incomplete.
    fn decode_checksum(
        &mut self,
        id: FieldId,
        status_id: FieldId,
        checked: Option<&[u8]>,
        algorithm: fn(&[u8]) -> u32,
    ) -> Result<(), StopReason> {
        let at = self.reader.pos();
        let declared = self.decode_int(id, u32::from_be_bytes)? as u32;
        let Some(checked) = checked else {
            self.add_derived(status_id, FieldValue::Int(CHECKSUM_UNVERIFIED));
            return Ok(());
        };
        let computed = algorithm(checked);
        if computed == declared {
            self.add_derived(status_id, FieldValue::Int(CHECKSUM_GOOD));
            return Ok(());
        }

        self.add_derived(status_id, FieldValue::Int(CHECKSUM_BAD));
        let fault = if crc::ieee(checked) == declared {
            Fault::WrongCrcAlgorithm
        } else {
            Fault::WrongCrc { computed }
        };
        self.tape.add_fault(id, at, 4, fault);
        Ok(())
    }

    /// Decodes the attributes of a batch, adds a field for each group of bits, and returns them. `produce_version`
    /// is that of the request, if the rules for producers apply.
    fn decode_attributes(&mut self, produce_version: Option<i16>) -> Result<i64, StopReason> {
        let attributes = self.decode_int(fields::ATTRIBUTES, i16::from_be_bytes)?;
        let flag = |bit: i64| u8::from(attributes & bit != 0);
        self.add_derived(fields::COMPRESSION, FieldValue::Int(attributes & CODEC_BITS));
        self.add_derived(
            fields::TIMESTAMP_TYPE,
            FieldValue::Int(flag(LOG_APPEND_TIME_BIT).into()),
        );
        self.add_derived(fields::IS_TRANSACTIONAL, FieldValue::Bool(flag(TRANSACTIONAL_BIT)));
        self.add_derived(fields::IS_CONTROL, FieldValue::Bool(flag(CONTROL_BIT)));
        self.add_derived(fields::HAS_DELETE_HORIZON, FieldValue::Bool(flag(DELETE_HORIZON_BIT)));

        if let Some(version) = produce_version {
            if version < PRODUCE_WITH_ZSTD && Codec::from_attributes(attributes as u16) == Some(Codec::Zstd) {
                self.add_defect(fields::ATTRIBUTES, 2, BatchDefect::ZstdTooEarly);
            }
            if attributes & CONTROL_BIT != 0 {
                self.add_defect(fields::ATTRIBUTES, 2, BatchDefect::ControlBit);
            }
        }
        Ok(attributes)
    }

    /// Decodes the number of records and the records, which may be compressed.
    fn decode_record_array(&mut self, batch: &BatchInfo) -> Result<(), StopReason> {
        let at = self.reader.pos();
        let size = i32::from_be_bytes(self.reader.array()?);
        let Ok(count) = u32::try_from(size) else {
            self.reader.rewind(at);
            return Err(StopReason::Fault(Fault::InvalidBatch(BatchDefect::NegativeSize {
                size,
            })));
        };
        let node = self.tape.open(fields::RECORDS, at, 4, count);
        let delta = batch.last_offset_delta;
        if batch.is_produced && count == 0 {
            self.add_defect(fields::RECORDS, 4, BatchDefect::Empty);
        } else if batch.is_produced && i64::from(delta) + 1 != i64::from(count) {
            self.add_defect(fields::RECORDS, 4, BatchDefect::LastOffsetDelta { delta, count });
        }
        let mut result = Ok(());
        let mut uncompressed_size = None;
        match batch.attributes & CODEC_BITS {
            _ if self.skips_records => self.add_rest(fields::REST),
            0 => result = self.decode_records(batch, count),
            codec => {
                uncompressed_size =
                    self.decode_compressed(codec, false, |decoder, _| decoder.decode_records(batch, count));
            }
        }
        self.tape.close(node, self.reader.pos());
        self.add_uncompressed_size(fields::UNCOMPRESSED_SIZE, uncompressed_size);
        result
    }

    /// Decodes a message of magic 0 or 1. If it is compressed, its value is another message set.
    fn decode_legacy_message(&mut self, is_cut: bool) -> Result<(), StopReason> {
        let bytes = self.reader.rest();
        let offset = self.decode_int(fields::SET_OFFSET, i64::from_be_bytes)?;
        self.decode_int(fields::SET_SIZE, i32::from_be_bytes)?;

        let checked = if is_cut { None } else { bytes.get(MAGIC_AT..) };
        self.decode_checksum(fields::SET_CRC, fields::SET_CRC_STATUS, checked, crc::ieee)?;
        let magic = self.decode_int(fields::SET_MAGIC, i8::from_be_bytes)?;
        let codec = self.decode_int(fields::SET_ATTRIBUTES, i8::from_be_bytes)? & CODEC_BITS;
        self.add_derived(fields::SET_COMPRESSION, FieldValue::Int(codec));
        // A broker that converts batches to these formats pads its response with a cut message that has the offset -1.
        if codec == 0 && !is_cut {
            self.add_record_offset(fields::SET_RECORD_OFFSET, offset);
        }
        if magic == 1 {
            self.decode_int(fields::SET_TIMESTAMP, i64::from_be_bytes)?;
        }
        if let Some(key) = self.read_int32_length(fields::SET_KEY)? {
            self.decode_bytes(fields::SET_KEY, key)?;
        }

        let Some(value) = self.read_int32_length(fields::SET_VALUE)? else {
            return Ok(());
        };
        // Only one level is decompressed.
        let is_skipped = self.origin == BatchOrigin::Wrapper || self.skips_records;
        if codec == 0 || is_skipped || value.content_len > self.reader.remaining() {
            return self.decode_bytes(fields::SET_VALUE, value);
        }
        let node = self.tape.open(fields::SET_VALUE, value.at, value.size, 0);
        let uncompressed_size = self.with_limit(value.content_len, |decoder| {
            decoder.decode_compressed(codec, true, |wrapped, is_complete| {
                wrapped.origin = BatchOrigin::Wrapper;
                if magic == 1 {
                    wrapped.offsets = wrapped
                        .offsets
                        .inside_wrapper(offset, wrapped.reader.rest(), is_complete);
                }
                wrapped.decode_batches();
                Ok(())
            })
        });
        self.tape.close(node, self.reader.pos());
        self.add_uncompressed_size(fields::SET_UNCOMPRESSED_SIZE, uncompressed_size);
        Ok(())
    }
}
