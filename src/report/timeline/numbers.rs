//! Records, errors, response times and lags, interval by interval.

use std::cmp::Reverse;

use super::{GroupLag, Interval};
use crate::bytes::name::Name;
use crate::bytes::series::{Grid, Merge, Series};
use crate::bytes::time::Span;
use crate::report::entry::prose;
use crate::report::selection::{CountedPdu, Selection};
use crate::state::State;
use crate::state::group::Lag;

/// The number of groups whose lag one chart can show.
const MOST_LAGS: usize = 5;

/// What is counted in an interval.
#[derive(Clone, Copy, Debug, Default)]
struct Sums {
    /// Negative if records of an earlier interval are refused.
    written: i64,
    read: u64,
    errors: u64,
    calls: i64,
    time: Span,
    longest: Span,
}

impl Merge for Sums {
    fn merge(self, later: Sums) -> Sums {
        Sums {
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
pub(super) struct Numbers {
    sums: Series<Sums>,
    /// The records that were written and read up to the last PDU.
    records: (u64, u64),
}

impl Numbers {
    /// Counts the PDU that a selection has just got.
    pub(super) fn count(&mut self, seen: &CountedPdu, selection: &Selection) {
        let (written, read) = (selection.records_written, selection.records_read);
        let before = std::mem::replace(&mut self.records, (written, read));
        let time = seen.call_time().filter(|_| !seen.is_replication());
        let sums = Sums {
            written: written.wrapping_sub(before.0) as i64,
            read: read - before.1,
            errors: seen.cargo.error.is_some().into(),
            calls: time.is_some().into(),
            time: time.unwrap_or_default(),
            longest: time.unwrap_or_default(),
        };
        self.sums.add(seen.at.time, sums);
    }

    /// The intervals of a grid.
    pub(super) fn intervals(&self, grid: Grid) -> Vec<Interval> {
        let mut refused = 0;
        let interval = |(place, sums): (usize, Option<Sums>)| {
            let Sums { written, read, errors, calls, time, longest } = sums.unwrap_or_default();
            // Refused records are taken from the last intervals in which some were written.
            let written = written + refused;
            refused = written.min(0);
            Interval {
                start: grid.start_of(place),
                records_written: written.max(0) as u64,
                records_read: read,
                errors,
                mean_time: (calls > 0).then(|| (time / calls).seconds()),
                longest_time: (calls > 0).then(|| longest.seconds()),
            }
        };
        let mut all: Vec<Interval> = self.sums.on(grid).into_iter().enumerate().rev().map(interval).collect();
        all.reverse();
        all
    }
}

/// The largest lags of these groups. Each ends with the lag that the table of groups has.
pub(super) fn lags(groups: impl Iterator<Item = Name>, grid: Grid, state: &State) -> Vec<GroupLag> {
    let lag_of = |name| {
        let group = state.groups.get(&name)?;
        let course = group.course.as_ref()?;
        let mut lags = course.lags.clone();
        lags.add(course.read_at?, Lag(group.lag()?));
        let mut lag: Vec<Option<i64>> = lags.on(grid).into_iter().map(|lag| Some(lag?.0)).collect();
        for place in 1..lag.iter().rposition(Option::is_some)? {
            lag[place] = lag[place].or(lag[place - 1]);
        }
        Some(GroupLag { group: prose(|out| state.names.write(name, out)), lag })
    };
    let mut all: Vec<GroupLag> = groups.filter_map(lag_of).collect();
    all.sort_by_cached_key(|it| Reverse(it.lag.iter().copied().max()));
    all.truncate(MOST_LAGS);
    all
}
