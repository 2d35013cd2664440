//! Reduces records to small values by which the ledger recognizes them when they are sent again or fetched.

use std::hash::{BuildHasher, Hasher};
use std::num::NonZeroU64;

use foldhash::quality::RandomState;

use super::cursor::{RawRecord, RecordCursor};
use super::header::{BatchHeader, RecordFields, batch_headers};
use crate::bytes::{DecompressedBatches, WorkBudget};
use crate::decode::compression::MAX_BATCH_SIZE;
use crate::util::text::FILLER;

/// What an extract puts before the filler, to show that a key, a value or a header names a schema.
const MADE_UP_PREFIXES: [&[u8]; 7] = [
    &[0, 0, 0, 0, 1],
    &[0, 0, 0, 1, 0, 0],
    &[0, 0, 0, 0, 0, 0, 0, 0, 1],
    b"\x03\0",
    b"\xc3\x01",
    b"Obj\x01",
    &[1],
];

const LONGEST_PREFIX: usize = 9;

/// What the ledger knows of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordDigest {
    /// A hash of the key, the value and the headers, with a random key. No output may contain it. `None` if the record is
    /// only filler, or if contents are not read.
    pub content: Option<NonZeroU64>,
    /// The producer's timestamp in milliseconds; `None` if there is none, or if the broker has replaced it.
    pub timestamp: Option<NonZeroU64>,
    /// The size of the key, and that of the value and the headers together, in bytes.
    pub sizes: [u32; 2],
}

impl RecordDigest {
    /// Converts a timestamp. A value that is not positive means that there is none.
    pub fn timestamp_of(millis: i64) -> Option<NonZeroU64> {
        NonZeroU64::new(millis.try_into().ok()?)
    }

    /// Whether the record has a key, which decides its partition.
    pub const fn has_key(&self) -> bool {
        self.sizes[0] > 0
    }
}

/// The places from which the records of compressed batches may come.
#[derive(Debug)]
pub struct Decompression<'a> {
    /// The batches of the message that were already decompressed.
    pub kept: Option<&'a DecompressedBatches>,
    /// The work that may be done for the others; `None` if they stay unread.
    pub budget: Option<WorkBudget>,
}

/// Makes digests. Only those of one digester can be compared.
#[derive(Debug, Default)]
pub struct RecordDigester {
    /// Whether digests have no content.
    pub skips_content: bool,
    hasher: RandomState,
    cursor: RecordCursor,
}

impl RecordDigester {
    /// Calls `visit` with the offset and the digest of each record in the complete batches at the start of `bytes`.
    /// Returns false if a batch cannot be read, or if its records are not those that were sent.
    pub fn visit(
        &mut self,
        bytes: &[u8],
        source: &mut Decompression,
        mut visit: impl FnMut(Option<i64>, RecordDigest),
    ) -> bool {
        let is_whole = batch_headers(bytes).all(|batch| self.visit_batch(&batch, source, &mut visit).is_some());
        self.cursor.release();
        is_whole
    }

    fn visit_batch(
        &mut self,
        batch: &BatchHeader,
        source: &mut Decompression,
        visit: &mut impl FnMut(Option<i64>, RecordDigest),
    ) -> Option<()> {
        let mut budget = source.budget.unwrap_or_default();
        let spared = budget.bytes.saturating_sub(MAX_BATCH_SIZE);
        budget.bytes -= spared;
        let mut newest = None;
        let mut has_content = self.skips_content;
        // Each record has its own offset, so no real batch compresses to less than a byte for each.
        let mut room = batch.captured.len();
        let result = self.cursor.visit(batch.captured, source.kept, &mut budget, |record| {
            room = room.checked_sub(1)?;
            let is_hashed = !self.skips_content && !is_filler(&record.fields);
            newest = newest.max(record.time.map(|time| time.millis));
            has_content |= is_hashed;
            visit(record.offset, digest_of(record, is_hashed.then_some(&self.hasher)));
            Some(())
        });
        budget.bytes += spared;
        source.budget = source.budget.and(Some(budget));
        // If the filler of an extract does not fit into a compressed batch, its records are made up.
        let is_made_up = !has_content && batch.codec().is_some() && newest != batch.max_timestamp();
        result.filter(|()| !is_made_up)
    }
}

#[inline(always)]
fn digest_of(record: &RawRecord, hasher: Option<&RandomState>) -> RecordDigest {
    let RecordFields { key, value, headers } = record.fields;
    let size = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let created = record.time.filter(|time| !time.is_log_append_time);
    RecordDigest {
        content: hasher.map(|hasher| hash_of(&record.fields, hasher)),
        timestamp: created.and_then(|time| RecordDigest::timestamp_of(time.millis)),
        sizes: [size(key) as u32, (size(value) + headers.len()) as u32],
    }
}

#[inline(always)]
fn hash_of(fields: &RecordFields, key: &RandomState) -> NonZeroU64 {
    let length = |bytes: Option<&[u8]>| bytes.map_or(u64::from(u32::MAX), |bytes| bytes.len() as u64);
    let mut hasher = key.build_hasher();
    hasher.write_u64(length(fields.key) << 32 | length(fields.value));
    // Most records have no headers, and their count is then the only byte.
    let headers = Some(fields.headers).filter(|headers| headers.len() > 1);
    for bytes in [fields.key, fields.value, headers].into_iter().flatten() {
        hasher.write(bytes);
    }
    NonZeroU64::MIN | hasher.finish()
}

/// Whether an extract may have overwritten a record, so that it equals all others of its size.
#[inline(always)]
fn is_filler(fields: &RecordFields) -> bool {
    let [key, value] = [fields.key, fields.value].map(Option::unwrap_or_default);
    // The last byte decides for almost all records.
    if value.len() > LONGEST_PREFIX && value.last() != Some(&FILLER) {
        return false;
    }
    is_overwritten(value) && is_overwritten(key) && has_only_filler(fields)
}

/// For a record whose key and value are overwritten: whether its headers are, too, and whether it has any bytes at all.
fn has_only_filler(fields: &RecordFields) -> bool {
    let [key, value] = [fields.key, fields.value].map(Option::unwrap_or_default);
    let mut has_bytes = !key.is_empty() || !value.is_empty();
    let mut is_all_overwritten = true;
    fields.visit_headers(|_, value| {
        has_bytes = true;
        is_all_overwritten &= is_overwritten(value.unwrap_or_default());
    });
    has_bytes && is_all_overwritten
}

#[inline]
fn is_overwritten(bytes: &[u8]) -> bool {
    let Some(last) = bytes.iter().rposition(|byte| *byte != FILLER) else {
        return true;
    };
    last < LONGEST_PREFIX && MADE_UP_PREFIXES.contains(&&bytes[..=last])
}
