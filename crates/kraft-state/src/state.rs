//! The state as a whole, and the transitions that a message causes in it.

use kraft_protocol::util::{Name, NameTable, Timestamp};

use crate::facts::{ChangeSubject, TopicPartition};
use crate::model::capture::CaptureState;
use crate::model::client::Clients;
use crate::model::cluster::ClusterState;
use crate::model::cluster::life_cycle::LifeCycleSteps;
use crate::model::connection::Connections;
use crate::model::endpoint::EndpointState;
use crate::model::evicted::Evicted;
use crate::model::group::Groups;
use crate::model::ids::NodeId;
use crate::model::image::Images;
use crate::model::latency::LatencyState;
use crate::model::ledger::Ledger;
use crate::model::partition::PartitionState;
use crate::model::partition::reader_account::{ReaderChange, ReaderKey};
use crate::model::partition::replicas::PartitionChange;
use crate::model::timeline::TimelineState;

/// The last known state of all clusters, brokers, clients and connections.
#[derive(Debug, Default)]
pub struct State {
    /// The time of the frame that is being dissected. Between frames, the time that the capture has reached.
    pub now: Timestamp,
    /// The interned names of hosts, clients, topics and so on.
    pub names: NameTable,
    /// The names in a later frame, if the host has read ahead. Only [`State::topic_names`] uses them.
    pub names_ahead: Option<Box<NameTable>>,
    /// The transitions in the current message. The analysis hands them to the checks, and clears them.
    pub transitions: Vec<Transition>,

    /// The extent, the clock and the gaps of the capture, and the index of its PDUs.
    pub capture: CaptureState,
    /// The TCP connections, with their sessions and in-flight requests.
    pub connections: Connections,
    /// The addresses that clients try, or that brokers advertise.
    pub endpoints: EndpointState,
    /// The producers, consumers and tools, each across its connections.
    pub clients: Clients,
    /// The members, committed offsets and rebalances of groups.
    pub groups: Groups,
    /// The topics, their replicas, and the progress of producers and consumers in them.
    pub partitions: PartitionState,
    /// What has become of the records that were produced.
    pub ledger: Ledger,
    /// The brokers, the quorum and the metadata log.
    pub cluster: ClusterState,
    /// The features, directories and partitions of each cluster.
    pub images: Images,
    /// The latency breakdowns and request patterns of clients.
    pub latency: LatencyState,
    /// The changes in the other parts that the report lists as events.
    pub timeline: TimelineState,
    /// The departed clients and empty groups that the other parts no longer have.
    pub evicted: Evicted,
}

impl State {
    /// The table in which an export looks up topic ids. Its handles are not those of [`State::names`].
    pub fn topic_names(&self) -> &NameTable {
        self.names_ahead.as_deref().unwrap_or(&self.names)
    }

    /// Forgets the transitions of a message, after they were checked.
    #[inline]
    pub fn clear_transitions(&mut self) {
        self.transitions.clear();
        // One huge response must not keep its memory.
        self.transitions.shrink_to(1024);
    }
}

/// A state change that the current message has caused. The checks cannot derive it from the state before the message,
/// because one response may have many records about the same broker or partition.
#[derive(Debug)]
pub enum Transition {
    /// A broker, given by its cluster and id, has gone on in its life cycle.
    Broker(NodeId, LifeCycleSteps),
    /// A node has repeated an attempt to get the metadata log, or has made progress after several attempts.
    Attempts(NodeId),
    /// The leader or the ISR of a partition has changed.
    Partition(PartitionChange),
    /// The account of a reader has changed.
    Reader(ReaderKey, ReaderChange),
    /// An account has moved from this key to the share group of its consumer.
    ReaderRenamed(ReaderKey),
    /// A response has shown that records of this partition are still waiting for a commit of this group after a long
    /// time.
    GroupWaits(Name, TopicPartition),
    /// The committed offset of this group has advanced after a long time, or for the first time.
    GroupResumed(Name, TopicPartition),
    /// The lag of the consumer that has got the response may have kept growing in this partition.
    LagGrew(TopicPartition),
    /// The names of some topic ids have become known, and the state of those topics is now stored under their names.
    TopicsNamed,
    /// A change of the cluster has undone the previous one.
    Reverted(ChangeSubject),
}
