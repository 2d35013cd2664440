//! Records, errors, response times and lags, interval by interval.

use std::cmp::Reverse;

use super::{GroupLag, Interval};
use crate::bytes::name::Name;
use crate::bytes::series::{Mergeable, TimeGrid, TimeSeries};
use crate::bytes::time::TimeDelta;
use crate::report::entry::build_text;
use crate::report::selection::{Selection, TappedPdu};
use crate::state::State;
use crate::state::group::LagValue;

/// The number of groups whose lag one chart can show.
const MOST_LAGS: usize = 5;

/// What is counted in an interval.
#[derive(Clone, Copy, Debug, Default)]
struct IntervalTotals {
    /// Negative if records of an earlier interval are refused.
    written: i64,
    read: u64,
    errors: u64,
    calls: i64,
    time: TimeDelta,
    longest: TimeDelta,
}

impl Mergeable for IntervalTotals {
    fn merge(self, later: IntervalTotals) -> IntervalTotals {
        IntervalTotals {
            written: self.written + later.written,
            read: self.read + later.read,
            errors: self.errors + later.errors,
            calls: self.calls + later.calls,
            time: self.time + later.time,
            longest: self.longest.max(later.longest),
        }
    }
}

/// The sums of all intervals.
#[derive(Debug, Default)]
pub(super) struct MetricsBuilder {
    sums: TimeSeries<IntervalTotals>,
    /// The records that were written and read up to the last PDU.
    records: (u64, u64),
}

impl MetricsBuilder {
    /// Counts the PDU that a selection has just got.
    pub(super) fn add_pdu(&mut self, seen: &TappedPdu, selection: &Selection) {
        let written = selection.records_produced;
        let read = selection.records_consumed;
        let before = std::mem::replace(&mut self.records, (written, read));
        let time = seen.latency().filter(|_| !seen.is_replication());
        let sums = IntervalTotals {
            written: written.wrapping_sub(before.0) as i64,
            read: read - before.1,
            errors: seen.traffic.error.is_some().into(),
            calls: time.is_some().into(),
            time: time.unwrap_or_default(),
            longest: time.unwrap_or_default(),
        };
        self.sums.add(seen.frame_ref.time, sums);
    }

    /// The intervals of a grid.
    pub(super) fn intervals(&self, grid: TimeGrid) -> Vec<Interval> {
        let mut refused = 0;
        let interval = |(place, sums): (usize, Option<IntervalTotals>)| {
            let IntervalTotals {
                written,
                read,
                errors,
                calls,
                time,
                longest,
            } = sums.unwrap_or_default();
            // Refused records are taken from the last intervals in which some were written.
            let written = written + refused;
            refused = written.min(0);
            Interval {
                start: grid.start_of(place),
                records_produced: written.max(0) as u64,
                records_consumed: read,
                errors,
                mean_latency: (calls > 0).then(|| (time / calls).as_secs_f64()),
                max_latency: (calls > 0).then(|| longest.as_secs_f64()),
            }
        };
        let mut all: Vec<Interval> = self
            .sums
            .resample(grid)
            .into_iter()
            .enumerate()
            .rev()
            .map(interval)
            .collect();
        all.reverse();
        all
    }
}

/// The largest lags of these groups. Each ends with the lag that the table of groups has.
pub(super) fn lags(groups: impl Iterator<Item = Name>, grid: TimeGrid, state: &State) -> Vec<GroupLag> {
    let lag_of = |name| {
        let group = state.groups.get(&name)?;
        let course = group.history.as_ref()?;
        let mut lags = course.lags.clone();
        lags.add(course.last_consumed_at?, LagValue(group.lag()?));
        let mut lag: Vec<Option<i64>> = lags.resample(grid).into_iter().map(|lag| Some(lag?.0)).collect();
        for place in 1..lag.iter().rposition(Option::is_some)? {
            lag[place] = lag[place].or(lag[place - 1]);
        }
        Some(GroupLag {
            group: build_text(|out| state.names.write(name, out)),
            lag,
        })
    };
    let mut all: Vec<GroupLag> = groups.filter_map(lag_of).collect();
    all.sort_by_cached_key(|it| Reverse(it.lag.iter().copied().max()));
    all.truncate(MOST_LAGS);
    all
}
