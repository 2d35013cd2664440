//! Values over time, in bounded memory: when a series gets too long, its intervals become twice as long.

use std::collections::VecDeque;

use super::time::{TimeDelta, Timestamp};

/// The maximum number of intervals in a series.
pub(crate) const MAX_INTERVALS: usize = 256;
/// The length of the shortest ones. Twice that, and so on, gives whole seconds.
pub(crate) const MIN_STEP: TimeDelta = TimeDelta::from_millis(125);

/// What an interval holds.
pub(crate) trait Mergeable: Copy {
    /// What an interval holds in which there was this, and later that.
    fn merge(self, later: Self) -> Self;
}

/// Puts a value into an interval.
pub(crate) fn merge_into<T: Mergeable>(interval: &mut Option<T>, later: T) {
    *interval = Some(interval.map_or(later, |known| known.merge(later)));
}

/// The states of something within an interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StateSummary<S> {
    /// The greatest one. However short it was, a picture shows it.
    pub(crate) max: S,
    /// The last one.
    pub(crate) last: S,
}

impl<S: Copy> StateSummary<S> {
    /// One state.
    pub(crate) const fn new(state: S) -> StateSummary<S> {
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

/// Intervals of equal length. They begin at multiples of that since 1970, so those of two grids never overlap in part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeGrid {
    /// The length of an interval.
    pub(crate) step: TimeDelta,
    /// The number of the first one since 1970.
    first: i64,
    /// How many there are.
    pub(crate) len: usize,
}

impl TimeGrid {
    /// The finest grid with at most `most` intervals that covers two moments. Its step is `finest`, or twice that, and so on.
    pub(crate) fn covering(one: Timestamp, other: Timestamp, finest: TimeDelta, most: usize) -> TimeGrid {
        let mut step = finest;
        loop {
            let [first, last] = [one.min(other), one.max(other)].map(|time| time.0.div_euclid(step.0));
            if last - first < most as i64 {
                return TimeGrid {
                    step,
                    first,
                    len: (last - first) as usize + 1,
                };
            }
            step = step * 2;
        }
    }

    /// When an interval begins.
    pub(crate) fn start_of(self, place: usize) -> Timestamp {
        Timestamp((self.step * (self.first + place as i64)).0)
    }

    /// The interval of a moment, if the grid covers it.
    fn index_of(self, time: Timestamp) -> Option<usize> {
        usize::try_from(time.0.div_euclid(self.step.0) - self.first)
            .ok()
            .filter(|place| *place < self.len)
    }
}

/// A value for each interval in which there was one.
#[derive(Clone, Debug)]
pub(crate) struct TimeSeries<T> {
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
    /// Adds a value. Times may come in any order.
    pub(crate) fn add(&mut self, time: Timestamp, value: T) {
        let place = self.grid.index_of(time).unwrap_or_else(|| self.grow_to_cover(time));
        merge_into(&mut self.values[place], value);
    }

    /// Whether the interval of a moment has a value.
    pub(crate) fn has_value_at(&self, time: Timestamp) -> bool {
        self.grid
            .index_of(time)
            .is_some_and(|place| self.values[place].is_some())
    }

    /// Grows, and returns the interval of a moment.
    fn grow_to_cover(&mut self, time: Timestamp) -> usize {
        let [first, last] = match self.grid.len {
            0 => [time; 2],
            len => [self.grid.start_of(0).min(time), self.grid.start_of(len - 1).max(time)],
        };
        let grid = TimeGrid::covering(first, last, self.grid.step, MAX_INTERVALS);
        if (grid.step, grid.first) == (self.grid.step, self.grid.first) {
            self.values.resize(grid.len, None);
        } else {
            self.values = self.resample(grid).into();
        }
        self.grid = grid;
        grid.index_of(time).expect("the grid was made for it")
    }

    /// The values in the intervals of another grid. Those outside of it count for its first or last interval.
    pub(crate) fn resample(&self, grid: TimeGrid) -> Vec<Option<T>> {
        let mut all = vec![None; grid.len];
        for (place, value) in self
            .values
            .iter()
            .enumerate()
            .filter_map(|(place, value)| Some((place, (*value)?)))
        {
            let start = self.grid.start_of(place);
            let nearest = if start < grid.start_of(0) { 0 } else { grid.len - 1 };
            merge_into(&mut all[grid.index_of(start).unwrap_or(nearest)], value);
        }
        all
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
        (0..1000).for_each(|second| series.add(Timestamp::from_secs(second), 1));
        assert_eq!(
            (series.grid.step, series.resample(series.grid)),
            (TimeDelta::from_secs(4), vec![Some(4); 250])
        );
    }

    #[test]
    fn any_time_has_an_interval() {
        let mut series = TimeSeries::default();
        [0, i64::MAX, -1, i64::MIN, i64::MIN + 1]
            .into_iter()
            .for_each(|time| series.add(Timestamp(time), 1));
        assert!(series.values.len() <= MAX_INTERVALS);
        assert_eq!(
            series.resample(TimeGrid::covering(Timestamp(0), Timestamp(0), MIN_STEP, 2)),
            [Some(5)]
        );
    }
}
