//! Decodes record batches (magic 2) and message sets (magic 0 and 1) in fields of type `records`, and the metadata
//! records and control records inside them.
//!
//! Each batch starts with its length, so a fault in one batch does not affect the next one. The last batch may be
//! incomplete, because brokers fill a response up to a number of bytes; this is not a fault. Compressed records are
//! decompressed into a buffer of the tape, whose size is limited.
//!
//! Sources: Kafka's `DefaultRecordBatch`, `DefaultRecord`, `LegacyRecord`, `AbstractLegacyRecordBatch`,
//! `ControlRecordUtils`, `MetadataRecordSerde` (`AbstractApiMessageSerde`).

pub(crate) use self::fields::{
    COMPRESSED_RECORDS, CONTROL_RECORD, DELTAS, LEADER_EPOCH, METADATA_RECORD, OFFSET, RECORD_HEADER_VALUE, RECORD_KEY,
    RECORD_VALUE, SET_KEY, WRITTEN,
};
pub use self::fields::{RECORD_BATCH, SET_VALUE};
use crate::bytes::fault::{BatchPart, Fault, StopReason};
use crate::bytes::reader::{ByteReader, HasReader, zigzag_decode};
use crate::bytes::tape::{ByteRange, FieldId, FieldValue, Tape, TapeEvent, is_sound};
use crate::decode::compression::{Codec, DecompressLimits, DecompressOutcome, decompress};
use crate::decode::context::{ChunkStart, DecodeContext, DecodeMessageFn, RecordsWanted};
use crate::decode::crc;
use crate::schema::messages::{
    BROKER_REGISTRATION_CHANGE_RECORD, END_TXN_MARKER, FEATURE_LEVEL_RECORD, FENCE_BROKER_RECORD, KRAFT_VERSION_RECORD,
    LEADER_CHANGE_MESSAGE, REGISTER_BROKER_RECORD, REMOVE_TOPIC_RECORD, SNAPSHOT_FOOTER_RECORD, SNAPSHOT_HEADER_RECORD,
    TOPIC_RECORD, UNFENCE_BROKER_RECORD, UNREGISTER_BROKER_RECORD, VOTERS_RECORD, ZK_MIGRATION_STATE_RECORD,
};
use crate::schema::{self, MessageSpec};
use std::collections::BTreeSet;

mod fields {
    use crate::bytes::tape::FieldId;
    use crate::schema::messages::{BATCHES, CONTROL_RECORDS, MESSAGE_SETS, METADATA_RECORDS, VERSIONED};

    /// A record batch (magic 2).
    pub const RECORD_BATCH: FieldId = BATCHES.id_of("RecordBatch");
    pub(super) const BASE_OFFSET: FieldId = BATCHES.id_of("RecordBatch.BaseOffset");
    pub(super) const BATCH_LENGTH: FieldId = BATCHES.id_of("RecordBatch.BatchLength");
    /// The epoch of the leader that wrote the batch.
    pub(crate) const LEADER_EPOCH: FieldId = BATCHES.id_of("RecordBatch.PartitionLeaderEpoch");
    pub(super) const MAGIC: FieldId = BATCHES.id_of("RecordBatch.Magic");
    pub(super) const CRC: FieldId = BATCHES.id_of("RecordBatch.Crc");
    pub(super) const CRC_STATUS: FieldId = BATCHES.id_of("RecordBatch.CrcStatus");
    pub(super) const ATTRIBUTES: FieldId = BATCHES.id_of("RecordBatch.Attributes");
    pub(super) const COMPRESSION: FieldId = BATCHES.id_of("RecordBatch.Compression");
    pub(super) const TIMESTAMP_TYPE: FieldId = BATCHES.id_of("RecordBatch.TimestampType");
    pub(super) const IS_TRANSACTIONAL: FieldId = BATCHES.id_of("RecordBatch.IsTransactional");
    pub(super) const IS_CONTROL: FieldId = BATCHES.id_of("RecordBatch.IsControlBatch");
    pub(super) const HAS_DELETE_HORIZON: FieldId = BATCHES.id_of("RecordBatch.HasDeleteHorizon");
    pub(super) const LAST_OFFSET_DELTA: FieldId = BATCHES.id_of("RecordBatch.LastOffsetDelta");
    pub(super) const BASE_TIMESTAMP: FieldId = BATCHES.id_of("RecordBatch.BaseTimestamp");
    pub(super) const MAX_TIMESTAMP: FieldId = BATCHES.id_of("RecordBatch.MaxTimestamp");
    pub(super) const PRODUCER_ID: FieldId = BATCHES.id_of("RecordBatch.ProducerId");
    pub(super) const PRODUCER_EPOCH: FieldId = BATCHES.id_of("RecordBatch.ProducerEpoch");
    pub(super) const BASE_SEQUENCE: FieldId = BATCHES.id_of("RecordBatch.BaseSequence");
    pub(super) const RECORDS: FieldId = BATCHES.id_of("RecordBatch.Records");
    /// Records that could not be decompressed.
    pub(crate) const COMPRESSED_RECORDS: FieldId = BATCHES.id_of("RecordBatch.Compressed");
    /// Bytes of a batch or record that are not decoded.
    pub(super) const REST: FieldId = BATCHES.id_of("RecordBatch.Rest");

    /// A record in a batch.
    pub(super) const RECORD: FieldId = BATCHES.id_of("RecordBatch.Records.Record");
    pub(super) const RECORD_LENGTH: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Length");
    pub(super) const RECORD_ATTRIBUTES: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Attributes");
    pub(super) const TIMESTAMP_DELTA: FieldId = BATCHES.id_of("RecordBatch.Records.Record.TimestampDelta");
    pub(super) const OFFSET_DELTA: FieldId = BATCHES.id_of("RecordBatch.Records.Record.OffsetDelta");
    /// The timestamp delta and the offset delta of a record. On the tape, the absolute value follows each of them.
    pub(crate) const DELTAS: [FieldId; 2] = [TIMESTAMP_DELTA, OFFSET_DELTA];
    /// The absolute offset of a record.
    pub(crate) const OFFSET: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Offset");
    /// The absolute timestamp of a record, in milliseconds since the Unix epoch.
    pub(crate) const WRITTEN: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Timestamp");
    /// The key of a record.
    pub(crate) const RECORD_KEY: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Key");
    /// The value of a record.
    pub(crate) const RECORD_VALUE: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Value");
    pub(super) const RECORD_HEADERS: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Headers");
    pub(super) const RECORD_HEADER: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Headers.RecordHeader");
    pub(super) const RECORD_HEADER_KEY: FieldId = BATCHES.id_of("RecordBatch.Records.Record.Headers.RecordHeader.Key");
    /// The value of a record header.
    pub(crate) const RECORD_HEADER_VALUE: FieldId =
        BATCHES.id_of("RecordBatch.Records.Record.Headers.RecordHeader.Value");

