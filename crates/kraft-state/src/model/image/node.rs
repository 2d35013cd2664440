//! A registered broker or controller.

use std::collections::BTreeMap;
use std::sync::Arc;

use kraft_protocol::util::limits;

use crate::facts::image::{NodeProfile, NodeRole};
use crate::model::cluster::broker::BrokerStatus;

/// The partitions that a broker has given up when directories failed.
#[derive(Clone, Debug)]
pub(crate) struct DirectoryFailure {
    /// The directories that have remained.
    pub(crate) remaining: Box<[[u8; 16]]>,
    /// Each partition, as its topic id and its index.
    pub(crate) partitions: Vec<([u8; 16], i32)>,
}

/// The registration of a node, as far as it is known.
#[derive(Clone, Debug, Default)]
pub struct RegisteredNode {
    /// The content of the registration.
    pub profile: Option<Arc<NodeProfile>>,
    /// The broker epoch.
    pub epoch: Option<i64>,
    /// The status of a broker according to the metadata log.
    pub status: BrokerStatus,
    /// Whether the registration was removed.
    pub(crate) is_unregistered: bool,
    /// The frame that has first shown this registration, or its removal.
    pub(crate) frame: u32,
    /// The frame of the last record about a broker.
    pub(crate) changed_frame: u32,
    /// Whether the log has the registration of a broker, and no unfencing since. A snapshot does not tell.
    pub(crate) is_starting: bool,
    /// The directories that have not failed, if the metadata log has listed them after a failure.
    pub(crate) online: Option<Box<[[u8; 16]]>>,
    /// The directories that heartbeats have reported as failed.
    pub(crate) offline: Vec<[u8; 16]>,
    /// The directories that get no new partitions.
    pub(crate) cordoned: Option<Box<[[u8; 16]]>>,
    /// The failures, in their order. They are only kept if the log is incomplete, and may not say where a partition is.
    pub(crate) failures: Vec<DirectoryFailure>,
}

impl RegisteredNode {
    /// The directories that are known to work as far as the controller knows; `None` if they are unknown.
    pub(crate) fn online_directories(&self) -> Option<&[[u8; 16]]> {
        let registered = self.profile.as_ref().map(|profile| &profile.directories[..]);
        let online = self.online.as_deref().or(registered)?;
        if online.is_empty() { None } else { Some(online) }
    }

    /// The lowest number of directories that have failed since the registration.
    pub(crate) fn failed_directories(&self) -> usize {
        let registered = self.profile.as_ref().map_or(0, |profile| profile.directories.len());
        let logged = self
            .online
            .as_ref()
            .map_or(0, |online| registered.saturating_sub(online.len()).max(1));
        logged.max(self.offline.len())
    }

    /// Adds what another source knows about the same node. Of two registrations, the later one counts.
    pub(crate) fn merge(&mut self, other: &RegisteredNode) {
        let is_other_later = match (self.epoch, other.epoch) {
            _ if self.is_unregistered || other.is_unregistered => other.frame > self.frame,
            (Some(own), Some(epoch)) if own == epoch => {
                self.profile = self.profile.take().or(other.profile.clone());
                self.cordoned = self.cordoned.take().or(other.cordoned.clone());
                self.offline.extend(&other.offline);
                self.offline.sort_unstable();
                self.offline.dedup();
                self.frame = self.frame.min(other.frame);
                return;
            }
            (Some(own), Some(epoch)) => epoch > own,
            _ => other.frame > self.frame,
        };
        if is_other_later {
            self.clone_from(other);
        }
    }
}

/// The nodes of a cluster, by their role and their id.
#[derive(Clone, Debug, Default)]
pub(crate) struct RegisteredNodes(pub(crate) BTreeMap<(NodeRole, i32), Box<RegisteredNode>>);

impl RegisteredNodes {
    /// Replaces what is known of a node. Returns `None` if there are too many nodes.
    pub(crate) fn restart(&mut self, role: NodeRole, id: i32, frame: u32) -> Option<&mut RegisteredNode> {
        if self.0.len() >= limits::BROKERS && !self.0.contains_key(&(role, id)) {
            let (&unused, _) = self.0.iter().find(|(_, node)| node.is_unregistered)?;
            self.0.remove(&unused);
        }
        let node = self.0.entry((role, id)).or_default();
        **node = RegisteredNode {
            frame,
            ..RegisteredNode::default()
        };
        Some(node)
    }

    /// The broker with this epoch, which replaces one with a lower epoch. Returns `None` if the epoch is outdated.
    pub(crate) fn broker(&mut self, id: i32, epoch: Option<i64>, frame: u32) -> Option<&mut RegisteredNode> {
        let key = (NodeRole::Broker, id);
        if self.0.get(&key).is_none_or(|known| known.epoch < epoch) {
            self.restart(NodeRole::Broker, id, frame)?.epoch = epoch;
        }
        let broker = self.0.get_mut(&key)?;
        (broker.epoch == epoch).then_some(broker)
    }

    /// Removes the registration of a node. Its epoch stays, so that a late heartbeat does not bring it back.
    pub(crate) fn unregister(&mut self, role: NodeRole, id: i32, frame: u32) {
        let epoch = self.0.get(&(role, id)).and_then(|node| node.epoch);
        if let Some(node) = self.restart(role, id, frame) {
            node.epoch = epoch;
            node.is_unregistered = true;
        }
    }
}
