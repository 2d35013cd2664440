//! Counts the records that a client sends or gets in some batches. These are the records that the export has.

use std::ops::Range;

use super::cursor::RecordCursor;
use super::header::BatchHeader;
use super::layout::{CODEC_BITS, MAGIC_AT, RECORDS_AT, batch_size};
use crate::bytes::WorkBudget;
use crate::decode::compression::MAX_BATCH_SIZE;

/// The offsets that a client wants, as sorted ranges that do not overlap. A broker sends whole batches, so a client
/// discards the records before its fetch offset, and a share consumer those that it has not acquired.
pub(crate) type WantedOffsets = [Range<i64>];

/// All offsets, as for the batches of a producer.
pub const ALL_OFFSETS: Range<i64> = i64::MIN..i64::MAX;

/// Sorts ranges, and merges those that overlap.
pub fn wanted_offsets(mut ranges: Vec<Range<i64>>) -> Vec<Range<i64>> {
    ranges.sort_unstable_by_key(|range| range.start);
    ranges.dedup_by(|next, previous| {
        let overlaps = next.start <= previous.end;
        if overlaps {
            previous.end = previous.end.max(next.end);
        }
        overlaps
    });
    ranges
}

/// Counts the wanted records in `bytes`. `length` is the size of the batches on the wire. Transaction markers do not count.
///
/// A batch that the broker has cut off does not count, because the next response repeats it. Nor does one whose records
/// cannot be counted.
pub fn count_records(bytes: &[u8], length: u32, wanted: &WantedOffsets) -> u32 {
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
    /// The number of records with a wanted offset. Returns `None` if the header is truncated, or if the records have to
    /// be counted one by one and cannot be read.
    pub fn count_wanted(&self, wanted: &WantedOffsets) -> Option<u32> {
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
        let overlap = count_overlap(self.base_offset..self.next_offset, wanted);
        if wanted == [ALL_OFFSETS] {
            Some(count)
        } else if overlap == 0 || overlap == offsets || offsets <= u64::from(count) {
            // A count that exceeds the offsets of its batch is wrong.
            overlap.min(count.into()).try_into().ok()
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
    let mut budget = WorkBudget::of_message(batch.len());
    budget.bytes = budget.bytes.min(MAX_BATCH_SIZE);
    cursor.open(batch, &mut budget).ok()?;
    let mut count = 0;
    while let Some(record) = cursor.next_record() {
        let offset = record.ok()?.offset;
        let is_wanted = offset.is_none_or(|offset| count_overlap(offset..offset.saturating_add(1), wanted) > 0);
        count += u32::from(is_wanted);
    }
    Some(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The header of a batch of magic 2 at offset 0.
    fn header(last_offset_delta: i32, record_count: i32) -> Vec<u8> {
        let mut bytes = vec![0; RECORDS_AT];
        bytes[8..12].copy_from_slice(&(RECORDS_AT as i32 - 12).to_be_bytes());
        bytes[MAGIC_AT] = 2;
        bytes[23..27].copy_from_slice(&last_offset_delta.to_be_bytes());
        bytes[RECORDS_AT - 4..].copy_from_slice(&record_count.to_be_bytes());
        bytes
    }

    #[test]
    fn an_offset_in_several_ranges_counts_once() {
        let wanted = wanted_offsets(vec![8..9, 2..5, 0..4, 2..3]);
        assert_eq!(wanted, [0..5, 8..9]);
        assert_eq!(count_records(&header(9, 10), RECORDS_AT as u32, &wanted), 6);
    }

    #[test]
    fn a_consumer_gets_no_more_records_than_a_batch_has_offsets() {
        let wanted = 0..i64::MAX;
        assert_eq!(count_records(&header(2, i32::MAX), RECORDS_AT as u32, &[wanted]), 3);
    }
}