    /// An entry of a message set (magic 0 or 1).
    pub(super) const SET_ENTRY: FieldId = MESSAGE_SETS.id_of("RecordSet");
    pub(super) const SET_OFFSET: FieldId = MESSAGE_SETS.id_of("RecordSet.Offset");
    pub(super) const SET_SIZE: FieldId = MESSAGE_SETS.id_of("RecordSet.MessageSize");
    pub(super) const SET_CRC: FieldId = MESSAGE_SETS.id_of("RecordSet.Crc");
    pub(super) const SET_CRC_STATUS: FieldId = MESSAGE_SETS.id_of("RecordSet.CrcStatus");
    pub(super) const SET_MAGIC: FieldId = MESSAGE_SETS.id_of("RecordSet.Magic");
    pub(super) const SET_ATTRIBUTES: FieldId = MESSAGE_SETS.id_of("RecordSet.Attributes");
    pub(super) const SET_COMPRESSION: FieldId = MESSAGE_SETS.id_of("RecordSet.Compression");
    pub(super) const SET_TIMESTAMP: FieldId = MESSAGE_SETS.id_of("RecordSet.Timestamp");
    /// The key of a message of magic 0 or 1.
    pub(crate) const SET_KEY: FieldId = MESSAGE_SETS.id_of("RecordSet.Key");
    /// The value of a message of magic 0 or 1.
    pub const SET_VALUE: FieldId = MESSAGE_SETS.id_of("RecordSet.Value");
    pub(super) const SET_REST: FieldId = MESSAGE_SETS.id_of("RecordSet.Rest");

    /// A metadata record, which is the value of a record in the metadata log.
    pub(crate) const METADATA_RECORD: FieldId = METADATA_RECORDS.id_of("MetadataRecord");
    pub(super) const METADATA_FRAME_VERSION: FieldId = METADATA_RECORDS.id_of("MetadataRecord.FrameVersion");
    pub(super) const METADATA_TYPE: FieldId = METADATA_RECORDS.id_of("MetadataRecord.Type");
    pub(super) const METADATA_VERSION: FieldId = METADATA_RECORDS.id_of("MetadataRecord.Version");

    /// The key of a control record, which consists of a version and a type.
    pub(crate) const CONTROL_RECORD: FieldId = CONTROL_RECORDS.id_of("ControlRecord");
    pub(super) const CONTROL_KEY_VERSION: FieldId = CONTROL_RECORDS.id_of("ControlRecord.Version");
    pub(super) const CONTROL_TYPE: FieldId = CONTROL_RECORDS.id_of("ControlRecord.Type");
    /// The version at the start of the value of a transaction marker.
    pub(super) const MARKER_VERSION: FieldId = VERSIONED.id_of("Version");
}

/// The position of the length field, which is the same in all formats.
const LENGTH_AT: usize = 8;
/// The size of the offset and the length field, which the length does not include (Kafka's `Records.LOG_OVERHEAD`).
const LOG_OVERHEAD: usize = 12;
/// The position of the magic byte, which is the same in all formats. In magic 0 and 1, the checksummed bytes start
/// here.
const MAGIC_AT: usize = 16;

// Positions in a batch of magic 2.
const CRC_AT: usize = 17;
/// The checksummed bytes start with the attributes.
const ATTRIBUTES_AT: usize = 21;
const LAST_OFFSET_DELTA_AT: usize = 23;
const BASE_TIMESTAMP_AT: usize = 27;
const MAX_TIMESTAMP_AT: usize = 35;
const PRODUCER_ID_AT: usize = 43;
const RECORD_COUNT_AT: usize = 57;
const RECORDS_AT: usize = 61;

/// The minimum length of a batch of magic 2, without [`LOG_OVERHEAD`].
const MIN_BATCH_LENGTH: i32 = 49;
/// The minimum length of a message of magic 0, without [`LOG_OVERHEAD`].
const MIN_MESSAGE_LENGTH: i32 = 14;

// Bits in the attributes of a batch.
const CODEC_BITS: i64 = 0b111;
const LOG_APPEND_TIME_BIT: i64 = 1 << 3;
const TRANSACTIONAL_BIT: i64 = 1 << 4;
const CONTROL_BIT: i64 = 1 << 5;
const DELETE_HORIZON_BIT: i64 = 1 << 6;

/// The `N` bytes at position `at`, or `None` if `bytes` is too short.
fn bytes_at<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

/// The length field of the batch or message at the start of `bytes`, or `None` if `bytes` is too short.
fn declared_length(bytes: &[u8]) -> Option<i32> {
    bytes_at(bytes, LENGTH_AT).map(i32::from_be_bytes)
}

/// The size in bytes of the batch at the start of `bytes`, including its offset and length field. `None` if the length
/// field is missing, or too small for a batch of magic 2.
pub(crate) fn batch_size(bytes: &[u8]) -> Option<usize> {
    let length = declared_length(bytes)?;
    if length < MIN_BATCH_LENGTH {
        return None;
    }
    Some(LOG_OVERHEAD + length as usize)
}

/// The header of a complete batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchHeader<'a> {
    /// The offset of the first record.
    pub(crate) base_offset: i64,
    /// The offset after the last record.
    pub(crate) next_offset: i64,
    /// Whether this is a control batch, such as the marker at the end of a transaction.
    pub(crate) is_control: bool,
    /// Whether the batch belongs to a transaction.
    pub(crate) is_transactional: bool,
    /// The attributes; 0 unless the magic is 2.
    attributes: u16,
    /// All bytes of the batch; `None` unless the magic is 2.
    bytes: Option<&'a [u8]>,
}

