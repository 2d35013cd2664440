//! Counts the records in a `records` field, for summaries.

use super::layout::{ATTRIBUTES_AT, CODEC_BITS, CONTROL_BIT, LAST_OFFSET_DELTA_AT, MAGIC_AT, RECORD_COUNT_AT};
use super::layout::{batch_size, bytes_at};

/// The offsets from `first` to `last`, including both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OffsetRange {
    /// The lowest offset.
    pub(crate) first: i64,
    /// The highest offset.
    pub(crate) last: i64,
}

impl OffsetRange {
    /// The range from `first` to `first + last_delta`.
    pub(crate) fn new(first: i64, last_delta: i64) -> OffsetRange {
        OffsetRange {
            first,
            last: first.saturating_add(last_delta.max(0)),
        }
    }
}

/// The content of the complete batches in a `records` field.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecordTally {
    /// The number of records with data, including those of aborted transactions.
    pub records: u64,
    /// The number of control records, such as the markers that end transactions.
    pub(crate) control_records: u64,
    /// The offsets that the batches cover. A compacted batch has fewer records than offsets.
    pub(crate) offsets: Option<OffsetRange>,
}

impl RecordTally {
    /// Reads the headers of the batches in the content of a field. A batch that the broker has cut off does not count.
    ///
    /// Returns `None` if the headers do not tell: one is invalid, or belongs to compressed messages of magic 0 or 1, which
    /// have no count.
    pub fn from_headers(mut content: &[u8]) -> Option<RecordTally> {
        let mut tally = RecordTally::default();
        while content.len() > MAGIC_AT {
            let Some((batch, rest)) = content.split_at_checked(batch_size(content)?) else {
                break;
            };
            tally.add_header(batch)?;
            content = rest;
        }
        Some(tally)
    }

    fn add_header(&mut self, batch: &[u8]) -> Option<()> {
        let base_offset = i64::from_be_bytes(bytes_at(batch, 0)?);
        match *batch.get(MAGIC_AT..MAGIC_AT + 2)? {
            [0 | 1, attributes] if i64::from(attributes) & CODEC_BITS == 0 => {
                self.add(1, false, Some(OffsetRange::new(base_offset, 0)));
            }
            [2, _] => {
                let attributes = i64::from(u16::from_be_bytes(bytes_at(batch, ATTRIBUTES_AT)?));
                let last_delta = i32::from_be_bytes(bytes_at(batch, LAST_OFFSET_DELTA_AT)?);
                let count = u32::try_from(i32::from_be_bytes(bytes_at(batch, RECORD_COUNT_AT)?)).ok()?;
                let offsets = OffsetRange::new(base_offset, last_delta.into());
                self.add(count.into(), attributes & CONTROL_BIT != 0, Some(offsets));
            }
            _ => return None,
        }
        Some(())
    }

    /// Adds records that follow the previous ones.
    pub(crate) fn add(&mut self, count: u64, is_control: bool, offsets: Option<OffsetRange>) {
        if is_control {
            self.control_records += count;
        } else {
            self.records += count;
        }
        if let Some(OffsetRange { first, last }) = offsets {
            let earlier = self.offsets.get_or_insert(OffsetRange { first, last });
            earlier.first = earlier.first.min(first);
            earlier.last = earlier.last.max(last);
        }
    }

    /// Whether there are no records of any kind.
    pub(crate) fn is_empty(&self) -> bool {
        self.records == 0 && self.control_records == 0
    }
}
