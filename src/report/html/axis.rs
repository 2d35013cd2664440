//! The axis of time that the lanes and the charts share.

use crate::bytes::time::{TimeDelta, Timestamp};
use crate::report::Report;
use crate::report::text::lines::TimeFormat;

/// The times of a capture, from left to right.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimeAxis {
    start: Timestamp,
    /// Its length.
    span: TimeDelta,
}

impl TimeAxis {
    /// The axis of a report, if it has intervals. It is as long as they are.
    pub(super) fn new(Report { timeline, .. }: &Report) -> Option<TimeAxis> {
        let (first, last) = timeline.intervals.first().zip(timeline.intervals.last())?;
        let span = last.start - first.start + TimeDelta((timeline.interval * 1e9) as i64);
        (span > TimeDelta::ZERO).then_some(TimeAxis {
            start: first.start,
            span,
        })
    }

    /// Where a moment is, from 0 to 100.
    pub(super) fn percent(&self, time: Timestamp) -> f64 {
        ((time - self.start).as_secs_f64() * 100.0 / self.span.as_secs_f64()).clamp(0.0, 100.0)
    }

    /// At most so many round times, each with its place. None is so far right that its text has no room.
    pub(super) fn ticks(&self, most: i64) -> Vec<(f64, String)> {
        const DAY: i64 = 86_400;
        let round = [
            1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200,
        ];
        let days = std::iter::successors(Some(DAY), |step| step.checked_mul(2));
        let step = round
            .into_iter()
            .chain(days)
            .map(TimeDelta::from_secs)
            .find(|step| *step * most >= self.span)
            .unwrap_or(TimeDelta::MAX);
        let first = Timestamp(self.start.0.div_euclid(step.0).saturating_mul(step.0));
        let label = |time: Timestamp| match step < TimeDelta::from_secs(DAY) {
            true => TimeFormat { has_date: false }.seconds(time),
            false => time.date_time().date().to_string(),
        };
        let times = (0..=most)
            .map(|place| first + step * place)
            .filter(|time| *time >= self.start);
        times
            .map(|time| (self.percent(time), label(time)))
            .filter(|(at, _)| *at <= 94.0)
            .collect()
    }
}
