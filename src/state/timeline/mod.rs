//! The history from which the report makes its timeline.

pub mod changes;
pub(crate) mod cluster_changes;

use crate::state::timeline::changes::Changes;
use crate::state::timeline::cluster_changes::ClusterChanges;

/// The changes that messages have shown, in capture order.
#[derive(Debug, Default)]
pub struct TimelineState {
    /// The state changes, for the timeline.
    pub changes: Changes,
    /// The details of the changes of the cluster among them.
    pub(crate) cluster_changes: ClusterChanges,
}
