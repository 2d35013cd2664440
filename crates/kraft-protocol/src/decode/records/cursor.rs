//! Reads the records of a batch one at a time, directly from its bytes. Unlike a tape, this needs no memory for each
//! record, so that batches of any size can be exported.

use super::header::{BatchHeader, RecordFields, take_record};
use super::layout::{ATTRIBUTES_AT, CODEC_BITS, LOG_APPEND_TIME_BIT, MAGIC_AT, RECORDS_AT, batch_size, bytes_at};
use super::offsets::RecordOffsets;
use crate::bytes::{DecompressedBatches, WorkBudget};
use crate::decode::compression::{Codec, DecompressOutcome, decompress};
use crate::util::limits;

/// The position of the attributes in a message of magic 0 or 1.
const LEGACY_ATTRIBUTES_AT: usize = MAGIC_AT + 1;

/// Why the records of a batch cannot be read, or not all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchError {
    /// The format or the codec is unknown, or the bytes do not follow it.
    Malformed,
    /// The records exceed the budget of their message, or the size of a batch.
    TooLarge,
}

/// The timestamp of a record, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordTime {
    /// The value. Kafka uses -1 for a record without a timestamp.
    pub millis: i64,
    /// Whether the broker has set it (`message.timestamp.type=LogAppendTime`).
    pub is_log_append_time: bool,
}

/// A record of any format. It borrows its bytes from a [`RecordCursor`].
#[derive(Clone, Copy, Debug)]
pub struct RawRecord<'a> {
    /// The offset according to the batch; `None` if its offsets overflow or contradict each other. In a Produce request, it is not
    /// the one that the broker assigns.
    pub offset: Option<i64>,
    /// The timestamp; `None` for magic 0.
    pub time: Option<RecordTime>,
    /// The key, the value and the headers.
    pub fields: RecordFields<'a>,
}

/// The encoding of the records in a [`RecordCursor`], and the fields of their batch that they depend on.
#[derive(Clone, Copy, Debug)]
enum RecordEncoding {
    /// Records of magic 2.
    V2 {
        base_offset: i64,
        base_timestamp: i64,
        log_append_time: Option<i64>,
        /// The number of records that the header declares, and that were not read yet.
        remaining: u32,
    },
    /// Messages of magic 0 or 1.
    Legacy {
        offsets: RecordOffsets,
        log_append_time: Option<i64>,
    },
}

/// A position in the records of one batch. Its buffer is reused for the next batch.
#[derive(Debug, Default)]
pub struct RecordCursor {
    /// The uncompressed records.
    buffer: Vec<u8>,
    position: usize,
    /// `None` if there is no batch, or nothing more can be read from it.
    encoding: Option<RecordEncoding>,
}

impl RecordCursor {
    /// The maximum size of a decompressed batch in bytes, whatever the budget.
    pub const MAX_BATCH_SIZE: usize = limits::SHOWN_RECORD_BYTES;

    /// The number of decompressed bytes of the current batch that were read so far.
    pub const fn position(&self) -> usize {
        self.position
    }

    /// Moves to the first record of a complete batch, or of a message of magic 0 or 1. Decompression is subtracted
    /// from `budget`.
    ///
    /// # Errors
    /// If the batch cannot be decompressed or has an unknown format. The cursor then has no records.
    pub fn open(&mut self, batch: &[u8], budget: &mut WorkBudget) -> Result<(), BatchError> {
        self.encoding = None;
        self.position = 0;
        let (encoding, elsewhere) = self.locate(batch, None, budget)?;
        self.buffer.extend_from_slice(elsewhere.unwrap_or_default());
        self.encoding = Some(encoding);
        Ok(())
    }

    /// Calls `visit` for each record of a batch, without copying one that is uncompressed or `kept`. Returns `None` if a record
    /// cannot be read, or if `visit` does.
    #[inline]
    pub(in crate::decode) fn visit(
        &mut self,
        batch: &[u8],
        kept: Option<&DecompressedBatches>,
        budget: &mut WorkBudget,
        mut visit: impl FnMut(&RawRecord) -> Option<()>,
    ) -> Option<()> {
        self.encoding = None;
        let (mut encoding, elsewhere) = self.locate(batch, kept, budget).ok()?;
        let mut rest = elsewhere.unwrap_or(&self.buffer);
        while !rest.is_empty() || encoding.expects_more() {
            visit(&encoding.take_record(&mut rest)?)?;
        }
        Some(())
    }

