//! The state of topics and partitions, and of each consumer and producer in them.

pub(crate) mod appends;
pub(crate) mod consumed;
pub(crate) mod lag_trend;
pub(crate) mod lags;
pub(crate) mod lifetimes;
pub(crate) mod log_end;
pub(crate) mod produced;
pub(crate) mod producer_account;
pub(crate) mod reader_account;
pub(crate) mod replicas;
pub(crate) mod topic;
mod transactions;
mod writers;

use kraft_protocol::util::{Cache, Name, Overflow, StableMap, limits};

use self::appends::Appends;
use self::consumed::ConsumedPartition;
use self::lags::FetchLags;
use self::lifetimes::TopicLifetimes;
use self::log_end::LogEnds;
use self::produced::ProducedPartition;
use self::producer_account::ProducerAccounts;
use self::reader_account::ReaderAccounts;
use self::replicas::ReplicaSets;
use self::topic::{ConsumedTopics, FailingTopics, InferredTopics, TopicSizes};
use self::writers::TopicWriters;
use crate::facts::{ClientKey, TopicPartition};

/// The maximum number of pairs of a client and a partition that are stored, for consumers and for producers each.
const MAX_PAIRS: usize = limits::PARTITIONS;

/// The state of all topics and partitions, and of their producers and consumers.
#[derive(Debug, Default)]
pub struct PartitionState {
    /// The lag of each partition in each Fetch response.
    pub lags: FetchLags,
    /// The number of records and their offsets for each partition in each Produce request.
    pub appends: Appends,
    /// The partitions that each client consumes.
    pub consumed: ConsumedPartitions,
    /// The topics that each consumer has asked for on a connection without a captured response.
    pub unanswered_fetches: Cache<(ClientKey, Name), (), MAX_PAIRS>,
    /// The partitions that each client produces to.
    pub produced: ProducedPartitions,
    /// What the libraries of each topic's producers tell about its records.
    pub writers: TopicWriters,
    /// The delivery counts of consumers, followers and share groups. They are only kept for a report.
    pub reader_accounts: ReaderAccounts,
    /// The delivery counts of producers. They are only kept for a report.
    pub producer_accounts: ProducerAccounts,
    /// The end offsets of partitions, according to ListOffsets and Produce responses.
    pub log_ends: LogEnds,
    /// The deletions and the ids of topics.
    pub lifetimes: TopicLifetimes,
    /// The replicas and the ISR of each partition.
    pub replicas: ReplicaSets,
    /// The number of partitions of each topic.
    pub topic_sizes: TopicSizes,
    /// The topics that have a persistent error in Metadata responses.
    pub failing_topics: FailingTopics,
    /// The topics that any consumer has fetched.
    pub consumed_topics: ConsumedTopics,
    /// The commits and fetches from which the names of topic ids may follow.
    pub inferred_topics: InferredTopics,
    /// How often the state of topic ids was merged into that of their names.
    pub topic_merges: u32,
}

impl PartitionState {
    /// The number of evicted entries whose loss may hide a problem.
    pub(crate) fn evicted(&self) -> Overflow {
        self.failing_topics.overflow()
            + self.consumed.overflow()
            + self.produced.overflow()
            + self.replicas.evicted()
            + self.reader_accounts.overflow()
            + self.log_ends.evicted()
            + self.topic_sizes.overflow()
            + self.consumed_topics.overflow()
            + self.inferred_topics.evicted()
    }
}

/// The partitions that each client consumes.
pub(crate) type ConsumedPartitions = StableMap<(ClientKey, TopicPartition), ConsumedPartition, MAX_PAIRS>;
/// The partitions that each client produces to.
pub(crate) type ProducedPartitions = StableMap<(ClientKey, TopicPartition), ProducedPartition, MAX_PAIRS>;