/// Iterates over the headers of the complete batches at the start of `bytes`.
pub(crate) fn batch_headers(bytes: &[u8]) -> impl Iterator<Item = BatchHeader<'_>> {
    complete_batches(bytes).filter_map(BatchHeader::parse)
}

impl<'a> BatchHeader<'a> {
    fn parse(batch: &'a [u8]) -> Option<BatchHeader<'a>> {
        let base_offset = i64::from_be_bytes(bytes_at(batch, 0)?);
        if batch[MAGIC_AT] != 2 {
            // The formats before magic 2 start with the offset of their last message.
            return Some(BatchHeader {
                base_offset,
                next_offset: base_offset.saturating_add(1),
                is_control: false,
                is_transactional: false,
                attributes: 0,
                bytes: None,
            });
        }

        let attributes = u16::from_be_bytes(bytes_at(batch, ATTRIBUTES_AT)?);
        let last_offset_delta = i32::from_be_bytes(bytes_at(batch, LAST_OFFSET_DELTA_AT)?);
        Some(BatchHeader {
            base_offset,
            next_offset: base_offset.saturating_add(last_offset_delta.into()).saturating_add(1),
            is_control: i64::from(attributes) & CONTROL_BIT != 0,
            is_transactional: i64::from(attributes) & TRANSACTIONAL_BIT != 0,
            attributes,
            bytes: Some(batch),
        })
    }

    /// The compression codec; `None` if the batch is uncompressed, the codec is unknown, or the magic is not 2.
    pub(crate) fn codec(&self) -> Option<Codec> {
        Codec::from_attributes(self.attributes)
    }

    /// Whether the checksum is wrong. Only batches of magic 2 are checked.
    pub(crate) fn is_corrupt(&self) -> bool {
        self.bytes.is_some_and(|batch| !starts_with_valid_batch(batch))
    }

    /// The timestamp of the first record, in milliseconds since the Unix epoch; `None` unless the magic is 2.
    pub(crate) fn base_timestamp(&self) -> Option<i64> {
        bytes_at(self.bytes?, BASE_TIMESTAMP_AT).map(i64::from_be_bytes)
    }

    /// The timestamp of the newest record, in milliseconds since the Unix epoch; `None` unless the magic is 2.
    pub(crate) fn max_timestamp(&self) -> Option<i64> {
        bytes_at(self.bytes?, MAX_TIMESTAMP_AT).map(i64::from_be_bytes)
    }

    /// Calls `visit` with the offset and the value of each record that has a value, until it returns false. A
    /// compressed batch is only read if there is a `buffer` for it.
    ///
    /// Returns `None` if not all records were visited. Control batches and older formats are never visited.
    pub(crate) fn visit_values(
        &self,
        buffer: Option<&mut Vec<u8>>,
        mut visit: impl FnMut(i64, &[u8]) -> bool,
    ) -> Option<()> {
        if self.is_control {
            return None;
        }
        let mut records = self.bytes?.get(RECORDS_AT..)?;
        if let Some(codec) = self.codec() {
            let buffer = buffer?;
            // The outcome does not matter: the records up to the limit are enough.
            let mut limits = DecompressLimits::proportional_to(records.len());
            decompress(codec, records, false, &mut limits, buffer);
            records = buffer;
        }

        while !records.is_empty() {
            let record = take_nullable_bytes(&mut records)??;
            let (_attributes, mut fields) = record.split_first()?;
            let _timestamp_delta = take_varlong(&mut fields)?;
            let offset_delta = take_varlong(&mut fields)?;
            let _key = take_nullable_bytes(&mut fields)?;
            let Some(value) = take_nullable_bytes(&mut fields)? else {
                continue;
            };
            if !visit(self.base_offset.saturating_add(offset_delta), value) {
                return None;
            }
        }
        Some(())
    }
}

/// Counts the records that an application gets from these batches, according to their headers. `length` is the size of
/// the batches on the wire. `aborted` has the producer id and the first offset of each aborted transaction.
///
/// A batch that the broker has cut off does not count, because the next response repeats it. Nor does one whose header
/// was not captured. A message of magic 0 or 1 counts as one record, even if it wraps compressed messages.
pub(crate) fn count_records(bytes: &[u8], length: u32, mut aborted: BTreeSet<(i64, i64)>) -> u32 {
    let mut at = 0;
    let mut total = 0_u32;
    while let Some(size) = bytes.get(at..).and_then(batch_size) {
        if at + size > length as usize {
            break;
        }
        let count = count_batch(&bytes[at..], &mut aborted).unwrap_or(0);
        total = total.saturating_add(count);
        at += size;
    }
    total
}

/// Counts the records that an application gets from one batch. A transaction marker removes its transaction from
/// `aborted`. Returns `None` if the header is incomplete or the count is negative.
fn count_batch(batch: &[u8], aborted: &mut BTreeSet<(i64, i64)>) -> Option<u32> {
    if *batch.get(MAGIC_AT)? < 2 {
        return Some(1);
    }
    let count = u32::try_from(i32::from_be_bytes(bytes_at(batch, RECORD_COUNT_AT)?)).ok()?;
    let base_offset = i64::from_be_bytes(bytes_at(batch, 0)?);
    let producer_id = i64::from_be_bytes(bytes_at(batch, PRODUCER_ID_AT)?);
    let attributes = u16::from_be_bytes(bytes_at(batch, ATTRIBUTES_AT)?);
    let is_marker = i64::from(attributes) & CONTROL_BIT != 0;

    let started_earlier = (producer_id, i64::MIN)..=(producer_id, base_offset);
    if let Some(&transaction) = aborted.range(started_earlier).next() {
        if is_marker {
            aborted.remove(&transaction);
        }
        return Some(0);
    }
    Some(if is_marker { 0 } else { count })
}

/// Iterates over the checksums of the complete batches of magic 2. A checksum does not cover the offset, so a consumer
/// gets the one that the producer sent, unless the broker recompresses the batch or sets its timestamp.
pub(crate) fn batch_checksums(bytes: &[u8]) -> impl Iterator<Item = u32> {
    complete_batches(bytes).filter_map(declared_checksum)
}

/// Whether `bytes` starts with a complete batch of magic 2 that has a valid checksum.
fn starts_with_valid_batch(bytes: &[u8]) -> bool {
    let Some(batch) = complete_batches(bytes).next() else {
        return false;
    };
    declared_checksum(batch).is_some_and(|declared| declared == crc::castagnoli(&batch[ATTRIBUTES_AT..]))
}

/// The checksum in the header of a complete batch; `None` unless the magic is 2.
fn declared_checksum(batch: &[u8]) -> Option<u32> {
    if batch[MAGIC_AT] != 2 {
        return None;
    }
    bytes_at(batch, CRC_AT).map(u32::from_be_bytes)
}

/// Iterates over the complete batches at the start of `bytes`.
fn complete_batches(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (batch, rest) = bytes.split_at_checked(batch_size(bytes)?)?;
        bytes = rest;
        Some(batch)
    })
}

