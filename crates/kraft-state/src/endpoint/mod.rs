//! The addresses and host names that clients try, whether or not Kafka responds there.

pub(crate) mod advertised;
pub(crate) mod clusters;
mod host_names;
pub(crate) mod hosts;
pub(crate) mod lookups;
pub(crate) mod server;
pub(crate) mod survey;

use self::advertised::AdvertisedListeners;
use self::clusters::ClusterViews;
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
    /// sought](unidentified::may_be_sought_name).
    pub lookups: Lookups,
}

impl EndpointState {
    /// The number of entries that were evicted.
    pub(crate) fn evicted(&self) -> u64 {
        self.servers.evicted() + self.advertised.evicted() + self.registered.evicted() + self.clusters.evicted()
    }
}
