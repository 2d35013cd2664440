//! The identity of a cluster and of its nodes. A `node.id` is only unique within its cluster, and many messages of nodes
//! have no cluster id, so a placeholder stands for the cluster until a message names it.

use foldhash::HashMap;
use kraft_protocol::util::{Name, NameKind};

/// Identifies a cluster for the whole capture: by its id, or by one of its hosts if its nodes were seen before that id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterKey(pub(crate) Name);

impl ClusterKey {
    /// The node with this `node.id` in the cluster.
    pub const fn node(self, id: i32) -> NodeId {
        NodeId { id, cluster: self }
    }

    /// Whether the key is a host, which stands for the cluster of the hosts that are related to it.
    pub(crate) fn is_host(self) -> bool {
        self.0.kind() == NameKind::Host
    }
}

/// A broker or a controller, across its processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId {
    /// The `node.id`.
    pub id: i32,
    /// The cluster in which the `node.id` is unique.
    pub cluster: ClusterKey,
}

/// The keys of all clusters. No entry ever changes. The name table bounds their number, so none is evicted.
#[derive(Debug, Default)]
pub(crate) struct ClusterKeys {
    /// The key of each cluster id and placeholder in the messages of nodes.
    pub(crate) by_name: HashMap<Name, ClusterKey>,
    /// The cluster id of each key, as far as those messages have one.
    pub(crate) ids: HashMap<ClusterKey, Name>,
    /// The host of the first server of each cluster.
    pub(crate) hosts: HashMap<ClusterKey, Name>,
}
