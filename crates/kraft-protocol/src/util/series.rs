//! Time series in bounded memory: when a series gets too long, its intervals double in length.

use std::collections::VecDeque;

use super::time::{TimeDelta, Timestamp};

/// The maximum number of intervals in a series.
pub const MAX_INTERVALS: usize = 256;
/// The length of the shortest interval. Repeated doubling gives whole seconds.
pub const MIN_STEP: TimeDelta = TimeDelta::from_millis(125);

/// A value that can be aggregated over an interval.
pub trait Mergeable: Copy {
    /// Combines this value with a later one from the same interval.
    fn merge(self, later: Self) -> Self;
}

/// Merges a value into an interval, which may still be empty.
pub fn merge_into<T: Mergeable>(interval: &mut Option<T>, later: T) {
    *interval = match *interval {
        Some(earlier) => Some(earlier.merge(later)),
        None => Some(later),
    };
}

/// The states that something went through within one interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateSummary<S> {
    /// The greatest state. Charts show it, however briefly it lasted.
    pub max: S,
    /// The state at the end of the interval.
    pub last: S,
}

impl<S: Copy> StateSummary<S> {
    /// The summary of a single state.
    pub const fn new(state: S) -> StateSummary<S> {
        StateSummary {
            max: state,
            last: state,
        }
    }
}

impl<S: Copy + Ord> Mergeable for StateSummary<S> {
    fn merge(self, later: StateSummary<S>) -> StateSummary<S> {
        StateSummary {
            max: self.max.max(later.max),
            last: later.last,
        }
    }
}

/// Consecutive intervals of equal length. They are aligned to multiples of that length since the Unix epoch, so the
/// intervals of two grids never overlap partially.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeGrid {
    /// The length of an interval.
    pub step: TimeDelta,
    /// The start of the first interval, in steps since the Unix epoch.
    first: i64,
    /// The number of intervals.
    pub len: usize,
}

impl TimeGrid {
    /// Returns the finest grid with at most `max_len` intervals that covers both times, which may be in either order.
    /// Its step is `min_step` times a power of two.
    pub fn covering(one: Timestamp, other: Timestamp, min_step: TimeDelta, max_len: usize) -> TimeGrid {
        let start = one.min(other);
        let end = one.max(other);
        let mut step = min_step;
        loop {
            let first = start.0.div_euclid(step.0);
            let last = end.0.div_euclid(step.0);
            if last - first < max_len as i64 {
                return TimeGrid {
                    step,
                    first,
                    len: (last - first) as usize + 1,
                };
            }
            step = step * 2;
        }
    }

    /// The start of the interval with this index.
    pub fn start_of(self, index: usize) -> Timestamp {
        let since_epoch = self.step * (self.first + index as i64);
        Timestamp(since_epoch.0)
    }

    /// The index of the interval that contains `time`, or `None` if the grid does not cover it.
    fn index_of(self, time: Timestamp) -> Option<usize> {
        let index = usize::try_from(time.0.div_euclid(self.step.0) - self.first).ok()?;
        if index < self.len { Some(index) } else { None }
    }
}

/// Values aggregated by interval. The series has at most [`MAX_INTERVALS`] intervals, some of which may be empty.
#[derive(Clone, Debug)]
pub struct TimeSeries<T> {
    grid: TimeGrid,
    values: VecDeque<Option<T>>,
}

impl<T> Default for TimeSeries<T> {
    fn default() -> TimeSeries<T> {
        TimeSeries {
            grid: TimeGrid {
                step: MIN_STEP,
                first: 0,
                len: 0,
            },
            values: VecDeque::new(),
        }
    }
}

impl<T: Mergeable> TimeSeries<T> {
    /// Merges a value into the interval that contains `time`. Times may come in any order.
    pub fn add(&mut self, time: Timestamp, value: T) {
        let index = match self.grid.index_of(time) {
            Some(index) => index,
            None => self.grow_to_cover(time),
        };
        merge_into(&mut self.values[index], value);
    }

    /// Whether the interval that contains `time` has a value.
    pub fn has_value_at(&self, time: Timestamp) -> bool {
        self.grid
            .index_of(time)
            .is_some_and(|index| self.values[index].is_some())
    }

    /// Extends or coarsens the grid until it covers `time`. Returns the index of the interval that contains it.
    fn grow_to_cover(&mut self, time: Timestamp) -> usize {
        let mut first = time;
        let mut last = time;
        if self.grid.len > 0 {
            first = first.min(self.grid.start_of(0));
            last = last.max(self.grid.start_of(self.grid.len - 1));
        }

        let grid = TimeGrid::covering(first, last, self.grid.step, MAX_INTERVALS);
        if grid.step == self.grid.step && grid.first == self.grid.first {
            self.values.resize(grid.len, None);
        } else {
            self.values = self.resample(grid).into();
        }
        self.grid = grid;
        grid.index_of(time).expect("the new grid covers the time")
    }

    /// Aggregates the values by the intervals of another grid. Values outside it go into its first or last interval.
    pub fn resample(&self, grid: TimeGrid) -> Vec<Option<T>> {
        let mut resampled = vec![None; grid.len];
        for (index, value) in self.values.iter().enumerate() {
            let Some(value) = *value else { continue };
            let start = self.grid.start_of(index);
            let nearest = if start < grid.start_of(0) { 0 } else { grid.len - 1 };
            let new_index = grid.index_of(start).unwrap_or(nearest);
            merge_into(&mut resampled[new_index], value);
        }
        resampled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Mergeable for u32 {
        fn merge(self, later: u32) -> u32 {
            self + later
        }
    }

    #[test]
    fn a_long_series_gets_longer_intervals_and_loses_nothing() {
        let mut series = TimeSeries::default();
        for second in 0..1000 {
            series.add(Timestamp::from_secs(second), 1);
        }
        assert_eq!(series.grid.step, TimeDelta::from_secs(4));
        assert_eq!(series.resample(series.grid), vec![Some(4); 250]);
    }

    #[test]
    fn any_time_has_an_interval() {
        let mut series = TimeSeries::default();
        for time in [0, i64::MAX, -1, i64::MIN, i64::MIN + 1] {
            series.add(Timestamp(time), 1);
        }
        assert!(series.values.len() <= MAX_INTERVALS);
        assert_eq!(
            series.resample(TimeGrid::covering(Timestamp(0), Timestamp(0), MIN_STEP, 2)),
            [Some(5)]
        );
    }
}
