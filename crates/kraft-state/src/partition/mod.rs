//! The progress of each consumer and producer in each partition.

pub(crate) mod acknowledged;
pub(crate) mod appends;
pub(crate) mod lags;
pub(crate) mod lifetimes;
pub(crate) mod log_end;
pub(crate) mod producer_account;
pub(crate) mod reader_account;
pub(crate) mod rejections;
pub(crate) mod replicas;
pub(crate) mod topic;
mod transactions;

use kraft_protocol::decode::{Codec, records, schema_registry};
use kraft_protocol::util::{BoundedMap, Cache, ConnectionId, Endpoint, Name, PduId, PduRef, TimeDelta, Timestamp};

use self::acknowledged::AcknowledgedOffsets;
use self::appends::Appends;
use self::lags::FetchLags;
use self::lifetimes::TopicLifetimes;
use self::log_end::LogEnds;
use self::producer_account::ProducerAccounts;
use self::reader_account::ReaderAccounts;
use self::rejections::RejectionsByProducer;
use self::replicas::ReplicaSets;
use self::topic::{ConsumedTopics, FailingTopics, InferredTopics, TopicSizes};
use self::transactions::TransactionLengths;
use crate::facts::{ClientKey, FetchedPartition, PartitionKey, TopicPartition};
use crate::group::{LagSample, LagTrend};
use crate::occurrences::RepeatedOffset;
use crate::thresholds::{MIN_OUTAGE_TIME, NOTICEABLE_DELAY, REPEATED};

/// The maximum number of pairs of a client and a partition that are stored, for consumers and for producers each.
const MAX_PAIRS: usize = 200_000;
/// The maximum number of partitions whose offsets are compared across producers.
const MAX_ACKNOWLEDGED: usize = 20_000;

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
    /// The delivery counts of consumers, followers and share groups. They are only kept for a report.
    pub reader_accounts: ReaderAccounts,
    /// The delivery counts of producers. They are only kept for a report.
    pub producer_accounts: ProducerAccounts,
    /// The rejected batches that were not sent again. They are only kept for a report, and outlast their producer.
    pub rejections: RejectionsByProducer,
    /// The end offsets of partitions, according to ListOffsets and Produce responses.
    pub log_ends: LogEnds,
    /// The acknowledged offsets of each partition, from all producers. They are only kept for a report.
    pub(crate) acknowledged: Cache<TopicPartition, AcknowledgedOffsets, MAX_ACKNOWLEDGED>,
    /// The deletions and the ids of topics.
    pub lifetimes: TopicLifetimes,
    /// The partitions whose log was truncated.
    pub truncations: Truncations,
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
    pub(crate) topic_merges: u32,
}

impl PartitionState {
    /// The number of evicted entries whose loss may hide a problem.
    pub(crate) fn evicted(&self) -> u64 {
        self.failing_topics.evictions()
            + self.consumed.evictions()
            + self.produced.evictions()
            + self.rejections.evictions()
            + self.truncations.evictions()
            + self.replicas.evicted()
            + self.reader_accounts.evictions()
            + self.log_ends.evicted()
            + self.topic_sizes.evictions()
            + self.consumed_topics.evictions()
            + self.inferred_topics.evicted()
    }
}

/// The partitions that each client consumes.
pub(crate) type ConsumedPartitions = BoundedMap<(ClientKey, TopicPartition), ConsumedPartition, MAX_PAIRS>;
/// The partitions that each client produces to.
pub(crate) type ProducedPartitions = BoundedMap<(ClientKey, TopicPartition), ProducedPartition, MAX_PAIRS>;
/// The partitions whose log was truncated.
pub(crate) type Truncations = BoundedMap<TopicPartition, Truncation, MAX_PAIRS>;

/// Evidence that a partition ends before offsets that a client had already consumed or produced.
#[derive(Clone, Copy, Debug)]
pub struct Truncation {
    /// The client that has got the response `reached_in`.
    pub client: ClientKey,
    /// The offset that the log had reached at least, before the truncation.
    pub from: i64,
    /// The offset at which the log ended afterwards.
    pub to: i64,
    /// The response that shows `from`.
    pub reached_in: PduRef,
    /// Whether both responses acknowledge produced records. Otherwise, they are Fetch responses.
    pub is_of_appends: bool,
    /// The producer that has used `acks=1` for either append. If two leaders are active, the later one may be lost.
    pub acks_1_client: Option<ClientKey>,
    /// The response that shows the truncation.
    pub response: PduRef,
    /// The servers that have reported `from` and `to`. They may be in two clusters that have a topic with the same name.
    /// `None` if it is one server, or if a topic id identifies the partition.
    pub servers: Option<[Endpoint; 2]>,
    /// Whether the `servers` have the same partition.
    pub logs: Logs,
}

