//! The addresses and host names that clients try, whether or not Kafka responds there.

pub(crate) mod advertised;
pub(crate) mod clusters;
mod host_names;
pub(crate) mod hosts;
pub(crate) mod lookups;
pub(crate) mod server;
pub(crate) mod survey;

use kraft_protocol::util::{Endpoint, Name, Overflow};

use self::advertised::AdvertisedListeners;
use self::clusters::{ClusterView, ClusterViews};
use self::hosts::RelatedHosts;
use self::lookups::Lookups;
use self::server::Servers;
use self::survey::Survey;

/// The facts about addresses, across all connections to them.
#[derive(Debug, Default)]
pub struct EndpointState {
    /// The addresses at which Kafka listens, or at which clients look for it.
    pub servers: Servers,
    /// The addresses that brokers advertise to clients.
    pub advertised: AdvertisedListeners,
    /// The listeners in BrokerRegistration requests, including those that no captured client has asked for.
    pub(crate) registered: AdvertisedListeners,
    /// The clusters to which the servers belong.
    pub(crate) clusters: ClusterViews,
    /// The host names of addresses.
    pub host_names: host_names::HostNames,
    /// The sets of related hosts, and the Kafka activity that was seen in each set.
    pub hosts: RelatedHosts,
    /// The connections on which no Kafka message was read.
    pub survey: Survey,
    /// The DNS lookups that fail. Only those of advertised names are followed, and those that [may be
    /// sought](crate::may_be_sought_name).
    pub lookups: Lookups,
}

impl EndpointState {
    /// The number of entries that were evicted.
    pub(crate) fn evicted(&self) -> Overflow {
        self.servers.evicted() + self.advertised.evicted() + self.registered.evicted() + self.clusters.evicted()
    }

    /// The cluster id of a server: from its own Metadata response, from a quorum request that it has accepted, or from a
    /// Metadata response that advertises its IP address. Returns `None` if there is no such message.
    pub fn cluster_of_server(&self, address: Endpoint) -> Option<Name> {
        let server = self.servers.all.get(&address);
        let own = server.and_then(|server| server.metadata_cluster.or(server.cluster.map(|accepted| accepted.id)));
        own.or_else(|| self.clusters.advertisers.get(&address).copied())
    }

    /// The id of the server's cluster if it is known, or else those of all clusters that may have such a broker.
    pub fn possible_clusters(&self, server: Endpoint) -> impl Iterator<Item = Name> {
        let clusters = &self.clusters;
        let known = self.cluster_of_server(server);
        let ids = clusters.by_id.iter().map(|(id, _)| id);
        known
            .into_iter()
            .chain(ids.filter(move |id| known.is_none() && clusters.may_include(*id, server)))
    }

    /// The facts about the cluster of a server. They include those of all traffic that may be of the same cluster.
    pub fn cluster_view(&self, server: Endpoint) -> ClusterView {
        let clusters = &self.clusters;
        let mut view = clusters.unidentified;
        for other in self.possible_clusters(server).filter_map(|id| clusters.by_id.get(&id)) {
            view.merge(other);
        }
        view
    }
}
