//! The ways in which a component can be seen not to work. A symptom is an observation, and never names a cause.

use std::mem::discriminant;

use crate::bytes::expert::{ExpertGroup, Severity};
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::findings::rule::Rule;
use crate::state::latency::breakdown::{ConnectionRole, Phase};
use crate::util::name::{Endpoint, Name};
use crate::util::time::TimeDelta;

/// The thing that a slow client waits for most of the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bottleneck {
    /// TCP retransmits lost segments.
    Retransmissions,
    /// The client does not read its socket.
    ZeroWindow,
    /// Large messages are in transit.
    Transfer,
    /// The broker processes Produce requests.
    Broker,
    /// The client waits for a response after each record, or after a few.
    RoundTrips,
    /// The producer holds records back.
    Linger,
}

/// The phase that takes most of a client's time with a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeSpent {
    pub(super) phase: Phase,
    pub(super) percent: u8,
    pub(super) server: Endpoint,
}

/// An observation about a component, with its numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Symptom {
    /// A server refuses connections, or does not respond to a SYN.
    CannotConnect { is_refused: bool },
    /// A client repeats its SYN although the server has accepted it.
    HandshakeIncomplete,
    /// A server closes new connections before it has served a request.
    ClosedEarly,
    /// A client closes new connections because its first request gets no response.
    NoFirstResponse,
    /// The TLS handshake fails.
    HandshakeFailed,
    /// The server responds to a client in another protocol.
    ForeignResponse { client: ClientKey },
    /// A request is lost on a connection that had been idle.
    IdleConnectionLost,
    /// TCP retransmits data without getting an ACK, and the server sends no response.
    Unacknowledged,
    /// Connections are closed in the middle of a large message.
    TransferIncomplete,
    /// A request on a connection that cannot be decrypted gets no response.
    EncryptedRequestUnanswered,
    /// DNS does not know the name of a server.
    UnknownHost,

    /// Requests get an error that no retry cures.
    Rejected { code: i64, target: Option<TopicPartition> },
    /// Requests get an error after which clients retry.
    Retried { code: i64, target: Option<TopicPartition> },
    /// A request gets an error whose effect no later success undoes.
    IrreversibleError { code: i64, target: Option<TopicPartition> },
    /// Responses order the client to pause.
    Throttled { pause: TimeDelta },
    /// Responses are late.
    SlowResponses { server: Endpoint, latency: TimeDelta },
    /// A request has no response.
    NoResponse { server: Endpoint, is_retransmitted: bool },
    /// The server closes the connection instead of responding.
    Disconnected { server: Endpoint },
    /// The client closes the connection before a response is due.
    Abandoned { server: Endpoint },
    /// A client keeps requesting metadata, and never connects to the address in it.
    NeverConnects { address: Endpoint },
    /// A client looks for brokers at the listener of a controller.
    AtController { server: Endpoint },
    /// A client spends `percent` of its time on one thing. `server` is unknown if that holds for all its brokers.
    HeldUp {
        by: Bottleneck,
        percent: u8,
        server: Endpoint,
    },
    /// Many requests to a server take seconds.
    HighLatency { server: Endpoint, role: ConnectionRole },
    /// A controller responds with an error. `cluster` and `voter` tell which success ends the episode. `server` is
    /// `None` for an error that any controller may return while the leader changes.
    ControllerError {
        api: i16,
        code: i16,
        cluster: Option<Name>,
        voter: Option<i32>,
        server: Option<Endpoint>,
    },

    /// Records without a producer id were sent again although the first attempt was not rejected.
    RecordsDuplicated { records: u64 },
    /// Records were rejected for good, and the producer has gone on with later ones.
    RecordsDropped { records: u64, code: i64 },
    /// Records with old timestamps were deleted soon after they were produced.
    RecordsExpired,

    /// The fetch offset stands while the log is longer. `offset` is `None` if it was sent before the capture began.
    FetchStalled { offset: Option<i64>, end: i64 },
    /// A node gets errors instead of the metadata log.
    LogFetchFails { code: i64 },
    /// The lag of a consumer grows. `spent` is `None` if the capture does not show where its time goes.
    LagGrowing {
        from: i64,
        to: i64,
        is_fetched: bool,
        spent: Option<TimeSpent>,
    },
    /// The last stable offset stands. `producer` has the client id and the transactional id.
    OpenTransaction { offset: i64, producer: Option<[Name; 2]> },
    /// A consumer keeps going back to the same offset.
    RefetchLoop { offset: i64 },
    /// Records were delivered many times. `offset` is the last one of `count` such offsets.
    Redelivered { offset: i64, count: u64 },
    /// A consumer has jumped forward.
    OffsetsSkipped { count: u64 },
    /// A consumer has received records of transactions that were then aborted.
    AbortedRecordsDelivered { records: u64 },

    /// A group commits the same offset while records wait.
    GroupStuck { offset: i64, end: Option<i64> },
    /// A group gets records, but no longer commits.
    CommitsStopped { offset: i64, end: Option<i64> },
    /// The consumers of a group keep starting at the same offset.
    RestartLoop { offset: i64, end: Option<i64> },
    /// A group commits a lower offset than before.
    CommitWentBack,
    /// A group without commits has read the same records in two processes.
    ReadAgain { records: u64 },
    /// A new consumer has started at the last record that its group had received.
    LastRecordReadAgain { offset: i64 },
    /// A member owns a partition, and only fetches others.
    PartitionNotFetched,
    /// No member owns a partition of a subscribed topic.
    PartitionUnassigned { is_topic_assigned: bool },
    /// A member sends heartbeats, but no Fetch request.
    MemberIdle,
    /// A member has no partition.
    MemberWithoutPartition,
    /// A rebalance takes long, or does not end.
    RebalanceStuck { is_waiting: bool },
    /// A consumer keeps sending JoinGroup requests, and the last one has failed with this error code.
    JoinRejected { code: i64 },
    /// A group rebalances again and again.
    RebalanceStorm,
    /// A member rejoins although the coordinator has not asked for it.
    UnpromptedRejoin,
    /// The coordinator has dropped a member that had not left.
    MemberDropped,
    /// A running consumer has lost its membership because of a timeout.
    MemberTimedOut { client: ClientKey },
    /// The last member has exited without leaving, while records are produced.
    GroupAbandoned { target: TopicPartition },

    /// A broker requests its registration, and is not accepted. `code` is the last error, if there was a response.
    NotRegistered { code: Option<i64> },
    /// A broker has started.
    Restarted,
    /// A broker has started, and requests a shutdown as soon as it is unfenced.
    StopsAfterStart,
    /// A running broker was fenced.
    Fenced,
    /// A broker has registered, but is not unfenced.
    StaysFenced,
    /// A broker sends no heartbeats.
    HeartbeatsStopped { is_fenced: bool },
    /// A broker waits for the permission to shut down.
    ShutdownPending,
    /// A broker is outside the ISR of `target` and of `others` further partitions.
    OutOfSync { target: TopicPartition, others: usize },

    /// A quorum has no leader, and nodes request votes.
    NoQuorumLeader,
    /// The voters reject a candidate, because they follow a leader.
    VotesRejected,
    /// A node at `host` fetches the metadata log, and the response names its own `node.id` as the leader.
    NamedAsLeader { host: Name },
    /// A node fetches the metadata log, but has not registered.
    NeverRegisters { waited: TimeDelta },

    /// A partition has no leader.
    PartitionOffline { topic_id: [u8; 16] },
    /// A replica keeps leaving the ISR and returning.
    IsrFlaps { broker: i32 },
    /// A replica from outside the ISR has become the leader.
    UncleanElection { leader: Option<i32> },
    /// A partition had reached the offset `from`, and then ended at `to`.
    LogTruncated { from: i64, to: i64 },

    /// A rule has found a [mark](crate::findings::rule::Tier::Mark). The finding has the words.
    Finding,
}

