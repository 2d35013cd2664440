//! Adds the state and the lag of a group to its history.

use kraft_protocol::util::{Name, StateSummary, Timestamp};

use crate::model::group::Groups;
use crate::model::group::consumer_group::ConsumerGroup;
use crate::model::group::group_state::GroupState;
use crate::model::group::history::LagValue;
use crate::state::State;

/// The number of groups for which a history is kept.
const MAX_HISTORIES: usize = 1_000;

/// Adds the state of a group to its history, after a message of a member.
pub(super) fn record_state(groups: &mut Groups, name: Name, now: Timestamp) {
    let Some(group) = group_with_history(groups, name).filter(|group| !group.has_moved()) else {
        return;
    };
    let mut state = group.state(now);
    // A client that asks to join an empty group is not a member yet, but has started a rebalance.
    if group
        .rebalance
        .is_some_and(|rebalance| rebalance.occurrences.last.time == now)
    {
        state = state.max(GroupState::Rebalancing);
    }
    if let Some(history) = &mut group.history {
        history.states.add(now, StateSummary::new(state));
    }
}

/// Adds the lag of a group to its history, once in each interval.
pub(super) fn record_lag(name: Name, now: Timestamp, state: &mut State) {
    let history = group_with_history(&mut state.groups, name).and_then(|group| group.history.as_ref());
    if history.is_none_or(|history| history.lags.has_value_at(now)) {
        return;
    }
    let lag = state.lag_of(name);
    if let Some(history) = state.groups.all.get_mut(&name).and_then(|group| group.history.as_mut()) {
        history.lags.add(now, LagValue(lag));
    }
}

/// Returns a group after making sure that it has a history, or `None` if it is unknown or gets none.
fn group_with_history(groups: &mut Groups, name: Name) -> Option<&mut ConsumerGroup> {
    if groups.skips_histories {
        return None;
    }
    let may_add_history = groups.all.len() <= MAX_HISTORIES;
    let group = groups.all.get_mut(&name)?;
    if group.history.is_none() {
        if !may_add_history {
            return None;
        }
        group.history = Some(Box::default());
    }
    Some(group)
}
