//! Decodes record batches (magic 2) and message sets (magic 0 and 1) in fields of type `records`, and the metadata records and
//! control records inside them.
//!
//! Each batch starts with its length. A fault in one batch therefore does not affect the next one. The last batch may be
//! incomplete, because brokers fill a response up to a number of bytes; this is not a fault. Compressed records are
//! decompressed into a buffer of the tape, whose size is limited.
//!
//! Sources: Kafka's `DefaultRecordBatch`, `DefaultRecord`, `LegacyRecord`, `AbstractLegacyRecordBatch`, `ControlRecordUtils`,
//! `MetadataRecordSerde` (`AbstractApiMessageSerde`).

use std::collections::BTreeSet;

use super::compression::{Codec, DecompressLimits, DecompressOutcome, decompress};
use super::context::{ChunkStart, DecodeContext, DecodeMessageFn, RecordsWanted};
use super::crc;
use crate::bytes::fault::{BatchPart, Fault, StopReason};
use crate::bytes::reader::{ByteReader, HasReader, zigzag_decode};
use crate::bytes::tape::{FieldId, FieldValue, Tape, TapeEvent, is_sound};
use crate::schema::messages::{
    BATCHES, BROKER_REGISTRATION_CHANGE_RECORD, CONTROL_RECORDS, END_TXN_MARKER, FEATURE_LEVEL_RECORD,
    FENCE_BROKER_RECORD, KRAFT_VERSION_RECORD, LEADER_CHANGE_MESSAGE, MESSAGE_SETS, METADATA_RECORDS,
    REGISTER_BROKER_RECORD, REMOVE_TOPIC_RECORD, SNAPSHOT_FOOTER_RECORD, SNAPSHOT_HEADER_RECORD, TOPIC_RECORD,
    UNFENCE_BROKER_RECORD, UNREGISTER_BROKER_RECORD, VERSIONED, VOTERS_RECORD, ZK_MIGRATION_STATE_RECORD,
};
use crate::schema::{self, MessageSpec};

/// Defines constants for fields, which are checked at compile time.
macro_rules! fields {
    ($message:ident: $($name:ident = $path:literal),* $(,)?) => {
        $(const $name: FieldId = $message.id_of($path);)*
    };
}

fields! { BATCHES:
    BATCH = "RecordBatch",
    BASE_OFFSET = "RecordBatch.BaseOffset",
    BATCH_LENGTH = "RecordBatch.BatchLength",
    EPOCH = "RecordBatch.PartitionLeaderEpoch",
    MAGIC = "RecordBatch.Magic",
    CRC = "RecordBatch.Crc",
    CRC_STATUS = "RecordBatch.CrcStatus",
    ATTRIBUTES = "RecordBatch.Attributes",
    COMPRESSION = "RecordBatch.Compression",
    TIMESTAMP_TYPE = "RecordBatch.TimestampType",
    IS_TRANSACTIONAL = "RecordBatch.IsTransactional",
    IS_CONTROL = "RecordBatch.IsControlBatch",
    HAS_HORIZON = "RecordBatch.HasDeleteHorizon",
    LAST_DELTA = "RecordBatch.LastOffsetDelta",
    BASE_TIMESTAMP = "RecordBatch.BaseTimestamp",
    MAX_TIMESTAMP = "RecordBatch.MaxTimestamp",
    PRODUCER_ID = "RecordBatch.ProducerId",
    PRODUCER_EPOCH = "RecordBatch.ProducerEpoch",
    BASE_SEQUENCE = "RecordBatch.BaseSequence",
    RECORDS = "RecordBatch.Records",
    RECORD = "RecordBatch.Records.Record",
    LENGTH = "RecordBatch.Records.Record.Length",
    RECORD_ATTRIBUTES = "RecordBatch.Records.Record.Attributes",
    TIMESTAMP_DELTA = "RecordBatch.Records.Record.TimestampDelta",
    OFFSET_DELTA = "RecordBatch.Records.Record.OffsetDelta",
    RECORD_OFFSET = "RecordBatch.Records.Record.Offset",
    TIMESTAMP = "RecordBatch.Records.Record.Timestamp",
    KEY = "RecordBatch.Records.Record.Key",
    VALUE = "RecordBatch.Records.Record.Value",
    HEADERS = "RecordBatch.Records.Record.Headers",
    HEADER = "RecordBatch.Records.Record.Headers.RecordHeader",
    HEADER_KEY = "RecordBatch.Records.Record.Headers.RecordHeader.Key",
    HEADER_VALUE = "RecordBatch.Records.Record.Headers.RecordHeader.Value",
    COMPRESSED = "RecordBatch.Compressed",
    REST = "RecordBatch.Rest",
}

fields! { MESSAGE_SETS:
    SET = "RecordSet",
    SET_OFFSET = "RecordSet.Offset",
    SET_SIZE = "RecordSet.MessageSize",
    SET_CRC = "RecordSet.Crc",
    SET_CRC_STATUS = "RecordSet.CrcStatus",
    SET_MAGIC = "RecordSet.Magic",
    SET_ATTRIBUTES = "RecordSet.Attributes",
    SET_COMPRESSION = "RecordSet.Compression",
    SET_TIMESTAMP = "RecordSet.Timestamp",
    KEY_OF_SET = "RecordSet.Key",
    VALUE_OF_SET = "RecordSet.Value",
    SET_REST = "RecordSet.Rest",
}

fields! { METADATA_RECORDS:
    METADATA = "MetadataRecord",
    FRAME_VERSION = "MetadataRecord.FrameVersion",
    RECORD_TYPE = "MetadataRecord.Type",
    RECORD_VERSION = "MetadataRecord.Version",
}

fields! { CONTROL_RECORDS:
    CONTROL = "ControlRecord",
    CONTROL_VERSION = "ControlRecord.Version",
    CONTROL_TYPE = "ControlRecord.Type",
}

const CONTROL_KEY_VERSION: FieldId = VERSIONED.id_of("Version");