/// The number of logs behind the offsets that two servers report for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Logs {
    /// The servers were known as different brokers of one cluster.
    One,
    /// The first server has gone on with its own offsets, so that nothing was truncated.
    Two,
    /// Neither is known.
    Unknown,
}

impl Truncation {
    /// The truncation that a later append shows by reusing an offset. Each append comes with its producer.
    pub(crate) fn between(
        (client, earlier): (ClientKey, LastAppend),
        (later_client, later): (ClientKey, LastAppend),
    ) -> Truncation {
        Truncation {
            client,
            from: earlier.offset.saturating_add(1),
            to: later.offset,
            reached_in: earlier.response,
            is_of_appends: true,
            acks_1_client: if earlier.is_acks_1 {
                Some(client)
            } else {
                later.is_acks_1.then_some(later_client)
            },
            response: later.response,
            servers: (earlier.server != later.server).then_some([earlier.server, later.server]),
            logs: Logs::Unknown,
        }
    }

    /// Records a later append. If the former leader soon continues at its old offsets, the two servers have separate
    /// logs: it cannot have truncated its log, caught up and become the leader again in so short a time.
    pub(crate) fn record_append(&mut self, append: LastAppend) {
        let is_at_former_leader = self.servers.is_some_and(|[former, _]| former == append.server);
        if self.logs == Logs::Unknown
            && is_at_former_leader
            && append.offset >= self.from
            && append.response.time - self.response.time < MIN_OUTAGE_TIME
        {
            self.logs = Logs::Two;
        }
    }
}

/// A successful append to a partition, according to a Produce response.
#[derive(Clone, Copy, Debug)]
pub struct LastAppend {
    /// The base offset of the appended records.
    pub offset: i64,
    /// The broker that appended them.
    pub(crate) server: Endpoint,
    /// The Produce response.
    pub response: PduRef,
    /// Whether the leader has responded without waiting for its followers. `false` if that is unknown.
    pub(crate) is_acks_1: bool,
}

impl LastAppend {
    /// Whether `append` shows that a new leader assigns an offset for the second time.
    pub(crate) fn is_truncated_by(&self, append: LastAppend) -> bool {
        /// Several producers may count as one client, and their responses may overtake each other by less than this.
        const MAX_REORDERING: TimeDelta = TimeDelta::from_secs(2);
        (1..=self.offset).contains(&append.offset)
            && append.server != self.server
            && append.response.time - self.response.time >= MAX_REORDERING
    }
}

/// The start of a producer's transaction in a partition.
#[derive(Clone, Copy, Debug)]
pub struct TransactionStart {
    pub transactional_id: Name,
    /// The offset of the first record of the transaction.
    pub first_offset: i64,
    /// The Produce response with that offset.
    pub(crate) response: PduId,
}

/// The progress of one producer in one partition.
#[derive(Clone, Copy, Debug)]
pub struct ProducedPartition {
    /// The offset of the producer's first record in the capture.
    pub first_offset: i64,
    /// The Produce response with `first_offset`.
    pub first_response: PduRef,
    /// The timestamp of the first records, if it is so old that retention will delete them soon.
    pub expired_timestamp: Option<Timestamp>,
    /// The producer's last append.
    pub last: LastAppend,
    /// The log start offset in the last response.
    pub log_start_offset: Option<i64>,
    /// The producer's last transaction in the partition.
    pub transaction: Option<TransactionStart>,
}

impl ProducedPartition {
    /// The progress after the first append of a producer.
    pub(crate) const fn new(
        append: LastAppend,
        response: PduRef,
        expired_timestamp: Option<Timestamp>,
    ) -> ProducedPartition {
        ProducedPartition {
            first_offset: append.offset,
            first_response: response,
            expired_timestamp,
            last: append,
            log_start_offset: None,
            transaction: None,
        }
    }

    /// Merges the entries for the topic id and the topic name of one partition, by keeping the more recent entry.
    pub(crate) fn merge(&mut self, other: ProducedPartition) {
        if other.last.response.time > self.last.response.time {
            *self = other;
        }
    }

