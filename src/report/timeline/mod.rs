//! The course of a capture, for pictures: what each controller, broker and group was when, and numbers for each interval.

mod lanes;
mod metrics;
mod owner;

use self::lanes::LaneBuilder;
use self::metrics::MetricsBuilder;
use super::selection::{Selection, TappedPdu};
use super::verdict::Causes;
use crate::bytes::name::RedactableText;
use crate::bytes::series::{MAX_INTERVALS, MIN_STEP, TimeGrid};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::state::State;

/// The maximum number of lanes in a report.
pub(crate) const MAX_LANES: usize = 200;

/// The course of a capture.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Timeline {
    /// Controllers, brokers and groups, in this order.
    pub lanes: Vec<Lane>,
    /// The number of those for which there was no room. Those with troubles get it first.
    pub lanes_omitted: u64,
    /// The length of an interval in seconds: 1, 2, 4 and so on.
    pub interval: f64,
    /// The intervals, from the first frame to the last one.
    pub intervals: Vec<Interval>,
    /// The groups whose lag gets largest.
    pub lags: Vec<GroupLag>,
}

/// What a controller, a broker or a group was over time.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Lane {
    /// Who it is: `Controller 3001`.
    pub name: RedactableText,
    /// Its states. Between them, the capture has nothing of it.
    pub phases: Vec<LaneSegment>,
    /// The places in [`Report::problems`](super::Report::problems) of those that are about it.
    pub problems: Vec<usize>,
    /// The same for [`Report::resolved`](super::Report::resolved).
    pub resolved: Vec<usize>,
}

/// A time in one state. Its ends are exact to about a hundredth of the capture.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct LaneSegment {
    /// The state.
    pub state: LaneState,
    /// When it begins.
    pub start: Timestamp,
    /// When it ends.
    pub end: Timestamp,
}

/// The state of a controller, a broker or a group. Of several in a short time, a phase has the last one in this list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LaneState {
    /// It sends or answers messages. No more is known.
    #[default]
    Active,
    /// A controller reads the log of the leader.
    Follower,
    /// A broker is unfenced.
    Running,
    /// A group has no members.
    Empty,
    /// The members of a group have their partitions.
    Stable,
    /// A controller requests votes.
    Candidate,
    /// A controller leads.
    Leader,
    /// It has resigned as the leader.
    Resigned,
    /// A broker has requested registration.
    Registering,
    /// A broker has requested a controlled shutdown.
    ShuttingDown,
    /// It has shut down, or was unregistered.
    Gone,
    /// The partitions of a group are being distributed.
    Rebalancing,
    /// A streams application lacks its source topics.
    WaitingForTopics,
    /// A broker is registered, but may not serve clients.
    Fenced,
    /// Its registration was refused.
    Rejected,
    /// It answers a client with an error.
    Errors,
}

/// What has happened in an interval.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Interval {
    /// When it begins.
    pub start: Timestamp,
    /// As in [`CaptureSummary`](super::Capture).
    pub records_produced: u64,
    /// As in [`CaptureSummary`](super::Capture).
    pub records_consumed: u64,
    /// The number of responses with an error. Those that belong to the normal course do not count.
    pub errors: u64,
    /// The mean time of the calls that have ended, in seconds. The wait for records and replication do not count.
    pub mean_latency: Option<f64>,
    /// The longest one.
    pub max_latency: Option<f64>,
}

/// The lag of a group over time.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct GroupLag {
    /// The group.
    pub group: RedactableText,
    /// For each interval from its first fetch or commit to its last one, the number of records that wait as far as these show.
    pub lag: Vec<Option<i64>>,
}

/// What is counted for a timeline.
#[derive(Debug, Default)]
pub(crate) struct TimelineBuilder {
    lanes: LaneBuilder,
    numbers: MetricsBuilder,
    /// The earliest and the latest time of a PDU. A clock may step back, so these may be outside of the first and the last frame.
    span: Option<(Timestamp, Timestamp)>,
}

impl TimelineBuilder {
    /// Counts the PDU that a selection has just got.
    pub(crate) fn add_pdu(&mut self, seen: &TappedPdu, selection: &Selection, state: &State) {
        let time = seen.frame_ref.time;
        self.span = Some(
            self.span
                .map_or((time, time), |(first, last)| (first.min(time), last.max(time))),
        );
        self.lanes.add_pdu(seen, state);
        self.numbers.add_pdu(seen, selection);
    }

    /// The timeline up to now.
    pub(crate) fn build(&self, causes: &Causes, state: &State) -> Timeline {
        if state.coverage.frames == 0 {
            return Timeline::default();
        }
        let start = state.coverage.start.min(state.now);
        let end = state.coverage.start.max(state.now);
        let (start, end) = self
            .span
            .map_or((start, end), |(first, last)| (first.min(start), last.max(end)));
        let (lanes, lanes_omitted) =
            self.lanes
                .build(TimeGrid::covering(start, end, MIN_STEP, MAX_INTERVALS), causes, state);
        // Shorter intervals would mostly show chance.
        let grid = TimeGrid::covering(start, end, TimeDelta::from_secs(1), MAX_INTERVALS / 2);
        let lags = metrics::lags(self.lanes.groups(), grid, state);
        Timeline {
            lanes,
            lanes_omitted,
            interval: grid.step.as_secs_f64(),
            intervals: self.numbers.intervals(grid),
            lags,
        }
    }
}
