//! Splits a `records` field into batches, and decodes batch headers (magic 2) and legacy messages (magic 0 and 1).

use super::decoder::BatchDecoder;
use super::fields;
use super::header::starts_with_valid_batch;
use super::layout::{
    ATTRIBUTES_AT, CODEC_BITS, CONTROL_BIT, DELETE_HORIZON_BIT, LENGTH_AT, LOG_APPEND_TIME_BIT, LOG_OVERHEAD, MAGIC_AT,
    MIN_BATCH_LENGTH, MIN_MESSAGE_LENGTH, TRANSACTIONAL_BIT, batch_size, declared_length,
};
use super::record::BatchInfo;
use crate::bytes::fault::{BatchPart, Fault, StopReason};
use crate::bytes::reader::HasReader;
use crate::bytes::tape::{FieldId, FieldValue};
use crate::decode::context::ChunkStart;
use crate::decode::crc;

// The results of verifying a checksum, as numbered in `values::CHECKSUMS`.
const CHECKSUM_BAD: i64 = 0;
const CHECKSUM_GOOD: i64 = 1;
const CHECKSUM_UNVERIFIED: i64 = 2;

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
        while self.reader.remaining() > 0 {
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

        while self.reader.remaining() > 0 {
            if self.is_at_incomplete_batch() {
                self.add_partial_batch(BatchPart::Start);
                return;
            }
            self.decode_entry(index);
            index += 1;
        }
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
            decoder.add_final_fault(result);
        });
        // Skip the bytes that were decoded from the buffer.
        let _ = self.reader.bytes(u64::from(bytes_in_chunk));
        self.tape.close(node, self.reader.pos());
    }

    /// Decodes one batch or legacy message, up to its declared length or to where it was cut off. If the next entry
    /// cannot be found or shown, all remaining bytes are added undecoded.
    fn decode_entry(&mut self, index: u32) {
        if let Err(fault) = self.check_event_limit() {
            self.add_fault_to_rest(fault);
            self.add_rest(fields::REST);
            return;
        }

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
        let limit = if is_cut { remaining } else { size as u32 };
        let (entry_id, rest_id) = match format {
            BatchFormat::Legacy => (fields::SET_ENTRY, fields::SET_REST),
            BatchFormat::V2 | BatchFormat::Unknown => (fields::RECORD_BATCH, fields::REST),
        };

        self.with_limit(limit, |decoder| {
            let node = decoder.tape.open(entry_id, at, 0, index);
            let result = match format {
                BatchFormat::Legacy => decoder.decode_legacy_message(is_cut),
                BatchFormat::V2 => decoder.decode_v2_batch(is_cut),
                BatchFormat::Unknown => decoder.decode_unknown_batch(),
            };
            if is_cut {
                decoder.tape.add_fault(entry_id, at, remaining, Fault::CutBatch);
            } else {
                decoder.add_final_fault(result);
            }
            decoder.add_rest(rest_id);
            decoder.tape.close(node, decoder.reader.pos());
        });
    }

    fn decode_v2_batch(&mut self, is_cut: bool) -> Result<(), StopReason> {
        let bytes = self.reader.rest();
        let base_offset = self.decode_int(fields::BASE_OFFSET, i64::from_be_bytes)?;
        self.decode_int(fields::BATCH_LENGTH, i32::from_be_bytes)?;
        self.decode_int(fields::LEADER_EPOCH, i32::from_be_bytes)?;
        self.decode_int(fields::MAGIC, i8::from_be_bytes)?;

        let computed = if is_cut {
            None
        } else {
            bytes.get(ATTRIBUTES_AT..).map(crc::castagnoli)
        };
        self.decode_checksum(fields::CRC, fields::CRC_STATUS, computed)?;

        let attributes = self.decode_attributes()?;
        self.decode_int(fields::LAST_OFFSET_DELTA, i32::from_be_bytes)?;
        let base_timestamp = self.decode_int(fields::BASE_TIMESTAMP, i64::from_be_bytes)?;
        let max_timestamp = self.decode_int(fields::MAX_TIMESTAMP, i64::from_be_bytes)?;
        self.decode_int(fields::PRODUCER_ID, i64::from_be_bytes)?;
        self.decode_int(fields::PRODUCER_EPOCH, i16::from_be_bytes)?;
        self.decode_int(fields::BASE_SEQUENCE, i32::from_be_bytes)?;

        self.decode_record_array(&BatchInfo {
            base_offset,
            base_timestamp,
            max_timestamp,
            attributes,
        })
    }

    /// Decodes the fields up to the magic of a batch in an unknown format.
    fn decode_unknown_batch(&mut self) -> Result<(), StopReason> {
        self.decode_int(fields::BASE_OFFSET, i64::from_be_bytes)?;
        self.decode_int(fields::BATCH_LENGTH, i32::from_be_bytes)?;
        self.decode_int(fields::LEADER_EPOCH, i32::from_be_bytes)?;

        let at = self.reader.pos();
        let magic = self.decode_int(fields::MAGIC, i8::from_be_bytes)? as i8;
        self.tape.add_fault(fields::MAGIC, at, 1, Fault::UnknownMagic { magic });
        self.add_rest(fields::REST);
        Ok(())
    }

    /// Decodes a checksum and compares it with `computed`, which is `None` if the batch is incomplete.
    fn decode_checksum(&mut self, id: FieldId, status_id: FieldId, computed: Option<u32>) -> Result<(), StopReason> {
        let at = self.reader.pos();
        let declared = self.decode_int(id, u32::from_be_bytes)?;
        match computed {
            None => self.add_derived(status_id, FieldValue::Int(CHECKSUM_UNVERIFIED)),
            Some(computed) if i64::from(computed) == declared => {
                self.add_derived(status_id, FieldValue::Int(CHECKSUM_GOOD));
            }
            Some(computed) => {
                self.add_derived(status_id, FieldValue::Int(CHECKSUM_BAD));
                self.tape.add_fault(id, at, 4, Fault::WrongCrc { computed });
            }
        }
        Ok(())
    }

    /// Decodes the attributes of a batch, adds a field for each group of bits, and returns them.
    fn decode_attributes(&mut self) -> Result<i64, StopReason> {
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
        Ok(attributes)
    }

    /// Decodes the number of records and the records, which may be compressed.
    fn decode_record_array(&mut self, batch: &BatchInfo) -> Result<(), StopReason> {
        let at = self.reader.pos();
        let count = u32::from_be_bytes(self.reader.array()?);
        let node = self.tape.open(fields::RECORDS, at, 4, count);
        let result = match batch.attributes & CODEC_BITS {
            0 => self.decode_records(batch, count),
            codec => self.decode_compressed(codec, false, |decoder| decoder.decode_records(batch, count)),
        };
        self.tape.close(node, self.reader.pos());
        result
    }

    /// Decodes a message of magic 0 or 1. If it is compressed, its value is another message set.
    fn decode_legacy_message(&mut self, is_cut: bool) -> Result<(), StopReason> {
        let bytes = self.reader.rest();
        self.decode_int(fields::SET_OFFSET, i64::from_be_bytes)?;
        self.decode_int(fields::SET_SIZE, i32::from_be_bytes)?;

        let computed = if is_cut {
            None
        } else {
            bytes.get(MAGIC_AT..).map(crc::ieee)
        };
        self.decode_checksum(fields::SET_CRC, fields::SET_CRC_STATUS, computed)?;

        let magic = self.decode_int(fields::SET_MAGIC, i8::from_be_bytes)?;
        let codec = self.decode_int(fields::SET_ATTRIBUTES, i8::from_be_bytes)? & CODEC_BITS;
        self.add_derived(fields::SET_COMPRESSION, FieldValue::Int(codec));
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
        if codec == 0 || self.compressed_at.is_some() || value.content_len > self.reader.remaining() {
            return self.decode_bytes(fields::SET_VALUE, value);
        }
        let node = self.tape.open(fields::SET_VALUE, value.at, value.size, 0);
        let result = self.with_limit(value.content_len, |decoder| {
            decoder.decode_compressed(codec, true, |wrapped| {
                wrapped.decode_batches();
                Ok(())
            })
        });
        self.tape.close(node, self.reader.pos());
        result
    }
}