    /// Records an append as the `start` of a transaction, unless a transaction is already open in this partition.
    /// `last_end` is the PDU that ended the producer's previous transaction.
    pub(crate) fn record_transactional_append(&mut self, start: TransactionStart, last_end: PduId) {
        let is_open = self
            .transaction
            .is_some_and(|known| known.transactional_id == start.transactional_id && known.response > last_end);
        if !is_open {
            self.transaction = Some(start);
        }
    }
}

/// A consumer has fetched its group's committed offset for a partition, and has not fetched records since.
#[derive(Clone, Copy, Debug)]
pub struct PendingResume {
    pub group: Name,
    /// The committed offset; `None` if the group has none.
    pub committed: Option<i64>,
    /// Whether the consumer has since asked for the latest offset with ListOffsets.
    pub(crate) has_sought_end: bool,
    /// The OffsetFetch response.
    pub(crate) response: PduId,
}

impl PendingResume {
    /// The number of offsets before the first fetch of a group without an offset, if it has started at the end.
    pub fn skipped_by(&self, fetched: &FetchedPartition) -> Option<u64> {
        let log_start = fetched.log_start_offset?;
        let skips = self.committed.is_none() && self.has_sought_end && log_start < fetched.fetch_offset;
        skips.then(|| fetched.fetch_offset.abs_diff(log_start))
    }
}

/// The last Fetch response that contained a partition.
#[derive(Clone, Copy, Debug)]
pub struct LastFetch {
    /// The connection of the response.
    pub connection: ConnectionId,
    /// The key of the partition on that connection.
    pub key: PartitionKey,
    /// The PDU with the response.
    pub response: PduRef,
    /// The offset that the consumer fetched from.
    pub(crate) fetch_offset: i64,
    /// The offset after the records in the response.
    pub next_offset: i64,
    /// The log start offset, if the response has it.
    pub start_offset: Option<i64>,
    /// The offset up to which the consumer may read.
    pub end_offset: i64,
}

impl LastFetch {
    /// Whether the consumer has moved back because the same partition now ends before records that it has consumed.
    ///
    /// A new leader may report a lower high watermark for a moment, but the consumer then stays where it is.
    pub(crate) fn is_truncated_by(&self, fetched: &FetchedPartition) -> bool {
        fetched.key == self.key
            && fetched.open_transaction_offset.is_none()
            && self.next_offset <= self.end_offset
            && (fetched.fetch_offset.max(1)..self.next_offset).contains(&fetched.end_offset)
    }
}

/// A property of a record that may make a consumer fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordDefect {
    /// The value lacks the Schema Registry prefix, although other values have it.
    NoSchema,
    /// The batch uses a compression codec that not every client library supports.
    Compressed(Codec),
}

/// The backlog that a consumer has found at each fetch, since it last kept up.
#[derive(Clone, Copy, Debug)]
pub struct BacklogTrend {
    /// The development of the backlog.
    pub trend: LagTrend,
    /// The number of fetches since the consumer last kept up.
    pub(crate) fetches: u32,
    /// The time that the consumer has let pass before its last fetch.
    pause: TimeDelta,
}

impl BacklogTrend {
    /// Whether the backlog keeps growing, and waits for long: in the log, or for the consumer's next fetch.
    pub fn is_falling_behind(&self) -> bool {
        let waits_for_fetch = self.trend.grows_with_wait(self.pause);
        self.fetches >= REPEATED && (waits_for_fetch || self.trend.is_falling_behind())
    }
}

/// The progress of one consumer in one partition.
#[derive(Clone, Debug, Default)]
pub struct ConsumedPartition {
    /// The group whose committed offset the consumer last fetched.
    pub(crate) group: Option<Name>,
    /// Set if the consumer is about to start.
    pub resuming: Option<PendingResume>,
    /// The log start offset and the first response, if the consumer started there because its group had no committed
    /// offset (`auto.offset.reset=earliest`).
    pub reset_to_earliest: Option<(i64, PduRef)>,
    /// The last response.
    pub last: Option<LastFetch>,
    /// The time of the last response with new records.
    pub advanced_at: Option<Timestamp>,
    /// The fetch offset of the first response.
    first_fetch_offset: i64,
    /// The offset up to which the consumer could read at its first response.
    pub first_end_offset: i64,
    /// The backlog at each fetch; `None` if there has never been one.
    pub backlog_trend: Option<Box<BacklogTrend>>,
    /// The offset after the last record that was delivered for the application.
    data_end: i64,
    /// The offset that the consumer last moved back to, and the responses that delivered that record again.
    pub rewinds: Option<Box<RepeatedOffset>>,
    /// The first offset of an open transaction (the last stable offset), and the responses that report it.
    pub open_transaction: Option<Box<RepeatedOffset>>,
    /// The times for which earlier transactions were open.
    pub transaction_lengths: TransactionLengths,
    /// The offset and defect of a batch that was delivered when the consumer last started or moved back.
    defective_batch: Option<(i64, RecordDefect)>,
    /// Whether any value has had the Schema Registry prefix.
    has_schemas: bool,
    /// The offset of the first value without that prefix since the consumer started, or committed beyond the last one.
    first_without_schema: Option<i64>,
}