/// A batch.
pub const RECORD_BATCH: FieldId = BATCH;
/// The key of a record.
pub(crate) const RECORD_KEY: FieldId = KEY;
/// The value of a record.
pub(crate) const RECORD_VALUE: FieldId = VALUE;
/// The value of a record header.
pub(crate) const RECORD_HEADER_VALUE: FieldId = HEADER_VALUE;
/// The key of a message of magic 0 or 1.
pub(crate) const SET_KEY: FieldId = KEY_OF_SET;
/// The value of a message of magic 0 or 1.
pub const SET_VALUE: FieldId = VALUE_OF_SET;
/// Records that could not be decompressed.
pub(super) const COMPRESSED_RECORDS: FieldId = COMPRESSED;
/// A metadata record.
pub(crate) const METADATA_RECORD: FieldId = METADATA;
/// The epoch of the leader that wrote the batch.
pub(crate) const LEADER_EPOCH: FieldId = EPOCH;
/// The offset of a record.
pub(crate) const OFFSET: FieldId = RECORD_OFFSET;
/// What a record contains of its time and its offset. The value itself follows each of them.
pub(crate) const DELTAS: [FieldId; 2] = [TIMESTAMP_DELTA, OFFSET_DELTA];
/// The timestamp of a record, in milliseconds since the epoch.
pub(crate) const WRITTEN: FieldId = TIMESTAMP;
/// A control record, with its type and version.
pub(crate) const CONTROL_RECORD: FieldId = CONTROL;

/// The metadata records that rules read.  Those of partitions are not among them: there may be 100,000 in one message.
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

/// The number of bytes up to and including the magic. It has the same position in all formats.
const TO_MAGIC: u32 = 17;
/// The offset of the attributes in a batch of magic 2, where the checksummed bytes start.
const TO_ATTRIBUTES: usize = 21;

/// The minimum length of a batch of magic 2, without the offset and the length field.
const LEAST_BATCH: i32 = 49;
/// The offset of the magic in a message of magic 0 or 1, where the checksummed bytes start.
const TO_SET_MAGIC: usize = 16;
/// The minimum size of a message of magic 0, without the offset and the size field.
const LEAST_MESSAGE: i32 = 14;
/// The number of bytes up to and including the length field.
const TO_LENGTH: u64 = 12;
/// The frame version of metadata records. Kafka's `AbstractApiMessageSerde` rejects all others.
const METADATA_FRAME_VERSION: u32 = 1;
/// The maximum number of decompressed bytes per PDU.
const MAX_DECOMPRESSED: usize = 64 << 20;
/// The same for bytes that are [free](Limit::free), so that a message of many tiny batches does not become large.
const MAX_FREE: usize = 4 << 20;

/// Bits in the attributes of a batch.
const TIMESTAMP_TYPE_BIT: i64 = 1 << 3;
const TRANSACTIONAL_BIT: i64 = 1 << 4;
const CONTROL_BIT: i64 = 1 << 5;
const HORIZON_BIT: i64 = 1 << 6;
const CODEC_BITS: i64 = 7;

/// Results of a checksum test (`values::CHECKSUMS`).
const BAD: i64 = 0;
const GOOD: i64 = 1;
const UNVERIFIED: i64 = 2;

/// The size of the batch at the start of `bytes`, including its offset and length; `None` if it is impossible.
pub(crate) fn batch_size(bytes: &[u8]) -> Option<usize> {
    let length = i32::from_be_bytes(*bytes.get(8..12)?.first_chunk()?);
    (length >= LEAST_BATCH).then(|| TO_LENGTH as usize + length as usize)
}

/// The number of records for applications in these batches, according to their headers. `length` is their size on the wire, and `aborted`
/// has the producer id and the first offset of each transaction that does not count.
///
/// A batch that the broker has cut comes again in the next response, and one whose header was not captured is unknown. A message of the
/// formats before version 2 counts as one record, even if it contains others in compressed form.
pub(crate) fn count_records(bytes: &[u8], length: u32, mut aborted: BTreeSet<(i64, i64)>) -> u32 {
    /// Where the header of a batch has the id of its producer, and the number of its records.
    const TO_PRODUCER: usize = 43;
    const TO_COUNT: usize = 57;
    let mut of_batch = |batch: &[u8]| {
        if *batch.get(TO_MAGIC as usize - 1)? < 2 {
            return Some(1);
        }
        let count = u32::try_from(i32::from_be_bytes(*batch.get(TO_COUNT..)?.first_chunk()?)).ok()?;
        let base = i64::from_be_bytes(*batch.first_chunk()?);
        let producer = i64::from_be_bytes(*batch[TO_PRODUCER..].first_chunk()?);
        let transaction = aborted.range((producer, i64::MIN)..=(producer, base)).next().copied();
        let is_marker = i64::from(u16::from_be_bytes(*batch[TO_ATTRIBUTES..].first_chunk()?)) & CONTROL_BIT != 0;
        transaction
            .filter(|_| is_marker)
            .into_iter()
            .for_each(|ended| _ = aborted.remove(&ended));
        (!is_marker && transaction.is_none()).then_some(count)
    };
    let mut at = 0;
    let mut count = 0_u32;
    while let Some(size) = bytes
        .get(at..)
        .and_then(batch_size)
        .filter(|size| at + size <= length as usize)
    {
        count = count.saturating_add(of_batch(&bytes[at..]).unwrap_or(0));
        at += size;
    }
    count
}

/// The complete batches at the start of `bytes`.
fn whole_batches(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (batch, rest) = bytes.split_at_checked(batch_size(bytes)?)?;
        bytes = rest;
        Some(batch)
    })
}

/// What the header of a batch says about its records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchHeader<'a> {
    /// The offset of its first record.
    pub(crate) base_offset: i64,
    /// The offset after its last record.
    pub(crate) next_offset: i64,
    /// Whether it is the marker at the end of a transaction.
    pub(crate) is_control: bool,
    /// Whether it belongs to a transaction.
    pub(crate) is_transactional: bool,
    /// The attributes and all bytes, if it has format 2.
    whole: Option<(u16, &'a [u8])>,
}

/// The complete batches at the start of `bytes`.
pub(crate) fn batch_headers(bytes: &[u8]) -> impl Iterator<Item = BatchHeader<'_>> {
    /// Where the header of a batch has the offset of its last record, relative to the first one.
    const TO_LAST: usize = 23;

    whole_batches(bytes).filter_map(|batch| {
        let base = i64::from_be_bytes(*batch.first_chunk()?);
        // The formats before version 2 have the offset of the last message itself.
        let whole = (batch[TO_MAGIC as usize - 1] == 2)
            .then_some((u16::from_be_bytes(*batch[TO_ATTRIBUTES..].first_chunk()?), batch));
        let last = if whole.is_some() {
            i32::from_be_bytes(*batch[TO_LAST..].first_chunk()?)
        } else {
            0
        };
        let has = |bit| whole.is_some_and(|(attributes, _)| i64::from(attributes) & bit != 0);
        let next = base.saturating_add(last.into()).saturating_add(1);
        Some(BatchHeader {
            base_offset: base,
            next_offset: next,
            is_control: has(CONTROL_BIT),
            is_transactional: has(TRANSACTIONAL_BIT),
            whole,
        })
    })
}