impl Symptom {
    /// Whether the symptom is a state that lasts. Its marks only confirm it, so they are no occurrences to be counted.
    pub(super) const fn is_state(self) -> bool {
        matches!(
            self,
            Symptom::NeverConnects { .. }
                | Symptom::HeldUp { .. }
                | Symptom::HighLatency { .. }
                | Symptom::FetchStalled { .. }
                | Symptom::LagGrowing { .. }
                | Symptom::OpenTransaction { .. }
                | Symptom::RefetchLoop { .. }
                | Symptom::GroupStuck { .. }
                | Symptom::CommitsStopped { .. }
                | Symptom::RestartLoop { .. }
                | Symptom::PartitionNotFetched
                | Symptom::PartitionUnassigned { .. }
                | Symptom::MemberIdle
                | Symptom::MemberWithoutPartition
                | Symptom::RebalanceStuck { .. }
                | Symptom::JoinRejected { .. }
                | Symptom::RebalanceStorm
                | Symptom::GroupAbandoned { .. }
                | Symptom::NotRegistered { .. }
                | Symptom::Fenced
                | Symptom::StaysFenced
                | Symptom::HeartbeatsStopped { .. }
                | Symptom::ShutdownPending
                | Symptom::OutOfSync { .. }
                | Symptom::NoQuorumLeader
                | Symptom::VotesRejected
                | Symptom::NeverRegisters { .. }
                | Symptom::PartitionOffline { .. }
        )
    }

