//! A set of offsets, stored as a limited number of ranges.

use std::ops::Range;

use smallvec::SmallVec;

/// The maximum number of ranges. A consumer that never seeks needs one.
const MAX_RANGES: usize = 16;

/// A set of offsets.
#[derive(Clone, Debug, Default)]
pub struct OffsetRanges {
    /// In ascending order, and neither overlapping nor adjacent.
    ranges: SmallVec<Range<i64>, 1>,
    /// The end of the ranges that had to be forgotten. Nothing is known about the offsets before it.
    forgotten_until: Option<i64>,
}

impl OffsetRanges {
    /// The number of offsets in `range` that the set has. Returns `None` if that is no longer known.
    pub fn overlap(&self, range: &Range<i64>) -> Option<u64> {
        if self.forgotten_until.is_some_and(|end| range.start < end) {
            return None;
        }
        let mut count = 0;
        for known in &self.ranges {
            let common = known.start.max(range.start)..known.end.min(range.end);
            if !common.is_empty() {
                count += common.end.abs_diff(common.start);
            }
        }
        Some(count)
    }

    /// Adds the offsets in `range`.
    pub fn insert(&mut self, mut range: Range<i64>) {
        if range.is_empty() {
            return;
        }
        if let Some(last) = self.ranges.last_mut().filter(|last| last.end == range.start) {
            last.end = range.end;
            return;
        }
        self.ranges.retain(|known| {
            let is_apart = known.end < range.start || range.end < known.start;
            if !is_apart {
                range = known.start.min(range.start)..known.end.max(range.end);
            }
            is_apart
        });
        let index = self.ranges.partition_point(|known| known.start < range.start);
        self.ranges.insert(index, range);
        if self.ranges.len() > MAX_RANGES {
            self.forgotten_until = self.forgotten_until.max(Some(self.ranges.remove(0).end));
        }
    }

    /// Removes the offsets from `end` on.
    pub fn truncate(&mut self, end: i64) {
        self.ranges.retain(|range| range.start < end);
        if let Some(last) = self.ranges.last_mut() {
            last.end = last.end.min(end);
        }
        self.forgotten_until = self.forgotten_until.map(|until| until.min(end));
    }

    /// The number of offsets from `start` on that the set is known to have.
    pub fn count_from(&self, start: i64) -> u64 {
        let later = self.ranges.iter().filter(|range| range.end > start);
        later.map(|range| range.end.abs_diff(range.start.max(start))).sum()
    }

    /// The number of offsets in `range` that the set lacks. Returns `None` if that is no longer known.
    pub fn missing(&self, range: &Range<i64>) -> Option<u64> {
        if range.is_empty() {
            return Some(0);
        }
        Some(range.end.abs_diff(range.start) - self.overlap(range)?)
    }

    /// Whether the set has all offsets from its lowest one up to `end`.
    pub fn is_contiguous_until(&self, end: i64) -> bool {
        let reaches = |first: &Range<i64>| first.end >= end || first.start >= end;
        self.forgotten_until.is_none() && self.ranges.first().is_none_or(reaches)
    }

    /// The offset after the highest one in the set. Returns `None` if the set is empty.
    pub fn end(&self) -> Option<i64> {
        self.ranges.last().map(|range| range.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_and_adjacent_ranges_are_joined() {
        let mut set = OffsetRanges::default();
        for range in [10..20, 30..40, 20..25, 24..31] {
            set.insert(range);
        }
        assert_eq!(
            (set.ranges.len(), set.overlap(&(0..100)), set.end()),
            (1, Some(30), Some(40))
        );
    }

    #[test]
    fn a_truncation_keeps_the_offsets_below_it() {
        let mut set = OffsetRanges::default();
        for range in [10..20, 30..40, 50..60] {
            set.insert(range);
        }
        assert_eq!((set.count_from(35), set.missing(&(15..35))), (15, Some(10)));
        assert_eq!([20, 21].map(|end| set.is_contiguous_until(end)), [true, false]);
        set.truncate(35);
        assert_eq!((set.end(), set.count_from(0)), (Some(35), 15));
    }

    #[test]
    fn beyond_the_limit_the_overlap_is_unknown() {
        let mut set = OffsetRanges::default();
        for start in (0..200).step_by(10) {
            set.insert(start..start + 5);
        }
        assert_eq!([set.overlap(&(0..5)), set.overlap(&(180..200))], [None, Some(10)]);
    }
}
