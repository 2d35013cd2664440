//! The axis of time that the lanes and the charts share.

use crate::bytes::time::{Span, Timestamp};
use crate::report::Report;
use crate::report::text::lines::Clock;

/// The times of a capture, from left to right.
#[derive(Clone, Copy, Debug)]
pub(super) struct Axis {
    start: Timestamp,
    /// Its length.
    span: Span,
}

impl Axis {
    /// The axis of a report, if it has intervals. It is as long as they are.
    pub(super) fn of(Report { timeline, .. }: &Report) -> Option<Axis> {
        let (first, last) = timeline.intervals.first().zip(timeline.intervals.last())?;
        let span = last.start - first.start + Span((timeline.interval * 1e9) as i64);
        (span > Span::ZERO).then_some(Axis { start: first.start, span })
    }

    /// Where a moment is, from 0 to 100.
    pub(super) fn percent(&self, time: Timestamp) -> f64 {
        ((time - self.start).seconds() * 100.0 / self.span.seconds()).clamp(0.0, 100.0)
    }

    /// At most so many round times, each with its place. None is so far right that its text has no room.
    pub(super) fn ticks(&self, most: i64) -> Vec<(f64, String)> {
        const DAY: i64 = 86_400;
        let round = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200];
        let days = std::iter::successors(Some(DAY), |step| step.checked_mul(2));
        let step =
            round.into_iter().chain(days).map(Span::secs).find(|step| *step * most >= self.span).unwrap_or(Span::MAX);
        let first = Timestamp(self.start.0.div_euclid(step.0).saturating_mul(step.0));
        let label = |time: Timestamp| match step < Span::secs(DAY) {
            true => Clock { has_date: false }.seconds(time),
            false => time.date_time().date().to_string(),
        };
        let times = (0..=most).map(|place| first + step * place).filter(|time| *time >= self.start);
        times.map(|time| (self.percent(time), label(time))).filter(|(at, _)| *at <= 94.0).collect()
    }
}