impl ConsumedPartition {
    /// Merges the entries for the topic id and the topic name of one partition. A consumer may ask for its offset by
    /// name, and fetch by id.
    pub(crate) fn merge(&mut self, mut other: ConsumedPartition) {
        let last_fetch = |consumed: &ConsumedPartition| consumed.last.map(|last| last.response.pdu);
        if last_fetch(&other) > last_fetch(self) {
            std::mem::swap(self, &mut other);
        }
        let Some(resuming) = other.resuming else { return };
        self.group.get_or_insert(resuming.group);
        if Some(resuming.response) > last_fetch(self) {
            self.resuming = Some(resuming);
        }
    }

    /// Records a Fetch response that contains the partition, with or without records.
    pub(crate) fn record_fetch(&mut self, fetched: &FetchedPartition, connection: ConnectionId, response: PduRef) {
        let fetch_offset = fetched.fetch_offset;
        let is_first = self.last.is_none();
        if is_first {
            self.first_fetch_offset = fetch_offset;
            self.first_end_offset = fetched.end_offset;
        }

        let is_rewind = self.is_rewound_by(fetched, connection);
        let resuming = self.resuming.take();
        if let Some(resuming) = resuming {
            self.group = Some(resuming.group);
            let has_no_offset = resuming.committed.is_none() && !resuming.has_sought_end;
            if is_first && has_no_offset && fetched.log_start_offset == Some(fetch_offset) {
                self.reset_to_earliest = Some((fetch_offset, response));
            }
        }

        if let Some(data_end) = fetched.data_end {
            if is_rewind {
                let earlier = self.rewinds.as_deref().copied();
                self.rewinds = Some(Box::new(RepeatedOffset::after(earlier, fetch_offset, response)));
            }

            let is_start = is_first || resuming.is_some() || is_rewind;
            self.check_schema_prefixes(fetched, is_start);
            if is_start {
                self.defective_batch = find_defective_batch(fetched);
            }
            self.data_end = data_end;
        }

        if fetched.next_offset > fetch_offset && !is_rewind {
            self.advanced_at = Some(response.time);
        }
        self.update_open_transaction(fetched.open_transaction_offset, response);
        self.last = Some(LastFetch {
            connection,
            key: fetched.key,
            response,
            fetch_offset,
            next_offset: fetched.next_offset,
            start_offset: fetched.log_start_offset,
            end_offset: fetched.end_offset,
        });
    }

    /// Whether a response on `connection` delivers records of the last one again, although the consumer has not restarted.
    fn is_rewound_by(&self, fetched: &FetchedPartition, connection: ConnectionId) -> bool {
        let (Some(last), None, Some(_)) = (self.last, self.resuming, fetched.data_end) else {
            return false;
        };
        // A tool that reads the same records on every run uses a new connection each time, and gets beyond the first
        // response.
        let is_same_reader = last.connection == connection || last.fetch_offset == fetched.fetch_offset;
        fetched.fetch_offset < last.next_offset && is_same_reader
    }

    /// Follows the oldest open transaction. `first_offset` is its first offset, or `None` if no transaction is open.
    fn update_open_transaction(&mut self, first_offset: Option<i64>, response: PduRef) {
        if let Some(open) = &mut self.open_transaction {
            if Some(open.offset) == first_offset {
                open.occurrences.record(response);
                return;
            }
            let was_open_for = response.time - open.occurrences.first.time;
            self.transaction_lengths.record(was_open_for, response.time);
        }
        self.open_transaction = first_offset.map(|offset| Box::new(RepeatedOffset::after(None, offset, response)));
    }