    /// Whether two observations belong to the same problem of a component. Their numbers may differ.
    pub(super) fn is_same_as(self, other: Symptom) -> bool {
        match (self, other) {
            (Symptom::IsrFlaps { broker }, Symptom::IsrFlaps { broker: other }) => broker == other,
            (Symptom::MemberTimedOut { .. } | Symptom::Disconnected { .. } | Symptom::ControllerError { .. }, _) => {
                self == other
            }
            (
                Symptom::HeldUp { by, server, .. },
                Symptom::HeldUp {
                    by: other_by,
                    server: other,
                    ..
                },
            ) => by == other_by && server == other,
            (Symptom::HighLatency { server, .. }, Symptom::HighLatency { server: other, .. })
            | (Symptom::NoResponse { server, .. }, Symptom::NoResponse { server: other, .. })
            | (Symptom::SlowResponses { server, .. }, Symptom::SlowResponses { server: other, .. }) => server == other,
            _ => discriminant(&self) == discriminant(&other),
        }
    }
}

/// Declares a static [`Rule`] for each symptom, which gives it a name in the report.
macro_rules! symptom_rules {
    ($($variant:ident => $name:literal, $summary:literal;)*) => {
        /// The name and the summary of each symptom.
        pub static SYMPTOMS: &[&Rule] = &[$(symptom_rules!(@rule $name, $summary)),*];

        impl Symptom {
            /// The name and the summary of the symptom.
            pub(super) fn rule(self) -> &'static Rule {
                match self {
                    $(Symptom::$variant { .. } => symptom_rules!(@rule $name, $summary),)*
                    Symptom::Finding => symptom_rules!(@rule "finding", "A rule has found a mark"),
                }
            }
        }
    };
    (@rule $name:literal, $summary:literal) => {{
        static RULE: Rule = Rule::new($name, Severity::Warn, ExpertGroup::Sequence, $summary).symptom();
        &RULE
    }};
}

