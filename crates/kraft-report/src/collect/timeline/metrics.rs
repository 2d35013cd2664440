//! Throughput, errors, request latency and consumer lag for each interval of the timeline.

use std::cmp::Reverse;

use foldhash::HashMap;
use kraft_diagnosis::Diagnosis;
use kraft_protocol::util::{Mergeable, Name, OrderBy, TimeDelta, TimeGrid, TimeSeries};
use kraft_state::facts::ProducedRecords;
use kraft_state::{LagValue, State};

use crate::data::entry::MAX_ENTRIES_SHOWN;
use crate::data::timeline::{GroupLag, Interval};
use crate::sections::row_entries::entry_name;
use crate::select::forwarded::ForwardedErrors;
use crate::select::selection::{Selection, TappedPdu};
use crate::tables::counters::Durations;
use crate::words::texts::text_of;

/// The number of groups whose lag one chart can show.
const MAX_LAG_GROUPS: usize = 5;

/// The counters of one interval.
#[derive(Clone, Copy, Debug, Default)]
struct IntervalTotals {
    produced: u64,
    consumed: u64,
    errors: u64,
    latency: Durations,
}

impl Mergeable for IntervalTotals {
    fn merge(mut self, later: IntervalTotals) -> IntervalTotals {
        self.produced += later.produced;
        self.consumed += later.consumed;
        self.errors += later.errors;
        self.latency.merge(later.latency);
        self
    }
}

/// Collects the counters of all intervals.
#[derive(Debug, Default)]
pub(super) struct MetricsBuilder {
    totals: TimeSeries<IntervalTotals>,
    /// The record counts of the selection after the previous PDU.
    previous_produced: ProducedRecords,
    previous_consumed: u64,
    forwarded: ForwardedErrors,
}

impl MetricsBuilder {
    /// Counts the PDU that was just added to `selection`.
    pub(super) fn add_pdu(&mut self, pdu: &TappedPdu, selection: &Selection) {
        let mut totals = IntervalTotals {
            produced: selection.records_produced.completed - self.previous_produced.completed,
            consumed: selection.records_consumed - self.previous_consumed,
            ..IntervalTotals::default()
        };
        self.previous_produced = selection.records_produced;
        self.previous_consumed = selection.records_consumed;

        let is_second_hop = self.forwarded.add_pdu(pdu).is_some();
        if pdu.traffic.error.is_some() && !is_second_hop {
            totals.errors = 1;
        }
        if !pdu.is_replication()
            && !pdu.waits_for_group()
            && let Some(latency) = pdu.latency()
        {
            totals.latency.add(latency);
        }
        self.totals.add(pdu.frame_ref.time, totals);
    }

    /// The metrics for each interval of a grid.
    pub(super) fn intervals(&self, grid: TimeGrid) -> Vec<Interval> {
        let knows_produced = self.previous_produced.count().is_some();
        let mut intervals = Vec::with_capacity(grid.len);
        for (index, totals) in self.totals.resample(grid).into_iter().enumerate() {
            let totals = totals.unwrap_or_default();
            intervals.push(Interval {
                start: grid.start_of(index),
                records_produced: knows_produced.then_some(totals.produced),
                records_consumed: totals.consumed,
                errors: totals.errors,
                mean_latency: totals.latency.mean().map(TimeDelta::as_secs_f64),
                max_latency: totals.latency.max.map(TimeDelta::as_secs_f64),
            });
        }
        intervals
    }
}

/// The lag over time of the groups whose lag gets largest, and of those that have an entry. The largest come first.
pub(super) fn notable_lags(
    groups: impl Iterator<Item = Name>,
    diagnosis: &Diagnosis,
    grid: TimeGrid,
    state: &State,
) -> Vec<GroupLag> {
    let mut entries = HashMap::<Name, Vec<String>>::default();
    for entry in diagnosis
        .sections()
        .into_iter()
        .flat_map(|list| list.iter().take(MAX_ENTRIES_SHOWN))
    {
        let main = entry.main();
        if let (Some(group), Some(number)) = (main.component.group(), entry.number) {
            entries
                .entry(group)
                .or_default()
                .extend(entry_name(main.status, number));
        }
    }

    let lag_of = |name| group_lag(name, entries.remove(&name).unwrap_or_default(), grid, state);
    let mut lags: Vec<GroupLag> = groups.filter_map(lag_of).collect();
    lags.order_by(|group| Reverse(group.lag.iter().copied().max()));
    let smaller = lags.split_off(lags.len().min(MAX_LAG_GROUPS));
    lags.extend(smaller.into_iter().filter(|group| !group.entries.is_empty()));
    lags
}

/// The lag of a group over time. The last value is the lag that the groups table shows. Returns `None` if it was never
/// known.
fn group_lag(name: Name, entries: Vec<String>, grid: TimeGrid, state: &State) -> Option<GroupLag> {
    let group = state.groups.all.get(&name)?;
    let history = group.history.as_ref()?;
    let mut series = history.lags.clone();
    let final_lag = state.lag_of(name);
    if final_lag.is_some() {
        series.add(state.now, LagValue(final_lag));
    }

    let mut samples = series.resample(grid);
    // Between two samples, the lag keeps its previous value, or stays unknown.
    let last_sample = samples.iter().rposition(Option::is_some)?;
    for index in 1..last_sample {
        if samples[index].is_none() {
            samples[index] = samples[index - 1];
        }
    }
    let mut lag: Vec<Option<i64>> = samples.into_iter().map(|sample| sample?.0).collect();
    *lag.last_mut()? = final_lag;
    if lag.iter().all(Option::is_none) {
        return None;
    }
    Some(GroupLag {
        group: text_of(name, state),
        lag,
        entries,
    })
}
