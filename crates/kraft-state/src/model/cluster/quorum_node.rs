//! Identifies the nodes of quorums: voters, observers, and duplicates of either.
//!
//! Usually a node is identified by its cluster and `node.id`. But a second process may use the same `node.id`. No
//! message says so, but it shows in one of two ways:
//!
//! - The process fetches from the server that is known to have this `node.id`. No controller fetches from itself.
//! - The process opens a connection while another one is fetching the log. Each process uses one correlation id counter
//!   for all its connections, so the ids show which process has sent a request.

use kraft_protocol::util::{BoundedMap, Cache, Overflow};

use super::log_fetch::LogFetch;
use super::quorums::{MAX_NODES, QuorumRole};
use crate::facts::ClusterName;
use crate::model::ids::QuorumNodeId;

/// A process that takes part in the quorum of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct QuorumNode {
    /// The cluster id, or a placeholder as long as that is unknown.
    pub cluster: ClusterName,
    /// The `node.id`.
    pub node: i32,
    /// Whether this is the second process with this `node.id`.
    pub is_duplicate: bool,
}

impl QuorumNode {
    /// The first, and usually only, process with this `node.id`.
    pub(crate) const fn original(cluster: ClusterName, node: i32) -> QuorumNode {
        QuorumNode {
            cluster,
            node,
            is_duplicate: false,
        }
    }

    /// The second process with this `node.id`.
    pub(crate) const fn duplicate(cluster: ClusterName, node: i32) -> QuorumNode {
        QuorumNode {
            cluster,
            node,
            is_duplicate: true,
        }
    }
}

/// The last Fetch request of a duplicate node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DuplicateProgress {
    /// The leader epoch in the request.
    pub(crate) epoch: i32,
    /// The fetch offset.
    pub(crate) offset: i64,
    /// The high watermark at the time of the request.
    pub(crate) high_watermark: Option<i64>,
}

/// The status of a node at the end of the capture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumNodeStatus {
    /// The role in the quorum.
    pub role: QuorumRole,
    /// The last epoch that the node knows.
    pub epoch: Option<i32>,
    /// The log end offset of the node.
    pub log_end_offset: Option<i64>,
    /// The number of records that the node was behind at its last fetch; `None` for a leader, which does not fetch.
    pub lag: Option<i64>,
}

/// The data that is stored per process, in addition to the state of its `node.id` in the quorum.
#[derive(Clone, Copy, Debug)]
struct QuorumNodeEntry {
    node: QuorumNode,
    last_fetch: Option<LogFetch>,
    /// Only set for a duplicate. Its requests are rejected, so little else is known about it.
    duplicate_progress: Option<DuplicateProgress>,
}

/// The nodes of all quorums.
#[derive(Debug, Default)]
pub struct QuorumNodes {
    all: BoundedMap<QuorumNodeId, QuorumNodeEntry, MAX_NODES>,
    ids: Cache<QuorumNode, QuorumNodeId, MAX_NODES>,
    next_id: u32,
}

impl QuorumNodes {
    /// Returns the id of a node, and adds the node if it is new.
    pub(crate) fn get_or_insert(&mut self, node: QuorumNode) -> QuorumNodeId {
        let new_id = QuorumNodeId(self.next_id);
        let id = *self.ids.get_or_insert_with(node, || new_id);
        if id == new_id {
            self.next_id += 1;
        }
        self.all.get_or_insert_with(id, || QuorumNodeEntry {
            node,
            last_fetch: None,
            duplicate_progress: None,
        });
        id
    }

    /// The node with this id, or `None` if it was evicted.
    pub fn get(&self, id: QuorumNodeId) -> Option<QuorumNode> {
        Some(self.all.get(&id)?.node)
    }

    /// The id of the original process with this `node.id`, or `None` if there is none.
    pub fn find(&self, cluster: ClusterName, node: i32) -> Option<QuorumNodeId> {
        self.ids.get(&QuorumNode::original(cluster, node)).copied()
    }

    /// Moves the nodes under `placeholder` to the id that their cluster has got.
    pub(crate) fn rename_cluster(&mut self, placeholder: ClusterName, id: ClusterName) {
        let renamed = |node: QuorumNode| QuorumNode {
            cluster: if node.cluster == placeholder { id } else { node.cluster },
            ..node
        };
        for entry in self.all.peek_all_mut() {
            entry.node = renamed(entry.node);
        }
        self.ids.merge_keys(renamed, |_, _| {});
    }

    /// Records a Fetch request of a node.
    pub(crate) fn record_fetch(&mut self, id: QuorumNodeId, fetch: LogFetch) {
        if let Some(entry) = self.all.get_mut(&id) {
            entry.last_fetch = Some(fetch);
        }
    }

    /// The last Fetch request of a node, or `None` if it has sent none.
    pub(crate) fn last_fetch(&self, node: QuorumNode) -> Option<LogFetch> {
        let id = self.ids.get(&node)?;
        self.all.get(id)?.last_fetch
    }

    /// The last Fetch request of every node.
    pub(crate) fn last_fetches(&self) -> impl Iterator<Item = LogFetch> {
        self.all.values().filter_map(|entry| entry.last_fetch)
    }

    /// Records the content of a Fetch request of a duplicate node.
    pub(crate) fn record_duplicate_fetch(&mut self, id: QuorumNodeId, progress: DuplicateProgress) {
        if let Some(entry) = self.all.get_mut(&id) {
            entry.duplicate_progress = Some(progress);
        }
    }

    /// The progress of a duplicate node, or `None` if the node is not a duplicate.
    pub(crate) fn duplicate_progress(&self, id: QuorumNodeId) -> Option<DuplicateProgress> {
        self.all.get(&id)?.duplicate_progress
    }

    /// The number of nodes that were evicted.
    pub(crate) fn evicted(&self) -> Overflow {
        self.all.overflow()
    }
}

#[cfg(test)]
mod tests {
    use kraft_protocol::util::Name;

    use super::*;

    #[test]
    fn a_node_keeps_its_id_when_the_cluster_id_becomes_known() {
        let mut nodes = QuorumNodes::default();
        let placeholder = ClusterName::of_id(Name::cluster(0));
        let cluster = ClusterName::of_id(Name::cluster(7));
        let ids = [1, 2].map(|node| nodes.get_or_insert(QuorumNode::original(placeholder, node)));

        nodes.rename_cluster(placeholder, cluster);
        assert_eq!(
            [1, 2].map(|node| nodes.get_or_insert(QuorumNode::original(cluster, node))),
            ids
        );
        assert_eq!(nodes.find(cluster, 2), Some(ids[1]));
        assert_eq!(nodes.find(placeholder, 2), None);
    }

    #[test]
    fn the_oldest_nodes_are_evicted() {
        let mut nodes = QuorumNodes::default();
        let cluster = ClusterName::of_id(Name::cluster(0));
        for node in 0..MAX_NODES as i32 + 5 {
            nodes.get_or_insert(QuorumNode::original(cluster, node));
        }
        assert_eq!(nodes.evicted().count, 5);
        assert_eq!(nodes.find(cluster, 4), None);
        assert_eq!(nodes.find(cluster, 5), Some(QuorumNodeId(5)));
    }
}
