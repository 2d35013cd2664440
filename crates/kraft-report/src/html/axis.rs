//! The time axis that the lanes and the charts share.

use kraft_protocol::util::{TimeDelta, Timestamp};

use crate::Report;
use crate::text::lines::TimeFormat;

/// The tick intervals below one day, in seconds. Longer intervals are 1, 2, 4, ... days.
const TICK_INTERVALS: [i64; 17] = [
    1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200,
];
const SECONDS_PER_DAY: i64 = 86_400;

/// A label further to the right than this percentage would not fit on the page.
const MAX_TICK_PERCENT: f64 = 94.0;

/// Maps the time of a capture to the width of the page.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimeAxis {
    start: Timestamp,
    duration: TimeDelta,
}

/// A labeled mark on the time axis.
pub(super) struct AxisTick {
    /// The position, from 0 to 100.
    pub(super) percent: f64,
    /// The time of day, or the date.
    pub(super) label: String,
}

impl TimeAxis {
    /// The axis that covers the intervals of a report. Returns `None` if it has none.
    pub(super) fn new(report: &Report) -> Option<TimeAxis> {
        let timeline = &report.timeline;
        let start = timeline.intervals.first()?.start;
        let last_start = timeline.intervals.last()?.start;
        let duration = last_start - start + TimeDelta((timeline.interval * 1e9) as i64);
        if duration <= TimeDelta::ZERO {
            return None;
        }
        Some(TimeAxis { start, duration })
    }

    /// The position of a time, from 0 to 100.
    pub(super) fn percent(&self, time: Timestamp) -> f64 {
        let elapsed = (time - self.start).as_secs_f64();
        (elapsed * 100.0 / self.duration.as_secs_f64()).clamp(0.0, 100.0)
    }

    /// Up to `max_ticks` marks at round times.
    pub(super) fn ticks(&self, max_ticks: i64) -> Vec<AxisTick> {
        let interval = self.tick_interval(max_ticks);
        let first = Timestamp(self.start.0.div_euclid(interval.0).saturating_mul(interval.0));

        let mut ticks = Vec::new();
        for index in 0..=max_ticks {
            let time = first + interval * index;
            let percent = self.percent(time);
            if time < self.start || percent > MAX_TICK_PERCENT {
                continue;
            }
            let label = if interval < TimeDelta::from_secs(SECONDS_PER_DAY) {
                TimeFormat { has_date: false }.seconds(time)
            } else {
                time.date_time().date().to_string()
            };
            ticks.push(AxisTick { percent, label });
        }
        ticks
    }

    /// The shortest round interval with which `max_ticks` marks cover the axis.
    fn tick_interval(&self, max_ticks: i64) -> TimeDelta {
        let days = std::iter::successors(Some(SECONDS_PER_DAY), |seconds| seconds.checked_mul(2));
        TICK_INTERVALS
            .into_iter()
            .chain(days)
            .map(TimeDelta::from_secs)
            .find(|interval| *interval * max_ticks >= self.duration)
            .unwrap_or(TimeDelta::MAX)
    }
}
