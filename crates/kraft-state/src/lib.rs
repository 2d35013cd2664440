//! The state of clusters, brokers, clients and connections: everything from earlier messages that the checks need.
//!
//! [`State`] has one part for each subject. The folder of a part has its data and the code that updates it, which
//! `update` calls for each message. [`pdu`] has the steps before and after that.
//!
//! The first pass fills the state, PDU by PDU. The data for the checks is kept in bounded maps, and does not grow with
//! the number of messages. Only the data that later passes show again does grow: a few bytes for each PDU, and each
//! connection. A caller that makes no later passes can evict that data (see `eviction`).
//!
//! The state is built on `kraft-net`, and on two modules that do not know it: [`thresholds`] and [`facts`]. This crate records what
//! has happened. Whether that is a problem, and how to say it, is up to `kraft-diagnosis`.
//!
//! # Invariants
//!
//! - **A connection has one role.** Only `update_role` decides who is a node. The APIs that a client uses take
//!   precedence over its client id.
//! - **A node belongs to its cluster.** A [`NodeId`] is a `node.id` with a [`ClusterKey`]. The key is given when the node is
//!   first seen and never changes, so a node is the same whether or not a second cluster appears later.
//! - **No byte is skipped unnoticed.** The [`ByteAccount`] subtracts what was read from what TCP has carried. A remainder
//!   without an explanation is reported under *Not read*.
//! - **Similar records have different scopes.** [`ConsumedPartition`] and [`ProducedPartition`] have the offsets that expert
//!   items need. [`ReaderAccount`] and [`ProducerAccount`] have the counts for reports, also of followers and share groups.

#![forbid(unsafe_code)]

mod capture;
mod client;
mod cluster;
mod connection;
mod departed;
mod endpoint;
mod eviction;
pub mod facts;
mod group;
mod latency;
mod occurrences;
mod partition;
pub mod pdu;
pub mod thresholds;
mod timeline;
mod topic_names;
mod update;

pub use capture::coverage::{
    ByteAccount, Coverage, Frontend, Reassembly, UnreadBytes, UnreadExample, UnreadReason, count_with_example,
};
pub use capture::gaps::Senders;
pub use client::encrypted::{BootstrapContact, EncryptedClients, MAX_BOOTSTRAP_REQUESTS, SuspectName, is_like_broker};
pub use client::{Client, Membership};
pub use cluster::activity::ClusterActivity;
pub use cluster::broker::{
    AcceptedRegistration, Broker, BrokerStatus, LastHeartbeat, PlannedRestart, ProcessId, RegistrationAttempt,
    Unfencing,
};
pub use cluster::heartbeat::SessionEnd;
pub use cluster::key::{ClusterKey, NodeId};
pub use cluster::life_cycle::LifeCycleSteps;
pub use cluster::process::{BrokerProcess, MAX_PROCESSES, Stage};
pub use cluster::quorum::{
    Attempts, ControllerRegistrations, Leader, LeaderUpdate, LeaderlessPeriod, NodeState, Quorum, QuorumRole, Quorums,
    Resignation, SnapshotFetch,
};
pub use cluster::quorum_node::{QuorumNode, QuorumNodeId};
pub use cluster::raft::LostLeader;
pub use cluster::status::ProcessStatus;
pub use cluster::{Cluster, DEFAULT_SESSION_TIMEOUT, MAX_BROKERS, raft};
pub(crate) use connection::copies::SuspectedPdu;
pub use connection::copies::{CopyStatus, OriginalsOnly};
pub use connection::fetch::is_fetch_api;
pub(crate) use connection::parties::SentClientId;
pub use connection::parties::{ClientRole, Requester};
pub use connection::session::{SaslTurn, Session};
pub use connection::transport::Closing;
pub(crate) use connection::usage::ReceivedResponse;
pub use connection::usage::{is_regular_api, is_workload_api};
pub use connection::validation::LastViolation;
pub(crate) use connection::validation::ThrottleDoubt;
pub use connection::waits::Awaited;
pub use connection::{Connection, PendingRequest, RequestedPartitions};
pub use departed::ClientsAndGroups;
pub use endpoint::advertised::AdvertisedBroker;
pub use endpoint::hosts::{HostFacts, HostSet};
pub use endpoint::lookups::LookupSeries;
pub use endpoint::server::{AcceptedCluster, Server, ServerKind, is_ipv6};
pub use endpoint::survey::{ClientAndServer, FailedHandshakes, SurveyedSegment};
pub use endpoint::unidentified::{
    TlsHint, UnidentifiedTls, has_assumed_port, may_be_peer_name, may_be_sought, may_be_sought_name, tls_servers,
};
pub use group::offsets::CurrentOffsets;
pub use group::rebalance::{Assignee, MemberLabel, Rebalance, RebalanceTrigger, TriggerKind};
pub use group::update_group::SERVING_CODES;
pub use group::{
    Assignment, BackwardCommits, ClientOccurrences, CommitTrend, CommittedOffset, ConsumerGroup, GroupDescription,
    GroupMember, GroupProgress, GroupState, LagSample, LagTrend, LagValue, Restarts, Standstill,
};
pub use latency::breakdown::{
    BreakdownKey, ConnectionRole, EncryptedBreakdown, LatencyBreakdown, PacketLoss, Phase, PhaseTimes, RequestStats,
    SlowRequests, TimedResponses,
};
pub use latency::patterns::{ClientPatterns, CommitPattern, ProducePattern};
pub(crate) use latency::tracker::MessageTimes;
pub use latency::tracker::Timing;
pub use latency::update_latency;
pub use latency::windows::ClientSums;
pub use occurrences::{Occurrences, RepeatedOffset};
pub use partition::appends::RequestAppends;
pub use partition::producer_account::{Duplicates, ProducerAccount};
pub use partition::reader_account::{ReaderAccount, ReaderChange, ReaderId, ReaderKey, Rewind};
pub use partition::rejections::LostRecords;
pub use partition::replicas::{IsrSource, OutOfSyncReplica, PartitionChange, ShrunkIsr};
pub use partition::topic::{LEADER_NOT_AVAILABLE, PERSISTENT_ERRORS, UNKNOWN_TOPIC};
pub use partition::{ConsumedPartition, LastFetch, Logs, ProducedPartition, RecordDefect, Truncation, update_accounts};
pub use timeline::changes::{BrokerChange, Change, ChangeId, ElectionRound, GroupChange};
pub use timeline::cluster_changes::{Author, MAX_CLUSTER_CHANGES, MAX_LISTED, RecordedChange};
pub use update::{apply_identity, apply_message};

