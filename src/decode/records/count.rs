//! Counts the records that a client sends or gets in some batches. These are the records that the export has.

use std::ops::Range;

use super::cursor::RecordCursor;
use super::header::BatchHeader;
use super::layout::{CODEC_BITS, MAGIC_AT, RECORDS_AT, batch_size};
use crate::bytes::budget::WorkBudget;

/// The offsets that a client wants, as sorted ranges that do not overlap. A broker sends whole batches, so a client
/// discards the records before its fetch offset, and a share consumer those that it has not acquired.
pub(crate) type WantedOffsets = [Range<i64>];

/// All offsets, as for the batches of a producer.
pub(crate) const ALL_OFFSETS: Range<i64> = i64::MIN..i64::MAX;

/// Counts the wanted records in `bytes`. `length` is the size of the batches on the wire. Transaction markers do not count.
///
/// A batch that the broker has cut off does not count, because the next response repeats it. Nor does one whose records
/// cannot be counted.
pub(crate) fn count_records(bytes: &[u8], length: u32, wanted: &WantedOffsets) -> u32 {
    let mut at = 0;
    let mut total = 0_u32;
    while let Some(size) = bytes.get(at..).and_then(batch_size) {
        if at + size > length as usize {
            break;
        }
        let captured = &bytes[at..bytes.len().min(at + size)];
        at += size;

        let Some(header) = BatchHeader::parse(captured) else {
            break;
        };
        if !header.is_control {
            total = total.saturating_add(header.count_wanted(wanted).unwrap_or(0));
        }
    }
    total
}

impl BatchHeader<'_> {
    /// The number of records with a wanted offset. Returns `None` if that takes the records, and they cannot be read.
    pub(crate) fn count_wanted(&self, wanted: &WantedOffsets) -> Option<u32> {
        let batch = self.captured;
        let is_legacy = batch[MAGIC_AT] < 2;
        if is_legacy && i64::from(*batch.get(MAGIC_AT + 1)?) & CODEC_BITS != 0 {
            return count_one_by_one(batch, wanted);
        }
        if !is_legacy && batch.len() < RECORDS_AT {
            return None;
        }

        let count = self.record_count();
        let offsets = self.next_offset.abs_diff(self.base_offset);
        let wanted_offsets = count_overlap(self.base_offset..self.next_offset, wanted);
        if wanted_offsets == offsets || wanted == [ALL_OFFSETS] {
            Some(count)
        } else if wanted_offsets == 0 || offsets == u64::from(count) {
            wanted_offsets.try_into().ok()
        } else {
            // Compaction has removed records, and the header does not say which.
            count_one_by_one(batch, wanted)
        }
    }
}

/// The number of wanted offsets in a range.
fn count_overlap(offsets: Range<i64>, wanted: &WantedOffsets) -> u64 {
    let first = wanted.partition_point(|range| range.end <= offsets.start);
    let overlapping = wanted[first..].iter().take_while(|range| range.start < offsets.end);
    let lengths = overlapping.map(|range| range.end.min(offsets.end).abs_diff(range.start.max(offsets.start)));
    lengths.fold(0, u64::saturating_add)
}

fn count_one_by_one(batch: &[u8], wanted: &WantedOffsets) -> Option<u32> {
    let mut cursor = RecordCursor::default();
    cursor.open(batch, &mut WorkBudget::of_message(batch.len())).ok()?;
    let mut count = 0;
    while let Some(record) = cursor.next_record() {
        let offset = record.ok()?.offset;
        let is_wanted = offset.is_none_or(|offset| count_overlap(offset..offset.saturating_add(1), wanted) > 0);
        count += u32::from(is_wanted);
    }
    Some(count)
}