impl BatchHeader<'_> {
    /// Its compression.
    pub(crate) fn codec(&self) -> Option<Codec> {
        Codec::from_attributes(self.whole?.0)
    }

    /// Whether its checksum is wrong.
    pub(crate) fn is_corrupt(&self) -> bool {
        self.whole.is_some_and(|(_, batch)| !is_batch(batch))
    }

    /// The timestamp of its first record, in milliseconds since the epoch.
    pub(crate) fn base_timestamp(&self) -> Option<i64> {
        const TO_BASE_TIMESTAMP: usize = 27;
        Some(i64::from_be_bytes(*self.whole?.1[TO_BASE_TIMESTAMP..].first_chunk()?))
    }

    /// The timestamp of its newest record, in milliseconds since the epoch.
    pub(crate) fn max_timestamp(&self) -> Option<i64> {
        const TO_MAX_TIMESTAMP: usize = 35;
        Some(i64::from_be_bytes(*self.whole?.1[TO_MAX_TIMESTAMP..].first_chunk()?))
    }

    /// Calls `each` with the offset and the value of each record that has a value, until it returns false. A compressed batch is only read if
    /// there is a `buffer` for it.
    pub(crate) fn visit_values(
        &self,
        buffer: Option<&mut Vec<u8>>,
        mut each: impl FnMut(i64, &[u8]) -> bool,
    ) -> Option<()> {
        /// Where a batch has its first record.
        const TO_RECORDS: usize = 61;
        let mut records = self.whole.filter(|_| !self.is_control)?.1.get(TO_RECORDS..)?;
        if let Some(codec) = self.codec() {
            let buffer = buffer?;
            // What is there up to the limit is enough.
            decompress(
                codec,
                records,
                false,
                &mut DecompressLimits::proportional_to(records.len()),
                buffer,
            );
            records = buffer;
        }
        while !records.is_empty() {
            let (_attributes, mut record) = sized(&mut records)??.split_first()?;
            let _timestamp = varint(&mut record)?;
            let delta = varint(&mut record)?;
            let _key = sized(&mut record)?;
            sized(&mut record)?
                .is_none_or(|value| each(self.base_offset.saturating_add(delta), value))
                .then_some(())?;
        }
        Some(())
    }
}

/// Takes a number of a record from the start of `bytes`.
fn varint(bytes: &mut &[u8]) -> Option<i64> {
    let mut reader = ByteReader::new(bytes, bytes.len() as u32);
    let number = reader.varlong().ok()?;
    *bytes = reader.rest();
    Some(number)
}

/// Takes bytes after their length, which is negative if they are null.
fn sized<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let Ok(length) = usize::try_from(varint(bytes)?) else {
        return Some(None);
    };
    let (taken, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(Some(taken))
}

/// The checksums of the complete batches. They do not cover the offset, so a consumer gets the one that the producer has sent, unless the
/// broker compresses the batch anew or sets its time.
pub(crate) fn batch_checksums(bytes: &[u8]) -> impl Iterator<Item = u32> {
    whole_batches(bytes).filter_map(checksum)
}

/// The checksum that a batch of format 2 declares.
fn checksum(batch: &[u8]) -> Option<u32> {
    let crc = batch[TO_MAGIC as usize..]
        .first_chunk()
        .filter(|_| batch[TO_MAGIC as usize - 1] == 2)?;
    Some(u32::from_be_bytes(*crc))
}

/// Whether `bytes` starts with a complete batch that has a valid checksum.
fn is_batch(bytes: &[u8]) -> bool {
    let Some(whole) = whole_batches(bytes).next() else {
        return false;
    };
    checksum(whole).is_some_and(|crc| crc == crc::castagnoli(&whole[TO_ATTRIBUTES..]))
}

/// What a batch declares for all its records.
#[derive(Clone, Copy, Default)]
struct BatchInfo {
    base_offset: i64,
    base_timestamp: i64,
    max_timestamp: i64,
    attributes: i64,
}

pub(super) struct BatchDecoder<'b, 'a> {
    pub(super) reader: ByteReader<'a>,
    pub(super) tape: &'b mut Tape,
    pub(super) decode_message: DecodeMessageFn,
    pub(super) wanted: RecordsWanted,
    pub(super) of_metadata: bool,
    /// For decompressed records: the position of their batch in the message.
    pub(super) unpacked: Option<u32>,
    /// Whether this is a chunk of a snapshot, whose last batch may continue in the next chunk.
    pub(super) is_chunk: bool,
}

impl<'a> HasReader<'a> for BatchDecoder<'_, 'a> {
    fn reader(&mut self) -> &mut ByteReader<'a> {
        &mut self.reader
    }
}

impl BatchDecoder<'_, '_> {
    /// Decodes a chunk of a snapshot, which can start and end anywhere.
    pub(super) fn chunk(&mut self, chunk: ChunkStart) {
        match chunk {
            ChunkStart::Batch => self.all(),
            ChunkStart::End { buffer, taken } => {
                self.put_together(buffer, taken);
                self.each(1);
            }
            ChunkStart::Part(BatchPart::Unknown) if is_batch(self.reader.rest()) => self.all(),
            ChunkStart::Part(part) => self.part(part),
        }
    }

    /// Shows a part of a batch undecoded.
    fn part(&mut self, part: BatchPart) {
        self.tape.add_fault(
            REST,
            self.reader.pos(),
            self.reader.remaining(),
            Fault::PartOfBatch { part },
        );
        self.rest(REST);
    }

    /// Decodes a reassembled batch from a buffer. Its last `taken` bytes are here.
    fn put_together(&mut self, number: u32, taken: u32) {
        let mark = self.tape.open(BATCH, self.reader.pos(), 0, 0);
        let buffer = self.tape.take_buffer(number);
        let len = buffer.len() as u32;
        self.tape.switch_to_buffer(number, len);
        let reader = ByteReader::new(&buffer, len);
        let BatchDecoder {
            wanted, of_metadata, ..
        } = *self;
        let mut inside = BatchDecoder {
            reader,
            tape: self.tape,
            decode_message: self.decode_message,
            wanted,
            of_metadata,
            unpacked: None,
            is_chunk: false,
        };
        match inside.batch(false) {
            Err(StopReason::Fault(fault)) => {
                inside
                    .tape
                    .add_fault(REST, inside.reader.pos(), inside.reader.remaining(), fault)
            }
            _ if inside.reader.remaining() > 0 => {
                let count = inside.reader.remaining();
                inside
                    .tape
                    .add_fault(REST, inside.reader.pos(), count, Fault::TrailingBytes { count });
            }
            _ => {}
        }
        inside.rest(REST);
        self.tape.return_buffer(number, buffer);
        // They were decoded from the buffer.
        let _ = self.reader.bytes(u64::from(taken));
        self.tape.close(mark, self.reader.pos());
    }

