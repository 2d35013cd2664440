//! The sets of related hosts, and the Kafka activity that was seen in each set.
//!
//! Two hosts are related if one sends a Kafka request to the other or advertises it, or if both are related to a third. So
//! the nodes and clients of a cluster share their facts, and traffic between other hosts does not change them.

use foldhash::HashMap;
use kraft_protocol::util::{FrameRef, Name, Timestamp};

use crate::model::ids::ClusterKey;

/// Identifies a set of related hosts by a representative host. The value is only valid until the next message, which
/// may merge sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum HostSet {
    /// All names and addresses of localhost.
    Loopback,
    /// The set that has this host.
    Other(Name),
}

/// The facts about a set of related hosts.
#[derive(Clone, Copy, Debug, Default)]
pub struct HostFacts {
    /// Whether a request has had a readable header.
    pub has_requests: bool,
    /// Whether a server has responded to a request.
    pub has_responses: bool,
    /// Whether a response has listed the address of a broker.
    pub has_advertised: bool,
    /// Whether a connection to such an address has failed.
    pub has_failed_connection: bool,
    /// Whether a client has got beyond bootstrapping, and so has found a broker.
    pub has_bootstrapped: bool,
    /// Whether a Metadata or AlterPartition response has reported the ISR of a partition with several replicas.
    pub(crate) knows_replicas: bool,
    /// The number of hosts that fetch as followers, or have a Raft client.
    pub follower_hosts: u32,
    /// The time at which a server first responded as a controller.
    pub controllers_since: Option<Timestamp>,
    /// The port of that server.
    pub(crate) controller_port: Option<u16>,
    /// The frame that shows the last gap in a connection that a node may have opened.
    pub(crate) node_gap: Option<FrameRef>,
    /// The cluster of the servers that show no cluster id: the last one that another server has confirmed, or else the first
    /// in the message of a node.
    pub(crate) cluster: Option<ClusterKey>,
    /// The number of hosts other than the one that identifies the set.
    others: u32,
}

impl HostFacts {
    /// Whether any server has responded as a controller.
    pub const fn has_controllers(&self) -> bool {
        self.controllers_since.is_some()
    }

    /// The facts about two different sets together.
    pub(crate) fn union(self, other: HostFacts) -> HostFacts {
        // Prefer a placeholder key, because nodes may have state stored under it. The cluster id takes that key over
        // later.
        let clusters = [other.cluster, self.cluster].into_iter().flatten();
        let cluster = clusters.min_by_key(|cluster| !cluster.is_host());

        HostFacts {
            has_requests: self.has_requests || other.has_requests,
            has_responses: self.has_responses || other.has_responses,
            has_advertised: self.has_advertised || other.has_advertised,
            has_failed_connection: self.has_failed_connection || other.has_failed_connection,
            has_bootstrapped: self.has_bootstrapped || other.has_bootstrapped,
            knows_replicas: self.knows_replicas || other.knows_replicas,
            follower_hosts: self.follower_hosts + other.follower_hosts,
            controllers_since: self.controllers_since.into_iter().chain(other.controllers_since).min(),
            controller_port: self.controller_port.or(other.controller_port),

            node_gap: self
                .node_gap
                .into_iter()
                .chain(other.node_gap)
                .max_by_key(|gap| gap.frame),
            cluster,
            others: self.others + other.others + 1,
        }
    }
}

/// The sets of related hosts, as a union-find structure. The name table bounds their number, so none is evicted.
#[derive(Debug, Default)]
pub struct RelatedHosts {
    /// For each former set, the larger one that it has joined.
    parents: HashMap<HostSet, HostSet>,
    pub(crate) facts: HashMap<HostSet, HostFacts>,
}

impl RelatedHosts {
    pub(crate) fn root(&self, mut set: HostSet) -> HostSet {
        while let Some(parent) = self.parents.get(&set) {
            set = *parent;
        }
        set
    }

    pub(crate) fn get(&self, set: HostSet) -> HostFacts {
        self.facts.get(&set).copied().unwrap_or_default()
    }

    /// Merges two sets, each given by its [root](Self::root).
    pub(crate) fn join(&mut self, mut sets: [HostSet; 2]) {
        if sets[0] == sets[1] {
            return;
        }
        sets.sort_by_key(|set| self.get(*set).others);
        let [smaller, larger] = sets;
        let facts = self.get(smaller).union(self.get(larger));
        self.facts.remove(&smaller);
        self.facts.insert(larger, facts);
        self.parents.insert(smaller, larger);
    }

    /// The facts about localhost and the hosts that are related to it.
    pub fn of_localhost(&self) -> HostFacts {
        self.get(self.root(HostSet::Loopback))
    }
}
