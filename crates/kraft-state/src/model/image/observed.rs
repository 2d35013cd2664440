//! The state of a cluster according to registrations, heartbeats, and the responses to clients.

use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};
use kraft_protocol::util::{Cache, Endpoint, Name, limits};

use super::node::RegisteredNodes;
use super::partitions::PlacedTopics;
use crate::facts::image::{FeatureRange, NodeRole, Placement};

/// The features in the last ApiVersions response of a server.
#[derive(Clone, Debug)]
pub(crate) struct ServerFeatures {
    pub(crate) role: NodeRole,
    /// The id that the server has confirmed.
    pub(crate) node: Option<i32>,
    pub(crate) supported: Box<[FeatureRange]>,
    /// Whether `supported` has all features. Before version 4, it lacks those that can be at level 0.
    pub(crate) lists_all: bool,
    /// The offset up to which the server has read the metadata log, and the levels above 0 at that offset.
    pub(crate) finalized: Option<(i64, Vec<(Name, i16)>)>,
    pub(crate) frame: u32,
}

/// A feature level that the cluster has confirmed to an admin client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UpdatedLevel {
    pub(crate) level: i16,
    pub(crate) frame: u32,
    /// The offset after the records of the metadata log that were seen until then.
    pub(crate) log_end: i64,
}

/// A log directory in DescribeLogDirs responses.
#[derive(Clone, Debug, Default)]
pub(crate) struct DescribedDirectory {
    pub(crate) is_offline: bool,
    pub(crate) is_cordoned: bool,
    /// The last response.
    pub(crate) frame: u32,
    /// The partitions. A directory that has failed keeps those from before.
    pub(crate) partitions: HashSet<(Name, i32)>,
    /// The oldest response that `partitions` depends on.
    pub(crate) listed_frame: u32,
    /// Whether a request has asked for all partitions.
    pub(crate) has_all: bool,
    /// The partitions that are being copied here from another directory.
    pub(crate) arriving: HashSet<(Name, i32)>,
}

/// What messages other than the metadata log have shown of a cluster.
#[derive(Debug, Default)]
pub(crate) struct ObservedImage {
    pub(crate) nodes: RegisteredNodes,
    /// The brokers in the last Metadata response.
    pub(crate) listed_brokers: Vec<i32>,
    /// The rack of each broker in the last response that has listed it.
    pub(crate) racks: Cache<i32, Option<Name>, { limits::BROKERS }>,
    /// A hash of the bytes of that list.
    pub(crate) brokers_digest: u64,
    pub(crate) levels: BTreeMap<Name, UpdatedLevel>,
    pub(crate) topics: PlacedTopics<Name>,
    /// The topics that the cluster has deleted for an admin client, each with the frame of that response.
    pub(crate) deleted: HashMap<Name, u32>,
    /// The `min.insync.replicas` that applies to each topic, and the frame that has shown it. `None` if it is no longer known.
    pub(crate) min_isr: HashMap<Name, (Option<i32>, u32)>,
    /// The log directories of each server, by their paths.
    pub(crate) directories: Cache<Endpoint, BTreeMap<Name, DescribedDirectory>, { limits::BROKERS }>,
}

impl ObservedImage {
    /// Applies the description of a partition, unless a broker that lags behind has sent it.
    pub(crate) fn record_partition(&mut self, topic: Name, index: i32, mut placement: Placement, frame: u32) {
        let Some(partition) = self.topics.partition(topic, index) else {
            return;
        };
        let known = &partition.placement;
        if placement.leader_epoch.is_some() && placement.leader_epoch < known.leader_epoch {
            return;
        }
        if placement.leader == known.leader {
            placement.leader_epoch = placement.leader_epoch.or(known.leader_epoch);
        }
        placement.complete_from(known);
        if placement != *known {
            partition.placement = placement;
            partition.frame = frame;
        }
    }

    /// Forgets a topic that no longer exists.
    pub(crate) fn remove_topic(&mut self, topic: Name) {
        self.topics.remove(topic);
        self.min_isr.remove(&topic);
    }
}