/// Takes a zigzag varint from the start of `bytes`.
fn take_varlong(bytes: &mut &[u8]) -> Option<i64> {
    let mut reader = ByteReader::new(bytes, bytes.len() as u32);
    let number = reader.varlong().ok()?;
    *bytes = reader.rest();
    Some(number)
}

/// Takes a varint length and that many bytes. Returns `Some(None)` for null, and `None` if bytes are missing.
fn take_nullable_bytes<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let Ok(length) = usize::try_from(take_varlong(bytes)?) else {
        return Some(None);
    };
    let (taken, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(Some(taken))
}

/// Decodes the content of one `records` field onto a tape. All bytes of the field must have been captured.
pub(crate) struct BatchDecoder<'t, 'a> {
    reader: ByteReader<'a>,
    tape: &'t mut Tape,
    wanted: RecordsWanted,
    /// Whether the batches belong to the topic `__cluster_metadata`.
    is_metadata_log: bool,
    /// While reading decompressed bytes: the offset of the compressed bytes in the PDU.
    compressed_at: Option<u32>,
    decode_message: DecodeMessageFn,
}

/// The length prefix of a key or value that is not null.
#[derive(Clone, Copy)]
struct LengthPrefix {
    /// The offset of the prefix.
    at: u32,
    /// The size of the prefix itself, in bytes.
    size: u8,
    /// The number of bytes that follow the prefix.
    content_len: u32,
}

impl LengthPrefix {
    /// The number of bytes of prefix and content together.
    fn total_len(self) -> u32 {
        u32::from(self.size) + self.content_len
    }
}

impl<'a> HasReader<'a> for BatchDecoder<'_, 'a> {
    fn reader(&mut self) -> &mut ByteReader<'a> {
        &mut self.reader
    }
}

impl<'t, 'a> BatchDecoder<'t, 'a> {
    /// A decoder for the bytes that remain in `reader`. `decode_message` decodes metadata and control records.
    pub(crate) fn new(
        reader: ByteReader<'a>,
        tape: &'t mut Tape,
        wanted: RecordsWanted,
        is_metadata_log: bool,
        decode_message: DecodeMessageFn,
    ) -> Self {
        BatchDecoder {
            reader,
            tape,
            wanted,
            is_metadata_log,
            compressed_at: None,
            decode_message,
        }
    }

    /// The offset of the next byte to decode.
    pub(crate) fn pos(&self) -> u32 {
        self.reader.pos()
    }

    /// Runs `decode` on a buffer of the tape instead of the PDU. Bytes that it leaves are shown undecoded.
    fn with_buffer(&mut self, number: u32, decode: impl FnOnce(&mut BatchDecoder)) {
        let buffer = self.tape.take_buffer(number);
        let len = buffer.len() as u32;
        self.tape.switch_to_buffer(number, len);

        let reader = ByteReader::new(&buffer, len);
        let mut decoder = BatchDecoder::new(
            reader,
            self.tape,
            self.wanted,
            self.is_metadata_log,
            self.decode_message,
        );
        decode(&mut decoder);
        decoder.add_rest(fields::REST);

        self.tape.return_buffer(number, buffer);
    }

    /// Raises the event limit of the tape for the next batch or record.
    ///
    /// # Errors
    /// [`Fault::TooManyValues`] if the tape is still full.
    fn check_event_limit(&mut self) -> Result<(), Fault> {
        let bytes_read = self.compressed_at.unwrap_or(self.reader.pos());
        // A small record of a few bytes has a dozen events.
        let allowed = if self.wanted == RecordsWanted::All {
            bytes_read.saturating_mul(2)
        } else {
            bytes_read
        };
        self.tape.raise_event_limit(allowed);
        if self.tape.is_full() {
            return Err(self.tape.limit_fault());
        }
        Ok(())
    }

    /// Decodes a metadata or control record that the schema describes. Returns false if decoding stopped early.
    fn try_decode_fields(&mut self, message: &'static MessageSpec, version: i16) -> bool {
        let mut context = DecodeContext {
            is_nested: true,
            is_record: true,
            may_contain_secrets: self.is_metadata_log,
            ..DecodeContext::default()
        };
        (self.decode_message)(&mut context, message, version, &mut self.reader, self.tape).is_ok()
    }

    /// Decodes a metadata or control record up to its first fault, which does not stop the surrounding message.
    fn decode_fields(&mut self, message: &'static MessageSpec, version: i16) {
        let outer_stop = self.tape.stop();
        self.try_decode_fields(message, version);
        self.tape.set_stop(outer_stop);
    }

    /// Adds a fault that covers all remaining bytes.
    fn add_fault_to_rest(&mut self, fault: Fault) {
        self.tape
            .add_fault(fields::REST, self.reader.pos(), self.reader.remaining(), fault);
    }

    /// At the end of a batch or record: adds the fault that stopped decoding, or else one for trailing bytes.
    fn add_final_fault(&mut self, result: Result<(), StopReason>) {
        let count = self.reader.remaining();
        if let Err(StopReason::Fault(fault)) = result {
            self.add_fault_to_rest(fault);
        } else if count > 0 {
            self.add_fault_to_rest(Fault::TrailingBytes { count });
        }
    }

    /// Adds the remaining bytes undecoded, if there are any.
    fn add_rest(&mut self, id: FieldId) {
        let at = self.reader.pos();
        let len = self.reader.remaining();
        if len > 0 && self.reader.bytes(u64::from(len)).is_ok() {
            self.tape.leaf(id, at, len, self.raw_value(0));
        }
    }

