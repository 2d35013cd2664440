//! The identities of clusters, nodes and processes.
//!
//! A `node.id` is only unique within its cluster, and many messages of nodes have no cluster id, so a placeholder stands
//! for the cluster until a message names it.

use crate::facts::ClusterName;

/// Identifies a cluster for the whole capture: by its id, or by one of its hosts if its nodes were seen before that id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterKey(pub(crate) ClusterName);

impl ClusterKey {
    /// The node with this `node.id` in the cluster.
    pub const fn node(self, id: i32) -> NodeId {
        NodeId { id, cluster: self }
    }

    /// Whether the key is a host, which stands for the cluster of the hosts that are related to it.
    pub(crate) fn is_host(self) -> bool {
        self.0.host().is_some()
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

/// Identifies a broker process. Ids are assigned in the order in which processes appear in the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ProcessId(pub(crate) u32);

/// Identifies a [`QuorumNode`](crate::QuorumNode). Ids are assigned in order of appearance, and stay the same when the
/// cluster id becomes known. This is not Kafka's `node.id`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct QuorumNodeId(pub(crate) u32);