    pub(super) fn all(&mut self) {
        self.each(0);
    }

    fn each(&mut self, mut index: u32) {
        while self.reader.remaining() > 0 {
            let whole = batch_size(self.reader.rest()).is_some_and(|size| size <= self.reader.remaining() as usize);
            let is_broken = self.reader.remaining() as u64 >= TO_LENGTH && batch_size(self.reader.rest()).is_none();
            if self.is_chunk && !whole && !is_broken {
                return self.part(BatchPart::Start);
            }
            if let Err(StopReason::Fault(fault)) = self.make_room() {
                self.tape
                    .add_fault(REST, self.reader.pos(), self.reader.remaining(), fault);
                return self.rest(REST);
            }
            let magic = self.reader.rest().get(TO_MAGIC as usize - 1).map(|magic| *magic as i8);
            match magic.or_else(|| self.magic_of_cut()) {
                Some(0 | 1) => self.one(SET, index, LEAST_MESSAGE, BatchDecoder::message),
                Some(2) | None => self.one(BATCH, index, LEAST_BATCH, BatchDecoder::batch),
                // The length field is at the same position in all formats, and probably in future ones.
                Some(_) => self.one(BATCH, index, LEAST_MESSAGE, BatchDecoder::unknown),
            }
            index += 1;
        }
    }

    /// If a message is cut off before its magic, its length tells the format: the shortest batch of magic 2 is longer than
    /// that.
    fn magic_of_cut(&self) -> Option<i8> {
        let length = self
            .reader
            .rest()
            .get(8..12)?
            .first_chunk()
            .map(|bytes| i32::from_be_bytes(*bytes))?;
        (LEAST_MESSAGE..LEAST_BATCH).contains(&length).then_some(1)
    }

    /// Decodes one batch or message, up to its declared length or to where it was cut off.
    fn one(&mut self, id: FieldId, index: u32, least: i32, read: fn(&mut Self, bool) -> Result<(), StopReason>) {
        let at = self.reader.pos();
        let left = self.reader.remaining();
        let length = self
            .reader
            .rest()
            .get(8..12)
            .and_then(|bytes| bytes.first_chunk())
            .map(|bytes| i32::from_be_bytes(*bytes));
        if let Some(length) = length.filter(|length| *length < least) {
            self.tape
                .add_fault(BATCH_LENGTH, at + 8, 4, Fault::BatchLength { length });
            return self.rest(REST);
        }
        let size = length.map_or(u64::MAX, |length| TO_LENGTH + length as u64);
        let is_cut = size > u64::from(left);
        self.with_limit(if is_cut { left } else { size as u32 }, |part| {
            let mark = part.tape.open(id, at, 0, index);
            let done = read(part, is_cut);
            match done {
                _ if is_cut => part.tape.add_fault(id, at, left, Fault::CutBatch),
                Err(StopReason::Fault(fault)) => {
                    part.tape
                        .add_fault(REST, part.reader.pos(), part.reader.remaining(), fault)
                }
                Ok(()) if part.reader.remaining() > 0 => {
                    let count = part.reader.remaining();
                    part.tape
                        .add_fault(REST, part.reader.pos(), count, Fault::TrailingBytes { count });
                }
                _ => {}
            }
            part.rest(if id == SET { SET_REST } else { REST });
            part.tape.close(mark, part.reader.pos());
        });
    }

    fn batch(&mut self, is_cut: bool) -> Result<(), StopReason> {
        let whole = self.reader.rest();
        let base_offset = self.number(BASE_OFFSET, i64::from_be_bytes)?;
        self.number(BATCH_LENGTH, i32::from_be_bytes)?;
        self.number(EPOCH, i32::from_be_bytes)?;
        self.number(MAGIC, i8::from_be_bytes)?;
        let computed = whole.get(TO_ATTRIBUTES..).map(crc::castagnoli);
        self.checksum([CRC, CRC_STATUS], computed.filter(|_| !is_cut))?;
        let attributes = self.attributes()?;
        self.number(LAST_DELTA, i32::from_be_bytes)?;
        let base_timestamp = self.number(BASE_TIMESTAMP, i64::from_be_bytes)?;
        let max_timestamp = self.number(MAX_TIMESTAMP, i64::from_be_bytes)?;
        self.number(PRODUCER_ID, i64::from_be_bytes)?;
        self.number(PRODUCER_EPOCH, i16::from_be_bytes)?;
        self.number(BASE_SEQUENCE, i32::from_be_bytes)?;
        self.records(&BatchInfo {
            base_offset,
            base_timestamp,
            max_timestamp,
            attributes,
        })
    }

    /// Decodes the common fields of a batch in an unknown format.
    fn unknown(&mut self, _: bool) -> Result<(), StopReason> {
        self.number(BASE_OFFSET, i64::from_be_bytes)?;
        self.number(BATCH_LENGTH, i32::from_be_bytes)?;
        self.number(EPOCH, i32::from_be_bytes)?;
        let at = self.reader.pos();
        let magic = self.number(MAGIC, i8::from_be_bytes)? as i8;
        self.tape.add_fault(MAGIC, at, 1, Fault::UnknownMagic { magic });
        self.rest(REST);
        Ok(())
    }

    fn checksum(&mut self, [crc, status]: [FieldId; 2], computed: Option<u32>) -> Result<(), StopReason> {
        let sent = self.number(crc, u32::from_be_bytes)?;
        let at = self.reader.pos();
        let verdict = match computed {
            None => UNVERIFIED,
            Some(computed) => i64::from(i64::from(computed) == sent) * GOOD + BAD,
        };
        self.tape.leaf(status, at, 0, FieldValue::Int(verdict));
        if let Some(computed) = computed.filter(|_| verdict == BAD) {
            self.tape.add_fault(crc, at - 4, 4, Fault::WrongCrc { computed });
        }
        Ok(())
    }