    /// Adds a value that has no bytes of its own, at the current position.
    fn add_derived(&mut self, id: FieldId, value: FieldValue) {
        self.tape.leaf(id, self.reader.pos(), 0, value);
    }

    /// The value for undecoded bytes. In the metadata log, they may be part of a password or key.
    fn raw_value(&self, prefix: u8) -> FieldValue {
        FieldValue::raw(prefix, self.is_metadata_log)
    }

    /// Decodes an integer of fixed size, and returns it.
    fn decode_int<const N: usize, T: Into<i64>>(
        &mut self,
        id: FieldId,
        from_bytes: fn([u8; N]) -> T,
    ) -> Result<i64, StopReason> {
        let at = self.reader.pos();
        let value = from_bytes(self.reader.array()?).into();
        self.tape.leaf(id, at, N as u32, FieldValue::Int(value));
        Ok(value)
    }

    /// Decodes a zigzag varint, and returns it.
    #[inline(always)]
    fn decode_varint(&mut self, id: FieldId) -> Result<i32, StopReason> {
        let at = self.reader.pos();
        let value = read_varint(&mut self.reader)?;
        self.tape
            .leaf(id, at, self.reader.pos() - at, FieldValue::Int(value.into()));
        Ok(value)
    }

    /// Decodes a 64-bit zigzag varint, and returns it.
    fn decode_varlong(&mut self, id: FieldId) -> Result<i64, StopReason> {
        let at = self.reader.pos();
        let value = self.reader.varlong()?;
        self.tape.leaf(id, at, self.reader.pos() - at, FieldValue::Int(value));
        Ok(value)
    }

    /// Reads a varint length prefix. For null, adds the value to the tape and returns `None`.
    #[inline(always)]
    fn read_varint_length(&mut self, id: FieldId) -> Result<Option<LengthPrefix>, StopReason> {
        let at = self.reader.pos();
        let length = read_varint(&mut self.reader)?;
        Ok(self.length_or_null(id, at, length))
    }

    /// Reads an int32 length prefix. For null, adds the value to the tape and returns `None`.
    fn read_int32_length(&mut self, id: FieldId) -> Result<Option<LengthPrefix>, StopReason> {
        let at = self.reader.pos();
        let length = i32::from_be_bytes(self.reader.array()?);
        Ok(self.length_or_null(id, at, length))
    }

    #[inline(always)]
    fn length_or_null(&mut self, id: FieldId, at: u32, length: i32) -> Option<LengthPrefix> {
        let size = self.reader.pos() - at;
        let Ok(content_len) = u32::try_from(length) else {
            self.add_null(id, at, size, length);
            return None;
        };
        Some(LengthPrefix {
            at,
            size: size as u8,
            content_len,
        })
    }

    fn add_null(&mut self, id: FieldId, at: u32, prefix_size: u32, length: i32) {
        self.tape.leaf(id, at, prefix_size, FieldValue::Null);
        if length < -1 {
            self.tape
                .add_fault(id, at, prefix_size, Fault::NegativeLength { length });
        }
    }

    /// Adds the bytes that follow a length prefix, without decoding their content.
    fn decode_bytes(&mut self, id: FieldId, prefix: LengthPrefix) -> Result<(), StopReason> {
        self.read_content(prefix)?;
        self.tape
            .leaf(id, prefix.at, prefix.total_len(), self.raw_value(prefix.size));
        Ok(())
    }

    /// Reads the bytes that follow a length prefix. If some are missing, goes back to the start of the prefix.
    #[inline(always)]
    fn read_content(&mut self, prefix: LengthPrefix) -> Result<&'a [u8], StopReason> {
        match self.reader.bytes(u64::from(prefix.content_len)) {
            Ok(content) => Ok(content),
            Err(_) => Err(self.rewind_to_truncated_value(prefix)),
        }
    }

    #[cold]
    fn rewind_to_truncated_value(&mut self, prefix: LengthPrefix) -> StopReason {
        self.reader.rewind(prefix.at);
        self.reader
            .shortage(u64::from(prefix.size) + u64::from(prefix.content_len))
    }
}

/// Reads an unsigned varint. Most have only one byte.
#[inline(always)]
fn read_unsigned_varint(reader: &mut ByteReader) -> Result<u32, StopReason> {
    match reader.short_varint() {
        Some(value) => Ok(value),
        None => Ok(reader.varint()?.value),
    }
}

/// Reads a signed varint in zigzag encoding.
#[inline(always)]
fn read_varint(reader: &mut ByteReader) -> Result<i32, StopReason> {
    read_unsigned_varint(reader).map(zigzag_decode)
}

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

/// The maximum number of decompressed bytes per PDU.
const MAX_DECOMPRESSED: usize = 64 << 20;
/// The maximum number of decompressed bytes per PDU that are [exempt](DecompressLimits::ratio_exempt) from the limit on
/// the compression ratio, so that a message of many tiny batches does not become large.
const MAX_RATIO_EXEMPT: usize = 4 << 20;

impl BatchDecoder<'_, '_> {
    /// Decompresses the remaining bytes and runs `decode` on the result. `codec` is the number from the attributes, and
    /// `is_legacy` is true for magic 0 and 1.
    fn decode_compressed(
        &mut self,
        codec: i64,
        is_legacy: bool,
        decode: impl FnOnce(&mut BatchDecoder) -> Result<(), StopReason>,
    ) -> Result<(), StopReason> {
        let at = self.reader.pos();
        let input = self.reader.rest();
        let (buffer, outcome) = match self.decompress_to_buffer(codec, is_legacy, input) {
            Ok(decompressed) => decompressed,
            Err(fault) => {
                // The lower limit of a scan is not worth reporting: a user who opens the packet sees more.
                let is_scan_limit = self.is_only_scanning() && matches!(fault, Fault::CompressionBound { .. });
                if !is_scan_limit {
                    self.tape
                        .add_fault(fields::COMPRESSED_RECORDS, at, input.len() as u32, fault);
                }
                self.add_rest(fields::COMPRESSED_RECORDS);
                return Ok(());
            }
        };

        let compressed_at = self.compressed_at.unwrap_or(at);
        self.with_buffer(buffer, |decoder| {
            decoder.compressed_at = Some(compressed_at);
            let decompressed_len = decoder.reader.remaining();
            let result = decode(decoder);
            match outcome {
                DecompressOutcome::LimitReached(_) => {
                    decoder.add_fault_to_rest(Fault::CompressionBound {
                        bytes: decompressed_len,
                    });
                }
                DecompressOutcome::Corrupt(_) | DecompressOutcome::Truncated => {
                    decoder
                        .tape
                        .add_fault(fields::REST, decoder.reader.pos(), 0, Fault::Compression);
                }
                DecompressOutcome::Complete => {
                    if let Err(StopReason::Fault(fault)) = result {
                        decoder.add_fault_to_rest(fault);
                    }
                }
            }
        });

        // Skip the compressed bytes, which were decoded from the buffer.
        self.reader.bytes(u64::from(self.reader.remaining()))?;
        Ok(())
    }

