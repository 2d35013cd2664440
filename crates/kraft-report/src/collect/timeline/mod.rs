//! The data for the charts: the state of each controller, broker and group over time, and metrics for each interval.

mod lanes;
mod metrics;
mod owner;

use kraft_diagnosis::Diagnosis;
use kraft_protocol::util::{MAX_INTERVALS, MIN_STEP, TimeDelta, TimeGrid, Timestamp};
use kraft_state::State;

use self::lanes::LaneBuilder;
use self::metrics::MetricsBuilder;
use crate::data::timeline::Timeline;
use crate::select::scope::{Labels, Scope};
use crate::select::selection::{Selection, TappedPdu};

/// Collects the data for a [`Timeline`].
#[derive(Debug, Default)]
pub(crate) struct TimelineBuilder {
    lanes: LaneBuilder,
    metrics: MetricsBuilder,
    /// The earliest and the latest time of a PDU. The capture clock may step back, so these may lie outside the times
    /// of the first and the last frame.
    time_range: Option<(Timestamp, Timestamp)>,
}

impl TimelineBuilder {
    /// Counts the PDU that was just added to `selection`.
    pub(crate) fn add_pdu(&mut self, pdu: &TappedPdu, selection: &Selection, state: &State) {
        let time = pdu.frame_ref.time;
        let (earliest, latest) = self.time_range.unwrap_or((time, time));
        self.time_range = Some((earliest.min(time), latest.max(time)));
        self.lanes.add_pdu(pdu, state);
        self.metrics.add_pdu(pdu, selection);
    }

    /// Builds the timeline for the PDUs so far. Of the groups, it has only those in `scope`.
    pub(crate) fn build(&self, diagnosis: &Diagnosis, scope: &Scope, state: &State) -> Timeline {
        if state.capture.coverage.frames == 0 {
            return Timeline::default();
        }
        let mut start = state.capture.coverage.start.min(state.now);
        let mut end = state.capture.coverage.start.max(state.now);
        if let Some((earliest, latest)) = self.time_range {
            start = start.min(earliest);
            end = end.max(latest);
        }

        let lane_grid = TimeGrid::covering(start, end, MIN_STEP, MAX_INTERVALS);
        let (lanes, lanes_omitted) = self.lanes.build(lane_grid, diagnosis, scope, state);

        // Metrics for shorter intervals would mostly show noise.
        let grid = TimeGrid::covering(start, end, TimeDelta::from_secs(1), MAX_INTERVALS / 2);
        let groups = self
            .lanes
            .groups()
            .filter(|group| scope.contains(Labels::group(*group)));
        let lags = metrics::notable_lags(groups, diagnosis, grid, state);
        Timeline {
            lanes,
            lanes_omitted,
            interval: grid.step.as_secs_f64(),
            intervals: self.metrics.intervals(grid),
            lags,
        }
    }
}