    fn attributes(&mut self) -> Result<i64, StopReason> {
        let bits = self.number(ATTRIBUTES, i16::from_be_bytes)?;
        let at = self.reader.pos();
        self.tape.leaf(COMPRESSION, at, 0, FieldValue::Int(bits & CODEC_BITS));
        self.tape.leaf(
            TIMESTAMP_TYPE,
            at,
            0,
            FieldValue::Int(i64::from(bits & TIMESTAMP_TYPE_BIT != 0)),
        );
        for (id, bit) in [
            (IS_TRANSACTIONAL, TRANSACTIONAL_BIT),
            (IS_CONTROL, CONTROL_BIT),
            (HAS_HORIZON, HORIZON_BIT),
        ] {
            self.tape.leaf(id, at, 0, FieldValue::Bool((bits & bit != 0).into()));
        }
        Ok(bits)
    }

    /// Decodes the number of records and the records, which may be compressed.
    fn records(&mut self, batch: &BatchInfo) -> Result<(), StopReason> {
        let at = self.reader.pos();
        let count = u32::from_be_bytes(self.reader.array()?);
        let mark = self.tape.open(RECORDS, at, 4, count);
        let done = match batch.attributes & CODEC_BITS {
            0 => self.each_record(batch, count),
            codec => self.compressed(codec, false, |inside| inside.each_record(batch, count)),
        };
        self.tape.close(mark, self.reader.pos());
        done
    }

    /// Decompresses the rest of the batch and decodes it from the buffer.
    fn compressed(
        &mut self,
        codec: i64,
        legacy: bool,
        read: impl FnOnce(&mut BatchDecoder) -> Result<(), StopReason>,
    ) -> Result<(), StopReason> {
        let at = self.reader.pos();
        let payload = self.reader.rest();
        let (number, outcome) = match self.decompress(codec, legacy, payload) {
            Ok(decompressed) => decompressed,
            Err(fault) => {
                // Somebody who looks at the records sees more of them.
                if !(self.is_unseen() && matches!(fault, Fault::CompressionBound { .. })) {
                    self.tape.add_fault(COMPRESSED, at, payload.len() as u32, fault);
                }
                self.rest(COMPRESSED);
                return Ok(());
            }
        };
        let buffer = self.tape.take_buffer(number);
        let len = buffer.len() as u32;
        self.tape.switch_to_buffer(number, len);
        let reader = ByteReader::new(&buffer, len);
        let BatchDecoder {
            wanted, of_metadata, ..
        } = *self;
        let unpacked = self.unpacked.or(Some(at));
        let mut inside = BatchDecoder {
            reader,
            tape: self.tape,
            decode_message: self.decode_message,
            wanted,
            of_metadata,
            unpacked,
            is_chunk: false,
        };
        let done = read(&mut inside);
        match (done, outcome) {
            (_, DecompressOutcome::LimitReached(_)) => {
                inside.tape.add_fault(
                    REST,
                    inside.reader.pos(),
                    inside.reader.remaining(),
                    Fault::CompressionBound { bytes: len },
                );
            }
            (_, DecompressOutcome::Corrupt(_) | DecompressOutcome::Truncated) => {
                inside.tape.add_fault(REST, inside.reader.pos(), 0, Fault::Compression)
            }
            (Err(StopReason::Fault(fault)), _) => {
                inside
                    .tape
                    .add_fault(REST, inside.reader.pos(), inside.reader.remaining(), fault)
            }
            _ => {}
        }
        inside.rest(REST);
        self.tape.return_buffer(number, buffer);
        // The compressed bytes were decoded from the buffer.
        self.reader.bytes(u64::from(self.reader.remaining())).map(drop)
    }

    /// Decompresses bytes into a buffer and returns its number, or the reason why there is no output.
    fn decompress(&mut self, codec: i64, legacy: bool, payload: &[u8]) -> Result<(u32, DecompressOutcome), Fault> {
        let codec = Codec::from_attributes(codec as u16).ok_or(Fault::Compression)?;
        let room = MAX_DECOMPRESSED.saturating_sub(self.tape.buffered_bytes());
        // Kafka never compresses the metadata log. Rules read it in every message, and must find the same whoever looks.
        let is_limited = self.of_metadata || self.is_unseen();
        let all = if is_limited {
            DecompressLimits::proportional_to(payload.len())
        } else {
            DecompressLimits::default()
        };
        let parts = all
            .parts
            .min(DecompressLimits::default().parts - self.tape.compressed_parts());
        let free = all
            .ratio_exempt
            .min(MAX_FREE.saturating_sub(self.tape.buffered_bytes()));
        let mut limit = DecompressLimits {
            size: all.size.min(room),
            ratio_exempt: free,
            parts,
            ..all
        };
        let mut buffer = self.tape.take_spare_buffer();
        let outcome = decompress(codec, payload, legacy, &mut limit, &mut buffer);
        self.tape.add_compressed_parts(parts - limit.parts);
        let is_empty = buffer.is_empty();
        let number = self.tape.store_buffer(buffer);
        match outcome {
            DecompressOutcome::LimitReached(_) if is_empty || self.is_unseen() => {
                Err(Fault::CompressionBound { bytes: 0 })
            }
            DecompressOutcome::Corrupt(_) | DecompressOutcome::Truncated if is_empty => Err(Fault::Compression),
            _ => Ok((number, outcome)),
        }
    }

    fn each_record(&mut self, batch: &BatchInfo, count: u32) -> Result<(), StopReason> {
        let left = self.reader.remaining();
        if count > left {
            return Err(StopReason::Fault(Fault::CountTooLarge {
                count: count.into(),
                left,
            }));
        }
        let is_control = batch.attributes & CONTROL_BIT != 0;
        for index in 0..count {
            self.make_room()?;
            if self.wanted == RecordsWanted::Metadata && !is_control && self.pass_over() {
                continue;
            }
            let before = self.tape.len();
            self.record(batch, index)?;
            if self.wanted != RecordsWanted::All && !is_control {
                self.forget(before);
            }
        }
        Ok(())
    }

    /// Makes room for the next record, unless the message has too many values.
    fn make_room(&mut self) -> Result<(), StopReason> {
        let read = self.unpacked.unwrap_or(self.reader.pos());
        // Small records of a few bytes have a dozen values each.
        self.tape.raise_event_limit(if self.wanted == RecordsWanted::All {
            read.saturating_mul(2)
        } else {
            read
        });
        match self.tape.is_full() {
            true => Err(StopReason::Fault(self.tape.limit_fault())),
            false => Ok(()),
        }
    }

    /// Whether the records are only searched for faults.
    fn is_unseen(&self) -> bool {
        self.wanted == RecordsWanted::Faults && !self.of_metadata
    }