    /// The encoding of a batch, and its uncompressed records unless they are now in the buffer.
    fn locate<'a>(
        &mut self,
        batch: &'a [u8],
        kept: Option<&'a DecompressedBatches>,
        budget: &mut WorkBudget,
    ) -> Result<(RecordEncoding, Option<&'a [u8]>), BatchError> {
        self.buffer.clear();
        match batch.get(MAGIC_AT) {
            Some(0 | 1) => self.locate_legacy(batch, kept, budget),
            Some(2) => self.locate_v2(batch, kept, budget),
            _ => Err(BatchError::Malformed),
        }
    }

    fn locate_v2<'a>(
        &mut self,
        batch: &'a [u8],
        kept: Option<&'a DecompressedBatches>,
        budget: &mut WorkBudget,
    ) -> Result<(RecordEncoding, Option<&'a [u8]>), BatchError> {
        let header = BatchHeader::parse(batch).ok_or(BatchError::Malformed)?;
        let attributes = bytes_at(batch, ATTRIBUTES_AT).map_or(0, i16::from_be_bytes);
        let records = batch.get(RECORDS_AT..).ok_or(BatchError::Malformed)?;
        let elsewhere = self.unpack(records, attributes.into(), false, kept, budget)?;
        let is_log_append_time = i64::from(attributes) & LOG_APPEND_TIME_BIT != 0;
        let encoding = RecordEncoding::V2 {
            base_offset: header.base_offset,
            base_timestamp: header.base_timestamp().ok_or(BatchError::Malformed)?,
            log_append_time: if is_log_append_time {
                header.max_timestamp()
            } else {
                None
            },
            remaining: header.record_count(),
        };
        Ok((encoding, elsewhere))
    }

    /// For a plain message, or a wrapper whose value is a compressed message set (`AbstractLegacyRecordBatch`).
    fn locate_legacy<'a>(
        &mut self,
        batch: &'a [u8],
        kept: Option<&'a DecompressedBatches>,
        budget: &mut WorkBudget,
    ) -> Result<(RecordEncoding, Option<&'a [u8]>), BatchError> {
        let wrapper = take_legacy_message(&mut { batch }).ok_or(BatchError::Malformed)?;
        let mut offsets = RecordOffsets::Stored(0);
        if wrapper.attributes & CODEC_BITS == 0 {
            let log_append_time = None;
            return Ok((
                RecordEncoding::Legacy {
                    offsets,
                    log_append_time,
                },
                Some(batch),
            ));
        }
        let compressed = wrapper.fields.value.ok_or(BatchError::Malformed)?;
        let elsewhere = self.unpack(compressed, wrapper.attributes, true, kept, budget)?;

        if batch[MAGIC_AT] == 1 {
            offsets = offsets.inside_wrapper(wrapper.offset, elsewhere.unwrap_or(&self.buffer), true);
        }
        let time = wrapper.time.filter(|time| time.is_log_append_time);
        let log_append_time = time.map(|time| time.millis);
        Ok((
            RecordEncoding::Legacy {
                offsets,
                log_append_time,
            },
            elsewhere,
        ))
    }

    /// Returns `records` if they are uncompressed, or what was `kept` for them. Otherwise, decompresses them into the buffer, with
    /// the codec in `attributes`.
    fn unpack<'a>(
        &mut self,
        records: &'a [u8],
        attributes: i64,
        is_legacy: bool,
        kept: Option<&'a DecompressedBatches>,
        budget: &mut WorkBudget,
    ) -> Result<Option<&'a [u8]>, BatchError> {
        if attributes & CODEC_BITS == 0 {
            return Ok(Some(records));
        }
        if let Some(plain) = kept.and_then(|kept| kept.get(records)) {
            return Ok(Some(plain));
        }
        let codec = Codec::from_attributes(attributes as u16).ok_or(BatchError::Malformed)?;
        if budget.bytes == 0 {
            return Err(BatchError::TooLarge);
        }
        match decompress(
            codec,
            records,
            is_legacy,
            RecordCursor::MAX_BATCH_SIZE,
            budget,
            &mut self.buffer,
        ) {
            DecompressOutcome::Complete => Ok(None),
            DecompressOutcome::LimitReached => Err(BatchError::TooLarge),
            DecompressOutcome::Corrupt => Err(BatchError::Malformed),
        }
    }

    /// Reads the next record. Returns `None` after the last one, and after an error.
    pub fn next_record(&mut self) -> Option<Result<RawRecord<'_>, BatchError>> {
        let mut encoding = self.encoding.take()?;
        let mut rest = &self.buffer[self.position..];
        if rest.is_empty() && !encoding.expects_more() {
            return None;
        }
        let Some(record) = encoding.take_record(&mut rest) else {
            return Some(Err(BatchError::Malformed));
        };
        self.position = self.buffer.len() - rest.len();
        self.encoding = Some(encoding);
        Some(Ok(record))
    }

    /// Skips the remaining records of the batch.
    pub fn close(&mut self) {
        self.encoding = None;
    }

    /// Closes the cursor, and frees the memory of an unusually large batch.
    pub(super) fn release(&mut self) {
        const KEPT_CAPACITY: usize = 2 << 20;
        self.close();
        self.buffer.clear();
        self.buffer.shrink_to(KEPT_CAPACITY);
    }
}