symptom_rules! {
    CannotConnect => "cannot_connect", "Connection attempts fail";
    HandshakeIncomplete => "handshake_incomplete", "Client does not complete the TCP handshake";
    ClosedEarly => "closed_early", "Server closes new connections before it serves a request";
    NoFirstResponse => "no_first_response", "First request on a connection gets no response";
    HandshakeFailed => "handshake_failed", "TLS handshake fails";
    ForeignResponse => "foreign_response", "Server responds in another protocol";
    IdleConnectionLost => "idle_connection_lost", "Request is lost on a connection that was idle";
    Unacknowledged => "data_unacknowledged", "TCP retransmits data without getting an ACK";
    TransferIncomplete => "transfer_incomplete", "Connections are closed in the middle of a large message";
    EncryptedRequestUnanswered => "encrypted_request_unanswered", "Encrypted request gets no response";
    UnknownHost => "unknown_host", "DNS does not know the name of a server";
    IrreversibleError => "irreversible_error", "Request fails with an error whose effect cannot be undone";
    Disconnected => "disconnected", "Server closes the connection instead of responding";
    Abandoned => "closed_before_response", "Client closes the connection before a response is due";
    NeverConnects => "never_connects", "Client keeps requesting metadata but connects to no broker";
    AtController => "client_at_controller", "Client is connected to a controller, not a broker";
    HeldUp => "held_up", "Client spends much of its time waiting for one thing";
    HighLatency => "high_latency", "Request latency is several seconds";
    ControllerError => "controller_error", "Controller responds with an error";
    RecordsExpired => "records_expired", "Records were deleted soon after they were produced";
    LagGrowing => "backlog_growing", "Consumer processes records more slowly than they are produced";
    OpenTransaction => "transaction_open", "Open transaction blocks read_committed consumers";
    MemberTimedOut => "member_timed_out", "Consumer has lost its membership because of a timeout";
    NotRegistered => "cannot_register", "Broker requests its registration but is not accepted";
    VotesRejected => "candidate_rejected", "Voters keep rejecting a candidate";
    Rejected => "requests_rejected", "Requests fail with an error that is not retriable";
    Retried => "requests_retried", "Requests fail with a retriable error";
    Throttled => "throttled", "Responses order the client to pause";
    SlowResponses => "slow_responses", "Responses are late";
    NoResponse => "no_response", "Request has no response at the end of the capture";
    RecordsDuplicated => "records_duplicated", "Records without a producer id were sent twice";
    RecordsDropped => "records_dropped", "Producer has gone on without records that were rejected";
    FetchStalled => "fetch_stalled", "Fetch offset stands while the log is longer";
    LogFetchFails => "log_fetch_fails", "Node gets errors instead of the metadata log";
    RefetchLoop => "refetch_loop", "Consumer keeps fetching the same records";
    Redelivered => "redelivered", "Records were delivered many times";
    OffsetsSkipped => "offsets_skipped", "Consumer has skipped offsets";
    AbortedRecordsDelivered => "aborted_records_delivered", "Consumer has received records of aborted transactions";
    GroupStuck => "group_stuck", "Group commits the same offset while records wait";
    CommitsStopped => "commits_stopped", "Group gets records but no longer commits";
    RestartLoop => "consumer_restart_loop", "Consumers keep restarting at the same offset";
    CommitWentBack => "offset_rewind", "Group commits a lower offset than before";
    ReadAgain => "read_again", "Group without commits has read records again";
    LastRecordReadAgain => "last_record_read_again", "New consumer starts at the last record that its group had received";
    PartitionNotFetched => "partition_not_fetched", "Consumer owns a partition but does not fetch it";
    PartitionUnassigned => "partition_unassigned", "Partition is assigned to no member of a group";
    MemberIdle => "member_idle", "Consumer sends heartbeats but does not fetch";
    MemberWithoutPartition => "member_without_partition", "Consumer has no partition";
    RebalanceStuck => "rebalance_stuck", "Group does not finish its rebalance";
    JoinRejected => "join_rejected", "JoinGroup requests of a consumer keep failing";
    RebalanceStorm => "rebalance_storm", "Group keeps rebalancing";
    UnpromptedRejoin => "unprompted_rejoin", "Consumer keeps rejoining its group unprompted";
    MemberDropped => "members_dropped", "Group keeps losing members that have not left";
    GroupAbandoned => "group_abandoned", "Group has lost its last consumer";
    Restarted => "broker_restarts", "Broker keeps restarting";
    StopsAfterStart => "broker_stops_after_start", "Broker shuts down right after its start";
    Fenced => "broker_was_fenced", "Running broker was fenced";
    StaysFenced => "broker_not_unfenced", "Broker has registered but is not unfenced";
    HeartbeatsStopped => "heartbeats_stopped", "Broker has stopped sending heartbeats";
    ShutdownPending => "shutdown_pending", "Broker waits for the permission to shut down";
    OutOfSync => "replica_out_of_sync", "Broker is outside the in-sync replicas";
    NoQuorumLeader => "quorum_without_leader", "Quorum has no leader";
    NamedAsLeader => "fetcher_named_as_leader", "Node fetches the metadata log and is told that it is the leader";
    NeverRegisters => "node_not_registered", "Node fetches the metadata log but has not registered";
    PartitionOffline => "partition_offline", "Partition has no leader";
    IsrFlaps => "isr_flaps", "Replica keeps leaving the in-sync replicas";
    UncleanElection => "unclean_election", "Replica from outside the in-sync replicas became the leader";
    LogTruncated => "log_truncated", "Partition has lost records at its end";
}
