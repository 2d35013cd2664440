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
    fn beyond_the_limit_the_overlap_is_unknown() {
        let mut set = OffsetRanges::default();
        for start in (0..200).step_by(10) {
            set.insert(start..start + 5);
        }
        assert_eq!([set.overlap(&(0..5)), set.overlap(&(180..200))], [None, Some(10)]);
    }
}