use kraft_protocol::util::{Name, NameTable, Timestamp};

use crate::capture::CaptureState;
use crate::client::Clients;
use crate::cluster::ClusterState;
use crate::connection::Connections;
use crate::departed::Evicted;
use crate::endpoint::EndpointState;
use crate::facts::{ChangeSubject, TopicPartition};
use crate::group::Groups;
use crate::latency::LatencyState;
use crate::partition::PartitionState;
use crate::timeline::TimelineState;

/// The last known state of all clusters, brokers, clients and connections.
#[derive(Debug, Default)]
pub struct State {
    /// The time of the frame that is being dissected. Between frames, the time that the capture has reached.
    pub now: Timestamp,
    /// The interned names of hosts, clients, topics and so on.
    pub names: NameTable,
    /// The names at the end of the capture, if the host has read ahead. Only [`State::topic_names`] uses them.
    pub final_names: Option<Box<NameTable>>,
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
    /// The brokers, the quorum and the metadata log.
    pub cluster: ClusterState,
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
        self.final_names.as_deref().unwrap_or(&self.names)
    }

    /// Forgets the transitions of a message, after they were checked.
    #[inline]
    pub fn clear_transitions(&mut self) {
        self.transitions.clear();
        // One huge response must not keep its memory.
        self.transitions.shrink_to(1024);
    }

    /// The number of evicted entries of each kind, with the name of the kind in the report.
    /// [`Coverage`] counts the evictions that lose messages.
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
                    + self.latency.patterns.evictions()
                    + self.latency.windows.periods.evictions(),
            ),
            ("groups or their members", self.groups.evicted()),
            ("topics or partitions", self.partitions.evicted() + fetch_offsets),
            ("brokers or nodes", self.cluster.node_evictions()),
            ("clusters or their metadata", self.cluster.cluster_evictions()),
            ("events", self.timeline.changes.evicted()),
        ]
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
    /// A producer has sent records that may now be in the log twice.
    Duplicates(Duplicates),
    /// A change of the cluster has undone the previous one.
    Reverted(ChangeSubject),
}
