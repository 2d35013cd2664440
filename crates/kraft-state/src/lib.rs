//! The state of clusters, brokers, clients and connections: everything from earlier messages that the checks need.
//!
//! The crate has layers, each of which uses only those before it:
//!
//! | layer | contents |
//! | --- | --- |
//! | [`thresholds`] | the durations and counts that checks and updates compare with |
//! | [`facts`] | what is read from one message |
//! | `model` | the data of each subject, and its own methods |
//! | `state` | [`State`], which has one part for each subject, and [`Transition`] |
//! | `query` | the questions that take `&State` |
//! | `update` | the changes that take `&mut State`. [`pdu`] has the steps before and after a message is applied |
//!
//! The first pass fills the state, PDU by PDU. The data for the checks is kept in bounded maps, and does not grow with
//! the number of messages. Only the data that later passes show again does grow: a few bytes for each PDU, and each
//! connection. A caller that makes no later passes can evict that data (see `update::eviction`).
//!
//! The state is built on `kraft-net`. This crate records what has happened. Whether that is a problem, and how to say it,
//! is up to `kraft-diagnosis`.
//!
//! # Invariants
//!
//! - **A connection has one role.** Only `update::role` decides who is a node. The APIs that a client uses take
//!   precedence over its client id.
//! - **A node belongs to its cluster.** A [`NodeId`] is a `node.id` with a [`ClusterKey`]. The key is given when the node is
//!   first seen and never changes, so a node is the same whether or not a second cluster appears later.
//! - **No byte is skipped unnoticed.** The [`ByteAccount`] subtracts what was read from what TCP has carried. A remainder
//!   without an explanation is reported under *Not read*.
//! - **Similar records have different scopes.** [`ConsumedPartition`] and [`ProducedPartition`] have the offsets that expert
//!   items need. [`ReaderAccount`] and [`ProducerAccount`] have the counts for reports, also of followers and share groups.
//!   They count each attempt and each delivery, and the [`Ledger`] each record.

#![forbid(unsafe_code)]

pub mod facts;
mod model;
mod query;
mod state;
pub mod thresholds;
mod update;

