//! The state of clusters, brokers, clients and connections: everything from earlier messages that the checks need.
//!
//! [`State`] has one part for each subject. The folder of a part has its data and the code that updates it, which
//! `update` calls for each message.
//!
//! The first pass fills the state, PDU by PDU. The data for the checks is kept in bounded maps, and does not grow with
//! the number of messages. Only the data that later passes show again does grow: a few bytes for each PDU, and each
//! connection. A caller that makes no later passes can evict that data (see `eviction`).

pub mod capture;
pub(crate) mod client;
pub mod cluster;
pub mod connection;
pub(crate) mod departed;
pub(crate) mod endpoint;
mod eviction;
pub(crate) mod group;
pub(crate) mod latency;
pub mod occurrences;
pub(crate) mod partition;
pub mod timeline;
mod topic_names;
pub(crate) mod update;

use crate::facts::admin::ChangeSubject;
use crate::facts::errors::TopicPartition;
use crate::state::capture::CaptureState;
use crate::state::client::Clients;
use crate::state::cluster::ClusterState;
use crate::state::cluster::key::NodeId;
use crate::state::cluster::life_cycle::LifeCycleSteps;
use crate::state::connection::Connections;
use crate::state::departed::Evicted;
use crate::state::endpoint::EndpointState;
use crate::state::group::Groups;
use crate::state::latency::LatencyState;
use crate::state::partition::PartitionState;
use crate::state::partition::producer_account::Duplicates;
use crate::state::partition::reader_account::{ReaderChange, ReaderKey};
use crate::state::partition::replicas::PartitionChange;
use crate::state::timeline::TimelineState;
use crate::util::name::{Name, NameTable};
use crate::util::time::Timestamp;

/// The last known state of all clusters, brokers, clients and connections.
#[derive(Debug, Default)]
pub struct State {
    /// The time of the frame that is being dissected. Between frames, the time that the capture has reached.
    pub(crate) now: Timestamp,
    /// The interned names of hosts, clients, topics and so on.
    pub names: NameTable,
    /// The transitions in the current message. The analysis hands them to the checks, and clears them.
    pub(crate) transitions: Vec<Transition>,

    /// The extent, the clock and the gaps of the capture, and the index of its PDUs.
    pub capture: CaptureState,
    /// The TCP connections, with their sessions and in-flight requests.
    pub(crate) connections: Connections,
    /// The addresses that clients try, or that brokers advertise.
    pub endpoints: EndpointState,
    /// The producers, consumers and tools, each across its connections.
    pub(crate) clients: Clients,
    /// The members, committed offsets and rebalances of groups.
    pub(crate) groups: Groups,
    /// The topics, their replicas, and the progress of producers and consumers in them.
    pub(crate) partitions: PartitionState,
    /// The brokers, the quorum and the metadata log.
    pub cluster: ClusterState,
    /// The latency breakdowns and request patterns of clients.
    pub(crate) latency: LatencyState,
    /// The changes in the other parts that the report lists as events.
    pub timeline: TimelineState,
    /// The departed clients and empty groups that the other parts no longer have.
    pub(crate) evicted: Evicted,
}

impl State {
    /// The number of evicted entries of each kind, with the name of the kind in the report.
    /// [`Coverage`](capture::coverage::Coverage) counts the evictions that lose messages.
    pub fn evictions(&self) -> [(&'static str, u64); 8] {
        let fetch_offsets: u64 = self
            .connections()
            .map(|connection| connection.fetch.offsets.evictions())
            .sum();
        [
            ("names", self.names.evictions()),
            ("servers", self.endpoints.evicted()),
            (
                "clients",
                self.clients.evicted()
                    + self.latency.breakdowns.evictions()
                    + self.latency.encrypted.evictions()
                    + self.latency.patterns.evictions(),
            ),
            ("groups or their members", self.groups.evicted()),
            ("topics or partitions", self.partitions.evicted() + fetch_offsets),
            ("brokers or nodes", self.cluster.node_evictions()),
            ("clusters or their metadata", self.cluster.cluster_evictions()),
            ("events", self.timeline.changes.evicted()),
        ]
    }
}

/// Something that a message has changed. A response may have many records about one broker or partition, so the state
/// before the message does not tell this.
#[derive(Debug)]
pub(crate) enum Transition {
    /// A broker, given by its cluster and id, has gone on in its life cycle.
    Broker(NodeId, LifeCycleSteps),
    /// The leader or the ISR of a partition has changed.
    Partition(PartitionChange),
    /// The account of a reader has changed.
    Reader(ReaderKey, ReaderChange),
    /// An account has moved from this key to the share group of its consumer.
    ReaderRenamed(ReaderKey),
    /// A response has shown again that records of a partition wait long for a commit of this group.
    GroupWaits(Name, TopicPartition),
    /// The committed offset of this group has advanced after a long time, or for the first time.
    GroupResumed(Name, TopicPartition),
    /// The lag of the consumer that has got the response may have kept growing in this partition.
    LagGrew(TopicPartition),
    /// Topic ids have got their names, and their state has moved there.
    TopicsNamed,
    /// A producer has sent records that may now be in the log twice.
    Duplicates(Duplicates),
    /// A change of the cluster has undone the previous one.
    Reverted(ChangeSubject),
}
