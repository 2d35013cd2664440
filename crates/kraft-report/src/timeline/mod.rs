//! The data for the charts: the state of each controller, broker and group over time, and metrics for each interval.

mod lanes;
mod metrics;
mod owner;

use kraft_diagnosis::Diagnosis;
use kraft_protocol::util::{MAX_INTERVALS, MIN_STEP, RedactableText, TimeDelta, TimeGrid, Timestamp};
use kraft_state::State;

use self::lanes::LaneBuilder;
use self::metrics::MetricsBuilder;
use super::scope::{Labels, Scope};
use super::selection::{Selection, TappedPdu};

/// The maximum number of lanes in a report.
pub(crate) const MAX_LANES: usize = 200;

/// States and metrics over the duration of a capture.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Timeline {
    /// The lanes of controllers, brokers and groups, in this order.
    pub lanes: Vec<Lane>,
    /// The number of further lanes that exceed the limit. Lanes with problems take precedence.
    pub lanes_omitted: u64,
    /// The length of an interval in seconds: 1, 2, 4 and so on.
    pub interval: f64,
    /// The metrics for each interval, from the first frame to the last.
    pub intervals: Vec<Interval>,
    /// The consumer lag of the groups whose lag gets largest, and of those that have an entry.
    pub lags: Vec<GroupLag>,
}

/// The states of a controller, a broker or a group over time.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Lane {
    /// The name of the controller, broker or group: `Controller 3001`.
    pub name: RedactableText,
    /// The states, in time order. Between two segments, the capture has no messages of this party.
    pub phases: Vec<LaneSegment>,
    /// The indexes in [`Report::problems`](super::Report::problems) of the entries that affect this party.
    pub problems: Vec<usize>,
    /// The indexes in [`Report::warnings`](super::Report::warnings) of the entries that affect this party.
    #[serde(default)]
    pub warnings: Vec<usize>,
    /// The indexes in [`Report::resolved`](super::Report::resolved) of the entries that affect this party.
    pub resolved: Vec<usize>,
}

/// A period in one state. Its start and end are accurate to about 1 % of the duration of the capture.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct LaneSegment {
    /// The state that the lane shows from `start` to `end`.
    pub state: LaneState,
    /// The start of the period.
    pub start: Timestamp,
    /// The end of the period.
    pub end: Timestamp,
}

/// The state of a controller, a broker or a group. If several states fall into one short interval, the one that comes
/// last in this list is shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum LaneState {
    /// The party sends requests or responses. Nothing more is known.
    #[default]
    Active,
    /// A controller fetches the metadata log from the leader.
    Follower,
    /// A broker is unfenced.
    Running,
    /// No member of a group is seen. It may have members outside the capture.
    Empty,
    /// The members of a group have their partitions.
    Stable,
    /// A controller requests votes.
    Candidate,
    /// A controller is the leader of the quorum.
    Leader,
    /// A controller has resigned as the leader.
    Resigned,
    /// A broker has requested registration.
    Registering,
    /// A broker has requested a controlled shutdown.
    ShuttingDown,
    /// A broker has shut down, or was unregistered.
    Gone,
    /// A group is rebalancing.
    Rebalancing,
    /// A streams application lacks its source topics.
    WaitingForTopics,
    /// A broker is registered, but may not serve clients.
    Fenced,
    /// A broker's registration was rejected.
    Rejected,
    /// A server responds to a client with an error.
    Errors,
}

/// The metrics for one interval of the timeline.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Interval {
    /// The start of the interval.
    pub start: Timestamp,
    /// The number of records that were acknowledged, or sent with `acks=0`. `None` if the capture's total is unknown.
    pub records_produced: Option<u64>,
    /// The number of records that consumers have fetched.
    pub records_consumed: u64,
    /// The number of responses with an error. Errors that healthy clients get do not count.
    pub errors: u64,
    /// The mean latency of the requests that completed in the interval, in seconds. Long polls, rebalances and replication do not
    /// count. `None` if no request completed.
    pub mean_latency: Option<f64>,
    /// The highest latency of those requests, in seconds.
    pub max_latency: Option<f64>,
}

/// The consumer lag of a group over time.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct GroupLag {
    /// The group id.
    pub group: RedactableText,
    /// The lag in records for each interval; `None` while it is unknown. The last value is that in the table of groups.
    pub lag: Vec<Option<i64>>,
    /// The entries about the group: `Problem 2`.
    pub entries: Vec<String>,
}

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