    /// Records the backlog that was waiting for a fetch. `pause` is the time from the previous response to its request.
    ///
    /// With the default fetch limits, a slow consumer leaves nothing behind for a long time: it just gets more with
    /// each fetch, and pauses for longer.
    pub(crate) fn update_backlog_trend(&mut self, fetched: &FetchedPartition, response: PduRef, pause: TimeDelta) {
        let has_paused = pause >= NOTICEABLE_DELAY;
        let waiting = fetched.end_offset.saturating_sub(fetched.fetch_offset).max(0);
        let sample = LagSample {
            response,
            offset: fetched.fetch_offset,
            lag: waiting,
        };
        let leaves_records = fetched.lag() > 0;
        let restarted = BacklogTrend {
            trend: LagTrend::new(sample),
            fetches: 1,
            pause,
        };

        let Some(backlog) = self.backlog_trend.as_deref_mut() else {
            if leaves_records || (has_paused && waiting > 0) {
                self.backlog_trend = Some(Box::new(restarted));
            }
            return;
        };

        let gets_more_than_before = has_paused && waiting - waiting / 6 > backlog.trend.last.lag;
        if leaves_records || gets_more_than_before {
            backlog.trend = LagTrend::after(Some(backlog.trend), sample);
            backlog.fetches = backlog.fetches.saturating_add(1);
            backlog.pause = pause;
        } else {
            *backlog = restarted;
        }
    }

    /// Looks for values with and without the Schema Registry prefix.
    ///
    /// Most topics have no schemas, so their records are only inspected when the consumer starts. Batches are also only
    /// decompressed then.
    fn check_schema_prefixes(&mut self, fetched: &FetchedPartition, is_start: bool) {
        const MAX_DECOMPRESSED_BATCHES: usize = 16;
        let is_searching = self.has_schemas && self.first_without_schema.is_none();
        if !is_start && !is_searching {
            return;
        }

        let mut buffer = Vec::new();
        let mut first_without_schema = None;
        for (index, batch) in records::batch_headers(fetched.batches).enumerate() {
            let may_decompress = is_start && index < MAX_DECOMPRESSED_BATCHES;
            let decompression_buffer = if may_decompress { Some(&mut buffer) } else { None };
            batch.visit_values(decompression_buffer, |offset, value| {
                if !self.has_schemas {
                    self.has_schemas = schema_registry::schema_id(value).is_some();
                }
                if offset >= fetched.fetch_offset && schema_registry::split_prefix(value).is_none() {
                    first_without_schema.get_or_insert(offset);
                }
                // Continue until values of both kinds have been seen.
                !self.has_schemas || first_without_schema.is_none()
            });
        }
        self.first_without_schema = first_without_schema;
    }

    /// Records that the consumer has committed `offset`. Defects before that offset evidently did not stop it.
    pub(crate) fn record_commit(&mut self, offset: i64) {
        self.first_without_schema
            .take_if(|defect_offset| *defect_offset < offset);
        self.defective_batch
            .take_if(|(defect_offset, _)| *defect_offset < offset);
    }

    /// The offset of a record on which the consumer may fail, and its most serious defect; `None` if there is none.
    pub fn defect(&self) -> Option<(i64, RecordDefect)> {
        match self.first_without_schema {
            Some(offset) if self.has_schemas => Some((offset, RecordDefect::NoSchema)),
            _ => self.defective_batch,
        }
    }

    /// Whether the consumer has fetched the records before `offset`, so that it may commit it. Returns `None` if no
    /// response was captured. If the capture `may_lack_records` of later responses, any later offset is possible.
    pub(crate) fn has_fetched(&self, offset: i64, may_lack_records: impl FnOnce(&LastFetch) -> bool) -> Option<bool> {
        let last = self.last.as_ref()?;
        Some(offset >= self.first_fetch_offset && (offset <= last.next_offset || may_lack_records(last)))
    }

    /// The offset of the last record that was delivered for the application. Returns `None` if none was.
    pub(crate) fn last_record(&self) -> Option<i64> {
        if self.data_end > 0 {
            Some(self.data_end - 1)
        } else {
            None
        }
    }

    /// Whether there are records for the application from `offset` on. Transaction markers do not count.
    pub(crate) fn has_records_from(&self, offset: i64) -> bool {
        self.data_end > offset
            || self
                .last
                .is_some_and(|last| last.end_offset > last.next_offset.max(offset))
    }
}

/// Returns the fetch offset and the codec of the first batch, if not every client library can decompress it.
fn find_defective_batch(fetched: &FetchedPartition) -> Option<(i64, RecordDefect)> {
    let fetch_offset = fetched.fetch_offset;
    let first = records::batch_headers(fetched.batches).find(|batch| batch.next_offset > fetch_offset)?;
    let codec = first.codec()?;
    if codec == Codec::Gzip {
        return None;
    }
    Some((fetch_offset, RecordDefect::Compressed(codec)))
}
