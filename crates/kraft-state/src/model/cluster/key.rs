//! The key of each cluster, and the ids and placeholders that stand for it.

use foldhash::HashMap;
use kraft_protocol::util::Name;

use crate::facts::ClusterName;
use crate::model::ids::ClusterKey;

/// The maximum number of clusters that are stored. If heartbeats do not reveal their cluster, each connection counts as
/// one.
pub(crate) const MAX_CLUSTERS: usize = 10_000;

/// The keys of all clusters. No entry ever changes. The name table bounds their number, so none is evicted.
#[derive(Debug, Default)]
pub(crate) struct ClusterKeys {
    /// The key of each cluster id and placeholder in the messages of nodes.
    pub(crate) by_name: HashMap<ClusterName, ClusterKey>,
    /// The cluster id of each key, as far as those messages have one.
    pub(crate) ids: HashMap<ClusterKey, ClusterName>,
    /// The host of the first server of each cluster.
    pub(crate) hosts: HashMap<ClusterKey, Name>,
}
