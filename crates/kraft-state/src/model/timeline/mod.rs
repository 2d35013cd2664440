//! The history from which the report makes its timeline.

pub(crate) mod changes;
pub(crate) mod cluster_changes;

use self::changes::Changes;
use self::cluster_changes::ClusterChanges;

/// The changes that messages have shown, in capture order.
#[derive(Debug, Default)]
pub struct TimelineState {
    /// Each change of a broker, a quorum, a group or the cluster, with the PDU that shows it.
    pub changes: Changes,
    /// The details of each change of a topic, a partition, a config, an ACL or the voters.
    pub cluster_changes: ClusterChanges,
}
