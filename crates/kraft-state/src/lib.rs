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
mod endpoint;
mod evicted;
pub mod facts;
mod group;
mod ids;
mod latency;
mod occurrences;
mod partition;
mod query;
mod state;
pub mod thresholds;
mod timeline;
mod update;

pub use capture::coverage::{
    ByteAccount, Coverage, Frontend, Reassembly, UnreadBytes, UnreadExample, UnreadReason, count_with_example,
};
pub use client::encrypted::{BootstrapContact, EncryptedClients, MAX_BOOTSTRAP_REQUESTS, SuspectName, is_like_broker};
pub use client::{Client, Membership};
pub use cluster::activity::ClusterActivity;
pub use cluster::broker::{
    AcceptedRegistration, Broker, BrokerStatus, LastHeartbeat, PlannedRestart, RegistrationAttempt, Unfencing,
};
pub use cluster::heartbeat::SessionEnd;
pub use cluster::life_cycle::LifeCycleSteps;
pub use cluster::node_state::{Attempts, ControllerRegistrations, NodeState, SnapshotFetch};
pub use cluster::process::{BrokerProcess, MAX_BROKERS, MAX_PROCESSES, Stage};
pub use cluster::quorum::{Leader, LeaderUpdate, LeaderlessPeriod, Quorum};
pub use cluster::quorum_node::QuorumNode;
pub use cluster::quorums::{QuorumRole, Quorums, Resignation};
pub use cluster::{Cluster, DEFAULT_SESSION_TIMEOUT};
pub use connection::copies::{CopyStatus, OriginalsOnly};
pub use connection::fetch::is_fetch_api;
pub use connection::parties::{ClientRole, Requester};
pub use connection::session::{SaslTurn, Session};
pub use connection::transport::Closing;
pub use connection::usage::{is_regular_api, is_workload_api};
pub use connection::validation::LastViolation;
pub use connection::{Connection, PendingRequest, RequestedPartitions};
pub use endpoint::advertised::AdvertisedBroker;
pub use endpoint::hosts::{HostFacts, HostSet};
pub use endpoint::lookups::LookupSeries;
pub use endpoint::server::{AcceptedCluster, Server, ServerKind, is_ipv6};
pub use endpoint::survey::{ClientAndServer, FailedHandshakes, SurveyedSegment};
pub use group::consumer_group::{Assignment, ConsumerGroup};
pub use group::group_state::{GroupDescription, GroupState};
pub use group::history::LagValue;
pub use group::members::GroupMember;
pub use group::progress::{BackwardCommits, CommitTrend, CommittedOffset, GroupProgress, Restarts, Standstill};
pub use group::rebalance::{Assignee, MemberLabel, Rebalance, RebalanceTrigger, TriggerKind};
pub use ids::{ClusterKey, NodeId, ProcessId, QuorumNodeId};
pub use latency::breakdown::{
    BreakdownKey, ConnectionRole, EncryptedBreakdown, LatencyBreakdown, PacketLoss, Phase, PhaseTimes, RequestStats,
    SlowRequests, TimedResponses,
};
pub use latency::patterns::{ClientPatterns, CommitPattern, ProducePattern};
pub use latency::tracker::Timing;
pub use latency::windows::ClientSums;
pub use occurrences::{ClientOccurrences, Occurrences, RepeatedOffset};
pub use partition::appends::RequestAppends;
pub use partition::consumed::{ConsumedPartition, LastFetch, RecordDefect};
pub use partition::lag_trend::{LagSample, LagTrend};
pub use partition::produced::ProducedPartition;
pub use partition::producer_account::{Duplicates, ProducerAccount};
pub use partition::reader_account::{ReaderAccount, ReaderChange, ReaderId, ReaderKey, Rewind};
pub use partition::rejections::LostRecords;
pub use partition::replicas::{IsrSource, OutOfSyncReplica, PartitionChange, ShrunkIsr};
pub use partition::topic::{LEADER_NOT_AVAILABLE, PERSISTENT_ERRORS, UNKNOWN_TOPIC};
pub use partition::truncation::{Logs, Truncation};
pub use query::capture::Senders;
pub use query::consumer_lag::CurrentOffsets;
pub use query::departed::ClientsAndGroups;
pub use query::raft;
pub use query::raft::LostLeader;
pub use query::status::ProcessStatus;
pub use query::unidentified::{
    TlsHint, UnidentifiedTls, has_assumed_port, may_be_peer_name, may_be_sought, may_be_sought_name, tls_servers,
};
pub use query::waits::Awaited;
pub use state::{State, Transition};
pub use timeline::changes::{BrokerChange, Change, ChangeId, ElectionRound, GroupChange};
pub use timeline::cluster_changes::{Author, MAX_CLUSTER_CHANGES, MAX_LISTED, RecordedChange};
pub use update::group::SERVING_CODES;
pub use update::{accounts as update_accounts, apply_identity, apply_message, latency as update_latency, pdu};