    /// Decompresses `input` and returns the number of its buffer, or the fault if there is no usable output.
    fn decompress_to_buffer(
        &mut self,
        codec: i64,
        is_legacy: bool,
        input: &[u8],
    ) -> Result<(u32, DecompressOutcome), Fault> {
        let codec = Codec::from_attributes(codec as u16).ok_or(Fault::Compression)?;
        let mut limits = self.decompress_limits(input.len());
        let parts_allowed = limits.parts;

        let mut output = self.tape.take_spare_buffer();
        let outcome = decompress(codec, input, is_legacy, &mut limits, &mut output);
        self.tape.add_compressed_parts(parts_allowed - limits.parts);
        let is_empty = output.is_empty();
        let buffer = self.tape.store_buffer(output);

        match outcome {
            DecompressOutcome::LimitReached(_) if is_empty || self.is_only_scanning() => {
                Err(Fault::CompressionBound { bytes: 0 })
            }
            DecompressOutcome::Corrupt(_) | DecompressOutcome::Truncated if is_empty => Err(Fault::Compression),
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
        self.wanted == RecordsWanted::Faults && !self.is_metadata_log
    }
}

/// The fields of a batch header that its records depend on.
#[derive(Clone, Copy)]
struct BatchInfo {
    base_offset: i64,
    base_timestamp: i64,
    max_timestamp: i64,
    attributes: i64,
}

impl BatchInfo {
    fn is_control(&self) -> bool {
        self.attributes & CONTROL_BIT != 0
    }

    /// The timestamp of a record. With LogAppendTime, all records have the timestamp of the batch.
    fn timestamp(&self, delta: i64) -> i64 {
        if self.attributes & LOG_APPEND_TIME_BIT != 0 {
            self.max_timestamp
        } else {
            self.base_timestamp.wrapping_add(delta)
        }
    }
}

impl BatchDecoder<'_, '_> {
    /// Decodes `count` uncompressed records. Only those that are wanted stay on the tape, and control records always
    /// do.
    fn decode_records(&mut self, batch: &BatchInfo, count: u32) -> Result<(), StopReason> {
        let left = self.reader.remaining();
        if count > left {
            return Err(StopReason::Fault(Fault::CountTooLarge {
                count: count.into(),
                left,
            }));
        }

        let may_skip = self.wanted == RecordsWanted::Metadata && !batch.is_control();
        let may_discard = self.wanted != RecordsWanted::All && !batch.is_control();
        for index in 0..count {
            self.check_event_limit().map_err(StopReason::Fault)?;
            if may_skip && self.try_skip_metadata_record() {
                continue;
            }

            let first_event = self.tape.len();
            let node = self.tape.open(fields::RECORD, self.reader.pos(), 0, index);
            let result = self.decode_record(batch);
            self.tape.close(node, self.reader.pos());
            result?;

            if may_discard {
                self.discard_record_if_unused(first_event);
            }
        }
        Ok(())
    }

    /// Decodes one record. It starts with its length, so a fault after that does not affect the next record.
    fn decode_record(&mut self, batch: &BatchInfo) -> Result<(), StopReason> {
        let length = self.decode_varint(fields::RECORD_LENGTH)?;
        let left = self.reader.remaining();
        if length < 0 || length as u32 > left {
            return Err(StopReason::Fault(Fault::Truncated {
                needs: length.max(0) as u64,
                left,
            }));
        }

        self.with_limit(length as u32, |decoder| {
            let result = decoder.decode_record_body(batch);
            decoder.add_final_fault(result);
            decoder.add_rest(fields::REST);
        });
        Ok(())
    }

    fn decode_record_body(&mut self, batch: &BatchInfo) -> Result<(), StopReason> {
        self.decode_int(fields::RECORD_ATTRIBUTES, i8::from_be_bytes)?;

        let timestamp_delta = self.decode_varlong(fields::TIMESTAMP_DELTA)?;
        self.add_derived(fields::WRITTEN, FieldValue::Int(batch.timestamp(timestamp_delta)));

        let offset_delta = self.decode_varint(fields::OFFSET_DELTA)?;
        let offset = batch.base_offset.wrapping_add(offset_delta.into());
        self.add_derived(fields::OFFSET, FieldValue::Int(offset));

        let control_type = self.decode_key(batch.is_control())?;
        self.decode_value(control_type)?;
        self.decode_headers()
    }

    /// Decodes the key. For a control record, returns its type.
    fn decode_key(&mut self, is_control: bool) -> Result<Option<i16>, StopReason> {
        let Some(key) = self.read_varint_length(fields::RECORD_KEY)? else {
            return Ok(None);
        };
        // The key of a control record is an int16 version and an int16 type.
        if is_control && (4..=self.reader.remaining()).contains(&key.content_len) {
            return self.decode_control_key(key).map(Some);
        }
        self.decode_bytes(fields::RECORD_KEY, key)?;
        Ok(None)
    }

    /// Decodes the value: as a control record, as a metadata record, or as plain bytes.
    fn decode_value(&mut self, control_type: Option<i16>) -> Result<(), StopReason> {
        let Some(value) = self.read_varint_length(fields::RECORD_VALUE)? else {
            return Ok(());
        };

        let is_complete = value.content_len <= self.reader.remaining();
        match control_type {
            Some(control_type) if is_complete => {
                if self.try_decode_value(value, |decoder| decoder.decode_control_value(control_type)) {
                    return Ok(());
                }
            }
            None if is_complete && self.is_metadata_log => {
                if self.try_decode_value(value, BatchDecoder::decode_metadata_record) {
                    return Ok(());
                }
                self.tape.add_fault(
                    fields::RECORD_VALUE,
                    value.at,
                    value.total_len(),
                    Fault::NoMetadataRecord,
                );
            }
            _ => {}
        }
        self.decode_bytes(fields::RECORD_VALUE, value)
    }