impl RecordEncoding {
    /// Whether the header declares further records.
    const fn expects_more(&self) -> bool {
        matches!(self, RecordEncoding::V2 { remaining: 1.., .. })
    }

    /// Takes a record from the start of `bytes`. Returns `None` if it is malformed, or was not declared.
    #[inline(always)]
    fn take_record<'a>(&mut self, bytes: &mut &'a [u8]) -> Option<RawRecord<'a>> {
        let (mut record, log_append_time) = match self {
            RecordEncoding::V2 {
                base_offset,
                base_timestamp,
                log_append_time,
                remaining,
            } => {
                *remaining = remaining.checked_sub(1)?;
                let (deltas, fields) = take_record(bytes)?;
                let time = RecordTime {
                    millis: base_timestamp.wrapping_add(deltas.timestamp),
                    is_log_append_time: false,
                };
                let record = RawRecord {
                    offset: base_offset.checked_add(deltas.offset),
                    time: Some(time),
                    fields,
                };
                (record, *log_append_time)
            }
            RecordEncoding::Legacy {
                offsets,
                log_append_time,
            } => {
                // Kafka allows only one level of compression.
                let message = take_legacy_message(bytes).filter(|message| message.attributes & CODEC_BITS == 0)?;
                let record = RawRecord {
                    offset: offsets.take(message.offset),
                    time: message.time,
                    fields: message.fields,
                };
                (record, *log_append_time)
            }
        };
        if let Some(millis) = log_append_time {
            record.time = Some(RecordTime {
                millis,
                is_log_append_time: true,
            });
        }
        Some(record)
    }
}

/// A message of magic 0 or 1 (Kafka's `LegacyRecord`).
pub(crate) struct LegacyMessage<'a> {
    offset: i64,
    pub(crate) attributes: i64,
    pub(crate) time: Option<RecordTime>,
    pub(crate) fields: RecordFields<'a>,
}

/// Takes a message of magic 0 or 1 from the start of `bytes`. Returns `None` if it is malformed.
pub(crate) fn take_legacy_message<'a>(bytes: &mut &'a [u8]) -> Option<LegacyMessage<'a>> {
    let (message, rest) = bytes.split_at_checked(batch_size(bytes)?)?;
    let (&attributes, mut fields) = message.get(LEGACY_ATTRIBUTES_AT..)?.split_first()?;
    let attributes = i64::from(attributes);
    let time = match message[MAGIC_AT] {
        0 => None,
        1 => Some(RecordTime {
            millis: i64::from_be_bytes(take_array(&mut fields)?),
            is_log_append_time: attributes & LOG_APPEND_TIME_BIT != 0,
        }),
        _ => return None,
    };
    let key = take_legacy_bytes(&mut fields)?;
    let value = take_legacy_bytes(&mut fields)?;
    *bytes = rest;
    Some(LegacyMessage {
        offset: i64::from_be_bytes(bytes_at(message, 0)?),
        attributes,
        time,
        fields: RecordFields::without_headers(key, value),
    })
}

/// Takes an int32 length and that many bytes. Returns `Some(None)` for null, and `None` if bytes are missing.
fn take_legacy_bytes<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let Ok(length) = usize::try_from(i32::from_be_bytes(take_array(bytes)?)) else {
        return Some(None);
    };
    let (taken, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(Some(taken))
}

fn take_array<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*taken)
}