    /// Skips a record of the metadata log that no rule reads, and adds only its type. Returns false, and reads nothing, if the
    /// record is needed or looks unusual.
    fn pass_over(&mut self) -> bool {
        let mut reader = self.reader;
        let Ok(Some((kind, at, len))) = unread_kind(&mut reader) else {
            return false;
        };
        self.reader = reader;
        self.tape.leaf(RECORD_TYPE, at, len, FieldValue::Int(kind.into()));
        true
    }

    /// Removes a record from the tape if it has no faults and no rule reads it. Keeps the type of a metadata record.
    fn forget(&mut self, before: usize) {
        let mut kind = None;
        for event in &self.tape.events()[before..] {
            match *event {
                TapeEvent::Fault { .. } => return,
                TapeEvent::Open { field, .. } if field.ord == 0 && READ_BY_RULES.contains(&field.message) => return,
                TapeEvent::Leaf {
                    field: RECORD_TYPE,
                    at,
                    len,
                    value,
                } => kind = Some((at, len, value)),
                _ => {}
            }
        }
        self.tape.rewind(before);
        if let Some((at, len, value)) = kind {
            self.tape.leaf(RECORD_TYPE, at, len, value);
        }
    }

    /// Decodes one record. It starts with its length, so a fault does not affect the next record.
    fn record(&mut self, batch: &BatchInfo, index: u32) -> Result<(), StopReason> {
        let mark = self.tape.open(RECORD, self.reader.pos(), 0, index);
        let done = self.sized_record(batch);
        self.tape.close(mark, self.reader.pos());
        done
    }

    fn sized_record(&mut self, batch: &BatchInfo) -> Result<(), StopReason> {
        let length = self.varint(LENGTH)?;
        let Some(length) = u32::try_from(length)
            .ok()
            .filter(|length| *length <= self.reader.remaining())
        else {
            return Err(StopReason::Fault(Fault::Truncated {
                needs: length.max(0) as u64,
                left: self.reader.remaining(),
            }));
        };
        self.with_limit(length, |part| {
            let done = part.record_fields(batch);
            let at = part.reader.pos();
            let left = part.reader.remaining();
            match done {
                Err(StopReason::Fault(fault)) => part.tape.add_fault(REST, at, left, fault),
                _ if left > 0 => part
                    .tape
                    .add_fault(REST, at, left, Fault::TrailingBytes { count: left }),
                _ => {}
            }
            part.rest(REST);
        });
        Ok(())
    }

    fn record_fields(&mut self, batch: &BatchInfo) -> Result<(), StopReason> {
        self.number(RECORD_ATTRIBUTES, i8::from_be_bytes)?;
        let timestamp = self.varlong(TIMESTAMP_DELTA)?;
        // With the type LOG_APPEND_TIME, all records have the timestamp of the batch.
        let is_append = batch.attributes & TIMESTAMP_TYPE_BIT != 0;
        let timestamp = if is_append {
            batch.max_timestamp
        } else {
            batch.base_timestamp.wrapping_add(timestamp)
        };
        self.tape
            .leaf(TIMESTAMP, self.reader.pos(), 0, FieldValue::Int(timestamp));
        let offset = i64::from(self.varint(OFFSET_DELTA)?);
        self.tape.leaf(
            RECORD_OFFSET,
            self.reader.pos(),
            0,
            FieldValue::Int(batch.base_offset.wrapping_add(offset)),
        );
        let is_control = batch.attributes & CONTROL_BIT != 0;
        let control = self.key(is_control)?;
        self.value(control)?;
        self.headers()
    }

    /// Decodes the key. For a control record, returns its type.
    fn key(&mut self, is_control: bool) -> Result<Option<i16>, StopReason> {
        let at = self.reader.pos();
        let Some((prefix, len)) = self.sized(KEY)? else {
            return Ok(None);
        };
        if is_control && (4..=self.reader.remaining()).contains(&len) {
            let mark = self.tape.open(KEY, at, prefix, 0);
            let inner = self.tape.open(CONTROL, self.reader.pos(), 0, 0);
            let done = self.with_limit(len, |part| {
                let done = part.control_key();
                part.rest(REST);
                done
            });
            self.tape.close(inner, self.reader.pos());
            self.tape.close(mark, self.reader.pos());
            return done.map(Some);
        }
        self.bytes(KEY, at, prefix, len).map(|()| None)
    }

    fn control_key(&mut self) -> Result<i16, StopReason> {
        self.number(CONTROL_VERSION, i16::from_be_bytes)?;
        self.number(CONTROL_TYPE, i16::from_be_bytes).map(|kind| kind as i16)
    }

    fn value(&mut self, control: Option<i16>) -> Result<(), StopReason> {
        let at = self.reader.pos();
        let Some((prefix, len)) = self.sized(VALUE)? else {
            return Ok(());
        };
        let is_metadata = control.is_none() && self.of_metadata;
        let left = self.reader.remaining();
        let read = match control {
            Some(kind) => self.inside(at, prefix, len, |batches| batches.control_value(kind)),
            None => is_metadata && self.inside(at, prefix, len, BatchDecoder::metadata_value),
        };
        if read {
            return Ok(());
        }
        if is_metadata && len <= left {
            self.tape
                .add_fault(VALUE, at, u32::from(prefix) + len, Fault::NoMetadataRecord);
        }
        self.bytes(VALUE, at, prefix, len)
    }

    /// Decodes the content of a value with `read`. If that fails, nothing has changed.
    fn inside(&mut self, at: u32, prefix: u8, len: u32, read: impl FnOnce(&mut Self) -> bool) -> bool {
        let events = self.tape.len();
        let before = self.reader.pos();
        if len > self.reader.remaining() {
            return false;
        }
        let mark = self.tape.open(VALUE, at, prefix, 0);
        let known = self.with_limit(len, |part| {
            let known = read(part);
            if known {
                let left = part.reader.remaining();
                if left > 0 && is_sound(&part.tape.events()[events..]) {
                    part.tape
                        .add_fault(REST, part.reader.pos(), left, Fault::TrailingBytes { count: left });
                }
                part.rest(REST);
            }
            known
        });
        if known {
            self.tape.close(mark, self.reader.pos());
        } else {
            self.reader.rewind(before);
            self.tape.rewind(events);
        }
        known
    }