    /// Decodes the content of a complete value with `decode`. If that returns false, reader and tape are rewound.
    fn try_decode_value(&mut self, value: LengthPrefix, decode: impl FnOnce(&mut Self) -> bool) -> bool {
        let first_event = self.tape.len();
        let content_at = self.reader.pos();
        let node = self.tape.open(fields::RECORD_VALUE, value.at, value.size, 0);

        let is_recognized = self.with_limit(value.content_len, |decoder| {
            if !decode(decoder) {
                return false;
            }
            let count = decoder.reader.remaining();
            if count > 0 && is_sound(&decoder.tape.events()[first_event..]) {
                decoder.add_fault_to_rest(Fault::TrailingBytes { count });
            }
            decoder.add_rest(fields::REST);
            true
        });

        if is_recognized {
            self.tape.close(node, self.reader.pos());
        } else {
            self.reader.rewind(content_at);
            self.tape.rewind(first_event);
        }
        is_recognized
    }

    fn decode_headers(&mut self) -> Result<(), StopReason> {
        let at = self.reader.pos();
        let declared = read_varint(&mut self.reader)?;
        let prefix = (self.reader.pos() - at) as u8;
        let left = self.reader.remaining();
        let count = declared as u32;
        if declared < 0 || count > left {
            self.reader.rewind(at);
            return Err(StopReason::Fault(Fault::CountTooLarge {
                count: count.into(),
                left,
            }));
        }

        let array = self.tape.open(fields::RECORD_HEADERS, at, prefix, count);
        let mut result = Ok(());
        for index in 0..count {
            let element = self.tape.open(fields::RECORD_HEADER, self.reader.pos(), 0, index);
            result = self.decode_header();
            self.tape.close(element, self.reader.pos());
            if result.is_err() {
                break;
            }
        }
        self.tape.close(array, self.reader.pos());
        result
    }

    fn decode_header(&mut self) -> Result<(), StopReason> {
        let Some(key) = self.read_varint_length(fields::RECORD_HEADER_KEY)? else {
            return Err(StopReason::Fault(Fault::NullNotAllowed));
        };
        let text = self.read_content(key)?;
        let key_value = if self.is_metadata_log {
            FieldValue::Hidden { prefix: key.size }
        } else {
            FieldValue::Text { prefix: key.size }
        };
        self.tape
            .leaf(fields::RECORD_HEADER_KEY, key.at, key.total_len(), key_value);
        if std::str::from_utf8(text).is_err() {
            let text_at = key.at + u32::from(key.size);
            self.tape
                .add_fault(fields::RECORD_HEADER_KEY, text_at, key.content_len, Fault::InvalidUtf8);
        }

        if let Some(value) = self.read_varint_length(fields::RECORD_HEADER_VALUE)? {
            self.decode_bytes(fields::RECORD_HEADER_VALUE, value)?;
        }
        Ok(())
    }
}

impl BatchDecoder<'_, '_> {
    /// Decodes the complete key of a control record, and returns the type of the record.
    fn decode_control_key(&mut self, key: LengthPrefix) -> Result<i16, StopReason> {
        let key_node = self.tape.open(fields::RECORD_KEY, key.at, key.size, 0);
        let control_node = self.tape.open(fields::CONTROL_RECORD, self.reader.pos(), 0, 0);
        let result = self.with_limit(key.content_len, |decoder| {
            let result = decoder.decode_control_type();
            decoder.add_rest(fields::REST);
            result
        });
        self.tape.close(control_node, self.reader.pos());
        self.tape.close(key_node, self.reader.pos());
        result
    }

    fn decode_control_type(&mut self) -> Result<i16, StopReason> {
        self.decode_int(fields::CONTROL_KEY_VERSION, i16::from_be_bytes)?;
        let control_type = self.decode_int(fields::CONTROL_TYPE, i16::from_be_bytes)?;
        Ok(control_type as i16)
    }

    /// Decodes the value of a control record. Returns false if its type, or the version of a marker, is unknown.
    fn decode_control_value(&mut self, control_type: i16) -> bool {
        let message = match control_type {
            // ABORT and COMMIT.
            0 | 1 => return self.decode_transaction_marker(),
            2 => &LEADER_CHANGE_MESSAGE,
            3 => &SNAPSHOT_HEADER_RECORD,
            4 => &SNAPSHOT_FOOTER_RECORD,
            5 => &KRAFT_VERSION_RECORD,
            6 => &VOTERS_RECORD,
            _ => return false,
        };
        let version = self.detect_version(message);
        self.decode_fields(message, version);
        true
    }

    /// Decodes the marker at the end of a transaction: a version and the coordinator epoch.
    fn decode_transaction_marker(&mut self) -> bool {
        let Some(version) = self.peek_version() else {
            return false;
        };
        if !END_TXN_MARKER.versions.contains(version) {
            return false;
        }
        // Cannot fail, because the version has just been read.
        let _ = self.decode_int(fields::MARKER_VERSION, i16::from_be_bytes);
        self.decode_fields(&END_TXN_MARKER, version);
        true
    }

    /// Finds the version in which a control record decodes completely, trying the declared version first and then the
    /// others from the newest. If none fits, returns the declared version if it is known, and else the newest.
    fn detect_version(&mut self, message: &'static MessageSpec) -> i16 {
        let versions = message.versions;
        let declared = self.peek_version().unwrap_or(-1);
        let is_known = versions.contains(declared);
        if is_known && self.decodes_completely(message, declared) {
            return declared;
        }
        for version in (versions.first..=versions.last).rev() {
            if self.decodes_completely(message, version) {
                return version;
            }
        }
        if is_known { declared } else { versions.last }
    }

