//! The addresses that brokers have registered. The clusters of a test suite may have the same ones, one after another.

use kraft_protocol::util::{Cache, Endpoint, PduId};
use smallvec::SmallVec;

use crate::model::ids::{ClusterKey, NodeId};

/// The maximum number of addresses that are stored.
const MAX_ADDRESSES: usize = 10_000;

/// The maximum number of clusters that are stored per address.
const MAX_CLUSTERS_PER_ADDRESS: usize = 256;

/// The owner of an address.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Listener {
    pub(crate) broker: NodeId,
    /// The broker's last registration request that lists the address.
    pub(crate) request: PduId,
}

/// The registered addresses. Host names other than localhost are not included.
#[derive(Debug, Default)]
pub(crate) struct Listeners {
    /// The last owner in each cluster, in the order of their requests.
    by_address: Cache<Endpoint, SmallVec<Listener, 1>, MAX_ADDRESSES>,
}

impl Listeners {
    /// Records that a registration request lists an address.
    pub(crate) fn record(&mut self, address: Endpoint, listener: Listener) {
        let owners = self.by_address.entry(address);
        owners.retain(|owner| owner.broker.cluster != listener.broker.cluster);
        if owners.len() == MAX_CLUSTERS_PER_ADDRESS {
            owners.remove(0);
        }
        owners.push(listener);
    }

    /// The last owner of an address in any cluster.
    pub(crate) fn latest(&self, address: Endpoint) -> Option<Listener> {
        self.by_address.get(&address)?.last().copied()
    }

    /// The last owner of an address in `cluster`. If that is unknown or has none, this is the [latest](Self::latest).
    pub(crate) fn in_cluster(&self, cluster: Option<ClusterKey>, address: Endpoint) -> Option<Listener> {
        let owners = self.by_address.get(&address)?;
        let own = owners.iter().find(|owner| Some(owner.broker.cluster) == cluster);
        own.or(owners.last()).copied()
    }

    /// The addresses that were last registered by this request.
    pub(crate) fn listed_in(&self, request: PduId) -> Vec<Endpoint> {
        let newest_first = self.by_address.iter().rev();
        newest_first
            .filter_map(|(address, owners)| Some((address, owners.last()?.request)))
            .take_while(|(_, listed_in)| *listed_in >= request)
            .filter(|(_, listed_in)| *listed_in == request)
            .map(|(address, _)| address)
            .collect()
    }
}
