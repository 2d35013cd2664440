//! Recognizes batches and records by their bytes alone, where no message says what they are or which topic they belong to.

use super::header::{BatchHeader, RecordFields, has_wrong_checksum, take_record};
use super::layout::{ATTRIBUTES_AT, BASE_TIMESTAMP_AT, LOG_OVERHEAD, MAGIC_AT, batch_size, bytes_at, declared_length};
use super::metadata::metadata_record_spec;
use crate::bytes::{ByteReader, Tape};
use crate::decode::context::{DecodeContext, DecodeMessageFn};
use crate::schema::MessageSpec;

/// The timestamps from 2001 to 2109, in milliseconds since the Unix epoch.
const LIKELY_TIMESTAMPS: std::ops::Range<i64> = 1_000_000_000_000..1 << 42;
/// A shorter value cannot be a metadata record with a secret.
const MIN_SECRET_RECORD_SIZE: usize = 8;

/// The magic byte of the batch or message at the start of `bytes`, or `None` if they end before it.
pub fn batch_magic(bytes: &[u8]) -> Option<u8> {
    bytes.get(MAGIC_AT).copied()
}

/// Whether `bytes` start with a complete batch, or message of magic 0 or 1, whose checksum is right.
pub fn starts_with_intact_batch(bytes: &[u8]) -> bool {
    let Some(batch) = batch_size(bytes).and_then(|size| bytes.get(..size)) else {
        return false;
    };
    batch[MAGIC_AT] <= 2 && !has_wrong_checksum(batch)
}

/// Whether `bytes` start like a batch or a message of magic 0 or 1, which may be damaged or cut off.
pub fn starts_like_batch(bytes: &[u8]) -> bool {
    match batch_magic(bytes) {
        Some(2) => {
            let timestamp = bytes_at(bytes, BASE_TIMESTAMP_AT).map_or(0, i64::from_be_bytes);
            let has_known_attributes = matches!(bytes_at(bytes, ATTRIBUTES_AT), Some([0, 0..0x80]));
            let has_likely_size = batch_size(bytes)
                .is_some_and(|size| size == bytes.len() || bytes.get(size..).is_some_and(starts_with_intact_batch));
            has_likely_size || (has_known_attributes && LIKELY_TIMESTAMPS.contains(&timestamp))
        }
        Some(magic @ (0 | 1)) => legacy_size_by_content(bytes, magic).is_some_and(|size| {
            declared_length(bytes).and_then(|length| usize::try_from(length).ok()) == Some(size - LOG_OVERHEAD)
        }),
        _ => false,
    }
}

/// The size of a message of magic 0 or 1 according to the lengths of its key and its value.
fn legacy_size_by_content(bytes: &[u8], magic: u8) -> Option<usize> {
    // The attributes follow the magic, and in magic 1 a timestamp follows them.
    let mut end = MAGIC_AT + 2 + 8 * usize::from(magic);
    for _key_and_value in 0..2 {
        let length = match i32::from_be_bytes(bytes_at(bytes, end)?) {
            -1 => 0,
            length => usize::try_from(length).ok()?,
        };
        end = end.checked_add(4 + length)?;
    }
    Some(end)
}

/// The size of the well-formed record of magic 2 at the start of `bytes`, if there is one.
pub fn record_size(bytes: &[u8]) -> Option<usize> {
    let mut rest = bytes;
    let (_, fields) = take_record(&mut rest)?;
    fields.visit_headers(|_, _| {})?;
    Some(bytes.len() - rest.len())
}

/// Recognizes the records of the metadata log, whose secrets can only be hidden if they are decoded.
pub(in crate::decode) struct MetadataRecognizer {
    pub(in crate::decode) decode_message: DecodeMessageFn,
}

impl MetadataRecognizer {
    /// Whether a batch, whose end may be missing, has a metadata record.
    pub(in crate::decode) fn matches_batch(&self, batch: &[u8]) -> bool {
        let Some(header) = BatchHeader::parse(batch) else {
            return false;
        };
        let mut is_found = false;
        header.visit_values(Some(&mut Vec::new()), |_, _, fields| {
            is_found = self.matches(fields);
            !is_found
        });
        is_found
    }

    /// Whether the record at the start of `bytes` is a metadata record.
    pub(in crate::decode) fn matches_record(&self, mut bytes: &[u8]) -> bool {
        take_record(&mut bytes).is_some_and(|(_, fields)| self.matches(&fields))
    }

    fn matches(&self, fields: &RecordFields) -> bool {
        let (None, Some([1, record_type, version, content @ ..])) = (fields.key, fields.value) else {
            return false;
        };
        if is_secret_metadata_record(fields) {
            return true;
        }
        let Some(message) = metadata_record_spec((*record_type).into(), (*version).into()) else {
            return false;
        };
        self.fits_exactly(message, (*version).into(), content)
    }

    fn fits_exactly(&self, message: &'static MessageSpec, version: i16, content: &[u8]) -> bool {
        let mut reader = ByteReader::from_slice(content);
        let mut tape = Tape::new();
        let result = (self.decode_message)(&mut DecodeContext::default(), message, version, &mut reader, &mut tape);
        result.is_ok() && reader.remaining() == 0 && tape.faults().next().is_none()
    }
}

/// Whether a record starts like a metadata record that can have a secret. Such a record is hidden even if it is damaged, or its
/// version is unknown.
pub fn is_secret_metadata_record(fields: &RecordFields) -> bool {
    let (None, Some(value @ [1, record_type, ..4, ..])) = (fields.key, fields.value) else {
        return false;
    };
    value.len() >= MIN_SECRET_RECORD_SIZE && is_secret_type(*record_type)
}

fn is_secret_type(record_type: u8) -> bool {
    metadata_record_spec(record_type.into(), 0).is_some_and(|message| message.secret || message.configs)
}

/// Whether a metadata record with a secret may begin somewhere in `bytes`, which could not be split into records.
pub(in crate::decode) fn may_contain_secret_record(bytes: &[u8]) -> bool {
    let mut starts = bytes.windows(3);
    starts.any(|start| matches!(start, [1, record_type, 0] if is_secret_type(*record_type)))
}
