//! The timeline as data, which is also its form in JSON.

use kraft_protocol::util::{RedactableText, Timestamp, limits};

/// The maximum number of lanes in a report.
pub(crate) const MAX_LANES: usize = limits::LANES;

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
    /// The indexes in [`Report::problems`](crate::Report::problems) of the entries that affect this party.
    pub problems: Vec<usize>,
    /// The indexes in [`Report::warnings`](crate::Report::warnings) of the entries that affect this party.
    #[serde(default)]
    pub warnings: Vec<usize>,
    /// The indexes in [`Report::resolved`](crate::Report::resolved) of the entries that affect this party.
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