    /// Decodes a metadata record: frame version, type, version, fields.
    fn metadata_value(&mut self) -> bool {
        let mark = self.tape.open(METADATA, self.reader.pos(), 0, 0);
        let mut number = |id| {
            let at = self.reader.pos();
            let value = unsigned(&mut self.reader).ok()?;
            self.tape
                .leaf(id, at, self.reader.pos() - at, FieldValue::Int(value.into()));
            Some(value)
        };
        let numbers = [FRAME_VERSION, RECORD_TYPE, RECORD_VERSION].map(&mut number);
        // Other frame versions may have type and version elsewhere.
        let [Some(METADATA_FRAME_VERSION), Some(kind), Some(version)] = numbers else {
            return false;
        };
        let message = i16::try_from(kind).ok().and_then(schema::metadata_record);
        let known = message
            .zip(i16::try_from(version).ok())
            .filter(|(message, version)| message.versions.contains(*version));
        match known {
            Some((message, version)) => self.fields(message, version),
            None => {
                let at = self.reader.pos();
                let left = self.reader.remaining();
                self.tape
                    .add_fault(RECORD_TYPE, at, left, Fault::UnknownRecord { kind, version });
            }
        }
        self.rest(REST);
        self.tape.close(mark, self.reader.pos());
        true
    }

    /// Decodes the value of a control record of type `kind`.
    fn control_value(&mut self, kind: i16) -> bool {
        let message = match kind {
            0 | 1 => return self.end_of_transaction(),
            2 => &LEADER_CHANGE_MESSAGE,
            3 => &SNAPSHOT_HEADER_RECORD,
            4 => &SNAPSHOT_FOOTER_RECORD,
            5 => &KRAFT_VERSION_RECORD,
            6 => &VOTERS_RECORD,
            _ => return false,
        };
        let version = self.version_that_fits(message);
        self.fields(message, version);
        true
    }

    /// Decodes the end of a transaction: a version and the coordinator's epoch.
    fn end_of_transaction(&mut self) -> bool {
        let mut peek = self.reader;
        let Ok(version) = peek.array().map(i16::from_be_bytes) else {
            return false;
        };
        if !END_TXN_MARKER.versions.contains(version) {
            return false;
        }
        let _ = self.number(CONTROL_KEY_VERSION, i16::from_be_bytes);
        self.fields(&END_TXN_MARKER, version);
        true
    }

    /// The version of a control record: the declared one if the record can be decoded completely with it, else the newest one.
    fn version_that_fits(&mut self, message: &'static MessageSpec) -> i16 {
        let mut peek = self.reader;
        let named = peek.array().map_or(-1, i16::from_be_bytes);
        let events = self.tape.len();
        let last = message.versions.last;
        let mut candidates = std::iter::once(named).chain((message.versions.first..=last).rev());
        let fits = |version: &i16| {
            let mut reader = self.reader;
            let done = message.versions.contains(*version)
                && read(
                    self.decode_message,
                    message,
                    *version,
                    &mut reader,
                    self.tape,
                    self.of_metadata,
                );
            let fits = done && reader.remaining() == 0 && is_sound(&self.tape.events()[events..]);
            self.tape.rewind(events);
            fits
        };
        candidates
            .find(fits)
            .unwrap_or(if message.versions.contains(named) { named } else { last })
    }

    /// Decodes the fields of a record, up to a fault.
    fn fields(&mut self, message: &'static MessageSpec, version: i16) {
        // A fault in a record does not stop decoding of the message around it.
        let stop = self.tape.stop();
        read(
            self.decode_message,
            message,
            version,
            &mut self.reader,
            self.tape,
            self.of_metadata,
        );
        self.tape.set_stop(stop);
    }

    fn headers(&mut self) -> Result<(), StopReason> {
        let at = self.reader.pos();
        let count = self.peek_varint()?;
        let prefix = (self.reader.pos() - at) as u8;
        let left = self.reader.remaining();
        let Some(count) = u32::try_from(count).ok().filter(|count| *count <= left) else {
            self.reader.rewind(at);
            return Err(StopReason::Fault(Fault::CountTooLarge {
                count: u64::from(count as u32),
                left,
            }));
        };
        let mark = self.tape.open(HEADERS, at, prefix, count);
        let mut done = Ok(());
        for index in 0..count {
            let mark = self.tape.open(HEADER, self.reader.pos(), 0, index);
            done = self.header();
            self.tape.close(mark, self.reader.pos());
            if done.is_err() {
                break;
            }
        }
        self.tape.close(mark, self.reader.pos());
        done
    }

    fn header(&mut self) -> Result<(), StopReason> {
        let at = self.reader.pos();
        let Some((prefix, len)) = self.sized(HEADER_KEY)? else {
            return Err(StopReason::Fault(Fault::NullNotAllowed));
        };
        let text = self.reader.bytes(u64::from(len));
        let Ok(text) = text else {
            return self.does_not_fit(at, prefix, len);
        };
        let value = if self.of_metadata {
            FieldValue::Hidden { prefix }
        } else {
            FieldValue::Text { prefix }
        };
        self.tape.leaf(HEADER_KEY, at, u32::from(prefix) + len, value);
        if std::str::from_utf8(text).is_err() {
            self.tape
                .add_fault(HEADER_KEY, at + u32::from(prefix), len, Fault::InvalidUtf8);
        }
        let at = self.reader.pos();
        match self.sized(HEADER_VALUE)? {
            Some((prefix, len)) => self.bytes(HEADER_VALUE, at, prefix, len),
            None => Ok(()),
        }
    }

    /// Decodes a message of magic 0 or 1.
    fn message(&mut self, is_cut: bool) -> Result<(), StopReason> {
        let whole = self.reader.rest();
        self.number(SET_OFFSET, i64::from_be_bytes)?;
        self.number(SET_SIZE, i32::from_be_bytes)?;
        let computed = whole.get(TO_SET_MAGIC..).map(crc::ieee);
        self.checksum([SET_CRC, SET_CRC_STATUS], computed.filter(|_| !is_cut))?;
        let magic = self.number(SET_MAGIC, i8::from_be_bytes)?;
        let attributes = self.number(SET_ATTRIBUTES, i8::from_be_bytes)?;
        self.tape.leaf(
            SET_COMPRESSION,
            self.reader.pos(),
            0,
            FieldValue::Int(attributes & CODEC_BITS),
        );
        if magic == 1 {
            self.number(SET_TIMESTAMP, i64::from_be_bytes)?;
        }
        let at = self.reader.pos();
        if let Some(len) = self.long_sized(KEY_OF_SET)? {
            self.bytes(KEY_OF_SET, at, 4, len)?;
        }
        let at = self.reader.pos();
        let Some(len) = self.long_sized(VALUE_OF_SET)? else {
            return Ok(());
        };
        if attributes & CODEC_BITS == 0 || self.unpacked.is_some() || len > self.reader.remaining() {
            return self.bytes(VALUE_OF_SET, at, 4, len);
        }
        let mark = self.tape.open(VALUE_OF_SET, at, 4, 0);
        let done = self.with_limit(len, |part| {
            part.compressed(attributes & CODEC_BITS, true, |inside| {
                inside.all();
                Ok(())
            })
        });
        self.tape.close(mark, self.reader.pos());
        done
    }

