//! The state of each cluster as its operator sees it: nodes, features, partitions and directories.
//!
//! ```text
//!                                        ┌──► update/metadata_log.rs ──► the diagnosis and the timeline
//! Fetch responses ──► sequence.rs ───────┴──► replay.rs ───────────► logged.rs ──┐
//!                     each batch once,        in the order of                    ├──► query/image
//!                     when it is committed    offsets, from a snapshot           │
//! other messages ──────────────────────────────────────────────────► observed.rs ┘
//! ```
//!
//! The two sources stay apart until a table asks, because a node may fetch old records long after newer facts were observed.

pub(crate) mod logged;
pub(crate) mod node;
pub(crate) mod observed;
pub(crate) mod partitions;
pub(crate) mod replay;
pub(crate) mod sequence;

use std::sync::Arc;

use kraft_protocol::util::{BoundedMap, Cache, Endpoint, Overflow, limits};

use self::observed::{ObservedImage, ServerFeatures};
use self::replay::LogReplay;
use super::cluster::key::MAX_CLUSTERS;
use super::cluster::process::MAX_PROCESSES;
use super::ids::{ClusterKey, NodeId};
use crate::facts::image::{ChangeReader, NodeProfile};

/// The facts about the state of all clusters.
#[derive(Debug, Default)]
pub struct Images {
    /// What the metadata log of each cluster shows.
    pub(crate) logs: BoundedMap<ClusterKey, LogReplay, MAX_CLUSTERS>,
    /// What other messages show.
    pub(crate) observed: BoundedMap<ClusterKey, ObservedImage, MAX_CLUSTERS>,
    /// The features of each server. Its cluster is seldom known yet when it names them.
    pub(crate) servers: Cache<Endpoint, ServerFeatures, { limits::ADVERTISED_ADDRESSES }>,
    /// The registration of each broker process, by its incarnation id, whether or not it was accepted. It comes with a
    /// hash of its request, or 0 if it is from the log.
    pub(crate) profiles: Cache<(NodeId, [u8; 16]), (u64, Arc<NodeProfile>), MAX_PROCESSES>,
    pub(crate) reader: ChangeReader,
    /// Whether the only source is a metadata log on disk, so that the rest of the state is empty.
    pub is_from_files: bool,
}

impl Images {
    /// The registration of the broker process with this incarnation id.
    pub fn profile_of(&self, broker: NodeId, incarnation: [u8; 16]) -> Option<&Arc<NodeProfile>> {
        self.profiles.get(&(broker, incarnation)).map(|(_, profile)| profile)
    }

    /// The number of clusters that were evicted.
    pub(crate) fn evicted(&self) -> Overflow {
        self.logs.overflow() + self.observed.overflow()
    }
}