    /// Whether the remaining bytes are exactly one valid `message` of this version. Reader and tape are rewound.
    fn decodes_completely(&mut self, message: &'static MessageSpec, version: i16) -> bool {
        let start = self.reader;
        let first_event = self.tape.len();

        let is_decoded = self.try_decode_fields(message, version);
        let fits = is_decoded && self.reader.remaining() == 0 && is_sound(&self.tape.events()[first_event..]);

        self.reader = start;
        self.tape.rewind(first_event);
        fits
    }

    fn peek_version(&self) -> Option<i16> {
        let mut peek = self.reader;
        peek.array().map(i16::from_be_bytes).ok()
    }
}

/// The frame version of metadata records. Kafka's `AbstractApiMessageSerde` rejects all others.
const SUPPORTED_FRAME_VERSION: u32 = 1;

/// The metadata records that rules read. Partition records are not among them: there may be 100,000 in one message.
const READ_BY_RULES: [u16; 9] = [
    REMOVE_TOPIC_RECORD.id,
    REGISTER_BROKER_RECORD.id,
    BROKER_REGISTRATION_CHANGE_RECORD.id,
    FENCE_BROKER_RECORD.id,
    UNFENCE_BROKER_RECORD.id,
    UNREGISTER_BROKER_RECORD.id,
    FEATURE_LEVEL_RECORD.id,
    TOPIC_RECORD.id,
    ZK_MIGRATION_STATE_RECORD.id,
];

impl BatchDecoder<'_, '_> {
    /// Decodes a metadata record: frame version, type, version and fields. Returns false if the value does not start
    /// like one; the caller must then rewind the tape.
    fn decode_metadata_record(&mut self) -> bool {
        let node = self.tape.open(fields::METADATA_RECORD, self.reader.pos(), 0, 0);
        // Other frame versions may have type and version elsewhere.
        if self.decode_unsigned_varint(fields::METADATA_FRAME_VERSION) != Some(SUPPORTED_FRAME_VERSION) {
            return false;
        }
        let Some(record_type) = self.decode_unsigned_varint(fields::METADATA_TYPE) else {
            return false;
        };
        let Some(version) = self.decode_unsigned_varint(fields::METADATA_VERSION) else {
            return false;
        };

        if let Some(message) = metadata_record_spec(record_type, version) {
            self.decode_fields(message, version as i16);
        } else {
            let fault = Fault::UnknownRecord {
                kind: record_type,
                version,
            };
            self.tape
                .add_fault(fields::METADATA_TYPE, self.reader.pos(), self.reader.remaining(), fault);
        }
        self.add_rest(fields::REST);
        self.tape.close(node, self.reader.pos());
        true
    }

    fn decode_unsigned_varint(&mut self, id: FieldId) -> Option<u32> {
        let at = self.reader.pos();
        let value = read_unsigned_varint(&mut self.reader).ok()?;
        self.tape
            .leaf(id, at, self.reader.pos() - at, FieldValue::Int(value.into()));
        Some(value)
    }

    /// Skips a record of the metadata log that no rule reads, and adds only its type. Returns false, and reads nothing,
    /// if the record is needed or looks unusual.
    fn try_skip_metadata_record(&mut self) -> bool {
        let mut reader = self.reader;
        let Some((record_type, range)) = skip_record(&mut reader) else {
            return false;
        };
        self.reader = reader;
        self.tape.leaf(
            fields::METADATA_TYPE,
            range.at,
            range.len,
            FieldValue::Int(record_type.into()),
        );
        true
    }

    /// Removes the record that starts at `first_event` from the tape, unless it has a fault or a rule reads it. The
    /// type of a metadata record stays.
    fn discard_record_if_unused(&mut self, first_event: usize) {
        let mut type_leaf = None;
        for event in &self.tape.events()[first_event..] {
            match *event {
                TapeEvent::Fault { .. } => return,
                TapeEvent::Open { field, .. } if field.ord == 0 && READ_BY_RULES.contains(&field.message) => return,
                TapeEvent::Leaf {
                    field: fields::METADATA_TYPE,
                    at,
                    len,
                    value,
                } => {
                    type_leaf = Some((ByteRange { at, len }, value));
                }
                _ => {}
            }
        }

        self.tape.rewind(first_event);
        if let Some((range, value)) = type_leaf {
            self.tape.leaf(fields::METADATA_TYPE, range.at, range.len, value);
        }
    }
}

/// The schema of a metadata record, or `None` if its type or version is unknown.
fn metadata_record_spec(record_type: u32, version: u32) -> Option<&'static MessageSpec> {
    let message = schema::metadata_record(i16::try_from(record_type).ok()?)?;
    let version = i16::try_from(version).ok()?;
    if message.versions.contains(version) {
        Some(message)
    } else {
        None
    }
}

/// Moves `reader` past a record of the metadata log, and returns its type and the bytes of that type. Returns `None` if
/// rules read the record, or if it may have a fault.
fn skip_record(reader: &mut ByteReader) -> Option<(u32, ByteRange)> {
    let length = u32::try_from(read_varint(reader).ok()?).ok()?;
    if length > reader.remaining() {
        return None;
    }
    reader.with_limit(length, skip_record_body)
}

/// Does the work of [`skip_record`] on a reader that is limited to the record.
fn skip_record_body(reader: &mut ByteReader) -> Option<(u32, ByteRange)> {
    let [_attributes] = reader.array().ok()?;
    let _timestamp_delta = reader.varlong().ok()?;
    let _offset_delta = read_varint(reader).ok()?;
    let key_length = read_varint(reader).ok()?;
    let value_length = read_varint(reader).ok()?;

    // Kafka writes a null key, and after the value a single byte: the number of headers, which is 0.
    let ends_without_headers =
        i64::from(value_length) + 1 == i64::from(reader.remaining()) && reader.rest().last() == Some(&0);
    if key_length != -1 || !ends_without_headers {
        return None;
    }
    if read_unsigned_varint(reader).ok()? != SUPPORTED_FRAME_VERSION {
        return None;
    }

    let at = reader.pos();
    let record_type = read_unsigned_varint(reader).ok()?;
    let type_range = ByteRange {
        at,
        len: reader.pos() - at,
    };
    let version = read_unsigned_varint(reader).ok()?;
    let message = metadata_record_spec(record_type, version)?;
    if READ_BY_RULES.contains(&message.id) {
        return None;
    }

    reader.bytes(u64::from(reader.remaining())).ok()?;
    Some((record_type, type_range))
}
