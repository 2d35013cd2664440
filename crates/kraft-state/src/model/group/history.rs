//! The state and the lag of a group over time, for charts.

use kraft_protocol::util::{Mergeable, StateSummary, TimeSeries};

use super::group_state::GroupState;

/// The lag of a group in a time series, in records; `None` if it is unknown. Of two values in one interval, the later
/// one is kept.
#[derive(Clone, Copy, Debug)]
pub struct LagValue(pub Option<i64>);

impl Mergeable for LagValue {
    fn merge(self, later: LagValue) -> LagValue {
        later
    }
}

/// The state and lag of a group over time. The first pass records them, because later passes only see the final state.
#[derive(Clone, Debug, Default)]
pub struct GroupHistory {
    /// The state after each message of a member.
    pub states: TimeSeries<StateSummary<GroupState>>,
    /// The lag after the first response to a member or consumer in each interval.
    pub lags: TimeSeries<LagValue>,
}