pub use model::capture::coverage::{
    ByteAccount, Coverage, Frontend, Reassembly, Sightings, UnreadBytes, UnreadExample, UnreadReason, add_sightings,
    count_sighting,
};
pub use model::client::encrypted::{
    BootstrapContact, EncryptedClients, MAX_BOOTSTRAP_REQUESTS, SuspectName, is_like_broker,
};
pub use model::client::{Client, Membership};
pub use model::cluster::activity::ClusterActivity;
pub use model::cluster::broker::{
    AcceptedRegistration, Broker, BrokerStatus, LastHeartbeat, PlannedRestart, RegistrationAttempt, Unfencing,
};
pub use model::cluster::heartbeat::SessionEnd;
pub use model::cluster::life_cycle::LifeCycleSteps;
pub use model::cluster::log::FinalizedLevel;
pub use model::cluster::log_transactions::{LogPart, LogTransactions, RecordFate};
pub use model::cluster::node_state::{Attempts, ControllerRegistrations, NodeState, SnapshotFetch};
pub use model::cluster::process::{BrokerProcess, MAX_BROKERS, MAX_PROCESSES, Stage};
pub use model::cluster::quorum::{Leader, LeaderUpdate, LeaderlessPeriod, Quorum};
pub use model::cluster::quorum_node::QuorumNode;
pub use model::cluster::quorums::{QuorumRole, Quorums, Resignation};
pub use model::cluster::{Cluster, DEFAULT_SESSION_TIMEOUT};
pub use model::connection::copies::{CopyStatus, HeldSuspects, OriginalsOnly};
pub use model::connection::fetch::{FetchHistory, is_fetch_api};
pub use model::connection::parties::{ClientRole, Requester};
pub use model::connection::session::{SaslTurn, Session};
pub use model::connection::transport::Closing;
pub use model::connection::usage::{is_regular_api, is_workload_api};
pub use model::connection::validation::LastViolation;
pub use model::connection::{Connection, PendingRequest, RequestedPartitions, RequestedTopics};
pub use model::endpoint::advertised::AdvertisedBroker;
pub use model::endpoint::hosts::{HostFacts, HostSet};
pub use model::endpoint::lookups::LookupSeries;
pub use model::endpoint::server::{AcceptedCluster, Server, ServerKind, is_ipv6};
pub use model::endpoint::survey::{ClientAndServer, FailedHandshakes, SurveyedSegment};
pub use model::group::consumer_group::{Assignment, ConsumerGroup};
pub use model::group::group_state::{GroupDescription, GroupState};
pub use model::group::history::LagValue;
pub use model::group::members::GroupMember;
pub use model::group::progress::{BackwardCommits, CommitTrend, CommittedOffset, GroupProgress, Restarts, Standstill};
pub use model::group::rebalance::{Assignee, MemberLabel, Rebalance, RebalanceTrigger, TriggerKind};
pub use model::ids::{ClusterKey, NodeId, ProcessId, QuorumNodeId};
pub use model::image::logged::{LoggedBatch, LoggedImage};
pub use model::image::node::RegisteredNode;
pub use model::image::sequence::{BatchFate, LogSequence, SettledBatch};
pub use model::latency::breakdown::{
    BreakdownKey, ConnectionRole, EncryptedBreakdown, LatencyBreakdown, PacketLoss, Phase, PhaseTimes, RequestStats,
    SlowRequests, TimedResponses,
};
pub use model::latency::patterns::{ClientPatterns, CommitPattern, ProducePattern};
pub use model::latency::tracker::Timing;
pub use model::latency::windows::ClientSums;
pub use model::ledger::Ledger;
pub use model::ledger::groups::{DeliveryCounts, GroupLedger, GroupReader, SharedReads, SkippedAtStart};
pub use model::ledger::remainder::{Imbalance, LossReason, Remainder, RemainderKey};
pub use model::ledger::trace::{OutcomeTrace, RecordOutcome, RequestPlace, TracedRecords};
pub use model::ledger::truncation::{Truncation, TruncationProof};
pub use model::ledger::visibility::InvisibleRecords;
pub use model::occurrences::{ClientOccurrences, Occurrences, RepeatedOffset};
pub use model::partition::appends::RequestAppends;
pub use model::partition::consumed::{ConsumedPartition, LastFetch, RecordDefect};
pub use model::partition::lag_trend::{LagSample, LagTrend};
pub use model::partition::produced::ProducedPartition;
pub use model::partition::producer_account::ProducerAccount;
pub use model::partition::reader_account::{ReaderAccount, ReaderChange, ReaderId, ReaderKey, Rewind};
pub use model::partition::replicas::{IsrSource, OutOfSyncReplica, PartitionChange, ShrunkIsr};
pub use model::partition::topic::{LEADER_NOT_AVAILABLE, PERSISTENT_ERRORS, UNKNOWN_TOPIC};
pub use model::timeline::changes::{BrokerChange, Change, ChangeId, ElectionRound, GroupChange};
pub use model::timeline::cluster_changes::{Author, MAX_CLUSTER_CHANGES, MAX_LISTED, RecordedChange};
pub use query::balance::{Balance, LedgerCounts};
pub use query::capture::{CapturedPeers, LastTraffic, Senders};
pub use query::consumer_lag::CurrentOffsets;
pub use query::departed::ClientsAndGroups;
pub use query::image::{
    ClusterImage, DirectoryState, FeatureState, LogDirectory, LoggedOutage, NodeSupport, OutageKind, PartitionHealth,
    PartitionSummary,
};
pub use query::member_fetches::MemberFetches;
pub use query::raft;
pub use query::raft::LostLeader;
pub use query::status::ProcessStatus;
pub use query::unidentified::{
    TlsHint, UnidentifiedTls, has_assumed_port, may_be_peer_name, may_be_sought, may_be_sought_name, tls_servers,
};
pub use query::waits::Awaited;
pub use state::{State, Transition};
pub use update::group::SERVING_CODES;
pub use update::log_reading::read_log;
pub use update::{
    accounts as update_accounts, apply_identity, apply_message, image as update_image, latency as update_latency, pdu,
};