    /// Bytes that were not decoded. In the metadata log, they may be part of a password or key.
    fn raw(&self, prefix: u8) -> FieldValue {
        FieldValue::raw(prefix, self.of_metadata)
    }

    /// Shows the remaining bytes undecoded.
    fn rest(&mut self, id: FieldId) {
        let at = self.reader.pos();
        let left = self.reader.remaining();
        if left > 0 && self.reader.bytes(u64::from(left)).is_ok() {
            self.tape.leaf(id, at, left, self.raw(0));
        }
    }

    fn number<const N: usize, T: Into<i64>>(&mut self, id: FieldId, read: fn([u8; N]) -> T) -> Result<i64, StopReason> {
        let at = self.reader.pos();
        let value = read(self.reader.array()?).into();
        self.tape.leaf(id, at, N as u32, FieldValue::Int(value));
        Ok(value)
    }

    #[inline(always)]
    fn peek_varint(&mut self) -> Result<i32, StopReason> {
        unsigned(&mut self.reader).map(zigzag_decode)
    }

    #[inline(always)]
    fn varint(&mut self, id: FieldId) -> Result<i32, StopReason> {
        let at = self.reader.pos();
        let value = self.peek_varint()?;
        self.tape
            .leaf(id, at, self.reader.pos() - at, FieldValue::Int(value.into()));
        Ok(value)
    }

    fn varlong(&mut self, id: FieldId) -> Result<i64, StopReason> {
        let at = self.reader.pos();
        let value = self.reader.varlong()?;
        self.tape.leaf(id, at, self.reader.pos() - at, FieldValue::Int(value));
        Ok(value)
    }

    /// Reads a varint length. Returns its encoded size and its value, or `None` for null, which is added to the tape.
    #[inline(always)]
    fn sized(&mut self, id: FieldId) -> Result<Option<(u8, u32)>, StopReason> {
        let at = self.reader.pos();
        let length = self.peek_varint()?;
        let prefix = self.reader.pos() - at;
        let sized = u32::try_from(length).ok().map(|len| (prefix as u8, len));
        if sized.is_none() {
            self.null(id, at, prefix, length);
        }
        Ok(sized)
    }

    /// Reads an int32 length. Returns `None` for null.
    fn long_sized(&mut self, id: FieldId) -> Result<Option<u32>, StopReason> {
        let at = self.reader.pos();
        let length = i32::from_be_bytes(self.reader.array()?);
        let sized = u32::try_from(length).ok();
        if sized.is_none() {
            self.null(id, at, 4, length);
        }
        Ok(sized)
    }

    fn null(&mut self, id: FieldId, at: u32, prefix: u32, length: i32) {
        self.tape.leaf(id, at, prefix, FieldValue::Null);
        if length < -1 {
            self.tape.add_fault(id, at, prefix, Fault::NegativeLength { length });
        }
    }

    /// Reads bytes after their length. The length started at `at`.
    fn bytes(&mut self, id: FieldId, at: u32, prefix: u8, len: u32) -> Result<(), StopReason> {
        match self.reader.bytes(u64::from(len)) {
            Ok(_) => {
                self.tape.leaf(id, at, u32::from(prefix) + len, self.raw(prefix));
                Ok(())
            }
            Err(_) => self.does_not_fit(at, prefix, len),
        }
    }

    #[cold]
    fn does_not_fit(&mut self, at: u32, prefix: u8, len: u32) -> Result<(), StopReason> {
        self.reader.rewind(at);
        Err(self.reader.shortage(u64::from(prefix) + u64::from(len)))
    }
}

/// Reads an unsigned varint. Most have only one byte.
#[inline(always)]
fn unsigned(reader: &mut ByteReader) -> Result<u32, StopReason> {
    match reader.short_varint() {
        Some(value) => Ok(value),
        None => Ok(reader.varint()?.value),
    }
}

/// Decodes a message without nested messages. If decoding stops, the tape knows where.
fn read(
    decode_message: DecodeMessageFn,
    message: &'static MessageSpec,
    version: i16,
    reader: &mut ByteReader,
    tape: &mut Tape,
    secret: bool,
) -> bool {
    let mut context = DecodeContext {
        is_nested: true,
        is_record: true,
        may_contain_secrets: secret,
        ..DecodeContext::default()
    };
    decode_message(&mut context, message, version, reader, tape).is_ok()
}

/// The type of the metadata record at the start of `reader`, with its position and length. Moves `reader` to the next record.
/// `None` if rules read the record, or if there may be something to say about it.
fn unread_kind(reader: &mut ByteReader) -> Result<Option<(u32, u32, u32)>, StopReason> {
    let Ok(length) = u32::try_from(zigzag_decode(unsigned(reader)?)) else {
        return Ok(None);
    };
    if length > reader.remaining() {
        return Ok(None);
    }
    reader.with_limit(length, kind_of_record)
}

/// The same for a reader that ends with the record.
fn kind_of_record(reader: &mut ByteReader) -> Result<Option<(u32, u32, u32)>, StopReason> {
    // Attributes, timestamp and offset. Then a null key, and the length of the value.
    reader.array::<1>()?;
    reader.varlong()?;
    unsigned(reader)?;
    let has_key = zigzag_decode(unsigned(reader)?) != -1;
    let value = zigzag_decode(unsigned(reader)?);
    // The last byte is the number of headers.
    let is_usual =
        !has_key && i64::from(value) + 1 == i64::from(reader.remaining()) && reader.rest().last() == Some(&0);
    if !is_usual || unsigned(reader)? != METADATA_FRAME_VERSION {
        return Ok(None);
    }
    let at = reader.pos();
    let kind = unsigned(reader)?;
    let len = reader.pos() - at;
    let version = unsigned(reader)?;
    let message = i16::try_from(kind).ok().and_then(schema::metadata_record);
    let is_known = message
        .zip(i16::try_from(version).ok())
        .is_some_and(|(message, version)| message.versions.contains(version) && !READ_BY_RULES.contains(&message.id));
    reader.bytes(u64::from(reader.remaining()))?;
    Ok(is_known.then_some((kind, at, len)))
}
