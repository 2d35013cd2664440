//! The clusters as clients see them: the cluster of each server and connection, and the facts about a cluster as a whole.
//!
//! Only the ids that servers give or accept count here. [`crate::model::cluster`] has those that nodes claim, which may
//! be wrong.

use kraft_protocol::util::{BoundedMap, Endpoint, Name, Overflow, limits};

/// The maximum number of advertised addresses and hosts whose cluster is stored.
const MAX_ADDRESSES: usize = 20_000;

/// The facts about one cluster in the responses to all its clients.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClusterView {
    /// Whether a broker has a rack in any Metadata response; `None` if no response has shown it.
    pub has_racks: Option<bool>,
    /// The highest number of replicas that a partition has in any Metadata response.
    pub max_replicas: usize,
    /// Whether a Metadata response with an error has named a replica whose broker it does not list.
    pub has_unlisted_broker: bool,
    /// Whether any client has found a group coordinator.
    pub has_group_coordinator: bool,
    /// Whether any client has found a transaction coordinator.
    pub has_transaction_coordinator: bool,
    /// Whether any client has got a successful Produce or Fetch response.
    pub has_traffic: bool,
    /// Whether a broker has responded from an address that it does not advertise, as with host names or NAT.
    pub(crate) has_other_addresses: bool,
}

impl ClusterView {
    pub(super) fn merge(&mut self, other: &ClusterView) {
        self.has_racks = self.has_racks.max(other.has_racks);
        self.max_replicas = self.max_replicas.max(other.max_replicas);
        self.has_unlisted_broker |= other.has_unlisted_broker;
        self.has_group_coordinator |= other.has_group_coordinator;
        self.has_transaction_coordinator |= other.has_transaction_coordinator;
        self.has_traffic |= other.has_traffic;
    }
}

/// The views of all clusters.
#[derive(Debug, Default)]
pub(crate) struct ClusterViews {
    /// The views, by cluster id.
    pub(crate) by_id: BoundedMap<Name, ClusterView, { limits::CLUSTERS }>,
    /// The view of all connections whose cluster is unknown.
    pub(crate) unidentified: ClusterView,
    /// The id of the cluster that has last advertised each IP address, with its port and without.
    pub(crate) advertisers: BoundedMap<Endpoint, Name, MAX_ADDRESSES>,
}

impl ClusterViews {
    /// The number of clusters with a known id.
    pub(crate) fn count(&self) -> usize {
        self.by_id.len()
    }

    /// The number of entries that were evicted.
    pub(super) fn evicted(&self) -> Overflow {
        self.by_id.overflow() + self.advertisers.overflow()
    }

    /// Whether a server whose cluster is unknown may be a broker of this one.
    pub(crate) fn may_include(&self, cluster: Name, server: Endpoint) -> bool {
        self.by_id.get(&cluster).is_some_and(|view| view.has_other_addresses)
            || self.advertisers.get(&Endpoint::host_only(server.host)) == Some(&cluster)
    }
}
